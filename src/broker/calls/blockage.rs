//! A backlog that cannot be changed, while the window is too full to go on without it.
//!
//! Publishers that wait for such a backlog might wait for ever, and the rules and their alarms with them. Dropping rows of
//! the window instead would lose acknowledged messages to a fault that may pass. So the broker has an outage, as when the
//! row log fails, until the backlog takes rows again or consumers have made room.

use crate::Broker;
use crate::context::chunks::FAILURES_MAX;

impl Broker {
    /// True during an outage that the backlog has caused.
    #[inline]
    pub const fn is_blocked_by_backlog(&self) -> bool {
        self.backlog.blocked_bytes.is_some()
    }

    /// Begins or ends that outage.
    #[inline]
    pub(crate) fn review_blockage(&mut self) {
        let has_failed = self.backlog.failures >= FAILURES_MAX;
        match self.backlog.blocked_bytes {
            None if has_failed && self.must_block() => {
                self.backlog.blocked_bytes = Some(self.ledger.persisted_bytes());
                self.begin_outage();
                self.ledger.set_blocked(true);
            }
            Some(bytes) if !has_failed || self.has_room_again(bytes) => self.end_blockage(),
            _ => {}
        }
    }

    fn end_blockage(&mut self) {
        self.backlog.blocked_bytes = None;
        self.ledger.set_blocked(false);
    }

    /// Deleting dead rows may make the room, and so may the batches that an earlier outage has left.
    fn must_block(&self) -> bool {
        self.gauges().awaits_room() && !self.usage().needs_checkpoint() && !self.has_outage()
    }

    /// Settled rows stay in the window until a batch deletes them. That is worth it once a quarter of them are settled.
    fn has_room_again(&self, blocked_bytes: u64) -> bool {
        !self.gauges().needs_rows_moved() || self.ledger.persisted_bytes() < blocked_bytes / 4 * 3
    }
}
