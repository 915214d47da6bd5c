//! Named queues as sources of an uplink. The uplink consumes beside other workers and moves its deliveries
//! into its spool as far as that has room; the rest waits in the source queue. Parked messages come back the
//! same way.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::ids::RowKey;
use gatewayd_base::message::Assurance;
use gatewayd_broker::{Credit, Delivery, QueueIndex, Service, Settlement, Subscriber};
use gatewayd_config::uplink::Source;
use gatewayd_ingest::Route;

use crate::context::UplinkContext;
use crate::context::parcel::Item;
use crate::context::unsynced::UnsyncedSerials;

/// The most messages that are moved from one queue in one poll.
pub(crate) const MOVES_MAX: u32 = 200;

/// The consumers by which an uplink moves messages from named queues into its spool.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    /// The queues that are consumed, by the consumer's handle.
    consumers: BTreeMap<u64, QueueIndex>,
    /// Delivered messages that wait for room in the spool.
    arrivals: VecDeque<Item>,
    /// The number of parked messages that are still to be sent again.
    pub unparking: usize,
    /// True when messages have arrived since the last poll.
    pub has_arrivals: bool,
    /// The collections whose routes share topics with the uplink, each with its retention.
    pub collections: BTreeMap<String, Duration>,
    /// All routes of the gateway.
    pub routes: Rc<[Route]>,
    /// What a backfill cannot make up for with these routes.
    pub backfill_notes: Vec<String>,
}

impl Sources {
    pub fn consumes(&self, handle: u64) -> bool {
        self.consumers.contains_key(&handle)
    }

    pub fn arrived(&mut self, Delivery { queue, tag, held, redelivered, .. }: Delivery) {
        self.arrivals.push_back(Item {
            queue,
            tag,
            held,
            redelivered,
            is_sent: false,
            key: String::new(),
            is_alarm: false,
            bypasses_spool: false,
            corrected: None,
        });
        self.has_arrivals = true;
    }

    /// Forgets the consumer of a deleted queue. A queue of that name is consumed again once it is declared.
    pub fn ended(&mut self, handle: u64) {
        self.consumers.remove(&handle);
    }

    pub fn poll(&mut self, context: &mut UplinkContext<'_>, unsynced: &mut UnsyncedSerials) {
        self.has_arrivals = false;
        self.subscribe(context);
        while let Some(item) = self.arrivals.pop_front_if(|item| fits(context, item)) {
            // The serial number of another spool means nothing in this one.
            let keeps_serial =
                context.broker.named_queue(&context.config.parking_queue()) == Some(item.queue);
            if keeps_serial {
                context.broker.edit_loss_spans(context.now, context.spool).note_unparked();
            }
            let was_spooled = !item.serial().is_empty();
            if keeps_serial && !was_spooled {
                // Earlier releases let clients publish to the parking queue.
                context.settle(std::iter::once((item.queue, item.tag)), Settlement::Discard);
                continue;
            }
            // A transient message without a row cannot come back after a power cut, and an interval asks for no extra
            // syncs.
            let may_return =
                item.held.message.assurance != Assurance::AtMostOnce || item.held.key() != RowKey(0);
            if !keeps_serial && may_return && context.config.flush_interval().is_none() {
                unsynced.note_next(context.broker, context.spool);
            }
            context.broker.move_to_spool(
                context.now,
                context.spool,
                (item.queue, item.tag),
                &item.held,
                keeps_serial,
            );
        }
        if self.unparking > 0 && self.arrivals.is_empty() {
            self.unpark(context);
        }
    }

    /// Stops consuming and gives back what was not moved.
    pub fn stop(&mut self, context: &mut UplinkContext<'_>) {
        for (handle, queue) in std::mem::take(&mut self.consumers) {
            context.broker.cancel(context.now, queue, Service::Uplink, handle);
        }
        let unmoved = self.arrivals.drain(..).map(|item| (item.queue, item.tag));
        context.settle(unmoved, Settlement::Release);
        self.has_arrivals = false;
    }

    fn subscribe(&mut self, context: &mut UplinkContext<'_>) {
        for source in &context.config.sources {
            if let Source::Queue(name) = source
                && let Some(queue) = context.broker.named_queue(name)
                && !self.consumers.values().any(|consumed| *consumed == queue)
                && context.broker.queue_facts(queue).is_some_and(|facts| facts.owner.is_none())
            {
                let handle = context.shared.next_number();
                let subscriber = Subscriber::service(Service::Uplink, handle, Credit::Window(MOVES_MAX));
                if context.broker.consume(context.now, queue, subscriber).is_ok() {
                    self.consumers.insert(handle, queue);
                }
            }
        }
    }

    fn unpark(&mut self, context: &mut UplinkContext<'_>) {
        let queue = context.broker.named_queue(&context.config.parking_queue());
        let ready = queue.and_then(|queue| context.broker.queue_facts(queue)).map_or(0, |facts| facts.ready);
        self.unparking = self.unparking.min(ready);
        let parked = std::iter::from_fn(|| Item::take(context.now, context.broker, queue?));
        self.arrivals.extend(parked.take(self.unparking.min(MOVES_MAX as usize)));
        self.unparking -= self.arrivals.len();
        self.has_arrivals = !self.arrivals.is_empty();
    }
}

/// True when the spool has room for the message. An empty spool takes any message, so that one above the
/// spool's bound is lost with a receipt and blocks nothing.
pub(crate) fn fits(context: &UplinkContext<'_>, item: &Item) -> bool {
    has_room_for(context, item.bytes())
}

/// The same for a message of this size.
pub(crate) fn has_room_for(context: &UplinkContext<'_>, bytes: u64) -> bool {
    /// The most bytes that the serial number adds to a message's charge.
    const SERIAL_BYTES: u64 = 64;
    let UplinkContext { broker, spool, .. } = context;
    !broker.must_transfers_wait()
        && (broker.spool_has_room(*spool, bytes + SERIAL_BYTES) || broker.spool_account(*spool).waiting == 0)
}
