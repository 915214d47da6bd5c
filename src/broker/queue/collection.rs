//! A collection's queue at work: it takes readings and keeps them until the series store has them.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::message::Assurance;

use super::entry::Entry;
use super::{Offered, Queue};
use crate::context::QueueContext;
use crate::context::event::Event;
use crate::ledger::Urgency;
use crate::ledger::held::Held;
use crate::terms::counters::LossReason;

/// A full collection still takes the window's quota divided by this, for messages that were under way when
/// publishers were held back: the content of AMQP publishes, wills and dead letters.
const OVERDRAFT_SHARE: u64 = 4;

impl Queue {
    /// Takes a copy for a collection. `binding` is the route's assurance. With at most once, no
    /// acknowledgement waits for the collection; with more, the reading is kept on flash whatever the
    /// publisher asked for.
    ///
    /// While the series store works, the reading that passes the bounds is taken and congests the broker.
    /// Otherwise the oldest readings make room for it.
    pub fn collect(
        &mut self,
        context: &mut QueueContext<'_>,
        held: &Rc<Held>,
        binding: Assurance,
    ) -> Offered {
        let assurance = binding.min(Assurance::AtLeastOnce);
        let unasked = held.message.assurance == Assurance::AtMostOnce;
        let entry = Entry::new(Rc::clone(held), assurance);
        let durable = entry.is_durable(self.durable);
        if durable && unasked && context.ledger.drops_unawaited() {
            // A publisher that waits for no acknowledgement cannot be held back.
            self.lose_newcomer(context, entry, LossReason::MemoryBound);
            return Offered::Taken;
        }
        if self.is_over() && context.agenda.is_storing_readings {
            // After a failure the collection is full for good, and rules would miss what comes during each retry.
            if held.is_never_acknowledged() && !context.agenda.has_missed_flush {
                self.lose_newcomer(context, entry, LossReason::QueueBound);
                return Offered::Taken;
            }
            let overdraft_bytes = self.bytes.saturating_sub(self.bounds.bytes_max);
            if overdraft_bytes > context.policy.flash_quota_bytes / OVERDRAFT_SHARE {
                self.lose_newcomer(context, entry, LossReason::QueueBound);
                return Offered::Refused;
            }
        }
        if durable {
            context.ledger.add_taker(held, self.id, assurance.code());

            if unasked {
                let soon = Urgency::Lazy(Duration::from_secs(1));
                context.ledger.request_commit(
                    context.now.mono,
                    if context.ledger.is_bulky() { Urgency::Now } else { soon },
                );
            }
        }
        self.charge(&entry);
        self.waiting.readings_mut().push_back(entry);
        context.counters.queued += 1;
        self.entered = self.entered.wrapping_add(1);
        self.bound_collection(context);
        self.dispatch_collection(context);
        if durable { Offered::TakenDurably { likely: false } } else { Offered::Taken }
    }

    /// Has publishers held back if the collection is over its bounds, or drops its oldest readings if no
    /// flush can be waited for.
    #[inline]
    pub fn bound_collection(&mut self, context: &mut QueueContext<'_>) {
        if !context.agenda.is_storing_readings {
            self.keep_bounds(context);
        } else if self.is_over() {
            context.agenda.has_full_collection = true;
            // A flush takes only readings whose rows are written.
            context.ledger.request_commit(context.now.mono, Urgency::Lazy(Duration::ZERO));
        }
    }

    /// Counts a message as lost that the queue has not taken.
    pub fn lose_newcomer(&mut self, context: &mut QueueContext<'_>, mut entry: Entry, reason: LossReason) {
        entry.assurance = Assurance::AtMostOnce;
        context.counters.queued += 1;
        self.lose(context, &entry, reason);
    }

    /// Delivers the readings that the consumer has not seen. They stay where bounds can drop them, since a
    /// store that fails must not hold memory.
    pub fn dispatch_collection(&mut self, context: &mut QueueContext<'_>) {
        let (Some(client), Some(collection)) = (context.agenda.readings_consumer, self.role.collection_mut())
        else {
            return;
        };
        let first = collection.handed.max(collection.popped);
        let seen = usize::try_from(first - collection.popped).unwrap_or(usize::MAX);
        for (sequence, entry) in (first..).zip(self.waiting.readings().iter().skip(seen)) {
            context.events.push_back(Event::Deliver(entry.delivery(client, self.index, sequence)));
        }
        collection.handed = collection.popped + self.waiting.readings().len() as u64;
    }

    pub fn oldest_sequence(&self) -> u64 {
        self.collection().map_or(0, |collection| collection.popped)
    }
}
