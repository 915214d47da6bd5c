//! Documents about topics with their last and retained messages, and about the traffic of the last hour.

use std::collections::BTreeMap;

use super::documents;

documents! {
    /// A topic with its last message. If it has had none since the start, that is its retained message.
    pub struct Topic {
        /// The topic.
        pub topic: String,
        /// Messages published to it since the start.
        pub messages: u64,
        /// The beginning of the payload, up to 192 bytes.
        pub payload: String,
        /// `base64` when the payload is not UTF-8.
        pub encoding: Option<String>,
        /// Size of the whole payload.
        pub payload_bytes: usize,
        /// When the gateway received the message.
        pub received_at_ms: u64,
        /// Quality of service: 0, 1 or 2.
        pub qos: u8,
        /// The topic has a retained message.
        pub retained: bool,
    }

    /// A retained message.
    pub struct RetainedMessage {
        /// Its topic.
        pub topic: String,
        /// The first 1 KiB of the payload, or the first 64 KiB if the request names this one topic.
        pub payload: String,
        /// `base64` when the payload is not UTF-8.
        pub encoding: Option<String>,
        /// Size of the whole payload.
        pub payload_bytes: usize,
        /// When the gateway received it.
        pub received_at_ms: u64,
        /// Quality of service: 0, 1 or 2.
        pub qos: u8,
        /// The user who published it. Callers without a role do not see it.
        pub user_name: Option<String>,
        /// The client that published it. Callers without a role do not see it.
        pub client_identifier: Option<String>,
        /// Time until it expires; null for never.
        pub expires_in_s: Option<u64>,
    }

    /// A level of the topic tree. It may be a topic itself, and may have topics below it.
    pub struct TopicNode {
        /// The level's own name, which may be empty.
        pub name: String,
        /// The levels from the root to this one. As `parent` it lists the next level.
        pub topic: String,
        /// Topics below it, at any depth.
        pub topics_below: u64,
        /// Messages published to it and below it since the start.
        pub messages: u64,
        /// When the gateway received the newest message of it or below it.
        pub last_at_ms: u64,
        /// Its last message, if it is a topic itself.
        pub last: Option<Topic>,
        /// Its retained message.
        pub retained: Option<RetainedMessage>,
    }

    /// The answer to the removal of a binding.
    pub struct Unbound {
        /// Bindings removed.
        pub unbound: u64,
    }

    /// The answer to the clearing of retained messages.
    pub struct Cleared {
        /// Retained messages deleted.
        pub cleared: u64,
        /// Matching messages that stay, because the access rules let the caller read their topics but not publish to them.
        pub denied: u64,
    }

    /// The traffic through the whole gateway.
    pub struct Overview {
        /// The last period of ten seconds or more, for present rates.
        pub recent: TrafficPeriod,
        /// Each minute of the last hour or since the start, the oldest first. The last is not over yet.
        pub minutes: Vec<TrafficPeriod>,
        /// Topics whose last message is remembered.
        pub topics: usize,
        /// Messages whose topic found no room among those.
        pub topics_left_out: u64,
    }

    /// The traffic of a period of time.
    pub struct TrafficPeriod {
        /// Its start.
        pub start_at_ms: u64,
        /// Its length.
        pub length_ms: u64,
        /// Messages that were published.
        pub received: u64,
        /// Published messages that no session, queue, collection or uplink wanted.
        pub unrouted: u64,
        /// Copies that were sent to MQTT, AMQP and HTTP clients, and over uplinks.
        pub sent: u64,
        /// Copies that queues dropped, each with a loss receipt.
        pub lost: u64,
        /// Bytes written to flash.
        pub flash_bytes: u64,
        /// Messages that each collection took. Those that took none are left out.
        pub collections: BTreeMap<String, u64>,
        /// Messages that the far end of each uplink confirmed. Uplinks without any are left out.
        pub uplinks: BTreeMap<String, u64>,
        /// MQTT and AMQP connections at the end of the period.
        pub connections: u64,
        /// Messages in sessions, queues and spools at the end of the period.
        pub waiting: u64,
        /// Of those, the messages in the spools of uplinks.
        pub spooled: u64,
    }

    /// The topics on which readings seem to arrive, and that no route stores.
    pub struct UnstoredTopics {
        /// How many there are.
        pub topics: u64,
        /// The first 50 filters that would store them.
        pub groups: Vec<UnstoredGroup>,
        /// Routes with these filters, as TOML for a new drop-in file; empty if there is nothing to add.
        pub config: String,
        /// How many further topics no filter takes, because their payloads are large and binary, as pictures are.
        pub binary_count: u64,
        /// The first ten of those.
        pub binary_topics: Vec<String>,
        /// The first ten topics that several sensors seem to share, each with the field that changes, such as `id`.
        /// Left out if empty.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub sensor_fields: BTreeMap<String, String>,
    }

    /// Topics that one filter would store.
    pub struct UnstoredGroup {
        /// The topic filter.
        pub filter: String,
        /// How many topics it would add.
        pub topics: u64,
        /// Their messages since the start.
        pub messages: u64,
        /// One of the topics.
        pub example: String,
    }
}
