//! Readings that are only in memory, because their route has an interval as `durability`.
//!
//! They get their rows with the next batch that is written anyway, and cause a batch only when their interval is
//! over. So they never need a sync that `"ack"` would not have needed, and a rule's saved place is never ahead
//! of them. On a busy gateway a flush usually stores them first, and they need no rows at all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, QueueIndex, is_write_due};

/// When a batch is full, the remaining readings are written after this pause.
const FULL_BATCH_PAUSE: Duration = Duration::from_millis(20);

/// The readings of one collection that have no rows.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    first_sequence: u64,
    last_sequence: u64,
    deadline: Mono,
}

/// When the readings of each collection must be on flash.
#[derive(Debug, Default)]
pub(super) struct UnsyncedReadings {
    waiting: BTreeMap<QueueIndex, Waiting>,
    /// The collections whose next flush is expected within their interval, because the last one was.
    expecting_flush: BTreeSet<QueueIndex>,
}

impl UnsyncedReadings {
    /// Notes that the readings from `first_sequence` to `last_sequence` must be written by `deadline`.
    pub fn add(&mut self, index: QueueIndex, first_sequence: u64, last_sequence: u64, deadline: Mono) {
        let waiting =
            self.waiting.entry(index).or_insert(Waiting { first_sequence, last_sequence, deadline });
        waiting.first_sequence = waiting.first_sequence.min(first_sequence);
        waiting.last_sequence = waiting.last_sequence.max(last_sequence);
        waiting.deadline = waiting.deadline.min(deadline);
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.waiting.values().map(|waiting| waiting.deadline).min()
    }

    pub fn retain(&mut self, collections: &BTreeSet<QueueIndex>) {
        self.waiting.retain(|index, _| collections.contains(index));
        self.expecting_flush.retain(|index| collections.contains(index));
    }

    /// A flush takes the readings up to `through`. They get no rows: a power cut between the two writes would
    /// store them twice.
    pub fn begin_flush(&mut self, index: QueueIndex, through: u64, is_next_expected: bool) {
        match self.waiting.get_mut(&index) {
            Some(waiting) if waiting.last_sequence > through => {
                waiting.first_sequence = waiting.first_sequence.max(through + 1);
            }
            _ => _ = self.waiting.remove(&index),
        }
        if is_next_expected {
            self.expecting_flush.insert(index);
        } else {
            self.expecting_flush.remove(&index);
        }
    }

    /// The next flush is postponed, or has failed.
    pub fn expect_no_flush(&mut self) {
        self.expecting_flush.clear();
    }

    /// Adds readings to the batch that is about to be written, if there is one.
    pub fn join_batch(&mut self, now: Now, broker: &mut Broker) {
        self.waiting.retain(|index, waiting| {
            if self.expecting_flush.contains(index) || !is_write_due(broker, now) {
                return true;
            }
            // Those that do not fit keep their deadline.
            broker.keep_readings(now, *index, waiting.first_sequence)
        });
    }

    /// Has the readings written whose interval is over.
    pub fn write_overdue(&mut self, now: Now, broker: &mut Broker) {
        self.waiting.retain(|index, waiting| {
            if waiting.deadline > now.mono {
                return true;
            }
            self.expecting_flush.remove(index);
            waiting.deadline = now.mono + FULL_BATCH_PAUSE;
            broker.keep_readings(now, *index, waiting.first_sequence)
        });
    }
}
