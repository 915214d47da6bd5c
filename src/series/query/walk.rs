//! A walk through one series: its chunks, its staged readings and its tail as runs of readings, in order of time or of offset.
//!
//! Chunks are copied out of short read transactions, a few at a time, and decoded when the walk reaches them.
//! They may overlap each other and the readings in memory; a run ends where another piece has the next reading.
//! Of a reading that was revised, only the last version is shown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gatewayd_store::StoreError;

use crate::encoding::chunk::{self, Chunk, Row};
use crate::encoding::slots::Needed;
use crate::query::snapshot::Member;
use crate::query::{QueryError, Report, Source};
use crate::storage::database::{ReadView, SeriesFile};
use crate::storage::keys;

/// Bytes of chunks that one read transaction copies at most, beyond those that hold the next reading.
const FETCH_BYTES_MAX: usize = 32 << 10;
/// Readings and bytes of a tail that are taken apart at once.
const TAIL_ROWS_MAX: usize = 256;
const TAIL_BYTES_MAX: usize = 64 << 10;

/// A reading's sort key in an [`Order`]. No two readings of a collection have the same key.
pub(crate) type Key = (i64, i64);

/// A key after that of every reading.
pub(crate) const END: Key = (i64::MAX, i64::MAX);

/// No offset is higher.
const OFFSET_MAX: u64 = 1 << 62;

/// The order of a walk. Readings of one millisecond are ordered by their offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Order {
    Oldest,
    Newest,
    Offset,
}

impl Order {
    pub const fn key(self, time: i64, offset: u64) -> Key {
        match self {
            Self::Oldest => (time, offset.cast_signed()),
            Self::Newest => (!time, !offset.cast_signed()),
            Self::Offset => (offset.cast_signed(), 0),
        }
    }

    /// The keys of a span of time, or for [`Order::Offset`] of offsets.
    pub const fn keys(self, span: Range<i64>) -> Range<Key> {
        match self {
            Self::Oldest | Self::Offset => (span.start, i64::MIN)..(span.end, i64::MIN),
            Self::Newest => (span.end.saturating_neg(), i64::MIN)..(span.start.saturating_neg(), i64::MIN),
        }
    }

    /// Bounds of the keys of readings within these times and offsets.
    fn bounds(self, times: (i64, i64), offsets: (u64, u64)) -> (Key, Key) {
        let (one, other) = (self.key(times.0, offsets.0), self.key(times.1, offsets.1));
        (one.min(other), one.max(other))
    }
}

/// The file, the source and the counters that all walks of one query share.
pub(crate) struct Context<'c> {
    file: &'c SeriesFile,
    pub source: &'c mut dyn Source,
    pub report: Report,
    damaged: BTreeSet<Vec<u8>>,
}

impl<'c> Context<'c> {
    pub fn new(file: &'c SeriesFile, source: &'c mut dyn Source) -> Self {
        Self { file, source, report: Report::default(), damaged: BTreeSet::new() }
    }
}

/// A chunk that was copied and is not decoded yet.
struct Fetched {
    lowest: Key,
    key: Vec<u8>,
    start: i64,
    offset_max: u64,
    bytes: Vec<u8>,
}

/// A decoded piece with the readings that are still to come.
struct Open {
    chunk: Chunk,
    rows: Vec<usize>,
    done: usize,
}

impl Open {
    fn key(&self, order: Order, row: usize) -> Key {
        order.key(self.chunk.times[row], self.chunk.stamps.offsets[row])
    }

    fn next_key(&self, order: Order) -> Key {
        self.key(order, self.rows[self.done])
    }
}

/// A reading of the tail, with its key in the walk's order.
struct TailRow<'m> {
    key: Key,
    row: &'m Row,
    /// The number of the gateway's start that estimated its time.
    estimated: Option<u32>,
}

/// An iterator over the readings of one series, from its chunks and from memory, in runs that are in one
/// [`Order`].
pub(crate) struct Walk<'m> {
    member: &'m Member,
    order: Order,
    end: Key,
    /// The lowest and the highest key that chunks may have.
    stored: (Key, Key),
    /// Stored readings with these keys are in `fetched` or `open`, or done.
    covered: Range<Key>,
    /// Chunks that wait to be decoded; the last one is next.
    fetched: Vec<Fetched>,
    fetched_bytes: usize,
    /// Bytes that the next fetch may copy; this grows as the walk goes on.
    fetch_bytes: usize,
    /// No chunk that begins earlier has readings to come.
    start_min: i64,
    open: Vec<Open>,
    /// No staged reading to come is before this key; [`END`] once they are open.
    next_staged: Key,
    tail: Vec<TailRow<'m>>,
    tail_done: usize,
    /// By the offset of a reading's first version, that of its last, if this is a revision in memory.
    revised: BTreeMap<u64, u64>,
}

