//! Adoption: a chunk that has reached flash replaces its rows in their queues, unless a row changed since it
//! was planned.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::time::Mono;

use super::BacklogContext;
use super::plan::may_move;
use crate::context::chunks::MovingChunk;
use crate::ledger::Urgency;
use crate::ledger::held::Stage;
use crate::ledger::rows::RecordKey;
use crate::ledger::summary::Chunk;
use crate::mutation::{Mutation, is_injected};
use crate::queue::Queue;
use crate::queue::cold::{ChunkRef, PositionCursor, RegionPosition};
use crate::queue::cold_returns::{expiry_at, is_redelivered};
use crate::queue::entry::Entry;
use crate::terms::queue::{NEVER, QueueIndex};

impl BacklogContext<'_> {
    /// Adopts the chunks that the store has written, each with its charge.
    pub fn adopt(&mut self, planned: Vec<MovingChunk>, charges: &BTreeMap<ChunkNumber, u64>) {
        // A start takes an adopted number that the backlog has never seen as a sign of an older file.
        if let Some(highest) = charges.keys().next_back() {
            self.context.backlog.adopted = self.context.backlog.adopted.max(*highest);
        }
        let (moving, merges): (Vec<_>, Vec<_>) =
            planned.into_iter().partition(|planned| planned.chunk.sources.is_empty());
        if !merges.is_empty() {
            self.adopt_merges(merges, charges);
            self.context.ledger.touch_soon(self.context.now.mono, RecordKey::Backlog);
        }
        if !moving.is_empty() {
            self.adopt_rows(moving, charges);
        }
    }

    /// Has the open batch say that a chunk holds nothing, and the chunk removed after that.
    pub(super) fn make_void(&mut self, number: ChunkNumber) {
        self.context.backlog.void.insert(number);
        self.context.backlog.discard(number, self.context.ledger.open_batch());
    }

    /// Adopts chunks of rows of the window. A chunk whose rows changed since the plan is discarded.
    fn adopt_rows(&mut self, moving: Vec<MovingChunk>, charges: &BTreeMap<ChunkNumber, u64>) {
        let now = self.context.now;
        let chunk_of_row = chunk_of_row(&moving);
        let involved = rows_by_queue(&moving);
        // A row that was handed out and returned since the plan has other flags than its chunk.
        let mut waiting: BTreeMap<(usize, QueueIndex, u8), usize> = BTreeMap::new();
        for (index, rows) in &involved {
            let Some(queue) = self.queues.get(*index) else { continue };
            let beyond = queue.handed_out_order();
            let entries = queue.levels().flat_map(|level| queue.movable_entries(level));
            let movable = entries.filter(|entry| may_move(queue, entry, beyond));
            let planned = movable.filter_map(|entry| Some((chunk_of_row.get(&entry.held.key())?, entry)));
            for (at, entry) in planned.take(*rows) {
                *waiting.entry((*at, *index, entry.taker_flags())).or_default() += 1;
            }
        }
        let is_whole = |at: usize, moving: &MovingChunk| {
            if is_injected(Mutation::AdoptUnseen) {
                return charges.contains_key(&moving.chunk.number);
            }
            let owed = moving.queues.len();
            charges.contains_key(&moving.chunk.number)
                && moving
                    .rows
                    .iter()
                    .all(|held| held.owed.get() as usize == owed && held.stage.get() == Stage::Written)
                && moving.queues.iter().zip(moving.chunk.takers.borrow().iter()).all(|(index, taker)| {
                    self.queues.get(*index).is_some_and(|queue| queue.id == taker.queue)
                        && waiting.get(&(at, *index, taker.flags)) == Some(&moving.rows.len())
                })
        };
        let whole: Vec<bool> = moving.iter().enumerate().map(|(at, moving)| is_whole(at, moving)).collect();
        for (index, rows) in &involved {
            let Some(queue) = self.queues.get_mut(*index) else { continue };
            take_out(queue, *rows, |key| {
                chunk_of_row.get(&key).is_some_and(|at| whole.get(*at) == Some(&true))
            });
        }
        let mut records = BTreeSet::new();
        for (moving, whole) in moving.into_iter().zip(whole) {
            let number = moving.chunk.number;
            if !whole {
                self.make_void(number);
                continue;
            }
            let charge = charges.get(&number).copied().unwrap_or(0);
            self.install_chunk(
                MovingChunk { chunk: Chunk { charge, ..moving.chunk }, ..moving },
                &mut records,
            );
        }
        let urgency =
            if self.gauges().is_pressed() { Urgency::Now } else { Urgency::Lazy(Duration::from_secs(1)) };
        for record in records {
            self.context.ledger.touch(now.mono, record, urgency);
        }
        self.context.ledger.moved_out(now.mono, urgency);
        for index in involved.into_keys() {
            // The queue may have ended while the chunks were written.
            if let Some(queue) = self.queues.get_mut(index) {
                queue.close_empty_regions(&mut self.context);
            }
        }
    }

    /// Puts an adopted chunk in the place of its rows.
    fn install_chunk(&mut self, moving: MovingChunk, records: &mut BTreeSet<RecordKey>) {
        for held in &moving.rows {
            self.context.ledger.move_out(held);
        }
        let expires: Vec<Mono> =
            moving.queues.iter().map(|index| self.first_expiry(*index, &moving)).collect();
        let chunk = Rc::new(moving.chunk);
        let takers = chunk.takers.borrow().clone();
        for ((index, taker), expires_at) in moving.queues.iter().zip(takers).zip(expires) {
            let Some(queue) = self.queues.live_mut(*index) else { continue };
            let level = queue.level_of(chunk.priority);
            let part = ChunkRef {
                chunk: Rc::clone(&chunk),
                from: chunk.first,
                survivors: Vec::new(),
                messages: chunk.messages,
                bytes: chunk.bytes,
                redelivered: is_redelivered(taker.flags),
                flags: taker.flags,
                expires_at,
            };
            records.insert(RecordKey::Cold(queue.id));
            queue.cold.get_or_insert_default().insert_chunk(level, part);
        }
        chunk.count_memory(self.context.memory);
        self.context.backlog.insert(chunk);
    }

    /// When the first of the rows expires in a queue.
    fn first_expiry(&self, index: QueueIndex, moving: &MovingChunk) -> Mono {
        let Some(queue) = self.queues.live(index) else { return NEVER };
        let expiries = moving.rows.iter().map(|held| expiry_at(&moving.chunk, queue, held));
        expiries.min().unwrap_or(NEVER)
    }
}

