//! How much of memory and flash is in use, and whether there is room for one more message or delivery.
//!
//! docs/decisions/0064-stubs-and-admission.md explains the thresholds.

use std::cell::Cell;

use super::chunks::Backlog;
use crate::ledger::Ledger;
use crate::terms::policy::Policy;

/// Once deliveries hold half of a shared limit, one queue's may hold this part of what they leave.
const IN_FLIGHT_SHARE: u64 = 32;
/// A message that is admitted beyond the window's quota leaves this part of its size free, and of its queue's
/// deliveries. So large messages and greedy queues are refused before small ones.
const MARGIN_SHARE: u64 = 16;
/// Dead or unwritten rows are worth waiting for when they take this part of the window's quota.
pub(crate) const WORTHWHILE_SHARE: u64 = 32;

/// A row takes at most twice the bytes of its message, and this many.
const ROW_OVERHEAD_BYTES_MAX: u64 = 1024;

/// The pages that redb needs for itself and for deletions, which matter in a small file.
const FILE_RESERVE_BYTES: u64 = 160 * 1024;
/// What even the smallest file has room for beyond its quota.
const HEADROOM_BYTES_MIN: u64 = 40 * 1024;

/// How far a bound may be passed while rows move to the backlog.
pub(crate) const fn ceiling(bound: u64) -> u64 {
    bound.saturating_add(bound / 8)
}

/// What the deliveries to connected consumers hold. Nothing of that can be dropped.
#[derive(Debug, Default)]
pub(crate) struct InFlightTotals {
    pub flash_bytes: u64,
    /// Their entries, and the bodies of those that are not on flash.
    pub memory_bytes: u64,
}

/// A read-only view of the accounts of the limits that all queues share.
#[derive(Clone, Copy)]
pub(crate) struct Usage<'a> {
    pub policy: &'a Policy,
    pub memory: &'a Cell<u64>,
    pub ledger: &'a Ledger,
    pub backlog: &'a Backlog,
    pub in_flight: &'a InFlightTotals,
}

