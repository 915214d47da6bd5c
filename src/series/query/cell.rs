//! The running aggregates of one field in one window and group.

use crate::encoding::chunk::Moment;
use crate::query::aggregate::{Aggregate, Argument, Function};
use crate::query::condition::decimal_near;
use crate::query::distribution::Distribution;
use crate::query::frequencies::Frequencies;
use crate::query::states::{STATES_MAX, State, StateTotal, StateTotals};
use crate::terms::time::ExactTime;
use crate::terms::value::Value;

/// The state that the cells of a field must keep beyond counts and sums.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Needs {
    extremes: bool,
    /// The first and the last value.
    ends: bool,
    pub percentiles: bool,
    deviation: bool,
    distinct: bool,
    /// The steps of counters.
    pub steps: bool,
    /// For how long each number holds.
    pub held: bool,
    /// The time in each value, and its starts.
    pub states: bool,
}

impl Needs {
    /// Whether [`Cell::bytes`] can change with the values that are added.
    pub const fn can_grow(self) -> bool {
        self.ends || self.percentiles || self.distinct
    }

    /// Whether the result depends on the order of readings that have the same time.
    pub const fn needs_offsets(self) -> bool {
        self.ends || self.distinct || self.steps || self.held
    }

    pub const fn add(&mut self, function: Function) {
        self.held |= function.holds_values();
        self.states |= function.is_of_states();
        match function {
            Function::Percentile(_) | Function::RoundedPercentile(_) | Function::Median => {
                self.percentiles = true
            }
            // A sum is rounded to the decimals that its largest number can hold.
            Function::Min | Function::Max | Function::Spread | Function::Sum => self.extremes = true,
            Function::First | Function::Last => self.ends = true,
            Function::Deviation => self.deviation = true,
            Function::Distinct | Function::CountDistinct | Function::Mode => self.distinct = true,
            Function::Increase | Function::Rate => self.steps = true,
            _ => {}
        }
    }
}

/// The smallest or largest value so far, of its earliest reading.
#[derive(Clone, Debug, Default)]
struct Extreme {
    number: f64,
    time: ExactTime,
    /// Its digits, if it is beyond 2^53.
    digits: Option<Box<str>>,
}

/// The steps of the counters of an aggregate with a condition.
#[derive(Clone, Debug)]
struct JudgedSteps {
    from_ms: i64,
    to_ms: i64,
    /// The length of all steps, and of those that meet the condition.
    all_ms: f64,
    met_ms: f64,
}

/// A sum with its rounding error, by Knuth's two-sum.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sum {
    rounded: f64,
    rest: f64,
}

impl Sum {
    pub const fn of(number: f64) -> Self {
        Self { rounded: number, rest: 0.0 }
    }

    #[inline]
    pub fn add(&mut self, number: f64) {
        let rounded = self.rounded + number;
        let added = rounded - self.rounded;
        self.rest += (self.rounded - (rounded - added)) + (number - added);
        self.rounded = rounded;
    }

    pub fn total(self) -> f64 {
        self.rounded + self.rest
    }
}

#[derive(Clone, Debug, Default)]
struct Extremes {
    min: Extreme,
    max: Extreme,
}

impl Extremes {
    #[inline]
    fn are_reached_by(&self, numbers: &[f64]) -> bool {
        numbers.iter().any(|number| *number <= self.min.number || *number >= self.max.number)
    }
}

#[derive(Clone, Debug, Default)]
struct Ends {
    first: (Moment, Value),
    last: (Moment, Value),
}

/// The running aggregates of one field in one window and group. The smaller cells are, the more windows can be open
/// at once, so a part exists only if an aggregate needs it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    /// Readings that have the field, and those where it is a number.
    values: u64,
    numbers: u64,
    sum: Sum,
    extremes: Option<Box<Extremes>>,
    ends: Option<Box<Ends>>,
    statistics: Option<Box<Statistics>>,
}

/// The state of the less common aggregates.
#[derive(Clone, Debug, Default)]
struct Statistics {
    needs: Needs,
    /// Welford's running mean and sum of squared differences.
    mean: f64,
    squares: f64,
    increase: Sum,
    /// The largest total to which a counter has risen. The increase has the rounding error of that number.
    risen_to: f64,
    /// The times between which `increase` was counted.
    counted: Option<(i64, i64)>,
    judged: Option<Box<JudgedSteps>>,
    /// `increase` has not taken every value as it is, or lacks the step of a meter change.
    has_left_out: bool,
    /// The sum of each number times the milliseconds for which it has held, and the sum of those.
    area: Sum,
    held_ms: f64,
    states: StateTotals,
    distribution: Option<Box<Distribution>>,
    frequencies: Frequencies,
}

