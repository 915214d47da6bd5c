//! Knows the readings of a series' last message again when a bridge brings that message as a retained value.

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::time::Mono;
use gatewayd_series::Item;

use crate::redeliveries::SUBSCRIBED_PRECISION;
use crate::step::Step;

/// The readings of one message are judged within this time.
const MESSAGE_MS: i64 = 1000;
/// Of a message with more readings of one series, the first ones and the last are remembered.
const CHECKSUMS_MAX: usize = 16;

/// A reading, as far as it tells its message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    checksum: u32,
    listened_ms: i64,
    /// The time that all readings of the message share. `None` when each has its own.
    shared_ms: Option<i64>,
}

impl Part {
    pub fn of(step: &Step<'_>, item: &Item<'_>) -> Self {
        let is_relayed = step.plan.is_relayed(&item.origin.topic);
        let text = str::from_utf8(item.payload).ok().filter(|_| is_relayed);
        // A rule may have written the time of arrival into the reading, which differs in a repeat.
        let timeless = text.map(|text| text.replace(&item.time.to_string(), ""));
        Self {
            checksum: crc32fast::hash(timeless.as_ref().map_or(item.payload, String::as_bytes)),
            listened_ms: step.moment.listened_ms,
            shared_ms: (is_relayed || !item.measured).then_some(item.time),
        }
    }

    fn came_with(self, first: Self) -> bool {
        self.shared_ms == first.shared_ms && self.listened_ms.saturating_sub(first.listened_ms) < MESSAGE_MS
    }
}

/// The last message of one series.
#[derive(Debug, Default)]
pub(super) struct LastMessage {
    checksums: Vec<u32>,
    /// Its first reading, if that was judged since the start.
    first: Option<Part>,
    /// The last subscription of a bridge that has brought the series a retained value.
    subscribed: Option<Mono>,
    /// The first reading of that value, while all of its readings were repeats.
    repeated: Option<Part>,
}

impl LastMessage {
    /// Whether a reading repeats one of this message. `subscribed` is set for a retained value, if a bridge has
    /// just subscribed to it. The far end repeats the value once for each subscription.
    pub fn is_repeated_by(&mut self, part: Part, subscribed: Option<Mono>) -> bool {
        let Some(at) = subscribed else { return false };
        let is_first = self.subscribed.is_none_or(|earlier| at > earlier + SUBSCRIBED_PRECISION);
        self.subscribed = Some(at);
        let is_known = self.checksums.contains(&part.checksum);
        if is_first {
            self.repeated = is_known.then_some(part);
        } else {
            let may_be_known = is_known || self.checksums.len() == CHECKSUMS_MAX;
            self.repeated.take_if(|first| !(may_be_known && part.came_with(*first)));
        }
        self.repeated.is_some()
    }

    /// Takes a reading that is neither late nor a repeat.
    pub fn note(&mut self, part: Part) {
        if !self.first.is_some_and(|first| part.came_with(first)) {
            self.first = Some(part);
            self.checksums.clear();
        }
        self.checksums.truncate(CHECKSUMS_MAX - 1);
        self.checksums.push(part.checksum);
    }

    pub fn put(last: Option<&Self>, out: &mut Vec<u8>) {
        let checksums = last.map_or(&[][..], |last| &last.checksums);
        put_integer(out, checksums.len() as u64);
        checksums.iter().for_each(|checksum| put_integer(out, (*checksum).into()));
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let checksums = (0..reader.integer()?).map(|_| reader.integer32()).collect::<Option<_>>()?;
        Some(Self { checksums, ..Self::default() })
    }
}
