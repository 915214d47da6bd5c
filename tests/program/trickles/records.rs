//! The routes and subcommands of monthly records and of queries by name. `tests/core/rules/histories/` checks their
//! figures against a generator.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::{Request, get};
use crate::support::mqtt::Client;
use crate::support::verbs::{done, run};

pub(super) const MINUTE_MS: i64 = 60_000;
pub(super) const HOUR_MS: i64 = 60 * MINUTE_MS;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
pub(super) const ROUTE: &str = "[ingest.readings]\ntopics = 'sensors/#'\ntime = 'ts'\n";
pub(super) const HOURLY: &str = "[rule.hourly]\nevery = '1h'\nkeep = '10y'\n";
const BY_NAME: &str = "/api/v1/collections/readings/query?tile=Fish&format=json&zone=Europe/Berlin";

pub(super) fn real_now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

pub(super) fn utc(time_ms: i64) -> Timestamp {
    Timestamp::from_millisecond(time_ms).unwrap()
}

pub(super) fn verb(daemon: &Daemon, words: &str) -> String {
    done(daemon, &words.split(' ').collect::<Vec<_>>())
}

/// Sends readings as sensor, time and temperature, and waits until they are stored.
fn send(daemon: &Daemon, readings: &[(usize, i64, f64)]) {
    let mut device = Client::new(daemon);
    for (sensor, time_ms, value) in readings {
        device
            .publish(&format!("sensors/{sensor}"), json!({"ts": time_ms, "temperature": value}).to_string());
    }
    wait_until("the readings are stored", || total(daemon, "readings", "count") == readings.len());
}

pub(super) fn total(daemon: &Daemon, collection: &str, aggregate: &str) -> Value {
    get(daemon, &format!("/api/v1/collections/{collection}/query?agg={aggregate}&format=json")).json()[0]
        [aggregate]
        .clone()
}

fn summarise(daemon: &Daemon, readings: usize) {
    verb(daemon, "rule replay hourly --since 10d");
    wait_until("the summaries are stored", || total(daemon, "hourly", "sum(count)") == readings);
}

#[test]
fn summaries_have_the_peak_the_name_and_the_limit_of_their_freezer() {
    let settings = format!("{ROUTE}{HOURLY}[rule.warm]\nraise = 'temperature > -15'\n");
    let mut daemon = Daemon::started("records-peak", &settings);
    let hour_ms = (real_now_ms() / HOUR_MS - 3) * HOUR_MS;
    let readings: Vec<_> =
        (0..6).map(|at| (0, hour_ms + at * MINUTE_MS, if at == 3 { -4.5 } else { -20.0 })).collect();
    send(&daemon, &readings);
    summarise(&daemon, readings.len());
    verb(&daemon, "caption set --topic sensors/0 --name Fish --field temperature --unit °C");

    assert_eq!(total(&daemon, "hourly", "max(temperature)"), -4.5);
    let csv = verb(&daemon, "export hourly --tile Fish --format csv --captions");
    assert!(csv.contains(",Fish,") && csv.contains("temperature_max (°C)"), "{csv}");
    let alarms = get(&daemon, "/api/v1/tiles/hourly%2Fsensors%2F0/alarms").json();
    assert_eq!(alarms["limits"][0]["value"], -15.0, "{alarms}");

    // A user who may not read the archive is told so, and gets none of it.
    Client::new(&daemon).publish("sensors/0", json!({"ts": real_now_ms(), "temperature": -21}).to_string());
    verb(&daemon, "delete readings --until 1h --yes");
    daemon.terminate();
    let users =
        daemon.write_users(&["ann", "bob"], "user ann\ntopic read #\nuser bob\ntopic read sensors/#\n");
    daemon.configure(&format!("{settings}{users}"));
    daemon.start_listening();
    for (user, peak, notice) in [("ann", -4.5, "archive"), ("bob", -21.0, "hidden")] {
        let answer =
            Request::get(&format!("{BY_NAME}&agg=max")).login(&format!("{user}:secret")).send(&daemon);
        assert_eq!(answer.json()[0]["max(temperature)"], peak);
        assert!(answer.head.contains(notice), "{}", answer.head);
    }
}

