//! The words of states, and states that hold through windows without readings.

use std::time::Duration;

use serde_json::{Value, json};

use super::ahead::Ahead;
use super::records::{HOUR_MS, HOURLY, MINUTE_MS, ROUTE, real_now_ms, total, utc, verb};
use super::usage::{KEEP, day_of_last_month_ms, send, two_days};
use crate::daemon::{Daemon, program, wait_until};
use crate::support::http::get;
use crate::support::mqtt::Client;
use crate::support::verbs::run;

const PUMP: &str = "/api/v1/collections/readings/query?tile=Pump&format=json";

fn reading(time_ms: i64, running: impl Into<Value>) -> (String, Value) {
    ("sensors/p".to_owned(), json!({"ts": time_ms, "running": running.into()}))
}

/// The only figure of a query for the pump, and the first and last time of each notice of a kind.
fn ask(daemon: &Daemon, parameters: &str, kind: &str) -> (Value, Vec<[i64; 2]>) {
    let answer = get(daemon, &format!("{PUMP}&{parameters}"));
    let rows = answer.json();
    let row = rows[0].as_object().unwrap_or_else(|| panic!("{rows}"));
    let figures: Vec<&Value> =
        row.iter().filter(|(name, _)| !name.starts_with('_')).map(|(_, one)| one).collect();
    assert_eq!(figures.len(), 1, "{rows}");

    let header = answer.head.lines().find_map(|line| line.strip_prefix("x-notices: "));
    let notices: Value = serde_json::from_str(header.unwrap_or("{}")).unwrap();
    let of_kind = notices["notices"].as_array().into_iter().flatten().filter(|notice| notice["kind"] == kind);
    let times = |notice: &Value| ["first_at_ms", "last_at_ms"].map(|name| notice[name].as_i64().unwrap());
    (figures[0].clone(), of_kind.map(times).collect())
}

#[test]
fn a_word_may_equal_its_value_and_words_that_no_reading_has_get_a_note() {
    let daemon = Daemon::started("states-words", &format!("{ROUTE}{KEEP}"));
    let first_ms = day_of_last_month_ms();
    send(&daemon, &[reading(first_ms, "running"), reading(first_ms + HOUR_MS, "stopped")]);
    let report = |states: &str| {
        verb(
            &daemon,
            &format!("caption set --topic sensors/p --name Pump --field running --states {states}"),
        );
        get(&daemon, "/api/v1/report?month=last&zone=UTC").json()
    };

    let same = report("running=running");
    assert_eq!(same["totals"].as_array().unwrap().len(), 1, "{same}");
    assert_eq!(same["totals"][0]["state"]["time_s"], 3600.0);
    let notes = same["points"][0]["notes"].as_array().unwrap();
    assert!(matches!(&notes[..], [only] if only.to_string().contains("days without a reading")), "{notes:?}");

    let other = report("true=on,false=off");
    let notes = other["points"][0]["notes"].to_string();
    assert!(notes.contains("no reading has a value with a word (true, false)"), "{other}");
}

#[test]
fn a_query_for_a_tile_takes_declared_words_and_calculates_with_the_main_field() {
    let daemon = Daemon::started("states-query", &format!("{ROUTE}{KEEP}"));
    send(&daemon, &two_days("sensors/p"));
    let set = |options: &str| verb(&daemon, &format!("caption set --topic sensors/p {options}"));
    let figure = |aggregate: &str| ask(&daemon, &format!("agg={aggregate}"), "").0;

    set("--name Pump --main running --field running --states true=running,false=stopped");
    assert_eq!(figure("time_in(running,'running')"), 43_200);
    assert_eq!(figure("starts('running')"), 2);
    assert_eq!(figure("time_in(true)/3600"), 12);
    assert_eq!(figure("time_in('running')/3600"), 12);
    set("--main m3");
    assert_eq!(figure("increase/2"), 252);

    set("--field running --states true=on,false=on");
    assert_eq!(get(&daemon, &format!("{PUMP}&agg=time_in(running,'on')")).status, 400);
}

#[test]
fn the_note_about_booleans_concerns_only_the_selected_readings() {
    let daemon = Daemon::started("states-note", ROUTE);
    let of =
        |topic: &str, value| (topic.to_owned(), json!({"ts": real_now_ms() - MINUTE_MS, "value": value}));
    send(&daemon, &[of("sensors/a", json!(4)), of("sensors/b", json!(true))]);
    verb(&daemon, "caption set --topic sensors/a --name A");
    let has_note = |selection: &[&str]| {
        let (code, _, said) = run(&daemon, &[&["query", "readings", "--agg", "avg"], selection].concat());
        assert_eq!(code, Some(0), "{said}");
        said.contains("leaves out true and false")
    };
    assert!(has_note(&[]) && !has_note(&["--tile", "A"]) && !has_note(&["--where", "value > 2"]));
}

