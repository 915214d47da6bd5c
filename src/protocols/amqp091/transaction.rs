//! Class tx: publishes and settlements that wait for their commit.
//!
//! A commit is carried out in slices, between which other clients are served; its frame stays in the input
//! until the last. Each slice is in one batch. Settlements come last, so a power cut between two slices loses
//! no message.

use std::collections::VecDeque;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::limits::STEP_WORK;
use gatewayd_base::sort::CompactSort;
use gatewayd_broker::Gate;

use super::channel::Channel;
use super::codec::ReplyCode;
use super::codec::method::tx;
use super::fault::Fault;
use super::publish::Pending;
use super::settlement::Settling;
use super::transport::Transport;
use crate::amqp::Context;

/// The work for a message or a settlement apart from its copies, in the units of [`STEP_WORK`].
const ITEM_WORK: u64 = 16;

/// The publishes and settlements of a transaction that have not been carried out yet.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    pub published: VecDeque<Pending>,
    pub settled: VecDeque<Settling>,
    /// The newest batch that holds a slice.
    batch: Option<BatchNumber>,
    /// A full queue did not take one of the messages.
    was_refused: bool,
}

impl Channel {
    pub(super) fn handle_tx(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        method: tx::Method,
    ) -> Result<(), Fault> {
        match method {
            tx::Method::Select(_) => {
                if self.confirm.is_some() {
                    return Err(Fault::precondition("cannot switch from confirm to tx mode"));
                }
                self.transaction.get_or_insert_default();
                transport.send(self.number, &tx::SelectOk {});
                Ok(())
            }
            tx::Method::Commit(_) => self.handle_commit(transport, context),
            tx::Method::Rollback(_) => {
                for settling in self.take_transaction()?.settled {
                    self.unsettled.extend(settling.deliveries);
                }
                self.unsettled.make_contiguous().compact_sort_by_key(|unsettled| unsettled.tag);
                transport.send(self.number, &tx::RollbackOk {});
                Ok(())
            }
            tx::Method::SelectOk(_) | tx::Method::CommitOk(_) | tx::Method::RollbackOk(_) => {
                Err(Fault::new(ReplyCode::CommandInvalid, "a method that only servers send"))
            }
        }
    }

    /// Carries out the next slice, and answers after the last. After a refusal nothing is settled: the
    /// deliveries go back as the channel closes.
    pub(super) fn handle_commit(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
    ) -> Result<(), Fault> {
        let mut transaction = self.take_transaction()?;
        let is_done = self.commit_slice(transport, context, &mut transaction);
        transport.committing = (!is_done).then_some(self.number);
        if is_done && !transaction.was_refused {
            let gate = transaction.batch.map_or(Gate::Open, Gate::Batch);
            transport.reply(context.broker, gate, self.number, &tx::CommitOk {});
            return Ok(());
        }
        self.transaction = Some(Box::new(transaction));
        if is_done { Err(Fault::precondition("partial tx completion")) } else { Ok(()) }
    }

    /// Carries out one turn's work of a commit. Returns true when nothing is left to do.
    fn commit_slice(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        transaction: &mut Transaction,
    ) -> bool {
        let began = context.broker.work();
        let mut items = 0;
        let mut needs_flash = false;
        let is_done = loop {
            if context.broker.work().wrapping_sub(began) + items * ITEM_WORK > STEP_WORK {
                break false;
            } else if let Some(pending) = transaction.published.pop_front() {
                let is_answered = true;
                let routed = self.route(transport, context, pending, is_answered);
                needs_flash |= routed.gate.batch().is_some();
                transaction.was_refused |= routed.refused;
                items += 1;
            } else if let Some(settling) = transaction.settled.pop_front_if(|_| !transaction.was_refused) {
                needs_flash |= settling.deliveries.iter().any(|unsettled| {
                    context.broker.queue_facts(unsettled.queue).is_some_and(|facts| facts.options.durable)
                });
                items += settling.deliveries.len() as u64;
                self.settle(context, settling);
            } else {
                break true;
            }
        };
        if needs_flash {
            transaction.batch = context.broker.commit(context.now).batch().or(transaction.batch);
        }
        is_done
    }

    fn take_transaction(&mut self) -> Result<Transaction, Fault> {
        let not_transactional = || Fault::precondition("channel is not transactional");
        self.transaction.as_deref_mut().map(std::mem::take).ok_or_else(not_transactional)
    }
}
