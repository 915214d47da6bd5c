//! Uplinks and bridges of the built program against real far ends. Their rules are shown in
//! `tests/sim/uplink`.

mod activemq;
mod amqp10;
mod certificates;
mod cluster;
mod far_ends;
mod objections;
mod operator;
mod port_443;

use std::net::SocketAddr;

use serde_json::Value;

use crate::daemon::Daemon;
use crate::python;
use crate::support::uplink::{QUICK, schedules, sense, verb, wait_until};

/// Runs `cloud.py` against an AMQP server.
fn cloud(edge: &Daemon, far: SocketAddr, arguments: &[&str]) -> String {
    let (host, port) = (far.ip().to_string(), far.port().to_string());
    python::start(edge, "cloud.py", &[&[host.as_str(), &port], arguments].concat()).succeed()
}

/// Takes all messages out of a queue: key, id, headers and body of each.
fn drain(edge: &Daemon, far: SocketAddr, queue: &str) -> Vec<Value> {
    cloud(edge, far, &["drain", queue]).lines().map(|line| line.parse().unwrap()).collect()
}

fn bodies(messages: &[Value]) -> Vec<String> {
    messages.iter().map(|message| message["body"].as_str().unwrap().to_owned()).collect()
}
