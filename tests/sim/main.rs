//! The simulator: the real gateway and its real store in a world of seeded misfortune.
//!
//! A seed decides everything: who takes part, what they do, how bytes are cut, when the power goes and what
//! is left of unsynced writes. One seed in eight runs twice, and both runs must have done the same. After the
//! misfortune comes a quiet phase in which everybody returns and all that is owed must arrive.
//!
//! ```text
//! SIM_SEED=17 SIM_TRACE=1 cargo test --test sim     one seed, readable
//! SIM_SEEDS=10000 cargo test --profile sim --test sim   many fresh seeds; SIM_FIRST=n: from n on
//! ```
//!
//! `seeds.txt` holds seeds that are run each time, one a line, with the fault that each once found. That
//! text begins with `hard:` for a seed that is to meet its `hardships`, as every fresh seed does. A change of the
//! gateway moves a seed's course, so a mended fault also needs a test of its own.

#![cfg_attr(clippy, expect(deprecated, reason = "the tests also show that released calls work"))]
#![allow(clippy::disallowed_methods, reason = "the environment chooses the seeds")]

mod amqp;
mod amqp_workload;
mod checker;
mod client;
mod configuration;
mod congestion;
mod damage;
mod expiry;
mod hardships;
mod liveness;
mod machine;
mod misfortune;
mod mistakes;
mod modbus;
mod model;
mod mutations;
mod network;
mod payload;
mod plan;
mod queues;
mod reading_ledger;
mod redis;
mod retained;
mod series;
mod streams;
mod trace;
mod uplink;
mod wills;
mod workload;
mod world;

use std::hash::{BuildHasher, RandomState};
use std::panic::{AssertUnwindSafe, catch_unwind};

use gatewayd_test_support::{disk, effort};

use mistakes::Mistake;
use trace::show;
use world::Outcome;

/// A second run only shows that the core is deterministic, so one seed in so many gets one.
const SEEDS_PER_SECOND_RUN: usize = 8;

/// A run that ends with damage at a start skips the last checks, so at most one run in so many may end that way.
const RUNS_PER_EXCUSED_RUN: u64 = 8;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// The seeds of `seeds.txt`, and whether each is marked to run with its hardships.
fn listed_seeds() -> impl Iterator<Item = (u64, bool)> {
    let lines = include_str!("seeds.txt").lines().filter_map(|line| line.split_once(' '));
    lines.filter_map(|(seed, why)| Some((seed.parse().ok()?, why.starts_with("hard:"))))
}

/// Makes a run's panic a finding like any other.
fn caught<T>(run: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let text = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(format!("a panic: {}", text.unwrap_or("see above")))
    })
}

fn try_run(seed: u64, mistake: Option<Mistake>, shown: bool) -> Result<Outcome, String> {
    caught(|| world::run(seed, mistake, shown))
}

fn run_once(seed: u64, shown: bool) -> Result<Outcome, String> {
    try_run(seed, None, shown).map_err(|wrong| format!("SIM_SEED={seed}: {wrong}"))
}

/// Runs a seed twice and compares.
fn run_twice(seed: u64, shown: bool) -> Result<Outcome, String> {
    let first = run_once(seed, shown)?;
    let second =
        try_run(seed, None, false).map_err(|wrong| format!("SIM_SEED={seed}, second run: {wrong}"))?;
    if first == second { Ok(first) } else { Err(format!("SIM_SEED={seed} differs: {first:?} {second:?}")) }
}

