//! State folders whose files are of different moments, as when a folder is copied while the gateway runs.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;

use super::{SMALL, problems, status};
use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::mqtt::{leave_session, publish};
use crate::support::verbs::{contents, done, run};

const MESSAGES_PER_RUN: u64 = 15;

/// Publishes until messages have moved to the backlog, and stores a reading. Returns the files after the stop.
fn run_once(daemon: &mut Daemon) -> BTreeMap<String, Vec<u8>> {
    let backlog = daemon.state().join("backlog.redb");
    let backlog_bytes = || fs::metadata(&backlog).map_or(0, |found| found.blocks() * 512);
    let before = backlog_bytes();
    daemon.start_listening();
    if before == 0 {
        leave_session(daemon, "keeper", "log/#");
    }
    for _ in 0..MESSAGES_PER_RUN {
        publish(daemon, "log/a", &"x".repeat(100_000));
    }
    wait_until("messages move to the backlog", || backlog_bytes() > before + 500_000);
    publish(daemon, "sensors/a", "1");
    daemon.terminate();
    contents(&daemon.state())
}

#[test]
fn files_of_different_moments_get_a_receipt_once() {
    let mut daemon = Daemon::new("start-moments", SMALL);
    let old = run_once(&mut daemon);
    let new = run_once(&mut daemon);
    for (odd, odd_files, others) in [
        ("backlog.redb", &old, &new),
        ("series.redb", &new, &old),
        ("series.redb", &old, &new),
        ("gateway.essentials", &new, &old),
    ] {
        for (name, content) in others {
            fs::write(daemon.state().join(name), if name == odd { &odd_files[name] } else { content })
                .unwrap();
        }
        let is_named = |said: &str| said.contains("files of different moments") && said.contains(odd);
        let (code, _, said) = run(&daemon, &["storage", "verify"]);
        assert!(code == Some(1) && is_named(&said), "{odd}: {code:?}: {said}");

        daemon.start_listening();
        let losses = problems(&daemon, "loss");
        assert!(losses.iter().any(|what| is_named(what)), "{odd}: {losses:?}");
        if odd == "backlog.redb" {
            let receipts = get(&daemon, "/api/v1/losses").json();
            let receipt = receipts.as_array().unwrap().iter().find(|receipt| receipt["queue"] == "keeper");
            let lost = receipt.unwrap()["messages"].as_u64().unwrap();
            let queued = status(&daemon)["sessions"]["queued"].as_u64().unwrap();
            assert_eq!(queued + lost, 2 * MESSAGES_PER_RUN);
        }
        done(&daemon, &["losses", "ack"]);
        daemon.terminate();
        done(&daemon, &["storage", "verify"]);
        daemon.start_listening();
        assert_eq!(problems(&daemon, "loss"), [""; 0], "{odd}");
        daemon.terminate();
    }
}
