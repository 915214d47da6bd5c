//! What people and dashboards ask of collections: names, policies, databases, deletion, months, and the memory
//! and time that a query may take.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use gatewayd_base::percent::encoded;
use serde_json::{Value, json};

use super::writes::write;
use crate::daemon::{Daemon, PATIENCE, wait_until};
use crate::support::http::{Answer, LOCAL_ADMIN, Request, get, publish};
use crate::support::verbs::{done, printed, rows, run};

const T0: i64 = 1_764_000_000_000;

fn statement(method: &str, database: &str, text: &str) -> Request {
    Request::new(method, &format!("/query?db={}&epoch=ms&q={}", encoded(database), encoded(text))).body("")
}

fn result(answer: &Answer) -> Value {
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.json()["results"][0].clone()
}

/// The last column of all rows of a statement that must succeed.
fn column(daemon: &Daemon, database: &str, text: &str) -> Value {
    let result = result(&statement("POST", database, text).send(daemon));
    assert!(result["error"].is_null(), "{text}: {result}");
    let series = result["series"].as_array().into_iter().flatten();
    let rows = series.flat_map(|series| series["values"].as_array().unwrap());
    rows.map(|row| row.as_array().unwrap().last().cloned()).collect()
}

fn refusal(daemon: &Daemon, database: &str, text: &str) -> String {
    let answer = statement("POST", database, text).send(daemon).json();
    let why = answer["error"].as_str().or_else(|| answer["results"][0]["error"].as_str());
    why.unwrap_or_else(|| panic!("{text}: {answer}")).to_owned()
}

