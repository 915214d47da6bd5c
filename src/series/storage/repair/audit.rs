//! Makes the entries of `series.redb` agree with each other again after a salvage, and records what is missing.
//!
//! Each series with a key in a damaged range gets its name back and has its chunks counted. Its old extent tells how many
//! readings are lost, and the index entries without a chunk tell when they were. A series' new extent and its gaps share a
//! transaction, so the audit can be repeated after a power cut.

use std::collections::BTreeMap;

use gatewayd_store::StoreError;
use gatewayd_store::disk::PAGE_BYTES;
use gatewayd_store::pages::DamagedRange;

use crate::encoding::chunk::{self, Summary};
use crate::storage::contents::staging::Census;
use crate::storage::file::database::{Marker, Rows, SeriesFile, first_entry, get, put, remove};
use crate::storage::file::mirrors;
use crate::storage::file::names::Names;
use crate::storage::records::gaps::{self, Gap};
use crate::storage::records::keys;
use crate::storage::records::keys::start_of;
use crate::storage::records::registry::{Extent, SeriesId, SeriesState, put_name};
use crate::storage::repair::stale::StaleFilter;
use crate::terms::origin::Origin;

/// The collection of the series whose name is lost in both places.
pub(crate) const LOST_AND_FOUND: &str = "lost-and-found";
/// Looking at an entry counts as much as reading so many bytes, beside its value.
const ENTRY_COST_BYTES: usize = 512;

/// The ranges of a salvage, as far as they concern somebody.
#[derive(Debug, Default)]
pub(crate) struct Ranges(pub Vec<DamagedRange>);

impl Ranges {
    pub fn contain(&self, key: &[u8]) -> bool {
        self.0.iter().any(|range| range.keys.contains(key))
    }

    /// Those that may hold a key with this beginning.
    fn under(&self, prefix: &[u8]) -> impl Iterator<Item = &DamagedRange> {
        let last = [prefix, &[u8::MAX; keys::CHUNK_KEY_BYTES]].concat();
        self.0.iter().filter(move |range| range.keys.overlaps(prefix, &last))
    }

    pub fn touch(&self, prefix: &[u8]) -> bool {
        self.under(prefix).next().is_some()
    }

    pub fn are_uncertain(&self, prefix: &[u8]) -> bool {
        self.under(prefix).any(|range| range.is_uncertain)
    }
}

/// An audit under way. After an error it must be begun anew.
#[derive(Debug)]
pub(crate) struct Audit {
    ranges: Ranges,
    names: Names,
    /// No lost reading is taken to be later than this, unless an extent says so.
    horizon_ms: i64,
    /// The series below this number are done. 0 before the first step.
    next: u32,
    recount: Option<Recount>,
    /// The extents agree with the census, so none is an older version.
    do_extents_add_up: bool,
}

/// The audit of one series: first its chunks, then its index.
#[derive(Debug)]
struct Recount {
    id: SeriesId,
    /// The next key.
    from: Vec<u8>,
    /// The extent before the damage, or one that excludes nothing.
    before: Extent,
    is_extent_known: bool,
    is_extent_certain: bool,
    found: Extent,
    stale: StaleFilter,
    /// Some chunks were found within the damage. No parent vouches for them, so they may be older versions.
    has_salvaged_chunks: bool,
    /// The gaps of the index entries without a chunk, and the number of those.
    gaps: Vec<Gap>,
    missing_chunks: u64,
}

impl Audit {
    pub const fn new(ranges: Vec<DamagedRange>, names: Names, horizon_ms: i64) -> Self {
        Self { ranges: Ranges(ranges), names, horizon_ms, next: 0, recount: None, do_extents_add_up: false }
    }

    /// Does one transaction that reads about `bytes_max`. True after the last. `known` has the extents that memory had
    /// when the damage was met, and loses those that are accounted for.
    pub fn step(
        &mut self,
        file: &SeriesFile,
        known: &mut BTreeMap<SeriesId, Extent>,
        bytes_max: u64,
    ) -> Result<bool, StoreError> {
        let mut finished = Vec::new();
        let (is_done, _) = file.transact(false, |rows| {
            if self.next == 0 {
                self.restore_records(rows)?;
                self.next = 1;
            }
            let mut cost_bytes = 0;
            while (cost_bytes as u64) < bytes_max {
                cost_bytes += ENTRY_COST_BYTES;
                if let Some(recount) = &mut self.recount {
                    if let Some(bytes) = recount.advance(rows, &self.ranges)? {
                        cost_bytes += bytes;
                    } else {
                        recount.finish(rows, &self.ranges)?;
                        finished.push(recount.id);
                        self.recount = None;
                    }
                } else if let Some(id) = self.next_series(rows)? {
                    self.next = id.0 + 1;
                    self.recount = self.begin_series(rows, id, known.get(&id).copied())?;
                } else {
                    return Ok(true);
                }
            }
            Ok(false)
        })?;
        for id in finished {
            known.remove(&id);
        }
        Ok(is_done)
    }

