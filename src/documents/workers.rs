//! Documents for workers that take messages over HTTP.

use super::documents;

documents! {
    /// A message that a worker holds until it settles it or the lease ends.
    pub struct TakenMessage {
        /// Names this delivery in ack, release, reject and extend.
        pub receipt: String,
        /// The queue that it came from.
        pub queue: String,
        /// Topic, or routing key with `/` between its words.
        pub topic: String,
        /// The payload.
        pub payload: String,
        /// `utf-8`, or `base64` when the payload is not UTF-8.
        pub encoding: String,
        /// When the gateway received it.
        pub received_at_ms: u64,
        /// It may have been delivered before.
        pub redelivered: bool,
        /// Times that it was given back; it survives a restart in a queue with a delivery limit.
        pub retry_count: u16,
        /// What is left of its time to live.
        pub expires_in_ms: Option<u64>,
        /// Unless it is settled within this time, it goes back to the queue.
        pub lease_ms: u64,
        /// Where and why it was dead-lettered, as in AMQP's x-death.
        pub deaths: Vec<Death>,
    }

    /// An entry of a message's dead-letter history.
    pub struct Death {
        /// The queue that it left.
        pub queue: String,
        /// `rejected`, `expired`, `maxlen` or `delivery_limit`.
        pub reason: String,
        /// Times that this happened.
        pub count: u64,
    }

    /// The answer to ack, release, reject and extend.
    pub struct Settled {
        /// Deliveries that the request applied to.
        pub deliveries: usize,
    }

    /// The answer to a queue declaration.
    pub struct Declared {
        /// The queue did not exist before.
        pub created: bool,
    }
}
