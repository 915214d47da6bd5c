//! What a counter has counted, told from values that jitter, drop out, start again and wrap around.
//!
//! A fall alone does not say which of these has happened, so it is judged by the values that follow it.
//! Decision 31 has the reasons for the thresholds. The nearest values decide most falls, and `recovery` the others.

use super::QueryError;
use super::recovery::{Cadence, LargestRise, Recovery};

/// The different values on either side of a reading that are looked at, and the readings among which they are
/// looked for.
pub(super) const NEIGHBOURS_MAX: usize = 32;
const NEIGHBOUR_READINGS_MAX: usize = 4096;
/// So many readings that are not above zero count as one. A meter that is off may send them all night.
const IDLE_READINGS_AS_ONE: usize = 32;
/// The different values within which a dip is made up for, and within which a deeper fall is.
const DIP_VALUES_MAX: usize = 8;
const RETURN_VALUES_MAX: usize = NEIGHBOURS_MAX - 1 - PACE_VALUES_AFTER;
/// The steps of a return that may be too large for counting.
pub(super) const RETURN_LEAPS_MAX: usize = 16;
/// The rises before a fall, and the values after a return, that show how fast a counter counts.
const PACE_RISES: usize = 8;
pub(super) const PACE_VALUES_AFTER: usize = 3;
/// Steps of more than so many times the pace are no counting.
pub(super) const RETURN_PACE: f64 = 10.0;
/// A counter that counts in bursts may make steps of so many times the largest that it has made.
const BURST_RATIO: f64 = 2.0;
/// So many steps are even if the largest is at most so many times the smallest.
const EVEN_STEPS_MIN: usize = 3;
const EVEN_RATIO: f64 = 1.25;

/// A fall of up to this part of the counter is jitter.
pub(super) const JITTER: f64 = 0.01;
/// A fall of up to this part is no new start.
pub(super) const DIP: f64 = 0.1;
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
    /// The readings so far, where one that is not idle counts [`IDLE_READINGS_AS_ONE`] times.
    weight: usize,
}

impl Neighbours {
    /// Takes the next reading, which may lack the counter. True if its value was kept.
    pub fn add(&mut self, time: i64, value: Option<f64>) -> bool {
        let new = value.filter(|value| !self.is_complete() && self.values.last() != Some(value));
        self.weight += if value.is_some_and(|value| value <= 0.0) { 1 } else { IDLE_READINGS_AS_ONE };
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
        self.values.len() == NEIGHBOURS_MAX || self.weight >= NEIGHBOUR_READINGS_MAX * IDLE_READINGS_AS_ONE
    }
}

/// One value of a counter, with its time where that is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub time_ms: Option<i64>,
    pub value: f64,
}

/// Gives a recovery the later readings of its counter, until it is over or they are.
pub(super) type Search<'s> = dyn FnMut(&mut Recovery) -> Result<(), QueryError> + 's;

/// Follows the values of one counter.
#[derive(Clone, Debug)]
pub(super) struct Counter {
    /// The value up to which everything is counted.
    level: f64,
    /// The last value, whether it was believed or not.
    last: f64,
    /// The sizes of the last rises, the newest first.
    rises: [f64; PACE_RISES],
    /// The values are known to come back to `level`, so those below it count nothing.
    is_returning: bool,
    /// The last fall that was believed, for as long as the counter has hardly risen since.
    fall: Option<Fall>,
    largest_rise: LargestRise,
    cadence: Cadence,
    /// No later step is larger, as a search has found that went to the last reading.
    later_step_max: Option<f64>,
    /// A return that takes many values, and the value with which it ends.
    recovery: Option<Box<(Recovery, f64)>>,
}

#[derive(Clone, Copy, Debug)]
struct Fall {
    high: f64,
    low: f64,
}

impl Counter {
    pub fn at(value: f64) -> Self {
        Self {
            level: value,
            last: value,
            rises: [0.0; PACE_RISES],
            is_returning: false,
            fall: None,
            largest_rise: LargestRise::at(value),
            cadence: Cadence::default(),
            later_step_max: None,
            recovery: None,
        }
    }

