//! The publisher that waits for the acknowledgement of a message, and what it is owed once an outage has dropped a copy.
//!
//! Such a message is never acknowledged. Its connection is closed when writes work again, so that it is sent once more.

use std::collections::BTreeSet;

use gatewayd_base::ids::{BatchNumber, ConnectionId};

use crate::terms::client::{Client, Service};
use crate::terms::queue::QueueIndex;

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

/// The publishers whose acknowledgements must not leave.
#[derive(Debug, Default)]
pub(crate) struct Withheld {
    pub connections: BTreeSet<ConnectionId>,
    /// The packet identifiers that their sessions are still to free.
    pub exchanges: BTreeSet<(QueueIndex, u16)>,
    /// For each service, the batch that was open at its last drop.
    services: Vec<(Service, BatchNumber)>,
}

impl Withheld {
    pub fn add(&mut self, publisher: Publisher, open: BatchNumber) {
        match publisher {
            Publisher::Connection(connection) => _ = self.connections.insert(connection),
            Publisher::Exchange { connection, session, identifier } => {
                self.connections.insert(connection);
                self.exchanges.insert((session, identifier));
            }
            Publisher::Service(service) => {
                self.services.retain(|(known, _)| *known != service);
                self.services.push((service, open));
            }
        }
    }

    /// Whether a message that the service has published into this batch may have been dropped.
    pub fn covers(&self, service: Service, batch: BatchNumber) -> bool {
        self.services.iter().any(|(known, last)| *known == service && batch <= *last)
    }
}
