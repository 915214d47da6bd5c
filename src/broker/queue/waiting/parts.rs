//! A queue's parts of chunks: how they are settled or dropped unread, and what the row log says of them.

use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::time::{Mono, Wall};

use super::region::Region;
use super::{ChunkRanges, ChunkRef, Waiting};
use crate::context::QueueContext;
use crate::context::chunks::Unread;
use crate::context::receipt::LostRun;
use crate::ledger::held::Held;
use crate::ledger::rows::{ColdPart, RecordKey, Settled};
use crate::ledger::summary::Chunk;
use crate::queue::Queue;
use crate::terms::counters::LossReason;
use crate::terms::queue::NEVER;

impl Waiting {
    /// The parts of all levels.
    pub fn parts(&self) -> impl Iterator<Item = &ChunkRef> {
        self.regions().flat_map(Region::chunks)
    }

    pub fn parts_of(&self, level: u8) -> impl Iterator<Item = &ChunkRef> {
        self.region(level).into_iter().flat_map(Region::chunks)
    }

    /// The first part of level 0 for which `is_before` does not hold, by a binary search.
    pub fn search_parts(&self, is_before: impl Fn(&ChunkRef) -> bool) -> Option<&ChunkRef> {
        self.region(0)?.search(is_before)
    }

    pub fn part_count(&self) -> usize {
        self.cold.as_ref().map_or(0, |cold| cold.parts())
    }

    /// How many messages have no entry.
    pub fn unread_len(&self) -> u32 {
        self.cold.as_ref().map_or(0, |cold| cold.messages())
    }

    /// The queue's messages in the backlog, those in flight too, and their bytes.
    pub fn in_backlog(&self) -> (u32, u64) {
        self.cold.as_ref().map_or((0, 0), |cold| cold.total())
    }

    /// The bytes of those messages that have to stay in memory.
    pub fn stub_bytes(&self) -> u64 {
        self.cold.as_ref().map_or(0, |cold| cold.header_bytes)
    }

    /// The chunks that the queue has begun to consume.
    pub fn begun_chunks(&self) -> Vec<ChunkNumber> {
        self.cold.as_ref().map(|cold| cold.begun()).unwrap_or_default()
    }

    /// The chunks for whose rows the queue has entries.
    pub fn open_chunks(&self) -> impl Iterator<Item = ChunkNumber> {
        self.cold.iter().flat_map(|cold| cold.open.keys().copied())
    }

    /// Replaces parts by parts of the chunks that theirs were merged into.
    pub fn merge_parts(&mut self, merged_into: &BTreeMap<ChunkNumber, Rc<Chunk>>) {
        if let Some(cold) = self.cold.as_mut().sure("a taker has cold rows") {
            cold.merge_parts(merged_into);
        }
    }

    /// Has each part read for expired messages no later than `expiry_of` its chunk. Returns the first such time.
    pub fn limit_expiries(&mut self, expiry_of: impl Fn(&Chunk) -> Mono) -> Mono {
        let mut first = NEVER;
        for region in self.cold.iter_mut().flat_map(|cold| cold.regions.values_mut()) {
            region.unloaded_front = None;
            for part in &mut region.chunks {
                part.expires_at = part.expires_at.min(expiry_of(&part.chunk));
                first = first.min(part.expires_at);
            }
        }
        first
    }

    /// The settlement that tells which rows of a chunk the queue still has.
    pub fn settlement_of(&self, number: ChunkNumber) -> Settled {
        let mut left =
            ColdPart { number, from: RowKey(u64::MAX), messages: 0, bytes: 0, survivors: Vec::new() };
        let Some(cold) = &self.cold else { return Settled::Cold(left) };
        if let Some(part) = cold.part(number) {
            left.from = part.from;
            left.messages = u64::from(part.messages);
            left.bytes = part.bytes;
            left.survivors.extend(&part.survivors);
        }
        if let Some(open) = cold.open.get(&number) {
            left.messages += open.keys.len() as u64;
            left.bytes += open.bytes;
            left.survivors.extend(&open.keys);
            // A start sorts the parts by this key, so it must be that of a row.
            left.from = left
                .survivors
                .iter()
                .copied()
                .filter(|key| *key >= open.unsettled_from)
                .fold(left.from, RowKey::min);
        }

        left.survivors.retain(|key| *key < left.from);
        left.survivors.sort_unstable();
        Settled::Cold(left)
    }

