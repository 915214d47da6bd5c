//! The mutes of one rule. A mute names series by a filter, so it also covers those that are heard later.

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_series::Origin;

use crate::memo::{put_signed, read_signed};
use crate::on_call::SeriesFilter;
use crate::step::Moment;

/// The flags of a stored mute.
const ESTIMATED: u8 = 1;
const EXACT: u8 = 2;

/// A time in which the messages of some series are withheld.
#[derive(Clone, Debug)]
pub(crate) struct Mute {
    pub series: SeriesFilter,
    pub by: String,
    pub until_ms: i64,
    /// The clock was not trusted when the mute began.
    pub is_estimated: bool,
    pub until_listened_ms: i64,
}

impl Mute {
    /// Its end on the clock of the timers. Whichever clock gets there first ends it, so that neither downtime nor
    /// a clock that was set back makes it last longer.
    pub fn end_ms(&self, now: Moment) -> i64 {
        if self.is_estimated || !now.is_trusted {
            return self.until_listened_ms;
        }
        self.until_listened_ms.min(now.listened_ms.saturating_add(self.until_ms.saturating_sub(now.wall_ms)))
    }
}

/// The mutes that have not ended.
#[derive(Debug, Default)]
pub(crate) struct Mutes(Vec<Mute>);

impl Mutes {
    pub const MAX: usize = 64;

    /// Adds a mute, in place of one for the same series. False when there are too many.
    pub fn add(&mut self, mute: Mute) -> bool {
        self.remove(|known| known.series == mute.series);
        let has_room = self.0.len() < Self::MAX;
        self.0.extend(has_room.then_some(mute));
        has_room
    }

    /// Returns how many were removed.
    pub fn remove(&mut self, is_over: impl Fn(&Mute) -> bool) -> usize {
        let before = self.0.len();
        self.0.retain(|mute| !is_over(mute));
        before - self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Mute> {
        self.0.iter()
    }

    /// Until when a series is muted, by the wall clock.
    pub fn until_ms(&self, origin: &Origin) -> Option<i64> {
        self.iter().filter(|mute| mute.series.takes(origin)).map(|mute| mute.until_ms).max()
    }

    pub fn due_ms(&self, now: Moment) -> Option<i64> {
        self.iter().map(|mute| mute.end_ms(now)).min()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        for mute in self.iter() {
            put_bytes(out, mute.series.topics.as_bytes());
            put_integer(out, mute.series.tags.len() as u64);
            for text in mute.series.tags.iter().flat_map(|(name, value)| [name, value]).chain([&mute.by]) {
                put_bytes(out, text.as_bytes());
            }
            put_signed(out, mute.until_ms);
            out.push((u8::from(mute.is_estimated) * ESTIMATED) | (u8::from(mute.series.is_exact) * EXACT));
            put_signed(out, mute.until_listened_ms);
        }
    }

    /// Reads mutes up to the end.
    pub fn read(reader: &mut Reader<'_>) -> Self {
        let next = || {
            let topics = reader.string()?.to_owned();
            let tags =
                (0..reader.integer()?).map(|_| Some((reader.string()?.into(), reader.string()?.into())));
            let tags = tags.collect::<Option<_>>()?;
            let by = reader.string()?.to_owned();
            let until_ms = read_signed(reader)?;
            let flags = reader.byte()?;
            Some(Mute {
                series: SeriesFilter { topics, tags, is_exact: flags & EXACT != 0 },
                by,
                until_ms,
                is_estimated: flags & ESTIMATED != 0,
                until_listened_ms: read_signed(reader)?,
            })
        };
        Self(std::iter::from_fn(next).collect())
    }
}
