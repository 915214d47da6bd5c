//! `uplink flush` prints the result of its own attempt, and succeeds whatever that is.

use std::net::TcpListener;

use serde_json::Value;

use crate::daemon::{Daemon, free_address};
use crate::support::uplink::{verb, wait_until};

/// A gateway whose uplink has failed, and does not try again by itself during the test.
fn disconnected(urls: &str) -> Daemon {
    let keys = format!("[uplink.cloud]\nurl = [{urls}]\nbackoff = {{ first = '1h', max = '1h' }}");
    let edge = Daemon::started("flush-edge", &keys);
    wait_until(&edge, |uplink| uplink["next_try_in_ms"].as_u64() > Some(0));
    edge
}

fn flush(edge: &Daemon) -> Value {
    verb(edge, "uplink flush cloud --json").unwrap().parse().unwrap()
}

#[test]
fn a_flush_shows_the_result_of_trying_every_url() {
    let mut far = Daemon::new("flush-far", "");
    let edge = disconnected(&format!("'amqp://{}', 'amqp://{}'", free_address(), far.amqp()));
    let failed = flush(&edge);
    assert!(failed["state"] == "down" && failed["connect_failures"]["tcp"].as_u64() >= Some(4), "{failed}");

    far.start_listening();
    let connected = flush(&edge);
    assert!(connected["state"] == "running" && connected["reason"].is_null(), "{connected}");
}

#[test]
fn a_flush_does_not_wait_out_a_silent_remote_broker() {
    let address = free_address();
    let edge = disconnected(&format!("'amqp://{address}'"));
    let _silent = TcpListener::bind(address).unwrap();
    let pending = flush(&edge);
    assert!(pending["state"] == "down" && pending["next_try_in_ms"].is_null(), "{pending}");
}
