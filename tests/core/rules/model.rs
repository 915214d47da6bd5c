//! Seeded stories of one alarm rule, against a model of what the manual promises. Devices upload in batches and in
//! any order, pause, and have clocks that are wrong and leap. Each key of the rule is edited, and the gateway
//! restarts. Copies of the rule read behind a filter, and behind a deadband behind that filter.
//! `SEEDS` sets the number of stories.

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::expectation::{Expectation, Keys};
use super::{HOUR_MS, MINUTE, Site};

const MINUTES: i64 = 36;
const FIRST_KEYS: Keys = Keys {
    raise_above: 8,
    clear_below: 3,
    for_ms: 150_000,
    clear_for_ms: 90_000,
    silent_ms: None,
    level: "a",
};
/// The beginnings of the topics that the rule and its two copies read.
const PLACES: [&str; 3] = ["", "copies/", "thin/copies/"];

fn rules(keys: Keys) -> String {
    let Keys { raise_above, clear_below, for_ms, clear_for_ms, silent_ms, level } = keys;
    let silent = silent_ms.map(|silent_ms| format!("silent = '{silent_ms}ms'\n")).unwrap_or_default();
    let alarm = format!(
        "raise = 'value > {raise_above}'\nclear = 'value < {clear_below}'\nfor = '{for_ms}ms'\n\
         clear_for = '{clear_for_ms}ms'\n{silent}publish = 'alarms/{level}/{{topic}}'\n"
    );
    format!(
        "[ingest.logs]\ncollection = 'readings'\ntopics = 'logs/+'\ntime = 'ts'\neach = 'log'\n\
         [rule.warm]\n{alarm}\
         [rule.copy]\npublish = 'copies/{{topic}}'\n[ingest.copies]\ntopics = 'copies/#'\n\
         [collection.copies]\nretention = ''\n\
         [rule.behind]\ncollection = 'copies'\n{alarm}\
         [rule.thin]\ncollection = 'copies'\ndeadband = {{ ts = 0 }}\npublish = 'thin/{{topic}}'\n\
         [ingest.thinned]\ntopics = 'thin/#'\ntime = 'ts'\n[collection.thinned]\nretention = ''\n\
         [rule.last]\ncollection = 'thinned'\n{alarm}"
    )
}

/// What a story has beside wrong clocks. The manual lets a restart delay a timer and forget what was late, so no
/// story has everything.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Plot {
    /// Every device reports each minute.
    PowerCuts,
    /// Uploads, edits and clean restarts.
    Stops,
    /// Uploads, edits, silences, late readings, and clocks that leap.
    Silences,
}

#[derive(Clone, Copy)]
enum Order {
    OldestFirst,
    NewestFirst,
    /// As from a ring buffer.
    Rotated,
}

struct Device {
    clock_ahead_ms: i64,
    /// The minutes between two uploads, and the readings of each minute.
    minutes: usize,
    readings: i64,
    order: Order,
    /// It takes no readings before this minute.
    paused_until: i64,
    /// Its clock has been ahead.
    was_ahead: bool,
    /// When its last upload with a time in the future has arrived.
    ahead_arrival_ms: Option<i64>,
    /// A reading was taken within a minute of that, and uploaded later. A filter passes it on with its time as its
    /// arrival, so only behind the filter is it tentative, and clears no alarm.
    was_tentative_behind_filter: bool,
    /// Each of its readings has arrived alone, and its clock has not leapt.
    is_steady: bool,
    value: i64,
    unsent: Vec<Vec<(i64, i64)>>,
    expected: Expectation,
}

fn pick<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[usize::try_from(random.below(values.len() as u64)).unwrap()]
}

fn clock(random: &mut Random) -> i64 {
    pick(random, &[0, 0, -30_001, -HOUR_MS - 2, -900 * HOUR_MS - 3, 2 * HOUR_MS + 4])
}

impl Device {
    fn new(random: &mut Random, plot: Plot, keys: Keys) -> Self {
        let uploads = [(1, 1), (1, 1), (1, 3), (4, 1), (3, 2), (13, 1)];
        let (minutes, readings) = if plot == Plot::PowerCuts { (1, 1) } else { pick(random, &uploads) };
        Self {
            clock_ahead_ms: clock(random),
            minutes,
            readings,
            order: pick(random, &[Order::OldestFirst, Order::NewestFirst, Order::Rotated]),
            paused_until: 0,
            was_ahead: false,
            ahead_arrival_ms: None,
            was_tentative_behind_filter: false,
            is_steady: (minutes, readings) == (1, 1),
            value: 0,
            unsent: Vec::new(),
            expected: Expectation::new(keys),
        }
    }

