//! The limits of collections as an operator changes and sees them.

use serde_json::json;

use super::writes::{DAY_MS, now_ms, write};
use crate::daemon::Daemon;
use crate::support::verbs::{rows, run};

fn add(daemon: &Daemon, text: &str) {
    let file = daemon.folder().join("gateway.toml");
    std::fs::write(&file, format!("{}\n{text}\n", std::fs::read_to_string(&file).unwrap())).unwrap();
}

/// Appends to the configuration and reloads. Returns all that `reload` prints.
fn add_and_reload(daemon: &Daemon, text: &str) -> String {
    add(daemon, text);
    let (code, out, err) = run(daemon, &["reload"]);
    assert_eq!(code, Some(0), "{err}");
    out + &err
}

#[test]
fn a_table_brings_no_retention_and_a_shorter_one_is_announced() {
    let mut daemon = Daemon::started("limits-retention", "");
    let now = now_ms(&daemon);
    let lines = [0, 100, 200, 400].map(|days| format!("m,age={days} v=1 {}", now - days * DAY_MS));
    assert_eq!(write(&daemon, "home", &lines.join("\n")).status, 204);
    let count_after_start = |daemon: &mut Daemon| {
        daemon.terminate();
        daemon.start_listening();
        rows(daemon, &["query", "home", "--agg", "count"])
    };
    let printed = add_and_reload(&daemon, "[collection.home]\nseries_max = 5000");
    assert!(!printed.contains("retention"), "{printed}");
    assert_eq!(count_after_start(&mut daemon), [json!({"count": 4})]);
    add(&daemon, "retention = \"150d\"");
    for is_running in [true, false] {
        let (code, _, said) = run(&daemon, &["check-config"]);
        let expected = "warning: collection.home.retention will remove 2 stored readings";
        assert!(code == Some(0) && said.contains(expected), "{is_running}: {said}");
        if is_running {
            daemon.terminate();
        }
    }
    let file = daemon.folder().join("gateway.toml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("retention = \"150d\"", ""))
        .unwrap();
    daemon.start_listening();
    let printed = add_and_reload(&daemon, "retention = \"150d\"");
    assert!(printed.contains("collection.home.retention will remove 2 stored readings"), "{printed}");
    let (_, findings, _) = run(&daemon, &["doctor"]);
    assert!(findings.contains("PROBLEM  collection home: 2 stored readings are beyond"), "{findings}");
    assert_eq!(count_after_start(&mut daemon), [json!({"count": 4})]);
}

#[test]
fn a_new_route_brings_no_retention_to_a_collection_that_exists() {
    let mut daemon = Daemon::started("limits-route", "");
    let now = now_ms(&daemon);
    let line = |days: i64| format!("m,age={days} v=1 {}", now - days * DAY_MS);
    assert_eq!(write(&daemon, "home", &line(400)).status, 204);
    add(&daemon, "[ingest.home]\ntopics = [\"home/#\"]");
    let printed = add_and_reload(&daemon, "") + &run(&daemon, &["check-config"]).2;
    assert!(!printed.contains("will remove"), "{printed}");
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(write(&daemon, "home", &line(300)).status, 204);
    assert!(!run(&daemon, &["doctor"]).1.contains("stored readings are beyond"));
    assert_eq!(rows(&daemon, &["query", "home", "--agg", "count"]), [json!({"count": 2})]);
}

#[test]
fn usage_and_doctor_say_how_long_a_history_fits() {
    let config = "[collection.home]\nretention = \"90d\"\nbytes_max = \"2GiB\"\n\
        [collection.tight]\nretention = \"36500d\"\nbytes_max = \"64KiB\"\n";
    let mut daemon = Daemon::started("limits-outlook", config);
    let now = now_ms(&daemon);
    let lines: Vec<String> = (0..48).map(|hour| format!("m v={hour} {}", now - hour * DAY_MS / 24)).collect();
    for database in ["home", "tight"] {
        assert_eq!(write(&daemon, database, &lines.join("\n")).status, 204);
    }
    daemon.terminate();
    daemon.start_listening();
    let (_, usage, _) = run(&daemon, &["storage", "usage"]);
    assert!(usage.lines().any(|line| line.starts_with("home ") && line.ends_with(" 90d")), "{usage}");
    let (_, findings, _) = run(&daemon, &["doctor"]);
    for expected in [
        "ok       collection home: holds 90d at its present rate (collection.home.retention)",
        "not its retention of 36500d: raise collection.tight.bytes_max",
        "the file holds only 512MiB of readings: set storage.series_bytes_max to \"4GiB\" or more",
    ] {
        assert!(findings.contains(expected), "{expected}\nis not in\n{findings}");
    }
}

#[test]
fn a_lower_keep_is_announced_under_its_own_name() {
    let daemon = Daemon::started("limits-keep", "[rule.hourly]\nevery = '1h'\nkeep = '10y'\n");
    assert_eq!(write(&daemon, "readings", &format!("m v=1 {}", now_ms(&daemon) - 9 * DAY_MS)).status, 204);
    assert_eq!(run(&daemon, &["rule", "replay", "hourly", "--since", "10d"]).0, Some(0));
    assert_eq!(rows(&daemon, &["query", "hourly", "--agg", "count"]), [json!({"count": 1})]);

    let file = daemon.folder().join("gateway.toml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("'10y'", "'2d'")).unwrap();
    for verb in ["check-config", "reload"] {
        let (_, out, err) = run(&daemon, &[verb]);
        let printed = out + &err;
        assert!(printed.contains("rule.hourly.keep will remove 1 stored readings"), "{verb}: {printed}");
    }
}
