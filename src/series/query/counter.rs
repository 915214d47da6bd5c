//! What a counter has counted, told from values that are misread, drop out, start again and wrap around.
//!
//! The principle: **a rise that a counter keeps is consumption, whatever its size.** A rise is left out only if
//!
//! | it | see |
//! |---|---|
//! | is contradicted by later values | [`outlook::spike`], [`Counter::spike_before_fall`] |
//! | wins back an earlier fall | [`outlook::after_fall`], and `falls` beyond its reach |
//! | leaves leading zeros | [`Counter::leaves_leading_zeros`] |
//! | leads to an error code, or away from one | [`Counter::is_error_code`], [`Counter::is_at_negative_code`] |
//! | is excluded by the user | [`Meter`] |
//!
//! Only these cases compare sizes, with the counter's own steps as the measure (`pace`). Decision 70 has the reasons.

mod falls;
mod outlook;
mod pace;
#[cfg(test)]
mod tests;

use std::ops::Range;

use crate::terms::captions::Meter;
use falls::OpenFalls;
use outlook::{Course, Fall};
use pace::{Pace, RecentRises, STEPS_MIN};

/// The one ratio of all comparisons. A rise of so many steps is a *jump*, and so small a part of a distance is *near*.
const MAGNITUDE: f64 = 10.0;
/// Two orders of magnitude: the smaller quantity has no bearing on the larger.
const NEGLIGIBLE: f64 = MAGNITUDE * MAGNITUDE;

/// The different values after a reading that may decide what it means, and those after a deep fall or a new jump.
pub(super) const NEAR_VALUES: usize = 128;
const FAR_VALUES: usize = 2048;

/// The lowest value and the number of values of registers with 16 and 32 bits, unsigned and signed.
const REGISTERS: [(f64, f64); 4] =
    [(0.0, 65_536.0), (0.0, 4_294_967_296.0), (-32_768.0, 65_536.0), (-2_147_483_648.0, 4_294_967_296.0)];
/// Within this part of its range below the top, even a register that has stood still is taken to count up to it.
const REGISTER_TOP: f64 = 1.0 / 256.0;
/// The powers of ten between the units of a register and of its readings, from pico to tera.
const SCALE_EXPONENTS: Range<i32> = -12..13;
/// A relative error that is more than scaling adds, and less than the last digit of a 32-bit register.
const ROUNDING_ERROR: f64 = 1e-12;

/// One value of a counter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub time_ms: i64,
    pub value: f64,
}

/// The values after the current one, each different from the one before.
pub(super) trait Later {
    fn get(&mut self, at: usize) -> Option<Sample>;

    fn value(&mut self, at: usize) -> Option<f64> {
        self.get(at).map(|sample| sample.value)
    }
}

/// The later values up to the next meter change. Those of the next meter say nothing about this one.
struct OfSameMeter<'l> {
    later: &'l mut dyn Later,
    until_ms: i64,
}

impl Later for OfSameMeter<'_> {
    fn get(&mut self, at: usize) -> Option<Sample> {
        self.later.get(at).filter(|sample| sample.time_ms < self.until_ms)
    }
}

/// What the user is told about a reading.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Remark {
    /// Its value was not taken as it is.
    Irregular,
    /// It is the first of a new meter, so what was used since the reading before is unknown.
    MeterChange,
    /// Its rise has counted, apart from what wins back a fall, but is so unusual that it may be a meter change.
    Jump { from: f64, wins_back: bool },
}

/// What one reading adds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Step {
    pub increase: f64,
    pub remark: Option<Remark>,
    /// Readings before the first one that the counter was given could change this step.
    pub lacks_history: bool,
}

impl Step {
    const fn regular(increase: f64) -> Self {
        Self { increase, remark: None, lacks_history: false }
    }

    const fn irregular(increase: f64) -> Self {
        Self { remark: Some(Remark::Irregular), ..Self::regular(increase) }
    }

    fn irregular_if(self, is_irregular: bool) -> Self {
        if is_irregular { Self::irregular(self.increase) } else { self }
    }
}

/// Values that are known to lead back to the counter's level.
#[derive(Clone, Copy, Debug)]
struct Detour {
    values_left: usize,
    /// Steps at the counter's pace still count, as those of the remaining meters of a sum do, up to this level.
    level_max: f64,
    /// The highest value since the last jump, so that jitter counts nothing.
    peak: f64,
}

