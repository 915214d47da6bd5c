//! Collections at the start: their settings, and the readings that both the row log and `series.redb` hold.

use std::collections::BTreeMap;

use gatewayd_base::ids::{BatchNumber, RowKey};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Now;
use gatewayd_broker::{Assured, Broker, CollectionPlan, Exceptions, Overflow, QueueBounds};
use gatewayd_config::{Config, OnCorrupt};
use gatewayd_ingest::route::{Durability, Route};
use gatewayd_series::{self as series, DefaultLimits, Rules, SeriesOptions, Start};
use gatewayd_store::room::DiskRoom;

use crate::terms::keep_intervals;

/// A reading is charged at least so much of the window.
const READING_BYTES_MIN: u64 = 128;

/// The collections' part of the configuration. `flash_quota_bytes` is what the store grants; readings have a
/// quarter.
pub(crate) fn collection_plans(config: &Config, flash_quota_bytes: u64) -> Vec<CollectionPlan> {
    let mut routes: BTreeMap<&str, Vec<&Route>> = BTreeMap::new();
    for route in &config.routes {
        routes.entry(&route.collection).or_default().push(route);
    }
    let bounds = bounds(flash_quota_bytes, routes.len());
    let intervals = keep_intervals(config);
    let plan = |(name, routes): (&str, Vec<&Route>)| {
        let except = routes.iter().flat_map(|route| &route.filters).flat_map(|filter| &filter.except);
        let topics: Vec<Box<str>> = except.map(|filter| filter.as_str().into()).collect();
        let exceptions = (!topics.is_empty()).then(|| Exceptions {
            topics,
            filters: filters_of(routes.iter().copied().filter(|route| !route.is_implied())),
        });
        let interval = intervals.get(name).copied();
        CollectionPlan {
            name: name.into(),
            filters: filters_of(routes.into_iter()),
            interval,
            exceptions,
            bounds,
        }
    };
    routes.into_iter().map(plan).collect()
}

/// Each filter of the routes once, and whether any route has its readings on flash before they are acknowledged.
fn filters_of<'r>(routes: impl Iterator<Item = &'r Route>) -> Vec<(Box<str>, bool)> {
    let mut filters: Vec<(Box<str>, bool)> = Vec::new();
    for route in routes {
        let durable = route.durability == Durability::Ack;
        for filter in &route.filters {
            match filters.iter_mut().find(|(known, _)| **known == *filter.plain) {
                Some((_, known)) => *known |= durable,
                None => filters.push((filter.plain.as_str().into(), durable)),
            }
        }
    }
    filters
}

/// The bounds on the waiting readings of each collection, when there are this many collections.
pub(crate) fn bounds(flash_quota_bytes: u64, collections: usize) -> QueueBounds {
    let bytes_max = flash_quota_bytes / 4 / (collections.max(1) as u64);
    let messages_max = u32::try_from(bytes_max / READING_BYTES_MIN).unwrap_or(u32::MAX);
    QueueBounds { messages_max, bytes_max, overflow: Overflow::DropOldest, assured: Assured::ALL }
}

/// How the series store is to be opened.
#[must_use]
pub fn series_options(config: &Config, start: Start, seed: u64) -> SeriesOptions {
    SeriesOptions {
        bytes_max: config.storage.series_bytes_max,
        reserve_free: config.storage.reserve_free,
        quarantine: config.storage.on_corrupt == OnCorrupt::Quarantine,
        collections: collection_rules(config),
        start,
        seed,
    }
}

/// How long and how much of each collection is kept.
#[must_use]
pub fn collection_rules(config: &Config) -> BTreeMap<Box<str>, Rules> {
    let rules = config.collections.iter().map(|(name, collection)| {
        let retention =
            collection.retention.value.map(|kept| i64::try_from(kept.as_millis()).unwrap_or(i64::MAX));
        let rules = Rules {
            retention_ms: retention,
            bytes_max: collection.bytes_max.value,
            series_max: collection.series_max,
        };
        (name.as_str().into(), rules)
    });
    rules.collect_tree()
}

