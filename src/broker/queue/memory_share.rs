//! A collection's share of `memory_max`, which acts by lowering its `messages_max`.

use super::Queue;
use super::entry::{ENTRY_BYTES, Entry};
use crate::ledger::held::HELD_BYTES;

/// What the series store holds for a waiting reading, beside its payload.
const TAIL_BYTES: u64 = 256;
/// The series store gets a copy of a payload of up to this size. It shares a larger one with the broker.
pub const COPIED_PAYLOAD_BYTES_MAX: usize = 256;
/// The memory of a waiting reading without any bytes.
const READING_BYTES_MIN: u64 = HELD_BYTES + ENTRY_BYTES + TAIL_BYTES;

#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryShare {
    bytes: u64,
    /// The bound that the collection's part of the window gives.
    planned_messages_max: u32,
}

/// The bytes of a reading's payload that the series store holds a second time.
pub(super) fn copied_bytes(reading: &Entry) -> u64 {
    let payload_bytes = reading.held.message.body.len();
    if payload_bytes <= COPIED_PAYLOAD_BYTES_MAX { payload_bytes as u64 } else { 0 }
}

impl Queue {
    /// The memory that a collection's readings take in the series store.
    pub fn tails_bytes(&self) -> u64 {
        u64::from(self.messages) * TAIL_BYTES + self.collection().map_or(0, |it| it.copied_bytes)
    }

    /// The same together with what they take in the broker.
    pub fn readings_memory_bytes(&self) -> u64 {
        u64::from(self.messages) * (HELD_BYTES + ENTRY_BYTES) + self.bytes + self.tails_bytes()
    }

    pub fn set_memory_share(&mut self, bytes: u64) {
        let planned_messages_max = self.bounds.messages_max;
        if let Some(collection) = self.role.collection_mut() {
            collection.memory_share.get_or_insert(MemoryShare { bytes, planned_messages_max }).bytes = bytes;
        }
        self.fit_to_memory_share();
    }

    /// Sets a collection's `messages_max` so that it is over that bound exactly if its readings exceed its share.
    /// Readings differ in size, so this follows each one that comes or is dropped.
    #[inline]
    pub fn fit_to_memory_share(&mut self) {
        let Some(share) = self.memory_share() else { return };
        let (messages, used_bytes) = (u64::from(self.messages), self.readings_memory_bytes());
        let mean_bytes = used_bytes.div_ceil(messages.max(1)).max(READING_BYTES_MIN);
        let fitting = match share.bytes.checked_sub(used_bytes) {
            Some(free_bytes) => messages + free_bytes / mean_bytes,
            None => (share.bytes / mean_bytes).max(1),
        };
        self.bounds.messages_max = u32::try_from(fitting).unwrap_or(u32::MAX).min(share.planned_messages_max);
    }

    /// True for a collection that, with readings like its present ones, runs out of memory before it has filled its
    /// part of the window.
    pub fn is_bound_by_memory(&self) -> bool {
        self.memory_share().is_some_and(|share| {
            let bytes_at_share = self.bytes.saturating_mul(share.bytes) / self.readings_memory_bytes().max(1);
            self.bounds.messages_max < share.planned_messages_max
                && self.messages > 0
                && bytes_at_share < self.bounds.bytes_max
        })
    }

    fn memory_share(&self) -> Option<MemoryShare> {
        self.collection()?.memory_share
    }
}
