//! A queue's account of its rows in the backlog.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::Assurance;

use super::region::{ChunkRef, Region};
use crate::context::chunks::{ReadPurpose, Unread};
use crate::ledger::held::Held;
use crate::ledger::summary::Chunk;
use crate::queue::entry::Entry;

/// A chunk for some of whose rows the queue has entries.
#[derive(Debug)]
pub(super) struct OpenChunk {
    pub chunk: Rc<Chunk>,
    /// The keys of those rows, ascending.
    pub keys: VecDeque<RowKey>,
    pub bytes: u64,
    /// The queue has settled no row of the chunk from this key on, so those need not be listed one by one.
    pub unsettled_from: RowKey,
}

/// The state that a queue has only while some of its messages are cold.
#[derive(Debug, Default)]
pub(super) struct Cold {
    /// The regions, by priority level.
    pub regions: BTreeMap<u8, Region>,
    /// Chunks with unsettled messages of this queue in memory.
    pub open: BTreeMap<ChunkNumber, OpenChunk>,
    /// Messages that are not in memory, and their bytes.
    messages: u32,
    bytes: u64,
    /// The entries of all open chunks, and their bytes.
    open_messages: u32,
    open_bytes: u64,
    /// Of those bytes, the ones that stubs keep in memory.
    pub header_bytes: u64,
    /// The reads that the queue waits for, at most one for each level and purpose.
    pub wanted: VecDeque<(Unread, ReadPurpose)>,
    /// The queue is in line for a read, or its read is under way.
    pub is_in_line: bool,
    /// For the parts whose rows have all been seen: the shared subscriptions that brought them.
    pub shares: BTreeMap<ChunkNumber, BTreeSet<u32>>,
}

impl Cold {
    /// Messages that are not in memory.
    pub const fn messages(&self) -> u32 {
        self.messages
    }

    /// All messages whose rows are in the backlog, with or without an entry, and their bytes.
    pub const fn total(&self) -> (u32, u64) {
        (self.messages + self.open_messages, self.bytes + self.open_bytes)
    }

    /// The queue's part of a chunk.
    pub fn part(&self, number: ChunkNumber) -> Option<&ChunkRef> {
        self.chunks().find(|part| part.chunk.number == number)
    }

    /// Adds a chunk in its place.
    pub fn insert_chunk(&mut self, level: u8, chunk: ChunkRef) {
        self.messages += chunk.messages;
        self.bytes += chunk.bytes;
        let chunks = &mut self.regions.entry(level).or_default().chunks;
        let at = chunks.partition_point(|other| other.next() < chunk.next());
        if chunks.len() == chunks.capacity() {
            // Doubling would leave up to half of each list of a wide fan-out unused and uncounted.
            chunks.reserve_exact(1 + chunks.len() / 8);
        }
        chunks.insert(at, chunk);
    }

    /// Notes that these messages of a chunk are in memory now.
    pub fn enter_open<'e>(
        &mut self,
        chunk: &Rc<Chunk>,
        unsettled_from: RowKey,
        entries: impl Iterator<Item = &'e Entry>,
    ) {
        let mut entries = entries.peekable();
        if entries.peek().is_none() {
            return;
        }
        let open = OpenChunk { chunk: Rc::clone(chunk), keys: VecDeque::new(), bytes: 0, unsettled_from };
        let open = self.open.entry(chunk.number).or_insert(open);
        for entry in entries {
            open.keys.push_back(entry.held.key());
            open.bytes += entry.charge();
            self.open_messages += 1;
            self.header_bytes += entry.held.header_bytes();
            self.open_bytes += entry.charge();
        }
        open.keys.make_contiguous().sort_unstable();
    }

    /// Notes that a message of a chunk is settled, or on flash only again.
    pub fn leave_open(&mut self, number: ChunkNumber, held: &Held) {
        let Some(open) = self.open.get_mut(&number) else { return };
        let key = held.key();
        let position = if open.keys.front() == Some(&key) { Ok(0) } else { open.keys.binary_search(&key) };
        let Some(position) = position.ok().sure("an open chunk has the keys of its messages") else { return };
        open.keys.remove(position);
        self.open_messages -= 1;
        self.header_bytes -= held.header_bytes();
        self.open_bytes -= held.charge() as u64;
        open.bytes = open.bytes.saturating_sub(held.charge() as u64);
        if open.keys.is_empty() {
            self.open.remove(&number);
        } else if open.keys.len() < open.keys.capacity() / 8 {
            open.keys.shrink_to_fit();
        }
    }

    /// Replaces the parts of chunks by parts of the chunks that they were merged into. None of them is begun.
    pub fn merge_parts(&mut self, merged_into: &BTreeMap<ChunkNumber, Rc<Chunk>>) {
        self.shares.retain(|number, _| !merged_into.contains_key(number));
        for region in self.regions.values_mut() {
            let mut parts: Vec<ChunkRef> = Vec::new();
            let mut positions: BTreeMap<ChunkNumber, usize> = BTreeMap::new();
            for part in std::mem::take(&mut region.chunks) {
                let Some(merged) = merged_into.get(&part.chunk.number) else {
                    parts.push(part);
                    continue;
                };
                if let Some(whole) = positions.get(&merged.number).and_then(|at| parts.get_mut(*at)) {
                    whole.messages += part.messages;
                    whole.bytes += part.bytes;
                    whole.redelivered |= part.redelivered;
                    whole.expires_at = whole.expires_at.min(part.expires_at);
                    continue;
                }
                // The first source begins with the same key, so the parts stay sorted.
                positions.insert(merged.number, parts.len());
                parts.push(ChunkRef { chunk: Rc::clone(merged), ..part });
            }
            parts.shrink_to_fit();
            region.chunks = parts.into();
        }
    }

    /// How many chunks have messages of the queue that are not in memory.
    pub fn parts(&self) -> usize {
        self.regions.values().map(|region| region.chunks.len()).sum()
    }

    /// Takes the chunk of this number out, wherever it is.
    pub fn take_chunk(&mut self, level: u8, number: ChunkNumber) -> Option<ChunkRef> {
        let chunks = &mut self.regions.get_mut(&level)?.chunks;
        let at = chunks.iter().position(|chunk| chunk.chunk.number == number)?;
        let chunk = chunks.remove(at)?;
        self.messages -= chunk.messages;
        self.bytes -= chunk.bytes;
        Some(chunk)
    }

    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.regions.values().flat_map(Region::chunks)
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.regions
            .values_mut()
            .flat_map(|region| region.kept.iter_mut().map(|(_, entry)| entry).chain(&mut region.tail))
    }

    /// Marks the at-least-once parts that begin at or before `up_to` as possibly sent.
    pub fn may_be_sent(&mut self, up_to: RowKey) {
        for part in self.regions.values_mut().flat_map(|region| &mut region.chunks) {
            let at_least_once = part.flags & Assurance::CODE_MASK == Assurance::AtLeastOnce.code();
            part.redelivered |= at_least_once && part.next() <= up_to;
        }
    }

    /// True when no region and no open chunk is left.
    pub fn is_over(&self) -> bool {
        self.regions.is_empty() && self.open.is_empty()
    }

    /// The chunks that the queue has begun to consume. A snapshot must say how much is left of each.
    pub fn begun(&self) -> Vec<ChunkNumber> {
        let begun = self.chunks().filter(|chunk| chunk.is_begun()).map(|chunk| chunk.chunk.number);
        let open = self.open.iter().filter(|(_, open)| open.unsettled_from > open.chunk.first);
        let mut numbers: Vec<_> = begun.chain(open.map(|(number, _)| *number)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }
}
