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
        self.waiting.settlement_of(number)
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
        if self.waiting.in_backlog().0 > 0 {
            dirty.insert(RecordKey::Cold(self.id));
            for number in self.waiting.begun_chunks() {
                rows::put_settled(row, self.id, &self.waiting.settlement_of(number));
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
        // An entry without a key waits for a later batch, so its key will be above the mark.
        let survives = |entry: &&Entry| {
            let key = entry.held.key();
            entry.is_durable(self.durable)
                && !entry.is_cold()
                && key != RowKey(0)
                && (key < mark || entry.joined)
        };
        let survivor = |entry: &Entry| Survivor { key: entry.held.key(), flags: entry.taker_flags() };
        let limit = survivors_max.saturating_add(1);

        // A named queue never joins a message, and its entries stand in key order unless it is a delay queue.
        let survivors: Vec<_> = if self.named().is_some_and(|named| !named.kind.is_delay()) {
            self.unsettled()
                .chain(self.waiting.entries_below(mark))
                .filter(survives)
                .map(survivor)
                .take(limit)
                .collect()
        } else {
            self.entries().filter(survives).map(survivor).take(limit).collect()
        };
        (survivors.len() <= survivors_max).then_some(Settled::Below(mark, survivors))
    }
}
