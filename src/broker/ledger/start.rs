//! Enters the rows that recovery found into the ledger.

use gatewayd_base::ids::RowKey;
use gatewayd_store::batch::RowSpan;
use gatewayd_store::stored_bytes;

use super::{CHECKPOINT_COMMITS, Ledger};
use crate::ledger::held::{Held, TakerSet};
use crate::ledger::rows::{self, RecordKey};

impl Ledger {
    /// Enters a live message row whose takers are already counted.
    pub fn recovered_message(&mut self, held: &Held) {
        self.live_bytes += stored_bytes(rows::held_bytes(held));
        self.live.insert(held.key());
        self.copies.add_written(held.owed.get().into());
    }

    /// Enters the taker set that a live message refers to.
    pub fn recovered_set(&mut self, held: &Held, span: RowSpan, bytes: usize) {
        let set = self.sets.entry(span.key).or_insert_with(|| {
            let bytes = stored_bytes(bytes);
            self.live_bytes += bytes;
            TakerSet { span, bytes, messages: 0 }
        });
        set.messages += 1;
        held.set.set(span.key);
    }

    /// Enters a row that is no longer needed.
    pub fn recovered_dead(&mut self, span: RowSpan, bytes: usize) {
        self.dead.push(span);
        self.dead_bytes += stored_bytes(bytes);
    }

    pub fn recovered_record(&mut self, key: RecordKey, span: RowSpan, bytes: usize) {
        if let Some((old, old_bytes)) = self.records.insert(key, (span, stored_bytes(bytes))) {
            self.dead.push(old);
            self.dead_bytes += old_bytes;
        } else {
            self.live_bytes += stored_bytes(bytes);
        }
    }

    /// Enters a settlement, join or window row. The next commit is a checkpoint, which replaces it.
    pub fn recovered_delta(&mut self, span: RowSpan, bytes: usize) {
        self.deltas.push((span, stored_bytes(bytes)));
        self.live_bytes += stored_bytes(bytes);
        self.commits_since_checkpoint = CHECKPOINT_COMMITS;
    }

    pub fn recovered_unretained(&mut self, key: RowKey) {
        self.unretained_keys.insert(key);
    }
}
