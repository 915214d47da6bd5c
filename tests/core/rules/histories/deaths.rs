//! The figures of a periodic sensor that dies: they are the same in every answer, and stay so while its readings expire.

use gatewayd_documents::ReadingsNotice;
use gatewayd_test_support::points;
use serde_json::{Value, json};

use super::{ARCHIVE, DAY_MS, HOUR_MS, MINUTE_MS, Site, utc};

/// 2026-11-01 at midnight in UTC.
const START_MS: i64 = 1_793_491_200_000;
/// The last reading before the silence.
const DEATH_MS: i64 = START_MS + 30 * HOUR_MS + 20 * MINUTE_MS;
const LIFE_S: f64 = 30.0 * 3600.0 + 20.0 * 60.0;
const PUMP: &str = "&field=v&states=true=running";

impl Site {
    /// The point `P` has sent `usual` every twenty minutes, and `last` at [`DEATH_MS`]. Without a declaration, there is
    /// only its topic.
    fn until_death(rules: &str, declaration: Option<&str>, usual: &Value, last: &Value) -> Self {
        let mut site = Self::with_rules(rules, START_MS, 0);
        if let Some(declaration) = declaration {
            site.caption(&format!("topic=timed/0&name=P{declaration}"));
        }
        site.report(START_MS..DEATH_MS, usual);
        site.report(DEATH_MS..DEATH_MS + 1, last);
        site
    }

    fn report(&mut self, span: std::ops::Range<i64>, value: &Value) {
        self.report_every(1_200_000, span, value);
    }

    fn report_every(&mut self, pause_ms: usize, span: std::ops::Range<i64>, value: &Value) {
        for time_ms in span.step_by(pause_ms) {
            self.pass_until(time_ms);
            self.publish("timed/0", &json!({"ts": time_ms, "v": value}).to_string());
        }
    }

    /// The sum of an aggregate over all rows, and the kinds of the notices.
    fn total(&self, selection: &str, aggregate: &str, since_ms: i64, until_ms: i64) -> (f64, Vec<String>) {
        let span = format!("since={}&until={}", utc(since_ms), utc(until_ms));
        let target = format!("collections/readings/query?format=json&{selection}&agg={aggregate}&{span}");
        let (rows, notices) = points::query(&self.world, &target).unwrap();
        let cells = rows.as_array().unwrap().iter().flat_map(|row| row.as_object().unwrap());
        let figures = cells.filter(|(name, _)| name.contains('(')).filter_map(|(_, value)| value.as_f64());
        (figures.sum(), notices.into_iter().map(|notice| notice.kind).collect())
    }

    fn november(&self) -> Value {
        points::get(&self.world, "tiles/P/record?zone=UTC&month=2026-11").unwrap()
    }

    /// The figure of the first ten days from one window, from hours and days, and from two parts that meet in the silence.
    fn assert_in_all_windows(&self, aggregate: &str, expected: f64, stage: &str) {
        let end_ms = START_MS + 10 * DAY_MS;
        for selection in ["tile=P", "tile=P&every=1h", "tile=P&every=1d"] {
            let (total, notices) = self.total(selection, aggregate, START_MS, end_ms);
            assert!((total - expected).abs() < 0.01, "{stage}, {selection}: {total} for {expected}");
            assert!(notices.iter().any(|kind| kind == ReadingsNotice::UNKNOWN_TIME), "{stage}: {notices:?}");
        }
        for border_ms in [31, 32, 34].map(|hours| START_MS + hours * HOUR_MS) {
            let total = self.total("tile=P", aggregate, START_MS, border_ms).0
                + self.total("tile=P", aggregate, border_ms, end_ms).0;
            assert!((total - expected).abs() < 0.01, "{stage}, cut at {}: {total}", utc(border_ms));
        }
    }
}

