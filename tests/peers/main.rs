//! The built program beside other programs (Mosquitto, RabbitMQ, OpenSSL, curl, promtool), and under heavy
//! load.
//!
//! `scripts/setup` installs them and `cargo test --test peers` runs the tests. A missing program fails its
//! test.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(clippy::disallowed_methods, reason = "these tests drive processes in real time")]
#![expect(
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "logs and figures are part of a test's report"
)]

#[path = "../program/support/mod.rs"]
mod support;

mod acl_against_mosquitto;
mod authority;
mod clients;
mod devices;
mod import;
mod many_topics;
mod moments;
mod mosquitto;
mod namespaces;
mod prometheus;
mod python;
mod security;
mod silent_peers;
mod update_trial;
mod uplink;

use support::{daemon, tool};
