//! Uplinks as part of the gateway: lends them broker and ACL, and chooses the link for each protocol.

use gatewayd_base::message::{Message, Value};
use gatewayd_base::time::Now;
use gatewayd_codec::batch::ID_HEADER;
use gatewayd_config::uplink::Protocol;
use gatewayd_documents::UplinkStatus;
use gatewayd_ingest::Forwarded;
use gatewayd_uplink::link::amqp10::Amqp10Link;
use gatewayd_uplink::link::amqp091::Amqp091Link;
use gatewayd_uplink::link::http::HttpLink;
use gatewayd_uplink::link::mqtt::MqttLink;
use gatewayd_uplink::link::{Link, LinkSetup};
use gatewayd_uplink::{Context, Order, Protocols, UplinkOutput, Uplinks};

use super::protocols::{containers, interop};
use super::services::ServiceEvent;
use super::{Gateway, StoreCondition, Ticket};

pub(super) const PROTOCOLS: Protocols = Protocols { open_link, header };

/// A header of a message. AMQP has the identifier as a property.
fn header(message: &Message, name: &str) -> Option<Value> {
    let found = (interop::READER.header)(message, name);
    found.or_else(|| (name == ID_HEADER).then(|| (interop::READER.property)(message, "message_id"))?)
}

/// Where a message was first received, if another gateway has forwarded it.
pub(super) fn forwarded(message: &Message) -> Option<Forwarded> {
    let received_at = PROTOCOLS.first_arrival(message)?.at.0.cast_signed();
    Some(Forwarded { received_at, id_hash: PROTOCOLS.forwarded_id_hash(message) })
}

fn open_link(setup: LinkSetup<'_>) -> Box<dyn Link> {
    match setup.uplink.protocol {
        Protocol::Amqp091 => Box::new(Amqp091Link::new(setup, interop::amqp091_properties)),
        Protocol::Amqp10 => Box::new(Amqp10Link::new(setup, containers::amqp10_container)),
        Protocol::Mqtt5 | Protocol::Mqtt311 => Box::new(MqttLink::new(setup, interop::mqtt5_properties)),
        Protocol::Http => Box::new(HttpLink::new(setup, interop::amqp091_properties)),
    }
}

impl Gateway {
    /// The uplinks, for reading.
    #[must_use]
    pub const fn uplinks(&self) -> &Uplinks {
        &self.uplinks
    }

    /// Calls the uplinks, and passes on the broker's events that the call caused.
    pub fn with_uplinks<T>(&mut self, now: Now, call: impl FnOnce(&mut Uplinks, &mut Context<'_>) -> T) -> T {
        let mut context = Context {
            now,
            broker: &mut self.broker,
            acl: self.acl.as_ref(),
            denials: &self.tally.denials,
            flash_works: self.store.condition == StoreCondition::Working,
        };
        let result = call(&mut self.uplinks, &mut context);
        self.drain(now);
        result
    }

    /// Carries out an operator's order. The ticket is reported when the change is on flash. Returns `None`
    /// when there is no such uplink.
    pub fn order_uplink(&mut self, now: Now, name: &str, order: Order) -> Option<(UplinkStatus, Ticket)> {
        let status = self.with_uplinks(now, |uplinks, context| uplinks.order(context, name, order))?;
        let gate = self.broker.commit(now);
        Some((status, self.answer_behind(now, gate)))
    }

    /// The next thing that uplinks ask of the driver.
    pub fn poll_uplink_output(&mut self) -> Option<UplinkOutput> {
        self.uplinks.poll_output()
    }

    /// Each uplink and bridge, by name.
    #[must_use]
    pub fn uplink_status(&self, now: Now) -> Vec<UplinkStatus> {
        self.uplinks.status(now, &self.broker)
    }

    pub(super) fn serve_uplinks(&mut self, now: Now, event: ServiceEvent) {
        match event {
            ServiceEvent::Deliver(delivery) => self.uplinks.delivered(now, &mut self.broker, delivery),
            ServiceEvent::ConsumerEnded { consumer } => self.uplinks.source_ended(consumer),
            // Uplinks look at their gates in every round.
            ServiceEvent::GatesMayBeDue => {}
        }
    }
}
