//! What the driver asks in order to look after the socket of a connection.

use crate::Uplinks;
use crate::terms::{Dial, Ending};

impl Uplinks {
    /// True while a message or a report that was sent on this connection has no answer.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_confirm(&self, dial: Dial) -> bool {
        self.machine(dial).is_some_and(|machine| machine.sender.has_in_flight() || machine.reporter.is_busy())
    }

    /// How to end the connection that [`Uplinks::poll_output`] has just asked to close.
    #[doc(hidden)]
    #[must_use]
    pub fn ending(&self, dial: Dial) -> Ending {
        self.shared.endings.get(&dial).copied().unwrap_or_default()
    }
}
