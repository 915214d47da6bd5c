//! Tanks fill and drain while links, controllers, clocks and the power fail. The oracle knows only the tanks, the
//! number of commands and results, and the list of problems.

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::site::{Behaviour, Plan, Protocol, Site};

/// The longest wait of a bus or a driver before it connects again.
const RECONNECT_S: u64 = 31;

struct Story {
    site: Site,
    plan: Plan,
    random: Random,
    verify_s: u64,
    expire_s: u64,
    /// For each tank, the seconds for which it has overflowed while its readings arrived and no problem named it.
    unnoticed_s: Vec<u64>,
    /// Until then, readings may not arrive.
    readable_at_ms: u64,
    has_lost_power: bool,
}

pub fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}

impl Story {
    fn new(protocol: Protocol, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let plan = Plan {
            protocol,
            tanks: pick(&mut random, &[1, 2, 3, 3, effort(4, 30)]),
            every_s: pick(&mut random, &[2, 5, 8]),
            is_clock_trusted: random.below(3) > 0,
        };
        let verify_s = pick(&mut random, &[1, 5, 12, 20]);
        let expire_s = pick(&mut random, &[4, 10, 10]);
        let always = protocol == Protocol::Modbus && random.below(3) == 0;
        let keys =
            format!("verify = '{verify_s}s'\nexpire = '{expire_s}s'\nalways = {always}\nper_day_max = 10000");
        let site = Site::new(plan, &(plan.config() + &keys));
        let unnoticed_s = vec![0; plan.tanks];
        Self { site, plan, random, verify_s, expire_s, unnoticed_s, readable_at_ms: 0, has_lost_power: false }
    }

    fn disturb(&mut self) {
        use Behaviour::{Forgets, Obeys, Rejects, ReportsChanges};

        let Self { site, random, .. } = self;
        for tank in &mut site.tanks {
            tank.behaviour = pick(random, &[Obeys, Obeys, Rejects, Forgets, ReportsChanges]);
            tank.level = pick(random, &[tank.level, 5, 70, 100]);
            tank.run = pick(random, &[tank.run, 1]);
        }
        site.clock_lag_ms = None;
        match random.below(8) {
            0 => site.set_linked(false),
            1 => {
                site.cut_power();
                self.has_lost_power = true;
            }
            2 => site.world.reload(site.world.setup.config.clone()),
            3 => {
                site.world.now.wall_trusted = true;
                site.world.step_wall(3_600_000);
            }
            // The step keeps these readings live, since they stay newer than the last ones.
            4 if site.world.now.wall_trusted => {
                site.world.step_wall(15_000);
                site.clock_lag_ms = Some(15_000);
            }
            _ => site.set_linked(true),
        }
    }

    /// Lets the water flow, and checks both promises.
    fn run(&mut self, seconds: u64) {
        self.site.tanks.iter_mut().for_each(|tank| tank.writes.clear());
        for _ in 0..seconds {
            self.site.pass(1);
            for tank in &mut self.site.tanks {
                tank.level =
                    if tank.run == 1 { (tank.level + 2).min(100) } else { tank.level.saturating_sub(1) };
            }
            self.check_overflows();
        }

        // Beside the readings: a lost value is restored at once in each `verify`, and further repeats wait.
        let wait_s = self.verify_s.min(self.expire_s * 3 / 4);
        let explained = seconds.div_ceil(self.plan.every_s)
            + seconds.div_ceil(self.verify_s)
            + seconds.div_ceil(wait_s)
            + 1;
        for tank in &self.site.tanks {
            let writes = tank.writes.len() as u64;
            assert!(writes <= explained, "{writes} writes in {seconds} s, with {:?}", self.plan);
        }
    }

    fn check_overflows(&mut self) {
        let Self { site, plan, .. } = self;
        if !site.is_linked && plan.protocol != Protocol::Mqtt {
            self.readable_at_ms = site.now_ms + 1000 * RECONNECT_S;
        }
        let problems = site.problems();
        let counted =
            if problems.contains("more of this kind") { site.troubled_devices() } else { Vec::new() };
        for ((tank, unnoticed_s), unit) in site.tanks.iter().zip(&mut self.unnoticed_s).zip(1..) {
            let overflows = tank.level > 80 && tank.run == 1 && site.now_ms > self.readable_at_ms;
            let is_named =
                problems.contains(&format!("pump/{unit}:")) || counted.contains(&format!("pump/{unit}"));
            *unnoticed_s = if overflows && !is_named { *unnoticed_s + 1 } else { 0 };
            // A power cut or a reload may cost one attempt.
            let patience_s = 2 * (plan.every_s + self.verify_s) + 2 + plan.tanks as u64 / 5;
            assert!(
                *unnoticed_s <= patience_s,
                "tank {unit} overflows unnoticed: {tank:?}, {plan:?}\n{problems}"
            );
        }
    }

    /// Once all works again, every pump stops, no problem is left, and each command has had its result.
    fn recover(mut self) {
        let site = &mut self.site;
        site.set_linked(true);
        site.clock_lag_ms = None;
        site.tanks.iter_mut().for_each(|tank| tank.behaviour = Behaviour::Obeys);
        site.fill();
        site.pass(RECONNECT_S + self.plan.every_s + self.verify_s);
        site.tanks.iter_mut().for_each(|tank| tank.level = 50);
        site.pass(2 * self.verify_s + 10);

        assert!(site.tanks.iter().all(|tank| tank.run == 0), "a pump runs on, with {:?}", self.plan);
        assert_eq!(site.problems(), "");
        assert!(
            self.has_lost_power || site.commands == site.results.len(),
            "a command has no result, or two"
        );
    }
}

fn pumps_stop_or_are_named(protocol: Protocol) {
    Seeds::new(0..effort(3, 8)).run(|seed| {
        let mut story = Story::new(protocol, seed);
        for _ in 0..6 {
            story.disturb();
            let seconds = pick(&mut story.random, &[1, 7, 20, 50]);
            story.run(seconds);
        }
        story.recover();
    });
}

#[test]
fn pumps_stop_or_are_named_over_mqtt() {
    pumps_stop_or_are_named(Protocol::Mqtt);
}

#[test]
fn pumps_stop_or_are_named_over_modbus() {
    pumps_stop_or_are_named(Protocol::Modbus);
}

#[test]
fn pumps_stop_or_are_named_through_a_driver() {
    pumps_stop_or_are_named(Protocol::Driver);
}