/// Follows the values of one counter.
#[derive(Clone, Debug)]
pub(super) struct Counter {
    meter: Meter,
    /// The next recorded meter change.
    change_ms: Range<i64>,
    /// It began at a meter change, so nothing earlier bears on it.
    has_whole_history: bool,
    /// The value up to which everything is counted, and when the counter last showed it.
    level: Sample,
    /// When the level has last changed.
    moved_ms: i64,
    /// The rise by which the counter has counted up to its level, or else 0.
    rise_to_level: f64,
    /// Its last negative value has followed a different negative one, as on a net meter.
    moves_below_zero: bool,
    /// The last reading, whether it was believed or not.
    last: Sample,
    /// Its level has been above zero.
    has_left_zero: bool,
    rises: RecentRises,
    /// All that it has counted.
    total: f64,
    /// It has jumped, fallen or been irregular.
    needs_long_history: bool,
    detour: Option<Detour>,
    open_falls: OpenFalls,
}

impl Counter {
    pub fn at(first: Sample, meter: Meter) -> Self {
        Self {
            change_ms: meter.next_change_ms(first.time_ms),
            meter,
            has_whole_history: false,
            level: first,
            moved_ms: first.time_ms,
            rise_to_level: 0.0,
            moves_below_zero: false,
            last: first,
            has_left_zero: first.value > 0.0,
            rises: RecentRises::default(),
            total: 0.0,
            needs_long_history: false,
            detour: None,
            open_falls: OpenFalls::default(),
        }
    }

    pub const fn last(&self) -> Sample {
        self.last
    }

    pub const fn heap_bytes(&self) -> usize {
        self.meter.heap_bytes() + self.open_falls.heap_bytes() + self.rises.heap_bytes()
    }

    /// Takes the next reading. An ordinary step does not look at `later`.
    #[inline(always)]
    pub fn advance(&mut self, sample: Sample, later: &mut dyn Later) -> Step {
        if sample.time_ms >= self.change_ms.start && self.is_of_next_meter(sample, later) {
            *self = Self { has_whole_history: true, ..Self::at(sample, std::mem::take(&mut self.meter)) };
            return Step { remark: Some(Remark::MeterChange), ..Step::default() };
        }

        let last = std::mem::replace(&mut self.last, sample);
        if sample.value == self.level.value {
            self.level = sample;
        }
        if sample.value == last.value {
            return Step::default().irregular_if(self.detour.is_some());
        }
        if sample.value < 0.0 {
            self.moves_below_zero = last.value < 0.0;
        }

        let later = &mut OfSameMeter { later, until_ms: self.change_ms.start };
        let was_on_detour = self.detour.is_some();
        let mut step = match was_on_detour.then(|| self.follow_detour(last, sample)).flatten() {
            Some(step) => step,
            None if sample.value > self.level.value => self.rise(sample, later),
            None if sample.value < self.level.value => self.fall(sample, later),
            None => Step::default(),
        };
        self.total += step.increase;
        self.needs_long_history |= step.remark.is_some();

        // A decision reaches as far back as an earlier one may have looked ahead. Twice that lets the counter
        // recover from a first value that was itself wrong.
        let is_far = self.needs_long_history || outlook::may_lead_back(step.increase, sample.value);
        step.lacks_history |= self.rises.count() < 2 * if is_far { FAR_VALUES } else { NEAR_VALUES };
        step.lacks_history |= was_on_detour && self.rises.may_depend_on_older_loads();
        step.lacks_history &= !self.has_whole_history;
        step
    }

    /// A value that may be of either meter belongs to the one whose total is nearer.
    fn is_of_next_meter(&self, sample: Sample, later: &mut dyn Later) -> bool {
        let distance = |value: f64| (value - sample.value).abs();
        if sample.time_ms >= self.change_ms.end {
            return true;
        }
        sample.value != self.last.value
            && later.value(0).is_none_or(|next| distance(next) <= distance(self.last.value))
    }