impl Cell {
    pub fn new(needs: Needs) -> Self {
        let has_statistics =
            needs.percentiles || needs.deviation || needs.distinct || needs.steps || needs.held;
        Self {
            extremes: needs.extremes.then(Box::default),
            ends: needs.ends.then(Box::default),
            statistics: has_statistics.then(|| Box::new(Statistics { needs, ..Statistics::default() })),
            ..Self::default()
        }
    }

    /// Forgets the values of a cell that keeps at most counts, a sum and extremes.
    pub fn clear(&mut self) {
        (self.values, self.numbers, self.sum) = (0, 0, Sum::default());
        if let Some(extremes) = &mut self.extremes {
            **extremes = Extremes::default();
        }
    }

    /// About the memory that it takes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.extremes.as_deref().map_or(0, size_of_val)
            + self
                .ends
                .as_ref()
                .map_or(0, |ends| size_of::<Ends>() + ends.first.1.bytes() + ends.last.1.bytes())
            + self.statistics.as_deref().map_or(0, Statistics::bytes)
    }

    pub fn add(&mut self, moment: Moment, value: &Value) {
        self.values += u64::from(!matches!(value, Value::Missing | Value::Null));
        if value.is_scalar() {
            self.add_scalar(moment, value);
        }
        let Some(number) = value.number() else { return };
        let digits = if let Value::Large(digits) = value { Some(&**digits) } else { None };
        self.add_extremes((number, moment.0), (number, moment.0), digits);
        self.count_numbers(&[number]);
    }

    /// Takes finite numbers of readings in the order of time, at least one. `moment` takes a position in `numbers`.
    #[inline]
    pub fn add_numbers(&mut self, numbers: &[f64], moment: impl Fn(usize) -> Moment) {
        self.values += numbers.len() as u64;

        let needs_each = self.statistics.as_ref().is_some_and(|statistics| statistics.needs.distinct);
        if needs_each || self.ends.is_some() {
            // Only the two ends can be first or last.
            let step = if needs_each { 1 } else { (numbers.len() - 1).max(1) };
            for at in (0..numbers.len()).step_by(step) {
                self.add_scalar(moment(at), &Value::Number(numbers[at]));
            }
        }

        // Few numbers reach an extreme, and only then are times needed.
        if self.extremes.as_ref().is_some_and(|known| self.numbers == 0 || known.are_reached_by(numbers)) {
            let mut min = (numbers[0], 0);
            let mut max = min;
            for (at, &number) in numbers.iter().enumerate() {
                if number < min.0 {
                    min = (number, at);
                } else if number > max.0 {
                    max = (number, at);
                }
            }
            self.add_extremes((min.0, moment(min.1).0), (max.0, moment(max.1).0), None);
        }
        self.count_numbers(numbers);
    }

    /// Takes a counter's increase from one time to the next, at which it shows `total`.
    #[inline]
    pub fn add_step(&mut self, from: i64, to: i64, increase: f64, total: f64) {
        let statistics = self.statistics.get_or_insert_default();
        statistics.increase.add(increase);
        if increase != 0.0 {
            statistics.risen_to = statistics.risen_to.max(total.abs());
        }
        let (begin, end) = statistics.counted.unwrap_or((from, to));
        statistics.counted = Some((begin.min(from), end.max(to)));
    }

    /// Notes whether a step meets the condition of its aggregate.
    pub fn judge_step(&mut self, from_ms: i64, to_ms: i64, is_met: bool) {
        let judged = &mut self.statistics.get_or_insert_default().judged;
        let steps =
            judged.get_or_insert_with(|| Box::new(JudgedSteps { from_ms, to_ms, all_ms: 0.0, met_ms: 0.0 }));
        (steps.from_ms, steps.to_ms) = (steps.from_ms.min(from_ms), steps.to_ms.max(to_ms));
        let length_ms = to_ms.abs_diff(from_ms) as f64;
        steps.all_ms += length_ms;
        if is_met {
            steps.met_ms += length_ms;
        }
    }

    /// A counter's increase, and the times between which it was counted.
    pub fn counted(&self) -> Option<(f64, (i64, i64))> {
        let statistics = self.statistics.as_ref()?;
        Some((statistics.increase(), statistics.counted?))
    }

    pub fn mark_left_out(&mut self) {
        self.statistics.get_or_insert_default().has_left_out = true;
    }

    /// See [`Statistics::has_left_out`].
    pub fn has_left_out(&self) -> bool {
        self.statistics.as_ref().is_some_and(|statistics| statistics.has_left_out)
    }

    /// Takes a number that has held for so long.
    pub fn add_held(&mut self, number: f64, duration_ms: f64) {
        let statistics = self.statistics.get_or_insert_default();
        statistics.area.add(number * duration_ms);
        statistics.held_ms += duration_ms;
    }

    pub fn states(&mut self) -> &mut StateTotals {
        &mut self.statistics.get_or_insert_default().states
    }

    fn add_scalar(&mut self, moment: Moment, value: &Value) {
        if let Some(Ends { first, last }) = self.ends.as_deref_mut() {
            if moment < first.0 || first.1 == Value::Missing {
                *first = (moment, value.clone());
            }
            if moment > last.0 || last.1 == Value::Missing {
                *last = (moment, value.clone());
            }
        }
        if let Some(statistics) = self.statistics.as_mut().filter(|statistics| statistics.needs.distinct) {
            statistics.frequencies.add(moment, value);
        }
    }

    fn add_extremes(&mut self, min: (f64, ExactTime), max: (f64, ExactTime), digits: Option<&str>) {
        let Some(known) = &mut self.extremes else { return };
        let extreme = |(number, time)| Extreme { number, time, digits: digits.map(Box::from) };
        if self.numbers == 0 || min < (known.min.number, known.min.time) {
            known.min = extreme(min);
        }
        if self.numbers == 0 || (known.max.number, max.1) < (max.0, known.max.time) {
            known.max = extreme(max);
        }
    }

    #[inline]
    fn count_numbers(&mut self, numbers: &[f64]) {
        for number in numbers {
            self.sum.add(*number);
        }
        if let Some(statistics) = &mut self.statistics {
            statistics.add_numbers(numbers, self.numbers);
        }
        self.numbers += numbers.len() as u64;
    }

    /// The aggregate must be among the [`Needs`] of the cell.
    pub fn result(&mut self, aggregate: &Aggregate) -> Value {
        self.try_result(aggregate).expect("a cell has the parts that its aggregates need")
    }

    fn try_result(&mut self, aggregate: &Aggregate) -> Option<Value> {
        let (extremes, statistics) = (self.extremes.as_deref(), self.statistics.as_deref());
        let of_state = |figure: fn(&StateTotal) -> f64| {
            let states = &statistics?.states;
            // The states of a condition are `true` and `false`.
            Some(states.figure(aggregate.state().unwrap_or(&State::Truth(true)), figure))
        };
        let unit_ms = if let Argument::UnitMs(unit_ms) = aggregate.argument { unit_ms } else { 1000 };
        let largest = extremes.map(|Extremes { min, max }| min.number.abs().max(max.number.abs()));
        let (area, held_ms) = statistics.map_or((0.0, 0.0), |held| (held.area.total(), held.held_ms));
        let count = self.numbers;
        let is_of_steps = matches!(aggregate.function, Function::Increase | Function::Rate);
        let extreme = |of: &Extreme| of.digits.clone().map_or(Value::Number(of.number), Value::Large);
        Some(Value::of(match aggregate.function {
            Function::Count => self.values as f64,
            Function::CountDistinct => statistics?.frequencies.distinct_count() as f64,
            Function::Distinct => return Some(statistics?.frequencies.distinct_values()),
            Function::Mode => return Some(statistics?.frequencies.mode()),
            Function::First => return Some(self.ends.as_ref()?.first.1.clone()),
            Function::Last => return Some(self.ends.as_ref()?.last.1.clone()),
            Function::TimeAverage if held_ms > 0.0 => area / held_ms,
            Function::TimeIn => return of_state(|total| total.held_ms / 1000.0),
            Function::Starts => return of_state(|total| total.starts),
            Function::Calculation => return Some(Value::Missing),
            Function::States => return Some(statistics?.states.all()),
            Function::Integral if held_ms > 0.0 => in_decimal(area / unit_ms as f64, 0.0),
            // The step of a later window's reading may count in one without readings.
            _ if count == 0 && !(is_of_steps && statistics?.counted.is_some()) => {
                return Some(Value::Missing);
            }
            Function::Integral => 0.0,
            Function::Min => return Some(extreme(&extremes?.min)),
            Function::Max => return Some(extreme(&extremes?.max)),
            Function::Average | Function::TimeAverage => self.sum.total() / count as f64,
            Function::Sum => in_decimal(self.sum.total(), largest?),
            Function::Spread => in_decimal(extremes?.max.number - extremes?.min.number, largest?),
            Function::Deviation if count == 1 => return Some(Value::Null),
            Function::Deviation => (statistics?.squares / (count - 1) as f64).sqrt(),
            // No step is counted while a condition is unknown.
            Function::Increase if statistics?.counted.is_none() && aggregate.condition().is_some() => {
                return Some(Value::Missing);
            }
            Function::Increase => statistics?.increase(),
            Function::Rate if aggregate.condition().is_some() => {
                let Some(steps) = statistics?.judged.as_deref().filter(|steps| steps.met_ms > 0.0) else {
                    return Some(Value::Missing);
                };
                // The rates of several series add up, as they do without a condition.
                let series = steps.all_ms / steps.to_ms.abs_diff(steps.from_ms) as f64;
                statistics?.increase() * 1000.0 / steps.met_ms * series
            }
            Function::Rate => {
                let counted_ms = statistics?.counted.map_or(0, |(begin, end)| end.abs_diff(begin));
                statistics?.increase() * 1000.0 / counted_ms as f64
            }
            Function::Percentile(_) | Function::RoundedPercentile(_) | Function::Median => {
                self.percentile(aggregate.function)?
            }
        }))
    }

    /// The time of the reading that a function picks, if it picks one.
    pub fn picked_at(&self, function: Function) -> Option<ExactTime> {
        match function {
            Function::Min => Some(self.extremes.as_ref()?.min.time),
            Function::Max => Some(self.extremes.as_ref()?.max.time),
            Function::First => Some(self.ends.as_ref()?.first.0.0),
            Function::Last => Some(self.ends.as_ref()?.last.0.0),
            _ => None,
        }
    }

    /// `None` unless it has had a number for a percentile.
    pub(super) fn distribution(&mut self) -> Option<&mut Distribution> {
        self.statistics.as_mut()?.distribution.as_deref_mut()
    }

    /// Whether the function needs the cell's numbers once more. See [`Distribution::at`].
    pub fn needs_further_pass(&mut self, function: Function) -> bool {
        self.percentile(function).is_none()
    }

    /// NaN for other functions, and without numbers.
    fn percentile(&mut self, function: Function) -> Option<f64> {
        let count = self.numbers;
        let Some(distribution) = self.distribution() else { return Some(f64::NAN) };
        match function {
            Function::Percentile(percent) => distribution.at((count * u64::from(percent)).div_ceil(100)),
            Function::RoundedPercentile(part) => {
                distribution.at((count * u64::from(part) + 50_000) / 100_000)
            }
            Function::Median => {
                let [lower, upper] = [count.div_ceil(2), count / 2 + 1].map(|rank| distribution.at(rank));
                Some(lower?.midpoint(upper?))
            }
            _ => Some(f64::NAN),
        }
    }
}

