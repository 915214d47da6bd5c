//! Messages whose rows are in the backlog leave memory again.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};

use super::cold::Cold;
use super::moves::is_plain;
use super::region::{PositionCursor, Region};
use super::search::take_out;
use super::{ChunkRef, RegionPosition, Waiting};
use crate::context::usage::Usage;
use crate::ledger::held::{TAKER_CONNECTED, TAKER_SHARED};
use crate::queue::Queue;
use crate::queue::entry::{Entry, Flight};

impl Queue {
    /// Frees the memory of what can be read again. A consumer's next messages stay unless memory is short.
    pub fn unload(&mut self, usage: Usage<'_>) {
        let Some(cold) = self.waiting.cold.as_ref().filter(|cold| !cold.open.is_empty()) else { return };
        let has_consumer = self.has_taker();

        // A search that waits for a read would start over if the entries that it has seen were gone.
        if !has_consumer && cold.wanted.is_empty() {
            self.unload_entries(|_| true);
        }

        let index = self.index;
        self.dying.if_used().into_iter().flatten().for_each(|(entry, _)| entry.spare_memory(index, usage));
        for delivery in &mut self.in_flight {
            if !has_consumer || matches!(delivery.flight, Flight::Sent(_)) {
                delivery.entry.spare_memory(index, usage);
            }
        }
        if !has_consumer || usage.is_memory_short() {
            self.waiting.entries_mut().for_each(|entry| entry.spare_memory(index, usage));
        }
    }

    /// Turns the chosen entries into rows of parts again, as far as a part can stand for them. Those that a
    /// consumer gets next stay.
    pub fn unload_entries(&mut self, is_chosen: impl Fn(&Entry) -> bool) {
        if self.waiting.open_chunks().next().is_none() {
            return;
        }
        let index = self.index;
        let leaves = |entry: &Entry| entry.is_cold() && is_plain(entry, index) && is_chosen(entry);
        for level in self.waiting.levels() {
            if !self.has_taker() && !self.waiting.list(level).is_empty() {
                self.waiting.return_to_region(level, self.requeue_range(level), leaves);
            }
            if let Some(cold) = &mut self.waiting.cold {
                cold.fold_kept(level, leaves);
            }
            self.waiting.advance(level);
        }
    }

    /// [`Queue::unload_entries`] for one level, where it does not spare the entries that a consumer gets next.
    pub(super) fn unload_level(&mut self, level: u8, is_chosen: impl Fn(&Entry) -> bool) {
        if self.waiting.open_chunks().next().is_none() {
            return;
        }
        let index = self.index;
        let leaves = |entry: &Entry| entry.is_cold() && is_plain(entry, index) && is_chosen(entry);
        self.waiting.return_to_region(level, self.requeue_range(level), leaves);
        if let Some(cold) = &mut self.waiting.cold {
            cold.fold_kept(level, leaves);
        }
        self.waiting.advance(level);
    }
}

impl Waiting {
    /// Moves a level's ready entries back into its region, from the first one behind `staying` on that `leaves`.
    fn return_to_region(&mut self, level: u8, staying: usize, leaves: impl Fn(&Entry) -> bool) {
        let ready = self.list_mut(level);
        let Some(first) = ready.range(staying..).position(&leaves) else { return };
        let mut list = ready.split_off(staying + first);
        let region = self.cold.get_or_insert_default().regions.entry(level).or_insert_with(|| {
            // Entries behind the last chunk need no position, and some of them have no key yet.
            let tail_start = list.iter().rposition(&leaves).map_or(0, |last| last + 1);
            Region::with_tail(list.split_off(tail_start))
        });

        region.order = list.front().map_or(0, |entry| entry.order.saturating_sub(1));
        let mut cursor = PositionCursor::behind(&list);
        for entry in list.into_iter().rev() {
            region.put_back_kept(cursor.of(&entry), entry);
        }
    }
}

impl Cold {
    /// Replaces the kept entries of a level that `leave` by rows of parts.
    fn fold_kept(&mut self, level: u8, leaves: impl Fn(&Entry) -> bool) {
        let Some(region) = self.regions.get_mut(&level) else { return };

        // A part has one redelivered mark for all its rows, and gives them back in key order. An entry that
        // differs in either stays.
        let mut marks: BTreeMap<Option<ChunkNumber>, bool> = BTreeMap::new();
        let fits = |((key, _), entry): &(RegionPosition, Entry)| {
            let number = entry.held.chunk_number();
            let part = || region.chunks.iter().find(|part| Some(part.chunk.number) == number);
            let mark = || part().map_or(entry.redelivered, |part| part.redelivered);
            leaves(entry)
                && *key == entry.held.key()
                && *marks.entry(number).or_insert_with(mark) == entry.redelivered
        };
        let leaving = take_out(&mut region.kept, fits);
        if let Some(((key, _), entry)) = leaving.front()
            && region.front().is_none_or(|part| *key < part.next())
        {
            region.unloaded_front = Some((*key, entry.expires_at));
        }

        let mut by_chunk: BTreeMap<Option<ChunkNumber>, Vec<Entry>> = BTreeMap::new();
        for (_, entry) in leaving {
            by_chunk.entry(entry.held.chunk_number()).or_default().push(entry);
        }
        for entries in by_chunk.into_values() {
            self.fold(level, &entries);
        }
    }

    /// Adds entries of one chunk to the queue's part of it.
    fn fold(&mut self, level: u8, entries: &[Entry]) -> Option<()> {
        let first = entries.first()?;
        let number = first.held.chunk_number()?;
        let open = self.open.get(&number)?;
        let (chunk, unsettled_from) = (Rc::clone(&open.chunk), open.unsettled_from);
        let mut part = self.take_chunk(level, number).unwrap_or_else(|| {
            let flags = chunk_flags(first);
            if flags & TAKER_SHARED != 0 {
                self.shares.insert(number, BTreeSet::new());
            }
            ChunkRef {
                chunk,
                from: RowKey(u64::MAX),
                survivors: Vec::new(),
                messages: 0,
                bytes: 0,
                redelivered: first.redelivered,
                flags,
                expires_at: first.expires_at,
            }
        });

        for entry in entries {
            part.survivors.push(entry.held.key());
            part.messages += 1;
            part.bytes += entry.charge();
            part.flags |= chunk_flags(entry);
            part.expires_at = part.expires_at.min(entry.expires_at);
            self.leave_open(number, &entry.held);
        }
        if let Some(shares) = self.shares.get_mut(&number) {
            shares.extend(entries.iter().map(|entry| entry.share));
        }

        // Behind the last row that is settled or has an entry, all rows are the part's, and need no list.
        let last_open = self.open.get(&number).and_then(|open| open.keys.back());
        let is_listed = |key: &RowKey| *key < unsettled_from || last_open.is_some_and(|last| key < last);
        part.survivors.sort_unstable();
        let listed = part.survivors.partition_point(is_listed);
        part.from = part.survivors.get(listed).copied().unwrap_or(part.from);
        part.survivors.truncate(listed);
        part.survivors.shrink_to_fit();
        self.insert_chunk(level, part);
        Some(())
    }
}

fn chunk_flags(entry: &Entry) -> u8 {
    entry.taker_flags() & !TAKER_CONNECTED
}
