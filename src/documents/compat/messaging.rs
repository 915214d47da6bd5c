//! The documents of messages as they were in 0.6.0.

use crate::documents;

documents! {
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
