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
    /// To one binding, chosen by chance.
    Random,
}

impl ExchangeKind {
    pub const ALL: [Self; 6] =
        [Self::Direct, Self::Fanout, Self::Topic, Self::Headers, Self::ConsistentHash, Self::Random];

    /// RabbitMQ's name for it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Fanout => "fanout",
            Self::Topic => "topic",
            Self::Headers => "headers",
            Self::ConsistentHash => "x-consistent-hash",
            Self::Random => "x-local-random",
        }
    }

    /// True when it gives each message to only one of its bindings.
    #[must_use]
    pub const fn chooses_one(self) -> bool {
        match self {
            Self::Direct | Self::Fanout | Self::Topic | Self::Headers => false,
            Self::ConsistentHash | Self::Random => true,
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
}
