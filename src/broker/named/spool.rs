//! Spools: chains of ordinary durable queues in which messages wait for an uplink.
//!
//! | queue | holds |
//! |---|---|
//! | `amq.uplink.NAME`, the head | the spool's filters and record; loss receipts on their way up |
//! | `amq.uplink.NAME/1` to `/8`, the segments | the messages; the youngest segment takes newcomers |
//! | `amq.uplink.NAME/replay` | readings that are sent again |
//!
//! A spool takes its own copy of a message, which shares the body in memory and carries the serial number. Bounds hold
//! for the sum of the segments. Which segment is drained when is the uplink's business.

use std::rc::Rc;
use std::time::Duration;

use crate::broker::Broker;
use crate::broker::allowance::queue_bytes;
use crate::broker::ledger::Urgency;
use crate::broker::ledger::held::Held;
use crate::broker::ledger::rows::RecordKey;
use crate::broker::queue::entry::Entry;
use crate::broker::queue::named::{Named, QueueOptions, ReadyOverflow};
use crate::broker::queue::spool::{
    SPOOL_PREFIX, Spool, SpoolAccount, SpoolIndex, SpoolLane, SpoolPlan, SpoolQueues,
};
use crate::broker::queue::{Offered, Queue};
use crate::broker::routing::exchange::Target;
use crate::broker::routing::topic_index::mqtt_levels;
use crate::broker::terms::client::{Service, Settlement};
use crate::broker::terms::counters::LossReason;
use crate::broker::terms::queue::{Overflow, QueueIndex};
use crate::broker::terms::subscription::SubscribeOptions;
use crate::broker::turn::receipt::{LossReceipt, Run};
use crate::ids::{BatchNumber, RowKey};
use crate::message::record::{Reader, put_integer};
use crate::message::{Assurance, Message};
use crate::time::{Now, Wall};

const SEGMENTS_MAX: usize = 8;

/// Serial numbers that one write of the record reserves.
const SERIALS_RESERVED: u64 = 1_000_000_000;

/// A message that no acknowledgement waits for reaches flash within this.
const UNACKNOWLEDGED_FLUSH: Duration = Duration::from_secs(1);

impl Broker {
    /// Names of the spools that have queues, configured or not.
    #[must_use]
    pub fn spool_names(&self) -> Vec<String> {
        let names =
            self.queues.named.keys().filter_map(|name| name.strip_prefix(SPOOL_PREFIX)?.split('/').next());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort();
        names.dedup();
        names
    }

    /// Opens the spool of this name and creates what it lacks.
    ///
    /// Serial numbers continue above the stored reservation and above the clock in microseconds, so they keep rising
    /// when either is lost. `random` keeps apart two starts that had neither.
    pub fn open_spool(&mut self, now: Now, name: &str, random: u64) -> SpoolIndex {
        let name = format!("{SPOOL_PREFIX}{name}");
        let head = self.open_spool_queue(now, &name);
        if self.spool_named(head).spool.is_some() {
            return SpoolIndex(head);
        }
        let mut slots: Vec<String> =
            slot_names(&name).filter(|slot| self.named_queue(slot).is_some()).collect();
        if slots.is_empty() {
            slots.extend(slot_names(&name).next());
        }
        let mut segments: Vec<_> = slots.iter().map(|slot| self.open_spool_queue(now, slot)).collect();
        segments.sort_by_key(|segment| self.spool_queue(*segment).id);
        let replay = self.open_spool_queue(now, &format!("{name}/replay"));
        let queues = SpoolQueues { receipts: head, segments, replay };
        let found = queues.all().map(|index| self.spool_queue(index));
        let entered = found.map(|queue| u64::from(queue.messages) + queue.dropped).sum();
        let named = self.spool_named(head);
        let mut record = Reader::new(&named.options.arguments);
        let reserved = record.integer().unwrap_or(0);
        let floor = reserved.max(now.wall.0.saturating_mul(1000)).min(u64::MAX / 2);
        named.spool = Some(Box::new(Spool {
            plan: None,
            queues,
            next_serial: floor + random % (SERIALS_RESERVED / 4),
            reserved,
            memo: record.remaining().to_vec(),
            muted: false,
            entered,
            dropped_by_ended: 0,
        }));
        SpoolIndex(head)
    }

