//! The bounds of the whole broker: taking new ones, and keeping those that all queues share.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::time::Now;

use super::Broker;
use super::ledger::held::Held;
use super::queue::spool::SpoolIndex;
use super::terms::policy::Policy;
use super::terms::queue::Overflow;

impl Broker {
    /// Applies a new policy. The quotas of the files stay, since the files keep their size. A queue that is
    /// over its new bound keeps the old one for a day. One that rejects keeps its messages, and takes nothing until it
    /// has room. A spool gets its new bounds with its next plan.
    pub fn set_policy(&mut self, now: Now, policy: Policy) {
        if policy.flash_bytes_per_day != self.policy.flash_bytes_per_day {
            self.ledger.set_budget(now.mono, policy.flash_bytes_per_day);
        }
        if policy.session_expiry_max != self.policy.session_expiry_max {
            // Sessions without a connection may have expired under the new limit.
            self.session_context(now).expire_in(Duration::ZERO);
        }
        let policy = Policy {
            flash_quota_bytes: self.policy.flash_quota_bytes,
            backlog_quota_bytes: self.policy.backlog_quota_bytes,
            ..policy
        };
        let former = std::mem::replace(&mut self.policy, policy);
        self.review_grace(now, Some(former));
        self.save_grace(now);
        self.apply_policy(now);
    }

    /// Gives each queue its policy and the bounds in force, and drops what is over these.
    pub(super) fn apply_policy(&mut self, now: Now) {
        for index in self.queues.iter().map(|queue| queue.index).collect::<Vec<_>>() {
            let Some(queue) = self.queues.live(index) else { continue };
            // The bounds of a collection come with its plan.
            let Some(bounds) = self.bounds_in_force(queue) else { continue };
            let queue_policy = self.policy.queue_policy_of(&queue.name);
            self.with_queue(now, index, |queue, context| {
                queue.change_policy(context, queue_policy);
                let changed = queue.bounds != bounds;
                queue.bounds = bounds;
                if changed && bounds.overflow == Overflow::DropOldest {
                    queue.keep_bounds(context);
                }
            });
        }
        for spool in self.open_spool_indexes() {
            self.assign_spool_bounds(spool);
        }
        self.assign_backlog_quota();
        self.backlog.rejecting_bytes.take();
        self.route_dead_letters(now);
    }

    pub(super) fn open_spool_indexes(&self) -> Vec<SpoolIndex> {
        self.queues
            .iter()
            .filter(|queue| queue.spool().is_some())
            .map(|head| SpoolIndex(head.index))
            .collect()
    }

    /// The bytes that the backlog can take before it drops messages, of a queue that is assured of `assured_bytes` more.
    #[must_use]
    pub fn backlog_room_bytes(&self, assured_bytes: u64) -> u64 {
        let (disk, bytes) = (&self.backlog.disk, self.backlog.bytes);
        let as_assured = disk.fitting_assured_bytes(bytes).min(bytes.saturating_add(assured_bytes));
        self.backlog.quota.min(as_assured.max(disk.fitting_surplus_bytes(bytes))).saturating_sub(bytes)
    }

    /// True when the disk runs short before the backlog is full, so that a larger backlog would keep nothing more.
    #[must_use]
    pub fn is_backlog_limited_by_disk(&self) -> bool {
        self.backlog.disk.fitting_surplus_bytes(self.backlog.bytes) < self.backlog.quota
    }

    /// Bytes of live rows that the file may hold.
    #[must_use]
    pub const fn flash_quota_bytes(&self) -> u64 {
        self.policy.flash_quota_bytes
    }

    /// Makes room after `newest` was routed. Answers how many of its own copies had to go.
    #[inline]
    pub(super) fn keep_common_bounds(&mut self, now: Now, newest: Option<&Rc<Held>>) -> usize {
        let is_tight = self.usage().is_window_nearly_full() || self.usage().is_memory_nearly_full();
        if is_tight { self.backlog_context(now).keep_common_bounds(newest) } else { 0 }
    }
}
