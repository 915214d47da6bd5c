//! A loss receipt as it was in 0.7.0, and the trace that holds it.

use super::Queue;
use crate::{Denial, NearMiss, Publisher, RetainedValue, Step, TracedPayload, TracedSeries, documents};

documents! {
    /// Where the messages of a topic go.
    pub struct Trace {
        /// The topic, or the filter.
        pub topic: String,
        /// When counting began.
        pub since_ms: u64,
        /// Time since then.
        pub watched_ms: u64,
        /// Counting ends when nobody asks for this long.
        pub watched_on_s: u64,
        /// The path of a message.
        pub steps: Vec<Step>,
        /// Clients that published to the topic.
        pub publishers: Vec<Publisher>,
        /// Queues, sessions and collections that get the topic.
        pub takers: Vec<Queue>,
        /// The topic's retained message.
        pub retained: Option<RetainedValue>,
        /// Topics that publishers used and that almost match.
        pub near_misses: Vec<NearMiss>,
        /// Denied operations on the topic.
        pub denials: Vec<Denial>,
        /// Refused logins of any client.
        pub refused_logins: Vec<Denial>,
        /// Loss receipts of the takers.
        pub losses: Vec<Loss>,
        /// What to change, a sentence each.
        pub advice: Vec<String>,
        /// The topic's readings in each collection.
        pub series: Vec<TracedSeries>,
        /// The topic's last payloads that could not be parsed.
        pub malformed: Vec<TracedPayload>,
    }

    /// A loss receipt: the messages that one queue dropped for one reason.
    pub struct Loss {
        /// Queue, session or file that lost them.
        pub queue: String,
        /// Why they were dropped.
        pub reason: String,
        /// Messages dropped, over all runs of the gateway.
        pub messages: u64,
        /// Their size.
        pub bytes: u64,
        /// Position on flash of the first; 0 if it never reached flash.
        pub first_sequence: u64,
        /// Position on flash of the last.
        pub last_sequence: u64,
        /// When the gateway received the first dropped message.
        pub first_received_at_ms: u64,
        /// When the gateway received the last dropped message.
        pub last_received_at_ms: u64,
        /// Messages whose loss no operator has acknowledged; expired messages need no acknowledgement.
        pub unacknowledged: u64,
    }
}