    /// `None` outside a detour, and for the value that ends it.
    #[cold]
    fn follow_detour(&mut self, last: Sample, sample: Sample) -> Option<Step> {
        self.detour.take_if(|detour| detour.values_left == 0);
        let detour = self.detour.as_mut()?;
        detour.values_left -= 1;

        let rise = sample.value - detour.peak;
        let duration_ms = sample.time_ms.abs_diff(last.time_ms);
        let is_jump = !self.rises.reach(rise.abs() / MAGNITUDE);
        if is_jump || rise > 0.0 {
            detour.peak = sample.value;
        }
        if is_jump || rise <= 0.0 || !self.meter.allows(rise, duration_ms) {
            return Some(Step::irregular(0.0));
        }

        let increase = rise.min(detour.level_max - self.level.value).max(0.0);
        self.level.value += increase;
        self.rises.add(rise, duration_ms);
        Some(Step::irregular(increase))
    }

    #[inline(always)]
    fn rise(&mut self, sample: Sample, later: &mut dyn Later) -> Step {
        let rise = sample.value - self.level.value;
        if self.rises.reach(rise / 2.0) {
            self.count(sample, rise)
        } else {
            self.large_rise(sample, rise, later)
        }
    }

    #[cold]
    fn large_rise(&mut self, sample: Sample, rise: f64, later: &mut dyn Later) -> Step {
        if self.is_error_code(sample, later) {
            return self.begin_detour(sample, 0, self.level.value);
        }

        let pace = self.rises.pace();
        let is_jump = if pace.is_known() { pace } else { Pace::after(sample, later) }.is_jump(rise);
        let is_known_load = rise <= self.rises.load_max();
        // A jump may win back a fall of long ago.
        let lacks_history =
            is_jump && (self.total < NEGLIGIBLE * rise || self.rises.may_depend_on_older_loads());
        self.needs_long_history |= is_jump;
        if is_jump && !is_known_load {
            self.rises.note_new_jump();
        }

        // Several high values are no spike if they are a sum that is whole again, or a day's count before the next.
        let may_cycle = is_known_load && self.level.value <= MAGNITUDE * self.rises.load_max();
        let spike_values_max = match (is_jump && !may_cycle, self.open_falls.is_undone_by(rise)) {
            (false, _) => 1,
            (true, true) => STEPS_MIN,
            (true, false) if is_known_load => NEAR_VALUES,
            (true, false) => FAR_VALUES,
        };
        let spike = outlook::spike(self.level.value, sample.value, pace, spike_values_max, later)
            .or_else(|| self.spike_before_fall(rise, pace, later));
        let step = match spike {
            Some((values_left, end)) => self.begin_detour(sample, values_left, end),
            None if is_jump && is_known_load => self.count_load(sample, rise),
            None if is_jump => self.jump(sample, pace, later),
            None => self.count(sample, rise),
        };
        Step { lacks_history, ..step }
    }

    /// As [`outlook::spike`], for a total that more than doubles and at once falls below where it was. A meter that is
    /// reset or replaced never comes back to its level, but has not kept the rise either.
    fn spike_before_fall(&self, rise: f64, pace: Pace, later: &mut dyn Later) -> Option<(usize, f64)> {
        let level = self.level.value;
        // A daily count may well end with a load, also with a larger one than before.
        if !pace.is_total(level) || rise <= level.max(MAGNITUDE * self.rises.load_max()) {
            return None;
        }
        let values_left = (0..STEPS_MIN).map_while(|at| later.value(at)).position(|value| value < level)?;
        Some((values_left, level))
    }

    /// Whether the counter jumps to the top of a register. One that counts on from there has a wider register.
    fn is_error_code(&self, sample: Sample, later: &mut dyn Later) -> bool {
        let rise = sample.value - self.level.value;
        let counts_on = |next: f64| next > sample.value && range_with_top(next).is_none();
        range_with_top(sample.value).is_some_and(|range| rise > REGISTER_TOP * range)
            && self.rises.pace().is_jump(rise)
            && !later.value(0).is_some_and(counts_on)
    }

