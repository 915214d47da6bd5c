//! The end of a session.
//!
//! The messages of its shared subscriptions go to the other members, and its dead letters to their exchange.

use gatewayd_base::invariant::Sure;
use gatewayd_base::message::Assurance;

use super::SessionContext;
use super::publisher_window::window_bytes;
use crate::ledger::Urgency;
use crate::queue::Ending;
use crate::queue::entry::{Entry, Flight};
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;
use crate::terms::subscription::{is_system, shared_filter};

impl SessionContext<'_> {
    /// Ends a session that has no connection.
    pub fn end(&mut self, index: QueueIndex, ending: Ending, urgency: Urgency) {
        self.touch_replays(index);
        let Some(queue) = self.queues.live_mut(index) else { return };

        let name = queue.name.clone();
        if queue.durable {
            let batch = self.context.ledger.touch(self.context.now.mono, queue.record_key(), urgency);
            // A session that came and went while writes fail cannot come back, and such names would add up.
            if !self.context.ledger.is_failing() || self.context.ledger.has_record(queue.record_key()) {
                self.sessions.ended.insert(name.clone(), batch);
            }
        }

        // Another member may have what is in flight, unless a QoS 2 exchange has begun. [MQTT-4.8.2-5]
        for at in (0..queue.in_flight.len()).rev() {
            let delivery = &queue.in_flight[at];
            let has_begun = delivery.entry.assurance == Assurance::ExactlyOnce
                && !matches!(delivery.flight, Flight::AwaitBatch(_));
            if delivery.entry.share != 0
                && !has_begun
                && let Some(delivery) = queue.take_in_flight(self.context.in_flight, at)
            {
                queue.charge(&delivery.entry);
                queue.waiting.insert_as_published(delivery.entry, queue.durable);
            }
        }

        self.queues.mark_ended(index, ending);
        self.context.agenda.pending_qos2_steps.retain(|step| step.queue != index);
        self.continue_ending(index, urgency);

        // A queue that stays takes no new messages. Its shared subscriptions tell whose its messages are.
        let filters = self.queues.get(index).into_iter().flat_map(|queue| queue.subscriptions().keys());
        for filter in filters.filter(|filter| shared_filter(filter).is_none()).cloned().collect::<Vec<_>>() {
            self.unsubscribe(index, &filter);
        }
        self.end_will_delay(&name);
    }

    /// Hands on what an ended session has for others, and removes it when that is done.
    pub fn continue_ending(&mut self, index: QueueIndex, urgency: Urgency) {
        let is_handed_on = self.hand_on_all(index);
        if !is_handed_on || self.queues.live(index).is_some_and(|queue| !queue.dying.is_empty()) {
            return;
        }

        let Some(queue) = self.queues.remove(index).sure("the session exists") else { return };
        if queue.ending == Some(Ending::Expired) {
            queue.count_all_lost(&mut self.context, LossReason::SessionExpired);
        } else {
            self.context.counters.discarded += queue.owed_copies();
        }
        self.allowance
            .refund(queue.session().map_or(0, |session| session.kept.bytes + window_bytes(session)));
        for filter in queue.subscriptions().keys() {
            self.unindex_filter(index, filter);
            self.figure_subscribers.subscriptions -= usize::from(is_system(filter));
        }
        queue.end(&mut self.context, urgency);
    }

    /// Settles a shared message that was taken out of an ended session. One that no other member has taken ends as
    /// the session's own messages do.
    pub fn settle_ended(&mut self, index: QueueIndex, entry: &Entry, is_taken: bool) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        if queue.ending == Some(Ending::Expired) && !is_taken {
            queue.lose(&mut self.context, entry, LossReason::SessionExpired);
        } else {
            self.context.counters.discarded += 1;
            queue.abandon(&mut self.context, entry);
        }
    }
}
