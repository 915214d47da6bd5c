//! A named queue that is deleted while dead letters wait in it. It gives up all else, and stays until they have left.

use gatewayd_base::message::DeathReason;

use super::NamedContext;
use crate::context::QueueContext;
use crate::context::chunks::ReadPurpose;
use crate::context::event::Event;
use crate::ledger::gate::Gate;
use crate::queue::waiting::Lookup;
use crate::queue::{Ending, Queue};
use crate::routing::exchange::Target;
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;

impl NamedContext<'_> {
    /// Ends a queue for its clients, and returns the gate that waits until flash says so.
    pub(super) fn keep_for_dead_letters(&mut self, index: QueueIndex, ending: Ending) -> Gate {
        self.queues.act(index, &mut self.context, |queue, context| {
            queue.announce_end(context, ending);
            while !queue.in_flight.is_empty()
                && let Some(delivery) = queue.take_in_flight(context.in_flight, 0)
            {
                queue.abandon(context, &delivery.entry);
            }
            for entry in queue.take_waiting(|_| true) {
                queue.abandon(context, &entry);
            }
            queue.discard_all_unread(context);
        });
        self.hide_ended(index, ending);

        let gate = self.queues.write_record(index, &mut self.context);
        self.context.ledger.note_removal(&gate);
        gate
    }

    /// Makes a queue unreachable by its name, its bindings and its consumers.
    pub fn hide_ended(&mut self, index: QueueIndex, ending: Ending) {
        self.queues.mark_ended(index, ending);
        if let Some(named) = self.queues.named_mut(index) {
            named.consumers.clear();
            named.options.settings.expires_ms = None;
        }
        for exchange in self.unbind_target(Target::Queue(index)) {
            self.end_exchange(exchange);
        }
    }

    /// Removes an ended queue once its dead letters have left. A start finds them waiting, without their reasons.
    pub fn continue_ending(&mut self, index: QueueIndex) {
        let Self { queues, context, .. } = self;
        let Some(queue) = queues.get_mut(index).filter(|queue| queue.has_ended()) else { return };
        while let Lookup::Found(position) = queue.waiting.head()
            && let Some(entry) = queue.take(position)
        {
            queue.die(context, &entry, DeathReason::Rejected);
        }

        if let Lookup::Unread(unread) = queue.waiting.head() {
            queue.read(context.backlog, unread, ReadPurpose::Remove);
        } else if queue.dying.is_empty() {
            self.end_queue(index);
        }
    }
}

impl Queue {
    /// Tells the consumers of a named queue that it ends, and counts the messages that end with it.
    pub(super) fn announce_end(&self, context: &mut QueueContext<'_>, ending: Ending) {
        self.in_flight.iter().for_each(|unsettled| context.agenda.deferred.remove(unsettled.tag));
        for consumer in self.named().into_iter().flat_map(|named| &named.consumers) {
            context.events.push_back(Event::ConsumerEnded {
                client: consumer.subscriber.client,
                consumer: consumer.subscriber.handle,
            });
        }
        match ending {
            Ending::Expired => self.count_all_lost(context, LossReason::Expired),
            Ending::Discarded => context.counters.discarded += self.held_copies() as u64,
        }
    }

    /// Empties a queue whose waiting entries were all taken out, and returns how many messages that removes.
    pub(super) fn discard_all_unread(&mut self, context: &mut QueueContext<'_>) -> u64 {
        let mut count = 0;
        while let Lookup::Unread(unread) = self.waiting.head()
            && let Some(run) = self.discard_unread(context, unread)
        {
            count += run.messages;
        }
        count
    }
}
