//! Chooses the rows that leave the window, and groups them into chunks. A plan changes no queue.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::ids::{BatchNumber, ChunkNumber, RowKey};
use gatewayd_base::time::{Mono, Now};
use gatewayd_store::chunk::CHUNK_BYTES;

use super::BacklogContext;
use crate::context::chunks::MovingChunk;
use crate::ledger::held::{Held, Stage, Taker};
use crate::ledger::rows;
use crate::ledger::summary::Chunk;
use crate::queue::Queue;
use crate::queue::cold_returns::wall_expiry_us;
use crate::queue::entry::Entry;
use crate::terms::queue::{NEVER, QueueIndex};

/// Copies that one change takes out of queues: a row of a wide fan-out is little on flash and much work.
const CHANGE_COPIES_MAX: usize = 16_384;
/// Rows that one change takes however wide the fan-out is, since each chunk costs every queue memory.
const CHANGE_ROWS_MIN: usize = 64;
/// A message that expires within this stays in the window: a chunk that loses a row while it is written is
/// void.
const SOON: Duration = Duration::from_secs(5);
/// The most chunks that one change adds.
const CHUNKS_PER_CHANGE_MAX: usize = 512;
/// With so many chunks only large ones are added: each takes memory.
const CHUNKS_MANY: usize = 8_192;
const LARGE_BYTES: u64 = 16 * 1024;
/// The bytes by which `rows::message_bytes` usually overestimates a row.
const SLACK_BYTES: usize = 16;

/// A row that may move.
struct Candidate {
    held: Rc<Held>,
    takers: Vec<(Taker, QueueIndex)>,
    arrival_offset_us: Option<i128>,
    /// Its offset, if it belongs to a stream.
    offset: Option<u64>,
}

/// The rows of one chunk agree in these: their takers, their priority and their class of time to live.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    takers: Vec<Taker>,
    priority: u8,
    lasting: u32,
}

impl BacklogContext<'_> {
    /// Rows of batches up to `until` that may move, oldest first, in chunks.
    pub fn plan(&mut self, until: BatchNumber, budget: u64) -> Vec<MovingChunk> {
        let now = self.context.now;
        let mut found: BTreeMap<RowKey, Candidate> = BTreeMap::new();
        for queue in self.queues.iter().filter(|queue| queue.has_movable_rows()) {
            let until = until.min(self.context.ledger.persisted());
            gather(queue, queue.index, until, now.mono + SOON, budget, &mut found);
        }
        let mut groups: BTreeMap<Group, Vec<(Candidate, u64)>> = BTreeMap::new();
        let mut taken = 0;
        for mut candidate in found.into_values() {
            if candidate.held.owed.get() as usize != candidate.takers.len() {
                // The message is in flight for some taker, or is retained.
                continue;
            }
            let bytes = row_bytes(&candidate.held);
            if taken > 0 && taken + bytes > budget {
                break;
            }
            taken += bytes;
            candidate.takers.sort_unstable();
            let takers = candidate.takers.iter().map(|(taker, _)| *taker).collect();
            let message = &candidate.held.message;
            let lasting = lasting(message.time_to_live_ms.filter(|_| self.has_session_taker(&candidate)));
            let priority = if candidate.offset.is_some() { 0 } else { message.priority };
            let group = Group { takers, priority, lasting };
            groups.entry(group).or_default().push((candidate, bytes));
        }
        let many = self.context.backlog.chunks.len() > CHUNKS_MANY;
        let mut moving = Vec::new();
        for (Group { takers, priority, .. }, candidates) in groups {
            let mut rest = candidates.into_iter().peekable();
            while rest.peek().is_some() && moving.len() < CHUNKS_PER_CHANGE_MAX {
                let mut rows = Vec::new();
                let mut filled = 0;
                while let Some((candidate, bytes)) = rest.next_if(|(next, bytes)| {
                    rows.last().is_none_or(|last| follows(next, last) && filled + bytes <= CHUNK_BYTES as u64)
                }) {
                    filled += bytes;
                    rows.push(candidate);
                }
                if !many || filled >= LARGE_BYTES {
                    self.context.backlog.last = ChunkNumber(self.context.backlog.last.0 + 1);
                    moving.extend(moving_of(now, self.context.backlog.last, &takers, priority, rows));
                }
            }
        }
        moving
    }

    /// True when a session is among the takers. A session drops an expired message at once, wherever it
    /// stands.
    fn has_session_taker(&self, candidate: &Candidate) -> bool {
        candidate
            .takers
            .iter()
            .any(|(_, index)| self.queues.get(*index).is_some_and(|queue| queue.named().is_none()))
    }
}

