//! The built program on real sockets and files, with stock clients.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(clippy::disallowed_methods, reason = "these tests drive processes in real time")]
#![expect(
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "logs and figures are part of a test's report"
)]

#[path = "../support/daemon.rs"]
mod daemon;
#[path = "../support/tool.rs"]
mod tool;

mod acl_against_mosquitto;
mod amqp;
mod amqp10;
mod backup;
mod clients;
mod collections;
mod command_line;
mod config_file;
mod config_mistakes;
mod config_pages;
mod flash;
mod http;
mod import;
mod manual;
mod moments;
mod newcomer;
mod released;
mod security;
mod systemd;
mod uplink;
