//! Rate limits of the far end, slow lines, and the return to a preferred URL.

use std::time::Duration;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds;

use super::cloud::Answer;
use super::site::{AMQP, MQTT5, MQTT311, Site};
use crate::trace::show;

#[test]
fn a_rate_limit_is_found_and_mostly_used() {
    // `UPLINK_RATE_LIMIT=100` is the limit of AWS IoT Core.
    let limit = seeds::number("UPLINK_RATE_LIMIT").unwrap_or_else(|| effort(10, 20));
    for (table, excess) in [(MQTT311, Answer::Ignore), (MQTT5, Answer::HangUp), (AMQP, Answer::HangUp)] {
        let mut site = Site::offline(table, "");
        site.world.counts_only = true;
        site.cloud.rate_limit = Some((u32::try_from(limit).unwrap(), excess));
        site.cloud.receive_maximum = 100;
        site.publish(0..limit * 601);
        site.go_online();
        site.pass(150);
        let early = site.status().confirmed;
        site.pass(450);
        let status = site.status();
        show(format_args!(
            "{} {excess:?}: {early} of {} in 150 s, {} of {} in 600 s, {} connections",
            status.protocol,
            limit * 150,
            status.confirmed,
            limit * 600,
            status.connections
        ));
        assert!(early >= limit * 150 * 8 / 10, "{excess:?}: {early}");
        assert!(
            status.confirmed >= limit * 600 * 8 / 10 && status.parked == 0 && status.connections < 40,
            "{status:?}"
        );
    }
}

#[test]
fn a_limit_that_has_gone_is_forgotten() {
    let mut site = Site::offline(MQTT311, "");
    site.cloud.rate_limit = Some((10, Answer::HangUp));
    site.publish(0..3000);
    site.go_online();
    site.pass(30);
    assert!(site.status().connections < 10, "{:?}", site.status());
    site.cloud.rate_limit = None;
    site.pass(100);
    assert_eq!(site.status().waiting_messages, 0);
}

#[test]
fn the_key_rate_holds_and_is_used() {
    let mut site = Site::online(MQTT311, "rate = 20");
    site.cloud.rate_limit = Some((20, Answer::HangUp));
    site.publish(0..500);
    site.pass(20);
    assert_eq!((site.status().confirmed, site.status().connections), (401, 1));
}

#[test]
fn a_connection_that_made_progress_resets_the_back_off() {
    let mut site = Site::online(AMQP, "");
    for number in 1..=20 {
        site.publish([number]);
        site.settle();
        site.cut_line();
        site.pass(1);
        assert_eq!((site.status().state.as_str(), site.status().confirmed), ("running", number));
    }
}

#[test]
fn the_first_url_is_tried_again_every_ten_minutes() {
    let mut site = Site::online("[uplink.cloud]\nurl = ['amqp://gone.test', 'amqp://cloud.test']", "");
    site.attempts.clear();
    site.pass(599);
    assert!(site.attempts.is_empty());
    site.pass(2);
    assert_eq!(site.attempts, ["gone.test", "cloud.test"]);
}

#[test]
fn a_large_message_on_a_slow_line_is_no_stall() {
    for (bytes_per_s, connections_max) in [(1200, 1), (300, 3)] {
        let mut site = Site::online(MQTT311, "heartbeat = '0s'");
        site.publish(["x".repeat(200_000)]);
        // The socket takes the message at once, and the answer comes when the line has carried it.
        while site.status().confirmed == 0 {
            let connections = site.status().connections;
            assert!(connections <= connections_max, "{:?}", site.status());
            while site.carry_up(usize::MAX) {}
            site.world.pass(Duration::from_secs(200_000 / bytes_per_s));
            site.round();
            while site.status().in_flight == 0 && site.status().confirmed == 0 {
                site.world.pass(Duration::from_secs(1));
                site.round();
                site.carry_up(usize::MAX);
                site.carry_down(usize::MAX);
            }
            if site.status().connections == connections {
                site.carry_down(usize::MAX);
            }
        }
    }
}

#[test]
fn bytes_that_the_socket_takes_are_progress() {
    let mut site = Site::online(MQTT311, "heartbeat = '0s'");
    site.publish(["x".repeat(50_000)]);
    while site.carry_up(1000) {
        site.world.pass(Duration::from_secs(20));
    }
    site.settle();
    assert_eq!((site.status().confirmed, site.status().connections), (1, 1));
}

#[test]
fn a_raised_bandwidth_ends_the_pause() {
    let mut site = Site::online(AMQP, "bandwidth = '8kbit/s'");
    site.publish(["x".repeat(200_000), "1".into()]);
    site.pass(1);
    assert_eq!(site.status().confirmed, 1);
    site.reload(&format!("{AMQP}bandwidth = '8Mbit/s'"));
    site.pass(1);
    assert_eq!(site.status().confirmed, 2);
}
