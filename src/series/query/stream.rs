//! A collection as a stream: its readings in the order of their offsets, a page at a time.
//!
//! A reader keeps nothing but the next offset. Chunks and tails are read alike, so stored readings join new
//! ones without a gap. A page ends before readings that are missing, and the next says that it has skipped them.

use std::ops::Range;

use bytes::Bytes;

use crate::encoding::chunk;
use crate::encoding::needed::Needed;
use crate::query::batch::{Batch, Projection};
use crate::query::merge::Merge;
use crate::query::order::Order;
use crate::query::snapshot::{FileState, Member, Snapshot};
use crate::query::walk::{Context, Walk, reach_in};
use crate::query::{Query, QueryError, Scan, wants};
use crate::storage::records::arrivals::ArrivalSpan;
use crate::storage::records::keys;
use crate::storage::records::registry::Series;
use crate::storage::store::SeriesStore;
use crate::terms::reading::{Item, StreamPage, StreamReading};
use crate::terms::time::ExactTime;

/// Readings and payload bytes that one page looks at.
const PAGE_READINGS_MAX: u64 = 4096;
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Where a reader begins. An offset beyond either end means that end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StreamStart {
    First,
    /// The reading that came last.
    Last,
    /// The next reading to come.
    Next,
    Offset(u64),
    /// Of the readings at or after this time, milliseconds since 1970, the one that came first. Older readings that
    /// came later follow too.
    Time(i64),
}

