//! The sets of readings that have a fragment. A query decodes only those of its fields.
//!
//! ```text
//! sets: their count (LEB128), column of their sizes, column of their bytes, for each set a column of its readings
//! ```

use std::ops::Range;
use std::sync::OnceLock;

use gatewayd_base::message::record::{Reader, put_integer};

use super::FRAGMENTS_MAX;
use super::stored::{put_sizes, read_sizes};

const WORD_BITS: usize = u64::BITS as usize;
/// More than a reading can take in a column.
const READING_BYTES_MAX: usize = 16;

/// The sets of one chunk.
#[derive(Clone, Debug, Default)]
pub(super) struct RowSets {
    sets: Vec<Stored>,
    bytes: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Stored {
    count: usize,
    /// Its column in [`RowSets::bytes`].
    range: Range<usize>,
    words: OnceLock<Vec<Word>>,
}

/// 64 readings of a set.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Word {
    bits: u64,
    /// The readings of the set in all earlier words.
    before: usize,
}

/// Some readings of a chunk.
#[derive(Clone, Copy)]
pub(super) enum RowSet<'s> {
    All(usize),
    Some(&'s [Word]),
}

impl RowSets {
    /// Adds a set of ascending rows, and returns its number.
    pub fn push(&mut self, rows: &[usize], readings: usize) -> usize {
        let start = self.bytes.len();
        put_sizes(&mut self.bytes, rows.iter().copied());
        let words = OnceLock::from(words_of(rows, readings));
        self.sets.push(Stored { count: rows.len(), range: start..self.bytes.len(), words });
        self.sets.len() - 1
    }

    pub const fn len(&self) -> usize {
        self.sets.len()
    }

    pub fn count(&self, set: usize) -> usize {
        self.sets[set].count
    }

    /// A set that does not decode is empty.
    pub fn get(&self, set: usize, readings: usize) -> RowSet<'_> {
        let Stored { count, range, words } = &self.sets[set];
        RowSet::Some(words.get_or_init(|| {
            let rows = read_sizes(&mut Reader::new(&self.bytes[range.clone()]), *count, readings - 1);
            rows.filter(|rows| rows.is_sorted_by(|one, next| one < next))
                .map(|rows| words_of(&rows, readings))
                .unwrap_or_default()
        }))
    }

    /// About the memory that they take.
    pub fn bytes(&self) -> usize {
        let words = self.sets.iter().filter_map(|set| set.words.get()).map(Vec::len).sum::<usize>();
        self.bytes.len() + self.sets.len() * size_of::<Stored>() + words * size_of::<Word>()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_integer(out, self.sets.len() as u64);
        put_sizes(out, self.sets.iter().map(|set| set.count));
        put_sizes(out, self.sets.iter().map(|set| set.range.len()));
        out.extend_from_slice(&self.bytes);
    }

    pub fn read(reader: &mut Reader<'_>, readings: usize) -> Option<Self> {
        let count = usize::try_from(reader.integer()?).ok().filter(|count| *count <= FRAGMENTS_MAX)?;
        let counts = read_sizes(reader, count, readings)?;
        let lengths = read_sizes(reader, count, READING_BYTES_MAX * (readings + 1))?;
        let mut end = 0;
        let stored = |(count, bytes): (usize, usize)| {
            end += bytes;
            Stored { count, range: end - bytes..end, words: OnceLock::new() }
        };
        let sets = counts.into_iter().zip(lengths).map(stored).collect();
        Some(Self { sets, bytes: reader.take(end)?.to_vec() })
    }
}

fn words_of(rows: &[usize], readings: usize) -> Vec<Word> {
    let mut words = vec![Word::default(); readings.div_ceil(WORD_BITS)];
    for row in rows {
        words[row / WORD_BITS].bits |= 1 << (row % WORD_BITS);
    }
    let mut count = 0;
    for word in &mut words {
        word.before = count;
        count += word.bits.count_ones() as usize;
    }
    words
}

impl<'s> RowSet<'s> {
    /// The position of a reading among those of the set, which is that of its value in a column.
    #[inline]
    pub fn position(self, row: usize) -> Option<usize> {
        let Self::Some(words) = self else { return Some(row) };
        let Word { bits, before } = words.get(row / WORD_BITS)?;
        let bit = 1 << (row % WORD_BITS);
        (bits & bit != 0).then(|| before + (bits & (bit - 1)).count_ones() as usize)
    }

    pub fn meets(self, other: Self) -> bool {
        let (Self::Some(own), Self::Some(others)) = (self, other) else { return true };
        own.iter().zip(others).any(|(own, other)| own.bits & other.bits != 0)
    }

    /// The readings in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> + 's {
        let (all, words) = match self {
            Self::All(readings) => (0..readings, &[][..]),
            Self::Some(words) => (0..0, words),
        };
        let rows_of = |(at, word): (usize, &Word)| {
            let mut bits = word.bits;
            std::iter::from_fn(move || {
                let row = at * WORD_BITS + bits.trailing_zeros() as usize;
                bits &= bits.checked_sub(1)?;
                Some(row)
            })
        };
        all.chain(words.iter().enumerate().flat_map(rows_of))
    }
}
