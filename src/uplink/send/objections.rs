//! What becomes of a message to which the far end objects: by returning it, refusing it, or hanging up.
//!
//! An objection does not tell whether the message or a setting is at fault. So a message is parked only when
//! it is objected to again after a *witness*: a message that was sent later and was confirmed. Until then it
//! stays in the spool. The first thousand are deferred in memory, and further ones move to the spool's
//! segment for messages set aside, so that the lanes reach whatever stands behind them.
//!
//! Each hang-up costs a connection. A key that has caused several in a row is therefore *barred*: its
//! messages count as objected to without being sent, apart from a trial now and then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use gatewayd_base::message::Message;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Mono;
use gatewayd_broker::Settlement;

use super::postponed::Postponed;
use crate::context::UplinkContext;
use crate::context::parcel::{Load, Parcel};

/// How often an unroutable message is sent before it is parked. The far end may be about to get a binding.
const TRIES_MAX: u8 = 3;
/// How often a message at which the far end fails is sent before it is parked. Such failures come and go.
const FAILED_TRIES_MAX: u8 = 6;
/// The time between those tries, and the shortest time between trials.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// While nothing gets through, the time between the tries of single deferred parcels doubles this often.
const DOUBLINGS_MAX: u32 = 3;
/// The most messages that are deferred in memory. Further rejected messages may stay in the spool beyond `age_max`.
const DEFERRED_MAX: usize = 1000;
/// Deferred messages go back to the spool this often, because only there do bounds and `age_max` reach them.
pub(super) const RELEASE_AFTER: Duration = Duration::from_secs(3600);
/// A key is barred after this many of its messages in a row have ended a connection.
const HANG_UPS_MAX: usize = 3;
/// The time between the trials of a barred key while other messages get through.
const BARRED_FOR: Duration = Duration::from_secs(300);
/// The most keys whose hang-ups are remembered.
const KEYS_MAX: usize = 1000;
/// An uplink that has delivered before counts as blocked when it has had only objections for this long.
const BLOCKED_AFTER: Duration = Duration::from_secs(60);

/// The way in which the far end did not take a parcel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Objection {
    Unroutable,
    Refused,
    /// The far end failed, in the way in which it would if it were broken.
    Failed,
    /// The parcel ended the connection, or its key is barred.
    HangUp,
}

/// The parcels to which the far end has objected, and what those objections have shown.
#[derive(Debug, Default)]
pub(crate) struct Objections {
    /// Deferred parcels that wait for the time of their next try, the oldest first.
    timed: VecDeque<Parcel>,
    /// Deferred parcels that wait for a witness, or for room in the parking queue.
    untimed: VecDeque<Parcel>,
    /// Deferred mail that waits for one recipient.
    pub postponed: Postponed,
    /// The messages and bytes in `timed`, `untimed` and `postponed`.
    load: Load,
    /// The highest number of a confirmed parcel; 0 before the first.
    witness: u64,
    /// The parcels in `untimed` whose first objection has a lower number than this are tried at once.
    retry_below: Option<u64>,
    /// The highest number of a parcel that found no room among the deferred.
    last_set_aside: u64,
    /// The size of the last parcel that found no room in the parking queue.
    unparked: Load,
    hang_ups: BTreeMap<String, HangUps>,
    /// The keys whose last message was not taken, if batches span topics.
    doubted: BTreeSet<String>,
    /// No message of a barred key is sent before this time.
    trial_at: Mono,
    /// When the first parcel in `untimed` is tried, if nothing else is to be sent.
    probe_at: Mono,
    /// The number of such tries since the last witness.
    probes: u32,
    release_at: Mono,
    /// The time of the first objection since the last witness.
    fruitless_since: Option<Mono>,
}

/// The connections that the messages of one key have ended, since the last one that was answered.
#[derive(Debug)]
struct HangUps {
    /// The delivery tag of the last of those messages. The same message again does not count.
    last_tag: Option<u64>,
    /// The sizes of the smallest of those messages in ascending order, filled up with `u64::MAX`. A message below the
    /// last size is not barred, since size may be the reason, and one small message may have met a break of the line.
    sizes: [u64; HANG_UPS_MAX],
    /// [`Objections::witness`] at the first hang-up.
    first_witness: u64,
    /// Set by a hang-up after a witness: the time until which the key is barred although others get through.
    barred_until: Option<Mono>,
}

impl Objections {
    /// The number of deferred messages.
    pub const fn deferred(&self) -> usize {
        self.load.messages
    }

    /// From when on the uplink counts as delivering nothing.
    pub fn blocked_at(&self) -> Option<Mono> {
        let patience = if self.witness == 0 { Duration::ZERO } else { BLOCKED_AFTER };
        self.fruitless_since.map(|since| since + patience)
    }

