//! The document of an uplink as it was in 0.7.0.

use std::collections::BTreeMap;

use crate::documents;

documents! {
    /// An uplink or a bridge. Counts are since the start: entered = confirmed + parked + dropped + purged +
    /// waiting.
    pub struct UplinkStatus {
        /// The name of its table.
        pub name: String,
        /// amqp091, amqp10, mqtt5, mqtt311, http or smtp.
        pub protocol: String,
        /// The URL in use or next to be tried, without its password.
        pub url: String,
        /// running, connecting, down, blocked, throttled, paused, idle, disabled or removed.
        pub state: String,
        /// How long it has been in this state.
        pub state_age_ms: u64,
        /// The state is down, blocked, throttled or removed, or the far end refuses what is to be received.
        pub troubled: bool,
        /// What is wrong.
        pub reason: Option<String>,
        /// What to do.
        pub advice: Option<String>,
        /// Time until the next attempt to connect.
        pub next_try_in_ms: Option<u64>,
        /// Messages in the spool, those in flight included.
        pub waiting_messages: u64,
        /// Their bytes.
        pub waiting_bytes: u64,
        /// Messages that were sent and have no answer yet.
        pub in_flight: u64,
        /// Waiting messages that the far end did not take and that get another try.
        pub returned: u64,
        /// Age of the oldest message in the spool.
        pub oldest_age_ms: Option<u64>,
        /// How full the spool is by its nearer bound, from 0 to 1.
        pub fill: f64,
        /// Time until the spool is full if nothing leaves it.
        pub full_in_s: Option<u64>,
        /// Messages that entered the spool or were found in it at the start.
        pub entered: u64,
        /// Messages that the far end confirmed.
        pub confirmed: u64,
        /// Messages that the far end would not take and that moved to the queue NAME.unroutable.
        pub parked: u64,
        /// Messages that a bound or the loop guard dropped.
        pub dropped: u64,
        /// Of the dropped, those that had passed this gateway before.
        pub looped: u64,
        /// Messages that an operator purged.
        pub purged: u64,
        /// Messages that were sent again; the far end may have them twice.
        pub repeated: u64,
        /// Messages in the queue NAME.unroutable now.
        pub parked_waiting: u64,
        /// Mean time from sending to the confirm.
        pub round_trip_ms: Option<f64>,
        /// Bytes sent, without TLS and TCP.
        pub bytes_sent: u64,
        /// Bytes received, without TLS and TCP.
        pub bytes_received: u64,
        /// Reads and writes on its connections: each is about one packet.
        pub transfers: u64,
        /// Connections that were made.
        pub connections: u64,
        /// Parked messages by reason: unroutable or refused.
        pub parked_by: BTreeMap<String, u64>,
        /// Failed connections by step: name, tcp, tls, login, exchange or transfer.
        pub connect_failures: BTreeMap<String, u64>,
        /// Messages from the far end, by what became of them.
        pub commands: BTreeMap<String, u64>,
        /// The collection that is being replayed.
        pub replaying: Option<String>,
        /// The essentials as one line of text.
        pub line: String,
    }
}