#[test]
fn a_dead_probe_has_the_same_month_from_any_window_after_a_restart_and_a_year_later() {
    let mut site = Site::until_death(ARCHIVE, Some("&field=v&unit=K"), &json!(-20), &json!(18));
    for hours in (5..120).step_by(7) {
        site.pass_until(DEATH_MS + hours * HOUR_MS);
        site.assert_in_all_windows("integral(v)", -20.0 * LIFE_S, &format!("after {hours} h"));
        assert_eq!(site.november()["total"]["mean"], -20.0, "after {hours} h");
    }

    // It comes back for two hours, after which it is too new to be judged.
    let back_ms = START_MS + 10 * DAY_MS - 2 * HOUR_MS;
    site.report(back_ms..back_ms + 2 * HOUR_MS + 1, &json!(-20));
    for downtime_ms in [None, Some(0), Some(365 * DAY_MS)] {
        if let Some(downtime_ms) = downtime_ms {
            site.power_off(downtime_ms);
        }
        site.pass_until(site.now_ms() + 2 * HOUR_MS);
        site.assert_in_all_windows("integral(v)", -20.0 * (LIFE_S + 7200.0), &format!("{downtime_ms:?}"));
        let record = site.november();
        let days = [1, 4, 9].map(|day| ["min", "mean", "max"].map(|name| record["days"][day][name].clone()));
        assert_eq!(json!(days), json!([[-20.0, -20.0, 18.0], [null, null, null], [-20.0, -20.0, -20.0]]));
        assert_eq!(
            (&record["total"]["mean"], &record["total"]["time_avg_approximate"]),
            (&json!(-20.0), &json!(false))
        );
        assert_eq!(record["gaps"][0]["since_ms"], DEATH_MS + 1);
        assert!(record["notes"][0].as_str().unwrap().contains("leave out the silent time"), "{record}");
    }
}

#[test]
fn the_archive_of_a_number_without_a_declaration_keeps_the_verdict_too() {
    let mut site = Site::until_death(ARCHIVE, Some(""), &json!(-20), &json!(18));
    site.pass_until(DEATH_MS + 5 * DAY_MS);
    assert!(site.stored("readings").is_empty());
    assert_eq!(site.november()["total"]["mean"], -20.0);
}

#[test]
fn the_rest_of_a_machine_that_has_switched_off_counts_while_its_readings_expire() {
    let end_ms = START_MS + 2 * DAY_MS;
    let rest_s = 48.0 * 3600.0 - LIFE_S;
    for (on, off) in [(3000, 5), (-900, -45), (900, 0)] {
        let mut site = Site::until_death(ARCHIVE, Some("&field=v&unit=W"), &json!(on), &json!(off));
        let expected = f64::from(on) * LIFE_S + f64::from(off) * rest_s;
        for hours in (20..100).step_by(3) {
            site.pass_until(DEATH_MS + hours * HOUR_MS);
            if hours == 50 {
                site.power_off(0);
            }
            for selection in ["tile=P", "tile=P&every=1h"] {
                let (total, notices) = site.total(selection, "integral(v)", START_MS, end_ms);
                assert!(
                    (total - expected).abs() < 0.01,
                    "{off}, {hours} h, {selection}: {total} for {expected}"
                );
                assert!(notices.iter().any(|kind| kind == ReadingsNotice::ASSUMED_VALUE), "{notices:?}");
                assert!(notices.iter().all(|kind| kind != ReadingsNotice::UNKNOWN_TIME), "{notices:?}");
            }
        }
        assert!(site.stored("readings").is_empty());
    }
}

#[test]
fn the_published_totals_of_a_machine_that_has_switched_off_keep_its_standby_power() {
    let rules = format!("{ARCHIVE}fields = {{ wh = 'integral(v, 1h)' }}\n");
    let mut site = Site::until_death(&rules, None, &json!(3000), &json!(3));
    site.pass_until(START_MS + 36 * HOUR_MS + 10 * MINUTE_MS);
    let kept: Vec<Value> = site.stored("hourly")[30..].iter().map(|summary| summary["wh"].clone()).collect();
    assert_eq!(kept.iter().filter_map(Value::as_f64).collect::<Vec<_>>(), [1002.0, 3.0, 3.0, 3.0, 3.0, 3.0]);
}

