//! A Bloom filter of one word for the tags of a series. A search for a tag passes over most series by it, without
//! following a pointer.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;

use crate::terms::origin::Origin;

/// The bits that one entry sets.
const BITS_PER_ENTRY: u32 = 3;
/// The low bits are for names, and the others for names with their values.
const NAME_BITS: u64 = 24;
const VALUE_BITS: u64 = 64 - NAME_BITS;

/// Some tags, or names of tags. The topic counts as the tag `topic`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Signature(u64);

impl Signature {
    /// The shared series, which has no origin, may have any tag.
    pub fn of_series(origin: Option<&Origin>) -> Self {
        let Some(origin) = origin else { return Self(u64::MAX) };
        let tags = origin.tags.iter().map(|(name, value)| (&**name, &**value));
        let entries = tags.chain([("topic", &*origin.topic)]);
        Self(entries.fold(0, |all, (name, value)| all | Self::of_name(name).0 | Self::of_tag(name, value).0))
    }

    pub fn of_name(name: &str) -> Self {
        Self(bits(name, NAME_BITS))
    }

    pub fn of_tag(name: &str, value: &str) -> Self {
        Self(bits((name, value), VALUE_BITS) << NAME_BITS)
    }

    pub const fn may_have(self, wanted: Self) -> bool {
        self.0 & wanted.0 == wanted.0
    }
}

fn bits(entry: impl Hash, width: u64) -> u64 {
    let hash = FixedState::default().hash_one(entry);
    (0..BITS_PER_ENTRY).fold(0, |bits, at| bits | 1 << ((hash >> (16 * at) & 0xffff) % width))
}
