//! Puts the wanted limits of the collections in force, at once or after their day.

use std::collections::BTreeMap;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::calendar;
use gatewayd_store::StoreError;

use crate::encoding::chunk::{self, Chunk};
use crate::encoding::needed::Needed;
use crate::storage::contents::limits::{Bounds, DefaultLimits, FILE, Limits, Record};
use crate::storage::records::keys;
use crate::storage::records::options::{Rules, usable_bytes};
use crate::storage::records::registry::{Series, SeriesId};
use crate::storage::records::retention::{DAY_MS, Expiry, HOUR_MS};
use crate::storage::records::tail::Tail;
use crate::storage::store::SeriesStore;

impl SeriesStore {
    /// Sets the limits of the collections, and puts them in force at once.
    pub fn set_rules(&mut self, collections: BTreeMap<Box<str>, Rules>) {
        self.limits.configured = collections;
        for name in self.registry.collections() {
            let in_force = self.limits.wanted(name);
            self.limits.set_record(name, Some(Record { in_force, waiting: None }));
        }
    }

    /// Sets the limits of the collections. Readings that tighter ones would remove at once stay for a day, and
    /// [`SeriesStore::take_warnings`] then says how many they are.
    pub fn change_rules(&mut self, collections: BTreeMap<Box<str>, Rules>) {
        self.record_unknown_limits();
        self.limits.configured = collections;
        self.review_limits(self.retention.trusted_ms());
        // After a failure the next transaction brings the records.
        if self.record_limits().is_err() {
            drop(self.reopen());
        }
    }

    /// Writes the limits if they have changed, or if retention has caught up by a step.
    /// A file without readings is not written for their sake.
    pub(crate) fn record_limits(&mut self) -> Result<(), StoreError> {
        let has_changed = !self.limits.unwritten.is_empty() || self.retention.has_unwritten_step();
        if !has_changed || !self.holds_readings(FILE) {
            return Ok(());
        }
        self.transact(|_, _| Ok(()))
    }

    /// Says which limits of the next rules are only defaults. A collection that holds readings keeps a more
    /// generous limit in place of those, and surplus readings beyond them while there is room.
    pub fn set_default_limits(&mut self, defaults: DefaultLimits) {
        self.limits.defaults = defaults;
        self.review_room_for_surplus();
    }

    /// The warnings that [`SeriesStore::change_rules`] would give, without changing the rules.
    /// `file_bytes_max` is the new cap of the file.
    pub fn preview_rules(
        &mut self,
        collections: BTreeMap<Box<str>, Rules>,
        defaults: DefaultLimits,
        file_bytes_max: u64,
    ) -> Vec<String> {
        self.record_unknown_limits();
        let limits = Limits { configured: collections, defaults, ..self.limits.clone() };
        let at_ms = self.retention.reached_ms;
        let preview = |(name, wanted): (Box<str>, Bounds)| {
            let record = limits.records.get(&name).copied();
            let in_force = record.map_or(Bounds::NONE, |record| record.in_force);
            let (key, readings) = self.overdue(&limits.defaults, &name, in_force, wanted, at_ms)?;
            let waiting = record.and_then(|record| record.waiting).filter(|(bounds, _)| *bounds == wanted);
            let when = match waiting {
                Some((_, until_ms)) => moment(until_ms),
                None => "a day after it takes effect".to_owned(),
            };
            Some(format!("{key} will remove {readings} stored readings {when}"))
        };
        self.all_wanted(&limits, file_bytes_max).into_iter().filter_map(preview).collect()
    }

    /// Readings of a collection that a tighter limit will remove when their day is over.
    #[must_use]
    pub fn overdue_of(&self, collection: &str) -> u64 {
        self.limits.overdue.get(collection).copied().unwrap_or(0)
    }

    pub(crate) fn expiry(&self, collection: &str) -> Option<Expiry> {
        self.offsets.get(collection)?.marks.expiry
    }

    /// The bytes of chunks and staged readings that the file may hold now.
    pub(crate) fn usable_bytes(&self) -> u64 {
        let record = self.limits.records.get(FILE);
        record.map_or_else(|| usable_bytes(self.options.bytes_max), |record| record.in_force.bytes_max)
    }

    /// Moves retention on to the trusted clock, and returns the moment that it may act on.
    pub(crate) fn advance_retention(&mut self, now_ms: Option<i64>) -> Option<i64> {
        let is_first = self.retention.trusted_ms().is_none();
        self.record_unknown_limits();
        let reached_ms = now_ms.map(|now_ms| self.retention.advance(now_ms));
        if is_first && let Some(reached_ms) = reached_ms {
            self.limits.leave_an_hour(reached_ms);
        }
        self.review_limits(reached_ms);
        reached_ms
    }