    /// Takes the readings of the minute that ends at `now_ms`.
    fn measure(&mut self, random: &mut Random, plot: Plot, minute: i64, now_ms: i64) {
        let mut taken = Vec::new();
        match random.below(30).checked_sub(u64::from(plot != Plot::Silences) * 30) {
            Some(0 | 1) => self.paused_until = minute + pick(random, &[2, 7]),
            Some(2) => {
                self.clock_ahead_ms = clock(random);
                self.is_steady = false;
            }
            Some(3) => {
                taken.push((now_ms + self.clock_ahead_ms - 600_007, 20));
                self.is_steady = false;
            }
            _ => {}
        }
        if minute < self.paused_until {
            return;
        }
        if random.below(3) == 0 {
            self.value = pick(random, &[0, 0, 4, 6, 10, 20, 20]);
        }
        let times =
            (0..self.readings).map(|back| now_ms + self.clock_ahead_ms - back * 60_000 / self.readings);
        taken.extend(times.map(|time_ms| (time_ms, self.value)));
        self.was_ahead |= self.clock_ahead_ms > 0;
        self.unsent.push(taken);
    }

    /// The next message, if one is due.
    fn upload(&mut self, now_ms: i64) -> Option<String> {
        if self.unsent.len() < self.minutes {
            return None;
        }
        let mut log = std::mem::take(&mut self.unsent).concat();
        if let Some(ahead_ms) = self.ahead_arrival_ms.filter(|ahead_ms| now_ms - ahead_ms > 60_000) {
            self.was_tentative_behind_filter |=
                log.iter().any(|(time_ms, _)| time_ms.abs_diff(ahead_ms) <= 60_000);
        }
        if log.iter().any(|(time_ms, _)| *time_ms > now_ms) {
            self.ahead_arrival_ms = Some(now_ms);
        }

        log.sort_unstable();
        let half = log.len() / 2;
        match self.order {
            Order::OldestFirst => {}
            Order::NewestFirst => log.reverse(),
            Order::Rotated => log.rotate_left(half),
        }
        self.expected.receive(now_ms, &log);
        Some(message(log))
    }
}

fn message(log: impl IntoIterator<Item = (i64, i64)>) -> String {
    let log: Vec<Value> = log.into_iter().map(|(ts, value)| json!({"ts": ts, "value": value})).collect();
    json!({"log": log}).to_string()
}

fn edited(random: &mut Random, plot: Plot, keys: Keys) -> Keys {
    match random.below(if plot == Plot::Silences { 7 } else { 6 }) {
        0 | 1 => Keys { raise_above: 8 + 15 - keys.raise_above, ..keys },
        2 => Keys { clear_below: 3 + 5 - keys.clear_below, ..keys },
        3 => Keys { for_ms: pick(random, &[10_000, 150_000, 410_000]), ..keys },
        4 => Keys { clear_for_ms: pick(random, &[10_000, 90_000, 290_000]), ..keys },
        5 => Keys { level: if keys.level == "a" { "b" } else { "a" }, ..keys },
        _ => Keys { silent_ms: pick(random, &[None, Some(215_000), Some(335_000)]), ..keys },
    }
}

/// The messages about the readings of one topic, as [`Expectation`] lists them.
fn about(messages: &[(String, Value)], topic: &str) -> Vec<String> {
    let own = messages.iter().filter(|(_, message)| message["topic"] == topic);
    own.map(|(on, message)| {
        format!("{}:{}", on.split('/').nth(1).unwrap(), message["state"].as_str().unwrap())
    })
    .collect()
}

