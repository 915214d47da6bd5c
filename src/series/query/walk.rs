//! A walk through one series: its chunks, its staged readings and its tail as runs of readings, in order of time or of offset.
//!
//! Chunks are copied out of short read transactions, a few at a time, and decoded when the walk reaches them.
//! They may overlap each other and the readings in memory; a run ends where another piece has the next reading.
//! Of a reading that was revised, only the last version is shown. A gap takes the place of its first missing
//! reading, and ends a run too.
//!
//! Between two transactions the store may join, split and remove chunks. So a walk remembers only the key that it
//! has reached, and what it knows of the places of chunks holds for one state of the file.

mod neighbours;
mod passing;
pub(super) mod pieces;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gatewayd_store::StoreError;

use crate::encoding::chunk::{self, Chunk, Row, Unstamped};
use crate::encoding::needed::Needed;
use crate::query::condition::TypeCheck;
use crate::query::gaps::{GapBounds, SeriesGap};
use crate::query::order::{END, Key, OFFSET_MAX, Order, successor};
use crate::query::plain::Shortcuts;
use crate::query::silences::JudgedSilences;
use crate::query::snapshot::{FileState, Member};
use crate::query::{CounterReport, QueryError, Report, Source};
use crate::storage::contents::catalogue::reach::Reach;
use crate::storage::file::database::{Marker, ReadView};
use crate::storage::records::keys;
use crate::storage::records::offsets::OFFSET_FIRST;
use crate::storage::records::registry::{SeriesId, SeriesState};
pub(super) use passing::PieceShortcut;

/// Bytes of chunks that one read transaction copies at most, beyond those that hold the next reading.
const FETCH_BYTES_MAX: usize = 32 << 10;
/// Or else so many wide chunks, because each fetch also reads the pages on both sides of those that it copies.
const FETCH_CHUNKS_MAX: usize = 8;
/// Readings and bytes of a tail that are taken apart at once.
const TAIL_ROWS_MAX: usize = 256;
const TAIL_BYTES_MAX: usize = 64 << 10;
/// A walk ends when it needs more pieces and more bytes than these at once. That takes about a million readings of
/// one millisecond whose nanoseconds came in no order.
const OVERLAPPING_PIECES_MAX: usize = 256;
const OVERLAPPING_BYTES_MAX: usize = 32 << 20;

/// The file, the source and the counters that all walks of one query share.
pub(crate) struct Context<'c> {
    pub file: &'c FileState,
    pub source: &'c mut dyn Source,
    pub report: Report,
    /// See [`shortcuts`](super::plain::shortcuts).
    pub shortcuts: Shortcuts,
    pub counters: CounterReport,
    /// Watches the query's condition, if its answer is to have a notice of wrong types.
    pub types: TypeCheck,
    /// The gaps that the report has counted.
    damaged: BTreeSet<(SeriesId, (i64, i64))>,
    /// Set while readings outside the query's span are read only to judge those within it.
    pub ignores_gaps: bool,
    /// The key of the first gap that was passed since this was last taken.
    pub first_gap: Option<Key>,
    pub silences: JudgedSilences,
    /// The series and the times of the chunk that was decoded last; `None` unless the scan judges silences.
    pub decoded_times: Option<(SeriesId, Vec<i64>)>,
    /// For each series, the start and the end of the last long silence that was seen before a decoded chunk.
    pub silences_before_chunks: BTreeMap<SeriesId, [i64; 2]>,
}

impl<'c> Context<'c> {
    pub fn new(file: &'c FileState, source: &'c mut dyn Source) -> Self {
        Self {
            file,
            source,
            report: Report::default(),
            shortcuts: Shortcuts::default(),
            counters: CounterReport::default(),
            types: TypeCheck::default(),
            damaged: BTreeSet::new(),
            ignores_gaps: false,
            first_gap: None,
            silences: JudgedSilences::new(),
            decoded_times: None,
            silences_before_chunks: BTreeMap::new(),
        }
    }

