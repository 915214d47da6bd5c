//! Rows leave the window: when a change of the backlog is due, and what happens when it has no room.
//!
//! A change is planned (`plan`), written by the store, and then adopted (`adoption`).
//! docs/decisions/0008-cold-rows.md says why.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::ids::{BatchNumber, ChunkNumber};
use gatewayd_base::invariant::Sure;
use gatewayd_base::time::Mono;
use gatewayd_store::chunk::{BacklogChanged, CHUNK_BYTES, ChunkPlan};

use super::BacklogContext;
use super::gauges::PENDING_CLEANUPS_MAX;
use crate::context::QueueContext;
use crate::context::chunks::{BacklogRequest, MovingChunk};
use crate::ledger::Urgency;
use crate::ledger::rows::RecordKey;
use crate::queue::Queue;
use crate::terms::counters::LossReason;
use crate::terms::queue::{Overflow, QueueIndex};

/// A row older than this moves to the backlog even without pressure.
const AGE: Duration = Duration::from_secs(600);
/// Interval between checks for old rows, and so between changes for age alone.
const TICK: Duration = Duration::from_secs(60);
/// Interval between changes under pressure.
const PACE: Duration = Duration::from_secs(1);
/// Pause after the backlog failed or had no room.
const RETRY: Duration = Duration::from_secs(10);
/// Pause after chunks were dropped to make room on a full disk, while publishers wait.
const RETRY_SOON: Duration = Duration::from_millis(20);
/// Pause between the steps of a compaction.
const COMPACTION_PACE: Duration = Duration::from_millis(100);
/// Bytes of rows that one change moves. While it moves each of them is in memory about four times.
const CHANGE_BYTES_MAX: u64 = 1 << 20;
/// Bytes of the quota that are set aside for a planned chunk: its rows, its header and its summary.
const PLANNED_CHUNK_BYTES: u64 = CHUNK_BYTES as u64 + 512;