#[test]
fn a_state_holds_only_if_it_says_that_the_device_is_off() {
    for (rules, states, usual, last, held_s) in [
        (ARCHIVE, "false=off", json!(true), json!(false), 3600.0),
        ("", "0=off", json!(40), json!(0), 3600.0),
        ("", "OFF=off", json!("ON"), json!("OFF"), 3600.0),
        ("", "1=running", json!(0), json!(1), 0.0),
        ("", "ON=running", json!("OFF"), json!("ON"), 0.0),
        ("", "1=running", json!(1), json!(1), 0.0),
    ] {
        let mut site = Site::until_death(rules, Some(&format!("&field=v&states={states}")), &usual, &last);
        let since_ms = START_MS + 32 * HOUR_MS;
        for hours in [5, 80, 130] {
            site.pass_until(DEATH_MS + hours * HOUR_MS);
            let (total, _) =
                site.total("tile=P", &format!("time_in(v,{last})"), since_ms, since_ms + HOUR_MS);
            assert!((total - held_s).abs() < 0.01, "{states}, after {hours} h: {total}");
        }
        assert!(site.stored("readings").is_empty());
    }
}

#[test]
fn the_value_on_which_a_machine_has_stopped_holds() {
    for (declaration, working, idle) in [
        ("states=1=waiting", json!(2), json!(1)),
        ("states=ready=ready", json!("milling"), json!("ready")),
        ("unit=W", json!(3000), json!(1400)),
        ("unit=W", json!(-3000), json!(-200)),
    ] {
        let mut site = Site::until_death(ARCHIVE, Some(&format!("&field=v&{declaration}")), &working, &idle);
        let (aggregate, expected) = match idle.as_f64().filter(|_| declaration == "unit=W") {
            Some(watts) => ("integral(v,1h)".to_owned(), watts),
            None => (format!("time_in(v,{idle})"), 3600.0),
        };
        let since_ms = START_MS + 32 * HOUR_MS;
        for hours in [5, 30, 130] {
            site.pass_until(DEATH_MS + hours * HOUR_MS);
            let (total, _) = site.total("tile=P", &aggregate, since_ms, since_ms + HOUR_MS);
            assert!((total - expected).abs() < 0.01, "{declaration}, after {hours} h: {total}");
        }
    }
}

#[test]
fn the_state_of_a_stopped_machine_still_holds_when_its_last_run_has_expired() {
    for (declaration, working, idle, held_s) in [
        ("1=waiting", json!(2), json!(1), 3600.0),
        ("ready=ready", json!("milling"), json!("ready"), 3600.0),
        ("0=running,1=stopped", json!(0), json!(1), 3600.0),
        ("milling=milling", json!("off"), json!("milling"), 0.0),
    ] {
        for idle_readings in [1, 30] {
            let mut site = Site::with_rules("", START_MS, 0);
            site.caption(&format!("topic=timed/0&name=P&field=v&states={declaration}"));
            let stop_ms = DEATH_MS - (idle_readings - 1) * 20 * MINUTE_MS;
            site.report(START_MS..stop_ms, &working);
            site.report(stop_ms..DEATH_MS + 1, &idle);
            for hours in (5..100).step_by(7) {
                site.pass_until(DEATH_MS + hours * HOUR_MS);
                let since_ms = site.now_ms() - HOUR_MS;
                let (total, _) = site.total("tile=P", &format!("time_in(v,{idle})"), since_ms, site.now_ms());
                assert!((total - held_s).abs() < 0.01, "{idle} × {idle_readings}, after {hours} h: {total}");
                site.power_off(0);
            }
            assert!(site.stored("readings").is_empty());
        }
    }
}

