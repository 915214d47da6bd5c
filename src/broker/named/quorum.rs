//! Two things that a named queue does by its timer, as RabbitMQ's quorum queues do: it keeps dead letters until
//! they have a place, and takes deliveries back from a consumer that does not settle them.

use std::time::Duration;

use gatewayd_base::message::DeathReason;
use gatewayd_base::time::Mono;

use crate::context::QueueContext;
use crate::queue::Queue;
use crate::queue::entry::{Entry, Flight, InFlight};
use crate::terms::client::{Client, Subscriber};

/// The deliveries whose time is over, and the consumers that hold them.
#[derive(Debug, Default)]
pub(crate) struct Overdue {
    pub tags: Vec<u64>,
    pub consumers: Vec<(Client, u64)>,
}

impl Queue {
    /// Keeps an entry that has died, if the queue dead-letters at least once. It stays in flight, so it stays on
    /// flash and counts against the queue's bounds. False for any other queue.
    pub fn keep_dead(&mut self, context: &mut QueueContext<'_>, entry: &Entry, reason: DeathReason) -> bool {
        if !self.named().is_some_and(|named| named.settings().at_least_once && named.dead_letter().is_some())
        {
            return false;
        }
        self.charge(entry);
        context.agenda.next_delivery += 1;
        let tag = context.agenda.next_delivery;
        self.add_in_flight(
            context,
            InFlight { tag, entry: entry.clone(), flight: Flight::Unsent, consumer: 0 },
        );
        let Some(named) = self.role.sure_named() else { return true };
        named.dead.push_back((tag, reason));
        // While others wait, a timer for the next attempt is set.
        if named.dead.len() == 1 {
            named.forward_at = context.now.mono;
            self.set_timer(context.now.mono, context.agenda);
        }
        true
    }

    /// Sets the timer for a delivery that was sent at `sent_at`, if the queue has a consumer timeout.
    #[inline]
    pub fn await_settlement(&mut self, context: &mut QueueContext<'_>, sent_at: Mono) {
        if let Some(timeout_ms) = self.named().and_then(|named| named.settings().consumer_timeout_ms) {
            self.set_timer(sent_at + Duration::from_millis(timeout_ms), context.agenda);
        }
    }

    /// Finds what the consumer timeout takes back now, and sets the timer for the next. A consumer with one
    /// overdue delivery loses all of its deliveries.
    pub fn overdue(&mut self, context: &mut QueueContext<'_>) -> Overdue {
        let Some(named) = self.named() else { return Overdue::default() };
        let Some(timeout) = named.settings().consumer_timeout_ms.map(Duration::from_millis) else {
            return Overdue::default();
        };
        let subscriber = |serial: u64| -> Option<&Subscriber> {
            named
                .consumers
                .iter()
                .find(|consumer| consumer.serial == serial)
                .map(|consumer| &consumer.subscriber)
        };
        let mut overdue = Overdue::default();
        let mut late_serials = Vec::new();
        let mut next_sent_at = None;
        for InFlight { tag, flight, consumer: serial, .. } in &self.in_flight {
            let Flight::Sent(sent_at) = *flight else { continue };
            let holder = subscriber(*serial);
            // The gateway's own services have timeouts of their own.
            if holder.is_some_and(|holder| matches!(holder.client, Client::Service(_))) {
                continue;
            }
            if late_serials.contains(serial) {
                overdue.tags.push(*tag);
            } else if sent_at + timeout <= context.now.mono {
                overdue.tags.push(*tag);
                late_serials.extend(holder.map(|_| *serial));
                overdue.consumers.extend(holder.map(|holder| (holder.client, holder.handle)));
            } else {
                next_sent_at.get_or_insert(sent_at);
            }
        }
        if let Some(sent_at) = next_sent_at {
            self.await_settlement(context, sent_at);
        }
        overdue
    }
}
