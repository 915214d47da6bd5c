//! A collection at its `series_max`: series that hold only surplus yield to new ones.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::ids::RowKey;
use gatewayd_series::{
    Cause, DefaultLimits, EstimatedBy, FlushTo, KeepPolicy, Origin, Reading, Rules, SeriesOptions,
    SeriesStore,
};
use gatewayd_test_support::disk::{Fault, Random, SimDisk};
use gatewayd_test_support::seeds::Seeds;

use crate::series_support::{DAY, HOUR, NOW, ask, everything, flush, options, reading};

/// A store whose retention of 30 days is a default, unless it `is_written`.
fn open(disk: &SimDisk, series_max: u32, is_written: bool) -> SeriesStore {
    let retention_ms = Some(if is_written { 365 * DAY } else { 30 * DAY });
    let collections = [("readings".into(), Rules { retention_ms, series_max, ..Rules::default() })].into();
    let mut store = SeriesStore::open(disk.disk(), SeriesOptions { collections, ..options(None) }).unwrap().0;
    let retention = (!is_written).then(|| "readings".into()).into_iter().collect();
    store.set_default_limits(DefaultLimits { retention, ..DefaultLimits::default() });
    store
}

fn set_alarms(store: &mut SeriesStore, topics: &[&str]) {
    let origin = |topic: &str| Origin { topic: topic.into(), tags: Vec::new() };
    let mut alarmed: Vec<u64> =
        topics.iter().map(|topic| KeepPolicy::fingerprint("readings", &origin(topic))).collect();
    alarmed.sort_unstable();
    KeepPolicy { alarmed: alarmed.into(), ..KeepPolicy::default() }.apply_to(store);
}

/// The topics that have a series of their own.
fn topics(store: &SeriesStore) -> BTreeSet<String> {
    store.series().filter_map(|(_, series)| Some(series.origin.as_ref()?.topic.to_string())).collect()
}

fn listed(store: &SeriesStore) -> String {
    Vec::from_iter(topics(store)).join(" ")
}

/// A full collection whose series `a`, `b` and `c` have 1, 2 and 3 readings, 40 days before [`NOW`].
fn full(disk: &SimDisk, is_written: bool) -> SeriesStore {
    let mut store = open(disk, 3, is_written);
    set_alarms(&mut store, &[]);
    for (at, topic) in (0..).zip(["c", "c", "c", "b", "b", "a"]) {
        store.add(reading(NOW - 40 * DAY + at, topic, at));
    }
    flush(&mut store, Some(NOW));
    store
}

#[test]
fn passing_ids_yield_to_new_series_and_each_reading_is_stored_or_has_a_receipt() {
    Seeds::new(0..3).run(|seed| {
        let (disk, random) = (SimDisk::new(seed), &mut Random::new(seed));
        let series_max = 60 + u32::try_from(random.below(100)).unwrap();
        let alarmed = ["id0", "id7"];
        let mut store = open(&disk, series_max, false);
        // For each topic with a series, its readings and the time of the last.
        let mut model: BTreeMap<String, (u64, i64)> = BTreeMap::new();
        let (mut ids, mut sent, mut expired, mut receipts) = (0, 0, 0, 0);
        for day in 0..90 {
            let now_ms = NOW + day * DAY;
            set_alarms(&mut store, &alarmed);
            store.trim(now_ms).unwrap();
            // A crowd is staged, and a few series are packed at once.
            let count = if random.below(15) == 0 { 20 } else { random.below(5) };
            for at in 0..count {
                let (topic, readings) = (format!("id{ids}"), 1 + random.below(4));
                let time_ms = now_ms - HOUR + at.cast_signed();
                ids += 1;
                sent += readings;
                (0..readings).for_each(|number| store.add(reading(time_ms, &topic, number)));

                if model.len() == series_max as usize {
                    let old = model.iter().filter(|(topic, (_, last_ms))| {
                        now_ms - last_ms > 30 * DAY && !alarmed.contains(&topic.as_str())
                    });
                    let Some(loser) = old.min_by_key(|(_, rank)| **rank).map(|(topic, _)| topic.clone())
                    else {
                        continue;
                    };
                    expired += model.remove(&loser).unwrap().0;
                }
                model.insert(topic, (readings, time_ms));
            }
            flush(&mut store, Some(now_ms));
            for removal in store.take_removals() {
                assert_eq!(removal.cause, Cause::Age);
                receipts += removal.readings;
            }
            if random.below(10) == 0 {
                drop(store);
                store = open(&disk, series_max, false);
            }
            assert_eq!(topics(&store), model.keys().cloned().collect(), "day {day}");
            assert_eq!(receipts, expired, "day {day}");
        }
        assert!(expired > 0);
        assert_eq!(ask(&store, &everything()).0.len() as u64, sent - expired);
    });
}

