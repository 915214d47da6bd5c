//! The bounds of the whole broker: taking new ones, and keeping those that all queues share.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::time::Now;

use super::Broker;
use super::ledger::held::Held;
use super::named::queues::named_bounds;
use super::terms::policy::Policy;
use super::terms::queue::{Overflow, QueueKind};

impl Broker {
    /// Applies a new policy. The quotas of the files stay, since the files keep their size. A queue that is
    /// over its new bound loses its oldest messages with receipts. One that rejects keeps them, and takes
    /// nothing until it has room.
    pub fn set_policy(&mut self, now: Now, policy: Policy) {
        if policy.flash_bytes_per_day != self.policy.flash_bytes_per_day {
            self.ledger.set_budget(now.mono, policy.flash_bytes_per_day);
        }
        if policy.session_expiry_max != self.policy.session_expiry_max {
            // Sessions without a connection may have expired under the new limit.
            self.session_context(now).expire_in(Duration::ZERO);
        }
        self.policy = Policy {
            flash_quota_bytes: self.policy.flash_quota_bytes,
            backlog_quota_bytes: self.policy.backlog_quota_bytes,
            ..policy
        };
        for index in self.queues.iter().map(|queue| queue.index).collect::<Vec<_>>() {
            let Some(queue) = self.queues.live(index) else { continue };
            let bounds = match queue.kind() {
                QueueKind::Session => self.policy.bounds_of(&queue.name),
                QueueKind::Named => named_bounds(&self.policy, &queue.name, queue.named()),
                // Its bounds come with the plan of the collection.
                QueueKind::Collection => continue,
            };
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
        self.backlog.rejecting_bytes.take();
        self.route_dead_letters(now);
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
