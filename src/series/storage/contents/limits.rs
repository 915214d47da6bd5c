//! The limits of the collections, and the day that passes before a tighter one removes stored readings.
//!
//! The file records the limits that are in force for each collection. The configuration says which are
//! *wanted*. If those would remove stored readings at once, the old ones stay in force for a day, also across
//! starts. A limit that the configuration leaves to its default never becomes tighter.
//!
//! A default limit is only the *assured* part. The collection keeps *surplus* readings beyond it while there is room.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::message::record::{Reader, put_integer, put_optional, read_optional};
use gatewayd_store::StoreError;
use gatewayd_store::room::ReadingsRoom;

use crate::storage::file::database::{Rows, put, remove};
use crate::storage::records::keys;
use crate::storage::records::options::Rules;
use crate::storage::records::registry::{Registry, Series, SeriesId};
use crate::storage::records::retention::{DAY_MS, HOUR_MS};

/// The name under which the usable bytes of the whole file are recorded. No collection has it.
pub(crate) const FILE: &str = "";

/// The age up to which a collection with the default retention keeps surplus readings.
pub const SURPLUS_RETENTION_MS: i64 = 400 * DAY_MS;

/// The collections whose limits are only defaults, because the configuration does not name them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DefaultLimits {
    pub retention: BTreeSet<Box<str>>,
    pub bytes_max: BTreeSet<Box<str>>,
    /// Those whose retention is the `keep` of a rule, which a warning has to name.
    pub archives: BTreeSet<Box<str>>,
    /// The room on the disk, as its owner has last granted it.
    pub room: ReadingsRoom,
}

/// The limits that are configured and those that are in force.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limits {
    pub configured: BTreeMap<Box<str>, Rules>,
    pub defaults: DefaultLimits,
    pub records: BTreeMap<Box<str>, Record>,
    /// The names whose records have changed since the last transaction.
    pub unwritten: BTreeSet<Box<str>>,
    /// For each name whose wanted limits wait, the stored readings that they would have removed.
    pub overdue: BTreeMap<Box<str>, u64>,
}

/// What the file knows of the limits of one collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub in_force: Bounds,
    /// Tighter bounds that wait, and until when. Their day begins once the clock is trusted.
    pub waiting: Option<(Bounds, Option<i64>)>,
}

/// The part of [`Rules`] that removes readings, and whether surplus readings may stay beyond each limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Bounds {
    pub retention_ms: Option<i64>,
    pub bytes_max: u64,
    pub has_surplus_time: bool,
    pub has_surplus_bytes: bool,
}

/// For each collection with a retention, the time before which its readings are too old.
pub(crate) struct Cutoffs<'l>(Vec<(&'l str, i64)>);

impl Bounds {
    pub const NONE: Self =
        Self { retention_ms: None, bytes_max: u64::MAX, has_surplus_time: false, has_surplus_bytes: false };

    /// The more generous of each pair.
    pub fn or_wider(self, other: Self) -> Self {
        let retention_ms = self.retention_ms.zip(other.retention_ms).map(|(one, other)| one.max(other));
        let wider = Self { retention_ms, bytes_max: self.bytes_max.max(other.bytes_max), ..self };
        wider.with_flags(self.flags() | other.flags())
    }

    /// The limits that not even surplus readings pass.
    pub fn outer(self) -> Self {
        let surplus_ms = if self.has_surplus_time { SURPLUS_RETENTION_MS } else { 0 };
        Self {
            retention_ms: self.retention_ms.map(|kept_ms| kept_ms.max(surplus_ms)),
            bytes_max: if self.has_surplus_bytes { u64::MAX } else { self.bytes_max },
            ..Self::NONE
        }
    }

    fn flags(self) -> u8 {
        u8::from(self.has_surplus_time) | u8::from(self.has_surplus_bytes) << 1
    }

    const fn with_flags(self, flags: u8) -> Self {
        Self { has_surplus_time: flags & 1 != 0, has_surplus_bytes: flags & 2 != 0, ..self }
    }

    fn put(self, out: &mut Vec<u8>) {
        put_optional(out, self.retention_ms.map(i64::unsigned_abs));
        put_integer(out, self.bytes_max);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let retention_ms = read_optional(reader)?.map(i64::try_from).transpose().ok()?;
        Some(Self { retention_ms, bytes_max: reader.integer()?, ..Self::NONE })
    }
}

impl Record {
    /// The stored form: retention (optional) and bytes in force; then those that wait, and until when
    /// (optional). A last byte, unless it is 0, has two flags for the surplus readings of each. Releases that do
    /// not know it pass over it, and so keep what is assured.
    fn stored(self) -> Vec<u8> {
        let mut out = Vec::new();
        self.in_force.put(&mut out);
        let mut flags = self.in_force.flags();
        if let Some((bounds, until_ms)) = self.waiting {
            bounds.put(&mut out);
            put_optional(&mut out, until_ms.map(i64::unsigned_abs));
            flags |= bounds.flags() << 2;
        }
        out.extend((flags != 0).then_some(flags));
        out
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let in_force = Bounds::read(&mut reader)?;
        let rest = reader.remaining();
        let mut reader = Reader::new(rest);
        let has_waiting = rest.len() > 1;
        let waiting =
            has_waiting.then(|| Bounds::read(&mut reader).zip(read_optional(&mut reader))).flatten();
        let flags = reader.byte().unwrap_or(0);
        let waiting =
            waiting.map(|(bounds, until_ms)| (bounds.with_flags(flags >> 2), until_ms.map(u64::cast_signed)));
        Some(Self { in_force: in_force.with_flags(flags), waiting })
    }
}

