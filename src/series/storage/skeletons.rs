//! The skeletons that queries have seen in each series, which tell the fields that it cannot have.
//!
//! The index is only in memory, and only queries add to it, so it costs neither a write nor a start anything. Like
//! devices share one set.
#![expect(clippy::disallowed_types, reason = "queries on several threads share what they learn")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::storage::registry::SeriesId;
use crate::terms::document::WHOLE;
use crate::terms::path::Path;

/// The bytes of one set, and of all different sets. Beyond either, a series counts as having every field.
const SET_BYTES_MAX: usize = 32 << 10;
const INDEX_BYTES_MAX: usize = 1 << 20;
/// The memory of a skeleton beside its text.
const SKELETON_OVERHEAD_BYTES: usize = 96;

/// Different skeletons, sorted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct SkeletonSet(Vec<Box<[u8]>>);

impl SkeletonSet {
    /// A set that rules out no field.
    fn unknown() -> Self {
        Self(vec![Box::new([WHOLE])])
    }

    /// Adds a skeleton to a set that may be shared. True if it is new.
    pub fn insert(set: &mut Arc<Self>, skeleton: &[u8]) -> bool {
        let Err(at) = set.0.binary_search_by(|known| (**known).cmp(skeleton)) else { return false };
        if set.bytes() + skeleton.len() > SET_BYTES_MAX {
            *set = Arc::new(Self::unknown());
        } else {
            Arc::make_mut(set).0.insert(at, skeleton.into());
        }
        true
    }

    /// False if no document with one of these skeletons has the path.
    pub fn may_have(&self, path: &Path) -> bool {
        path.selects()
            || self
                .0
                .iter()
                .any(|skeleton| skeleton.first() == Some(&WHOLE) || path.find_in(skeleton).is_some())
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(|skeleton| skeleton.len() + SKELETON_OVERHEAD_BYTES).sum()
    }
}

/// What is known of one series: the set has the skeleton of every reading from `since_ms` on whose offset is below
/// `offset_end`. It may have others too.
#[derive(Clone, Debug)]
pub(crate) struct KnownSkeletons {
    pub set: Arc<SkeletonSet>,
    pub since_ms: i64,
    pub offset_end: u64,
    /// The readings that were seen on the way back to `since_ms`.
    pub readings: usize,
    /// The index's count of deletions when they were seen.
    pub deletions: u32,
    /// The store's count of corrections of times. A further one may move unseen readings past `since_ms`.
    pub corrections: u32,
}

/// The known skeletons of all series of one file.
#[derive(Debug, Default)]
pub(crate) struct SkeletonIndex(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    series: BTreeMap<SeriesId, KnownSkeletons>,
    /// The different sets, each with the number of its series.
    sets: BTreeMap<Arc<SkeletonSet>, usize>,
    sets_bytes: usize,
    deletions: u32,
}

impl SkeletonIndex {
    pub fn get(&self, id: SeriesId) -> Option<KnownSkeletons> {
        self.lock().series.get(&id).cloned()
    }

    pub fn put(&self, id: SeriesId, known: KnownSkeletons) {
        let mut entries = self.lock();
        entries.remove(id);
        let set = entries.share(known.set);
        entries.series.insert(id, KnownSkeletons { set, ..known });
    }

    pub fn remove(&self, id: SeriesId) {
        self.lock().remove(id);
    }

    pub fn deletions(&self) -> u32 {
        self.lock().deletions
    }

    /// Outdates every [`KnownSkeletons::readings`], also those that running queries are yet to store.
    pub fn note_deletion(&self) {
        let mut entries = self.lock();
        entries.deletions = entries.deletions.wrapping_add(1);
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entries {
    /// Counts one more series with this set, and returns the copy that they all use.
    fn share(&mut self, mut set: Arc<SkeletonSet>) -> Arc<SkeletonSet> {
        if !self.sets.contains_key(&set) && self.sets_bytes + set.bytes() > INDEX_BYTES_MAX {
            set = Arc::new(SkeletonSet::unknown());
        }
        let entry = self.sets.entry(set);
        let shared = Arc::clone(entry.key());
        let users = entry.or_default();
        if *users == 0 {
            self.sets_bytes += shared.bytes();
        }
        *users += 1;
        shared
    }

    fn remove(&mut self, id: SeriesId) {
        let Some(KnownSkeletons { set, .. }) = self.series.remove(&id) else { return };
        let users = self.sets.get_mut(&set).expect("the set of a series is counted");
        *users -= 1;
        if *users == 0 {
            self.sets.remove(&set);
            self.sets_bytes -= set.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(names: impl IntoIterator<Item = u32>) -> KnownSkeletons {
        let mut set = Arc::default();
        for name in names {
            SkeletonSet::insert(&mut set, format!("{{\"f{name}\":\u{1}}}").as_bytes());
        }
        KnownSkeletons { set, since_ms: 0, offset_end: 0, readings: 0, deletions: 0, corrections: 0 }
    }

    #[test]
    fn memory_is_bounded_and_no_field_is_ruled_out_wrongly() {
        assert!(!known(0..10).set.may_have(&Path::name("f10")));
        let many = known(0..2000).set;
        assert!(many.bytes() < 2 * SET_BYTES_MAX && many.may_have(&Path::name("f0")));

        let index = SkeletonIndex::default();
        for number in 0..24_000 {
            index.put(SeriesId(number), known([number / 2]));
        }
        assert!(index.lock().sets_bytes <= INDEX_BYTES_MAX + SkeletonSet::unknown().bytes());
        let set = |number| index.get(SeriesId(number)).unwrap().set;
        assert!(Arc::ptr_eq(&set(0), &set(1)));
        for number in 0..24_000 {
            assert!(set(number).may_have(&Path::name(&format!("f{}", number / 2))));
            index.remove(SeriesId(number));
        }
        assert_eq!(index.lock().sets_bytes, 0);
    }
}
