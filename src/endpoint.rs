//! What the endpoints of all protocols have in common: who the peer is, how it may log in, and its output.

use crate::auth::Identity;
use crate::ids::ConnectionId;
use crate::output::OutputBuffer;
use crate::time::Mono;

/// The other side of a connection. It exists before the protocol is known, and passes to the protocol's endpoint.
#[derive(Debug)]
pub struct Peer {
    pub id: ConnectionId,
    pub output: OutputBuffer,
    /// When it last spoke, or was accepted: every deadline counts from here.
    pub last_received: Mono,
    /// Its listener lets clients in without a name.
    pub allow_anonymous: bool,
    pub user: Option<Box<str>>,
    /// A certificate proves `user`.
    pub is_vouched_for: bool,
    /// What the client calls itself.
    pub client_identifier: Box<str>,
}

impl Peer {
    /// A peer that was just accepted.
    #[must_use]
    pub fn new(id: ConnectionId, now: Mono, allow_anonymous: bool, certified_user: Option<Box<str>>) -> Self {
        Self {
            id,
            output: OutputBuffer::default(),
            last_received: now,
            allow_anonymous,
            is_vouched_for: certified_user.is_some(),
            user: certified_user,
            client_identifier: Box::default(),
        }
    }

    /// For protocols with SASL, where a certificate counts only if the client chooses to log in with it.
    pub const fn take_certified_user(&mut self) -> Option<Box<str>> {
        self.is_vouched_for = false;
        self.user.take()
    }

    #[must_use]
    pub fn identity(&self) -> Identity<'_> {
        Identity { username: self.user.as_deref(), client_identifier: &self.client_identifier }
    }

    /// The identity for access rules in AMQP, where the client's own name identifies nothing.
    #[must_use]
    pub fn account(&self) -> Identity<'_> {
        Identity { username: self.user.as_deref(), client_identifier: "" }
    }
}
