//! Which values of a point each part of a query sees, and what later declarations do to its archive.

use gatewayd_test_support::points;
use serde_json::{Value, json};

use super::cases::{Case, START_MS};
use super::{DAY_MS, MINUTE_MS, utc};

fn rows(case: &Case, parameters: &str) -> Value {
    points::query(&case.0.world, &format!("collections/readings/query?format=json&{parameters}")).unwrap().0
}

/// A figure of the first day, and whether it is marked as an estimate.
fn marked(case: &Case, aggregate: &str) -> (f64, bool) {
    let (figure, notices) = case.query(1, &[aggregate]);
    (figure.unwrap(), notices.iter().any(|kind| kind == "approximate"))
}

#[test]
fn a_plain_count_a_condition_and_a_word_still_see_invalid_values() {
    let mut case = Case::new("unit=K&valid_min=-60&calibration=1&states=-127%3Dloose");
    case.send(10, [4, -127, -99, 6]);
    assert_eq!(
        rows(&case, "tile=P&agg=count,count(v),min(v)"),
        json!([{"count": 4, "count(v)": 2, "min(v)": 5}])
    );
    assert_eq!(rows(&case, "tile=P&agg=count,max(v)&where=v%3C5"), json!([{"count": 3, "max(v)": 5}]));
    assert_eq!(rows(&case, "tile=P&agg=min(v)&by=topic")[0]["min(v)"], 5);
    assert_eq!(rows(&case, "topic=timed/0&agg=min(v)")[0]["min(v)"], -127);
    let states = ["time_in(v, -127)", "starts(v, -127)", "time_in(v, -99)"];
    assert_eq!(states.map(|aggregate| case.figure(aggregate)), [600.0, 1.0, 0.0].map(Some));

    case.0.caption("topic=timed/0&field=v&point=Probe");
    for is_expired in [false, true] {
        if is_expired {
            case.expire();
        }
        assert_eq!(rows(&case, "tile=Probe&agg=count")[0]["count(v)"], 4);
        let target = "collections/readings/query?format=json&tile=Probe&agg=min,max";
        let (_, notices) = points::query(&case.0.world, target).unwrap();
        let reasons: Vec<_> = notices.into_iter().filter_map(|notice| notice.reason).collect();
        assert_eq!(reasons, ["2 invalid values of `v`"]);
    }
}

#[test]
fn a_time_average_takes_no_reading_of_a_fast_clock_from_the_other_aggregates() {
    let mut case = Case::new("unit=K");
    case.send(10, [4]);
    case.0.publish("timed/0", &json!({"ts": case.0.now_ms() + MINUTE_MS, "v": 9}).to_string());
    assert_eq!(rows(&case, "tile=P&agg=max(v),time_avg(v)"), json!([{"max(v)": 9, "time_avg(v)": 4}]));
}

#[test]
fn a_later_declaration_makes_only_those_figures_approximate_that_it_would_have_changed() {
    let mut case = Case::new("valid_min=-60&no_data=1h");
    case.send(10, [-127, -70, 6, 12]);
    case.expire();
    let offset = format!("calibration=6&calibrated_at={}", utc(START_MS));
    for (settings, aggregate, right) in [
        ("valid_min=-61", "min(v)", (6.0, false)),
        ("no_data=30m", "integral(v, 1h)", (7.0, false)),
        (&offset, "integral(v, 1h)", (11.0, false)),
        ("no_data=5m", "integral(v, 1h)", (2.5, true)),
        ("valid_max=20", "max(v)", (18.0, false)),
        ("valid_max=15", "max(v)", (12.0, true)),
        ("valid_min=-80&valid_max=20", "max(v)", (18.0, true)),
    ] {
        case.0.caption(&format!("topic=timed/0&field=v&{settings}"));
        assert_eq!(marked(&case, aggregate), right, "{settings}");
    }
}

#[test]
fn an_archived_number_holds_through_many_windows_but_not_beyond_the_retention() {
    let mut case = Case::new("unit=l/min");
    case.send(60, [2]);
    case.expire();
    case.send(10, [3]);
    let all = rows(&case, "tile=P&every=1m&agg=integral(v,1m),median(v)");
    let (archived, raw) = all.as_array().unwrap().split_at(3 * 24 * 60);
    for (row, start_ms) in archived.iter().zip((START_MS..).step_by(60_000)) {
        assert_eq!(*row, json!({"_start": start_ms, "integral(v, 1m)": 2, "median(v)": null}));
    }
    assert!(
        raw[0]["_start"].as_i64() > Some(START_MS + 3 * DAY_MS) && raw[0]["median(v)"] == 3,
        "{}",
        raw[0]
    );
}

#[test]
fn a_last_value_without_a_field_comes_from_the_archive() {
    let mut case = Case::new("counter=yes");
    case.send(10, [5, 7]);
    case.expire();
    assert_eq!(rows(&case, "tile=P&agg=last")[0]["last(v)"], 7);
}

#[test]
fn a_meter_that_comes_back_brings_no_consumption_from_elsewhere() {
    let mut case = Case::new("counter=yes");
    case.send(10, [100, 101]);
    for (topic, totals) in [("timed/1", [7, 9]), ("timed/0", [110, 114])] {
        let at = utc(case.0.now_ms());
        case.send_as((topic, "v"), 10, totals);
        case.0.edit(&format!("tiles/P/replace?with={topic}&at={at}"));
    }
    assert_eq!(case.figure("increase(v)"), Some(7.0));
}

#[test]
fn a_declared_state_holds_while_the_gateway_is_off_for_longer_than_the_retention() {
    let mut case = Case::new("states=true%3Drunning,false%3Dstopped");
    case.send(150, [true]);
    case.0.power_off(8 * DAY_MS);
    case.expire();
    let running_s = (case.0.now_ms() - START_MS) as f64 / 1000.0;
    case.send(120, [false]);
    assert_eq!(case.query(365, &["time_in(v, true)"]).0, Some(running_s));
    case.expire();
    assert_eq!(case.query(365, &["time_in(v, true)"]).0, Some(running_s));
}

#[test]
fn a_gap_begins_with_the_first_invalid_value() {
    let mut case = Case::new("valid_min=-60");
    case.send(20, [2, 4, -127, -127, -127, -127, 6, -127]);
    let figures = |case: &Case| {
        let record = case.get("tiles/P/record?month=2026-12&zone=UTC");
        let gap = &record["gaps"][0];
        json!([gap["cause"], gap["since_ms"], gap["until_ms"], record["days"][0]["time_mean"]])
    };
    let right = json!(["invalid", START_MS + 40 * MINUTE_MS, START_MS + 120 * MINUTE_MS, 4.0]);
    assert_eq!(figures(&case), right);
    case.expire();
    assert_eq!(figures(&case), right);
}
