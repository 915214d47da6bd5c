//! The calls of an uplink about its spool.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::message::Message;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Now;

use crate::Broker;
use crate::context::receipt::LossReceipt;
use crate::ledger::Urgency;
use crate::ledger::held::Held;
use crate::queue::spool::{SPOOL_PREFIX, SpoolAccount, SpoolIndex, SpoolLane, SpoolPlan, SpoolQueues};
use crate::terms::client::Settlement;
use crate::terms::queue::{QueueBounds, QueueIndex, UNBOUNDED};

impl Broker {
    /// Names of the spools that have queues, configured or not.
    #[must_use]
    pub fn spool_names(&self) -> Vec<String> {
        let names =
            self.queues.named.keys().filter_map(|name| name.strip_prefix(SPOOL_PREFIX)?.split('/').next());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.compact_sort();
        names.dedup();
        names
    }

    /// Opens the spool of this name and creates what it lacks.
    ///
    /// Serial numbers continue above the stored reservation and above the clock in microseconds. `random` keeps
    /// apart two starts on one reservation, so after its loss they may begin below those that were used.
    pub fn open_spool(&mut self, now: Now, name: &str, random: u64) -> SpoolIndex {
        let spool = self.in_named(now, |named| named.open_spool(name, random));
        self.assign_spool_bounds(spool);
        spool
    }

    /// Gives a spool its filters, and applies its bounds. Without a plan it takes nothing and keeps what it has.
    pub fn plan_spool(&mut self, now: Now, spool: SpoolIndex, plan: Option<SpoolPlan>) {
        self.in_named(now, |named| named.plan_spool(spool, plan));
    }

    /// Lets a spool without a plan keep its messages only while the backlog has room, until the next
    /// [`Broker::plan_spool`].
    pub fn abandon_spool(&mut self, spool: SpoolIndex) {
        self.queues.spool_mut(spool).is_abandoned = true;
        // A spool that rejects gives no room back.
        for index in self.queues.spool(spool).bounded_queues().collect::<Vec<_>>() {
            self.queues.spool_queue_mut(index).bounds = UNBOUNDED;
        }
        self.backlog.rejecting_bytes.take();
    }

    /// Deletes an empty spool.
    pub fn end_spool(&mut self, now: Now, spool: SpoolIndex) {
        self.in_named(now, |named| named.end_spool(spool));
    }

    /// Begins a new segment for newcomers if the youngest holds a message older than `age`, and a slot is
    /// free.
    pub fn begin_segment(&mut self, now: Now, spool: SpoolIndex, age: Duration) {
        self.in_named(now, |named| named.begin_segment(spool, age));
    }

    /// Deletes the old segments that are empty.
    pub fn end_empty_segments(&mut self, now: Now, spool: SpoolIndex) {
        self.in_named(now, |named| named.end_empty_segments(spool));
    }

    /// Adds a message that no publisher waits for. It keeps its serial number if it has one.
    pub fn add_to_spool(&mut self, now: Now, spool: SpoolIndex, lane: SpoolLane, message: Message) {
        self.in_named(now, |named| named.add_to_spool(spool, lane, message));
    }

    /// Puts a message that was just taken out of the spool's queue `from` into the segment that stands before all others.
    /// Unless the remote broker has rejected the message, a backfill can replace it there as it could before.
    pub fn set_aside(
        &mut self,
        now: Now,
        spool: SpoolIndex,
        from: QueueIndex,
        message: Message,
        is_rejected: bool,
    ) {
        self.in_named(now, |named| named.set_aside(spool, from, message, is_rejected));
    }

    /// The segment that [`Broker::set_aside`] fills, while it exists.
    #[must_use]
    pub fn set_aside_segment(&self, spool: SpoolIndex) -> Option<QueueIndex> {
        self.queues.set_aside_segment(spool)
    }

    /// True when [`Broker::park`] can put so many messages, of `bytes` in all, into `name` without a loss.
    #[must_use]
    pub fn parking_has_room(&self, name: &str, messages: usize, bytes: u64) -> bool {
        self.queues.parking_has_room(name, messages as u64, bytes, self.usage())
    }

    /// Puts a message into the durable queue `name`, which is created if need be. Clients may consume from
    /// the parking queue of a spool, but nothing is routed to it.
    pub fn park(&mut self, now: Now, name: &str, message: Message) {
        self.in_named(now, |named| named.park(name, message));
    }

