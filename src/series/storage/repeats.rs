//! Finds the earlier versions of a reading that comes in: to tell a resend from a reading that only looks like
//! another, and to find the point that a write revises.
//!
//! *Twins* are measured readings with the same series, exact time and payload. Twins of one message are
//! different readings, so of a message's twins as many are repeats as earlier messages have brought. A reading
//! that is later than all others of its series needs no look-up, and nothing is indexed until one is not.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use foldhash::quality::FixedState;
use gatewayd_base::hash_map::{self, Map};
use gatewayd_store::StoreError;

use crate::encoding::chunk::{self, Chunk, Row};
use crate::encoding::staged;
use crate::storage::database::SeriesFile;
use crate::storage::keys::{self, ChunkKey};
use crate::storage::registry::{Series, SeriesId};
use crate::storage::store::SeriesStore;
use crate::storage::tail::Pending;

/// Stored readings of one millisecond that a message is compared with, beyond the number of its own readings.
const COMPARED_MAX: usize = 1024;
/// The same for a shared series, in which thousands of topics may report at one time.
const SHARED_COMPARED_MAX: usize = 1 << 17;
/// The memory for the stored readings that were looked up, and as much for decoded chunks.
const CACHED_BYTES_MAX: usize = 5 << 20;
/// The memory of a millisecond in the cache, without its readings.
const MILLISECOND_BYTES: usize = 160;

/// Added to the fraction of a forwarded reading whose identifier has not come since the gateway started. Only a twin
/// from before the start can then be the same reading.
pub const NEW_SINCE_START: u32 = 1 << 30;

/// What becomes of readings that have the same series and exact time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Twins {
    /// Each is a sample of its own, unless an earlier message has brought the same payload.
    Kept,
    /// They are one point, and the last value of each field wins, as in a write to InfluxDB.
    Merged,
}

impl Twins {
    /// Whether readings with this mark of an estimate are looked at. What another gateway has estimated can be
    /// repeated, but no estimate is revised.
    fn compares(self, estimated: Option<u32>) -> bool {
        estimated.is_none_or(|start| start == 0 && self == Self::Kept)
    }
}

/// The message whose readings are being pushed.
pub(crate) struct Arrival {
    pub twins: Twins,
    readings: usize,
    /// The readings of earlier messages have lower offsets than this.
    pub first_offset: u64,
    /// The present reading repeats none from this offset on.
    original_end: u64,
    /// For each series and fingerprint, how many of its readings were taken for repeats.
    repeats: BTreeMap<(SeriesId, u64), usize>,
}

impl Arrival {
    pub const fn new(twins: Twins, readings: usize, first_offset: u64) -> Self {
        Self { twins, readings, first_offset, original_end: u64::MAX, repeats: BTreeMap::new() }
    }
}

/// The fingerprints of the first `len` readings of a tail: how many have each, and where the last one is.
#[derive(Debug)]
pub(crate) struct TailIndex {
    len: usize,
    found: Map<u64, (usize, usize)>,
}

/// The readings on flash of one series and millisecond, sorted by fingerprint and offset.
#[derive(Debug)]
struct Millisecond {
    readings: Vec<Stored>,
    /// No more than this many were read.
    count_max: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Stored {
    fingerprint: u64,
    offset: u64,
    /// Its chunk and its position there; `None` when it is staged.
    place: Option<(ChunkKey, u16)>,
}

/// A cache of the file until the next transaction, so that a millisecond and a chunk are read once for all
/// readings that name them.
#[derive(Debug, Default)]
pub(crate) struct Repeats {
    seed: u64,
    /// For each collection, an offset from which all readings came since the start. It outlasts the cache.
    start_offsets: BTreeMap<Arc<str>, u64>,
    milliseconds: BTreeMap<(SeriesId, i64, Twins), Millisecond>,
    milliseconds_bytes: usize,
    chunks: BTreeMap<ChunkKey, Chunk>,
    chunks_bytes: usize,
    /// The series of which a read has failed. Each further reading would meet the same damage.
    unreadable: BTreeSet<SeriesId>,
}

/// Where the last version of a point is.
pub(crate) enum Version {
    InTail(usize),
    Stored(Row),
}

impl Repeats {
    pub fn new(seed: u64) -> Self {
        Self { seed, ..Self::default() }
    }

    /// The file changes.
    pub fn clear_cache(&mut self) {
        *self = Self { start_offsets: std::mem::take(&mut self.start_offsets), ..Self::new(self.seed) };
    }

