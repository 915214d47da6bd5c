//! Run time, starts, integrals and calculations: queries, summary rules and InfluxQL against a pump whose every
//! minute is known, and the notices of results that have no value.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use gatewayd_base::percent::encoded;
use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::writes::write;
use crate::daemon::Daemon;
use crate::support::http::{get, publish};
use crate::support::verbs::{done, printed, rows, run};

/// A full hour.
const T0: i64 = 1_764_000_000_000;
const MINUTE_MS: i64 = 60_000;
const HOURS: usize = 30;
const COLLECTION: &str = "[collection.d]\nretention = ''\n";
const MODES: [&str; 3] = ["off", "run", "flush, (slow)"];

/// In the order of [`truth`].
const AGGREGATES: [&str; 10] = [
    "time_in(running, true)",
    "time_in(running, true) / 3600",
    "time_in(running, false, 20m)",
    "starts(running, true)",
    "starts(mode, 'flush, (slow)')",
    "integral(flow, 1h)",
    "integral(flow, 1m, 20m)",
    "time_avg(flow)",
    "increase(m3) * 1000",
    "increase(kwh) / increase(m3)",
];

/// One minute in the life of a pump, which reports every change and sometimes repeats itself.
#[derive(Clone, Copy)]
struct Minute {
    mode: usize,
    flow: u32,
    /// The minutes since the last report.
    age: u32,
    /// The totals of the last report, in tenths.
    m3: u64,
    kwh: u64,
}

fn pump(seed: u64) -> Vec<Minute> {
    let mut random = Random::new(seed);
    let mut now = Minute { mode: 0, flow: 0, age: 0, m3: 1_205_000, kwh: 650_001 };
    let mut minutes = vec![now];
    let patience = [10, 40, 150][usize::try_from(seed % 3).unwrap()];
    while minutes.len() < HOURS * 60 {
        now.age += 1;
        if random.below(patience) == 0 {
            if now.mode > 0 {
                now.m3 += 1 + random.below(90);
                now.kwh += 1 + random.below(30);
            }
            now.age = 0;
            now.mode = usize::try_from(random.below(3)).unwrap();
            now.flow = if now.mode > 0 { 1 + u32::try_from(random.below(60)).unwrap() } else { 0 };
        }
        minutes.push(now);
    }
    minutes
}

fn decimal(units: u64, places: u32) -> f64 {
    format!("{units}e-{places}").parse().unwrap()
}

fn lines(seed: u64, minutes: &[Minute]) -> String {
    let mut lines = String::new();
    for (at, now) in (0..).zip(minutes).filter(|(_, now)| now.age == 0) {
        let (m3, kwh) = (decimal(now.m3, 1), decimal(now.kwh, 1));
        let state = format!("running={},mode=\"{}\"", now.mode > 0, MODES[now.mode]);
        let time_ms = T0 + at * MINUTE_MS;
        writeln!(lines, "pump{seed} {state},flow={},m3={m3},kwh={kwh} {time_ms}", now.flow).unwrap();
    }
    lines
}

/// The values of [`AGGREGATES`] in one hour, found by counting its minutes.
fn truth(minutes: &[Minute], hour: usize) -> [Option<f64>; 10] {
    let span = hour * 60..(hour + 1) * 60;
    let total = |of: &dyn Fn(&Minute) -> u32| f64::from(minutes[span.clone()].iter().map(of).sum::<u32>());
    let starts = |is_in: &dyn Fn(&Minute) -> bool| {
        let changes = span.clone().filter(|at| *at > 0 && is_in(&minutes[*at]) && !is_in(&minutes[at - 1]));
        changes.map(|_| 1.0).sum::<f64>()
    };
    let has_reading = total(&|now| u32::from(now.age == 0)) > 0.0;
    let is_known = total(&|now| u32::from(now.age < 20)) > 0.0;
    let running = total(&|now| u32::from(now.mode > 0));
    // A report on the hour closes the hour before it.
    let (before, last) = (minutes[span.start], minutes[span.end.min(minutes.len() - 1)]);
    let (m3, kwh) = (decimal(last.m3 - before.m3, 1), decimal(last.kwh - before.kwh, 1));
    [
        Some(running * 60.0),
        Some(running / 60.0),
        is_known.then(|| 60.0 * total(&|now| u32::from(now.mode == 0 && now.age < 20))),
        Some(starts(&|now| now.mode > 0)),
        Some(starts(&|now| now.mode == 2)),
        Some(total(&|now| now.flow) / 60.0),
        is_known.then(|| total(&|now| now.flow * u32::from(now.age < 20))),
        Some(total(&|now| now.flow) / 60.0),
        (has_reading || last.age == 0).then_some(m3 * 1000.0),
        (m3 > 0.0).then(|| kwh / m3),
    ]
}

