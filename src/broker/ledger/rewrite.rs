//! The ledger's side of writing all rows again after the store has lost a file.

use std::collections::BTreeSet;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::limits;
use gatewayd_base::sort::CollectTree;
use gatewayd_store::batch::RowSpan;

use super::{CHECKPOINT_COMMITS, Ledger};

impl Ledger {
    /// Starts over after the store lost a file; numbers go on after batch `last`. No further batch counts as
    /// persisted until the whole rewrite is on flash. Its last batch deletes the rows that were `salvaged`
    /// and not replaced.
    pub fn begin_anew(&mut self, last: BatchNumber, salvaged: Vec<RowSpan>) {
        let anew = Self::new(last, 0, self.budget.clone());
        let old = std::mem::replace(self, anew);
        self.persisted = old.persisted;
        // A salvage may have brought removed records back.
        self.removal = self.open;
        self.last_id = old.last_id;
        self.has_deferred_joins = old.has_deferred_joins;
        self.commits = old.commits;
        self.elided = old.elided;
        self.group_commit = old.group_commit;
        self.outage = old.outage;
        self.spread = true;
        self.dead = salvaged;
        self.commits_since_checkpoint = CHECKPOINT_COMMITS;
    }

    /// The messages that are added first after [`Ledger::begin_anew`] had these rows. Each row is deleted in
    /// the batch that writes its message again, so that a full file has room for both.
    pub fn replace_rows(&mut self, spans: Vec<RowSpan>, quota_bytes: u64) {
        // Within a transaction both copies take room.
        let share = usize::try_from(quota_bytes / 16).unwrap_or(usize::MAX);
        self.spread_bytes_max = share.clamp(8 * limits::ROW_BYTES_MAX, limits::BATCH_BYTES_SOFT);
        let replaced: BTreeSet<_> = spans.iter().map(|span| span.key).collect_tree();
        let salvaged: BTreeSet<_> = self.dead.iter().map(|span| span.key).collect_tree();
        self.dead.retain(|span| !replaced.contains(&span.key));
        let there = |span: RowSpan| if salvaged.contains(&span.key) { span } else { RowSpan::default() };
        self.replaced = spans.into_iter().map(there).collect();
    }
}
