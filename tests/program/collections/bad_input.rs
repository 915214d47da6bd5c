//! What no sensor should send, and too much of it.

use std::process::Command;

use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::support::mqtt::Client;
use crate::support::verbs::{printed, rows};

#[test]
fn bad_input_is_kept_counted_and_shown() {
    let daemon = Daemon::started("collections-bad", "");
    let mut publisher = Client::new(&daemon);
    let nested = "[".repeat(101) + &"]".repeat(101);
    let large = format!("{{\"text\": \"{}\"}}", "x".repeat(1 << 20));
    let inputs: [&[u8]; 9] = [
        nested.as_bytes(),
        large.as_bytes(),
        b"{\"v\": None}",
        b"{\"v\": 1e999, \"w\": 123456789012345678901234567890}",
        b"{\"v\": 1, \"v\": 2}",
        b"{\"v\": \"\xff\"}",
        b"\x00\xff\x01",
        b"",
        b"on",
    ];
    for input in inputs {
        publisher.publish("sensors/bad", input);
    }
    // More than a pipe holds, so it is read as it comes.
    let config = daemon.folder().join("gateway.toml");
    let mut command = Command::new(crate::daemon::program());
    let output = command.args(["query", "readings", "--config"]).arg(config).output().unwrap();
    let lines = String::from_utf8(output.stdout).unwrap();
    assert_eq!(lines.lines().count(), inputs.len(), "{}", daemon.log());
    assert!(lines.contains("{\"v\": 1, \"v\": 2, \"_topic\""), "a document comes back as it came");
    assert!(lines.contains("{\"payload\": \"AP8B\", \"_topic\": \"sensors/bad\""));
    assert_eq!(lines.matches("\"_error\"").count(), 3);
    let shown = printed(&daemon, &["storage", "usage", "--collection", "readings", "--json"]);
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(
        shown["errors"]["counts"],
        json!({"not_json": 1, "not_utf8": 1, "too_deep": 1, "too_large": 1})
    );
    assert_eq!(shown["errors"]["examples"].as_array().unwrap().len(), 4);
}

#[test]
fn nan_is_stored_as_null_and_noted_while_subscribers_get_the_original() {
    let daemon = Daemon::started("collections-nan", "");
    let mut subscriber = Client::named(&daemon, "live").subscribed("sensors/#", 0);
    let sent = r#"{"t": 5.0, "h": nan, "note": "nan, \" inf"}"#;
    Client::new(&daemon).publish("sensors/a", sent);
    assert!(subscriber.receive().ends_with(sent));

    let stored = &rows(&daemon, &["query", "readings"])[0];
    assert_eq!(
        (&stored["t"], stored.get("h"), &stored["note"]),
        (&json!(5.0), Some(&Value::Null), &json!("nan, \" inf"))
    );
    let shown = printed(&daemon, &["storage", "usage", "--collection", "readings", "--json"]);
    let errors = &serde_json::from_str::<Value>(&shown).unwrap()["errors"];
    assert_eq!(
        (&errors["counts"], &errors["examples"][0]["payload"]),
        (&json!({"not_finite": 1}), &json!(sent))
    );
}

#[test]
fn many_topics_are_bounded_by_series_max() {
    let config = "[collection.readings]\nseries_max = 50\n";
    let mut daemon = Daemon::started("collections-topics", config);
    let mut publisher = Client::new(&daemon);
    for n in 0..300 {
        publisher.publish(&format!("sensors/{n}"), b"{\"value\": 1}");
    }
    daemon.kill_and_restart();
    assert_eq!(rows(&daemon, &["query", "readings"]).len(), 300);
    daemon.terminate();
    daemon.start_listening();
    let found = rows(&daemon, &["query", "readings", "--topic", "sensors/299"]);
    assert_eq!(found, [json!({"value": 1, "_topic": "sensors/299"})]);
    let usage = printed(&daemon, &["storage", "usage"]);
    assert!(usage.contains("readings    51      300 "), "{usage}");
}
