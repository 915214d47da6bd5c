//! Follows a counter from a fall back to its old level, over any number of readings and in constant memory.
//!
//! A sum of meters falls when some are away. Those that are left go on counting, and each that returns adds its
//! whole total in a *leap*, which is a step far larger than any that the counter has made. So the counter has
//! returned when its leaps make up for the fall. Decision 46 has the reasons.

use super::counter::{
    DIP, JITTER, PACE_VALUES_AFTER, RETURN_LEAPS_MAX, RETURN_PACE, Sample, is_near_or_above,
};

/// While no reading comes, a counter may count so many times as fast as it has ever done.
const GAP_PACE: f64 = 3.0;
/// One step raises the pace by this factor at most.
const PACE_GROWTH: f64 = 2.0;
/// The part of a fall that the leaps of a return make up for, unless the last one lands at the old level.
const LEAPS_SHARE: f64 = 0.75;
/// A counter that has risen through its range so many times is one that starts again.
const CYCLES_MAX: f64 = 3.0;
/// A value that sets so many new lows is sinking, and no counter that is about to return.
const LOWS_MAX: usize = 256;
/// The rises of one generation of [`LargestRise`].
const GENERATION_RISES: usize = 256;
/// The weight of the newest interval in the usual one.
const INTERVAL_WEIGHT: f64 = 0.125;

/// The largest rise within one interval that a counter has booked.
#[derive(Clone, Copy, Debug)]
pub(super) struct LargestRise {
    ever: f64,
    /// Among the rises of this generation, and of the one before.
    recent: [f64; 2],
    rises: usize,
    /// The lowest value from which the counter has risen.
    lowest: f64,
}

impl LargestRise {
    pub const fn at(value: f64) -> Self {
        Self { ever: 0.0, recent: [0.0; 2], rises: 0, lowest: value }
    }

    pub const fn add(&mut self, from: f64, rise: f64) {
        if self.rises == GENERATION_RISES {
            self.recent = [0.0, self.recent[0]];
            self.rises = 0;
        }
        self.rises += 1;
        self.recent[0] = self.recent[0].max(rise);
        self.ever = self.ever.max(rise);
        self.lowest = self.lowest.min(from);
    }

    /// A counter that was seen to count up from nothing may do so again, with any of those steps. For any other, an
    /// old step is rather a meter that has joined it.
    pub fn of_counter_at(self, level: f64) -> f64 {
        if self.lowest <= DIP * level { self.ever } else { self.recent[0].max(self.recent[1]) }
    }
}

/// The usual time between a counter's readings.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cadence {
    last_ms: Option<i64>,
    usual_ms: f64,
}

impl Cadence {
    /// Takes a reading's time. Returns how many usual intervals have passed since the last, and at least 1.
    pub fn intervals_until(&mut self, time_ms: Option<i64>) -> f64 {
        let last_ms = std::mem::replace(&mut self.last_ms, time_ms);
        let gap_ms = last_ms.zip(time_ms).map_or(0.0, |(last, now)| now.abs_diff(last) as f64);
        if self.usual_ms == 0.0 {
            self.usual_ms = gap_ms;
            return 1.0;
        }
        let intervals = gap_ms / self.usual_ms;
        self.usual_ms += INTERVAL_WEIGHT * (gap_ms - self.usual_ms);
        intervals.max(1.0)
    }
}

/// Says how far a search has to go: what lies beyond a few cycles of a counter has no bearing.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cycles {
    largest: f64,
    risen: f64,
}

impl Cycles {
    /// Takes two successive values. A rise from 0 is left out, since it mostly ends a drop-out.
    pub fn add(&mut self, earlier: f64, later: f64) {
        self.largest = self.largest.max(earlier.abs()).max(later.abs());
        if earlier != 0.0 && later > earlier {
            self.risen += later - earlier;
        }
    }

    pub fn are_enough(self) -> bool {
        self.risen > CYCLES_MAX * self.largest
    }
}

/// A counter after a fall.
#[derive(Clone, Debug)]
pub(super) struct Recovery {
    high: f64,
    /// The lowest value before the first rise.
    low: f64,
    /// The highest value since then, and what it was before the last leap.
    peak: f64,
    peak_before_leap: f64,
    last: f64,
    /// The largest step within one interval that is known to be counting; 0 while none is known.
    pace: f64,
    /// The sum of the steps that are counting, and how many of them have followed the last leap.
    counted: f64,
    steps_since_leap: usize,
    leaps: usize,
    /// The lowest value, and how many have been that.
    lowest: (f64, usize),
    /// The largest step from one value to the next; `None` before the first reading.
    step_max: Option<f64>,
    cadence: Cadence,
    /// The usual intervals since the fall.
    intervals: f64,
    cycles: Cycles,
    /// The value with which the leaps have made up for the whole fall.
    complete_at: Option<f64>,
    /// The value with which the counter was back at its old level, although the leaps fell short.
    back_at: Option<f64>,
    /// The last value was higher than a return could be.
    is_too_high: bool,
    is_over: bool,
}

