//! A column whose values are still being collected. Plain decimals stay numbers, so they pass from staged records
//! and from stored columns into a new column without ever being text.

use std::ops::Range;

use super::numbers::{Numbers, decimal_bytes};
use super::{Column, decimal, write_decimal};
use crate::terms::document::NUMBER;

/// One value of a document.
#[derive(Clone, Copy)]
pub(crate) enum Value<'s> {
    /// A mantissa and its number of decimals.
    Decimal(i64, u8),
    Text(&'s [u8]),
}

/// The values of one slot so far.
pub(crate) enum Draft {
    Decimals {
        mantissas: Vec<i64>,
        decimals: Vec<u8>,
    },
    Written(Written),
    /// Numbers that a query does not need.
    Skipped,
}

/// Values as they were written, one after the other.
pub(crate) struct Written {
    are_numbers: bool,
    bytes: Vec<u8>,
    /// Where each value begins, and where the last one ends.
    bounds: Vec<usize>,
}

impl Value<'_> {
    #[inline]
    fn as_decimal(self) -> Option<(i64, u8)> {
        match self {
            Self::Decimal(mantissa, places) => Some((mantissa, places)),
            Self::Text(text) => decimal(text),
        }
    }

    /// Appends the value as it was written.
    pub fn write(self, out: &mut Vec<u8>) {
        match self {
            Self::Decimal(mantissa, places) => write_decimal(mantissa, places, out),
            Self::Text(text) => out.extend_from_slice(text),
        }
    }
}

impl Draft {
    /// A draft with room for `count` values of a slot of this kind.
    pub fn new(kind: u8, is_needed: bool, count: usize) -> Self {
        match kind {
            NUMBER if is_needed => {
                Self::Decimals { mantissas: Vec::with_capacity(count), decimals: Vec::with_capacity(count) }
            }
            NUMBER => Self::Skipped,
            _ => Self::Written(Written { are_numbers: false, bytes: Vec::new(), bounds: vec![0] }),
        }
    }

    #[inline]
    pub fn push(&mut self, value: Value<'_>) {
        if let Self::Decimals { mantissas, decimals } = self
            && let Some((mantissa, places)) = value.as_decimal()
        {
            mantissas.push(mantissa);
            decimals.push(places);
        } else if !matches!(self, Self::Skipped) {
            self.push_written(value);
        }
    }

    fn push_written(&mut self, value: Value<'_>) {
        if let Self::Decimals { mantissas, decimals } = self {
            *self = Self::Written(Written::of_decimals(mantissas, decimals));
        }
        if let Self::Written(written) = self {
            written.push(value);
        }
    }

    /// Adds the `count` values of a column.
    pub fn push_column(&mut self, column: &Column, count: usize) {
        if let Self::Decimals { mantissas, decimals } = self
            && let Column::Numbers(numbers) = column
            && let Some(plain) = numbers.plain_decimals()
        {
            for (mantissa, places) in plain {
                mantissas.push(mantissa);
                decimals.push(places);
            }
            return;
        }
        let mut text = Vec::new();
        for at in 0..count {
            text.clear();
            column.write(at, &mut text);
            self.push(Value::Text(&text));
        }
    }

    /// The bytes that a value was written with.
    pub fn text_bytes(&self, at: usize) -> usize {
        match self {
            Self::Decimals { mantissas, decimals } => decimal_bytes(mantissas[at], decimals[at]),
            Self::Written(Written { bounds, .. }) => bounds[at + 1] - bounds[at],
            Self::Skipped => 0,
        }
    }

    /// Some of the values as a column to store. It is the one that their texts would make.
    pub fn column(&self, range: Range<usize>) -> Column {
        match self {
            Self::Decimals { mantissas, decimals } => {
                let mantissas = &mantissas[range.clone()];
                let decimals = &decimals[range];
                let numbers = Numbers::of_mantissas(mantissas.to_vec(), decimals.to_vec());
                if numbers.is_uneven() {
                    // Only their texts tell whether they can be stored as floats.
                    return Written::of_decimals(mantissas, decimals).column(0..mantissas.len());
                }
                Column::Numbers(numbers)
            }
            Self::Written(written) => written.column(range),
            Self::Skipped => Column::Skipped,
        }
    }

    /// All values as a column to read.
    pub fn into_column(self) -> Column {
        match self {
            Self::Decimals { mantissas, decimals } => {
                Column::Numbers(Numbers::of_mantissas(mantissas, decimals))
            }
            Self::Written(written) => written.column(0..written.bounds.len() - 1),
            Self::Skipped => Column::Skipped,
        }
    }
}

impl Written {
    fn of_decimals(mantissas: &[i64], decimals: &[u8]) -> Self {
        let mut written = Self { are_numbers: true, bytes: Vec::new(), bounds: vec![0] };
        for (mantissa, places) in mantissas.iter().zip(decimals) {
            written.push(Value::Decimal(*mantissa, *places));
        }
        written
    }

    fn push(&mut self, value: Value<'_>) {
        value.write(&mut self.bytes);
        self.bounds.push(self.bytes.len());
    }

    fn column(&self, range: Range<usize>) -> Column {
        let texts: Vec<&[u8]> = range.map(|at| &self.bytes[self.bounds[at]..self.bounds[at + 1]]).collect();
        if self.are_numbers { Column::of_numbers(&texts) } else { Column::of_texts(&texts) }
    }
}