impl<'m> Walk<'m> {
    pub fn new(member: &'m Member, order: Order, keys: Range<Key>) -> Self {
        let extent = member.series.extent;
        // A revision that is packed during the walk keeps its time, and has any later offset.
        let offset_max = if order == Order::Offset { extent.offset_bound() - 1 } else { OFFSET_MAX };
        let mut stored = order.bounds((extent.first, extent.last), (0, offset_max));
        let revised = revisions_in_memory(member);
        let entry =
            |row: &'m Row, estimated| TailRow { key: order.key(row.time, row.offset), row, estimated };
        let current =
            member.tail().iter().filter(|of| is_current(&revised, of.row.first_offset(), of.row.offset));
        let mut tail: Vec<_> = current.map(|pending| entry(&pending.row, pending.estimated)).collect();
        if extent.chunks == 0 {
            stored.0 = END;
        } else if let (Order::Newest, Some(newest)) = (order, &member.series.newest)
            && !revised.contains_key(&newest.offset)
        {
            // The most frequent query, for the newest reading, is answered without a chunk.
            let newest = entry(newest, None);
            stored.0 = (newest.key.0, newest.key.1.saturating_add(1));
            tail.push(newest);
        }
        tail.sort_unstable_by_key(|entry| entry.key);
        let mut walk = Self {
            member,
            order,
            end: keys.end,
            stored,
            covered: END..END,
            fetched: Vec::new(),
            fetched_bytes: 0,
            fetch_bytes: 0,
            start_min: i64::MIN,
            open: Vec::new(),
            next_staged: END,
            tail,
            tail_done: 0,
            revised,
        };
        walk.restart(keys.start);
        walk
    }

    /// Gives back all memory; the walk goes on at `from`, which is not before the last run.
    pub fn restart(&mut self, from: Key) {
        let stored = if from > self.stored.1 { END } else { from.max(self.stored.0) };
        self.covered = stored..stored;
        self.fetched = Vec::new();
        self.open = Vec::new();
        self.fetched_bytes = 0;
        // A query for the newest readings mostly wants few. Any other takes the small chunks of a series together.
        self.fetch_bytes = if self.order == Order::Newest { 0 } else { 2 * chunk::BYTES_MAX };
        self.tail_done = self.tail.partition_point(|entry| entry.key < from);
        let staged = &self.member.series.staged;
        let (lowest, highest) = self.order.bounds(staged.times, staged.offsets);
        self.next_staged = if staged.is_empty() || from > highest { END } else { from.max(lowest) };
    }

    /// About the memory that the walk holds.
    pub fn bytes(&self) -> usize {
        self.fetched_bytes + self.open.iter().map(|open| open.chunk.bytes()).sum::<usize>()
    }

    /// No reading to come is before this key; [`END`] when none is to come.
    pub fn position(&self) -> Key {
        let next = self.open.iter().map(|open| open.next_key(self.order)).fold(self.unopened(), Key::min);
        if next < self.end { next } else { END }
    }

    /// The next readings, as rows of a chunk. They stay the next until [`Walk::advance`]. All calls of one walk
    /// must need the same slots.
    pub fn peek(
        &mut self,
        context: &mut Context<'_>,
        needed: Needed<'_>,
    ) -> Result<Option<(&Chunk, &[usize])>, QueryError> {
        let order = self.order;
        loop {
            let position = self.position();
            if position == END {
                return Ok(None);
            } else if position < self.unopened() {
                break;
            }
            context.source.check()?;
            if position == self.next_in_tail() {
                self.open_tail(needed);
            } else if position == self.next_staged {
                self.open_staged(needed);
            } else if let Some(fetched) = self.fetched.pop() {
                self.open_chunk(fetched, context, needed);
            } else {
                context.file.read(|view| self.fetch(view))?;
            }
        }
        self.open.sort_unstable_by_key(|open| open.next_key(order));
        let rival = self.open.get(1).map_or(END, |open| open.next_key(order)).min(self.unopened());
        let open = &self.open[0];
        let rows = &open.rows[open.done..];
        let count = rows.partition_point(|row| open.key(order, *row) < rival).max(1);
        Ok(Some((&open.chunk, &rows[..count])))
    }

