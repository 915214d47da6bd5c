//! A reading means the same to every way of asking: its time, its fields, and its deletion.

use std::process::Command;

use gatewayd_base::percent::encoded;
use serde_json::{Value, json};

use super::writes::{now_ms, write};
use crate::daemon::{Daemon, program, wait_until};
use crate::support::http::{LOCAL_ADMIN, Request, get, publish};
use crate::support::mqtt::Client;
use crate::support::verbs::{printed, rows};

/// The rows of a statement's first series, with times as dates.
fn values(daemon: &Daemon, text: &str) -> Value {
    let answer =
        Request::new("POST", &format!("/query?db=d&q={}", encoded(text))).body("").send(daemon).json();
    assert!(answer["results"][0]["error"].is_null(), "{text}: {answer}");
    answer["results"][0]["series"][0]["values"].clone()
}

#[test]
fn the_time_that_is_shown_finds_rewrites_and_deletes_its_point() {
    let mut daemon = Daemon::started("meanings-times", LOCAL_ADMIN);
    let lines = "m v=2 1764000000123456\nm v=1 1764000000123001\nm v=3 1764000000123900";
    assert_eq!(Request::new("POST", "/write?db=d&precision=u").body(lines).send(&daemon).status, 204);
    let time = "2025-11-24T16:00:00.123456Z";
    assert_eq!(values(&daemon, "SELECT v FROM m")[1], json!([time, 2]));
    assert_eq!(
        values(&daemon, &format!("SELECT v FROM m WHERE time > '{time}'")).as_array().unwrap().len(),
        1
    );
    assert_eq!(
        Request::new("POST", "/write?db=d").body("m v=7 1764000000123456000").send(&daemon).status,
        204
    );
    assert_eq!(values(&daemon, &format!("SELECT v FROM m WHERE time = '{time}'")), json!([[time, 7]]));
    values(&daemon, &format!("DELETE FROM m WHERE time < '{time}'"));
    assert_eq!(values(&daemon, "SELECT first(v) FROM m"), json!([[time, 7]]));
    values(&daemon, &format!("DELETE FROM m WHERE time = '{time}'"));
    daemon.kill_and_restart();
    assert_eq!(values(&daemon, "SELECT last(v) FROM m"), json!([["2025-11-24T16:00:00.1239Z", 3]]));
    assert_eq!(values(&daemon, "SELECT count(v) FROM m")[0][1], 1);
}

#[test]
fn a_reading_that_is_deleted_before_its_row_is_written_stays_deleted() {
    let mut daemon = Daemon::started("meanings-deleted", "");
    let mut client = Client::new(&daemon);
    client.send("sensors/a", b"1", 0, false);
    wait_until("the reading", || !get(&daemon, "/api/v1/collections/readings/query").body.is_empty());
    let deleted =
        Request::new("DELETE", "/api/v1/collections/readings/readings?all=true").send_as_admin(&daemon);
    assert_eq!(deleted.json()["deleted"], 1);
    // This acknowledgement follows every row before it.
    client.publish("sensors/b", b"2");
    daemon.kill_and_restart();
    assert_eq!(rows(&daemon, &["query", "readings", "--agg", "count,sum"]), [json!({"count": 1, "sum": 2})]);
}

#[test]
fn value_is_a_bare_payload_for_every_option_and_a_text_is_pointed_out() {
    let daemon = Daemon::started("meanings-value", "");
    publish(&daemon, "topic=sensors/a", "21.5");
    let found =
        rows(&daemon, &["query", "readings", "--agg", "avg(value),max", "--field", "value", "--by", "value"]);
    assert_eq!(found, [json!({"value": "21.5", "avg(value)": 21.5, "max(value)": 21.5})]);
    let notes = || String::from_utf8(daemon.command(&["query", "readings", "--agg", "avg"]).stderr).unwrap();
    assert_eq!(notes(), "");
    publish(&daemon, "topic=sensors/b", "21,5");
    assert!(
        notes().contains("value on sensors/b is the text `21,5`; if the comma is a decimal sign"),
        "{}",
        notes()
    );
}

