//! Surplus readings, which only a default limit keeps: they stay while there is room, and never cost another reading.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use gatewayd_base::ids::RowKey;
use gatewayd_series::{
    Cause, DefaultLimits, FlushTo, Limit, Reading, Rules, SeriesOptions, SeriesStore, Timestamp,
};
use gatewayd_store::room::ReadingsRoom;
use gatewayd_test_support::disk::{Random, SimDisk};
use gatewayd_test_support::seeds::Seeds;

use crate::series_support::{DAY, HOUR, NOW, ask, everything, flush, open, options, reading};

const MIB: u64 = 1 << 20;
const READING_BYTES: u64 = 3000;

/// What runs out first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Shortage {
    File,
    /// The collection's written `bytes_max`.
    OwnSize,
    /// The disk's room for the backlog.
    Disk,
    /// The file, under a written retention of a year. Only the size is a default.
    FileWithinRetention,
}

const SHORTAGES: [Shortage; 4] =
    [Shortage::File, Shortage::OwnSize, Shortage::Disk, Shortage::FileWithinRetention];

/// A store with a ten-year archive, and a collection `readings` that has default limits.
fn open_site(disk: &SimDisk, shortage: Shortage) -> SeriesStore {
    let mut rules = Rules { retention_ms: Some(30 * DAY), bytes_max: 3 * MIB, ..Rules::default() };
    let named = || ["readings".into()].into();
    let mut defaults = DefaultLimits { retention: named(), bytes_max: named(), ..DefaultLimits::default() };
    let mut bytes_max = 16 * MIB;
    match shortage {
        Shortage::File => {}
        Shortage::OwnSize => defaults.bytes_max.clear(),
        Shortage::Disk => (bytes_max, defaults.room.headroom_bytes) = (1024 * MIB, 100 * MIB),
        Shortage::FileWithinRetention => {
            rules.retention_ms = Some(365 * DAY);
            defaults.retention.clear();
        }
    }
    let archive = Rules { retention_ms: Some(3650 * DAY), ..Rules::default() };
    let collections = [("readings".into(), rules), ("archive".into(), archive)].into();
    let options = SeriesOptions { bytes_max, collections, ..options(None) };
    let mut store = SeriesStore::open(disk.disk(), options).unwrap().0;
    store.set_default_limits(defaults);
    store
}

/// A reading that nothing compresses.
fn noisy(random: &mut Random, collection: &str, topic: u64, time_ms: i64) -> Reading {
    let noise: Vec<u8> = (0..READING_BYTES / 8).flat_map(|_| random.next().to_le_bytes()).collect();
    Reading { collection: collection.into(), payload: noise.into(), ..reading(time_ms, topic, "") }
}

fn add(store: &mut SeriesStore, random: &mut Random, collection: &str, topic: u64, time_ms: i64) {
    store.add(noisy(random, collection, topic, time_ms));
}

fn flush_both(store: &mut SeriesStore, now_ms: Option<i64>) {
    let part = |name: &str| FlushTo { collection: name.into(), through: 0, row_key: RowKey(1) };
    store.flush(now_ms, &["archive", "readings"].map(part)).unwrap();
}

/// The readings of each collection, staged ones too.
fn counts(store: &SeriesStore) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for (id, series) in store.series() {
        *counts.entry(series.collection.to_string()).or_default() += store.extent_with_tail(id).readings;
    }
    counts
}