    pub const fn level(&self) -> f64 {
        self.level
    }

    fn rise_max(&self) -> f64 {
        self.largest_rise.of_counter_at(self.level)
    }

    /// True during a return in several steps.
    pub const fn is_coming_back(&self) -> bool {
        self.is_returning || self.recovery.is_some()
    }

    /// Whether [`Counter::advance`] needs to know what follows this value.
    pub fn doubts(&self, value: f64) -> bool {
        let is_leap = self.level > 0.0 && value > SPIKE * self.level;
        let may_return = self.fall.is_some_and(|fall| !fall.is_still_low(value));
        let is_or_was_low = !is_near_or_above(value.min(self.last), self.level);
        value != self.last && self.recovery.is_none() && (is_leap || may_return || is_or_was_low)
    }

    /// Takes the next value, and returns the increase that it stands for. `following` are the different values
    /// after it; they may be left out unless the counter [doubts](Counter::doubts) this one. `search` is called for
    /// a fall that they do not explain.
    pub fn advance(
        &mut self,
        sample: Sample,
        following: &[f64],
        search: &mut Search<'_>,
    ) -> Result<f64, QueryError> {
        let value = sample.value;
        let is_doubted = self.doubts(value);
        let intervals = self.cadence.intervals_until(sample.time_ms);
        let last = std::mem::replace(&mut self.last, value);
        if let Some(counted) = self.recover(sample) {
            return Ok(counted);
        }
        if last == value || (is_doubted && value > self.level && self.is_spike(last, value, following)) {
            return Ok(0.0);
        }
        self.is_returning &= !is_near_or_above(value, self.level);
        if self.is_returning {
            return Ok(0.0);
        }
        if let Some(fall) = self.fall.take_if(|fall| fall.is_undone_by(self.level, value)) {
            // What was counted meanwhile is a part of what exceeds the old level.
            self.level = fall.high.max(value.min(fall.high + self.level - fall.low));
        } else if let Some(fall) = self.fall
            && !fall.is_still_low(value)
            && self.returns(
                Fall { low: self.level, ..fall },
                std::iter::once(value).chain(following.iter().copied()),
            )
        {
            // The low values lasted longer than the look ahead.
            self.level = fall.high;
            self.is_returning = true;
            self.fall = None;
        } else if !is_near_or_above(value, self.level) {
            return self.fall_to(value, following, search);
        }
        if value <= self.level {
            return Ok(0.0);
        }
        let rise = value - self.level;
        if last == self.level {
            self.largest_rise.add(last, rise / intervals);
        }
        self.fall = self.fall.filter(|fall| fall.is_still_low(value));
        self.rises.rotate_right(1);
        self.rises[0] = rise;
        self.level = value;
        Ok(rise)
    }

    /// What a value counts during a long return; `None` outside of one, and for the value that ends it. All of them
    /// together count no more than that value exceeds the old level.
    fn recover(&mut self, sample: Sample) -> Option<f64> {
        self.recovery.take_if(|recovery| recovery.1 == sample.value);
        let (recovery, end) = &mut **self.recovery.as_mut()?;
        let counted = recovery.add(sample).min(*end - self.level).max(0.0);
        self.level += counted;
        Some(counted)
    }

