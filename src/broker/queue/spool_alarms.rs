//! Which messages belong in a spool's alarm queue, and how they are ordered among those of its segments.

use std::collections::BTreeSet;

use gatewayd_base::hash_map::fingerprint;
use gatewayd_base::message::Message;
use gatewayd_base::time::Wall;

use super::Queue;
use super::waiting::Lookup;
use crate::terms::queue::QueueIndex;

/// The most topics that a spool remembers as those of alarms. A deletion on a forgotten one waits among the readings.
const TOPICS_MAX: usize = 16_384;

/// The part of a spool's state that concerns its alarm queue.
#[derive(Debug, Default)]
pub(crate) struct SpoolAlarms {
    /// While it exists, every alarm enters it, so that alarms keep their order across a change of the settings.
    pub queue: Option<QueueIndex>,
    pub is_alarm: Option<fn(&Message) -> bool>,
    /// The first alarm creates the queue. Without this, the queue is deleted once it is empty.
    pub is_wanted: bool,
    /// A full spool drops newer readings before an alarm, since those can be sent again from their collection.
    pub is_preferred: bool,
    /// The queue was created since the uplink last asked.
    pub is_new: bool,
    /// The fingerprints of the topics that have had an alarm.
    topics: BTreeSet<u64>,
}

impl SpoolAlarms {
    /// True for an alarm, and for an empty message on an alarm's topic. That is the deletion of its retained message,
    /// which has no retain flag if it has crossed AMQP.
    #[inline]
    pub fn selects(&mut self, message: &Message) -> bool {
        if !self.is_wanted && self.queue.is_none() {
            return false;
        }
        if message.body.is_empty() {
            return self.topics.contains(&fingerprint(&*message.address));
        }

        let is_alarm = self.is_alarm.is_some_and(|is_alarm| is_alarm(message));
        if is_alarm {
            self.add_topic(&message.address);
        } else if message.retain && !self.topics.is_empty() {
            // The next deletion is that of this value, and must stay behind it.
            self.topics.remove(&fingerprint(&*message.address));
        }
        is_alarm
    }

    pub fn add_topic(&mut self, topic: &str) {
        let topic = fingerprint(topic);
        if self.topics.len() >= TOPICS_MAX && !self.topics.contains(&topic) {
            self.topics.pop_first();
        }
        self.topics.insert(topic);
    }
}

/// When a message has entered its spool.
#[derive(Clone, Copy, Debug)]
pub struct SpoolOrder {
    /// `None` while the message is on flash only.
    serial: Option<u64>,
    pub received_at: Wall,
}

impl SpoolOrder {
    #[must_use]
    pub fn of(message: &Message) -> Self {
        let serial = message.annotations.as_ref().and_then(|notes| notes.serial.as_deref()?.parse().ok());
        Self { serial, received_at: message.received_at }
    }

    /// Within one millisecond, an unread message counts as the earlier one. So it is read, and then compared exactly.
    #[must_use]
    pub fn is_before(self, other: Self) -> bool {
        match (self.serial, other.serial) {
            (Some(own), Some(other)) => own < other,
            _ => (self.received_at, self.serial) <= (other.received_at, other.serial),
        }
    }
}

impl Queue {
    /// The order of the next ready message in a queue of a spool.
    pub fn next_in_spool(&self) -> Option<SpoolOrder> {
        match self.waiting.head() {
            Lookup::Found(position) => Some(SpoolOrder::of(&self.waiting.get(position).held.message)),
            Lookup::Unread(_) => {
                Some(SpoolOrder { serial: None, received_at: self.waiting.oldest_received_at()? })
            }
            Lookup::Empty => None,
        }
    }
}