    /// Gives a spool its filters and bounds. Without a plan it takes nothing and keeps what it has.
    pub fn plan_spool(&mut self, now: Now, spool: SpoolIndex, plan: Option<SpoolPlan>) {
        let SpoolIndex(head) = spool;
        for filter in self.spool_mut(spool).plan.take().iter().flat_map(|old| &old.filters) {
            self.routing.index.remove(mqtt_levels(filter), head.0);
        }
        for filter in plan.iter().flat_map(|plan| &plan.filters) {
            self.routing.index.insert(
                mqtt_levels(filter),
                head.0,
                SubscribeOptions::new(Assurance::AtLeastOnce),
            );
        }
        self.spool_mut(spool).plan = plan;
        for segment in self.spool_queues(spool).segments.clone() {
            self.configure_segment(now, spool, segment);
        }
        self.keep_spool_bounds(now, spool);
    }

    /// Deletes a spool. What it still holds is lost, with a receipt.
    pub fn end_spool(&mut self, now: Now, spool: SpoolIndex) {
        self.plan_spool(now, spool, None);
        let account = self.spool_account(spool);
        if account.waiting > 0 {
            let first = (RowKey(0), account.oldest_received_at.unwrap_or(now.wall));
            let last = (RowKey(0), now.wall);
            let run = Run { messages: account.waiting, bytes: account.waiting_bytes, first, last };
            self.with_queue(now, spool.0, |queue, turn| queue.count_lost(turn, LossReason::Expired, run));
        }
        let discarded = self.counters.discarded;
        for index in self.spool_queues(spool).all().collect::<Vec<_>>() {
            self.end_queue(now, index);
        }
        self.counters.discarded = discarded;
    }

    /// The queues of a spool.
    #[must_use]
    pub fn spool_queues(&self, spool: SpoolIndex) -> &SpoolQueues {
        &self.spool(spool).queues
    }

    /// Begins a new segment for newcomers if the youngest holds a message older than `age`, and a slot is free.
    pub fn begin_segment(&mut self, now: Now, spool: SpoolIndex, age: Duration) {
        let oldest = oldest_received_at(self.spool_queue(self.spool_queues(spool).live()));
        if oldest.is_none_or(|at| Duration::from_millis(now.wall.0.abs_diff(at.0)) < age) {
            return;
        }
        let free = slot_names(&self.spool_queue(spool.0).name).find(|slot| self.named_queue(slot).is_none());
        let Some(name) = free else { return };
        let segment = self.open_spool_queue(now, &name);
        self.configure_segment(now, spool, segment);
        self.spool_mut(spool).queues.segments.push(segment);
    }

    /// Deletes the old segments that are empty.
    pub fn end_empty_segments(&mut self, now: Now, spool: SpoolIndex) {
        loop {
            let mut old = self.spool_queues(spool).segments.iter().rev().skip(1).copied();
            let Some(empty) = old.find(|segment| self.spool_queue(*segment).messages == 0) else { return };
            let dropped = self.spool_queue(empty).dropped;
            let state = self.spool_mut(spool);
            state.dropped_by_ended += dropped;
            state.queues.segments.retain(|segment| *segment != empty);
            self.end_queue(now, empty);
        }
    }

    /// While muted, a spool takes nothing that is routed.
    pub fn mute_spool(&mut self, spool: SpoolIndex, muted: bool) {
        self.spool_mut(spool).muted = muted;
    }

