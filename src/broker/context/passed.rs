//! The stored counts of *passed* entries: transient messages that a named queue was to keep, but holds only in memory
//! because later ones got their rows first. Entries that have long waited for the flash budget count too. A start turns these counts into serious losses.

use std::collections::BTreeMap;

use gatewayd_base::ids::{QueueId, RowKey};
use gatewayd_base::message::Message;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_base::time::Wall;

use super::receipt::LostRun;

/// Stands in a loss record in place of the code of a [`LossReason`](crate::LossReason).
pub(super) const PASSED_CODE: u8 = 10;

/// The passed entries of one queue. The times also cover those that have left it.
#[derive(Debug)]
pub(crate) struct PassedCount {
    /// The number of its loss record.
    pub number: u32,
    pub queue: Box<str>,
    pub run: LostRun,
}

impl PassedCount {
    pub(super) fn record(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(&mut out, self.queue.as_bytes());
        out.push(PASSED_CODE);
        let LostRun { messages, bytes, first: (_, first), last: (_, last), .. } = self.run;
        for value in [messages, bytes, first.0, last.0] {
            put_integer(&mut out, value);
        }
        out
    }

    /// Reads what follows the code in a record.
    pub(super) fn read(number: u32, queue: Box<str>, reader: &mut Reader<'_>) -> Option<Self> {
        let run = LostRun {
            messages: reader.integer()?,
            bytes: reader.integer()?,
            first: (RowKey(0), Wall(reader.integer()?)),
            last: (RowKey(0), Wall(reader.integer()?)),
            is_estimated: false,
        };
        Some(Self { number, queue, run })
    }
}

#[derive(Debug, Default)]
pub(crate) struct PassedCounts {
    pub by_queue: BTreeMap<QueueId, PassedCount>,
    /// The counts of the last run, until the start has made receipts of them.
    pub found: Vec<PassedCount>,
}

impl PassedCounts {
    /// Lets a queue's count cover the messages that have arrived by `last`.
    pub fn extend_to(&mut self, id: QueueId, last: Wall) {
        if let Some(count) = self.by_queue.get_mut(&id) {
            count.run.last = count.run.last.max((RowKey(0), last));
        }
    }

    /// Counts a message, and returns the number of the record. A new record takes its number from `next`.
    pub(super) fn add(&mut self, id: QueueId, queue: &str, message: &Message, next: &mut u32) -> u32 {
        let one = LostRun::of(message, RowKey(0));
        let count = self.by_queue.entry(id).or_insert_with(|| {
            let number = std::mem::replace(next, next.wrapping_add(1));
            PassedCount { number, queue: queue.into(), run: LostRun { messages: 0, bytes: 0, ..one } }
        });
        count.run.messages += 1;
        count.run.bytes += one.bytes;
        count.run.first = count.run.first.min(one.first);
        count.run.last = count.run.last.max(one.last);
        count.number
    }
}