    fn fall_to(&mut self, value: f64, following: &[f64], search: &mut Search<'_>) -> Result<f64, QueryError> {
        let fall = Fall { high: self.level, low: value };
        let following = fall.without_spikes(following);
        if fall.is_undone_among(&following) {
            return Ok(0.0);
        }
        if self.returns(fall, following.iter().copied()) {
            self.is_returning = true;
            return Ok(0.0);
        }
        let recovery = Recovery::new(fall.high, value, self.rise_max(), self.cadence);
        let mut ahead = recovery.clone();
        if self.later_step_max.is_none_or(|step| step > RETURN_PACE * self.rise_max()) {
            search(&mut ahead)?;
            self.later_step_max = ahead.later_step_max().or(self.later_step_max);
        }
        if let Some(end) = ahead.end() {
            self.recovery = Some(Box::new((recovery, end)));
            return Ok(0.0);
        }
        self.level = value;
        self.fall = self.fall.or(Some(fall));
        let next_rise = following.iter().find(|next| **next != value).map_or(0.0, |next| next - value);
        let restart = if fall.is_dip() { 0.0 } else { value.max(0.0) };
        Ok(fall.wrapped(self.rises[0].max(next_rise)).unwrap_or(restart))
    }

    /// True if the values after a fall lead back to about the old level, in steps that are far too large to be
    /// counting. A sum of meters that come back one by one does that.
    fn returns(&self, fall: Fall, following: impl Iterator<Item = f64>) -> bool {
        let mut values = vec![fall.low];
        values.extend(following);
        values.dedup();
        values.truncate(NEIGHBOURS_MAX);
        let is_back = |value: &f64| is_near_or_above(*value, fall.high);
        let Some(steps) = values.iter().take(1 + RETURN_VALUES_MAX).position(is_back) else { return false };
        let (below, back) = values.split_at(steps);
        let depth = fall.high - below.iter().copied().fold(fall.low, f64::min);
        let later_rises =
            back.windows(2).take(PACE_VALUES_AFTER).map(|pair| pair[1] - pair[0].max(fall.high));
        let pace = later_rises.chain(self.rises).fold(0.0, f64::max);
        let sizes: Vec<f64> = values[..=steps].windows(2).map(|pair| pair[1] - pair[0]).collect();
        if pace == 0.0 && (are_even(&sizes) || starts_again(back)) {
            // Nothing shows that these steps are too large for counting, and a counter that cycles looks so.
            return false;
        }
        let leaps = sizes.iter().filter(|size| size.abs() > RETURN_PACE * pace).count();
        leaps <= RETURN_LEAPS_MAX
            && sizes.iter().any(|size| *size > BURST_RATIO * self.rise_max())
            && back[0] - fall.high <= DIP * depth
            && depth > RETURN_PACE * pace * steps as f64
    }