    pub const fn is_succession(&self) -> bool {
        self.file.is_succession
    }

    /// Runs `read`, whose gaps are not reported.
    pub fn ignoring_gaps<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.ignores_gaps, true);
        let result = read(self);
        self.ignores_gaps = before;
        result
    }
}

/// A chunk that was copied and is not decoded yet.
struct Fetched {
    lowest: Key,
    key: Vec<u8>,
    start: i64,
    last_ms: i64,
    /// The chunk before it ends by this time.
    before_ms: Option<i64>,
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
    fn next_key(&self, order: Order) -> Key {
        order.in_chunk(&self.chunk, self.rows[self.done])
    }
}

/// Where the chunks of a series are to be looked for, in one state of the file.
#[derive(Clone, Copy)]
struct Layout {
    /// The number of the transaction that made this state.
    transaction: u64,
    reach: Reach,
    /// No chunk that begins earlier has readings to come.
    start_min: i64,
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
    /// The first and the last millisecond of each chunk of the last fetch, in the order [`Order::Oldest`].
    fetched_spans: Vec<(i64, i64)>,
    /// Bytes that the next fetch may copy; this grows as the walk goes on.
    fetch_bytes: usize,
    /// `None` before the first fetch.
    layout: Option<Layout>,
    open: Vec<Open>,
    /// No staged reading to come is before this key; [`END`] once they are open.
    next_staged: Key,
    tail: Vec<TailRow<'m>>,
    tail_done: usize,
    /// By the offset of a reading's first version, that of its last, if this is a revision in memory.
    revised: BTreeMap<u64, u64>,
    /// The gaps within the walk, each with its key, or with [`END`] once it is passed.
    gaps: Vec<(Key, GapBounds)>,
    /// The lowest of those keys.
    next_gap: Key,
    /// The time of a reading that the last decoded chunk has after the walked times.
    beyond_ms: Option<i64>,
    /// The first and the last millisecond of the chunk that a fetch has offered last.
    offered: Option<(i64, i64)>,
}

