//! What the driver asks in order to look after the socket of a connection.

use crate::Uplinks;
use crate::terms::{Dial, Ending};

/// The calls by which the daemon learns how to watch and close an uplink's socket. They are a trait, and not
/// methods of [`Uplinks`], so that they do not become part of the frozen library.
pub trait UplinkSockets {
    /// True while a message or a report that was sent on this connection has no answer.
    fn awaits_confirm(&self, dial: Dial) -> bool;

    /// How to end the connection that [`Uplinks::poll_output`] has just asked to close.
    fn ending(&self, dial: Dial) -> Ending;
}

impl UplinkSockets for Uplinks {
    fn awaits_confirm(&self, dial: Dial) -> bool {
        self.machine(dial).is_some_and(|machine| machine.sender.has_in_flight() || machine.reporter.is_busy())
    }

    fn ending(&self, dial: Dial) -> Ending {
        self.shared.endings.get(&dial).copied().unwrap_or_default()
    }
}