    /// True when there have been only objections for [`BLOCKED_AFTER`], counted from `start` at the earliest.
    pub fn have_lasted(&self, now: Mono, start: Mono) -> bool {
        self.fruitless_since.is_some_and(|since| since.max(start) + BLOCKED_AFTER <= now)
    }

    /// The next time after `now` at which a deferred parcel is tried.
    pub fn poll_timeout(&self, now: Mono) -> Option<Mono> {
        let retry_at = self.timed.front().map(|parcel| parcel.since + RETRY_AFTER);
        let probe_at = self.untimed.front().map(|_| self.probe_at).filter(|at| *at > now);
        retry_at.into_iter().chain(probe_at).chain(self.postponed.due_at()).min()
    }

    /// When a deferred parcel is next tried, which may be in the past.
    pub fn due_at(&self) -> Option<Mono> {
        let has_witness = self.untimed.iter().any(|parcel| parcel.first_objected < self.retry_below);
        let probe_at = self.untimed.front().map(|_| if has_witness { Mono::ZERO } else { self.probe_at });
        let retry_at = self.timed.front().map(|parcel| parcel.since + RETRY_AFTER);
        retry_at.into_iter().chain(probe_at).chain(self.postponed.due_at()).min()
    }

    /// Gives the messages that have had no objection the first turn on a new connection.
    pub fn connected(&mut self, now: Mono) {
        self.trial_at = now + RETRY_AFTER;
        self.probe_at = self.probe_at.max(self.trial_at);
    }

    /// Notes that the spool is empty, so that nothing fails to get through.
    pub fn emptied(&mut self) {
        self.postponed.reason = None;
        self.fruitless_since = None;
    }

    /// Notes that the far end has answered a parcel and kept the connection.
    pub fn answered(&mut self, parcel: &Parcel) {
        self.hang_ups.remove(parcel.key());
    }

    /// Takes a confirmed parcel as a witness. A loss receipt is none: it has a topic of its own, which may be
    /// the only one that works.
    pub fn confirmed(&mut self, context: &UplinkContext<'_>, parcel: &Parcel) {
        if parcel.first().is_receipt() {
            return;
        }
        self.postponed.confirmed(parcel);
        self.witness = self.witness.max(parcel.number);
        self.doubted.remove(parcel.key());
        self.fruitless_since = None;
        self.probes = 0;
        if !self.untimed.is_empty() && (parcel.objections > 0 || can_park(context, self.unparked)) {
            self.retry_below = self.retry_below.max(Some(self.witness));
        }
    }

    /// Notes that a parcel has ended a connection. True when that is news, so that the next connection can be
    /// expected to get further.
    pub fn hung_up(&mut self, now: Mono, parcel: &Parcel) -> bool {
        if self.hang_ups.len() >= KEYS_MAX && !self.hang_ups.contains_key(parcel.key()) {
            return false;
        }
        let sizes = [u64::MAX; HANG_UPS_MAX];
        let first = HangUps { last_tag: None, sizes, first_witness: self.witness, barred_until: None };
        let known = self.hang_ups.entry(parcel.key().to_owned()).or_insert(first);
        let tag = Some(parcel.first().tag);
        let is_new_message = known.last_tag != tag;
        known.last_tag = tag;
        let mut is_news = is_new_message && parcel.bytes < known.sizes[HANG_UPS_MAX - 1];
        if is_news {
            let at = known.sizes.partition_point(|size| *size <= parcel.bytes);
            known.sizes[at..].rotate_right(1);
            known.sizes[at] = parcel.bytes;
        }
        if self.witness > known.first_witness {
            is_news |= known.barred_until.is_none();
            known.barred_until = Some(now + BARRED_FOR);
        }
        is_news
    }

    /// True when the last message with the parcel's key ended a connection.
    pub fn suspects(&self, parcel: &Parcel) -> bool {
        self.suspects_key(parcel.key())
    }

    pub fn suspects_key(&self, key: &str) -> bool {
        self.hang_ups.contains_key(key)
    }

    /// True when this retained value is deferred, so that it will be sent again in any case.
    pub fn defers(&self, value: &Message) -> bool {
        let mut deferred = self.timed.iter().chain(&self.untimed).map(|parcel| &parcel.first().held.message);
        deferred
            .any(|message| message.retain && message.address == value.address && message.body == value.body)
    }

    /// Keeps the key of a single message that was not taken out of batches with other keys, until it is confirmed.
    /// Otherwise such a batch would fail, and the batches behind it would overtake the other keys' messages.
    pub fn doubt(&mut self, context: &UplinkContext<'_>, parcel: &Parcel) {
        if context.config.batches_span_topics() && self.doubted.len() < KEYS_MAX {
            self.doubted.insert(parcel.key().to_owned());
        }
    }