impl<'m> Walk<'m> {
    pub fn new(member: &'m Member, order: Order, keys: Range<Key>) -> Self {
        let extent = member.series.extent;
        // A revision that is packed during the walk keeps its time, and has any later offset.
        let offset_max = if order == Order::Offset { extent.offset_bound() - 1 } else { OFFSET_MAX };
        let mut stored = order.bounds((extent.first, extent.last), (0, offset_max));
        let revised = revisions_in_memory(member);
        let entry = |row: &'m Row, estimated| TailRow { key: order.of_row(row), row, estimated };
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
            stored.0 = successor(newest.key);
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
            fetched_spans: Vec::new(),
            fetch_bytes: 0,
            layout: None,
            open: Vec::new(),
            next_staged: END,
            tail,
            tail_done: 0,
            revised,
            gaps: Vec::new(),
            next_gap: END,
            beyond_ms: None,
            offered: None,
        };
        walk.add_gaps(&member.gaps, keys.start);
        walk.restart(keys.start);
        walk
    }

    /// Gives back all memory; the walk goes on at `from`, which is not before the last run.
    pub fn restart(&mut self, from: Key) {
        let reached = self.covered.start;
        self.forget_chunks_before(from);
        let stored = if from > self.stored.1 { END } else { from.max(self.stored.0) };
        self.covered = stored..stored;
        self.fetched = Vec::new();
        self.open = Vec::new();
        self.fetched_bytes = 0;
        if let Some(layout) = &mut self.layout
            && from < reached
        {
            layout.start_min = i64::MIN;
        }
        // A query for the newest readings mostly wants few. Any other takes the small chunks of a series together,
        // but a walk that was interrupted once will hardly get to a second full one.
        self.fetch_bytes = match (self.order, self.layout) {
            (Order::Newest, _) => 0,
            (_, Some(_)) => chunk::BYTES_MAX,
            (_, None) => 2 * chunk::BYTES_MAX,
        };
        self.tail_done = self.tail.partition_point(|entry| entry.key < from);
        let staged = &self.member.series.staged;
        let (lowest, highest) = self.order.bounds(staged.times, staged.offsets);
        self.next_staged = if staged.is_empty() || from > highest { END } else { from.max(lowest) };
    }

    /// Moves the start of the next search past the chunks of the last fetch that end before `from`, which spares
    /// reading their pages again.
    fn forget_chunks_before(&mut self, from: Key) {
        if let Some(layout) = &mut self.layout
            && !self.fetched_spans.is_empty()
        {
            let unfinished = self.fetched_spans.iter().filter(|(_, last_ms)| *last_ms >= from.0);
            // All other chunks with readings to come begin after what the fetch has covered.
            let others_start = self.covered.end.0.min(from.0);
            layout.start_min = unfinished.map(|(start, _)| *start).fold(others_start, i64::min);
        }
        self.fetched_spans = Vec::new();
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
    /// must need the same values. `None` at the end, and at a gap until [`Walk::pass_gap`].
    pub fn peek(
        &mut self,
        context: &mut Context<'_>,
        needed: Needed<'_>,
    ) -> Result<Option<(&Chunk, &[usize])>, QueryError> {
        self.peek_or_pass(context, needed, None)
    }

    /// As [`Walk::peek`], but first offers a [plain](super::plain) chunk to `shortcut`. If that takes the chunk, the
    /// walk steps over it and returns `None`.
    pub(super) fn peek_or_pass(
        &mut self,
        context: &mut Context<'_>,
        needed: Needed<'_>,
        mut shortcut: Option<&mut PieceShortcut<'_>>,
    ) -> Result<Option<(&Chunk, &[usize])>, QueryError> {
        let order = self.order;
        loop {
            let position = self.position();
            if position == END || position == self.next_gap {
                return Ok(None);
            } else if position < self.unopened() {
                if self.open.len() > 1 && self.drop_duplicate(position) {
                    continue;
                }
                break;
            }
            context.source.check()?;
            if position == self.next_in_tail() {
                self.open_tail(needed);
            } else if position == self.next_staged {
                let keys = std::mem::replace(&mut self.next_staged, END)..self.end;
                let chunks = self.member.series.staged.chunks(needed);
                if let Some(shortcut) = &mut shortcut
                    && self.pass_staged(context, &chunks, &keys, shortcut)?
                {
                    return Ok(None);
                }
                self.open_staged(chunks, &keys);
            } else if let Some(fetched) = self.fetched.pop() {
                context.report.chunks += 1;
                self.fetched_bytes -= fetched.bytes.len();
                let chunk = Unstamped::read(fetched.start, &fetched.bytes, needed);
                if let Some((chunk, shortcut)) = chunk.as_ref().zip(shortcut.as_mut())
                    && self.pass_stored(context, &fetched, chunk, shortcut)?
                {
                    return Ok(None);
                }
                self.open_chunk(&fetched, chunk.and_then(Unstamped::into_chunk), context);
            } else {
                let file = context.file;
                file.read(|view| {
                    self.fetch(view, file.transaction)?;
                    self.add_new_gaps(file, position);
                    Ok(())
                })?;
            }
            if self.is_overfull() {
                return Err(QueryError::TooMuchMemory(OVERLAPPING_BYTES_MAX));
            }
        }
        self.open.sort_unstable_by_key(|open| open.next_key(order));
        let rival = self.open.get(1).map_or(END, |open| open.next_key(order)).min(self.unopened());
        let open = &self.open[0];
        let rows = &open.rows[open.done..];
        let count = rows.partition_point(|row| order.in_chunk(&open.chunk, *row) < rival).max(1);
        Ok(Some((&open.chunk, &rows[..count])))
    }

    /// Steps over the older version of a reading that two pieces have next. A salvage can link in a stale chunk, which
    /// stays until the disk takes the audit's writes.
    fn drop_duplicate(&mut self, position: Key) -> bool {
        let order = self.order;
        let offset = |open: &Open| open.chunk.stamps.offsets[open.rows[open.done]];
        // The offsets of format 1 are stand-ins, which different readings may share.
        let mut holders = self
            .open
            .iter_mut()
            .filter(|open| open.next_key(order) == position && offset(open) >= OFFSET_FIRST);
        let (Some(one), Some(other)) = (holders.next(), holders.next()) else { return false };
        let older = if offset(one) < offset(other) { one } else { other };
        older.done += 1;
        self.open.retain(|open| open.done < open.rows.len());
        true
    }

    /// [`Batch::next_ms`](super::batch::Batch::next_ms) and [`Batch::later_ms`](super::batch::Batch::later_ms).
    pub fn later_times(&self) -> (Option<i64>, Option<i64>) {
        let next = if self.order == Order::Oldest && !self.has_gaps() { self.position() } else { END };
        let next_ms = (next < END).then_some(next.0);
        (next_ms, next_ms.or(self.beyond_ms))
    }

    /// Whether the walk has learnt of a gap, behind it or ahead.
    pub const fn has_gaps(&self) -> bool {
        !self.gaps.is_empty()
    }

    /// Whether a decoded piece has readings to come.
    pub const fn has_open_piece(&self) -> bool {
        !self.open.is_empty()
    }

    /// Steps over the gap that is next, and reports it. False if no gap is next.
    #[inline]
    pub fn pass_gap(&mut self, context: &mut Context<'_>) -> bool {
        let is_next = self.next_gap < END && self.next_gap == self.position();
        if is_next {
            self.report_next_gap(context);
        }
        is_next
    }

    #[cold]
    fn report_next_gap(&mut self, context: &mut Context<'_>) {
        context.first_gap.get_or_insert(self.next_gap);
        for (key, gap) in self.gaps.iter_mut().filter(|(key, _)| *key == self.next_gap) {
            *key = END;
            if context.ignores_gaps {
                continue;
            }
            context.report.damaged += u64::from(context.damaged.insert((self.member.id, gap.times)));
            for watcher in &context.file.watchers {
                watcher.add(SeriesGap::of(self.member, gap));
            }
        }
        self.next_gap = self.gaps.iter().map(|(key, _)| *key).fold(END, Key::min);
    }

    /// Takes the gaps that were found after the snapshot, by this walk or by any other read.
    fn add_new_gaps(&mut self, file: &FileState, from: Key) {
        self.add_gaps(&file.gaps_of(self.member.id, &self.member.series), from);
    }

    /// Takes those of `gaps` that are new and reach into the rest of the walk, which begins at `from`.
    fn add_gaps(&mut self, gaps: &[GapBounds], from: Key) {
        for gap in gaps {
            let offsets = (gap.offsets.0.min(OFFSET_MAX), gap.offsets.1.min(OFFSET_MAX));
            let (lowest, highest) = self.order.bounds(gap.times, offsets);
            let key = lowest.max(from);
            if key <= highest && key < self.end && self.gaps.iter().all(|(_, known)| known != gap) {
                self.gaps.push((key, *gap));
                self.next_gap = self.next_gap.min(key);
            }
        }
    }

    /// Steps over the first `count` readings of the last [`Walk::peek`].
    pub fn advance(&mut self, count: usize) {
        self.open[0].done += count;
        self.open.retain(|open| open.done < open.rows.len());
    }

    fn is_overfull(&self) -> bool {
        self.fetched.len() + self.open.len() > OVERLAPPING_PIECES_MAX && self.bytes() > OVERLAPPING_BYTES_MAX
    }

    fn next_in_tail(&self) -> Key {
        self.tail.get(self.tail_done).map_or(END, |entry| entry.key)
    }

    /// No reading outside the open pieces is before this key.
    fn unopened(&self) -> Key {
        let stored = self.fetched.last().map_or(self.covered.end, |next| next.lowest.max(self.covered.start));
        stored.min(self.next_staged).min(self.next_in_tail()).min(self.next_gap).min(self.end)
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
            chunk: Chunk::of_needed(&rows, estimated, needed),
            rows: (0..rows.len()).collect(),
            done: 0,
        });
    }

    fn open_staged(&mut self, chunks: Vec<Chunk>, keys: &Range<Key>) {
        for chunk in chunks {
            let stamps = &chunk.stamps;
            let key = |row: &usize| self.order.in_chunk(&chunk, *row);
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

    /// `chunk` is `None` if it does not decode.
    fn open_chunk(&mut self, fetched: &Fetched, chunk: Option<Chunk>, context: &mut Context<'_>) {
        let Some(chunk) = chunk else {
            context.file.note_damaged_chunk(&fetched.key);
            self.add_new_gaps(context.file, fetched.lowest.max(self.covered.start));
            return;
        };
        self.note_silence_before(fetched, context);
        if let Some((id, times)) = &mut context.decoded_times {
            *id = self.member.id;
            times.clone_from(&chunk.times);
        }
        let mut rows: Vec<usize> = (0..chunk.len()).collect();
        let offsets = &chunk.stamps.offsets;
        match self.order {
            Order::Oldest if !chunk.stamps.may_be_out_of_order() => {}
            Order::Newest if !chunk.stamps.may_be_out_of_order() => rows.reverse(),
            order => rows.sort_unstable_by_key(|row| order.in_chunk(&chunk, *row)),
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
        let before = |key: Key| rows.partition_point(|row| self.order.in_chunk(&chunk, *row) < key);
        let (done, end) = (before(self.covered.start), before(self.covered.end));
        let beyond = if self.order == Order::Newest { done.checked_sub(1) } else { Some(end) };
        self.beyond_ms = beyond.and_then(|at| Some(chunk.times[*rows.get(at)?]));
        rows.truncate(end);
        if done < end {
            self.open.push(Open { chunk, rows, done });
        }
    }

    /// The layout in the state that `view` shows. `snapshot` is the transaction that the member's extent is from.
    fn layout_in(&self, view: &ReadView<'_>, snapshot: u64) -> Result<Layout, StoreError> {
        let transaction = match view.marker()? {
            Marker::Flush(number) | Marker::Old(number) => number,
            Marker::Missing => 0,
        };
        if let Some(known) = self.layout.filter(|known| known.transaction == transaction) {
            return Ok(known);
        }
        Ok(Layout {
            transaction,
            reach: reach_in(view, self.member, transaction == snapshot)?,
            start_min: i64::MIN,
        })
    }

    /// Copies the chunks that come next.
    fn fetch(&mut self, view: &ReadView<'_>, snapshot: u64) -> Result<(), StoreError> {
        let id = self.member.id;
        let from = self.covered.end;
        self.forget_chunks_before(from);
        let layout = self.layout_in(view, snapshot)?;
        self.covered = from..self.end;
        self.begin_offers(from);
        match self.order {
            Order::Oldest => {
                let start_min = layout.reach.start_min(from.0).max(layout.start_min);
                let has_bound = start_min == layout.start_min || from.0 <= self.member.series.extent.first;
                let first_start =
                    if has_bound { start_min } else { layout.reach.first_start(view, id, from.0)? };
                let first = keys::chunk(id, first_start, 0);
                view.range(&first, &keys::chunk(id, i64::MAX, u16::MAX), |key, bytes| {
                    let start = self.offer(key, bytes);
                    let is_next =
                        start.is_none_or(|start| start <= self.covered.end.0 && !self.is_past(start));
                    Ok(is_next && !self.is_overfull())
                })?;
                self.fetched_spans =
                    self.fetched.iter().map(|fetched| (fetched.start, fetched.last_ms)).collect();
            }
            Order::Newest => {
                view.range_back(
                    &keys::chunk(id, i64::MIN, 0),
                    &keys::chunk(id, !from.0, u16::MAX),
                    |key, bytes| {
                        let reach = self.offer(key, bytes).map(|start| layout.reach.end_before(start));
                        reach.is_none_or(|reach| reach >= !self.covered.end.0) && !self.is_overfull()
                    },
                )?;
            }
            Order::Offset => self.fetch_by_offset(view, from.0.cast_unsigned())?,
        }
        self.layout = Some(layout);
        let widest =
            self.fetched.iter().map(|fetched| fetched.bytes.len()).fold(chunk::BYTES_MAX, usize::max);
        let bytes_max = (FETCH_CHUNKS_MAX * widest).clamp(FETCH_BYTES_MAX, 8 * FETCH_BYTES_MAX);
        self.fetch_bytes = (self.fetch_bytes * 2 + widest).min(bytes_max);
        Ok(())
    }

    /// True for the start of a chunk that came after the snapshot.
    fn is_past(&self, start: i64) -> bool {
        start > self.member.series.extent.last
    }

    fn fetch_by_offset(&mut self, view: &ReadView<'_>, from: u64) -> Result<(), StoreError> {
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
        })?;
        if !view.has_skipped() {
            return Ok(());
        }

        // The damage may be in the index, which loses no reading. Until it is rebuilt, all chunks are looked at.
        self.fetched.clear();
        self.fetched_bytes = 0;
        view.range(&keys::chunk(id, i64::MIN, 0), &keys::chunk(id, i64::MAX, u16::MAX), |key, bytes| {
            self.offer(key, bytes);
            Ok(!self.is_overfull())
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
        let times = (start, start.saturating_add(span));
        let before_ms = self.link(times);
        let is_plain = !chunk::may_be_out_of_order(bytes);
        let mut bounds = if is_plain {
            self.order.plain_bounds(times, offsets)
        } else {
            self.order.bounds(times, offsets)
        };
        let is_wanted =
            |(lowest, highest): (Key, Key)| highest >= self.covered.start && lowest < self.covered.end;
        if !is_plain && span == 0 && is_wanted(bounds) {
            // A clock that stands still puts any number of chunks into one millisecond.
            bounds = exact_bounds(self.order, start, bytes).unwrap_or(bounds);
        }
        if !is_wanted(bounds) {
            return Some(start);
        }
        let lowest = bounds.0;
        let at = self.fetched.partition_point(|fetched| fetched.lowest > lowest);
        self.fetched_bytes += bytes.len();
        self.fetched.insert(
            at,
            Fetched {
                lowest,
                key: key.to_vec(),
                start,
                last_ms: times.1,
                before_ms,
                offset_max: offsets.1,
                bytes: bytes.to_vec(),
            },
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

/// The reach of a member's chunks in the state that `view` shows. `is_snapshot` says that the member is of that state.
pub(super) fn reach_in(view: &ReadView<'_>, member: &Member, is_snapshot: bool) -> Result<Reach, StoreError> {
    let record = if is_snapshot { None } else { view.get(&keys::of_series(keys::EXTENT, member.id))? };
    Ok(match record.as_deref().and_then(SeriesState::read) {
        // Chunks that were packed since the snapshot may overlap more than its entry says.
        Some(state) if state.extent != member.series.extent => Reach::new(&state.extent, None),
        _ => Reach::of(&member.series),
    })
}

/// The lowest and the highest key of a chunk's readings.
fn exact_bounds(order: Order, start: i64, bytes: &[u8]) -> Option<(Key, Key)> {
    let chunk = Chunk::read_needed(start, bytes, Needed::NONE)?;
    let keys = || (0..chunk.len()).map(|at| order.in_chunk(&chunk, at));
    keys().min().zip(keys().max())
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