    fn restore_records(&mut self, rows: &mut Rows<'_>) -> Result<(), StoreError> {
        // A salvage leaves redb's count of the entries too high, and redb asserts that count in a tree of one leaf.
        // These two entries do not fit into one.
        for key in keys::PADDING {
            put_if_changed(rows, &key, &[0; PAGE_BYTES])?;
        }
        mirrors::restore(rows, &self.ranges.0)?;
        if let Some(marker) = get(rows, keys::MARKER)?
            && matches!(Marker::read(&marker), Err(StoreError::Corrupted(_)))
        {
            remove(rows, keys::MARKER)?;
        }
        let reached = get(rows, keys::RETENTION)?.and_then(|time| time.try_into().ok());
        self.horizon_ms = self.horizon_ms.max(reached.map_or(0, i64::from_le_bytes));

        self.do_extents_add_up = self.ranges.are_uncertain(&[keys::EXTENT]) && self.extents_add_up(rows)?;

        // The copy of the names may be that of another file, or an earlier version may have run since.
        for (id, name) in &self.names.by_id {
            let key = keys::of_series(keys::SERIES, *id);
            if !self.ranges.contain(&key) && get(rows, &key)?.is_some_and(|stored| stored != *name) {
                self.names = Names::default();
                break;
            }
        }
        Ok(())
    }

    fn extents_add_up(&self, rows: &Rows<'_>) -> Result<bool, StoreError> {
        let Some(census) = get(rows, keys::CENSUS)?.and_then(|record| Census::read(&record)) else {
            return Ok(false);
        };
        let mut readings = 0u64;
        for id in self.names.by_id.keys() {
            readings = readings.saturating_add(stored_extent(rows, *id)?.map_or(0, |extent| extent.readings));
        }
        let marker = get(rows, keys::MARKER)?.and_then(|record| Marker::read(&record).ok());
        Ok(readings == census.packed_readings && marker == Some(Marker::Flush(census.transaction)))
    }

    /// The lowest series that is not done, by any trace that it has left.
    fn next_series(&self, rows: &Rows<'_>) -> Result<Option<SeriesId>, StoreError> {
        let from = SeriesId(self.next);
        let mut found: Vec<SeriesId> = self.names.by_id.range(from..).map(|(id, _)| *id).take(1).collect();
        let may_have_only_chunks = self.ranges.are_uncertain(&[keys::CHUNK])
            || (self.ranges.touch(&[keys::SERIES]) && self.ranges.touch(&[keys::EXTENT]));
        for kind in
            [keys::SERIES, keys::EXTENT].into_iter().chain(may_have_only_chunks.then_some(keys::CHUNK))
        {
            let entry = first_entry(rows, &keys::of_series(kind, from), &keys::after(kind))?;
            found.extend(entry.and_then(|(key, _)| keys::series_of(&key)));
        }
        Ok(found.into_iter().min().filter(|id| id.0 < u32::MAX))
    }