#[test]
fn surplus_readings_fill_the_room_and_go_before_any_other() {
    Seeds::new(0..4).run(|seed| {
        let shortage = SHORTAGES[usize::try_from(seed % 4).unwrap()];
        let (disk, random) = (SimDisk::new(seed), &mut Random::new(seed));
        if shortage == Shortage::Disk {
            disk.set_capacity(112 * MIB);
        }
        let mut store = open_site(&disk, shortage);

        // The archive is the largest collection, which a full file would cut. A month of readings fits beside it.
        let archived = 1400 + random.below(100);
        for number in 0..archived {
            add(&mut store, random, "archive", number % 3, NOW - (archived - number).cast_signed() * DAY);
            if number % 100 == 99 {
                flush_both(&mut store, Some(NOW));
            }
        }

        let (mut sent, mut removed) = (Vec::new(), BTreeMap::new());
        let topics = 1 + random.below(5);
        for day in 0..200 {
            let now_ms = NOW + day * DAY;
            for number in 0..15 + random.below(12) {
                // Some sensors report far more often than others.
                let topic = random.below(topics).min(random.below(topics));
                sent.push((topic.to_string(), now_ms - HOUR + number.cast_signed()));
                add(&mut store, random, "readings", topic, now_ms - HOUR + number.cast_signed());
            }
            if random.below(10) == 0 {
                flush_both(&mut store, None);
            }
            flush_both(&mut store, Some(now_ms));
            for removal in store.take_removals() {
                *removed.entry((removal.collection, removal.cause)).or_insert(0) += removal.readings;
            }
            if random.below(40) == 0 {
                drop(store);
                store = open_site(&disk, shortage);
            }
        }

        let counts = counts(&store);
        assert_eq!(counts["archive"], archived, "{shortage:?}");
        let cause = if shortage == Shortage::FileWithinRetention { Cause::OwnSize } else { Cause::Age };
        let missing = sent.len() as u64 - counts["readings"];
        assert_eq!(removed, BTreeMap::from([(("readings".into(), cause), missing)]), "{shortage:?}");
        assert!(counts["readings"] > 40 * 21, "{shortage:?}: only {} readings", counts["readings"]);
        for (id, series) in store.series().filter(|(_, series)| &*series.collection == "readings") {
            let topic = &*series.origin.as_ref().unwrap().topic;
            let is_recent = |(of, time_ms): &&(String, i64)| of == topic && *time_ms > NOW + 169 * DAY;
            let first_recent_ms = sent.iter().find(is_recent).map_or(i64::MAX, |(_, time_ms)| *time_ms);
            assert!(store.extent_with_tail(id).first <= first_recent_ms, "{shortage:?}: {topic}");
        }
        let history_days = counts["readings"] * 200 / sent.len() as u64;
        let foreseen_days = store.outlooks()["readings"].holds_ms / DAY.unsigned_abs();
        assert!(
            foreseen_days.abs_diff(history_days) < history_days / 3,
            "{foreseen_days}, not {history_days}"
        );
        let limit = match shortage {
            Shortage::File | Shortage::FileWithinRetention => Limit::File,
            Shortage::OwnSize => Limit::Collection,
            Shortage::Disk => Limit::Backlog,
        };
        assert_eq!(store.outlooks()["readings"].limit, limit, "{shortage:?}");
        if shortage == Shortage::Disk {
            // The file reuses its pages only roughly.
            assert!(disk.used_bytes() < 15 * MIB, "{} bytes", disk.used_bytes());
        }
    });
}

