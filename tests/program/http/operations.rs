//! Health, queues, clients and losses over HTTP.

use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::support::http::{Request, get, publish};
use crate::support::mqtt::{Client, leave_session, resume};

fn row(list: &Value, key: &str, value: &str) -> Value {
    let rows = list.as_array().unwrap();
    rows.iter().find(|row| row[key] == json!(value)).unwrap_or_else(|| panic!("no {value} in {list}")).clone()
}

#[test]
fn health_and_status() {
    let daemon = Daemon::started("http-status", "");
    for path in ["/healthz", "/readyz"] {
        let answer = get(&daemon, path);
        assert_eq!((answer.status, answer.body.as_str()), (200, "ok\n"), "{path}");
    }
    let head = Request::new("HEAD", "/healthz").send(&daemon);
    assert_eq!(head.status, 200);
    let status = get(&daemon, "/api/v1/status").json();
    assert_eq!(status["healthy"], json!(true));
    assert_eq!(status["recovery"]["last_stop"], json!("none, the store is new"));
    let listener = row(&status["listeners"], "name", "mqtt");
    assert_eq!(listener["address"], json!(daemon.mqtt().to_string()));
    assert_eq!(status["flash"]["budget_bytes_per_day"], json!(8u64 << 30));
    assert_eq!(row(&status["collections"], "name", "readings")["readings"], json!(0));
    for path in ["/api/v1/nothing", "/api/v1/status/", "/x"] {
        assert_eq!(get(&daemon, path).status, 404, "{path}");
    }
}

#[test]
fn a_queue_is_looked_into_and_emptied() {
    let mut daemon = Daemon::started("http-queues", "[queue.session]\nmessages_max = 4\n");
    leave_session(&daemon, "slow/one", "a/#");
    for n in 0..6 {
        assert_eq!(publish(&daemon, "topic=a/b", &format!("m{n}")).status, 200);
    }
    assert_eq!(publish(&daemon, "topic=a/c&qos=1", "last").status, 200);
    let queue = row(&get(&daemon, "/api/v1/queues").json(), "name", "slow/one");
    assert_eq!((&queue["ready"], &queue["fill_percent"]), (&json!(4), &json!(100)));
    assert_eq!((&queue["kind"], &queue["overflow"]), (&json!("session"), &json!("drop_oldest")));
    let loss = row(&get(&daemon, "/api/v1/losses").json(), "queue", "slow/one");
    assert_eq!((&loss["messages"], &loss["reason"]), (&json!(3), &json!("queue_bound")));
    let warnings = get(&daemon, "/api/v1/status").json()["warnings"].to_string();
    assert!(warnings.contains("session slow/one is 100 % full, then the oldest are dropped"), "{warnings}");

    let messages = get(&daemon, "/api/v1/queues/slow%2Fone/messages?limit=2").json();
    let shown: Vec<&Value> = messages.as_array().unwrap().iter().map(|message| &message["payload"]).collect();
    assert_eq!(shown, [&json!("m3"), &json!("m4")]);
    assert_eq!(messages[0]["address"], json!("a/b"));
    assert_eq!(get(&daemon, "/api/v1/queues/nobody/messages").status, 404);
    let delete = |target: &str| Request::new("DELETE", target).send(&daemon);
    assert_eq!(delete("/api/v1/queues/slow%2Fone/messages?kind=queue").status, 404);
    let purged = delete("/api/v1/queues/slow%2Fone/messages?kind=session");
    assert_eq!((purged.status, purged.json()), (200, json!({ "purged": 4 })));
    // What was answered as purged does not come back.
    daemon.kill_and_restart();
    assert_eq!(publish(&daemon, "topic=a/b", "fresh").status, 200);
    assert_eq!(resume(&daemon, "slow/one", 1), ["fresh"]);
}