    fn begin_series(
        &self,
        rows: &mut Rows<'_>,
        id: SeriesId,
        known: Option<Extent>,
    ) -> Result<Option<Recount>, StoreError> {
        let has_ended = !self.restore_name(rows, id)?;
        let [extent_key, chunks, index] =
            [keys::EXTENT, keys::CHUNK, keys::INDEX].map(|kind| keys::of_series(kind, id));
        if !self.ranges.contain(&extent_key) && !self.ranges.touch(&chunks) && !self.ranges.touch(&index) {
            return Ok(None);
        }
        let extent = known.or(stored_extent(rows, id)?);
        let unbounded = Extent {
            chunks: 1,
            first: i64::MIN,
            last: self.horizon_ms,
            span_max: i64::MAX,
            offset_end: u64::MAX,
            ..Extent::default()
        };
        let is_extent_certain = known.is_some()
            || (extent.is_some() && (self.do_extents_add_up || !self.ranges.are_uncertain(&extent_key)));
        let deletions: Vec<_> = self.names.deletions.iter().filter(|of| of.id == id).cloned().collect();
        // Staged readings below this offset count as packed, so it must not fall.
        let offset_ends = deletions.iter().map(|of| of.offset_end).chain(extent.map(|of| of.offset_end));
        Ok(Some(Recount {
            id,
            from: chunks,
            before: extent.unwrap_or(unbounded),
            is_extent_known: extent.is_some(),
            is_extent_certain,
            found: Extent { offset_end: offset_ends.max().unwrap_or(0), ..Extent::default() },
            stale: StaleFilter {
                id,
                has_ended,
                is_index_whole: !self.ranges.touch(&index),
                extent,
                is_extent_certain,
                deletions,
            },
            has_salvaged_chunks: false,
            gaps: Vec::new(),
            missing_chunks: 0,
        }))
    }

    /// False for a series that had ended before the damage.
    fn restore_name(&self, rows: &mut Rows<'_>, id: SeriesId) -> Result<bool, StoreError> {
        let key = keys::of_series(keys::SERIES, id);
        let stored = get(rows, &key)?;
        if !self.ranges.contain(&key) {
            return Ok(stored.is_some());
        }
        let has_ended =
            self.ranges.are_uncertain(&key) && self.names.whole_bytes.is_some() && id.0 <= self.names.highest;
        match (self.names.by_id.get(&id), stored) {
            (Some(name), stored) if stored.as_ref() != Some(name) => put(rows, &key, name)?,
            (None, _) if has_ended => return remove(rows, &key).map(|()| false),
            (None, None) => {
                let mut name = Vec::new();
                let origin = Origin { topic: format!("series/{}", id.0).into(), tags: Vec::new() };
                put_name(&mut name, LOST_AND_FOUND, Some(&origin));
                put(rows, &key, &name)?;
                let gap =
                    Gap { transaction: gaps::REPORTED, ..Gap::new((i64::MIN, self.horizon_ms), (0, 0)) };
                add_gaps(rows, gaps::NAMELESS, vec![gap])?;
            }
            _ => {}
        }
        Ok(true)
    }
}

fn stored_extent(rows: &Rows<'_>, id: SeriesId) -> Result<Option<Extent>, StoreError> {
    Ok(get(rows, &keys::of_series(keys::EXTENT, id))?
        .and_then(|record| Some(SeriesState::read(&record)?.extent)))
}

fn add_gaps(rows: &mut Rows<'_>, id: SeriesId, new: Vec<Gap>) -> Result<(), StoreError> {
    let mut all = gaps::read_record(&get(rows, &keys::gaps(id))?.unwrap_or_default());
    new.into_iter().for_each(|gap| gap.add_to(&mut all));
    put(rows, &keys::gaps(id), &gaps::record(&all))
}

fn put_if_changed(rows: &mut Rows<'_>, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
    if get(rows, key)?.as_deref() == Some(value) { Ok(()) } else { put(rows, key, value) }
}

impl Recount {
    /// Looks at one entry. Returns the bytes that it has read, or `None` at the end.
    fn advance(&mut self, rows: &mut Rows<'_>, ranges: &Ranges) -> Result<Option<usize>, StoreError> {
        if self.from.first() == Some(&keys::INDEX) {
            let entry = first_entry(rows, &self.from, &keys::index(self.id, u64::MAX))?;
            return entry.map(|(key, value)| self.check_index(rows, ranges, &key, &value)).transpose();
        }
        let Some((key, bytes)) = first_entry(rows, &self.from, &keys::chunk(self.id, i64::MAX, u16::MAX))?
        else {
            self.from = keys::index(self.id, 0);
            if !self.is_extent_known {
                self.before.last = self.before.last.max(self.found.last);
            }
            return Ok(Some(0));
        };
        // A reader that could not decode a chunk has named its very key.
        let is_accused = ranges.0.iter().any(|range| range.keys.through.as_ref() == Some(&key));
        let decodes = || chunk::decodes(start_of(&key), &bytes);
        let Some(summary) = chunk::summary(&bytes).filter(|_| !is_accused || decodes()) else {
            remove(rows, &key)?;
            put(rows, &keys::damaged(&key), &bytes)?;
            return Ok(Some(bytes.len()));
        };
        self.has_salvaged_chunks |= ranges.contain(&key);
        // What the filter writes in a chunk's place is looked at next.
        if !self.stale.apply(rows, ranges, (&key, &bytes), summary)? {
            self.count(start_of(&key), bytes.len(), summary);
            if !self.stale.is_index_whole && !chunk::is_old(&bytes) {
                let value = keys::index_value(&key, summary.offsets);
                put_if_changed(rows, &keys::index(self.id, summary.offsets.0), &value)?;
            }
            if let Some(start) = summary.estimated {
                put_if_changed(rows, &keys::estimated(start, &key), &[])?;
            }
            self.from = keys::successor(&key);
        }
        Ok(Some(bytes.len()))
    }

