//! What was released stays. Each folder here holds the state that a release wrote, which this build must open.
//! The newest also lists the names that it offered, which include those of all earlier releases.
//!
//! To add the folder of a release, or of a new format version, record it with the program of that very commit and
//! make it [`NEWEST`]:
//!
//! ```text
//! GATEWAYD_PROGRAM=FILE RECORD_INTO=tests/program/released/VERSION cargo test --test program released::a_fresh
//! ```

pub mod amqp;
mod interface;
mod later_state;
mod mqtt;
mod outage_state;
mod state;

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use gateway_bench::ledger::Broker as _;

use crate::daemon::{Daemon, free_address};

const NEWEST: &str = "tests/program/released/0.14.0";

/// Continues `[storage]`. The row log is so small that most messages wait in `backlog.redb`.
const CONFIG: &str = r#"gateway_bytes_max = "17MiB"
[gateway]
id = "released"
[limits]
session_expiry_max = "49710d"
retained_bytes_max = "1MiB"
message_bytes_max = "64KiB"
[collection.readings]
retention = ""
"#;

/// The recordings that were made before `later_state`.
const WITHOUT_LATER_STATE: [&str; 3] = ["0.1.0", "0.2.0", "format-2"];
/// Those that were made after it, and before `outage_state`.
const WITHOUT_OUTAGE_STATE: [&str; 4] = ["0.4.0", "0.5.0", "0.6.0", "0.7.0"];
/// The one that has an outage, but neither the grades of its losses nor the account of its uplink.
const WITHOUT_ACCOUNT: &str = "0.8.0";

#[test]
fn state_of_a_clean_stop_opens_whole() {
    for release in releases() {
        verify(&mut unpacked(&release.join("stopped.tar.gz")), &release);
    }
}

#[test]
fn state_of_a_kill_opens_whole() {
    for release in releases() {
        verify(&mut unpacked(&release.join("killed.tar.gz")), &release);
    }
}

#[test]
fn a_backup_is_restored_whole() {
    for release in releases() {
        let mut daemon = new_daemon();
        let backup = daemon.folder().join("backup");
        let file = File::create(&backup).unwrap();
        succeed(Command::new("gzip").arg("-dc").arg(release.join("backup.gz")).stdout(file));
        verb(&daemon, &["restore", backup.to_str().unwrap()]);
        verify(&mut daemon, &release);
    }
}

#[test]
fn no_verb_flag_route_parameter_field_metric_or_key_is_gone() {
    let mut daemon = unpacked(&Path::new(NEWEST).join("killed.tar.gz"));
    daemon.start_listening();
    let offered = interface::names(&daemon);
    let released = fs::read_to_string(Path::new(NEWEST).join("interface.txt")).unwrap();
    let gone: Vec<_> = released.lines().filter(|name| !offered.contains(*name)).collect();
    assert!(gone.is_empty(), "released, and gone:\n{}", gone.join("\n"));
}

#[test]
fn a_fresh_record_opens_whole() {
    let mut daemon = new_daemon();
    let folder =
        std::env::var_os("RECORD_INTO").map_or_else(|| daemon.folder().join("record"), PathBuf::from);
    record(&mut daemon, &folder);
    verify(&mut unpacked(&folder.join("killed.tar.gz")), &folder);
}

fn new_daemon() -> Daemon {
    Daemon::new("released", &config(free_address()))
}

/// All settings, with an uplink to `remote`.
fn config(remote: SocketAddr) -> String {
    format!("{CONFIG}{}{}", later_state::CONFIG, outage_state::config(remote))
}

/// Starts a gateway on the state of `release`, and finds all that was recorded.
fn verify(daemon: &mut Daemon, release: &Path) {
    if WITHOUT_LATER_STATE.iter().any(|name| release.ends_with(name)) {
        return state::verify(daemon, &[]);
    }

    later_state::assert_staged(daemon);
    if WITHOUT_OUTAGE_STATE.iter().any(|name| release.ends_with(name)) {
        state::verify(daemon, &[]);
    } else {
        state::verify(daemon, outage_state::LOSSES);
        // A restored state begins a new account.
        let is_restored = daemon.folder().join("backup").exists();
        outage_state::verify(daemon, !is_restored && !release.ends_with(WITHOUT_ACCOUNT));
    }
    later_state::verify(daemon);
}

/// Writes the four files of a release into `folder`.
fn record(daemon: &mut Daemon, folder: &Path) {
    let pack = |daemon: &Daemon, name: &str| {
        let mut tar = Command::new("tar");
        succeed(
            tar.args(["--sparse", "-czf"]).arg(folder.join(name)).arg("-C").arg(daemon.folder()).arg("state"),
        );
    };
    fs::create_dir_all(folder).unwrap();
    outage_state::fill(daemon);
    state::fill(daemon);
    daemon.kill().unwrap();
    pack(daemon, "killed.tar.gz");

    daemon.start_listening();
    let lines: String = interface::names(daemon).into_iter().map(|name| name + "\n").collect();
    fs::write(folder.join("interface.txt"), lines).unwrap();
    let backup = daemon.folder().join("backup");
    verb(daemon, &["backup", backup.to_str().unwrap()]);
    let file = File::create(folder.join("backup.gz")).unwrap();
    succeed(Command::new("gzip").arg("-cn").arg(backup).stdout(file));

    daemon.terminate();
    pack(daemon, "stopped.tar.gz");
}

fn releases() -> Vec<PathBuf> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/released");
    let entries = fs::read_dir(here).unwrap().map(|entry| entry.unwrap().path());
    let releases: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    assert!(!releases.is_empty());
    releases
}

/// A gateway that is not started, with the state folder in `archive`.
fn unpacked(archive: &Path) -> Daemon {
    println!("{}", archive.display());
    let daemon = new_daemon();
    succeed(Command::new("tar").args(["--no-same-owner", "-xf"]).arg(archive).arg("-C").arg(daemon.folder()));
    daemon
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn verb(daemon: &Daemon, arguments: &[&str]) -> String {
    let output = daemon.command(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn get(daemon: &Daemon, path: &str) -> String {
    let answer = crate::support::http::get(daemon, path);
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    answer.body
}
