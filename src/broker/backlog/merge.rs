//! Merges small chunks, so that a trickle of messages ends up in as few chunks as a flood.
//!
//! A merged chunk is written and adopted like any other, and the batch that adopts it makes its *sources* void.
//! docs/decisions/0042-trickles.md says why.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_base::invariant::Sure;
use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_store::chunk::CHUNK_BYTES;

use super::BacklogContext;
use super::plan::{lasting, rows_bytes};
use crate::context::chunks::MovingChunk;
use crate::ledger::rows::RecordKey;
use crate::ledger::summary::{Chunk, ChunkMemory};
use crate::terms::queue::QueueIndex;

/// The fewest and the most chunks that one merge replaces.
const SOURCES_MIN: usize = 4;
const SOURCES_MAX: usize = 256;
/// A change plans no further merge once it replaces this many chunks, parts of queues, or bytes of rows. It
/// replaces more chunks than it can add, so merging keeps up.
const CHANGE_SOURCES_MAX: usize = 2048;
const CHANGE_PARTS_MAX: usize = 1 << 17;
const CHANGE_BYTES_MAX: u64 = 1 << 20;
/// A stream's messages go a chunk at a time, so a merged chunk spans at most its greatest age divided by this.
const STREAM_AGE_SHARE: u64 = 16;
/// The most by which the wall clock may have drifted between chunks that expire. A merge delays an expiry by
/// so much, and only while the clock is not trusted.
const DRIFT_US_MAX: u128 = 1_000_000;

impl BacklogContext<'_> {
    /// The merges for the next change, in chunks that have no numbers yet.
    pub fn plan_merges(&self) -> Vec<MovingChunk> {
        let begun = self.begun_chunks();
        let mut chunks: Vec<&Rc<Chunk>> = self.context.backlog.chunks.values().collect();
        chunks.compact_sort_by(|one, other| {
            compare_groups(one, other).then_with(|| one.first.cmp(&other.first))
        });
        let mut merges = Vec::new();
        let mut sources = 0;
        let mut parts = 0;
        let mut bytes = 0;
        for mut rest in chunks.chunk_by(|one, other| compare_groups(one, other).is_eq()) {
            while !rest.is_empty() {
                let (run, behind) = rest.split_at(self.run_len(rest, &begun));
                rest = behind;
                let (staying, merged) = run.split_at(staying_len(run));
                // A start counts no chunk. An earlier release may have left so many small ones that other
                // messages would be dropped for them, moments before they are merged.
                staying.iter().for_each(|chunk| chunk.count_memory(self.context.memory));
                let has_enough =
                    sources >= CHANGE_SOURCES_MAX || parts >= CHANGE_PARTS_MAX || bytes >= CHANGE_BYTES_MAX;
                let merge = if has_enough { None } else { self.merge_of(merged) };
                let Some(merge) = merge else { continue };
                sources += merged.len();
                parts += merged.len() * merge.queues.len();
                bytes += rows_bytes(&merge.chunk);
                merges.push(merge);
            }
        }
        merges
    }

    /// Puts the merged chunks that the store has written in the place of their sources. One whose sources were
    /// touched since the plan is discarded.
    pub fn adopt_merges(&mut self, merges: Vec<MovingChunk>, charges: &BTreeMap<ChunkNumber, u64>) {
        let begun = self.begun_chunks();
        let mut merged_into = BTreeMap::new();
        let mut involved: BTreeSet<QueueIndex> = BTreeSet::new();
        for MovingChunk { mut chunk, queues, .. } in merges {
            let sources = std::mem::take(&mut chunk.sources);
            let charge = charges.get(&chunk.number).copied();
            if charge.is_none() {
                sources.iter().for_each(|source| source.is_damaged.set(true));
            }
            let plans = 1;
            let is_intact =
                |source: &Rc<Chunk>| source.takers == chunk.takers && is_untouched(source, &begun, plans);
            let Some(charge) = charge.filter(|_| sources.iter().all(is_intact)) else {
                self.make_void(chunk.number);
                continue;
            };
            let chunk = Rc::new(Chunk { charge, ..chunk });
            for source in &sources {
                self.retire(source);
                merged_into.insert(source.number, Rc::clone(&chunk));
            }
            involved.extend(queues);
            chunk.count_memory(self.context.memory);
            self.context.backlog.insert(chunk);
        }
        for index in involved {
            if let Some(queue) = self.queues.live_mut(index) {
                queue.waiting.merge_parts(&merged_into);
                self.context.ledger.touch_soon(self.context.now.mono, RecordKey::Cold(queue.id));
            }
        }
    }

    /// Takes a source off the account of chunks. The open batch says that it is void.
    fn retire(&mut self, source: &Rc<Chunk>) {
        let takers = source.takers.take();
        let Some(taker) = takers.first().sure("a source has takers") else { return };
        self.context.backlog.settle(source, taker.queue, self.context.ledger.open_batch());
        // No settlement needs to speak of a void chunk.
        self.context.backlog.done.remove(&source.number);
        self.make_void(source.number);
    }

    /// The chunks of which some queue has had a part. Settlement rows name them by their numbers.
    fn begun_chunks(&self) -> BTreeSet<ChunkNumber> {
        self.queues
            .iter()
            .flat_map(|queue| queue.waiting.open_chunks().chain(queue.waiting.begun_chunks()))
            .collect_tree()
    }

    /// How many of the first chunks of a group could become one; at least one.
    fn run_len(&self, chunks: &[&Rc<Chunk>], begun: &BTreeSet<ChunkNumber>) -> usize {
        let plans = 0;
        let may_merge = |chunk: &Rc<Chunk>| !chunk.is_damaged.get() && is_untouched(chunk, begun, plans);
        let first = chunks[0];
        if !may_merge(first) {
            return 1;
        }
        let span_ms_max = self.span_ms_max(first);
        let taker = first.takers.borrow().first().and_then(|taker| self.queues.by_id(taker.queue));
        let is_of_segment = taker.is_some_and(|queue| queue.is_accounted());
        let mut bytes = rows_bytes(first);
        let joins = |pair: &&[&Rc<Chunk>]| {
            let next = pair[1];
            bytes += rows_bytes(next);
            let span_ms = next.last_received_at.0.abs_diff(first.first_received_at.0);
            let fits = bytes <= CHUNK_BYTES as u64 && span_ms <= span_ms_max;
            // The first and the last time of a spool's chunk must bound all others, for its loss span.
            let is_in_order = !is_of_segment || pair[0].last_received_at <= next.first_received_at;
            fits && is_in_order && may_merge(next) && continues(pair[0], next) && has_same_clock(first, next)
        };
        1 + chunks.windows(2).take(SOURCES_MAX - 1).take_while(joins).count()
    }

    /// The longest time between the first and the last message of a merged chunk that begins with `first`.
    fn span_ms_max(&self, first: &Chunk) -> u64 {
        let queue = first.takers.borrow().first().and_then(|taker| self.queues.by_id(taker.queue));
        let age_max_ms = queue.and_then(|queue| queue.log()?.limits.age_max_ms);
        age_max_ms.map_or(u64::MAX, |age_max_ms| age_max_ms / STREAM_AGE_SHARE)
    }

    /// The chunk that replaces `sources`; `None` when there are none.
    fn merge_of(&self, sources: &[&Rc<Chunk>]) -> Option<MovingChunk> {
        let (first, last) = (sources.first()?, sources.last()?);
        let takers = first.takers.borrow().clone();
        let queues = takers.iter().map(|taker| self.queues.durable.get(&taker.queue).copied());
        let queues = queues.collect::<Option<_>>().sure("a taker is a durable queue")?;
        let chunk = Chunk {
            number: ChunkNumber(0),
            charge: 0,
            first: first.first,
            last: last.last,
            messages: sources.iter().map(|source| source.messages).sum(),
            bytes: sources.iter().map(|source| source.bytes).sum(),
            priority: first.priority,
            first_received_at: first.first_received_at,
            last_received_at: last.last_received_at,
            trusted: first.trusted,
            time_to_live_ms: sources.iter().filter_map(|source| source.time_to_live_ms).min(),
            first_offset: first.first_offset,
            // The latest of each, so that no message expires early.
            known_since: sources.iter().map(|source| source.known_since).max_by_key(|since| since.mono)?,
            arrival_offset_us: sources.iter().filter_map(|source| source.arrival_offset_us).max(),
            takers: RefCell::new(takers),
            is_recovered: first.is_recovered,
            is_damaged: Cell::new(false),
            sources: sources.iter().map(|source| Rc::clone(source)).collect(),
            memory: ChunkMemory::default(),
        };
        Some(MovingChunk { chunk, rows: Vec::new(), queues, has_stubs: false })
    }
}