    /// A file of an earlier format has no records. A collection in it had the configured retention, unless it
    /// has readings that this would have removed before the gateway stopped.
    fn record_unknown_limits(&mut self) {
        let unknown = self.registry.collections().filter(|name| !self.limits.records.contains_key(*name));
        for name in unknown.map(Box::from).collect::<Vec<Box<str>>>() {
            let mut in_force = self.limits.wanted(&name);
            // Retention may have been some flushes behind.
            let stopped_ms = self.retention.reached_ms.map(|reached_ms| reached_ms.saturating_sub(HOUR_MS));
            if let Some((at_ms, kept_ms)) = stopped_ms.zip(in_force.outer().retention_ms)
                && self.count_before(&name, at_ms.saturating_sub(kept_ms), 0) > 0
            {
                in_force.retention_ms = None;
            }
            self.limits.set_record(&name, Some(Record { in_force, waiting: None }));
        }
    }

    /// Puts the wanted limits in force, or has them wait.
    fn review_limits(&mut self, now_ms: Option<i64>) {
        let all = self.all_wanted(&self.limits, self.options.bytes_max);
        let ended: Vec<Box<str>> =
            self.limits.records.keys().filter(|name| !all.contains_key(*name)).cloned().collect();
        for name in ended {
            self.limits.set_record(&name, None);
        }
        for (name, wanted) in all {
            let record = self.review(&name, wanted, now_ms);
            self.limits.set_record(&name, Some(record));
        }
    }

    fn review(&mut self, name: &str, wanted: Bounds, now_ms: Option<i64>) -> Record {
        let settled = Record { in_force: wanted, waiting: None };
        let Record { in_force, waiting } = self.limits.records.get(name).copied().unwrap_or(settled);
        if in_force == wanted || !self.holds_readings(name) {
            return settled;
        }
        let in_force = in_force.or_wider(wanted);
        let known = waiting.filter(|(bounds, _)| *bounds == wanted).map(|(_, until_ms)| until_ms);
        let until_ms = known.flatten().or_else(|| Some(now_ms?.saturating_add(DAY_MS)));
        let waits = Record { in_force, waiting: Some((wanted, until_ms)) };
        if now_ms.is_some() && now_ms >= until_ms {
            return settled;
        }
        if known == Some(until_ms) && self.limits.overdue.contains_key(name) {
            return waits;
        }
        let Some((key, readings)) =
            self.overdue(&self.limits.defaults, name, in_force, wanted, now_ms.or(self.retention.reached_ms))
        else {
            if now_ms.is_some() || in_force.outer().retention_ms == wanted.outer().retention_ms {
                return settled;
            }
            // The readings' age is unknown until the clock is trusted.
            self.limits.overdue.insert(name.into(), 0);
            return waits;
        };
        let cure = if key.ends_with("bytes_max") { "raise it" } else { "make it longer" };
        let verb = if name == FILE { "restart" } else { "reload" };
        let when = moment(until_ms);
        self.warnings.push(format!(
            "{key} will remove {readings} stored readings {when}; to keep them, {cure} and {verb}"
        ));
        self.limits.overdue.insert(name.into(), readings);
        waits
    }

    /// The wanted bounds of each collection that exists, and of the file.
    fn all_wanted(&self, limits: &Limits, file_bytes_max: u64) -> BTreeMap<Box<str>, Bounds> {
        let file = Bounds { bytes_max: usable_bytes(file_bytes_max), ..Bounds::NONE };
        let of_collection = |name: &str| {
            let configured = limits.configured_bounds(name);
            // A collection without stored readings has nothing to keep its limits for.
            let kept = Some(limits.wanted(name));
            let kept = kept.filter(|kept| *kept != configured && self.holds_readings(name));
            (name.into(), kept.unwrap_or(configured))
        };
        self.registry.collections().map(of_collection).chain([(FILE.into(), file)]).collect_tree()
    }

    /// True when a collection, or the file, has readings on flash or on their way there.
    fn holds_readings(&self, name: &str) -> bool {
        self.tails.values().any(|tail| *tail.collection == *name) || self.stored_series(name).next().is_some()
    }

    /// The series of a collection, or of the file, that have readings on flash.
    fn stored_series(&self, name: &str) -> impl Iterator<Item = (SeriesId, &Series)> {
        let is_stored = |series: &Series| series.extent.chunks > 0 || !series.staged.is_empty();
        let is_meant = move |series: &Series| name == FILE || *series.collection == *name;
        self.registry.iter().filter(move |(_, series)| is_meant(series) && is_stored(series))
    }

