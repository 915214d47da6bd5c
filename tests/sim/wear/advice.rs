//! The same seeded site runs with and without a piece of advice, and the disk counts the bytes of both.

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{self, Seeds};
use gatewayd_test_support::setup::parse_config;

use super::load::{COLLECTION, Load, LoadedSite, number_of};
use crate::trace::show;
use crate::uplink::site::AMQP;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const ALARM: &str = "[rule.warm]\nraise = 'temperature > 9000'\n";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Uplink {
    None,
    Online,
    Offline,
}

/// A site and its traffic. An interval of `None` is `durability = "ack"`.
#[derive(Clone, Copy, Debug)]
struct Scenario {
    load: Load,
    duration: Duration,
    ballast_mib: u64,
    /// Further tables of the configuration.
    tables: &'static str,
    uplink: Uplink,
    route_interval: Option<Duration>,
    uplink_interval: Option<Duration>,
}

/// Ten sensors with a reading a minute each.
const TRICKLE: Scenario = Scenario {
    load: Load { sensors: 10, readings_per_minute: 10, together: 1, qos: 1 },
    duration: HOUR,
    ballast_mib: 0,
    tables: "",
    uplink: Uplink::None,
    route_interval: None,
    uplink_interval: None,
};

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}

impl Scenario {
    fn generate(random: &mut Random) -> Self {
        let readings_per_minute = pick(random, &[1, 3, 10, 10, 60, 180, 600, 1100, 1800]);
        let sensors = pick(random, &[1, 10, 40, 100]).min(readings_per_minute);
        let together = pick(random, &[1, sensors]);
        let seconds = (effort(300, 5000) * 60 / readings_per_minute).min(effort(1800, 3 * 3600));
        Self {
            load: Load { sensors, readings_per_minute, together, qos: pick(random, &[0, 1, 1]) },
            duration: Duration::from_secs(seconds + random.below(seconds / 4)),
            ballast_mib: pick(random, &[0, 0, effort(0, 24)]),
            tables: pick(random, &["", "", ALARM]),
            uplink: pick(random, &[Uplink::None, Uplink::None, Uplink::Online, Uplink::Offline]),
            ..TRICKLE
        }
    }

    fn config_text(&self) -> String {
        let durability = |interval: Option<Duration>| match interval {
            Some(interval) => format!("durability = '{}ms'\n", interval.as_millis()),
            None => String::new(),
        };
        let uplink = match self.uplink {
            Uplink::None => String::new(),
            Uplink::Online | Uplink::Offline => format!("{AMQP}{}", durability(self.uplink_interval)),
        };
        format!(
            "[ingest.readings]\ntopics = ['sensors/#']\n{}{uplink}{}",
            durability(self.route_interval),
            self.tables
        )
    }

    fn start(&self) -> LoadedSite {
        let mut loaded = LoadedSite::new(parse_config(&self.config_text()).unwrap(), self.load);
        loaded.add_ballast(self.ballast_mib);
        match self.uplink {
            Uplink::None => {}
            Uplink::Online => loaded.site.go_online(),
            // Chance decides when the first moves to the backlog happen, and they outweigh a short run.
            Uplink::Offline => loaded.warm_up(),
        }
        loaded
    }

    /// The bytes that the scenario writes. It ends with a power cut, which may lose only what the settings allow.
    fn bytes_written(&self) -> u64 {
        let mut loaded = self.start();
        let bytes = loaded.run(self.duration);
        let cut_at = loaded.site.world.now.mono;
        loaded.site.restart(World::cut_power);

        // Without an interval a reading is on flash within a second, whatever its QoS.
        let safe = |interval: Option<Duration>| {
            0..loaded.sent_at.partition_point(|at| *at + interval.unwrap_or(SECOND) <= cut_at)
        };
        let stored = loaded.stored(COLLECTION);
        assert!(stored.values().all(|count| *count == 1), "a reading is stored twice: {self:?}");
        assert_eq!(
            safe(self.route_interval).find(|number| !stored.contains_key(number)),
            None,
            "lost: {self:?}"
        );

        if self.uplink != Uplink::None {
            loaded.site.go_online();
            loaded.site.pass(60);
            let bodies = loaded.site.cloud.bodies();
            let sent: BTreeSet<usize> = bodies.iter().map(|body| number_of(body.as_bytes())).collect();
            assert_eq!(
                safe(self.uplink_interval).find(|number| !sent.contains(number)),
                None,
                "unsent: {self:?}"
            );
        }
        bytes
    }

    fn assert_writes_no_more_than(&self, plain_bytes: u64) {
        let bytes = self.bytes_written();
        if seeds::is_traced() {
            show(format_args!("{bytes} bytes against {plain_bytes}: {self:?}"));
        }
        // Where advice saves nothing, other timing still moves a few pages in either direction.
        assert!(bytes <= plain_bytes + plain_bytes / 50, "{bytes} bytes against {plain_bytes}: {self:?}");
    }
}

