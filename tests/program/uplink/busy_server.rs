//! A web server that is busy while the spool overflows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::uplink::{QUICK, sense};
use crate::support::web::serve;

#[test]
fn readings_that_a_busy_server_gets_by_backfill_are_not_lost() {
    let is_busy = Arc::new(AtomicBool::new(true));
    let state = Arc::clone(&is_busy);
    let (url, requests) = serve(move |_| {
        let status = if state.load(Relaxed) { 503 } else { 204 };
        vec![format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")]
    });
    let table = format!("[uplink.cloud]\nurl = '{url}'\nmessages_max = 50\nbackfill = true\n{QUICK}");
    let edge = Daemon::started("busy-server", &table);
    sense(&edge, "sensors/hall", 0..50);
    // After a second of such answers, the uplink looks through the spool for another topic.
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(1500) {
        requests.recv().unwrap();
    }
    sense(&edge, "sensors/hall", 50..100);

    is_busy.store(false, Relaxed);
    let mut bodies = BTreeSet::new();
    wait_until("all readings have arrived, and the backfill has ended", || {
        bodies.extend(requests.try_iter().filter_map(|one| one.split_once("\n\n")?.1.parse::<u64>().ok()));
        bodies.len() == 100 && get(&edge, "/api/v1/status").json()["drops"]["to_backfill"] == 0
    });
    let status = get(&edge, "/api/v1/status").json();
    assert!(status["drops"]["lost"] == 0 && status["drops"]["backfilled"] == 50, "{}", status["drops"]);
    assert!(edge.command(&["status", "--check"]).status.success());
}
