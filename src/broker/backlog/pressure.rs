//! The bounds that all queues share, `memory_max` and the window's quota: which queues lose messages when one
//! is passed.
//!
//! The heaviest queue loses its oldest, unless another one has surplus outside the backlog. No queue loses for
//! settled messages, which are freed anyway. Waiting messages keep a reserve however much is in flight or retained,
//! since dropping them would not free that.

use std::collections::BinaryHeap;
use std::rc::Rc;

use super::BacklogContext;
use super::gauges::Bound;
use crate::context::QueueContext;
use crate::context::usage::ceiling;
use crate::ledger::held::{Held, Stage};
use crate::queue::entry::Entry;
use crate::queue::waiting::Lookup;
use crate::queue::{DURABLE, Queue};
use crate::terms::counters::LossReason;
use crate::terms::queue::{Overflow, QueueIndex, QueueKind};

/// Drops for one publish, beside two for each queue. The rest waits for the next publish.
const DROPS_MAX: usize = 256;
/// The part of a bound that waiting messages keep.
pub(super) const RESERVE_SHARE: u64 = 16;

impl Bound {
    /// The bytes that a queue could free; 0 for one that loses nothing to others.
    fn weight_of(self, queue: &Queue) -> u64 {
        // Readings have their own parts of the window and of memory, which their own bounds keep.
        let may_lose = queue.kind() != QueueKind::Collection && queue.bounds.overflow == Overflow::DropOldest;

        let has_entries = queue.ready_len() > queue.waiting.unread_len() as usize
            || queue.is_away() && !queue.in_flight.is_empty();
        match self {
            _ if !may_lose || !has_entries => 0,
            Self::Window if queue.window_bytes() == 0 => 0,
            Self::Window => queue.window_bytes() + queue.recent().0 * gatewayd_store::stored_bytes(0),
            Self::Memory => queue.memory_bytes(),
        }
    }

    /// Takes out the messages that a queue loses next. See [`Queue::take_oldest_run`] for `skipped`.
    fn take_from(self, queue: &mut Queue, context: &mut QueueContext<'_>, skipped: &mut u64) -> Vec<Entry> {
        let ledger = &*context.ledger;
        match self {
            Self::Memory if ledger.has_outage() => take_unwritten(queue, context, skipped),
            Self::Window if ledger.is_failing() => queue.take_oldest_run(skipped, |entry| {
                entry.is_durable(DURABLE) && ledger.may_drop_for_room(&entry.held)
            }),
            Self::Memory | Self::Window => self.take_oldest(queue, context).into_iter().collect(),
        }
    }

    /// Takes out the oldest message that frees some of the bound. The deliveries to an absent client come last.
    fn take_oldest(self, queue: &mut Queue, context: &mut QueueContext<'_>) -> Option<Entry> {
        let frees = |entry: &Entry| !entry.is_cold() && (self == Self::Memory || entry.is_durable(DURABLE));
        let recent = if queue.recent().0 > 0 { queue.take_oldest(frees) } else { None };
        let waiting =
            recent.or_else(|| if self == Self::Memory { queue.take_oldest(|_| true) } else { None });
        waiting.or_else(|| {
            if queue.is_away() {
                queue.take_unsent(context, |entry| {
                    self == Self::Memory || !entry.is_cold() && entry.is_durable(DURABLE)
                })
            } else {
                None
            }
        })
    }

    const fn reason(self) -> LossReason {
        match self {
            Self::Window => LossReason::FlashQuota,
            Self::Memory => LossReason::MemoryBound,
        }
    }
}