/// The limits of collections that the configuration leaves to their defaults.
#[must_use]
pub fn default_limits(config: &Config) -> DefaultLimits {
    // Each flush brings a room that is measured.
    let room = DiskRoom::default().for_readings(config.storage.backlog_bytes_max, 0, || 0);
    let mut defaults = DefaultLimits { room, ..DefaultLimits::default() };
    for (name, collection) in &config.collections {
        let is_chosen = collection.retention.is_written || collection.is_archive;
        defaults.retention.extend((!is_chosen).then(|| name.as_str().into()));
        defaults.bytes_max.extend((!collection.bytes_max.is_written).then(|| name.as_str().into()));
        defaults.archives.extend(collection.is_archive.then(|| name.as_str().into()));
    }
    defaults
}

/// Says so if `series.redb`, whose last transaction is `found`, is an older file than the row log, which has
/// noted the transaction `noted`. The log notes one only after it is synced, so no power cut does that.
#[must_use]
pub fn check_series_transaction(noted: u64, found: u64) -> Option<String> {
    (found < noted).then(|| {
        format!(
            "files of different moments: the row log knows transaction {noted} of series.redb, which ends with \
             transaction {found}; the readings that were stored in between are missing"
        )
    })
}

/// Gives the recovered broker a receipt if `series.redb` is older than its row log, and returns the text. `found`
/// is the file's last transaction before this start has opened it; `None` if the file is damaged.
pub(crate) fn reconcile_series_age(now: Now, broker: &mut Broker, found: Option<u64>) -> Option<String> {
    let noted = broker.series_transaction();
    let older = found.and_then(|found| check_series_transaction(noted, found));
    if let Some(older) = &older {
        broker.report_damage(now, older);
    }
    // A damaged file has a receipt of its own, and the one that replaces it counts from 0.
    broker.note_series_transaction(now, found.unwrap_or(0).min(noted));
    older
}

/// The state of the row log at the start.
#[derive(Clone, Copy, Debug)]
pub struct LogState {
    /// The log was created at this start.
    pub created: bool,
    pub last_batch: BatchNumber,
    /// The bytes that the store grants for rows.
    pub quota_bytes: u64,
}

impl LogState {
    /// Says so if `series.redb`, which has these watermarks, is a newer file than the row log. A reading is
    /// stored only after its row is on flash, so no power cut does that.
    #[must_use]
    pub fn check_series_age(&self, watermarks: &BTreeMap<Box<str>, RowKey>) -> Option<String> {
        let stored = watermarks.values().max()?.batch();
        let last = self.last_batch;
        (stored > last && !self.created).then(|| {
            format!(
                "files of different moments: series.redb has readings of batch {stored}, and gateway.journal \
                 ends with batch {last}"
            )
        })
    }

    /// True when there are watermarks of a log that is gone. They say nothing about this one, now or later.
    #[must_use]
    pub fn are_foreign(&self, watermarks: &BTreeMap<Box<str>, RowKey>) -> bool {
        watermarks.values().any(|key| self.created || key.batch() > self.last_batch)
    }
}

/// Gives the recovered broker its collections, and settles the readings that the series store holds already.
/// Returns false when the series store's watermarks belong to another row log, so that it must forget them.
#[must_use]
pub(crate) fn reconcile_series(
    config: &Config,
    now: Now,
    broker: &mut Broker,
    found: &series::OpenReport,
    log: LogState,
) -> bool {
    for damage in found.damage.iter().chain(&log.check_series_age(&found.watermarks)) {
        broker.report_damage(now, damage);
    }
    broker.set_storing_readings(true);
    broker.reconcile_collections(now, &collection_plans(config, log.quota_bytes));
    if log.are_foreign(&found.watermarks) {
        return false;
    }
    for (name, key) in &found.watermarks {
        broker.settle_stored(now, name, *key);
    }
    true
}