    /// The key that removes the most readings when `wanted` follows `in_force`, and how many.
    fn overdue(
        &self,
        defaults: &DefaultLimits,
        name: &str,
        in_force: Bounds,
        wanted: Bounds,
        now_ms: Option<i64>,
    ) -> Option<(String, u64)> {
        let (in_force, wanted) = (in_force.outer(), wanted.outer());
        let beyond = |bounds: Bounds| {
            let cutoff = bounds.retention_ms.zip(now_ms).map(|(kept, now_ms)| now_ms.saturating_sub(kept));
            cutoff.map_or(0, |cutoff| {
                self.count_before(name, cutoff, DAY_MS) + self.count_pending_before(name, cutoff)
            })
        };
        let is_shorter = in_force.or_wider(wanted).retention_ms != wanted.retention_ms;
        let by_age = if is_shorter { beyond(wanted).saturating_sub(beyond(in_force)) } else { 0 };
        let by_size =
            if wanted.bytes_max < in_force.bytes_max { self.count_above(name, wanted.bytes_max) } else { 0 };
        let key = match name {
            FILE => "storage.series_bytes_max".to_owned(),
            _ if by_age < by_size => format!("collection.{name}.bytes_max"),
            _ if defaults.archives.contains(name) => format!("rule.{name}.keep"),
            _ => format!("collection.{name}.retention"),
        };
        Some((key, by_age.max(by_size))).filter(|(_, readings)| *readings > 0)
    }

    /// About the readings that a collection, or the file, loses until its chunks have `bytes_max`.
    fn count_above(&self, name: &str, bytes_max: u64) -> u64 {
        let extents = || self.stored_series(name).map(|(_, series)| series.extent);
        let bytes: u64 = extents().map(|extent| extent.bytes).sum();
        let readings: u128 = extents().map(|extent| u128::from(extent.readings)).sum();
        let above = (readings * u128::from(bytes.saturating_sub(bytes_max))).div_ceil(bytes.max(1).into());
        u64::try_from(above).unwrap_or(u64::MAX)
    }

    /// The readings of a collection that retention removes at this cutoff. It removes whole chunks, so the old readings
    /// of a chunk that the cutoff divides count only if that chunk ends within `ahead_ms`.
    fn count_before(&self, name: &str, cutoff_ms: i64, ahead_ms: i64) -> u64 {
        let count = |(id, series): (SeriesId, &Series)| {
            let has_old = series.extent.chunks > 0 && series.extent.first < cutoff_ms;
            // Retention cannot remove what cannot be read, and reports that failure itself.
            let packed = if has_old { self.count_in_chunks(id, cutoff_ms, ahead_ms).unwrap_or(0) } else { 0 };
            let staged = series.staged.records().take_while(|_| series.staged.times.0 < cutoff_ms);
            packed
                + staged.filter(|record| record.time < cutoff_ms && record.estimated.is_none()).count() as u64
        };
        self.stored_series(name).map(count).sum()
    }

    fn count_pending_before(&self, name: &str, cutoff_ms: i64) -> u64 {
        let pending = self.tails.values().filter(|tail| *tail.collection == *name).flat_map(Tail::readings);
        pending.filter(|pending| pending.row.time < cutoff_ms && pending.estimated.is_none()).count() as u64
    }

    fn count_in_chunks(&self, id: SeriesId, cutoff_ms: i64, ahead_ms: i64) -> Result<u64, StoreError> {
        let file = self.file().ok_or(StoreError::NotOpen)?;
        let mut readings = 0;
        file.read(|view| {
            view.range(&keys::chunk(id, i64::MIN, 0), &keys::chunk(id, cutoff_ms, 0), |key, bytes| {
                let Some(((_, start, _), summary)) = keys::read_chunk(key).zip(chunk::peek(bytes)) else {
                    return Ok(true);
                };
                if summary.estimated.is_some() {
                    return Ok(true);
                }
                let end_ms = start.saturating_add(summary.span);
                let is_beyond = end_ms < cutoff_ms;
                if is_beyond {
                    readings += summary.readings as u64;
                } else if end_ms < cutoff_ms.saturating_add(ahead_ms)
                    && let Some(chunk) = Chunk::read_needed(start, bytes, Needed::NONE)
                {
                    readings += chunk.times.partition_point(|time| *time < cutoff_ms) as u64;
                }
                Ok(is_beyond)
            })
        })?;
        Ok(readings)
    }
}

/// When limits that wait come into force, as the end of a sentence.
fn moment(until_ms: Option<i64>) -> String {
    until_ms.map_or_else(
        || "a day after the clock is trusted".to_owned(),
        |until_ms| format!("at {}", calendar::show(until_ms)),
    )
}
