//! Purges a queue or a session, and tells when a purge has to wait.
//!
//! A queue passes its limits while its oldest messages are read from the backlog to be dropped. In memory they would be
//! dead letters or on a receipt already, so a purge lets them go first.

use std::time::Duration;

use gatewayd_base::ids::RowKey;

use super::NamedContext;
use crate::context::agenda::PurgeWait;
use crate::context::receipt::LostRun;
use crate::insight::trace::TraceStep;
use crate::ledger::Urgency;
use crate::ledger::gate::Gate;
use crate::mutation::{Mutation, is_injected};
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;

/// A purge waits no more when its queue has not become shorter for so long, as in a flood or while reads fail.
const PATIENCE: Duration = Duration::from_secs(5);
/// The broker wakes up this often meanwhile, so that the caller asks again even if the store does not answer.
const RECHECK: Duration = Duration::from_secs(1);

impl NamedContext<'_> {
    /// True while messages that are due to leave the queue are still in it, and it makes progress with them.
    pub fn purge_awaits_rows(&mut self, index: QueueIndex) -> bool {
        let Self { queues, context, .. } = self;
        let now = context.now.mono;
        let earlier = context.agenda.purge_waits.remove(&index);
        let Some(queue) = queues.get_mut(index).filter(|queue| queue.has_waiting()) else { return false };
        if queue.owed_drops().messages == 0 && !queue.has_expired_for_dead_letters(now) {
            return false;
        }

        let ready = queue.ready_len();
        let stalled = earlier.filter(|wait| ready >= wait.ready_min && now.since(wait.asked_at) < PATIENCE);
        let (ready_min, shrank_at) = stalled.map_or((ready, now), |wait| (wait.ready_min, wait.shrank_at));
        if now.since(shrank_at) >= PATIENCE {
            return false;
        }
        context.agenda.purge_waits.insert(index, PurgeWait { ready_min, shrank_at, asked_at: now });
        queue.set_timer(now + RECHECK, context.agenda);
        true
    }

    pub fn purge_queue(&mut self, index: QueueIndex) -> (usize, Gate) {
        let mut count = 0;
        let mut gate = Gate::Open;
        let Self { queues, context, .. } = self;
        let Some(queue) = queues.get_mut(index) else { return (count, gate) };
        let cause = queue.drop_cause(context.policy, LossReason::QueueBound, None);
        let owed = queue.owed_drops();
        let oldest_at = queue.oldest_received_at().unwrap_or(context.now.wall);
        context.agenda.purge_waits.remove(&index);
        queue.account_for_purge(context);
        for entry in queue.take_waiting(|_| true) {
            count += 1;
            context.counters.searched += 2;
            context.counters.discarded += 1;
            context.trace(TraceStep::Dropped, &queue.name, &entry.held, "purged");
            if entry.is_durable(queue.durable) && !is_injected(Mutation::ForgetPurge) {
                queue.abandon(context, &entry);
                gate = Gate::Batch(context.ledger.open_batch());
            }
        }
        let is_durable = queue.durable;
        let cold = queue.discard_all_unread(context);
        queue.write_floor(context);
        queue.report_drained(context);
        if cold > 0 {
            count += usize::try_from(cold).unwrap_or(usize::MAX);
            context.counters.discarded += cold;
            gate = Gate::Batch(context.ledger.open_batch());
        }

        if count > 0 && queue.is_segment() {
            context.edit_loss_spans(&queue.name).add_purge(oldest_at);
        }

        // The caller has not waited for these. Nobody asked for their end, so they are lost and not purged.
        if owed.messages > 0 {
            count = count.saturating_sub(usize::try_from(owed.messages).unwrap_or(usize::MAX));
            context.counters.discarded = context.counters.discarded.saturating_sub(owed.messages);
            let (first, last) = ((RowKey(0), oldest_at), (RowKey(0), context.now.wall));
            let run =
                LostRun { messages: owed.messages, bytes: owed.bytes, first, last, is_estimated: false };
            // These times include the purged messages, so they make no loss span.
            queue.dropped += run.messages;
            context.count_lost(&queue.name, queue.kind(), LossReason::QueueBound, cause, run);
        }

        if gate.batch().is_some() {
            self.context.ledger.request_commit(self.context.now.mono, Urgency::Now);
        } else if is_durable {
            // An earlier purge or acknowledgement may have emptied the queue, and may not be on flash yet.
            let in_flight = self.context.ledger.in_flight();
            gate = self.commit().batch().or(in_flight).map_or(Gate::Open, Gate::Batch);
        }
        (count, gate)
    }
}