/// The seconds of an hour of the silence in which `v` was 1, which must stay the same while the readings expire. `fields`
/// makes the reading that comes so many readings before the last.
fn held_s(fields: impl Fn(i64) -> Value) -> f64 {
    let mut site = Site::with_rules("", START_MS, 0);
    site.caption("topic=timed/0&name=P&field=v&states=1=active");
    for time_ms in (START_MS..=DEATH_MS).step_by(1_200_000) {
        let mut reading = fields((DEATH_MS - time_ms) / 1_200_000);
        reading["ts"] = time_ms.into();
        site.pass_until(time_ms);
        site.publish("timed/0", &reading.to_string());
    }
    let totals = [5, 52, 60, 68, 73, 90].map(|hours| {
        site.pass_until(DEATH_MS + hours * HOUR_MS);
        site.power_off(0);
        site.total("tile=P", "time_in(v,1)", site.now_ms() - HOUR_MS, site.now_ms()).0
    });
    assert!(site.stored("readings").is_empty());
    assert_eq!(json!(totals), json!([totals[0]; 6].to_vec()));
    totals[0]
}

/// The seconds of an hour of a silence in which `v` was `idle`, before and after the readings have expired. Each reading has
/// `idle` after `others` further fields, except one with `working`, which the sample of the kept verdict leaves out.
fn after_short_run(states: &str, (idle, working): (Value, Value), others: usize) -> [f64; 2] {
    let mut site = Site::with_rules("", START_MS, 0);
    site.caption(&format!("topic=timed/0&name=P&field=v&states={states}"));
    let run_ms = DEATH_MS - 20 * HOUR_MS - 1000;
    let mut times_ms: Vec<i64> = (DEATH_MS - 25 * HOUR_MS..=DEATH_MS).step_by(240_000).collect();
    times_ms.insert(times_ms.partition_point(|time_ms| *time_ms < run_ms), run_ms);
    for time_ms in times_ms {
        let value = if time_ms == run_ms { &working } else { &idle };
        let mut reading = json!({"ts": time_ms, "v": value});
        (0..others).for_each(|number| reading[format!("a{number}")] = 7.into());
        site.pass_until(time_ms);
        site.publish("timed/0", &reading.to_string());
    }
    [5, 90].map(|hours| {
        site.pass_until(DEATH_MS + hours * HOUR_MS);
        site.total("tile=P", &format!("time_in(v,{idle})"), site.now_ms() - HOUR_MS, site.now_ms()).0
    })
}

#[test]
fn a_single_reading_of_a_run_still_shows_the_stop_when_it_has_expired() {
    let held = [
        after_short_run("ready=ready", (json!("ready"), json!("milling")), 0),
        after_short_run("1=waiting", (json!(1), json!(2)), 0),
        after_short_run("1=waiting", (json!(1), json!(2)), 70),
        after_short_run("1=waiting", (json!(1), json!(0)), 0),
        after_short_run("3=heating", (json!(3), json!(3)), 70),
    ];
    assert_eq!(json!(held), json!([3600.0, 3600.0, 3600.0, 0.0, 0.0].map(|held_s| [held_s; 2])));
}

#[test]
fn the_standby_power_of_a_machine_holds_until_its_own_reading_expires() {
    // It is back after two days, or never.
    for (back_ms, is_named) in [(DEATH_MS + 2 * DAY_MS, true), (i64::MAX, true), (i64::MAX, false)] {
        let mut site = Site::with_rules("", START_MS, 0);
        if is_named {
            site.caption("topic=timed/0&name=P&field=v&unit=W");
        }
        site.report(START_MS..DEATH_MS - 10 * HOUR_MS, &json!(3000));
        site.report(DEATH_MS - 10 * HOUR_MS..DEATH_MS + 1, &json!(40));
        for time_ms in (45..72).map(|hours| DEATH_MS + hours * HOUR_MS) {
            site.pass_until(time_ms);
            site.report(time_ms.max(back_ms)..time_ms + 1, &json!(3000));
            for selection in std::iter::once("topic=timed/0").chain(is_named.then_some("tile=P")) {
                let (total, _) = site.total(selection, "integral(v,1h)", DEATH_MS, DEATH_MS + 10 * HOUR_MS);
                assert!((total - 400.0).abs() < 0.01, "{selection} at {}: {total}", utc(time_ms));
            }
        }
    }
}

