//! Plain chunks: those whose readings a query can use without their stamps, a list of rows or a batch.
//!
//! A chunk is plain if it has no fractions or revisions, and no other piece or gap of its series overlaps it. A merge
//! offers such a chunk to its reader before it decodes the stamps. A chunk that the reader declines becomes batches.

use std::borrow::Cow;
use std::ops::{Range, RangeInclusive};

use crate::encoding::chunk::{Chunk, Unstamped};
use crate::encoding::fragments::SparseNumbers;
use crate::query::Scan;
use crate::query::batch::Projection;
use crate::query::bound::Bound;
use crate::query::cell::Cell;
use crate::query::condition::FieldRef;
use crate::query::merge::Flow;
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;

/// Is offered a plain chunk, and returns true if it is done with those readings.
pub(super) type Shortcut<'s> = dyn FnMut(&PlainChunk<'_>) -> Flow + 's;

/// How often the queries of a scan have avoided the general path.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shortcuts {
    /// Chunks whose stamps were not decoded.
    pub plain_chunks: u64,
    /// Stretches of time that were aggregated in an array of windows.
    pub stretches: u64,
}

/// The shortcuts that a scan has taken so far.
#[must_use]
pub const fn shortcuts(scan: &Scan<'_>) -> Shortcuts {
    scan.0.shortcuts
}

/// Consecutive readings of a plain chunk, at least one.
pub(super) struct PlainRows<'c> {
    pub chunk: &'c Chunk,
    /// It has the times of a chunk from the file.
    pub stored: Option<&'c Unstamped<'c>>,
    pub rows: Range<usize>,
    /// None of the readings is later.
    pub last_ms: i64,
}

impl<'c> PlainRows<'c> {
    /// The times of the whole chunk; `None` if they do not decode.
    pub fn times(&self) -> Option<&'c [i64]> {
        self.stored.map_or(Some(&self.chunk.times), Unstamped::times)
    }
}

/// [`PlainRows`] as a query sees them.
pub(super) struct PlainChunk<'c> {
    projection: Projection<'c>,
    pub origin: &'c Origin,
    pub piece: PlainRows<'c>,
    /// Columns that the condition compares, each with the range that it requires. NaN stands for a missing value.
    ranges: Vec<(Cow<'c, [f64]>, RangeInclusive<f64>)>,
    /// A reading within those ranges may still fail the condition.
    has_other_tests: bool,
}

/// The readings of a plain chunk that meet the condition.
pub(super) struct Selection<'c> {
    pub times: Cow<'c, [i64]>,
    /// For each of [`Projection::fields`] its numbers; `None` if no reading has the field.
    pub fields: Vec<Option<Numbers<'c>>>,
}

/// The numbers of one field in a [`Selection`].
pub(super) enum Numbers<'c> {
    /// Each reading has one.
    Dense(Cow<'c, [f64]>),
    /// Each number with its reading's position in the selection.
    Sparse { rows: Vec<usize>, numbers: Vec<f64> },
}

impl<'c> PlainChunk<'c> {
    pub fn new(projection: Projection<'c>, origin: &'c Origin, piece: PlainRows<'c>) -> Self {
        let mut plain = Self { projection, origin, piece, ranges: Vec::new(), has_other_tests: false };
        let condition = projection.query.condition.as_ref();
        if let Some(condition) = condition.filter(|condition| condition.decide(origin) != Some(true)) {
            let required = condition.required_ranges();
            plain.has_other_tests = required.has_other_tests;
            for (at, range) in required.ranges {
                match plain.compared(&condition.field_refs()[at]) {
                    Some(numbers) => plain.ranges.push((numbers, range)),
                    None => plain.has_other_tests = true,
                }
            }
        }
        plain
    }

