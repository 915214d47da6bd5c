//! Finds out whether a far end that defers a message is busy for all topics, or only for that one.
//!
//! The first answers pause the whole uplink. When one message keeps being deferred, a *search* holds its topic back
//! and offers other topics, one message at a time. A confirm makes the topics that were held back
//! [busy topics](super::busy_topics). Without one, all messages return to the spool and the uplink pauses, so their
//! order is kept. A search follows a refusal at once and tries few topics, so a busy far end gets no burst. The search
//! before the next pause skips those topics and goes further, so that any number of deferred messages is passed.

use std::ops::Range;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::units::SECOND;
use gatewayd_broker::Settlement;

use super::Sender;
use super::busy_topics::TOPICS_MAX;
use super::objections::RELEASE_AFTER;
use super::overflow::ready_set_aside;
use crate::context::UplinkContext;
use crate::context::parcel::Parcel;
use crate::terms::reason::Reason;

/// Searches begin when one message has been deferred this often and this long. A rate limit that lets it through
/// sooner would often let another topic through by chance.
const SEARCH_AFTER_PAUSES: u32 = 3;
const SEARCH_AFTER: Duration = SECOND;
/// A search ends at this many refusals, including the one that began it.
const REFUSALS_MAX: usize = 3;
/// Once all topics were tried, they are tried again only at one of so many pauses.
const PAUSES_PER_REPEAT: u32 = 3;
/// The messages that the first search passes. These fit into memory, so a far end that is busy for a moment costs no
/// writes.
const FIRST_MESSAGES: usize = 256;
/// Each further search passes so many times as many. Searches are rarer where the far end names its pauses.
const GROWTH: usize = 2;
const NAMED_GROWTH: usize = 8;
/// Where the far end names its pauses, another topic can only be tried in place of the oldest message. That may cost
/// the order, so it happens after this time, and again whenever the time has doubled.
const NAMED_SEARCH_AFTER: Duration = Duration::from_mins(5);
/// A deferred message of `connected_only` pauses nothing if another message was confirmed within this time.
const CONFIRMED_LATELY: Duration = Duration::from_secs(60);

/// A search for a topic that the far end takes.
#[derive(Debug)]
pub(super) struct Search {
    /// The numbers of the parcels that were in flight behind the first deferred one.
    in_flight: Range<u64>,
    refusals_left: usize,
    messages_left: usize,
    is_named: bool,
    /// If this search finds no further topic, the next one begins again with the first.
    may_repeat: bool,
    /// Another topic was confirmed between two answers that deferred the same message, so no other need be tried.
    has_witness: bool,
    /// When the last deferred parcel was sent, and the far end's reason.
    sent_at: Mono,
    reason: Reason,
}

impl Sender {
    /// Acts on an answer that defers a parcel. The far end may have named a `delay`.
    pub(super) fn deferred(
        &mut self,
        context: &mut UplinkContext<'_>,
        parcel: Parcel,
        reason: &str,
        delay: Option<Duration>,
    ) {
        let now = context.now.mono;
        if parcel.first().bypasses_spool {
            let do_others_pass = self.tally.confirmed_at.is_some_and(|at| now.since(at) < CONFIRMED_LATELY);
            if delay.is_some() || !do_others_pass {
                self.back_off(context, parcel, reason, delay);
            }
            return;
        }
        let takes_others =
            self.throttle.as_ref().is_none_or(|throttle| self.tally.confirmed_at >= Some(throttle.since));
        if takes_others && parcel.items.len() == 1 {
            self.objections.doubt(context, &parcel);
        }
        if self.busy_topics.contains(parcel.key()) {
            self.busy_topics.refused(now, parcel.key(), context.config.backoff, delay);
            let (unsent, others): (Vec<_>, Vec<_>) =
                self.staged.drain(..).partition(|other| other.key() == parcel.key() && other.objections == 0);
            self.staged = others.into();
            self.give_back(context, unsent, Settlement::Release);
            self.busy_topics.hold(parcel);
        } else {
            if self.search.is_none() {
                self.search = self.begin_search(context, &parcel, reason, delay);
            }
            self.pass_over(context, parcel, reason, delay);
        }
        let is_stopped = false;
        self.end_fruitless_search(context, is_stopped);
    }