    /// Encodes the queue's totals in the backlog: messages, bytes, and the times of the first and the last message
    /// (integers), then its [`ChunkRanges`]. `None` when it has nothing there.
    pub fn cold_record(&self) -> Option<Vec<u8>> {
        let first = self.chunks().map(|chunk| chunk.first_received_at.0).min()?;
        let last = self.chunks().map(|chunk| chunk.last_received_at.0).max()?;
        let (messages, bytes) = self.in_backlog();
        let mut out = Vec::new();
        for value in [messages.into(), bytes, first, last] {
            put_integer(&mut out, value);
        }
        ChunkRanges::put(&mut out, self.chunks().map(|chunk| chunk.number.0).collect());
        Some(out)
    }

    /// The chunks of the parts, and the open ones. A chunk may be both.
    fn chunks(&self) -> impl Iterator<Item = &Rc<Chunk>> {
        let open = self.cold.iter().flat_map(|cold| cold.open.values());
        self.parts().map(|part| &part.chunk).chain(open.map(|open| &open.chunk))
    }
}

impl Queue {
    /// Settles a message whose row is in a chunk.
    pub fn settle_cold(&mut self, context: &mut QueueContext<'_>, held: &Held) {
        let Some(chunk) = held.chunk().sure("a cold message has its chunk") else { return };
        if let Some(cold) = &mut self.waiting.cold {
            cold.leave_open(chunk.number, held);
        }
        self.part_changed(context, &chunk, held.key());
    }

    /// Takes all messages out of the queue that would be read together with `unread`, and returns their figures.
    pub fn discard_unread(&mut self, context: &mut QueueContext<'_>, unread: Unread) -> Option<LostRun> {
        let part = self.waiting.cold.as_mut()?.take_chunk(unread.level, unread.number)?;
        self.messages = self.messages.saturating_sub(part.messages);
        self.bytes = self.bytes.saturating_sub(part.bytes);
        self.part_changed(context, &part.chunk, part.chunk.last);
        self.waiting.advance(unread.level);
        Some(part.run())
    }

    /// [`Queue::discard_unread`] with a receipt.
    pub fn lose_unread(&mut self, context: &mut QueueContext<'_>, unread: Unread, reason: LossReason) {
        if let Some(run) = self.discard_unread(context, unread).sure("the caller found the part") {
            self.count_lost(context, reason, run);
        }
    }

    /// Gives up all chunks, for a queue that has ended.
    pub fn forget_cold(&self, context: &mut QueueContext<'_>) {
        if self.waiting.cold.is_none() {
            return;
        }
        context.ledger.touch_soon(context.now.mono, RecordKey::Cold(self.id));
        for chunk in self.waiting.chunks() {
            context.backlog.settle(chunk, self.id, context.ledger.open_batch());
            chunk.forget_former_takers();
        }
    }

    /// Records that rows of a chunk have left the queue, of which `last` has the highest key.
    fn part_changed(&mut self, context: &mut QueueContext<'_>, chunk: &Rc<Chunk>, last: RowKey) {
        context.ledger.touch_part(context.now.mono, self.index, chunk.number);
        let Some(cold) = self.waiting.cold.as_mut().sure("the queue has cold rows") else { return };
        if let Some(open) = cold.open.get_mut(&chunk.number) {
            open.unsettled_from = open.unsettled_from.max(RowKey(last.0.saturating_add(1)));
            return;
        }

        if cold.part(chunk.number).is_none() {
            cold.shares.remove(&chunk.number);
            context.backlog.settle(chunk, self.id, context.ledger.open_batch());
            chunk.forget_former_takers();
        }
        if cold.total().0 == 0 {
            context.ledger.touch_soon(context.now.mono, RecordKey::Cold(self.id));
        }
        if cold.is_over() {
            self.waiting.cold = None;
        }
    }
}

/// Reads a cold record: the messages that a queue should find in the backlog, as far as the window knows.
pub(crate) fn read_cold_record(content: &[u8]) -> Option<(LostRun, ChunkRanges)> {
    let mut reader = Reader::new(content);
    let messages = reader.integer()?;
    let bytes = reader.integer()?;
    let first = Wall(reader.integer()?);
    let last = Wall(reader.integer()?);
    let run =
        LostRun { messages, bytes, first: (RowKey(0), first), last: (RowKey(0), last), is_estimated: false };
    Some((run, ChunkRanges::read(&mut reader)?))
}
