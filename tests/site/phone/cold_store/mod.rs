//! With default settings, each recipient hears of every fault of a cold store, and of nothing else.
//!
//! Stories last for days. They have one or two recipients, written by hand or by `notify add`, and points with nothing
//! but limits. Freezers swing past both limits, linger at one, send invalid values, and die while a bridge repeats
//! their last value. Up to 20 000 fans warn at once, and the cloud may be down.
//!
//! ```text
//! SEEDS=100 cargo test --test site cold_store::every                  many stories
//! SEED=17 cargo test --test site cold_store::every -- --nocapture     one, with what each recipient got
//! ```

mod oracle;
mod player;
mod story;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

use super::oracle::Violation;
use super::story::MINUTE_S;
use crate::story::HOUR_S;
use story::{Event, Recipient, Story};

fn check(story: &Story) -> Result<(), Violation> {
    let services = player::play(story);
    story.recipients.iter().zip(&services).try_for_each(|(recipient, service)| {
        if is_replay() {
            service
                .messages
                .iter()
                .for_each(|one| eprintln!("{:>6} s  {}", one.at_ms / 1000, one.body["alarm"]));
        }
        oracle::check(story, *recipient, service)
            .map_err(|Violation(promise, details)| Violation(promise, format!("{recipient:?}: {details}")))
    })
}

#[test]
fn every_fault_reaches_each_recipient_and_no_sound_sensor_does() {
    // A large site takes minutes.
    let size_max = |seed: u64| if seed < 4 { effort(300, 20_000) } else { 300 };
    Seeds::new(0..effort(4, 100)).run(|seed| check(&Story::draw(seed, size_max(seed))).unwrap());
}

#[test]
fn two_phones_hear_of_a_freezer_during_a_flood_of_warnings() {
    let recipients = vec![Recipient::Added, Recipient::HandWrittenPerson];
    check(&Story::of_flood(recipients, effort(2000, 20_000))).unwrap();
}

#[test]
fn a_pager_beside_a_phone_hears_of_a_freezer_during_a_flood_of_warnings() {
    let recipients = vec![Recipient::HandWritten, Recipient::Added];
    check(&Story::of_flood(recipients, effort(2000, 20_000))).unwrap();
}

/// The drawn stories have neither a rule nor a no-data time, whose alarms these values could end.
fn check_doubtful_value(keys: &'static str, events: &[(u64, Event)]) {
    let others = (1..story::FREEZERS)
        .flat_map(|number| [0, 20 * HOUR_S].map(|at_s| (at_s, Event::Reading(number, 4))));
    let mut events: Vec<_> = others.chain(events.iter().copied()).collect();
    events.sort_by_key(|(at_s, _)| *at_s);
    check(&Story { keys, events, end_s: 29 * HOUR_S, ..Story::of_flood(vec![Recipient::Added], 0) }).unwrap();
}

#[test]
fn an_invalid_value_is_no_all_clear_of_a_rule() {
    let events = [(MINUTE_S, Event::Reading(0, 9)), (HOUR_S, Event::Reading(0, -127))];
    check_doubtful_value("rule.warm.raise = 'value > 8'", &events);
}

#[test]
fn a_repeated_value_is_no_all_clear_of_a_dead_freezer() {
    let events = [
        (MINUTE_S, Event::Reading(0, 4)),
        (HOUR_S, Event::Availability(0, false)),
        (28 * HOUR_S, Event::Repeat(0, 4)),
    ];
    check_doubtful_value("[caption.all]\ntopic = 'sensors/freezer/+'\nno_data.value = '26h'", &events);
}

/// A gateway that takes an invalid or repeated value for a reading, or misses a swing, acts as if it got other values.
#[test]
fn the_oracle_notices_a_false_all_clear_a_missed_swing_and_a_missed_death_or_outage() {
    let story = |readings: &[(u64, i64)], end_s| Story {
        events: readings
            .iter()
            .map(|(minute, value)| (minute * MINUTE_S, Event::Reading(0, *value)))
            .collect(),
        end_s,
        ..Story::of_flood(vec![Recipient::HandWritten], 0)
    };
    let broken = |real: &Story, seen: &Story| {
        check(real).unwrap();
        oracle::check(real, Recipient::HandWritten, &player::play(seen)[0]).unwrap_err().0
    };
    for (real, seen, end_s, promise) in [
        (&[(1, 9), (30, -127)][..], &[(1, 9), (30, 4)][..], HOUR_S, "a faulty sensor gets an all-clear"),
        (&[(1, 9), (30, -3)], &[(1, 9), (30, 9)], HOUR_S, "a fault is not told in time"),
        (&[(1, 4)], &[(1, 4), (600, 4)], 27 * HOUR_S, "a fault is not told in time"),
    ] {
        assert_eq!(broken(&story(real, end_s), &story(seen, end_s)), promise);
    }

    let outage = Story { is_cloud_down: true, ..story(&[(1, 4)], HOUR_S) };
    let unpublished = Story { keys: "health.publish = ''", ..outage.clone() };
    assert_eq!(broken(&outage, &unpublished), "the state of the cloud is not told");
}
