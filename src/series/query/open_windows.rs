//! The cells of the windows that an aggregation has begun and not yet handed out.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::query::batch::{Group, group_bytes};
use crate::query::cell::{Cell, Needs};

/// The memory of an entry beside its cells, in a tree whose nodes are not full.
const ENTRY_BYTES: usize = 96;

/// The aggregates of one window and group.
pub(super) struct Entry {
    pub readings: u64,
    /// One for each field.
    pub cells: Box<[Cell]>,
}

impl Entry {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.cells.iter().map(Cell::bytes).sum::<usize>()
    }
}

pub(super) struct OpenWindows {
    /// For each field what its cells keep.
    needs: Vec<Needs>,
    /// By the start of the window, and the group.
    entries: BTreeMap<(i64, Rc<Group>), Entry>,
    /// A series mostly stays in its group, so the entries of one turn share the names.
    last_group: Rc<Group>,
    bytes: usize,
}

impl OpenWindows {
    pub fn new(needs: Vec<Needs>) -> Self {
        let last_group = Rc::new(Group::new());
        Self { needs, entries: BTreeMap::new(), bytes: group_bytes(&last_group), last_group }
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn first_start_ms(&self) -> Option<i64> {
        self.entries.first_key_value().map(|((start_ms, _), _)| *start_ms)
    }

    pub fn contains(&mut self, start_ms: i64, group: &Group) -> bool {
        let key = (start_ms, self.share(group));
        self.entries.contains_key(&key)
    }

    /// Changes an entry, which is made if there is none.
    pub fn update<T>(&mut self, start_ms: i64, group: &Group, change: impl FnOnce(&mut Entry) -> T) -> T {
        let key = (start_ms, self.share(group));
        let entry = self.entries.entry(key).or_insert_with(|| {
            let entry = Entry { readings: 0, cells: self.needs.iter().copied().map(Cell::new).collect() };
            self.bytes += entry.bytes();
            entry
        });
        self.bytes -= entry.bytes();
        let result = change(entry);
        self.bytes += entry.bytes();
        result
    }

    /// Removes the entries of the oldest window in the order of their groups, as long as `each` returns true.
    pub fn drain(&mut self, start_ms: i64, mut each: impl FnMut(&Group, Entry) -> bool) -> bool {
        while let Some(first) = self.entries.first_entry().filter(|first| first.key().0 <= start_ms) {
            let ((_, group), entry) = first.remove_entry();
            self.bytes -= entry.bytes();
            if !each(&group, entry) {
                return false;
            }
            self.release(group);
        }
        true
    }

    fn share(&mut self, group: &Group) -> Rc<Group> {
        if *self.last_group != *group {
            self.bytes += group_bytes(group);
            let before = std::mem::replace(&mut self.last_group, Rc::new(group.clone()));
            self.release(before);
        }
        Rc::clone(&self.last_group)
    }

    fn release(&mut self, group: Rc<Group>) {
        if let Some(unused) = Rc::into_inner(group) {
            self.bytes -= group_bytes(&unused);
        }
    }
}
