//! The sending half of an uplink: the window of messages in flight, and what each answer of the far end does.
//!
//! ```text
//! spool -> gathering -> staged -> sent -> confirmed:  settled in the spool
//!                         ^        |----> throttled:  requeued in the spool, or see `search`
//!                         '- deferred <-' objected:   see `objections`
//! ```
//!
//! A confirmed message counts against the window until its settlement is on flash, so a power cut repeats no
//! more messages than a broken connection does.

mod answers;
mod busy_topics;
mod byte_window;
mod clock_wait;
mod confirmations;
mod connected_only;
pub(crate) mod estimates;
mod gathering;
pub(crate) mod lanes;
mod limit;
mod line_window;
mod meaning;
pub(crate) mod objections;
mod overflow;
mod pace;
mod packing;
pub(crate) mod postponed;
mod search;
mod setbacks;
pub(crate) mod sources;
mod staging;
mod tally;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::message::Message;
use gatewayd_base::time::{Mono, earliest};
use gatewayd_broker::mutation::{Mutation, is_injected};
use gatewayd_broker::{QueueIndex, Settlement};
use gatewayd_config::uplink::{BridgeTopic, Uplink};

use crate::alarms::Alarms;
use crate::connect::Connection;
use crate::context::discards::Unrouted;
use crate::context::filters::is_outdated_copy;
use crate::context::parcel::{Item, Load, Parcel};
use crate::context::unsynced::UnsyncedSerials;
use crate::context::{Shared, UplinkContext};
use crate::link::{Offer, Token};
use crate::terms::SendLimit;
use crate::terms::reason::Reason;
use busy_topics::BusyTopics;
pub(crate) use confirmations::Confirmations;
use estimates::Estimates;
use gathering::EarlyBatches;
use lanes::Lanes;
use line_window::LineWindow;
use objections::{Objection, Objections};
use overflow::Overflow;
use pace::Pace;
use search::Search;
use setbacks::Setbacks;
use tally::Tally;

/// No further message is encoded while this much output waits for the socket.
const OUTPUT_BYTES_MAX: usize = 64 * 1024;
/// After this many connections have ended at one message, or without a confirm, parcels are sent singly.
const CUTS_BEFORE_SINGLES: u8 = 2;
/// A message counts as the cause when this many connections have ended at it.
const CUTS_MAX: u8 = 4;
/// The watchdog adds to the key `stall` the time that the oldest parcel takes at this speed, since the socket
/// hides how far the parcel has come. The time doubles with each connection that has ended at that parcel.
const SLOWEST_BYTES_PER_MS: u64 = 1;
/// A far end that limits the rate has ignored a parcel if that has no answer after this time and a few round
/// trips.
const IGNORED_AFTER: Duration = Duration::from_secs(3);
const IGNORED_AFTER_ROUND_TRIPS: u32 = 4;
/// After this many messages in a row that are not sent, the sender lets the rest of the gateway run.
const UNSENT_PER_TURN_MAX: usize = 1000;

/// A pause that the far end has asked for. It is kept until a parcel sent after the pause is confirmed, so
/// that repeated requests make the pauses longer.
#[derive(Clone, Debug)]
pub(crate) struct Throttle {
    pub reason: Reason,
    /// The number of pauses in a row before this one.
    repeats: u32,
    /// When the first of those began.
    since: Mono,
    until: Mono,
    /// The far end has named its length.
    is_named: bool,
    /// When the other URLs are tried again, if the uplink has come back to this pause from them.
    pub leaves_at: Option<Mono>,
}

/// The answers since the last confirm by which the far end has failed.
#[derive(Debug, Default)]
struct Failures {
    in_a_row: u32,
    since_pause: u32,
}

/// The confirmed messages whose settlements are in one batch of the store.
#[derive(Debug)]
struct Unsynced {
    batch: BatchNumber,
    messages: usize,
}

