//! The past pages nobody: imports, replays, duplicates, buffered readings, wrong device clocks and restarts change
//! neither the final state of an alarm nor its pages.
//!
//! Each story is played with and without these disturbances, so the check needs no model of the rules.
//!
//! ```text
//! SEEDS=500 cargo test --test site paging::disturbances                many stories
//! SEED=17 cargo test --test site paging::disturbances -- --nocapture   one, shrunk if it fails
//! ```

mod cases;
mod oracle;
mod player;
mod sensor;
mod story;
pub mod webhooks;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

use player::play;
use story::Story;

#[test]
fn disturbances_change_neither_alarms_nor_pages() {
    let pages = Seeds::new(0..effort(2, 100)).run(|seed| {
        let story = Story::draw(seed);
        let checked = oracle::check(&story);
        if let (Err(violation), true) = (&checked, is_replay()) {
            let story = oracle::shrunk(story, violation);
            eprintln!(
                "{story}undisturbed: {:?}\n  disturbed: {:?}",
                play(&story.undisturbed()),
                play(&story)
            );
        }
        checked.unwrap_or_else(|violation| panic!("{violation}")).pages.len()
    });

    // Two pagers that get nothing would agree too.
    assert!(is_replay() || pages.iter().sum::<usize>() > pages.len(), "{pages:?}");
}

#[test]
fn stories_that_once_failed() {
    // Two warm spells within one live alarm, and the summaries of buffered readings before the first live window.
    Seeds::listed([182, 193]).run(|seed| oracle::check(&Story::draw(seed)).unwrap());
}

#[test]
fn limits_page_as_the_same_rule_does_whatever_disturbs_them() {
    let pages = Seeds::new(0..effort(2, 100)).run(|seed| {
        let mut story = Story::draw(seed).fit_for_limits();
        let by_rule = play(&story);
        story.layout.has_limits = true;
        let by_limits = oracle::check(&story).unwrap_or_else(|violation| panic!("{violation}\n{story}"));
        assert_eq!(by_limits.pages, by_rule.pages, "{story}");
        by_limits.pages.len()
    });
    assert!(is_replay() || pages.iter().sum::<usize>() > 0, "{pages:?}");
}