#[test]
fn a_client_is_ended_and_its_session_stays() {
    let daemon = Daemon::started("http-clients", "");
    let client = Client::persistent(&daemon, "victim").subscribed("a", 1);
    let shown = row(&get(&daemon, "/api/v1/clients").json(), "client_identifier", "victim");
    assert_eq!((&shown["protocol"], &shown["user_name"]), (&json!("mqtt"), &Value::Null));
    let delete = |target: &str| Request::new("DELETE", target).send(&daemon);
    assert_eq!(delete("/api/v1/clients/nobody").status, 404);
    assert_eq!(delete("/api/v1/clients/victim").json(), json!({ "ended": 1 }));
    drop(client);
    let metrics = get(&daemon, "/metrics").body;
    let closed = "gatewayd_connections_closed_total{protocol=\"mqtt\",reason=\"kicked\"} 1\n";
    assert!(metrics.contains(closed), "{metrics}");
    assert_eq!(publish(&daemon, "topic=a", "later").status, 200);
    assert_eq!(resume(&daemon, "victim", 1), ["later"]);
}

#[test]
fn a_foreign_page_may_not_ask() {
    let daemon = Daemon::started("http-foreign", "");
    let mut watcher = Client::new(&daemon).subscribed("a", 0);
    for header in ["Origin: http://evil.example", "Host: evil.example"] {
        let answer = Request::publish("topic=a", "x").header(header).send(&daemon);
        assert_eq!(answer.status, 403, "{header}");
    }
    assert_eq!(publish(&daemon, "topic=a", "own").status, 200);
    assert_eq!(watcher.receive(), "own");
}

#[test]
fn a_long_queue_shows_its_oldest_messages_from_the_backlog() {
    let small = "gateway_bytes_max = '17MiB'\nreserve_free = '0B'\n[limits]\nretained_bytes_max = '1MiB'\n";
    let mut daemon = Daemon::started("peek-backlog", small);
    leave_session(&daemon, "away", "a");
    let mut client = Client::new(&daemon);
    for number in 0..120 {
        client.publish("a", format!("{number:03}").repeat(33_333));
    }
    daemon.kill_and_restart();
    let memory_bytes = get(&daemon, "/api/v1/status").json()["memory_bytes"].as_u64().unwrap();
    assert!(memory_bytes < 11_000_000, "the oldest are on flash only: {memory_bytes}");
    let peeked = get(&daemon, "/api/v1/queues/away/messages?limit=3").json();
    for (number, message) in peeked.as_array().unwrap().iter().enumerate() {
        assert!(message["payload"].as_str().unwrap().starts_with(&format!("{number:03}").repeat(2)));
    }
    let status = get(&daemon, "/api/v1/status").json();
    let oldest_at_ms =
        status["clock"]["now_ms"].as_u64().unwrap() - status["fullest"][0]["oldest_ms"].as_u64().unwrap();
    assert_eq!(
        (peeked.as_array().unwrap().len(), Some(oldest_at_ms)),
        (3, peeked[0]["received_at_ms"].as_u64())
    );
}

#[test]
fn a_number_that_names_two_clients_ends_both_unless_it_is_said_which() {
    let daemon = Daemon::started("http-kick-number", "");
    let clients = || get(&daemon, "/api/v1/clients").json();
    let kick = |target: &str| Request::new("DELETE", &format!("/api/v1/clients/{target}")).send(&daemon);
    for by in [Some("identifier"), Some("connection"), None] {
        let _first = Client::persistent(&daemon, "first").subscribed("a", 1);
        let number = row(&clients(), "client_identifier", "first")["connection"].to_string();
        let _second = Client::persistent(&daemon, &number).subscribed("a", 1);
        let Some(by) = by else {
            assert_eq!(kick(&number).json(), json!({ "ended": 2 }));
            continue;
        };
        assert_eq!(kick(&format!("{number}?by={by}")).json(), json!({ "ended": 1 }));
        assert_eq!(clients()[0]["client_identifier"], if by == "identifier" { "first" } else { &number });
        assert_eq!(kick(&number).json(), json!({ "ended": 1 }));
    }
}
