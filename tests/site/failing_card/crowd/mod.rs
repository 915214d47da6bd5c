//! Days on a read-only card, with a crowd of sensors that sleep, reconnect and change their IDs.
//!
//! The oracle knows only what clients and the operator see. A new pager can connect and hears of each warm spell, a
//! client that has gone leaves no connection, one that waits at its window stays, memory is bounded, and an
//! acknowledgement means what the settings and the problem say.

mod sensor;

use std::collections::BTreeSet;

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_test_support::setup::parse_config;

use super::ledger::{Ledger, number_in};
use crate::story::pick;
use sensor::{Kind, Reading, Sensor};

/// Each has a route for the topics under its name. The last route may have an interval.
const COLLECTIONS: [&str; 3] = ["sensors", "meters", "trends"];
const KINDS: [Kind; 7] = [
    Kind::Mqtt { qos: 0, is_clean: true },
    Kind::Mqtt { qos: 1, is_clean: true },
    Kind::Mqtt { qos: 1, is_clean: false },
    Kind::Mqtt { qos: 2, is_clean: true },
    Kind::Mqtt { qos: 2, is_clean: false },
    Kind::AmqpConfirms,
    Kind::AmqpTransactions,
];
const LARGE_BYTES: usize = 20_000;
/// More replies than the gateway holds for one connection of MQTT.
const FLOOD_READINGS: usize = 6000;
/// What the heap may grow by. The window has 6 MiB.
const GROWTH_BYTES_MAX: i64 = 14 << 20;

struct Site {
    world: World,
    random: Random,
    acknowledges_from_memory: bool,
    has_interval: bool,
    is_read_only: bool,
    /// These stay, and repeat what has no answer when they reconnect.
    steady: Vec<Sensor>,
    visitors: Vec<Sensor>,
    sent: usize,
    sent_to_trends: u64,
    /// The readings whose acknowledgement has said that they are on flash.
    promised: Vec<Reading>,
    checks: Ledger,
}

#[test]
fn a_new_pager_hears_of_each_warm_spell_after_days_on_a_read_only_card() {
    Seeds::new(0..effort(2, 4)).run(|seed| {
        let mut site = Site::start(seed);
        site.fail();

        let mut growth_bytes = 0;
        for day in 0..3 {
            site.checks.step = format!("day {day}");
            let heap = allocation_counter::measure(|| {
                match (day, seed % 4) {
                    (1, 0) => site.flood(700, LARGE_BYTES),
                    (1, 2) => site.flood(FLOOD_READINGS, 0),
                    _ => {}
                }
                site.pass_day();
            });
            growth_bytes += heap.bytes_current;
            site.checks.check("memory", growth_bytes <= GROWTH_BYTES_MAX, || format!("{growth_bytes} bytes"));
            site.check_connections();
            site.check_warm_spell();
            site.check_problem();
        }

        site.checks.step = "when the card works".to_owned();
        site.heal();
        site.check_promises();
        assert!(site.checks.violations.is_empty(), "{:#?}", site.checks.violations);
    });
}

impl Site {
    fn start(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let (acknowledges_from_memory, has_interval) = (seed % 4 == 1, seed.is_multiple_of(3));
        let mut toml = format!(
            "[storage]\nbytes_per_day_budget = ''\nacknowledge_from_memory = {acknowledges_from_memory}\n\
             [limits]\nconnections_max = 20\n[queue.session]\nmessages_max = 100000\nbytes_max = '64MiB'\n\
             [rule.warm]\ncollection = 'sensors'\ntopics = ['sensors/freezer/+']\nraise = 'value > 5'\n"
        );
        if random.one_in(2) {
            toml += "[uplink.offline]\nurl = 'amqp://far.test'\nsource = ['meters/#']\n";
        }
        toml.extend(COLLECTIONS.map(|name| format!("[ingest.{name}]\ntopics = ['{name}/#']\n")));
        if has_interval {
            toml += "durability = '60s'\n";
        }
        let config = parse_config(&toml).unwrap_or_else(|mistakes| panic!("{mistakes}in\n{toml}"));
        let mut setup = Setup { series: true, expects_damage: true, seed, ..Setup::of(config) };
        setup.store.backlog_bytes_max = 64 << 20;

        let mut world = World::new(setup);
        world.send("absent", "CONNECT client=absent clean=0 keep_alive=0");
        world.send("absent", "SUBSCRIBE id=1 filter=sensors/# qos=1 filter=orders/# qos=1");
        world.reset("absent");
        let steady = KINDS.iter().enumerate();
        let steady = steady.map(|(at, kind)| Sensor::new(&mut world, format!("steady{at}"), *kind)).collect();
        Self {
            world,
            random,
            acknowledges_from_memory,
            has_interval,
            is_read_only: false,
            steady,
            visitors: Vec::new(),
            sent: 0,
            sent_to_trends: 0,
            promised: Vec::new(),
            checks: Ledger::default(),
        }
    }

