//! The cold part of a queue: chunks of its messages that are on flash only, and the entries between and
//! behind them.
//!
//! This file holds the data and its invariants. `backlog/eviction.rs` moves rows out, and
//! `backlog/read_back.rs` reads them back. A queue has a *region* for each of its priorities (*levels*) of
//! which something is cold:
//!
//! ```text
//! ready (in memory, next to be handed over) | region: chunks and kept entries, merged by key | tail (in memory)
//! ```
//!
//! Entries in `ready` come before the region's chunks and kept entries, and those before the tail. So entries
//! leave the region at its front only, and newcomers join the tail.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::Assurance;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::time::{Mono, Wall};

use super::Queue;
use super::capacity::trim;
use super::entry::{Entry, make_room};
use crate::context::receipt::LostRun;
use crate::ledger::held::{Held, TAKER_SHARED, Taker};
use crate::ledger::rows::{ColdPart, Settled};
use crate::ledger::summary::{Chunk, PART_MEMORY_BYTES};
use crate::terms::queue::{NEVER, QueueKind};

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

    /// Reduces a part whose rows were all read to the keys `staying`, which ascend. `gone` is the last key
    /// that left.
    pub fn leave_only(&mut self, mut staying: Vec<RowKey>, bytes: u64, gone: Option<RowKey>) {
        self.messages = u32::try_from(staying.len()).unwrap_or(u32::MAX);
        self.bytes = bytes;
        self.from = self.from.max(gone.map_or(RowKey(0), |gone| RowKey(gone.0.saturating_add(1))));
        staying.truncate(staying.partition_point(|key| *key < self.from));
        self.survivors = staying;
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
        }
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
pub(crate) struct PositionCursor(RowKey);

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

/// A chunk of which the queue has messages in memory that are not settled.
#[derive(Debug)]
pub(crate) struct OpenChunk {
    pub chunk: Rc<Chunk>,
    /// The keys of those messages, ascending. Each settlement row lists them.
    pub keys: VecDeque<RowKey>,
    pub bytes: u64,
}