/// For each moving row, the position of its chunk. No peer chooses the keys, so any seed will do.
fn chunk_of_row(moving: &[MovingChunk]) -> Map<RowKey, usize> {
    let mut chunks = hash_map::map(0);
    chunks.reserve(moving.iter().map(|moving| moving.rows.len()).sum());
    for (at, moving) in moving.iter().enumerate() {
        chunks.extend(moving.rows.iter().map(|held| (held.key(), at)));
    }
    chunks
}

/// How many of the moving rows each queue is owed.
fn rows_by_queue(moving: &[MovingChunk]) -> BTreeMap<QueueIndex, usize> {
    let mut rows = BTreeMap::new();
    for moving in moving {
        for index in &moving.queues {
            *rows.entry(*index).or_default() += moving.rows.len();
        }
    }
    rows
}

/// Removes the entries whose row moved. Entries between those stay between the chunks, and later ones become
/// the tail. The search ends once `rows_max` are found.
fn take_out(queue: &mut Queue, rows_max: usize, moved: impl Fn(RowKey) -> bool) {
    for level in queue.levels() {
        let is_moved = |entry: &Entry| moved(entry.held.key()) && entry.held.stage.get() == Stage::Written;
        let last_moved = |list: &VecDeque<Entry>| {
            let found = list.iter().enumerate().filter(|(_, entry)| is_moved(entry));
            found.take(rows_max).last().map(|(at, _)| at)
        };
        if let Some(region) = queue.cold.as_mut().and_then(|cold| cold.regions.get_mut(&level)) {
            region.kept.retain(|(_, entry)| !is_moved(entry));
            let Some(last) = last_moved(&region.tail) else { continue };
            let front = take_front(&mut region.tail, last + 1);
            keep_rest(&mut region.kept, front, is_moved);
            continue;
        }
        let Some(list) = queue.level_mut(level).sure("the queue has this level") else { continue };
        let (Some(first), Some(last)) = (list.iter().position(is_moved), last_moved(list)) else {
            continue;
        };
        let order = list.get(first).map_or(0, |entry| entry.order.saturating_sub(1));
        let mut tail = std::mem::take(list);
        *list = take_front(&mut tail, first);
        let front = take_front(&mut tail, last + 1 - first);
        let region = queue.cold.get_or_insert_default().regions.entry(level).or_default();
        region.order = order;
        region.tail = tail;
        keep_rest(&mut region.kept, front, is_moved);
    }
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
