//! A hundred thousand topics of readings, far more than a collection has series.

use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::support::mqtt::Client;
use crate::support::verbs::{printed, rows};

/// The most memory that a process has had so far, bytes.
fn peak_bytes(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() * 1024
}

#[test]
fn a_hundred_thousand_topics_are_kept_in_little_memory() {
    const TOPICS: usize = 100_000;
    let daemon = Daemon::started("collections-flood", "[collection.readings]\nseries_max = 2000");
    let mut publisher = Client::new(&daemon);
    publisher.publish("sensors/first", b"1");
    printed(&daemon, &["query", "readings"]);
    let before = peak_bytes(daemon.pid());
    for first in (0..TOPICS).step_by(2000) {
        for n in first..first + 2000 {
            publisher.send(&format!("sensors/plant-{n}/temperature"), format!("{{\"n\": {n}}}"), 1, false);
        }
        publisher.wait_acknowledged();
    }
    // Nothing that was acknowledged is lost, and each reading keeps its topic.
    let counted = rows(&daemon, &["query", "readings", "--agg", "count,min(n),max(n)"]);
    assert_eq!(counted, [json!({"count": TOPICS + 1, "min(n)": 0, "max(n)": TOPICS - 1})]);
    let one = rows(&daemon, &["query", "readings", "--topic", "sensors/plant-98765/#"]);
    assert_eq!(one, [json!({"n": 98765, "_topic": "sensors/plant-98765/temperature"})]);
    let grown = peak_bytes(daemon.pid()) - before;
    assert!(grown < 64 << 20, "{} KiB more", grown >> 10);
    let usage = printed(&daemon, &["storage", "usage", "--json"]);
    let usage: Value = serde_json::from_str(&usage).unwrap();
    assert_eq!((&usage[0]["series_count"], &usage[0]["shared"]), (&json!(2001), &json!(TOPICS + 1 - 2000)));
    eprintln!("{} KiB more for {TOPICS} topics", grown >> 10);
}
