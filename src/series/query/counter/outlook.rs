//! Where a counter goes on after a value that does not fit. Each search looks at a bounded number of later values.

use super::falls::OPEN_FALLS_MAX;
use super::pace::{Pace, RecentRises, STEPS_MIN};
use super::{FAR_VALUES, Later, MAGNITUDE, NEAR_VALUES, NEGLIGIBLE, Sample, is_near};

/// The values that vote on which of two levels is the counter's.
const VOTES: usize = 8;
/// After so many steps, a counter is no longer about to make up for a small fall.
const SLIP_STEPS_MAX: usize = 32;

#[derive(Clone, Copy, Debug)]
pub(super) struct Fall {
    pub high: f64,
    pub low: f64,
}

impl Fall {
    pub fn depth(self) -> f64 {
        self.high - self.low
    }

    /// Whether a counter with such steps has more likely come up from 0 than slipped back.
    pub fn is_near_zero(self, step: f64) -> bool {
        let steps_max = if self.low < self.depth() { MAGNITUDE } else { 2.0 };
        let reach = if step > 0.0 { steps_max * step } else { self.high / MAGNITUDE };
        self.low <= reach && self.high > 0.0 && !is_near(self.low, self.high)
    }

    fn is_still_low(self, value: f64) -> bool {
        MAGNITUDE * (value - self.low) <= self.depth()
    }
}

/// What a counter does after a fall.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Course {
    /// It jumps back to `end`, after so many other values.
    Returns {
        values_left: usize,
        end: f64,
    },
    CountsOn,
    Unknown,
}

/// If the counter goes on from `level` rather than from `high`: the number of values before it does, and its value then.
pub(super) fn spike(
    level: f64,
    high: f64,
    pace: Pace,
    values_max: usize,
    later: &mut dyn Later,
) -> Option<(usize, f64)> {
    let height = high - level;
    let middle = level.midpoint(high);
    // A counter that starts again also comes back to a level near 0.
    let has_total = if pace.is_known() { pace.is_jump(level.abs()) } else { level > height };
    let is_absurd = height > NEGLIGIBLE * pace.step.max(level) && (pace.is_known() || level > 0.0);
    let values_max =
        if has_total { values_max } else { values_max.min(if is_absurd { STEPS_MIN } else { 1 }) };

    for at in 0..values_max {
        let value = later.value(at)?;
        // After many values, only a landing that fits the pace is no coincidence.
        let slack = if at <= STEPS_MIN || !pace.is_known() { height / MAGNITUDE } else { 0.0 };
        let reach = slack.max(2.0 * pace.step * (at + 2) as f64);
        // The counter may have been under load while it was misread, so the very next value need not be near.
        let is_taken_back = at == 0 && values_max > 1 && has_total && MAGNITUDE * (high - value) > height;
        let lands = value < middle && value - level <= reach && (value > 0.0 || has_total || is_absurd);
        if value < level {
            // After many high values, this is a new start rather than a second fault.
            if at > STEPS_MIN || !(pace.is_known() || is_absurd) {
                return None;
            }
        } else if lands || is_taken_back {
            // This value may be the wrong one instead. Those that the counter can have reached by now abstain.
            let vote = |(after, next): (usize, f64)| {
                let is_high = next >= high && next - value > 2.0 * pace.step * after as f64;
                i32::from((level..high).contains(&next)) - i32::from(is_high)
            };
            let votes: i32 = (at..at + VOTES).map_while(|at| later.value(at)).enumerate().map(vote).sum();
            return (votes >= 0).then_some((at, value));
        }
    }
    None
}

/// Whether the counter's next 0 after `from` is a drop-out, after which it goes on from where it was.
pub(super) fn drops_out(from: f64, later: &mut dyn Later) -> bool {
    let zero = (0..FAR_VALUES).map_while(|at| later.value(at)).position(|value| value <= 0.0);
    zero.is_some_and(|at| {
        let before = at.checked_sub(1).and_then(|at| later.value(at)).unwrap_or(from);
        later.value(at + 1).is_some_and(|after| after >= before && is_near(after, before))
    })
}

/// Whether the counter soon counts through values of at most `near_zero`. In a drop-out it would stand still.
pub(super) fn starts_again(near_zero: f64, later: &mut dyn Later) -> bool {
    let values: Vec<f64> = (0..NEAR_VALUES).map_while(|at| later.value(at)).collect();
    values
        .windows(STEPS_MIN)
        .any(|run| run.is_sorted() && run.iter().all(|value| (0.0..=near_zero).contains(value)))
}

/// Whether the counter counts on for long without making up for a small fall.
pub(super) fn counts_on_below(fall: Fall, later: &mut dyn Later) -> bool {
    let mut peak = fall.low;
    let below = (0..NEAR_VALUES).map_while(|at| later.value(at)).take_while(|value| *value < fall.high);
    let mut new_peaks = below.filter(|value| {
        let is_new = *value > peak;
        peak = peak.max(*value);
        is_new
    });
    new_peaks.nth(SLIP_STEPS_MAX).is_some()
}

