//! Monitoring tells the truth: loss as a state, and readings apart from messages.

use serde_json::{Value, json};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::{Request, get, publish};
use crate::support::mqtt::leave_session;

fn printed(daemon: &Daemon, verb: &[&str]) -> String {
    String::from_utf8(daemon.command(verb).stdout).unwrap()
}

/// The session's state, the exit status of `status --check`, and the metrics for full, dropping and
/// unacknowledged.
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
fn a_queue_counts_as_lost_only_what_is_a_problem() {
    let last_value = "[queue.last]\narguments = { x-max-length = 1 }\n[[queue.last.bind]]\nexchange = 'amq.topic'\nkey = 'log'";
    for (minor_losses, lost, verdict) in
        [("critical", 2, "dropping messages"), ("warning", 0, "healthy"), ("", 0, "healthy")]
    {
        let settings = format!("[health]\nminor_losses = '{minor_losses}'\n{last_value}");
        let daemon = Daemon::started(&format!("lost-{minor_losses}"), &settings);
        (0..3).for_each(|_| drop(publish(&daemon, "topic=log", "x")));
        let queue = &get(&daemon, "/api/v1/queues?kind=queue").json()[0];
        let status = get(&daemon, "/api/v1/status").json();
        assert_eq!(json!([queue["dropped"], queue["lost"], status["verdict"]]), json!([2, lost, verdict]));
    }
}

#[test]
fn a_loss_is_reported_until_it_is_acknowledged() {
    let mut daemon = Daemon::started("loss-state", "[queue.session]\nmessages_max = 2\n");
    leave_session(&daemon, "away", "log");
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
    Request::new("PUT", "/api/v1/queues/q?topic=a&ttl=1ms").send(&daemon);
    publish(&daemon, "topic=a", "x");
    wait_until("a receipt for the expired message", || {
        get(&daemon, "/api/v1/losses").json()[0]["reason"] == "expired"
    });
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
    daemon.configure(&daemon.write_users(&["ann"], "user ann\ntopic write #\ntopic read sensors/open\n"));
    daemon.start_listening();
    for topic in ["open", "secret"] {
        Request::publish(&format!("topic=sensors/{topic}"), "true").login("ann:secret").send(&daemon);
    }
    let answer = Request::get("/api/v1/collections/readings/latest").login("ann:secret").send(&daemon);
    let answer = answer.head + &answer.body;
    assert!(answer.contains("x-total-count: 1\r") && !answer.contains("secret"), "{answer}");
    assert!(answer.contains(r#""topic":"sensors/open","reading":{"payload":true}"#), "{answer}");
}

#[test]
fn latest_values_are_sorted_by_age_before_they_are_paged() {
    let daemon = Daemon::started("latest-order", "[ingest.readings]\ntime = \"at\"\n");
    let now_ms = get(&daemon, "/api/v1/status").json()["clock"]["now_ms"].as_u64().unwrap();
    for (topic, age_s) in [("a", 20), ("b", 30), ("c", 40), ("c", 10)] {
        publish(
            &daemon,
            &format!("topic=sensors/{topic}"),
            &json!({"at": now_ms - age_s * 1000}).to_string(),
        );
    }
    let first = |order: &str| {
        let rows = get(&daemon, &format!("/api/v1/collections/readings/latest?order={order}&limit=1")).json();
        json!([rows[0]["topic"], rows[0]["readings"]])
    };
    let expected = json!([["sensors/a", 1], ["sensors/b", 1], ["sensors/c", 2]]);
    assert_eq!(json!(["topic", "oldest", "newest"].map(first)), expected);
}
