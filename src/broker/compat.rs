//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.
//!
//! A type here has its released shape, and `crate::` names today's type of the same name. The methods only convert
//! and forward.

use std::time::Duration;

use bytes::Bytes;
use gatewayd_base::message::{Assurance, Message, PROPERTIES_AMQP10, PROPERTIES_AMQP091};
use gatewayd_base::time::Now;

use crate::{
    Broker, Client, Envelope, ExchangeIndex, Gate, HashOn, Held, QueueIndex, Routed, TopologyRefused,
};

/// A fanout exchange that hashes on this property is a random exchange.
const RANDOM_MARK: &str = "x-local-random";

/// How an exchange routes. For a random exchange, see [`ExchangeOptions::random`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExchangeKind {
    /// To bindings under exactly the message's address.
    Direct,
    /// To every binding.
    Fanout,
    /// To bindings whose pattern matches the address.
    Topic,
    /// By what the message's headers say.
    Headers,
    /// To one binding, chosen by a hash; a binding's key is its weight.
    ConsistentHash,
}

impl ExchangeKind {
    pub const ALL: [Self; 5] = [Self::Direct, Self::Fanout, Self::Topic, Self::Headers, Self::ConsistentHash];

    /// Its number on flash.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }
}

/// The options that an exchange was declared with.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExchangeOptions {
    pub kind: ExchangeKind,
    /// Holds messages back for as long as each asks.
    pub delayed: bool,
    pub durable: bool,
    /// Goes with its last binding.
    pub auto_delete: bool,
    /// Takes messages from exchanges only.
    pub internal: bool,
    /// The exchange that gets the messages which this one cannot route.
    pub alternate: Option<Box<str>>,
    pub hash_on: HashOn,
    /// Everything else that the declaration said, as its protocol encoded it: kept to be compared.
    pub arguments: Bytes,
}

impl ExchangeOptions {
    /// A durable exchange with default options.
    #[must_use]
    pub const fn new(kind: ExchangeKind) -> Self {
        Self {
            kind,
            delayed: false,
            durable: true,
            auto_delete: false,
            internal: false,
            alternate: None,
            hash_on: HashOn::Address,
            arguments: Bytes::new(),
        }
    }

    /// A durable exchange that gives each message to one of its bindings, by chance: a fanout exchange with a mark.
    #[must_use]
    pub fn random() -> Self {
        Self::from_current(crate::ExchangeOptions::new(crate::ExchangeKind::Random))
    }

    /// True for an exchange like [`ExchangeOptions::random`].
    #[must_use]
    pub fn is_random(&self) -> bool {
        matches!(&self.hash_on, HashOn::Property(name) if &**name == RANDOM_MARK)
    }

    /// RabbitMQ's name for the way in which it routes.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        self.clone().into_current().kind.name()
    }

    fn into_current(self) -> crate::ExchangeOptions {
        let is_random = self.is_random();
        let Self { kind, delayed, durable, auto_delete, internal, alternate, hash_on, arguments } = self;
        let (kind, hash_on) = match kind {
            ExchangeKind::Direct => (crate::ExchangeKind::Direct, hash_on),
            ExchangeKind::Fanout if is_random => (crate::ExchangeKind::Random, HashOn::Address),
            ExchangeKind::Fanout => (crate::ExchangeKind::Fanout, hash_on),
            ExchangeKind::Topic => (crate::ExchangeKind::Topic, hash_on),
            ExchangeKind::Headers => (crate::ExchangeKind::Headers, hash_on),
            ExchangeKind::ConsistentHash => (crate::ExchangeKind::ConsistentHash, hash_on),
        };
        crate::ExchangeOptions {
            kind,
            delayed,
            durable,
            auto_delete,
            internal,
            alternate,
            hash_on,
            arguments,
        }
    }

    fn from_current(options: crate::ExchangeOptions) -> Self {
        let crate::ExchangeOptions {
            kind,
            delayed,
            durable,
            auto_delete,
            internal,
            alternate,
            hash_on,
            arguments,
        } = options;
        let (kind, hash_on) = match kind {
            crate::ExchangeKind::Direct => (ExchangeKind::Direct, hash_on),
            crate::ExchangeKind::Fanout => (ExchangeKind::Fanout, hash_on),
            crate::ExchangeKind::Topic => (ExchangeKind::Topic, hash_on),
            crate::ExchangeKind::Headers => (ExchangeKind::Headers, hash_on),
            crate::ExchangeKind::ConsistentHash => (ExchangeKind::ConsistentHash, hash_on),
            crate::ExchangeKind::Random => (ExchangeKind::Fanout, HashOn::Property(RANDOM_MARK.into())),
        };
        Self { kind, delayed, durable, auto_delete, internal, alternate, hash_on, arguments }
    }
}