    /// Gives a message that the uplink drops, because it has passed this gateway before, a loss receipt.
    /// `was_spooled` is false for one that came from the far end.
    pub fn count_looped(&mut self, now: Now, spool: SpoolIndex, message: &Message, was_spooled: bool) {
        self.in_named(now, |named| named.count_looped(spool, message, was_spooled));
    }

    /// Stores the uplink's state in the open batch.
    pub fn set_spool_memo(&mut self, now: Now, spool: SpoolIndex, memo: Vec<u8>) {
        self.in_named(now, |named| named.set_spool_memo(spool, memo));
    }

    /// The queues of a spool.
    #[must_use]
    pub fn spool_queues(&self, spool: SpoolIndex) -> &SpoolQueues {
        self.queues.spool_queues(spool)
    }

    /// The bounds that are in force for a spool.
    #[must_use]
    pub fn spool_bounds(&self, spool: SpoolIndex) -> QueueBounds {
        self.queues.spool(spool).bounds
    }

    /// The spool's figures.
    #[must_use]
    pub fn spool_account(&self, spool: SpoolIndex) -> SpoolAccount {
        self.queues.spool_account(spool)
    }

    /// True until all messages that have entered the spool with a short lifetime would have expired.
    #[must_use]
    pub fn has_short_lived(&self, now: Now, spool: SpoolIndex) -> bool {
        self.queues.spool(spool).short_lived_until.is_some_and(|until| now.mono < until)
    }

    /// No message that enters the spool from now on gets a lower serial number.
    #[must_use]
    pub fn next_serial(&self, spool: SpoolIndex) -> u64 {
        self.queues.spool(spool).next_serial
    }

    /// True when a message of `bytes` fits without a loss.
    #[must_use]
    pub fn spool_has_room(&self, spool: SpoolIndex, bytes: u64) -> bool {
        self.queues.spool_has_room(spool, bytes, self.usage())
    }

    /// Has a spool remember the messages that `is_watched` accepts, also those for which it has no room.
    pub fn watch_spool(&mut self, spool: SpoolIndex, is_watched: fn(&Message) -> bool) {
        self.queues.spool_mut(spool).is_watched = Some(is_watched);
    }

    /// The watched messages that have come since the last call, with their serial numbers and, unless refused, lanes.
    pub fn take_watched(&mut self, spool: SpoolIndex) -> Vec<(Option<SpoolLane>, Message)> {
        std::mem::take(&mut self.queues.spool_mut(spool).watched)
    }

    /// While muted, a spool takes nothing that is routed.
    pub fn mute_spool(&mut self, spool: SpoolIndex, muted: bool) {
        self.queues.spool_mut(spool).muted = muted;
    }

    /// Accepts the delivery `tag` of a named queue and spools its message. Both go into one batch.
    pub fn move_to_spool(
        &mut self,
        now: Now,
        spool: SpoolIndex,
        (queue, tag): (QueueIndex, u64),
        held: &Rc<Held>,
        keeps_serial: bool,
    ) {
        let mut message = held.message.clone();
        if !keeps_serial && let Some(annotations) = &mut message.annotations {
            annotations.serial = None;
        }
        self.add_to_spool(now, spool, SpoolLane::Live, message);
        // A publisher that still waits must wait for the copy.
        self.ledger.dropped(held);
        self.settle_deliveries(now, std::iter::once((queue, tag)), Settlement::Accept);
    }

    /// Whether a queue of this name is a part of a spool, or holds what an uplink has parked.
    #[must_use]
    pub fn is_of_spool(&self, queue: &str) -> bool {
        queue.starts_with(SPOOL_PREFIX) || self.queues.is_parking_queue(queue)
    }

    /// The state that the uplink stored with [`Broker::set_spool_memo`].
    #[must_use]
    pub fn spool_memo(&self, spool: SpoolIndex) -> &[u8] {
        &self.queues.spool(spool).memo
    }

    /// The loss receipts of the spool's queues.
    pub fn spool_receipts(&self, spool: SpoolIndex) -> impl Iterator<Item = &LossReceipt> {
        let head = &*self.queues.spool_queue(spool.0).name;
        self.loss_receipts().filter(move |receipt| receipt.queue.split('/').next() == Some(head))
    }

    /// The batch that holds the changes made now.
    #[must_use]
    pub const fn open_batch(&self) -> BatchNumber {
        self.ledger.open_batch()
    }

    /// Has the open batch written as soon as the store is idle. False while the flash budget delays commits.
    pub fn hurry_batch(&mut self, now: Now) -> bool {
        let affordable = !self.ledger.budget().is_overspent(now.mono);
        if affordable {
            self.ledger.request_commit(now.mono, Urgency::Now);
        }
        affordable
    }
}
