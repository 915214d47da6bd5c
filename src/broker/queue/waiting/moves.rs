//! A queue's side of moving rows to the backlog: which of them may move, and what takes their place.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};

use super::region::PositionCursor;
use super::{ChunkRef, RegionPosition, Waiting};
use crate::ledger::held::{Held, Stage};
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::terms::queue::{NEVER, QueueIndex, QueueKind};

/// So many messages and bytes at the front of a queue with a consumer keep their entries, since they are
/// delivered next.
const HEAD_MESSAGES: usize = 512;
const HEAD_BYTES: u64 = 128 * 1024;

/// An entry whose row may leave the window, as far as its queue is concerned.
#[derive(Clone, Copy)]
pub(crate) struct Movable<'q> {
    pub entry: &'q Entry,
    /// A part of a chunk cannot stand for it, so the entry has to stay, with a stub.
    pub needs_stub: bool,
}

impl Queue {
    /// True when rows of this queue may leave the window.
    pub fn has_movable_rows(&self) -> bool {
        self.durable
            && self.messages as usize + self.dying.len() > self.waiting.in_backlog().0 as usize
            && self.kind() != QueueKind::Collection
            && self.named().is_none_or(|named| !named.kind.is_delay())
    }

    /// The waiting entries of a level whose rows may move, in order.
    pub fn movable_of(&self, level: u8) -> impl Iterator<Item = Movable<'_>> {
        let ready = self.waiting.list(level);
        let staying = if ready.is_empty() || self.waiting.region(level).is_some() {
            // A region grows only at its back.
            ready.len()
        } else {
            let mut bytes = 0;
            let is_next = |entry: &&Entry| {
                bytes += entry.charge();
                self.has_taker() && bytes < HEAD_BYTES
            };
            ready.iter().take(HEAD_MESSAGES).take_while(is_next).count().max(self.requeue_range(level))
        };
        let entries = self.waiting.entries_of(level).enumerate().filter(|(_, entry)| self.may_move(entry));
        entries.map(move |(at, entry)| Movable {
            entry,
            needs_stub: at < staying || !is_plain(entry, self.index),
        })
    }

    /// The entries that wait no more and whose rows may move, in no order.
    pub fn movable_unsettled(&self) -> impl Iterator<Item = Movable<'_>> {
        self.unsettled().filter(|entry| self.may_move(entry)).map(|entry| Movable { entry, needs_stub: true })
    }

    fn may_move(&self, entry: &Entry) -> bool {
        // A chunk knows one claim of a queue on a row, and a twin is a second one.
        entry.held.stage.get() == Stage::Written && entry.is_durable(self.durable) && !entry.twin
    }

    /// How many ready entries of a named queue's level are older than a delivery of that level. They keep their
    /// entries, so that the delivery finds its place if it is requeued.
    pub(super) fn requeue_range(&self, level: u8) -> usize {
        let in_flight = self.named().into_iter().flat_map(|_| &self.in_flight).map(|one| &one.entry);
        let of_level = in_flight.filter(|entry| self.level_of(entry.held.message.priority) == level);
        let newest = of_level.map(|entry| entry.order).max();
        newest.map_or(0, |order| self.waiting.list(level).partition_point(|entry| entry.order <= order))
    }

    /// Gives the entries of rows that have moved the stubs that `stub_of` has for their keys.
    pub fn take_stubs(&mut self, mut stub_of: impl FnMut(&Held) -> Option<Rc<Held>>) {
        let index = self.index;
        let mut by_chunk: BTreeMap<Option<ChunkNumber>, Vec<Entry>> = BTreeMap::new();
        for entry in
            self.entries_mut().filter(|entry| entry.is_durable(crate::queue::DURABLE) && !entry.is_cold())
        {
            let Some(stub) = stub_of(&entry.held) else { continue };
            entry.replace_held(index, stub);
            // The chunk names its takers itself.
            entry.joined = false;
            by_chunk.entry(entry.held.chunk_number()).or_default().push(entry.clone());
        }

        for entries in by_chunk.into_values() {
            if let Some(chunk) = entries[0].held.chunk() {
                self.waiting.cold.get_or_insert_default().enter_open(&chunk, chunk.first, entries.iter());
            }
        }
    }
}

impl Waiting {
    /// Removes the entries whose row moved. Entries between those stay between the chunks, and later ones become
    /// the tail. The search ends once `rows_max` are found.
    pub fn remove_moved(&mut self, rows_max: usize, moved: impl Fn(RowKey) -> bool) {
        for level in self.levels() {
            let is_moved =
                |entry: &Entry| moved(entry.held.key()) && entry.held.stage.get() == Stage::Written;
            let last_moved = |list: &VecDeque<Entry>| {
                let found = list.iter().enumerate().filter(|(_, entry)| is_moved(entry));
                found.take(rows_max).last().map(|(at, _)| at)
            };
            if let Some(region) = self.region_mut(level) {
                region.kept.retain(|(_, entry)| !is_moved(entry));
                let Some(last) = last_moved(&region.tail) else { continue };
                let front = take_front(&mut region.tail, last + 1);
                keep_rest(&mut region.kept, front, is_moved);
                continue;
            }

            let list = self.list_mut(level);
            let (Some(first), Some(last)) = (list.iter().position(is_moved), last_moved(list)) else {
                continue;
            };
            let order = list.get(first).map_or(0, |entry| entry.order.saturating_sub(1));
            let mut tail = std::mem::take(list);
            *list = take_front(&mut tail, first);
            let front = take_front(&mut tail, last + 1 - first);
            let region = self.cold.get_or_insert_default().regions.entry(level).or_default();
            region.order = order;
            region.tail = tail;
            keep_rest(&mut region.kept, front, is_moved);
        }
    }

    /// Adds the part that stands for entries which [`Waiting::remove_moved`] has removed.
    pub fn add_part(&mut self, level: u8, part: ChunkRef) {
        self.cold.get_or_insert_default().insert_chunk(level, part);
    }
}

/// True when the entry, of the queue at `index`, has no state that its row and its chunk do not tell.
pub(super) fn is_plain(entry: &Entry, index: QueueIndex) -> bool {
    // A row has the time of a dead letter's first death in a queue, and its time to live counts from the last.
    let deaths = || entry.held.message.annotations.iter().flat_map(|annotations| &annotations.deaths);
    let has_own_expiry = entry.expires_at != NEVER && deaths().next().is_some_and(|death| death.count > 1);
    !has_own_expiry && entry.returns == 0 && !entry.retained && entry.held.amended(index).is_none()
}

/// Takes the first entries of a list without copying the rest, which may be long.
fn take_front(list: &mut VecDeque<Entry>, count: usize) -> VecDeque<Entry> {
    let front = list.drain(..count).collect();
    if list.len() < list.capacity() / 4 {
        list.shrink_to_fit();
    }
    front
}

/// Keeps those entries of a run that did not move.
fn keep_rest(
    kept: &mut VecDeque<(RegionPosition, Entry)>,
    run: VecDeque<Entry>,
    is_moved: impl Fn(&Entry) -> bool,
) {
    let mut cursor = PositionCursor::behind(&run);
    let mut rest = Vec::new();
    for entry in run.into_iter().rev() {
        let position = cursor.of(&entry);
        if !is_moved(&entry) {
            rest.push((position, entry));
        }
    }
    kept.extend(rest.into_iter().rev());
}
