//! The different values of a field and how often each occurs, for `distinct` and `mode`.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::encoding::chunk::Moment;
use crate::terms::value::Value;

/// One of the different values of a field.
#[derive(Clone, Debug)]
struct Occurrence {
    /// The earliest reading that has the value.
    earliest: Moment,
    count: u64,
    value: Value,
}

/// Counts the readings of each value.
#[derive(Clone, Debug, Default)]
pub struct Frequencies {
    by_json: BTreeMap<String, Occurrence>,
    bytes: usize,
}

impl Frequencies {
    /// Counts a number, a text or a boolean.
    pub fn add(&mut self, moment: Moment, value: &Value) {
        // A sensor that rounds -0.04 sends -0.0, which is the same number as 0.
        let json = if *value == Value::Number(0.0) { "0".to_owned() } else { value.json() };
        let known = self.by_json.entry(json).or_insert_with(|| {
            self.bytes += 2 * (size_of::<String>() + value.bytes());
            Occurrence { earliest: moment, count: 0, value: value.clone() }
        });
        known.count += 1;
        known.earliest = moment.min(known.earliest);
        // Where both zeros occur, the result has no sign.
        if matches!(value, Value::Number(number) if *number == 0.0 && number.is_sign_positive()) {
            known.value = Value::Number(0.0);
        }
    }

    /// About the memory that it takes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The most frequent value; of several, the smallest. `Missing` if there is none.
    #[must_use]
    pub fn mode(&self) -> Value {
        self.by_json
            .values()
            .min_by(|one, other| other.count.cmp(&one.count).then_with(|| compare(&one.value, &other.value)))
            .map(|occurrence| occurrence.value.clone())
            .unwrap_or_default()
    }

    pub(super) fn distinct_count(&self) -> usize {
        self.by_json.len()
    }

    /// The list of the values, in the order of their first readings.
    pub(super) fn distinct_values(&self) -> Value {
        let mut values: Vec<_> = self.by_json.values().collect();
        values.sort_unstable_by_key(|occurrence| occurrence.earliest);
        Value::List(values.into_iter().map(|occurrence| occurrence.value.clone()).collect())
    }
}

/// Orders values by the numbers that they hold, and then within their type.
fn compare(one: &Value, other: &Value) -> Ordering {
    let by_number = one.number().partial_cmp(&other.number()).unwrap_or(Ordering::Equal);
    by_number.then_with(|| match (one, other) {
        (Value::Text(one), Value::Text(other)) => one.cmp(other),
        (Value::Truth(one), Value::Truth(other)) => one.cmp(other),
        // Neighbouring integers beyond 2^53 round to the same double.
        (Value::Large(one), Value::Large(other)) => one.parse::<i128>().ok().cmp(&other.parse().ok()),
        _ => Ordering::Equal,
    })
}
