//! Returns the heap's free pages to the system (decision 59).
//!
//! mimalloc keeps a free page for a moment, and purges it only within a later call. A gateway that falls quiet
//! would keep its peak, so the rounds purge as well. A lone round causes no further wake-up.

use std::time::Duration;

use gatewayd_base::time::Mono;

/// The shortest time between two purges.
const INTERVAL: Duration = Duration::from_secs(1);

/// Returns the pages that the calling thread has freed, and those that no thread owns.
pub(super) fn purge() {
    mimalloc::collect(true);
}

/// When the heap is purged next.
#[derive(Debug, Default)]
pub(super) struct Purges {
    allowed_at: Option<Mono>,
    is_owed: bool,
}

impl Purges {
    /// Purges now, or notes that it is owed.
    pub fn after_round(&mut self, now: Mono) {
        self.is_owed = self.allowed_at.is_some_and(|at| now < at);
        if !self.is_owed {
            self.allowed_at = Some(now + INTERVAL);
            purge();
        }
    }

    /// The time at which a round must run for a purge that is owed.
    pub fn deadline(&self) -> Option<Mono> {
        self.allowed_at.filter(|_| self.is_owed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_followed_by_one_purge_and_a_lone_round_by_none() {
        let start = Mono(0);
        let mut purges = Purges::default();
        purges.after_round(start);
        assert_eq!(purges.deadline(), None);
        purges.after_round(start + INTERVAL / 2);
        assert_eq!(purges.deadline(), Some(start + INTERVAL));
        purges.after_round(start + INTERVAL);
        assert_eq!(purges.deadline(), None);
    }
}
