//! The last step before [`Gateway::shut_down`]: MQTT clients complete the exchanges of QoS 2 that were answered.
//!
//! A client with a clean session that is cut off before its PUBCOMP publishes the message again, and the next start
//! cannot know that it has it already.

use gatewayd_base::ids::ConnectionId;
use gatewayd_protocols::mqtt::Exchanges;

use crate::Gateway;

/// The calls of a driver that is about to stop the gateway.
pub trait Stopping {
    /// From now on, MQTT packets that would begin something are left unanswered. Returns the connections that are
    /// completing an exchange.
    fn begin_stop(&mut self) -> Vec<ConnectionId>;

    /// Whether the stop has begun, and this connection is still to be read for the sake of an exchange.
    fn is_completing(&mut self, id: ConnectionId) -> bool;
}

impl Stopping for Gateway {
    fn begin_stop(&mut self) -> Vec<ConnectionId> {
        self.is_stopping = true;
        let mut ids = self.connections.ids();
        ids.retain(|id| self.is_completing(*id));
        ids
    }

    fn is_completing(&mut self, id: ConnectionId) -> bool {
        let connection = self.connections.live(id).and_then(|endpoint| endpoint.protocol.as_mqtt_mut());
        self.is_stopping && connection.is_some_and(|connection| connection.awaits_completion(&self.broker))
    }
}
