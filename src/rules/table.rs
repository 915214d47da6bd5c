//! The state that one rule keeps for each series, and which of it has changed since it was last saved.

use std::collections::BTreeSet;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::message::record::Reader;
use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_series::{HashIndex, Origin};

use crate::memo::{Group, put_origin, read_origin};

/// No row has this index. Its memo is for what a rule keeps beside its series.
pub(crate) const RESERVED_INDEX: u32 = u32::MAX;

/// The state of one series, as a memo holds it after its kind and its origin.
pub(crate) trait Row: Sized {
    /// The first byte of the memo.
    const KIND: u8;

    fn put(&self, out: &mut Vec<u8>);

    fn read(reader: &mut Reader<'_>) -> Option<Self>;

    /// Reads a whole memo; `None` when it is of another kind or damaged.
    fn of_memo(content: &[u8]) -> Option<(Origin, Self)> {
        let mut reader = Reader::new(content);
        reader.byte().filter(|kind| *kind == Self::KIND)?;
        Some((read_origin(&mut reader)?, Self::read(&mut reader)?))
    }
}

/// Rows by the index of their memo, and by their series.
#[derive(Debug)]
pub(crate) struct Table<R> {
    /// A reading looks its row up several times. Rows are large, so the spare room of the map holds only pointers.
    rows: Map<u32, Box<(Origin, R)>>,
    /// The indexes of the rows, for walks in order.
    ordered: BTreeSet<u32>,
    by_origin: HashIndex,
    /// The rows that were added, changed or removed since the last save.
    unsaved: BTreeSet<u32>,
    next_index: u32,
}

impl<R: Row> Table<R> {
    pub fn new(seed: u64) -> Self {
        Self {
            rows: hash_map::map(seed),
            ordered: BTreeSet::new(),
            by_origin: HashIndex::new(seed),
            unsaved: BTreeSet::new(),
            next_index: 0,
        }
    }

    /// The table that was saved in a group. A memo that cannot be read is deleted with the next save.
    pub fn load(broker: &Broker, group: Group, seed: u64) -> Self {
        let mut table = Self::new(seed);
        for (memo, content) in broker.memos(group.memo(0)..group.memo(RESERVED_INDEX)) {
            let (_, index) = Group::of(memo);
            table.next_index = index.wrapping_add(1);
            match R::of_memo(content).filter(|(origin, _)| table.find(origin).is_none()) {
                Some((origin, row)) => table.place(index, origin, row),
                None => table.touch(index),
            }
        }
        table
    }

    pub fn save(&mut self, broker: &mut Broker, now: Now, group: Group) {
        let mut content = Vec::new();
        for index in std::mem::take(&mut self.unsaved) {
            content.clear();
            if let Some((origin, row)) = self.get(index) {
                content.push(R::KIND);
                put_origin(&mut content, origin);
                row.put(&mut content);
            }
            broker.put_memo(now, group.memo(index), (!content.is_empty()).then_some(&content));
        }
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn unsaved(&self) -> usize {
        self.unsaved.len()
    }

    pub fn find(&self, origin: &Origin) -> Option<u32> {
        self.by_origin.find(origin, |index| (self.rows.get(&index)?.0 == *origin).then_some(index))
    }

    pub fn get(&self, index: u32) -> Option<(&Origin, &R)> {
        let (origin, row) = &**self.rows.get(&index)?;
        Some((origin, row))
    }

    /// A change is saved only after [`Table::touch`].
    pub fn get_mut(&mut self, index: u32) -> Option<(&Origin, &mut R)> {
        let (origin, row) = &mut **self.rows.get_mut(&index)?;
        Some((origin, row))
    }

    pub fn touch(&mut self, index: u32) {
        self.unsaved.insert(index);
    }

    /// The rows from an index on.
    pub fn rows_from(&self, first: u32) -> impl Iterator<Item = (u32, &Origin, &R)> {
        self.ordered
            .range(first..)
            .filter_map(|index| self.get(*index).map(|(origin, row)| (*index, origin, row)))
    }

    /// The indexes of the rows that `is_wanted` accepts.
    pub fn select(&self, is_wanted: impl Fn(&Origin, &R) -> bool) -> Vec<u32> {
        self.rows_from(0).filter(|(_, origin, row)| is_wanted(origin, row)).map(|(index, ..)| index).collect()
    }

    /// Adds the row of a series that has none.
    pub fn insert(&mut self, origin: Origin, row: R) -> u32 {
        while self.next_index == RESERVED_INDEX || self.rows.contains_key(&self.next_index) {
            self.next_index = self.next_index.wrapping_add(1);
        }
        let index = self.next_index;
        self.next_index = index.wrapping_add(1);
        self.place(index, origin, row);
        self.touch(index);
        index
    }

    pub fn remove(&mut self, index: u32) -> Option<(Origin, R)> {
        let (origin, row) = *self.rows.remove(&index)?;
        self.ordered.remove(&index);
        self.by_origin.remove(&origin, index);
        self.touch(index);
        Some((origin, row))
    }

    /// Gives a row to a series that has none.
    pub fn reassign(&mut self, index: u32, origin: Origin) {
        if let Some((_, row)) = self.remove(index) {
            self.place(index, origin, row);
        }
    }

    fn place(&mut self, index: u32, origin: Origin, row: R) {
        self.by_origin.insert(&origin, index);
        self.rows.insert(index, Box::new((origin, row)));
        self.ordered.insert(index);
    }
}
