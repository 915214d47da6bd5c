//! The stamps of a chunk: each reading's stream offset, and whether its time was measured by the sensor.
//!
//! An offset is a millisecond and a rank within it (`offsets`). For most readings the millisecond is their time and
//! the rank is 0, so only the exceptions are stored.
//!
//! ```text
//! stamps: lowest offset, highest - lowest (LEB128 each), details (bytes)
//! details: nothing (consecutive offsets, no measured time), or three sparse columns: millisecond - time, rank, measured
//! sparse: 0, value of all (zigzag) | 1, column | 2, count, column of positions, column of the values that are not 0
//! ```

use super::integers;
use super::offsets::RANK_BITS;
use crate::message::record::{Reader, put_bytes, put_integer};

/// Offsets and marks, one for each reading.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Stamps {
    pub offsets: Vec<u64>,
    pub measured: Vec<bool>,
}

/// Stamps as they are stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    pub lowest: u64,
    pub highest: u64,
    details: &'a [u8],
}

impl Stamps {
    /// The lowest and the highest offset.
    pub fn range(&self) -> (u64, u64) {
        let offsets = || self.offsets.iter().copied();
        (offsets().min().unwrap_or(0), offsets().max().unwrap_or(0))
    }

    pub fn put(&self, out: &mut Vec<u8>, times: &[i64]) {
        let lag = |(offset, time): (&u64, &i64)| (offset >> RANK_BITS).cast_signed().wrapping_sub(*time);
        let rank = |offset: &u64| (offset % (1 << RANK_BITS)).cast_signed();
        let mut details = Vec::new();
        put_sparse(&mut details, &self.offsets.iter().zip(times).map(lag).collect::<Vec<_>>());
        put_sparse(&mut details, &self.offsets.iter().map(rank).collect::<Vec<_>>());
        put_sparse(&mut details, &self.measured.iter().copied().map(i64::from).collect::<Vec<_>>());
        let (lowest, highest) = self.range();
        Stored { lowest, highest, details: &details }.put(out);
    }
}

impl<'a> Stored<'a> {
    /// Offsets that count up from `lowest`.
    pub const fn consecutive(lowest: u64, readings: usize) -> Self {
        Self { lowest, highest: lowest + readings.saturating_sub(1) as u64, details: &[] }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_integer(out, self.lowest);
        put_integer(out, self.highest - self.lowest);
        put_bytes(out, self.details);
    }

    pub fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let lowest = reader.integer()?;
        let highest = lowest.checked_add(reader.integer()?).filter(|highest| *highest < 1 << 62)?;
        Some(Self { lowest, highest, details: reader.bytes()? })
    }

    pub fn decode(&self, times: &[i64]) -> Option<Stamps> {
        let count = times.len();
        if self.details.is_empty() {
            return Some(Stamps {
                offsets: (self.lowest..).take(count).collect(),
                measured: vec![false; count],
            });
        }
        let mut reader = Reader::new(self.details);
        let mut column = || read_sparse(&mut reader, count);
        let (lags, ranks, measured) = (column()?, column()?, column()?);
        let offset = |((lag, rank), time): ((i64, i64), &i64)| {
            (time.wrapping_add(lag) << RANK_BITS | rank).cast_unsigned()
        };
        Some(Stamps {
            offsets: lags.into_iter().zip(ranks).zip(times).map(offset).collect(),
            measured: measured.iter().map(|mark| *mark != 0).collect(),
        })
    }
}

fn put_sparse(out: &mut Vec<u8>, values: &[i64]) {
    let first = values.first().copied().unwrap_or(0);
    if values.iter().all(|value| *value == first) {
        out.push(0);
        return integers::put_signed(out, first);
    }
    let (positions, set): (Vec<i64>, Vec<i64>) =
        (0..).zip(values.iter().copied()).filter(|(_, value)| *value != 0).unzip();
    if set.len() > values.len() / 4 {
        out.push(1);
        return integers::put(out, values);
    }
    out.push(2);
    put_integer(out, set.len() as u64);
    integers::put(out, &positions);
    integers::put(out, &set);
}

fn read_sparse(reader: &mut Reader<'_>, count: usize) -> Option<Vec<i64>> {
    match reader.byte()? {
        0 => Some(vec![integers::read_signed(reader)?; count]),
        1 => integers::read(reader, count),
        2 => {
            let set = usize::try_from(reader.integer()?).ok().filter(|set| *set <= count)?;
            let mut values = vec![0; count];
            for (at, value) in integers::read(reader, set)?.into_iter().zip(integers::read(reader, set)?) {
                *values.get_mut(usize::try_from(at).ok()?)? = value;
            }
            Some(values)
        }
        _ => None,
    }
}