#[track_caller]
fn assert_near(found: &Value, expected: Option<f64>, what: &str) {
    let is_near =
        found.as_f64().zip(expected).is_some_and(|(found, expected)| (found - expected).abs() < 1e-6);
    assert!(is_near || (found.is_null() && expected.is_none()), "{what}: {found}, not {expected:?}");
}

fn start_ms(hour: usize) -> i64 {
    T0 + i64::try_from(hour).unwrap() * 60 * MINUTE_MS
}

#[test]
fn queries_summaries_and_influxql_agree_with_the_minutes_of_a_pump() {
    let fields: Vec<String> = (0..).zip(AGGREGATES).map(|(at, text)| format!("f{at} = \"{text}\"")).collect();
    let rule =
        format!("[rule.hourly]\ncollection = 'd'\nevery = '1h'\nfields = {{ {} }}\n", fields.join(", "));
    Seeds::new(0..effort(3, 24)).run(|seed| {
        let daemon = Daemon::started("aggregates-pump", &format!("{COLLECTION}{rule}"));
        let minutes = pump(seed);
        assert_eq!(write(&daemon, "d", &lines(seed, &minutes)).status, 204);
        let topic = format!("influx/d/pump{seed}");
        let query = |hours: [usize; 2], more: &[&str]| {
            let [since, until] = hours.map(|hour| start_ms(hour).to_string());
            rows(
                &daemon,
                &[&["query", "d", "--topic", &topic, "--since", &since, "--until", &until], more].concat(),
            )
        };

        // A later beginning makes the query look for the values before its span.
        for first in [0, 11] {
            let found = query([first, HOURS], &["--every", "1h", "--agg", &AGGREGATES.join(",")]);
            assert_eq!(found.len(), HOURS - first);
            for (hour, row) in (first..).zip(&found) {
                for (name, expected) in AGGREGATES.into_iter().zip(truth(&minutes, hour)) {
                    assert_near(&row[name], expected, &format!("{name} in hour {hour}"));
                }
            }
        }
        for row in query([7, HOURS], &["--by", "mode", "--step-over", "no", "--agg", "time_avg(flow)"]) {
            let own = || minutes[7 * 60..].iter().filter(|now| row["mode"] == MODES[now.mode]);
            let mean = own().map(|now| f64::from(now.flow)).sum::<f64>() / own().map(|_| 1.0).sum::<f64>();
            assert_near(&row["time_avg(flow)"], Some(mean), &row.to_string());
        }

        let statement = format!(
            "SELECT time_avg(flow), increase(m3) * 1000, increase(kwh) / increase(m3) FROM pump{seed} \
             WHERE time >= {T0}ms AND time < {}ms GROUP BY time(1h)",
            start_ms(HOURS)
        );
        let answer = get(&daemon, &format!("/query?db=d&epoch=ms&q={}", encoded(&statement))).json();
        let summaries = summaries(&daemon, &topic);
        for hour in 0..HOURS {
            let expected = truth(&minutes, hour);
            // As in InfluxDB, a division by zero gives 0 there.
            for column in (1..=3).filter(|column| *column < 3 || expected[9].is_some()) {
                let found = &answer["results"][0]["series"][0]["values"][hour][column];
                assert_near(
                    found,
                    expected[6 + column],
                    &format!("InfluxQL's column {column} in hour {hour}"),
                );
            }

            let summary = &summaries[&start_ms(hour)];
            for (at, expected) in expected.into_iter().enumerate() {
                assert_near(&summary[format!("f{at}")], expected, &format!("f{at} of {summary}"));
            }
            if expected[8].is_none() {
                assert!(
                    summary["not_computed"].is_string(),
                    "an hour without readings has no increase: {summary}"
                );
                continue;
            }
            let reason = expected[9]
                .is_none()
                .then_some("f9: `increase(kwh) / increase(m3)` divides by zero or overflows");
            assert_eq!(summary["not_computed"].as_str(), reason);
        }
    });
}

