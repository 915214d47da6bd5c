//! New bounds for a broker that runs.

use std::time::Duration;

use super::Broker;
use super::terms::policy::Policy;
use super::terms::queue::{Overflow, QueueIndex, QueueKind};
use crate::time::Now;

impl Broker {
    /// Takes new bounds; the file's quota stays, as the file does. A queue that is over its new bound loses its oldest
    /// messages with receipts, unless it is one that refuses: then it takes nothing until it has room.
    pub fn set_policy(&mut self, now: Now, policy: Policy) {
        if policy.flash_bytes_per_day != self.policy.flash_bytes_per_day {
            self.ledger.set_budget(now.mono, policy.flash_bytes_per_day);
        }
        if policy.session_expiry_max != self.policy.session_expiry_max {
            // Those that are away may be over now.
            self.expire_in(now.mono, Duration::ZERO);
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
                QueueKind::Named => self.bounds_of_named(&queue.name, queue.named()),
                // Its bounds come with the plan of the collection.
                QueueKind::Collection => continue,
            };
            let Some(queue) = self.queues.live_mut(index) else { continue };
            let changed = std::mem::replace(&mut queue.bounds, bounds) != bounds;
            if changed && bounds.overflow == Overflow::DropOldest {
                self.keep_queue_bounds(now, index);
            }
        }
        self.bury_dead(now);
    }

    /// Bytes of live rows that the file may hold.
    #[must_use]
    pub const fn flash_quota_bytes(&self) -> u64 {
        self.policy.flash_quota_bytes
    }

    /// Drops a queue's oldest messages while it is over its own bounds.
    pub(crate) fn keep_queue_bounds(&mut self, now: Now, index: QueueIndex) {
        self.with_queue(now, index, |queue, turn| {
            if queue.keep_bounds(turn) {
                queue.dispatch(turn);
            }
        });
    }
}
