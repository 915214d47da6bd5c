//! `PUBLISH`. Its reply is an acknowledgement, and counts those who got the message.

use gatewayd_auth::WriteFault;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::{Assurance, Message};
use gatewayd_broker::{Envelope, Routed, Source};

use super::codec::{self, Arguments};
use super::connection::{Connection, Context, Next};
use super::subscriptions::{NO_RIGHT, NO_TOPIC, topic_of};
use crate::client_error::note_refused_message;

const REFUSED: &str = "OOM a bound is reached: not all that should keep the message do";

/// A message that was routed. It is answered after its deliveries, which tell how many copies it has.
#[derive(Debug)]
pub struct Publication {
    routed: Routed,
    /// Where the message's topic lies in memory. That tells it from the messages that it causes, such as dead letters.
    pub identity: usize,
}

impl Publication {
    /// The [`identity`](Self::identity) of a message.
    #[inline]
    #[must_use]
    pub fn identity_of(message: &Message) -> usize {
        message.address.as_ptr().addr()
    }
}

impl Connection {
    #[inline]
    pub(super) fn publish(&mut self, context: &mut Context<'_>, mut arguments: Arguments<'_>) -> Next {
        let channel = arguments.pop().unwrap_or_default();
        let payload = arguments.pop().unwrap_or_default();
        let Some(topic) = topic_of(channel) else {
            context.denials.note_refused_write(WriteFault::Invalid, Some(NO_TOPIC.to_owned()));
            self.refuse(NO_TOPIC);
            return Next::Continue;
        };
        if !gatewayd_auth::may_publish_body(&self.rights(context), topic, payload) {
            self.refuse(NO_RIGHT);
            return Next::Continue;
        }
        let mut message = Message::received(context.now, topic, payload);
        message.assurance = Assurance::AtLeastOnce;
        let identity = Publication::identity_of(&message);
        let source = Source::allowed(Interface::Redis, self.peer.identity());
        let envelope = Envelope::default().awaited_by(self.peer.id);
        let routed = context.broker.publish(context.now, source, message, envelope).routed;
        note_refused_message(context.denials, context.broker, &routed);
        self.peer.count_published();
        Next::Published(Publication { routed, identity })
    }

    /// Answers a publish that has reached the sessions of `subscribers` Redis clients, who got `copies` of it. Every
    /// other queue that it has reached counts once.
    #[inline]
    pub fn acknowledge(
        &mut self,
        context: &mut Context<'_>,
        publication: Publication,
        subscribers: usize,
        copies: usize,
    ) {
        let Routed { gate, queues, refused, .. } = publication.routed;
        if let Some(batch) = gate.batch().filter(|_| !gate.is_due(context.broker.acknowledged_batch())) {
            context.broker.await_batch(batch, self.peer.id);
            self.owed.push_gate(gate);
        }
        if refused {
            return self.refuse(REFUSED);
        }
        let receivers = queues.saturating_sub(subscribers) + copies;
        self.reply(|out| codec::put_integer(out, receivers as u64));
    }
}
