//! Single situations of sites and a centre, with their right results.

use std::collections::BTreeSet;

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;
use serde_json::Value;

use super::network::{BATCHED, CENTRE, Network, PROTOCOLS, SITE_TAG};

const WARM: &str = "[rule.warm]\nraise = 'value > 8'\n";
const PAGER: &str = "[uplink.pager]\nurl = 'http://pager.test'\nsource = ['alarms/#']\nloss_topic = ''\n\
                     json = { key = '{_key}', from = '{_gateway}', state = '{state}', past = '{past}' }\n";

impl Network {
    fn sense(&mut self, at: usize, value: i32, count: usize, interval_ms: u64) {
        for _ in 0..count {
            self.publish(at, "sensors/t", &format!(r#"{{"value":{value}}}"#));
            self.pass(interval_ms);
        }
    }

    /// The sender, the key and the state of each page since the last call.
    fn pages(&mut self) -> Vec<String> {
        let line = |page: &Value| ["from", "key", "state"].map(|name| page[name].as_str().unwrap()).join(" ");
        self.webhooks.take("pager").iter().map(line).collect()
    }
}

#[test]
fn the_advice_after_two_outages_brings_the_dropped_readings_and_no_badges() {
    let mut network = Network::new("");
    let north = network.add("north", CENTRE, "mqtt5", "messages_max = 10");
    for _ in 0..2 {
        network.set_line(north, false);
        network.sense(north, 2, 15, 1);
        network.publish(north, "badges/door", "1");
        network.set_line(north, true);
        network.pass(1000);
        network.sense(north, 2, 5, 1);
    }
    assert_eq!(network.stored().len(), 30);

    network.follow_advice(north);
    assert_eq!(network.stored().len(), 40);
    network.replay(north, "gatewayd replay readings").unwrap();
    assert!(network.replay(north, "gatewayd replay badges").unwrap_err().contains("--all"));
    assert_eq!(network.stored().len(), 40);
    network.replay(north, "gatewayd replay badges --all").unwrap();
    assert_eq!(network.stored().len(), 42);
}

#[test]
fn a_centre_with_the_same_route_does_not_decode_a_backfilled_reading_again() {
    let route = "[ingest.rows]\ntopics = ['sensors/csv']\ncollection = 'readings'\nformat = 'csv'\ncolumns = ['n', 'x']";
    let mut network = Network::new(route);
    let north =
        network.add("north", CENTRE, "mqtt5", &format!("messages_max = 10\nbackfill = true\n{route}"));
    network.set_line(north, false);
    for n in 0..20 {
        network.publish(north, "sensors/csv", &format!("{n},3"));
        network.pass(10);
    }
    network.set_line(north, true);
    network.pass(5000);
    let stored: Vec<_> = network.stored().into_iter().map(|(.., payload)| payload).collect();
    assert_eq!(stored, Vec::from_iter((0..20).map(|n| format!(r#"{{"n":{n},"x":3}}"#))));
}

#[test]
fn a_site_that_takes_turns_with_another_gets_its_own_series_and_alarm() {
    let mut network = Network::new(&format!("{WARM}for = '5s'\n{PAGER}"));
    let [north, south] = ["north", "south"].map(|id| network.add(id, CENTRE, "mqtt5", ""));
    let take_turns = |network: &mut Network, turns: [(usize, i32); 2]| {
        for (site, value) in turns.repeat(10) {
            network.sense(site, value, 1, 500);
        }
    };
    take_turns(&mut network, [(north, 2), (south, 20)]);
    assert_eq!(network.pages(), ["centre centre/alarms/warm/sensors/t/from_site=south raised"]);

    network.restart(CENTRE, true);
    network.pass(60_000);
    take_turns(&mut network, [(south, 20), (north, 2)]);
    assert_eq!(network.pages(), [""; 0]);
    // Until north reports again, south may be its new name.
    let shared = [vec![2, 20], vec![2; 19]].concat();
    assert_eq!(network.parted(), [(String::new(), shared), ("south".to_owned(), vec![20; 19])].into());
}

#[test]
fn line_protocol_keeps_apart_the_sites_that_the_centre_has_parted() {
    let influx =
        "[uplink.influx]\nurl = 'http://influx.test/write?db=d'\nbody = 'line-protocol'\nloss_topic = ''";
    Seeds::new(0..effort(3, 100)).run(|seed| {
        let mut random = Random::new(seed);
        let mut network = Network::new(influx);
        let ids = ["north", "south", "west"];
        let sites = ids.map(|id| network.add(id, CENTRE, PROTOCOLS[usize::try_from(seed % 3).unwrap()], ""));
        // After these turns, the centre knows that the three are different sites.
        for at in [0, 1, 2, 0, 1, 2] {
            network.sense(sites[at], -1, 1, 70_000);
        }
        network.webhooks.take("influx");

        let mut expected = BTreeSet::new();
        for value in 0..20 {
            let at = usize::try_from(random.below(3)).unwrap();
            let tag = if at == 0 { String::new() } else { format!(",from_site={}", ids[at]) };
            expected.insert(format!("readings,topic=sensors/t{tag} value={value}"));
            // The message may still be in the spool at the restart.
            network.sense(sites[at], value, 1, [100, 5000][usize::try_from(random.below(2)).unwrap()]);
            if random.below(4) == 0 {
                network.restart(CENTRE, random.below(2) == 0);
                network.pass(60_000);
            }
        }
        network.pass(60_000);
        let bodies = network.webhooks.take("influx");
        let lines = bodies.iter().flat_map(|body| body.as_str().unwrap().lines());
        let points: BTreeSet<_> = lines.map(|line| line.rsplit_once(' ').unwrap().0.to_owned()).collect();
        assert_eq!(points, expected);
    });
}

#[test]
fn a_replay_of_a_parted_site_stores_nothing_twice() {
    Seeds::new(0..effort(3, 20)).run(|seed| {
        let mut random = Random::new(seed);
        let mut network = Network::new("");
        let sites = ["north", "south", "west"].map(|id| network.add(id, CENTRE, "mqtt5", ""));
        for value in 0..20 {
            network.sense(sites[usize::try_from(random.below(3)).unwrap()], value, 1, 700);
            if random.below(6) == 0 {
                network.restart(CENTRE, random.below(2) == 0);
                network.pass(60_000);
            }
        }
        for site in sites {
            network.replay(site, "gatewayd replay readings --all").unwrap();
        }
        let mut values = network.parted().into_values().collect::<Vec<_>>().concat();
        values.sort_unstable();
        assert_eq!(values, Vec::from_iter(0..20));
    });
}

#[test]
fn a_new_site_that_reports_first_after_a_restart_does_not_take_the_series() {
    for (is_clean, wait_ms) in [(true, 0), (false, 0), (false, 7_200_000)] {
        let mut network = Network::new("");
        let [north, south] = ["north", "south"].map(|id| network.add(id, CENTRE, "mqtt5", ""));
        network.sense(north, 1, 1, 1000);
        network.pass(wait_ms);
        network.restart(CENTRE, is_clean);
        network.pass(60_000);
        for (site, value) in [(south, 20), (north, 2), (south, 21), (north, 3)] {
            network.sense(site, value, 1, 1000);
        }
        let expected = [(String::new(), vec![1, 20, 2, 3]), ("south".to_owned(), vec![21])];
        assert_eq!(network.parted(), expected.into(), "{is_clean} {wait_ms}");
    }
}

#[test]
fn sites_in_any_order_end_in_a_series_each() {
    Seeds::new(0..effort(2, 20)).run(|seed| {
        let mut random = Random::new(seed);
        let mut network = Network::new("");
        let sites = ["north", "south", "west"].map(|id| network.add(id, CENTRE, "mqtt5", ""));
        let mut report = |network: &mut Network, count, base| {
            for _ in 0..count {
                let site = sites[usize::try_from(random.below(3)).unwrap()];
                network.sense(site, base + i32::try_from(site).unwrap(), 1, 700);
            }
        };
        report(&mut network, 40, 0);
        network.restart(CENTRE, seed % 2 == 0);
        network.pass(60_000);
        report(&mut network, 30, 100);

        let late = |values: Vec<i64>| BTreeSet::from_iter(values.into_iter().filter(|value| *value > 100));
        let series: Vec<_> = network.parted().into_values().map(late).collect();
        assert!(series.len() == 3 && series.iter().all(|sites| sites.len() == 1), "{series:?}");
    });
}

#[test]
fn a_renamed_site_keeps_its_series_and_only_a_local_sensor_parts_it() {
    let mut network = Network::new("");
    let [old, new] = ["old", "new"].map(|id| network.add(id, CENTRE, "mqtt5", ""));
    for (site, value) in [(old, 1), (old, 2), (new, 3), (CENTRE, 0), (new, 4), (new, 5)] {
        network.sense(site, value, 1, 1000);
    }
    assert_eq!(network.parted(), [(String::new(), vec![1, 2, 3, 0, 4, 5])].into());

    network.sense(CENTRE, 0, 1, 1000);
    network.sense(new, 6, 1, 1000);
    assert_eq!(network.parted()["new"], [6]);
}

#[test]
fn a_page_names_the_first_gateway_and_one_site_does_not_resolve_another() {
    for protocol in PROTOCOLS {
        let mut network = Network::new(PAGER);
        let relay = network.add("relay", CENTRE, protocol, "");
        let north = network.add("north", relay, protocol, &format!("{BATCHED}{WARM}"));
        let south = network.add("south", CENTRE, protocol, WARM);
        for (site, value) in [(south, 9), (north, 20), (south, 2)] {
            network.sense(site, value, 1, 2000);
        }
        let page = |(site, state)| format!("{site} {site}/alarms/warm/sensors/t {state}");
        assert_eq!(network.pages(), [("south", "raised"), ("north", "raised"), ("south", "ok")].map(page));
    }
}

#[test]
fn an_alarm_under_the_prefix_of_its_site_keeps_the_key_of_earlier_releases() {
    let mut network = Network::new(&PAGER.replace("alarms/#", "+/alarms/#"));
    let north = network.add("north", CENTRE, "amqp091", "routing_key = '{id}.{topic}'");
    network.publish(north, "alarms/warm", r#"{"state":"ok"}"#);
    network.pass(2000);
    assert_eq!(network.pages(), ["north centre/north/alarms/warm ok"]);
}

#[test]
fn a_dropped_alarm_is_restated_although_another_site_has_used_its_topic() {
    let mut network = Network::new(&format!("{PAGER}messages_max = 2"));
    let [north, south] = ["north", "south"].map(|id| network.add(id, CENTRE, "mqtt5", WARM));
    network.order(CENTRE, "pager", Order::Pause);
    for (site, value) in [(north, 20), (south, 9), (south, 2), (south, 9), (south, 2)] {
        network.sense(site, value, 1, 2000);
    }
    network.order(CENTRE, "pager", Order::Resume);
    network.pass(10_000);
    let pages = network.pages();
    assert!(pages.contains(&"north north/alarms/warm/sensors/t raised".to_owned()), "{pages:?}");
}

#[test]
fn a_warm_spell_in_a_backlog_that_a_live_reading_overtakes_is_reported() {
    let mut network = Network::new(&format!("{WARM}{PAGER}"));
    let north = network.add("north", CENTRE, "amqp091", "rate = 10");
    network.set_line(north, false);
    for (value, count) in [(2, 80), (20, 20), (2, 10)] {
        network.sense(north, value, count, 400);
    }
    network.set_line(north, true);
    network.pass(200);
    network.sense(north, 2, 1, 180_000);
    let pages = network.webhooks.take("pager");
    assert!(pages.len() == 1 && pages[0]["past"] == "true", "{pages:?}");
}

#[test]
fn a_slow_backlog_does_not_clear_a_newer_alarm() {
    let mut network = Network::new(&format!("{WARM}{PAGER}"));
    let north = network.add("north", CENTRE, "amqp091", "rate = 1");
    network.set_line(north, false);
    network.sense(north, 2, 72, 460);
    network.set_line(north, true);
    network.pass(200);
    network.sense(north, 20, 1, 180_000);
    assert_eq!(network.stored().len(), 73);
    assert_eq!(network.pages(), ["centre centre/alarms/warm/sensors/t raised"]);
}

#[test]
fn a_backfilled_reading_joins_the_series_of_its_original() {
    let formats = [
        ("format = 'line-protocol'", "air,room=Küche n=N"),
        ("format = 'senml'", r#"[{"n":"cellar","u":"Cel","v":N}]"#),
        ("tags_from = 'tags'", r#"{"tags":{"room":"cellar"},"n":N}"#),
        ("each = 'rooms'", r#"{"rooms":{"cellar":{"n":N}}}"#),
    ];
    let transports = [("mqtt5", ""), ("amqp091", ""), ("amqp10", ""), ("mqtt5", BATCHED)];
    for ((keys, payload), (protocol, batched)) in formats.into_iter().zip(transports) {
        let route = format!("[ingest.rooms]\ntopics = ['sensors/rooms']\n{keys}\n");
        let mut network = Network::new(&format!("{route}{SITE_TAG}"));
        // The centre has never seen the tag that the site's route adds.
        let keys = format!("{batched}messages_max = 5\nbackfill = true\n{route}tags = {{ local = 'yes' }}");
        let north = network.add("north", CENTRE, protocol, &keys);
        network.set_line(north, false);
        for n in 0..12 {
            network.publish(north, "sensors/rooms", &payload.replace('N', &n.to_string()));
            network.pass(10);
        }
        network.set_line(north, true);
        network.pass(5000);

        let mut stored = Vec::new();
        let read = network.gateways[CENTRE].workers.query("rooms", |item| {
            stored.push((item.origin.clone(), String::from_utf8_lossy(item.payload).into_owned()));
            true
        });
        read.unwrap();
        let (series, original) = stored.last().unwrap();
        let expected = (0..12).map(|n| (series.clone(), original.replace("11", &n.to_string())));
        assert_eq!(stored, Vec::from_iter(expected));
        assert!(series.tags.len() > 1, "{series:?}");
    }
}
