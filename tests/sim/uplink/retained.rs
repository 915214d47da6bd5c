//! Retained values that a bridge sends again, to a remote broker that has lost them.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_auth::Acl;
use gatewayd_base::random::Random;
use gatewayd_base::topic::TopicName;
use gatewayd_codec::mqtt::{self, QualityOfService, client};
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::cloud::Answer;
use super::site::{MQTT5, MQTT311, Site, WEBSOCKET};

const KEY: &str = "resend_retained = true\n";

/// An empty body deletes the value.
fn retain(site: &mut Site, topic: &str, body: &str) {
    site.world.queue("sensor", &format!("PUBLISH topic={topic} qos=1 id=1 retain=1 payload=\"{body}\""));
}

/// A site whose `count` values are older than its bridge, and whose remote broker keeps sessions.
fn site_with_values(count: usize, config: &str) -> Site {
    let mut site = Site::offline("", "");
    for number in 0..count {
        retain(&mut site, &format!("sensors/{number}"), "1");
    }
    retain(&mut site, "private/a", "1");
    site.pass(100);
    site.cloud.lose_state();
    site.reload(config);
    site
}

#[test]
fn a_new_session_gets_the_values_and_a_kept_one_does_not() {
    for table in [MQTT5, MQTT311, WEBSOCKET] {
        let table = table.replace("sensors/#", "sensors/# out 1 \"\" north/");
        let mut site = site_with_values(2, &format!("{table}{KEY}age_max = '10s'"));
        site.go_online();
        site.pass(5);
        site.cut_line();
        site.pass(5);
        assert_eq!(site.cloud.stored.len(), 2);

        site.cloud.lose_state();
        site.cut_line();
        site.pass(5);
        assert_eq!(Vec::from_iter(site.cloud.retained.keys()), ["north/sensors/0", "north/sensors/1"]);
        assert_eq!(site.status().confirmed, 4);
    }
}

#[test]
fn without_the_key_nothing_is_sent_again() {
    let mut site = site_with_values(2, MQTT5);
    site.go_online();
    site.pass(60);
    assert_eq!(site.cloud.offered, 0);
}

#[test]
fn a_value_whose_publisher_has_lost_its_right_is_left_out() {
    let mut site = Site::with("", Setup::with_acl("topic write sensors/#\n"));
    retain(&mut site, "sensors/a", "1");
    retain(&mut site, "sensors/b", "1");
    site.pass(100);
    site.world.setup.acl = Some(Acl::parse(b"topic write sensors/a\n").unwrap());
    site.reload(&format!("{MQTT5}{KEY}"));
    site.go_online();
    site.pass(5);
    assert_eq!(Vec::from_iter(site.cloud.retained.keys()), ["sensors/a"]);
}

#[test]
fn a_value_keeps_its_time_and_an_open_alarm_is_sent_once() {
    let mut site = Site::offline("", "");
    let received_at = site.world.now.wall.0.to_string();
    retain(&mut site, "sensors/a", "1");
    site.world.send(
        "sensor",
        r#"PUBLISH topic=sensors/b qos=1 id=1 retain=1 payload={"rule":"warm","state":"raised"}"#,
    );
    site.pass(100);
    site.reload(&format!("{MQTT5}{KEY}"));
    site.go_online();
    site.pass(60);

    let [reading, alarm] = &site.cloud.stored[..] else { panic!("{:?}", site.cloud.stored) };
    assert_eq!(reading.headers["x-received-at"], received_at);
    assert!(reading.headers["x-first-id"].starts_with(&format!("gw/retained/{received_at}-")));
    assert!(reading.headers.contains_key("x-replayed") && !alarm.headers.contains_key("x-replayed"));
}

#[test]
fn many_values_pass_through_a_small_spool_without_a_loss() {
    for (keys, waiting_max) in
        [("", 320), ("messages_max = 20", 10), ("connect_interval = '1h'", 320), ("idle_close = '1s'", 320)]
    {
        let count = effort(500, 3000);
        let mut site = site_with_values(count, &format!("{MQTT5}{KEY}{keys}"));
        site.is_online = true;
        site.restart(World::stop);
        for _ in 0..count {
            site.carry_up(usize::MAX);
            site.carry_down(usize::MAX);
            assert!(site.status().waiting_messages <= waiting_max, "{keys}: {:?}", site.status());
        }
        site.pass(10);
        assert_eq!(
            (site.cloud.retained.len(), site.cloud.stored.len(), site.status().dropped),
            (count, count, 0),
            "{keys}"
        );
    }
}

#[test]
fn a_login_whose_answer_was_lost_may_have_made_the_session() {
    let mut site = site_with_values(2, &format!("{MQTT5}{KEY}"));
    site.go_online();
    site.pass(5);
    site.cloud.lose_state();
    site.cut_line();
    site.world.pass(std::time::Duration::from_secs(5));
    site.round();
    site.carry_up(usize::MAX);
    assert_eq!((site.cloud.has_session, site.cloud.retained.len()), (Some(true), 0));
    site.cut_line();
    site.pass(20);
    assert_eq!(site.cloud.retained.len(), 2);
}

#[test]
fn the_remote_brokers_own_value_is_neither_replaced_nor_sent_back() {
    let mut site = site_with_values(2, &format!("{}{KEY}", MQTT311.replace("sensors/#", "sensors/# both")));
    site.go_online();
    site.pass(1);
    let newer = mqtt::Publish {
        topic: TopicName::parse("sensors/0").unwrap(),
        qos: QualityOfService::AtMostOnce,
        retain: true,
        duplicate: false,
        packet_identifier: None,
        properties: None,
        payload: b"2",
    };
    client::encode_publish(&mut site.session().output, &newer).unwrap();
    site.pass(10);
    assert_eq!(Vec::from_iter(site.cloud.retained.keys()), ["sensors/1"]);
}

