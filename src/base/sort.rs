//! Sorting with little machine code, for everything off the hot path.
//!
//! The standard library compiles its sort anew for each type of element and each closure, at about 6 KiB a copy.
//! `collect` into a `BTreeMap` or `BTreeSet` hides one more copy. The methods here share a single one, and pay
//! with an indirect call for each comparison and a word of memory for each element. Code that runs for every
//! message or reading uses the standard sorts.

use std::cmp::Ordering;

/// The stable sorts of a slice, with the same results as the standard methods of the same names.
pub trait CompactSort<T> {
    fn compact_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Computes each key once, for keys that are expensive.
    fn compact_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    fn compact_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.compact_sort_by(|one, other| key(one).cmp(&key(other)));
    }

    fn compact_sort(&mut self)
    where
        T: Ord,
    {
        self.compact_sort_by(T::cmp);
    }
}

impl<T> CompactSort<T> for [T] {
    fn compact_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &|one, other| compare(&self[one], &self[other]));
        permute(order, &mut |one, other| self.swap(one, other));
    }

    fn compact_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        let keys: Vec<K> = self.iter().map(key).collect();
        let order = sorted_indexes(keys.len(), &|one, other| keys[one].cmp(&keys[other]));
        permute(order, &mut |one, other| self.swap(one, other));
    }
}

/// `collect` for a `BTreeMap` or `BTreeSet`.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. As with `collect`, the last value for a key wins.
    fn collect_tree<Tree: Default + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> Tree {
        let mut tree = Tree::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

/// For each position, the index of the element that belongs there. Empty if nothing has to move.
#[inline(never)]
fn sorted_indexes(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    // Many lists are short or in order already, and those cost no allocation.
    if (1..count).all(|at| compare(at - 1, at).is_le()) {
        return Vec::new();
    }

    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by(|one, other| compare(*one, *other));
    order
}

/// Moves the element at `order[n]` to position `n`, with fewer swaps than there are elements.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        // The element from `start` is carried along its cycle until it reaches the position that wants it.
        // A finished position points to itself, so no cycle is walked twice.
        let mut at = start;
        loop {
            let source = std::mem::replace(&mut order[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::random::Random;

    #[test]
    fn the_results_are_those_of_the_standard_library() {
        let mut random = Random::new(1);
        for count in (0..200).chain([10_000]) {
            // Few distinct keys, so that a sort that is not stable shows.
            let keys = 1 + random.below(12);
            let pairs: Vec<(u64, u32)> = (0..count).map(|serial| (random.below(keys), serial)).collect();
            let mut expected = pairs.clone();
            expected.sort_by_key(|(key, _)| *key);

            let [mut whole, mut by_key, mut by_cached_key] = [(); 3].map(|()| pairs.clone());
            whole.compact_sort();
            by_key.compact_sort_by_key(|(key, _)| *key);
            by_cached_key.compact_sort_by_cached_key(|(key, _)| *key);
            assert_eq!([&whole, &by_key, &by_cached_key], [&expected; 3]);

            let tree: BTreeMap<_, _> = pairs.iter().copied().collect_tree();
            assert_eq!(tree, pairs.into_iter().collect());
        }
    }
}
