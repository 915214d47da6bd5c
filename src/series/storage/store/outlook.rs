//! How long a history each collection will hold at its present rate, and which limit ends it.

use std::collections::BTreeMap;

use crate::storage::contents::limits::Bounds;
use crate::storage::records::options::usable_bytes;
use crate::storage::records::registry::{Extent, Series};
use crate::storage::records::retention::{DAY_MS, HOUR_MS};
use crate::storage::store::{SeriesStore, room};
use gatewayd_base::sort::{CollectTree, CompactSort};

/// A series that has been silent for this long does not count towards the rate.
const SILENT_MS: i64 = 7 * DAY_MS;
/// About the size of a full chunk.
const CHUNK_BYTES: u64 = 4096;

/// The limit that ends a collection's history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Limit {
    Retention,
    /// The collection's `bytes_max`.
    Collection,
    /// The cap of the file, which it shares with other collections.
    File,
    /// The disk is down to its reserve.
    Reserve,
    /// The disk's free space beyond the reserve is needed for the backlog, so surplus readings do not grow.
    Backlog,
}

/// The history that a collection will hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outlook {
    pub holds_ms: u64,
    pub limit: Limit,
}

/// What a collection holds, and how fast that grows.
#[derive(Clone, Copy, Default)]
struct Growth {
    bytes: u64,
    bytes_per_day: u64,
    /// The age of its oldest reading.
    age_ms: i64,
}

impl SeriesStore {
    /// The outlook of each collection that grows. A collection has none until it has an hour of stored
    /// readings, or while the clock has never been trusted.
    #[must_use]
    pub fn outlooks(&self) -> BTreeMap<&str, Outlook> {
        let growths = self.growths();
        let assured_bytes = |name: &str, growth: &Growth| growth.demand_bytes(self.limits.wanted(name));
        let demands: Vec<(&str, u64)> =
            growths.iter().map(|(name, growth)| (*name, assured_bytes(name, growth))).collect();
        let cap_bytes = usable_bytes(self.options.bytes_max);
        let room_bytes = self.within_hold(cap_bytes);
        let room_limit = if room_bytes < cap_bytes { Limit::Reserve } else { Limit::File };

        // Surplus readings share what the assured ones leave, each collection by its rate.
        let wants_surplus = |name: &str, growth: &Growth| {
            growth.demand_bytes(self.limits.wanted(name).outer()) > assured_bytes(name, growth)
        };
        let with_surplus = growths.iter().filter(|(name, growth)| wants_surplus(name, growth));
        let surplus_bytes_per_day: u64 = with_surplus.map(|(_, growth)| growth.bytes_per_day).sum();
        let surplus_room_bytes = room_bytes.min(self.surplus_hold_bytes.unwrap_or(u64::MAX));
        let spare_bytes =
            demands.iter().fold(surplus_room_bytes, |spare, (_, bytes)| spare.saturating_sub(*bytes));

        let growing =
            growths.iter().filter(|(_, growth)| growth.bytes_per_day > 0 && growth.age_ms >= HOUR_MS);
        let outlook = |name: &str, growth: &Growth| {
            let others = demands.iter().filter(|(other, _)| *other != name).map(|(_, bytes)| *bytes);
            let mut file_bytes = share_bytes(room_bytes, others.collect());
            let mut file_limit = room_limit;
            if wants_surplus(name, growth) {
                let surplus_bytes = scaled(spare_bytes, growth.bytes_per_day, surplus_bytes_per_day);
                let with_surplus_bytes = assured_bytes(name, growth).saturating_add(surplus_bytes);
                if with_surplus_bytes < file_bytes
                    && surplus_room_bytes < room_bytes
                    && room_limit == Limit::File
                {
                    file_limit = Limit::Backlog;
                }
                file_bytes = file_bytes.min(with_surplus_bytes);
            }
            let rules = self.rules(name);
            let limit = if rules.bytes_max < file_bytes { Limit::Collection } else { file_limit };
            let holds_ms =
                scaled(rules.bytes_max.min(file_bytes), DAY_MS.unsigned_abs(), growth.bytes_per_day);
            match rules.retention_ms.map(i64::unsigned_abs) {
                Some(kept_ms) if kept_ms <= holds_ms => {
                    Outlook { holds_ms: kept_ms, limit: Limit::Retention }
                }
                _ => Outlook { holds_ms, limit },
            }
        };
        growing.map(|(name, growth)| (*name, outlook(name, growth))).collect_tree()
    }