    /// The card turns read-only while a reading waits for a flush.
    fn fail(&mut self) {
        for is_read_only in [false, true] {
            self.is_read_only = is_read_only;
            self.world.disk.set_read_only(is_read_only);
            let reading = self.reading("sensors", 0);
            self.steady[1].publish(reading);
            self.pass(2);
        }
    }

    fn reading(&mut self, root: &str, padding_bytes: usize) -> Reading {
        self.sent += 1;
        self.sent_to_trends += u64::from(root == "trends");
        Reading { number: self.sent, topic: format!("{root}/{}", self.sent % 3), value: 1, padding_bytes }
    }

    /// Only the absent session takes `orders`.
    fn draw_reading(&mut self) -> Reading {
        let root = pick(&mut self.random, &["sensors", "meters", "trends", "orders"]);
        let padding_bytes = pick(&mut self.random, &[0, LARGE_BYTES, LARGE_BYTES, LARGE_BYTES]);
        self.reading(root, padding_bytes)
    }

    fn new_visitor(&mut self) -> Sensor {
        Sensor::new(&mut self.world, format!("visitor{}", self.sent), pick(&mut self.random, &KINDS))
    }

    fn pass_day(&mut self) {
        for _ in 0..12 {
            let mut visitor = self.new_visitor();
            (0..visitor.window()).for_each(|_| visitor.publish(self.draw_reading()));
            visitor.has_left = true;
            self.visitors.push(visitor);
            self.pass(13);

            for at in 0..self.steady.len() {
                if self.steady[at].waiting.len() < self.steady[at].window() {
                    let reading = self.draw_reading();
                    self.steady[at].publish(reading);
                }
            }
            self.pass(7200);
        }

        // One sensor gives up waiting. The repeats would upset the count of readings with an interval.
        if !self.has_interval {
            let at = usize::try_from(self.random.below(KINDS.len() as u64)).expect("an index");
            self.steady[at].has_left = true;
            self.pass(1);
            self.steady[at].connect(&mut self.world);
            self.pass(1);
        }
    }

    /// A client without a window, which stays for as long as it may.
    fn flood(&mut self, readings: usize, padding_bytes: usize) {
        self.visitors.push(Sensor::new(&mut self.world, "flood".into(), KINDS[1]));
        for _ in 0..readings / 20 {
            let burst = Vec::from_iter((0..20).map(|_| self.reading("orders", padding_bytes)));
            let Some(flood) = self.visitors.iter_mut().find(|visitor| visitor.name == "flood") else { break };
            burst.into_iter().for_each(|reading| flood.publish(reading));
            self.settle();
        }
        let is_connected = self.visitors.iter().any(|visitor| visitor.name == "flood");
        let is_right = is_connected == (readings < FLOOD_READINGS);
        self.checks.check("flood", is_right, || format!("connected after {readings}: {is_connected}"));
    }

    fn check_connections(&mut self) {
        let gone = self.visitors.iter().filter(|visitor| visitor.has_left).count();
        self.checks.check("gone clients", gone == 0, || format!("{gone} still have a connection"));
        for Sensor { kind, connection, waiting, .. } in &self.steady {
            self.checks.check("live clients", connection.is_some(), || format!("{kind:?} was closed"));
            let must_be_answered = self.acknowledges_from_memory || !self.is_read_only;
            self.checks.check("stall", waiting.is_empty() || !must_be_answered, || format!("{kind:?} waits"));
        }
    }

