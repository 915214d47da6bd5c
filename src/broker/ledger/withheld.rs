//! The acknowledgements that are withheld because an outage has dropped a copy of their message.
//!
//! Such a message is never acknowledged. Its connection is closed when writes work again, so that it is sent once more.

use std::collections::BTreeSet;

use gatewayd_base::ids::{BatchNumber, ConnectionId};

use crate::terms::client::{Publisher, Service};
use crate::terms::queue::QueueIndex;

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