#[test]
fn an_interval_writes_no_more_than_ack_and_loses_no_more_than_itself() {
    Seeds::new(0..effort(2, 20)).run(|seed| {
        let random = &mut Random::new(seed);
        let plain = Scenario::generate(random);
        let interval_ms = pick(random, &[100, 1000, 5000, 30_000, 60_000, 60_000, 300_000, 3_600_000]);

        // "ack" gives QoS 0 a second, so a shorter interval asks for more durability, not for less.
        let interval =
            Some(Duration::from_millis(interval_ms.max(if plain.load.qos == 0 { 1000 } else { 0 })));
        let (route_interval, uplink_interval) = match plain.uplink {
            Uplink::None => (interval, None),
            _ => pick(
                random,
                &[(interval, interval), (interval, interval), (interval, None), (None, interval)],
            ),
        };
        Scenario { route_interval, uplink_interval, ..plain }
            .assert_writes_no_more_than(plain.bytes_written());
    });
}

/// `doctor` and the problem `budget_overspent` advise this.
#[test]
fn qos_0_writes_no_more_than_qos_1() {
    Seeds::new(0..effort(1, 5)).run(|seed| {
        let scenario = Scenario::generate(&mut Random::new(seed));
        let [advised, plain] = [0, 1].map(|qos| Scenario { load: Load { qos, ..scenario.load }, ..scenario });
        advised.assert_writes_no_more_than(plain.bytes_written());
    });
}

#[test]
fn a_small_flash_budget_writes_no_more_than_the_default() {
    Seeds::new(0..effort(1, 5)).run(|seed| {
        let plain = Scenario { tables: "", ..Scenario::generate(&mut Random::new(seed)) };
        let advised = Scenario { tables: "[storage]\nbytes_per_day_budget = '8MiB'\n", ..plain };
        let [bytes, plain_bytes] = [advised, plain].map(|scenario| scenario.start().run(scenario.duration));
        assert!(bytes <= plain_bytes, "{bytes} bytes against {plain_bytes}: {plain:?}");
    });
}

/// `WEAR_FULL_MIB` sets the size of `series.redb`.
#[test]
fn a_trickle_with_an_interval_costs_a_page_for_each_interval_and_a_flush_an_hour() {
    let ballast_mib = seeds::number("WEAR_FULL_MIB").unwrap_or_else(|| effort(0, 64));
    let hours = effort(1, 12);
    for (route_interval, megabytes_max) in [(None, 70), (Some(MINUTE), 14), (Some(5 * MINUTE), 10)] {
        let mut loaded = Scenario { ballast_mib, route_interval, ..TRICKLE }.start();
        // The first flushes after a start are not rationed.
        loaded.run(15 * MINUTE);
        let bytes_a_day = loaded.run(hours * HOUR) * u64::from(24 / hours);
        show(format_args!("interval {route_interval:?}, {ballast_mib} MiB: {} kB a day", bytes_a_day / 1000));
        assert!(bytes_a_day <= megabytes_max * 1_000_000);
    }
}

/// A rule that cannot find its last reading after a power cut reads all unflushed ones again.
#[test]
fn a_power_cut_late_in_a_trickle_makes_a_rule_repeat_nothing() {
    let tables = "[rule.copy]\ncollection = 'readings'\nwhere = 'number >= 0'\npublish = 'copies/{topic}'\n\
                  [ingest.copies]\ntopics = ['copies/#']\ncollection = 'copies'\n";
    let mut loaded = Scenario { tables, route_interval: Some(5 * MINUTE), ..TRICKLE }.start();
    loaded.run(22 * MINUTE);
    loaded.site.pass(2);
    loaded.site.restart(World::cut_power);
    loaded.site.pass(5);
    assert_eq!(loaded.stored("copies"), (0..loaded.sent_at.len()).map(|number| (number, 1)).collect());
}

#[test]
fn a_shorter_interval_holds_from_the_reload_on() {
    for route_interval in [Some(SECOND), None] {
        let mut loaded = Scenario { route_interval: Some(HOUR), ..TRICKLE }.start();
        loaded.run(15 * MINUTE);
        loaded.site.reload(&Scenario { route_interval, ..TRICKLE }.config_text());
        loaded.run(2 * SECOND);
        loaded.site.restart(World::cut_power);
        assert_eq!(loaded.stored(COLLECTION).len(), loaded.sent_at.len());
    }
}

#[test]
fn readings_that_a_flush_stores_in_time_skip_the_journal() {
    let load = Load { sensors: 50, readings_per_minute: 1200, together: 50, qos: 1 };
    let mut loaded = Scenario { load, tables: ALARM, route_interval: Some(MINUTE), ..TRICKLE }.start();
    loaded.run(90 * SECOND);
    let journal_bytes =
        |loaded: &LoadedSite| loaded.site.world.disk.bytes_written_by_file()["gateway.journal"];
    let before = journal_bytes(&loaded);
    loaded.run(effort(1, 3) * MINUTE);
    let bytes = journal_bytes(&loaded) - before;
    assert!(bytes <= 6 * 4096, "{bytes} bytes, where only the rule saves its place");
}
