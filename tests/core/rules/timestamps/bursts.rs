//! Loggers that send several old timestamps at a time, each in a message of its own.

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::Player;
use super::story::{DAY_MS, HOUR_MS, MINUTE_MS, Message, Mishap, Role, SECOND_MS, Visit, pick};

#[derive(Clone, Copy, Debug)]
struct Logger {
    /// The readings of a burst, the time between their timestamps, and that between their messages.
    count: i64,
    step_ms: i64,
    gap_ms: i64,
    is_oldest_first: bool,
}

impl Logger {
    fn draw(random: &mut Random) -> Self {
        let (count, step_ms) = pick(
            random,
            &[(5, 2 * MINUTE_MS), (4, 15 * MINUTE_MS), (2, HOUR_MS), (15, 30 * SECOND_MS), (3, 9 * HOUR_MS)],
        );
        Self {
            count,
            step_ms,
            gap_ms: pick(random, &[0, 100, 1900, 5000]),
            is_oldest_first: !random.one_in(4),
        }
    }

    /// Sends a burst whose newest reading has this age, and lets the rest of the period pass. Returns for each reading
    /// whether it is stored, which must be under its arrival time.
    fn send(self, player: &mut Player, random: &mut Random, newest: Message, period_ms: i64) -> Vec<bool> {
        let message = |sent: i64| {
            let steps_back = if self.is_oldest_first { self.count - 1 - sent } else { sent };
            Message {
                pause_ms: self.gap_ms,
                age_ms: newest.age_ms + steps_back * self.step_ms + sent * self.gap_ms,
                mishap: random.one_in(12).then(|| pick(random, &[Mishap::PowerCut, Mishap::Restart])),
                ..newest
            }
        };
        let (first, end_ms) = (player.sent.len(), player.site.now_ms() + period_ms);
        player.play(&Visit { downtime_ms: 0, messages: (0..self.count).map(message).collect() }, true);
        player.pass((end_ms - player.site.now_ms()).max(0));

        let stored = player.stored();
        assert!(stored.iter().all(|(number, time_ms)| *time_ms == player.sent[*number].arrival_ms));
        (first..player.sent.len()).map(|number| stored.contains_key(&number)).collect()
    }
}

const WARM: Message =
    Message { pause_ms: 0, age_ms: 0, clock_ms: 0, is_warm: true, role: Role::Live, mishap: None };

#[test]
fn a_wrong_clock_is_stored_and_watched_from_its_third_burst() {
    Seeds::new(0..effort(6, 20)).run(|seed| {
        let (random, mut player) = (&mut Random::new(seed), Player::new());
        let logger = Logger::draw(random);
        let mut clock_ms = pick(random, &[-40 * DAY_MS, -6 * 365 * DAY_MS]);
        let drift_percent = pick(random, &[0, 0, 3, -3]);

        for burst in 1..=6 {
            // The next burst may repeat a reading, or follow one that was lost.
            let period_ms = (logger.count + pick(random, &[0, 0, -1, logger.count])) * logger.step_ms;
            let is_warm = random.one_in(2);
            let stored = logger.send(&mut player, random, Message { clock_ms, is_warm, ..WARM }, period_ms);
            clock_ms += period_ms * drift_percent / 100;
            if burst < 3 {
                continue;
            }

            assert!(!stored.contains(&false), "burst {burst} of {logger:?}: {stored:?}");
            assert_eq!(player.site.open_alarms().len(), usize::from(is_warm), "burst {burst} of {logger:?}");
            assert_eq!(player.site.tile("month", "n"), (player.sent.len() - 1) as f64);
            // A reboot sets such a clock back.
            clock_ms -= pick(random, &[0, 0, 2 * DAY_MS]);
        }
    });
}

#[test]
fn a_buffer_that_comes_in_bursts_faster_or_slower_than_it_was_recorded_expires() {
    Seeds::new(0..effort(4, 15)).run(|seed| {
        let (random, mut player) = (&mut Random::new(seed), Player::new());
        let logger = Logger { gap_ms: 100, ..Logger::draw(random) };
        let span_ms = logger.count * logger.step_ms;
        let period_ms = span_ms * pick(random, &[20, 50, 80, 130, 200]) / 100;
        let moved_ms = if logger.is_oldest_first { span_ms } else { -span_ms };

        for burst in 0..5 {
            let age_ms = 200 * DAY_MS + burst * (period_ms - moved_ms);
            let stored = logger.send(&mut player, random, Message { age_ms, ..WARM }, period_ms);
            assert!(!stored.contains(&true), "burst {burst} of {logger:?}: {stored:?}");
        }
    });
}

#[test]
fn a_wrong_clock_whose_bursts_are_out_of_step_with_its_samples_shows_itself_over_several() {
    let (random, mut player) = (&mut Random::new(1), Player::new());
    for burst in 1..=8 {
        let minute = 35 * burst;
        let count = minute / 15 - (minute - 35) / 15;
        let logger = Logger { count, step_ms: 15 * MINUTE_MS, gap_ms: 0, is_oldest_first: true };
        let newest = Message { age_ms: minute % 15 * MINUTE_MS, clock_ms: -900 * DAY_MS, ..WARM };
        let stored = logger.send(&mut player, random, newest, 35 * MINUTE_MS);
        assert!(burst < 4 || !stored.contains(&false), "burst {burst}: {stored:?}");
    }
}
