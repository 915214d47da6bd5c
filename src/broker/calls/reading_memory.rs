//! Shares `memory_max` between the readings that wait in collections and all other messages.
//!
//! The pressure that drops from the heaviest queue cannot take readings: a flush under way may be storing them, and
//! the rules may not have seen them. So memory lowers each collection's own bound instead, which knows when to hold
//! publishers back and when to drop.

use gatewayd_base::time::Now;

use crate::Broker;
use crate::queue::Queue;

/// Brings the collections' shares up to date, and applies them. Without new readings that matters only while memory
/// is short, when other messages may need back what the readings have borrowed.
pub fn bound_reading_memory(broker: &mut Broker, now: Now, has_new_readings: bool) {
    if !has_new_readings && !broker.usage().is_memory_short() {
        return;
    }
    if broker.share_reading_memory() {
        for index in broker.queues.collections.values().copied().collect::<Vec<_>>() {
            broker.with_queue(now, index, Queue::bound_collection);
        }
        // The copies of the dropped readings are charged no longer.
        broker.share_reading_memory();
    }
}

impl Broker {
    /// Charges the series store's copies to the account of memory, and gives each collection its share.
    /// True when one has more than that.
    pub(super) fn share_reading_memory(&mut self) -> bool {
        let (mut total_bytes, mut tails_bytes, mut busy) = (0, 0, 0);
        for queue in self.queues.collections.values().filter_map(|index| self.queues.get(*index)) {
            total_bytes += queue.readings_memory_bytes();
            tails_bytes += queue.tails_bytes();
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
            let own_bytes = queue.readings_memory_bytes();
            let equal_bytes = pool_bytes / (busy + u64::from(queue.messages == 0));
            let room_bytes = pool_bytes.saturating_sub(total_bytes - own_bytes).max(equal_bytes);
            queue.set_memory_share(room_bytes);
            is_any_over |= own_bytes > room_bytes;
        }
        self.queues.collections = collections;
        is_any_over
    }
}
