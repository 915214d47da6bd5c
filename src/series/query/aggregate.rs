//! Aggregate functions and their arguments.

pub(super) mod judge;

use crate::query::Query;
use crate::query::calculation::Calculation;
use crate::query::condition::{Clause, Condition, FieldRef};
use crate::query::states::State;
use crate::terms::captions::is_same_field;

/// An aggregate function.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Function {
    /// Readings that have the field; without a field, all readings.
    Count,
    Average,
    /// The mean in which each number counts for as long as it holds.
    TimeAverage,
    Sum,
    Min,
    Max,
    First,
    Last,
    /// The value that so many percent of the values do not exceed, 1 to 99.
    Percentile(u8),
    /// InfluxQL's percentile, in thousandths of a percent: its rank is rounded to the nearest.
    RoundedPercentile(u32),
    Median,
    /// The largest value minus the smallest.
    Spread,
    /// The standard deviation of a sample.
    Deviation,
    /// The increase of a counter. `counter` says what becomes of one that falls.
    Increase,
    /// The increase for each second.
    Rate,
    /// The different values, in the order of their first readings.
    Distinct,
    CountDistinct,
    /// The most frequent value; of several, the smallest.
    Mode,
    /// The seconds for which the field has had the value of [`Argument::State`], or [`Argument::Condition`] has held.
    TimeIn,
    /// The changes into the value of [`Argument::State`], or how often [`Argument::Condition`] began to hold.
    Starts,
    /// Time and starts of each value, as [`StateTotal::list`](crate::StateTotal::list) reads them. No name stands for it.
    States,
    /// The sum of each number times the time for which it holds, in seconds or in [`Argument::UnitMs`].
    Integral,
    /// The result of [`Argument::Calculation`]. It has no field of its own.
    Calculation,
}

impl Function {
    /// True when the result for a window depends on the readings before it.
    #[must_use]
    pub const fn looks_back(self) -> bool {
        self.is_of_counters() || self.holds_values()
    }

    /// True when it adds up the steps of a counter.
    #[must_use]
    pub const fn is_of_counters(self) -> bool {
        matches!(self, Self::Increase | Self::Rate)
    }

    /// True when a value counts for as long as it holds, also in windows without a reading.
    #[must_use]
    pub const fn holds_values(self) -> bool {
        matches!(self, Self::TimeAverage | Self::Integral) || self.is_of_states()
    }

    /// True when its results add up over time, so that a summary rule must not skip a window without readings.
    #[must_use]
    pub const fn totals_held_values(self) -> bool {
        matches!(self, Self::Integral) || self.is_of_states()
    }

    /// True when it takes any text, number or boolean as a [`State`].
    #[must_use]
    pub const fn is_of_states(self) -> bool {
        matches!(self, Self::TimeIn | Self::Starts | Self::States)
    }
}

/// What a function takes beside its field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Argument {
    None,
    State(State),
    /// For `increase` and `rate`, the steps that count. `time_in` and `starts` take it in place of a field, and have its first
    /// field as their own, so that a point's no-data limit applies.
    Condition(Box<Clause>),
    /// The time unit of the rate that is integrated.
    UnitMs(i64),
    Calculation(Box<Calculation>),
    /// The plain `count` of a point that shares its series: all readings with its field, valid or not.
    WithInvalid,
}

/// A function of a field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Aggregate {
    pub function: Function,
    /// `None` = `value` or, where that is missing, `payload`.
    pub field: Option<FieldRef>,
    pub argument: Argument,
    /// For a function that [holds values](Function::holds_values): so long after a reading, its value is unknown.
    pub gap_max_ms: Option<i64>,
}

impl Aggregate {
    /// A function that takes only a field.
    #[must_use]
    pub const fn of(function: Function, field: Option<FieldRef>) -> Self {
        Self { function, field, argument: Argument::None, gap_max_ms: None }
    }

    /// The value that `time_in` or `starts` asks for.
    #[must_use]
    pub const fn state(&self) -> Option<&State> {
        if let Argument::State(state) = &self.argument { Some(state) } else { None }
    }

    /// The condition that it takes as its argument.
    #[must_use]
    pub fn condition(&self) -> Option<&Condition> {
        if let Argument::Condition(clause) = &self.argument { Some(&clause.condition) } else { None }
    }

    /// That condition as it was written.
    #[must_use]
    pub fn condition_text(&self) -> Option<&str> {
        if let Argument::Condition(clause) = &self.argument { Some(&clause.text) } else { None }
    }

    /// The values that its condition refers to.
    #[must_use]
    pub fn condition_fields(&self) -> &[FieldRef] {
        self.condition().map(Condition::field_refs).unwrap_or_default()
    }

    /// Whether both compute the same, however they spell their field.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let key_of = |one: &Self| one.field_ref().map(|field| field.key()).unwrap_or_default();
        (self.function, &self.argument, self.gap_max_ms)
            == (other.function, &other.argument, other.gap_max_ms)
            && is_same_field(&key_of(self), &key_of(other))
    }

    /// Whether it needs a field, and names none.
    #[must_use]
    pub fn is_of_default_field(&self) -> bool {
        self.field.is_none() && !matches!(self.function, Function::Count | Function::Calculation)
    }

    /// The field that is aggregated; `None` for the count of readings, and for a calculation.
    pub(crate) fn field_ref(&self) -> Option<FieldRef> {
        self.field.clone().or_else(|| self.is_of_default_field().then(FieldRef::default_field))
    }
}

impl Query {
    /// The aggregates as their columns name them. The plain `count` of a field's own point is called `count(FIELD)`,
    /// unless the query also asks for that, which leaves out invalid values.
    pub(crate) fn headings(&self) -> Vec<Aggregate> {
        let mut headings = self.aggregates.clone();
        for plain in headings.iter_mut().filter(|one| one.argument == Argument::WithInvalid) {
            let name = plain.to_string();
            if self
                .aggregates
                .iter()
                .any(|other| other.argument == Argument::None && other.to_string() == name)
            {
                plain.field = None;
            }
        }
        headings
    }
}
