//! Outages that are longer than the spool, with power cuts, reloads, purges, devices' timestamps and an unset clock.
//!
//! Every reading has a number. The oracle compares the numbers that the site has acknowledged with those that a
//! subscriber of the remote broker has received, and knows nothing of spans or offsets.
//!
//! ```text
//! SEEDS=500 cargo test --test site backfill::the_remote_broker
//! ```

mod cases;
mod completeness;
mod figures;
mod oracle;
mod site;

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

use site::{AMQP, BRIDGE, Clock, Site};

const IN_FLIGHT: u64 = 20;

#[test]
fn the_remote_broker_ends_with_every_acknowledged_reading() {
    let dropped = Seeds::new(0..effort(2, 20)).run(play);
    assert!(is_replay() || dropped.iter().sum::<u64>() > 0, "no spool has dropped a reading");
}

/// Returns how many messages the spool has dropped.
fn play(seed: u64) -> u64 {
    let mut random = Random::new(seed);
    let mut below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap();
    let table = [AMQP, BRIDGE][below(2)];
    let drain = ["fifo", "interleave", "newest_first"][below(3)];
    let keys = |messages_max: u32| {
        format!(
            "{table}backfill = true\ndrain = '{drain}'\nin_flight = {IN_FLIGHT}\nmessages_max = {messages_max}\n"
        )
    };
    let has_trusted_clock = below(3) > 0;
    let has_timestamps = below(3) > 0;
    let mut site = Site::new(&keys(40));

    // A cut may repeat a window. It may also begin a span, whose two ends may repeat one each.
    let mut windows = 0;
    for _ in 0..=below(3) {
        site.sense(below(200), [1, 30][below(2)], has_timestamps);
        site.set_line(false);
        windows += 3;
        for _ in 0..=below(4) {
            site.sense(below(150), [1, 30, 20_000][below(3)], has_timestamps);
            match below(8) {
                0..3 if !has_trusted_clock => site.cut_power([Clock::Unset, Clock::Behind][below(2)]),
                0..3 => site.cut_power(Clock::Right),
                3 => site.reload(&keys([25, 40, 90][below(3)])),
                4 => site.acknowledge_losses(),
                // Only then is it certain on which side of a purge a reading has arrived.
                5 if has_trusted_clock && !has_timestamps => site.purge(),
                _ => site.synchronise_clock(),
            }
        }

        // The next trouble may meet the spool or the backfill halfway.
        site.set_line(true);
        site.run_until_received(below(200));
        if below(2) == 0 {
            site.cut_power(if has_trusted_clock { Clock::Right } else { Clock::Unset });
            windows += 1;
        }
        if below(3) == 0 {
            site.set_line(false);
        }
    }
    site.set_line(true);
    site.pass(120_000);

    assert_eq!(site.missing(), [0; 0], "acknowledged readings have not arrived");
    assert_eq!(site.purged_but_replayed(), [0; 0]);
    assert_eq!(site.suggested_replays(), [""; 0]);
    assert!(!has_trusted_clock || site.repeats() <= windows * IN_FLIGHT, "{} repeats", site.repeats());
    site.dropped()
}