    /// Steps over the first `count` readings of the last [`Walk::peek`].
    pub fn advance(&mut self, count: usize) {
        self.open[0].done += count;
        self.open.retain(|open| open.done < open.rows.len());
    }

    fn next_in_tail(&self) -> Key {
        self.tail.get(self.tail_done).map_or(END, |entry| entry.key)
    }

    /// No reading outside the open pieces is before this key.
    fn unopened(&self) -> Key {
        let stored = self.fetched.last().map_or(self.covered.end, |next| next.lowest.max(self.covered.start));
        stored.min(self.next_staged).min(self.next_in_tail()).min(self.end)
    }

    fn open_tail(&mut self, needed: Needed<'_>) {
        let rest = &self.tail[self.tail_done..];
        let estimated = rest[0].estimated;
        let rows_max = if self.order == Order::Newest && self.tail_done == 0 { 1 } else { TAIL_ROWS_MAX };
        let mut rows = Vec::new();
        let mut bytes = 0;
        for TailRow { row, .. } in rest.iter().take(rows_max).take_while(|entry| entry.estimated == estimated)
        {
            rows.push((*row).clone());
            bytes += row.payload.len();
            if bytes > TAIL_BYTES_MAX {
                break;
            }
        }
        self.tail_done += rows.len();
        self.open.push(Open {
            chunk: Chunk::of_slots(&rows, estimated, needed),
            rows: (0..rows.len()).collect(),
            done: 0,
        });
    }

    fn open_staged(&mut self, needed: Needed<'_>) {
        let keys = std::mem::replace(&mut self.next_staged, END)..self.end;
        for chunk in self.member.series.staged.chunks(needed) {
            let stamps = &chunk.stamps;
            let key = |row: &usize| self.order.key(chunk.times[*row], stamps.offsets[*row]);
            let mut rows: Vec<usize> = (0..chunk.len()).collect();
            rows.retain(|row| keys.contains(&key(row)));
            if !self.revised.is_empty() {
                rows.retain(|row| is_current(&self.revised, stamps.first_offset(*row), stamps.offsets[*row]));
            }
            rows.sort_unstable_by_key(key);
            if !rows.is_empty() {
                self.open.push(Open { chunk, rows, done: 0 });
            }
        }
    }

    fn open_chunk(&mut self, fetched: Fetched, context: &mut Context<'_>, needed: Needed<'_>) {
        context.report.chunks += 1;
        self.fetched_bytes -= fetched.bytes.len();
        let Some(chunk) = Chunk::read_slots(fetched.start, &fetched.bytes, needed) else {
            context.report.damaged += u64::from(context.damaged.insert(fetched.key));
            return;
        };
        let mut rows: Vec<usize> = (0..chunk.len()).collect();
        let offsets = &chunk.stamps.offsets;
        match self.order {
            Order::Oldest => {}
            Order::Newest => rows.reverse(),
            Order::Offset => rows.sort_unstable_by_key(|row| offsets[*row]),
        }
        let bound = self.member.series.extent.offset_bound();
        if fetched.offset_max >= bound || !self.revised.is_empty() {
            // A revision that was packed after the snapshot stands in for the version that it has removed.
            rows.retain(|row| {
                let first = chunk.stamps.first_offset(*row);
                let packed = if self.order == Order::Offset { offsets[*row] } else { first };
                packed < bound && !self.revised.contains_key(&first)
            });
        }
        let before =
            |key: Key| rows.partition_point(|row| self.order.key(chunk.times[*row], offsets[*row]) < key);
        let (done, end) = (before(self.covered.start), before(self.covered.end));
        rows.truncate(end);
        if done < end {
            self.open.push(Open { chunk, rows, done });
        }
    }

