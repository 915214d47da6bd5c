//! Answers that wait for the flash without a connection: those to HTTP requests and to the operator.

use std::collections::VecDeque;

use gatewayd_base::ids::BatchNumber;
use gatewayd_broker::{Broker, FlashFaults, Gate, Service};

use crate::GatewayOutput;

/// Identifies an operation whose answer waits for the flash. [`GatewayOutput::Kept`] reports it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(pub u64);

/// The tickets whose gates are still closed.
#[derive(Debug, Default)]
pub(crate) struct Tickets {
    waiting: Vec<(Ticket, Gate)>,
    next: u64,
}

impl Tickets {
    pub const fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// A ticket that its caller reports.
    pub const fn issue(&mut self) -> Ticket {
        self.next += 1;
        Ticket(self.next - 1)
    }

    /// A ticket that is reported when `gate` opens.
    pub fn issue_behind(
        &mut self,
        gate: Gate,
        broker: &mut Broker,
        outputs: &mut VecDeque<GatewayOutput>,
    ) -> Ticket {
        let ticket = self.issue();
        match gate.batch() {
            Some(batch) if !gate.is_due(broker.acknowledged_batch()) => {
                broker.await_batch(batch, Service::Direct);
                self.waiting.push((ticket, gate));
            }
            _ => outputs.push_back(GatewayOutput::Kept { ticket }),
        }
        ticket
    }

    /// Reports the tickets whose gates have opened.
    pub fn release(&mut self, persisted: BatchNumber, outputs: &mut VecDeque<GatewayOutput>) {
        let due = self.waiting.extract_if(.., |(_, gate)| gate.is_due(persisted));
        outputs.extend(due.map(|(ticket, _)| GatewayOutput::Kept { ticket }));
    }
}