    /// True when a message should travel alone, since it would probably cost its batch an objection.
    pub fn isolates(&self, parcel: &Parcel) -> bool {
        self.suspects(parcel) || self.doubted.contains(parcel.key())
    }

    /// True when the parcel's key is barred between its trials.
    pub fn is_trial(&self, parcel: &Parcel) -> bool {
        self.hang_ups.get(parcel.key()).is_some_and(|known| parcel.bytes >= known.sizes[HANG_UPS_MAX - 1])
    }

    /// True when the parcel is not worth a connection. A batch always is.
    pub fn bars(&self, now: Mono, parcel: &Parcel) -> bool {
        if parcel.items.len() != 1 {
            return false;
        }
        let Some(known) = self.hang_ups.get(parcel.key()) else { return false };
        let awaits_trial = match known.barred_until {
            Some(until) => now < until.max(self.trial_at),
            // The first witness may mean that a setting was mended, so the key gets a trial at once.
            None => now < self.trial_at && self.witness == known.first_witness,
        };
        awaits_trial && self.is_trial(parcel)
    }

    /// Parks a parcel, defers it or sets it aside. True when it was parked.
    pub fn object(&mut self, context: &mut UplinkContext<'_>, mut parcel: Parcel, how: Objection) -> bool {
        let now = context.now.mono;
        if !parcel.first().is_receipt() {
            self.fruitless_since.get_or_insert(now);
        }
        self.doubt(context, &parcel);
        parcel.is_half = false;
        let has_witness = parcel.first_objected.is_some_and(|number| number < self.witness);
        parcel.first_objected.get_or_insert(parcel.number);
        parcel.objections = parcel.objections.saturating_add(1);
        parcel.is_alone = how == Objection::HangUp;
        parcel.since = now;
        let has_tries_left = match how {
            Objection::Unroutable => parcel.objections < TRIES_MAX,
            Objection::Failed => has_witness && parcel.objections < FAILED_TRIES_MAX,
            Objection::Refused | Objection::HangUp => false,
        };
        if has_witness && !has_tries_left {
            if can_park(context, Load::of(&parcel)) {
                park(context, &parcel);
                return true;
            }
            self.unparked = Load::of(&parcel);
        }

        if !self.reserve_or_set_aside(context, &parcel) {
            return false;
        }
        if has_tries_left {
            self.timed.push_back(parcel);
        } else {
            self.untimed.push_back(parcel);
        }
        false
    }

    /// Defers the copy of a mail until its recipient is tried again. The error is temporary, so it is not parked.
    pub fn postpone(&mut self, context: &mut UplinkContext<'_>, parcel: Parcel) {
        if self.reserve_or_set_aside(context, &parcel) {
            self.postponed.add(context.now.mono, parcel);
        }
    }

    /// Counts a parcel among the deferred. False when there is no room, and it was set aside instead.
    fn reserve_or_set_aside(&mut self, context: &mut UplinkContext<'_>, parcel: &Parcel) -> bool {
        if self.is_full() {
            self.set_aside(context, parcel);
            return false;
        }
        if self.load.messages == 0 {
            self.release_at = context.now.mono + RELEASE_AFTER;
            self.probe_at = self.probe_at.max(context.now.mono + RETRY_AFTER);
        }
        self.load.add(parcel);
        true
    }

    /// The highest number of a parcel that an objection has set aside.
    pub const fn last_set_aside(&self) -> u64 {
        self.last_set_aside
    }

    /// True when no more parcels can be deferred.
    pub const fn is_full(&self) -> bool {
        self.load.is_full(DEFERRED_MAX)
    }

    /// True while the deferred parcels take less than half of their room.
    pub const fn has_much_room(&self) -> bool {
        !Load { messages: 2 * self.load.messages, bytes: 2 * self.load.bytes }.is_full(DEFERRED_MAX)
    }

    /// True when a message that was set aside has somewhere to go if the far end objects again.
    pub fn admits_set_aside(&self, context: &UplinkContext<'_>) -> bool {
        self.has_much_room() || self.witness > self.last_set_aside && can_park(context, self.unparked)
    }

    /// Makes this try the last one for a parcel that was set aside, if there has been a witness since.
    pub const fn recall(&self, parcel: &mut Parcel) {
        if self.last_set_aside > 0 && self.witness > self.last_set_aside {
            parcel.first_objected = Some(self.last_set_aside);
            parcel.objections = TRIES_MAX - 1;
        }
    }

    fn set_aside(&mut self, context: &mut UplinkContext<'_>, parcel: &Parcel) {
        self.last_set_aside = self.last_set_aside.max(parcel.number);
        let queue = parcel.first().queue;
        let replay = context.broker.spool_queues(context.spool).replay;
        if queue == replay || context.broker.set_aside_segment(context.spool) == Some(queue) {
            // The lanes pass over these two queues while there is no room for their messages.
            context.settle(parcel.tags(), Settlement::Return);
            return;
        }
        let is_rejected = true;
        move_aside(context, parcel, is_rejected);
    }