    /// Notes in `arrival` whether its next reading is [`NEW_SINCE_START`], and returns the fraction without that mark.
    pub fn begin_reading(&mut self, collection: &Arc<str>, fraction_ns: u32, arrival: &mut Arrival) -> u32 {
        arrival.original_end = if fraction_ns & NEW_SINCE_START == 0 {
            u64::MAX
        } else {
            *self.start_offsets.entry(Arc::clone(collection)).or_insert(arrival.first_offset)
        };
        fraction_ns & !NEW_SINCE_START
    }

    /// The readings of a tail before `offset_end` that have this fingerprint: how many, and where the last is.
    fn in_tail(
        &self,
        (readings, index): (&[Pending], &mut Option<TailIndex>),
        twins: Twins,
        fingerprint: u64,
        offset_end: u64,
    ) -> Option<(usize, usize)> {
        let index = index.get_or_insert_with(|| TailIndex { len: 0, found: hash_map::map(self.seed) });
        for pending in readings[index.len..].iter().take_while(|pending| pending.row.offset < offset_end) {
            if let Some(of_row) = self.fingerprint(&pending.row, twins) {
                let (count, position) = index.found.entry(of_row).or_default();
                *count += 1;
                *position = index.len;
            }
            index.len += 1;
        }
        index.found.get(&fingerprint).copied()
    }

    /// The hash that twins share, or the versions of a point. A reading without a measured time has no twins.
    fn fingerprint(&self, row: &Row, twins: Twins) -> Option<u64> {
        let payload = match twins {
            Twins::Kept => row.measured.then_some(&row.payload[..])?,
            Twins::Merged => &[],
        };
        let parts = (row.time, row.fraction_ns, row.identity.as_deref(), payload);
        Some(FixedState::with_seed(self.seed).hash_one(parts))
    }

    /// The readings on flash that have the fingerprint of `row`, the last version last.
    fn on_flash(
        &mut self,
        file: &SeriesFile,
        (id, series): (SeriesId, &Series),
        row: &Row,
        arrival: &Arrival,
    ) -> Result<&[Stored], StoreError> {
        let is_packed =
            series.extent.chunks > 0 && (series.extent.first..=series.extent.last).contains(&row.time);
        if !is_packed && !series.staged.overlaps(row.time, row.time) {
            return Ok(&[]);
        }
        let count_max =
            if series.origin.is_some() { COMPARED_MAX + arrival.readings } else { SHARED_COMPARED_MAX };
        let key = (id, row.time, arrival.twins);
        let suffices =
            |known: &Millisecond| known.readings.len() < known.count_max || known.count_max >= count_max;
        if !self.milliseconds.get(&key).is_some_and(suffices) {
            let mut found = Millisecond { readings: Vec::new(), count_max };
            self.read_staged(series, key, &mut found);
            if is_packed {
                self.read_chunks(file, series, key, &mut found)?;
            }
            found.readings.sort_unstable();
            found.readings.shrink_to_fit();
            let bytes = MILLISECOND_BYTES + size_of_val(&found.readings[..]);
            if self.milliseconds_bytes + bytes > CACHED_BYTES_MAX {
                self.milliseconds.clear();
                self.milliseconds_bytes = 0;
            }
            self.milliseconds_bytes += bytes;
            self.milliseconds.insert(key, found);
        }
        let fingerprint = self.fingerprint(row, arrival.twins);
        let readings = &self.milliseconds[&key].readings;
        Ok(&readings[equal_range(readings, |stored| Some(stored.fingerprint).cmp(&fingerprint))])
    }

    fn read_staged(
        &self,
        series: &Series,
        (_, time, twins): (SeriesId, i64, Twins),
        found: &mut Millisecond,
    ) {
        if !series.staged.overlaps(time, time) {
            return;
        }
        let records =
            series.staged.records().filter(|record| record.time == time && twins.compares(record.estimated));
        for (row, _) in staged::rows(records) {
            let stored = |fingerprint| Stored { fingerprint, offset: row.offset, place: None };
            found.readings.extend(self.fingerprint(&row, twins).map(stored));
        }
    }

    fn read_chunks(
        &mut self,
        file: &SeriesFile,
        series: &Series,
        (id, time, twins): (SeriesId, i64, Twins),
        found: &mut Millisecond,
    ) -> Result<(), StoreError> {
        if self.unreadable.contains(&id) {
            return Err(StoreError::NotOpen);
        }
        let from = keys::chunk(id, time.saturating_sub(series.extent.span_max), 0);
        let read = |key: &[u8], bytes: &[u8]| {
            let Some((key, (_, start, _))) = key.try_into().ok().zip(keys::read_chunk(key)) else {
                return true;
            };
            // The readings of a chunk of format 1 have no offsets yet, by which a revision could name them.
            let has_time = !chunk::is_old(bytes)
                && chunk::peek(bytes).is_some_and(|summary| {
                    twins.compares(summary.estimated) && start.saturating_add(summary.span) >= time
                });
            let Some(chunk) = has_time.then(|| self.decoded(key, bytes)).flatten() else { return true };
            let positions = equal_range(&chunk.times, |other| other.cmp(&time));
            for (row, at) in chunk.rows_in(positions.clone()).iter().zip(positions) {
                let place = u16::try_from(at).ok().map(|at| (key, at));
                let stored = |fingerprint| Stored { fingerprint, offset: row.offset, place };
                found.readings.extend(self.fingerprint(row, twins).map(stored));
            }
            found.readings.len() < found.count_max
        };
        let result = file.read(|view| view.range_back(&from, &keys::chunk(id, time, u16::MAX), read));
        if result.is_err() {
            self.unreadable.insert(id);
        }
        result
    }