#[test]
fn an_outage_sends_no_value_back_that_came_from_the_remote_broker() {
    let table = MQTT311.replace("sensors/#", "sensors/# both");
    let mut site = site_with_values(0, &format!("{table}{KEY}connected_only = ['sensors/#']"));
    site.go_online();
    site.pass(1);
    let remote = mqtt::Publish {
        topic: TopicName::parse("sensors/set").unwrap(),
        qos: QualityOfService::AtMostOnce,
        retain: true,
        duplicate: false,
        packet_identifier: None,
        properties: None,
        payload: b"old",
    };
    client::encode_publish(&mut site.session().output, &remote).unwrap();
    site.pass(10);

    site.cut_line();
    retain(&mut site, "sensors/local", "1");
    site.pass(20);
    assert_eq!(Vec::from_iter(site.cloud.retained.keys()), ["sensors/local"]);
}

#[test]
fn values_of_one_moment_have_different_identifiers() {
    let mut site = site_with_values(50, &format!("{MQTT5}{KEY}"));
    site.go_online();
    site.pass(5);
    let identifiers: BTreeSet<_> = site.cloud.stored.iter().map(|one| &one.headers["x-first-id"]).collect();
    assert_eq!(identifiers.len(), 50);
}

#[test]
fn a_value_that_the_remote_broker_refuses_waits_only_once() {
    let mut site = site_with_values(20, &format!("{MQTT5}{KEY}"));
    site.cloud.has_session = None;
    site.cloud.answer = Box::new(|_| Answer::Refuse);
    site.go_online();
    for _ in 0..4 {
        site.pass(20);
        assert_eq!(site.status().waiting_messages, 20);
        site.cut_line();
    }
}

#[test]
fn a_value_at_which_the_remote_broker_hangs_up_holds_up_nothing_else() {
    // This remote broker keeps no session, so each hang-up calls for all values again.
    let mut site = site_with_values(5, &format!("{MQTT311}{KEY}"));
    site.cloud.has_session = None;
    site.cloud.answer = Box::new(|one| if one.key == "sensors/2" { Answer::HangUp } else { Answer::Confirm });
    site.go_online();
    site.pass(3600);
    let connections = site.status().connections;
    site.pass(86_400);
    assert_eq!(
        (site.cloud.retained.len(), site.status().connections),
        (4, connections),
        "{:?}",
        site.status()
    );
    assert!(site.problem("messages_parked").is_some());
}

/// Values change and are deleted, commands are given, and both ends and the line fail at any point of a resend.
#[test]
fn the_remote_broker_ends_with_the_newest_values_and_no_command_is_late() {
    Seeds::new(0..effort(5, 60)).run(|seed| {
        let mut random = Random::new(seed);
        let table = if random.below(2) == 0 { MQTT5 } else { MQTT311 };
        let small = if random.below(2) == 0 { "in_flight = 4" } else { "" };
        let config = format!("{table}{KEY}connected_only = 'sensors/live/#'\n{small}\n");
        let count = 1 + usize::try_from(random.below(250)).unwrap();
        let mut site = site_with_values(count, &config);
        let mut expected: BTreeMap<_, _> =
            (0..count).map(|number| (format!("sensors/{number}"), "1".to_owned())).collect();
        // The connection that was open when each command was given.
        let mut commands = BTreeMap::new();
        site.is_online = true;

        for step in 0..80 {
            match random.below(16) {
                0..=4 => {
                    let is_live = random.below(3) == 0;
                    let topic = format!("sensors/{}{}", if is_live { "live/" } else { "" }, random.below(12));
                    // A deletion on a topic of `connected_only` may be skipped, and leaves nothing to send again.
                    let body =
                        if !is_live && random.below(4) == 0 { String::new() } else { format!("v{step}") };
                    retain(&mut site, &topic, &body);
                    site.round();
                    expected.remove(&topic);
                    expected.extend((!body.is_empty()).then_some((topic, body)));
                }
                5 | 6 => {
                    commands
                        .insert(format!("c{step}"), site.line.as_ref().map(|(_, session)| session.number));
                    site.publish_to("sensors/live/set", [format!("c{step}")]);
                }
                7 => site.cut_line(),
                8 => {
                    site.cloud.lose_state();
                    site.cut_line();
                }
                9 => site.restart(if random.below(2) == 0 { World::cut_power } else { World::stop }),
                10 => site.reload(&format!("{config}heartbeat = '{}s'", 60 + random.below(2))),
                11 | 12 => {
                    site.world.pass(std::time::Duration::from_millis(random.below(3000)));
                    site.round();
                }
                _ => {
                    for _ in 0..random.below(12) {
                        site.carry_up(usize::try_from(1 + random.below(2000)).unwrap());
                        site.carry_down(usize::try_from(1 + random.below(100)).unwrap());
                    }
                }
            }
        }
        site.pass(900);

        assert_eq!(site.cloud.retained, expected);
        assert_eq!((site.status().waiting_messages, site.status().dropped), (0, 0));
        for arrival in site.cloud.stored.iter().filter(|arrival| arrival.key == "sensors/live/set") {
            assert_eq!(commands.remove(&arrival.body), Some(Some(arrival.connection)), "{arrival:?}");
        }
    });
}
