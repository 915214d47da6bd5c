//! No message is thrown away at either end without a problem that says so.

use std::collections::BTreeSet;

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;

use super::site::{AMQP, MQTT5, Site};

const READINGS: &str = "source = []\ndownlink = { queue = 'q', topic_prefix = '', expire = '' }\n";

#[test]
fn a_problem_lasts_exactly_while_the_last_message_of_some_topic_had_no_subscriber() {
    Seeds::new(0..effort(2, 40)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site = Site::online(MQTT5, "");
        let mut unwanted = BTreeSet::new();
        let mut discarded = 0;
        for step in 0..20 {
            let topic = format!("sensors/{}", random.below(3));
            site.cloud.lacks_subscribers = random.below(3) == 0;
            site.publish_to(&topic, [step]);
            site.settle();
            if site.cloud.lacks_subscribers {
                discarded += 1;
                unwanted.insert(topic);
            } else {
                unwanted.remove(&topic);
            }

            let problem = site.problem("uplink_unrouted");
            assert_eq!(problem.is_some(), !unwanted.is_empty(), "step {step}");
            if let Some(what) = problem {
                assert!(what.contains(&format!(" {discarded} messages")), "{what}");
                assert!(unwanted.iter().any(|topic| what.ends_with(topic)), "{what}");
            }
        }
        assert_eq!(site.status().confirmed, 20);
        assert_eq!(site.log.iter().filter(|line| line.contains("nobody")).count(), discarded.min(1));
    });
}

#[test]
fn a_retained_message_needs_no_subscriber_and_a_stray_topic_is_forgotten_after_a_day() {
    let mut site = Site::online(MQTT5, "heartbeat = '0s'");
    site.cloud.lacks_subscribers = true;
    site.world.send("sensor", "PUBLISH topic=sensors/a qos=1 id=1 retain=1 payload=1");
    site.settle();
    assert_eq!((site.status().confirmed, site.problem("uplink_unrouted")), (1, None));

    site.publish([2]);
    site.pass(86_000);
    assert!(site.problem("uplink_unrouted").is_some());
    site.pass(401);
    assert_eq!(site.problem("uplink_unrouted"), None);
}

#[test]
fn rejections_are_shown_with_reason_and_number() {
    let mut site = Site::online(AMQP, "downlink.queue = 'q'");
    let now_s = site.world.now.wall.0 / 1000;
    for (key, age_s) in [("a", 700), ("b", 700), ("c", 700), ("a.#", 0)] {
        site.session().deliver(key, "1", None, Some(now_s - age_s));
    }
    site.settle();
    let told = "rejected: 1 too large or with an invalid topic, 3 expired";
    assert!(site.problem("downlink_rejecting").unwrap().ends_with(told));
    assert!(site.status().line.contains(told) && site.log.last().unwrap().contains(told));

    site.order(Order::Flush { parked: false });
    assert_eq!(site.problem("downlink_rejecting"), None);
}

#[test]
fn readings_of_any_age_wait_at_the_far_end_for_room_and_arrive_once() {
    let queues = "[queue.small]\nmessages_max = 3\noverflow = 'reject'\n\
                  bind = [{ exchange = 'amq.topic', key = 'north.#' }]\n";
    for clock_trusted in [true, false] {
        let config = format!("{AMQP}{READINGS}{queues}");
        let mut site = Site::with(&config, Setup { clock_trusted, ..Setup::default() });
        site.world.send("viewer", "CONNECT client=viewer");
        site.world.send("viewer", "SUBSCRIBE id=1 filter=north/# qos=0");
        site.cloud.commands_waiting = 8;
        site.go_online();
        site.world.lines();
        for number in 0..8 {
            site.session().deliver("north.t", &number.to_string(), None, (number % 2 == 0).then_some(1000));
        }
        site.pass(10);
        assert_eq!(site.cloud.verdicts, ["ack"; 3]);
        assert!(site.status().line.contains("wait for space"));

        site.reload(&config.replace("messages_max = 3", "messages_max = 30"));
        site.pass(3);
        assert_eq!(site.cloud.verdicts, ["ack"; 8]);
        assert_eq!((site.world.lines_of("viewer").len(), site.problem("downlink_rejecting")), (8, None));
    }
}

