//! What the gateway has told a client that it got wrong, on its way to the operator.

use gatewayd_auth::{Denials, SharedLimit, WriteFault};
use gatewayd_broker::{Broker, Routed, TopologyRefused};

/// The explanation of an MQTT connection that has ended at [`SharedLimit::Sessions`].
pub const SESSIONS_FULL: &str = "sessions_max is reached";

/// Notes a queue that could not be created, if the reason is the limit that all clients share.
pub fn note_refused_queue<T>(denials: &Denials, created: &Result<T, TopologyRefused>) {
    if matches!(created, Err(TopologyRefused::TooMany)) {
        SharedLimit::Queues.note_refusal(denials);
    }
}

/// Notes a message whose publisher is told that a queue has refused it.
#[inline]
pub fn note_refused_message(denials: &Denials, broker: &Broker, routed: &Routed) {
    if routed.refused {
        note_queue_refusal(denials, broker, routed);
    }
}

/// A full queue is no error of the client. An empty queue that refuses will go on doing so, and is never nearly full.
#[cold]
fn note_queue_refusal(denials: &Denials, broker: &Broker, routed: &Routed) {
    let queue = routed.refused_by.and_then(|queue| broker.status_of_queue(queue));
    match queue.filter(|queue| queue.messages == 0 && !broker.are_writes_failing()) {
        Some(queue) => {
            let reason = format!("queue '{}' has no room for the message even when it is empty", queue.name);
            denials.note_refused_write(WriteFault::QueueTooSmall, Some(reason));
        }
        None => denials.note_refused_write(WriteFault::Unavailable, None),
    }
}

/// What the gateway did about an error.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ErrorKind {
    ConnectionClosed,
    /// A channel of AMQP 0-9-1.
    ChannelClosed,
    /// The same after a passive declaration, with which many clients only ask whether something exists.
    NotDeclared,
    /// A session of AMQP 1.0.
    SessionEnded,
    /// A link of AMQP 1.0, which may have been refused as soon as it was attached.
    LinkDetached,
    MessageRejected,
    /// A request to the management node of AMQP 1.0, such as a declaration.
    RequestRefused,
}

impl ErrorKind {
    /// The name in lists and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ConnectionClosed => "connection_closed",
            Self::ChannelClosed => "channel_closed",
            Self::NotDeclared => "not_declared",
            Self::SessionEnded => "session_ended",
            Self::LinkDetached => "link_detached",
            Self::MessageRejected => "message_rejected",
            Self::RequestRefused => "request_refused",
        }
    }
}

/// The causes of errors and refusals that have a verdict or a fix of their own.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RefusalCause {
    /// Only the text of the reason tells more.
    #[default]
    Other,
    /// The client has sent more than `limits.message_bytes_max`.
    TooLarge,
    /// The user name or the password is wrong.
    WrongLogin,
    LockedOut,
    Banned,
    /// The ACL denies the topic of the client's will.
    WillDenied,
    /// All takeovers of a client identifier have come from one address. There, two clients that share the
    /// identifier look just like one device that sleeps without disconnecting.
    TakeoversAtOneAddress,
}

/// One error of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientError {
    pub kind: ErrorKind,
    pub cause: RefusalCause,
    /// The code and the text that the client was sent.
    pub reason: String,
}

/// An endpoint that tells its client of errors without ending at once.
pub trait ClientErrors {
    /// The errors since the caller last emptied this list, which it does after each input.
    fn client_errors(&mut self) -> &mut Vec<ClientError>;
}
