//! The job that sends stored readings again. An uplink has up to two: the operator's replay, and the backfill.
//!
//! ```text
//! for each collection: flush it -> spool its pages -> wait until they are confirmed
//! ```
//!
//! A job that makes up for no loss span only spools its pages. Each page enters the spool in the batch that moves the
//! cursor, so a power cut skips nothing.

pub(crate) mod readings;
pub(crate) mod rerouted;
pub(crate) mod selection;

use std::ops::Range;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_broker::{Broker, SpoolIndex, next_reading};
use gatewayd_series::{StreamPage, offset_of};
use serde::{Deserialize, Serialize};

use crate::context::UplinkContext;
use crate::terms::Replay;
use readings::{can_be_shaped, spool_reading};
use selection::Selection;

/// After so many readings a job waits until all are confirmed. That bounds what it repeats if one is dropped.
const UNCONFIRMED_MAX: u64 = 50_000;
/// After the drop of a replayed reading, a job leaves the scarce space to others for so long.
const PAUSE_AFTER_DROP: Duration = Duration::from_secs(30);

/// It is a part of the saved state. The defaults make it the backfill that version 0.8.0 has saved.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplayJob {
    pub first_ms: i64,
    pub last_ms: i64,
    /// Those are times of readings, and not of their arrival.
    pub is_by_time: bool,
    pub topic: Option<String>,
    pub selection: Selection,
    /// A topic is taken from the first of these that stores it.
    collections: Vec<String>,
    /// How many of them are done.
    collections_done: usize,
    spooled: Cursor,
    /// Where `spooled` was when the replay queue was last empty.
    confirmed: Cursor,
    /// The lowest and the highest offset of the readings that have entered the spool.
    pub offsets: Option<(u64, u64)>,
    /// No page has lacked readings, and the cursor has passed none that was refused.
    pub is_whole: bool,
    /// The dropped messages that a backfill makes up for.
    pub messages: u64,
    /// The totals of the spans that were sent just before this one, for showing the progress.
    pub earlier_messages: u64,
    pub earlier_readings: u64,
    #[serde(skip)]
    pub phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Cursor {
    /// Where the next page begins; `None` after the collection's last. A replay by time begins with 0, which stands for
    /// the first reading of its span.
    offset: Option<u64>,
    /// The readings of the span before that, in all collections.
    readings: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Phase {
    #[default]
    Starting,
    /// The collection must store its readings below this sequence first. Until then they may be on their way to it,
    /// and a power cut can change their offsets, which identify them at the remote broker.
    Flushing(u64),
    Reading,
    PausedUntil(Mono),
}

/// What has become of the readings in the replay queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Spooled {
    UnderWay,
    Confirmed,
    /// A refused one stays until a later message is confirmed, so a job must not wait for it.
    PartlyRefused,
    PartlyDropped,
}

impl ReplayJob {
    pub fn backfill(first_ms: i64, last_ms: i64, messages: u64, collections: Vec<String>) -> Self {
        let mut job = Self { first_ms, last_ms, messages, collections, is_whole: true, ..Self::default() };
        job.begin_collection();
        job
    }

    pub fn of_operator(replay: Replay, scope: ReplayScope) -> Self {
        let cursor = Cursor { offset: Some(replay.offset.unwrap_or(0)), readings: replay.readings };
        Self {
            first_ms: replay.from_ms,
            last_ms: replay.to_ms.saturating_sub(1),
            is_by_time: !scope.by_arrival,
            topic: replay.topic,
            selection: if scope.only_carried { Selection::Carried } else { Selection::All },
            collections: vec![replay.collection],
            spooled: cursor,
            confirmed: cursor,
            ..Self::default()
        }
    }

    /// Lets an operator's job send only what was missed. Other commands take the topics of the collections that come
    /// before its own in `all`.
    pub fn select_missed(&mut self, mut all: Vec<String>) {
        all.truncate(all.iter().take_while(|name| !self.collections.contains(name)).count());
        self.collections_done = all.len();
        all.append(&mut self.collections);
        self.collections = all;
        self.selection = Selection::Missed;
    }

    pub const fn span_ms(&self) -> Range<i64> {
        self.first_ms..self.last_ms.saturating_add(1)
    }

    /// The collection that it reads, or has read last.
    pub fn collection(&self) -> &str {
        self.collections
            .get(self.collections_done)
            .or_else(|| self.collections.last())
            .map_or("", String::as_str)
    }

    pub fn earlier_collections(&self) -> &[String] {
        self.collections.get(..self.collections_done).unwrap_or_default()
    }

    /// The readings that have entered the spool.
    pub const fn readings(&self) -> u64 {
        self.spooled.readings
    }

