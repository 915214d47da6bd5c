//! The slots of a skeleton that a reader needs. Decoding passes over the columns of numbers in the others.

use crate::terms::document::{SLOTS_MAX, WHOLE};
use crate::terms::path::{Kind, Path};

/// Tells which slots of a skeleton are needed.
pub(crate) type Needed<'n> = &'n dyn Fn(&[u8]) -> Slots;

/// A set of slots. Those that are a multiple of [`SLOTS_MAX`] apart share a bit, so it may have more than were added.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slots([u64; SLOTS_MAX / 64]);

impl Slots {
    /// All slots, whatever the skeleton is.
    pub const fn all(_skeleton: &[u8]) -> Self {
        Self([u64::MAX; _])
    }

    /// No slots, for a reader of times alone.
    pub const fn none(_skeleton: &[u8]) -> Self {
        Self([0; _])
    }

    /// The slots that hold the values of these paths.
    pub fn of_paths<'p>(skeleton: &[u8], paths: impl Iterator<Item = &'p Path>) -> Self {
        let mut slots = Self([0; _]);
        for path in paths {
            if path.selects() || skeleton.first() == Some(&WHOLE) {
                return Self::all(skeleton);
            }
            let Some(found) = path.find_in(skeleton) else { continue };
            if matches!(found.kind, Kind::Object | Kind::Array) {
                return Self::all(skeleton);
            }
            slots.0[found.slot % SLOTS_MAX / 64] |= 1 << (found.slot % 64);
        }
        slots
    }

    pub const fn contains(&self, slot: usize) -> bool {
        self.0[slot % SLOTS_MAX / 64] >> (slot % 64) & 1 != 0
    }
}
