//! The births of Sparkplug that have passed through a spool. A message may be sent again after its node's next
//! birth, so each birth counts from its own serial number on.

use std::collections::{BTreeMap, BTreeSet};

/// The births of one topic that are kept. One with the table of the birth before it is not counted.
const BIRTHS_MAX: usize = 8;
/// Bytes of all births. Beyond, the topic whose last birth is the oldest is forgotten.
const BYTES_MAX: usize = 2 << 20;
/// What a birth is charged beyond its topic and its table.
const BIRTH_BYTES: usize = 128;

/// The tables of aliases and types, by topic and serial number.
#[derive(Debug, Default)]
pub(super) struct Births {
    pub tables: BTreeMap<String, BTreeMap<u64, String>>,
    /// The topics whose memos are to be written anew.
    pub changed: BTreeSet<String>,
    /// The memo of each topic.
    pub memos: BTreeMap<String, u64>,
    bytes: usize,
}

impl Births {
    /// The table that holds for the message with this serial number.
    pub fn before(&self, topic: &str, serial: u64) -> Option<&str> {
        self.tables.get(topic)?.range(..=serial).next_back().map(|(_, table)| table.as_str())
    }

    pub fn add(&mut self, topic: &str, serial: u64, table: String) {
        if self.before(topic, serial) == Some(&table) {
            return;
        }
        let mut tables = self.remove(topic);
        tables.insert(serial, table);
        if tables.len() > BIRTHS_MAX {
            // A repeated batch brings its births again in order, so a later one can be spared too.
            let is_oldest = tables.keys().next() == Some(&serial);
            drop(if is_oldest { tables.pop_last() } else { tables.pop_first() });
        }
        let room = BYTES_MAX.saturating_sub(bytes(topic, &tables));
        while self.bytes > room {
            let oldest = self.tables.iter().min_by_key(|(_, tables)| tables.keys().next_back());
            let Some(oldest) = oldest.map(|(topic, _)| topic.clone()) else { break };
            self.remove(&oldest);
        }
        self.insert(topic.to_owned(), tables);
    }

    /// Sets the births of a topic that has none.
    pub fn insert(&mut self, topic: String, tables: BTreeMap<u64, String>) {
        self.bytes += bytes(&topic, &tables);
        self.tables.insert(topic, tables);
    }

    fn remove(&mut self, topic: &str) -> BTreeMap<u64, String> {
        let tables = self.tables.remove(topic).unwrap_or_default();
        self.bytes -= bytes(topic, &tables);
        self.changed.insert(topic.to_owned());
        tables
    }
}

fn bytes(topic: &str, tables: &BTreeMap<u64, String>) -> usize {
    tables.values().map(|table| BIRTH_BYTES + topic.len() + table.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_birth_counts_from_its_serial_number_and_all_are_bounded() {
        let mut births = Births::default();
        for (serial, table) in [(10, "a"), (20, "a"), (30, "b"), (10, "a")] {
            births.add("t", serial, table.to_owned());
        }
        assert_eq!([9, 25, 31].map(|serial| births.before("t", serial)), [None, Some("a"), Some("b")]);
        assert_eq!(births.tables["t"].len(), 2);
        for serial in 100..200 {
            births.add(&format!("n{}", serial / 20), serial, format!("{serial:60000}"));
            assert!(births.bytes <= BYTES_MAX);
        }
        assert_eq!((births.before("t", 31), births.tables["n9"].len()), (None, BIRTHS_MAX));
    }
}
