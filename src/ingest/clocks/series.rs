//! What is known of one series with old timestamps, and its stored form.
//!
//! A flush takes messages out of the row log up to some sequence, while later ones have been looked at already. After a
//! power cut those come again. So the note that the flush writes has to be the state as of its last message, and each
//! change is kept until a flush has passed it.

use std::collections::VecDeque;
use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer, put_optional, read_optional};
use gatewayd_series::{EstimatedBy, ExactTime, Origin, Reading, Timestamp};

use super::bursts::Bursts;
use super::inference::{Belief, Evidence};

/// The memory of a waiting reading beside its texts.
const WAITING_OVERHEAD_BYTES: usize = 192;

/// The state of a series after a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct State {
    pub evidence: Evidence,
    /// When its waiting readings get their arrival times, unless a further message comes.
    pub deadline_ms: Option<i64>,
    /// Its last message, to the hour.
    pub heard_ms: i64,
}

/// A reading that waits for the decision about its series.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub reading: Reading,
    /// Its timestamp if the clock is wrong. A reading that only waits for those before it has its own here.
    pub fallback: Timestamp,
    pub begins_message: bool,
}

impl Waiting {
    pub fn bytes(&self) -> usize {
        WAITING_OVERHEAD_BYTES + self.reading.origin.bytes() + self.reading.payload.len()
    }

    fn put(&self, out: &mut Vec<u8>) {
        let Reading { received_at, estimated, first_received_at, timestamp, payload, .. } = &self.reading;
        out.extend([self.begins_message, estimated.is_some()].map(u8::from));
        put_integer(out, received_at.cast_unsigned());
        put_optional(out, first_received_at.map(i64::cast_unsigned));
        put_timestamp(out, *timestamp);
        put_timestamp(out, self.fallback);
        put_bytes(out, payload);
    }

    fn read(reader: &mut Reader<'_>, collection: &Arc<str>, origin: &Origin) -> Option<Self> {
        let begins_message = reader.byte()? != 0;
        let estimated = (reader.byte()? != 0).then_some(EstimatedBy::EarlierStart);
        let received_at = reader.integer()?.cast_signed();
        let first_received_at = read_optional(reader)?.map(u64::cast_signed);
        let (timestamp, fallback) = (read_timestamp(reader)?, read_timestamp(reader)?);
        let reading = Reading {
            collection: Arc::clone(collection),
            received_at,
            estimated,
            first_received_at,
            timestamp,
            freshness: Freshness::Live,
            origin: origin.clone(),
            payload: reader.bytes()?.to_vec().into(),
            ..Reading::default()
        };
        Some(Self { reading, fallback, begins_message })
    }
}

/// One series, as of each message that no flush has passed yet.
#[derive(Debug, Default)]
pub(super) struct WatchedSeries {
    /// The state now. `None` once its timestamps are good again.
    pub state: Option<State>,
    pub waiting: Vec<Waiting>,
    /// The states with the sequences of their messages, oldest first.
    changes: VecDeque<(u64, Option<State>)>,
    /// The readings that have waited, each with the sequence at which it went on.
    released: Vec<(u64, Waiting)>,
}

impl WatchedSeries {
    /// Takes the state after the message with this sequence. A message that only adds a waiting reading changes it too.
    pub fn set(&mut self, sequence: u64, state: Option<State>) {
        self.state = state;
        self.changes.pop_back_if(|(last, _)| *last == sequence);
        self.changes.push_back((sequence, state));
    }