/// Takes messages from an uplink's spool, sends them, and keeps each until the far end has answered.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Sender {
    pub tally: Tally,
    /// When the most recently confirmed parcel was sent.
    pub confirmed_sent_at: Mono,
    pub confirmations: Confirmations,
    pub throttle: Option<Throttle>,
    pub objections: Objections,
    pub busy_topics: BusyTopics,
    overflow: Overflow,
    search: Option<Search>,
    /// The keys that the far end has deferred in the fruitless searches so far.
    tried_topics: BTreeSet<String>,
    /// The number and the key of the last parcel that was confirmed during a pause, or as the first after one.
    pause_witness: Option<(u64, String)>,
    /// The messages that only wait for the next try of a busy topic.
    pub resting: usize,
    /// When the messages of busy topics next go back to the spool.
    busy_release_at: Mono,
    /// The last parcel came from the spool, so a busy topic may go next.
    is_busy_topics_turn: bool,
    pub alarms: Alarms,
    pub estimates: Estimates,
    pub unrouted: Unrouted,
    /// The number of the last parcel that had no subscriber.
    last_discarded: u64,
    pub unsynced_serials: UnsyncedSerials,
    /// The far end has taken nothing through several pauses or tries, so that another URL is worth a try.
    pub wants_other_url: bool,
    /// When objections last called for another URL.
    url_left_at: Mono,
    /// The pause that each URL had named when it was left, by the index of the URL.
    named_pauses: BTreeMap<usize, Throttle>,
    /// The earlier lines of a bridge's `topics`.
    pub former_topics: Vec<BridgeTopic>,
    pace: Pace,
    line_window: LineWindow,
    /// Why [`Sender::send`] has last stopped.
    limit: Option<SendLimit>,
    pub lanes: Lanes,
    /// The last message that was taken came from the bypass.
    is_spools_turn: bool,
    /// Parcels that are still being filled, by queue and key.
    gathering: BTreeMap<(QueueIndex, String), Parcel>,
    /// Single messages that wait under `linger`, the oldest first, and their size.
    lingering: Vec<Parcel>,
    lingering_bytes: u64,
    early_batches: EarlyBatches,
    /// When all parcels in `gathering` and `lingering` are staged.
    gather_until: Option<Mono>,
    /// Unfinished parcels went back to the spool, and have had their wait when they are gathered again.
    has_waited: bool,
    /// Parcels that are ready for the link, in the order in which they leave.
    staged: VecDeque<Parcel>,
    /// Parcels that wait for the far end's answer, the oldest first. A parcel's token is its number less 1.
    sent: VecDeque<Parcel>,
    /// The messages and bytes in `gathering`, `lingering`, `staged` and `sent`.
    window: Load,
    /// Confirmed messages whose settlements may not be on flash yet, the oldest batch first.
    unsynced: VecDeque<Unsynced>,
    next_token: u64,
    /// The lowest and the highest serial number that a bridge has sent since the start.
    sent_serials: Option<(u64, u64)>,
    /// While the cause of an objection is sought, few parcels are in flight, until this many messages have been
    /// answered. Each connection begins with one parcel, and each confirm doubles their number.
    singles_left: usize,
    search_doublings: u32,
    /// The reason why a connection ended with unconfirmed messages. It is cleared once a message is
    /// confirmed, or no message waits.
    pub unconfirmed: Option<Reason>,
    setbacks: Setbacks,
    /// The connections in a row that have ended with messages in flight, and had no confirm.
    fruitless_cuts: u8,
    /// Until when the line counts as one that breaks by itself.
    unsteady_until: Mono,
    failures: Failures,
    /// The length of batches after a gateway at the far end has had no room for longer ones.
    batch_messages_max: Option<usize>,
    /// The far end has named the message at which it ends this connection, and that was news.
    has_found_cause: bool,
    /// The time from which the watchdog measures a stall.
    progress_at: Mono,
    /// The bytes of the output that the socket must take before it has all of the oldest parcel.
    unwritten_bytes: usize,
    /// When sending goes on by itself after a pause.
    resume_at: Option<Mono>,
}

impl Throttle {
    /// True when the parcel left after the pause, so that its answer tells how the far end does now.
    fn ended_before(&self, parcel: &Parcel) -> bool {
        self.until <= parcel.since
    }
}

impl Sender {
    /// The number of messages that were sent and have no answer yet.
    pub fn in_flight(&self) -> usize {
        self.sent.iter().map(|parcel| parcel.items.len()).sum()
    }

    /// True while a parcel waits for its answer.
    pub fn has_in_flight(&self) -> bool {
        !self.sent.is_empty()
    }