#[test]
fn the_state_of_a_stopped_machine_holds_under_each_spelling_of_its_field() {
    let mut site = Site::with_rules("", START_MS, 0);
    site.caption("topic=timed/0&name=P&field=v.0&states=1=waiting");
    site.report(START_MS..DEATH_MS - 10 * HOUR_MS, &json!([2, 7]));
    site.report(DEATH_MS - 10 * HOUR_MS..DEATH_MS + 1, &json!([1, 7]));
    for hours in [5, 68, 90] {
        site.pass_until(DEATH_MS + hours * HOUR_MS);
        for aggregate in ["time_in(v.0,1)", "time_in(v[0],1)"] {
            let (total, _) = site.total("tile=P", aggregate, site.now_ms() - HOUR_MS, site.now_ms());
            assert!((total - 3600.0).abs() < 0.01, "{aggregate}, after {hours} h: {total}");
        }
    }
}

#[test]
fn a_timer_that_reports_only_its_changes_is_not_dead_when_it_stays_on() {
    let held = [1, 2].map(|repeats| held_s(|age| json!({"v": 1 - age / repeats % 2})));
    assert_eq!(json!(held), json!([3600.0, 0.0]));
}

#[test]
fn a_timer_may_resend_a_state_once() {
    assert_eq!(json!(held_s(|age| json!({"v": 1 - (age - i64::from(age > 3)) % 2}))), json!(3600.0));
}

#[test]
fn a_level_that_is_sent_on_change_holds_and_a_noisy_probe_does_not() {
    let held = [|step: i64| 60 + (step % 20 - 10).abs(), |step: i64| 1000 + step * 37 % 101].map(|value| {
        let mut site = Site::with_rules("", START_MS, 0);
        for (step, time_ms) in (0..).zip((START_MS..=DEATH_MS).step_by(1_200_000)) {
            site.report(time_ms..time_ms + 1, &json!(value(step)));
        }
        site.pass_until(DEATH_MS + 5 * HOUR_MS);
        site.total("topic=timed/0", "integral(v)", DEATH_MS + HOUR_MS, site.now_ms()).0 > 0.0
    });
    assert_eq!(held, [true, false]);
}

#[test]
fn a_number_that_changes_at_each_reading_among_a_few_values_holds_unless_its_last_value_leaps() {
    let held = [-20.3, -19.1, 18.0, -127.0].map(|last| {
        let mut site = Site::with_rules("", START_MS, 0);
        let cycle = [-21.0, -20.3, -19.6, -19.1, -20.2].into_iter().cycle();
        for (value, time_ms) in cycle.zip((START_MS..DEATH_MS).step_by(1_200_000)) {
            site.report(time_ms..time_ms + 1, &json!(value));
        }
        site.report(DEATH_MS..DEATH_MS + 1, &json!(last));
        site.pass_until(DEATH_MS + 5 * HOUR_MS);
        site.total("topic=timed/0", "integral(v)", DEATH_MS + HOUR_MS, site.now_ms()).0 != 0.0
    });
    assert_eq!(held, [true, true, false, false]);
}

#[test]
fn all_fields_hold_if_one_shows_that_the_device_has_just_switched_off() {
    let after_stop = |readings: i64, on: Value, off: Value| {
        held_s(|age| json!({"v": 1, "motor": if age < readings { &off } else { &on }}))
    };
    let held = [
        after_stop(1, json!(1450), json!(0)),
        after_stop(3, json!(3000), json!(200)),
        after_stop(1, json!(true), json!(false)),
        after_stop(6, json!(1450), json!(0)),
        after_stop(1, json!(0), json!(0)),
        // A freezer's compressor is often off.
        held_s(|age| json!({"v": 1, "motor": age % 2 == 1})),
        // These fall when a sensor dies.
        held_s(|age| {
            let level = age.min(1) * 90;
            json!({"v": 1, "battery": level, "linkquality": level, "UptimeSec": level, "ENERGY": {"Today": level}})
        }),
    ];
    assert_eq!(json!(held), json!([3600.0, 3600.0, 3600.0, 0.0, 0.0, 0.0, 0.0]));
}

