//! Uplinks that are added, widened, renamed or removed.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;

use super::cloud::Answer;
use super::site::{AMQP, HTTP, Site, parse};

#[test]
fn an_uplink_gets_each_open_alarm_once_when_it_begins_to_carry_its_topic() {
    Seeds::new(0..effort(3, 60)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site = Site::online("", "");
        let mut open = BTreeMap::new();
        let mut carried = Vec::new();
        let mut expected = Vec::new();
        for step in 0..16 {
            if random.below(2) == 0 {
                let room = random.below(3);
                let state = ["raised", "silent", "ok"][usize::try_from(random.below(3)).unwrap()];
                let body = format!(r#"{{"rule":"warm","state":"{state}","sequence":{step}}}"#);
                site.world.send(
                    "sensor",
                    &format!("PUBLISH topic=alarms/{room} qos=1 id=1 retain=1 payload={body}"),
                );
                open.insert(room, (state != "ok").then(|| body.clone()));
                expected.extend(carried.contains(&room).then_some(body));
            } else {
                let rooms: Vec<u64> = (0..3).filter(|_| random.below(2) == 0).collect();
                let added = rooms.iter().filter(|room| !carried.contains(*room));
                expected.extend(added.filter_map(|room| open.get(room).cloned().flatten()));
                let sources: Vec<_> = rooms.iter().map(|room| format!("alarms/{room}")).collect();
                let config =
                    if rooms.is_empty() { String::new() } else { format!("{HTTP}source = {sources:?}") };
                if random.below(2) == 0 {
                    site.reload(&config);
                } else {
                    site.world.setup.config = parse(&config).unwrap();
                    site.restart(World::stop);
                }
                carried = rooms;
            }
            site.pass(2);
            assert_eq!(site.cloud.bodies(), expected, "step {step}");
        }
    });
}

#[test]
fn parked_messages_of_a_renamed_uplink_are_a_problem_until_they_are_moved() {
    for days in [0, 8] {
        let mut site = Site::online(&HTTP.replace("uplink.cloud", "uplink.old"), "");
        site.cloud.answer = Box::new(|one| if one.body == "1" { Answer::Refuse } else { Answer::Confirm });
        site.publish([1, 2]);
        site.pass(60);
        assert_eq!((site.status().waiting_messages, site.status().parked_waiting), (0, 1));

        site.reload(HTTP);
        site.pass(days * 86_400);
        site.restart(World::stop);
        assert!(site.problem("uplink_troubled").unwrap().contains("old is removed"));

        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.give_order("old", Order::Move("cloud".into()));
        site.pass(5);
        assert_eq!((site.cloud.bodies(), site.problem("uplink_troubled")), (vec!["2", "1"], None));
    }
}

#[test]
fn a_message_keeps_one_identifier_through_power_cuts_while_it_is_moved() {
    const QUEUE: &str = "[queue.q]\nbind = [{ exchange = 'amq.topic', key = 'sensors.#' }]\n";
    Seeds::new(0..effort(4, 80)).run(|seed| {
        let mut random = Random::new(seed);
        let is_renamed = seed % 2 == 0;
        let before = if is_renamed { AMQP.replace("uplink.cloud", "uplink.old") } else { QUEUE.to_owned() };
        let mut site = Site::offline(&before, "");
        site.publish(0..60);

        let table = if random.below(2) == 0 { AMQP } else { HTTP };
        let after = format!("{table}messages_max = {}\n", 2 + random.below(8));
        if is_renamed {
            site.reload(&after);
            site.give_order("old", Order::Move("cloud".into()));
        } else {
            site.reload(&format!("{after}source = 'queue:q'\n{QUEUE}"));
        }
        site.is_online = true;
        site.restart(World::stop);
        for _ in 0..4 {
            let sync_ends_at = random.below(12);
            for exchange in 0..12 {
                if exchange == sync_ends_at {
                    site.world.hold();
                }
                site.carry_up(usize::MAX);
                site.carry_down(usize::MAX);
            }
            site.restart(World::cut_power);
            site.world.release();
        }
        site.pass(60);

        let bodies: BTreeSet<_> = site.cloud.bodies().into_iter().collect();
        let ids: BTreeSet<_> = site.cloud.stored.iter().map(|one| &one.id).collect();
        assert_eq!((bodies.len(), ids.len()), (60, 60));
    });
}

#[test]
fn a_route_stores_system_topics_without_a_subscriber() {
    let mut site =
        Site::offline("[ingest.all]\ntopics = '#'\n[ingest.up]\ntopics = '$SYS/broker/uptime'", "");
    site.pass(65);
    site.restart(World::stop);
    assert_eq!(["up", "all"].map(|name| site.world.workers.readings(name).len()), [6, 0]);
}