/// Plays one story, and returns the messages that it has expected.
fn story(seed: u64) -> Vec<String> {
    let random = &mut Random::new(seed);
    let plot =
        [Plot::PowerCuts, Plot::Stops, Plot::Silences, Plot::Silences][usize::try_from(seed % 4).unwrap()];
    let mut keys = Keys { silent_ms: (plot == Plot::Silences).then_some(215_000), ..FIRST_KEYS };
    let mut devices: Vec<Device> = (0..4).map(|_| Device::new(random, plot, keys)).collect();
    let mut site = Site::new(&rules(keys));
    let mut was_edited = false;
    for minute in 0..MINUTES {
        let now_ms = site.now_ms();
        for (number, device) in devices.iter_mut().enumerate() {
            device.measure(random, plot, minute, now_ms);
            if let Some(message) = device.upload(now_ms) {
                site.publish(&format!("logs/{number}"), &message);
            }
        }
        match (random.below(16), plot) {
            (0, Plot::PowerCuts) => site.power_off(0),
            (1, Plot::PowerCuts | Plot::Stops) => site.world.stop(),
            (2..=4, Plot::Stops | Plot::Silences) => {
                keys = edited(random, plot, keys);
                was_edited = true;
                site.reload(&rules(keys));
                devices.iter_mut().for_each(|device| device.expected.edit(now_ms, keys));
            }
            _ => {}
        }
        site.world.pass(MINUTE);
        devices.iter_mut().for_each(|device| device.expected.pass(site.now_ms()));
    }
    // The model is of the present state. `freshness` and `tests/site/paging` check the reports of past alarms.
    let mut published = site.published();
    published.retain(|(_, message)| message["past"] != true);
    let tested = if was_edited { Vec::new() } else { site.tested("warm") };
    for (number, device) in devices.iter().enumerate() {
        let expected = &device.expected.messages;
        // A filter cannot pass on a time that lies in the future. The last route finds it in the payload again.
        let comparable = [true, device.is_steady || !device.was_ahead, !device.was_tentative_behind_filter];
        for (place, _) in PLACES.into_iter().zip(comparable).filter(|(_, is_comparable)| *is_comparable) {
            let topic = format!("{place}logs/{number}");
            assert_eq!(&about(&published, &topic), expected, "seed {seed}, {topic}");
            let own = published.iter().filter(|(_, message)| message["topic"] == topic);
            let sequences = own.map(|(_, message)| message["sequence"].as_u64());
            assert!(sequences.is_sorted_by(|one, next| one < next), "seed {seed}, {topic}");
        }
        if device.clock_ahead_ms == 0 && device.is_steady && !was_edited {
            assert_eq!(
                &about(&tested, &format!("logs/{number}")),
                expected,
                "seed {seed}, a test of {number}"
            );
        }
    }
    devices.into_iter().flat_map(|device| device.expected.messages).collect()
}

#[test]
fn alarms_are_those_of_the_model() {
    let stories = Seeds::new(0..effort(4, 16)).run(story);
    let messages = stories.concat();
    for state in [":raised", ":ok", ":silent"] {
        let count = messages.iter().filter(|message| message.ends_with(state)).count();
        assert!(count >= stories.len() / 2, "only {count} of {state}");
    }
}

#[test]
fn an_alarm_behind_a_filter_clears_after_the_clock_of_its_device_was_set_back() {
    Seeds::listed([3_375_731_386]).run(story);
}

#[test]
fn an_upload_does_what_a_test_of_its_readings_says() {
    let mut site = Site::new(&rules(FIRST_KEYS));
    let log = [(3600, 0), (3300, 15), (1800, 15), (600, 0), (300, 0)];
    site.publish("logs/a", &message(log.map(|(ago_s, value)| (site.now_ms() - ago_s * 1000, value))));
    let without_time = |mut messages: Vec<(String, Value)>| {
        messages.retain(|(topic, _)| topic == "alarms/a/logs/a");
        for (_, message) in &mut messages {
            // A test gets each reading at its own time, so none is old.
            let text = message["text"].as_str().unwrap().split(" (reading of").next().unwrap().to_owned();
            message["text"] = text.into();
            message.as_object_mut().unwrap().retain(|name, _| !name.ends_with("time"));
        }
        messages
    };
    let published = without_time(site.published());
    assert_eq!(about(&published, "logs/a"), ["a:raised", "a:ok"]);
    assert_eq!(published, without_time(site.tested("warm")));
}

#[test]
fn a_long_upload_that_comes_newest_first_is_judged_in_order_also_across_a_power_cut() {
    const READINGS: u64 = 1800;
    let mut site = Site::new(&rules(Keys { for_ms: 10_000, clear_for_ms: 10_000, ..FIRST_KEYS }));
    let now_ms = site.now_ms();
    let log = (0..READINGS.cast_signed()).map(|back| (now_ms - back * 10_000, back / 2 % 2 * 20));
    // While the flash is held, the rules stop at a full batch.
    site.world.hold();
    site.publish("logs/a", &message(log));
    assert!(site.world.persist() && site.world.persist());
    site.power_off(0);
    site.world.release();
    assert!((1..READINGS).contains(&site.rule("warm").readings), "the cut has come within the upload");
    let published = site.published();
    for place in PLACES {
        assert_eq!(about(&published, &format!("{place}logs/a")), ["a:raised", "a:ok"].repeat(450), "{place}");
    }
    assert_eq!(site.stored("copies").len() as u64, READINGS);
}

#[test]
fn a_filter_that_feeds_no_rule_keeps_the_order_of_an_upload() {
    let filter = "[rule.out]\ntopics = 'logs/+'\npublish = 'out/{topic}'\n";
    let mut site = Site::new(&format!("{}{filter}", rules(FIRST_KEYS)));
    site.publish("logs/a", &message([1, 2, 3].map(|value| (site.now_ms() - value, value))));
    assert_eq!(site.published().iter().map(|(_, one)| &one["value"]).collect::<Vec<_>>(), [1, 2, 3]);
}