    /// True while an alarm waits for its answer.
    pub fn has_alarm_in_flight(&self) -> bool {
        self.sent.iter().any(|parcel| parcel.items.iter().any(|item| item.is_alarm))
    }

    /// True when no message is gathered, staged or in flight.
    pub const fn is_empty(&self) -> bool {
        self.window.messages == 0
    }

    /// True when every one of the spool's `waiting` messages has been taken from it.
    pub fn has_caught_up(&self, waiting: u64) -> bool {
        let taken = self.window.messages + self.objections.deferred() + self.resting;
        waiting <= taken as u64 && waiting <= (taken - self.unspooled_in_window()) as u64
    }

    /// When one of the spool's `waiting` messages may next be sent.
    pub fn work_at(&self, waiting: u64) -> Option<Mono> {
        let has_fresh = waiting > (self.objections.deferred() + self.resting) as u64;
        let due_at = || earliest(&[self.objections.due_at(), self.busy_topics.due_at()]);
        let at = if has_fresh { Mono::ZERO } else { due_at()? };
        Some(at.max(self.not_before()))
    }

    /// When [`Sender::send`] has something to do without any input.
    pub fn poll_timeout(&self, now: Mono) -> Option<Mono> {
        let busy_topic_at = self.busy_topics.poll_timeout(now);
        earliest(&[self.gather_until, self.objections.poll_timeout(now), busy_topic_at, self.resume_at])
    }

    /// When the link counts as stalled. Only the oldest parcel matters: answers to later ones do not make up
    /// for a missing answer.
    pub fn stalls_at(&self, config: &Uplink) -> Option<Mono> {
        if is_injected(Mutation::NoWatchdog) {
            return None;
        }
        let oldest = self.sent.front().or_else(|| self.waiting_for_credit())?;
        let doublings = self.setbacks.cuts(oldest).min(CUTS_MAX);
        let transfer_time = Duration::from_millis((oldest.bytes << doublings) / SLOWEST_BYTES_PER_MS);
        Some(self.progress_at + self.patience(config) + transfer_time)
    }

    /// How long the oldest parcel may go without an answer.
    pub fn patience(&self, config: &Uplink) -> Duration {
        match self.tally.round_trip {
            Some(round_trip) if self.pace.may_be_over_limit() && config.protocol.is_mqtt() => {
                config.stall.min(IGNORED_AFTER + round_trip * IGNORED_AFTER_ROUND_TRIPS)
            }
            _ => config.stall,
        }
    }

    /// Notes that the socket has taken `count` bytes. That is progress while they belong to the oldest parcel.
    pub const fn written(&mut self, now: Mono, count: usize) {
        if self.unwritten_bytes > 0 && count > 0 {
            self.reset_watchdog(now);
        }
        self.unwritten_bytes = self.unwritten_bytes.saturating_sub(count);
    }

    /// The next staged parcel, unless the sender itself is pausing.
    fn waiting_for_credit(&self) -> Option<&Parcel> {
        if self.resume_at.is_some() { None } else { self.staged.front() }
    }

    /// Keeps the time until `now` from counting as a stall.
    pub const fn reset_watchdog(&mut self, now: Mono) {
        self.progress_at = now;
    }

    /// True for a message that this bridge has sent, and that the far end returns although it was asked not to. The
    /// serial number tells it from that of another gateway with the same name.
    pub fn is_echo(&self, context: &UplinkContext<'_>, message: &Message) -> bool {
        let Some((lowest, highest)) = self.sent_serials else { return false };
        let Shared { gateway_id, protocols, .. } = &*context.shared;
        let id = protocols.last_id(message).unwrap_or_default();
        let serial = id.strip_prefix(&format!("{gateway_id}/{}/", context.config.name));
        // The identifier of a batch goes on after the serial number of its first message.
        let is_own = serial
            .and_then(|rest| rest.split('+').next()?.parse().ok())
            .is_some_and(|serial| (lowest..=highest).contains(&serial));
        is_own && protocols.path_of(message).is_some_and(|path| path.rsplit(',').next() == Some(gateway_id))
    }

    /// Remembers the pause of a URL that is being left, if the far end has named it.
    pub fn keep_pause(&mut self, url_index: usize) {
        if let Some(throttle) = self.throttle.as_mut().filter(|throttle| throttle.is_named) {
            throttle.leaves_at = None;
            self.named_pauses.insert(url_index, throttle.clone());
        }
    }