    /// The limit for which a collection loses readings that its retention would keep. `None` while it is far from all
    /// limits, as after a disk has been full for a while.
    #[must_use]
    pub fn size_limit(&self, collection: &str) -> Option<Limit> {
        // Room is made by whole chunks, and pages are not full, so a limit applies well before it is reached.
        let is_near = |bytes: u64, bytes_max: u64| bytes + CHUNK_BYTES >= bytes_max / 2;
        let own = self.registry.collection_bytes().find(|(name, _)| *name == collection);
        let (own_bytes, all_bytes) =
            (own.map_or(0, |(_, bytes)| bytes), room::chunk_bytes(self) + self.log.bytes());
        let (bounds, file_bytes) = (self.limits.in_force(collection), self.usable_bytes());
        let is_held = self.surplus_hold_bytes.is_some_and(|held_bytes| held_bytes < file_bytes / 8 * 7);
        if !bounds.has_surplus_bytes && bounds.bytes_max < file_bytes && is_near(own_bytes, bounds.bytes_max)
        {
            Some(Limit::Collection)
        } else if self.hold.is_some() {
            Some(Limit::Reserve)
        } else if is_held && all_bytes < file_bytes / 8 * 7 && is_near(own_bytes, bounds.bytes_max) {
            Some(Limit::Backlog)
        } else {
            is_near(all_bytes, file_bytes).then_some(Limit::File)
        }
    }

    /// The rate of a series is its bytes over the time since its oldest reading.
    fn growths(&self) -> BTreeMap<&str, Growth> {
        let mut growths: BTreeMap<&str, Growth> = BTreeMap::new();
        let Some(now_ms) = self.retention.reached_ms else { return growths };
        for (_, series) in
            self.registry.iter().filter(|(_, series)| series.extent.chunks > 0 || !series.staged.is_empty())
        {
            let extent = as_if_packed(series);
            let growth = growths.entry(&series.collection).or_default();
            let age_ms = now_ms.max(extent.last).saturating_sub(extent.first);
            growth.bytes += extent.bytes;
            growth.age_ms = growth.age_ms.max(age_ms);
            if now_ms.saturating_sub(extent.last) < SILENT_MS {
                let span_ms = age_ms.max(HOUR_MS).unsigned_abs();
                growth.bytes_per_day += scaled(extent.bytes, DAY_MS.unsigned_abs(), span_ms);
            }
        }
        growths
    }
}

impl Growth {
    /// The bytes that a collection with these bounds would reach in a file without a cap.
    fn demand_bytes(&self, bounds: Bounds) -> u64 {
        if self.bytes_per_day == 0 {
            return self.bytes;
        }
        let of_retention =
            |kept_ms: i64| scaled(self.bytes_per_day, kept_ms.unsigned_abs(), DAY_MS.unsigned_abs());
        bounds.retention_ms.map_or(u64::MAX, of_retention).min(bounds.bytes_max)
    }
}

/// The extent of a series with its staged readings, which will pack as well as those before them.
fn as_if_packed(series: &Series) -> Extent {
    let Extent { readings, bytes, .. } = series.extent;
    let mut extent = series.stored_extent();
    if readings > 0 {
        extent.bytes = extent.bytes.min(scaled(bytes, extent.readings, readings));
    }
    extent
}

/// The bytes that one collection gets beside others with these demands. The largest collection loses when the
/// file is full, so all that want more than an equal share end up with the same.
fn share_bytes(mut file_bytes: u64, mut demands: Vec<u64>) -> u64 {
    demands.compact_sort();
    let mut sharers = demands.len() as u64 + 1;
    for demand in demands {
        file_bytes -= demand.min(file_bytes / sharers);
        sharers -= 1;
    }
    file_bytes
}

/// `value` times `numerator` over `denominator`, or the largest number if that is less.
fn scaled(value: u64, numerator: u64, denominator: u64) -> u64 {
    u64::try_from(u128::from(value) * u128::from(numerator) / u128::from(denominator)).unwrap_or(u64::MAX)
}
