//! What the gateway asks of its driver.

use gatewayd_base::ids::ConnectionId;

use crate::{CloseReason, Gateway, Ticket};

/// A request of the gateway to its driver. Requests are carried out in order.
#[derive(Debug)]
pub enum GatewayOutput {
    /// Check a password against [`Gateway::password_challenge`]; answer with [`Gateway::verified`]. May take
    /// long.
    VerifyPassword { connection: ConnectionId, password: Box<[u8]> },
    /// Send what the connection's output holds, then close it.
    Close { connection: ConnectionId, end: CloseReason },
    /// A user name is refused at the connection's address for a while, whatever its password: for the log.
    LockedOut { connection: ConnectionId },
    /// The connection may be read again.
    Read { connection: ConnectionId },
    /// A client has joined: for the log.
    Joined { connection: ConnectionId },
    /// The operation with this ticket, such as [`Gateway::publish`] or [`Gateway::purge`], is on flash as far
    /// as it has to be.
    Kept { ticket: Ticket },
}

/// Hands the requests out. It is a trait so that the frozen library, which offers [`Gateway`], does not gain the call.
pub trait Outputs {
    /// The next request to the driver.
    fn next_output(&mut self) -> Option<GatewayOutput>;
}

impl Outputs for Gateway {
    #[inline]
    fn next_output(&mut self) -> Option<GatewayOutput> {
        self.outputs.pop_front()
    }
}
