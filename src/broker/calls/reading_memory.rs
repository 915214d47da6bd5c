//! Shares `memory_max` between the readings that wait in collections and all other messages.
//!
//! The pressure that drops from the heaviest queue cannot take readings: a flush under way may be storing them, and
//! the rules may not have seen them. So memory lowers each collection's own bound instead, which knows when to hold
//! publishers back and when to drop.

use gatewayd_base::time::Now;

use crate::Broker;
use crate::ledger::held::HELD_BYTES;
use crate::queue::Queue;
use crate::queue::entry::ENTRY_BYTES;

/// What the series store holds for a waiting reading, beside a copy of its bytes.
const TAIL_BYTES: u64 = 256;
/// The memory of a waiting reading without any bytes.
const READING_BYTES_MIN: u64 = HELD_BYTES + ENTRY_BYTES + TAIL_BYTES;

/// Brings the collections' bounds up to date after readings have come, and applies them.
pub fn bound_reading_memory(broker: &mut Broker, now: Now) {
    if broker.share_reading_memory() {
        for index in broker.queues.collections.values().copied().collect::<Vec<_>>() {
            broker.with_queue(now, index, Queue::bound_collection);
        }
    }
}

impl Broker {
    /// Charges the series store's copies to the account of memory, and sets each collection's `messages_max` by its
    /// share. True when one has more than that.
    pub(super) fn share_reading_memory(&mut self) -> bool {
        let (mut total_bytes, mut tails_bytes, mut busy) = (0, 0, 0);
        for queue in self.queues.collections.values().filter_map(|index| self.queues.get(*index)) {
            total_bytes += memory_bytes(queue);
            tails_bytes += u64::from(queue.messages) * TAIL_BYTES + queue.bytes;
            busy += u64::from(queue.messages > 0);
        }
        let charged_bytes = std::mem::replace(&mut self.agenda.tails_bytes, tails_bytes);
        self.memory.set((self.memory.get() + tails_bytes).saturating_sub(charged_bytes));

        // Readings always have half. They may take a further quarter while other messages leave it free, and the last
        // quarter keeps the broker from having to drop those at their first burst.
        let memory_max = self.policy.memory_max;
        let others_bytes = self.memory.get().saturating_sub(total_bytes);
        let pool_bytes = (memory_max / 4 * 3).saturating_sub(others_bytes).max(memory_max / 2);

        // Each collection has an equal part of that, or what the others leave.
        let mut is_any_over = false;
        let collections = std::mem::take(&mut self.queues.collections);
        for index in collections.values() {
            let Some(queue) = self.queues.get_mut(*index) else { continue };
            let own_bytes = memory_bytes(queue);
            let equal_bytes = pool_bytes / (busy + u64::from(queue.messages == 0));
            let room_bytes = pool_bytes.saturating_sub(total_bytes - own_bytes).max(equal_bytes);
            set_room(queue, room_bytes);
            is_any_over |= own_bytes > room_bytes;
        }
        self.queues.collections = collections;
        is_any_over
    }
}

/// The memory that a collection's readings take, in the broker and in the series store.
fn memory_bytes(queue: &Queue) -> u64 {
    u64::from(queue.messages) * READING_BYTES_MIN + 2 * queue.bytes
}

fn set_room(queue: &mut Queue, room_bytes: u64) {
    let (messages, own_bytes) = (u64::from(queue.messages), memory_bytes(queue));
    let fitting = match room_bytes.checked_sub(own_bytes) {
        // Nobody knows how large the next readings are. If they are too large, the next round corrects the bound.
        Some(free_bytes) => messages + free_bytes / READING_BYTES_MIN,
        None => (room_bytes / own_bytes.div_ceil(messages)).max(1),
    };

    let Some(collection) = queue.role.collection_mut() else { return };
    let planned = *collection.planned_messages_max.get_or_insert(queue.bounds.messages_max);
    queue.bounds.messages_max = u32::try_from(fitting).unwrap_or(u32::MAX).min(planned);
    collection.is_bound_by_memory = queue.bounds.messages_max < planned
        && queue.bytes.saturating_mul(room_bytes) <= queue.bounds.bytes_max.saturating_mul(own_bytes);
}
