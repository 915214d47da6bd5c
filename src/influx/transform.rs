//! Functions over consecutive values: `derivative`, `difference` and their like.

use std::collections::VecDeque;

use super::syntax::{Expression, MS};
use super::{Error, refuse};

/// Values of a moving average.
const AVERAGED_MAX: i64 = 10_000;

/// A function with what it remembers of the values so far.
#[derive(Clone, Debug)]
pub(super) enum Transform {
    /// The step from the last value; for each `unit_ms` of time, if there is one.
    Step {
        unit_ms: Option<f64>,
        rising_only: bool,
        last: Option<(i64, f64)>,
    },
    Sum(f64),
    Average {
        count: usize,
        values: VecDeque<f64>,
    },
}

impl Transform {
    /// `None` when `name` is no such function. `more` are the arguments after the first.
    pub fn of(name: &str, more: &[Expression], every_ms: Option<i64>) -> Result<Option<Self>, Error> {
        let step =
            |unit_ms| Self::Step { unit_ms, rising_only: name.starts_with("non_negative_"), last: None };
        Ok(Some(match (name, more) {
            ("derivative" | "non_negative_derivative", _) => match more {
                [] => step(Some(every_ms.unwrap_or(1000) as f64)),
                [Expression::Duration(unit @ 1..)] => step(Some(*unit as f64 / MS as f64)),
                _ => return refuse(format!("second argument to {name} must be a positive duration")),
            },
            ("difference" | "non_negative_difference", []) => step(None),
            ("cumulative_sum", []) => Self::Sum(0.0),
            ("moving_average", [Expression::Integer(count @ 2..=AVERAGED_MAX)]) => Self::Average {
                count: usize::try_from(*count).expect("it is small"),
                values: VecDeque::new(),
            },
            ("moving_average", _) => {
                return refuse(format!("moving_average takes a field and a count from 2 to {AVERAGED_MAX}"));
            }
            _ => return Ok(None),
        }))
    }

    /// Windows before the span that it is given, as in InfluxDB 1.6.
    pub const fn lead(&self) -> usize {
        match self {
            Self::Step { .. } | Self::Average { .. } => 1,
            Self::Sum(_) => 0,
        }
    }

    pub fn next(&mut self, time: i64, value: f64) -> Option<f64> {
        match self {
            Self::Step { last: Some((then, _)), .. } if *then == time => None,
            Self::Step { unit_ms, rising_only, last } => {
                let (then, before) = last.replace((time, value))?;
                let step =
                    (value - before) / unit_ms.map_or(1.0, |unit_ms| time.abs_diff(then) as f64 / unit_ms);
                (step >= 0.0 || !*rising_only).then_some(step)
            }
            Self::Sum(sum) => {
                *sum += value;
                Some(*sum)
            }
            Self::Average { count, values } => {
                if values.len() == *count {
                    values.pop_front();
                }
                values.push_back(value);
                (values.len() == *count).then(|| values.iter().sum::<f64>() / *count as f64)
            }
        }
    }
}
