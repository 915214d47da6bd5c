//! Spools: chains of ordinary durable queues in which messages wait for an uplink.
//!
//! | queue | holds |
//! |---|---|
//! | `amq.uplink.NAME`, the head | the spool's filters and record; loss receipts on their way up |
//! | `amq.uplink.NAME/1` to `/8`, the segments | the messages; the youngest segment takes newcomers |
//! | one of these names, as a rule `/8` | the alarms, if they may pass the other messages |
//! | `amq.uplink.NAME/0`, the oldest segment | messages that the uplink has set aside to reach later ones |
//! | `amq.uplink.NAME/replay` | readings that are sent again |
//!
//! A spool takes its own copy of a message, which shares the body in memory and carries the serial number.
//! Collections take that copy too, so a reading that is stored and forwarded has one row.
//! Bounds hold for the sum of the segments and the alarm queue. Which of them is drained when is the uplink's business.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::ids::RowKey;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Now;

use super::NamedContext;
use super::charges::queue_bytes;
use super::spool_accounts::oldest_received_at;
use super::spool_losses::Entrance;
use crate::context::receipt::LostRun;
use crate::ledger::held::{Acknowledgement, Held};
use crate::ledger::rows::RecordKey;
use crate::ledger::{Urgency, stored_bytes_of};
use crate::queue::bypass::Bypass;
use crate::queue::diversion::Diversion;
use crate::queue::entry::Entry;
use crate::queue::named::{Named, NamedKind, QueueOptions, ReadyOverflow};
use crate::queue::spool::{
    PARKING_SUFFIX, REPLAY_SUFFIX, SET_ASIDE_SUFFIX, SPOOL_PREFIX, Spool, SpoolIndex, SpoolIntake, SpoolLane,
    SpoolPlan, SpoolQueues,
};
use crate::queue::spool_alarms::SpoolAlarms;
use crate::queue::{Crowding, DURABLE, Offered, Queue};
use crate::routing::exchange::Target;
use crate::routing::topic_index::mqtt_levels;
use crate::terms::client::Service;
use crate::terms::counters::LossReason;
use crate::terms::queue::{Overflow, QueueIndex, UNBOUNDED};
use crate::terms::subscription::SubscribeOptions;

/// A message with no longer a lifetime is short-lived, as commands are.
const SHORT_LIFE_MS: u64 = 600_000;

const SEGMENTS_MAX: usize = 8;

/// Serial numbers that one write of the record reserves.
const SERIALS_RESERVED: u64 = 1_000_000_000;

/// A start skips up to this many serial numbers when the clock cannot tell it from other starts on the same
/// record, as after a restore. They are the microseconds of 19 hours, so the clock catches up with daily starts.
const SERIALS_SKIPPED_MAX: u64 = 1 << 36;

/// A message that no acknowledgement waits for reaches flash within this.
const UNACKNOWLEDGED_FLUSH: Duration = Duration::from_secs(1);

/// The first serial number of a run: above those that are `reserved`, and above the clock's microseconds.
fn first_serial(now: Now, reserved: u64, random: u64) -> u64 {
    let clock_us = now.wall.0.saturating_mul(1000);
    let is_told_by_clock = now.wall_trusted && clock_us >= reserved;
    let skipped_max = if is_told_by_clock { SERIALS_RESERVED / 4 } else { SERIALS_SKIPPED_MAX };
    reserved.max(clock_us).min(u64::MAX / 2) + random % skipped_max
}

/// True for a message that has got its estimated time just now, unlike one that has waited in another queue.
fn has_present_estimate(message: &Message, now: Now) -> bool {
    !now.wall_trusted && now.wall.0.checked_sub(message.received_at.0).is_some_and(|age_ms| age_ms < 1000)
}

