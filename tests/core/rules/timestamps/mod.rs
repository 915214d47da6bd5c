//! No reading is stored under a false time, and the alarm and the tile are those of the truly newest reading, whatever
//! buffers, clocks and restarts a story has. The oracle knows only the true times and what the manual promises.
//!
//! ```text
//! SEEDS=1000 cargo test --test core rules::timestamps                      many stories
//! SEED=78 TRACE=1 cargo test --test core rules::timestamps -- --nocapture  one, with its messages
//! ```

#![expect(clippy::print_stderr, reason = "a traced story shows its messages")]

mod bursts;
mod cases;
mod story;

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_traced};
use serde_json::json;

use self::story::{HOUR_MS, MINUTE_MS, Message, Mishap, RETENTION_MS, Role, SECOND_MS, Visit};
use super::Site;

const SETTINGS: &str = "[rule.warm]\ncollection = 'month'\nraise = 'value > 8'\n\
                        [ingest.month]\ntopics = 'month/#'\ntime = 'ts'\n[collection.month]\nretention = '30d'";

/// A message that was sent. Its position in the list is its field `n`.
struct Sent {
    message: Message,
    arrival_ms: i64,
}

impl Sent {
    const fn true_ms(&self) -> i64 {
        self.arrival_ms - self.message.age_ms
    }

    const fn stamp_ms(&self) -> i64 {
        self.true_ms() + self.message.clock_ms
    }

    /// No timestamp of this clock can be true.
    const fn has_lost_clock(&self) -> bool {
        self.message.clock_ms < -RETENTION_MS
    }
}

struct Player {
    site: Site,
    sent: Vec<Sent>,
}

impl Player {
    fn new() -> Self {
        Self { site: Site::new(SETTINGS), sent: Vec::new() }
    }

    fn pass(&mut self, time_ms: i64) {
        self.site.world.pass(Duration::from_millis(time_ms.cast_unsigned()));
    }

    fn play(&mut self, visit: &Visit, has_mishaps: bool) {
        if visit.downtime_ms > 0 {
            self.site.power_off(visit.downtime_ms);
        }
        for message in &visit.messages {
            self.pass(message.pause_ms);
            let sent = Sent { message: *message, arrival_ms: self.site.now_ms() };
            let value = if message.is_warm { 12 } else { 4 };
            let payload = json!({"ts": sent.stamp_ms(), "value": value, "n": self.sent.len()});
            self.site.world.lines();
            self.site.publish("month/a", &payload.to_string());
            let is_acknowledged =
                self.site.world.lines_of("device").iter().any(|line| line.contains("PUBACK"));
            if is_traced() {
                eprintln!("{} at {}: {message:?}", self.sent.len(), sent.arrival_ms);
            }
            self.sent.push(sent);
            match message.mishap.filter(|_| has_mishaps) {
                // The message waits for a shared sync, and this device would not repeat it.
                Some(Mishap::PowerCut) if !is_acknowledged => {}
                Some(Mishap::PowerCut) => self.site.world.cut_power(),
                Some(Mishap::Restart) => self.site.world.stop(),
                None => {}
            }
        }
        self.pass(MINUTE_MS + SECOND_MS);
    }

    /// The stored time of each reading, by its number.
    fn stored(&self) -> BTreeMap<usize, i64> {
        let mut times_ms = BTreeMap::new();
        for reading in self.site.stored("month") {
            let time = reading.get("_measured_at").or_else(|| reading.get("_received_at")).unwrap();
            let number = reading["n"].as_u64().unwrap().try_into().unwrap();
            assert_eq!(times_ms.insert(number, time.as_i64().unwrap()), None, "{number} is stored twice");
        }
        times_ms
    }

    /// Checks the times of the readings from this number on, which are those of one visit.
    fn check_times(&self, first: usize) {
        let stored = self.stored();
        let has_only_lost_clock = self.sent.iter().all(|sent| {
            sent.message.role == Role::Live && sent.message.clock_ms == self.sent[0].message.clock_ms
        });
        let last_live = self.sent.iter().rposition(|sent| sent.message.role == Role::Live).unwrap();

        for (number, sent) in self.sent.iter().enumerate().skip(first) {
            let found = stored.get(&number).copied();
            let what = format!("reading {number} is stored at {found:?}: {:?}", sent.message);
            if sent.has_lost_clock() {
                // After a buffer, or after good timestamps, such a clock needs a minute to show itself.
                let is_due = sent.message.role == Role::Live && (has_only_lost_clock || number == last_live);
                assert!(found == Some(sent.arrival_ms) || found.is_none() && !is_due, "{what}");
            } else if self.site.now_ms() - sent.stamp_ms() < RETENTION_MS {
                assert_eq!(found, Some(sent.stamp_ms()), "{what}");
            } else {
                let may_be_false =
                    matches!(sent.message.role, Role::Buffered { position: 0, gap_ms } if gap_ms > 2000);
                let is_near_end = sent.arrival_ms - sent.stamp_ms() < RETENTION_MS + 2 * HOUR_MS;
                assert!(
                    found.is_none() || may_be_false || is_near_end && found == Some(sent.stamp_ms()),
                    "{what}"
                );
            }
        }
    }

    /// Checks the alarm and the tile after the visit that began with this number. False if the timestamps cannot tell.
    fn check_present(&mut self, first: usize) -> bool {
        let (number, newest) = self.sent.iter().enumerate().max_by_key(|(_, sent)| sent.true_ms()).unwrap();

        // The buffer of a lost clock looks like a reboot, and a buffered reading of a clock that is ahead may carry the
        // very time of its arrival, or of a late message. So may the first of a slow upload, once it has been given that
        // time.
        let looks_present = |sent: &Sent| {
            sent.has_lost_clock()
                || sent.stamp_ms().abs_diff(sent.arrival_ms) <= 30_000
                || sent.message.clock_ms > 300_000
                    && (0..=300_000).contains(&(sent.arrival_ms - sent.stamp_ms()))
                || matches!(sent.message.role, Role::Buffered { position: 0, gap_ms } if gap_ms > 2000)
                    && sent.message.age_ms > 365 * 24 * HOUR_MS
        };
        assert!(number >= first);
        if self.sent[number + 1..].iter().any(looks_present) {
            return false;
        }

        let is_warm = newest.message.is_warm;
        assert_eq!(self.site.open_alarms().len(), usize::from(is_warm), "the alarm after reading {number}");
        assert_eq!(self.site.tile("month", "n"), number as f64, "the tile");
        true
    }
}

#[test]
fn no_time_is_false_and_the_newest_reading_decides() {
    let checked = Seeds::new(0..effort(12, 100)).run(|seed| {
        let mut player = Player::new();
        let mut checked = 0;
        for visit in story::draw(seed) {
            let first = player.sent.len();
            player.play(&visit, true);
            player.check_times(first);
            checked += usize::from(player.check_present(first));
        }
        checked
    });
    assert!(checked.len() == 1 || checked.iter().sum::<usize>() > checked.len(), "{checked:?}");
}

#[test]
fn power_cuts_and_restarts_change_no_time() {
    Seeds::new(0..effort(6, 40)).run(|seed| {
        let [calm, disturbed] = [false, true].map(|has_mishaps| {
            let mut player = Player::new();
            story::draw(seed).iter().for_each(|visit| player.play(visit, has_mishaps));

            // When retention removes a reading that was near its end depends on the restarts.
            let mut stored = player.stored();
            stored.retain(|_, time_ms| player.site.now_ms() - *time_ms < RETENTION_MS);
            stored
        });
        assert_eq!(disturbed, calm);
    });
}
