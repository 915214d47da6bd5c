//! The sizes of internal tables, for the tests that show that they are bounded.

use crate::Broker;

/// What the broker holds at one moment. Measuring it visits every message that is not on flash yet.
#[derive(Clone, Copy, Debug)]
pub struct Footprint {
    /// The timers of all queues.
    pub timers: usize,
    /// What subscriptions, wills and declarations take of their allowance on flash.
    pub allowance_bytes: u64,
    /// The memory of messages, with the lists of the queues that hold each unwritten one.
    pub memory_bytes: u64,
}

impl Footprint {
    #[must_use]
    pub fn of(broker: &Broker) -> Self {
        let lists_bytes: usize =
            broker.ledger.pending().map(|held| size_of_val(&**held.takers.borrow())).sum();
        Self {
            timers: broker.agenda.timers.len(),
            allowance_bytes: broker.allowance.kept_bytes as u64,
            memory_bytes: broker.memory.get() + lists_bytes as u64,
        }
    }
}
