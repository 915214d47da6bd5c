//! The age of a queue's oldest message, whether that is in memory or on flash only.

use gatewayd_base::time::Wall;

use super::Queue;
use super::cold::{ChunkRef, Region};
use super::entry::Entry;

impl Queue {
    /// When the gateway received the oldest message that waits. A session's deliveries in flight count too,
    /// since they wait again when its client leaves.
    pub fn oldest_received_at(&self) -> Option<Wall> {
        let in_flight = self.session().and_then(|_| self.in_flight.front()).map(|flight| &flight.entry);
        let ready = self.levels().filter_map(|level| self.ready_of(level).next());
        let regions = || self.cold.iter().flat_map(|cold| cold.regions.values());
        let between_chunks = regions().filter_map(|region| region.entries().next());
        let in_memory = in_flight.into_iter().chain(ready).chain(between_chunks);
        let on_flash = regions().filter_map(Region::front).map(ChunkRef::first_received_at);
        in_memory.map(|entry| entry.held.message.received_at).chain(on_flash).min()
    }

    /// The ready entries of exactly this level.
    pub fn ready_of(&self, level: u8) -> impl Iterator<Item = &Entry> {
        let list = match self.named() {
            Some(named) if level > 0 => named.overtaking(level),
            _ => Some(&self.ready),
        };
        list.into_iter().flatten()
    }
}

impl ChunkRef {
    /// When the gateway received the part's first message. Memory holds only the times of a chunk's first and
    /// last message, so for a part that is begun this assumes a steady rate between them.
    fn first_received_at(&self) -> Wall {
        let chunk = &self.chunk;
        let span_ms = chunk.last_received_at.0.saturating_sub(chunk.first_received_at.0);
        let gone = u64::from(chunk.messages.saturating_sub(self.messages));
        let intervals = u64::from(chunk.messages.saturating_sub(1)).max(1);
        Wall(chunk.first_received_at.0 + span_ms.saturating_mul(gone.min(intervals)) / intervals)
    }
}
