//! Workers with nothing but HTTP: take, acknowledge, retry, dead letters, expiry, delay, restarts and rights.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::{Answer, Request, get, publish};
use crate::support::mqtt::Client;
use crate::support::verbs::done;

fn ask(daemon: &Daemon, method: &str, target: &str) -> Answer {
    Request::new(method, &format!("/api/v1/{target}")).send(daemon)
}

fn take(daemon: &Daemon, queue: &str, parameters: &str) -> Vec<Value> {
    let answer = ask(daemon, "POST", &format!("queues/{queue}/take?{parameters}"));
    answer.json().as_array().unwrap_or_else(|| panic!("{}", answer.body)).clone()
}

fn settle(daemon: &Daemon, message: &Value, verdict: &str) -> u16 {
    ask(daemon, "POST", &format!("deliveries/{}/{verdict}", message["receipt"].as_str().unwrap())).status
}

fn payloads(messages: &[Value]) -> Vec<&str> {
    messages.iter().map(|message| message["payload"].as_str().unwrap()).collect()
}

fn with_orders(name: &str, settings: &str) -> Daemon {
    let daemon = Daemon::started(name, "");
    let declared = ask(&daemon, "PUT", &format!("queues/orders?topic=orders/%2B&{settings}"));
    assert_eq!(declared.json(), json!({ "created": true }));
    daemon
}

fn wait_for_consumers(daemon: &Daemon, count: u32) {
    wait_until("the number of consumers", || {
        get(daemon, "/api/v1/queues?kind=queue").json()[0]["consumers"] == count
    });
}

#[test]
fn a_kill_brings_back_what_was_not_acknowledged_and_nothing_else() {
    let mut daemon = with_orders("workers-kill", "");
    for payload in ["a", "b", "c"] {
        publish(&daemon, "topic=orders/new", payload);
    }
    let before = take(&daemon, "orders", "limit=2");
    assert_eq!(payloads(&before), ["a", "b"]);
    assert_eq!([settle(&daemon, &before[0], "ack"), settle(&daemon, &before[0], "ack")], [200, 404]);
    daemon.kill_and_restart();
    let after = take(&daemon, "orders", "limit=10");
    assert_eq!((payloads(&after), &after[0]["redelivered"]), (vec!["b", "c"], &json!(true)));
    assert_eq!(settle(&daemon, &before[1], "ack"), 404, "a receipt of the last run settles nothing");
    let receipts: Vec<_> = after.iter().map(|message| message["receipt"].as_str().unwrap()).collect();
    assert_eq!(
        ask(&daemon, "POST", &format!("deliveries/{}/ack", receipts.join(","))).json()["deliveries"],
        2
    );
    daemon.kill_and_restart();
    assert!(take(&daemon, "orders", "").is_empty());
}

#[test]
fn failed_rejected_and_expired_messages_become_dead_letters() {
    let mut daemon = with_orders("workers-dead", "delivery_limit=2&dead_letter=orders.dead");
    publish(&daemon, "topic=orders/new", "poison");
    for retries in 0..3 {
        let message = &take(&daemon, "orders", "")[0];
        assert_eq!(message["retry_count"], retries);
        assert_eq!(settle(&daemon, message, "release"), 200);
        daemon.kill_and_restart();
    }
    publish(&daemon, "topic=orders/new", "wrong");
    settle(&daemon, &take(&daemon, "orders", "")[0], "reject");
    publish(&daemon, "topic=orders/new&ttl=10ms", "stale");
    for (payload, reason) in [("poison", "delivery_limit"), ("wrong", "rejected"), ("stale", "expired")] {
        let dead = &take(&daemon, "orders.dead", "wait=20s")[0];
        let deaths = json!([{ "queue": "orders", "reason": reason, "count": 1 }]);
        assert_eq!((&dead["payload"], &dead["deaths"]), (&json!(payload), &deaths));
    }
    assert!(take(&daemon, "orders", "").is_empty());
}

