//! The bounds that all queues share, `memory_max` and the window's quota: who loses messages when one is passed.
//!
//! The heaviest queue loses its oldest. No queue loses for settled messages, which are freed anyway. Waiting messages
//! keep a reserve however much is in flight or retained, since dropping them would not free that.

use std::collections::BinaryHeap;
use std::rc::Rc;

use crate::broker::Broker;
use crate::broker::ledger::held::Held;
use crate::broker::queue::Queue;
use crate::broker::terms::counters::LossReason;
use crate::broker::terms::queue::{Overflow, QueueIndex, QueueKind};
use crate::invariant::Sure;
use crate::time::Now;

/// Drops for one publish, beside two for each queue. The rest waits for the next publish.
const DROPS_MAX: usize = 256;
/// The part of a bound that waiting messages keep.
const RESERVE_SHARE: u64 = 16;

/// How far a bound may be passed while rows move to the backlog. The window's file has room for that.
const fn ceiling(bound: u64) -> u64 {
    bound.saturating_add(bound / 8)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Bound {
    Window,
    Memory,
}

impl Bound {
    /// What a queue could free; 0 for one that loses nothing to others.
    fn weight_of(self, queue: &Queue) -> u64 {
        // Readings have their own part of the window, and their own bound.
        let may_lose = queue.kind() != QueueKind::Collection && queue.bounds.overflow == Overflow::DropOldest;
        let (waiting, bytes) = queue.in_memory();
        match self {
            _ if !may_lose || waiting == 0 => 0,
            Self::Window if !queue.durable => 0,
            Self::Window => bytes + waiting as u64 * crate::store::stored_bytes(0),
            Self::Memory => queue.memory_bytes(),
        }
    }

    const fn reason(self) -> LossReason {
        match self {
            Self::Window => LossReason::FlashQuota,
            Self::Memory => LossReason::MemoryBound,
        }
    }
}

impl Broker {
    /// Makes room after `newest` was routed. True when it had to go itself, which its publisher is told.
    #[inline]
    pub(crate) fn keep_common_bounds(&mut self, now: Now, newest: &Rc<Held>) -> bool {
        let quota = self.policy.flash_quota_bytes;
        let mut refused = false;
        if self.ledger.bytes_to_keep() > quota {
            refused = self.relieve(now, Bound::Window, newest);
            if self.ledger.bytes_to_keep() > quota + quota / RESERVE_SHARE {
                self.ledger.delete_dead_rows();
            }
        }
        if self.memory.get() > self.policy.memory_max {
            refused |= self.relieve(now, Bound::Memory, newest);
        }
        refused
    }

    /// What is short, a sentence each, for `status`.
    pub fn shortages(&self) -> impl Iterator<Item = &'static str> {
        let (used, bound) = self.level(Bound::Memory);
        let memory = (used > bound)
            .then_some("messages take more than memory_max: the fullest queues lose their oldest");
        let backlog = (self.backlog.refused && self.is_pressed())
            .then_some("backlog.redb takes no more messages: the disk is full or fails");
        memory.into_iter().chain(backlog)
    }

    /// Counts bytes against the flash budget that neither a batch nor the backlog wrote.
    pub fn spend_flash(&mut self, now: Now, bytes: u64) {
        self.ledger.spend(now.mono, bytes);
    }

    /// What live messages use, and the bound.
    fn level(&self, bound: Bound) -> (u64, u64) {
        match bound {
            Bound::Window => (self.ledger.bytes_needed(), self.policy.flash_quota_bytes),
            Bound::Memory => {
                (self.memory.get().saturating_sub(self.ledger.elided_memory_bytes()), self.policy.memory_max)
            }
        }
    }

    fn is_passed(&self, bound: Bound) -> bool {
        let (used, most) = self.level(bound);
        let rows_move = self.backlog.takes() && self.backlog.changing.is_some();
        used > if rows_move { ceiling(most) } else { most }
    }

    /// Drops messages until the bound holds. True when `newest` was among them.
    #[cold]
    fn relieve(&mut self, now: Now, bound: Bound, newest: &Rc<Held>) -> bool {
        if !self.is_passed(bound) {
            return false;
        }
        let mut heaviest = self.queues_by_weight(bound);
        self.counters.searched += (self.queues.sessions.len() + self.queues.named.len()) as u64;
        let mut total: u64 = heaviest.iter().map(|(weight, _)| weight).sum();
        let mut refused = false;
        for _ in 0..DROPS_MAX + 2 * heaviest.len() {
            let Some((weight, index)) = heaviest.pop() else { break };
            if !self.is_passed(bound) || self.is_spared(bound, index, total, newest) {
                break;
            }
            let (queues, mut turn) = self.turn(now);
            let Some(queue) = queues.live_mut(index) else { break };
            let Some(entry) = queue.pop_oldest_in_memory().sure("a message waits") else { break };
            let left = bound.weight_of(queue);
            total -= weight - left;
            heaviest.extend((left > 0).then_some((left, index)));
            refused |= Rc::ptr_eq(&entry.held, newest);
            queue.lose(&mut turn, &entry, bound.reason());
            queue.arm(now.mono, turn.agenda);
        }
        refused
    }

    fn queues_by_weight(&self, bound: Bound) -> BinaryHeap<(u64, QueueIndex)> {
        let weighed = self.queues.iter().map(|queue| (bound.weight_of(queue), queue.index));
        weighed.filter(|(weight, _)| *weight > 0).collect()
    }

    /// True when even the heaviest queue keeps its messages; all queues together weigh `total`.
    fn is_spared(&self, bound: Bound, index: QueueIndex, total: u64, newest: &Rc<Held>) -> bool {
        let Some(queue) = self.queues.live(index) else { return true };
        let (used, most) = self.level(bound);
        let is_reserve = total <= most / RESERVE_SHARE;
        let is_newest = queue.waiting().next().is_some_and(|entry| Rc::ptr_eq(&entry.held, newest));
        // Its oldest are in the backlog, so a drop here would leave a hole. Publishers wait for rows to move instead.
        let leaves_hole = queue.awaits_rows() && self.is_window_filling();
        if used <= ceiling(most) {
            is_reserve || is_newest || leaves_hole
        } else {
            bound == Bound::Memory && is_reserve
        }
    }
}