    fn decoded(&mut self, key: ChunkKey, bytes: &[u8]) -> Option<&Chunk> {
        if !self.chunks.contains_key(&key) {
            let chunk = Chunk::read(keys::read_chunk(&key)?.1, bytes)?;
            if self.chunks_bytes + chunk.bytes() > CACHED_BYTES_MAX {
                self.chunks.clear();
                self.chunks_bytes = 0;
            }
            self.chunks_bytes += chunk.bytes();
            self.chunks.insert(key, chunk);
        }
        self.chunks.get(&key)
    }

    fn row(&mut self, file: &SeriesFile, series: &Series, stored: Stored) -> Option<Row> {
        let Some((key, at)) = stored.place else {
            let record = series.staged.records().find(|record| record.offset == stored.offset);
            return staged::rows(record.into_iter()).pop().map(|(row, _)| row);
        };
        let bytes = if self.chunks.contains_key(&key) {
            Vec::new()
        } else {
            file.read(|view| view.get(&key)).ok()??
        };
        let at = usize::from(at);
        self.decoded(key, &bytes)?.rows_in(at..at + 1).pop()
    }
}

// If the file cannot be read, storing a reading twice is better than losing it. So errors count as nothing found.
impl SeriesStore {
    /// True when an earlier message has brought this reading.
    pub(crate) fn is_repeat(&mut self, id: SeriesId, row: &Row, arrival: &mut Arrival) -> bool {
        let Some(fingerprint) = self.repeats.fingerprint(row, Twins::Kept) else { return false };
        let original_end = arrival.original_end;
        // All readings of a tail came since the start.
        let tail = self.tails.get_mut(&id).filter(|_| original_end == u64::MAX);
        let tail = tail.and_then(|tail| tail.indexed(row.time, Twins::Kept));
        let pending =
            tail.and_then(|tail| self.repeats.in_tail(tail, Twins::Kept, fingerprint, arrival.first_offset));
        let stored = self.registry.get(id).map_or(0, |series| {
            let twins = self.repeats.on_flash(&self.file, (id, series), row, arrival).unwrap_or_default();
            twins.partition_point(|twin| twin.offset < original_end)
        });
        let earlier = stored + pending.map_or(0, |(count, _)| count);
        if earlier == 0 {
            return false;
        }
        let repeats = arrival.repeats.entry((id, fingerprint)).or_default();
        *repeats += 1;
        *repeats <= earlier
    }

    /// The last version of the point that `row` belongs to. A reading without a time of its own can only belong
    /// to one of the same message.
    pub(crate) fn last_version(&mut self, id: SeriesId, row: &Row, arrival: &Arrival) -> Option<Version> {
        let is_same = |other: &Row| {
            (other.time, other.fraction_ns, &other.identity) == (row.time, row.fraction_ns, &row.identity)
                && (row.measured || other.offset >= arrival.first_offset)
        };
        let fingerprint = self.repeats.fingerprint(row, Twins::Merged)?;
        if let Some(tail) = self.tails.get_mut(&id)
            && let Some(indexed) = tail.indexed(row.time, Twins::Merged)
            && let Some((_, at)) = self.repeats.in_tail(indexed, Twins::Merged, fingerprint, u64::MAX)
        {
            let Pending { row: other, estimated, .. } = &tail.readings()[at];
            return (is_same(other) && !(row.measured && estimated.is_some())).then_some(Version::InTail(at));
        }
        if !row.measured {
            return None;
        }
        let (file, series) = (&self.file, self.registry.get(id)?);
        let stored = *self.repeats.on_flash(file, (id, series), row, arrival).ok()?.last()?;
        self.repeats.row(file, series, stored).filter(is_same).map(Version::Stored)
    }
}

/// The positions of the sorted items that `order` finds equal.
fn equal_range<T>(items: &[T], order: impl Fn(&T) -> std::cmp::Ordering) -> Range<usize> {
    items.partition_point(|item| order(item).is_lt())..items.partition_point(|item| order(item).is_le())
}