#[test]
fn a_power_or_a_switch_shows_a_switch_off_whatever_else_its_name_has() {
    let names =
        ["power_total", "battery_power", "device_state", "channel_1", "energy_total", "power_outage_count"];
    let held = names.map(|name| held_s(|age| json!({"v": 1, name: age.min(1) * 900})));
    assert_eq!(json!(held), json!([3600.0, 3600.0, 3600.0, 3600.0, 0.0, 0.0]));
}

#[test]
fn the_state_of_a_battery_or_a_link_shows_no_switch_off() {
    let held = ["battery_state", "wifi_state"].map(|name| held_s(|age| json!({"v": 1, name: age.min(1)})));
    assert_eq!(json!(held), json!([0.0, 0.0]));
}

#[test]
fn a_dead_device_whose_value_varied_does_not_revive_while_its_last_day_expires() {
    for (declaration, usual, rare, last, aggregate) in [
        (
            "states=running=running",
            json!("stopped"),
            json!("running"),
            json!("running"),
            "time_in(v,\"running\")",
        ),
        ("unit=W", json!(40), json!(100), json!(40), "integral(v)"),
    ] {
        let mut site = Site::with_rules(ARCHIVE, START_MS, 0);
        site.caption(&format!("topic=timed/0&name=P&field=v&{declaration}"));
        for (step, time_ms) in (START_MS..DEATH_MS).step_by(1_200_000).enumerate() {
            site.report(time_ms..time_ms + 1, if step % 6 == 5 { &rare } else { &usual });
        }
        site.report(DEATH_MS..DEATH_MS + 1, &last);
        for hours in (5..80).step_by(2) {
            site.pass_until(DEATH_MS + hours * HOUR_MS);
            let (total, _) = site.total("tile=P", aggregate, DEATH_MS + 40 * MINUTE_MS, site.now_ms());
            assert!(total == 0.0, "{declaration}, after {hours} h: {total}");
        }
        assert!(site.stored("readings").is_empty());
    }
}

#[test]
fn the_rhythm_of_a_last_day_stays_what_it_was_while_that_day_expires() {
    let at = |hours: i64| START_MS + hours * HOUR_MS;
    let fast_at_first: Vec<i64> =
        (at(0)..at(1)).step_by(10_000).chain((at(1)..at(25)).step_by(1_200_000)).collect();
    let uneven = (25..33).flat_map(|hours| [0, 9, 22].map(|minutes| at(hours) + minutes * MINUTE_MS));
    let uneven_morning: Vec<i64> = (at(0)..at(25)).step_by(1_200_000).chain(uneven).collect();
    for (first_ms, steady_from_ms, held_s) in [(fast_at_first, at(25), 0.0), (uneven_morning, at(33), 3600.0)]
    {
        let mut site = Site::with_rules("", START_MS, 0);
        site.caption(&format!("topic=timed/0&name=P{PUMP}"));
        for time_ms in first_ms {
            site.report(time_ms..time_ms + 1, &json!(true));
        }
        site.report(steady_from_ms..at(49) + 1, &json!(true));
        for hours in (54..140).step_by(7) {
            site.pass_until(at(hours));
            let (total, _) = site.total("tile=P", "time_in(v,true)", at(hours - 1), at(hours));
            assert!((total - held_s).abs() < 0.01, "at {hours} h: {total} for {held_s}");
            site.power_off(0);
        }
        assert!(site.stored("readings").is_empty());
    }
}