/// Whether rises of this size can bring a counter back to such a value within the reach of [`after_fall`].
pub(super) fn may_lead_back(rise: f64, value: f64) -> bool {
    rise * FAR_VALUES as f64 >= value.abs()
}

/// Follows a counter until it is back where it fell from.
pub(super) fn after_fall(fall: Fall, rises: &RecentRises, later: &mut dyn Later) -> Course {
    let step = rises.largest();
    let reach = MAGNITUDE * step;
    let mut way = WayBack { last: fall.low, lowest: fall.low, counted: 0.0, values: 0, is_low: true };
    let mut falls = 0;
    let mut steps_from_zero = fall.is_near_zero(step).then_some(0);
    let mut course = Course::Unknown;

    for at in 0..FAR_VALUES {
        let Some(value) = later.value(at) else { break };
        let rise = value - way.last;
        if rise > reach && later.value(at + 1).is_some_and(|next| way.is_spike(fall, (value, next), reach)) {
            continue;
        }
        if value >= fall.high {
            // A count that has started again may well reach its old level by the same load as before.
            if course == Course::CountsOn && (rise <= rises.load_max() || rises.repeats_unusual(rise)) {
                return course;
            }
            // After the counter has counted on, a jump to any other level is a load.
            let has_counted = course == Course::CountsOn || way.counted > reach;
            let is_one_jump = way.is_low && (!has_counted || is_near(value, fall.high));
            let returns = is_one_jump || WayBack { values: at, ..way }.is_by_jumps(fall, value, step, later);
            return if returns { Course::Returns { values_left: at, end: value } } else { Course::CountsOn };
        }

        if rise < 0.0 {
            falls += 1;
            steps_from_zero = Fall { high: way.last, low: value }.is_near_zero(step).then_some(0);
        } else if rise <= reach {
            way.counted += rise;
            steps_from_zero = steps_from_zero.map(|steps| steps + 1);
        } else if at < NEAR_VALUES || may_lead_back(rise, fall.high) {
            steps_from_zero = None;
        } else {
            return Course::CountsOn;
        }
        way.last = value;
        way.lowest = way.lowest.min(value);
        way.is_low &= fall.is_still_low(value);

        // A counter that counts up from 0 has started again, unless one jump soon takes it all the way back.
        if steps_from_zero >= Some(STEPS_MIN) {
            course = Course::CountsOn;
        }
        if falls > OPEN_FALLS_MAX || (course == Course::CountsOn && (!way.is_low || at >= NEAR_VALUES)) {
            break;
        }
    }
    course
}

/// The values between a fall and the first one that is as high as before.
#[derive(Clone, Copy)]
struct WayBack {
    last: f64,
    lowest: f64,
    /// The sum of the rises that are no jumps.
    counted: f64,
    values: usize,
    /// None of them has left the bottom of the fall.
    is_low: bool,
}

impl WayBack {
    /// Whether the counter goes on from the last value, or from its old level, rather than from `value`.
    fn is_spike(self, fall: Fall, (value, next): (f64, f64), reach: f64) -> bool {
        let goes_on = next > self.last && next - self.last <= reach.max((value - self.last) / MAGNITUDE);
        let overshoots = value > MAGNITUDE * fall.high.abs() || (next >= fall.high && !is_near(value, next));
        next < value && (goes_on || overshoots)
    }

    /// Whether jumps have brought the counter back to `end`, rather than counting.
    fn is_by_jumps(self, fall: Fall, end: f64, step: f64, later: &mut dyn Later) -> bool {
        let step_after = later
            .get(self.values)
            .map_or(0.0, |back| Pace::after(back, &mut Skipped { later, count: self.values + 1 }).step);
        // The counter may have become faster, unless it has shown its old pace on the way.
        let step = if self.counted > STEPS_MIN as f64 * step { step } else { step.max(step_after) };
        if step == 0.0 {
            return !self.looks_like_a_cycle(fall, end, later);
        }

        let depth = fall.high - self.lowest;
        let steps = (self.values + 1) as f64;
        let lands = end - fall.high <= (depth / MAGNITUDE).max(2.0 * step * steps);
        let ends_with_jump = end - self.last > MAGNITUDE * step;
        let has_hardly_counted = MAGNITUDE * self.counted <= depth && depth > MAGNITUDE * step * steps;
        lands && (ends_with_jump || has_hardly_counted)
    }

    /// Without any pace, only even steps or another such climb show that these steps are counting.
    fn looks_like_a_cycle(self, fall: Fall, end: f64, later: &mut dyn Later) -> bool {
        let steps = self.values + 1;
        let mean = (end - fall.low) / steps as f64;
        let mut last = fall.low;
        let mut rises =
            (0..steps).map_while(|at| later.value(at)).map(|next| next - std::mem::replace(&mut last, next));
        (steps >= STEPS_MIN && rises.all(|rise| is_near(rise, mean)))
            || (steps..steps + 2).all(|at| later.value(at).is_some_and(|value| value < fall.high))
    }
}

/// The later values without their first few.
struct Skipped<'l> {
    later: &'l mut dyn Later,
    count: usize,
}

impl Later for Skipped<'_> {
    fn get(&mut self, at: usize) -> Option<Sample> {
        self.later.get(self.count + at)
    }
}
