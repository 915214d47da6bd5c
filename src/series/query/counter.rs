//! What a counter has counted, told from values that jitter, drop out, start again and wrap around.
//!
//! A fall alone does not say which of these has happened, so it is judged by the values that follow it.
//! Decision 31 has the reasons for the thresholds.

/// The different values on either side of a reading that are looked at, and the readings among which they are
/// looked for.
const NEIGHBOURS_MAX: usize = 8;
const NEIGHBOUR_READINGS_MAX: usize = 4096;

/// A fall of up to this part of the counter is jitter.
const JITTER: f64 = 0.01;
/// A fall of up to this part is no new start.
const DIP: f64 = 0.1;
/// A value of more than so many times the counter may be a spike.
const SPIKE: f64 = 10.0;

/// The lowest value and the number of values of registers with 16 and 32 bits, unsigned and signed.
const REGISTERS: [(f64, f64); 4] =
    [(0.0, 65_536.0), (0.0, 4_294_967_296.0), (-32_768.0, 65_536.0), (-2_147_483_648.0, 4_294_967_296.0)];
/// Within this part of its range below the top, even a register that has stood still is taken to wrap.
const REGISTER_TOP: f64 = 1.0 / 256.0;

/// The different values of a counter on one side of a reading, the nearest first.
#[derive(Clone, Default)]
pub(crate) struct Neighbours {
    pub values: Vec<f64>,
    /// The time of the nearest.
    pub time: Option<i64>,
    readings: usize,
}

impl Neighbours {
    /// Takes the next reading, which may lack the counter. True if its value was kept.
    pub fn add(&mut self, time: i64, value: Option<f64>) -> bool {
        let new = value.filter(|value| !self.is_complete() && self.values.last() != Some(value));
        self.readings += 1;
        self.values.extend(new);
        self.time = self.time.or_else(|| new.map(|_| time));
        new.is_some()
    }

    /// Leaves out the farthest of many values if it may be a spike, since nothing beyond it is known.
    pub fn drop_spike_at_end(&mut self) {
        if let [.., nearer, farthest] = self.values[..]
            && self.values.len() == NEIGHBOURS_MAX
            && farthest > SPIKE * nearer
        {
            self.values.pop();
        }
    }

    pub const fn is_complete(&self) -> bool {
        self.values.len() == NEIGHBOURS_MAX || self.readings >= NEIGHBOUR_READINGS_MAX
    }
}

/// Follows the values of one counter.
#[derive(Clone, Debug)]
pub(crate) struct Counter {
    /// The value up to which everything is counted.
    level: f64,
    /// The last value, whether it was believed or not.
    last: f64,
    /// The size of the last rise.
    rise: f64,
    /// The last fall that was believed, for as long as the counter has hardly risen since.
    fall: Option<Fall>,
}

#[derive(Clone, Copy, Debug)]
struct Fall {
    high: f64,
    low: f64,
}

impl Counter {
    pub const fn at(value: f64) -> Self {
        Self { level: value, last: value, rise: 0.0, fall: None }
    }

    /// Whether [`Counter::advance`] needs to know what follows this value.
    pub fn doubts(&self, value: f64) -> bool {
        let is_leap = self.level > 0.0 && value > SPIKE * self.level;
        value != self.last && (is_leap || !is_near_or_above(value, self.level))
    }

    /// Takes the next value, and returns the increase that it stands for. `following` are the different values
    /// after it; they may be left out unless the counter [doubts](Counter::doubts) this one.
    pub fn advance(&mut self, value: f64, following: &[f64]) -> f64 {
        let is_doubted = self.doubts(value);
        if std::mem::replace(&mut self.last, value) == value {
            return 0.0;
        }
        if is_doubted && value > self.level && self.is_spike(value, following) {
            return 0.0;
        }
        if let Some(fall) = self.fall.take_if(|fall| fall.is_undone_by(self.level, value)) {
            self.level = fall.high;
        } else if is_doubted && value < self.level {
            return self.fall_to(value, following);
        }
        if value <= self.level {
            return 0.0;
        }
        self.fall = self.fall.filter(|fall| fall.is_still_low(value));
        self.rise = value - std::mem::replace(&mut self.level, value);
        self.rise
    }

    fn fall_to(&mut self, value: f64, following: &[f64]) -> f64 {
        let fall = Fall { high: self.level, low: value };
        if fall.is_undone_among(following) {
            return 0.0;
        }
        self.level = value;
        self.fall = self.fall.or(Some(fall));
        let next_rise = following.iter().find(|next| **next != value).map_or(0.0, |next| next - value);
        let restart = if fall.is_dip() { 0.0 } else { value.max(0.0) };
        fall.wrapped(self.rise.max(next_rise)).unwrap_or(restart)
    }