    fn check_warm_spell(&mut self) {
        let is_accepted = self.world.accept("pager");
        self.checks.check("pager", is_accepted, || "it cannot connect".to_owned());
        if !is_accepted {
            return;
        }
        self.world.send("pager", "CONNECT client=pager keep_alive=0");
        self.world.send("pager", "SUBSCRIBE id=1 filter=alarms/# qos=0");

        for kind in KINDS {
            let topic = format!("sensors/freezer/{}", self.sent);
            let mut freezer = Sensor::new(&mut self.world, format!("freezer{}", self.sent), kind);
            freezer.publish(Reading { topic: topic.clone(), value: 9, ..self.reading("sensors", 0) });
            freezer.has_left = true;
            self.visitors.push(freezer);
            self.pass(2);

            let pages = self.world.lines_of("pager");
            let is_paged = pages.iter().any(|page| page.contains(&topic) && page.contains("raised"));
            self.checks.check("alarm", is_paged, || format!("none for {kind:?}"));
        }
        self.world.reset("pager");
    }

    fn check_problem(&mut self) {
        let problems = self.world.gateway.view().problems(self.world.now);
        let Some(problem) = problems.iter().find(|problem| problem.name == "flash_fails") else {
            return self.checks.check("problem", false, || format!("{problems:?}"));
        };
        let text = format!("{problem:?}");
        let is_from_memory = self.acknowledges_from_memory || self.has_interval;
        self.checks.check("problem", text.contains("come from memory") == is_from_memory, || text.clone());

        if self.has_interval && !self.acknowledges_from_memory {
            let receipts = self.world.gateway.broker().loss_receipts();
            let lost: u64 =
                receipts.filter(|one| one.queue.ends_with("trends")).map(|one| one.messages).sum();
            let amount = format!("loses {} messages", self.sent_to_trends - lost);
            self.checks.check("amount", text.contains(&amount), || format!("{amount}: {text}"));
        }
    }

    fn heal(&mut self) {
        self.world.disk.set_read_only(false);
        self.is_read_only = false;
        (0..6).for_each(|_| self.pass(20));
        for sensor in self.steady.iter_mut().filter(|sensor| sensor.connection.is_none()) {
            sensor.connect(&mut self.world);
        }
        (0..24).for_each(|_| self.pass(1));
        self.check_connections();
    }

    /// After a power cut, each acknowledged reading is in its collection, and reaches the absent session.
    fn check_promises(&mut self) {
        self.world.cut_power();
        let mut stored = BTreeSet::new();
        for collection in COLLECTIONS {
            let query = self.world.workers.query(collection, |item| {
                stored.insert(number_in(&String::from_utf8_lossy(item.payload)));
                true
            });
            self.checks.check("query", query.is_ok(), || format!("{query:?}"));
        }

        let mut delivered = BTreeSet::new();
        self.world.send("absent", "CONNECT client=absent clean=0 keep_alive=0");
        let mut lines = self.world.lines_of("absent");
        while !lines.is_empty() {
            for line in lines.iter().filter(|line| line.starts_with("PUBLISH")) {
                delivered.insert(number_in(line));
                let identifier = line.split(' ').find(|word| word.starts_with("id=")).unwrap();
                self.world.queue("absent", &format!("PUBACK {identifier}"));
            }
            self.world.pass(std::time::Duration::from_secs(1));
            lines = self.world.lines_of("absent");
        }

        for Reading { number, topic, .. } in &self.promised {
            let is_kept = match topic.split('/').next() {
                Some("orders") => delivered.contains(number),
                Some("sensors") => delivered.contains(number) && stored.contains(number),
                _ => stored.contains(number),
            };
            self.checks.check("promise", is_kept, || format!("{number} on {topic} is acknowledged and lost"));
        }
    }

    /// Timers fire late: days of retries every few seconds would take too long.
    fn pass(&mut self, seconds: u64) {
        self.settle();
        self.world.now.mono.0 += seconds * 1_000_000;
        self.world.now.wall.0 += seconds * 1000;
        self.settle();
    }

    fn settle(&mut self) {
        let mut acknowledged = Vec::new();
        let mut has_moved = true;
        while has_moved {
            self.world.settle();
            has_moved = false;
            for sensor in self.steady.iter_mut().chain(&mut self.visitors) {
                has_moved |= sensor.exchange(&mut self.world, &mut acknowledged);
                has_moved |= sensor.connection.is_some_and(|id| self.world.gateway.awaits_turn(id));
            }
        }
        self.visitors.retain(|visitor| visitor.connection.is_some());

        for reading in acknowledged {
            let has_interval = self.has_interval && reading.topic.starts_with("trends");
            if !self.acknowledges_from_memory && !has_interval {
                self.checks.check("early acknowledgement", !self.is_read_only, || format!("{reading:?}"));
                self.promised.push(reading);
            }
        }
    }
}
