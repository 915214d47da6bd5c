//! A Bloom filter of two words for the tags of a series. A search for a tag passes over most series by it, without
//! following a pointer.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;

use crate::terms::origin::Origin;

/// The bits that one entry sets.
const BITS_PER_ENTRY: u32 = 5;

/// Some tags, or names of tags. The topic counts as the tag `topic`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Signature {
    names: u64,
    /// Names with their values.
    tags: u64,
}

impl Signature {
    pub const EMPTY: Self = Self { names: 0, tags: 0 };

    /// The shared series, which has no origin, may have any tag.
    pub fn of_series(origin: Option<&Origin>) -> Self {
        let Some(origin) = origin else { return Self { names: u64::MAX, tags: u64::MAX } };
        let tags = origin.tags.iter().map(|(name, value)| (&**name, &**value));
        let entries = tags.chain([("topic", &*origin.topic)]);
        entries.map(|(name, value)| Self::of_tag(name, value)).fold(Self::EMPTY, Self::union)
    }

    pub fn of_name(name: &str) -> Self {
        Self { names: bits(name), tags: 0 }
    }

    pub fn of_tag(name: &str, value: &str) -> Self {
        Self { names: bits(name), tags: bits((name, value)) }
    }

    pub const fn union(self, other: Self) -> Self {
        Self { names: self.names | other.names, tags: self.tags | other.tags }
    }

    pub fn may_have(self, wanted: Self) -> bool {
        self.union(wanted) == self
    }
}

fn bits(entry: impl Hash) -> u64 {
    let hash = FixedState::default().hash_one(entry);
    (0..BITS_PER_ENTRY).fold(0, |bits, at| bits | 1 << (hash >> (8 * at) & 63))
}
