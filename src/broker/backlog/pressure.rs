//! The bounds that all queues share, `memory_max` and the window's quota: which queues lose messages when one
//! is passed.
//!
//! The heaviest queue loses its oldest. No queue loses for settled messages, which are freed anyway. Waiting
//! messages keep a reserve however much is in flight or retained, since dropping them would not free that.

use std::collections::BinaryHeap;
use std::rc::Rc;

use gatewayd_base::invariant::Sure;

use super::BacklogContext;
use super::gauges::{Bound, ceiling};
use crate::ledger::held::Held;
use crate::queue::Queue;
use crate::terms::counters::LossReason;
use crate::terms::queue::{Overflow, QueueIndex, QueueKind};

/// Drops for one publish, beside two for each queue. The rest waits for the next publish.
const DROPS_MAX: usize = 256;
/// The part of a bound that waiting messages keep.
const RESERVE_SHARE: u64 = 16;

impl Bound {
    /// The bytes that a queue could free; 0 for one that loses nothing to others.
    fn weight_of(self, queue: &Queue) -> u64 {
        // Readings have their own part of the window, and their own bound.
        let may_lose = queue.kind() != QueueKind::Collection && queue.bounds.overflow == Overflow::DropOldest;
        let (waiting, bytes) = queue.in_memory();
        match self {
            _ if !may_lose || waiting == 0 => 0,
            Self::Window if !queue.durable => 0,
            Self::Window => bytes + waiting as u64 * gatewayd_store::stored_bytes(0),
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

impl BacklogContext<'_> {
    /// Makes room after `newest` was routed. Answers how many of its own copies had to go.
    #[cold]
    pub fn keep_common_bounds(&mut self, newest: &Rc<Held>) -> usize {
        let quota = self.context.policy.flash_quota_bytes;
        let mut refused = 0;
        if self.context.ledger.bytes_to_keep() > quota {
            refused = self.relieve(Bound::Window, newest);
            if self.context.ledger.bytes_to_keep() > quota + quota / RESERVE_SHARE {
                self.context.ledger.delete_dead_rows();
            }
        }
        if self.gauges().is_passed(Bound::Memory) {
            if self.context.backlog.has_read_since_unload {
                // Rows that are in the backlog too make room without a loss.
                self.unload_read_rows();
            }
            refused += self.relieve(Bound::Memory, newest);
        }
        refused
    }

    /// Drops messages until the bound holds. Answers how many were copies of `newest`.
    #[cold]
    fn relieve(&mut self, bound: Bound, newest: &Rc<Held>) -> usize {
        if !self.gauges().is_passed(bound) {
            return 0;
        }
        let mut heaviest = self.queues_by_weight(bound);
        self.context.counters.searched += (self.queues.sessions.len() + self.queues.named.len()) as u64;
        let mut total: u64 = heaviest.iter().map(|(weight, _)| weight).sum();
        let mut refused = 0;
        for _ in 0..DROPS_MAX + 2 * heaviest.len() {
            let Some((weight, index)) = heaviest.pop() else { break };
            if !self.gauges().is_passed(bound) || self.is_spared(bound, index, total, newest) {
                break;
            }
            let Self { queues, context, .. } = self;
            let Some(queue) = queues.live_mut(index) else { break };
            let Some(entry) = queue.pop_oldest_in_memory().sure("a message waits") else { break };
            let left = bound.weight_of(queue);
            total -= weight - left;
            heaviest.extend((left > 0).then_some((left, index)));
            refused += usize::from(Rc::ptr_eq(&entry.held, newest));
            queue.lose(context, &entry, bound.reason());
            queue.set_front_timer(context);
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
        let (used, most) = self.gauges().level(bound);
        let is_reserve = total <= most / RESERVE_SHARE;
        let is_newest = queue.waiting().next().is_some_and(|entry| Rc::ptr_eq(&entry.held, newest));
        // The queue's oldest messages are in the backlog, so a drop here would leave a hole. Publishers wait
        // for rows to move instead.
        let leaves_hole = queue.awaits_rows() && self.gauges().is_window_filling();
        if used <= ceiling(most) {
            is_reserve || is_newest || leaves_hole
        } else {
            bound == Bound::Memory && is_reserve
        }
    }
}