#[test]
fn a_series_that_gets_a_reading_or_an_alarm_before_the_flush_stays_and_the_next_one_yields() {
    let mut store = full(&SimDisk::new(1), false);
    store.add(reading(NOW, "new", 1));
    store.add(reading(NOW, "a", 1));
    set_alarms(&mut store, &["b"]);
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a b new");
}

#[test]
fn a_claim_that_finds_no_series_waits_and_admits_no_further_one() {
    let mut store = full(&SimDisk::new(1), false);
    store.add(reading(NOW, "new", 1));
    set_alarms(&mut store, &["a", "b", "c"]);
    flush(&mut store, Some(NOW));
    set_alarms(&mut store, &["a", "c"]);
    store.add(reading(NOW, "shared", 1));
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a b c new");
    flush(&mut store, Some(NOW + HOUR));
    assert_eq!(listed(&store), "a c new");
}

#[test]
fn a_start_admits_a_new_series_and_removes_none_until_the_alarms_are_known() {
    let disk = SimDisk::new(1);
    drop(full(&disk, false));
    let mut store = open(&disk, 3, false);
    store.add(reading(NOW, "new", 1));
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a b c new");
    set_alarms(&mut store, &["a"]);
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a c new");
}

#[test]
fn only_as_many_series_yield_as_places_are_needed() {
    let disk = SimDisk::new(1);
    let mut store = full(&disk, false);
    store.add(reading(NOW, "new", 1));
    store.delete("readings", &|origin| &*origin.topic == "c", i64::MIN..i64::MAX).unwrap();
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a b new");

    // A lower limit deletes nothing by itself.
    drop(store);
    let mut store = open(&disk, 1, false);
    set_alarms(&mut store, &[]);
    store.add(reading(NOW, "newer", 1));
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "b new newer");
}

#[test]
fn readings_under_a_written_retention_or_of_unknown_age_are_no_surplus() {
    let mut store = full(&SimDisk::new(1), true);
    store.add(reading(NOW, "new", 1));
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "a b c");

    let mut store = open(&SimDisk::new(1), 1, false);
    set_alarms(&mut store, &[]);
    store.add(Reading { estimated: Some(EstimatedBy::ThisStart), ..reading(DAY, "unset clock", 1) });
    flush(&mut store, Some(NOW));
    store.add(reading(NOW, "new", 1));
    flush(&mut store, Some(NOW));
    assert_eq!(listed(&store), "unset clock");
}

#[test]
fn a_power_cut_or_a_fault_at_any_write_costs_only_the_series_that_yields() {
    let parts = [FlushTo { collection: "readings".into(), through: 0, row_key: RowKey(2) }];
    for is_cut in [true, false] {
        for operation in 0.. {
            let disk = SimDisk::new(operation);
            let mut store = full(&disk, false);
            store.add(reading(NOW, "new", 1));
            let at = disk.operations() + operation;
            if is_cut {
                disk.power_cut_at(at);
            } else {
                disk.fail_at(at, Fault::Io);
            }
            drop(store.flush(Some(NOW), &parts));
            if !disk.power_is_off() && disk.faults_met() == 0 {
                assert!(operation > 0);
                break;
            }
            if is_cut {
                store = open(&disk.reboot(), 3, false);
                // The row log brings a reading again unless it is stored.
                if !topics(&store).contains("new") {
                    store.add(reading(NOW, "new", 1));
                }
                set_alarms(&mut store, &[]);
            }
            flush(&mut store, Some(NOW));
            assert_eq!(listed(&store), "b c new", "operation {operation}, cut: {is_cut}");
            assert_eq!(ask(&store, &everything()).0.len(), 6);
        }
    }
}
