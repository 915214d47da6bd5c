//! The payloads of a chunk, as a tree of *fragments*. A payload is the text of those fragments that its reading has.
//!
//! If all payloads have one skeleton, that is the only fragment. Otherwise each object, array and value is a fragment,
//! with its name and the set of the readings that have it. So a name is stored once, and the values of a path are one
//! column, whichever other fields the readings have. A path with values of several kinds, such as numbers and `null`,
//! has a fragment for each kind.
//!
//! Payloads for which that takes too many columns are [`Tracks`] instead. `split` has the rule.

mod booleans;
mod draft;
mod locate;
mod payloads;
mod row_set;
mod select;
mod split;
mod stored;

use std::ops::RangeInclusive;
use std::sync::OnceLock;

use crate::encoding::column::{Column, Texts};
use crate::encoding::tracks::Tracks;
use crate::terms::fields::ELEMENTS_MAX;
pub(crate) use locate::{Located, SparseNumbers, within};
pub(super) use locate::{number_of, scalar_field};
use payloads::Parts;
use row_set::{RowSet, RowSets};
pub(super) use stored::{capacity, inflate, only_skeleton, put_deflated, put_sizes, read_sizes, read_texts};

/// The fragments of one chunk. A payload that needs more is stored whole.
const FRAGMENTS_MAX: usize = 8192;
/// The skeletons and labels of all readings together. It bounds a damaged chunk's memory.
const PART_BYTES_MAX: usize = 16 << 20;

/// The payloads of a chunk.
#[derive(Clone, Debug)]
pub(crate) struct Fragments {
    readings: usize,
    /// Each is followed by those within it.
    all: Vec<Fragment>,
    /// For each fragment the text before it: the comma, and a member's name and colon, with their white space.
    labels: Texts,
    /// For each fragment its skeleton. That of a container lacks the fragments within it.
    skeletons: Texts,
    sets: RowSets,
    /// For each reading the ranks of its fragments in the order of its payload. Empty where that is the order of `all`.
    orders: Option<Texts>,
    /// It is the one skeleton of all payloads.
    is_uniform: bool,
    parts: OnceLock<Parts>,
    /// With these, there are no fragments.
    tracks: Option<Box<Tracks>>,
}

#[derive(Clone, Debug, Default)]
struct Fragment {
    container: Option<usize>,
    /// The number of the first fragment that is not within it.
    end: usize,
    /// Of an element in its array.
    position: usize,
    /// The bytes of its skeleton that precede the fragments within it. 0 unless it is a container.
    opening_bytes: usize,
    /// The number of its [`RowSet`]. `None` if all readings have it.
    set: Option<usize>,
    /// One for each slot of its skeleton. Those at the end may be missing if no reader needs them.
    columns: Vec<Column>,
}

impl Fragments {
    /// Payloads that all have one skeleton.
    pub fn uniform(skeleton: &[u8], columns: Vec<Column>, readings: usize) -> Self {
        Self {
            readings,
            all: vec![Fragment { end: 1, columns, ..Fragment::default() }],
            labels: Texts::of(&[]),
            skeletons: Texts::of(&[skeleton]),
            sets: RowSets::default(),
            orders: None,
            is_uniform: true,
            parts: OnceLock::new(),
            tracks: None,
        }
    }

    fn of_tracks(tracks: Tracks) -> Self {
        let none = Self::uniform(&[], Vec::new(), tracks.readings());
        Self { all: Vec::new(), is_uniform: false, tracks: Some(Box::new(tracks)), ..none }
    }

    pub const fn readings(&self) -> usize {
        self.readings
    }

    /// The skeleton, if all payloads have the same.
    pub fn only_skeleton(&self) -> Option<&[u8]> {
        self.is_uniform.then(|| self.skeletons.at(0))
    }

    /// The columns, if all payloads have this skeleton.
    pub fn columns_of(&self, skeleton: &[u8]) -> Option<&[Column]> {
        (self.only_skeleton()? == skeleton).then(|| &self.all[0].columns[..])
    }

    /// Calls `each` with skeletons that together have every path of the payloads, and with the first and the last
    /// reading of each. That is the only skeleton, or else the smallest document that has the path of one value.
    /// The elements of an array that no list has all share one position, so a long array costs only its length.
    pub fn each_outline(&self, each: &mut dyn FnMut(&[u8], RangeInclusive<usize>)) {
        if let Some(tracks) = &self.tracks {
            return tracks.each_outline(each);
        }
        let mut outline = Vec::new();
        for id in (0..self.all.len()).filter(|id| self.all[*id].opening_bytes == 0) {
            let mut rows = self.rows(id).iter();
            if let Some(first) = rows.next() {
                self.outline(id, ELEMENTS_MAX, &mut outline);
                each(&outline, first..=rows.last().unwrap_or(first));
            }
        }
    }

    /// About the memory that they take.
    pub fn bytes(&self) -> usize {
        let fragment_bytes = |(id, fragment): (usize, &Fragment)| {
            let count = self.count(id);
            let column_bytes = |column: &Column| match column {
                Column::Skipped => size_of::<Column>(),
                Column::Texts(texts) => size_of::<Column>() + texts.bytes() + 8 * count,
                Column::Numbers(_) => size_of::<Column>() + 16 * count,
            };
            size_of::<Fragment>() + fragment.columns.iter().map(column_bytes).sum::<usize>()
        };
        self.labels.bytes()
            + self.skeletons.bytes()
            + self.sets.bytes()
            + self.tracks.as_deref().map_or(0, Tracks::bytes)
            + self.parts.get().map_or(0, Parts::bytes)
            + self.all.iter().enumerate().map(fragment_bytes).sum::<usize>()
    }

    /// About the bytes of the payloads, without their numbers and quotes.
    pub fn payload_bytes_min(&self) -> usize {
        let mut bytes = self.tracks.as_ref().map_or(0, |tracks| tracks.payload_bytes);
        for (id, fragment) in self.all.iter().enumerate() {
            let count = self.count(id);
            bytes += count * (self.labels.at(id).len() + self.skeletons.at(id).len());
            for texts in fragment.columns.iter().filter_map(Column::texts) {
                bytes += (0..count).map(|at| texts.at(at).len()).sum::<usize>();
            }
        }
        bytes
    }

    /// The readings that have a fragment.
    fn rows(&self, id: usize) -> RowSet<'_> {
        self.all[id].set.map_or(RowSet::All(self.readings), |set| self.sets.get(set, self.readings))
    }

    /// The number of [`Fragments::rows`], without decoding them.
    fn count(&self, id: usize) -> usize {
        self.all[id].set.map_or(self.readings, |set| self.sets.count(set))
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod track_tests;