    fn count(&mut self, start: i64, bytes: usize, summary: Summary) {
        let found = &mut self.found;
        found.include((start, start.saturating_add(summary.span)), summary.readings as u64);
        found.chunks += 1;
        found.bytes += bytes as u64;
        found.span_max = found.span_max.max(summary.span);
        found.offset_end = found.offset_end.max(summary.offsets.1.saturating_add(1));
        found.offset_span_max = found.offset_span_max.max(summary.offsets.1 - summary.offsets.0);
    }

    fn check_index(
        &mut self,
        rows: &mut Rows<'_>,
        ranges: &Ranges,
        key: &[u8],
        value: &[u8],
    ) -> Result<usize, StoreError> {
        self.from = keys::successor(key);
        let listed =
            keys::read_index(key, value).filter(|(_, chunk)| ranges.contain(chunk) || ranges.contain(key));
        let Some((offsets, chunk_key)) = listed else { return Ok(0) };
        let bytes = get(rows, &chunk_key)?.unwrap_or_default();
        if chunk::peek(&bytes).is_none_or(|summary| summary.offsets.0 != offsets.start) {
            remove(rows, key)?;
            let gap = Gap::of_starts((start_of(&chunk_key), start_of(&chunk_key)), &self.before);
            Gap { offsets: (offsets.start, gap.offsets.1.min(offsets.end - 1)), ..gap }
                .add_to(&mut self.gaps);
            self.missing_chunks += 1;
        }
        Ok(bytes.len())
    }

    fn finish(&mut self, rows: &mut Rows<'_>, ranges: &Ranges) -> Result<(), StoreError> {
        let extent_key = keys::of_series(keys::EXTENT, self.id);
        if self.stale.has_ended {
            return remove(rows, &extent_key);
        }
        let lost = self.lost_spans(ranges);
        if !lost.is_empty() {
            add_gaps(rows, self.id, lost)?;
        }
        if stored_extent(rows, self.id)? == Some(self.found) && self.is_extent_certain {
            return Ok(());
        }
        let mut record = Vec::new();
        self.found.put(&mut record, None);
        put(rows, &extent_key, &record)
    }

    fn lost_spans(&mut self, ranges: &Ranges) -> Vec<Gap> {
        let Self { id, before, found, .. } = *self;
        let chunks = keys::of_series(keys::CHUNK, id);
        // An older version of a chunk may stand in for a lost one.
        let is_uncertain = self.has_salvaged_chunks || ranges.are_uncertain(&chunks);
        let lacks_some = if self.is_extent_known {
            found.readings < before.readings || (is_uncertain && found.bytes != before.bytes)
        } else {
            self.missing_chunks > 0 || (ranges.touch(&chunks) && !self.stale.is_index_whole)
        };
        if !lacks_some {
            return Vec::new();
        }

        let mut spans = std::mem::take(&mut self.gaps);
        let does_index_tell = if self.is_extent_known {
            self.missing_chunks >= before.chunks.saturating_sub(found.chunks)
        } else {
            self.stale.is_index_whole
        };
        if is_uncertain || !does_index_tell {
            let of_ranges = ranges.0.iter().filter_map(|range| Gap::of_keys(&range.keys, id, &before));
            of_ranges.for_each(|gap| gap.add_to(&mut spans));
        }
        if spans.is_empty() {
            spans.push(Gap::of_starts((i64::MIN, i64::MAX), &before));
        }
        if self.is_extent_certain {
            spans[0].readings = before.readings.saturating_sub(found.readings);
            // The readings of an older version are among those that were found.
            spans.iter_mut().for_each(|span| span.is_counted = !is_uncertain);
        }
        spans
    }
}
