//! Thresholds that meet booleans: in alarms, queries and InfluxQL, before and after the readings are packed.

use std::collections::BTreeSet;

use gatewayd_base::percent::encoded;
use serde_json::Value;

use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::mqtt::Client;
use crate::support::verbs::{done, printed, rows};

const SENSORS: [(&str, &str); 4] = [("cold", "2"), ("false", "false"), ("true", "true"), ("warm", "20")];

/// Each threshold with the sensors that meet it.
const THRESHOLDS: [(&str, &str); 13] = [
    ("value < 3", "cold"),
    ("3 > value", "cold"),
    ("value > -15", "cold warm"),
    ("value >= 0", "cold warm"),
    ("value <= 1", ""),
    ("value > 0 and value < 3", "cold"),
    ("value < 3 or value > 30", "cold"),
    ("value > 0", "cold true warm"),
    ("value >= 1", "cold true warm"),
    ("0.5 < value", "cold true warm"),
    ("value < 1", "false"),
    ("value <= 0", "false"),
    ("value = 1", "true"),
];

fn publish_all(daemon: &Daemon) {
    let mut client = Client::new(daemon);
    for (name, value) in SENSORS {
        client.publish(&format!("sensors/{name}"), format!(r#"{{"value": {value}}}"#));
    }
}

fn names<'t>(topics: impl Iterator<Item = &'t Value>) -> String {
    let names: BTreeSet<&str> = topics.filter_map(|topic| topic.as_str()?.strip_prefix("sensors/")).collect();
    Vec::from_iter(names).join(" ")
}

/// The sensors for which a rule has a raised alarm.
fn raised(daemon: &Daemon) -> impl Fn(&str) -> String + use<> {
    let alarms: Vec<Value> = serde_json::from_str(&printed(daemon, &["alarm", "ls", "--json"])).unwrap();
    move |rule| {
        let of_rule = alarms.iter().filter(|alarm| alarm["rule"] == rule && alarm["state"] == "raised");
        names(of_rule.map(|alarm| &alarm["topic"]))
    }
}

#[test]
fn an_alarm_takes_a_boolean_only_at_a_threshold_that_tells_true_from_false() {
    let negated =
        [("not value >= 3", "cold"), ("not (value > 3 and value < 30)", "cold"), ("not value > 0", "false")];
    let cases = [&THRESHOLDS[..], &negated].concat();
    let rule =
        |(number, (raise, _)): (usize, &(&str, &str))| format!("[rule.r{number}]\nraise = '{raise}'\n");
    let daemon = Daemon::started("boolean-alarms", &cases.iter().enumerate().map(rule).collect::<String>());
    publish_all(&daemon);
    // The rules of a collection read in step, and this is the last sensor.
    wait_until("the last reading's alarm", || raised(&daemon)("r9").contains("warm"));

    let raised = raised(&daemon);
    for (number, (raise, expected)) in cases.iter().enumerate() {
        assert_eq!(raised(&format!("r{number}")), *expected, "{raise}");
    }
}

#[test]
fn booleans_raise_and_end_the_alarms_of_states_and_limits() {
    let daemon = Daemon::started(
        "boolean-states",
        "[rule.leak]\nraise = 'leak > 0'\nclear = 'leak < 1'\n[rule.idle]\nraise = 'running < wanted'\n\
         [rule.frost]\nraise = 't < 3'\nclear = 't > -1'\n",
    );
    done(&daemon, &["caption", "set", "--topic", "sensors/a", "--field", "door", "--low", "0.5"]);
    let states = |expected: &str| {
        let raised = raised(&daemon);
        ["leak", "idle", "_limits"].iter().all(|rule| raised(rule) == expected)
    };
    let mut client = Client::new(&daemon);
    client.publish("sensors/a", r#"{"leak": true, "running": false, "wanted": 1, "door": false, "t": -5}"#);
    wait_until("the alarms", || states("a"));
    client
        .publish("sensors/a", r#"{"leak": false, "running": false, "wanted": 0, "door": true, "t": false}"#);
    wait_until("their ends", || states(""));
    assert_eq!(raised(&daemon)("frost"), "a", "a boolean is no temperature that could end it");
}

#[test]
fn a_query_takes_a_boolean_only_at_a_threshold_that_tells_true_from_false() {
    let mut daemon = Daemon::started("boolean-query", "");
    publish_all(&daemon);
    wait_until("the readings", || rows(&daemon, &["query", "readings"]).len() == SENSORS.len());
    for is_packed in [false, true] {
        if is_packed {
            daemon.terminate();
            daemon.start_listening();
        }
        let ask = |target: &str| get(&daemon, target).json();
        for (condition, expected) in THRESHOLDS {
            let (text, count) = (encoded(condition), expected.split_whitespace().count());
            let query = "/api/v1/collections/readings/query?format=json";
            let found = ask(&format!("{query}&where={text}"));
            assert_eq!(
                names(found.as_array().unwrap().iter().map(|row| &row["_topic"])),
                expected,
                "{condition}"
            );
            let counted = ask(&format!("{query}&where={text}&agg=count"));
            assert_eq!(counted[0]["count"].as_u64().unwrap_or(0), count as u64, "{condition}");

            let statement = format!("SELECT value::string FROM readings WHERE {condition}");
            let answer = ask(&format!("/query?db=readings&q={}", encoded(&statement)));
            let points = answer["results"][0]["series"][0]["values"].as_array().map_or(0, Vec::len);
            assert_eq!(points, count, "{condition}: {answer}");
        }
    }
}
