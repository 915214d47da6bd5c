//! Publishing without a connection of the gateway's own protocols: `POST /api/v1/publish`. The answer waits
//! for what PUBACK waits for.

use std::fmt;

use gatewayd_auth::{Denied, Identity};
use gatewayd_base::message::{Annotations, Assurance, Message, is_reserved};
use gatewayd_base::time::Now;
use gatewayd_base::topic::TopicName;
use gatewayd_broker::{Envelope, Gate, Service, WillNumber};

use super::protocols::endpoint::ProtocolFamily;
use super::{Gateway, Output};

/// The most answers that may wait at once. Further publishes are refused as congested.
const WAITING_MAX: usize = 4096;

/// A message for [`Gateway::publish`].
#[derive(Clone, Copy, Debug, Default)]
pub struct DirectPublish<'a> {
    /// The publisher's user name; `None` where no login is needed.
    pub user_name: Option<&'a str>,
    pub topic: &'a str,
    pub body: &'a [u8],
    pub assurance: Assurance,
    pub retain: bool,
    pub time_to_live_ms: Option<u64>,
    /// The message is kept for this long before it is routed.
    pub delay_ms: Option<u64>,
}

/// Identifies an operation whose answer waits for the flash. [`Output::Kept`] reports it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(pub u64);

/// Why a message was not taken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PublishRefused {
    /// The topic is not a valid topic name, for this reason.
    Topic(String),
    NotAllowed,
    /// The topic begins with `$SYS`: it is the gateway's own.
    Reserved,
    TooLarge,
    /// A queue that rejects is full.
    QueueFull,
    /// Too much waits for the flash.
    Congested,
}

impl fmt::Display for PublishRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(why) => write!(f, "topic: {why}"),
            Self::NotAllowed => f.write_str("the ACL does not allow publishing to this topic"),
            Self::Reserved => f.write_str("topics under $SYS are the gateway's own"),
            Self::TooLarge => f.write_str("the payload is larger than limits.message_bytes_max"),
            Self::QueueFull => f.write_str("a queue that wants it is full and rejects"),
            Self::Congested => f.write_str("too much waits for the flash; try again"),
        }
    }
}

/// Answers that wait for the flash.
#[derive(Debug, Default)]
pub(super) struct DirectAnswers {
    waiting: Vec<(Ticket, Gate)>,
    next: u64,
}

impl Gateway {
    /// Checks a topic and the right to publish to it, before the body is received.
    ///
    /// # Errors
    /// The topic is invalid, reserved or forbidden.
    pub fn may_publish(&self, now: Now, username: Option<&str>, topic: &str) -> Result<(), PublishRefused> {
        TopicName::parse(topic).map_err(|error| PublishRefused::Topic(error.to_string()))?;
        let client = Identity { username, client_identifier: "" };
        let reserved = is_reserved(topic);
        if !reserved && self.acl.as_ref().is_none_or(|acl| acl.may_publish(client, topic)) {
            return Ok(());
        }
        self.tally.denials.note(now.wall, Denied::Publish, client, topic);
        Err(if reserved { PublishRefused::Reserved } else { PublishRefused::NotAllowed })
    }

    /// Takes a message. [`Output::Kept`] with the ticket says that it is kept, or that nothing durable wanted
    /// it.
    ///
    /// # Errors
    /// Why it was not taken. [`PublishRefused::QueueFull`] says that other queues may have taken it.
    pub fn publish(&mut self, now: Now, publish: DirectPublish<'_>) -> Result<Ticket, PublishRefused> {
        self.may_publish(now, publish.user_name, publish.topic)?;
        if publish.body.len() as u64 > self.policy.message_bytes_max {
            return Err(PublishRefused::TooLarge);
        }
        let keeps = publish.retain || publish.assurance != Assurance::AtMostOnce;
        if keeps && (self.broker.is_congested() || self.answers.waiting.len() >= WAITING_MAX) {
            return Err(PublishRefused::Congested);
        }
        self.sample_load(now);
        let mut envelope = Envelope::default().awaited_by(Service::Direct);
        let delay_ms = publish.delay_ms;
        if delay_ms.is_some() {
            envelope.exchange = self.delay_exchange(now).ok_or(PublishRefused::Congested)?;
        }
        let mut message = Message {
            time_to_live_ms: publish.time_to_live_ms,
            annotations: delay_ms.map(|_| Box::new(Annotations { delay_ms, ..Annotations::default() })),
            assurance: publish.assurance,
            retain: publish.retain,
            ..Message::received(now, publish.topic, publish.body)
        };
        message.note_publisher(publish.user_name, "");
        let routed = self.broker.publish(now, message, envelope);
        self.tally.count_received(ProtocolFamily::Http, 0, 1);
        self.broker.name_publisher(now, "http", publish.user_name, "");
        if routed.refused {
            self.drain(now);
            return Err(PublishRefused::QueueFull);
        }
        Ok(self.answer_behind(now, routed.gate))
    }

    /// Publishes a will whose connection is gone, if the rules still let its client: they may have changed
    /// since.
    pub(super) fn send_will(&mut self, now: Now, number: WillNumber) {
        let Some(will) = self.broker.will(number) else { return };
        let client = Identity { username: will.user.as_deref(), client_identifier: &will.client };
        let topic = &will.message.address;
        if is_reserved(topic) || self.acl.as_ref().is_some_and(|acl| !acl.may_publish(client, topic)) {
            self.tally.denials.note(now.wall, Denied::Publish, client, topic);
            self.broker.forget_will(now, number);
            return;
        }
        self.broker.publish_will(now, number);
        self.tally.count_received(ProtocolFamily::Mqtt, 0, 1);
    }

    /// Returns a ticket that is reported as [`Output::Kept`] when `gate` opens.
    pub(super) fn answer_behind(&mut self, now: Now, gate: Gate) -> Ticket {
        let ticket = self.next_ticket();
        if let Some(batch) = gate.batch() {
            self.broker.await_batch(batch, Service::Direct);
        }
        self.answers.waiting.push((ticket, gate));
        self.drain(now);
        self.release_answers();
        ticket
    }

    pub(super) const fn next_ticket(&mut self) -> Ticket {
        self.answers.next += 1;
        Ticket(self.answers.next - 1)
    }

    /// `limits.message_bytes_max`.
    #[must_use]
    pub fn message_bytes_max(&self) -> usize {
        usize::try_from(self.policy.message_bytes_max).unwrap_or(usize::MAX)
    }

    /// Reports the tickets whose gates have opened.
    pub(super) fn release_answers(&mut self) {
        let persisted = self.broker.persisted_batch();
        let outputs = &mut self.outputs;
        self.answers.waiting.retain(|(ticket, gate)| {
            let due = gate.is_due(persisted);
            if due {
                outputs.push_back(Output::Kept { ticket: *ticket });
            }
            !due
        });
    }
}
