//! Kept summaries against the readings that were sent, under replays, late readings, changed retention and clock leaps.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::random::Random;
use gatewayd_config::Setting;
use gatewayd_documents::RuleRun;
use gatewayd_series::{Query, QueryError, Snapshot, Source};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::{HOUR, HOUR_MS, MINUTE, SECOND, Site, YEAR_MS};

const ARCHIVE: &str = "[rule.kept]\nevery = '1h'\nkeep = '10y'\n";
const DAY_MS: i64 = 24 * HOUR_MS;

/// A time and a room.
type Place = (i64, String);

/// Lends the store for one snapshot at a time, so that the gateway runs on during a replay.
struct Shared<'s>(&'s RefCell<&'s mut Site>);

impl Source for Shared<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        Source::snapshot(&mut self.0.borrow().world.workers.series_store(), query)
    }
}

/// Calls `meanwhile` before each message is published. If that returns false, the client hangs up.
fn replay(site: &mut Site, meanwhile: &mut dyn FnMut(&mut Site) -> bool) -> Option<RuleRun> {
    let trial = site.operate(|rules, now, broker| rules.replay(now, broker, "kept", 0..i64::MAX)).unwrap();
    let site = RefCell::new(site);
    let run = gatewayd_rules::run_trial(&trial, &mut Shared(&site), &mut |output| {
        let (site, outputs) = (&mut **site.borrow_mut(), &mut vec![output].into_iter());
        meanwhile(site)
            && site.operate(|rules, now, broker| rules.publish_replayed(now, broker, "kept", outputs))
    });
    drop(trial);
    site.borrow_mut().world.settle();
    run.ok()
}

fn set_retention(site: &mut Site, hours: u32) {
    let mut config = site.world.setup.config.clone();
    config.collections.get_mut("readings").unwrap().retention = Setting::written(Some(hours * HOUR));
    site.world.reload(config);
}

fn send(site: &mut Site, room: &str, times_ms: impl IntoIterator<Item = i64>) {
    for time_ms in times_ms {
        site.queue(&format!("timed/{room}"), &json!({"ts": time_ms, "value": 1}).to_string());
    }
    site.world.settle();
}

fn place_of(row: &Value) -> Place {
    let time_ms = row["_measured_at"].as_i64().or_else(|| row["_received_at"].as_i64()).unwrap();
    (time_ms, row["_tags"]["room"].as_str().unwrap().to_owned())
}

fn counts(site: &Site) -> BTreeMap<Place, u64> {
    site.stored("kept").iter().map(|row| (place_of(row), row["count"].as_u64().unwrap())).collect()
}

struct Story {
    random: Random,
    /// All readings that were ever stored.
    sent: BTreeSet<Place>,
    /// The counts of the kept summaries after the last event.
    counts: BTreeMap<Place, u64>,
}

impl Story {
    fn below(&mut self, end: i64) -> i64 {
        self.random.below(end.cast_unsigned()).cast_signed()
    }

    /// Half of the uploads go to a window that has had a reading.
    fn upload(&mut self, site: &mut Site) {
        let known = usize::try_from(self.random.below(2 * self.sent.len() as u64 + 1)).unwrap();
        let new = (site.now_ms() - (self.below(2 * DAY_MS) >> self.below(5)), self.below(3).to_string());
        let (near_ms, room) = self.sent.iter().nth(known).cloned().unwrap_or(new);
        for _ in 0..=self.below(4) {
            let time_ms = near_ms.min(site.now_ms()) - self.below(HOUR_MS / 4);
            send(site, &room, [time_ms]);
            // One that is older than the retention is dropped, or gets the time of its arrival.
            self.sent.extend(site.stored("readings").iter().map(place_of));
            site.world.pass(SECOND);
        }
    }

