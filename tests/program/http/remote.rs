//! Two gateways administered from a third machine. `remote.sh` makes the three of network namespaces.

use std::process::Command;

use crate::daemon::{Daemon, program};

#[test]
fn two_gateways_are_administered_from_a_third_machine() {
    let scratch = Daemon::new("remote", "");
    let output = Command::new("timeout")
        .args(["240", "unshare", "--map-root-user", "--net", "bash", "tests/program/http/remote.sh"])
        .arg(program())
        .arg(scratch.folder())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