/// Runs seeds that must all hold. Returns the sum of their outcomes.
fn hold(seeds: impl Iterator<Item = u64>) -> Outcome {
    let mut failures = Vec::new();
    let mut total = Outcome::default();
    let mut runs: u64 = 0;
    for (index, seed) in seeds.enumerate() {
        runs += 1;
        let run = if index % SEEDS_PER_SECOND_RUN == 0 { run_twice } else { run_once };
        match run(seed, false) {
            Ok(outcome) => total.add(&outcome),
            Err(wrong) => {
                show(format_args!("{wrong}"));
                failures.push(wrong);
            }
        }
    }
    show(format_args!("{total:?}"));
    assert!(failures.is_empty(), "{} seeds failed, the first: {}", failures.len(), failures[0]);
    let excused = total.damage_reported + total.last_record_damaged;
    assert!(
        excused <= runs.div_ceil(RUNS_PER_EXCUSED_RUN),
        "{excused} of {runs} runs ended with damage at a start"
    );
    total
}

#[test]
fn seeds_of_the_list_hold() {
    if number("SIM_SEED").is_some() {
        return;
    }
    let total = hold(listed_seeds().map(|(seed, _)| seed));
    assert!(total.standbys > 0 && total.series_cuts > 0 && total.summaries > 0, "{total:?}");
}

/// A line in `seeds.txt` would take away the consumers without acknowledgements, and so change these runs.
#[test]
fn seeds_that_failed_as_fresh_ones_hold() {
    let seeds = [
        (95_451_660_219_751, "the power went while a session was above its bound and waited for rows"),
        (165_108_485_809_573, "one read was more than memory_max, on each connection of a client"),
        (165_108_485_807_882, "new connections overtook a publisher that waited for a checkpoint, for ever"),
        (95_451_660_216_115, "the power went during a rewrite, and the start knew of no damage"),
        (165_108_485_811_383, "the first batch of a rewrite went past the journal and ended the damage"),
        (159_133_816_846_352, "the model demanded the reading of a rejected publish"),
        (159_133_816_846_512, "the model did not expect a retained value's deletion in a receipt"),
        (125_927_551_924_356, "two read errors that passed counted as damage of the journal"),
        (57_309_393_580_159, "a rule's summary came in the round after which all was to be at rest"),
        (76_895_299_654_206, "the model demanded the old order of a named queue after a rewrite and a start"),
        (260_595_459_647_048, "a flush on request stored readings whose receipt was not on flash yet"),
        (108_247_346_138_057, "a purge of an empty queue did not wait for an acknowledgement's write"),
        (42_408_848_618_920, "the model did not count summaries against the bound of a session"),
        (132_386_771_930_211, "the model learned of an AMQP 1.0 session's end only from the answer"),
        (7_606_544_438_739, "a damaged record before an unfinished one was not reported"),
        (
            32_214_546_282_738,
            "a consumer left a queue whose last message had no row, which mixed up later ones",
        ),
    ];
    for (seed, why) in seeds.into_iter().filter(|_| number("SIM_SEED").is_none()) {
        run_once(seed, false).unwrap_or_else(|wrong| panic!("{wrong}; it once failed since {why}"));
    }
}

/// Few seeds have a quorum queue, so these are picked out.
#[test]
fn seeds_with_a_quorum_queue_hold() {
    let has_one = |seed: &u64| world::plan_of(*seed).0.amqp.iter().any(|profile| profile.keeps_dead);
    let count = if number("SIM_SEED").is_some() { 0 } else { effort(2, 20) };
    hold((2_000_000..).filter(has_one).zip(0..count).map(|(seed, _)| seed));
}

#[test]
fn fresh_seeds_hold() {
    if let Some(seed) = number("SIM_SEED") {
        let outcome =
            run_twice(seed, number("SIM_TRACE").is_some()).unwrap_or_else(|wrong| panic!("{wrong}"));
        show(format_args!("SIM_SEED={seed}: {outcome:?}"));
        return;
    }
    // The usual run repeats itself, so that a commit passes or fails for good. A longer one explores, and
    // names its failures.
    let explored = number("SIM_SEEDS").map(|_| RandomState::new().hash_one("seeds") >> 16);
    let first = number("SIM_FIRST").or(explored).unwrap_or(1_000_007);
    hold(first..first + number("SIM_SEEDS").unwrap_or_else(|| effort(8, 80)));
}
