//! The bodies of a batch: messages with their takers, settlements, snapshots, records, in this order.
//!
//! Rows for which a batch has no keys left wait for the next batch. `rows` defines the bytes of each row.

use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::ids::RowKey;
use gatewayd_base::limits;
use gatewayd_store::batch::{BatchBuilder, RowSpan};
use gatewayd_store::stored_bytes;

use super::held::{Held, RETAINED, Stage, Taker, TakerSet};
use super::rows::{RecordKey, RowKind, Settled};
use super::view::{DurableQueue, LedgerView};
use super::{Ledger, Mention, PENDING_ROWS_MAX, rows, rows_of};

/// Takers that one piece of a taker set's row has room for, at least.
const TAKERS_IN_A_ROW: usize = limits::ROW_BYTES_MAX / 16;
/// The bytes that a row usually takes beside its message's charge, and the rows of a batch beside its messages.
const ROW_OVERHEAD_BYTES: usize = 40;
const OTHER_ROWS: usize = 8;
/// A message whose taker set is lost belongs to no queue. So sets are written again after this many bytes of rows,
/// plus [`SETS_SHARE`] times their own bytes, which keeps their cost under one percent.
const SETS_REACH_BYTES: u64 = 2 << 10;
const SETS_SHARE: u64 = 128;
/// A snapshot also names former retained values whose rows are deleted, since salvage may find those again. Beyond
/// this many it names only live rows and the values that were deleted last.
const UNRETAINED_KEYS_MAX: usize = 1024;

impl Ledger {
    pub(super) fn write_messages(&mut self, builder: &mut BatchBuilder) {
        let mut sets: BTreeMap<Vec<Taker>, TakerSet> = BTreeMap::new();
        let mut row = Vec::new();
        let later = self.pending.split_off(self.fitting());
        let rows = self.pending.len().saturating_sub(self.settled_pending);
        let bytes = if later.is_empty() { self.pending_bytes } else { 0 };
        builder.reserve(rows + OTHER_ROWS, bytes + (rows + OTHER_ROWS) * ROW_OVERHEAD_BYTES);
        let mut sets_end_bytes = self.live_bytes + SETS_REACH_BYTES;
        for held in std::mem::replace(&mut self.pending, later) {
            if let Some(span) = self.replaced.pop_front().filter(|span| span.pieces > 0) {
                builder.delete(span);
            }
            let mut takers = held.takers.take();
            if held.is_settled() {
                held.stage.set(Stage::Memory);
                self.elided += 1;
                continue;
            }

            if self.live_bytes > sets_end_bytes {
                self.sets.extend(std::mem::take(&mut sets).into_values().map(|set| (set.span.key, set)));
                sets_end_bytes = self.live_bytes + SETS_REACH_BYTES;
            }
            takers.sort_unstable();
            let set = match sets.get_mut(&*takers) {
                Some(set) => set,
                None => {
                    row.clear();
                    rows::put_taker_set(&mut row, &takers);
                    let span = push(builder, RowKind::TakerSet, &row);
                    let bytes = stored_bytes(row.len());
                    self.live_bytes += bytes;
                    sets_end_bytes += SETS_SHARE * bytes;
                    sets.entry(takers.into_vec()).or_insert(TakerSet { span, bytes, messages: 0 })
                }
            };
            row.clear();
            rows::put_message_row(&mut row, set.span.key, &held.message);
            let span = push(builder, RowKind::Message, &row);
            // `release` takes off the same figure when the row dies, whatever the row's exact length.
            self.live_bytes += stored_bytes(rows::held_bytes(&held));
            set.messages += 1;
            held.set.set(set.span.key);
            held.set_span(span);
            held.row_len.set(u16::try_from(row.len()).unwrap_or(0));
            held.stage.set(Stage::Written);
            self.live.insert(span.key);
        }
        self.sets.extend(sets.into_values().map(|set| (set.span.key, set)));
    }

    pub(super) fn write_joined(&mut self, builder: &mut BatchBuilder) {
        self.joins = 0;
        let joined = std::mem::take(&mut self.joined);
        let written: Vec<_> = joined
            .iter()
            .filter(|(_, held, _)| held.stage.get() == Stage::Written)
            .map(|(queue, held, flags)| (*queue, held.key(), *flags))
            .collect();
        if !written.is_empty() {
            let mut row = Vec::new();
            rows::put_joined(&mut row, &written);
            self.push_delta(builder, RowKind::Joined, &row);
        }
    }

    pub(super) fn write_window(&mut self, builder: &mut BatchBuilder) {
        let changes = std::mem::take(&mut self.window);
        if !changes.is_empty() {
            let mut row = Vec::new();
            rows::put_window(&mut row, &changes);
            self.push_delta(builder, RowKind::Window, &row);
        }
    }

    /// Writes the settlements since the last batch, each queue's in the shorter of two forms.
    pub(super) fn write_settlements(&mut self, view: &impl LedgerView, builder: &mut BatchBuilder) {
        let mut row = Vec::new();
        for (index, mentions) in std::mem::take(&mut self.settled) {
            let keys = written_keys(&mentions);
            let Some(queue) = view.queue(index) else { continue };
            let Some(last) = keys.last() else { continue };
            queue.has_settled(*last);
            rows::put_settled(&mut row, queue.id(), &queue.settlement(keys));
        }
        let unretained = written_keys(&std::mem::take(&mut self.unretained));
        if !unretained.is_empty() {
            self.unretained_keys.extend(unretained.iter().copied());
            rows::put_settled(&mut row, RETAINED, &Settled::Keys(unretained));
        }
        for (index, number) in std::mem::take(&mut self.parts) {
            if let Some(queue) = view.queue(index) {
                rows::put_settled(&mut row, queue.id(), &queue.part(number));
            }
        }
        if !row.is_empty() {
            self.push_delta(builder, RowKind::Settlement, &row);
        }
    }

