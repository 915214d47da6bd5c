//! Counters by protocol: what the broker cannot count, as it knows none.

use std::collections::BTreeMap;

use crate::auth::Denials;
use crate::gateway::endpoint::End;

/// The protocols by which messages come, in the order of [`Tally::received`].
pub const PROTOCOLS: [&str; 3] = ["mqtt", "amqp", "http"];

/// See the file's head. All since the start.
#[derive(Debug, Default)]
pub struct Tally {
    /// Messages that publishers handed over, by protocol.
    pub received: [u64; 3],
    /// Copies handed to MQTT clients, repeats included.
    pub sent_mqtt: u64,
    /// Copies handed to AMQP consumers, repeats and those that were asked for included.
    pub sent_amqp: u64,
    /// Copies handed to HTTP workers, repeats included.
    pub sent_http: u64,
    /// Connections that ended, by protocol and reason.
    pub closed: BTreeMap<(&'static str, &'static str), u64>,
    /// Times that the flash began to fail.
    pub flash_failures: u64,
    pub denials: Denials,
}

impl Tally {
    pub(crate) const MQTT: usize = 0;
    pub(crate) const AMQP: usize = 1;
    pub(crate) const HTTP: usize = 2;

    /// Counts what a call into the broker published.
    pub(crate) fn count_received(&mut self, protocol: usize, before: u64, after: u64) {
        if let Some(count) = self.received.get_mut(protocol) {
            *count += after - before;
        }
    }

    /// Counts a connection's end.
    pub(crate) fn count_closed(&mut self, end: &End) {
        let protocol = match end {
            End::Mqtt(_) => "mqtt",
            End::Amqp(_) => "amqp",
        };
        *self.closed.entry((protocol, end.name())).or_default() += 1;
    }
}
