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
use crate::terms::queue::NEVER;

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

/// A queue's entry whose row may move, as far as that queue is concerned.
#[derive(Clone, Copy)]
struct Claim<'q> {
    key: RowKey,
    queue: &'q Queue,
    entry: &'q Entry,
}

/// A row that may move, with the claims of all its takers in the order of their queues' numbers.
#[derive(Clone, Copy)]
struct Candidate<'c> {
    claims: &'c [Claim<'c>],
    bytes: u64,
}

/// The rows of one chunk agree in these: their takers, their priority and their class of time to live.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Group {
    takers: Vec<Taker>,
    priority: u8,
    lasting: u32,
}

impl BacklogContext<'_> {
    /// Rows of batches up to `until` that may move, oldest first, in chunks.
    pub fn plan(&mut self, until: BatchNumber, budget: u64) -> Vec<MovingChunk> {
        let now = self.context.now;
        let until = until.min(self.context.ledger.persisted());
        let mut claims = Vec::new();
        for queue in self.queues.iter().filter(|queue| queue.has_movable_rows()) {
            gather(queue, until, now.mono + SOON, budget, &mut claims);
        }
        claims.sort_unstable_by(|one, other| {
            one.key.cmp(&other.key).then_with(|| one.queue.id.cmp(&other.queue.id))
        });
        let backlog = &mut *self.context.backlog;
        let many = backlog.chunks.len() > CHUNKS_MANY;
        let mut moving = Vec::new();
        for (group, candidates) in groups(&claims, budget) {
            let mut rest = candidates.as_slice();
            while !rest.is_empty() && moving.len() < CHUNKS_PER_CHANGE_MAX {
                let (rows, behind) = rest.split_at(chunk_len(rest));
                rest = behind;
                if !many || rows.iter().map(|row| row.bytes).sum::<u64>() >= LARGE_BYTES {
                    backlog.last = ChunkNumber(backlog.last.0 + 1);
                    moving.extend(moving_of(now, backlog.last, &group, rows));
                }
            }
        }
        moving
    }
}

impl Candidate<'_> {
    fn held(&self) -> &Rc<Held> {
        &self.claims[0].entry.held
    }

    /// Its offset, if it belongs to a stream.
    fn offset(&self) -> Option<u64> {
        let Claim { queue, entry, .. } = self.claims[0];
        queue.log().map(|_| entry.offset())
    }

    /// Makes `group` the row's own.
    fn write_group(&self, group: &mut Group) {
        let message = &self.held().message;
        // A session drops an expired message at once, wherever it stands.
        let has_session_taker = || self.claims.iter().any(|claim| claim.queue.named().is_none());
        let taker = |claim: &Claim<'_>| Taker { queue: claim.queue.id, flags: claim.entry.taker_flags() };
        group.takers.clear();
        group.takers.extend(self.claims.iter().map(taker));
        group.priority = if self.claims[0].queue.log().is_some() { 0 } else { message.priority };
        let expires_in_session = message.time_to_live_ms.is_some() && has_session_taker();
        group.lasting = lasting(if expires_in_session { message.time_to_live_ms } else { None });
    }
}

impl Claim<'_> {
    /// How far the entry's expiry lies from the one that the wall clock gives, if it expires.
    fn arrival_offset_us(&self) -> Option<i128> {
        let Entry { expires_at, held, .. } = self.entry;
        (*expires_at != NEVER).then(|| i128::from(expires_at.0) - wall_expiry_us(self.queue, held))
    }
}

/// The oldest rows that all their takers have claimed, up to `budget` bytes. The claims are in the order of their keys.
fn groups<'c>(claims: &'c [Claim<'c>], budget: u64) -> BTreeMap<Group, Vec<Candidate<'c>>> {
    let mut groups: BTreeMap<Group, Vec<Candidate<'c>>> = BTreeMap::new();
    let mut group = Group::default();
    let mut taken = 0;
    for claims in claims.chunk_by(|one, other| one.key == other.key) {
        let held = &claims[0].entry.held;
        if held.owed.get() as usize != claims.len() {
            // The message is in flight for some taker, or is retained.
            continue;
        }
        let candidate = Candidate { claims, bytes: row_bytes(held) };
        if taken > 0 && taken + candidate.bytes > budget {
            break;
        }
        taken += candidate.bytes;
        candidate.write_group(&mut group);
        match groups.get_mut(&group) {
            Some(candidates) => candidates.push(candidate),
            None => drop(groups.insert(group.clone(), vec![candidate])),
        }
    }
    groups
}

/// How many of the first rows make one chunk; at least one. A stream's chunk has consecutive offsets, and times
/// of one kind, so that its summary tells its age.
fn chunk_len(rows: &[Candidate<'_>]) -> usize {
    let mut filled = 0;
    let fits = |row: &&Candidate<'_>| {
        filled += row.bytes;
        filled <= CHUNK_BYTES as u64
    };
    let rows = &rows[..rows.iter().take_while(fits).count().max(1)];
    let Some(first_offset) = rows[0].offset() else { return rows.len() };
    let is_trusted = |row: &Candidate<'_>| row.held().message.received_trusted;
    let alike = rows.iter().take_while(|row| is_trusted(row) == is_trusted(&rows[0])).count();
    let is_consecutive = |at: &usize| rows[*at].offset() == first_offset.checked_add(*at as u64);
    // Offsets rise with keys, so the last row mostly spares a look at all others.
    if is_consecutive(&(alike - 1)) { alike } else { (0..alike).take_while(is_consecutive).count() }
}

fn moving_of(now: Now, number: ChunkNumber, group: &Group, rows: &[Candidate<'_>]) -> Option<MovingChunk> {
    let (first, last) = (rows.first()?, rows.last()?);
    let messages = || rows.iter().map(|row| &row.held().message);
    let chunk = Chunk {
        number,
        charge: 0,
        first: first.held().key(),
        last: last.held().key(),
        messages: u32::try_from(rows.len()).unwrap_or(u32::MAX),
        bytes: messages().map(|message| message.charge() as u64).sum(),
        priority: group.priority,
        first_received_at: first.held().message.received_at,
        last_received_at: last.held().message.received_at,
        trusted: first.held().message.received_trusted,
        time_to_live_ms: messages().filter_map(|message| message.time_to_live_ms).min(),
        first_offset: first.offset(),
        known_since: now,
        arrival_offset_us: rows.iter().flat_map(|row| row.claims).filter_map(Claim::arrival_offset_us).max(),
        takers: RefCell::new(group.takers.clone()),
    };
    let queues = first.claims.iter().map(|claim| claim.queue.index).collect();
    Some(MovingChunk { chunk, rows: rows.iter().map(|row| Rc::clone(row.held())).collect(), queues })
}

/// Adds a claim for each of a queue's movable rows.
fn gather<'q>(
    queue: &'q Queue,
    until: BatchNumber,
    expiring_by: Mono,
    budget: u64,
    claims: &mut Vec<Claim<'q>>,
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
            claims.push(Claim { key, queue, entry });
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