impl Limits {
    pub fn new(configured: BTreeMap<Box<str>, Rules>) -> Self {
        Self { configured, ..Self::default() }
    }

    /// Takes a record from the file, unless memory has a newer one.
    pub fn load(&mut self, name: &str, record: &[u8]) {
        if !self.unwritten.contains(name)
            && let Some(record) = Record::read(record)
        {
            self.records.insert(name.into(), record);
        }
    }

    /// The file may have lost them.
    pub fn note_all_unwritten(&mut self) {
        self.unwritten.extend(self.records.keys().cloned());
    }

    pub fn write(&self, rows: &mut Rows<'_>) -> Result<(), StoreError> {
        self.unwritten.iter().try_for_each(|name| match self.records.get(name) {
            Some(record) => put(rows, &keys::limits(name), &record.stored()),
            None => remove(rows, &keys::limits(name)),
        })
    }

    /// The bounds that the configuration alone gives a collection.
    pub fn configured_bounds(&self, name: &str) -> Bounds {
        let Rules { retention_ms, bytes_max, .. } = self.configured.get(name).copied().unwrap_or_default();
        Bounds {
            retention_ms,
            bytes_max,
            has_surplus_time: self.defaults.retention.contains(name),
            has_surplus_bytes: self.defaults.bytes_max.contains(name),
        }
    }

    /// The bounds that a collection has, or will have when their day is over.
    pub fn wanted(&self, name: &str) -> Bounds {
        let mut bounds = self.configured_bounds(name);
        let Some(Record { in_force, .. }) = self.records.get(name) else { return bounds };
        let wider = in_force.or_wider(bounds);
        if self.defaults.retention.contains(name) {
            (bounds.retention_ms, bounds.has_surplus_time) = (wider.retention_ms, wider.has_surplus_time);
        }
        if bounds.has_surplus_bytes {
            bounds.bytes_max = wider.bytes_max;
        }
        bounds
    }

    /// The bounds that remove readings of a collection now.
    pub fn in_force(&self, name: &str) -> Bounds {
        self.records.get(name).map_or(Bounds::NONE, |record| record.in_force)
    }

    pub fn allow_surplus_readings(&self) -> bool {
        self.records.values().any(|record| record.in_force.flags() != 0)
    }

    /// `now_ms` is the moment that retention has reached. Without one, nothing is too old.
    pub fn cutoffs(&self, now_ms: Option<i64>) -> Cutoffs<'_> {
        self.cutoffs_by(now_ms, |bounds| bounds.outer().retention_ms)
    }

    /// The times before which readings are surplus.
    pub fn surplus_cutoffs(&self, now_ms: Option<i64>) -> Cutoffs<'_> {
        self.cutoffs_by(now_ms, |bounds| bounds.retention_ms.filter(|_| bounds.has_surplus_time))
    }

    fn cutoffs_by(&self, now_ms: Option<i64>, age_ms: fn(Bounds) -> Option<i64>) -> Cutoffs<'_> {
        let cutoff = |record: &Record| Some(now_ms?.saturating_sub(age_ms(record.in_force)?));
        Cutoffs(self.records.iter().filter_map(|(name, record)| Some((&**name, cutoff(record)?))).collect())
    }

    /// The operator has an hour to act on a warning, however long the gateway was off.
    pub fn leave_an_hour(&mut self, now_ms: i64) {
        let waiting = self.records.values_mut().filter_map(|record| record.waiting.as_mut());
        for until_ms in waiting.filter_map(|(_, until_ms)| until_ms.as_mut()) {
            *until_ms = now_ms.saturating_add(HOUR_MS).max(*until_ms);
        }
    }

    pub fn set_record(&mut self, name: &str, record: Option<Record>) {
        let before = match record {
            Some(record) => self.records.insert(name.into(), record),
            None => self.records.remove(name),
        };
        if before != record {
            self.unwritten.insert(name.into());
        }
        if record.is_none_or(|record| record.waiting.is_none()) {
            self.overdue.remove(name);
        }
    }
}

impl Cutoffs<'_> {
    pub fn of(&self, collection: &str) -> Option<i64> {
        self.0.iter().find(|(name, _)| *name == collection).map(|(_, cutoff)| *cutoff)
    }

    /// The cutoff for the gaps of a series. Those of nameless series go by the longest retention.
    pub fn of_gaps(&self, registry: &Registry, id: SeriesId) -> Option<i64> {
        match registry.get(id) {
            Some(series) => self.of(&series.collection),
            None => self.0.iter().map(|(_, cutoff)| *cutoff).min(),
        }
    }

    /// The series to look at: none if there is no cutoff.
    pub fn series<'r>(
        &self,
        registry: &'r Registry,
    ) -> impl Iterator<Item = (SeriesId, &'r Series)> + use<'r> {
        registry.iter().take(if self.0.is_empty() { 0 } else { usize::MAX })
    }

    pub fn may_have_chunk_before(&self, series: &Series) -> bool {
        let earliest = series.extent.first.max(series.first_chunk_end);
        series.extent.chunks > 0 && self.is_too_old(series, earliest)
    }

    pub fn has_staged_before(&self, series: &Series) -> bool {
        !series.staged.is_empty() && self.is_too_old(series, series.staged.times.0)
    }

    fn is_too_old(&self, series: &Series, time: i64) -> bool {
        self.0.iter().any(|(name, cutoff)| time < *cutoff && **name == *series.collection)
    }
}