    /// `replays` are under way.
    fn play_event(&mut self, site: &mut Site, replays: u8) {
        match self.below(16) {
            0 | 1 if replays < 2 => drop(replay(site, &mut |site| {
                if self.below(4 << (2 * replays)) == 0 {
                    self.play_event(site, replays + 1);
                }
                self.below(60) > 0
            })),
            2 | 3 => set_retention(site, [6, 30, 9000][usize::try_from(self.below(3)).unwrap()]),
            4 => site.world.step_wall(self.below(4 * DAY_MS) - DAY_MS),
            5 if replays == 0 => site.power_off(self.below(3 * DAY_MS)),
            6 | 7 => site.world.pass(HOUR * u32::try_from(self.below(8)).unwrap()),
            _ => self.upload(site),
        }
        site.world.pass(MINUTE * u32::try_from(self.below(3)).unwrap());
        if replays == 0 {
            self.check_that_no_count_falls(site);
        }
    }

    fn check_that_no_count_falls(&mut self, site: &Site) {
        for (place, before) in std::mem::replace(&mut self.counts, counts(site)) {
            assert!(self.counts[&place] >= before, "{place:?}: {before} became {}", self.counts[&place]);
        }
    }

    /// Returns the number of uncut windows.
    fn check_at_rest(&mut self, site: &mut Site) -> usize {
        site.world.pass(HOUR + 5 * MINUTE);
        self.check_that_no_count_falls(site);
        let stored: BTreeSet<Place> = site.stored("readings").iter().map(place_of).collect();
        let expired_ms = self.sent.difference(&stored).last().map_or(0, |(time_ms, _)| *time_ms);
        let uncut = expired_ms + 1..site.now_ms() - HOUR_MS - 120_000;

        let mut expected = BTreeMap::new();
        for (time_ms, room) in &self.sent {
            *expected.entry((time_ms - time_ms % HOUR_MS, room.clone())).or_insert(0) += 1;
        }
        expected.retain(|(start_ms, _), _| uncut.contains(start_ms));
        for (place, count) in &expected {
            assert_eq!(self.counts.get(place), Some(count), "the summary of {place:?}");
        }
        expected.len()
    }
}

#[test]
fn at_rest_the_counts_of_summaries_are_those_of_the_readings() {
    Seeds::new(0..effort(4, 100)).run(|seed| {
        let mut site = Site::new(ARCHIVE);
        let mut story = Story { random: Random::new(seed), sent: BTreeSet::new(), counts: BTreeMap::new() };
        let mut windows = 0;
        for _ in 0..5 {
            (0..8).for_each(|_| story.play_event(&mut site, 0));
            windows += story.check_at_rest(&mut site);
        }
        assert!(windows > 0);
    });
}

#[test]
fn readings_that_arrive_during_a_replay_keep_their_summaries() {
    let mut site = Site::new(ARCHIVE);
    let first_ms = site.now_ms() - DAY_MS;
    send(&mut site, "a", [first_ms]);
    let mut late = Some([first_ms + 1, first_ms + HOUR_MS]);
    replay(&mut site, &mut |site| {
        send(site, "a", late.take().into_iter().flatten());
        site.world.pass(5 * MINUTE);
        true
    });
    assert_eq!(Vec::from_iter(counts(&site).into_values()), [2, 1]);
}

#[test]
fn a_replay_in_the_day_of_grace_summarises_all_stored_readings() {
    let mut site = Site::new("");
    let now_ms = site.now_ms();
    send(&mut site, "a", (1..=60).map(|days| now_ms - days * DAY_MS));
    site.world.pass(HOUR);
    site.reload(ARCHIVE);
    set_retention(&mut site, 30 * 24);
    let run = replay(&mut site, &mut |_| true).unwrap();
    assert_eq!((counts(&site).len(), run.fault), (60, None));
}

#[test]
fn the_day_before_a_long_stop_gets_its_summary() {
    let mut site = Site::new(&ARCHIVE.replace("1h", "1d"));
    set_retention(&mut site, 30 * 24);
    let now_ms = site.now_ms();
    send(&mut site, "a", [now_ms]);
    site.world.pass(2 * HOUR);
    assert!(counts(&site).is_empty());
    site.power_off(40 * DAY_MS);
    assert_eq!(Vec::from_iter(counts(&site).into_values()), [1]);
}

