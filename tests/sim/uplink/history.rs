//! The history of an uplink's backlog, against a list of the times at which the backlog changed.

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;

use super::site::{AMQP, Site};

/// Each span with the seconds of a step and the number of steps.
const SPANS: [(&str, u64, u64); 3] = [("hour", 60, 60), ("day", 600, 144), ("week", 3600, 168)];
/// A change may count for the step of the last sample, which is at most this much older.
const SAMPLE_INTERVAL_MS: u64 = 10_000;

#[test]
fn each_step_has_the_backlog_of_its_time_although_nobody_asked_then() {
    Seeds::new(0..effort(2, 100)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site = Site::online(AMQP, "");
        let started_ms = site.world.now.wall.0;
        let mut changes = vec![(0, 0)];
        let (mut waiting, mut confirmed_at_ms) = (0, None);
        site.order(Order::Pause);
        for _ in 0..40 {
            let pause_s_max = [20, 900, 100_000][usize::try_from(random.below(3)).unwrap()];
            site.pass(1 + random.below(pause_s_max));
            if random.below(6) == 0 {
                site.order(Order::Resume);
                site.order(Order::Pause);
                confirmed_at_ms = if waiting > 0 { Some(site.world.now.wall.0) } else { confirmed_at_ms };
                waiting = 0;
            } else {
                let count = 1 + random.below(4);
                site.publish(0..count);
                waiting += count;
            }
            changes.push((site.world.now.wall.0, waiting));
            let status = site.status();
            assert_eq!((status.waiting_messages, status.last_confirmed_at_ms), (waiting, confirmed_at_ms));
        }
        site.pass(random.below(2000));

        let now = site.world.now;
        site.world.gateway.refresh_rates(now);
        for (span, step_s, steps) in SPANS {
            let history = site.world.gateway.view().uplink_history(now, "cloud", span).unwrap();
            let (present, earlier) = history.split_last().unwrap();
            assert_eq!((present.at_ms, present.messages), (now.wall.0, waiting), "{span}");
            assert_eq!(present.bytes, site.status().waiting_bytes, "{span}");
            let steps_lived = (now.wall.0 - started_ms) / 1000 / step_s;
            assert!((steps_lived.min(steps)..=steps).contains(&(history.len() as u64)), "{span}");
            assert!(earlier.windows(2).all(|pair| pair[1].at_ms - pair[0].at_ms == step_s * 1000), "{span}");
            for step in earlier {
                let first = changes.iter().rposition(|(at_ms, _)| *at_ms < step.at_ms).unwrap();
                let mut near =
                    changes[first..].iter().take_while(|(at_ms, _)| *at_ms < step.at_ms + SAMPLE_INTERVAL_MS);
                assert!(near.any(|(_, messages)| *messages == step.messages), "{span}: {step:?} {changes:?}");
            }
        }
        assert_eq!(site.world.gateway.view().uplink_history(now, "other", "hour"), None);
    });
}