impl SeriesStore {
    /// The page that begins at `start`. Only the query's collection, topic, ACL, condition, arrivals and limit apply.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn read_page(&mut self, query: &Query, start: StreamStart) -> Result<StreamPage, QueryError> {
        self.retry_ceiling(&query.collection);
        self.follow_page(query, start)
    }

    /// As [`SeriesStore::read_page`], for a reader that asks after each reading. It does not retry a failed write
    /// each time.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn follow_page(&mut self, query: &Query, start: StreamStart) -> Result<StreamPage, QueryError> {
        self.migrate()?;
        let is_provisional = !self.sync_ceiling(&query.collection)?;
        let (offsets, skipped) = self.offsets_from(query, start)?;
        let (Range { start: from, end }, is_last) = self.narrow_to_arrivals(query, offsets);
        let takes_all = query.topic.is_none()
            && query.arrived.is_none()
            && query.allowed.is_none()
            && query.origins.is_none()
            && query.condition.is_none();
        let readings_max =
            usize::try_from(query.limit.unwrap_or(u64::MAX).min(PAGE_READINGS_MAX)).unwrap_or(0);
        let hole = self.hole_from(&query.collection, from);
        if takes_all
            && hole.is_none()
            && let Some(page) = self.take_recent(&query.collection, from, readings_max)
        {
            return Ok(StreamPage { skipped, is_provisional, ..page });
        }

        // A page ends before a hole, so that the mark goes to the reading that follows it.
        let page_end = hole
            .as_ref()
            .map(|hole| hole.start)
            .filter(|start| (from + 1..end).contains(start))
            .unwrap_or(end);
        let mut page = self.page(query, from, page_end)?;
        page.caught_up &= page_end == end && is_last;
        page.skipped |= hole.is_some_and(|hole| hole.contains(&from));
        if takes_all && page.caught_up {
            self.keep_recent(&query.collection, end);
        }
        Ok(StreamPage { skipped: skipped || page.skipped, is_provisional, ..page })
    }

    /// The offsets from `start` to the end, and whether readings before them that were asked for are gone.
    fn offsets_from(&self, query: &Query, start: StreamStart) -> Result<(Range<u64>, bool), QueryError> {
        let end = self.stream_end(&query.collection);
        let from = match start {
            StreamStart::First => Some(0),
            StreamStart::Next => None,
            StreamStart::Offset(offset) => Some(offset.min(end)),
            StreamStart::Last => self.stream_snapshot(query, 0)?.members.iter().filter_map(last_offset).max(),
            StreamStart::Time(time) => {
                let (from, skipped) = self.offset_at(query, time, end)?;
                return Ok((from..end, skipped));
            }
        };
        let removed = self.removed_end(&query.collection);
        let skipped = matches!(start, StreamStart::Offset(offset) if offset < removed);
        Ok((from.unwrap_or(end)..end, skipped))
    }

    /// The first stretch of `offsets` that may have the query's arrivals, and whether it is the last.
    fn narrow_to_arrivals(&self, query: &Query, offsets: Range<u64>) -> (Range<u64>, bool) {
        let Some(span) = &query.arrived else { return (offsets, true) };
        let arrivals = self.arrivals(&query.collection);
        let end = offsets.end;
        let first = arrivals.next_offsets(span, offsets).unwrap_or(end..end);
        let is_last = arrivals.next_offsets(span, first.end..end).is_none();
        (first, is_last)
    }

    fn stream_snapshot(&self, query: &Query, from: u64) -> Result<Snapshot, QueryError> {
        self.snapshot_from(query, from)?.ok_or_else(|| QueryError::NoCollection(query.collection.clone()))
    }

    /// The lowest offset of the readings from `time` on, or else `end`, and whether an earlier one may be missing.
    fn offset_at(&self, query: &Query, time: i64, end: u64) -> Result<(u64, bool), QueryError> {
        let snapshot = self.stream_snapshot(query, 0)?;
        let mut source = self;
        let mut context = Context::new(&snapshot.file, &mut source);
        let mut from = end;
        let mut first_missing = u64::MAX;
        for member in &snapshot.members {
            let lowest = offset_bound_at(&snapshot.file, member, time, from)?;
            let offsets = ExactTime::span(lowest.cast_signed()..from.cast_signed());
            let mut walk = Walk::new(member, Order::Offset, Order::Offset.keys(offsets));
            loop {
                if let Some((chunk, rows)) = walk.peek(&mut context, Needed::All)? {
                    if let Some(row) = rows.iter().find(|row| chunk.times[**row] >= time) {
                        from = from.min(chunk.stamps.offsets[*row]);
                        break;
                    }
                    let count = rows.len();
                    walk.advance(count);
                } else if !walk.pass_gap(&mut context) {
                    break;
                }
            }
            let gaps = snapshot.file.gaps_of(member.id, &member.series);
            let later = gaps.iter().filter(|gap| gap.times.1 >= time);
            first_missing = later.map(|gap| gap.offsets.0).fold(first_missing, u64::min);
        }
        Ok((from, first_missing < from))
    }

    fn page(&self, query: &Query, from: u64, end: u64) -> Result<StreamPage, QueryError> {
        let snapshot = self.stream_snapshot(query, from)?;
        let mut source = self;
        let members: Vec<&Member> = snapshot.members.iter().collect();
        // The condition is applied afterwards, so that a page is a bounded piece of work.
        let unconditional = Query::default();
        let projection = Projection { query: &unconditional, fields: &[], views: &[], payloads: true };
        let mut page = StreamPage { next: end, caught_up: true, ..StreamPage::default() };
        let mut seen = 0;
        let mut bytes = 0;
        let mut merge = Merge::new(
            &members,
            projection,
            Order::Offset,
            ExactTime::span(from.cast_signed()..end.cast_signed()),
        );
        let mut take = |page: &mut StreamPage, batch: &Batch<'_>, row: usize| {
            let item = batch.item(row);
            let offset = batch.stamps.offsets[row];
            if seen == PAGE_READINGS_MAX
                || bytes >= PAGE_BYTES_MAX
                || query.limit == Some(page.readings.len() as u64)
            {
                page.next = offset;
                page.caught_up = false;
                return false;
            }
            seen += 1;
            bytes += item.payload.len() + item.origin.bytes();
            let has_arrived =
                query.arrived.as_ref().is_none_or(|span| snapshot.file.arrivals.selects(span, offset, &item));
            page.readings.extend((has_arrived && wants(query, &item)).then(|| StreamReading {
                offset,
                time: batch.time(row),
                estimated: item.estimated,
                measured: item.measured,
                freshness: batch.stamps.freshness(row),
                origin: item.origin.clone(),
                payload: Bytes::copy_from_slice(item.payload),
            }));
            true
        };

        let mut context = Context::new(&snapshot.file, &mut source);
        while page.caught_up && merge.position().is_some() {
            merge.drain_next(&mut context, &mut |context, _, batch, mut rows| {
                Ok(goes_on_after_gap(&mut page, context) && rows.all(|row| take(&mut page, batch, row)))
            })?;
            goes_on_after_gap(&mut page, &mut context);
        }
        Ok(page)
    }
}

