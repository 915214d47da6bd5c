//! The comparison after each step, and the checks that need all queues in view.

use gatewayd_base::message::Message;
use gatewayd_broker::{Broker, LossReason, Policy};

use super::failure::{Outcome, ensure, fail};
use super::item::Item;
use super::limits::{self, Load};
use super::reference::Input;
use super::scenario::{BYSTANDER, DEAD, Scenario};
use super::subject::{Receipts, SHARED_LIMITS, Subject, receipts_of};

#[derive(Default)]
pub struct Model {
    pub subjects: Vec<Subject>,
    /// All published messages, by number.
    pub items: Vec<Item>,
    pub epoch: u64,
    /// The publishes of this step, and whether each publisher was told of a refusal.
    pub answers: Vec<(Item, bool)>,
    pub reads_dead_letters: bool,
    /// The figures of the queue of dead letters at the last comparison.
    dead_receipts: Receipts,
    dead_ready: usize,
}

impl Model {
    pub fn new(scenario: &Scenario) -> Self {
        Self { subjects: scenario.queues.iter().map(Subject::new).collect(), ..Self::default() }
    }

    /// The published message that a delivered one equals.
    pub fn identify(&self, message: &Message) -> Outcome<Item> {
        match Item::number_of(message).and_then(|number| self.items.get(number)) {
            Some(item) if item.is_intact(message) => Ok(*item),
            item => {
                fail!(WrongBody, "{} bytes on {} differ from {item:?}", message.body.len(), message.address)
            }
        }
    }

    pub fn compare(&mut self, broker: &Broker, policy: &Policy) -> Outcome {
        // Losses and refusals are judged by the load, before the references follow the step.
        self.check_losses(broker, policy)?;
        let may_refuse: Vec<_> =
            self.subjects.iter().map(|subject| self.may_refuse(subject, policy)).collect();
        let may_withhold = limits::may_withhold(&self.subjects, &self.items, policy);

        for (subject, may_refuse) in self.subjects.iter_mut().zip(may_refuse) {
            let followed = subject.follow(self.epoch, !self.dead_receipts.is_empty());
            let compared = followed.and_then(|()| subject.compare(broker, may_withhold));
            compared.map_err(|failure| failure.at(&subject.plan.name))?;
            let is_crowded = subject.reference.as_ref().is_some_and(|reference| reference.notes.is_crowded);
            ensure!(may_refuse || !is_crowded, NeedlessRefusal, "{} has room", subject.plan.name);
        }

        self.check_answers()?;
        self.check_dead_letters(broker)?;
        limits::check_rejecting(&self.subjects, policy)
    }

    fn load(&self) -> Load {
        let dead_letters = if self.dead_receipts.is_empty() { self.dead_ready } else { self.items.len() };
        Load::of(self.subjects.iter(), dead_letters)
    }

    fn is_reached(&self, policy: &Policy, limit: LossReason, rejects: bool) -> bool {
        let rejecting = self.subjects.iter().filter(|subject| subject.plan.rejects());
        self.load().reaches(policy, limit, 1) || rejects && Load::of(rejecting, 0).reaches(policy, limit, 2)
    }

    /// Whether a queue has refused a message in this step, and a shared limit would justify that.
    fn may_refuse(&self, subject: &Subject, policy: &Policy) -> bool {
        subject.plan.topic != BYSTANDER
            && subject.inputs.iter().any(|input| matches!(input, Input::Publish { is_taken: false, .. }))
            && SHARED_LIMITS.iter().any(|limit| self.is_reached(policy, *limit, subject.plan.rejects()))
    }

