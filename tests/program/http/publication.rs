//! `POST /api/v1/publish`: 200 means what PUBACK means.

use serde_json::json;

use crate::daemon::Daemon;
use crate::support::http::{Request, get, publish};
use crate::support::mqtt::{Client, leave_session, resume};

#[test]
fn what_was_answered_is_there_after_a_kill() {
    let mut daemon = Daemon::started("http-publish", "");
    leave_session(&daemon, "keeper", "log/#");
    for n in 0..5 {
        let answer = publish(&daemon, "topic=log/a", &n.to_string());
        assert_eq!((answer.status, answer.json()), (200, json!({ "kept": true, "received": true })));
    }
    assert_eq!(publish(&daemon, "topic=log/last&retain=true&qos=2", "kept").status, 200);
    daemon.kill_and_restart();
    let messages = resume(&daemon, "keeper", 6);
    assert_eq!(messages, ["0", "1", "2", "3", "4", "kept"]);
    assert_eq!(Client::new(&daemon).subscribed("log/last", 0).receive(), "kept");
}

#[test]
fn the_answer_says_whether_anything_received_the_message() {
    let daemon = Daemon::started("http-received", "");
    leave_session(&daemon, "offline", "commands/offline");
    let _online = Client::new(&daemon).subscribed("commands/online", 0);
    for (parameters, received) in [
        ("commands/nobody", json!(false)),
        ("commands/nobody&retain=true", json!(false)),
        ("commands/offline", json!(true)),
        ("commands/offline&qos=0", json!(false)),
        ("commands/online&qos=0", json!(true)),
        ("sensors/a&qos=0", json!(true)),
        ("commands/nobody&delay=1h", json!(null)),
    ] {
        let answer = publish(&daemon, &format!("topic={parameters}"), "1");
        let mut expected = json!({ "kept": true, "received": received });
        if parameters.contains("retain") {
            expected["retained"] = true.into();
        }
        assert_eq!((answer.status, answer.json()), (200, expected), "{parameters}");
    }
}