    /// True if the next value is back where the counter was.
    fn is_spike(&self, value: f64, following: &[f64]) -> bool {
        let is_back =
            |next: f64| is_near_or_above(next, self.level) && next - self.level <= DIP * (value - self.level);
        following.iter().copied().find(|next| *next != value).is_some_and(is_back)
    }
}

impl Fall {
    fn depth(self) -> f64 {
        self.high - self.low
    }

    fn is_dip(self) -> bool {
        self.depth() <= DIP * self.high.abs()
    }

    fn is_still_low(self, value: f64) -> bool {
        value - self.low <= DIP * self.depth()
    }

    /// True for a step that leads back in one leap. A counter that has started again takes many.
    fn is_undone_by(self, from: f64, to: f64) -> bool {
        self.is_still_low(from) && is_near_or_above(to, self.high)
    }

    fn is_undone_among(self, following: &[f64]) -> bool {
        if self.is_dip() {
            return following.iter().any(|value| is_near_or_above(*value, self.high));
        }
        let first_risen = following.iter().find(|value| !self.is_still_low(**value));
        first_risen.is_some_and(|value| is_near_or_above(*value, self.high))
    }

    /// The increase if a register has overflowed, which it has if a step like `rise` reaches its top.
    fn wrapped(self, rise: f64) -> Option<f64> {
        let are_whole = self.high.fract() == 0.0 && self.low.fract() == 0.0;
        let fits = |(lowest, range): &(f64, f64)| {
            let room = lowest + range - self.high;
            let is_near_top = room > 0.0 && room <= (REGISTER_TOP * range).max(2.0 * rise);
            is_near_top && (*lowest..lowest + range / 2.0).contains(&self.low) && self.depth() > range / 2.0
        };
        let register = if are_whole { REGISTERS.into_iter().find(fits) } else { None };
        register.map(|(_, range)| range - self.depth())
    }
}

fn is_near_or_above(value: f64, level: f64) -> bool {
    value >= level - JITTER * level.abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn increase(values: &[f64]) -> f64 {
        let mut counter = Counter::at(values[0]);
        (1..values.len()).map(|at| counter.advance(values[at], &values[at + 1..])).sum()
    }

    #[test]
    fn falls_are_told_apart() {
        let cases: [(&str, &[f64], f64); 17] = [
            ("jitter", &[52_000.0, 52_001.0, 52_000.99, 52_002.0, 52_003.0], 3.0),
            ("jitter at the end", &[52_000.0, 52_001.0, 52_000.99], 1.0),
            ("a drop-out", &[52_000.0, 52_001.0, 0.0, 52_002.0, 52_003.0], 3.0),
            ("a drop-out to an error code", &[52_000.0, -1.0, -1.0, 52_003.0], 3.0),
            ("a drop-out in steps", &[52_000.0, 26_000.0, 0.0, 7.0, 52_003.0], 3.0),
            ("a spike", &[52_000.0, 4_294_967_295.0, 52_003.0], 3.0),
            ("a dip that is made up for", &[100.0, 95.0, 97.0, 101.0], 1.0),
            ("another meter with a little less", &[52_000.0, 50_000.0, 50_001.0, 50_003.0], 3.0),
            ("a new start", &[52_000.0, 52_001.0, 0.0, 1.0, 2.0], 3.0),
            ("a new start at the end", &[52_000.0, 52_001.0, 2.0], 3.0),
            ("a new start that passes the old value", &[10.0, 0.0, 4.0, 8.0, 12.0], 12.0),
            ("a large step", &[1.0, 500.0, 501.0], 500.0),
            ("16 bits", &[65_530.0, 4.0], 10.0),
            ("16 bits in long steps", &[58_000.0, 62_000.0, 464.0], 8000.0),
            ("16 bits with a sign", &[32_760.0, -32_766.0, -32_760.0], 16.0),
            ("32 bits", &[4_294_967_290.0, 4.0], 10.0),
            ("a new start below the top", &[60_000.0, 60_010.0, 4.0], 14.0),
        ];
        for (what, values, expected) in cases {
            assert_eq!(increase(values), expected, "{what}");
        }
    }

    #[test]
    fn a_drop_out_of_unknown_length_is_undone_when_it_ends() {
        let mut counter = Counter::at(52_000.0);
        let steps = [0.0, 0.0, 52_002.0].map(|value| counter.advance(value, &[]));
        assert_eq!(steps, [0.0, 0.0, 2.0]);
    }
}
