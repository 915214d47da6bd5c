//! Commands in a shell whose variable `TZ` names another zone than the gateway has.

use std::process::Command;

use super::writes::write;
use crate::daemon::{Daemon, program};

/// 2025-01-31T16:53:00Z.
const TIME_MS: i64 = 1_738_342_380_000;

/// All that a command prints in this zone. An underscore in `words` is a space within an argument.
fn said_in(zone: &str, daemon: &Daemon, words: &str) -> String {
    let mut command = Command::new(program());
    command.env("TZ", zone).args(words.split(' ').map(|word| word.replace('_', " ")));
    let output = command.arg("--config").arg(daemon.config()).output().unwrap();
    let said = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert!(output.status.success(), "{words}: {said}");
    said
}

#[test]
fn times_are_shown_in_the_zone_in_which_they_are_read() {
    for (key, shown, before) in [
        ("", "2025-01-31T16:53:00.000Z", "2025-01-31_16:43"),
        ("[gateway]\ntime_zone = 'Asia/Tokyo'", "2025-02-01T01:53:00.000+09:00", "2025-02-01_01:43"),
    ] {
        let daemon = Daemon::started("shell-zone", key);
        write(&daemon, "d", &format!("m value=10 {TIME_MS}"));
        // The gateway goes by its running configuration, and not by a file that waits for a reload.
        if !key.is_empty() {
            daemon.configure("[gateway]\ntime_zone = 'America/Lima'");
        }
        for words in [
            format!("query d --format table --since {before}"),
            format!("query d --format table --since {before} --zone local"),
            "query d --plot".to_owned(),
            "storage usage".to_owned(),
            "collection ls".to_owned(),
            format!("delete d --since {shown}"),
        ] {
            let said = said_in("Europe/Berlin", &daemon, &words);
            assert!(said.contains(shown) && !said.contains("+01:00"), "{words}: {said}");
        }
    }
}

#[test]
fn ingest_test_reads_a_local_time_as_the_running_gateway_does() {
    let daemon = Daemon::started(
        "shell-zone",
        "[ingest.readings]\ntopics = ['a']\ntime = 'ts'\nold_timestamps = 'buffer'",
    );
    let said =
        said_in("Europe/Berlin", &daemon, r#"ingest test --topic a --payload {"ts":"2025-01-31_16:53:00"}"#);
    assert!(said.contains(&TIME_MS.to_string()), "{said}");
}

#[test]
fn the_export_of_a_stopped_gateway_says_that_it_goes_by_the_shell() {
    let mut daemon = Daemon::started("shell-zone", "");
    write(&daemon, "d", &format!("m value=10 {TIME_MS}"));
    daemon.terminate();
    // No machine that runs the tests is in this zone.
    let said = said_in("Antarctica/Vostok", &daemon, "export d --since 2025-01-31_16:43");
    assert!(said.contains("local times are in Antarctica/Vostok"), "{said}");
    let said = said_in("Antarctica/Vostok", &daemon, "export d --since 2025-01-31_16:43 --zone UTC");
    assert!(said.contains(&TIME_MS.to_string()) && !said.contains("Vostok"), "{said}");
}
