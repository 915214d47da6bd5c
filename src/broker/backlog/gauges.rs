//! How full the window and memory are, and what follows: when rows move, and when publishers wait.

use std::cell::Cell;

use gatewayd_base::time::{Mono, earliest};

use crate::context::chunks::Backlog;
use crate::ledger::Ledger;
use crate::queue::table::Queues;
use crate::terms::policy::Policy;

/// Live bytes of the window from which rows start to move, however large the window is: they take memory too.
const HOT_BYTES_MAX: u64 = 1 << 20;
/// Readings never move, and leave with the next flush. Up to this many bytes of them do not count as hot, or a busy
/// collection would drive the rows of all queues to the backlog as they come.
const READINGS_BYTES_MAX: u64 = 4 << 20;
/// The bytes that the row of a reading is charged beside its message, at least.
const READING_OVERHEAD_BYTES: u64 = 80;
/// So many chunks that wait to be removed are worth a change of their own.
pub(super) const PENDING_CLEANUPS_MAX: usize = 32;

/// How far a bound may be passed while rows move to the backlog. The window's file has room for that.
pub(super) const fn ceiling(bound: u64) -> u64 {
    bound.saturating_add(bound / 8)
}

/// A bound that all queues share.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    Window,
    Memory,
}

/// A read-only view of the parts of the broker that tell how full it is.
pub(crate) struct Gauges<'a> {
    pub backlog: &'a Backlog,
    pub ledger: &'a Ledger,
    pub queues: &'a Queues,
    pub policy: &'a Policy,
    pub memory: &'a Cell<u64>,
}

impl Gauges<'_> {
    /// When the backlog has something to do.
    pub fn backlog_deadline(&self) -> Option<Mono> {
        let backlog = &self.backlog;
        if backlog.quota == 0 {
            return None;
        }
        let reads = (!backlog.is_reading() && backlog.has_reads_due()).then_some(backlog.read_not_before);
        // The first tick merges and counts the chunks that the start found.
        let awaits_first_tick = backlog.tick_at == Mono::ZERO && !backlog.chunks.is_empty();
        let changes = if backlog.changing.is_some() {
            None
        } else if self.awaits_room() {
            backlog.retry_at
        } else if self.is_pressed() {
            Some(if self.is_urgent() { Mono::ZERO } else { backlog.not_before })
        } else if backlog.pending_cleanups() > PENDING_CLEANUPS_MAX || backlog.compacting {
            Some(backlog.not_before)
        } else if self.ledger.has_live_messages() || backlog.pending_cleanups() > 0 || awaits_first_tick {
            Some(backlog.tick_at.max(backlog.not_before))
        } else {
            None
        };
        earliest(&[reads, changes])
    }

    /// Publishers of durable messages are to wait until rows have moved.
    pub fn is_window_filling(&self) -> bool {
        let backlog = &self.backlog;
        // Waiting helps only while rows move or are about to. Dead rows and transient messages never move.
        let moves = backlog.changing.is_some() || backlog.takes() && self.is_pressed();
        if backlog.refused { self.awaits_room() } else { moves && self.is_nearly_full() }
    }

    /// The backlog refuses rows and holds older messages than the window does: dropping in the window would
    /// leave a hole.
    pub fn awaits_room(&self) -> bool {
        self.backlog.retry_at.is_some() && self.is_pressed() && self.is_nearly_full()
    }

    /// True when the window holds so much that rows should move to the backlog.
    pub fn is_pressed(&self) -> bool {
        let live = self.ledger.live_bytes();
        let grown = self.backlog.live_bytes_when_stuck.is_none_or(|then| live > then + then / 8);
        grown && (live > self.policy.flash_quota_bytes / 2 || self.is_hotter_than(HOT_BYTES_MAX))
    }

    /// One sentence for each resource that is short, for `status`.
    pub fn shortages(&self) -> impl Iterator<Item = &'static str> + use<> {
        let (used, bound) = self.level(Bound::Memory);
        let memory = (used > bound)
            .then_some("messages take more than memory_max: the fullest queues lose their oldest");
        let backlog = (self.backlog.refused && self.is_pressed())
            .then_some("backlog.redb takes no more messages: the disk is full or fails");
        memory.into_iter().chain(backlog)
    }

    /// The bytes that live messages use of a bound, and the bound's size.
    pub fn level(&self, bound: Bound) -> (u64, u64) {
        match bound {
            Bound::Window => (self.ledger.bytes_needed(), self.policy.flash_quota_bytes),
            Bound::Memory => {
                (self.memory.get().saturating_sub(self.ledger.elided_memory_bytes()), self.policy.memory_max)
            }
        }
    }

    /// True when a bound is exceeded. While rows move, its [`ceiling`] counts.
    pub fn is_passed(&self, bound: Bound) -> bool {
        let (used, most) = self.level(bound);
        let rows_move = self.backlog.takes() && self.backlog.changing.is_some();
        used > if rows_move { ceiling(most) } else { most }
    }

    fn is_nearly_full(&self) -> bool {
        let kept = self.ledger.bytes_to_keep();
        let quota = self.policy.flash_quota_bytes;
        self.backlog.quota > 0
            && (kept > quota / 8 * 7 || self.memory.get() > self.policy.memory_max / 8 * 7)
            && self.ledger.has_live_messages()
    }

    fn is_urgent(&self) -> bool {
        let fills_window = self.ledger.live_bytes() > self.policy.flash_quota_bytes / 4 * 3;
        !self.backlog.refused && (fills_window || self.is_hotter_than(HOT_BYTES_MAX / 2 * 3))
    }

    /// True when the live rows have more than `bytes`. Readings count only while messages take much of the memory.
    fn is_hotter_than(&self, bytes: u64) -> bool {
        let excess = self.ledger.live_bytes().saturating_sub(bytes);
        excess > 0 && (self.memory.get() > self.policy.memory_max / 2 || excess > self.readings_bytes())
    }

    fn readings_bytes(&self) -> u64 {
        let collections = self.queues.collections.values().filter_map(|index| self.queues.get(*index));
        let bytes = collections.map(|queue| queue.bytes + u64::from(queue.messages) * READING_OVERHEAD_BYTES);
        bytes.sum::<u64>().min(READINGS_BYTES_MAX)
    }
}
