//! A radio receiver whose passing IDs have filled `series_max`.

use serde_json::Value;

use super::writes::{DAY_MS, now_ms};
use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::mqtt::Client;
use crate::support::verbs::{done, printed, rows};

/// The sensors that have a series of their own, in alphabetical order.
fn sensors(daemon: &Daemon) -> String {
    let collection = get(daemon, "/api/v1/collections/readings").json();
    let topics =
        collection["series"].as_array().unwrap().iter().filter_map(|series| series["topic"].as_str());
    let mut names: Vec<&str> = topics.map(|topic| topic.trim_start_matches("sensors/")).collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn a_new_sensor_takes_the_place_of_an_old_id_without_a_caption_or_a_limit() {
    let mut daemon = Daemon::started("passing-ids", "[collection.readings]\nseries_max = 5");
    let (now_ms, file) = (now_ms(&daemon), daemon.folder().join("old.jsonl"));
    let old = [("named", 60, 1), ("limited/a", 60, 1), ("recent", 20, 1), ("often", 90, 3), ("twice", 60, 2)];
    let lines = old.into_iter().flat_map(|(name, days, count)| {
        (0..count).map(move |number| {
            let time_ms = now_ms - days * DAY_MS + number;
            format!("{{\"value\": 1, \"_topic\": \"sensors/{name}\", \"_measured_at\": {time_ms}}}\n")
        })
    });
    std::fs::write(&file, lines.collect::<String>()).unwrap();
    done(&daemon, &["import", "readings", file.to_str().unwrap()]);
    done(&daemon, &["caption", "set", "--topic", "sensors/named", "--name", "Cellar"]);
    done(&daemon, &["caption", "set", "--topic", "sensors/limited/+", "--high", "30"]);

    // A power cut comes before the flush.
    Client::new(&daemon).publish("sensors/new", "1");
    daemon.kill_and_restart();
    wait_until("the reading", || printed(&daemon, &["query", "readings"]).contains("sensors/new"));
    assert!(printed(&daemon, &["point", "ls"]).contains("sensors/new"), "it has a tile");
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(sensors(&daemon), "limited/a named new often recent");

    for name in ["newer", "newest"] {
        Client::new(&daemon).publish(&format!("sensors/{name}"), "1");
    }
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(sensors(&daemon), "limited/a named new newer recent");
    assert_eq!(rows(&daemon, &["query", "readings"]).len(), 6, "the newest is in the shared series");
    let receipts: Value = serde_json::from_str(&printed(&daemon, &["losses", "ls", "--json"])).unwrap();
    assert_eq!(receipts.as_array().map(Vec::len), Some(1), "{receipts}");
    assert!(receipts[0]["reason"] == "expired" && receipts[0]["messages"] == 5, "{receipts}");
}

#[test]
fn an_import_of_more_series_than_the_limit_displaces_none() {
    let daemon = Daemon::started("passing-import", "[collection.readings]\nseries_max = 1");
    let (now_ms, file) = (now_ms(&daemon), daemon.folder().join("old.jsonl"));
    for (name, days) in [("a", 90), ("b", 60), ("c", 1)] {
        let time_ms = now_ms - days * DAY_MS;
        let line = format!(r#"{{"value": 1, "_topic": "sensors/{name}", "_measured_at": {time_ms}}}"#);
        std::fs::write(&file, line).unwrap();
        done(&daemon, &["import", "readings", file.to_str().unwrap()]);
    }
    assert_eq!((sensors(&daemon).as_str(), rows(&daemon, &["query", "readings"]).len()), ("a", 3));
}