/// Devices send decimals, so 65085.3 minus 65000.1 is 85.2, although no double holds any of the three.
fn in_decimal(result: f64, scale: f64) -> f64 {
    decimal_near(result, scale.max(result.abs())).unwrap_or(result)
}

impl Statistics {
    fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.distribution.as_deref().map_or(0, Distribution::bytes)
            + self.frequencies.bytes()
            + usize::from(self.needs.states) * STATES_MAX * StateTotal::BYTES_MAX
    }

    #[inline(never)]
    fn add_numbers(&mut self, numbers: &[f64], count_before: u64) {
        if self.needs.deviation {
            for (count, number) in (count_before + 1..).zip(numbers) {
                let before = number - self.mean;
                self.mean += before / count as f64;
                self.squares += before * (number - self.mean);
            }
        }
        if self.needs.percentiles {
            let distribution = self.distribution.get_or_insert_default();
            numbers.iter().for_each(|number| distribution.add(*number));
        }
    }

    fn increase(&self) -> f64 {
        in_decimal(self.increase.total(), self.risen_to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aggregates_are_those_of_the_values() {
        let mut cell = Cell::new(Needs {
            extremes: true,
            ends: true,
            percentiles: true,
            deviation: true,
            ..Needs::default()
        });
        for (time, value) in [(3, 4.0), (1, -2.0), (2, 10.0), (9, f64::NAN)] {
            cell.add((ExactTime::of_ms(time), 0), &Value::of(value));
        }
        cell.distribution().unwrap().end_pass();
        for (function, expected) in [
            (Function::Count, 3.0),
            (Function::Average, 4.0),
            (Function::Sum, 12.0),
            (Function::Min, -2.0),
            (Function::Max, 10.0),
            (Function::First, -2.0),
            (Function::Last, 4.0),
            (Function::Median, 4.0),
            (Function::Spread, 12.0),
            (Function::Deviation, 6.0),
            (Function::RoundedPercentile(40_000), -2.0),
            (Function::Percentile(50), 4.0),
            (Function::Percentile(99), 10.0),
        ] {
            assert_eq!(cell.result(&Aggregate::of(function, None)), Value::Number(expected), "{function:?}");
        }
        assert_eq!(Cell::default().result(&Aggregate::of(Function::Average, None)), Value::Missing);
    }
}