impl BacklogContext<'_> {
    /// Makes room after `newest` was routed, or after a read. Answers how many of its own copies had to go.
    #[cold]
    pub fn keep_common_bounds(&mut self, newest: Option<&Rc<Held>>) -> usize {
        self.review_stuck();
        let mut refused = self.relieve(Bound::Window, newest);
        self.context.hasten_room();

        // After a read, unloading would take away the rows that a polling client is about to get.
        if newest.is_some() && self.gauges().is_passed(Bound::Memory) {
            if self.context.backlog.has_read_since_unload {
                // Rows that are in the backlog too make room without a loss.
                self.unload_read_rows();
            }
            refused += self.relieve(Bound::Memory, newest);
        }
        refused
    }

    /// Drops the oldest rows of the window for unwritten entries, if the backlog cannot take them.
    pub fn make_room_for_unwritten(&mut self) {
        let mut before = u64::MAX;
        while self.context.backlog.refused && self.context.ledger.bytes_needed() < before {
            before = self.context.ledger.bytes_needed();
            self.relieve(Bound::Window, None);
            self.context.hasten_room();
        }
    }

    /// Drops messages until the bound holds. Answers how many were copies of `newest`.
    #[cold]
    fn relieve(&mut self, bound: Bound, newest: Option<&Rc<Held>>) -> usize {
        if !self.gauges().is_passed(bound) {
            return 0;
        }
        let mut heaviest = self.queues_by_weight(bound);
        self.context.counters.searched += (self.queues.sessions.len() + self.queues.named.len()) as u64;
        let mut total: u64 = heaviest.iter().map(|(_, weight, _)| weight).sum();
        let mut refused = 0;
        let mut skipped = 0;
        for _ in 0..DROPS_MAX + 2 * heaviest.len() {
            let Some((_, weight, index)) = heaviest.pop() else { break };
            if !self.gauges().is_passed(bound) || self.is_spared(bound, index, total, newest) {
                break;
            }
            let Self { queues, context, .. } = self;
            let Some(queue) = queues.live_mut(index) else { break };
            let entries = bound.take_from(queue, context, &mut skipped);
            if entries.is_empty() {
                total -= weight;
                continue;
            }
            let left = bound.weight_of(queue);
            total = total - weight + left;
            heaviest.extend((left > 0).then(|| (has_recent_surplus(queue), left, index)));
            for entry in entries {
                refused += usize::from(is_copy_of(&entry, newest));
                if entry.is_durable(queue.durable) {
                    context.ledger.withhold_acknowledgement(&entry.held);
                }
                queue.lose(context, &entry, bound.reason());
            }
            queue.set_front_timer(context);
        }
        refused
    }

    fn queues_by_weight(&self, bound: Bound) -> BinaryHeap<(bool, u64, QueueIndex)> {
        let weighed =
            self.queues.iter().map(|queue| (has_recent_surplus(queue), bound.weight_of(queue), queue.index));
        weighed.filter(|(_, weight, _)| *weight > 0).collect()
    }

    /// True when even the heaviest queue keeps its messages; all queues together weigh `total`.
    fn is_spared(&self, bound: Bound, index: QueueIndex, total: u64, newest: Option<&Rc<Held>>) -> bool {
        let Some(queue) = self.queues.live(index) else { return true };
        let (used, most) = self.gauges().level(bound);
        let fan_out_bytes = if bound == Bound::Memory { self.context.ledger.fan_out_bytes() } else { 0 };
        let is_reserve = total + fan_out_bytes <= most / RESERVE_SHARE;
        let is_newest = queue.waiting.entries().all(|entry| is_copy_of(entry, newest))
            && queue.waiting.entries().next().is_some();
        // The queue's oldest messages are in the backlog, so a drop here would leave a hole. Publishers wait
        // for rows to move instead.
        let leaves_hole =
            matches!(queue.waiting.oldest(), Lookup::Unread(_)) && self.gauges().is_window_filling();
        // One large message and its dead letter can pass the ceiling before any publisher or read has had to wait.
        let is_burst = bound == Bound::Memory
            && self.gauges().do_rows_move()
            && newest.is_some_and(|held| used <= ceiling(most) + 2 * held.charge() as u64);
        is_reserve || is_burst || used <= ceiling(most) && (is_newest || leaves_hole)
    }
}

/// Nobody is held back during an outage, so new messages would push out all that were acknowledged before it. Those
/// on flash stay, and transfers go after the messages that a publisher can send again.
fn take_unwritten(queue: &mut Queue, context: &mut QueueContext<'_>, skipped: &mut u64) -> Vec<Entry> {
    let ledger = &*context.ledger;
    let is_unwritten = |entry: &Entry| !ledger.is_on_flash(&entry.held);
    let mut taken = queue.take_oldest_run(skipped, |entry| is_unwritten(entry) && !entry.held.is_transfer());
    if taken.is_empty() {
        taken = queue.take_oldest_run(skipped, is_unwritten);
    }
    if taken.is_empty() && queue.is_away() {
        taken.extend(
            queue.take_unsent(context, |entry| !entry.is_cold() && entry.held.stage.get() != Stage::Written),
        );
    }
    taken
}

/// True when the messages outside the backlog alone are more than the queue is assured of.
fn has_recent_surplus(queue: &Queue) -> bool {
    let (messages, bytes) = queue.recent();
    messages > queue.bounds.assured.messages.into() || bytes > queue.bounds.assured.bytes
}

fn is_copy_of(entry: &Entry, message: Option<&Rc<Held>>) -> bool {
    message.is_some_and(|held| Rc::ptr_eq(&entry.held, held))
}