#[test]
fn fields_are_found_by_their_listed_names_and_texts_are_numbers() {
    let daemon = Daemon::started("questions-names", "");
    let payload = r#"{"SDS0X1":{"PM2.5":1.1},"SML":{"1.8.0":52000.5},"2.8.0":7,"w":"840"}"#;
    assert_eq!(publish(&daemon, "topic=sensors/a", payload).status, 200);
    assert_eq!(column(&daemon, "readings", r#"SELECT "SDS0X1.PM2.5" FROM readings"#), json!([1.1]));
    assert_eq!(
        column(&daemon, "readings", r#"SELECT max("SML.1.8.0") FROM readings WHERE w > 100"#),
        json!([52000.5])
    );
    let condition = "w > 100 and SDS0X1.PM2.5 * 10 - 1 > 9";
    let found =
        rows(&daemon, &["query", "readings", "--agg", "max", "--field", "2.8.0", "--where", condition]);
    assert_eq!(found, [json!({"max(2.8.0)": 7})]);
}

#[test]
fn an_aggregate_without_a_field_is_of_the_fields_that_there_are() {
    let daemon = Daemon::started("questions-fields", "");
    let ask = |options: &[&str]| rows(&daemon, &[&["query", "readings", "--agg"], options].concat());
    publish(&daemon, "topic=sensors/a", r#"{"temp": 20, "door": "open"}"#);
    assert_eq!(
        ask(&["last", "--by", "topic"]),
        [json!({"_topic": "sensors/a", "last(door)": "open", "last(temp)": 20})]
    );
    assert_eq!(ask(&["avg,count"]), [json!({"avg(temp)": 20, "count": 1})]);
    publish(&daemon, "topic=sensors/b", "5");
    assert_eq!(ask(&["avg"]), [json!({"avg": 5})]);
    let expected = [
        json!({"_topic": "sensors/a", "max": null, "max(temp)": 20}),
        json!({"_topic": "sensors/b", "max": 5, "max(temp)": null}),
    ];
    assert_eq!(ask(&["max", "--by", "topic"]), expected);
    let many: Value = (0..100).map(|n| (format!("f{n}"), n)).collect();
    publish(&daemon, "topic=sensors/c", &many.to_string());
    let (code, _, why) = run(&daemon, &["query", "readings", "--agg", "avg", "--topic", "sensors/c"]);
    assert!(code != Some(0) && why.contains("name one"), "{why}");
}

#[test]
fn a_meter_is_read_by_the_months_of_its_zone() {
    let daemon = Daemon::started("questions-months", "");
    // 30 November 2025, 22:00 UTC, is one hour before December in Berlin.
    let half_hours = (0..).map(|n| 1_764_540_000_000_i64 + n * 1_800_000);
    let lines = [52_000.0, 52_001.0, 0.0, 52_002.0, 52_001.99, 52_004.0].into_iter().zip(half_hours);
    let lines: String = lines.map(|(kwh, time)| format!("meter kwh={kwh} {time}\n")).collect();
    assert_eq!(write(&daemon, "d", &lines).status, 204);
    let found =
        rows(&daemon, &["query", "d", "--every", "1mo", "--zone", "Europe/Berlin", "--agg", "increase(kwh)"]);
    let month = |start: i64, kwh| json!({"_start": start, "increase(kwh)": kwh});
    assert_eq!(found, [month(1_761_951_600_000, 1), month(1_764_543_600_000, 3)]);
}

#[test]
fn databases_and_policies_are_as_clients_expect_them() {
    let mut daemon =
        Daemon::started("questions-databases", "[collection.\"Home Assistant\"]\nretention = \"30d\"\n");
    assert_eq!(get(&daemon, "/health").json()["status"], "pass");
    assert!(refusal(&daemon, "x", "SHOW MEASUREMENTS").contains("database not found"));
    for create in ["CREATE DATABASE x", "CREATE DATABASE x WITH DURATION INF REPLICATION 1 NAME autogen"] {
        assert_eq!(column(&daemon, "", create), json!([]));
    }
    assert_eq!(column(&daemon, "x", "SHOW MEASUREMENTS"), json!([]));
    assert!(refusal(&daemon, "", "CREATE DATABASE y WITH DURATION 1d").contains("[collection.NAME]"));
    assert!(refusal(&daemon, "", "CREATE DATABASE \"a/b\"").contains("is not a name"));
    for name in ["Home Assistant", "küche", "v1.2"] {
        let target = format!("/write?db={}&rp=venus_default", encoded(name));
        assert_eq!(
            Request::new("POST", &target).body("m v=1\ncpu.load v=2").send(&daemon).status,
            204,
            "{name}"
        );
        daemon.kill_and_restart();
        assert_eq!(column(&daemon, name, r#"SELECT v FROM "venus_default"."m""#), json!([1]));
        assert_eq!(rows(&daemon, &["query", name, "--agg", "count"]), [json!({"count": 2})]);
    }
    assert!(refusal(&daemon, "küche", "SELECT v FROM cpu.load").contains("double quotes"));
    let policy = |name| {
        result(&statement("GET", name, "SHOW RETENTION POLICIES").send(&daemon))["series"][0]["values"]
            .clone()
    };
    assert_eq!(policy("Home Assistant"), json!([["venus_default", "720h0m0s", "24h0m0s", 1, true]]));
    assert_eq!(policy("küche"), json!([["venus_default", "0s", "168h0m0s", 1, true]]));
}

/// Four entities of one measurement, of which two are beyond `series_max`, and a second measurement.
fn with_entities(name: &str) -> Daemon {
    let daemon = Daemon::started(name, &format!("{LOCAL_ADMIN}[collection.d]\nseries_max = 2\n"));
    let line = |n: i64| format!("W,entity=e{},room=a\\,b v={n},s=\"x\" {}\n", n % 4, T0 + n);
    assert_eq!(
        write(&daemon, "d", &((0..8).map(line).collect::<String>() + "other,entity=e0 v=9")).status,
        204
    );
    daemon
}

#[test]
fn statements_delete_by_measurement_tags_and_time() {
    let mut daemon = with_entities("questions-delete");
    for (text, why) in [
        ("DELETE FROM W WHERE v > 1", "v is not such a tag"),
        ("DELETE FROM W WHERE s != 'y'", "s is not such a tag"),
        ("DELETE FROM W WHERE entiti != 'e0'", "entiti is not such a tag"),
        ("DELETE FROM a.W", "double quotes"),
        ("DROP SERIES FROM W WHERE time > 0", "doesn't support time"),
        ("DELETE", "expected FROM, WHERE"),
    ] {
        assert!(refusal(&daemon, "d", text).contains(why), "{text}");
    }
    assert!(refusal(&daemon, "gateway", "DROP MEASUREMENT W").contains("name one database"));
    assert_eq!(statement("GET", "d", "DROP MEASUREMENT W").send(&daemon).status, 403);
    for (text, left) in [
        ("DROP SERIES FROM W WHERE entity = 'e0'".to_owned(), json!([1, 2, 3, 5, 6, 7, 9])),
        (format!("DELETE WHERE entity =~ /[13]/ AND time > {}ms", T0 + 3), json!([1, 2, 3, 6, 9])),
        ("DROP MEASUREMENT W".to_owned(), json!([9])),
    ] {
        assert_eq!(column(&daemon, "d", &text), json!([]));
        daemon.wait_for_log("series of d");
        daemon.kill_and_restart();
        assert_eq!(column(&daemon, "d", "SELECT v FROM /./"), left, "{text}");
    }
}

#[test]
fn only_admins_delete_and_only_writers_create() {
    let mut daemon = Daemon::new("questions-rights", "");
    let auth = daemon.write_users(&["ann", "bob"], "user bob\ntopic influx/d\ntopic read influx/d/#\n");
    daemon.configure(&(auth + "admins = ['ann']"));
    daemon.start_listening();
    let send = |user: &str, text| statement("POST", "d", text).login(&format!("{user}:secret")).send(&daemon);
    assert_eq!(
        Request::new("POST", "/write?db=d").login("bob:secret").body("m v=1").send(&daemon).status,
        204
    );
    assert!(result(&send("bob", "CREATE DATABASE e"))["error"].as_str().unwrap().contains("ACL"));
    assert_eq!(send("bob", "SHOW SERIES; DROP MEASUREMENT m").status, 403);
    assert!(result(&send("bob", "SELECT v FROM m"))["series"].is_array());
    assert_eq!(result(&send("ann", "DROP MEASUREMENT m")), json!({"statement_id": 0}));
    assert_eq!(result(&send("bob", "SELECT v FROM m")), json!({"statement_id": 0}));
}

#[test]
fn the_verb_deletes_by_tags() {
    let daemon = with_entities("questions-tags");
    let tags = "_measurement=W,entity=e3,room=a\\,b";
    assert_eq!(printed(&daemon, &["export", "d", "--tags", tags]).lines().count(), 2);
    let said = done(&daemon, &["delete", "d", "--tags", tags]);
    assert!(said.contains("deleting 2 readings") && said.contains("deleted 2 readings"), "{said}");
    done(&daemon, &["delete", "d", "--tags", "entity=e0"]);
    for wrong in ["", "entity=", "entity", "entity=e1,"] {
        assert_ne!(run(&daemon, &["delete", "d", "--tags", wrong]).0, Some(0), "{wrong}");
    }
    assert_eq!(column(&daemon, "d", "SELECT v FROM /./"), json!([1, 2, 5, 6]));
}

fn peak_mib(daemon: &Daemon) -> u64 {
    status_mib(daemon, "VmHWM:")
}

fn status_mib(daemon: &Daemon, label: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", daemon.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(label)).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

pub(super) fn runs_a_query(daemon: &Daemon) -> bool {
    let mut threads = std::fs::read_dir(format!("/proc/{}/task", daemon.pid())).unwrap().flatten();
    threads.any(|thread| std::fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"query\n"))
}

/// Asks, and reads nothing.
pub(super) fn stalled(daemon: &Daemon, target: &str) -> TcpStream {
    let mut socket = TcpStream::connect(daemon.http()).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(socket, "GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    socket
}

#[test]
fn large_queries_take_turns_and_one_that_is_not_read_makes_way() {
    let daemon = Daemon::started("questions-memory", "");
    assert_eq!(write(&daemon, "d", &format!("m s=\"{}\" {T0}", "x".repeat(1000))).status, 204);
    // Each answer is computed whole, and takes 24 MiB.
    let text = format!(
        "SELECT last(s) FROM m WHERE time >= {T0}ms AND time < {}ms GROUP BY time(1s) fill(previous)",
        T0 + 24_000_000
    );
    let before_mib = peak_mib(&daemon);
    let heap_before_mib = status_mib(&daemon, "RssAnon:");
    let target = format!("/query?db=d&q={}", encoded(&text));
    let sockets: Vec<_> = (0..8).map(|_| stalled(&daemon, &target)).collect();
    daemon.wait_for_log("did not read the answer in time");
    drop(sockets);
    wait_until("all are ended", || !runs_a_query(&daemon));
    assert!(get(&daemon, &target).body.len() > 24_000_000);
    let grown_mib = peak_mib(&daemon) - before_mib;
    println!("the peak grew by {grown_mib} MiB");
    assert!(grown_mib < 96, "{grown_mib} MiB");
    wait_until("the memory is given back", || status_mib(&daemon, "RssAnon:") < heap_before_mib + 8);
}

#[test]
fn queries_that_are_not_read_end_at_their_time_limit() {
    let daemon = Daemon::started("questions-stalled", "");
    let lines: String = (0..200).map(|n| format!("m s=\"{}\" {}\n", "x".repeat(20_000), T0 + n)).collect();
    assert_eq!(write(&daemon, "d", &lines).status, 204);
    let aggregates = ["last(s)"; 32].join(",");
    let target = format!("/api/v1/collections/d/query?every=1ms&agg={aggregates}&timeout=5s");
    // One after another, so that none spends its time limit in the line.
    let mut sockets = Vec::new();
    for _ in 0..8 {
        let socket = stalled(&daemon, &target);
        assert_eq!(socket.peek(&mut [0]).unwrap(), 1);
        sockets.push(socket);
    }
    wait_until("all are ended", || !runs_a_query(&daemon));
    wait_until("their places are free", || {
        get(&daemon, "/api/v1/collections/d/query?agg=count").status == 200
    });
    for mut socket in sockets {
        let mut answer = Vec::new();
        socket.read_to_end(&mut answer).unwrap();
        assert!(answer.starts_with(b"HTTP/1.1 200") && !answer.ends_with(b"\r\n0\r\n\r\n"), "it is cut off");
    }
}

#[test]
fn tags_of_a_subquery_are_columns_and_a_long_write_has_one_time() {
    let daemon = Daemon::started("questions-subquery", "");
    assert_eq!(write(&daemon, "d", "cpu,host=a v=1").status, 204);
    for (selected, expected) in
        [("host", json!(["a"])), ("distinct(host)", json!(["a"])), ("count(host)", json!([1]))]
    {
        let text = format!("SELECT {selected} FROM (SELECT min(v) FROM cpu GROUP BY host)");
        assert_eq!(column(&daemon, "d", &text), expected, "{text}");
    }

    let others = format!("other text=\"{}\"\n", "x".repeat(1000)).repeat(600);
    assert_eq!(write(&daemon, "d", &format!("u x=1\n{others}u z=2")).status, 204);
    assert_eq!(column(&daemon, "d", "SELECT x + z FROM u"), json!([3]));
}

#[test]
fn an_irregular_counter_is_a_note_and_an_old_summary_is_filed_at_its_time() {
    let config = "[collection.d]\nretention = ''\n[rule.daily]\ncollection = 'd'\nevery = '1d'\nwait = '0s'\nkeep = '36500d'\n";
    let daemon = Daemon::started("questions-notices", config);
    let in_1990_ms = 631_152_000_000_i64;
    let line = |(kwh, at): (i32, i64)| format!("meter kwh={kwh} {}\n", in_1990_ms + at);
    let lines: String = [52_000, 52_001, 62_002, 52_003].into_iter().zip(0..).map(line).collect();
    assert_eq!(write(&daemon, "d", &lines).status, 204);

    let (code, out, err) = run(&daemon, &["query", "d", "--agg", "increase(kwh)"]);
    assert_eq!((code, out.trim()), (Some(0), r#"{"increase(kwh)": 3}"#));
    assert!(err.starts_with("note: the counter of influx/d") && err.contains("was irregular at"), "{err}");
    let answer = statement("POST", "d", "SELECT increase(kwh) FROM meter").send(&daemon);
    assert!(answer.head.contains("irregular_counter") && result(&answer)["partial"].is_null());

    wait_until("the day is summarised", || !rows(&daemon, &["query", "daily"]).is_empty());
    assert_eq!(rows(&daemon, &["query", "daily"])[0]["_measured_at"], in_1990_ms);
}

#[test]
fn the_value_of_a_replaced_sensor_ends_when_its_successor_reports() {
    let config =
        "[collection.readings]\nretention = ''\n[ingest.readings]\ntopics = 'sensors/#'\ntime = 'ts'\n";
    let daemon = Daemon::started("questions-successor", config);
    // The spare has sent its first reading on the bench.
    for (sensor, hour, value) in [("new", 0, 99), ("old", 1, 20), ("old", 2, 20), ("new", 4, -20)] {
        let payload = json!({"ts": T0 + hour * 3_600_000, "value": value}).to_string();
        assert_eq!(publish(&daemon, &format!("topic=sensors/{sensor}"), &payload).status, 200);
    }
    done(&daemon, &["caption", "set", "--topic", "sensors/old", "--name", "Fish"]);
    let replaced_ms = (T0 + 4 * 3_600_000).to_string();
    done(&daemon, &["point", "replace", "Fish", "--with", "sensors/new", "--at", &replaced_ms]);
    for (hours, expected) in [([1, 5], 10), ([5, 9], -20)] {
        let [since, until] = hours.map(|hour| (T0 + hour * 3_600_000).to_string());
        let query = [
            "query", "readings", "--tile", "Fish", "--agg", "time_avg", "--since", &since, "--until", &until,
        ];
        assert_eq!(rows(&daemon, &query), [json!({"time_avg": expected})]);
    }
}

#[test]
fn a_wildcard_gives_notice_of_the_fields_that_it_leaves_out() {
    let daemon = Daemon::started("questions-omitted", "");
    let later: String = (1..3000).map(|n| format!("m v={n} {}\n", T0 + n)).collect();
    assert_eq!(write(&daemon, "d", &format!("m v=0,once=1 {T0}\n{later}")).status, 204);
    for length in [16, 17] {
        let payload = json!({"cells": vec![1; length], "error": null}).to_string();
        assert_eq!(publish(&daemon, &format!("topic=sensors/{length}"), &payload).status, 200);
    }

    for (text, omitted) in [
        ("SELECT * FROM m", Some("once")),
        ("SELECT * FROM m LIMIT 1", Some("once")),
        ("SELECT * FROM m ORDER BY time DESC LIMIT 10", None),
        (&format!("SELECT * FROM m WHERE time > {T0}ms"), None),
        ("SELECT *, once FROM m", None),
        ("SELECT v FROM m", None),
        ("SELECT * FROM readings WHERE topic = 'sensors/16'", None),
        ("SELECT * FROM readings", Some("cells[16]")),
    ] {
        let answer = statement("POST", "gateway", text).send(&daemon);
        assert!(result(&answer)["series"].is_array(), "{text}: {}", answer.body);
        let named = answer.head.split_once("such as ").and_then(|(_, rest)| rest.split(';').next());
        assert_eq!((answer.head.contains("omitted_fields"), named), (omitted.is_some(), omitted), "{text}");
    }
}
