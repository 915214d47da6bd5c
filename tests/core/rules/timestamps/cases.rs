//! Fixed stories with their exact results.

use serde_json::json;

use super::story::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS};
use super::{SETTINGS, Site};
use crate::rules::{HOUR, MINUTE, NOTHING, SECOND};

const RAISED: [&str; 1] = ["alarms/warm/month/a raised"];
const OK: [&str; 1] = ["alarms/warm/month/a ok"];
const SIX_YEARS_MS: i64 = 6 * 365 * DAY_MS;

impl Site {
    fn declaring(old_timestamps: &str) -> Self {
        Self::new(&SETTINGS.replace("time =", &format!("old_timestamps = '{old_timestamps}'\ntime =")))
    }

    fn send_aged(&mut self, age_ms: i64, value: i64) {
        self.publish("month/a", &json!({"ts": self.now_ms() - age_ms, "value": value}).to_string());
    }

    fn values(&self) -> Vec<i64> {
        self.stored("month").iter().map(|reading| reading["value"].as_i64().unwrap()).collect()
    }

    fn expired(&self) -> u64 {
        self.world.workers.series_store().counters().expired
    }
}

#[test]
fn the_old_half_of_a_new_loggers_upload_expires_and_is_reported() {
    let mut site = Site::new(SETTINGS);
    for hour in (0..1440).rev() {
        site.send_aged(hour * HOUR_MS + MINUTE_MS, if hour >= 720 && hour % 48 == 0 { 12 } else { 4 });
    }
    site.world.pass(MINUTE / 2);
    assert_eq!((site.values().len(), site.expired()), (720, 720));
    assert_eq!(site.states(), NOTHING);
    assert!(site.clock_problem().contains("month/a has sent readings that are up to 60d old"));
}

#[test]
fn two_messages_show_a_buffer() {
    let mut site = Site::new(SETTINGS);
    site.send_aged(31 * DAY_MS, 12);
    site.send_aged(29 * DAY_MS, 4);
    site.world.pass(MINUTE);
    assert_eq!((site.values(), site.states()), (vec![4], vec![]));
}

#[test]
fn a_lone_reading_of_a_wrong_clock_raises_its_alarm_after_two_seconds_whatever_comes_between() {
    let mishaps: [fn(&mut Site); 4] =
        [|_| {}, |site| site.world.cut_power(), |site| site.world.stop(), |site| site.reload(SETTINGS)];
    for mishap in mishaps {
        let mut site = Site::new(SETTINGS);
        let arrival_ms = site.now_ms();
        site.send_aged(SIX_YEARS_MS, 12);
        assert!(site.world.lines_of("device").iter().any(|line| line.contains("PUBACK")));
        mishap(&mut site);
        site.world.pass(2 * SECOND + SECOND / 100);
        assert_eq!(site.states(), RAISED);

        site.world.pass(HOUR);
        site.world.cut_power();
        site.world.pass(MINUTE);
        assert_eq!(
            site.stored("month").iter().map(|one| &one["_received_at"]).collect::<Vec<_>>(),
            [arrival_ms]
        );
    }
}

#[test]
fn a_clock_that_is_set_right_after_its_first_reading_keeps_that_reading() {
    let mut site = Site::new(SETTINGS);
    site.send_aged(SIX_YEARS_MS, 12);
    site.world.pass(SECOND);
    site.send_aged(0, 4);
    assert_eq!((site.values(), site.clock_problem()), (vec![12, 4], String::new()));
}