    /// Writes, for every queue, all that is settled of what is still on flash; older settlement, join and
    /// window rows are dead from here on.
    pub(super) fn write_snapshot(&mut self, view: &impl LedgerView, builder: &mut BatchBuilder) {
        for (span, bytes) in std::mem::take(&mut self.deltas) {
            self.mark_dead(span, bytes);
        }
        for (index, mentions) in std::mem::take(&mut self.settled) {
            if let (Some(queue), Some(last)) = (view.queue(index), written_keys(&mentions).last()) {
                queue.has_settled(*last);
            }
        }
        self.unretained_keys.extend(written_keys(&std::mem::take(&mut self.unretained)));
        self.parts.clear();
        let oldest = self.live.iter().next();
        let mut row = Vec::new();
        for index in view.durable_queues() {
            let Some(queue) = view.queue(index) else { continue };
            DurableQueue::put_snapshot(queue, &mut row, oldest, &mut self.dirty);
        }
        for (queue, number) in view.done_with_chunks() {
            rows::put_settled(&mut row, queue, &Settled::nothing_of(number));
        }
        self.trim_unretained_keys(oldest.unwrap_or(RowKey(u64::MAX)));
        if !self.unretained_keys.is_empty() {
            let keys = self.unretained_keys.iter().collect();
            rows::put_settled(&mut row, RETAINED, &Settled::Keys(keys));
        }
        if !row.is_empty() {
            self.push_delta(builder, RowKind::Settlement, &row);
        }
    }

    /// Forgets the former retained values that a snapshot no longer names.
    fn trim_unretained_keys(&mut self, oldest_live: RowKey) {
        self.unretained_keys.keep_from(oldest_live);
        self.deleted_values.retain(|key| *key >= oldest_live);
        if self.unretained_keys.count() > UNRETAINED_KEYS_MAX + self.deleted_values.len() {
            self.unretained_keys.intersect(&self.live);
            self.unretained_keys.extend(self.deleted_values.iter().copied());
        }
    }

    /// Writes the records that changed, queues before the bindings that name them. Records for which the
    /// batch has no keys left stay for the next: one command may end 200 000 bindings.
    pub(super) fn write_records(&mut self, view: &impl LedgerView, builder: &mut BatchBuilder) {
        while let Some(key) = self.dirty.pop_first() {
            let content = view.record(key);
            if !self.records.contains_key(&key) && content.is_none() {
                continue;
            }
            let mut row = Vec::new();
            rows::put_record(&mut row, key, content.as_deref());
            let Some(span) = builder.push(RowKind::Record.code(), &row) else {
                self.dirty.insert(key);
                return;
            };
            let is_definition = matches!(
                key,
                RecordKey::Session(_) | RecordKey::Queue(_) | RecordKey::Exchange(_) | RecordKey::Binding(_)
            );
            if is_definition && self.records.contains_key(&key) != content.is_some() {
                self.definitions_batch = self.open;
            }
            if let Some((span, bytes)) = self.records.remove(&key) {
                self.mark_dead(span, bytes);
            }
            let bytes = stored_bytes(row.len());
            self.live_bytes += bytes;
            if content.is_some() {
                self.records.insert(key, (span, bytes));
            } else {
                // The tombstone goes in the same checkpoint as the record it ends.
                self.mark_dead(span, bytes);
            }
        }
    }

    /// How many pending messages this batch takes, leaving keys for the rows that refer to them. Publishers
    /// are held back before that limit, but an expiring queue hands all its messages to its dead-letter queue
    /// at once. Each batch of a spread, or after an outage, takes at most `spread_bytes_max`.
    fn fitting(&self) -> usize {
        let bytes_max = if self.spread || self.has_outage() { self.spread_bytes_max } else { usize::MAX };
        let mut rows = 0usize;
        let mut bytes = 0usize;
        let fits = |held: &&Rc<Held>| {
            if held.is_settled() {
                return true;
            }
            let first = bytes == 0;
            let charge = held.charge();
            rows += rows_of(charge) + held.takers.borrow().len() / TAKERS_IN_A_ROW;
            bytes += charge;
            let is_within_bounds = rows <= PENDING_ROWS_MAX && bytes <= bytes_max;
            first || is_within_bounds
        };
        self.pending.iter().take_while(fits).count()
    }

    fn push_delta(&mut self, builder: &mut BatchBuilder, kind: RowKind, row: &[u8]) {
        let span = push(builder, kind, row);
        let bytes = stored_bytes(row.len());
        self.live_bytes += bytes;
        self.deltas.push((span, bytes));
    }
}

fn push(builder: &mut BatchBuilder, kind: RowKind, row: &[u8]) -> RowSpan {
    builder
        .push(kind.code(), row)
        .expect("messages take at most 40 000 keys of a batch, which leaves 99 MB for what speaks about them")
}

/// The keys of the mentioned messages that have a row, ascending.
fn written_keys(mentions: &[Mention]) -> Vec<RowKey> {
    let mut keys: Vec<_> = mentions.iter().filter_map(Mention::key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}