#[test]
fn a_slow_sensor_may_lose_four_readings_and_is_dead_after_five() {
    let rules = format!("{ARCHIVE}fields = {{ kwh = 'integral(v, 1h)' }}\n");
    let mut site = Site::with_rules(&rules, START_MS, 0);
    let at = |hours: i64| START_MS + hours * HOUR_MS + 20 * MINUTE_MS;
    let kept_kwh = |site: &Site, first: usize| -> Vec<f64> {
        site.stored("hourly")[first..].iter().map(|summary| summary["kwh"].as_f64().unwrap_or(0.0)).collect()
    };
    site.report_every(7_200_000, at(0)..at(27), &json!(3));
    site.report_every(7_200_000, at(36)..at(63), &json!(3));
    site.pass_until(at(72) - MINUTE_MS);
    assert_eq!(kept_kwh(&site, 1), [3.0; 71]);
    assert!(site.stored("hourly").iter().all(|summary| summary["revision"].is_null()));

    site.pass_until(at(76));
    assert_eq!(kept_kwh(&site, 61).iter().sum::<f64>(), 4.0);
    assert!((site.total("topic=timed/0", "integral(v,1h)", at(60), at(76)).0 - 6.0).abs() < 0.01);

    // A late reading ends the silence within five pauses.
    site.report(at(70)..at(70) + 1, &json!(3));
    site.pass_until(at(76) + 10 * MINUTE_MS);
    assert_eq!(kept_kwh(&site, 61), [3.0; 15]);
}

#[test]
fn a_device_that_rests_each_night_is_not_dead_under_a_retention_of_one_day() {
    let mut site = Site::with_retention("", DAY_MS, START_MS, 0);
    for day in 0..3 {
        let evening_ms = START_MS + day * DAY_MS + 18 * HOUR_MS;
        site.report(evening_ms - 12 * HOUR_MS..evening_ms + 1, &json!(2));
        for hours in 4..12 {
            site.pass_until(evening_ms + hours * HOUR_MS);
            let (total, _) = site.total("topic=timed/0", "integral(v)", evening_ms, evening_ms + HOUR_MS);
            assert!((total - 7200.0).abs() < 0.01, "day {day}, after {hours} h: {total}");
        }
    }
}

#[test]
fn a_dead_pump_never_runs_again() {
    for (rules, declaration) in [(ARCHIVE, Some(PUMP)), ("", Some(PUMP)), ("", None)] {
        let mut site = Site::until_death(rules, declaration, &json!(true), &json!(true));
        let check = |site: &Site| {
            for selection in std::iter::once("topic=timed/0").chain(declaration.map(|_| "tile=P")) {
                let (total, _) =
                    site.total(selection, "time_in(v,true)", DEATH_MS + 40 * MINUTE_MS, site.now_ms());
                assert!(
                    total == 0.0,
                    "{rules} {declaration:?} {selection} at {}: {total}",
                    utc(site.now_ms())
                );
            }
        };
        for hours in (5..100).step_by(2) {
            site.pass_until(DEATH_MS + hours * HOUR_MS);
            check(&site);
        }
        assert!(site.stored("readings").is_empty());
        site.power_off(63 * DAY_MS);
        site.pass_until(site.now_ms() + 2 * HOUR_MS);
        check(&site);
        if declaration.is_some() {
            let record = points::get(&site.world, "tiles/P/record?zone=UTC&month=2026-12").unwrap();
            assert_eq!(record["total"]["states"][0]["time_s"], 0.0);
            assert_eq!(record["total"]["missing_ms"], 31 * DAY_MS);
        }
    }
}

#[test]
fn a_dead_pump_stays_dead_when_a_later_message_without_its_state_expires() {
    // With the longer retention, one chunk may have the last day and the message.
    for retention_ms in [3 * DAY_MS, 30 * DAY_MS] {
        let mut site = Site::with_retention("", retention_ms, START_MS, 0);
        site.caption(&format!("topic=timed/0&name=P{PUMP}"));
        site.report(START_MS..DEATH_MS + 1, &json!(true));
        site.pass_until(DEATH_MS + 12 * HOUR_MS);
        site.publish("timed/0", &json!({"ts": site.now_ms(), "boot": 1}).to_string());
        site.pass_until(site.now_ms() + HOUR_MS);
        for _ in 0..retention_ms / DAY_MS + 4 {
            site.power_off(21 * HOUR_MS);
            // Retention follows the clock with each flush.
            site.publish("timed/1", &json!({"ts": site.now_ms(), "other": 1}).to_string());
            site.pass_until(site.now_ms() + 3 * HOUR_MS - MINUTE_MS);
            let (total, _) = site.total("tile=P", "time_in(v,true)", site.now_ms() - HOUR_MS, site.now_ms());
            assert!(total == 0.0, "at {}: {total}", utc(site.now_ms()));
        }
        assert!(site.stored("readings").iter().all(|reading| reading["other"] == 1));
    }
}

