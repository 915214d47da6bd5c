//! The memory that the pending messages of a fan-out take beside their entries.
//!
//! The next batch frees it, so it matters only while writes fail.

use std::rc::Rc;

use super::copies::COPY_BYTES;
use super::held::{Held, Taker};

/// A taker's place in its message's list, which may be half empty. The rest is the unused room in its queue's list
/// at first, and its settlement later.
const TAKER_BYTES: u64 = 2 * size_of::<Taker>() as u64 + COPY_BYTES;
/// Settled messages are worth a sweep once they have so many takers, and this part of all.
const SWEEP_TAKERS_MIN: u64 = 4096;
const SWEEP_SHARE: u64 = 8;

/// Counts the takers of pending messages, but for the first of each, which needs no list.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FanOut {
    takers: u64,
    /// Of those, the takers of messages that no queue needs any more.
    settled: u64,
}

impl FanOut {
    pub fn of(pending: &[Rc<Held>]) -> Self {
        let mut sum = Self::default();
        for held in pending {
            sum.takers += further_takers(held);
            if held.is_settled() {
                sum.settle(held);
            }
        }
        sum
    }

    /// Counts a taker that is about to be added to the message.
    #[inline]
    pub fn add_taker(&mut self, held: &Held) {
        self.takers += u64::from(!held.takers.borrow().is_empty());
    }

    pub fn settle(&mut self, held: &Held) {
        self.settled += further_takers(held);
    }

    pub fn unsettle(&mut self, held: &Held) {
        self.settled = self.settled.saturating_sub(further_takers(held));
    }

    /// The memory that a sweep would not free.
    pub const fn bytes(self) -> u64 {
        self.takers.saturating_sub(self.settled) * TAKER_BYTES
    }

    pub const fn needs_sweep(self) -> bool {
        self.settled > SWEEP_TAKERS_MIN && self.settled > self.takers / SWEEP_SHARE
    }
}

fn further_takers(held: &Held) -> u64 {
    held.takers.borrow().len().saturating_sub(1) as u64
}
