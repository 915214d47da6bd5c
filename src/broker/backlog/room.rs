//! Room for new chunks, in the backlog's quota and in memory, and which queues lose their oldest for it.

use std::collections::BinaryHeap;

use gatewayd_store::chunk::CHUNK_BYTES;

use super::BacklogContext;
use super::plan::rows_bytes;
use crate::context::QueueContext;
use crate::context::chunks::MovingChunk;
use crate::ledger::summary::{CHUNK_MEMORY_BYTES, PART_MEMORY_BYTES};
use crate::queue::Queue;
use crate::terms::counters::LossReason;
use crate::terms::queue::{Overflow, QueueIndex};

/// Bytes of the quota that are set aside for a full chunk: its rows, its header and its summary.
const PLANNED_CHUNK_BYTES: u64 = CHUNK_BYTES as u64 + 512;
/// The bytes of a chunk's header and two summaries without their takers, and those that a taker adds, roughly.
const SUMMARIES_BYTES: u64 = 192;
pub(super) const TAKER_BYTES: u64 = 8;
/// The store charges a value at most this many times its length.
const CHARGE_FACTOR_MAX: u64 = 4;

impl BacklogContext<'_> {
    /// Makes room for the planned chunks. Those that still do not fit are left out, and their rows stay in the
    /// window.
    pub fn make_room(&mut self, mut moving: Vec<MovingChunk>) -> Vec<MovingChunk> {
        let quota = self.context.backlog.quota;
        let mut charge: u64 = moving.iter().map(planned_charge).sum();
        let mut memory: u64 = moving.iter().map(|moving| moving.chunk.memory_bytes()).sum();
        // The last quarter is for the messages that are on their way to and from the backlog.
        let memory_max = self.context.policy.memory_max / 4 * 3;
        self.drop_oldest_chunks(quota.saturating_sub(charge));
        let used = self.drop_oldest_parts(memory_max.saturating_sub(memory));
        while (self.context.backlog.bytes + charge > quota || used + memory > memory_max)
            && let Some(left_out) = moving.pop()
        {
            charge -= planned_charge(&left_out);
            memory -= left_out.chunk.memory_bytes();
            self.context.backlog.refused |= moving.is_empty();
        }
        moving
    }

    /// Adds those merges to a plan that cannot make the backlog pass its quota: no message is dropped for a
    /// merge. The file has room beyond the quota for the sources, until they are removed.
    pub fn add_fitting_merges(&self, moving: &mut Vec<MovingChunk>, merges: Vec<MovingChunk>) {
        let backlog = &self.context.backlog;
        if backlog.refused {
            return;
        }
        let planned: u64 = moving.iter().map(planned_charge).sum();
        let mut room = backlog.quota.saturating_sub(backlog.bytes + planned);
        let mut spare = backlog.quota / 8;
        for merge in merges {
            let charge = planned_charge(&merge);
            let freed: u64 = merge.chunk.sources.iter().map(|source| source.charge).sum();
            let growth = charge.saturating_sub(freed);
            if growth <= room && charge <= spare {
                room -= growth;
                spare -= charge;
                moving.push(merge);
            }
        }
    }

    /// The queue with most in the backlog loses its oldest, until chunks take `bytes_max` at most.
    pub fn drop_oldest_chunks(&mut self, bytes_max: u64) {
        while self.context.backlog.bytes > bytes_max
            && let Some(index) = self.coldest_queue()
        {
            let lost_chunk = self.lose_first_chunk(index, LossReason::FlashQuota);
            if !lost_chunk {
                break;
            }
        }
    }

    /// Of the queues that drop their oldest, the one with most bytes in the backlog.
    pub fn coldest_queue(&self) -> Option<QueueIndex> {
        let charged = self.queues.iter().filter(|queue| may_lose(queue)).filter_map(|queue| {
            let bytes = queue.cold.as_ref()?.bytes();
            (bytes > 0).then_some((bytes, queue.index))
        });
        charged.max().map(|(_, index)| index)
    }

    /// The queue with parts of most chunks loses its oldest, until chunks take `bytes_max` of memory at most.
    /// Answers how much they take then.
    fn drop_oldest_parts(&mut self, bytes_max: u64) -> u64 {
        let mut used: u64 = self.context.backlog.chunks.values().map(|chunk| chunk.memory.bytes()).sum();
        if used <= bytes_max {
            return used;
        }
        let losers = self.queues.iter().filter(|queue| may_lose(queue));
        let mut longest: BinaryHeap<(usize, QueueIndex)> =
            losers.filter_map(|queue| Some((queue.cold.as_ref()?.parts(), queue.index))).collect();
        while used > bytes_max
            && let Some((parts, index)) = longest.pop().filter(|(parts, _)| *parts > 0)
        {
            let chunks = self.context.backlog.chunks.len();
            let lost_chunk = self.lose_first_chunk(index, LossReason::MemoryBound);
            if lost_chunk {
                let ended = (chunks - self.context.backlog.chunks.len()) as u64;
                used = used.saturating_sub(PART_MEMORY_BYTES + ended * CHUNK_MEMORY_BYTES);
                longest.push((parts - 1, index));
            }
        }
        used
    }

    /// Drops a queue's oldest chunk and the messages before it. False when the queue has no chunk.
    fn lose_first_chunk(&mut self, index: QueueIndex, reason: LossReason) -> bool {
        let lose = |queue: &mut Queue, context: &mut QueueContext<'_>| {
            // Without priorities, what is ready in memory is older than the first chunk.
            while *queue.levels().end() == 0
                && let Some(entry) = queue.pop_oldest()
            {
                queue.lose(context, &entry, reason);
            }
            queue.lose_front(context, reason)
        };
        let lost_chunk = self.queues.act(index, &mut self.context, lose) == Some(true);
        if lost_chunk {
            self.queues.act(index, &mut self.context, Queue::dispatch);
        }
        lost_chunk
    }
}

fn may_lose(queue: &Queue) -> bool {
    queue.bounds.overflow == Overflow::DropOldest
}

/// The bytes of the quota that are set aside for a planned chunk.
fn planned_charge(moving: &MovingChunk) -> u64 {
    let bytes = rows_bytes(&moving.chunk) + SUMMARIES_BYTES + moving.queues.len() as u64 * TAKER_BYTES;
    (bytes * CHARGE_FACTOR_MAX).min(PLANNED_CHUNK_BYTES)
}
