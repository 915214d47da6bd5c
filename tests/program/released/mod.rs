//! What was released stays: each folder here holds the state that a release wrote and the names that it offered.
//! `release.py record PROGRAM FOLDER` adds the folder of a release or of a new format version.

use std::fs;
use std::path::Path;

use crate::daemon::{Daemon, program};
use crate::tool::Tool;

/// Checks this build against the file `name` of every release.
fn check(name: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (python, here) = (root.join(".venv/bin/python"), root.join("tests/program/released"));
    let script = here.join("release.py");
    let entries = fs::read_dir(&here).unwrap().map(|entry| entry.unwrap().path());
    let releases: Vec<_> = entries.filter(|path| path.join("interface.txt").exists()).collect();
    assert!(!releases.is_empty());
    for release in releases {
        let (place, file) = (Daemon::new("released", ""), release.join(name));
        let arguments = [script.to_str().unwrap(), "check", program(), file.to_str().unwrap()];
        Tool::start(&place, python.to_str().unwrap(), &arguments).succeed();
    }
}

#[test]
fn state_of_a_clean_stop_opens_whole() {
    check("stopped.tar.xz");
}

#[test]
fn state_of_a_kill_opens_whole() {
    check("killed.tar.xz");
}

#[test]
fn a_backup_is_restored_whole() {
    check("backup.xz");
}

#[test]
fn no_verb_flag_route_parameter_field_metric_or_key_is_gone() {
    check("interface.txt");
}
