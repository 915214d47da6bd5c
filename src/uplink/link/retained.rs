//! Tells the retained values that a subscription brings from live messages with the retain flag.
//!
//! A bridge asks for the flag as it was published, so the two look alike. But a broker sends its retained values with
//! the SUBACK, and so before it answers a PINGREQ that follows the SUBACK. If they fill the window, more may wait for
//! their acknowledgements, and another PINGREQ follows those. What comes later counts as live.

use std::collections::BTreeSet;

use super::COMMANDS_IN_FLIGHT;

/// Further topics do not prolong the burst.
const TOPICS_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(super) struct RetainedBurst {
    open_pings: usize,
    unacknowledged: usize,
    /// The acknowledgements that must leave before the next PINGREQ.
    acks_before_ping: usize,
    /// The checksums of the topics so far. Each has one retained value, so live traffic cannot keep the burst open.
    topics: BTreeSet<u32>,
    /// Those that have come since the last PINGRESP.
    new_topics: usize,
}

impl RetainedBurst {
    pub const fn is_open(&self) -> bool {
        self.open_pings > 0 || self.acks_before_ping > 0
    }

    pub const fn note_ping(&mut self) {
        self.open_pings += 1;
    }

    /// Notes a PUBLISH that takes a place in the window, with its topic if it is a retained value.
    pub fn note_publish(&mut self, retained_topic: Option<&str>) {
        self.unacknowledged += 1;
        if let Some(topic) = retained_topic.filter(|_| self.topics.len() < TOPICS_MAX) {
            self.new_topics += usize::from(self.topics.insert(crc32fast::hash(topic.as_bytes())));
        }
    }

    /// Returns whether a PINGREQ is due.
    pub const fn note_ack(&mut self) -> bool {
        let is_last = self.acks_before_ping == 1;
        self.unacknowledged = self.unacknowledged.saturating_sub(1);
        self.acks_before_ping = self.acks_before_ping.saturating_sub(1);
        is_last
    }

    /// Returns whether another PINGREQ is due.
    pub fn note_pingresp(&mut self) -> bool {
        let is_last = self.open_pings == 1;
        self.open_pings = self.open_pings.saturating_sub(1);
        if !is_last {
            return false;
        }
        if std::mem::take(&mut self.new_topics) < COMMANDS_IN_FLIGHT.into() {
            self.topics.clear();
            return false;
        }
        self.acks_before_ping = self.unacknowledged;
        self.unacknowledged == 0
    }
}
