//! The mutes of one rule. A mute names series by a filter, so it also covers those that are heard later.

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_documents::Alarm;
use gatewayd_series::Origin;

use super::Alarms;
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
    pub note: Option<String>,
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

impl Alarms {
    /// True when the messages of the alarm on this topic are withheld.
    pub fn is_muted(&self, topic: &str) -> bool {
        let series = self.owners.get(topic).and_then(|index| self.table.get(*index));
        series
            .is_some_and(|(origin, watch)| watch.alarm().told.is_withheld || self.mutes.of(origin).is_some())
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

    /// A copy for a rule whose timers' clock is so far ahead.
    pub fn shifted(&self, ahead_ms: i64) -> Self {
        let shift = |mute: &Mute| Mute {
            until_listened_ms: mute.until_listened_ms.saturating_add(ahead_ms),
            ..mute.clone()
        };
        Self(self.iter().map(shift).collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Mute> {
        self.0.iter()
    }

    /// The mute of a series that ends last.
    pub fn of(&self, origin: &Origin) -> Option<&Mute> {
        self.iter().filter(|mute| mute.series.takes(origin)).max_by_key(|mute| mute.until_ms)
    }

    /// Adds the mute of its series to an alarm's document.
    pub fn mark(&self, origin: &Origin, alarm: Alarm) -> Alarm {
        let Some(Mute { by, note, until_ms, .. }) = self.of(origin) else { return alarm };
        Alarm {
            muted_until_ms: Some(*until_ms),
            muted_by: Some(by.clone()),
            mute_note: note.clone(),
            ..alarm
        }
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
        // The notes are the lines of one last text, which 0.5.0 drops as an incomplete mute.
        if self.iter().any(|mute| mute.note.is_some()) {
            let notes: Vec<_> = self.iter().map(|mute| mute.note.as_deref().unwrap_or_default()).collect();
            put_bytes(out, notes.join("\n").as_bytes());
        }
    }

    /// Reads mutes up to the end.
    pub fn read(reader: &mut Reader<'_>) -> Self {
        let mut notes = String::new();
        let next = || {
            let topics = reader.string()?.to_owned();
            if reader.is_empty() {
                notes = topics;
                return None;
            }
            let tags =
                (0..reader.integer()?).map(|_| Some((reader.string()?.into(), reader.string()?.into())));
            let tags = tags.collect::<Option<_>>()?;
            let by = reader.string()?.to_owned();
            let until_ms = read_signed(reader)?;
            let flags = reader.byte()?;
            Some(Mute {
                series: SeriesFilter { topics, tags, is_exact: flags & EXACT != 0 },
                by,
                note: None,
                until_ms,
                is_estimated: flags & ESTIMATED != 0,
                until_listened_ms: read_signed(reader)?,
            })
        };
        let mut mutes: Vec<Mute> = std::iter::from_fn(next).collect();
        for (mute, note) in mutes.iter_mut().zip(notes.lines()) {
            mute.note = (!note.is_empty()).then(|| note.to_owned());
        }
        Self(mutes)
    }
}