/// The cold messages of one priority of a queue, with the entries in memory that stand between and behind
/// them.
#[derive(Debug, Default)]
pub(crate) struct Region {
    /// The queue's parts of chunks, sorted by their next key.
    chunks: VecDeque<ChunkRef>,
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
    fn front_expiry(&self) -> Option<Mono> {
        let part = self.front()?;
        if let Some((_, entry)) = self.kept.front().filter(|(position, _)| position.0 < part.next()) {
            return Some(entry.expires_at);
        }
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

/// The state that a queue has only while some of its messages are cold.
#[derive(Debug, Default)]
pub(crate) struct Cold {
    /// The regions, by priority level.
    pub regions: BTreeMap<u8, Region>,
    /// Chunks with unsettled messages of this queue in memory.
    pub open: BTreeMap<ChunkNumber, OpenChunk>,
    /// Messages that are not in memory, and their bytes.
    messages: u32,
    bytes: u64,
    /// The queue is in line to have rows read back.
    pub queued: bool,
    /// Rows are needed though the queue has no consumer: a client polls, or messages must make room.
    pub needed: bool,
    /// The front of a level of this named queue may have expired, and is to be read.
    pub is_front_due: bool,
    /// A chunk of this session may hold expired messages, and is to be sifted.
    pub expiring: bool,
    /// Other members of a share want messages from this session's chunks, which are to be sifted.
    pub lending: bool,
    /// Chunks that begin before this key hold nothing that a connected member of a share takes.
    pub lends_from: RowKey,
}

impl Cold {
    /// Messages that are not in memory.
    pub const fn messages(&self) -> u32 {
        self.messages
    }

    /// Bytes of the messages that are not in memory.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Messages in all regions, those in memory too.
    pub fn waiting(&self) -> usize {
        let in_memory: usize =
            self.regions.values().map(|region| region.kept.len() + region.tail.len()).sum();
        self.messages as usize + in_memory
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
    pub fn enter_open<'e>(&mut self, chunk: &Rc<Chunk>, entries: impl Iterator<Item = &'e Entry>) {
        let mut entries = entries.peekable();
        if entries.peek().is_none() {
            return;
        }
        let open = OpenChunk { chunk: Rc::clone(chunk), keys: VecDeque::new(), bytes: 0 };
        let open = self.open.entry(chunk.number).or_insert(open);
        for entry in entries {
            open.keys.push_back(entry.held.key());
            open.bytes += entry.charge();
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
        open.bytes = open.bytes.saturating_sub(held.charge() as u64);
        if open.keys.is_empty() {
            self.open.remove(&number);
        } else if open.keys.len() < open.keys.capacity() / 8 {
            open.keys.shrink_to_fit();
        }
    }

    /// Replaces the parts of chunks by parts of the chunks that they were merged into. None of them is begun.
    pub fn merge_parts(&mut self, merged_into: &BTreeMap<ChunkNumber, Rc<Chunk>>) {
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
                if self.lends_from <= merged.last {
                    self.lends_from = self.lends_from.min(merged.first);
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

    /// Takes the first chunk of a region out.
    pub fn pop_chunk(&mut self, level: u8) -> Option<ChunkRef> {
        let chunk = self.regions.get_mut(&level)?.chunks.pop_front()?;
        self.messages -= chunk.messages;
        self.bytes -= chunk.bytes;
        Some(chunk)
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

    /// When the first of the messages that are not in memory may expire.
    pub fn first_expiry(&self) -> Option<Mono> {
        self.chunks().map(|part| part.expires_at).filter(|at| *at != NEVER).min()
    }

    /// Messages in memory that are not ready.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.regions.values().flat_map(Region::entries)
    }

    /// Messages in memory that are not ready and whose key may be below `mark`: those between the chunks, and
    /// the beginning of the tail.
    pub fn entries_below(&self, mark: RowKey) -> impl Iterator<Item = &Entry> {
        let below = move |entry: &&Entry| entry.held.key() < mark;
        self.regions.values().flat_map(move |region| {
            let kept = region.kept.iter().map(|(_, entry)| entry);
            kept.chain(region.tail.iter().take_while(below))
        })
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

    /// The first message of a region that is in memory.
    pub fn pop_entry(&mut self) -> Option<Entry> {
        for region in self.regions.values_mut().rev() {
            let popped = region.kept.pop_front().map(|(_, entry)| entry).or_else(|| region.tail.pop_front());
            if popped.is_some() {
                return popped;
            }
        }
        None
    }

    /// The newest message, if it is in memory.
    pub fn pop_newest(&mut self) -> Option<Entry> {
        self.regions.values_mut().find_map(|region| region.tail.pop_back())
    }

    /// The chunks that the queue has begun to consume. A snapshot must say how much is left of each.
    pub fn begun(&self) -> Vec<ChunkNumber> {
        let begun = self.chunks().filter(|chunk| chunk.is_begun()).map(|chunk| chunk.chunk.number);
        let mut numbers: Vec<_> = begun.chain(self.open.keys().copied()).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    /// True when the queue has no message of this chunk left, in memory or on flash.
    pub fn is_done_with(&self, number: ChunkNumber) -> bool {
        !self.open.contains_key(&number) && self.chunks().all(|chunk| chunk.chunk.number != number)
    }
}

impl Queue {
    /// True when rows of this queue may leave the window.
    pub fn has_movable_rows(&self) -> bool {
        self.durable
            && self.messages > 0
            && self.kind() != QueueKind::Collection
            && self.named().is_none_or(|named| !named.kind.is_delay())
    }

    /// The priority levels that the queue tells apart.
    pub fn levels(&self) -> RangeInclusive<u8> {
        0..=self.named().map_or(0, |named| named.settings().highest_level())
    }

    /// The level of a message of this priority.
    pub fn level_of(&self, priority: u8) -> u8 {
        self.named().map_or(0, |named| named.settings().level_of(priority))
    }

    /// The ready entries of a level.
    pub fn level(&self, level: u8) -> &VecDeque<Entry> {
        self.named().and_then(|named| named.overtaking(level)).unwrap_or(&self.ready)
    }

    pub fn level_mut(&mut self, level: u8) -> Option<&mut VecDeque<Entry>> {
        match self.role.named_mut() {
            Some(named) if level > 0 => named.overtaking_mut(level),
            _ => Some(&mut self.ready),
        }
    }

    /// The waiting entries of a session that are in memory, in order.
    pub fn waiting(&self) -> impl Iterator<Item = &Entry> {
        self.ready.iter().chain(self.cold.iter().flat_map(|cold| cold.entries()))
    }

    /// Removes and returns the entries of [`Queue::waiting`] that are `wanted`.
    pub fn take_waiting(&mut self, mut wanted: impl FnMut(&Entry) -> bool) -> Vec<Entry> {
        let mut taken = Vec::from(take_out(&mut self.ready, &mut wanted));
        for region in self.cold.iter_mut().flat_map(|cold| cold.regions.values_mut()) {
            let kept = take_out(&mut region.kept, |(_, entry)| wanted(entry));
            taken.extend(kept.into_iter().map(|(_, entry)| entry));
            taken.extend(take_out(&mut region.tail, &mut wanted));
        }
        for entry in &taken {
            self.discharge(entry);
        }
        taken
    }

    fn region(&self, level: u8) -> Option<&Region> {
        self.cold.as_ref()?.regions.get(&level)
    }

    /// True when the queue has a consumer.
    pub fn has_taker(&self) -> bool {
        match self.named() {
            Some(named) => !named.consumers.is_empty(),
            None => self.consumer().is_some(),
        }
    }

    /// Messages of a level whose rows may leave the window, in order: all but those that a consumer gets
    /// next.
    pub fn movable_entries(&self, level: u8) -> impl Iterator<Item = &Entry> {
        let region = self.region(level);
        let ready = region.is_none().then(|| self.level(level));
        let head = self.has_taker();
        let mut bytes = 0;
        let beyond = move |(at, entry): &(usize, &Entry)| {
            bytes += entry.charge();
            head && *at < HEAD_MESSAGES && bytes < HEAD_BYTES
        };
        let ready = ready.into_iter().flatten().enumerate().skip_while(beyond).map(|(_, entry)| entry);
        ready.chain(region.into_iter().flat_map(Region::entries))
    }

    /// Appends a new entry to a session or collection.
    pub fn push(&mut self, entry: Entry) {
        let region = self.cold.as_mut().and_then(|cold| cold.regions.get_mut(&0));
        let list = region.map_or(&mut self.ready, |region| &mut region.tail);
        make_room(list, self.index);
        list.push_back(entry);
    }

    /// Moves the entry that [`Named::push`](super::named::Named::push) just made ready to the tail of its
    /// region, if there is one.
    pub fn move_behind_cold(&mut self, priority: u8) {
        let level = self.level_of(priority);
        if self.region(level).is_some()
            && let Some(entry) = self.level_mut(level).and_then(VecDeque::pop_back)
            && let Some(region) = self.cold.as_mut().and_then(|cold| cold.regions.get_mut(&level))
        {
            make_room(&mut region.tail, self.index);
            region.tail.push_back(entry);
        }
    }

    /// The highest order among a named queue's unsettled deliveries. Entries with a lower order stay in
    /// memory, so that a requeued delivery finds its old place behind them.
    pub fn handed_out_order(&self) -> u64 {
        let unsettled = self.named().into_iter().flat_map(|_| &self.in_flight);
        unsettled.map(|unsettled| unsettled.entry.order).max().unwrap_or(0)
    }

    /// True when the queue has a next message and that message is not in memory.
    pub fn awaits_rows(&self) -> bool {
        let Some(cold) = &self.cold else { return false };
        let Some((coldest, _)) = cold.regions.last_key_value() else { return false };
        (*coldest..=*self.levels().end()).all(|level| self.level(level).is_empty())
    }

    /// The highest level whose ready entries are nearly used up, so that its rows should be read back now.
    pub fn level_running_low(&self) -> Option<u8> {
        let is_passed_over = self.named().is_some_and(|named| named.is_passed_over);
        let low = |list: &VecDeque<Entry>| {
            is_passed_over && list.len() < PASSED_MESSAGES_MAX
                || list.len() < LOW_MESSAGES && list.iter().map(Entry::charge).sum::<u64>() < LOW_BYTES
        };
        let cold = self.cold.as_ref()?;
        let regions = cold.regions.iter().rev();
        regions
            .filter(|(_, region)| region.front().is_some())
            .map(|(level, _)| *level)
            .find(|level| low(self.level(*level)))
    }

    /// When the first message that is next in its level and not ready may expire.
    pub fn cold_expiry(&self) -> Option<Mono> {
        self.front_expiries().map(|(_, at)| at).filter(|at| *at != NEVER).min()
    }

    /// A level of a named queue whose front may have expired, which only a read can tell.
    pub fn due_level(&self, now: Mono) -> Option<u8> {
        self.named()?;
        self.front_expiries().find(|(_, at)| *at <= now).map(|(level, _)| level)
    }

    /// The levels that have nothing ready, each with the time at which its front may expire.
    fn front_expiries(&self) -> impl Iterator<Item = (u8, Mono)> {
        let regions = self.cold.iter().flat_map(|cold| &cold.regions);
        let next = regions.filter(|(level, _)| self.level(**level).is_empty());
        next.filter_map(|(level, region)| Some((*level, region.front_expiry()?)))
    }

    /// A session's first chunk that may hold expired messages, and its next key. In a named queue only the
    /// front expires, and that is read back anyway.
    pub fn expired_part(&self, now: Mono) -> Option<(ChunkNumber, RowKey)> {
        if self.kind() != QueueKind::Session {
            return None;
        }
        let mut parts = self.cold.as_ref()?.chunks();
        parts.find(|part| part.expires_at <= now).map(|part| (part.chunk.number, part.next()))
    }

    /// While the session's client is away: the first chunk from which other members of a share may take
    /// messages, and its next key.
    pub fn lendable_part(&self) -> Option<(ChunkNumber, RowKey)> {
        let cold = self.cold.as_ref()?;
        if self.has_taker() {
            return None;
        }
        let lends = |part: &&ChunkRef| part.flags & TAKER_SHARED != 0 && part.next() >= cold.lends_from;
        cold.chunks().find(lends).map(|part| (part.chunk.number, part.next()))
    }

    /// The settlement that tells which rows of a chunk the queue still has.
    pub fn part_of(&self, number: ChunkNumber) -> Settled {
        let mut part =
            ColdPart { number, from: RowKey(u64::MAX), messages: 0, bytes: 0, survivors: Vec::new() };
        let Some(cold) = &self.cold else { return Settled::Cold(part) };
        if let Some(to_come) = cold.chunks().find(|chunk| chunk.chunk.number == number) {
            part.from = to_come.from;
            part.messages = u64::from(to_come.messages);
            part.bytes = to_come.bytes;
            part.survivors.extend(&to_come.survivors);
        }
        if let Some(open) = cold.open.get(&number) {
            part.messages += open.keys.len() as u64;
            part.bytes += open.bytes;
            part.survivors.extend(&open.keys);
            let of_chunk = |entry: &&Entry| entry.held.chunk_number() == Some(number);
            debug_assert_eq!(
                self.taken().chain(cold.entries()).filter(of_chunk).take(open.keys.len()).count(),
                open.keys.len(),
                "{}: {number:?}",
                self.name
            );
        }
        part.survivors.sort_unstable();
        part.survivors.dedup();
        Settled::Cold(part)
    }
}

fn take_out<T>(list: &mut VecDeque<T>, wanted: impl FnMut(&T) -> bool) -> VecDeque<T> {
    let (taken, rest) = std::mem::take(list).into_iter().partition(wanted);
    *list = rest;
    taken
}

/// So many messages and bytes at the front of a queue with a consumer stay in memory, since they are
/// delivered next.
const HEAD_MESSAGES: usize = 512;
const HEAD_BYTES: u64 = 128 * 1024;

/// More is read back when less than this is ready.
const LOW_MESSAGES: usize = 64;
const LOW_BYTES: u64 = 64 * 1024;

/// No more rows are read back for a reader who has passed over this many messages.
const PASSED_MESSAGES_MAX: usize = 16_384;

// The cold record: messages, bytes, and the times of the first and the last message (integers).

/// Encodes a queue's totals in the backlog; `None` when it has nothing there.
pub(crate) fn put_cold_record(cold: &Cold) -> Option<Vec<u8>> {
    let parts = || cold.chunks().map(|part| &part.chunk);
    let open = || cold.open.values().map(|open| &open.chunk);
    let first = parts().chain(open()).map(|chunk| chunk.first_received_at.0).min()?;
    let last = parts().chain(open()).map(|chunk| chunk.last_received_at.0).max()?;
    let in_memory = cold.open.values();
    let (messages, bytes) =
        in_memory.fold((0, 0), |sum, open| (sum.0 + open.keys.len() as u64, sum.1 + open.bytes));
    let mut out = Vec::new();
    for value in [messages + u64::from(cold.messages()), bytes + cold.bytes(), first, last] {
        put_integer(&mut out, value);
    }
    Some(out)
}

/// Reads a cold record: the messages that a queue should find in the backlog, as far as the window knows.
pub(crate) fn read_cold_record(content: &[u8]) -> Option<LostRun> {
    let mut reader = Reader::new(content);
    let messages = reader.integer()?;
    let bytes = reader.integer()?;
    let first = Wall(reader.integer()?);
    let last = Wall(reader.integer()?);
    Some(LostRun { messages, bytes, first: (RowKey(0), first), last: (RowKey(0), last) })
}
