//! As much of a message as stays in memory while its row is in the backlog.

use bytes::Bytes;
use gatewayd_base::message::Message;

/// A body up to this size takes less memory than the rest of a stub, and is not worth a read.
const BODY_BYTES_MAX: usize = 256;

/// What is left out of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Omitted {
    Nothing,
    Body,
}

/// A whole message or its stub.
#[derive(Clone, Debug)]
pub(crate) struct Excerpt {
    pub message: Message,
    /// The charge of the whole message.
    pub charge: usize,
    pub omitted: Omitted,
}

impl Excerpt {
    /// True when the stub would be smaller than the message.
    pub const fn is_worthwhile(message: &Message) -> bool {
        message.body.len() > BODY_BYTES_MAX
    }

    /// The stub of a whole message. It has all that the rules of a queue look at.
    pub fn stub(whole: &Message) -> Self {
        let mut stub = Self::from(whole.clone());
        if Self::is_worthwhile(whole) {
            stub.message.body = Bytes::new();
            stub.omitted = Omitted::Body;
            // They may share their buffer with the body.
            stub.message.properties = Bytes::copy_from_slice(&whole.properties);
        }
        stub
    }
}

impl From<Message> for Excerpt {
    #[inline]
    fn from(message: Message) -> Self {
        Self { charge: message.charge(), message, omitted: Omitted::Nothing }
    }
}