/// What the rule `hourly` makes of one topic, by the start of each window.
fn summaries(daemon: &Daemon, topic: &str) -> BTreeMap<i64, Value> {
    let [since, until] = [0, HOURS].map(|hour| start_ms(hour).to_string());
    let run = printed(
        daemon,
        &["rule", "test", "hourly", "--since", &since, "--until", &until, "--limit", "10000", "--json"],
    );
    let run: Value = serde_json::from_str(&run).unwrap();
    let own = run["first"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|message| message["topic"] == format!("hourly/{topic}"));
    let payload = |message: &Value| serde_json::from_str(message["payload"].as_str().unwrap()).unwrap();
    own.map(|message| (message["time_ms"].as_i64().unwrap(), payload(message))).collect()
}

/// A gateway with readings of one series, each at a minute.
fn with_readings(name: &str, readings: &[(i64, Value)]) -> Daemon {
    let config =
        "[collection.readings]\nretention = ''\n[ingest.readings]\ntopics = 'sensors/#'\ntime = 'ts'\n";
    let daemon = Daemon::started(name, config);
    for (minute, reading) in readings {
        let mut reading = reading.clone();
        reading["ts"] = json!(T0 + minute * MINUTE_MS);
        assert_eq!(publish(&daemon, "topic=sensors/ps1", &reading.to_string()).status, 200);
    }
    daemon
}

/// The rows and the notes of a query.
fn first_hour(daemon: &Daemon, more: &[&str]) -> (Vec<Value>, String) {
    let [since, until] = [0, 1].map(|hour| start_ms(hour).to_string());
    let (code, out, err) =
        run(daemon, &[&["query", "readings", "--since", &since, "--until", &until], more].concat());
    assert_eq!(code, Some(0), "{err}");
    (out.lines().map(|line| serde_json::from_str(line).unwrap()).collect(), err)
}

#[test]
fn a_value_ends_at_the_next_reading_of_any_group() {
    let readings = [(0, 100, "run"), (10, 0, "off"), (50, 200, "run"), (60, 0, "off")];
    let readings = readings.map(|(minute, value, mode)| (minute, json!({"value": value, "mode": mode})));
    let daemon = with_readings("aggregates-groups", &readings);
    let expected = [json!({"mode": "off", "time_avg": 0}), json!({"mode": "run", "time_avg": 150})];
    assert_eq!(first_hour(&daemon, &["--agg", "time_avg", "--by", "mode", "--step-over", "no"]).0, expected);
}

#[test]
fn devices_that_share_a_series_have_means_of_their_own() {
    let readings = [(0, "a", 10), (1, "b", 5), (50, "a", 100)];
    let readings = readings.map(|(minute, id, value)| (minute, json!({"id": id, "value": value})));
    let daemon = with_readings("aggregates-devices", &readings);
    let (found, _) = first_hour(&daemon, &["--agg", "time_avg", "--by", "id", "--step-over", "yes"]);
    assert_eq!(found, [json!({"id": "a", "time_avg": 25}), json!({"id": "b", "time_avg": 5})]);
    assert_eq!(
        first_hour(&daemon, &["--agg", "time_avg", "--where", "id = 'a'", "--step-over", "yes"]),
        (vec![json!({"time_avg": 25})], String::new())
    );
}