#[test]
fn a_leap_of_years_does_not_fill_the_archive_with_a_held_state() {
    let mut site = Site::new(&format!("{ARCHIVE}fields = {{ count = 'count', on = 'time_in(value, 1)' }}"));
    set_retention(&mut site, 24);
    site.world.pass(HOUR);
    let now_ms = site.now_ms();
    send(&mut site, "a", [now_ms]);
    site.world.stop();
    site.power_off(2 * YEAR_MS);
    let counts = counts(&site);
    assert!(counts.len() <= 50 && counts.values().sum::<u64>() == 1, "{} summaries", counts.len());
}

#[test]
fn a_replay_does_not_empty_the_windows_that_expire_between_its_pages() {
    let mut site = Site::new(&ARCHIVE.replace("1h", "1s"));
    set_retention(&mut site, 2);
    let now_ms = site.now_ms();
    send(&mut site, "a", (0..1030).map(|second| now_ms - HOUR_MS + second * 1000));
    site.world.pass(MINUTE);
    let mut delay = Some(|site: &mut Site| {
        site.world.step_wall(5 * HOUR_MS);
        site.world.pass(2 * HOUR);
    });
    replay(&mut site, &mut |site| {
        delay.take().into_iter().for_each(|delay| delay(site));
        true
    });
    assert_eq!((site.stored("readings").len(), counts(&site).values().sum::<u64>()), (0, 1030));
}

#[test]
fn a_fault_stays_until_all_series_were_summarised_without_one() {
    let mut site = Site::new(&ARCHIVE.replace("1h", "1s'\nwait = '1h"));
    let now_ms = site.now_ms();
    let numbers: Value = (0..80).map(|at| (format!("n{at}"), at)).collect();
    site.publish("sensors/wide", &numbers.to_string());
    send(&mut site, "a", (0..1030).map(|second| now_ms + second * 1000));
    site.world.step_wall(2 * HOUR_MS);
    assert_eq!(site.stored("kept").len(), 1031);
    assert!(site.rule("kept").fault.unwrap().contains("numbers"));
    site.world.pass(MINUTE);
    assert_eq!(site.rule("kept").fault, None);
}

#[test]
fn a_summary_that_was_made_while_retention_lagged_is_not_replaced_by_a_remnant() {
    let mut site = Site::new(ARCHIVE);
    set_retention(&mut site, 6);
    site.world.pass(MINUTE);
    let now_ms = site.now_ms();
    send(&mut site, "a", [now_ms - 2, now_ms - 1]);
    site.world.stop();
    site.power_off(5 * DAY_MS);
    site.world.pass(8 * HOUR);
    assert!(site.stored("readings").is_empty());
    set_retention(&mut site, 9000);
    send(&mut site, "a", [now_ms]);
    site.world.pass(5 * MINUTE);
    replay(&mut site, &mut |_| true);
    assert_eq!(Vec::from_iter(counts(&site).into_values()), [2]);
}

#[test]
fn a_revision_that_a_replay_interrupts_is_finished_after_it() {
    let mut site = Site::with(ARCHIVE, |setup| setup.drops_jobs = true);
    let now_ms = site.now_ms();
    send(&mut site, "a", [now_ms - DAY_MS]);
    site.world.pass(MINUTE);
    site.world.setup.drops_jobs = false;
    replay(&mut site, &mut |site| {
        site.world.pass(2 * MINUTE);
        assert!(counts(site).is_empty());
        false
    });
    assert_eq!(site.stored("kept")[0]["revision"], 3);
}

#[test]
fn a_lower_keep_shortens_the_archive_a_day_later() {
    let mut site = Site::new(ARCHIVE);
    site.publish("sensors/a", "1");
    site.world.pass(5 * 24 * HOUR);
    site.reload(&ARCHIVE.replace("10y", "2d"));
    site.world.pass(23 * HOUR);
    assert_eq!(site.stored("kept").len(), 1);
    site.world.pass(12 * HOUR);
    assert_eq!(site.stored("kept"), Vec::<Value>::new());
}
