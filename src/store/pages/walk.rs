//! A walk through a range of keys that verifies each node against its parent, and goes on behind a bad one.

use std::sync::Arc;

use super::node::{Fault, KeyWidth, Link, Node};

/// Deeper than any tree that redb makes. It keeps a forged file from overflowing the stack.
pub(super) const DEPTH_MAX: u8 = 32;

/// The keys that a page may have held. `None` is the table's end on that side.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct KeyRange {
    pub after: Option<Vec<u8>>,
    pub through: Option<Vec<u8>>,
}

/// These methods are for keys that are ordered as bytes.
impl KeyRange {
    pub const ALL: Self = Self { after: None, through: None };

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.overlaps(key, key)
    }

    /// Whether it has a key from `first` through `last`.
    #[must_use]
    pub fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        self.after.as_deref().is_none_or(|after| after < last)
            && self.through.as_deref().is_none_or(|through| first <= through)
    }

    /// Widens it to hold the keys of `other` too.
    pub fn include(&mut self, other: Self) {
        self.after = self.after.take().min(other.after);
        self.through = self.through.take().zip(other.through).map(|(own, other)| own.max(other));
    }
}

/// A node that cannot be read, or that is not the one which was written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BadPage {
    /// Empty for the header, a list of tables, or one of redb's own tables.
    pub table: String,
    pub offset: u64,
    pub is_unreadable: bool,
    pub keys: KeyRange,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Forward,
    Backward,
}

/// What a reader of a table meets.
#[derive(Debug)]
pub enum Visit<'n> {
    Entry(&'n [u8], &'n [u8]),
    Skipped(KeyRange),
}

/// What a walk meets.
pub(super) enum Step<'n> {
    /// A node is about to be read.
    Node(Link),
    Entry(&'n [u8], &'n [u8]),
    Bad(Link, Fault, KeyRange),
}

pub(super) struct Walk<'w> {
    /// Returns a verified node.
    pub load: &'w dyn Fn(Link) -> Result<Arc<Vec<u8>>, Fault>,
    pub width: KeyWidth,
    pub from: &'w [u8],
    /// The first key that is not wanted.
    pub to: Option<&'w [u8]>,
    pub direction: Direction,
    /// Returns whether to go on.
    pub each: &'w mut dyn FnMut(Step<'_>) -> bool,
}

impl Walk<'_> {
    /// False when `each` has stopped it.
    pub fn run(mut self, root: Link) -> bool {
        self.descend(root, None, None, DEPTH_MAX)
    }

    fn descend(&mut self, link: Link, after: Option<&[u8]>, through: Option<&[u8]>, depth_left: u8) -> bool {
        if !(self.each)(Step::Node(link)) {
            return false;
        }
        let loaded = (self.load)(link);
        let node = loaded.as_ref().ok().and_then(|bytes| Node::new(bytes, self.width));
        let Some(node) = node.filter(|_| depth_left > 0) else {
            let keys = KeyRange { after: after.map(Vec::from), through: through.map(Vec::from) };
            return (self.each)(Step::Bad(link, loaded.err().unwrap_or(Fault::Mismatch), keys));
        };

        // A branch has one child more than it has keys.
        let end = self.to.map_or(node.count, |to| node.position(to)) + usize::from(!node.is_leaf);
        let mut indexes = node.position(self.from)..end;
        let is_forward = self.direction == Direction::Forward;
        while let Some(index) = if is_forward { indexes.next() } else { indexes.next_back() } {
            let goes_on = if node.is_leaf {
                node.entry(index).is_none_or(|(key, value)| (self.each)(Step::Entry(key, value)))
            } else {
                let after = index.checked_sub(1).map_or(after, |before| node.key(before));
                let through = node.key(index).or(through);
                node.child(index).is_none_or(|child| self.descend(child, after, through, depth_left - 1))
            };
            if !goes_on {
                return false;
            }
        }
        true
    }
}
