//! The memory that the queues' entries for the rows of the window take. A row of a wide fan-out is small on flash, so
//! its bytes alone do not tell how much memory its move to the backlog would free.

use std::rc::Rc;

use super::held::{Held, Stage};

/// The memory that a queue's entry takes, at most.
pub(crate) const COPY_BYTES: u64 = 40;

/// Counts the takers of all messages that are in the window, or on their way there.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Copies {
    pending: u64,
    written: u64,
    /// Of the written ones, those of the batch that is under way.
    in_flight: u64,
}

impl Copies {
    /// The memory of the copies whose rows are on flash, and so may move.
    pub const fn persisted_bytes(self) -> u64 {
        self.written.saturating_sub(self.in_flight) * COPY_BYTES
    }

    pub const fn unpersisted_bytes(self) -> u64 {
        (self.pending + self.in_flight) * COPY_BYTES
    }

    #[inline]
    pub(super) const fn add_pending(&mut self) {
        self.pending += 1;
    }

    pub(super) const fn add_written(&mut self, count: u64) {
        self.written += count;
    }

    #[inline]
    pub(super) fn remove(&mut self, held: &Held) {
        match held.stage.get() {
            Stage::Pending => self.pending = self.pending.saturating_sub(1),
            Stage::Written => self.written = self.written.saturating_sub(1),
            Stage::Memory | Stage::Cold(_) => {}
        }
    }

    /// A batch has taken all pending messages but those that are `left`.
    pub(super) fn close_batch(&mut self, left: &[Rc<Held>]) {
        let left = left.iter().map(|held| u64::from(held.owed.get())).sum();
        self.in_flight = self.pending.saturating_sub(left);
        self.written += self.in_flight;
        self.pending = left;
    }

    pub(super) const fn note_persisted(&mut self) {
        self.in_flight = 0;
    }
}
