//! Monitoring tells the truth: loss as a state, readings apart from messages, and the shipped alerts and dashboard.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::{curl, eventually, get, publish, with_users};
use crate::daemon::Daemon;
use crate::tool::subscribe;

fn printed(daemon: &Daemon, verb: &[&str]) -> String {
    String::from_utf8(daemon.command(verb).stdout).unwrap()
}

/// The session's state, the exit status of `status --check`, and the metrics for full, dropping and unacknowledged.
fn signs(daemon: &Daemon) -> Value {
    let metrics = get(daemon, "/metrics").body;
    let values =
        ["queues_full{class=\"session\"}", "queues_dropping", "losses_unacknowledged_messages"].map(|name| {
            metrics
                .lines()
                .find_map(|line| line.strip_prefix(&format!("gatewayd_{name} "))?.parse::<u64>().ok())
        });
    let queues = get(daemon, "/api/v1/queues?kind=session").json();
    json!([queues[0]["state"], daemon.command(&["status", "--check"]).status.code(), values])
}

#[test]
fn a_loss_is_reported_until_it_is_acknowledged() {
    let mut daemon = Daemon::started("loss-state", "[queue.session]\nmessages_max = 2\n");
    subscribe(&daemon, &["-i", "away", "-c", "-q", "1", "-t", "log", "-E"]).succeed();
    let send = |daemon: &Daemon, count| (0..count).for_each(|_| drop(publish(daemon, "topic=log", "x")));
    send(&daemon, 2);
    assert_eq!(signs(&daemon), json!(["full", 0, [1, 0, 0]]));
    send(&daemon, 5);
    assert_eq!(signs(&daemon), json!(["dropping", 1, [1, 1, 5]]));
    assert!(daemon.command(&["status", "--check", "--ignore-losses"]).status.success());
    assert!(daemon.wait_for_log("messages dropped").contains("away"));
    assert_eq!(daemon.log().matches("messages dropped").count(), 1);

    daemon.kill_and_restart();
    assert_eq!(signs(&daemon), json!(["full", 1, [1, 0, 5]]));
    assert!(printed(&daemon, &["doctor"]).contains("PROBLEM  gateway: away has dropped messages: 5 lost"));
    assert!(!daemon.command(&["losses", "ack", "--queue", "other"]).status.success());
    assert_eq!(printed(&daemon, &["losses", "ack"]), "acknowledged the loss of 5 messages\n");

    daemon.kill_and_restart();
    assert_eq!(signs(&daemon), json!(["full", 0, [1, 0, 0]]));
    assert!(printed(&daemon, &["doctor"]).contains("ok       losses: "));
    send(&daemon, 1);
    assert_eq!(signs(&daemon), json!(["dropping", 1, [1, 1, 1]]));
    assert!(printed(&daemon, &["losses", "ls"]).contains("away   queue_bound  6         1"));
}

#[test]
fn expiry_has_a_receipt_and_raises_no_alarm() {
    let daemon = Daemon::started("loss-expiry", "");
    curl(&daemon, "/api/v1/queues/q?topic=a&ttl=1ms", &["--request", "PUT"]);
    publish(&daemon, "topic=a", "x");
    eventually(|| get(&daemon, "/api/v1/losses").json()[0]["reason"] == "expired");
    assert!(daemon.command(&["status", "--check"]).status.success());
}

#[test]
fn a_reading_counts_at_once_and_is_no_waiting_message() {
    let daemon = Daemon::started("reading-counts", "");
    publish(&daemon, "topic=sensors/a", "1");
    let status = get(&daemon, "/api/v1/status").json();
    let shown =
        json!([status["collections"][0]["readings"], status["sessions"]["queued"], status["fullest"]]);
    assert_eq!(shown, json!([1, 0, []]));
}

#[test]
fn latest_values_and_their_count_keep_to_the_acl() {
    let mut daemon = Daemon::new("latest-acl", "");
    daemon.configure(&with_users(&daemon, &["ann"], "user ann\ntopic write #\ntopic read sensors/open\n"));
    daemon.start_listening();
    for topic in ["open", "secret"] {
        curl(&daemon, &format!("/api/v1/publish?topic=sensors/{topic}"), &["-u", "ann:secret", "-d", "true"]);
    }
    let answer =
        curl(&daemon, "/api/v1/collections/readings/latest", &["-u", "ann:secret", "--include"]).body;
    assert!(answer.contains("x-total-count: 1\r") && !answer.contains("secret"), "{answer}");
    assert!(answer.contains(r#""topic":"sensors/open","reading":{"payload":true}"#), "{answer}");
}

#[test]
fn promtool_accepts_the_alerts_and_the_queries_of_the_dashboard() {
    let scratch = Daemon::new("promtool-rules", "");
    let [alerts, dashboard] = ["alerts.yml", "dashboard.json"]
        .map(|name| fs::read_to_string(format!("examples/monitoring/{name}")).unwrap());
    let words = [&alerts, &dashboard]
        .into_iter()
        .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    for name in words.filter(|word| word.starts_with("gatewayd_")) {
        assert!(gatewayd::http::metrics::FAMILIES.iter().any(|family| family.0 == name), "no metric {name}");
    }
    let dashboard: Value = serde_json::from_str(&dashboard.replace("$__rate_interval", "5m")).unwrap();
    let queries =
        dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules: Vec<_> = queries
        .enumerate()
        .map(|(at, query)| json!({ "record": format!("query:{at}"), "expr": query["expr"] }))
        .collect();
    let file = scratch.folder().join("dashboard.yml");
    fs::write(&file, json!({ "groups": [{ "name": "dashboard", "rules": rules }] }).to_string()).unwrap();
    for arguments in
        [["check", "rules", file.to_str().unwrap()], ["test", "rules", "examples/monitoring/alerts.test.yml"]]
    {
        let output = Command::new("promtool").args(arguments).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        );
    }
}
