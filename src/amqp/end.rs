//! What follows a frame, and why a connection ends.

use std::fmt;

/// Why a connection ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The client took leave.
    Closed,
    PeerClosed,
    /// The gateway closed it with this text.
    Fault(String),
    LoginRefused,
    /// It does not speak this protocol.
    Foreign,
    /// Nothing came for two heartbeat intervals.
    HeartbeatTimeout,
    HandshakeTimeout,
    /// It sent the beginning of a large frame while memory was short.
    OutOfMemory,
    /// The operator ended it.
    Kicked,
    Shutdown,
}

impl End {
    /// The reason's name in counters.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::PeerClosed => "peer_closed",
            Self::Fault(..) => "fault",
            Self::LoginRefused => "login_refused",
            Self::Foreign => "foreign",
            Self::HeartbeatTimeout => "heartbeat_timeout",
            Self::HandshakeTimeout => "handshake_timeout",
            Self::OutOfMemory => "out_of_memory",
            Self::Kicked => "kicked",
            Self::Shutdown => "shutdown",
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => f.write_str("client closed the connection"),
            Self::PeerClosed => f.write_str("peer closed the connection"),
            Self::Fault(text) => write!(f, "closed: {text}"),
            Self::LoginRefused => f.write_str("login refused"),
            Self::Foreign => f.write_str("protocol header is not that of AMQP 0-9-1 or 1.0"),
            Self::HeartbeatTimeout => f.write_str("missed heartbeats"),
            Self::HandshakeTimeout => f.write_str("did not open the connection in time"),
            Self::OutOfMemory => f.write_str("memory_max is reached"),
            Self::Kicked => f.write_str("ended by the operator"),
            Self::Shutdown => f.write_str("the gateway stops"),
        }
    }
}

/// What handling input asks of the caller.
#[derive(Debug)]
pub enum Next {
    Continue,
    /// The peer was told of a fault of its own that ends the connection.
    Faulted,
    /// The connection has just been opened.
    Joined,
    /// Have this password checked; nothing is handled until the answer.
    Verify {
        password: Box<[u8]>,
    },
    /// The store must catch up before the next frame may be handled.
    Congested,
    /// Rows that the next frame asks for must be read before it may be handled.
    AwaitRows,
    /// The frame has caused a turn's work, and is to be handled again in the next turn.
    Unfinished,
    /// The connection is over once its output has left.
    End(End),
}
