//! Backups of the real program, and what is made of them: taken under load and of a stopped gateway,
//! restored, refused when damaged, cut off by kill -9; and the verbs that look after the files: verify,
//! repair, compact.

mod cut;
mod failing_card;
mod faults;
mod files;
mod fixed_folder;
mod formats;
mod restoration;
mod transfer;

use crate::daemon::Daemon;
use crate::support::http;
use crate::support::mqtt::{leave_session, resume};
use crate::support::verbs::done;

/// Bounds small enough that a state folder is made quickly.
const SMALL: &str = "gateway_bytes_max = \"17MiB\"\nbacklog_bytes_max = \"16MiB\"\nreserve_free = \"0B\"\n[limits]\nretained_bytes_max = \"1MiB\"\n";

/// Publishes with QoS 1 by HTTP: on flash when this returns.
fn publish(daemon: &Daemon, topic: &str, payload: &str) {
    let answer = http::publish(daemon, &format!("topic={topic}"), payload);
    assert_eq!(answer.status, 200, "{}", answer.body);
}

/// A session that waits for `work/#`.
fn wait_for_work(daemon: &Daemon) {
    leave_session(daemon, "worker", "work/#");
}

/// What waits for that session, up to the message `end`, which this publishes.
fn work(daemon: &Daemon) -> Vec<String> {
    publish(daemon, "work/end", "end");
    let listed: serde_json::Value = serde_json::from_str(&done(daemon, &["queue", "ls", "--json"])).unwrap();
    let queue = listed.as_array().unwrap().iter().find(|queue| queue["name"] == "worker").unwrap();
    resume(daemon, "worker", queue["ready"].as_u64().unwrap().try_into().unwrap())
}

fn readings(daemon: &Daemon) -> Vec<String> {
    let out = done(daemon, &["query", "readings", "--format", "jsonl"]);
    out.lines()
        .map(|line| line.split_once(", \"_topic\"").map_or(line, |(value, _)| value).to_owned())
        .collect()
}
