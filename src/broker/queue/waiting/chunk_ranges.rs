//! The ranges of chunk numbers in which a queue has messages, as its cold record ends with them.
//!
//! A salvage finds chunks again that the queue has consumed. Those outside the ranges do not make up for lost ones.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::sort::CompactSort;

/// Each checkpoint writes the record, so only the widest gaps are told.
const RANGES_MAX: usize = 8;

/// Empty for a record of 0.5.0, which allows any chunk.
#[derive(Debug, Default)]
pub(crate) struct ChunkRanges(Vec<RangeInclusive<u64>>);

impl ChunkRanges {
    /// Encodes ranges that cover `numbers`: for each, its distance from the end of the one before, and its width.
    pub(super) fn put(out: &mut Vec<u8>, mut numbers: Vec<u64>) {
        if !numbers.is_sorted() {
            numbers.compact_sort();
        }
        let (Some(mut start), Some(last)) = (numbers.first().copied(), numbers.last().copied()) else {
            return;
        };

        // Of equal gaps the first ones are kept, since a queue is consumed from its front.
        let mut gaps = Vec::new();
        for pair in numbers.windows(2).filter(|pair| pair[1] - pair[0] > 1) {
            gaps.push((pair[0], pair[1]));
            if gaps.len() == RANGES_MAX {
                let narrowest = (0..RANGES_MAX).min_by_key(|at| (gaps[*at].1 - gaps[*at].0, Reverse(*at)));
                gaps.remove(narrowest.unwrap_or_default());
            }
        }

        let mut previous_end = 0;
        for (end, next_start) in gaps.into_iter().chain([(last, last)]) {
            put_integer(out, start - previous_end);
            put_integer(out, end - start);
            (previous_end, start) = (end, next_start);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let mut ranges = Vec::new();
        let mut end = 0u64;
        while !reader.is_empty() {
            let start = end.checked_add(reader.integer()?)?;
            end = start.checked_add(reader.integer()?)?;
            ranges.push(start..=end);
        }
        Some(Self(ranges))
    }

    pub fn allow(&self, number: ChunkNumber) -> bool {
        self.0.is_empty() || self.0.iter().any(|range| range.contains(&number.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ranges_cover_all_numbers_and_leave_out_the_widest_gaps() {
        let numbers: Vec<u64> = (50..100).step_by(2).chain([200, 7, 7]).collect();
        let mut out = Vec::new();
        ChunkRanges::put(&mut out, numbers.clone());
        let ranges = ChunkRanges::read(&mut Reader::new(&out)).unwrap();
        assert_eq!(ranges.0.len(), RANGES_MAX);
        assert!(numbers.into_iter().all(|number| ranges.allow(ChunkNumber(number))));
        assert!([6, 8, 49, 51, 99, 199, 201].into_iter().all(|number| !ranges.allow(ChunkNumber(number))));
    }
}
