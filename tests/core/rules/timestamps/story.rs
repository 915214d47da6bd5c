//! A device that knows the true time of each of its readings, and the seeded story of what it sends.

use gatewayd_test_support::disk::Random;

pub const SECOND_MS: i64 = 1000;
pub const MINUTE_MS: i64 = 60 * SECOND_MS;
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
pub const DAY_MS: i64 = 24 * HOUR_MS;
pub const RETENTION_MS: i64 = 30 * DAY_MS;

/// How far the clock of the device is ahead.
const CLOCKS_MS: [i64; 7] = [0, 0, 0, 4 * MINUTE_MS, HOUR_MS, -40 * DAY_MS, -6 * 365 * DAY_MS];

/// What happens to the gateway right after a message. None of it takes time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mishap {
    PowerCut,
    /// A clean stop flushes, so the messages leave the row log.
    Restart,
}

/// How a reading is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    Live,
    /// At this position of an upload, whose messages are so far apart.
    Buffered {
        position: usize,
        gap_ms: i64,
    },
}

#[derive(Clone, Copy, Debug)]
pub struct Message {
    /// The time since the message before it.
    pub pause_ms: i64,
    /// The true age of its reading.
    pub age_ms: i64,
    pub clock_ms: i64,
    pub is_warm: bool,
    pub role: Role,
    pub mishap: Option<Mishap>,
}

/// The messages of one visit of the device. The oracle looks at the gateway after each.
#[derive(Clone, Debug)]
pub struct Visit {
    /// The gateway is off for so long before it.
    pub downtime_ms: i64,
    pub messages: Vec<Message>,
}

pub fn pick<T: Copy>(random: &mut Random, all: &[T]) -> T {
    all[usize::try_from(random.below(all.len() as u64)).unwrap()]
}

pub fn draw(seed: u64) -> Vec<Visit> {
    let random = &mut Random::new(seed);
    let mut clock_ms = pick(random, &CLOCKS_MS);
    let mut visits = Vec::new();
    for number in 0..1 + random.below(4) {
        let earlier_clock_ms = clock_ms;
        if number > 0 && random.one_in(2) {
            clock_ms = pick(random, &CLOCKS_MS);
        }

        // Nothing tells a logger's buffer from the readings of a clock that was just as wrong, so a device whose clock
        // has been set says so with a live reading first.
        let has_buffer = !random.one_in(3);
        let is_buffer_first = has_buffer && clock_ms == earlier_clock_ms && random.one_in(2);
        let buffer = if has_buffer { draw_buffer(random, clock_ms) } else { Vec::new() };
        let mut live = draw_live(random, clock_ms);
        let mut messages = if is_buffer_first {
            live[0].pause_ms = buffer[0].pause_ms;
            [buffer, live].concat()
        } else {
            [live, buffer].concat()
        };

        messages[0].pause_ms = pick(random, &[2 * MINUTE_MS, 7 * MINUTE_MS, 3 * HOUR_MS]);
        let mishaps_in = pick(random, &[2, 10, 1000]);
        for message in &mut messages {
            message.mishap =
                random.one_in(mishaps_in).then(|| pick(random, &[Mishap::PowerCut, Mishap::Restart]));
        }
        visits.push(Visit { downtime_ms: pick(random, &[0, 0, 0, 20 * MINUTE_MS]), messages });
    }
    visits
}

/// One reading shows a clock that is right. Any other shows itself by keeping pace for a minute.
fn draw_live(random: &mut Random, clock_ms: i64) -> Vec<Message> {
    let (count, pause_ms) = if clock_ms == 0 {
        (1 + random.below(3), pick(random, &[SECOND_MS, 70 * SECOND_MS]))
    } else {
        pick(random, &[(4, 70 * SECOND_MS), (4, 10 * MINUTE_MS), (30, 7 * SECOND_MS)])
    };
    let message = |_| Message {
        pause_ms,
        age_ms: 0,
        clock_ms,
        is_warm: random.one_in(2),
        role: Role::Live,
        mishap: None,
    };
    (0..count).map(message).collect()
}

fn draw_buffer(random: &mut Random, clock_ms: i64) -> Vec<Message> {
    let gap_ms = pick(random, &[0, 100, 1900, 2000, 5000, 40_000]);
    let step_ms =
        pick(random, &[10 * SECOND_MS, MINUTE_MS, 10 * MINUTE_MS, HOUR_MS, 3 * DAY_MS]).max(4 * gap_ms);
    let count = 12 + random.below(14).cast_signed();
    let newest_age_ms =
        pick(random, &[3 * MINUTE_MS, 50 * MINUTE_MS, 10 * DAY_MS, 31 * DAY_MS, 400 * DAY_MS]);
    let is_oldest_first = !random.one_in(3);

    let message = |(position, sent): (usize, i64)| {
        let steps_back = if is_oldest_first { count - 1 - sent } else { sent };
        Message {
            pause_ms: gap_ms,
            age_ms: newest_age_ms + steps_back * step_ms + sent * gap_ms,
            clock_ms,
            is_warm: random.one_in(2),
            role: Role::Buffered { position, gap_ms },
            mishap: None,
        }
    };
    (0..count).enumerate().map(message).collect()
}
