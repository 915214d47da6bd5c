//! Taps: copies of messages as they are published, for observers. A tap is no queue, and no acknowledgement
//! waits for it. Messages that are not fetched in time are left out, and counted.
//!
//! As a rule no tap is open, and a message costs one check.

use std::collections::{BTreeMap, VecDeque};

use gatewayd_base::message::Message;
use gatewayd_base::sort::CompactSort;

use crate::routing::topic_index::{TopicIndex, mqtt_levels};

/// Messages, and bytes of them, that wait to be fetched.
const SEEN_MAX: usize = 1024;
const SEEN_BYTES_MAX: usize = 4 << 20;

/// A message that matched at least one tap.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The numbers of those taps, as `Broker::open_tap` answered them.
    pub by: Vec<u32>,
    pub message: Message,
}

/// The open taps, and the messages that wait to be fetched from them.
#[derive(Debug)]
pub(crate) struct Taps {
    index: TopicIndex<()>,
    filters: BTreeMap<u32, Box<str>>,
    next: u32,
    seen: VecDeque<Seen>,
    bytes: usize,
    /// For each tap the messages that were left out since the last [`Taps::take_missed`].
    missed: BTreeMap<u32, usize>,
}

impl Taps {
    pub fn new(seed: u64) -> Self {
        let index = TopicIndex::new(seed);
        let filters = BTreeMap::new();
        Self { index, filters, next: 1, seen: VecDeque::new(), bytes: 0, missed: BTreeMap::new() }
    }

    #[cold]
    fn take(&mut self, message: &Message) {
        let mut by = Vec::new();
        self.index.matches(&message.address, &mut |tap, ()| by.push(tap));
        by.compact_sort();
        by.dedup();
        let bytes = message.charge();
        if by.is_empty() || self.seen.len() >= SEEN_MAX || self.bytes + bytes > SEEN_BYTES_MAX {
            by.into_iter().for_each(|tap| *self.missed.entry(tap).or_default() += 1);
            return;
        }
        self.bytes += bytes;
        self.seen.push_back(Seen { by, message: message.clone() });
    }

    /// Opens a tap on the messages that match `filter`, a valid MQTT topic filter, and answers its number.
    pub fn open_tap(&mut self, filter: &str) -> u32 {
        let tap = self.next;
        self.next = tap.wrapping_add(1);
        self.index.insert(mqtt_levels(filter), tap, ());
        self.filters.insert(tap, filter.into());
        tap
    }

    /// Closes a tap.
    pub fn close_tap(&mut self, tap: u32) {
        if let Some(filter) = self.filters.remove(&tap) {
            self.index.remove(mqtt_levels(&filter), tap);
        }
        self.missed.remove(&tap);
        if self.filters.is_empty() {
            self.seen.clear();
            self.bytes = 0;
        }
    }

    /// The next message that matched a tap.
    pub fn poll_seen(&mut self) -> Option<Seen> {
        let seen = self.seen.pop_front()?;
        self.bytes = self.bytes.saturating_sub(seen.message.charge());
        Some(seen)
    }

    pub fn take_missed(&mut self, tap: u32) -> usize {
        self.missed.remove(&tap).unwrap_or(0)
    }

    /// Offers the taps a message that was published to the exchange that all protocols share.
    #[inline]
    pub(crate) fn show(&mut self, message: &Message) {
        if !self.filters.is_empty() {
            self.take(message);
        }
    }
}
