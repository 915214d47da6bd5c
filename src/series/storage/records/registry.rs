//! The series that are known: their numbers, what they are called, and how much each holds.
//!
//! The whole registry is in memory. `series_max` and a limit on the bytes of topics and tags bound it. Beyond
//! those a collection's readings go to its *shared* series, whose chunks say for each reading where it came
//! from.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use crate::encoding::chunk::Row;
use crate::encoding::staged::Staged;
use crate::storage::records::entry::Entry;
use crate::storage::records::id_map::IdMap;
use crate::storage::records::offsets::OFFSET_FIRST;
use crate::storage::records::schemas::{NotedSchema, SchemaHasher};
use crate::terms::hash_index::HashIndex;
use crate::terms::origin::Origin;
use crate::terms::signature::Signature;

/// Bytes of all origins together.
const ORIGINS_BYTES_MAX: usize = 32 << 20;

/// The kinds of time of the newest reading's copy. Up to 0.4.0 a measured one was 1, and may have lost its fraction.
const RECEIVED: u8 = 0;
const MEASURED_EXACTLY: u8 = 2;
/// The bits above the kind hold the [`Freshness`]. Earlier versions do without a copy that is not live.
const FRESHNESS_SHIFT: u32 = 2;
const KIND_MASK: u8 = (1 << FRESHNESS_SHIFT) - 1;

/// Number of a series, for the life of the file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SeriesId(pub u32);

/// How much a series holds in chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Extent {
    pub readings: u64,
    /// Bytes of chunks.
    pub bytes: u64,
    pub chunks: u64,
    /// Times of the first and the last reading.
    pub first: i64,
    pub last: i64,
    /// The longest time that one chunk spans: how far before a moment a chunk that reaches it may begin.
    pub span_max: i64,
    /// All offsets of the series' chunks are below this.
    pub offset_end: u64,
    /// The most that the offsets of one chunk differ by.
    pub offset_span_max: u64,
}

impl Extent {
    /// Counts further readings, whose earliest and latest time are given.
    pub(crate) fn include(&mut self, (first, last): (i64, i64), readings: u64) {
        let is_empty = self.readings == 0;
        self.first = if is_empty { first } else { self.first.min(first) };
        self.last = if is_empty { last } else { self.last.max(last) };
        self.readings += readings;
    }

    /// All offsets are below this, also those that chunks of format 1 are yet to get.
    pub(crate) fn offset_bound(&self) -> u64 {
        self.offset_end.max(OFFSET_FIRST)
    }

    /// The stored form: the numbers (LEB128 each; format 1 has the first six), then the newest reading if it
    /// is kept: offset, kind of time and mark (byte), payload. Its time is `last`, so one with a fraction is
    /// left out.
    pub(crate) fn put(&self, out: &mut Vec<u8>, newest: Option<&Row>) {
        let times = [self.first, self.last, self.span_max].map(i64::cast_unsigned);
        for number in [self.readings, self.bytes, self.chunks]
            .into_iter()
            .chain(times)
            .chain([self.offset_end, self.offset_span_max])
        {
            put_integer(out, number);
        }
        if let Some(newest) = newest.filter(|newest| newest.time == self.last && newest.fraction_ns == 0) {
            put_integer(out, newest.offset);
            let kind = if newest.measured { MEASURED_EXACTLY } else { RECEIVED };
            out.push(kind | (newest.freshness as u8) << FRESHNESS_SHIFT);
            out.extend_from_slice(&newest.payload);
        }
    }
}

/// The parts of a [`Series`] that change with its readings. Its `EXTENT` record has all but the entry.
#[derive(Debug, Default)]
pub(crate) struct SeriesState {
    pub extent: Extent,
    pub newest: Option<Box<Row>>,
    pub entry: Option<Arc<Entry>>,
}

impl SeriesState {
    /// Reads what [`Extent::put`] wrote.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let mut next = || reader.integer();
        let extent = Extent {
            readings: next()?,
            bytes: next()?,
            chunks: next()?,
            first: next()?.cast_signed(),
            last: next()?.cast_signed(),
            span_max: next()?.cast_signed(),
            offset_end: next().unwrap_or(0),
            offset_span_max: next().unwrap_or(0),
        };
        let newest = next()
            .zip(reader.byte())
            .filter(|(_, kind)| matches!(kind & KIND_MASK, RECEIVED | MEASURED_EXACTLY));
        let newest = newest.map(|(offset, kind)| Row {
            time: extent.last,
            offset,
            measured: kind & KIND_MASK != RECEIVED,
            freshness: Freshness::from_code((kind >> FRESHNESS_SHIFT).into()),
            payload: bytes::Bytes::copy_from_slice(reader.remaining()),
            ..Row::default()
        });
        Some(Self { extent, newest: newest.map(Box::new), entry: None })
    }
}

