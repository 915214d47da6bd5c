//! Stories in which some messages never arrive. The oracle checks every status report on the way.
//!
//! A seed draws only a few kinds of trouble, since the missing spans of one kind would hide a fault in another.
//!
//! ```text
//! SEEDS=100 cargo test --test site backfill::completeness
//! SEED=7 TRACE=1 cargo test --test site reports_promise -- --nocapture
//! ```

use gatewayd_base::random::Random;
use gatewayd_test_support::disk::SimDisk;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::Order;
use serde_json::{Value, json};

use super::site::{AMQP, BRIDGE, Clock, REMOTE_MESSAGE_BYTES_MAX, Site};

const REPORT_INTERVAL_MS: u64 = 5000;

/// No route stores `sensors/unstored/#`.
const ROUTES: &str = "[gateway]\nid = 'site'\n[storage]\nbytes_per_day_budget = ''\n\
                      [ingest.readings]\ntopics = ['sensors/+']\ntime = 'ts'\n\
                      [ingest.arrays]\ntopics = ['sensors/split/#']\neach = 'payload'\n\
                      [ingest.brief]\ntopics = ['sensors/brief/#']\n[collection.brief]\nretention = '1m'\n";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Trouble {
    SplitMessages,
    PowerCut,
    Restart,
    LostConfirms,
    NoRoute,
    Retention,
    Deletion,
    Expiry,
    TooLarge,
    ParkingByHand,
    Purge,
    LossesAck,
    WrongClock,
    Restore,
    EmptyCard,
}

/// A backfill makes up for all that is dropped among these.
const HARMLESS: [Trouble; 4] =
    [Trouble::SplitMessages, Trouble::PowerCut, Trouble::Restart, Trouble::LostConfirms];
const HARMFUL: [Trouble; 11] = [
    Trouble::NoRoute,
    Trouble::Retention,
    Trouble::Deletion,
    Trouble::Expiry,
    Trouble::TooLarge,
    Trouble::ParkingByHand,
    Trouble::Purge,
    Trouble::LossesAck,
    Trouble::WrongClock,
    Trouble::Restore,
    Trouble::EmptyCard,
];

#[test]
fn reports_promise_only_what_has_arrived() {
    Seeds::new(0..effort(2, 33)).run(play_harmful);
}

#[test]
fn stories_that_once_failed() {
    // A reading was backfilled before and after its collection corrected its time.
    Seeds::listed([102]).run(play_harmful);
}

fn play_harmful(seed: u64) {
    let mut story = Story::new(seed, seed % 5 != 4);
    let own = HARMFUL[usize::try_from(seed % HARMFUL.len() as u64).unwrap()];
    let other = story.pick(&HARMFUL);
    let troubles = [own, own, story.pick(&[own, other, Trouble::WrongClock]), story.pick(&HARMLESS)];
    story.play(&troubles);
}

/// A gateway that listed all time as missing, or never ended its problem, would pass the test above.
#[test]
fn a_whole_backfill_leaves_no_span_and_no_problem() {
    Seeds::new(0..effort(1, 10)).run(|seed| {
        let mut story = Story::new(seed, true);
        story.site.set_line(false);
        story.site.sense(50, 10, false);
        story.play(&HARMLESS);

        let site = &story.site;
        assert_eq!(site.missing(), [0; 0]);
        assert_eq!(site.oracle.promise["missing"], json!([]));
        assert!(site.dropped() > 0 && !site.has_loss_problem());
    });
}

#[test]
fn more_spans_than_fit_a_report_are_all_covered() {
    let mut story = Story::new(0, true);
    story.site.set_line(false);
    for _ in 0..120 {
        story.site.sense(1, 10, false);
        story.site.purge();
        story.site.pass(70_000);
    }
    story.catch_up();
}

#[test]
#[should_panic(expected = "does not say how far it is complete")]
fn the_oracle_notices_a_report_without_a_promise() {
    outage_with(|report| report["completeness"] = Value::Null);
}

#[test]
#[should_panic(expected = "has neither arrived nor is it listed")]
fn the_oracle_notices_an_omitted_span() {
    outage_with(|report| report["completeness"]["missing"] = json!([]));
}

#[test]
#[should_panic(expected = "has neither arrived nor is it listed")]
fn the_oracle_notices_a_promise_ahead_of_the_spool() {
    outage_with(|report| report["completeness"]["until_ms"] = report["time_ms"].clone());
}

fn outage_with(falsify: fn(&mut Value)) {
    let mut story = Story::new(0, false);
    story.site.oracle.falsify = Some(falsify);
    story.site.set_line(false);
    story.site.sense(40, 1000, false);
    story.catch_up();
}

struct Story {
    random: Random,
    site: Site,
    backup: Option<SimDisk>,
    /// When the site's present state first acknowledged a message under a trusted clock.
    trusted_since_ms: Option<u64>,
}

impl Story {
    fn new(seed: u64, has_backfill: bool) -> Self {
        let mut random = Random::new(seed);
        let table = pick(&mut random, &[AMQP, BRIDGE]);
        let drain = pick(&mut random, &["fifo", "interleave", "newest_first"]);
        // At a low rate, reports leave in the middle of the spool and of the backfill.
        let rate = pick(&mut random, &["", "rate = 4"]);
        let keys = format!(
            "{table}backfill = {has_backfill}\ndrain = '{drain}'\nin_flight = 10\nmessages_max = 30\n\
             report = '{REPORT_INTERVAL_MS}ms'\n{rate}"
        );
        let site = Site::of(&format!("{ROUTES}{keys}"));
        site.trace(format_args!("{keys:?}"));
        Self { random, trusted_since_ms: None, site, backup: None }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        pick(&mut self.random, choices)
    }