impl NamedContext<'_> {
    pub fn open_spool(&mut self, name: &str, random: u64) -> SpoolIndex {
        let parking = self.queues.named_queue(&format!("{name}{PARKING_SUFFIX}"));
        let name = format!("{SPOOL_PREFIX}{name}");
        let head = self.open_spool_queue(&name);
        if self.queues.spool_queue(head).spool().is_some() {
            return SpoolIndex(head);
        }
        if let Some(parking) = parking {
            self.unbind_target(Target::Queue(parking));
        }
        let mut slots: Vec<String> =
            slot_names(&name).filter(|slot| self.queues.named_queue(slot).is_some()).collect();
        if slots.is_empty() {
            slots.extend(slot_names(&name).next());
        }
        let mut segments: Vec<_> = slots.iter().map(|slot| self.open_spool_queue(slot)).collect();
        segments.compact_sort_by_key(|segment| self.queues.spool_queue(*segment).id);
        let set_aside = format!("{name}{SET_ASIDE_SUFFIX}");
        if self.queues.named_queue(&set_aside).is_some() {
            segments.insert(0, self.open_spool_queue(&set_aside));
        }
        let replay = self.open_spool_queue(&format!("{name}{REPLAY_SUFFIX}"));
        let queues = SpoolQueues { receipts: head, segments, replay };
        let found = queues.all().map(|index| self.queues.spool_queue(index));
        let entered = found.map(|queue| u64::from(queue.messages) + queue.dropped).sum();
        let named = self.queues.spool_named(head);
        let mut record = Reader::new(&named.options.arguments);
        let reserved = record.integer().unwrap_or(0);
        let next_serial = first_serial(self.context.now, reserved, random);
        named.kind = NamedKind::Spool(Box::new(Spool {
            plan: None,
            bounds: UNBOUNDED,
            is_abandoned: false,
            short_lived_until: None,
            queues,
            next_serial,
            serials_of_run: next_serial..next_serial + SERIALS_RESERVED,
            old_estimates: None,
            reserved,
            memo: record.remaining().to_vec(),
            muted: false,
            entered,
            intake: SpoolIntake { since: self.context.now.mono, messages: 0, bytes: 0 },
            dropped_by_ended: 0,
            is_watched: None,
            watched: Vec::new(),
            bypass: Bypass::default(),
            diversion: Diversion::default(),
            alarms: SpoolAlarms::default(),
        }));
        self.find_alarm_queue(SpoolIndex(head));
        self.open_loss_spans(SpoolIndex(head), &name);
        self.open_account(SpoolIndex(head), random);
        SpoolIndex(head)
    }

    /// Takes over what an earlier version has left, before the first upgrade or during a rollback.
    fn open_loss_spans(&mut self, spool: SpoolIndex, head: &str) {
        for segment in self.queues.spool_queues(spool).segments.clone() {
            // After a rollback, the alarm queue is a segment with an outdated mark.
            if !self.queues.spool_queue(segment).is_segment() {
                self.write_arguments(segment, Vec::new());
            }
        }
        if let Some(records) = self.context.losses.adopt_receipts(head) {
            self.context.ledger.touch_all_soon(self.context.now.mono, records);
        }
    }

    pub fn plan_spool(&mut self, spool: SpoolIndex, plan: Option<SpoolPlan>) {
        let SpoolIndex(head) = spool;
        for filter in self.queues.spool_mut(spool).plan.take().iter().flat_map(|old| &old.filters) {
            self.routing.index.remove(mqtt_levels(filter), head.0);
        }
        for filter in plan.iter().flat_map(|plan| &plan.filters) {
            self.routing.index.insert(
                mqtt_levels(filter),
                head.0,
                SubscribeOptions::new(Assurance::AtLeastOnce),
            );
        }
        self.account_for_plan(spool, plan.as_ref());
        self.queues.spool_mut(spool).plan = plan;
        self.queues.spool_mut(spool).is_abandoned = false;
        self.apply_spool_bounds(spool);
    }

    pub fn apply_spool_bounds(&mut self, spool: SpoolIndex) {
        for segment in self.queues.spool(spool).bounded_queues().collect::<Vec<_>>() {
            self.configure_segment(spool, segment);
        }
        self.keep_spool_bounds(spool);
    }

    pub fn end_spool(&mut self, spool: SpoolIndex) {
        let now = self.context.now;
        self.plan_spool(spool, None);
        debug_assert_eq!(self.queues.spool_account(spool).waiting, 0, "only an empty spool ends");
        if let Some(records) = self.context.losses.spans.remove(&self.queues.spool_queue(spool.0).name) {
            self.context.ledger.touch_all_soon(now.mono, records);
        }
        let discarded = self.context.counters.discarded;
        for index in self.queues.spool(spool).all_queues().collect::<Vec<_>>() {
            self.end_queue(index);
        }
        self.context.counters.discarded = discarded;
    }

    pub fn begin_segment(&mut self, spool: SpoolIndex, age: Duration) {
        let oldest = oldest_received_at(self.queues.spool_queue(self.queues.spool_queues(spool).live()));
        if oldest.is_none_or(|at| Duration::from_millis(self.context.now.wall.0.abs_diff(at.0)) < age) {
            return;
        }
        let free: Vec<_> = slot_names(&self.queues.spool_queue(spool.0).name)
            .filter(|slot| self.queues.named_queue(slot).is_none())
            .collect();
        let alarms = &self.queues.spool(spool).alarms;
        let kept_for_alarms = usize::from(alarms.is_wanted && alarms.queue.is_none());
        if free.len() <= kept_for_alarms {
            return;
        }
        let segment = self.open_spool_queue(&free[0]);
        self.configure_segment(spool, segment);
        self.queues.spool_mut(spool).queues.segments.push(segment);
    }

    pub fn end_empty_segments(&mut self, spool: SpoolIndex) {
        self.end_unwanted_alarm_queue(spool);
        loop {
            let mut old = self.queues.spool_queues(spool).segments.iter().rev().skip(1).copied();
            let Some(empty) = old.find(|segment| self.queues.spool_queue(*segment).messages == 0) else {
                return;
            };
            let dropped = self.queues.spool_queue(empty).dropped;
            let state = self.queues.spool_mut(spool);
            state.dropped_by_ended += dropped;
            state.queues.segments.retain(|segment| *segment != empty);
            self.end_queue(empty);
        }
    }

    pub fn add_to_spool(&mut self, spool: SpoolIndex, lane: SpoolLane, message: Message) {
        self.enter_spool(spool, lane, message, Entrance::Added);
        self.flush_within(UNACKNOWLEDGED_FLUSH);
    }

    pub fn set_aside(&mut self, spool: SpoolIndex, from: QueueIndex, message: Message, is_rejected: bool) {
        let segment = self.queues.set_aside_segment(spool).unwrap_or_else(|| {
            let name = format!("{}{SET_ASIDE_SUFFIX}", self.queues.spool_queue(spool.0).name);
            let segment = self.open_spool_queue(&name);
            self.configure_segment(spool, segment);
            self.queues.spool_mut(spool).queues.segments.insert(0, segment);
            segment
        });
        // What a backfill can replace was noted when the message entered its segment. But the remote broker would reject
        // the reading of a rejected message too, and the messages of other queues have no readings.
        if is_rejected || !self.queues.get(from).is_some_and(Queue::is_segment) {
            self.account_for_entry(spool, &message, Entrance::Added);
        }
        // The message has had its room in the spool, so the segment must not refuse it.
        self.queues.spool_queue_mut(segment).bounds = UNBOUNDED;
        let held = Held::new(message, self.context.memory);
        self.queues.act(segment, &mut self.context, |queue, context| {
            queue.offer_named(context, &held, Crowding::None)
        });
        self.keep_spool_bounds(spool);
        self.flush_within(UNACKNOWLEDGED_FLUSH);
    }

    pub fn park(&mut self, name: &str, message: Message) {
        let index = self.queues.named_queue(name).unwrap_or_else(|| self.create_durable(name));
        let held = Held::new(message, self.context.memory);
        let offered = self.offer_named(index, &held);
        if matches!(offered, None | Some(Offered::Refused)) {
            self.queues.act(index, &mut self.context, |queue, context| {
                queue.lose(context, &Entry::new(held, Assurance::AtMostOnce), LossReason::QueueBound)
            });
        }
        self.flush_within(UNACKNOWLEDGED_FLUSH);
    }

    pub fn count_looped(&mut self, spool: SpoolIndex, message: &Message, was_spooled: bool) {
        self.queues.spool_mut(spool).entered += u64::from(!was_spooled);
        let run = LostRun::of(message, RowKey(0));
        self.queues.act(spool.0, &mut self.context, |queue, context| {
            queue.count_lost(context, LossReason::Unrouted, run)
        });
    }

    pub fn drop_diverted(&mut self, spool: SpoolIndex, message: Message) {
        let held = Held::new(message, self.context.memory);
        self.count_rejected(spool, held, LossReason::MemoryBound);
    }

    pub fn set_spool_memo(&mut self, spool: SpoolIndex, memo: Vec<u8>) {
        self.queues.spool_mut(spool).memo = memo;
        self.write_spool_record(spool);
    }

    /// Offers the spool at `head` a routed message that matched one of its filters. The copy that it keeps is put
    /// into `spooled`.
    #[inline(never)]
    pub fn offer_spool(
        &mut self,
        head: QueueIndex,
        held: &Rc<Held>,
        spooled: &mut Option<Rc<Held>>,
    ) -> Option<Offered> {
        let spool = SpoolIndex(head);
        let Spool { plan: Some(plan), muted: false, bypass, .. } = self.queues.spool(spool) else {
            return None;
        };
        let address = &held.message.address;
        let same_root = |filter: &str| filter.split('/').next() == address.split('/').next();
        if address.starts_with('$') && !plan.filters.iter().any(|filter| same_root(filter)) {
            // A leading wildcard spares reserved topics. [MQTT-4.7.2-1]
            return None;
        }
        if bypass.covers(address) {
            return self.offer_bypass(spool, &held.message);
        }
        let interval = plan.flush_interval;
        let unacknowledged = held.message.assurance == Assurance::AtMostOnce;
        if unacknowledged && self.context.ledger.drops_unawaited() {
            // A publisher that waits for no acknowledgement cannot be held back.
            self.count_rejected(spool, Rc::clone(held), LossReason::MemoryBound);
            return Some(Offered::Taken);
        }
        if !self.context.usage().window_admits(stored_bytes_of(held), 0) {
            self.count_rejected(spool, Rc::clone(held), LossReason::FlashQuota);
            return Some(Offered::NoRoom);
        }
        // A quorum queue may have made a transient message awaited, but its confirm does not wait for the spool.
        let is_awaited = held.is_awaited() && !unacknowledged;
        let copy = Message { annotations: None, ..held.message.clone() };
        let diversion = &mut self.queues.spool_mut(spool).diversion;
        if diversion.covers(&copy) {
            diversion.push(copy);
        } else if let Some(copy) =
            self.enter_spool(spool, SpoolLane::Live, copy, Entrance::Routed { is_awaited })
        {
            *spooled = Some(copy);
        } else {
            return Some(Offered::Refused);
        }
        if unacknowledged || interval.is_some() {
            self.flush_within(interval.unwrap_or(UNACKNOWLEDGED_FLUSH));
            return Some(Offered::Taken);
        }
        // The copy is no taker of the original, so only the batch may open the publisher's gate.
        self.context.ledger.dropped(held);
        Some(Offered::TakenDurably { likely: false })
    }

    /// Keeps a copy in memory for a bridge that is connected. For one that is not, the message has no receiver.
    fn offer_bypass(&mut self, spool: SpoolIndex, message: &Message) -> Option<Offered> {
        let bypass = &mut self.queues.spool_mut(spool).bypass;
        bypass.offered += 1;
        if !bypass.is_open {
            return None;
        }
        let mut copy = Message { annotations: None, ..message.clone() };
        copy.annotations.get_or_insert_default().serial = Some(self.take_serial(spool).to_string().into());
        let held = Held::new(copy, self.context.memory);
        self.queues.spool_mut(spool).bypass.push(self.context.now.mono, held, self.context.policy.memory_max);
        Some(Offered::Taken)
    }

    /// Gives a message its serial number and puts it into a lane. `None` when the spool is full and rejects.
    fn enter_spool(
        &mut self,
        spool: SpoolIndex,
        lane: SpoolLane,
        mut message: Message,
        entrance: Entrance,
    ) -> Option<Rc<Held>> {
        message.assurance = Assurance::AtLeastOnce;
        message.priority = 0;
        let has_old_estimate = !message.received_trusted && !has_present_estimate(&message, self.context.now);
        message.annotations.get_or_insert_default().serial.get_or_insert_with(|| {
            let serial = self.take_serial(spool);
            if has_old_estimate {
                self.queues.spool_mut(spool).old_estimates.get_or_insert(serial..serial).end = serial + 1;
            }
            serial.to_string().into()
        });
        if let Some(life_ms) = message.time_to_live_ms.filter(|life_ms| *life_ms <= SHORT_LIFE_MS) {
            let end = self.context.now.mono + Duration::from_millis(life_ms);
            let until = &mut self.queues.spool_mut(spool).short_lived_until;
            *until = (*until).max(Some(end));
        }
        let held = Held::new(message, self.context.memory);
        if matches!(entrance, Entrance::Routed { is_awaited: false }) {
            held.acknowledgement.set(Acknowledgement::Optional);
        }

        let is_alarm = lane == SpoolLane::Live && self.queues.spool_mut(spool).alarms.selects(&held.message);
        let alarm_queue = if is_alarm { self.open_alarm_queue(spool) } else { None };
        let Spool { plan, bounds, queues, .. } = self.queues.spool(spool);
        let rejects = plan.is_some() && bounds.overflow == Overflow::Reject;
        let index = match lane {
            SpoolLane::Receipts => queues.receipts,
            SpoolLane::Live => alarm_queue.unwrap_or_else(|| queues.live()),
            SpoolLane::Replay => queues.replay,
        };
        let has_room = || {
            let (bytes, usage) = (held.charge() as u64, self.context.usage());
            self.queues.spool_has_room(spool, bytes, usage)
                && alarm_queue.is_none_or(|queue| self.queues.crowding(queue, bytes, usage) == Crowding::None)
        };
        let is_refused = lane == SpoolLane::Live && rejects && !has_room();
        if lane == SpoolLane::Live && alarm_queue.is_none() {
            self.account_for_entry(spool, &held.message, entrance);
        }
        let state = self.queues.spool_mut(spool);
        if lane == SpoolLane::Live {
            state.intake.messages += 1;
            state.intake.bytes += held.charge() as u64;
        }
        if state.is_watched.is_some_and(|is_watched| is_watched(&held.message)) {
            state.watched.push(((!is_refused).then_some(lane), held.message.clone()));
        }
        if is_refused {
            self.count_rejected(spool, held, LossReason::QueueBound);
            return None;
        }

        if lane == SpoolLane::Live
            && let Spool { plan: Some(_), bounds, .. } = *state
        {
            // The queue must not make room by itself, since another one may hold an older message.
            self.queues.spool_queue_mut(index).bounds = bounds;
        }
        let offered = self.offer_named(index, &held);
        debug_assert!(matches!(offered, Some(Offered::TakenDurably { .. })), "the spool had room");

        self.queues.spool_mut(spool).entered += 1;
        self.keep_spool_bounds(spool);
        Some(held)
    }

    /// Counts a message that the spool wanted and could not take. MQTT 3 cannot tell its publisher, hence the
    /// receipt.
    fn count_rejected(&mut self, spool: SpoolIndex, held: Rc<Held>, reason: LossReason) {
        self.queues.spool_mut(spool).entered += 1;
        self.account_for_entry(spool, &held.message, Entrance::Routed { is_awaited: held.is_awaited() });
        let live = self.queues.spool_queues(spool).live();
        self.queues.act(live, &mut self.context, |queue, context| {
            queue.lose(context, &Entry::new(held, Assurance::AtMostOnce), reason)
        });
    }

    fn flush_within(&mut self, interval: Duration) {
        let urgency = if self.context.ledger.is_bulky() { Urgency::Now } else { Urgency::Lazy(interval) };
        self.context.ledger.request_commit(self.context.now.mono, urgency);
    }

    /// Gives each segment what the younger ones leave of the bounds, so that the oldest loses first.
    fn keep_spool_bounds(&mut self, spool: SpoolIndex) {
        let Spool { plan: Some(_), bounds, .. } = *self.queues.spool(spool) else { return };
        if bounds.overflow == Overflow::Reject {
            return;
        }
        let mut left = self.keep_alarm_bounds(spool, bounds);
        for at in (0..self.queues.spool_queues(spool).segments.len()).rev() {
            let index = self.queues.spool_queues(spool).segments[at];
            let queue = self.queues.spool_queue_mut(index);
            queue.bounds = left;
            left.messages_max = left.messages_max.saturating_sub(queue.messages);
            left.bytes_max = left.bytes_max.saturating_sub(queue.bytes);
            self.queues.act(index, &mut self.context, Queue::keep_bounds);
        }
    }

    /// Age and overflow go into the segment's record: recovery needs them before the configuration is known.
    pub(super) fn configure_segment(&mut self, spool: SpoolIndex, segment: QueueIndex) {
        let Spool { plan: Some(SpoolPlan { age_max, .. }), bounds, .. } = *self.queues.spool(spool) else {
            return;
        };
        let age_max_ms = age_max.and_then(|age| u64::try_from(age.as_millis()).ok());
        let overflow = (bounds.overflow == Overflow::Reject).then_some(ReadyOverflow::Reject);
        self.queues.spool_queue_mut(segment).bounds = bounds;
        let settings = &mut self.queues.spool_named(segment).options.settings;
        if settings.time_to_live_ms != age_max_ms || settings.overflow != overflow {
            settings.time_to_live_ms = age_max_ms;
            settings.overflow = overflow;
            self.touch_spool_queue(segment);
        }
    }

    fn take_serial(&mut self, spool: SpoolIndex) -> u64 {
        let state = self.queues.spool_mut(spool);
        let serial = state.next_serial;
        state.next_serial += 1;
        if serial + SERIALS_RESERVED / 2 > state.reserved {
            state.reserved = serial + SERIALS_RESERVED;
            self.write_spool_record(spool);
            self.mark_alarm_queue(spool);
            self.context.edit_loss_spans(&self.queues.spool_queue(spool.0).name).account.reserved =
                serial + SERIALS_RESERVED;
        }
        serial
    }

    /// Writes the spool's record into the arguments of its head: the reservation (integer), then the memo.
    fn write_spool_record(&mut self, spool: SpoolIndex) {
        let mut record = Vec::new();
        put_integer(&mut record, self.queues.spool(spool).reserved);
        record.extend_from_slice(&self.queues.spool(spool).memo);
        self.write_arguments(spool.0, record);
    }

    pub(super) fn write_arguments(&mut self, index: QueueIndex, record: Vec<u8>) {
        let name = self.queues.spool_queue(index).name.clone();
        let options = &mut self.queues.spool_named(index).options;
        let before = queue_bytes(&name, options);
        options.arguments = record.into();
        let after = queue_bytes(&name, options);
        self.allowance.refund(before);
        self.allowance.charge(after);
        self.touch_spool_queue(index);
    }

    /// Finds or creates a queue of a spool and hides it from publishers and consumers.
    pub(super) fn open_spool_queue(&mut self, name: &str) -> QueueIndex {
        let index = self.queues.named_queue(name).unwrap_or_else(|| self.create_durable(name));
        self.queues.spool_named(index).owner = Some(Service::Uplink.into());
        self.unbind_target(Target::Queue(index));
        index
    }

    fn create_durable(&mut self, name: &str) -> QueueIndex {
        let options = QueueOptions { durable: true, ..QueueOptions::default() };
        let id = self.context.ledger.queue_id();
        let index = self.insert_named(
            id,
            name,
            Named::new(NamedKind::Plain, options, self.context.now.mono),
            DURABLE,
        );
        self.touch_spool_queue(index);
        index
    }

    fn touch_spool_queue(&mut self, index: QueueIndex) {
        let record = RecordKey::Queue(self.queues.spool_queue(index).id);
        self.context.ledger.touch(self.context.now.mono, record, Urgency::Now);
    }
}

pub(super) fn slot_names(head: &str) -> impl DoubleEndedIterator<Item = String> {
    (1..=SEGMENTS_MAX).map(move |slot| format!("{head}/{slot}"))
}
