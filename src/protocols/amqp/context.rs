//! The context in which an AMQP endpoint handles one input.

use std::borrow::Cow;

use gatewayd_auth::{Acl, Denials, Users};
use gatewayd_base::interface::Interface;
use gatewayd_base::message::Message;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, Envelope, Gate, QueueIndex, Routed, Source};

use crate::client_error::note_refused_message;
use crate::endpoint::Peer;
use crate::stream::Streams;

/// The parts of the gateway that a connection borrows while it handles an input.
pub struct Context<'a> {
    pub now: Now,
    pub broker: &'a mut Broker,
    pub streams: &'a mut Streams,
    /// The users, when there is a password file.
    pub users: Option<&'a Users>,
    /// The rules, when there is an ACL file.
    pub acl: Option<&'a Acl>,
    /// The record of denied requests.
    pub denials: &'a Denials,
    pub message_bytes_max: u64,
    /// Further names of the only virtual host.
    pub virtual_hosts: &'a [String],
    /// A random number, for names that the gateway chooses.
    pub random: u64,
    /// Tells whether a name and a password were verified a short while ago.
    pub verified: &'a dyn Fn(&str, &[u8]) -> bool,
    /// A message's properties in the form of 0-9-1, whatever protocol it came by.
    pub properties: PropertiesOf,
    /// [`Message::properties`] with an encoded map of 1.0 annotations merged in.
    pub annotated: fn(&Message, &[u8]) -> Vec<u8>,
}

/// A function that encodes the flags and properties of class basic for a message.
pub type PropertiesOf = fn(&Message) -> Cow<'_, [u8]>;

impl Context<'_> {
    /// Whether this is a name of the virtual host. Some clients send an empty name for `/`.
    pub(crate) fn has_virtual_host(&self, name: &str) -> bool {
        matches!(name, "/" | "") || self.virtual_hosts.iter().any(|known| known == name)
    }

    /// Deletes a queue that belongs to a channel or a link, whatever consumers and messages it still has.
    pub(crate) fn delete_own_queue(&mut self, queue: QueueIndex) {
        let if_unused = false;
        let if_empty = false;
        let _unconditional = self.broker.delete_queue(self.now, queue, if_unused, if_empty);
    }

    /// Routes a message of a client whose right to publish it has been checked.
    #[inline]
    pub(crate) fn publish(
        &mut self,
        peer: &mut Peer,
        message: Message,
        envelope: Envelope<'_>,
        is_answered: bool,
    ) -> Routed {
        peer.count_published();
        let source =
            Source::allowed(Interface::Amqp, peer.identity()).unconfirmed(!is_answered).answered_on(peer.id);
        let routed = self.broker.publish(self.now, source, message, envelope).routed;
        if is_answered {
            note_refused_message(self.denials, self.broker, &routed);
        }
        routed
    }

    /// Has the peer's endpoint called when the gate may have opened.
    pub fn await_gate(&mut self, gate: &Gate, peer: &Peer) {
        if !gate.is_due(self.broker.acknowledged_batch())
            && let Some(batch) = gate.batch()
        {
            self.broker.await_batch(batch, peer.id);
        }
    }
}