    /// Goes on with the pause of a URL to which the uplink has come back early.
    pub fn resume_pause(&mut self, now: Mono, url_index: usize) {
        if let Some(throttle) = self.named_pauses.get(&url_index).filter(|throttle| now < throttle.until) {
            let leaves_at = Some(now + answers::NAMED_PAUSES_MAX).filter(|at| *at < throttle.until);
            self.throttle = Some(Throttle { leaves_at, ..throttle.clone() });
        }
    }

    /// The end of the last pause for which the first URL was left.
    pub fn first_url_busy_until(&self) -> Mono {
        self.named_pauses.get(&0).map_or(Mono::ZERO, |throttle| throttle.until)
    }

    /// Ends the present pause, because the next parcel goes to another URL.
    pub const fn end_pause(&mut self, now: Mono) {
        if let Some(throttle) = &mut self.throttle {
            throttle.until = now;
        }
    }

    /// True when the far end's last answer was a failure that may be its own.
    pub const fn is_failing(&self) -> bool {
        self.failures.in_a_row > 0
    }

    /// Spools the alarms whose present state is due to be sent again.
    pub fn restate_alarms(&mut self, context: &mut UplinkContext<'_>) {
        let parcels = || self.gathering.values().chain(&self.lingering).chain(&self.staged).chain(&self.sent);
        let is_under_way = |topic: &str| {
            parcels().flat_map(|parcel| parcel.items.iter()).any(|item| *item.held.message.address == *topic)
        };
        self.alarms.poll(context, is_under_way);
    }

    /// True when each message in the spool's first lane has met an objection, or none is there.
    pub fn is_first_lane_clear(&self, context: &UplinkContext<'_>) -> bool {
        let lane = context.broker.spool_queues(context.spool).receipts;
        context.broker.queue_facts(lane).is_some_and(|facts| facts.ready == 0)
            && !self.items_in_window().any(|item| item.queue == lane)
            && self.search.is_none()
    }

    fn items_in_window(&self) -> impl Iterator<Item = &Item> {
        let parcels = self.gathering.values().chain(&self.lingering).chain(&self.staged).chain(&self.sent);
        parcels.flat_map(|parcel| parcel.items.iter())
    }

    /// Ends every wait except those for the bandwidth cap and the rate.
    pub fn flush(&mut self, now: Mono) {
        self.reset_watchdog(now);
        self.stage_gathered();
        self.objections.flush();
        self.busy_topics.flush(now);
        self.overflow.pass_not_before = now;
        self.named_pauses.clear();
        self.throttle = None;
    }

    /// Sends as much as the window, the link's credit, the throttle and the bandwidth cap allow. Without
    /// `takes_more` it only sends what it has taken from the spool already.
    pub fn send(&mut self, context: &mut UplinkContext<'_>, connection: &mut Connection, takes_more: bool) {
        let now = context.now.mono;
        if self.sent.is_empty() && self.waiting_for_credit().is_none() {
            self.reset_watchdog(now);
        }
        self.resume_at = None;
        let takes_more = takes_more || self.search.is_some();
        self.refresh_busy_topics(context);
        for parcel in self.objections.take_due(context) {
            if !self.settle_if_superseded(context, &parcel) {
                self.stage(parcel);
            }
        }
        if !takes_more || self.gather_until.is_some_and(|until| until <= now) {
            self.stage_gathered();
        }

        let in_flight_max = usize::from(context.config.in_flight);
        let unsynced = self.await_settlements(context);
        let window_max = if takes_more { in_flight_max.saturating_sub(unsynced) } else { 0 };
        self.limit = self.fill_window(context, connection, window_max);
        self.end_fruitless_search(context, self.resume_at.is_none());
        self.poll_busy_topics(context);
    }

    /// Settles a parcel that has waited if it holds only reminders that are needless by now. True if so.
    fn settle_if_superseded(&mut self, context: &mut UplinkContext<'_>, parcel: &Parcel) -> bool {
        let is_superseded = parcel.items.iter().all(|item| self.alarms.is_superseded_reminder(context, item));
        if is_superseded {
            self.tally.confirmed += parcel.items.len() as u64;
            context.settle(parcel.tags(), Settlement::Accept);
        }
        is_superseded
    }