#[test]
fn a_record_names_who_has_acknowledged_an_alarm_and_refuses_what_it_cannot_show() {
    let daemon = Daemon::started("records-alarm", "[rule.warm]\nraise = 'temperature > -15'\n");
    verb(&daemon, "caption set --topic sensors/0 --name Fish");
    Client::new(&daemon).publish("sensors/0", r#"{"temperature": -4.5, "open": true, "mode": "eco"}"#);
    wait_until("the alarm is raised", || get(&daemon, "/api/v1/tiles/Fish").json()["alarm"].is_object());
    verb(&daemon, "alarm ack warm --by anna --note =door");
    verb(&daemon, "alarm mute warm --for 1h --by carl --note defrost");

    let csv = verb(&daemon, "tile record Fish --format csv --decimal ,");
    assert!(
        [";-4,5;-4,500;-4,5;", ";anna;'=door;", ";carl;defrost;"].iter().all(|part| csv.contains(part)),
        "{csv}"
    );
    let text = verb(&daemon, "tile record Fish");
    assert!(
        text.contains("acknowledged by anna: =door") && text.contains("muted by carl: defrost"),
        "{text}"
    );
    for (option, why) in [
        ("--month=2026-13", "such as 2026-11"),
        ("--month=9999-12", "has not begun"),
        ("--gap=1s", "1m to 7d"),
        ("--field=temprature", "such as temperature"),
        ("--field=mode", "has no numbers"),
    ] {
        let (code, _, said) = run(&daemon, &["tile", "record", "Fish", option]);
        assert!(code != Some(0) && said.contains(why), "{option}: {said}");
    }
}

#[test]
fn a_calibrated_query_has_each_of_many_windows_once() {
    let daemon = Daemon::started("records-pages", ROUTE);
    let start_ms = (real_now_ms() / DAY_MS - 3) * DAY_MS;
    let lines: Vec<String> = (0..2500).map(|at| format!("{},{at}", start_ms + at * MINUTE_MS)).collect();
    let file = daemon.folder().join("fish.csv");
    std::fs::write(&file, format!("time,value\n{}\n", lines.join("\n"))).unwrap();
    done(&daemon, &["import", "readings", file.to_str().unwrap(), "--topic", "sensors/0"]);
    let since = utc(start_ms + 1500 * MINUTE_MS);
    verb(
        &daemon,
        &format!("caption set --topic sensors/0 --name Fish --calibration 7 --calibrated-at {since}"),
    );

    let row = |at: i64| json!({"_start": start_ms + at * MINUTE_MS, "count": 1, "last": at + 7 * i64::from(at >= 1500)});
    let expected: Value = (0..2400).map(row).collect();
    assert_eq!(get(&daemon, &format!("{BY_NAME}&every=1m&agg=count,last&limit=2400")).json(), expected);
}

#[test]
fn an_earlier_replay_does_not_overwrite_a_later_one() {
    let daemon = Daemon::started("two-replays", &format!("{ROUTE}{}", HOURLY.replace("1h", "10m")));
    // A state holds, so its one reading gives summaries for several batches.
    verb(&daemon, "point set --topic sensors/0 --field temperature --states 1=on");
    send(&daemon, &[(0, real_now_ms() - 25 * DAY_MS, 1.0)]);

    let address = daemon.http();
    let replay = |from: &str| {
        let target = format!("/api/v1/rules/hourly/replay?from={from}");
        assert_eq!(Request::new("POST", &target).send_to(address).status, 200);
    };
    let mut subscriber = Client::new(&daemon).subscribed("hourly/#", 0);
    std::thread::scope(|scope| {
        scope.spawn(|| replay("26d"));
        subscriber.receive();
        drop(subscriber);
        replay("2h");
    });
    wait_until("the later revision is stored", || {
        total(&daemon, "hourly", "max(revision)") != total(&daemon, "hourly", "min(revision)")
    });
}
