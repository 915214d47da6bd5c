//! Adoption: a chunk that has reached flash replaces its rows in their queues, unless a row changed since it
//! was planned.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::ids::{ChunkNumber, RowKey};

use super::BacklogContext;
use crate::context::chunks::MovingChunk;
use crate::ledger::Urgency;
use crate::ledger::excerpt::Excerpt;
use crate::ledger::held::{Held, Stage, TAKER_CONNECTED, Taker};
use crate::ledger::rows::RecordKey;
use crate::ledger::summary::Chunk;
use crate::mutation::{Mutation, is_injected};
use crate::queue::Queue;
use crate::queue::waiting::{ChunkRef, Movable, expiry_at};
use crate::terms::queue::{NEVER, QueueIndex};

/// What a queue keeps of the rows of an adopted chunk.
#[derive(Clone, Copy)]
enum Form {
    Part,
    Stubs,
}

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
        let forms = self.forms(&moving, &chunk_of_row, &involved);

        // The chunks take the place of their rows in the accounts.
        let mut parts: BTreeMap<QueueIndex, BTreeMap<usize, ChunkRef>> = BTreeMap::new();
        let mut stubbed: BTreeMap<QueueIndex, BTreeMap<usize, Rc<Chunk>>> = BTreeMap::new();
        for (at, (MovingChunk { chunk, rows, queues, .. }, forms)) in
            moving.into_iter().zip(forms).enumerate()
        {
            let (Some(forms), Some(&charge)) = (forms, charges.get(&chunk.number)) else {
                self.make_void(chunk.number);
                continue;
            };
            let chunk = Rc::new(Chunk { charge, ..chunk });
            for ((index, taker), form) in queues.into_iter().zip(chunk.takers.borrow().iter()).zip(forms) {
                let Some(queue) = self.queues.live(index) else { continue };
                match form {
                    Form::Part => {
                        parts.entry(index).or_default().insert(at, whole_part(&chunk, &rows, queue, *taker));
                    }
                    Form::Stubs => {
                        stubbed.entry(index).or_default().insert(at, Rc::clone(&chunk));
                    }
                }
            }
            rows.iter().for_each(|held| self.context.ledger.move_out(held));
            chunk.count_memory(self.context.memory);
            self.context.backlog.insert(chunk);
        }
        let urgency =
            if self.gauges().is_pressed() { Urgency::Now } else { Urgency::Lazy(Duration::from_secs(1)) };
        self.context.ledger.moved_out(now.mono, urgency);

        for (index, parts) in parts {
            let Some(queue) = self.queues.live_mut(index) else { continue };
            let has_moved = |key| chunk_of_row.get(&key).is_some_and(|at| parts.contains_key(at));
            queue.waiting.remove_moved(involved[&index], has_moved);
            for part in parts.into_values() {
                queue.waiting.add_part(queue.level_of(part.chunk.priority), part);
            }
            queue.set_front_timer(&mut self.context);
            self.context.ledger.touch(now.mono, RecordKey::Cold(queue.id), urgency);
        }

        // The queues of a fan-out share a stub, as they shared the message.
        let mut stubs: BTreeMap<RowKey, Rc<Held>> = BTreeMap::new();
        for (index, chunks) in stubbed {
            let Some(queue) = self.queues.live_mut(index) else { continue };
            queue.take_stubs(|held| {
                let chunk = chunks.get(chunk_of_row.get(&held.key())?)?;
                let stub = stubs.entry(held.key()).and_modify(|stub| stub.owed.set(stub.owed.get() + 1));
                let new_stub = || Held::cold(Excerpt::stub(&held.message), &held.memory, held.span(), chunk);
                Some(Rc::clone(stub.or_insert_with(new_stub)))
            });
            self.context.ledger.touch(now.mono, RecordKey::Cold(queue.id), urgency);
        }
    }

    /// For each chunk, the form in which each of its takers will hold it. `None` when its rows have changed.
    fn forms(
        &self,
        moving: &[MovingChunk],
        chunk_of_row: &Map<RowKey, usize>,
        involved: &BTreeMap<QueueIndex, usize>,
    ) -> Vec<Option<Vec<Form>>> {
        // The rows that each queue still has of each chunk, by their flags if a part can stand for them. A row that
        // was delivered and returned since the plan has other flags than its chunk.
        let mut found: BTreeMap<(usize, QueueIndex, Option<u8>), usize> = BTreeMap::new();
        for (index, rows) in involved {
            let Some(queue) = self.queues.get(*index) else { continue };
            let waiting = queue.waiting.levels().flat_map(|level| queue.movable_of(level));
            let movable = queue.movable_unsettled().chain(waiting);
            let planned = movable.filter_map(|one| Some((chunk_of_row.get(&one.entry.held.key())?, one)));
            for (at, Movable { entry, needs_stub }) in planned.take(*rows) {
                *found.entry((*at, *index, (!needs_stub).then(|| entry.taker_flags()))).or_default() += 1;
            }
        }

        let forms_of = |(at, MovingChunk { chunk, rows, queues, has_stubs }): (usize, &MovingChunk)| {
            if is_injected(Mutation::AdoptUnseen) {
                return Some(vec![Form::Part; queues.len()]);
            }
            let is_unchanged = |held: &Rc<Held>| {
                held.owed.get() as usize == queues.len() && held.stage.get() == Stage::Written
            };
            if rows.is_empty() || !rows.iter().all(is_unchanged) {
                return None;
            }
            let form_of = |(&index, taker): (&QueueIndex, &Taker)| {
                self.queues.get(index).filter(|queue| queue.id == taker.queue)?;
                if found.get(&(at, index, Some(taker.flags))) == Some(&rows.len()) {
                    return Some(Form::Part);
                }
                let counts =
                    found.range((at, index, None)..=(at, index, Some(u8::MAX))).map(|(_, count)| count);
                (*has_stubs && counts.sum::<usize>() == rows.len()).then_some(Form::Stubs)
            };
            queues.iter().zip(chunk.takers.borrow().iter()).map(form_of).collect()
        };
        moving.iter().enumerate().map(forms_of).collect()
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

/// A queue's part of a chunk of which it has all `rows`.
fn whole_part(chunk: &Rc<Chunk>, rows: &[Rc<Held>], queue: &Queue, taker: Taker) -> ChunkRef {
    ChunkRef {
        chunk: Rc::clone(chunk),
        from: chunk.first,
        survivors: Vec::new(),
        messages: chunk.messages,
        bytes: chunk.bytes,
        redelivered: taker.flags & TAKER_CONNECTED != 0,
        flags: taker.flags,
        expires_at: rows.iter().map(|held| expiry_at(chunk, queue, held)).min().unwrap_or(NEVER),
    }
}