impl BacklogContext<'_> {
    /// Plans the next change of the backlog if one is due.
    pub fn poll_backlog(&mut self) {
        let now = self.context.now;
        if self.gauges().backlog_deadline().is_none_or(|at| at > now.mono) {
            return;
        }
        self.request_rows();
        if self.context.backlog.changing.is_some() {
            return;
        }
        let aged = self.context.backlog.tick_at <= now.mono;
        let old = if aged { self.old_batch() } else { None };
        let pressed = self.gauges().is_pressed();
        if self.context.memory.get() > self.context.policy.memory_max / 4 {
            // Rows that were read back for a queue without a consumer leave memory first.
            let has_open = |queue: &&mut Queue| queue.cold.as_ref().is_some_and(|cold| !cold.open.is_empty());
            self.queues.iter_mut().filter(has_open).for_each(Queue::unload_cold_rows);
        }
        let needs_cleanup = self.context.backlog.pending_cleanups() > PENDING_CLEANUPS_MAX;
        let is_due = pressed || aged || needs_cleanup || self.context.backlog.compacting;
        if !is_due {
            return;
        }
        self.context.backlog.not_before = now.mono + PACE;
        let until = if pressed { Some(self.context.ledger.persisted()) } else { old };
        let budget = CHANGE_BYTES_MAX.min(self.context.backlog.quota / 8);
        let moving = until.map_or_else(Vec::new, |until| self.plan(until, budget));
        self.context.backlog.live_bytes_when_stuck =
            (pressed && moving.is_empty()).then(|| self.context.ledger.live_bytes());
        let moving = self.within_quota(moving);
        let (mut change, sent) = self.context.backlog.due(self.context.ledger.persisted());
        change.add = moving.iter().map(plan_of).collect();
        if change.is_empty() && !self.context.backlog.compacting {
            self.context.backlog.retry_at = None;
            return;
        }
        self.context.backlog.moving = moving;
        self.context.backlog.changing = Some(sent);
        self.context.backlog.requests.push_back(BacklogRequest::Change(change));
    }

    /// The newest batch that is older than [`AGE`], as far as the samples of each [`TICK`] tell.
    fn old_batch(&mut self) -> Option<BatchNumber> {
        let now = self.context.now.mono;
        self.context.backlog.tick_at = now + TICK;
        self.context.backlog.ages.push_back((now, self.context.ledger.persisted()));
        let mut old = None;
        while let Some((at, batch)) = self.context.backlog.ages.front().copied()
            && at + AGE <= now
        {
            old = Some(batch);
            self.context.backlog.ages.pop_front();
        }
        // Keep the sample, so that the next check finds this batch too.
        if let Some(batch) = old {
            self.context.backlog.ages.push_front((Mono::ZERO, batch));
        }
        if self.context.ledger.has_live_messages() { old } else { None }
    }

    /// Takes the store's answer to a change; `None` when the change failed.
    pub fn backlog_changed(&mut self, changed: Option<BacklogChanged>) {
        let now = self.context.now;
        let Some(sent) = self.context.backlog.changing.take().sure("a change was asked for") else { return };
        let moving = std::mem::take(&mut self.context.backlog.moving);
        self.context.backlog.compacting = changed.as_ref().is_some_and(|changed| changed.compacting);
        let Some(changed) = changed else {
            self.note_refusal(PACE);
            for moving in moving {
                // The change failed, but the chunk may have reached flash all the same.
                self.context.backlog.void.insert(moving.chunk.number);
                self.context.backlog.discard(moving.chunk.number, BatchNumber(0));
            }
            return;
        };
        self.context.backlog.refused = false;
        self.context.backlog.retry_at = None;
        if changed.compacting {
            self.context.backlog.not_before = now.mono + COMPACTION_PACE;
        }
        self.context.ledger.spend(now.mono, changed.bytes_written);
        let has_fewer_void = self.context.backlog.confirm(sent);
        if has_fewer_void {
            self.context.ledger.touch_soon(now.mono, RecordKey::Backlog);
        }
        if changed.lacking_bytes > 0 {
            self.note_refusal(RETRY_SOON);
            // Chunks that wait to be removed may make the room.
            if self.gauges().awaits_room() && self.context.backlog.pending_cleanups() == 0 {
                let lacking = changed.lacking_bytes.min(CHANGE_BYTES_MAX);
                self.drop_oldest_chunks(self.context.backlog.bytes.saturating_sub(lacking));
                self.context.ledger.request_commit(now.mono, Urgency::Now);
            }
            return;
        }
        if moving.is_empty() {
            return;
        }
        let charges: BTreeMap<ChunkNumber, u64> = changed.added.into_iter().collect();
        self.adopt(moving, &charges);
    }

    /// The store added no chunk. While publishers wait it is asked again after `pause`.
    fn note_refusal(&mut self, pause: Duration) {
        let now = self.context.now.mono;
        self.context.backlog.refused = true;
        self.context.backlog.not_before = now + RETRY;
        self.context.backlog.retry_at = self.coldest_queue().map(|_| now + pause);
    }

    /// Makes room in the backlog for the planned chunks: the queue with most in it loses its oldest. Chunks
    /// that still do not fit are left out, and their rows stay in the window.
    fn within_quota(&mut self, mut moving: Vec<MovingChunk>) -> Vec<MovingChunk> {
        let planned = |moving: &[MovingChunk]| moving.len() as u64 * PLANNED_CHUNK_BYTES;
        self.drop_oldest_chunks(self.context.backlog.quota.saturating_sub(planned(&moving)));
        while self.context.backlog.bytes + planned(&moving) > self.context.backlog.quota && !moving.is_empty()
        {
            moving.pop();
            self.context.backlog.refused |= moving.is_empty();
        }
        moving
    }

    /// The queue with most in the backlog loses its oldest, until chunks take `bytes_max` at most.
    fn drop_oldest_chunks(&mut self, bytes_max: u64) {
        while self.context.backlog.bytes > bytes_max
            && let Some(index) = self.coldest_queue()
        {
            let lost_chunk = self.queues.act(index, &mut self.context, lose_through_first_chunk);
            if lost_chunk != Some(true) {
                break;
            }
            self.queues.act(index, &mut self.context, Queue::dispatch);
        }
    }

    /// Of the queues that drop their oldest, the one with most bytes in the backlog.
    fn coldest_queue(&self) -> Option<QueueIndex> {
        let may_lose = |queue: &Queue| queue.bounds.overflow == Overflow::DropOldest;
        let queues = self.queues.iter().map(|queue| (queue.index, queue));
        let charged = queues.filter(|(_, queue)| may_lose(queue)).filter_map(|(at, queue)| {
            let bytes = queue.cold.as_ref()?.bytes();
            (bytes > 0).then_some((bytes, at))
        });
        charged.max().map(|(_, at)| at)
    }
}

/// Drops a queue's oldest chunk and the messages before it. False when the queue has no chunk.
fn lose_through_first_chunk(queue: &mut Queue, context: &mut QueueContext<'_>) -> bool {
    // Without priorities, what is ready in memory is older than the first chunk.
    while *queue.levels().end() == 0
        && let Some(entry) = queue.pop_oldest()
    {
        queue.lose(context, &entry, LossReason::FlashQuota);
    }
    queue.lose_front(context, LossReason::FlashQuota)
}

/// The plan as the store takes it.
fn plan_of(moving: &MovingChunk) -> ChunkPlan {
    ChunkPlan {
        number: moving.chunk.number,
        summary: moving.chunk.summary(),
        rows: moving.rows.iter().map(|held| held.span.get()).collect(),
    }
}
