//! Messages that wait long: their rows move out to `backlog.redb`, and are read back for delivery.

mod adoption;
mod eviction;
pub(crate) mod gauges;
mod plan;
mod pressure;
mod read_back;

use super::queue::table::Queues;
use super::session::shares::Shares;
use super::turn::Turn;
use gauges::Gauges;

/// What moving rows borrows for one call. The account of chunks is in the turn, because queues settle their parts there.
pub(crate) struct BacklogRoom<'a> {
    pub queues: &'a mut Queues,
    pub shares: &'a Shares,
    pub turn: Turn<'a>,
}

impl BacklogRoom<'_> {
    fn gauges(&self) -> Gauges<'_> {
        let Turn { backlog, ledger, policy, memory, .. } = &self.turn;
        Gauges { backlog, ledger, policy, memory }
    }
}
