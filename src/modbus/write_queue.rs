//! The writes of one bus: which is next, and how much of the bus they may take.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::write::WriteId;

use crate::write::Write;

/// The writes' share of the bus's time. It is below half, to leave room for their burst.
const SHARE_PERCENT: u32 = 45;
/// Writes may be this far ahead of their share, so that a single one never waits for it.
const BURST: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct WriteQueue {
    /// Those that have not begun are in the order in which their devices began to wait.
    writes: Vec<Write>,
    /// Then the polls have had their share too. Taking turns would not do, since a request to a
    /// dead unit takes a hundred times as long as one to a live one.
    even_at: Mono,
}

impl WriteQueue {
    pub const fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub fn push(&mut self, write: Write) {
        let is_ahead =
            |other: &Write| other.has_begun || other.terms.waiting_since <= write.terms.waiting_since;
        let index = self.writes.iter().rposition(is_ahead).map_or(0, |index| index + 1);
        self.writes.insert(index, write);
    }

    pub fn get_mut(&mut self, id: WriteId) -> Option<&mut Write> {
        self.writes.iter_mut().find(|write| write.id == id)
    }

    pub fn remove(&mut self, id: WriteId) {
        self.writes.retain(|write| write.id != id);
    }

    pub fn ids(&self) -> Vec<WriteId> {
        self.writes.iter().map(|write| write.id).collect()
    }

    /// Counts a request that has occupied the bus from `start` to `end`.
    pub fn charge(&mut self, start: Mono, end: Mono) {
        self.even_at = self.even_at.max(start) + end.since(start) * 100 / SHARE_PERCENT;
    }

    /// The write whose request is next, and its time, which is `now` at the earliest. The oldest goes first, so a flood
    /// finishes some commands instead of beginning all. But a device that misses reads must not use up the share
    /// of those that answer.
    pub fn next(&self, now: Mono) -> Option<(Mono, WriteId)> {
        // What has been read must be written before it is outdated. Its time is charged all the same.
        if let Some(write) = self.writes.iter().find(|write| write.is_released()) {
            return Some((now, write.id));
        }

        let mut next: Option<(Mono, &Write)> = None;
        for (index, write) in self.writes.iter().enumerate() {
            let Some(due_at) = write.due_at() else { continue };
            let at = due_at.max(self.even_at - BURST).max(now);
            if next.is_none_or(|(earliest, first)| (at, write.rank()) < (earliest, first.rank()))
                && !self.writes[..index].iter().any(|older| !older.was_shown && older.overlaps(write))
            {
                next = Some((at, write));
            }
        }
        next.map(|(at, write)| (at, write.id))
    }
}
