//! A few stories in which every pair of features meets that the site can produce.
//!
//! A change of the stories or of the gateway can outdate the list. This command then tries further seeds until
//! no pair is missing, and prints a new list whenever it finds a pair, so it can be stopped at any time:
//!
//! ```text
//! SEEDS=1000 SITE_EFFORT_MAX=3000 cargo test --test site covering -- --ignored --nocapture
//! ```
//!
//! If pairs remain, enter the last list, and search on with `SITE_EFFORT_MIN=3001 SITE_EFFORT_MAX=30000`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use gatewayd_test_support::seeds::{Seeds, is_replay};

use crate::pairs::{Coverage, Pair};
use crate::{hold, is_affordable, story_of};

const COVERING_SEEDS: &[u64] = &[4, 20, 41, 49, 58, 65, 116, 124, 128, 151, 176, 180, 181, 190, 209];

#[derive(Default)]
struct Played {
    coverage: Coverage,
    /// Each seed with the pairs that met in its story.
    stories: Vec<(u64, BTreeSet<Pair>)>,
}

impl Played {
    fn play(&mut self, seed: u64) {
        let pairs = hold(seed);
        self.coverage.add(&pairs);
        self.stories.push((seed, pairs.met()));
    }

    /// Seeds with all pairs that have met. Each is the one that adds the most, and the cheapest of those.
    fn short_list(&self) -> Vec<u64> {
        let mut left = self.stories.clone();
        // Of equal elements, `max_by_key` returns the last.
        left.sort_by_cached_key(|(seed, _)| Reverse(story_of(*seed).effort()));

        let mut seeds = Vec::new();
        while let Some((seed, added)) = left.iter().max_by_key(|(_, pairs)| pairs.len()).cloned() {
            seeds.push(seed);
            for (_, pairs) in &mut left {
                pairs.retain(|pair| !added.contains(pair));
            }
            left.retain(|(_, pairs)| !pairs.is_empty());
        }
        seeds.sort_unstable();
        seeds
    }
}

#[test]
#[ignore = "release tier: it plays stories of any size"]
fn every_pair_of_features_meets() {
    let mut played = Played::default();
    if !is_replay() {
        Seeds::listed(COVERING_SEEDS.iter().copied()).run(|seed| played.play(seed));
    }

    // There are no further seeds unless a variable asks for them.
    Seeds::matching(0..0, is_affordable).run(|seed| {
        let missing_before = played.coverage.never_met().len();
        if missing_before == 0 {
            return;
        }
        played.play(seed);
        let missing = played.coverage.never_met().len();
        if missing < missing_before {
            eprintln!("after seed {seed}, {missing} pairs are missing from {:?}", played.short_list());
        }
    });

    let missing = played.coverage.never_met();
    assert!(is_replay() || missing.is_empty(), "{missing:?} never met: see tests/site/covering.rs");
}