    /// Counts the answer against the parcel, and returns a search if it is time for one.
    fn begin_search(
        &mut self,
        context: &UplinkContext<'_>,
        parcel: &Parcel,
        reason: &str,
        delay: Option<Duration>,
    ) -> Option<Search> {
        let now = context.now.mono;
        let is_late_answer = self.throttle.as_ref().is_some_and(|throttle| !throttle.ended_before(parcel));
        if is_late_answer || delay == Some(Duration::ZERO) {
            return None;
        }
        let setback = self.setbacks.note(now, parcel);
        setback.pauses += 1;
        let first = *setback.paused_number.get_or_insert(parcel.number);
        let is_witness = |(number, key): &(u64, String)| first < *number && key != parcel.key();
        let has_witness = delay.is_none() && self.pause_witness.as_ref().is_some_and(is_witness);
        let searches = setback.searches;
        let is_due = match delay {
            None => setback.pauses >= SEARCH_AFTER_PAUSES && now.since(setback.since) >= SEARCH_AFTER,
            Some(_) => now.since(setback.since) >= NAMED_SEARCH_AFTER * 2u32.saturating_pow(searches),
        };
        setback.searches += u32::from(is_due);
        // While the far end takes other messages, a second busy topic or the other half of a batch needs no pause.
        let is_likely = self.throttle.is_none()
            && (parcel.is_half || delay.is_none() && self.busy_topics.explains_refusals(now));
        let factor = if delay.is_some() { NAMED_GROWTH } else { GROWTH }.saturating_pow(searches);
        (is_due || is_likely).then(|| Search {
            in_flight: parcel.number + 1..self.next_token + 1,
            refusals_left: if delay.is_some() { 2 + searches as usize } else { REFUSALS_MAX },
            messages_left: FIRST_MESSAGES.saturating_mul(factor),
            is_named: delay.is_some(),
            may_repeat: delay.is_some() || setback.pauses.is_multiple_of(PAUSES_PER_REPEAT),
            has_witness: has_witness && !parcel.key().is_empty(),
            sent_at: parcel.since,
            reason: Reason::new(reason, context.config, parcel.payloads()),
        })
    }

    /// Holds the topic of a deferred parcel back during a search. Without a search, the uplink pauses.
    fn pass_over(
        &mut self,
        context: &mut UplinkContext<'_>,
        parcel: Parcel,
        reason: &str,
        delay: Option<Duration>,
    ) {
        let has_room = self.busy_topics.has_room_for_topic() && self.overflow.key_count() < 2 * TOPICS_MAX;
        let Some(search) = &mut self.search else { return self.back_off(context, parcel, reason, delay) };
        if !has_room || delay.is_some() && !search.is_named {
            search.refusals_left = 0;
            self.tried_topics.clear();
            return self.back_off(context, parcel, reason, delay);
        }
        let was_in_flight = search.in_flight.contains(&parcel.number);
        let has_one_topic = !parcel.spans_topics || parcel.items.len() == 1;
        search.sent_at = parcel.since;
        let counts = !was_in_flight && (has_one_topic || !search.is_named);
        search.refusals_left = search.refusals_left.saturating_sub(usize::from(counts));
        let said = search.reason.clone();
        if delay.is_some() {
            self.pause(context, parcel.since, said.clone(), delay);
        }
        if has_one_topic {
            // The topic's later messages come from the spool again, and then wait behind this one.
            self.release_unsent(context);
            if self.tried_topics.len() < TOPICS_MAX {
                self.tried_topics.insert(parcel.key().to_owned());
            }
            self.busy_topics.insert(parcel.key(), said);
            self.busy_topics.hold(parcel);
            if self.search.take_if(|search| search.has_witness).is_some() {
                self.busy_topics.witnessed(context.now.mono, context.config.backoff);
                self.tried_topics.clear();
                self.throttle = None;
            }
        } else if was_in_flight {
            self.return_to_spool(context, vec![parcel]);
        } else {
            // The first message goes alone. The parts behind it double in length, and follow only if it is confirmed.
            self.halve(parcel);
            while let Some(front) = self.staged.pop_front_if(|front| front.items.len() > 1) {
                self.window.remove(&front);
                self.halve(front);
            }
        }
    }

