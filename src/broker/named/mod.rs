//! Named queues, as AMQP has them, with their exchanges and bindings. What is durable has a record on flash.

mod charges;
mod delivery;
mod exchanges;
pub(crate) mod queues;
pub(crate) mod records;
mod spool;
mod spool_accounts;
mod sweep;

use std::rc::Rc;

use super::ledger::Urgency;
use super::ledger::gate::Gate;
use super::ledger::held::Held;
use super::queue::Offered;
use super::queue::table::Queues;
use super::routing::Routing;
use super::terms::allowance::Allowance;
use super::terms::queue::{QueueIndex, QueueKind};
use super::turn::Turn;

/// What declarations and spools borrow from the rooms below for one call.
pub(crate) struct NamedRoom<'a> {
    pub queues: &'a mut Queues,
    pub routing: &'a mut Routing,
    pub allowance: &'a mut Allowance,
    pub turn: Turn<'a>,
}

impl NamedRoom<'_> {
    /// Offers a copy to one named queue, which may be gone.
    pub fn offer_named(&mut self, index: QueueIndex, held: &Rc<Held>) -> Option<Offered> {
        let crowded = self.queues.rejecting_are_crowded(
            index,
            held.message.charge() as u64,
            self.turn.policy,
            self.turn.memory.get(),
        );
        let queue = self.queues.get_mut(index).filter(|queue| queue.kind() == QueueKind::Named)?;
        queue.offer_named(&mut self.turn, held, crowded)
    }

    pub fn commit(&mut self) -> Gate {
        if !self.turn.ledger.has_work() {
            // Nothing of it needs flash: what it sends back to a queue is still there, for one.
            return Gate::Open;
        }
        self.turn.ledger.want(self.turn.now.mono, Urgency::Now);
        Gate::Batch(self.turn.ledger.open_batch())
    }
}
