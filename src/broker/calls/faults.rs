//! The calls by which the gateway keeps the broker going on a failing flash.

use gatewayd_base::ids::{BatchNumber, ChunkNumber};
use gatewayd_base::time::Now;

use crate::Broker;
use crate::terms::counters::LossReason;

/// It is a trait because the frozen library offers [`Broker`].
pub trait FlashFaults {
    /// While writes fail no row moves, so the reads for consumers do not wait for that.
    fn set_writes_failing(&mut self, are_failing: bool);

    /// Takes the unread messages of a chunk that is lost out of all queues, with receipts.
    fn lose_chunk(&mut self, now: Now, number: ChunkNumber);

    /// The findings of damage in files since the start. A queue's receipt may follow its finding much later.
    fn damage_count(&self) -> u64;

    /// The newest batch that adds or removes a session, subscription, queue, exchange or binding.
    fn definitions_batch(&self) -> BatchNumber;
}

impl FlashFaults for Broker {
    fn set_writes_failing(&mut self, are_failing: bool) {
        self.backlog.are_writes_failing = are_failing;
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