    /// Takes the deferred parcels whose next try is due.
    pub fn take_due(&mut self, context: &mut UplinkContext<'_>) -> VecDeque<Parcel> {
        let now = context.now.mono;
        if self.load.messages > 0 && now >= self.release_at {
            self.release(context);
        }
        let mut due = VecDeque::new();
        if let Some(below) = self.retry_below.take() {
            let is_due = |parcel: &Parcel| parcel.first_objected < Some(below);
            (due, self.untimed) = self.untimed.drain(..).partition(is_due);
            // Probes have rotated them.
            due.make_contiguous().compact_sort_by_key(|parcel| parcel.first_objected);
        }
        while let Some(parcel) = self.timed.pop_front_if(|parcel| parcel.since + RETRY_AFTER <= now) {
            due.push_back(parcel);
        }
        due.extend(self.postponed.take_due(now));
        for parcel in &due {
            self.load.remove(parcel);
        }
        due
    }

    /// Takes one deferred parcel to find out whether the far end has changed its mind, if it is time for that.
    pub fn take_probe(&mut self, now: Mono, wait_max: Duration) -> Option<Parcel> {
        let parcel = self.untimed.pop_front_if(|_| now >= self.probe_at)?;
        self.load.remove(&parcel);
        self.probes = DOUBLINGS_MAX.min(self.probes + 1);
        self.probe_at = now + (RETRY_AFTER * (1 << self.probes)).min(wait_max.max(RETRY_AFTER));
        Some(parcel)
    }

    /// Takes back a deferred parcel whose try the end of a connection has cut short.
    pub fn put_back(&mut self, parcel: Parcel) {
        self.load.add(&parcel);
        self.untimed.push_back(parcel);
    }

    /// Has the parcels that were put back tried at once, if they have their witness.
    pub fn resume(&mut self, context: &UplinkContext<'_>) {
        if can_park(context, self.unparked) {
            self.retry_below = self.retry_below.max(Some(self.witness));
        }
    }

    /// Has the oldest deferred parcel tried at once, and the others when that is confirmed. No key stays barred.
    pub fn retry_oldest(&mut self) {
        self.hang_ups.clear();
        self.untimed.append(&mut self.timed);
        let oldest = self.untimed.iter().filter_map(|parcel| parcel.first_objected).min();
        self.retry_below = self.retry_below.max(oldest.map(|number| number + 1));
    }

    /// Has every deferred parcel tried at once, and bars no key any more.
    pub fn flush(&mut self) {
        self.postponed.flush();
        self.untimed.append(&mut self.timed);
        self.retry_below = Some(u64::MAX);
        self.hang_ups.clear();
        self.doubted.clear();
    }

    /// Returns the deferred messages to their places in the spool.
    pub fn release(&mut self, context: &mut UplinkContext<'_>) {
        self.untimed.extend(self.postponed.take_all());
        context.settle(self.timed.iter().chain(&self.untimed).flat_map(Parcel::tags), Settlement::Requeue);
        self.timed.clear();
        self.untimed.clear();
        self.load = Load::default();
    }
}

/// Moves the messages of a parcel to the end of the spool's segment for messages set aside.
pub(super) fn move_aside(context: &mut UplinkContext<'_>, parcel: &Parcel, is_rejected: bool) {
    context.settle(parcel.tags(), Settlement::Accept);
    for item in parcel.items.iter() {
        context.broker.set_aside(
            context.now,
            context.spool,
            item.queue,
            item.held.message.clone(),
            is_rejected,
        );
    }
}

pub(crate) fn can_park(context: &UplinkContext<'_>, load: Load) -> bool {
    context.broker.parking_has_room(&context.config.parking_queue(), load.messages.max(1), load.bytes)
}

/// Moves the messages of a parcel from the spool to the uplink's parking queue.
pub(crate) fn park(context: &mut UplinkContext<'_>, parcel: &Parcel) {
    let queue = context.config.parking_queue();
    for item in parcel.items.iter() {
        let message = item.message();
        let spans = context.broker.edit_loss_spans(context.now, context.spool);
        let is_published = !item.is_receipt() && !item.is_replayed();
        spans.note_parked(
            context.now,
            is_published.then_some((message.received_at, !message.received_trusted)),
        );
        if item.is_receipt() {
            spans.note_parked_report();
        }
        if item.is_replayed() {
            spans.doubt_backfill();
        }
        context.broker.park(context.now, &queue, message.clone());
    }
    context.settle(parcel.tags(), Settlement::Accept);
}
