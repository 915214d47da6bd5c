//! What a queue has settled and joined, gathered from the rows at a start.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::ids::RowKey;

use crate::ledger::rows;

/// One queue's settlements, as the rows so far tell them.
#[derive(Default)]
pub(super) struct Settlements {
    pub below: Option<(RowKey, Vec<rows::Survivor>)>,
    pub keys: BTreeSet<RowKey>,
    /// Rows that the queue joined since, with its flags.
    pub joined: BTreeMap<RowKey, u8>,
    /// Those of them that it had settled before.
    pub joined_again: BTreeSet<RowKey>,
}

impl Settlements {
    pub fn join(&mut self, key: RowKey, flags: u8) {
        if self.keys.remove(&key) {
            self.joined_again.insert(key);
            if let Some((_, survivors)) = &mut self.below {
                survivors.retain(|survivor| survivor.key != key);
            }
            self.joined.remove(&key);
        }
        // Of two claims of one queue the older one counts: it may be in flight under a tag.
        self.joined.entry(key).or_insert(flags);
    }

    /// True when the claim that the row's own taker set makes is settled.
    pub fn is_settled(&self, key: RowKey) -> bool {
        // Survivors are looked up apart: they bring their own flags.
        self.keys.contains(&key)
            || self.joined_again.contains(&key)
            || self.below.as_ref().is_some_and(|(mark, _)| key < *mark)
    }
}