#[test]
fn a_reading_by_http_is_in_its_collection() {
    let daemon = Daemon::started("http-reading", "");
    assert_eq!(publish(&daemon, "topic=sensors/boiler", r#"{"value": 71.5}"#).status, 200);
    let answer = get(&daemon, "/api/v1/collections/readings/query?format=json");
    assert_eq!(answer.status, 200);
    assert_eq!(answer.json()[0]["value"], json!(71.5));
}

#[test]
fn what_is_wrong_is_said() {
    let daemon = Daemon::started("http-refusals", "[limits]\nmessage_bytes_max = \"2KiB\"\n");
    for (parameters, payload, status, why) in [
        ("", "x", 400, "the parameter topic is missing"),
        ("topic=a/%23", "x", 400, "topic: "),
        ("topic=", "x", 400, "topic: "),
        ("topic=a&qos=7", "x", 400, "qos: `7` is no number from 0 to 2"),
        ("topic=a&size=7", "x", 400, "unknown parameter size"),
        ("topic=$SYS/broker/version", "x", 403, "topics under $SYS are the gateway's own"),
        ("topic=a", &"x".repeat(2049), 413, "the payload is larger than limits.message_bytes_max"),
    ] {
        let answer = publish(&daemon, parameters, payload);
        let error = answer.json()["error"].as_str().unwrap_or_default().to_owned();
        assert_eq!(answer.status, status, "{parameters}: {error}");
        assert!(error.starts_with(why), "{parameters}: {error}");
    }
    let chunked =
        Request::new("POST", "/api/v1/publish?topic=a").chunked_body(&"x".repeat(3000)).send(&daemon);
    assert_eq!(chunked.status, 413);
    let answer = get(&daemon, "/api/v1/publish?topic=a");
    assert_eq!(answer.status, 405);
    // An empty payload is a message too.
    assert_eq!(publish(&daemon, "topic=a", "").status, 200);
    assert_eq!(publish(&daemon, "topic=a", &"x".repeat(2048)).status, 200);
}

#[test]
fn the_rules_of_users_hold() {
    let mut daemon = Daemon::new("http-users", "");
    let users = daemon.write_users(&["ada"], "user ada\ntopic write plant/#\ntopic read plant/open\n");
    daemon.configure(&(users + "viewers = ['ada']"));
    daemon.start_listening();
    let as_ada = |topic: &str| {
        Request::publish(&format!("topic={topic}"), "x").login("ada:secret").send(&daemon).status
    };
    assert_eq!(publish(&daemon, "topic=plant/a", "x").status, 401);
    assert_eq!(as_ada("plant/a"), 200);
    assert_eq!(as_ada("office/a"), 403);
    // Who follows topics sees those that it may read.
    let mut tail = Request::get("/api/v1/tail?topic=plant/%23").login("ada:secret").open(daemon.http());
    assert_eq!((as_ada("plant/a"), as_ada("plant/open")), (200, 200));
    let mut seen = String::new();
    while !seen.contains("plant/open") {
        seen += &String::from_utf8(tail.next_chunk().expect("the tail goes on")).unwrap();
    }
    assert!(!seen.contains("plant/a"), "{seen}");
    assert_eq!(get(&daemon, "/api/v1/tail?topic=plant/%23").status, 401);
    let wrong = Request::get("/api/v1/status").login("ada:wrong").send(&daemon);
    assert_eq!(wrong.status, 401);
    // What changes the gateway is for its own machine's control socket.
    let kick = Request::new("DELETE", "/api/v1/clients/x").login("ada:secret").send(&daemon);
    assert_eq!(kick.status, 403);
    assert_eq!(get(&daemon, "/healthz").status, 200);
    let metrics = Request::get("/metrics").login("ada:secret").send(&daemon);
    assert!(metrics.body.contains("gatewayd_denied_total{action=\"publish\"} 1\n"), "{}", metrics.body);
}

#[test]
fn a_client_that_is_still_sending_gets_its_refusal() {
    let daemon = Daemon::started("http-linger", "");
    let body = "x".repeat(12 << 20);
    for (target, status) in [("/api/v1/publish?topic=a", 413), ("/write?db=", 400), ("/nowhere", 404)] {
        assert_eq!(Request::new("POST", target).body(&body).send(&daemon).status, status, "{target}");
    }
}

#[test]
fn few_large_messages_wait_for_a_follower_that_does_not_read() {
    const MESSAGES: usize = 32;
    let daemon = Daemon::started("http-stalled-tail", "");
    let mut tail = Request::get("/api/v1/tail?topic=camera").open(daemon.http());
    let picture = "x".repeat(1 << 20);
    for _ in 0..MESSAGES {
        assert_eq!(publish(&daemon, "topic=camera", &picture).status, 200);
    }
    let mut pictures = 0;
    while tail.next_chunk().unwrap().len() > picture.len() {
        pictures += 1;
        publish(&daemon, "topic=camera", "it goes on");
    }
    assert!((2..MESSAGES / 2).contains(&pictures), "{pictures} have waited, with those in the sockets");
}

#[test]
fn a_follower_learns_how_many_messages_of_a_burst_it_has_missed() {
    const MESSAGES: u64 = 6000;
    let daemon = Daemon::started("http-burst-tail", "");
    let targets = ["/api/v1/tail?topic=sensors/a", "/api/v1/collections/readings/tail"];
    let tails = targets.map(|target| Request::get(target).open(daemon.http()));
    let mut client = Client::new(&daemon);
    for number in 0..MESSAGES {
        client.send("sensors/a", format!(r#"{{"n":{number},"text":"{}"}}"#, "x".repeat(3000)), 1, false);
    }
    for mut tail in tails {
        let (mut seen, mut missed) = (0, 0);
        while seen + missed < MESSAGES {
            for line in String::from_utf8(tail.next_chunk().unwrap()).unwrap().lines() {
                seen += 1;
                missed +=
                    serde_json::from_str::<serde_json::Value>(line).unwrap()["_missed"].as_u64().unwrap_or(0);
            }
        }
        assert!(seen + missed == MESSAGES && missed > 0, "{seen} seen, {missed} missed");
    }
}