    fn check_losses(&mut self, broker: &Broker, policy: &Policy) -> Outcome {
        let lost = receipts_of(broker, &self.subjects[BYSTANDER].plan.name);
        ensure!(lost.is_empty(), BystanderLoss, "{lost:?} at {:?}", self.load());

        let queues =
            self.subjects.iter().map(|one| (one.plan.name.as_str(), one.plan.rejects(), &one.receipts));
        for (name, rejects, before) in queues.chain([(DEAD, false, &self.dead_receipts)]) {
            let after = receipts_of(broker, name);
            for limit in SHARED_LIMITS.into_iter().filter(|limit| after.get(limit) != before.get(limit)) {
                // A session that rejects names the flash, whichever limit is reached.
                let is_reached = self.is_reached(policy, limit, rejects)
                    || rejects && self.is_reached(policy, LossReason::MemoryBound, rejects);
                ensure!(is_reached, NeedlessLoss, "{name} lost {after:?} at {:?}", self.load());
            }
        }

        self.dead_receipts = receipts_of(broker, DEAD);
        for subject in &mut self.subjects {
            subject.receipts = receipts_of(broker, &subject.plan.name);
            if subject.has_shared_loss() {
                subject.reference = None;
            }
        }
        Ok(())
    }

    /// A publisher is told of a refusal if, and only if, one of the queues has refused its message.
    fn check_answers(&mut self) -> Outcome {
        for (item, is_told) in std::mem::take(&mut self.answers) {
            let mut takers = self.subjects.iter().filter(|subject| subject.plan.topic == item.topic);
            let mut references = takers.clone().filter_map(|subject| subject.reference.as_ref());
            let is_refused = references.any(|reference| reference.notes.refused.contains(&item.number));
            let is_right = is_told == is_refused || is_told && takers.any(Subject::has_shared_loss);
            ensure!(is_right, WrongRefusal, "refused is {is_told} for {item:?}");
        }
        Ok(())
    }

    fn check_dead_letters(&mut self, broker: &Broker) -> Outcome {
        let ready = broker.queue_facts(broker.named_queue(DEAD).unwrap()).unwrap().ready;
        self.dead_ready = ready;
        ensure!(ready == 0 || !self.reads_dead_letters, StalledQueue, "{ready} dead letters wait");
        let is_excused = self.dead_receipts.keys().all(|reason| SHARED_LIMITS.contains(reason));
        ensure!(is_excused, LostDeadLetter, "their queue lost {:?}", self.dead_receipts);

        let mut due = 0;
        let mut is_exact = true;
        for subject in self.subjects.iter_mut().filter(|subject| subject.plan.has_dead_letters) {
            is_exact &= subject.reference.is_some();
            let Some(reference) = &mut subject.reference else { continue };
            due += reference.dead_letters().len();
            if ready == 0 {
                // Those that a shared limit took are no load any more.
                reference.forget_dead_letters();
            }
        }
        let lost = self.dead_receipts.values().sum::<u64>() as usize;
        ensure!(ready + lost >= due, LostDeadLetter, "{ready} of {due} are there");
        ensure!(ready <= due || !is_exact, WrongDeadLetter, "{ready} are there, not {due}");
        Ok(())
    }

    /// Checks the accounts once all is drained. True if there was a loss for a shared limit.
    pub fn close(&self) -> Outcome<bool> {
        let mut lost_dead: u64 = self.dead_receipts.values().sum();
        for Subject { plan, account, receipts, messages, .. } in &self.subjects {
            ensure!(*messages == 0, StalledQueue, "{} keeps {messages} at the end", plan.name);
            let expired = receipts.get(&LossReason::Expired).copied().unwrap_or(0);
            let closed = account.close(self.epoch, receipts.values().sum(), expired);
            let missing = closed.map_err(|failure| failure.at(&plan.name))?;

            let excused = if plan.has_dead_letters { lost_dead } else { 0 };
            ensure!(missing <= excused, Conservation, "{} lost {missing} without a receipt", plan.name);
            lost_dead -= missing;
        }
        Ok(!self.dead_receipts.is_empty() || self.subjects.iter().any(Subject::has_shared_loss))
    }
}
