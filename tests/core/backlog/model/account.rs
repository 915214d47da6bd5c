//! What holds for every queue, also for a share and after a loss for a shared limit: messages come in order,
//! none comes twice without a cause, and each ends as delivered, dead or on a receipt.

use std::collections::BTreeMap;

use gatewayd_base::message::{Assurance, DeathReason};
use gatewayd_broker::Settlement;

use super::failure::{Outcome, ensure, fail};
use super::item::Item;
use super::reference::{Input, Seen};
use super::scenario::{Plan, Role};

/// A message whose end no client has seen.
#[derive(Debug)]
struct Open {
    item: Item,
    expiry_epoch: u64,
    last: Option<Seen>,
    /// A connected client has it and has not settled it.
    is_held: bool,
    is_rejected: bool,
}

#[derive(Default)]
pub struct Account {
    open: BTreeMap<usize, Open>,
    /// The newest message that was delivered, for each class of messages that keep their order.
    newest: BTreeMap<(u8, bool, Option<Assurance>), usize>,
    purged: u64,
    /// Messages that a restart or a clean start has ended, unless they were purged or lost before.
    written_off: u64,
}

impl Account {
    pub fn apply(&mut self, plan: &Plan, epoch: u64, input: &Input) -> Outcome {
        match *input {
            Input::Publish { item, is_taken } if is_taken || plan.dead_letters_refusals() => {
                let lasts = item.lasts_epochs.into_iter().chain(plan.lasts_epochs).min();
                let expiry_epoch = lasts.map_or(u64::MAX, |epochs| epoch + epochs);
                let open = Open { item, expiry_epoch, last: None, is_held: false, is_rejected: false };
                self.open.insert(item.number, open);
            }
            Input::Settle(ref numbers, settlement) => {
                numbers.iter().for_each(|number| self.settle(plan, *number, settlement));
            }
            Input::Leave(client) => {
                for open in self.open.values_mut() {
                    open.is_held &= open.last.is_some_and(|last| last.client != client);
                }
            }
            Input::CleanStart(client) => {
                // A delivery with QoS 2 that has begun must not go to another member. [MQTT-4.8.2-5]
                let is_bound = |last: Seen| last.client == client && last.assurance == Assurance::ExactlyOnce;
                self.write_off(|open| {
                    !open.is_rejected && open.last.is_some_and(is_bound) && plan.role == Role::Share
                });
            }
            Input::Restart => {
                self.write_off(|open| plan.role == Role::Named && !open.item.is_persistent());
                self.open.values_mut().for_each(|open| open.is_held = false);
            }
            Input::Get { got: Some(seen), .. } => self.deliver(plan, epoch, seen)?,
            Input::Purge(count) => self.count_purged(count),
            Input::Publish { .. } | Input::Get { .. } | Input::Join(..) => {}
        }
        Ok(())
    }

    pub const fn count_purged(&mut self, count: usize) {
        self.purged += count as u64;
    }

    fn settle(&mut self, plan: &Plan, number: usize, settlement: Settlement) {
        let open = self.open.get_mut(&number).unwrap();
        open.is_held = false;
        open.is_rejected = settlement == Settlement::Discard;
        if settlement == Settlement::Accept || open.is_rejected && !plan.has_dead_letters {
            self.open.remove(&number);
        }
    }

    fn write_off(&mut self, is_gone: impl Fn(&Open) -> bool) {
        let before = self.open.len();
        self.open.retain(|_, open| !is_gone(open));
        self.written_off += (before - self.open.len()) as u64;
    }

    pub fn deliver(&mut self, plan: &Plan, epoch: u64, seen: Seen) -> Outcome {
        let Some(open) = self.open.get_mut(&seen.number).filter(|open| !open.is_held && !open.is_rejected)
        else {
            fail!(WrongDelivery, "{seen:?} is in flight or has ended");
        };
        let item = open.item;
        ensure!(
            seen.assurance == item.assurance.min(plan.assurance_max),
            WrongFlags,
            "{seen:?} for {item:?}"
        );

        match open.last {
            Some(last) if last.assurance == Assurance::ExactlyOnce => {
                let is_repeat = (last.client, last.tag) == (seen.client, seen.tag) && seen.redelivered;
                ensure!(is_repeat, WrongFlags, "{seen:?} repeats {last:?}");
            }
            Some(_) => {}
            None => {
                ensure!(epoch < open.expiry_epoch, WrongDelivery, "{item:?} has expired");
                let assurance = (plan.role != Role::Named).then_some(seen.assurance);
                let class = (item.priority.min(plan.priority_max), item.is_secret, assurance);
                let newest = self.newest.insert(class, item.number);
                let is_in_order = plan.role == Role::Share || newest < Some(item.number);
                ensure!(is_in_order, WrongDelivery, "{item:?} came after {newest:?}");
            }
        }

        open.last = Some(seen);
        open.is_held = true;
        if seen.tag == 0 {
            self.open.remove(&seen.number);
        }
        Ok(())
    }

    pub fn take_dead(&mut self, plan: &Plan, epoch: u64, number: usize, reason: DeathReason) -> Outcome {
        let open = self.open.remove(&number);
        let has_cause = open.as_ref().filter(|open| !open.is_held).is_some_and(|open| match reason {
            DeathReason::Rejected => open.is_rejected,
            DeathReason::Expired => open.expiry_epoch <= epoch,
            DeathReason::QueueFull | DeathReason::DeliveryLimit => plan.role != Role::Share,
        });
        ensure!(has_cause, WrongDeadLetter, "{number} died as {reason:?}: {open:?}");
        Ok(())
    }

    /// Every message that the queue or its dead letters may still hold.
    pub fn items(&self) -> impl Iterator<Item = Item> {
        self.open.values().map(|open| open.item)
    }

    /// The messages that were delivered before, and that no client has now.
    pub fn repeats(&self) -> impl Iterator<Item = Item> {
        self.open
            .values()
            .filter(|open| open.last.is_some() && !open.is_held && !open.is_rejected)
            .map(|open| open.item)
    }

    /// Once all is drained: checks the receipts, and returns how many messages they leave unexplained.
    pub fn close(&self, epoch: u64, lost: u64, expired: u64) -> Outcome<u64> {
        let missing = self.open.len() as u64;
        let counted = lost + self.purged;
        ensure!(counted <= missing + self.written_off, Conservation, "{counted} counted, {missing} missing");

        let old = self.open.values().filter(|open| open.expiry_epoch <= epoch).count() as u64;
        ensure!(expired <= old + self.written_off, Conservation, "{expired} expired, {old} were old enough");
        Ok(missing.saturating_sub(counted))
    }
}
