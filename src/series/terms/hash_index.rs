//! Finds a numbered row by its name, without a second copy of the name.

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, Hash};

use gatewayd_base::hash_map::{self, Map};

/// The numbers of rows by the hashes of their names. The owner of the rows compares the names themselves.
#[derive(Debug)]
pub struct HashIndex {
    first: Map<u32, u32>,
    /// Hash and number of the few rows whose hash another row had when they were added.
    colliding: BTreeSet<(u32, u32)>,
}

impl HashIndex {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { first: hash_map::map(seed), colliding: BTreeSet::new() }
    }

    /// The first result that `check` gives for a row that may have this name.
    #[inline]
    pub fn find<T>(&self, name: impl Hash, check: impl Fn(u32) -> Option<T>) -> Option<T> {
        let hash = self.hash(name);
        if let Some(found) = self.first.get(&hash).and_then(|number| check(*number)) {
            return Some(found);
        }
        self.colliding.range((hash, 0)..=(hash, u32::MAX)).find_map(|(_, number)| check(*number))
    }

    /// Adds a row that is not in the index.
    pub fn insert(&mut self, name: impl Hash, number: u32) {
        let hash = self.hash(name);
        if let Entry::Vacant(place) = self.first.entry(hash) {
            place.insert(number);
        } else {
            self.colliding.insert((hash, number));
        }
    }

    /// Removes a row, if it is in the index under this name.
    pub fn remove(&mut self, name: impl Hash, number: u32) {
        let hash = self.hash(name);
        if self.first.get(&hash) == Some(&number) {
            self.first.remove(&hash);
        } else {
            self.colliding.remove(&(hash, number));
        }
    }

    pub fn clear(&mut self) {
        self.first.clear();
        self.colliding.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.first.len() + self.colliding.len()
    }

    #[inline]
    fn hash(&self, name: impl Hash) -> u32 {
        (self.first.hasher().hash_one(name) >> 32) as u32
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::random::Random;

    use super::*;

    #[test]
    fn rows_that_share_a_hash_come_and_go_in_any_order() {
        let mut random = Random::new(1);
        let mut index = HashIndex::new(1);
        let mut present = BTreeSet::new();
        for _ in 0..500 {
            let number = u32::try_from(random.below(12)).unwrap();
            if random.below(2) == 0 {
                present.remove(&number);
                index.remove(number % 3, number);
            } else if present.insert(number) {
                index.insert(number % 3, number);
            }

            let find = |wanted| index.find(wanted % 3, |number| (number == wanted).then_some(number));
            assert_eq!((0..12).filter_map(find).collect::<BTreeSet<_>>(), present);
            assert_eq!(index.len(), present.len());
        }
    }
}
