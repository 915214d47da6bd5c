//! Puts together what a start has found of a queue in the window and in the backlog.

use std::collections::VecDeque;

use gatewayd_base::ids::RowKey;

use super::{Behind, ChunkRef, Waiting};
use crate::queue::entry::Entry;

impl Waiting {
    /// Adds the queue's part of a chunk, and the entries that were taken out of that part for QoS 2 exchanges. No row
    /// of the chunk is settled from `unsettled_from` on.
    pub fn recover_part(&mut self, level: u8, part: ChunkRef, unsettled_from: RowKey, entries: Vec<Entry>) {
        let cold = self.cold.get_or_insert_default();
        cold.enter_open(&part.chunk, unsettled_from, entries.iter());
        if part.messages > 0 {
            cold.insert_chunk(level, part);
        }
        for entry in entries {
            self.ready.insert(self.ready.partition_point(|other| other.held.key() < entry.held.key()), entry);
        }
    }

    /// Marks the at-least-once parts that begin at or before `up_to` as possibly sent.
    pub fn mark_parts_sent(&mut self, up_to: RowKey) {
        if let Some(cold) = &mut self.cold {
            cold.may_be_sent(up_to);
        }
    }

    /// Puts the entries, which are all ready so far, in their places before, between and behind the chunks. Those
    /// behind leave an order free for each message that has no entry.
    pub fn arrange(&mut self) {
        let offset = u64::from(self.unread_len());
        for level in self.levels() {
            let Some(first) = self.parts_of(level).next().map(ChunkRef::next) else { continue };
            let last = self.parts_of(level).map(|part| part.chunk.last).max().unwrap_or(first);
            let list = self.list_mut(level);
            let (ready, rest): (VecDeque<_>, VecDeque<_>) =
                std::mem::take(list).into_iter().partition(|entry| entry.held.key() < first);
            let order = ready.back().map_or(0, |entry| entry.order);
            *list = ready;

            let Some(region) = self.region_mut(level) else { continue };
            region.order = order;
            for mut entry in rest {
                let key = entry.held.key();
                if key <= last {
                    // The entry keeps its order without `offset`: rows that are read back before it raise its order
                    // anyway. With both, the tail's orders would pass those of newcomers.
                    region.insert_kept((key, Behind::No), entry);
                } else {
                    entry.order += offset;
                    region.tail.push_back(entry);
                }
            }
        }
    }
}
