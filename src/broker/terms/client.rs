//! The clients of the broker, connections and services, and the terms on which one consumes from a named
//! queue.

use std::cell::Cell;
use std::rc::Rc;

use gatewayd_base::ids::ConnectionId;

use super::queue::QueueIndex;

/// A consumer, or a publisher that waits for a gate. The broker treats both kinds alike.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Client {
    Connection(ConnectionId),
    Service(Service),
}

/// A part of the gateway that uses the broker without a connection. It tells its consumers apart by their
/// handles.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// Publishing and purging over HTTP.
    Direct,
    /// Workers that take messages over HTTP.
    Workers,
    /// Uplinks and bridges.
    Uplink,
    /// The series store, which takes the readings of all collections.
    Collections,
}

impl Client {
    /// The connection, unless the client is a service.
    #[must_use]
    pub const fn connection(self) -> Option<ConnectionId> {
        match self {
            Self::Connection(connection) => Some(connection),
            Self::Service(_) => None,
        }
    }
}

impl From<ConnectionId> for Client {
    fn from(connection: ConnectionId) -> Self {
        Self::Connection(connection)
    }
}

impl From<Service> for Client {
    fn from(service: Service) -> Self {
        Self::Service(service)
    }
}

/// How many deliveries a consumer takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Credit {
    /// So many may be unsettled at once; 0 leaves the bound to the broker. AMQP 0-9-1's prefetch-count.
    Window(u32),
    /// So many more, settled or not; a settlement gives nothing back. AMQP 1.0's link-credit.
    Granted(u32),
}

/// How much a connection may be sent before its output is too full.
#[derive(Debug, Default)]
pub struct Outlet {
    /// Bytes that still fit; below zero when a large message took more.
    pub room: Cell<i64>,
    /// A delivery was held back for want of room.
    pub starved: Cell<bool>,
}

/// Credit that several consumers share.
#[derive(Debug)]
pub struct CreditPool {
    /// Deliveries that may be unsettled; 0 is no bound.
    pub limit: Cell<u32>,
    pub used: Cell<u32>,
    pub outlet: Rc<Outlet>,
}

impl CreditPool {
    #[must_use]
    pub const fn new(outlet: Rc<Outlet>) -> Self {
        Self { limit: Cell::new(0), used: Cell::new(0), outlet }
    }

    pub(crate) fn has_credit(&self) -> bool {
        self.limit.get() == 0 || self.used.get() < self.limit.get()
    }
}

/// The terms on which a consumer joins a named queue.
#[derive(Clone, Debug)]
pub struct Subscriber {
    pub client: Client,
    /// Names it among the consumers of its client; not 0.
    pub handle: u64,
    /// Its deliveries count as settled when they are sent.
    pub settled: bool,
    /// No other consumer may join.
    pub exclusive: bool,
    pub priority: i32,
    pub credit: Credit,
    pub pool: Rc<CreditPool>,
}

impl Subscriber {
    /// A consumer of a service: it settles each delivery, and only its credit limits it.
    #[must_use]
    pub fn service(service: Service, handle: u64, credit: Credit) -> Self {
        let outlet = Outlet { room: Cell::new(i64::MAX), starved: Cell::new(false) };
        let pool = Rc::new(CreditPool::new(Rc::new(outlet)));
        Self { client: service.into(), handle, settled: false, exclusive: false, priority: 0, credit, pool }
    }
}

/// What a consumer does with a delivery.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Settlement {
    /// The consumer is done with the message.
    Accept,
    /// The message goes back to its place and will be marked as redelivered.
    Requeue,
    /// As `Requeue`, but it is no failed delivery. Only a quorum queue counts it towards its delivery limit.
    Return,
    /// The message never reached the consumer, and goes back unmarked.
    Release,
    /// The consumer rejects the message, which becomes a dead letter.
    Discard,
    /// An access rule keeps the message from the only client of its queue. It is dropped and not dead-lettered.
    Withhold,
}

/// Why a consumer may not join.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConsumeRefused {
    /// Another consumer is exclusive, or this one wants to be and the queue has others.
    Exclusive,
    Missing,
}

/// Who gets the acknowledgement of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Publisher {
    Service(Service),
    Connection(ConnectionId),
    /// QoS 2 in a persistent session, which would take the message for a repeat if it came again.
    Exchange {
        connection: ConnectionId,
        session: QueueIndex,
        identifier: u16,
    },
}

impl Publisher {
    pub const fn of(client: Client) -> Self {
        match client {
            Client::Service(service) => Self::Service(service),
            Client::Connection(connection) => Self::Connection(connection),
        }
    }

    pub const fn client(self) -> Client {
        match self {
            Self::Service(service) => Client::Service(service),
            Self::Connection(connection) | Self::Exchange { connection, .. } => {
                Client::Connection(connection)
            }
        }
    }
}