    fn play(&mut self, troubles: &[Trouble]) {
        for _ in 0..self.pick(&[2, 3]) {
            self.site.set_line(false);
            for _ in 0..self.pick(&[1, 2, 3]) {
                self.step(troubles);
            }

            // The next trouble may meet the spool or the backfill halfway.
            self.site.set_line(true);
            self.site.run_until_received(pick(&mut self.random, &[0, 5, 35]));
            for _ in 0..self.pick(&[0, 1, 2]) {
                self.step(troubles);
                self.site.pass(pick(&mut self.random, &[0, REPORT_INTERVAL_MS]));
            }
            if self.pick(&[true, false]) {
                self.catch_up();
            }
        }
        self.catch_up();
    }

    fn step(&mut self, troubles: &[Trouble]) {
        let trouble = self.pick(troubles);
        self.site.trace(format_args!("{trouble:?}"));
        self.cause(trouble);
        self.site.check_loss_problem();

        let (count, pause_ms) = (self.pick(&[0, 3, 20, 45]), self.pick(&[0, 30, 700]));
        if count > 0 && self.site.near.now.wall_trusted {
            self.trusted_since_ms.get_or_insert_with(|| self.site.true_ms());
        }
        self.site.sense(count, pause_ms, pick(&mut self.random, &[true, false]));
        if self.pick(&[true, false, false]) {
            self.site.synchronise_clock();
        }
        self.site.check_loss_problem();
    }

    fn cause(&mut self, trouble: Trouble) {
        let count = self.pick(&[1, 4, 35]);
        let variant = self.pick(&[0, 1, 2]);
        let site = &mut self.site;
        match trouble {
            Trouble::SplitMessages => (0..count).for_each(|_| site.publish_pair("sensors/split/a")),
            Trouble::PowerCut if site.near.now.wall_trusted => site.cut_power(Clock::Right),
            Trouble::PowerCut => site.cut_power(Clock::Unset),
            Trouble::Restart => site.restart(),
            Trouble::LostConfirms => site.lose_confirms(),
            // The second readings of the pairs must not pass for the messages that were not stored.
            Trouble::NoRoute => (0..count).for_each(|_| {
                site.publish("sensors/unstored/a", "");
                site.publish_pair("sensors/split/a");
            }),
            Trouble::Retention => {
                site.set_line(false);
                (0..count).for_each(|_| site.publish("sensors/brief/a", ""));
                site.pass([30_000, 150_000, 7_200_000][variant]);
            }
            Trouble::Deletion => site.delete_readings("sensors/1"),
            Trouble::Expiry => {
                (0..count).for_each(|_| site.publish_expiring("sensors/0", 2000));
                site.pass(3000);
            }
            Trouble::TooLarge => {
                site.publish("sensors/0", &format!(r#","pad":"{}""#, "x".repeat(REMOTE_MESSAGE_BYTES_MAX)));
            }
            Trouble::ParkingByHand => {
                site.sense(2, 10, false);
                site.park_next();
                match variant {
                    0 => site.order(Order::Flush { parked: true }),
                    1 => site.purge_queue("up.unroutable"),
                    _ => {}
                }
                site.pass(1);
            }
            Trouble::Purge => {
                site.set_line(false);
                site.purge();
            }
            Trouble::LossesAck => site.acknowledge_losses(),
            Trouble::WrongClock => {
                site.cut_power([Clock::Unset, Clock::Behind, Clock::Ahead][variant]);
                if count == 4 {
                    site.lose_confirms();
                }
            }
            Trouble::Restore => match self.backup.take() {
                Some(backup) => self.replace_card(backup),
                None => self.backup = Some(site.back_up()),
            },
            Trouble::EmptyCard => self.replace_card(SimDisk::new(self.site.true_ms())),
        }
    }

    fn replace_card(&mut self, card: SimDisk) {
        let clock = self.pick(&[Clock::Right, Clock::Right, Clock::Unset]);
        self.site.replace_card(card, clock);
        self.trusted_since_ms = None;
    }

    /// With a good line and a trusted clock, the promise must reach the present.
    fn catch_up(&mut self) {
        self.site.synchronise_clock();
        let latest_ms = *self.trusted_since_ms.get_or_insert_with(|| self.site.true_ms());
        let site = &mut self.site;
        site.set_line(true);
        let has_caught_up = (0..200).any(|_| {
            // A rejected message is parked only after a later one has got through.
            site.sense(1, 1, false);
            let present_ms = site.true_ms();
            site.pass(2 * REPORT_INTERVAL_MS);
            site.check_loss_problem();
            let promise = &site.oracle.promise;
            promise["until_ms"].as_u64() >= Some(present_ms) && promise["owed_messages"] == 0
        });
        let promise = &site.oracle.promise;
        assert!(
            has_caught_up,
            "at {}, the report stays at {promise}: {}",
            site.true_ms(),
            site.status().line
        );
        assert!(promise["since_ms"].as_u64() <= Some(latest_ms), "it begins after {latest_ms}: {promise}");
    }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}
