//! Chooses the rows that leave the window, and groups them into chunks. A plan changes no queue.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::ids::{BatchNumber, ChunkNumber, RowKey};
use gatewayd_base::time::Now;
use gatewayd_store::chunk::{CHUNK_BYTES, PIECE_HEADER_BYTES};

use super::BacklogContext;
use super::room::TAKER_BYTES;
use crate::context::chunks::MovingChunk;
use crate::ledger::held::{Held, Taker};
use crate::ledger::rows;
use crate::ledger::summary::{Chunk, ChunkMemory};
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::queue::waiting::{Movable, wall_expiry_us};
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
/// The bytes by which `rows::message_bytes` usually overestimates a row.
const SLACK_BYTES: usize = 16;
/// The bytes that a short row takes of a chunk beside its message's charge, roughly.
const ROW_OVERHEAD_BYTES: u64 = 52;

/// A queue's entry whose row may move, as far as that queue is concerned.
#[derive(Clone, Copy)]
struct Claim<'q> {
    key: RowKey,
    queue: &'q Queue,
    entry: &'q Entry,
    needs_stub: bool,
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
    /// Some taker keeps entries for the rows.
    has_stubs: bool,
}

impl BacklogContext<'_> {
    /// Rows of batches up to `until` that may move, oldest first, in chunks that have no numbers yet.
    pub fn plan(&self, until: BatchNumber, budget: u64) -> Vec<MovingChunk> {
        let now = self.context.now;
        let until = until.min(self.context.ledger.persisted());
        // A collection has the replayed readings too, so they must not push other messages out of the backlog.
        let backlog = &self.context.backlog;
        let room_bytes = backlog.quota.min(backlog.disk.fitting_assured_bytes(backlog.bytes));
        let may_move =
            |queue: &Queue| !queue.is_replay_queue() || backlog.bytes + queue.bytes < room_bytes / 2;
        let queues = || self.queues.iter().filter(|queue| queue.has_movable_rows() && may_move(queue));
        let levels = || queues().flat_map(|queue| queue.waiting.levels().map(move |level| (queue, level)));
        // One row must not push all others out of a very small backlog.
        let fits = |one: &Movable<'_>| one.entry.charge() <= self.context.backlog.quota / 2;

        // Rows that are in flight, next in line or about to expire are likely to be settled soon.
        let will_wait =
            |one: &Movable<'_>| fits(one) && !one.needs_stub && one.entry.expires_at > now.mono + SOON;
        let lists =
            levels().map(|(queue, level)| claims_of(queue, queue.movable_of(level).filter(will_wait), until));
        let (mut claims, bytes) = oldest_whole_rows(in_key_order(lists.collect()), budget);

        // So they move only when room is needed, and the other rows do not make it.
        if bytes < budget / 2 && self.context.usage().is_crowded() {
            let mut lists: Vec<Box<dyn Iterator<Item = Claim<'_>>>> = Vec::new();
            for (queue, level) in levels() {
                // The readers of a stream take its entries as they are.
                let movable = queue.movable_of(level).filter(|one| !one.needs_stub || queue.log().is_none());
                lists.push(Box::new(claims_of(queue, movable.filter(fits), until)));
            }
            for queue in queues() {
                let mut unsettled: Vec<_> = queue.movable_unsettled().filter(fits).collect();
                unsettled.sort_unstable_by_key(|one| one.entry.held.key());
                lists.push(Box::new(claims_of(queue, unsettled.into_iter(), until)));
            }
            (claims, _) = oldest_whole_rows(in_key_order(lists), budget);
        }

        let mut moving = Vec::new();
        for (group, candidates) in groups(&claims) {
            let mut rest = candidates.as_slice();
            while !rest.is_empty() && moving.len() < CHUNKS_PER_CHANGE_MAX {
                let (rows, behind) = rest.split_at(chunk_len(rest));
                rest = behind;
                moving.extend(moving_of(now, &group, rows));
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
        group.has_stubs = self.claims.iter().any(|claim| claim.needs_stub);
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

/// Merges lists of claims whose keys ascend. The claims of one row come in the order of their queues' numbers.
fn in_key_order<'q>(mut lists: Vec<impl Iterator<Item = Claim<'q>>>) -> impl Iterator<Item = Claim<'q>> {
    let rank = |claim: &Claim<'_>, list: usize| Reverse((claim.key, claim.queue.id, list));
    let mut heads: Vec<Option<Claim<'q>>> = lists.iter_mut().map(Iterator::next).collect();
    let ranks = heads.iter().enumerate().filter_map(|(list, head)| Some(rank(head.as_ref()?, list)));
    let mut ranks: BinaryHeap<_> = ranks.collect();
    std::iter::from_fn(move || {
        let mut first = ranks.peek_mut()?;
        let Reverse((.., list)) = *first;
        let next = lists[list].next();
        match &next {
            Some(next) => *first = rank(next, list),
            None => _ = PeekMut::pop(first),
        }
        std::mem::replace(&mut heads[list], next)
    })
}

/// The claims of the oldest rows that all their takers have claimed, up to `budget` bytes. A row that must stay
/// costs nothing of the budget, so that it holds up none behind it. Also returns how much of the budget is used up.
fn oldest_whole_rows<'q>(claims: impl Iterator<Item = Claim<'q>>, budget: u64) -> (Vec<Claim<'q>>, u64) {
    let mut claims = claims.peekable();
    let mut taken = Vec::new();
    let mut bytes = 0;
    let mut rows = 0;
    while let Some(first) = claims.next() {
        let row_start = taken.len();
        taken.push(first);
        taken.extend(std::iter::from_fn(|| claims.next_if(|claim| claim.key == first.key)));
        let held = &first.entry.held;
        if held.owed.get() as usize != taken.len() - row_start {
            // Some taker needs the row in the window, or the message is retained.
            taken.truncate(row_start);
            continue;
        }
        bytes += row_bytes(held);
        let has_enough_copies = row_start >= CHANGE_COPIES_MAX && rows >= CHANGE_ROWS_MIN;
        if rows > 0 && (bytes > budget || has_enough_copies) {
            taken.truncate(row_start);
            return (taken, budget);
        }
        rows += 1;
    }
    (taken, bytes)
}

