//! The calls by which the gateway keeps the broker going on a failing flash.

use gatewayd_base::ids::{BatchNumber, ChunkNumber};
use gatewayd_base::time::Now;

use crate::Broker;
use crate::queue::Queue;
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;

/// It is a trait because the frozen library offers [`Broker`].
pub trait FlashFaults {
    /// Says that a write of the row log has failed, or that its files are open again.
    fn set_writes_failing(&mut self, are_failing: bool);

    /// True from a failed write until all that has waited is on flash.
    fn has_outage(&self) -> bool;

    /// As [`Broker::is_congested`], for publishers that need no acknowledgement: they wait only for a store that works.
    fn is_congested_but_working(&self) -> bool;

    /// Sets whether replies leave while writes fail.
    fn set_acknowledge_from_memory(&mut self, may_acknowledge: bool);

    /// True while replies leave although writes fail.
    fn acknowledges_from_memory(&self) -> bool;

    /// The batch that gates are compared with: the newest on flash, unless replies have left from memory.
    fn acknowledged_batch(&self) -> BatchNumber;

    /// True when a collection is full during an outage, and waits for [`Self::drop_unwritten_readings`]. It asks again
    /// only after further readings.
    fn asks_for_room(&mut self, collection: QueueIndex) -> bool;

    /// While writes fail, drops a collection's oldest readings without rows before the sequence `end`, with receipts.
    /// It spares those that `newest` lists in ascending order, if it can. Returns the sequences that it has dropped.
    fn drop_unwritten_readings(
        &mut self,
        now: Now,
        collection: QueueIndex,
        end: u64,
        newest: &[u64],
    ) -> Vec<u64>;

    /// The topics of the messages that a collection has refused during an outage, since the last call.
    fn take_refused_readings(&mut self, collection: QueueIndex) -> Vec<Box<str>>;

    /// Takes the unread messages of a chunk that is lost out of all queues, with receipts.
    fn lose_chunk(&mut self, now: Now, number: ChunkNumber);

    /// The findings of damage in files since the start. A queue's receipt may follow its finding much later.
    fn damage_count(&self) -> u64;

    /// The newest batch that adds or removes a session, subscription, queue, exchange or binding.
    fn definitions_batch(&self) -> BatchNumber;
}

impl FlashFaults for Broker {
    fn set_writes_failing(&mut self, are_failing: bool) {
        // No row moves meanwhile, so the reads for consumers must not wait for that.
        self.backlog.are_writes_failing = are_failing;
        self.ledger.set_writes_failing(are_failing);
    }

    #[inline]
    fn has_outage(&self) -> bool {
        self.ledger.has_outage()
    }

    #[inline]
    fn is_congested_but_working(&self) -> bool {
        self.is_congested() && !self.has_outage()
    }

    fn set_acknowledge_from_memory(&mut self, may_acknowledge: bool) {
        self.ledger.set_acknowledge_from_memory(may_acknowledge);
    }

    fn acknowledges_from_memory(&self) -> bool {
        self.ledger.acknowledges_from_memory()
    }

    #[inline]
    fn acknowledged_batch(&self) -> BatchNumber {
        self.ledger.acknowledged()
    }

    fn asks_for_room(&mut self, collection: QueueIndex) -> bool {
        self.ledger.is_failing() && self.queues.get_mut(collection).is_some_and(Queue::ask_for_room)
    }

    fn drop_unwritten_readings(
        &mut self,
        now: Now,
        collection: QueueIndex,
        end: u64,
        newest: &[u64],
    ) -> Vec<u64> {
        let (queues, mut context) = self.queue_context(now);
        let queue = queues.get_mut(collection).filter(|_| context.ledger.is_failing());
        queue.map(|queue| queue.drop_unwritten(&mut context, end, newest)).unwrap_or_default()
    }

    fn take_refused_readings(&mut self, collection: QueueIndex) -> Vec<Box<str>> {
        let state = self.queues.get_mut(collection).and_then(|queue| queue.role.collection_mut());
        state.map(|state| std::mem::take(&mut state.outage.refused)).unwrap_or_default()
    }

    fn lose_chunk(&mut self, now: Now, number: ChunkNumber) {
        let Some(chunk) = self.backlog.chunks.get(&number) else { return };
        let (takers, priority) = (chunk.takers.borrow().clone(), chunk.priority);
        for taker in takers {
            let Some(index) = self.queues.durable.get(&taker.queue).copied() else { continue };
            self.with_queue(now, index, |queue, context| {
                let level = queue.level_of(priority);
                let part = queue.waiting.parts_of(level).find(|part| part.chunk.number == number);
                if let Some(unread) = part.map(|part| part.unread(level)) {
                    queue.lose_unread(context, unread, LossReason::Damage);
                    queue.set_front_timer(context);
                    context.agenda.to_resume.insert(index);
                }
            });
        }
    }

    fn damage_count(&self) -> u64 {
        let totals = self.losses.totals.iter();
        totals.filter(|(key, _)| **key == (LossReason::Damage, None)).map(|(_, count)| count).sum()
    }

    #[inline]
    fn definitions_batch(&self) -> BatchNumber {
        self.ledger.definitions_batch
    }
}