#[test]
fn delays_and_leases_hold_a_message_back_for_their_time() {
    let daemon = with_orders("workers-time", "");
    let comes_late = |hold_back: &dyn Fn()| {
        let start = Instant::now();
        hold_back();
        let message = take(&daemon, "orders", "wait=20s").remove(0);
        assert!(start.elapsed() >= Duration::from_millis(300));
        message
    };
    let first = comes_late(&|| drop(publish(&daemon, "topic=orders/new&delay=300ms", "later")));
    let second = comes_late(&|| assert_eq!(settle(&daemon, &first, "release?delay=300ms"), 200));
    let third = comes_late(&|| assert_eq!(settle(&daemon, &second, "extend?lease=300ms"), 200));
    assert_eq!(settle(&daemon, &second, "ack"), 404, "its lease has ended");
    settle(&daemon, &third, "release");
    let last = comes_late(&|| assert_eq!(take(&daemon, "orders", "lease=300ms").len(), 1));
    assert_eq!((&last["topic"], &last["retry_count"]), (&json!("orders/new"), &json!(4)));
}

#[test]
fn a_worker_that_waits_is_told_of_a_stop() {
    let mut daemon = with_orders("workers-stop", "");
    let address = daemon.http();
    let worker = std::thread::spawn(move || {
        Request::new("POST", "/api/v1/queues/orders/take?wait=30s").send_to(address)
    });
    wait_for_consumers(&daemon, 1);
    daemon.terminate();
    let answer = worker.join().unwrap();
    assert_eq!((answer.status, answer.json()), (503, json!({ "error": "the gateway is stopping" })));
}

#[test]
fn a_delayed_publish_survives_a_kill() {
    let mut daemon = with_orders("workers-delayed", "");
    assert_eq!(publish(&daemon, "topic=orders/new&delay=1s", "later").status, 200);
    daemon.kill_and_restart();
    assert_eq!(payloads(&take(&daemon, "orders", "wait=20s")), ["later"]);
}