    /// Ends the wait of its readings with the message of this sequence.
    pub fn release(&mut self, sequence: u64) -> Vec<Waiting> {
        let waiting = std::mem::take(&mut self.waiting);
        self.released.extend(waiting.iter().map(|one| (sequence, one.clone())));
        waiting
    }

    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// The content of its note after the message `through`. The outer `None` says that the stored note still holds.
    pub fn note(&self, through: u64) -> Option<Option<Vec<u8>>> {
        let (_, state) = self.changes.iter().rfind(|(sequence, _)| *sequence <= through)?;
        Some(state.map(|State { evidence, deadline_ms, heard_ms }| {
            let mut out = Vec::new();
            if let Some(bursts) = evidence.bursts {
                bursts.put(&mut out);
            }
            evidence.belief.put(&mut out);
            put_optional(&mut out, deadline_ms.map(i64::cast_unsigned));
            put_integer(&mut out, heard_ms.cast_unsigned());

            let released_later = self.released.iter().filter(|(sequence, _)| *sequence > through);
            let waiting = released_later.map(|(_, one)| one).chain(&self.waiting);
            waiting.filter(|one| one.reading.sequence <= through).for_each(|one| one.put(&mut out));
            out
        }))
    }

    /// Reads what [`WatchedSeries::note`] wrote.
    pub fn read(content: &[u8], collection: &Arc<str>, origin: &Origin) -> Option<Self> {
        let reader = &mut Reader::new(content);
        let bursts = if Bursts::is_in(content) { Some(Bursts::read(reader)?) } else { None };
        let state = State {
            evidence: Evidence { belief: Belief::read(reader)?, bursts },
            deadline_ms: read_optional(reader)?.map(u64::cast_signed),
            heard_ms: reader.integer()?.cast_signed(),
        };
        let waiting = std::iter::from_fn(|| Waiting::read(reader, collection, origin)).collect();
        Some(Self { state: Some(state), waiting, ..Self::default() })
    }

    /// The note as of the message `through` is on flash.
    pub fn flushed(&mut self, through: u64) {
        self.changes.retain(|(sequence, _)| *sequence > through);
        self.released.retain(|(sequence, _)| *sequence > through);
    }

    /// No flush will end before the message with this sequence, so the last of the earlier states is enough.
    pub fn forget_before(&mut self, first: u64) {
        let earlier = self.changes.partition_point(|(sequence, _)| *sequence < first);
        self.changes.drain(..earlier.saturating_sub(1));
        self.released.retain(|(sequence, _)| *sequence >= first);
    }
}

/// The name of a series' note: collection, topic, then name and value of each tag (bytes each).
pub(super) fn note_name(collection: &str, origin: &Origin) -> Vec<u8> {
    let tags = origin.tags.iter().flat_map(|(name, value)| [&**name, value]);
    let mut name = Vec::new();
    [collection, &origin.topic]
        .into_iter()
        .chain(tags)
        .for_each(|part| put_bytes(&mut name, part.as_bytes()));
    name
}

/// Reads what [`note_name`] wrote.
pub(super) fn read_note_name(name: &[u8]) -> Option<(Arc<str>, Origin)> {
    let mut reader = Reader::new(name);
    let collection = reader.string()?.into();
    let topic = reader.string()?.into();
    let tags = std::iter::from_fn(|| Some((reader.string()?.into(), reader.string()?.into()))).collect();
    Some((collection, Origin { topic, tags }))
}

fn put_timestamp(out: &mut Vec<u8>, timestamp: Timestamp) {
    out.push(match timestamp {
        Timestamp::Arrival => 0,
        Timestamp::Device(_) => 1,
        Timestamp::FirstGateway { is_estimated, .. } => 2 + u8::from(is_estimated),
    });
    if let Some(time) = timestamp.time() {
        put_integer(out, time.ms.cast_unsigned());
        put_integer(out, time.fraction_ns.into());
    }
}

fn read_timestamp(reader: &mut Reader<'_>) -> Option<Timestamp> {
    let kind = reader.byte()?;
    let mut time =
        || Some(ExactTime { ms: reader.integer()?.cast_signed(), fraction_ns: reader.integer32()? });
    Some(match kind {
        0 => Timestamp::Arrival,
        1 => Timestamp::Device(time()?),
        _ => Timestamp::FirstGateway { time: time()?, is_estimated: kind == 3, is_new: false },
    })
}