#[test]
fn an_upload_of_surplus_readings_displaces_no_other_and_its_removals_are_counted() {
    Seeds::new(0..4).run(|seed| {
        let (disk, random) = (SimDisk::new(seed), &mut Random::new(seed));
        let mut store = open_site(&disk, Shortage::File);
        let archived = 1400 + random.below(100);
        for number in 0..archived {
            add(&mut store, random, "archive", 0, NOW - (archived - number).cast_signed() * DAY);
            if number % 100 == 99 {
                flush_both(&mut store, Some(NOW));
            }
        }
        for number in 0..600 {
            add(&mut store, random, "readings", 0, NOW - (600 - number) * HOUR);
        }
        flush_both(&mut store, Some(NOW));

        // The largest flushes are more than the file's cap lets in. Many topics are staged.
        let (per_flush, topics) =
            [(500, 1), (4000, 1), (40, 40), (4000, 5)][usize::try_from(seed % 4).unwrap()];
        let uploaded = per_flush.max(1500);
        for number in 0..uploaded {
            let time_ms = NOW - 390 * DAY + (number * 350 * DAY.unsigned_abs() / uploaded).cast_signed();
            let timestamp = Timestamp::Device(gatewayd_series::ExactTime::of_ms(time_ms));
            store.add(Reading { timestamp, ..noisy(random, "readings", 1 + number % topics, NOW) });
            if number % per_flush == per_flush - 1 || number == uploaded - 1 {
                add(&mut store, random, "readings", 0, NOW + number.cast_signed());
                flush_both(&mut store, Some(NOW));
            }
        }

        let recent = 600 + uploaded.div_ceil(per_flush);
        let is_recent = |topic: &str, collection: &str| topic == "0" && collection == "readings";
        let (id, _) = store
            .series()
            .find(|(_, series)| is_recent(&series.origin.as_ref().unwrap().topic, &series.collection))
            .unwrap();
        let counts = counts(&store);
        assert_eq!((counts["archive"], store.extent_with_tail(id).readings), (archived, recent));
        let missing = recent + uploaded - counts["readings"];
        assert!(missing > 0 && store.evicted("readings") == missing, "{missing}");
        let removals = store.take_removals();
        let removals: Vec<_> = removals.iter().map(|removal| (removal.cause, removal.readings)).collect();
        assert_eq!(removals, [(Cause::AgeOnArrival, missing)]);
    });
}

fn open_with_default(disk: &SimDisk) -> SeriesStore {
    let mut store = open(disk, Some(30 * DAY));
    let retention = ["readings".into()].into();
    store.set_default_limits(DefaultLimits {
        retention,
        room: ReadingsRoom { headroom_bytes: 100 * MIB, may_borrow: false },
        ..DefaultLimits::default()
    });
    store
}

fn kept_at(store: &mut SeriesStore, now_ms: i64) -> usize {
    flush(store, Some(now_ms));
    store.trim(now_ms).unwrap();
    ask(store, &everything()).0.len()
}

#[test]
fn the_default_keeps_400_days_and_a_written_30_days_wait_for_a_day() {
    let disk = SimDisk::new(1);
    let mut store = open_with_default(&disk);
    for days in [500, 399, 100, 1] {
        store.add(reading(NOW - days * DAY, "a", days));
    }
    assert_eq!([0, 1, 2].map(|days| kept_at(&mut store, NOW + days * DAY)), [3, 3, 2]);
    for hours in [48, 70] {
        store.close().unwrap();
        store = open(&disk, Some(30 * DAY));
        assert_eq!(kept_at(&mut store, NOW + hours * HOUR), 2, "{hours}");
    }
    assert_eq!(kept_at(&mut store, NOW + 72 * HOUR), 1);
}

#[test]
fn a_retention_that_was_once_written_stays_assured() {
    let disk = SimDisk::new(2);
    let mut store = open(&disk, Some(90 * DAY));
    store.add(reading(NOW - 80 * DAY, "a", 1));
    assert_eq!(kept_at(&mut store, NOW), 1);
    for _ in 0..2 {
        store.close().unwrap();
        store = open_with_default(&disk);
        assert_eq!(kept_at(&mut store, NOW), 1);
        let retentions = [store.assured_retention_ms("readings"), store.retention_ms("readings")];
        assert_eq!(retentions, [Some(90 * DAY), Some(400 * DAY)]);
    }
}

#[test]
fn a_disk_without_room_for_the_backlog_takes_no_surplus_readings() {
    let disk = SimDisk::new(3);
    disk.set_capacity(90 * MIB);
    let mut store = open_with_default(&disk);
    store.begin_retention(NOW);
    assert_eq!(store.earliest_ms("readings", NOW), Some(NOW - 30 * DAY));
    disk.set_capacity(200 * MIB);
    flush(&mut store, Some(NOW));
    assert_eq!(store.earliest_ms("readings", NOW), Some(NOW - 400 * DAY));
}