#[test]
fn a_pause_outside_the_condition_ends_totals_and_the_mean_over_time() {
    let readings = [(0, "run", 60), (10, "off", 0), (50, "run", 120)];
    let reading = |(minute, mode, flow)| (minute, json!({"mode": mode, "flow": flow, "running": flow > 0}));
    let daemon = with_readings("aggregates-pauses", &readings.map(reading));
    let aggregates = "integral(flow, 1h),time_in(running, true),starts(running, true),time_avg(flow)";
    let (found, _) =
        first_hour(&daemon, &["--agg", aggregates, "--where", "mode = 'run'", "--step-over", "no"]);
    let expected = json!({
        "integral(flow, 1h)": 30, "time_in(running, true)": 1200, "starts(running, true)": 1, "time_avg(flow)": 90
    });
    assert_eq!(found, [expected]);
}

#[test]
fn a_change_of_mode_without_the_field_ends_its_integral_in_any_span() {
    let running = json!({"mode": "run", "flow": 60});
    let readings =
        [(0, running.clone()), (3, json!({"battery": 90})), (10, json!({"mode": "off"})), (50, running)];
    let daemon = with_readings("aggregates-sparse", &readings);
    for selection in [["--step-over", "no", "--by", "mode"], ["--step-over", "no", "--where", "mode = 'run'"]]
    {
        for (first, expected) in [(0, 20.0), (5, 15.0), (20, 10.0)] {
            for windows in [&[][..], &["--every", "2m"]] {
                let [since, until] = [first, 60].map(|minute| (T0 + minute * MINUTE_MS).to_string());
                let query = [
                    "query",
                    "readings",
                    "--since",
                    &since,
                    "--until",
                    &until,
                    "--agg",
                    "integral(flow, 1h)",
                ];
                let (_, out, err) = run(&daemon, &[&query[..], &selection, windows].concat());
                let part = |line| serde_json::from_str::<Value>(line).unwrap()["integral(flow, 1h)"].as_f64();
                let total: f64 = out.lines().filter_map(part).sum();
                assert_near(
                    &json!(total),
                    Some(expected),
                    &format!("{selection:?} from {first}: {out}{err}"),
                );
            }
        }
    }
}

#[test]
fn a_value_of_another_type_has_a_notice_and_a_duration_is_no_value() {
    let daemon = with_readings("aggregates-types", &[(0, json!({"running": true}))]);
    let notes = |aggregate| first_hour(&daemon, &["--agg", aggregate]).1;
    for aggregate in ["time_in(running, 2)", "starts(running, on)", "time_in(running, '30m') / 60"] {
        assert!(notes(aggregate).contains("but the field has only booleans"), "{aggregate}");
    }
    assert_eq!(notes("time_in(running, false)"), "");
    let (_, note) = first_hour(&daemon, &["--agg", "count", "--where", "running = 'on'"]);
    assert!(note.contains("a form that works is `running = true`"), "{note}");

    let (code, _, err) = run(&daemon, &["query", "readings", "--agg", "time_in(running, 30m)"]);
    assert!(code != Some(0) && err.contains("needs a value before its longest gap"), "{err}");
}

#[test]
fn a_hole_in_a_run_is_unknown_time_and_no_start() {
    let states = [
        (-20, json!(1)),
        (-10, Value::Null),
        (5, json!("1")),
        (15, json!(0)),
        (20, Value::Null),
        (50, json!(1)),
    ];
    let daemon =
        with_readings("aggregates-holes", &states.map(|(minute, value)| (minute, json!({"value": value}))));
    let found = |more: &[&str]| {
        first_hour(&daemon, &[&["--agg", "time_in(1),time_in(0),starts(1)"], more].concat()).0
    };
    assert_eq!(found(&[]), [json!({"time_in(1)": 1200, "time_in(0)": 300, "starts(1)": 1})]);
    assert_eq!(
        found(&["--where", "value = 1"]),
        [json!({"time_in(1)": 1200, "time_in(0)": 0, "starts(1)": 1})]
    );
}

