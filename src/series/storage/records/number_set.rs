//! A set of numbers that is as small in memory as in its record.

use std::ops::Range;

use gatewayd_base::message::record::{Reader, put_integer};

/// Runs of consecutive numbers. Each is twice its distance from the end of the run before, plus 1 if its length
/// follows (LEB128 each).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct NumberSet(Box<[u8]>);

impl NumberSet {
    pub fn of(ascending: &[u32]) -> Self {
        let mut bytes = Vec::new();
        let mut end = 0;
        for run in ascending.chunk_by(|one, next| one + 1 == *next) {
            put_integer(&mut bytes, u64::from(run[0] - end) << 1 | u64::from(run.len() > 1));
            if run.len() > 1 {
                put_integer(&mut bytes, run.len() as u64);
            }
            end = run[run.len() - 1] + 1;
        }
        Self(bytes.into())
    }

    /// The set ends at bytes that are no run.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn runs(&self) -> impl Iterator<Item = Range<u32>> {
        let mut reader = Reader::new(&self.0);
        let mut end = 0u32;
        std::iter::from_fn(move || {
            let head = reader.integer32()?;
            let start = end.checked_add(head >> 1)?;
            end = start.checked_add(if head & 1 == 1 { reader.integer32()? } else { 1 })?;
            Some(start..end)
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.runs().flatten()
    }

    pub fn has_any(&self, mut ascending: &[u32]) -> bool {
        for run in self.runs() {
            while let [first, rest @ ..] = ascending
                && *first < run.start
            {
                ascending = rest;
            }
            if ascending.first().is_none_or(|first| *first < run.end) {
                return !ascending.is_empty();
            }
        }
        false
    }
}