    /// True when a message of `bytes` fits without a loss.
    #[must_use]
    pub fn spool_has_room(&self, spool: SpoolIndex, bytes: u64) -> bool {
        let Spool { plan: Some(plan), queues, .. } = self.spool(spool) else { return false };
        let segments = || queues.segments.iter().map(|segment| self.spool_queue(*segment));
        segments().map(|queue| u64::from(queue.messages)).sum::<u64>() < u64::from(plan.bounds.messages_max)
            && segments().map(|queue| queue.bytes).sum::<u64>() + bytes <= plan.bounds.bytes_max
            && !self.queues.rejecting_are_crowded(queues.live(), bytes, &self.policy, self.memory.get())
    }

    /// Adds a message that no publisher waits for. It keeps its serial number if it has one.
    pub fn add_to_spool(&mut self, now: Now, spool: SpoolIndex, lane: SpoolLane, message: Message) {
        self.enter_spool(now, spool, lane, message);
        self.flush_within(now, UNACKNOWLEDGED_FLUSH);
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
        if let Some(annotations) = message.annotations.as_mut().filter(|_| !keeps_serial) {
            annotations.serial = None;
        }
        self.add_to_spool(now, spool, SpoolLane::Live, message);
        // A publisher that still waits must wait for the copy.
        self.ledger.dropped(held);
        self.settle_deliveries(now, std::iter::once((queue, tag)), Settlement::Accept);
    }

    /// Puts a message into the ordinary durable queue `name`, which is created if need be.
    pub fn park(&mut self, now: Now, name: &str, message: Message) {
        let index = self.named_queue(name).unwrap_or_else(|| self.create_durable(now, name));
        let held = Held::new(message, &self.memory);
        if matches!(self.offer_named(now, index, &held), None | Some(Offered::Refused)) {
            self.with_queue(now, index, |queue, turn| {
                queue.lose(turn, &Entry::new(held, Assurance::AtMostOnce), LossReason::QueueBound)
            });
        }
        self.flush_within(now, UNACKNOWLEDGED_FLUSH);
    }

    /// What the uplink stored with [`Broker::set_spool_memo`].
    #[must_use]
    pub fn spool_memo(&self, spool: SpoolIndex) -> &[u8] {
        &self.spool(spool).memo
    }

    /// Stores the uplink's state in the open batch.
    pub fn set_spool_memo(&mut self, now: Now, spool: SpoolIndex, memo: Vec<u8>) {
        self.spool_mut(spool).memo = memo;
        self.write_spool_record(now, spool);
    }

    /// The spool's figures.
    #[must_use]
    pub fn spool_account(&self, spool: SpoolIndex) -> SpoolAccount {
        let state = self.spool(spool);
        let queues = || state.queues.all().map(|index| self.spool_queue(index));
        let mut segments = state.queues.segments.iter().map(|index| self.spool_queue(*index));
        SpoolAccount {
            entered: state.entered,
            dropped: state.dropped_by_ended + queues().map(|queue| queue.dropped).sum::<u64>(),
            waiting: queues().map(|queue| u64::from(queue.messages)).sum(),
            waiting_bytes: queues().map(|queue| queue.bytes).sum(),
            oldest_received_at: segments.find_map(oldest_received_at),
        }
    }