/// An exchange.
#[derive(Clone, Copy, Debug)]
pub struct ExchangeView<'a> {
    pub index: ExchangeIndex,
    pub name: &'a str,
    pub options: &'a ExchangeOptions,
    /// Its pairs of target and key.
    pub bindings: usize,
}

impl Broker {
    /// Takes a message from a publisher and routes it. The acknowledgement leaves with the gate.
    pub fn publish(&mut self, now: Now, message: Message, envelope: Envelope<'_>) -> Routed {
        let is_amqp = matches!(message.properties.first(), Some(&(PROPERTIES_AMQP091 | PROPERTIES_AMQP10)));
        let is_never_acknowledged = message.assurance == Assurance::AtMostOnce && !is_amqp;
        let held = Held::new(message, &self.memory);
        held.note_never_acknowledged(is_never_acknowledged);
        self.take_in(now, None, held, envelope, crate::publish::RetainedBound::Holds)
    }

    /// Routes an exactly-once publish of a session, unless its identifier says that it was routed before.
    pub fn publish_once(
        &mut self,
        now: Now,
        session: QueueIndex,
        identifier: u16,
        message: Message,
        waiter: Client,
    ) -> Routed {
        self.unless_repeated(now, (session, identifier), waiter, |broker, envelope| {
            broker.publish(now, message, envelope)
        })
    }

    /// Names the publisher of the messages that [`Broker::publish`] has just received.
    pub fn name_publisher(
        &mut self,
        now: Now,
        protocol: &'static str,
        user_name: Option<&str>,
        client_identifier: &str,
    ) {
        self.insight.traces.name_publisher(now, protocol, user_name, client_identifier);
    }

    /// Messages that publishers have handed over since the start.
    #[must_use]
    pub const fn published(&self) -> u64 {
        self.counters.published
    }

    /// How much longer a session waits for its client; `None` while it is connected, or for ever.
    pub fn session_expires_in(&mut self, now: Now, index: QueueIndex) -> Option<Duration> {
        self.session_time_left(now, index)
    }

    /// Creates an exchange under a name that is free.
    ///
    /// # Errors
    /// When there are too many, or there is no room for its name and arguments.
    pub fn create_exchange(
        &mut self,
        now: Now,
        name: &str,
        options: ExchangeOptions,
    ) -> Result<Gate, TopologyRefused> {
        self.declare_exchange(now, name, options.into_current())
    }

    /// The options that an exchange was declared with.
    #[must_use]
    pub fn exchange_options(&self, index: ExchangeIndex) -> Option<&ExchangeOptions> {
        // The answer is a reference, so the exchange keeps the converted options. Its options never change.
        let exchange = self.routing.exchanges.get(index)?;
        let convert = || Box::new(ExchangeOptions::from_current(exchange.options.clone()));
        Some(exchange.released_options.get_or_init(convert))
    }

    /// All exchanges, in no particular order.
    pub fn exchange_views(&self) -> impl Iterator<Item = ExchangeView<'_>> {
        self.all_exchanges().filter_map(|crate::ExchangeView { index, name, bindings, .. }| {
            Some(ExchangeView { index, name, options: self.exchange_options(index)?, bindings })
        })
    }

    /// True while the memos of all services together take less than `percent` of an eighth of the flash quota, and
    /// of `memory_max`.
    #[must_use]
    pub fn memos_are_below(&self, percent: u64) -> bool {
        self.memos.total().is_below(percent, &self.policy)
    }

    /// Whether every queue and spool that gets a topic can take a message of `bytes` without dropping or refusing one.
    #[doc(hidden)]
    pub fn takers_have_room(&mut self, topic: &str, bytes: u64) -> bool {
        crate::LateDelivery::receivers(self, topic, bytes).iter().all(|(_, has_room)| *has_room)
    }

    #[doc(hidden)]
    pub fn look_on(&mut self, filter: &str) -> u32 {
        self.open_tap(filter)
    }

    #[doc(hidden)]
    pub fn look_away(&mut self, tap: u32) {
        self.close_tap(tap);
    }
}