#[test]
fn a_reading_that_nothing_takes_gets_a_receipt_that_outlasts_a_restart() {
    let mut site = Site::online(AMQP, READINGS);
    site.session().deliver("north.t", "1", None, None);
    site.pass(2);
    assert_eq!(site.cloud.verdicts, ["reject"]);
    site.restart(World::cut_power);
    assert!(site.problem("loss").unwrap().contains("uplink.cloud"));
}

/// A batch with a line for each topic, whose payload is its position.
fn batch_of(topics: &[&str]) -> String {
    let line =
        |(at, topic)| format!(r#"{{"id":"{at}","topic":"{topic}","time":1798154000123,"payload":{at}}}"#);
    topics.iter().enumerate().map(line).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_batch_is_answered_after_its_last_line_and_loses_only_the_lines_that_nothing_takes() {
    Seeds::new(0..effort(4, 40)).run(|seed| {
        let mut random = Random::new(seed);
        let config = format!(
            "{AMQP}{READINGS}[queue.small]\nmessages_max = 3\noverflow = 'reject'\n\
             bind = [{{ exchange = 'amq.topic', key = 'north.#' }}]\n"
        );
        let mut site = Site::with(&config, Setup::default());
        site.world.send("viewer", "CONNECT client=viewer");
        site.world.send("viewer", "SUBSCRIBE id=1 filter=north/# qos=0");
        site.go_online();
        site.world.lines();

        let mut verdicts = Vec::new();
        let mut wanted = 0;
        for _ in 0..4 {
            let mut topics = vec!["north/t"; 4];
            topics.extend(
                (0..random.below(20)).map(|_| if random.below(15) == 0 { "stray" } else { "north/t" }),
            );
            wanted += topics.iter().filter(|topic| **topic != "stray").count();
            verdicts.push(if topics.contains(&"stray") { "reject" } else { "ack" });
            site.session().deliver("$batch.north.up", &batch_of(&topics), None, None);
        }
        site.pass(5);
        assert!(site.cloud.verdicts.is_empty());

        site.reload(&config.replace("messages_max = 3", "messages_max = 300"));
        site.pass(3);
        assert_eq!(site.cloud.verdicts, verdicts);
        assert_eq!(site.world.lines_of("viewer").len(), wanted);
        assert_eq!(site.problem("loss").is_some(), verdicts.contains(&"reject"));
    });
}

#[test]
fn a_batch_of_several_turns_is_acknowledged_only_when_all_its_lines_are_on_flash() {
    let queue = "[queue.kept]\nbind = [{ exchange = 'amq.topic', key = 'north.#' }]\n";
    let mut site = Site::online(AMQP, &format!("{READINGS}{queue}"));
    site.world.hold();
    site.session().deliver("$batch.north.up", &batch_of(&["north/t"; 900]), None, None);
    site.pass(1);
    assert!(site.cloud.verdicts.is_empty());

    site.world.release();
    site.settle();
    assert_eq!(site.cloud.verdicts, ["ack"]);
    site.restart(World::cut_power);
    let broker = site.world.gateway.broker();
    assert_eq!(broker.status_of_queue(broker.named_queue("kept").unwrap()).unwrap().messages, 900);
}

#[test]
fn a_malformed_batch_and_a_batch_of_commands_are_rejected() {
    let commands = "source = []\ndownlink = { queue = 'q', topic_prefix = '' }";
    for (keys, body, told) in [(READINGS, "{", "malformed"), (commands, &*batch_of(&["a"]), "invalid topic")]
    {
        let mut site = Site::online(AMQP, keys);
        site.session().deliver("$batch.north.up", body, None, None);
        site.pass(2);
        assert_eq!(site.cloud.verdicts, ["reject"]);
        assert!(site.problem("downlink_rejecting").unwrap().contains(told));
    }
}