    /// Copies the chunks that come next.
    fn fetch(&mut self, view: &ReadView) -> Result<(), StoreError> {
        let id = self.member.id;
        let extent = self.member.series.extent;
        let from = self.covered.end;
        self.covered = from..self.end;
        match self.order {
            Order::Oldest => {
                let first = keys::chunk(id, from.0.saturating_sub(extent.span_max).max(self.start_min), 0);
                view.range(&first, &keys::chunk(id, i64::MAX, u16::MAX), |key, bytes| {
                    Ok(self
                        .offer(key, bytes)
                        .is_none_or(|start| start <= self.covered.end.0 && !self.is_past(start)))
                })?;
                self.start_min =
                    self.fetched.iter().map(|fetched| fetched.start).min().unwrap_or(self.start_min);
            }
            Order::Newest => {
                view.range_back(
                    &keys::chunk(id, i64::MIN, 0),
                    &keys::chunk(id, !from.0, u16::MAX),
                    |key, bytes| {
                        let reach = self.offer(key, bytes).map(|start| start.saturating_add(extent.span_max));
                        reach.is_none_or(|reach| reach >= !self.covered.end.0)
                    },
                )?;
            }
            Order::Offset => self.fetch_by_offset(view, from.0.cast_unsigned())?,
        }
        self.fetch_bytes = (self.fetch_bytes * 2 + chunk::BYTES_MAX).min(FETCH_BYTES_MAX);
        Ok(())
    }

    /// True for the start of a chunk that came after the snapshot.
    fn is_past(&self, start: i64) -> bool {
        start > self.member.series.extent.last
    }

    fn fetch_by_offset(&mut self, view: &ReadView, from: u64) -> Result<(), StoreError> {
        let id = self.member.id;
        let first = keys::index(id, from.saturating_sub(self.member.series.extent.offset_span_max));
        view.range(&first, &keys::index(id, u64::MAX), |key, value| {
            let Some((offsets, key)) = keys::read_index(key, value) else { return Ok(true) };
            if offsets.end > from
                && let Some(bytes) = view.get(&key)?
            {
                self.offer(&key, &bytes);
            }
            Ok(offsets.start.cast_signed() < self.covered.end.0)
        })
    }

    /// Keeps a chunk if it is among those that come next, and narrows `covered` to the kept chunks. Returns
    /// its start.
    fn offer(&mut self, key: &[u8], bytes: &[u8]) -> Option<i64> {
        let (_, start, number) = keys::read_chunk(key)?;
        // Until a chunk is migrated its offsets only have to tell its readings from those of its neighbours.
        let stand_in = (start.cast_unsigned() % (1 << 20)) << 20 | u64::from(number % 256) << 12;
        let upgraded = chunk::upgraded(bytes, stand_in);
        let bytes = upgraded.as_deref().unwrap_or(bytes);
        // A head that does not read is reported when the chunk is decoded.
        let (span, offsets) =
            chunk::peek(bytes).map_or((0, (0, 0)), |summary| (summary.span, summary.offsets));
        let (lowest, highest) = self.order.bounds((start, start.saturating_add(span)), offsets);
        if highest < self.covered.start || lowest >= self.covered.end {
            return Some(start);
        }
        let at = self.fetched.partition_point(|fetched| fetched.lowest > lowest);
        self.fetched_bytes += bytes.len();
        self.fetched.insert(
            at,
            Fetched { lowest, key: key.to_vec(), start, offset_max: offsets.1, bytes: bytes.to_vec() },
        );
        while let [farthest, .., next] = self.fetched.as_slice()
            && farthest.lowest > next.lowest.max(self.covered.start)
            && self.fetched_bytes > self.fetch_bytes
        {
            self.covered.end = farthest.lowest;
            self.fetched_bytes -= self.fetched.remove(0).bytes.len();
        }
        Some(start)
    }
}

fn revisions_in_memory(member: &Member) -> BTreeMap<u64, u64> {
    let staged = &member.series.staged;
    let records = (staged.revisions > 0).then(|| staged.records()).into_iter().flatten();
    let tail = member.tail().iter().map(|pending| (pending.row.revises, pending.row.offset));
    let all = records.map(|record| (record.revises, record.offset)).chain(tail);
    let mut revised = BTreeMap::new();
    revised.extend(all.filter(|(first, _)| *first != 0));
    revised
}

/// True unless a later version of this reading is in memory.
fn is_current(revised: &BTreeMap<u64, u64>, first_offset: u64, offset: u64) -> bool {
    revised.get(&first_offset).is_none_or(|last| *last == offset)
}
