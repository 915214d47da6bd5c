//! Hardships of size, clocks and resources. They draw from a sequence of their own, so a seed's plan stays
//! what it is.

use gatewayd_base::random::Random;
use gatewayd_test_support::workers::SERIES_FILE;

use crate::model::Check;
use crate::plan::Plan;
use crate::world::World;

const YEAR_MS: i64 = 365 * 86_400_000;

/// Each is part of about a quarter of the runs.
#[derive(Debug)]
pub struct Hardships {
    random: Random,
    /// Bodies of every order of size, and memory for only a few of the largest.
    many_sizes: bool,
    /// Starts with a clock that is years off, and steps when it is synchronised. In between it runs evenly,
    /// as the daemon's does.
    pub wrong_years: bool,
    scarce_descriptors: bool,
    abandoned_queries: bool,
    short_turns: bool,
    /// Starts at which the series store does not open, so that its worker stands by.
    standbys: bool,
    /// Connections that break beside a consumer without acknowledgements. Every seed that is not pinned has them.
    no_ack_consumers: bool,
}

impl Hardships {
    pub fn of(seed: u64, plan: &mut Plan) -> Self {
        let mut random = Random::new(seed.rotate_left(32));
        // A seed of the list keeps the plan with which it found a fault.
        let is_fresh = crate::listed_seeds().all(|(listed, hard)| listed != seed || hard);
        let [many_sizes, wrong_years, scarce_descriptors, abandoned_queries, short_turns, standbys] =
            std::array::from_fn(|_| is_fresh && random.below(4) == 0);
        if many_sizes {
            plan.policy.memory_max = 40_000 + random.below(120_000);
        }
        let is_pinned =
            seed <= crate::mutations::SEEDS_MAX || crate::listed_seeds().any(|(listed, _)| listed == seed);
        Self {
            random,
            many_sizes,
            wrong_years,
            scarce_descriptors,
            abandoned_queries,
            short_turns,
            standbys,
            no_ack_consumers: !is_pinned,
        }
    }

    /// The size of the next body, where this run decides it.
    pub fn body_bytes(&mut self) -> Option<u64> {
        let order = self.random.below(16);
        self.many_sizes.then(|| self.random.below(1 << order))
    }

    /// The file that takes no writes during the next start and for a while after it.
    pub fn unwritable_at_start(&mut self) -> Option<&'static str> {
        (self.standbys && self.random.below(2) == 0).then_some(SERIES_FILE)
    }

    /// How far an untrusted clock is off, where this run decides it.
    pub fn clock_error_ms(&mut self) -> Option<i64> {
        self.wrong_years.then(|| (self.random.below(41).cast_signed() - 20) * YEAR_MS)
    }
}

impl World {
    pub fn hardship(&mut self) -> Check {
        let hardships = &mut self.hardships;
        match hardships.random.below(100) {
            0 if hardships.scarce_descriptors => {
                self.trace.note(format_args!("descriptors run out"));
                self.machine.disk.set_out_of_descriptors(true);
            }
            1..=2 => self.machine.disk.set_out_of_descriptors(false),
            3 => self.machine.disk.set_unwritable(None),
            4..=6 if hardships.abandoned_queries => {
                let wanted = 1 + hardships.random.below(5);
                return self.machine.abandon_query(wanted);
            }
            7..12 if hardships.short_turns => self.machine.gateway.set_turn_work(hardships.random.below(8)),
            chance @ 12..15 if hardships.no_ack_consumers && !self.amqp.is_empty() => {
                return self.lose_no_ack_consumer(usize::try_from(chance).unwrap_or(0) % self.amqp.len());
            }
            _ => {}
        }
        Ok(())
    }
}
