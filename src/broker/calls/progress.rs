//! Reports whether the consumers of each queue make progress. The caller keeps the time.

use std::collections::BTreeMap;

use gatewayd_base::ids::QueueId;
use gatewayd_base::time::Mono;

use crate::Broker;
use crate::queue::Queue;
use crate::queue::entry::Flight;
use crate::queue::named::Consumer;
use crate::terms::client::{Client, Service};
use crate::terms::queue::{NEVER, QueueIndex};

/// A queue that holds messages.
#[derive(Clone, Copy, Debug)]
pub struct QueueProgress {
    pub id: QueueId,
    pub index: QueueIndex,
    pub is_durable: bool,
    /// Messages wait for a client that is connected, or has just polled.
    pub waits_for_consumer: bool,
    /// A consumer has acknowledged or rejected a message since the last report.
    pub has_progressed: bool,
}

/// Reports each queue that holds messages, and starts the next period.
pub fn take_progress(broker: &mut Broker, now: Mono) -> impl Iterator<Item = QueueProgress> {
    broker.queues.iter().filter_map(move |queue| {
        let has_progressed = queue.has_progressed.take();
        (queue.messages > 0 && !queue.has_ended()).then(|| QueueProgress {
            id: queue.id,
            index: queue.index,
            is_durable: queue.durable,
            waits_for_consumer: waits_for_consumer(queue, now),
            has_progressed,
        })
    })
}

/// Who takes messages from a queue, and which deliveries they still hold.
#[derive(Debug, Default)]
pub struct QueueConsumers {
    /// The client and the handle of each consumer.
    pub attached: Vec<(Client, u64)>,
    pub unacknowledged: Vec<UnacknowledgedDelivery>,
    /// When a consumer last acknowledged a message. `None` if that has not happened since the start.
    pub acknowledged_at: Option<Mono>,
}

#[derive(Clone, Copy, Debug)]
pub struct UnacknowledgedDelivery {
    pub tag: u64,
    /// The client that holds the delivery. `None` if the message was polled, or its consumer has left.
    pub client: Option<Client>,
    pub sent_at: Mono,
}

/// Returns the consumers of a queue or session. For a stream, these are the stream's readers, each of which
/// has its own queue.
#[must_use]
pub fn queue_consumers(broker: &Broker, index: QueueIndex) -> QueueConsumers {
    let mut found = QueueConsumers::default();
    let readers = broker.queue(index).and_then(Queue::log).into_iter().flat_map(|log| &log.readers);
    for queue in [&index].into_iter().chain(readers).filter_map(|index| broker.queue(*index)) {
        let of_session = queue.consumer().map(|attached| Client::Connection(attached.connection));
        found.attached.extend(of_session.map(|client| (client, 0)));
        let mut by_serial = BTreeMap::new();
        for Consumer { subscriber, serial, .. } in
            queue.named().into_iter().flat_map(|named| &named.consumers)
        {
            found.attached.push((subscriber.client, subscriber.handle));
            by_serial.insert(*serial, subscriber.client);
        }

        for delivery in &queue.in_flight {
            if let Flight::Sent(sent_at) = delivery.flight {
                let client = of_session.or_else(|| by_serial.get(&delivery.consumer).copied());
                found.unacknowledged.push(UnacknowledgedDelivery { tag: delivery.tag, client, sent_at });
            }
        }
        found.acknowledged_at =
            found.acknowledged_at.max(Some(queue.acknowledged_at).filter(|at| *at != NEVER));
    }
    found
}

/// A consumer may work on one message for as long as it likes. Its further deliveries count as waiting, because
/// without a prefetch limit a hung worker is sent everything, and nothing stays ready.
fn waits_for_consumer(queue: &Queue, now: Mono) -> bool {
    let Some(named) = queue.named() else {
        return queue.consumer().is_some() && (queue.has_waiting() || queue.in_flight.len() > 1);
    };

    // An uplink reports its own problems.
    let is_client = |consumer: &&Consumer| consumer.subscriber.client != Client::Service(Service::Uplink);
    let mut clients = named.consumers.iter().filter(is_client);
    if queue.has_waiting() {
        clients.next().is_some() || named.is_polled(now)
    } else {
        clients.any(|consumer| consumer.unsettled > 1)
    }
}