/// Sorts rows into their groups. The claims are in the order of their keys.
fn groups<'c>(claims: &'c [Claim<'c>]) -> BTreeMap<Group, Vec<Candidate<'c>>> {
    let mut groups: BTreeMap<Group, Vec<Candidate<'c>>> = BTreeMap::new();
    let mut group = Group::default();
    for claims in claims.chunk_by(|one, other| one.key == other.key) {
        let candidate = Candidate { claims, bytes: written_bytes(&claims[0].entry.held) };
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
    // The summary names the takers. That of a very wide fan-out may make a second part.
    let mut filled = (rows[0].claims.len() as u64 * TAKER_BYTES).min(CHUNK_BYTES as u64 / 8);
    let fits = |row: &&Candidate<'_>| {
        filled += row.bytes;
        filled <= CHUNK_BYTES as u64
    };
    let rows = &rows[..rows.iter().take_while(fits).count().max(1)];
    if rows[0].claims.iter().any(|claim| claim.queue.is_accounted()) {
        return bounded_by_ends(rows);
    }
    let Some(first_offset) = rows[0].offset() else { return rows.len() };
    let is_trusted = |row: &Candidate<'_>| row.held().message.received_trusted;
    let alike = rows.iter().take_while(|row| is_trusted(row) == is_trusted(&rows[0])).count();
    let is_consecutive = |at: &usize| rows[*at].offset() == first_offset.checked_add(*at as u64);
    // Offsets rise with keys, so the last row mostly spares a look at all others.
    if is_consecutive(&(alike - 1)) { alike } else { (0..alike).take_while(is_consecutive).count() }
}

/// How many of the first rows have times of one clock, between those of the first and the last of them. These two
/// are the loss span of a chunk that is dropped unread.
fn bounded_by_ends(rows: &[Candidate<'_>]) -> usize {
    let first = &rows[0].held().message;
    let messages = rows.iter().map(|row| &row.held().message).take_while(|message| {
        message.received_trusted == first.received_trusted && message.received_at >= first.received_at
    });
    messages.zip(1..).max_by_key(|(message, _)| message.received_at).map_or(1, |(_, len)| len)
}

fn moving_of(now: Now, group: &Group, rows: &[Candidate<'_>]) -> Option<MovingChunk> {
    let (first, last) = (rows.first()?, rows.last()?);
    let messages = || rows.iter().map(|row| &row.held().message);
    let chunk = Chunk {
        number: ChunkNumber(0),
        charge: 0,
        first: first.held().key(),
        last: last.held().key(),
        messages: u32::try_from(rows.len()).unwrap_or(u32::MAX),
        bytes: rows.iter().map(|row| row.held().charge() as u64).sum(),
        priority: group.priority,
        first_received_at: first.held().message.received_at,
        last_received_at: last.held().message.received_at,
        trusted: first.held().message.received_trusted,
        time_to_live_ms: messages().filter_map(|message| message.time_to_live_ms).min(),
        first_offset: first.offset(),
        known_since: now,
        arrival_offset_us: rows.iter().flat_map(|row| row.claims).filter_map(Claim::arrival_offset_us).max(),
        takers: RefCell::new(group.takers.clone()),
        is_recovered: false,
        is_damaged: Cell::new(false),
        sources: Vec::new(),
        memory: ChunkMemory::default(),
    };
    let queues = first.claims.iter().map(|claim| claim.queue.index).collect();
    Some(MovingChunk {
        chunk,
        rows: rows.iter().map(|row| Rc::clone(row.held())).collect(),
        queues,
        has_stubs: group.has_stubs,
    })
}

/// A claim for each of these entries of a queue whose row is of a batch up to `until`, keys ascending.
fn claims_of<'q>(
    queue: &'q Queue,
    movable: impl Iterator<Item = Movable<'q>>,
    until: BatchNumber,
) -> impl Iterator<Item = Claim<'q>> {
    let mut last = RowKey(0);
    let old = movable.take_while(move |one| one.entry.held.key().batch() <= until);
    old.filter_map(move |Movable { entry, needs_stub }| {
        let key = entry.held.key();
        // A chunk is read back in key order, so an entry that is out of that order waits for a later plan.
        if key <= last {
            return None;
        }
        last = key;
        Some(Claim { key, queue, entry, needs_stub })
    })
}

/// The class of a time to live: its power of two. Messages of one class expire roughly in key order, so their
/// chunk loses its first rows. A chunk of messages that never expire is never read to look for expired ones.
pub(super) fn lasting(time_to_live_ms: Option<u64>) -> u32 {
    time_to_live_ms.map_or(0, |ms| 1 + ms.max(1).ilog2())
}

/// The bytes that a row takes of a chunk: exactly, if its length is known. A chunk that is more than half full takes
/// as much flash as a full one.
fn written_bytes(held: &Held) -> u64 {
    match held.row_len.get() {
        0 => row_bytes(held),
        len => u64::from(len) + u64::from(held.span().pieces) * PIECE_HEADER_BYTES as u64,
    }
}

/// The bytes that a row takes of a chunk, roughly.
fn row_bytes(held: &Held) -> u64 {
    let bytes = rows::held_bytes(held);
    (bytes + PIECE_HEADER_BYTES * (1 + bytes / gatewayd_base::limits::ROW_BYTES_MAX))
        .saturating_sub(SLACK_BYTES) as u64
}

/// The bytes of a chunk's rows, roughly.
pub(super) fn rows_bytes(chunk: &Chunk) -> u64 {
    chunk.bytes.saturating_add(u64::from(chunk.messages) * ROW_OVERHEAD_BYTES)
}
