//! Runs the program with the faults of `faults.c`.

use std::process::Command;

use crate::daemon::{Daemon, program};

/// `gatewayd LINE` in the daemon's folder, with its configuration.
pub fn command(daemon: &Daemon, line: &str) -> Command {
    let library = daemon.folder().join("faults.so");
    if !library.exists() {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program/backup/faults.c");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-Wall", "-Werror", source, "-ldl", "-o"]).arg(&library);
        assert!(compiler.status().expect("a C compiler is installed").success());
    }
    let mut command = Command::new(program());
    command.args(line.split(' ')).arg("--config").arg(daemon.config()).current_dir(daemon.folder());
    command.env("LD_PRELOAD", library).env("FAULTS", daemon.folder()).env("GATEWAYD_CLOCK", "trusted");
    command
}

/// Exit status, standard output, standard error.
pub fn outcome(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}