    /// True while messages are out of the spool only to find out whether the far end is still busy.
    pub fn is_trying_busy_remote(&self) -> bool {
        self.throttle.is_some() && !(self.is_empty() && self.busy_topics.is_empty())
    }

    /// True while the far end is busy, and has not taken the last loss report. The next report can sum up all drops.
    pub fn has_deferred_report(&self, context: &UplinkContext<'_>) -> bool {
        let lane = context.broker.spool_queues(context.spool).receipts;
        self.throttle.is_some()
            && context.broker.status_of_queue(lane).is_some_and(|queue| queue.messages > 0)
    }

    /// True during a search for a topic that an earlier search has tried.
    pub(super) fn search_skips(&self, key: &str) -> bool {
        self.search.is_some() && self.tried_topics.contains(key)
    }

    /// Holds such a topic back without another try.
    pub(super) fn skip_if_tried(&mut self, key: &str) {
        if let Some(search) = &self.search
            && self.search_skips(key)
            && !self.busy_topics.contains(key)
            && self.busy_topics.has_room_for_topic()
        {
            self.busy_topics.insert(key, search.reason.clone());
        }
    }

    /// Notes that a message got through after it had caused a pause, so the far end may be busy for all topics at times.
    pub(super) fn pause_has_helped(&mut self, context: &UplinkContext<'_>) {
        self.tried_topics.clear();
        self.busy_topics.doubt(context.now.mono, context.config.backoff);
    }

    /// Ends the search if the confirmed parcel shows that the far end takes other topics.
    pub(super) fn witness_search(&mut self, context: &UplinkContext<'_>, parcel: &Parcel) {
        let now = context.now.mono;
        self.busy_topics.confirmed(now, parcel);
        if self.throttle.is_some() && !parcel.first().is_receipt() {
            self.pause_witness = Some((parcel.number, parcel.key().to_owned()));
        }
        let is_witness = |search: &mut Search| {
            parcel.number >= search.in_flight.start
                && !parcel.first().is_receipt()
                && !self.busy_topics.is_refused(parcel.key())
        };
        if self.search.take_if(is_witness).is_some() {
            self.busy_topics.witnessed(now, context.config.backoff);
            self.tried_topics.clear();
        }
    }

    pub(super) const fn count_passed_message(&mut self) {
        if let Some(search) = &mut self.search {
            search.messages_left = search.messages_left.saturating_sub(1);
        }
    }

