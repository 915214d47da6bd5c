//! Random conversations with the broker and its store, compared with plain queues in memory.
//!
//! | variable | meaning |
//! |---|---|
//! | `MODEL_SEED` | the first seed; alone, the only one |
//! | `MODEL_SEEDS` | the number of seeds |
//! | `MODEL_TRACE=1` | prints the scenario, the operations and the deliveries |

mod account;
mod checks;
pub mod daemon;
mod driver;
pub mod failure;
mod item;
mod limits;
mod operation;
mod reference;
mod scenario;
mod subject;

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;

use driver::Driver;
use failure::{Failure, Kind, Outcome};
use operation::Operation;
use scenario::Scenario;

#[test]
fn queues_with_a_backlog_agree_with_the_model() {
    run("queues_with_a_backlog", effort(30, 200), |_| {});
}

/// If a seed fails here too, the fault is in a queue rule or in the model, and not in the backlog.
#[test]
fn queues_in_memory_agree_with_the_model() {
    run("queues_in_memory", effort(10, 50), Scenario::keep_in_memory);
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}: write a number")))
}

fn run(test: &str, default_count: u64, adjust: fn(&mut Scenario)) {
    let first = variable("MODEL_SEED");
    let count = variable("MODEL_SEEDS").or_else(|| first.map(|_| 1)).unwrap_or(default_count);
    let first = first.unwrap_or(0);

    let mut failed: BTreeMap<Kind, Vec<(u64, String)>> = BTreeMap::new();
    let mut with_loss = 0;
    for (seed, outcome) in play_all(first..first + count, adjust) {
        match outcome {
            Ok(has_loss) => with_loss += u64::from(has_loss),
            Err(Failure { kind, text }) => failed.entry(kind).or_default().push((seed, text)),
        }
    }

    let failures: usize = failed.values().map(Vec::len).sum();
    println!("{failures} of {count} seeds fail; {with_loss} pass with a loss for a shared limit");
    for (kind, all) in &failed {
        let seeds: Vec<_> = all.iter().map(|(seed, _)| seed).take(10).collect();
        println!("{kind:?}: {} seeds, first {seeds:?}", all.len());
        all.iter().take(3).for_each(|(seed, text)| println!("    seed {seed}, {text}"));
        println!("    MODEL_SEED={} MODEL_TRACE=1 cargo test --test core model::{test}", seeds[0]);
    }
    assert_eq!(failures, 0, "seeds differ from the model");
}

/// Spreads the seeds over the cores. A panic fails only its own seed.
fn play_all(seeds: Range<u64>, adjust: fn(&mut Scenario)) -> BTreeMap<u64, Outcome<bool>> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let play_one = |seed| {
        let panicked = |_| Err(Failure { kind: Kind::Panic, text: "see above".into() });
        (seed, std::panic::catch_unwind(|| play(seed, adjust)).unwrap_or_else(panicked))
    };

    std::thread::scope(|scope| {
        let parts = (0..threads).map(|thread| seeds.clone().skip(thread).step_by(threads));
        let running: Vec<_> =
            parts.map(|part| scope.spawn(move || Vec::from_iter(part.map(play_one)))).collect();
        running.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// Plays one conversation. True if it had a justified loss for a shared limit.
fn play(seed: u64, adjust: fn(&mut Scenario)) -> Outcome<bool> {
    let mut random = Random::new(seed);
    let mut scenario = Scenario::draw(&mut random);
    adjust(&mut scenario);
    let is_traced = variable("MODEL_TRACE") == Some(1);
    if is_traced {
        println!("seed {seed}: {:?}", scenario.site);
        scenario.queues.iter().for_each(|plan| println!("{plan:?}"));
    }

    let mut driver = Driver::new(seed, &scenario, is_traced)?;
    for _ in 0..scenario.site.operations {
        driver.perform(Operation::draw(&mut random, &scenario))?;
    }
    driver.finish()
}
