//! Publishing without a connection of the gateway's own protocols: `POST /api/v1/publish`, writes of line protocol and
//! imports. The answer waits for what PUBACK waits for.

use gatewayd_auth::{DELAY_EXCHANGE, Identity, Rights, Shown, may_publish_body};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::{Annotations, Assurance, Message, is_reserved};
use gatewayd_base::time::Now;
use gatewayd_base::topic::TopicName;
use gatewayd_broker::{
    BindingArguments, Broker, Envelope, ExchangeIndex, ExchangeKind, ExchangeOptions, QueueIndex, Service,
    Source, Target,
};
use gatewayd_ingest::{DATABASE_TOPICS, import};
use gatewayd_protocols::client_error::note_refused_message;
use gatewayd_rules::watch_database;
use gatewayd_series::UNCONFIGURED_MAX;

use crate::machine::Gateway;
use crate::services::readings::writes::IMPORT_MARK;
use crate::stores::collections::bounds;
use crate::terms::{PublishRefused, Ticket};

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

/// Which topics a publisher may use. Nobody may publish to the gateway's own topics under `$SYS`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PublishRights {
    /// Those that the ACL grants to its user.
    OfUser,
    /// All, for a caller on the control socket.
    All,
}

/// A message that was taken.
#[derive(Clone, Copy, Debug)]
pub struct AcceptedPublish {
    /// [`crate::GatewayOutput::Kept`] reports it when the message is kept.
    pub ticket: Ticket,
    /// Whether anything has received it. `None` for a delayed message, which is routed later.
    pub is_received: Option<bool>,
    /// Whether it has become the retained value. `None` if it was not meant to.
    pub is_retained: Option<bool>,
}

impl Gateway {
    /// Checks a topic and the right to publish to it, before the body is received.
    ///
    /// # Errors
    /// The topic is invalid, reserved or forbidden.
    pub fn may_publish(&self, now: Now, username: Option<&str>, topic: &str) -> Result<(), PublishRefused> {
        self.check_publish(
            now,
            DirectPublish { user_name: username, topic, ..DirectPublish::default() },
            PublishRights::OfUser,
        )
    }

    fn check_publish(
        &self,
        now: Now,
        publish: DirectPublish<'_>,
        rights: PublishRights,
    ) -> Result<(), PublishRefused> {
        let DirectPublish { user_name: username, topic, body, .. } = publish;
        TopicName::parse(topic).map_err(|error| PublishRefused::Topic(error.to_string()))?;
        let of_user = self.rights(now, Identity { username, client_identifier: "" });
        let acl = of_user.acl.filter(|_| rights == PublishRights::OfUser);
        if may_publish_body(&Rights { acl, ..of_user }, topic, body) {
            return Ok(());
        }
        Err(if is_reserved(topic) { PublishRefused::Reserved } else { PublishRefused::NotAllowed })
    }

    /// Takes a message. [`crate::GatewayOutput::Kept`] with the ticket says that it is kept, or that nothing durable wanted
    /// it.
    ///
    /// # Errors
    /// Why it was not taken. [`PublishRefused::QueueFull`] says that other queues may have taken it.
    pub fn publish(
        &mut self,
        now: Now,
        publish: DirectPublish<'_>,
        rights: PublishRights,
    ) -> Result<AcceptedPublish, PublishRefused> {
        self.check_publish(now, publish, rights)?;
        if publish.body.len() as u64 > self.policy.message_bytes_max {
            return Err(PublishRefused::TooLarge);
        }
        if self.broker.are_replies_stalled() {
            self.tickets.keep_newest(WAITING_MAX - 1);
        }
        let keeps = publish.retain || publish.assurance != Assurance::AtMostOnce;
        if keeps && (self.broker.is_congested() || self.tickets.waiting() >= WAITING_MAX) {
            return Err(PublishRefused::Congested);
        }
        self.refresh_rates(now);
        let mut envelope = Envelope::default().awaited_by(Service::Direct);
        let delay_ms = publish.delay_ms;
        if delay_ms.is_some() {
            envelope.exchange = delay_exchange(now, &mut self.broker).ok_or(PublishRefused::Congested)?;
        }
        let mut message = Message {
            time_to_live_ms: publish.time_to_live_ms,
            annotations: delay_ms.map(|_| Box::new(Annotations { delay_ms, ..Annotations::default() })),
            assurance: publish.assurance,
            retain: publish.retain,
            ..Message::received(now, publish.topic, publish.body)
        };
        // A retained value is withheld once the ACL denies the topic to the publisher that it names.
        if rights == PublishRights::OfUser {
            message.note_publisher(publish.user_name, "");
        }
        let client = Identity { username: publish.user_name, client_identifier: "" };
        let copies_before = copies(&self.broker);
        let routed =
            self.broker.publish(now, Source::allowed(Interface::Http, client), message, envelope).routed;
        if routed.refused {
            self.drain(now);
            note_refused_message(&self.insight.denials, &self.broker, &routed);
            return Err(PublishRefused::QueueFull);
        }

        let has_copy = copies(&self.broker) > copies_before;
        let is_received = routed.queues > 0 && self.is_received(now, publish.topic, has_copy);
        let ticket = self.answer_behind(now, routed.gate);
        let is_retained = routed.kept.filter(|_| !publish.body.is_empty());
        Ok(AcceptedPublish { ticket, is_received: delay_ms.is_none().then_some(is_received), is_retained })
    }

