//! Readings that wait to share a sync, or a wake-up of the series thread.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::daemon::Daemon;
use crate::support::http::{Request, get};
use crate::support::mqtt::Client;

#[test]
fn a_query_and_a_follower_see_a_collected_reading_at_once() {
    let daemon = Daemon::started("group-commit-readers", "");
    let mut sensor = Client::new(&daemon);
    for count in 1..=5 {
        sensor.publish("sensors/hall", count.to_string());
        assert_eq!(get(&daemon, "/api/v1/collections/readings/query").body.lines().count(), count);
    }

    // Readings that nobody waits for are handed over once a second, so these would take ten.
    let mut tail = Request::get("/api/v1/collections/readings/tail").open(daemon.http());
    let began = Instant::now();
    for number in 0..10 {
        let topic = format!("sensors/room{number}");
        sensor.send(&topic, "1", 0, false);
        let line = String::from_utf8(tail.next_chunk().unwrap()).unwrap();
        assert!(line.contains(&topic), "{line}");
    }
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
}

#[test]
fn a_stop_acknowledges_the_readings_that_wait() {
    let mut daemon = Daemon::started("group-commit-stop", "commit_window = \"1s\"");
    let mut subscriber = Client::new(&daemon).subscribed("sensors/#", 0);
    let mut sensors: Vec<_> = (0..16).map(|_| Client::new(&daemon)).collect();
    // Right after their logins, they would pass for a script that connects for each message.
    sleep(Duration::from_millis(200));
    for sensor in &mut sensors {
        sensor.send("sensors/hall", "1", 1, false);
        subscriber.receive();
    }

    daemon.terminate();
    sensors.iter_mut().for_each(Client::wait_acknowledged);
}