#[test]
fn a_pump_that_returns_just_when_a_window_begins_has_not_run_meanwhile() {
    let mut site = Site::until_death(ARCHIVE, Some(PUMP), &json!(true), &json!(true));
    let back_ms = START_MS + 10 * DAY_MS - 2 * HOUR_MS;
    site.report(back_ms..back_ms + 2 * HOUR_MS, &json!(true));
    site.report(back_ms + 2 * HOUR_MS..back_ms + 3 * HOUR_MS, &json!(false));
    for stage in ["stored", "expired"] {
        site.assert_in_all_windows("time_in(v,true)", LIFE_S + 7200.0, stage);
        let record = site.november();
        assert_eq!(record["total"]["states"][0]["time_s"], LIFE_S + 7200.0, "{stage}");
        assert_eq!(
            (&record["gaps"][0]["until_ms"], &record["total"]["approximate"]),
            (&json!(back_ms), &json!(false))
        );
        assert!(!record["notes"].to_string().contains("archive lacks"), "{record}");
        site.pass_until(site.now_ms() + 4 * DAY_MS);
    }
}

#[test]
fn summaries_without_a_verdict_are_approximate_until_a_replay_renews_them() {
    let mut site =
        Site::until_death(ARCHIVE, Some(&format!("{PUMP}&no_data=none")), &json!(true), &json!(true));
    let end_ms = START_MS + 40 * HOUR_MS;
    site.pass_until(end_ms + 20 * MINUTE_MS);
    assert_eq!(site.total("tile=P", "time_in(v,true)", START_MS, end_ms), (40.0 * 3600.0, Vec::new()));
    assert!(site.stored("hourly").iter().all(|summary| summary["revision"].is_null()));

    for is_replayed in [false, true] {
        let mut site =
            Site::until_death(ARCHIVE, Some(&format!("{PUMP}&no_data=none")), &json!(true), &json!(true));
        site.pass_until(end_ms + 20 * MINUTE_MS);
        site.caption("topic=timed/0&field=v&no_data=");
        if is_replayed {
            site.replay_archive();
        }
        site.pass_until(end_ms + 4 * DAY_MS);
        let (total, notices) = site.total("tile=P", "time_in(v,true)", START_MS, end_ms);
        let is_approximate = notices.iter().any(|kind| kind == ReadingsNotice::APPROXIMATE);
        assert_eq!(
            (total, is_approximate),
            if is_replayed { (LIFE_S, false) } else { (40.0 * 3600.0, true) },
            "{notices:?}"
        );
    }
}

#[test]
fn published_totals_are_revised_when_a_silence_turns_out_long_and_when_late_readings_fill_it() {
    let rules = format!("{ARCHIVE}fields = {{ kwh = 'integral(v, 1h)' }}\n");
    let mut site = Site::until_death(&rules, None, &json!(3), &json!(3));
    let kept_kwh = |site: &Site| -> Vec<f64> {
        site.stored("hourly")[30..].iter().map(|summary| summary["kwh"].as_f64().unwrap_or(0.0)).collect()
    };
    site.pass_until(START_MS + 33 * HOUR_MS + 10 * MINUTE_MS);
    assert_eq!(kept_kwh(&site), [3.0, 3.0, 3.0]);
    site.pass_until(START_MS + 36 * HOUR_MS + 10 * MINUTE_MS);
    assert_eq!(kept_kwh(&site), [1.0, 0.0, 0.0]);

    site.report(START_MS + 31 * HOUR_MS..START_MS + 36 * HOUR_MS, &json!(6));
    site.pass_until(site.now_ms() + 10 * MINUTE_MS);
    assert_eq!(kept_kwh(&site), [3.0, 6.0, 6.0, 6.0, 6.0, 6.0]);
}
