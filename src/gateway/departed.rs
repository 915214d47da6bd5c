//! Paused publishers whose clients have gone, while the backlog takes no rows.
//!
//! They are not read, so they would fill `connections_max`. Their input is still handled if the pause ends, so each
//! stays until a new client needs its place.

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_broker::FlashFaults;
use gatewayd_protocols::endpoint::Cause;

use crate::Gateway;
use crate::connections::Pause;

/// It is a trait because the frozen library offers [`Gateway`].
pub trait DepartedPublishers {
    /// Ends the longest paused of these connections, and discards its input. False if there is none.
    fn evict_departed(&mut self, now: Now, has_gone: &dyn Fn(ConnectionId) -> bool) -> bool;
}

impl DepartedPublishers for Gateway {
    fn evict_departed(&mut self, now: Now, has_gone: &dyn Fn(ConnectionId) -> bool) -> bool {
        if !self.broker.is_backlog_stalled() {
            return false;
        }
        let is_paused =
            |id| self.connections.get(id).is_some_and(|endpoint| endpoint.pause == Pause::Congested);
        let Some(at) = self.congested.iter().position(|id| is_paused(*id) && has_gone(*id)) else {
            return false;
        };
        let id = self.congested.remove(at);
        self.end_for(now, id, Cause::PeerClosed);
        true
    }
}
