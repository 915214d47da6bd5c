//! A whole site under simulation: a gateway, its devices and its operator, and a second gateway as the far end.
//!
//! A seed draws a *story*: the configuration of both gateways, and steps that take seconds or years. Every message
//! carries its own number, so the checks need no example and no knowledge of the gateway's insides.
//!
//! | module | job |
//! |---|---|
//! | `story`, `settings`, `keys` | what a seed draws |
//! | `site`, `line`, `clients` | playing a story |
//! | `books`, `audit`, `finding` | what is owed to each place, and the checks |
//! | `shrink` | the shortest story that still fails |
//! | `heap` | what a burst leaves on the heap, without a large story |
//!
//! ```text
//! SEED=17 cargo test --profile sim --test site fresh -- --nocapture              one seed, shrunk if it fails
//! SEEDS=500 cargo test --profile sim --test site fresh -- --nocapture            many seeds
//! SITE_STEP=exports cargo test --profile sim --test site fresh -- --nocapture    only stories with a step that says so
//! SITE_EFFORT_MAX=100000 cargo test --profile sim --test site                    with the large stories
//! ```
//!
//! `seeds.txt` has one story for each fault that is known, with the checks that it fails, and for each that was mended.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(clippy::disallowed_methods, reason = "the environment chooses the seeds")]
#![expect(clippy::print_stderr, reason = "findings and stories are the test's report")]

mod audit;
mod binary;
mod books;
mod clients;
mod finding;
mod heap;
mod keys;
mod line;
mod settings;
mod shrink;
mod site;
mod story;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay, number};

use story::Story;

/// The seeds of `seeds.txt`, each with the names of the checks that it is known to fail.
fn listed() -> BTreeMap<u64, BTreeSet<&'static str>> {
    let rows = include_str!("seeds.txt").lines().filter(|line| !line.starts_with('#'));
    let row = |line: &'static str| {
        let mut words = line.split_whitespace();
        let seed = words.next()?.parse().unwrap();
        let known = words.next()?.strip_prefix("known:");
        Some((seed, known.into_iter().flat_map(|checks| checks.split(',')).collect()))
    };
    rows.filter_map(row).collect()
}

/// Plays the stories. Each must fail exactly the checks that the list knows of it.
fn hold(seeds: Seeds) {
    let listed = listed();
    seeds.run(|seed| {
        let story = Story::draw(seed);
        if is_replay() {
            eprintln!("{story}");
        }

        let findings = site::play(&story);
        for finding in &findings {
            eprintln!("story {seed}: {finding}");
            if is_replay() {
                let (story, finding) = shrink::shrunk(story.clone(), finding.clone());
                eprintln!("\n{story}\n=> {finding}");
            }
        }

        let failed: BTreeSet<_> = findings.iter().map(|finding| finding.check.name()).collect();
        let known = listed.get(&seed).cloned().unwrap_or_default();
        assert!(failed == known, "the story fails {failed:?}, and seeds.txt lists {known:?}");
    });
}

/// The efforts of the stories that are played. The tiers leave the large ones to an optimized build.
fn efforts() -> RangeInclusive<u64> {
    number("SITE_EFFORT_MIN").unwrap_or(0)..=number("SITE_EFFORT_MAX").unwrap_or_else(|| effort(900, 3000))
}

fn is_affordable(seed: &u64) -> bool {
    efforts().contains(&Story::draw(*seed).effort())
}

#[test]
fn stories_of_the_list_fail_as_listed() {
    hold(Seeds::listed(listed().into_keys().filter(|seed| is_replay() || is_affordable(seed))));
}

#[test]
fn fresh_stories_hold() {
    let wanted = std::env::var("SITE_STEP").unwrap_or_default();
    let has_step =
        |seed: &u64| Story::draw(*seed).steps.iter().any(|step| step.to_string().contains(&wanted));
    hold(Seeds::matching(0..effort(12, 40), |seed| is_affordable(seed) && has_step(seed)));
}

#[test]
fn a_year_of_a_hundred_devices_balances() {
    let days = number("SITE_DAYS").map_or_else(|| effort(1, 3), |days| days.try_into().unwrap());
    assert_eq!(site::play(&Story::steady(100, days)), []);
}