    fn compared(&self, named: &'c FieldRef) -> Option<Cow<'c, [f64]>> {
        let bound = Bound::new(named, self.piece.chunk);
        let own = &self.piece.rows;
        if let Some(numbers) = bound.numbers() {
            return Some(numbers[own.clone()].into());
        }
        let mut all = vec![f64::NAN; own.len()];
        self.within_piece(&bound.sparse_numbers(self.origin)?).for_each(|(row, number)| all[row] = number);
        Some(all.into())
    }

    /// Each number of the piece, with its reading's position there.
    fn within_piece(&self, sparse: &SparseNumbers<'c>) -> impl Iterator<Item = (usize, f64)> {
        let own = self.piece.rows.clone();
        let all = sparse.rows.iter().zip(sparse.numbers);
        let start = own.start;
        all.filter(move |(row, _)| own.contains(row)).map(move |(row, number)| (row - start, *number))
    }

    /// True if one range of the condition rules out all readings.
    pub fn fails_condition(&self) -> bool {
        self.ranges.iter().any(|(numbers, range)| !has_any_within(numbers, range))
    }

    /// The values of one of [`Projection::fields`] in all readings that have one, if those are a column of numbers.
    pub fn numbers(&self, field: usize) -> Option<Cow<'c, [f64]>> {
        let bound = Bound::new(&self.projection.fields[field], self.piece.chunk);
        Some(match bound.numbers() {
            Some(numbers) => numbers[self.piece.rows.clone()].into(),
            None => {
                self.within_piece(&bound.sparse_numbers(self.origin)?).map(|(_, number)| number).collect()
            }
        })
    }

    /// `None` unless the condition is at most ranges of numbers, and each field is a column of numbers or missing.
    pub fn selection(&self) -> Option<Selection<'c>> {
        if self.has_other_tests {
            return None;
        }
        let field = |named: &'c FieldRef| {
            let bound = Bound::new(named, self.piece.chunk);
            if let Some(numbers) = bound.numbers() {
                Some(Some(Numbers::Dense(self.select(numbers))))
            } else if bound.is_constant() {
                named.outside_payload(0, self.origin).is_none().then_some(None)
            } else {
                Some(Some(self.select_sparse(&bound.sparse_numbers(self.origin)?)))
            }
        };
        let fields = self.projection.fields.iter().map(field).collect::<Option<_>>()?;
        Some(Selection { times: self.select(self.piece.times()?), fields })
    }

    fn select<T: Copy>(&self, column: &'c [T]) -> Cow<'c, [T]> {
        let column = &column[self.piece.rows.clone()];
        if self.ranges.is_empty() {
            return column.into();
        }
        (0..column.len()).filter(|row| self.passes(*row)).map(|row| column[row]).collect()
    }

    fn select_sparse(&self, sparse: &SparseNumbers<'c>) -> Numbers<'c> {
        let (mut rows, numbers): (Vec<usize>, _) =
            self.within_piece(sparse).filter(|(row, _)| self.passes(*row)).unzip();
        if !self.ranges.is_empty() {
            let (mut seen, mut passed) = (0, 0);
            for row in &mut rows {
                passed += (seen..*row).filter(|earlier| self.passes(*earlier)).count();
                seen = std::mem::replace(row, passed);
            }
        }
        Numbers::Sparse { rows, numbers }
    }

    #[inline]
    fn passes(&self, row: usize) -> bool {
        self.ranges.iter().all(|(numbers, range)| range.contains(&numbers[row]))
    }
}

/// Without an early exit the compiler compares several numbers at once.
pub(super) fn has_any_within(numbers: &[f64], range: &RangeInclusive<f64>) -> bool {
    let (low, high) = (*range.start(), *range.end());
    numbers.iter().fold(false, |found, number| found | (low <= *number) & (*number <= high))
}

impl Cell {
    /// As [`Cell::add_numbers`], for a cell that does not [need offsets](super::cell::Needs::needs_offsets).
    #[inline(always)]
    pub(super) fn add_plain(&mut self, times: &[i64], numbers: &Numbers<'_>, rows: Range<usize>) {
        match numbers {
            Numbers::Dense(numbers) => {
                self.add_numbers(&numbers[rows.clone()], |at| (ExactTime::of_ms(times[rows.start + at]), 0));
            }
            Numbers::Sparse { rows: own, numbers } => {
                let [start, end] =
                    [rows.start, rows.end].map(|bound| own.partition_point(|row| *row < bound));
                if start < end {
                    self.add_numbers(&numbers[start..end], |at| {
                        (ExactTime::of_ms(times[own[start + at]]), 0)
                    });
                }
            }
        }
    }
}
