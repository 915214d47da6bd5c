//! An uplink that sends more slowly than messages arrive. The oracle compares what the sensor has published with what
//! the cloud has stored.

use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_documents::Problem;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;

use super::site::{AMQP, HTTP, MQTT5, Site};

/// A table, its keys, the bytes that the line carries in a second, and what the advice must name. Each lets one to
/// three messages a second through.
const BOTTLENECKS: [(&str, &str, usize, &str); 6] = [
    (MQTT5, "", usize::MAX, "max_inflight_messages"),
    (AMQP, "in_flight = 2", usize::MAX, "uplink.cloud.in_flight"),
    (MQTT5, "rate = 1", usize::MAX, "bridge.cloud.rate"),
    (AMQP, "bandwidth = '2kbit/s'", usize::MAX, "uplink.cloud.bandwidth"),
    (AMQP, "", 400, "a faster line"),
    (HTTP, "", usize::MAX, "uplink.cloud.batch"),
];

/// A site whose line has a round trip of a second.
struct SlowSite {
    site: Site,
    line_bytes_per_s: usize,
    published: u64,
}

impl SlowSite {
    fn new(table: &str, keys: &str, line_bytes_per_s: usize) -> Self {
        let mut site = Site::offline(table, &format!("{keys}\n[health]\npublish = 'health/{{problem}}'"));
        site.cloud.receive_maximum = 3;
        site.world.send("pager", "CONNECT client=pager");
        site.world.send("pager", "SUBSCRIBE id=1 filter=health/uplink_behind:cloud qos=0");
        site.go_online();
        Self { site, line_bytes_per_s, published: 0 }
    }

    /// A second in which so many readings arrive. Returns the problem, if the uplink has it then.
    fn second(&mut self, readings: u64) -> Option<Problem> {
        let site = &mut self.site;
        site.publish(self.published..self.published + readings);
        self.published += readings;

        let sent_before = site.status().bytes_sent;
        let mut left = self.line_bytes_per_s;
        while site.carry_up(left) {
            left = self.line_bytes_per_s - usize::try_from(site.status().bytes_sent - sent_before).unwrap();
        }
        site.world.pass(Duration::from_secs(1));
        site.carry_down(usize::MAX);

        site.world.gateway.review_problems(site.world.now);
        let problems = site.world.gateway.view().problems(site.world.now);
        problems.into_iter().find(|problem| problem.name == "uplink_behind")
    }

    fn missing(&self) -> u64 {
        self.published.saturating_sub(self.site.cloud.stored.len() as u64)
    }

    fn alarm_messages(&mut self) -> usize {
        self.site.round();
        self.site.world.lines_of("pager").iter().filter(|line| line.contains("PUBLISH")).count()
    }
}

#[test]
fn a_growing_backlog_is_one_warning_that_names_its_limit() {
    Seeds::new(0..effort(6, 12)).run(|seed| {
        let mut random = Random::new(seed);
        let (table, keys, line_bytes_per_s, wanted) = BOTTLENECKS[usize::try_from(seed % 6).unwrap()];
        let mut slow = SlowSite::new(table, keys, line_bytes_per_s);
        let per_s = 7 + random.below(3);
        let burst_every_s = [1, 10, 25][usize::try_from(random.below(3)).unwrap()];
        let cut_at_s = random.below(100);

        for second in 0..200 {
            if second == cut_at_s {
                slow.site.cut_line();
            }
            let problem = slow.second(if second % burst_every_s == 0 { per_s * burst_every_s } else { 0 });
            assert!(second >= 118 || problem.is_none(), "at {second} s: {problem:?}");
            if second >= 180 {
                assert!(slow.missing() > 60 * per_s, "the cloud is over a minute behind");
                let problem = problem.expect("a problem within three minutes");
                assert!(problem.advice.contains(wanted) && !problem.critical, "{problem:?}");
            }
        }
        let status = slow.site.world.gateway.view().status(slow.site.world.now);
        assert!(status.healthy && status.lost.unacknowledged == 0, "`status --check` passes");
        assert!(!status.uplinks[0].troubled && status.uplinks[0].full_in_s.is_some());

        let has_ended = (0..125).any(|_| slow.second(0).is_none());
        assert!(has_ended && slow.missing() > 0, "a backlog that shrinks is no problem");
        let has_returned = (0..180).any(|_| slow.second(per_s).is_some());
        assert!(has_returned);
        assert_eq!(slow.alarm_messages(), 1, "the alarm has stayed raised");
    });
}

#[test]
fn a_backlog_that_shrinks_is_no_problem() {
    Seeds::new(0..effort(3, 6)).run(|seed| {
        let mut random = Random::new(seed);
        let mut slow = SlowSite::new(MQTT5, "", usize::MAX);
        match seed % 3 {
            0 => assert_eq!(slow.second(600), None),
            1 => {
                slow.site.order(Order::Pause);
                (0..200).for_each(|_| assert_eq!(slow.second(3), None));
                slow.site.give_order("cloud", Order::Resume);
            }
            _ => {
                slow.site.is_online = false;
                slow.site.cut_line();
                (0..200).for_each(|_| assert_eq!(slow.second(3), None));
                slow.site.is_online = true;
                slow.site.give_order("cloud", Order::Flush { parked: false });
            }
        }

        let burst_every_s = 1 + random.below(150);
        let phase_s = random.below(burst_every_s);
        for second in 0..300 {
            let readings = if second % burst_every_s == phase_s { 2 * burst_every_s } else { 0 };
            assert_eq!(slow.second(readings), None, "at {second} s");
        }
        assert!(slow.missing() > 0);
    });
}

#[test]
fn waiting_on_purpose_is_no_problem() {
    for keys in ["batch = { messages = 500, wait = '4m' }", "connect_interval = '4m'"] {
        let mut slow = SlowSite::new(AMQP, keys, usize::MAX);
        (0..200).for_each(|_| assert_eq!(slow.second(1), None, "{keys}"));
        assert!(slow.missing() > 180, "{keys}");
        (0..100).for_each(|_| assert_eq!(slow.second(1), None, "{keys}"));
    }
}

#[test]
fn a_growing_replay_is_no_problem() {
    use gatewayd_base::message::Message;
    use gatewayd_broker::SpoolLane;

    let mut slow = SlowSite::new(MQTT5, "", usize::MAX);
    for _ in 0..200 {
        let now = slow.site.world.now;
        slow.site.world.gateway.import(now, |broker| {
            let spool = broker.open_spool(now, "cloud", 0);
            for _ in 0..4 {
                broker.add_to_spool(now, spool, SpoolLane::Replay, Message::received(now, "sensors/a", b"1"));
            }
        });
        assert_eq!(slow.second(2), None);
    }
    assert!(slow.site.status().waiting_messages > 500);
}

#[test]
fn a_full_spool_cannot_grow_and_still_falls_behind() {
    let mut slow = SlowSite::new(MQTT5, "messages_max = 50", usize::MAX);
    assert!((0..180).any(|_| slow.second(6).is_some()));
    assert!((0..180).all(|_| slow.second(6).is_some()));

    // No timer is needed to end it.
    slow.site.settle();
    assert_eq!(slow.site.problem("uplink_behind"), None);
}