    /// The loss receipts of the spool's queues.
    pub fn spool_receipts(&self, spool: SpoolIndex) -> impl Iterator<Item = &LossReceipt> {
        let head = &*self.spool_queue(spool.0).name;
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
            self.ledger.want(now.mono, Urgency::Now);
        }
        affordable
    }

    /// A routed message matched a filter of the spool at `head`.
    #[cold]
    pub(crate) fn offer_spool(&mut self, now: Now, head: QueueIndex, held: &Rc<Held>) -> Option<Offered> {
        let spool = SpoolIndex(head);
        let Spool { plan: Some(plan), muted: false, .. } = self.spool(spool) else { return None };
        let address = &held.message.address;
        let same_root = |filter: &str| filter.split('/').next() == address.split('/').next();
        if address.starts_with('$') && !plan.filters.iter().any(|filter| same_root(filter)) {
            // A leading wildcard spares reserved topics. [MQTT-4.7.2-1]
            return None;
        }
        let interval = plan.flush_interval;
        let unacknowledged = held.message.assurance == Assurance::AtMostOnce;
        if unacknowledged && self.ledger.is_congested() {
            // A publisher that waits for no acknowledgement cannot be held back.
            self.turn_away(now, spool, Rc::clone(held), LossReason::MemoryBound);
            return Some(Offered::Taken);
        }
        let copy = Message { annotations: None, ..held.message.clone() };
        if !self.enter_spool(now, spool, SpoolLane::Live, copy) {
            return Some(Offered::Refused);
        }
        if unacknowledged || interval.is_some() {
            self.flush_within(now, interval.unwrap_or(UNACKNOWLEDGED_FLUSH));
            return Some(Offered::Taken);
        }
        // The copy is no taker of the original, so only the batch may open the publisher's gate.
        self.ledger.dropped(held);
        Some(Offered::TakenDurably { likely: false })
    }

    /// False when the spool is full and rejects.
    fn enter_spool(&mut self, now: Now, spool: SpoolIndex, lane: SpoolLane, mut message: Message) -> bool {
        message.assurance = Assurance::AtLeastOnce;
        message.priority = 0;
        let serial = &mut message.annotations.get_or_insert_default().serial;
        serial.get_or_insert_with(|| self.take_serial(now, spool).to_string().into());
        let held = Held::new(message, &self.memory);
        let Spool { plan, queues, .. } = self.spool(spool);
        let rejects = plan.as_ref().is_some_and(|plan| plan.bounds.overflow == Overflow::Reject);
        let index = match lane {
            SpoolLane::Receipts => queues.receipts,
            SpoolLane::Live => queues.live(),
            SpoolLane::Replay => queues.replay,
        };
        if lane == SpoolLane::Live && rejects && !self.spool_has_room(spool, held.message.charge() as u64) {
            self.turn_away(now, spool, held, LossReason::QueueBound);
            return false;
        }

        let offered = self.offer_named(now, index, &held);
        debug_assert!(matches!(offered, Some(Offered::TakenDurably { .. })), "the spool had room");

        self.spool_mut(spool).entered += 1;
        self.keep_spool_bounds(now, spool);
        true
    }

    /// Counts a message that the spool wanted and could not take. MQTT 3 cannot tell its publisher, hence the receipt.
    fn turn_away(&mut self, now: Now, spool: SpoolIndex, held: Rc<Held>, reason: LossReason) {
        self.spool_mut(spool).entered += 1;
        let live = self.spool_queues(spool).live();
        self.with_queue(now, live, |queue, turn| {
            queue.lose(turn, &Entry::new(held, Assurance::AtMostOnce), reason)
        });
    }

    fn flush_within(&mut self, now: Now, interval: Duration) {
        let urgency = if self.ledger.is_bulky() { Urgency::Now } else { Urgency::Lazy(interval) };
        self.ledger.want(now.mono, urgency);
    }

    /// Gives each segment what the younger ones leave of the bounds, so that the oldest loses first.
    fn keep_spool_bounds(&mut self, now: Now, spool: SpoolIndex) {
        let bounds = self.spool(spool).plan.as_ref().map(|plan| plan.bounds);
        let Some(mut left) = bounds.filter(|bounds| bounds.overflow == Overflow::DropOldest) else { return };
        for at in (0..self.spool_queues(spool).segments.len()).rev() {
            let index = self.spool_queues(spool).segments[at];
            let queue = self.spool_queue_mut(index);
            queue.bounds = left;
            left.messages_max = left.messages_max.saturating_sub(queue.messages);
            left.bytes_max = left.bytes_max.saturating_sub(queue.bytes);
            self.keep_queue_bounds(now, index);
        }
    }

    /// Age and overflow go into the segment's record: recovery needs them before the configuration is known.
    fn configure_segment(&mut self, now: Now, spool: SpoolIndex, segment: QueueIndex) {
        let Some(SpoolPlan { bounds, age_max, .. }) = self.spool(spool).plan else { return };
        let age_max_ms = age_max.and_then(|age| u64::try_from(age.as_millis()).ok());
        let overflow = (bounds.overflow == Overflow::Reject).then_some(ReadyOverflow::Reject);
        self.spool_queue_mut(segment).bounds = bounds;
        let settings = &mut self.spool_named(segment).options.settings;
        if (settings.time_to_live_ms, settings.overflow) != (age_max_ms, overflow) {
            (settings.time_to_live_ms, settings.overflow) = (age_max_ms, overflow);
            self.touch_spool_queue(now, segment);
        }
    }

    fn take_serial(&mut self, now: Now, spool: SpoolIndex) -> u64 {
        let state = self.spool_mut(spool);
        let serial = state.next_serial;
        state.next_serial += 1;
        if serial + SERIALS_RESERVED / 2 > state.reserved {
            state.reserved = serial + SERIALS_RESERVED;
            self.write_spool_record(now, spool);
        }
        serial
    }

    /// The record takes the place of the head's arguments: the reservation (integer), then the memo.
    fn write_spool_record(&mut self, now: Now, spool: SpoolIndex) {
        let mut record = Vec::new();
        put_integer(&mut record, self.spool(spool).reserved);
        record.extend_from_slice(self.spool_memo(spool));
        let name = self.spool_queue(spool.0).name.clone();
        let options = &mut self.spool_named(spool.0).options;
        let before = queue_bytes(&name, options);
        options.arguments = record.into();
        let after = queue_bytes(&name, options);
        self.drops(before);
        self.keeps(after);
        self.touch_spool_queue(now, spool.0);
    }

    /// Finds or creates a queue of a spool and hides it from publishers and consumers.
    fn open_spool_queue(&mut self, now: Now, name: &str) -> QueueIndex {
        let index = self.named_queue(name).unwrap_or_else(|| self.create_durable(now, name));
        self.spool_named(index).owner = Some(Service::Uplink.into());
        self.unbind_target(now, Target::Queue(index));
        index
    }

    fn create_durable(&mut self, now: Now, name: &str) -> QueueIndex {
        let options = QueueOptions { durable: true, ..QueueOptions::default() };
        let id = self.ledger.queue_id();
        let index = self.insert_named(id, name, Named::new(options, now.mono), true);
        self.touch_spool_queue(now, index);
        index
    }

    fn touch_spool_queue(&mut self, now: Now, index: QueueIndex) {
        let record = RecordKey::Queue(self.spool_queue(index).id);
        self.ledger.touch(now.mono, record, Urgency::Now);
    }

    fn spool(&self, SpoolIndex(head): SpoolIndex) -> &Spool {
        self.named(head).and_then(|named| named.spool.as_deref()).expect("an open spool has its head")
    }

    fn spool_mut(&mut self, SpoolIndex(head): SpoolIndex) -> &mut Spool {
        self.spool_named(head).spool.as_deref_mut().expect("an open spool has its head")
    }

    fn spool_named(&mut self, index: QueueIndex) -> &mut Named {
        self.named_mut(index).expect("only its spool ends a spool's queue")
    }

    fn spool_queue(&self, index: QueueIndex) -> &Queue {
        self.queue(index).expect("only its spool ends a spool's queue")
    }

    fn spool_queue_mut(&mut self, index: QueueIndex) -> &mut Queue {
        self.queue_mut(index).expect("only its spool ends a spool's queue")
    }
}

fn slot_names(head: &str) -> impl Iterator<Item = String> {
    (1..=SEGMENTS_MAX).map(move |slot| format!("{head}/{slot}"))
}

/// When the gateway received the first message of a segment, which may be in flight, ready or on flash only.
fn oldest_received_at(queue: &Queue) -> Option<Wall> {
    let in_memory = queue.taken().next().map(|entry| entry.held.message.received_at);
    in_memory.or_else(|| Some(queue.cold.as_ref()?.chunks().next()?.chunk.first_received_at))
}