    /// A session matches also when its client gets nothing: it keeps nothing with QoS 0 for a client that is offline,
    /// and the access rules may withhold the message.
    fn is_received(&mut self, now: Now, topic: &str, has_copy: bool) -> bool {
        if has_copy && self.acl.is_none() {
            return true;
        }
        let takers = self.broker.takers(topic);
        let is_withheld = |connection: ConnectionId| {
            self.acl.as_ref().zip(self.connection_info(connection)).is_some_and(|(acl, info)| {
                !acl.may_see(
                    Identity { username: info.user, client_identifier: info.client },
                    Shown::Topic(topic),
                )
            })
        };
        let receives = |index: &QueueIndex| {
            let session = self.broker.session_view(now, *index);
            session.is_none_or(|session| has_copy && !session.connection.is_some_and(is_withheld))
        };
        takers.is_empty() || takers.iter().any(receives)
    }

    /// Checks the right to write to a database, before the write creates its collection.
    ///
    /// # Errors
    /// The ACL does not let the user publish to the database's topic.
    pub fn may_write_lines(
        &mut self,
        now: Now,
        database: &str,
        user_name: Option<&str>,
    ) -> Result<(), PublishRefused> {
        let client = Identity { username: user_name, client_identifier: "" };
        if may_publish_body(&self.rights(now, client), &format!("{DATABASE_TOPICS}{database}"), &[]) {
            Ok(())
        } else {
            Err(PublishRefused::NotAllowed)
        }
    }

    /// Bytes of a message of lines that fits any collection.
    #[must_use]
    pub fn lines_bytes_max(&self) -> usize {
        let collections = self.broker.collections().count().max(UNCONFIGURED_MAX);
        let half = bounds(self.broker.flash_quota_bytes(), collections).bytes_max / 2;
        usize::try_from(half).unwrap_or(usize::MAX).min(self.message_bytes_max())
    }

    /// Publishes lines for a collection, as [`Gateway::publish`] does.
    ///
    /// # Errors
    /// Also [`PublishRefused::Congested`] while the collection has no room: a write never pushes out what was
    /// acknowledged.
    pub fn write_lines(
        &mut self,
        now: Now,
        database: &str,
        user_name: Option<&str>,
        lines: &str,
    ) -> Result<Ticket, PublishRefused> {
        let topic = format!("{DATABASE_TOPICS}{database}");
        self.services.readings.make_room(now, &mut self.broker, database, &topic, lines.len())?;
        watch_database(&mut self.services.rules.rules, now, database);
        let body = lines.as_bytes();
        let assurance = Assurance::AtLeastOnce;
        self.publish(
            now,
            DirectPublish { user_name, topic: &topic, body, assurance, ..DirectPublish::default() },
            PublishRights::OfUser,
        )
        .map(|accepted| accepted.ticket)
    }

    /// Publishes a checked message of finished readings for a collection. They have any topic, so the access rules
    /// cannot judge it, and the caller must be an administrator.
    ///
    /// # Errors
    /// As [`Gateway::write_lines`].
    pub fn import_readings(
        &mut self,
        now: Now,
        collection: &str,
        user_name: Option<&str>,
        body: &[u8],
    ) -> Result<Ticket, PublishRefused> {
        if body.len() > self.lines_bytes_max() {
            return Err(PublishRefused::TooLarge);
        }
        // An import can wait, and must not push out live readings.
        if self.broker.is_congested() || self.broker.are_replies_stalled() {
            return Err(PublishRefused::Congested);
        }
        let topic = format!("{}{collection}", import::TOPICS);
        self.services.readings.make_room(now, &mut self.broker, collection, &topic, body.len())?;
        let message = Message {
            assurance: Assurance::AtLeastOnce,
            exchange: Some(IMPORT_MARK.into()),
            ..Message::received(now, &topic, body)
        };
        let source =
            Source::allowed(Interface::Http, Identity { username: user_name, client_identifier: "" });
        let envelope = Envelope::default().awaited_by(Service::Direct);
        let routed = self.broker.publish(now, source, message, envelope).routed;
        if routed.refused {
            self.drain(now);
            return Err(PublishRefused::QueueFull);
        }
        Ok(self.answer_behind(now, routed.gate))
    }
}

/// A count that rises with each copy that is queued or delivered.
const fn copies(broker: &Broker) -> u64 {
    let counters = broker.counters();
    counters.queued + counters.delivered
}

/// The exchange that holds delayed publishes on flash, and passes them to `amq.topic` when they are due.
/// `None` when there is no room for it.
fn delay_exchange(now: Now, broker: &mut Broker) -> Option<ExchangeIndex> {
    if broker.exchange(DELAY_EXCHANGE).is_none() {
        let options =
            ExchangeOptions { delayed: true, internal: true, ..ExchangeOptions::new(ExchangeKind::Fanout) };
        broker.declare_exchange(now, DELAY_EXCHANGE, options).ok()?;
    }
    let exchange = broker.exchange(DELAY_EXCHANGE)?;
    let target = Target::Exchange(ExchangeIndex::SHARED);
    broker.bind(now, exchange, target, "", BindingArguments::default()).ok()?;
    Some(exchange)
}

/// Whether anything but a collection takes the imports into one, and so may lack what is stored here.
pub fn forwards_imports(gateway: &mut Gateway, collection: &str) -> bool {
    let takers = gateway.broker.takers(&format!("{}{collection}", import::TOPICS));
    takers.into_iter().any(|taker| gateway.broker.collections().all(|(queue, _)| queue != taker))
}