/// Whether a row may stand behind another in a chunk. A stream's chunk has consecutive offsets, and times of
/// one kind, so that its summary tells its age.
fn follows(next: &Candidate, last: &Candidate) -> bool {
    let is_trusted = |row: &Candidate| row.held.message.received_trusted;
    last.offset
        .is_none_or(|offset| next.offset == offset.checked_add(1) && is_trusted(next) == is_trusted(last))
}

fn moving_of(
    now: Now,
    number: ChunkNumber,
    takers: &[Taker],
    priority: u8,
    rows: Vec<Candidate>,
) -> Option<MovingChunk> {
    let (first, last) = (rows.first()?, rows.last()?);
    let queues = first.takers.iter().map(|(_, index)| *index).collect();
    let chunk = Chunk {
        number,
        charge: 0,
        first: first.held.key(),
        last: last.held.key(),
        messages: u32::try_from(rows.len()).unwrap_or(u32::MAX),
        bytes: rows.iter().map(|row| row.held.message.charge() as u64).sum(),
        priority,
        first_received_at: first.held.message.received_at,
        last_received_at: last.held.message.received_at,
        trusted: first.held.message.received_trusted,
        time_to_live_ms: rows.iter().filter_map(|row| row.held.message.time_to_live_ms).min(),
        first_offset: first.offset,
        known_since: now,
        arrival_offset_us: rows.iter().filter_map(|row| row.arrival_offset_us).max(),
        takers: RefCell::new(takers.to_vec()),
    };
    Some(MovingChunk { chunk, rows: rows.into_iter().map(|row| row.held).collect(), queues })
}

/// Adds a queue's movable rows to `found`, with the queue as one of their takers.
fn gather(
    queue: &Queue,
    index: QueueIndex,
    until: BatchNumber,
    expiring_by: Mono,
    budget: u64,
    found: &mut BTreeMap<RowKey, Candidate>,
) {
    let beyond = queue.handed_out_order();
    for level in queue.levels() {
        let mut last = RowKey(0);
        let mut bytes = 0;
        let mut copies = 0;
        for entry in queue.movable_entries(level) {
            let key = entry.held.key();
            let is_enough = bytes > budget || copies >= CHANGE_COPIES_MAX;
            let is_too_new = entry.held.stage.get() == Stage::Written && key.batch() > until;
            if is_too_new || is_enough {
                break;
            }
            // A chunk is read back in key order, so an entry that is out of that order stays in the window.
            if !may_move(queue, entry, beyond) || key <= last || entry.expires_at <= expiring_by {
                continue;
            }
            last = key;
            bytes += row_bytes(&entry.held);
            copies += (entry.held.owed.get() as usize).min(CHANGE_COPIES_MAX / CHANGE_ROWS_MIN);
            let taker = Taker { queue: queue.id, flags: entry.taker_flags() };
            let candidate = found.entry(key).or_insert_with(|| Candidate {
                held: Rc::clone(&entry.held),
                takers: Vec::new(),
                arrival_offset_us: None,
                offset: queue.log().map(|_| entry.offset()),
            });
            candidate.takers.push((taker, index));
            if entry.expires_at != NEVER {
                let offset_us = i128::from(entry.expires_at.0) - wall_expiry_us(queue, &entry.held);
                candidate.arrival_offset_us = candidate.arrival_offset_us.max(Some(offset_us));
            }
        }
    }
}

/// True for a message whose row may leave the window as far as this queue is concerned; `beyond` is
/// [`Queue::handed_out_order`].
pub(super) fn may_move(queue: &Queue, entry: &Entry, beyond: u64) -> bool {
    entry.held.stage.get() == Stage::Written
        && entry.is_durable(queue.durable)
        // A chunk names its takers itself, whatever the row's own set says.
        && (!entry.joined || entry.share != 0)
        && !entry.twin
        && !entry.retained
        && entry.returns == 0
        && entry.held.amended(queue.index).is_none()
        && (queue.named().is_none() || entry.order > beyond)
}

/// The class of a time to live: its power of two. Messages of one class expire roughly in key order, so their
/// chunk loses its first rows. A chunk of messages that never expire is never read to look for expired ones.
fn lasting(time_to_live_ms: Option<u64>) -> u32 {
    time_to_live_ms.map_or(0, |ms| 1 + ms.max(1).ilog2())
}

/// The bytes that a row takes of a chunk, roughly.
fn row_bytes(held: &Held) -> u64 {
    let bytes = rows::message_bytes(&held.message);
    (bytes + 20 * (1 + bytes / gatewayd_base::limits::ROW_BYTES_MAX)).saturating_sub(SLACK_BYTES) as u64
}