    /// Sends parcels until a limit is met, and returns that limit.
    fn fill_window(
        &mut self,
        context: &mut UplinkContext<'_>,
        connection: &mut Connection,
        window_max: usize,
    ) -> Option<SendLimit> {
        let now = context.now.mono;
        let mut unsent = 0;
        while connection.wire.output.len() < OUTPUT_BYTES_MAX {
            let not_before = self.not_before();
            if now < not_before {
                self.resume_at = Some(not_before);
                return Some(self.limit_of_wait(now, context.config));
            }
            // This comes before the next message is chosen, since an alarm may arrive in the meantime.
            if self.line_window.is_full(context.config) {
                let is_all_used = self.window.messages >= usize::from(context.config.in_flight);
                return Some(if is_all_used { SendLimit::InFlight } else { SendLimit::Line });
            }

            self.stage_before_retries(context, window_max);
            self.stage_next(context, window_max);
            if self.withhold_staged(context) {
                unsent += 1;
                if unsent == UNSENT_PER_TURN_MAX {
                    self.resume_at = Some(now);
                    return None;
                }
                continue;
            }
            if self.sent.len() >= usize::from(context.config.in_flight) {
                return Some(SendLimit::InFlight);
            }
            if self.awaits_answer()
                || self.staged.front().is_some_and(|parcel| self.unsynced_serials.delay(context, parcel))
                || self.staged.front_mut().is_some_and(|parcel| self.estimates.stamp(context, parcel))
            {
                return None;
            }

            let Some(parcel) = self.offer_staged(context, connection) else {
                return self.limit_of_offer(window_max);
            };
            if self.sent.is_empty() {
                self.unwritten_bytes = connection.wire.output.len();
            }
            self.record_sent(context, parcel);
        }
        Some(SendLimit::Line)
    }

    /// Takes the first staged parcel out of the window if it is not to be sent. True if so.
    fn withhold_staged(&mut self, context: &mut UplinkContext<'_>) -> bool {
        // This is asked at the last moment, since the bypass or the far end may bring a newer value at any time.
        if let Some(parcel) = self.staged.pop_front_if(|parcel| {
            parcel.items.len() == 1 && is_outdated_copy(context, &parcel.first().held.message)
        }) {
            self.window.remove(&parcel);
            self.tally.confirmed += 1;
            context.settle(parcel.tags(), Settlement::Accept);
            return true;
        }
        let is_withdrawn = |item: &Item| self.alarms.is_withdrawn_summary(&item.held.message);
        if let Some(parcel) = self.staged.pop_front_if(|parcel| parcel.items.iter().all(is_withdrawn)) {
            self.window.remove(&parcel);
            self.tally.withdrawn += parcel.items.len() as u64;
            context.settle(parcel.tags(), Settlement::Accept);
            return true;
        }
        let now = context.now.mono;
        let Some(parcel) = self.staged.pop_front_if(|parcel| self.objections.bars(now, parcel)) else {
            return false;
        };
        self.window.remove(&parcel);
        self.object(context, Parcel { number: self.next_token, ..parcel }, Objection::HangUp);
        true
    }

    /// True when the next parcel must not be in flight together with those that are.
    fn awaits_answer(&self) -> bool {
        let Some(oldest) = self.sent.front() else { return false };
        let is_alone = |parcel: &Parcel| {
            parcel.is_alone
                || self.objections.suspects(parcel)
                || self.setbacks.cuts(parcel) >= CUTS_BEFORE_SINGLES
        };
        let is_search_full =
            self.singles_left > 0 && self.sent.len() >= 2usize.saturating_pow(self.search_doublings);
        is_search_full
            || self.search.is_some()
            || is_alone(oldest)
            || self.staged.front().is_some_and(is_alone)
    }

    /// The earliest time at which the pace and the throttle allow a parcel.
    pub fn not_before(&self) -> Mono {
        match &self.throttle {
            Some(throttle) => self.pace.not_before().max(throttle.until),
            None => self.pace.not_before(),
        }
    }