    /// True if the counter goes on from where it was before `value`, at once or after a drop-out.
    fn is_spike(&self, last: f64, value: f64, following: &[f64]) -> bool {
        let is_back =
            |next: f64| is_near_or_above(next, self.level) && next - self.level <= DIP * (value - self.level);
        let mut later = following.iter().copied().filter(|next| *next != value);
        let Some(next) = later.next() else { return false };
        if is_near_or_above(next, self.level) {
            let has_returned = !is_near_or_above(last, self.level) && value <= SPIKE * self.level;
            return is_back(next) && !has_returned;
        }
        if !is_near_or_above(last, self.level) {
            return Fall { high: self.level, low: last }.is_spike(value, next);
        }
        // A counter that starts again often may well rise tenfold with its last step.
        let has_total = self.level > RETURN_PACE * self.rise_max();
        let fall = Fall { high: self.level, low: next };
        has_total
            && value > SPIKE * self.level
            && later.find(|next| !fall.is_still_low(*next)).is_some_and(is_back)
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
            return following.iter().take(DIP_VALUES_MAX).any(|value| is_near_or_above(*value, self.high));
        }
        let first_risen = following.iter().find(|value| !self.is_still_low(**value));
        first_risen.is_some_and(|value| is_near_or_above(*value, self.high))
    }

    /// True if a value after the fall is too high for a return, and the next is below the old level again.
    fn is_spike(self, value: f64, next: f64) -> bool {
        let goes_on = next > self.low && value - self.high > DIP * self.depth();
        (goes_on || value > SPIKE * self.high.abs()) && !is_near_or_above(next, self.high)
    }

    fn without_spikes(self, following: &[f64]) -> Vec<f64> {
        let mut values = following.to_vec();
        values.dedup();
        let back =
            values.windows(2).position(|pair| pair.iter().all(|value| is_near_or_above(*value, self.high)));
        let is_spike = |at: usize| {
            back.is_none_or(|back| at < back)
                && values.get(at + 1).is_some_and(|next| self.is_spike(values[at], *next))
        };
        (0..values.len()).filter(|at| !is_spike(*at)).map(|at| values[at]).collect()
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

fn are_even(steps: &[f64]) -> bool {
    let smallest = steps.iter().copied().fold(f64::INFINITY, f64::min);
    steps.len() >= EVEN_STEPS_MIN && steps.iter().all(|step| *step <= EVEN_RATIO * smallest)
}

/// True if the values have a deep fall that no single leap undoes.
fn starts_again(values: &[f64]) -> bool {
    (1..values.len()).any(|at| {
        let fall = Fall { high: values[at - 1], low: values[at] };
        !fall.is_dip() && !fall.is_undone_among(&values[at + 1..])
    })
}

pub(super) fn is_near_or_above(value: f64, level: f64) -> bool {
    value >= level - JITTER * level.abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The increase with each value. The values have the times of their positions.
    fn steps(values: &[f64]) -> Vec<f64> {
        let sample = |at: usize| Sample { time_ms: i64::try_from(at).ok(), value: values[at] };
        let mut counter = Counter::at(values[0]);
        let step = |at: usize| {
            let mut following = Neighbours::default();
            if counter.doubts(values[at]) {
                values[at..].iter().take(200).for_each(|value| _ = following.add(0, Some(*value)));
            }
            let mut search = |recovery: &mut Recovery| {
                for later in at + 1..values.len() {
                    if !recovery.is_over() {
                        recovery.add(sample(later));
                    }
                }
                Ok(())
            };
            counter.advance(sample(at), &following.values, &mut search).unwrap()
        };
        (0..values.len()).map(step).collect()
    }

    fn increase(values: &[f64]) -> f64 {
        steps(values).iter().sum()
    }

    /// So many values from `first` on.
    fn run(first: u32, step: u32, count: u32) -> Vec<f64> {
        (0..count).map(|at| f64::from(first + at * step)).collect()
    }

    #[test]
    fn falls_are_told_apart() {
        let cases: [(&str, &[f64], f64); 33] = [
            ("jitter", &[52_000.0, 52_001.0, 52_000.99, 52_002.0, 52_003.0], 3.0),
            ("jitter at the end", &[52_000.0, 52_001.0, 52_000.99], 1.0),
            ("a drop-out", &[52_000.0, 52_001.0, 0.0, 52_002.0, 52_003.0], 3.0),
            ("a drop-out to an error code", &[52_000.0, -1.0, -1.0, 52_003.0], 3.0),
            ("a drop-out in steps", &[52_000.0, 26_000.0, 0.0, 7.0, 52_003.0], 3.0),
            ("a return in two steps", &[1000.0, 1001.0, 0.0, 0.0, 400.0, 1001.0, 1002.0], 2.0),
            ("a return as the only news", &[1000.0, 0.0, 400.0, 1000.0], 0.0),
            ("a return that slows down", &[990.0, 1000.0, 0.0, 850.0, 860.0, 870.0, 1001.0], 11.0),
            ("a return that falters", &[999.0, 1000.0, 600.0, 0.0, 400.0, 0.0, 700.0, 1002.0], 3.0),
            ("a day's count after another", &[3.0, 6.0, 9.0, 9.5, 9.6, 0.0, 1.0, 4.0, 8.0, 10.0], 16.6),
            ("a new start as fast as after it", &[9.9, 10.0, 0.0, 5.0, 10.0, 15.0], 15.1),
            ("a new start that counts single events", &[2.0, 3.0, 0.0, 1.0, 2.0, 3.0], 4.0),
            ("a spike", &[52_000.0, 4_294_967_295.0, 52_003.0], 3.0),
            ("a dip that is made up for", &[100.0, 95.0, 97.0, 101.0], 1.0),
            ("another meter with a little less", &[52_000.0, 50_000.0, 50_001.0, 50_003.0], 3.0),
            ("a new start", &[52_000.0, 52_001.0, 0.0, 1.0, 2.0], 3.0),
            ("a spike after a new start", &[2600.0, 15.0, 30.0, 30_000.0, 45.0], 45.0),
            ("a small spike after a new start", &[2600.0, 15.0, 30.0, 5000.0, 45.0], 45.0),
            ("a spike that is sent twice", &[2600.0, 15.0, 30_000.0, 30_000.0, 45.0], 45.0),
            ("a spike before a drop-out", &[2599.0, 2600.0, 65_535.0, 0.0, 2601.0], 2.0),
            ("a spike within a drop-out", &[2600.0, 0.0, 30_000.0, 0.0, 2601.0], 1.0),
            ("a spike that ends a drop-out", &[2600.0, 0.0, 30_000.0, 2601.0], 1.0),
            ("a spike within a return", &[1000.0, 1001.0, 0.0, 400.0, 5000.0, 401.0, 1002.0], 2.0),
            ("a spike after a dip", &[52_000.0, 50_000.0, 4_294_967_295.0, 50_003.0], 3.0),
            ("a drop-out after a long one", &[1000.0, 0.0, 1500.0, 0.0, 1501.0], 501.0),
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
            assert!((increase(values) - expected).abs() < 1e-9, "{what}: {}", increase(values));
        }
    }

    #[test]
    fn a_counter_that_cycles_is_counted_wherever_it_begins() {
        let cycles: [&[f64]; 4] = [
            &[0.0, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, 9.0],
            &[0.0, 6.0, 12.0, 18.0, 24.0],
            &[0.0, 2.0, 11.0, 15.0, 24.0],
            &[0.0, 4.0, 10.0],
        ];
        for cycle in cycles {
            let top = cycle[cycle.len() - 1];
            for first in 0..cycle.len() {
                let values = [&cycle[first..], &cycle.repeat(20)].concat();
                assert!(
                    (increase(&values) - (21.0 * top - cycle[first])).abs() < 1e-9,
                    "{cycle:?} from {first}"
                );
            }
        }
        assert!((increase(&[24.0, 0.0, 8.0, 16.0, 24.0]) - 24.0).abs() < 1e-9, "one cycle in even steps");
        assert!(increase(&[1000.0, 0.0, 400.0, 1000.0, 0.0, 1000.0]).abs() < 1e-9, "two drop-outs");
    }

    #[test]
    fn a_return_may_pause_while_a_part_of_the_meters_counts() {
        for count in (1..=40).chain([599, 600, 601, 5000]) {
            let part = (0..count).map(|step| f64::from(400 + step));
            let back = [1002, 1003].map(|value| f64::from(value + count));
            let values: Vec<f64> = [1000.0, 1001.0, 0.0].into_iter().chain(part).chain(back).collect();
            assert!((increase(&values) - f64::from(count + 3)).abs() < 1e-9, "{count}");
        }
    }

    #[test]
    fn only_what_exceeds_the_old_level_counts_however_long_the_return_is() {
        let before = run(51_999, 1, 2);
        for count in [3, 17, 28, 29, 33, 100, 1000] {
            let by_turns = (0..count).flat_map(|at| run(at * (52_000 / count + 1), 1, 2)).collect();
            let cases = [
                ("even steps", run(0, 52_000 / count, count), 52_002),
                ("meters that count in between", by_turns, 52_000 + count),
                ("one meter that is away", run(30_000, 1, count), 52_000 + 2 * count),
                ("a small meter that is away", run(50_000, 1, count), 52_000 + count),
                ("one that is back where it was", [vec![0.0], run(30_000, 1, count)].concat(), 52_001),
                (
                    "a drop-out meanwhile",
                    [run(30_000, 1, count), vec![0.0], run(30_000 + count, 1, 40)].concat(),
                    52_040 + count,
                ),
                (
                    "a spike meanwhile",
                    [run(30_000, 1, count), vec![4e9], run(30_000 + count, 1, 40)].concat(),
                    52_040 + count,
                ),
            ];
            for (what, between, back) in cases {
                for after in [1, 9] {
                    let values = [&before[..], &between, &run(back, 1, after)].concat();
                    let expected = values[values.len() - 1] - values[0];
                    assert_eq!(increase(&values), expected, "{what}, {count}, {after}");
                }
            }
        }
        let values = [before, run(30_000, 1, 100), run(52_150, 1, 2)].concat();
        assert_eq!(steps(&values)[2..], [&[0.0][..], &[1.0; 99], &[51.0, 1.0]].concat());
    }

    #[test]
    fn a_meter_that_has_joined_a_sum_does_not_hide_later_returns() {
        let values =
            [run(20_000, 1, 9), run(52_000, 1, 600), run(30_000, 1, 100), run(52_700, 1, 2)].concat();
        assert_eq!(increase(&values), 32_701.0);
    }

    #[test]
    fn a_load_after_a_new_start_is_counted_although_it_ends_near_the_old_level() {
        for (idle, step, count, after) in [(50, 130, 40, 100), (50, 100, 42, 2000), (1, 100, 42, 2000)] {
            let load_end = idle - 1 + step * count;
            let values = [
                run(5000, 1, 300),
                run(0, 1, idle),
                run(idle - 1 + step, step, count),
                run(load_end + 1, 1, after),
            ];
            assert_eq!(increase(&values.concat()), f64::from(299 + load_end + after), "{idle}, {step}");
        }
    }

    #[test]
    fn many_lasting_falls_cost_one_search() {
        let values: Vec<f64> = (0..2000).map(|at| f64::from(1_000_000 - at / 40 * 15_000 + at)).collect();
        let mut counter = Counter::at(values[0]);
        let mut searches = 0;
        for (at, value) in values.iter().enumerate() {
            let mut search = |recovery: &mut Recovery| {
                searches += 1;
                values[at + 1..]
                    .iter()
                    .for_each(|value| _ = recovery.add(Sample { time_ms: None, value: *value }));
                Ok(())
            };
            counter.advance(Sample { time_ms: None, value: *value }, &[], &mut search).unwrap();
        }
        assert_eq!(searches, 1);
    }

    #[test]
    fn a_daily_count_in_bursts_or_with_the_sun_is_no_return() {
        let mut random = gatewayd_base::random::Random::new(1);
        for has_bursts in [false, true] {
            let mut values = Vec::new();
            let mut total = 0;
            for _ in 0..200 {
                let mut today = 0;
                for minute in 0..100 {
                    values.push(today as f64);
                    let bursts = (20..80).contains(&minute) && random.below(8) == 0;
                    let step =
                        if has_bursts { 1 + 200 * u64::from(bursts) } else { 1 + minute * (99 - minute) / 9 };
                    today += step;
                }
                values.push(today as f64);
                total += today;
            }
            assert_eq!(increase(&values), total as f64, "{has_bursts}");
        }
    }

    #[test]
    fn a_drop_out_of_unknown_length_is_undone_when_it_ends() {
        let mut counter = Counter::at(52_000.0);
        let mut advance = |value, following: &[f64]| {
            counter.advance(Sample { time_ms: None, value }, following, &mut |_| Ok(())).unwrap()
        };
        let steps = [0.0, 0.0, 52_002.0].map(|value| advance(value, &[]));
        assert_eq!(steps, [0.0, 0.0, 2.0]);
        let steps = [(0.0, &[][..]), (20_000.0, &[52_003.0]), (52_003.0, &[])];
        assert_eq!(steps.map(|(value, following)| advance(value, following)), [0.0, 0.0, 1.0]);
    }
}