/// Orders chunks by all in which the sources of a merge agree. Messages from before the start may have been
/// sent, so they stay apart from later ones.
fn compare_groups(one: &Chunk, other: &Chunk) -> Ordering {
    let traits = |chunk: &Chunk| (chunk.is_recovered, chunk.priority, lasting(chunk.time_to_live_ms));
    traits(one).cmp(&traits(other)).then_with(|| one.takers.cmp(&other.takers))
}

/// True when no taker has begun a chunk, and nothing refers to it but the account of chunks, the parts of its
/// takers and so many `plans`. A peek that is still to read the chunk refers to it too.
fn is_untouched(chunk: &Rc<Chunk>, begun: &BTreeSet<ChunkNumber>, plans: usize) -> bool {
    !begun.contains(&chunk.number) && Rc::strong_count(chunk) == 1 + chunk.takers.borrow().len() + plans
}

/// True when the rows of `next` follow those of `chunk`: in a stream, without a gap in the offsets.
fn continues(chunk: &Chunk, next: &Chunk) -> bool {
    let end_offset = chunk.first_offset.map(|first| first.saturating_add(chunk.messages.into()));
    chunk.last < next.first && end_offset == next.first_offset
}

/// True when one summary can tell the age of the messages of both chunks.
fn has_same_clock(one: &Chunk, other: &Chunk) -> bool {
    let is_steady = match (one.arrival_offset_us, other.arrival_offset_us) {
        (Some(one), Some(other)) => one.abs_diff(other) <= DRIFT_US_MAX,
        (one, other) => one == other,
    };
    is_steady && one.trusted == other.trusted
}

/// How many of the first chunks of a run stay as they are. A chunk takes later ones in only when that doubles
/// it, so a row is written again only a few times before its chunk is full.
fn staying_len(run: &[&Rc<Chunk>]) -> usize {
    let mut behind: u64 = run.iter().map(|chunk| rows_bytes(chunk)).sum();
    let outweighs_rest = |chunk: &&&Rc<Chunk>| {
        behind -= rows_bytes(chunk);
        rows_bytes(chunk) > behind
    };
    let large = run.iter().take_while(outweighs_rest).count();
    if run.len() - large < SOURCES_MIN { run.len() } else { large }
}