/// A series as the registry knows it: its collection, its origin, and how much of it is on flash.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Series {
    pub collection: Box<str>,
    /// `None` for the shared series of a collection.
    pub origin: Option<Origin>,
    pub extent: Extent,
    /// A copy of the newest stored reading, unless that is large, its time is an estimate, or a staged reading is
    /// newer.
    pub(crate) newest: Option<Box<Row>>,
    /// What the catalogue knows of its chunks.
    pub(crate) entry: Option<Arc<Entry>>,
    /// The readings that are on flash and in no chunk yet.
    pub(crate) staged: Staged,
    /// The block of the staging log that has the first of them.
    pub(crate) staged_since: u64,
    /// Retention removes none of its chunks until it has passed this time. It spares looking at the first chunk
    /// in every flush.
    pub(crate) first_chunk_end: i64,
    /// The newest time of its readings that were removed for lack of room.
    pub(crate) evicted_ms: Option<i64>,
}

impl Series {
    pub(crate) fn new(collection: Box<str>, origin: Option<Origin>) -> Self {
        Self {
            collection,
            origin,
            extent: Extent::default(),
            newest: None,
            entry: None,
            staged: Staged::default(),
            staged_since: 0,
            first_chunk_end: i64::MIN,
            evicted_ms: None,
        }
    }

    /// The extent of all its readings on flash, the staged ones too.
    pub(crate) fn stored_extent(&self) -> Extent {
        let mut extent = self.extent;
        let staged = &self.staged;
        if !staged.is_empty() {
            extent.include(staged.times, (staged.readings - staged.revisions).into());
            extent.bytes += staged.bytes() as u64;
        }
        extent
    }
}

/// The sums of a collection's series.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    series: u32,
    /// Bytes of chunks.
    bytes: u64,
    shared: Option<SeriesId>,
}

/// A series, and what a search can tell of it without following a pointer.
#[derive(Debug)]
pub(crate) struct Registered {
    /// A snapshot shares it until it changes.
    pub series: Arc<Series>,
    pub tags: Signature,
    pub schema: NotedSchema,
}

/// All series, by number and by origin.
#[derive(Debug)]
pub(crate) struct Registry {
    series: IdMap<Registered>,
    schemas: SchemaHasher,
    /// By collection and origin. Of two series with one name, it has the first.
    by_name: HashIndex,
    totals: BTreeMap<Box<str>, Totals>,
    /// Bytes of all origins.
    origins_bytes: usize,
    /// The readings in all chunks.
    readings: u64,
    next: u32,
}

impl Registry {
    pub fn new(seed: u64) -> Self {
        Self {
            series: IdMap::new(),
            schemas: SchemaHasher::default(),
            by_name: HashIndex::new(seed),
            totals: BTreeMap::new(),
            origins_bytes: 0,
            readings: 0,
            next: 1,
        }
    }

    /// Adds a series that was found on flash.
    pub fn add(&mut self, id: SeriesId, collection: Box<str>, origin: Option<Origin>) {
        self.reserve(id);
        if self.find(&collection, origin.as_ref()).is_none() {
            self.by_name.insert((&*collection, origin.as_ref()), id.0);
        }
        self.origins_bytes += origin.as_ref().map_or(0, Origin::bytes);
        let totals = self.totals.entry(collection.clone()).or_default();
        totals.series += 1;
        if origin.is_none() {
            totals.shared.get_or_insert(id);
        }
        let tags = Signature::of_series(origin.as_ref());
        let series = Arc::new(Series::new(collection, origin));
        self.series.insert(id, Registered { series, tags, schema: NotedSchema::default() });
    }

    /// Keeps new series from getting this number, or a lower one.
    pub fn reserve(&mut self, id: SeriesId) {
        self.next = self.next.max(id.0.saturating_add(1));
    }

    /// The series of `origin`; a new one while the collection has fewer than `series_max` and the origin is
    /// not long, else the shared one. The flag says that it is new, and its record has to be written.
    pub fn of(&mut self, collection: &str, origin: &Origin, series_max: u32) -> (SeriesId, bool) {
        if let Some(id) = self.find(collection, Some(origin)) {
            return (id, false);
        }
        let full = self.is_full(collection, series_max) || !self.has_room_for_name(origin);
        if full && let Some(id) = self.find(collection, None) {
            return (id, false);
        }
        let id = SeriesId(self.next);
        self.add(id, collection.into(), (!full).then(|| origin.clone()));
        (id, true)
    }