/// Calls `each` with every reading that has arrived within the span of the snapshot's query, until it returns false.
///
/// # Errors
/// See [`QueryError`].
pub fn scan_by_arrival(
    scan: &mut Scan<'_>,
    members: &[&Member],
    span: &ArrivalSpan,
    each: &mut dyn FnMut(&Item<'_>) -> bool,
) -> Result<(), QueryError> {
    let arrivals = &scan.0.file.arrivals;
    let mut from = 0;
    let mut goes_on = true;
    while goes_on && let Some(offsets) = arrivals.next_offsets(span, from..i64::MAX.cast_unsigned()) {
        from = offsets.end;
        scan.by_offset(members, offsets.start.cast_signed()..from.cast_signed(), &mut |offset, item| {
            goes_on = !arrivals.selects(span, offset, item) || each(item);
            goes_on
        })?;
    }
    Ok(())
}

impl Scan<'_> {
    /// Calls `each` with the offset and the reading, without its payload, of each reading within `offsets`.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn by_offset(
        &mut self,
        members: &[&Member],
        offsets: Range<i64>,
        each: &mut dyn FnMut(u64, &Item<'_>) -> bool,
    ) -> Result<(), QueryError> {
        let projection = Projection { query: &Query::default(), fields: &[], views: &[], payloads: false };
        Merge::new(members, projection, Order::Offset, ExactTime::span(offsets))
            .each_reading(&mut self.0, |batch, row| each(batch.stamps.offsets[row], &batch.item(row)))
    }
}

/// A lower bound on the offsets of a series' readings from `time` on, which is at most `end`. It decodes no chunk.
fn offset_bound_at(file: &FileState, member: &Member, time: i64, end: u64) -> Result<u64, QueryError> {
    let Series { staged, extent, .. } = &*member.series;
    let in_tail = member.tail().iter().filter(|pending| pending.row.time >= time);
    let mut lowest = in_tail.map(|pending| pending.row.offset).fold(end, u64::min);
    if !staged.is_empty() && staged.times.1 >= time {
        lowest = lowest.min(staged.offsets.0);
    }
    if extent.chunks == 0 || extent.last < time {
        return Ok(lowest);
    }

    // The index is in the order of offsets, so the first chunk that reaches the time decides.
    file.read(|view| {
        let first_start = reach_in(view, member, view.transaction() == Some(file.transaction))?
            .first_start(view, member.id, time)?;
        view.range(&keys::index(member.id, 0), &keys::index(member.id, lowest), |key, value| {
            let Some((offsets, key)) = keys::read_index(key, value) else { return Ok(true) };
            let Some((_, start, _)) = keys::read_chunk(&key) else { return Ok(true) };
            if start < first_start {
                return Ok(true);
            }
            let summary = view.get(&key)?.and_then(|bytes| chunk::peek(&bytes));
            let is_earlier = summary.is_some_and(|summary| start.saturating_add(summary.span) < time);
            if !is_earlier {
                lowest = lowest.min(offsets.start);
            }
            Ok(is_earlier)
        })?;
        if view.has_skipped() {
            lowest = 0;
        }
        Ok(())
    })?;
    Ok(lowest)
}

/// Marks an empty page if a gap was passed. A page with readings ends there instead, so that the mark goes to the
/// reading that follows the gap.
fn goes_on_after_gap(page: &mut StreamPage, context: &mut Context<'_>) -> bool {
    let Some((offset, ..)) = context.first_gap.take() else { return true };
    let Some(last) = page.readings.last() else {
        page.skipped = true;
        return true;
    };
    page.next = offset.cast_unsigned().max(last.offset + 1);
    page.caught_up = false;
    false
}

fn last_offset(member: &Member) -> Option<u64> {
    let Series { staged, extent, .. } = &*member.series;
    let staged = (!staged.is_empty()).then_some(staged.offsets.1);
    member
        .tail()
        .last()
        .map(|pending| pending.row.offset)
        .or(staged)
        .or_else(|| extent.offset_end.checked_sub(1))
}
