//! Reports whether the consumers of each queue make progress. The caller keeps the time.

use gatewayd_base::ids::QueueId;
use gatewayd_base::time::Mono;

use crate::Broker;
use crate::queue::Queue;
use crate::queue::named::Consumer;
use crate::terms::client::{Client, Service};
use crate::terms::queue::QueueIndex;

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
