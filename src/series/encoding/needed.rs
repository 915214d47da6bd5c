//! The values that a reader needs. Decoding passes over the other columns, whose values then read as `0`.

use crate::terms::path::Path;

/// What a reader asks for.
#[derive(Clone, Copy)]
pub(crate) enum Needed<'n> {
    All,
    /// The values of these paths.
    Paths(&'n [&'n Path]),
    /// All values, unless the chunk has one skeleton and the function returns true for it.
    UnlessKnown(&'n dyn Fn(&[u8]) -> bool),
}

impl Needed<'_> {
    /// For a reader of times alone.
    pub const NONE: Self = Self::Paths(&[]);
}

/// The columns of one chunk that a [`Needed`] stands for.
pub(super) enum Columns {
    All,
    /// Sorted pairs of a fragment and a slot of its skeleton.
    Some(Vec<(usize, usize)>),
}

impl Columns {
    pub fn contains(&self, fragment: usize, slot: usize) -> bool {
        match self {
            Self::All => true,
            Self::Some(columns) => columns.binary_search(&(fragment, slot)).is_ok(),
        }
    }
}