#[test]
fn each_null_has_a_notice_and_a_faulty_calculation_is_refused() {
    let daemon = with_readings("aggregates-nulls", &[(0, json!({"flow": 42, "m3": 5, "mode": "run"}))]);
    for (aggregate, reason) in [
        ("avg(flw)", "no reading has a number in `flw`"),
        ("last(flw)", "no reading has a value in `flw`"),
        ("time_in(runing, true)", "no value of `runing` is known"),
        ("stddev(flow)", "fewer than two readings"),
        ("rate(m3)", "fewer than two readings"),
        ("max(flow) - max(flw)", "no reading has a number in `flw`"),
        ("last(mode) * 2", "`last(mode)` is a text"),
        ("max(flow) / increase(m3)", "divides by zero"),
    ] {
        let (found, notes) = first_hour(&daemon, &["--agg", aggregate]);
        assert_eq!(found, [json!({aggregate: null})]);
        assert!(
            notes.contains("note: a result is null where") && notes.contains(reason),
            "{aggregate}: {notes}"
        );
    }
    let answer = get(&daemon, "/api/v1/collections/readings/query?agg=avg(flw)");
    assert!(answer.head.contains(r#""kind":"no_value""#), "{}", answer.head);

    let (code, _, err) = run(&daemon, &["query", "readings", "--agg", "increase(kwh) / incraese(m3)"]);
    assert!(code != Some(0) && err.contains("`incraese(m3)` is none of"), "{err}");
}

#[test]
fn a_rule_with_a_faulty_calculation_starts_with_a_warning() {
    let rule = "[rule.daily]\nevery = '1d'\nfields = { per_m3 = 'increase(kwh) / incraese(m3)' }\n";
    let daemon = Daemon::started("aggregates-warning", rule);
    assert!(done(&daemon, &["rule", "ls"]).contains("daily"));
    assert!(
        daemon.log().contains("the summaries will lack per_m3: `incraese(m3)` is none of"),
        "{}",
        daemon.log()
    );
}

#[test]
fn totals_of_decimals_are_decimals() {
    let daemon = Daemon::started("aggregates-decimal", COLLECTION);
    let mut random = Random::new(1);
    let (mut lines, mut expected) = (String::new(), Vec::new());
    for hour in 0..100 {
        let first = 10_u64.pow(2 + hour % 8) + random.below(1000);
        let totals = [first, first + 1 + random.below(50), first + 60 + random.below(50)];
        for (minute, total) in (i64::from(hour) * 60..).zip(totals) {
            writeln!(lines, "meter,n={hour:03} kwh={} {}", decimal(total, 2), T0 + minute * MINUTE_MS)
                .unwrap();
        }
        let (rise, sum) = (decimal(totals[2] - first, 2), decimal(totals.iter().sum(), 2));
        expected.push([rise, rise, sum].map(Some));
    }
    assert_eq!(write(&daemon, "d", &lines).status, 204);

    let found = rows(&daemon, &["query", "d", "--by", "n", "--field", "kwh", "--agg", "increase,spread,sum"]);
    let numbers = |row: &Value| ["increase(kwh)", "spread(kwh)", "sum(kwh)"].map(|name| row[name].as_f64());
    assert_eq!(found.iter().map(numbers).collect::<Vec<_>>(), expected);
}

#[test]
fn a_boolean_has_a_mean_over_time_and_a_note_for_its_plain_mean() {
    let daemon = with_readings("aggregates-boolean", &[(0, json!({"on": true})), (15, json!({"on": false}))]);
    assert_eq!(
        first_hour(&daemon, &["--agg", "time_avg(on)"]),
        (vec![json!({"time_avg(on)": 0.25})], String::new())
    );
    let (_, notes) = first_hour(&daemon, &["--agg", "avg(on)"]);
    assert!(notes.contains("leaves out true and false") && notes.contains("time_in(on, true)"), "{notes}");
}
