//! InfluxDB's API: its own clients against the program, and the same queries to InfluxDB 1.6 and here.

use std::process::Command;

use serde_json::json;

use super::plant::rows;
use crate::daemon::{Daemon, free_address};

/// Runs a function of `influx.py`.
fn python(daemon: &Daemon, case: &str) {
    let root = env!("CARGO_MANIFEST_DIR");
    let output = Command::new(format!("{root}/.venv/bin/python"))
        .args([&format!("{root}/tests/program/collections/influx.py"), case])
        .args([daemon.http(), free_address(), free_address()].map(|address| address.to_string()))
        .env("NODE_PATH", format!("{root}/.node/node_modules"))
        .current_dir(daemon.folder())
        .output()
        .expect("scripts/setup makes .venv");
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn influxdb_gives_the_same_answers() {
    python(
        &Daemon::started("influx-same", "[collection.d]\nretention = \"\"\nseries_max = 4\n"),
        "same_answers",
    );
}

#[test]
fn grafana_sees_numbers_text_and_booleans() {
    python(&Daemon::started("influx-grafana", ""), "grafana");
}

#[test]
fn clients_log_in_write_and_see_only_their_own() {
    let mut daemon = Daemon::new("influx-clients", "");
    let (users, acl) = (daemon.folder().join("users"), daemon.folder().join("acl"));
    std::fs::write(&users, "ann:secret\nbob:secret\n").unwrap();
    assert!(Command::new("mosquitto_passwd").arg("-U").arg(&users).output().unwrap().status.success());
    std::fs::write(&acl, "user ann\ntopic readwrite #\nuser bob\ntopic read influx/d/shell\n").unwrap();
    daemon.configure(&format!("[auth]\npassword_file = {users:?}\nacl_file = {acl:?}\n"));
    daemon.start_listening();
    python(&daemon, "clients");
    daemon.wait_for_log("/write");
    daemon.terminate();
    assert!(!daemon.log().contains("secret"), "a refusal is logged without the password");
}

#[test]
fn what_got_204_outlives_a_kill_and_is_stored_once() {
    let mut daemon = Daemon::started("influx-writes", "");
    for _ in ["sent", "sent again"] {
        python(&daemon, "writes");
        daemon.kill_and_restart();
        assert_eq!(rows(&daemon, &["query", "d0", "--agg", "count"]), [json!({"count": 3002})]);
    }
}