    /// A rise beyond the pace, of a size that the counter has not made lately, after which it stays up.
    fn jump(&mut self, sample: Sample, before: Pace, later: &mut dyn Later) -> Step {
        let from = self.level.value;
        let rise = sample.value - from;
        let after = Pace::after(sample, later);
        let pace = before.or_faster(after);

        // A few further jumps are no new pace: they may be the other meters of a sum.
        let settled = if after.is_settled() { pace } else { before };
        let recurs = self.rises.repeats_unusual(rise);
        let (gained, since_ms) = if recurs && self.open_falls.is_after_restart() {
            (rise, self.level.time_ms)
        } else {
            self.open_falls.win_back(self.level, sample, settled, self.total)
        };

        // A declared rate may say that it is no error code, but a net meter that can make this step.
        let leaves_code = sample.value >= 0.0 && self.is_at_negative_code(rise, pace);
        let has_rate = self.meter.rate_max.is_some();
        let is_within_rate = has_rate && self.meter.allows(rise, sample.time_ms.abs_diff(self.level.time_ms));
        if (leaves_code && !is_within_rate) || self.leaves_leading_zeros(sample, pace, later) {
            self.move_to(sample);
            return Step::irregular(0.0);
        }

        // The rest counts. A meter that returns to a sum has had all the time of its absence for it.
        self.level.time_ms = since_ms;
        let wins_back = gained < rise;
        let is_settled_by_rate = if leaves_code { self.is_within_one_period(rise) } else { has_rate };
        let is_unusual = !is_settled_by_rate
            && pace.is_known()
            && gained > NEGLIGIBLE * pace.within(sample.time_ms.abs_diff(since_ms));

        // Loads recur, and meter changes do not. A single one must not make later faults look like ordinary steps.
        // But a count that comes from near zero and soon starts there again is a daily one, whose next days need to
        // know its loads.
        let near_zero = NEGLIGIBLE * pace.step;
        let is_load = !wins_back
            && (recurs || !is_unusual || (from <= near_zero && outlook::starts_again(near_zero, later)));
        let step = if is_load { self.count_load(sample, rise) } else { self.take(sample, gained) };
        if !is_unusual {
            return step.irregular_if(wins_back);
        }
        self.rises.note_unusual(gained);
        Step { remark: Some(Remark::Jump { from, wins_back }), ..step }
    }

    /// Whether the level before a jump is an error code, rather than the negative value of a net meter.
    fn is_at_negative_code(&self, rise: f64, pace: Pace) -> bool {
        let level = self.level.value;
        let are_whole = level.fract() == 0.0 && self.rise_to_level.fract() == 0.0;
        // A scaled code such as -999.9 is not reached by counting, and a meter's total follows it.
        let may_be_scaled = self.rise_to_level == 0.0 && (!pace.is_known() || pace.is_total(rise));
        level < 0.0 && (!self.moves_below_zero || are_whole || may_be_scaled)
    }

    /// Whether the counter's zeros so far only meant that the device had no value, and it now shows its total.
    fn leaves_leading_zeros(&self, sample: Sample, pace: Pace, later: &mut dyn Later) -> bool {
        let is_leading = !self.has_left_zero && self.level.value == 0.0;
        if !is_leading || self.is_within_one_period(sample.value) || !pace.is_known() {
            return false;
        }
        sample.value > MAGNITUDE * pace.within(sample.time_ms.abs_diff(self.level.time_ms))
            && (pace.is_total(sample.value) || outlook::drops_out(sample.value, later))
    }

    /// Whether a declared rate allows a rise at any time. Over a long pause it also allows a meter's whole total, so
    /// that says nothing about the value before the pause.
    fn is_within_one_period(&self, rise: f64) -> bool {
        self.meter.rate_max.is_some() && self.meter.allows(rise, 0)
    }

    #[cold]
    fn fall(&mut self, sample: Sample, later: &mut dyn Later) -> Step {
        let fall = Fall { high: self.level.value, low: sample.value };
        if NEGLIGIBLE * fall.depth() <= fall.high.abs() {
            return self.slip(sample, fall, later);
        }

        self.needs_long_history = true;
        let lacks_history = self.rises.may_depend_on_older_loads();
        Step { lacks_history, ..self.deep_fall(sample, fall, later) }
    }

    fn deep_fall(&mut self, sample: Sample, fall: Fall, later: &mut dyn Later) -> Step {
        let course = outlook::after_fall(fall, &self.rises, later);
        if let Course::Returns { values_left, end } = course {
            return self.begin_detour(sample, values_left, end);
        }

        let pace = self.rises.pace().or_faster(Pace::after(sample, later));
        // A load of some time ago does not carry a counter that idles now over the top of a register.
        let adjacent_rise = later.value(0).map_or(0.0, |next| next - fall.low).max(self.rises.newest());
        if let Some(increase) = wrapped(fall, pace.at_most(MAGNITUDE * adjacent_rise)) {
            return self.take(sample, increase);
        }

        let step = pace.within(sample.time_ms.abs_diff(self.level.time_ms));
        let is_from_zero = fall.is_near_zero(step.max(self.rises.load_max() / MAGNITUDE));
        if !is_from_zero && !pace.is_jump(fall.depth()) {
            return self.slip(sample, fall, later);
        }
        let is_restart = is_from_zero && course == Course::CountsOn;
        self.open_falls.add(fall, sample.time_ms, self.total, is_restart);
        self.take(sample, if is_from_zero { fall.low.max(0.0) } else { 0.0 }).irregular_if(!is_restart)
    }