#[test]
fn a_reading_without_a_timestamp_does_not_overtake_one_that_waits() {
    let mut site = Site::new(SETTINGS);
    site.send_aged(SIX_YEARS_MS, 12);
    site.world.pass(SECOND);
    site.publish("month/a", r#"{"value": 4}"#);
    site.world.pass(MINUTE);
    assert_eq!((site.values(), site.open_alarms().len()), (vec![12, 4], 0));
}

#[test]
fn a_clock_that_is_known_to_be_wrong_loses_nothing_by_a_reboot_or_a_buffer() {
    let mut site = Site::new(SETTINGS);
    for value in 0..3 {
        site.send_aged(SIX_YEARS_MS, value);
        site.world.pass(2 * MINUTE);
    }
    site.world.stop();
    (3..8).for_each(|value| site.send_aged(SIX_YEARS_MS + (8 - value) * HOUR_MS, value));
    assert_eq!(site.values(), Vec::from_iter(0..8));
}

#[test]
fn late_messages_do_not_keep_a_wrong_clock_from_being_known() {
    let mut site = Site::new(SETTINGS);
    for value in 0..26 {
        let delay_ms = if value % 7 == 6 { 2500 } else { 0 };
        site.send_aged(SIX_YEARS_MS + delay_ms, value);
        site.world.pass(5 * SECOND);
    }
    (26..30).for_each(|value| site.send_aged(SIX_YEARS_MS + 5 * HOUR_MS, value));
    assert_eq!(site.values(), Vec::from_iter(0..30));
}

#[test]
fn clocks_that_stand_still_or_drift_or_count_only_minutes_are_no_buffers() {
    type Clock = fn(i64) -> i64;
    let clocks: [(u32, Clock); 5] = [
        (600, |_| 0),
        (3600, |passed_ms| passed_ms / 20 * 21),
        (600, |passed_ms| passed_ms / 100),
        (1, |passed_ms| (passed_ms + 59 * SECOND_MS) / MINUTE_MS * MINUTE_MS),
        (25, |passed_ms| (passed_ms + 59 * SECOND_MS) / MINUTE_MS * MINUTE_MS),
    ];
    for (period_s, clock) in clocks {
        let mut site = Site::new(SETTINGS);
        let first_ms = site.now_ms();
        for value in 0..80 {
            let passed_ms = site.now_ms() - first_ms;
            site.send_aged(SIX_YEARS_MS + passed_ms - clock(passed_ms), value);
            site.world.pass(period_s * SECOND);
        }
        assert_eq!(site.values(), Vec::from_iter(0..80), "every {period_s} s");
    }
}

#[test]
fn a_route_that_declares_buffers_never_replaces_a_timestamp_or_follows_a_clock_back() {
    let mut site = Site::declaring("buffer");
    for age_ms in [SIX_YEARS_MS, SIX_YEARS_MS, SIX_YEARS_MS, 0, HOUR_MS, HOUR_MS, HOUR_MS] {
        site.send_aged(age_ms, if age_ms == 0 { 4 } else { 12 });
        site.world.pass(2 * MINUTE);
    }
    assert_eq!((site.values().len(), site.expired(), site.open_alarms().len()), (4, 3, 0));
}

#[test]
fn a_route_that_declares_wrong_clocks_takes_each_reading_for_the_present_at_once() {
    let mut site = Site::declaring("wrong-clock");
    for (age_ms, value, expected) in
        [(0, 12, RAISED), (HOUR_MS, 4, OK), (40 * DAY_MS, 12, RAISED), (50 * DAY_MS, 4, OK)]
    {
        site.world.pass(SECOND);
        site.send_aged(age_ms, value);
        assert_eq!(
            (site.states(), site.tile("month", "value")),
            (vec![expected[0].to_owned()], value as f64)
        );
    }
}

#[test]
fn a_corrected_clock_raises_at_once_and_clears_after_a_minute() {
    for ahead_ms in [4 * MINUTE_MS, HOUR_MS] {
        for (pause, first, second, expected) in [
            (2 * MINUTE, 4, 12, &RAISED[..]),
            (10 * SECOND, 4, 12, &RAISED),
            (2 * MINUTE, 12, 4, &OK),
            (10 * SECOND, 12, 4, &[]),
        ] {
            let mut site = Site::new(SETTINGS);
            site.send_aged(-ahead_ms, first);
            site.world.pass(pause);
            site.states();
            site.send_aged(0, second);
            assert_eq!(site.states(), expected, "{first} and {second}, {pause:?} apart");
            assert_eq!(site.tile("month", "value"), second as f64);
        }
    }
}

#[test]
fn a_corrected_clock_clears_at_once_after_two_restarts_in_a_row() {
    for (pause, expected) in [(2 * MINUTE, &OK[..]), (10 * SECOND, &[])] {
        let mut site = Site::new(SETTINGS);
        site.send_aged(0, 4);
        site.world.stop();
        site.send_aged(-HOUR_MS, 12);
        site.world.stop();

        site.world.pass(pause);
        site.states();
        site.send_aged(0, 4);
        assert_eq!(site.states(), expected, "{pause:?} later");
    }
}

#[test]
fn a_timestamp_far_ahead_hides_no_alarm_of_readings_that_arrive_a_little_late() {
    for old_timestamps in ["auto", "buffer"] {
        for (ahead_ms, pause, age_ms) in [
            (DAY_MS, 65 * SECOND, 45 * SECOND_MS),
            (HOUR_MS, SECOND, MINUTE_MS),
            (10 * DAY_MS, 10 * SECOND, 2 * MINUTE_MS),
        ] {
            let mut site = Site::declaring(old_timestamps);
            site.send_aged(-ahead_ms, 4);
            site.world.pass(pause);
            site.send_aged(age_ms, 12);
            assert_eq!(site.states(), RAISED, "{old_timestamps}, {age_ms} ms old");
        }
    }
}

#[test]
fn an_alarm_that_a_corrected_clock_has_raised_ends_with_its_next_reading() {
    let mut site = Site::new(SETTINGS);
    for (age_ms, value, expected) in [(-HOUR_MS, 4, &[][..]), (0, 12, &RAISED), (0, 4, &OK)] {
        site.world.pass(5 * SECOND);
        site.send_aged(age_ms, value);
        assert_eq!(site.states(), expected);
    }
}

#[test]
fn the_buffer_of_a_clock_that_is_ahead_changes_neither_alarm_nor_tile() {
    let whole_buffer = Vec::from_iter((1..=720).rev().map(|step| step * 10 * SECOND_MS));
    for older_by_ms in [vec![10 * MINUTE_MS], vec![58 * MINUTE_MS], vec![3 * HOUR_MS], whole_buffer] {
        let mut site = Site::new(SETTINGS);
        site.send_aged(-HOUR_MS, 14);
        older_by_ms.iter().for_each(|older_ms| site.send_aged(older_ms - HOUR_MS, 4));
        assert_eq!(site.states(), RAISED);
        assert_eq!(site.tile("month", "value"), 14.0);
    }
}

#[test]
fn a_tile_keeps_its_live_reading_across_a_restart_although_a_newer_one_was_replayed() {
    let mut site = Site::new(SETTINGS);
    site.send_aged(10 * MINUTE_MS, 3);
    let payload = format!(r#"{{\"ts\":{},\"value\":33}}"#, site.now_ms() - 5 * MINUTE_MS);
    site.world.send("script", "CONNECT version=5 client=script keep_alive=0");
    site.world.send(
        "script",
        &format!("PUBLISH topic=month/a qos=1 id=1 payload=\"{payload}\" property=x-replayed:true"),
    );
    site.world.stop();
    assert_eq!((site.values(), site.tile("month", "value")), (vec![3, 33], 3.0));
}

#[test]
fn a_message_about_an_old_reading_says_when_that_was_also_after_a_restart() {
    // The route's zone is only that of the devices' timestamps.
    let settings =
        SETTINGS.replace("time =", "time_zone = 'UTC'\ntime =").replace("raise", "remind = '1h'\nraise");
    let mut site = Site::new(&format!("{settings}\n[gateway]\ntime_zone = 'Asia/Tokyo'\n"));
    let old_ms = site.now_ms() - 3 * DAY_MS;
    let in_tokyo = gatewayd_base::time::calendar::show(old_ms + 9 * HOUR_MS).replace('T', " ");
    let when = format!("(reading of {in_tokyo:.16} JST)");

    site.send_aged(3 * DAY_MS, 12);
    site.world.stop();
    site.world.pass(HOUR + MINUTE);
    let published = site.published();
    let [(_, raised), (_, reminder)] = &published[..] else { panic!("{published:?}") };
    assert_eq!(raised["text"], format!("month/a is 12, above 8 {when}"));
    assert_eq!(reminder["text"], format!("month/a is 12, still above 8 {when}"));
    assert_eq!([&raised["reading_time"], &reminder["reading_time"]], [old_ms; 2]);
    assert_eq!(raised["time"], old_ms + 3 * DAY_MS);

    site.send_aged(0, 4);
    let (_, ended) = site.published().remove(0);
    assert_eq!((&ended["text"], ended.get("reading_time")), (&json!("month/a is 4, back to normal"), None));
}

#[test]
fn back_to_normal_needs_a_reading_that_arrived_later() {
    for (later, ending) in [
        (None, "; the last live reading was normal"),
        (Some(5 * MINUTE_MS), "; it is back to normal"),
        (Some(0), "; it is back to normal"),
    ] {
        let mut site = Site::new(SETTINGS);
        site.send_aged(0, 4);
        site.send_aged(10 * MINUTE_MS, 12);
        site.world.pass(SECOND);
        later.into_iter().for_each(|age_ms| site.send_aged(age_ms, 4));
        site.world.pass(2 * MINUTE);
        let texts = site.texts();
        assert!(texts.len() == 1 && texts[0].ends_with(ending), "{texts:?}");
    }
}