#[test]
fn people_get_the_dates_of_their_zone_and_programs_what_they_ask_for() {
    let daemon = Daemon::started("meanings-dates", "");
    // The value is 10 for the first quarter of February 2025 in Berlin, and 2 for the rest.
    write(&daemon, "d", "m,room=a\\ b value=10 1738364400000\nm,room=a\\ b value=2 1738969200000");
    let monthly =
        ["query", "d", "--every", "1mo", "--zone", "Europe/Berlin", "--agg", "time_avg", "--limit", "1"];
    let shown = |more: &[&str]| printed(&daemon, &[&monthly, more].concat());
    assert!(shown(&["--format", "table"]).contains("2025-02-01T00:00:00.000+01:00"));
    assert_eq!(shown(&["--format", "csv", "--dates"]), "_start,time_avg\r\n2025-02-01 00:00:00,4\r\n");
    assert_eq!(shown(&["--format", "csv"]), "_start,time_avg\r\n1738364400000,4\r\n");
    let export = printed(&daemon, &["export", "d", "--format", "csv", "--dates", "--zone", "Asia/Tokyo"]);
    assert!(export.contains("\n2025-02-01 08:00:00,"), "{export}");

    let statements = encoded("SELECT max(value) FROM m GROUP BY *; SELECT top(value, 0) FROM m");
    let csv =
        Request::get(&format!("/query?db=d&q={statements}")).header("Accept: application/csv").send(&daemon);
    assert!(
        csv.body.starts_with("name,tags,time,max\nm,room=a\\ b,1738364400000000000,10\n\nerror\n"),
        "{}",
        csv.body
    );
    let flux = Request::new("POST", "/api/v2/query?org=o").body("buckets()").send(&daemon);
    assert!(flux.status == 400 && flux.json()["message"].as_str().unwrap().contains("only InfluxQL"));
}

#[test]
fn an_export_and_a_replay_keep_the_nanoseconds() {
    let far = Daemon::started("meanings-far", "");
    let url = format!("http://{}/write?db=d", far.http());
    let keys = "body = 'line-protocol'\nfield_names = 'influxql'\nsource = []\nbatch.wait = '20ms'";
    let edge = Daemon::started("meanings-edge", &format!("[uplink.far]\nurl = '{url}'\n{keys}\n"));
    let ms = now_ms(&edge) - 1000;
    let points = [("a", "123456"), ("b", "123456"), ("a", "223456")];
    let lines = points.map(|(host, ns)| format!("m,host={host} v=1 {ms}{ns}\n")).concat();
    assert_eq!(Request::new("POST", "/write?db=d").body(&lines).send(&edge).status, 204);
    let export = |daemon| printed(daemon, &["export", "d", "--format", "line-protocol"]);
    assert_eq!(export(&edge).replace(",topic=influx/d/m", ""), lines);

    printed(&edge, &["replay", "d", "--from", "1h", "--uplink", "far"]);
    wait_until("the replay", || {
        get(&far, "/api/v1/collections/d/query").body.lines().count() == points.len()
    });
    assert_eq!(export(&far), export(&edge));
}

#[test]
fn the_last_value_holds_until_the_present_for_the_verb_and_for_influxql() {
    const HOUR_MS: i64 = 3_600_000;
    let daemon = Daemon::started("meanings-present", "");
    let now_ms = now_ms(&daemon);
    write(
        &daemon,
        "d",
        &format!("m value=10 {}\nm value=2 {}", now_ms - 40 * HOUR_MS, now_ms - 30 * HOUR_MS),
    );
    let mut means = vec![rows(&daemon, &["query", "d", "--agg", "time_avg"])[0]["time_avg"].clone()];
    for rest in ["FROM m", "* 1 FROM m WHERE time < now() + 1d + 5ns", "FROM (SELECT value FROM m)"] {
        means.push(values(&daemon, &format!("SELECT time_avg(value) {rest}"))[0][1].clone());
    }
    assert!(means.iter().all(|mean| (mean.as_f64().unwrap() - 4.0).abs() < 0.01), "{means:?}");
}

#[test]
fn tables_and_deletions_are_in_the_zone_of_the_gateway() {
    let daemon = Daemon::started("meanings-tz", "[gateway]\ntime_zone = 'Asia/Tokyo'");
    write(&daemon, "d", "m value=10 1738364400000");
    for words in ["query d --format table", "storage usage", "delete d --since 2025-01-31T23:00Z"] {
        let mut command = Command::new(program());
        command.env("TZ", "America/Lima").args(words.split(' ')).arg("--config").arg(daemon.config());
        let output = command.output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(said.contains("2025-02-01T08:00:00.000+09:00"), "{words}: {said}");
    }
}
