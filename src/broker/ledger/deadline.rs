//! When the open batch closes: at the earliest time that anything has asked for, unless the flash budget delays it.

use std::time::Duration;

use gatewayd_base::time::{Mono, earliest};

use super::{LAZY_OTHER, Ledger};

/// When the open batch must close.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Urgency {
    /// A reply waits and nothing but flash can satisfy it.
    Now,
    /// A reply waits that the consumers' acknowledgements may satisfy first.
    By(Mono),
    /// No reply waits.
    Lazy(Duration),
}

impl Ledger {
    /// Has the open batch closed no later than `urgency` says.
    pub fn request_commit(&mut self, now: Mono, urgency: Urgency) {
        match urgency {
            Urgency::Now => self.urgent = true,
            Urgency::By(at) => self.elide_until = Some(self.elide_until.map_or(at, |old| old.min(at))),
            Urgency::Lazy(after) => {
                let at = now + after;
                self.lazy_until = Some(self.lazy_until.map_or(at, |old| old.min(at)));
            }
        }
    }

    /// Has the open batch closed as soon as possible, even if it is empty: a reply waits for it.
    pub const fn demand_commit(&mut self) {
        self.urgent = true;
    }

    /// Has the open batch closed within a second.
    pub fn request_commit_soon(&mut self, now: Mono) {
        self.request_commit(now, Urgency::Lazy(LAZY_OTHER));
    }

    /// When the open batch closes, if nothing else happens.
    pub fn deadline(&self) -> Option<Mono> {
        let may_close = self.in_flight.is_none()
            && !self.is_paused
            && !self.is_blocked()
            && (self.is_awaited() || self.has_work());
        if !may_close {
            return None;
        }
        // Publishers that are held back wait for this batch, so congestion makes it urgent.
        let by = if self.urgent || self.is_congested() {
            Some(Mono::ZERO)
        } else {
            let asked_until = earliest(&[self.elide_until, self.lazy_until, self.wills_until]);
            earliest(&[self.group_commit.deadline(), asked_until, self.settle_until])
        };
        by.map(|at| at.max(self.budget.next_commit_at()))
    }

    /// True when a reply needs the open batch, even if nothing is left in it.
    pub(super) fn is_awaited(&self) -> bool {
        self.urgent || self.group_commit.deadline().is_some()
    }

    /// True when the store is idle and the open batch is due.
    pub fn is_due(&self, now: Mono) -> bool {
        self.deadline().is_some_and(|at| at <= now)
    }
}