#[test]
fn a_long_poll_ends_with_a_message_and_a_dead_request_keeps_none() {
    let daemon = Daemon::started("workers-poll", "");
    let target = "take?topic=events/*&wait=25s";
    std::thread::scope(|scope| {
        let poll = scope.spawn(|| ask(&daemon, "POST", target).json());
        wait_for_consumers(&daemon, 1);
        publish(&daemon, "topic=other/login", "no");
        publish(&daemon, "topic=events/login", "ann");
        assert_eq!(poll.join().unwrap()[0]["payload"], "ann");
    });
    let mut dying = TcpStream::connect(daemon.http()).unwrap();
    write!(dying, "POST /api/v1/take?topic=events/*&wait=5m HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    wait_for_consumers(&daemon, 1);
    drop(dying);
    wait_for_consumers(&daemon, 0);
    publish(&daemon, "topic=events/logout", "bob");
    let message = &ask(&daemon, "POST", target).json()[0];
    assert_eq!((&message["payload"], &message["retry_count"]), (&json!("bob"), &json!(0)));
}

#[test]
fn mistakes_and_limits_are_refused_with_their_cause() {
    let daemon = with_orders("workers-refused", "max_length=1&overflow=reject");
    assert_eq!(["a", "b"].map(|payload| publish(&daemon, "topic=orders/new", payload).status), [200, 503]);
    let queue = &get(&daemon, "/api/v1/queues?kind=queue").json()[0];
    assert_eq!((&queue["state"], &queue["fill_percent"]), (&json!("full"), &json!(100)));
    for (method, target, status, cause) in [
        ("PUT", "queues/orders", 409, "other settings"),
        ("PUT", "queues/amq.mine", 400, "does not begin with amq."),
        ("PUT", "queues/x?topic=a/%23/b", 400, "topic: "),
        ("PUT", "queues/x?dead_letter=x", 400, "another queue"),
        ("POST", "queues/x/take", 404, "no queue x"),
        ("POST", "queues/orders/take?wait=soon", 400, "such as 500ms"),
        ("POST", "queues/orders/take?wait=1h", 400, "to 300s"),
        ("POST", "deliveries/nonsense/ack", 404, "no delivery"),
        ("POST", "publish?topic=a&delay=1s&retain=true", 400, "not with retain"),
    ] {
        let answer = ask(&daemon, method, target);
        assert!(answer.status == status && answer.body.contains(cause), "{target}: {}", answer.body);
    }
    assert_eq!(ask(&daemon, "DELETE", "queues/orders").json()["purged"], 1);
}

#[test]
fn workers_have_the_rights_of_amqp_clients() {
    let acl =
        "user ann\ntopic #\nqueue *\nuser bob\ntopic read open/#\ntopic deny open/secret\nqueue bob.*\n";
    let mut daemon = Daemon::new("workers-rights", "");
    daemon.configure(&(daemon.write_users(&["ann", "bob"], acl) + "operators = ['ann', 'bob']"));
    daemon.start_listening();
    let by = |user: &str, method: &str, target: &str| {
        Request::new(method, &format!("/api/v1/{target}")).login(&format!("{user}:secret")).send(&daemon)
    };
    assert_eq!(by("ann", "PUT", "queues/payroll?topic=pay/%23").status, 200);
    by("ann", "POST", "publish?topic=pay/ann");
    let peeked =
        ["ann", "bob"].map(|user| by(user, "GET", "queues/payroll/messages").body.contains("pay/ann"));
    assert_eq!(peeked, [true, false]);
    for (method, target) in [
        ("GET", "trace?topic=pay/ann"),
        ("POST", "queues/payroll/take"),
        ("DELETE", "queues/payroll"),
        ("PUT", "queues/other"),
        ("PUT", "queues/bob.a?topic=pay/%23"),
        ("PUT", "queues/bob.a?dead_letter=payroll"),
        ("POST", "take?topic=pay/%23"),
    ] {
        assert_eq!(by("bob", method, target).status, 403, "{method} {target}");
    }
    assert_eq!(by("bob", "POST", "take?topic=open/%23").json(), json!([]));
    for topic in ["open/secret", "open/secret&delay=1ms", "open/news&delay=20ms"] {
        assert_eq!(by("ann", "POST", &format!("publish?topic={topic}")).status, 200);
    }
    let message = &by("bob", "POST", "take?topic=open/%23&wait=20s").json()[0];
    assert_eq!(message["topic"], "open/news");
    let ack = format!("deliveries/{}/ack", message["receipt"].as_str().unwrap());
    assert_eq!(["ann", "bob"].map(|user| by(user, "POST", &ack).status), [404, 200]);

    // The control socket needs no line in the ACL.
    done(&daemon, &["queue", "rm", "payroll"]);
    assert_eq!(by("ann", "DELETE", "queues/payroll").status, 404);
}

#[test]
fn a_queue_names_the_worker_that_holds_its_messages_and_the_last_acknowledgement() {
    let daemon = with_orders("workers-holder", "");
    let _hanging = Client::persistent(&daemon, "plc-7").subscribed("orders/+", 1);
    for n in 0..5 {
        publish(&daemon, "topic=orders/a", &n.to_string());
    }
    let details = |kind: &str| get(&daemon, &format!("/api/v1/queues?kind={kind}")).json()[0].clone();
    let holders = |kind: &str| -> Vec<Value> {
        let summary = |one: &Value| json!([one["client_identifier"], one["protocol"], one["in_flight"]]);
        details(kind)["consumer_clients"].as_array().unwrap().iter().map(summary).collect()
    };
    wait_until("the session has its messages", || holders("session") == [json!(["plc-7", "mqtt", 5])]);

    let taken = take(&daemon, "orders", "limit=3");
    assert_eq!(holders("queue"), [json!(["", "http", 3])]);
    assert_eq!(details("queue")["last_acknowledged_at_ms"], Value::Null);
    assert_eq!(settle(&daemon, &taken[0], "ack"), 200);
    assert_eq!(holders("queue"), [json!(["", "http", 2])]);
    assert!(details("queue")["last_acknowledged_at_ms"].is_u64());

    let traced = done(&daemon, &["trace", "orders/a"]);
    assert!(traced.contains("! queue orders: http holds 2 messages, the oldest for "), "{traced}");
    assert!(traced.contains("; the last acknowledgement was "), "{traced}");
}
