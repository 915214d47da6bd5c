//! The limits of a declared stream, and what the broker tells those who read streams.

use gatewayd_base::message::Message;

use super::queue::QueueIndex;

/// The retention that a stream was declared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StreamLimits {
    /// The stream keeps at least its newest messages of this many bytes, and at most a chunk more.
    pub bytes_max: Option<u64>,
    /// The stream keeps each message at least this long.
    pub age_max_ms: Option<u64>,
}

/// A read-only view of a declared stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamFacts {
    pub limits: StreamLimits,
    /// The offset of the oldest message; `next_offset` in an empty stream.
    pub first_offset: u64,
    /// The offset that the next message will get.
    pub next_offset: u64,
}

impl StreamFacts {
    /// The name of this kind of queue in `status` and metrics.
    pub const KIND_NAME: &'static str = "stream";
}

/// Messages of a declared stream with consecutive offsets. All of them are on flash.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StreamRun {
    /// The offset of the first message. It is above the one that was asked for if that message is gone.
    pub first: u64,
    pub messages: Vec<Message>,
    /// No message from this offset on may be read yet.
    pub end: u64,
}

/// A change that the readers of streams have waited for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StreamNews {
    /// The queue of a reader wants more messages.
    Drained(QueueIndex),
    /// The queue of a reader has ended.
    ReaderEnded(QueueIndex),
    /// A declared stream has new messages on flash.
    Grown(QueueIndex),
    /// The answer to [`Broker::fetch_stream`](crate::Broker::fetch_stream); `None` when the flash has failed.
    Fetched(Option<StreamRun>),
}
