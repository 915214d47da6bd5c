//! The messages of one priority level of which some have no entry, and are known only by their chunks:
//!
//! ```text
//! ready entries | region: parts of chunks and kept entries, merged by key | tail entries
//! ```
//!
//! Entries leave the region at its front, and newcomers join the tail. A region always begins with a part of a
//! chunk, so the next message of a level that has a region and no ready entry has to be read.

use std::collections::VecDeque;
use std::rc::Rc;

use gatewayd_base::ids::RowKey;
use gatewayd_base::time::{Mono, Wall};

use crate::context::chunks::Unread;
use crate::context::receipt::LostRun;
use crate::ledger::held::Taker;
use crate::ledger::summary::{Chunk, PART_MEMORY_BYTES};
use crate::queue::capacity::trim;
use crate::queue::entry::Entry;

/// A queue's *part* of a chunk: its messages in that chunk that are not in memory.
#[derive(Clone, Debug)]
pub(crate) struct ChunkRef {
    pub chunk: Rc<Chunk>,
    /// Rows below this key are in memory or settled, except the survivors.
    pub from: RowKey,
    /// Keys below `from` that are still to be read, ascending.
    pub survivors: Vec<RowKey>,
    pub messages: u32,
    pub bytes: u64,
    /// The messages may have been sent before.
    pub redelivered: bool,
    /// The low bits of the taker's flags.
    pub flags: u8,
    /// When the first of the messages may expire.
    pub expires_at: Mono,
}

const _: () = assert!(size_of::<(Taker, ChunkRef)>() as u64 <= PART_MEMORY_BYTES);

impl ChunkRef {
    /// The first key that may still come.
    pub fn next(&self) -> RowKey {
        self.survivors.first().map_or(self.from, |first| self.from.min(*first))
    }

    /// True when the row is one of those that are still to come.
    pub fn wants(&self, key: RowKey) -> bool {
        key >= self.from || self.survivors.binary_search(&key).is_ok()
    }

    /// True when the queue has had some of the chunk.
    pub fn is_begun(&self) -> bool {
        self.from > self.chunk.first || !self.survivors.is_empty()
    }

    /// The figures for the receipt when the whole part is lost.
    pub fn run(&self) -> LostRun {
        LostRun {
            messages: u64::from(self.messages),
            bytes: self.bytes,
            first: (self.next(), self.chunk.first_received_at),
            last: (self.chunk.last, self.chunk.last_received_at),
            is_estimated: !self.chunk.trusted,
        }
    }

    /// When the gateway received the part's first message. Memory holds only the times of a chunk's first and
    /// last message, so for a part that is begun this assumes a steady rate between them.
    pub fn first_received_at(&self) -> Wall {
        let chunk = &self.chunk;
        let span_ms = chunk.last_received_at.0.saturating_sub(chunk.first_received_at.0);
        let gone = u64::from(chunk.messages.saturating_sub(self.messages));
        let intervals = u64::from(chunk.messages.saturating_sub(1)).max(1);
        Wall(chunk.first_received_at.0 + span_ms.saturating_mul(gone.min(intervals)) / intervals)
    }

    /// Names the part's next row, for a read.
    pub fn unread(&self, level: u8) -> Unread {
        Unread { level, number: self.chunk.number, key: self.next(), has_entry: false }
    }
}

/// Where an entry stands in a region: at its key, or right behind a key when it has no row.
pub(crate) type RegionPosition = (RowKey, Behind);

/// Whether an entry stands at its key or behind it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Behind {
    No,
    Yes,
}

/// Finds the positions of a run of entries, from the last to the first. An entry with a row stands at its
/// key; one without stands just before the next entry that has a row, or else right behind the last.
#[derive(Debug)]
pub(super) struct PositionCursor(RowKey);

impl PositionCursor {
    pub fn behind<'e>(run: impl IntoIterator<Item = &'e Entry>) -> Self {
        let highest = run.into_iter().map(|entry| entry.held.key()).max().unwrap_or_default();
        Self(RowKey(highest.0.saturating_add(1)))
    }

    /// The position of the next entry towards the front.
    pub fn of(&mut self, entry: &Entry) -> RegionPosition {
        let key = entry.held.key();
        if key == RowKey(0) {
            return (RowKey(self.0.0.saturating_sub(1)), Behind::Yes);
        }
        self.0 = self.0.min(key);
        (self.0, Behind::No)
    }
}