impl Recovery {
    pub fn new(high: f64, low: f64, pace: f64, cadence: Cadence) -> Self {
        let mut cycles = Cycles::default();
        cycles.add(high, low);
        Self {
            high,
            low,
            peak: low,
            peak_before_leap: low,
            last: low,
            pace,
            counted: 0.0,
            steps_since_leap: 0,
            leaps: 0,
            lowest: (low, 1),
            step_max: None,
            cadence,
            intervals: 1.0,
            cycles,
            complete_at: None,
            back_at: None,
            is_too_high: false,
            is_over: false,
        }
    }

    /// True when later readings cannot change [`Recovery::end`].
    pub const fn is_over(&self) -> bool {
        self.is_over
    }

    /// The value with which the counter has returned, if it has. Without a pace, nothing is known to be a leap.
    pub fn end(&self) -> Option<f64> {
        let leaps_go_on = self.is_too_high && self.steps_since_leap == 0;
        self.complete_at.or(self.back_at).filter(|_| self.pace > 0.0 && !leaps_go_on)
    }

    /// The largest step of all later readings, if it was given all of them.
    pub fn later_step_max(&self) -> Option<f64> {
        self.step_max.filter(|_| !self.is_over)
    }

    /// Takes the next reading, and returns what the counter has counted with it.
    pub fn add(&mut self, Sample { time_ms, value }: Sample) -> f64 {
        let intervals = self.cadence.intervals_until(time_ms);
        self.intervals += intervals;
        let last = std::mem::replace(&mut self.last, value);
        self.step_max = Some(self.step_max.unwrap_or(0.0).max(value - last));
        if value == last {
            return 0.0;
        }
        self.cycles.add(last, value);
        if value < self.lowest.0 {
            self.lowest = (value, self.lowest.1 + 1);
        }
        self.is_over |= self.cycles.are_enough() || self.lowest.1 > LOWS_MAX;
        if self.passes_over(value) {
            return 0.0;
        }
        if !is_near_or_above(value, self.peak) {
            self.fall_to(value);
        }
        if value > self.peak { self.rise_to(value, intervals) } else { 0.0 }
    }

    /// True for a value that is higher than the meters can have come while they were away. One is a spike. A second
    /// shows that the counter goes on in steps that were taken for leaps.
    fn passes_over(&mut self, value: f64) -> bool {
        let excess_max = (DIP * (self.high - self.low)).max(GAP_PACE * self.pace * self.intervals);
        let was_too_high = self.is_too_high;
        self.is_too_high = value - self.high - self.counted > excess_max;
        self.is_over |= self.is_too_high && was_too_high;
        self.is_too_high
    }

    fn fall_to(&mut self, value: f64) {
        if self.peak == self.low {
            self.low = value;
            self.peak = value;
            self.peak_before_leap = value;
        } else if self.steps_since_leap == 0 && value > self.peak_before_leap {
            // The counter goes on from where it was, so the last leap was a spike.
            let spike = std::mem::replace(&mut self.peak, self.peak_before_leap);
            self.complete_at.take_if(|at| *at == spike);
            self.back_at.take_if(|at| *at == spike);
        } else {
            self.is_over |= self.complete_at.is_some();
        }
    }

    fn rise_to(&mut self, value: f64, intervals: f64) -> f64 {
        let before = std::mem::replace(&mut self.peak, value);
        let rise = value - before;
        let is_leap = if self.pace > 0.0 {
            rise > self.pace * RETURN_PACE.max(GAP_PACE * intervals)
        } else {
            RETURN_PACE * rise >= before - self.peak_before_leap
        };
        if is_leap {
            self.leaps += 1;
            self.peak_before_leap = before;
            self.steps_since_leap = 0;
        } else {
            let pace_max = if self.pace > 0.0 { PACE_GROWTH * self.pace } else { rise };
            self.pace = self.pace.max(pace_max.min(rise / intervals));
            self.counted += rise;
            self.steps_since_leap += 1;
            let is_from_nothing = self.low.abs() <= (RETURN_PACE * self.pace).max(JITTER * self.high);
            let has_started_again = is_from_nothing && self.leaps == 0;
            let is_decided = has_started_again || self.complete_at.is_some();
            self.is_over |= is_decided && self.steps_since_leap >= PACE_VALUES_AFTER;
        }
        let depth = self.high - self.low;
        let share = (value - self.low - self.counted) / depth;
        if is_leap && share >= LEAPS_SHARE && is_near_or_above(value, self.high + self.counted) {
            self.complete_at = Some(value);
        }
        let lands = is_leap && share >= DIP && value - self.high <= DIP * depth;
        // Many leaps that end anywhere are a load that has run for a while.
        let passes = share >= LEAPS_SHARE && self.leaps <= RETURN_LEAPS_MAX;
        if is_near_or_above(value, self.high) && (lands || passes) {
            self.back_at.get_or_insert(value);
        }
        if is_leap { 0.0 } else { rise }
    }
}
