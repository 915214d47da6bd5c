//! One queue or share under test: what its clients did and saw, and its comparison with the broker.

use std::collections::BTreeMap;

use gatewayd_base::message::DeathReason;
use gatewayd_broker::{Broker, LossReason, QueueIndex, QueueStatus};

use super::account::Account;
use super::failure::{Outcome, ensure, fail};
use super::operation::Terms;
use super::reference::{Input, Reference, Seen};
use super::scenario::{Plan, Role};

pub type Receipts = BTreeMap<LossReason, u64>;

pub const SHARED_LIMITS: [LossReason; 2] = [LossReason::FlashQuota, LossReason::MemoryBound];

/// The lost messages of all queues whose names begin so.
pub fn receipts_of(broker: &Broker, prefix: &str) -> Receipts {
    let mut receipts = Receipts::new();
    for receipt in broker.loss_receipts().filter(|receipt| receipt.queue.starts_with(prefix)) {
        *receipts.entry(receipt.reason).or_default() += receipt.messages;
    }
    receipts
}

pub struct Subject {
    pub plan: Plan,
    /// `None` for a share, and after a loss for a shared limit, which may have taken any message.
    pub reference: Option<Reference>,
    pub account: Account,
    pub connected: Vec<Option<Terms>>,
    /// The deliveries that connected clients have not settled.
    pub held: Vec<Seen>,
    /// The broker's figures at the last comparison.
    pub receipts: Receipts,
    pub messages: usize,
    /// What has happened since then.
    pub inputs: Vec<Input>,
    pub seen: Vec<Seen>,
    pub dead: Vec<(usize, DeathReason)>,
}

impl Subject {
    pub fn new(plan: &Plan) -> Self {
        Self {
            plan: plan.clone(),
            reference: (plan.role != Role::Share).then(|| Reference::new(plan)),
            account: Account::default(),
            connected: vec![None; plan.clients()],
            held: Vec::new(),
            receipts: Receipts::new(),
            messages: 0,
            inputs: Vec::new(),
            seen: Vec::new(),
            dead: Vec::new(),
        }
    }

    pub fn index(&self, broker: &Broker, client: usize) -> QueueIndex {
        broker.find_queue(&self.plan.name_for(client), None).expect("the queue is durable")
    }

    /// `None` for a member that has not joined yet.
    pub fn status(&self, broker: &Broker, client: usize) -> Option<QueueStatus> {
        broker.status_of_queue(broker.find_queue(&self.plan.name_for(client), None)?)
    }

    pub fn has_shared_loss(&self) -> bool {
        SHARED_LIMITS.iter().any(|reason| self.receipts.contains_key(reason))
    }

    /// Checks the deliveries, receipts and dead letters of a step.
    pub fn follow(&mut self, epoch: u64, has_dead_gaps: bool) -> Outcome {
        let (inputs, seen) = (std::mem::take(&mut self.inputs), std::mem::take(&mut self.seen));
        let dead = std::mem::take(&mut self.dead);
        for (reason, count) in self.receipts.iter().filter(|(reason, _)| !SHARED_LIMITS.contains(reason)) {
            let is_possible = self.plan.role != Role::Share || *reason == LossReason::Expired;
            ensure!(is_possible, WrongReceipt, "the share lost {count} as {reason:?}");
            let is_refusal =
                self.plan.role == Role::Session && self.plan.rejects() && *reason == LossReason::QueueBound;
            ensure!(is_refusal || !self.plan.has_dead_letters, LostDeadLetter, "{count} lost as {reason:?}");
        }

        if let Some(reference) = &mut self.reference {
            reference.follow(epoch, &inputs, &seen)?;
            dead.iter()
                .try_for_each(|(number, reason)| reference.take_dead(*number, *reason, has_dead_gaps))?;
        }

        let Self { account, plan, .. } = self;
        inputs.iter().try_for_each(|input| account.apply(plan, epoch, input))?;
        seen.iter().try_for_each(|seen| account.deliver(plan, epoch, *seen))?;
        dead.iter().try_for_each(|(number, reason)| account.take_dead(plan, epoch, *number, *reason))
    }

    /// Checks the counts, and that nothing waits which should have been delivered.
    pub fn compare(&mut self, broker: &Broker, may_withhold: bool) -> Outcome {
        if self.plan.role == Role::Share {
            return self.compare_share(broker, may_withhold);
        }
        let Some(status) = self.status(broker, 0) else { fail!(Conservation, "the queue is gone") };
        self.messages = status.messages as usize;
        let Some(reference) = &self.reference else { return Ok(()) };

        if !may_withhold || self.held.is_empty() {
            let due = reference.notes.withheld_from_get;
            ensure!(due.is_none(), FalseGetEmpty, "{due:?} waits");
            let due = (0..self.plan.clients()).find_map(|client| reference.due_to(client));
            ensure!(due.is_none(), StalledQueue, "{due:?} is not delivered");
        }

        ensure!(
            self.receipts == reference.receipts,
            WrongReceipt,
            "{:?}, not {:?}",
            self.receipts,
            reference.receipts
        );
        let found = (status.ready, self.messages, status.bytes);
        let right = (reference.ready(), reference.messages(), reference.bytes());
        ensure!(found == right, WrongCount, "ready, messages and bytes are {found:?}, not {right:?}");
        Ok(())
    }

    fn compare_share(&mut self, broker: &Broker, may_withhold: bool) -> Outcome {
        let members: Vec<_> = (0..self.plan.clients()).map(|client| self.status(broker, client)).collect();
        self.messages = members.iter().flatten().map(|member| member.messages as usize).sum();
        let absent = members.iter().flatten().filter(|member| !member.connected);
        let stranded: usize = absent.map(|member| member.ready).sum();

        for (client, member) in members.iter().enumerate() {
            let (Some(terms), Some(member)) = (self.connected[client], member) else { continue };
            let held = self.held.iter().filter(|seen| seen.client == client).count();
            ensure!(held <= terms.window, WrongDelivery, "member {client} has {held} in flight");
            ensure!(
                held > 0 || stranded == 0,
                StalledShare,
                "member {client} is idle, {stranded} wait for others"
            );
            let is_busy = held == terms.window || held > 0 && may_withhold;
            ensure!(is_busy || member.ready == 0, StalledShare, "{} wait for member {client}", member.ready);
        }
        Ok(())
    }
}
