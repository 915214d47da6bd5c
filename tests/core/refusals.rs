//! The list of who was turned away, and the warnings about refusals that go on.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_auth::{Acl, SALT_BYTES, Users, hash_password};
use gatewayd_documents::{ClientError, Selection};
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_test_support::setup::parse_config;

const AUTH: &str = "[auth]\nfailed_delay = '0s'\nlockout_failures = 0\n";
const ANN: &str = "user=ann password=secret";

struct Site {
    world: World,
    last_port: u32,
}

impl Site {
    fn new(config: &str) -> Self {
        let users = format!("ann:{}\n", hash_password(b"secret", [7; SALT_BYTES], 1));
        let world = World::new(Setup {
            series: true,
            users: Some(Users::parse(users.as_bytes()).unwrap()),
            acl: Some(Acl::parse(b"user ann\ntopic sensor/#\n").unwrap()),
            ..Setup::of(parse_config(&format!("{AUTH}{config}")).unwrap())
        });
        Self { world, last_port: 1000 }
    }

    /// Connects from a new port.
    fn connect(&mut self, address: &str, fields: &str) -> String {
        self.last_port += 1;
        let peer = format!("{address}:{}", self.last_port);
        if self.world.accept(&peer) {
            self.world.send(&peer, &format!("CONNECT keep_alive=0 {fields}"));
        }
        peer
    }

    /// Publishes as `mosquitto_pub` does, under a new identifier each time.
    fn publish(&mut self, address: &str, login: &str, topic: &str) {
        let peer = self.connect(address, &format!("client=c{} {login}", self.last_port));
        self.world.send(&peer, &format!("PUBLISH topic={topic} payload=1"));
        self.world.send(&peer, "DISCONNECT");
    }

    fn rows(&self) -> Vec<ClientError> {
        self.world.gateway.view().client_errors(None, &Selection::default()).rows
    }

    fn wait(&mut self, minutes: u64) {
        self.world.pass(Duration::from_mins(minutes));
        self.world.gateway.review_problems(self.world.now);
    }

    fn warnings(&self) -> Vec<String> {
        let problems = self.world.gateway.view().problems(self.world.now);
        assert!(problems.iter().all(|problem| !problem.critical), "{problems:?}");
        problems.iter().map(|problem| format!("{} {}", problem.name, problem.about)).collect()
    }
}

#[test]
fn each_refusal_is_counted_in_the_one_row_of_its_address_and_reason() {
    Seeds::new(0..effort(4, 100)).run(|seed| {
        let random = &mut Random::new(seed);
        let mut site = Site::new("[limits]\nsessions_max = 1");
        let holder = site.connect("10.0.0.9", &format!("client=holder clean=0 {ANN}"));
        site.world.send(&holder, "DISCONNECT");

        let mut expected = BTreeMap::<_, u64>::new();
        for number in 0..120 {
            let address = format!("10.0.0.{}", random.below(3));
            let (kind, words) = match random.below(4) {
                0 => {
                    site.connect(&address, &format!("client=r{number} user=ann password=wrong"));
                    ("login_refused", "password is wrong".to_owned())
                }
                1 => {
                    site.connect(&address, &format!("client=r{number} clean=0 {ANN}"));
                    ("limit_reached", "limits.sessions_max".to_owned())
                }
                2 => {
                    site.world.send_bytes(&format!("{address}:{number}"), b"GET / HTTP/1.1\r\n\r\n");
                    ("connection_refused", "speaks HTTP".to_owned())
                }
                _ => {
                    let topic = format!("baker's/{}", random.below(3));
                    site.publish(&address, ANN, &topic);
                    ("publish_denied", topic)
                }
            };
            *expected.entry((address, kind, words)).or_default() += 1;
        }

        let rows = site.rows();
        for ((address, kind, words), count) in &expected {
            let found = rows
                .iter()
                .find(|row| row.address == *address && row.kind == *kind && row.reason.contains(words));
            assert_eq!(found.map(|row| row.count), Some(*count), "{kind} at {address}: {words}");
        }
        assert_eq!(rows.len(), expected.len(), "{rows:?}");
        assert!(site.world.gateway.view().client_error_counts().is_empty());
    });
}

#[test]
fn strangers_push_out_neither_an_error_nor_a_denied_topic_and_page_nobody() {
    let mut site = Site::new("");
    site.publish("10.0.0.1", ANN, "forbidden");
    let worker = site.connect("10.0.0.1", &format!("client=worker {ANN}"));
    site.world.send(&worker, "CONNECT client=again");

    for number in 0..600 {
        let address = if number < 100 { "10.0.0.1".to_owned() } else { format!("10.0.1.{}", number % 200) };
        site.connect(&address, &format!("client=c user=guess{number} password=wrong"));
        if number % 100 == 99 {
            assert_eq!(site.rows().len(), 2 + if number < 100 { 32 } else { 128 });
            site.wait(15);
        }
    }

    let oldest: Vec<_> = site.rows().into_iter().rev().take(2).map(|row| row.kind).collect();
    assert_eq!(oldest, ["publish_denied", "connection_closed"]);
    assert_eq!(site.world.gateway.view().denials()[0].what, "forbidden");
    assert_eq!(site.warnings(), [""; 0]);
}

