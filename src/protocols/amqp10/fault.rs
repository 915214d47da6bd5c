//! Why the gateway rejects a message, or ends a link, a session or a connection.

use gatewayd_auth::{Denials, WriteFault};

use super::codec::{Encoded, Error, Value, condition};
use crate::amqp::rights::Refused;
use crate::client_error::{ClientError, ErrorKind, RefusalCause};

/// Keeps a frame with an error below the 512 bytes that every peer accepts.
const DESCRIPTION_BYTES_MAX: usize = 320;

/// An [`Error`] that owns its parts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Fault {
    pub condition: &'static str,
    pub description: String,
    pub info: Encoded,
    pub cause: RefusalCause,
}

impl Fault {
    #[cold]
    pub fn new(condition: &'static str, description: impl Into<String>) -> Self {
        let mut description: String = description.into();
        description.truncate(description.floor_char_boundary(DESCRIPTION_BYTES_MAX));
        description.shrink_to_fit();
        Self { condition, description, info: Encoded::default(), cause: RefusalCause::Other }
    }

    pub fn not_found(what: &str, name: &str) -> Self {
        Self::new(condition::NOT_FOUND, format!("no {what} '{name}' in vhost '/'"))
    }

    pub fn not_implemented(what: &str) -> Self {
        Self::new(condition::NOT_IMPLEMENTED, format!("{what} are not supported"))
    }

    pub fn queue_deleted() -> Self {
        Self::new(condition::RESOURCE_DELETED, "the queue was deleted")
    }

    pub fn out_of_memory() -> Self {
        let text = "the connection holds too many bytes of incomplete messages or unread responses";
        Self::new(condition::RESOURCE_LIMIT_EXCEEDED, text)
    }

    /// Notes that the fault has refused a message, or a link on which the client would send.
    pub fn note_refused_write(&self, denials: &Denials) {
        let fault = match self.condition {
            condition::UNAUTHORIZED_ACCESS => WriteFault::Denied,
            condition::MESSAGE_SIZE_EXCEEDED => WriteFault::TooLarge,
            condition::RESOURCE_LIMIT_EXCEEDED | condition::RESOURCE_DELETED => WriteFault::Unavailable,
            _ => WriteFault::Invalid,
        };
        denials.note_refused_write(fault, None);
    }

    /// The fault as the operator is told it.
    pub fn report(&self, kind: ErrorKind) -> ClientError {
        ClientError { kind, cause: self.cause, reason: format!("{}: {}", self.condition, self.description) }
    }

    pub fn error(&self) -> Error<'_> {
        Error {
            condition: Value::symbol(self.condition),
            description: Some(&self.description),
            info: self.info.value(),
        }
    }
}

impl From<Refused> for Fault {
    fn from(refused: Refused) -> Self {
        Self::new(condition::UNAUTHORIZED_ACCESS, refused.0)
    }
}