    /// Returns the number of confirmed messages that stay in the window until their settlements are on flash,
    /// and asks for a sync when they take up too much of it.
    ///
    /// The uplink does not wait for a flash that fails, is over its budget, or is only synced at intervals.
    fn await_settlements(&mut self, context: &mut UplinkContext<'_>) -> usize {
        let config = context.config;
        if !context.flash_works || config.flush_interval().is_some() {
            self.unsynced.clear();
            return 0;
        }
        let persisted = context.broker.persisted_batch();
        self.unsynced.retain(|unsynced| unsynced.batch > persisted);
        let messages: usize = self.unsynced.iter().map(|unsynced| unsynced.messages).sum();

        let room_wanted = usize::from(config.batch.messages.max(config.in_flight / 2));
        let lacks_room = messages + room_wanted > usize::from(config.in_flight);
        let open_batch = context.broker.open_batch();
        let waits_for_open_batch = self.unsynced.back().is_some_and(|newest| newest.batch == open_batch);
        // While all that waits fits the window, the settlements can go with the publishers' next batch.
        let fills_window = || {
            context.broker.spool_account(context.spool).waiting + messages as u64 >= config.in_flight.into()
        };
        if lacks_room && waits_for_open_batch && fills_window() {
            let is_within_budget = context.broker.hurry_batch(context.now);
            if !is_within_budget {
                self.unsynced.clear();
                return 0;
            }
        }
        messages
    }

    /// Stages a parcel that was deferred.
    fn stage(&mut self, parcel: Parcel) {
        self.window.add(&parcel);
        self.staged.push_back(parcel);
    }

    /// Offers the first staged parcel to the link, and returns it if the link took it. `None` means that
    /// nothing is staged or that the link has no credit.
    fn offer_staged(
        &mut self,
        context: &mut UplinkContext<'_>,
        connection: &mut Connection,
    ) -> Option<Parcel> {
        let token = Token(self.next_token);
        let bytes_before = connection.wire.output.len();
        let offer = loop {
            if let Some(offer) = self.staged.front_mut()?.offer(context, token, connection) {
                break offer;
            }
            let oversized = self.staged.pop_front()?;
            if oversized.goes_singly {
                oversized.into_singles().into_iter().rev().for_each(|single| self.staged.push_front(single));
            } else {
                self.window.remove(&oversized);
                self.halve(oversized);
            }
        };
        if offer == Offer::Full {
            return None;
        }
        connection.has_sent = true;
        self.pace.sent(context.now.mono, context.config, connection.wire.output.len() - bytes_before);
        self.staged.pop_front()
    }

    /// Keeps a parcel that the link has taken, under the token with which it was offered.
    fn record_sent(&mut self, context: &mut UplinkContext<'_>, mut parcel: Parcel) {
        let now = context.now.mono;
        if is_injected(Mutation::SettleBeforeConfirm) {
            context.settle(parcel.tags(), Settlement::Accept);
        }
        for item in parcel.items.iter_mut() {
            self.tally.repeated += u64::from(item.is_sent || item.redelivered && context.take_returned());
            (item.is_sent, item.redelivered) = (true, true);
            if context.config.protocol.is_mqtt()
                && let Ok(serial) = item.serial().parse()
            {
                let (lowest, highest) = self.sent_serials.unwrap_or((serial, serial));
                self.sent_serials = Some((lowest.min(serial), highest.max(serial)));
            }
        }
        if self.sent.is_empty() {
            self.reset_watchdog(now);
        }
        parcel.packed = None;
        parcel.since = now;
        parcel.number = self.next_token + 1;
        self.line_window.sent(&parcel);
        self.sent.push_back(parcel);
        self.next_token += 1;
    }

    /// A token for a message that is no parcel.
    pub const fn take_token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token - 1)
    }

    /// Counts such a message against the rate and the bandwidth cap.
    pub fn count_against_rate(&mut self, now: Mono, config: &Uplink, bytes: usize) {
        self.pace.sent(now, config, bytes);
    }

    /// Forgets what was learned about the far end, because the uplink's settings have changed.
    pub fn reconfigured(&mut self) {
        *self = Self {
            tally: std::mem::take(&mut self.tally),
            confirmations: std::mem::take(&mut self.confirmations),
            unsynced: std::mem::take(&mut self.unsynced),
            alarms: std::mem::take(&mut self.alarms),
            estimates: std::mem::take(&mut self.estimates),
            unsynced_serials: std::mem::take(&mut self.unsynced_serials),
            next_token: self.next_token,
            sent_serials: self.sent_serials,
            ..Self::default()
        };
    }
}
