//! The reasons for which a Redis connection ends.

use std::fmt;

use gatewayd_base::units::show_bytes;

use super::codec::ProtocolError;
use crate::endpoint::Cause;

/// Why a connection ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    Quit,
    Protocol(ProtocolError),
    /// The client speaks another protocol. It may be a browser that a web page has sent here.
    Foreign,
    LoginRefused,
    LoginTimeout,
    /// The subscriber is more than this many bytes behind.
    Behind(u64),
    /// All subscribers together are too far behind, and this one the furthest.
    FurthestBehind,
    /// Matching one message against its patterns took too many steps.
    CostlyPatterns,
    /// Its session was removed by an operator, or opened by an MQTT client of that name.
    TakenOver,
    Common(Cause),
}

impl End {
    /// The reason's name in counters.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quit => "closed",
            Self::Protocol(_) => "protocol_error",
            Self::Foreign => "foreign",
            Self::LoginRefused => "login_refused",
            Self::Behind(_) | Self::FurthestBehind => "output_full",
            Self::CostlyPatterns => "costly_patterns",
            Self::TakenOver => "taken_over",
            Self::LoginTimeout => "handshake_timeout",
            Self::Common(cause) => cause.name(),
        }
    }

    /// True when the endpoint ends the connection for what the client sent or failed to read.
    #[must_use]
    pub const fn is_fault(self) -> bool {
        !matches!(
            self,
            Self::Quit | Self::LoginRefused | Self::LoginTimeout | Self::TakenOver | Self::Common(_)
        )
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quit => f.write_str("client closed the connection"),
            Self::Protocol(error @ ProtocolError::TooLarge { .. }) => {
                write!(
                    f,
                    "Protocol error: {error}; limits.message_bytes_max bounds a command after the login"
                )
            }
            Self::Protocol(error) => write!(f, "Protocol error: {error}"),
            Self::Foreign => f.write_str("the client does not speak the protocol of Redis"),
            Self::LoginRefused => f.write_str("login refused"),
            Self::Behind(bytes_max) => {
                let bound = show_bytes(*bytes_max);
                write!(f, "the subscriber reads too slowly, and queue.session.bytes_max is {bound}")
            }
            Self::FurthestBehind => f.write_str(
                "the subscriber is furthest behind, and the slow ones hold a quarter of limits.memory_max",
            ),
            Self::CostlyPatterns => f.write_str("its patterns take too long to match: use fewer or simpler"),
            Self::TakenOver => f.write_str("session taken over by a newer connection"),
            Self::LoginTimeout => f.write_str("did not open the connection in time"),
            Self::Common(cause) => f.write_str(cause.text()),
        }
    }
}