    /// A small fall. The counter mostly makes up for it, and nothing counts until then.
    fn slip(&mut self, sample: Sample, fall: Fall, later: &mut dyn Later) -> Step {
        if outlook::counts_on_below(fall, later) {
            self.open_falls.add(fall, sample.time_ms, self.total, false);
            self.move_to(sample);
            return Step::irregular(0.0);
        }
        Step::default().irregular_if(!self.rises.reach(fall.depth()))
    }

    fn begin_detour(&mut self, sample: Sample, values_left: usize, end: f64) -> Step {
        // A query within a long detour sees neither of its ends, and must count the same steps as any other.
        let level_max = if values_left <= NEAR_VALUES { end } else { f64::INFINITY };
        self.detour = Some(Detour { values_left, level_max, peak: sample.value });
        Step::irregular(0.0)
    }

    /// As [`Self::count`], and remembers that the counter makes such jumps.
    fn count_load(&mut self, sample: Sample, rise: f64) -> Step {
        let unseen_ms = sample.time_ms.abs_diff(self.level.time_ms);
        // Catching up after a pause in the readings is no load.
        if rise > 2.0 * self.rises.pace().within(unseen_ms) && self.meter.allows(rise, unseen_ms) {
            self.rises.add_load(rise);
        }
        self.count(sample, rise)
    }

    /// As [`Self::take`], and lets the rise set the pace.
    #[inline(always)]
    fn count(&mut self, sample: Sample, rise: f64) -> Step {
        let duration_ms = sample.time_ms.abs_diff(self.moved_ms);
        let step = self.take(sample, rise);
        if step.remark.is_none() {
            self.rises.add(rise, duration_ms);
            self.rise_to_level = rise;
        }
        step
    }

    /// Goes on from `sample`. The increase counts unless it exceeds the declared rate.
    #[inline]
    fn take(&mut self, sample: Sample, increase: f64) -> Step {
        let is_allowed = self.meter.allows(increase, sample.time_ms.abs_diff(self.level.time_ms));
        self.move_to(sample);
        if is_allowed { Step::regular(increase) } else { Step::irregular(0.0) }
    }

    fn move_to(&mut self, sample: Sample) {
        self.level = sample;
        self.moved_ms = sample.time_ms;
        self.rise_to_level = 0.0;
        self.has_left_zero |= sample.value > 0.0;
    }
}

fn is_near(value: f64, target: f64) -> bool {
    MAGNITUDE * (value - target).abs() <= target.abs()
}

/// The range of the register whose highest value this is. One of 32 bits may be scaled by any power of ten, while the
/// five digits of a smaller one are too likely to be a true value.
fn range_with_top(value: f64) -> Option<f64> {
    REGISTERS.into_iter().find_map(|(lowest, range)| {
        let scale = value / (lowest + range - 1.0);
        let mut exponents = if range > 65_536.0 { SCALE_EXPONENTS } else { 0..1 };
        let is_top = exponents.any(|exponent| (scale / 10_f64.powi(exponent) - 1.0).abs() < ROUNDING_ERROR);
        is_top.then_some(scale * range)
    })
}

/// The increase if a register has overflowed, which it has if a step reaches its top.
fn wrapped(fall: Fall, pace: Pace) -> Option<f64> {
    let are_whole = fall.high.fract() == 0.0 && fall.low.fract() == 0.0;
    let fits = |(lowest, range): &(f64, f64)| {
        let room = lowest + range - fall.high;
        let is_near_top = room > 0.0 && room <= (REGISTER_TOP * range).max(2.0 * pace.step);
        // The top is also a common error code, after which a meter goes on from its total.
        let is_near_bottom = fall.low >= *lowest && !pace.is_total(fall.low - lowest);
        is_near_top && is_near_bottom && fall.depth() > range / 2.0
    };
    REGISTERS.into_iter().filter(|_| are_whole).find(fits).map(|(_, range)| range - fall.depth())
}
