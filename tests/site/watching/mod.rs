//! No point goes unwatched: an operator names, limits, groups and replaces sensors of several makes, which thaw, fail
//! and die, while the power comes and goes.
//!
//! The oracle knows only what the operator has meant and what the sensors have sent. A point that is beyond its limit
//! for its delay and within its hours, or without data for its no-data time, is in alarm or is named in a problem.
//!
//! ```text
//! SEEDS=300 cargo test --test site watching                   many stories
//! SEED=17 cargo test --test site watching::a_point -- --nocapture   one, with its steps if it fails
//! ```

mod equivalence;
mod oracle;
mod player;
mod story;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

use player::{Tally, play};
use story::Story;

#[test]
fn a_point_in_trouble_is_in_alarm_or_named_in_a_problem() {
    let tallies = Seeds::new(0..effort(4, 24)).run(|seed| {
        let story = Story::draw(seed);
        play(&story, true).unwrap_or_else(|violation| panic!("{violation}\n{story}"))
    });

    // A story in which nothing goes wrong would pass too.
    let sum = |count: fn(&Tally) -> u32| tallies.iter().map(count).sum::<u32>();
    let sums = [sum(|one| one.alarmed), sum(|one| one.named), sum(|one| one.resolved), sum(|one| one.fine)];
    assert!(is_replay() || !sums.contains(&0), "{sums:?}");
}

#[test]
fn stories_that_once_failed() {
    // Limits for the field of a new make, while those of the old field had a no-data time.
    // The last one: a new make whose field has the group's limits, while the old field had its own.
    Seeds::listed([31, 33, 646_793_043]).run(|seed| play(&Story::draw(seed), true).unwrap());
}

/// Without its queries a gateway waits for each point's next reading, and reports no limit that cannot apply.
#[test]
fn the_oracle_notices_a_gateway_that_does_not_look_at_stored_readings() {
    let violations =
        (0..2).filter_map(|seed| Some(format!("seed {seed}: {}", play(&Story::draw(seed), false).err()?)));
    let violations: Vec<String> = violations.collect();
    eprintln!("{}", violations.join("\n"));
    assert!(violations.iter().any(|violation| violation.contains("neither in alarm nor named")));
}

#[test]
fn from_the_next_reading_on_a_limit_and_its_rule_agree() {
    let changes = Seeds::new(0..effort(4, 24)).run(equivalence::check);
    assert!(is_replay() || changes.iter().sum::<usize>() > changes.len(), "{changes:?}");
}