    /// What is left to read of its present collection, if it needs a page now.
    pub fn next_page(&self) -> Option<Replay> {
        let unconfirmed = self.spooled.readings.saturating_sub(self.confirmed.readings);
        if self.selection.is_of_loss() && (self.phase != Phase::Reading || unconfirmed >= UNCONFIRMED_MAX) {
            return None;
        }
        Some(Replay {
            collection: self.collections.get(self.collections_done)?.clone(),
            topic: self.topic.clone(),
            from_ms: self.first_ms,
            to_ms: self.span_ms().end,
            offset: Some(self.spooled.offset?).filter(|offset| *offset > 0 || !self.is_by_time),
            readings: self.spooled.readings,
        })
    }

    /// Spools the readings of a page as far as there is room. The rest is read again.
    pub fn spool_page(&mut self, context: &mut UplinkContext<'_>, skipped: &[String], page: StreamPage) {
        self.is_whole &= !page.skipped;
        let mut next = (!page.caught_up).then_some(page.next);
        let mut readings = 0;
        for reading in page.readings {
            let is_in_span = !self.is_by_time || self.span_ms().contains(&reading.time.ms);
            if !is_in_span
                || !can_be_shaped(context, self.collection(), &reading.origin)
                || !self.selection.sends(context.broker, context.config, skipped, self.collection(), &reading)
            {
                continue;
            }
            if context.broker.replay_room_percent(context.spool) == 0 {
                next = Some(reading.offset);
                break;
            }
            // A job that an earlier version has begun has not noted the offsets of its first pages.
            let lowest = if self.readings() > 0 { offset_of(self.first_ms) } else { reading.offset };
            let (first, last) = self.offsets.unwrap_or((lowest, reading.offset));
            self.offsets = Some((first.min(reading.offset), last.max(reading.offset)));
            spool_reading(context, self.collection(), reading);
            readings += 1;
        }
        self.note_spooled(readings, next);
    }

    pub(crate) const fn note_spooled(&mut self, readings: u64, next: Option<u64>) {
        self.spooled = Cursor { offset: next, readings: self.spooled.readings.saturating_add(readings) };
    }

    pub const fn is_done(&self) -> bool {
        self.collections_done >= self.collections.len()
    }

    fn begin_collection(&mut self) {
        self.spooled.offset = Some(offset_of(self.first_ms));
        self.confirmed = self.spooled;
        self.phase = Phase::Starting;
    }

    /// Moves the cursors by what has become of the spooled readings. True if the job must be saved.
    pub fn follow(&mut self, now: Mono, spooled: Spooled) -> bool {
        match spooled {
            _ if !self.selection.is_of_loss() => {}
            Spooled::UnderWay => return false,
            Spooled::PartlyDropped => {
                self.spooled = self.confirmed;
                self.phase = Phase::PausedUntil(now + PAUSE_AFTER_DROP);
                return true;
            }
            Spooled::PartlyRefused => self.is_whole = false,
            Spooled::Confirmed => {}
        }
        self.confirmed = self.spooled;
        let is_collection_done = self.spooled.offset.is_none();
        if is_collection_done {
            self.collections_done = self.collections_done.saturating_add(1);
            self.begin_collection();
        }
        is_collection_done
    }

    /// Goes on to the next phase when its time has come. Returns when to be called again.
    pub fn advance_phase(&mut self, now: Mono, broker: &Broker) -> Option<Mono> {
        let name = self.collections.get(self.collections_done).filter(|_| self.selection.is_of_loss())?;
        let queue = broker.collections().find(|(_, known)| known == name).map(|(queue, _)| queue);
        self.phase = match (self.phase, queue) {
            (Phase::Reading, _) => return None,
            (Phase::PausedUntil(end), _) if now < end => return Some(end),
            (Phase::Flushing(end), Some(queue)) if broker.oldest_reading(queue) < end => return None,
            (Phase::Flushing(_), _) | (_, None) => Phase::Reading,
            (Phase::Starting | Phase::PausedUntil(_), Some(queue)) => {
                Phase::Flushing(next_reading(broker, queue))
            }
        };
        Some(now)
    }
}

/// The replayed readings in the spool, with those in flight.
pub(crate) fn waiting_replayed(broker: &Broker, spool: SpoolIndex) -> u64 {
    broker.status_of_queue(broker.spool_queues(spool).replay).map_or(0, |queue| queue.messages.into())
}

/// The options of a replay. The default is how one goes on that an earlier release has begun.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayScope {
    /// It leaves out the topics that the uplink does not forward.
    pub only_carried: bool,
    /// Its span is one of arrivals at this gateway, as that of a loss receipt is.
    pub by_arrival: bool,
}

impl ReplayScope {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it")]
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
