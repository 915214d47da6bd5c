//! Elision: a message that is settled before it is written needs no flash.
//!
//! Normally the next batch leaves such messages out. While the flash stalls, a sweep frees them, so that fast
//! consumers and their publishers can go on.

use super::fan_out::FanOut;
use super::outage::Transfers;
use super::{Ledger, rows_of, stored_bytes_of};
use crate::ledger::held::{HELD_BYTES, Held, Stage};

/// A sweep is considered once more than this many pending messages are settled.
const SWEEP_MIN: usize = 256;
/// A sweep also runs once settled messages have this many bytes.
const SWEEP_BYTES: usize = 512 * 1024;

impl Ledger {
    /// Memory of settled messages that the next sweep or batch frees.
    pub const fn elided_memory_bytes(&self) -> u64 {
        self.settled_pending_bytes as u64 + self.settled_pending as u64 * HELD_BYTES + self.gated_bytes
    }

    /// True when the open batch has only settled messages, so that closing it writes nothing.
    pub fn is_batch_elided(&self) -> bool {
        let has_only_messages = !self.pending.is_empty() && self.dirty.is_empty() && !self.is_awaited();
        has_only_messages && self.pending.iter().all(|held| held.is_settled()) && !self.has_settled_rows()
    }

    /// Takes a pending message off the account: its last taker has settled it.
    pub(super) fn needs_no_flash(&mut self, held: &Held) {
        let charge = held.charge();
        self.settled_pending += 1;
        self.settled_pending_bytes += charge;
        self.pending_bytes = self.pending_bytes.saturating_sub(charge);
        self.pending_rows = self.pending_rows.saturating_sub(rows_of(charge));
        self.pending_stored_bytes = self.pending_stored_bytes.saturating_sub(stored_bytes_of(held));
        self.transfers.remove(held);
        self.fan_out.settle(held);
        let many = self.settled_pending > SWEEP_MIN && self.settled_pending > self.pending.len() / 2;
        if many || self.settled_pending_bytes > SWEEP_BYTES || self.is_failing() && self.fan_out.needs_sweep()
        {
            self.sweep();
        }
    }

    /// Puts a settled pending message back on the account: it has a taker again.
    pub(super) fn needs_flash_again(&mut self, held: &Held) {
        let charge = held.charge();
        self.settled_pending = self.settled_pending.saturating_sub(1);
        self.settled_pending_bytes = self.settled_pending_bytes.saturating_sub(charge);
        self.pending_bytes += charge;
        self.pending_stored_bytes += stored_bytes_of(held);
        self.pending_rows += rows_of(charge);
        self.transfers.add(held);
        self.fan_out.unsettle(held);
    }

    /// Counts the pending messages and their bytes anew.
    pub(super) fn count_pending(&mut self) {
        let needed = self.pending.iter().filter(|held| !held.is_settled());
        self.pending_stored_bytes = needed.clone().map(|held| stored_bytes_of(held)).sum();
        self.transfers = Transfers::default();
        needed.clone().for_each(|held| self.transfers.add(held));
        let charges = needed.map(|held| held.charge());
        self.pending_bytes = charges.clone().sum();
        self.pending_rows = charges.map(rows_of).sum();
        let settled = self.pending.iter().filter(|held| held.is_settled());
        self.settled_pending = settled.clone().count();
        self.settled_pending_bytes = settled.map(|held| held.charge()).sum();
        self.fan_out = FanOut::of(&self.pending);
    }

    fn sweep(&mut self) {
        if !self.replaced.is_empty() {
            // During a rewrite `pending` and `replaced` match by position, so no message may be removed.
            return;
        }
        let before = self.pending.len();
        let is_failing = self.is_failing();
        self.pending.retain(|held| {
            if held.is_settled() {
                if is_failing && held.publisher.get().is_some() {
                    self.gated_bytes += held.charge() as u64 + HELD_BYTES;
                }
                held.takers.take();
                held.stage.set(Stage::Memory);
            }
            held.stage.get() == Stage::Pending
        });
        self.elided += (before - self.pending.len()) as u64;
        self.settled_pending = 0;
        self.settled_pending_bytes = 0;
        self.fan_out = FanOut::of(&self.pending);
        // A message without a row needs no settlement row.
        for mentions in self.settled.values_mut() {
            mentions.retain(|mention| !mention.is_elided());
        }
        self.settled.retain(|_, mentions| !mentions.is_empty());
        self.unretained.retain(|mention| !mention.is_elided());
        self.joined.retain(|(_, held, _)| held.stage.get() != Stage::Memory);
    }
}
