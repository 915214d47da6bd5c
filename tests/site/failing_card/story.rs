//! What a seed draws: the site, the failures of its card, and what happens during them.

use gatewayd_store::StoreOptions;
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::Setup;
use gatewayd_test_support::setup::parse_config;
use gatewayd_test_support::workers::SERIES_FILE;

use crate::story::{DAY_S, pick};

/// A rule watches the first, and a limit the second.
pub const SENSORS: [&str; 2] = ["sensors/freezer/1", "sensors/fridge/1"];
/// It reports so seldom that its newest reading is among the oldest of its collection.
pub const SLOW_SENSOR: &str = "sensors/cellar/1";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    ReadOnly,
    /// Files cannot grow.
    Full,
    /// This file alone takes no writes.
    File(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Fail(Failure),
    Heal,
    Pass {
        seconds: u64,
    },
    /// Readings with QoS 0, a thousand a second.
    Flood {
        readings: u64,
        padding_bytes: usize,
    },
    /// Readings with QoS 1, as far as the publisher's window allows.
    Log {
        readings: u64,
    },
    /// A few readings with QoS 1, and too little time afterwards for a flush.
    LogBriefly,
    /// [`SLOW_SENSOR`] reports this value.
    Report(u64),
    /// The power fails, and the card works at the next start. Nothing follows.
    CutPower,
    /// One of [`SENSORS`] is too warm for a minute.
    WarmSpell(&'static str),
    /// A persistent client subscribes with QoS 1, and never comes back.
    Abandon {
        filter: &'static str,
    },
}

#[derive(Debug)]
pub struct Layout {
    pub seed: u64,
    /// The protocol of the uplink to the cloud.
    pub protocol: &'static str,
    pub has_poll: bool,
    pub acknowledges_from_memory: bool,
    /// The files have their default sizes. Otherwise they are small, and there is no backlog.
    pub has_default_files: bool,
    /// `limits.memory_max` is reached before the bounds of the collection are.
    pub has_little_memory: bool,
}

#[derive(Debug)]
pub struct Story {
    pub layout: Layout,
    pub steps: Vec<Step>,
}

impl Layout {
    pub fn setup(&self) -> Setup {
        let cloud = if self.protocol == "mqtt5" {
            "[bridge.cloud]\nurl = 'mqtt://far.test'\ntopics = ['sensors/# out 1', 'alarms/# out 1', 'meters/# out 1']"
        } else {
            "[uplink.cloud]\nurl = 'amqp://far.test'\nsource = ['sensors/#', 'alarms/#', 'meters/#']"
        };
        let key = if self.acknowledges_from_memory { "acknowledge_from_memory = true" } else { "" };
        let mut toml = format!(
            "[gateway]\nid = 'north'\n[storage]\nbytes_per_day_budget = ''\n{key}\n[ingest.readings]\n\
             [rule.warm]\ntopics = ['sensors/freezer/+']\nraise = 'value > 5'\n\
             [caption.fridges]\ntopic = 'sensors/fridge/+'\nhigh = {{ value = 5 }}\n\
             [uplink.pager]\nurl = 'http://pager.test'\nsource = ['alarms/#']\n\
             {cloud}\nprotocol = '{}'\nheartbeat = '0s'\n",
            self.protocol
        );
        if self.has_little_memory {
            toml += "[limits]\nmemory_max = '10MiB'\n";
        }
        if self.has_poll {
            toml += "[ingest.meters]\ntopics = ['meters/#']\n[bus.plant]\nurl = 'tcp://meters.test'\n\
                     [poll.meters]\nbus = 'plant'\nunits = [1]\nevery = '30s'\npublish = 'meters/{unit}'\n\
                     fields.value.holding = 2\n";
        }

        let config = parse_config(&toml).unwrap_or_else(|mistakes| panic!("{mistakes}in\n{toml}"));
        let mut setup = Setup { series: true, expects_damage: true, seed: self.seed, ..Setup::of(config) };
        if self.has_default_files {
            setup.store = StoreOptions::default();
        }
        setup
    }
}

impl Story {
    pub fn draw(seed: u64) -> Self {
        let random = &mut Random::new(seed);
        let layout = Layout {
            seed,
            protocol: pick(random, &["mqtt5", "amqp091", "amqp10"]),
            has_poll: random.one_in(2),
            acknowledges_from_memory: random.one_in(3),
            has_default_files: random.one_in(2),
            has_little_memory: seed % 8 == 1,
        };

        let mut steps = Vec::new();
        for _ in 0..random.below(3) {
            steps.push(Step::Abandon { filter: pick(random, &["#", "#", "sensors/#", "alarms/#"]) });
        }
        // Otherwise the card of a new gateway fails, whose files have no spare pages.
        if !random.one_in(4) {
            let readings = if random.one_in(5) { 1500 } else { 30 };
            steps.extend([
                Step::Log { readings },
                Step::WarmSpell(pick(random, &SENSORS)),
                draw_pause(random),
            ]);
        }

        // The seed's number chooses the kind of the first failure and the size of its flood, so that a few seeds
        // cover every kind, and take a known time.
        let failure = match seed % 6 {
            0 | 1 => Failure::ReadOnly,
            2 => Failure::Full,
            3 => Failure::File(SERIES_FILE),
            4 => Failure::File("gateway.journal"),
            _ => draw_failure(random),
        };
        let padding_bytes = if layout.has_little_memory { 500 } else { 0 };
        let flood = match seed % 25 {
            6 => Step::Flood { readings: 72_000, padding_bytes: 500 },
            1 | 9 | 14 | 22 => Step::Flood { readings: 14_000 + random.below(2000), padding_bytes },
            _ => draw_flood(random),
        };
        steps.extend(draw_outage(random, failure, flood));
        if random.one_in(3) {
            let (failure, flood) = (draw_failure(random), draw_flood(random));
            steps.extend(draw_outage(random, failure, flood));
        }
        if seed.is_multiple_of(2) {
            steps.extend(overflowing_outage(seed % 4 == 2));
        }
        Self { layout, steps }
    }
}

fn draw_failure(random: &mut Random) -> Failure {
    let file = pick(random, &[SERIES_FILE, "gateway.journal", "gateway.redb", "backlog.redb"]);
    pick(random, &[Failure::ReadOnly, Failure::Full, Failure::File(file), Failure::File(file)])
}

/// A few large readings reach the bounds in bytes at little cost.
fn draw_flood(random: &mut Random) -> Step {
    Step::Flood { readings: 1 + random.below(600), padding_bytes: pick(random, &[0, 0, 2000, 30_000]) }
}

fn draw_pause(random: &mut Random) -> Step {
    Step::Pass { seconds: pick(random, &[660, 3600, 5 * 3600, DAY_S, 2 * DAY_S]) }
}

/// From a failure until the card has worked again for a while.
fn draw_outage(random: &mut Random, failure: Failure, flood: Step) -> Vec<Step> {
    let mut steps = vec![flood, draw_pause(random), Step::Log { readings: 1 + random.below(60) }];
    for _ in 0..random.below(5) {
        let choices = [
            draw_pause(random),
            Step::WarmSpell(pick(random, &SENSORS)),
            Step::Log { readings: 1 + random.below(60) },
            Step::Abandon { filter: "#" },
        ];
        steps.push(pick(random, &choices));
    }
    for last in 1..steps.len() {
        steps.swap(last, usize::try_from(random.below(last as u64 + 1)).unwrap());
    }

    // Both sensors get warm when the failure is at its oldest.
    steps.insert(0, Step::Fail(failure));
    steps.extend(SENSORS.map(Step::WarmSpell));
    steps.extend([Step::Heal, Step::Log { readings: 30 }, Step::WarmSpell(pick(random, &SENSORS))]);
    steps
}

/// The card fails while acknowledged readings wait for a flush, and then more arrive than their collection holds.
fn overflowing_outage(ends_with_cut: bool) -> [Step; 7] {
    [
        Step::Report(1),
        Step::LogBriefly,
        Step::Fail(Failure::ReadOnly),
        Step::Report(2),
        Step::Flood { readings: 600, padding_bytes: 30_000 },
        Step::WarmSpell(SENSORS[0]),
        if ends_with_cut { Step::CutPower } else { Step::Heal },
    ]
}