impl Usage<'_> {
    /// True when bodies that are not needed soon are to leave memory.
    pub const fn is_memory_busy(self) -> bool {
        self.memory.get() > self.policy.memory_max / 4
    }

    /// True when rows are to be read back sparingly.
    pub const fn is_memory_short(self) -> bool {
        self.memory.get() > self.policy.memory_max / 2
    }

    pub const fn is_memory_nearly_full(self) -> bool {
        self.memory.get() + self.ledger.fan_out_bytes() > self.policy.memory_max / 8 * 7
    }

    /// True when dropping waiting messages has not kept memory near its limit.
    pub const fn is_memory_exhausted(self) -> bool {
        self.memory.get() > ceiling(self.policy.memory_max)
    }

    /// In a tiny file this holds before seven eighths, since the largest message must still be admitted.
    #[inline]
    pub fn is_window_nearly_full(self) -> bool {
        let (used, quota) = (self.ledger.bytes_to_keep(), self.policy.flash_quota_bytes);
        used > quota / 2 && used > (quota / 8 * 7).min(self.window_limit() - quota / 4)
    }

    /// Rows for which nobody waits leave the last eighth of the window to the others.
    pub const fn unawaited_bytes_max(self) -> u64 {
        self.policy.flash_quota_bytes / 8 * 7
    }

    pub const fn has_room_for_unawaited(self, bytes: u64) -> bool {
        self.ledger.bytes_to_keep().saturating_add(bytes) <= self.unawaited_bytes_max()
    }

    /// True when every row that can move to the backlog should, also one that is in flight.
    pub const fn is_crowded(self) -> bool {
        self.ledger.bytes_needed() > self.policy.flash_quota_bytes / 2 || self.is_memory_busy()
    }

    /// The most that a backfill puts into its spool at once.
    pub fn replay_bytes_max(self) -> u64 {
        (self.policy.flash_quota_bytes.min(self.policy.memory_max) / 8).max(1)
    }

    pub const fn has_many_dead_rows(self) -> bool {
        self.ledger.dead_bytes() > self.policy.flash_quota_bytes / WORTHWHILE_SHARE
    }

    /// True when dead rows take room that new messages need.
    pub fn needs_checkpoint(self) -> bool {
        self.is_window_nearly_full() && self.has_many_dead_rows()
    }

    /// True when many rows could move to the backlog once they are on flash.
    pub fn has_many_unwritten_rows(self) -> bool {
        let bytes_min = self.policy.flash_quota_bytes.min(self.policy.memory_max) / WORTHWHILE_SHARE;
        let has_many_copies =
            self.ledger.copies.unpersisted_bytes() > self.policy.memory_max / WORTHWHILE_SHARE;
        self.backlog.is_usable() && (self.ledger.unpersisted_bytes() > bytes_min || has_many_copies)
    }

    /// True when rows of so many bytes would pass the window's quota now, and the store is about to make room.
    pub fn is_room_coming_for(self, bytes: u64) -> bool {
        let quota = self.policy.flash_quota_bytes;
        let rows_move = self.backlog.takes() && self.ledger.live_bytes() > quota / 2;
        self.ledger.bytes_to_keep() + bytes > quota
            && (rows_move || self.has_many_dead_rows() || self.has_many_unwritten_rows())
    }

    /// False when so many copies of a message are sure to be admitted.
    #[inline]
    pub const fn is_tight(self, charge: usize, copies: usize) -> bool {
        let bytes = (2 * charge as u64 + ROW_OVERHEAD_BYTES_MAX).saturating_mul(copies as u64);
        self.ledger.bytes_to_keep().saturating_add(bytes) > self.policy.flash_quota_bytes
            || self.memory.get() > self.policy.memory_max
    }

    /// Whether the window has room for a row of `bytes` whose queue has `in_flight_bytes` there that cannot move.
    pub fn window_admits(self, bytes: u64, in_flight_bytes: u64) -> bool {
        self.ledger.bytes_to_keep() + bytes + (bytes + in_flight_bytes) / MARGIN_SHARE <= self.window_limit()
    }

    /// The file holds a third more than the quota. Messages may take most of that, and the rest is for the rows that
    /// settle them.
    fn window_limit(self) -> u64 {
        let quota = self.policy.flash_quota_bytes;
        quota.saturating_add(
            (quota / 4).saturating_sub(FILE_RESERVE_BYTES).max(HEADROOM_BYTES_MIN.min(quota / 8)),
        )
    }

    /// Whether memory has room for `bytes` that cannot move to flash. Waiting messages make room by being dropped, so
    /// only deliveries can keep it out: each of thousands of queues may have one.
    pub const fn memory_admits(self, bytes: u64) -> bool {
        let max = self.policy.memory_max;
        self.memory.get() <= max || self.in_flight.memory_bytes + bytes + bytes / MARGIN_SHARE <= ceiling(max)
    }

    /// True when [`Usage::allows_delivery`] holds for every queue, by a test that is cheap enough for each delivery.
    #[inline(always)]
    pub const fn is_little_in_flight(self) -> bool {
        self.in_flight.memory_bytes <= self.policy.memory_max / 2
            && self.in_flight.flash_bytes <= self.policy.flash_quota_bytes / 2
    }

    /// Whether a queue whose deliveries hold so much of their `own` may have another one.
    pub fn allows_delivery(self, own: &InFlightTotals) -> bool {
        // The totals count a message once for each of its queues, so what is really in use may be less.
        let allows = |own_bytes: u64, total: u64, used: u64, max: u64| {
            total <= max / 2
                || used <= max / 2
                || own_bytes <= max.saturating_sub(total.min(used)) / IN_FLIGHT_SHARE
        };
        let flash_max = self.policy.flash_quota_bytes.saturating_add(self.backlog.quota);
        allows(own.memory_bytes, self.in_flight.memory_bytes, self.memory.get(), self.policy.memory_max)
            && allows(
                own.flash_bytes,
                self.in_flight.flash_bytes,
                self.ledger.bytes_needed() + self.backlog.bytes,
                flash_max,
            )
    }

    /// True when no queue is kept from delivering, however much it holds.
    pub fn allows_all_deliveries(self) -> bool {
        self.allows_delivery(&InFlightTotals { flash_bytes: u64::MAX, memory_bytes: u64::MAX })
    }
}
