//! The broker's events, and the answers to its clients' calls.

use std::rc::Rc;

use gatewayd_base::ids::{ConnectionId, QueueId};
use gatewayd_base::message::Assurance;
use gatewayd_base::time::Mono;

use crate::ledger::gate::Gate;
use crate::ledger::held::Held;
use crate::terms::client::Client;
use crate::terms::queue::{NEVER, QueueIndex};
use crate::terms::subscription::WillNumber;

/// A message on its way to a consumer.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub client: Client,
    pub queue: QueueIndex,
    /// Names the delivery in its settlement; 0 when none is expected. A session's have 16 bits. A reading's
    /// is its sequence.
    pub tag: u64,
    /// The consumer's handle; 0 for a session.
    pub consumer: u64,
    pub held: Rc<Held>,
    /// The assurance granted to this taker: the lower of the publisher's and the subscription's.
    pub assurance: Assurance,
    /// It carries the retain mark: it is a last known value, delivered because a subscription was made, or
    /// the subscription wants the mark as it was published.
    pub retained: bool,
    /// Identifier of the subscription that brought it, 0 for none, or [`crate::SEVERAL_IDENTIFIERS`] and
    /// above.
    pub identifier: u32,
    /// When the message expires; the highest time stands for never.
    pub expires_at: Mono,
    /// It may have been sent before.
    pub redelivered: bool,
    /// `failures` in a queue with a delivery limit, else 0.
    pub returns: u16,
    /// Times that it was handed out and requeued.
    pub failures: u16,
}

impl Delivery {
    /// An at-most-once delivery to a session, without marks.
    pub(crate) const fn new(client: Client, queue: QueueIndex, held: Rc<Held>) -> Self {
        Self {
            client,
            queue,
            tag: 0,
            consumer: 0,
            held,
            assurance: Assurance::AtMostOnce,
            retained: false,
            identifier: 0,
            expires_at: NEVER,
            redelivered: false,
            returns: 0,
            failures: 0,
        }
    }
}

/// An output of the broker. In order: an event speaks about the state after all before it.
#[derive(Clone, Debug)]
pub enum Event {
    Deliver(Delivery),
    /// The consumer acknowledged receipt of an exactly-once delivery and its identifier's next step is kept:
    /// the release may be sent (MQTT: PUBREL).
    Release {
        connection: ConnectionId,
        tag: u32,
    },
    /// Another connection took the session over; this one must end.
    Displaced {
        connection: ConnectionId,
    },
    /// The queue of this consumer is gone.
    ConsumerEnded {
        client: Client,
        consumer: u64,
    },
    /// Deliveries pause after a portion of retained values. [`crate::Broker::set_blocked`] with `false` asks
    /// for more, once the consumer's output has room.
    Paused {
        connection: ConnectionId,
        queue: QueueIndex,
    },
    /// A will is due whose connection is gone: [`crate::Broker::publish_will`], or
    /// [`crate::Broker::forget_will`] where its client may no longer publish it.
    WillDue {
        will: WillNumber,
    },
    /// A gate of this client may have opened.
    GatesMayBeDue {
        client: Client,
    },
}

/// A message that a client polled for.
#[derive(Clone, Debug)]
pub struct Got {
    /// Names it in its settlement; 0 when none is expected.
    pub number: u64,
    pub held: Rc<Held>,
    pub redelivered: bool,
    /// Times that it was handed out and requeued, in a queue with a delivery limit; else 0.
    pub returns: u16,
    /// Messages left.
    pub ready: usize,
}

/// A session that is open for a connection.
#[derive(Clone, Debug)]
pub struct Opened {
    pub queue: QueueIndex,
    pub id: QueueId,
    /// There was a session, and it goes on. [MQTT-3.2.2-2]
    pub present: bool,
    /// The gate of the reply: a session that is created or ended must be on flash.
    pub gate: Gate,
}

/// The outcome of a publish.
#[derive(Clone, Debug)]
pub struct Routed {
    /// The gate of its acknowledgement.
    pub gate: Gate,
    /// Queues that wanted it.
    pub queues: usize,
    /// One of them was full and refused it.
    pub refused: bool,
    /// The last named queue that refused it.
    pub refused_by: Option<QueueIndex>,
    /// A bound of the whole gateway refused it, and no durable taker has it.
    pub unkept: bool,
    /// Whether it was kept as the retained value; `None` when its publisher did not ask for that.
    pub kept: Option<bool>,
}

impl Routed {
    /// The outcome for a message that reached no queue.
    #[must_use]
    pub const fn nowhere() -> Self {
        Self { gate: Gate::Open, queues: 0, refused: false, refused_by: None, unkept: false, kept: None }
    }
}

/// The outcome of a publish that its source's rights may have denied.
#[derive(Clone, Debug)]
pub struct Published {
    pub is_allowed: bool,
    /// A message that was denied has reached no queue.
    pub routed: Routed,
}

impl Published {
    pub(crate) const DENIED: Self = Self { is_allowed: false, routed: Routed::nowhere() };
}
