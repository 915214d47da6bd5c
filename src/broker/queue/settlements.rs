//! The content of a queue's settlement rows. The ledger asks for it when it closes a batch.

use std::collections::BTreeSet;

use gatewayd_base::ids::{ChunkNumber, QueueId, RowKey};

use super::Queue;
use super::entry::Entry;
use crate::ledger::rows;
use crate::ledger::rows::{RecordKey, Settled, Survivor};
use crate::ledger::view::DurableQueue;

impl DurableQueue for Queue {
    fn id(&self) -> QueueId {
        self.id
    }

    fn has_settled(&self, key: RowKey) {
        self.settled_below.set(self.settled_below.get().max(RowKey(key.0 + 1)));
    }

    fn settlement(&self, keys: Vec<RowKey>) -> Settled {
        // A row that was settled and joined again must not be named by its key alone.
        let survivors_max = if self.names_keys_twice(&keys) { usize::MAX } else { keys.len() };
        self.settled_below_mark(survivors_max).unwrap_or(Settled::Keys(keys))
    }

    fn part(&self, number: ChunkNumber) -> Settled {
        self.part_of(number)
    }

    fn put_snapshot(&self, row: &mut Vec<u8>, oldest: Option<RowKey>, dirty: &mut BTreeSet<RecordKey>) {
        if self.session().is_some_and(|session| session.window_dirty.get()) {
            dirty.insert(RecordKey::Session(self.id));
        }
        let speaks =
            oldest.is_some_and(|oldest| self.settled_below.get() > oldest) || self.names_keys_twice(&[]);
        if speaks && let Some(form) = self.settled_below_mark(usize::MAX) {
            rows::put_settled(row, self.id, &form);
        }
        if let Some(cold) = &self.cold {
            dirty.insert(RecordKey::Cold(self.id));
            for number in cold.begun() {
                rows::put_settled(row, self.id, &self.part_of(number));
            }
        }
    }
}

impl Queue {
    /// True when a key alone does not tell which of the queue's claims on a row is settled: some message
    /// joined after it was written, or one of `settled`, in ascending order, is held as its own twin.
    pub fn names_keys_twice(&self, settled: &[RowKey]) -> bool {
        let twice = self.joins.get()
            && self.entries().any(|e| e.joined || settled.binary_search(&e.held.key()).is_ok());
        self.joins.set(twice);
        twice
    }

    /// The `Below` form of its settlements, unless it needs more than `survivors_max` survivors.
    fn settled_below_mark(&self, survivors_max: usize) -> Option<Settled> {
        let mark = self.settled_below.get();
        let mut survivors = Vec::new();
        if let Some(named) = self.named() {
            // A named queue never joins a message, and its entries stand in key order unless it is a delay
            // queue. So the long tail above the mark is not visited.
            let sorted = !named.kind.is_delay();
            let below = |entry: &&Entry| {
                let key = entry.held.key();
                let is_written_below = key < mark && key != RowKey(0);
                !entry.is_durable(self.durable) || is_written_below
            };
            let waiting =
                named.levels(&self.ready).flat_map(|level| level.iter().take_while(|e| !sorted || below(e)));
            let in_flight = self.in_flight.iter().map(|unsettled| &unsettled.entry);
            let cold = self.cold.iter().flat_map(|cold| cold.entries_below(mark));
            let in_window = |entry: &&Entry| entry.is_durable(self.durable) && !entry.is_cold();
            for entry in in_flight.chain(waiting).chain(cold).filter(in_window) {
                let key = entry.held.key();
                if key == RowKey(0) || key >= mark {
                    continue;
                }
                if survivors.len() == survivors_max {
                    return None;
                }
                survivors.push(Survivor { key, flags: entry.taker_flags() });
            }
            return Some(Settled::Below(mark, survivors));
        }
        for entry in self.entries().filter(|e| e.is_durable(self.durable) && !e.is_cold()) {
            let key = entry.held.key();
            if key == RowKey(0) {
                // The message waits for a later batch, so its key will be above the mark.
                continue;
            }
            if key >= mark && !entry.joined {
                continue;
            }
            if survivors.len() == survivors_max {
                return None;
            }
            survivors.push(Survivor { key, flags: entry.taker_flags() });
        }
        Some(Settled::Below(mark, survivors))
    }
}