    /// True when the search may take no further message.
    pub(super) fn is_search_spent(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.refusals_left == 0 || search.messages_left == 0)
    }

    /// Pauses the uplink if the search has nothing more to try. `is_stopped` says that the lanes have just yielded nothing.
    pub(super) fn end_fruitless_search(&mut self, context: &mut UplinkContext<'_>, is_stopped: bool) {
        if self.search.is_none() || !self.is_empty() {
            return;
        }
        let open = self.open_lanes(context);
        // A failing flash may never yield the next message.
        let is_at_end = !self.lanes.has_message(context, open) || is_stopped && !context.flash_works;
        let is_over = is_at_end || self.is_search_spent();
        let Some(Search { sent_at, reason, may_repeat, .. }) = self.search.take_if(|_| is_over) else {
            return;
        };
        if is_at_end && may_repeat {
            self.tried_topics.clear();
        }
        let parcels = self.busy_topics.take_unwitnessed();
        self.return_to_spool(context, parcels);
        self.pause(context, sent_at, reason, None);
        self.resume_at = Some(context.now.mono);
    }

    /// Stages the next round of a busy topic, in batches if the uplink has them. False when no topic is due.
    pub(super) fn stage_round(&mut self, context: &mut UplinkContext<'_>, window_max: usize) -> bool {
        let is_under_way = |key: &str| self.sent.iter().any(|parcel| parcel.key() == key);
        let room = window_max.saturating_sub(self.window.messages);
        let has_overflow = |key: &str| self.overflow.contains(key);
        let round = self.busy_topics.take_round(context.now.mono, room, is_under_way, has_overflow);
        let Some(first) = round.first() else { return false };
        if ready_set_aside(context).is_none() {
            self.busy_topics.end_if_caught_up(first.key());
        }

        let batch = context.config.batch;
        let length = self.batch_messages_max.unwrap_or_else(|| usize::from(batch.messages));
        for parcel in round {
            if self.settle_if_superseded(context, &parcel) {
                continue;
            }
            self.window.add(&parcel);
            let may_join = |one: &Parcel| {
                one.objections == 0 && !one.first().is_receipt() && !self.objections.isolates(one)
            };
            let fits = |open: &&mut Parcel| {
                open.items.len() < length
                    && open.bytes + parcel.bytes <= batch.bytes
                    && open.first().queue == parcel.first().queue
                    && may_join(open)
                    && may_join(&parcel)
            };
            match self.staged.back_mut().filter(fits) {
                Some(open) => open.append(parcel),
                None => self.staged.push_back(parcel),
            }
        }
        true
    }

    /// Returns the messages of busy topics to the spool now and then, because only there do its bounds and `age_max`
    /// reach them.
    pub(super) fn refresh_busy_topics(&mut self, context: &mut UplinkContext<'_>) {
        let now = context.now.mono;
        if now >= self.busy_release_at && self.search.is_none() && !self.overflow.is_passing() {
            self.busy_release_at = now + RELEASE_AFTER;
            let parcels = self.busy_topics.take_all(now + SECOND);
            self.return_to_spool(context, parcels);
            self.is_busy_topics_turn = false;
        }
    }

    /// Counts the messages that only wait for the time of a busy topic.
    pub fn poll_busy_topics(&mut self, context: &UplinkContext<'_>) {
        let now = context.now.mono;
        self.resting = 0;
        if self.busy_topics.is_empty() {
            self.busy_release_at = now + RELEASE_AFTER;
            return;
        }
        let open = self.open_lanes(context);
        if self.search.is_none() && self.busy_topics.due_at().is_some_and(|at| now < at) {
            let replay = context.broker.queue_facts(context.broker.spool_queues(context.spool).replay);
            let closed = [
                ready_set_aside(context).filter(|_| !open.set_aside),
                replay.map(|facts| facts.ready).filter(|_| !open.replay),
            ];
            self.resting = self.busy_topics.load().messages + closed.into_iter().flatten().sum::<usize>();
        }
    }

    /// Forgets the search and the busy topics, and returns their messages to the spool.
    pub(super) fn release_busy_topics(&mut self, context: &mut UplinkContext<'_>) {
        let parcels = std::mem::take(&mut self.busy_topics).take_all(Mono::ZERO);
        self.return_to_spool(context, parcels);
        self.search = None;
        self.resting = 0;
    }

    /// Returns parcels that are not in the window to their places in the spool.
    fn return_to_spool(&mut self, context: &mut UplinkContext<'_>, parcels: Vec<Parcel>) {
        parcels.iter().for_each(|parcel| self.note_returned(parcel));
        let (sent, unsent): (Vec<_>, Vec<_>) =
            parcels.into_iter().partition(|parcel| parcel.first().redelivered);
        context.settle(sent.iter().flat_map(Parcel::tags), Settlement::Requeue);
        context.settle(unsent.iter().flat_map(Parcel::tags), Settlement::Release);
    }
}
