//! Why a channel or a connection is closed: a reply code, a text that clients match on, the method at fault.

use gatewayd_auth::WriteFault;
use gatewayd_codec::amqp091::Arguments as _;

use super::codec::method::{exchange, queue};
use super::codec::{MethodId, ProtocolError, ReplyCode};
use crate::amqp::rights::Refused;
use crate::client_error::{ClientError, ErrorKind, RefusalCause};

/// The first word of RabbitMQ's explanation for a declaration that differs from the existing one.
pub(super) const INEQUIVALENT: &str = "inequivalent";
/// The first words of RabbitMQ's explanation for a message that is too large, which has no reply code of its own.
const MESSAGE_SIZE: &str = "message size";

/// The content of a channel.close or connection.close.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault {
    pub code: ReplyCode,
    /// Without the code's name in front.
    pub explanation: String,
    pub method: MethodId,
}

impl Fault {
    /// A fault of the method that is being handled, which is filled in on the way out.
    pub fn new(code: ReplyCode, explanation: impl Into<String>) -> Self {
        Self { code, explanation: explanation.into(), method: MethodId::NONE }
    }

    pub fn not_found(what: &str, name: &str) -> Self {
        Self::new(ReplyCode::NotFound, format!("no {what} '{name}' in vhost '/'"))
    }

    pub fn precondition(explanation: impl Into<String>) -> Self {
        Self::new(ReplyCode::PreconditionFailed, explanation)
    }

    pub(super) fn too_large(bytes: u64, bytes_max: u64) -> Self {
        Self::precondition(format!("{MESSAGE_SIZE} {bytes} is larger than configured max size {bytes_max}"))
    }

    pub fn refused(explanation: impl Into<String>) -> Self {
        Self::new(ReplyCode::AccessRefused, explanation)
    }

    pub fn not_implemented(explanation: impl Into<String>) -> Self {
        Self::new(ReplyCode::NotImplemented, explanation)
    }

    /// True when a declaration was refused because it differs from the existing queue or exchange.
    #[must_use]
    pub fn is_inequivalent(&self) -> bool {
        self.explanation.starts_with(INEQUIVALENT)
    }

    /// The reply text.
    pub fn text(&self) -> String {
        self.code.text(&self.explanation)
    }

    /// What the fault of a publish means for its writer.
    pub(super) fn of_write(&self) -> WriteFault {
        match self.code {
            ReplyCode::AccessRefused => WriteFault::Denied,
            ReplyCode::ResourceError => WriteFault::Unavailable,
            _ if self.explanation.starts_with(MESSAGE_SIZE) => WriteFault::TooLarge,
            _ => WriteFault::Invalid,
        }
    }

    /// The fault as the operator is told it.
    pub(super) fn report(&self, kind: ErrorKind) -> ClientError {
        // Only a passive declaration can find nothing.
        let is_declaration = [queue::Declare::ID, exchange::Declare::ID].contains(&self.method);
        let kind =
            if is_declaration && self.code == ReplyCode::NotFound { ErrorKind::NotDeclared } else { kind };
        let is_too_large = self.explanation.starts_with(MESSAGE_SIZE);
        let cause = if is_too_large { RefusalCause::TooLarge } else { RefusalCause::Other };
        ClientError { kind, cause, reason: format!("{} {}", self.code.number(), self.text()) }
    }
}

impl From<ProtocolError> for Fault {
    fn from(error: ProtocolError) -> Self {
        Self { code: error.reply_code, explanation: error.detail.into(), method: error.method }
    }
}

impl From<Refused> for Fault {
    fn from(refused: Refused) -> Self {
        Self::refused(refused.0)
    }
}
