//! The documents of messages as they were in 0.6.0, and a queue as it was in 0.9.0.

use crate::documents;

documents! {
    /// An AMQP queue or stream, an MQTT session, or the intake of a collection.
    pub struct Queue {
        /// Queue name, or client identifier of the session.
        pub name: String,
        /// `queue` or `stream` (AMQP), `session` (MQTT) or `collection`.
        pub kind: String,
        /// Consumers that take messages from it.
        pub consumers: usize,
        /// It survives a restart.
        pub durable: bool,
        /// A client is connected to it.
        pub connected: bool,
        /// Topic filters of the session.
        pub subscriptions: usize,
        /// Messages that wait for delivery, or that a stream keeps.
        pub ready: usize,
        /// Messages delivered and not acknowledged yet.
        pub in_flight: usize,
        /// Size of its messages.
        pub bytes: u64,
        /// Its limit in messages.
        pub messages_max: u32,
        /// Its limit in bytes.
        pub bytes_max: u64,
        /// Offset of a stream's oldest message.
        pub first_offset: Option<u64>,
        /// Offset that a stream's next message will get.
        pub next_offset: Option<u64>,
        /// Share of its limit in messages or bytes, whichever is nearer.
        pub fill_percent: u64,
        /// Age of the oldest message.
        pub oldest_ms: Option<u64>,
        /// Estimated time until it reaches its limit.
        pub full_in_s: Option<u64>,
        /// What it does at its limit: `drop_oldest` or `reject`.
        pub overflow: String,
        /// Messages that it dropped since the start.
        pub dropped: u64,
        /// `dropping` if it lost messages within the last minute, `full` if it is at its limit, else `ok`.
        pub state: String,
        /// Messages a second that entered it, over the last ten seconds.
        pub in_per_s: f64,
        /// Messages a second that were consumed from it, over the last ten seconds.
        pub out_per_s: f64,
    }

    /// A message in a queue.
    pub struct QueuedMessage {
        /// Topic, or routing key with `/` between its words.
        pub address: String,
        /// The first 64 KiB of the payload.
        pub payload: String as private,
        /// `base64` when the payload is not UTF-8.
        pub encoding: Option<String>,
        /// Size of the whole payload.
        pub payload_bytes: usize,
        /// When the gateway received it.
        pub received_at_ms: u64,
        /// The clock was set at that time.
        pub received_trusted: bool,
        /// Quality of service: 0, 1 or 2.
        pub assurance: u8,
        /// It was published with the retain flag.
        pub retain: bool,
        /// It is delivered and not acknowledged yet.
        pub in_flight: bool,
        /// It may have been delivered before.
        pub redelivered: bool,
        /// Its position on flash; 0 while it is in memory only.
        pub sequence: u64,
    }

    /// The answer to a publish.
    pub struct Published {
        /// The message is on flash, or no durable queue wants it.
        pub kept: bool,
    }
}
