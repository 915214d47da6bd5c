//! What an exchange is declared with: the way in which it routes, and its options.

use bytes::Bytes;

/// How an exchange routes.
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
        match self {
            Self::Direct => 0,
            Self::Fanout => 1,
            Self::Topic => 2,
            Self::Headers => 3,
            Self::ConsistentHash => 4,
        }
    }
}

/// The part of a message that a consistent-hash exchange hashes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum HashOn {
    #[default]
    Address,
    Header(Box<str>),
    Property(Box<str>),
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

/// The property that a random exchange is said to hash on. No declaration can name it.
const CHANCE: &str = "x-local-random";

impl ExchangeOptions {
    /// A durable exchange that gives each message to one of its bindings, by chance. It is a fanout exchange
    /// with a mark, because released programs match on all variants of [`ExchangeKind`] and [`HashOn`].
    #[must_use]
    pub fn random() -> Self {
        Self { hash_on: HashOn::Property(CHANCE.into()), ..Self::new(ExchangeKind::Fanout) }
    }

    /// RabbitMQ's name for the way in which it routes.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match self.kind {
            ExchangeKind::Direct => "direct",
            ExchangeKind::Fanout if self.is_random() => "x-local-random",
            ExchangeKind::Fanout => "fanout",
            ExchangeKind::Topic => "topic",
            ExchangeKind::Headers => "headers",
            ExchangeKind::ConsistentHash => "x-consistent-hash",
        }
    }

    /// True for an exchange like [`ExchangeOptions::random`].
    #[must_use]
    pub fn is_random(&self) -> bool {
        matches!(&self.hash_on, HashOn::Property(name) if &**name == CHANCE)
    }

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
}