#[test]
fn a_rule_with_run_time_or_an_integral_summarises_windows_without_readings() {
    let fields = "fields = { s = 'time_in(running, true)', v = 'integral(running, 1h) * 2' }\n";
    let mut gateway = Ahead::new("states-fields", &format!("{ROUTE}{HOURLY}{fields}"));
    gateway.start(program());
    let first_ms = (real_now_ms() / HOUR_MS - 9) * HOUR_MS + 30 * MINUTE_MS;
    let mut wait_for_hours = |readings: &[(i64, bool)], hours: i64| {
        let mut device = Client::new(&gateway.daemon);
        for (hour, running) in readings {
            let (topic, payload) = reading(first_ms + hour * HOUR_MS, *running);
            device.publish(&topic, payload.to_string());
        }
        wait_until("the run is summarised", || {
            gateway.pass(Duration::from_secs(20));
            total(&gateway.daemon, "hourly", "sum(s)") == 3600 * hours
                && total(&gateway.daemon, "hourly", "sum(v)") == 2 * hours
        });
    };
    wait_for_hours(&[(0, true), (4, false)], 4);
    // A late reading changes all windows up to the next one.
    wait_for_hours(&[(1, false)], 1);
}

/// A pump that reported `true` at the returned full hour, and `false` 8 hours and 20 minutes later. The first reading
/// is gone, and all hours have summaries.
fn archived_pump(name: &str) -> (Daemon, i64) {
    let daemon = Daemon::started(name, &format!("{ROUTE}{HOURLY}"));
    let first_ms = (real_now_ms() / HOUR_MS - 10) * HOUR_MS;
    verb(&daemon, "caption set --topic sensors/p --name Pump --field running --states true=running");
    send(&daemon, &[reading(first_ms, true), reading(first_ms + 8 * HOUR_MS + 20 * MINUTE_MS, false)]);
    verb(&daemon, &format!("rule replay hourly --since {}", utc(first_ms)));
    wait_until("the summaries are stored", || total(&daemon, "hourly", "sum(count)") == 2);
    verb(&daemon, &format!("delete readings --until {} --yes", utc(first_ms + MINUTE_MS)));
    (daemon, first_ms)
}

#[test]
fn a_no_data_limit_also_applies_to_older_summaries() {
    let (daemon, first_ms) = archived_pump("states-limit");
    let run_time = |since_hour: i64| {
        let (since_ms, until_ms) = (first_ms + since_hour * HOUR_MS, first_ms + 8 * HOUR_MS);
        ask(&daemon, &format!("agg=time_in(running,true)&since={since_ms}&until={until_ms}"), "approximate")
    };
    assert_eq!(run_time(0), (json!(8 * 3600), Vec::new()));

    // The summaries tell only that the reading was within the first hour.
    verb(&daemon, "caption set --topic sensors/p --field running --no-data 90m");
    assert_eq!(run_time(0), (json!(9000), vec![[first_ms + HOUR_MS, first_ms + 8 * HOUR_MS - 1]]));
    assert_eq!(run_time(2).0, 1800);

    // No raw reading has this field, which must not make the archive endless.
    let (_, archived) = ask(&daemon, "agg=increase(m4)", "archive");
    assert!(archived.iter().all(|[_, last_ms]| *last_ms < real_now_ms()), "{archived:?}");
}

#[test]
fn the_time_between_the_last_summary_and_the_first_raw_state_is_approximate() {
    let (daemon, first_ms) = archived_pump("states-lost");
    let (end_ms, next_ms) = (first_ms + 8 * HOUR_MS, first_ms + 8 * HOUR_MS + 20 * MINUTE_MS);
    let run_time = || ask(&daemon, &format!("agg=time_in(running,true)&until={next_ms}"), "approximate");

    assert_eq!(run_time(), (json!(8 * 3600 + 1200), Vec::new()));
    // This is how it is until the window has closed.
    verb(&daemon, &format!("delete hourly --since {} --yes", utc(end_ms)));
    assert_eq!(run_time(), (json!(8 * 3600), vec![[end_ms, next_ms - 1]]));
}