#[test]
fn denied_readings_are_one_unbroken_warning_at_any_pace_until_their_cause_ends() {
    Seeds::new(0..effort(12, 120)).run(|seed| {
        let random = &mut Random::new(seed);
        let pace_min = [3, 15, 60, 24 * 60][usize::try_from(seed % 4).unwrap()] + random.below(5);
        let mut site = Site::new("");
        for earlier in 0..14 {
            site.publish("10.0.0.1", ANN, "sensors/a");
            site.wait(pace_min);
            let is_due = earlier >= 2 && earlier * pace_min >= 30;
            assert_eq!(site.warnings() == ["readings_denied ann"], is_due, "{earlier} at {pace_min} min");
        }

        match seed % 3 {
            0 => site.wait(pace_min + 30),
            1 => {
                site.world.setup.acl = Some(Acl::parse(b"user ann\ntopic sensors/#\n").unwrap());
                site.world.reload(parse_config(AUTH).unwrap());
            }
            _ => site.world.reload(parse_config("[ingest.readings]\ntopics = ['plant/#']").unwrap()),
        }
        assert_eq!(site.warnings(), [""; 0]);
    });
}

#[test]
fn unstored_topics_anonymous_clients_and_two_mishaps_page_nobody() {
    let mut site = Site::new("");
    for round in 0..12 {
        site.publish("10.0.0.1", ANN, "debug/a");
        site.publish("10.0.0.2", "", "sensors/a");
        for _ in 0..if round % 8 == 0 { 20 } else { 0 } {
            site.publish("10.0.0.1", ANN, "sensors/a");
        }
        site.wait(10);
        assert_eq!(site.warnings(), [""; 0]);
    }
}

#[test]
fn a_limit_that_refuses_for_half_an_hour_is_a_warning_until_there_is_room() {
    for key in ["sessions_max", "connections_max"] {
        let mut site = Site::new(&format!("[limits]\n{key} = 1"));
        site.connect("10.0.0.1", &format!("client=holder clean=0 {ANN}"));
        for minute in 0..40 {
            site.connect("10.0.0.2", &format!("client=new clean=0 {ANN}"));
            site.wait(1);
            let expected = (minute >= 30).then(|| format!("clients_refused limits.{key}"));
            assert_eq!(site.warnings(), expected.as_slice(), "minute {minute}");
        }

        site.wait(15);
        assert_eq!(site.warnings().len(), 1, "the gateway is still full");
        site.world.reload(parse_config(AUTH).unwrap());
        assert_eq!(site.warnings(), [""; 0]);
    }
}

#[test]
fn two_devices_with_one_identifier_are_listed_and_one_that_reconnects_is_not() {
    for (hosts, pause_min, named) in [
        ([1, 2, 1, 2, 1], 60, Some("10.0.0.1 and 10.0.0.2")),
        ([1, 1, 1, 1, 1], 0, Some("10.0.0.1 and 10.0.0.1")),
        ([1, 1, 1, 1, 1], 5, None),
        ([1, 2, 3, 4, 5], 0, None),
    ] {
        let mut site = Site::new("");
        for host in hosts {
            site.connect(&format!("10.0.0.{host}"), &format!("client=esp32 {ANN}"));
            site.wait(pause_min);
        }
        let rows = site.rows();
        assert_eq!(rows.is_empty(), named.is_none(), "{hosts:?}: {rows:?}");
        assert!(rows.iter().all(|row| row.reason.contains(named.unwrap()) && row.reason.contains("'esp32'")));
    }
}

#[test]
fn a_power_cut_ends_the_alarm_about_denied_readings_only_if_they_have_stopped() {
    let mut site = Site::new("[health]\npublish = 'health/{problem}'");
    let is_raised =
        |site: &Site| site.world.gateway.broker().retained_value("health/readings_denied:ann").is_some();
    for round in 0..30 {
        if round == 10 {
            site.world.cut_power();
        }
        site.publish("10.0.0.1", ANN, "sensors/a");
        site.wait(5);
        assert_eq!(is_raised(&site), round >= 6, "round {round}");
    }

    site.world.cut_power();
    site.wait(61);
    site.wait(1);
    assert!(!is_raised(&site));
}