/// The cold messages of one priority of a queue, with the entries in memory that stand between and behind
/// them.
#[derive(Debug, Default)]
pub(super) struct Region {
    /// The queue's parts of chunks, sorted by their next key.
    pub chunks: VecDeque<ChunkRef>,
    /// Entries that stay in memory, or were read back, by where they stand.
    pub kept: VecDeque<(RegionPosition, Entry)>,
    pub tail: VecDeque<Entry>,
    /// The order of the last entry that left at the front. Entries that are read back are numbered on from
    /// it, and stay below the orders of the entries that were behind them when they moved.
    pub order: u64,
    /// The key and expiry of the entry that was first when rows last left memory again. While that message is
    /// the front, no read is needed to tell when it expires.
    pub unloaded_front: Option<(RowKey, Mono)>,
}

impl Region {
    pub fn with_tail(tail: VecDeque<Entry>) -> Self {
        Self { tail, ..Self::default() }
    }

    pub fn front(&self) -> Option<&ChunkRef> {
        self.chunks.front()
    }

    /// When the region's first message may expire, unless the region has no chunk.
    pub fn front_expiry(&self) -> Option<Mono> {
        let part = self.front()?;
        let known = self.unloaded_front.filter(|(key, _)| *key == part.next());
        Some(known.map_or(part.expires_at, |(_, at)| at))
    }

    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.chunks.iter()
    }

    /// The first chunk for which `is_before` does not hold, by a binary search.
    pub fn search(&self, is_before: impl Fn(&ChunkRef) -> bool) -> Option<&ChunkRef> {
        self.chunks.get(self.chunks.partition_point(is_before))
    }

    /// How many chunks have rows to come among those of the first, itself included.
    pub fn interleaved_chunks(&self) -> usize {
        let last = self.front().map_or(RowKey(0), |front| front.chunk.last);
        self.chunks.partition_point(|part| part.next() <= last)
    }

    /// Moves the entries before the first chunk to `ready`. True when the region is empty afterwards.
    pub fn advance(&mut self, ready: &mut VecDeque<Entry>) -> bool {
        let order = &mut self.order;
        let mut pass = |mut entry: Entry| {
            *order = entry.order.max(*order + 1);
            entry.order = *order;
            ready.push_back(entry);
        };
        while let Some((position, _)) = self.kept.front()
            && self.chunks.front().is_none_or(|chunk| position.0 < chunk.next())
            && let Some((_, entry)) = self.kept.pop_front()
        {
            pass(entry);
        }
        if !self.chunks.is_empty() {
            return false;
        }
        self.tail.drain(..).for_each(pass);
        true
    }

    pub fn trim_lists(&mut self) {
        trim(&mut self.chunks);
        trim(&mut self.kept);
        trim(&mut self.tail);
    }

    /// Adds an entry in its place between the chunks.
    pub fn insert_kept(&mut self, position: RegionPosition, entry: Entry) {
        if self.kept.back().is_none_or(|(last, _)| *last <= position) {
            return self.kept.push_back((position, entry));
        }
        let at = self.kept.partition_point(|(other, _)| *other <= position);
        self.kept.insert(at, (position, entry));
    }

    /// Adds an entry that was ready, and so stands before others of its position.
    pub fn put_back_kept(&mut self, position: RegionPosition, entry: Entry) {
        let at = self.kept.partition_point(|(other, _)| *other < position);
        self.kept.insert(at, (position, entry));
    }

    /// True when `key` lies within the chunks and kept entries.
    pub fn holds(&self, key: RowKey) -> bool {
        let chunks = self.chunks.iter().map(|part| part.chunk.last);
        let last = chunks.chain(self.kept.back().map(|(position, _)| position.0)).max();
        self.begins_before(key) && last.is_some_and(|last| key <= last)
    }

    /// True when a chunk or kept entry begins at or before `key`.
    pub fn begins_before(&self, key: RowKey) -> bool {
        let first = self.chunks.front().map(ChunkRef::next);
        first.into_iter().chain(self.kept.front().map(|(position, _)| position.0)).any(|first| first <= key)
    }

    /// The region's messages in memory, in order.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.kept.iter().map(|(_, entry)| entry).chain(&self.tail)
    }
}