    pub fn is_full(&self, collection: &str, series_max: u32) -> bool {
        self.own_series(collection) >= series_max
    }

    /// The number of a collection's series, without the shared one.
    pub fn own_series(&self, collection: &str) -> u32 {
        let own = |totals: &Totals| totals.series.saturating_sub(totals.shared.is_some().into());
        self.totals.get(collection).map_or(0, own)
    }

    pub fn has_room_for_name(&self, origin: &Origin) -> bool {
        !origin.is_long() && self.origins_bytes + origin.bytes() <= ORIGINS_BYTES_MAX
    }

    /// The collection's shared series if that is older than the series `id`. It may then hold readings of the
    /// same origin, from before there was room for it.
    pub fn shared_before(&self, collection: &str, id: SeriesId) -> Option<SeriesId> {
        self.totals.get(collection)?.shared.filter(|shared| *shared < id)
    }

    /// The series of this origin, or the shared one for `None`.
    pub fn find(&self, collection: &str, origin: Option<&Origin>) -> Option<SeriesId> {
        self.by_name.find((collection, origin), |number| {
            let series = self.get(SeriesId(number))?;
            (series.origin.as_ref() == origin && *series.collection == *collection)
                .then_some(SeriesId(number))
        })
    }

    /// The series of all collections that may have readings of these origins, by number. `None` where a pass over all
    /// series is quicker, or where two have one name.
    pub fn with_origins<'o>(
        &self,
        origins: impl ExactSizeIterator<Item = &'o Origin>,
    ) -> Option<BTreeMap<SeriesId, &Registered>> {
        if origins.len().saturating_mul(self.totals.len()) > self.len() || self.by_name.len() != self.len() {
            return None;
        }
        let mut found = BTreeMap::new();
        for origin in origins.map(Some).chain([None]) {
            for collection in self.collections() {
                found.extend(self.find(collection, origin).and_then(|id| Some((id, self.series.get(id)?))));
            }
        }
        Some(found)
    }

    pub fn get(&self, id: SeriesId) -> Option<&Series> {
        self.series.get(id).map(|known| &*known.series)
    }

    pub fn get_mut(&mut self, id: SeriesId) -> Option<&mut Series> {
        self.series.get_mut(id).map(|known| Arc::make_mut(&mut known.series))
    }

    pub fn shared(&self, id: SeriesId) -> Option<Arc<Series>> {
        self.series.get(id).map(|known| Arc::clone(&known.series))
    }

    /// Keeps a noted schema up to date with the last payload of its series, or forgets it if that is not known.
    pub fn update_schema(&mut self, id: SeriesId, collection: &str, origin: &Origin, payload: Option<&[u8]>) {
        if let Some(known) = self.series.get(id).filter(|known| known.schema.get().is_some()) {
            known.schema.set(self.schemas.hash(collection, origin, payload));
        }
    }

    pub fn set_state(&mut self, id: SeriesId, state: SeriesState) {
        let Some(known) = self.series.get_mut(id) else { return };
        known.schema.set(None);
        let series = Arc::make_mut(&mut known.series);
        if let Some(totals) = self.totals.get_mut(&series.collection) {
            totals.bytes =
                totals.bytes.saturating_sub(series.extent.bytes).saturating_add(state.extent.bytes);
        }
        self.readings =
            self.readings.saturating_sub(series.extent.readings).saturating_add(state.extent.readings);
        series.extent = state.extent;
        series.newest = state.newest;
        series.entry = state.entry;
        series.first_chunk_end = i64::MIN;
    }

    /// Forgets a series that holds nothing.
    pub fn remove(&mut self, id: SeriesId) {
        if let Some(Registered { series, .. }) = self.series.remove(id) {
            if let Some(totals) = self.totals.get_mut(&series.collection) {
                totals.series = totals.series.saturating_sub(1);
                totals.bytes = totals.bytes.saturating_sub(series.extent.bytes);
                totals.shared.take_if(|shared| *shared == id);
            }
            self.readings = self.readings.saturating_sub(series.extent.readings);
            let origin = series.origin.as_ref();
            self.origins_bytes = self.origins_bytes.saturating_sub(origin.map_or(0, Origin::bytes));
            self.by_name.remove((&*series.collection, origin), id.0);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (SeriesId, &Series)> {
        self.series.iter().map(|(id, known)| (id, &*known.series))
    }

    /// As [`Registry::iter`], for a search.
    pub fn registered(&self) -> impl Iterator<Item = (SeriesId, &Registered)> {
        self.series.iter()
    }

    /// The bytes of each collection's chunks.
    pub fn collection_bytes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.totals.iter().map(|(name, totals)| (&**name, totals.bytes))
    }

    pub const fn readings(&self) -> u64 {
        self.readings
    }

    pub fn len(&self) -> usize {
        self.series.len()
    }

    pub fn add_collection(&mut self, name: &str) {
        self.totals.entry(name.into()).or_default();
    }

    /// Forgets a collection that has no series.
    pub fn remove_collection_if_empty(&mut self, name: &str) {
        if self.totals.get(name).is_some_and(|totals| totals.series == 0) {
            self.totals.remove(name);
        }
    }

    /// Names of all collections that have, or had, a series.
    pub fn collections(&self) -> impl Iterator<Item = &str> {
        self.totals.keys().map(|name| &**name)
    }
}

