//! The HTTP API of the real program, over TCP and over the control socket: health, publishing, looking into queues and
//! emptying them, ending clients, losses, and metrics that Prometheus' own checker takes.

mod description;
mod guards;
mod metrics;
mod monitoring;
mod operations;
mod page;
mod publication;
mod reference;
mod remote;
mod verbs;
mod workers;

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::daemon::{Daemon, PATIENCE};
use serde_json::Value;

/// What curl got: the status, and the body.
struct Answer {
    status: u16,
    content_type: String,
    body: String,
}

impl Answer {
    fn json(&self) -> Value {
        assert_eq!(self.content_type, "application/json", "{}", self.body);
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

/// Runs curl against the daemon.
fn curl(daemon: &Daemon, target: &str, arguments: &[&str]) -> Answer {
    let url = format!("http://{}{target}", daemon.http());
    let output = Command::new("curl")
        .args([
            "--silent",
            "--show-error",
            "--max-time",
            "30",
            "--write-out",
            "\n%{http_code} %{content_type}",
        ])
        .args(arguments)
        .arg(url)
        .output()
        .expect("curl is there");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let (body, last) = text.rsplit_once('\n').unwrap();
    let (status, content_type) = last.split_once(' ').unwrap();
    Answer { status: status.parse().unwrap(), content_type: content_type.to_owned(), body: body.to_owned() }
}

fn get(daemon: &Daemon, target: &str) -> Answer {
    curl(daemon, target, &[])
}

#[track_caller]
fn eventually(holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < PATIENCE, "the condition never held");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Writes an ACL file and users with the password `secret`; answers the `[auth]` table that names them.
fn with_users(daemon: &Daemon, users: &[&str], acl: &str) -> String {
    let hash = gatewayd::auth::hash_password(b"secret", [7; gatewayd::auth::SALT_BYTES], 1);
    let lines: Vec<_> = users.iter().map(|user| format!("{user}:{hash}\n")).collect();
    fs::write(daemon.folder().join("passwd"), lines.concat()).unwrap();
    fs::write(daemon.folder().join("acl"), acl).unwrap();
    "[auth]\npassword_file = 'passwd'\nacl_file = 'acl'\n".to_owned()
}

fn publish(daemon: &Daemon, parameters: &str, payload: &str) -> Answer {
    curl(daemon, &format!("/api/v1/publish?{parameters}"), &["--data-binary", payload])
}