/// The stored form of a series: collection (bytes), 0 for the shared one or 1 and its origin.
pub(crate) fn put_name(out: &mut Vec<u8>, collection: &str, origin: Option<&Origin>) {
    put_bytes(out, collection.as_bytes());
    match origin {
        None => out.push(0),
        Some(origin) => {
            out.push(1);
            origin.put(out);
        }
    }
}

/// Reads what [`put_name`] wrote.
pub(crate) fn read_series(bytes: &[u8]) -> Option<(Box<str>, Option<Origin>)> {
    let mut reader = Reader::new(bytes);
    let collection = reader.string()?.into();
    match reader.byte()? {
        0 => reader.is_empty().then_some((collection, None)),
        1 => Some((collection, Some(Origin::read(reader.remaining())?))),
        _ => None,
    }
}

/// Whether `wanted` accepts where a reading came from: its series, or its own identity in a shared one.
pub(crate) fn accepts(series: &Series, identity: Option<&[u8]>, wanted: &dyn Fn(&Origin) -> bool) -> bool {
    match (&series.origin, identity) {
        (Some(origin), _) => wanted(origin),
        (None, Some(identity)) => Origin::read(identity).is_some_and(|origin| wanted(&origin)),
        (None, None) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(topic: String) -> Origin {
        Origin { topic: topic.into(), tags: Vec::new() }
    }

    #[test]
    fn what_origins_take_is_bounded_whatever_series_max_says() {
        let mut registry = Registry::new(1);
        let topic = |n: u32| origin(format!("{n:06}{}", "x".repeat(994)));
        let mut own = 0;
        for n in 0..40_000 {
            let (id, _) = registry.of("readings", &topic(n), 1_000_000);
            own += u32::from(registry.get(id).is_some_and(|series| series.origin.is_some()));
        }
        assert_eq!(own as usize, ORIGINS_BYTES_MAX / 1000);
        assert_eq!(registry.iter().count(), own as usize + 1);
        let (first, new) = registry.of("readings", &topic(0), 1_000_000);
        assert!(!new, "the known ones stay");
        registry.remove(first);
        let (again, new) = registry.of("readings", &topic(39_999), 1_000_000);
        assert!(new && registry.get(again).is_some_and(|series| series.origin.is_some()));
        for id in registry.iter().map(|(id, _)| id).collect::<Vec<_>>() {
            registry.remove(id);
        }
        assert_eq!((registry.origins_bytes, registry.by_name.len()), (0, 0));
    }

    #[test]
    fn a_series_stays_within_its_budget_of_memory() {
        const SERIES: i64 = 2500;
        let mut registry = Registry::new(1);
        let heap = allocation_counter::measure(|| {
            for number in 0..SERIES {
                registry.of("readings", &origin(format!("sensors/hall100/sensor{number:05}")), u32::MAX);
            }
        });
        let bytes = heap.bytes_current / SERIES;
        assert!(bytes <= 430, "a series takes {bytes} bytes");
    }

    #[test]
    fn a_long_origin_has_no_series_of_its_own() {
        let mut registry = Registry::new(1);
        for (topic, tag, own) in [(1024, 0, true), (1025, 0, false), (1000, 24, true), (1000, 25, false)] {
            let tags = vec![("".into(), "t".repeat(tag).into())];
            let (id, _) = registry.of("c", &Origin { topic: "x".repeat(topic).into(), tags }, 2000);
            assert_eq!(registry.get(id).is_some_and(|series| series.origin.is_some()), own, "{topic} {tag}");
        }
    }
}
