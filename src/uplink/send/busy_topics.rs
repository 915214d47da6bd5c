//! The topics that the far end defers while it confirms others, as a broker does when one of its queues is full.
//!
//! The messages of such a topic wait here in their order, and are never parked. Only the oldest one is retried, ever
//! more slowly. Once that is confirmed, the others follow in growing *rounds*. A round waits for the answers to the
//! round before, so a queue that is soon full again refuses few messages. What does not fit into memory waits in
//! [`super::overflow`].

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_broker::QueueIndex;
use gatewayd_config::uplink::{Backoff, Uplink};

use crate::alarms::rank_of;
use crate::context::parcel::{Load, Parcel};
use crate::terms::reason::Reason;

/// The most topics that wait. A further one pauses the whole uplink.
pub(super) const TOPICS_MAX: usize = 1000;
/// The messages that wait in memory. Alarms and replays may take twice as much.
pub(super) const ROOM: Load = Load { messages: 500, bytes: 512 << 10 };
/// No further topic waits while the messages in memory have this size.
const BYTES_MAX: u64 = 4 << 20;
/// A round has one message, and one more for each so many confirms since the topic's last refusal.
const CONFIRMS_PER_GROWTH: usize = 8;
/// A topic is *proven* to be busy by itself after this many refusals in a row, each after a confirm of another topic.
const PROOFS: u8 = 4;
/// How long [`BusyTopics::doubt`] lasts.
const DOUBTED_FOR: Duration = Duration::from_secs(60);
/// The most topics that the status names.
const NAMED_MAX: usize = 3;

/// The waiting topics, by their keys.
#[derive(Debug, Default)]
pub(crate) struct BusyTopics {
    topics: BTreeMap<String, Topic>,
    load: Load,
    /// The earliest `retry_at`.
    due_at: Option<Mono>,
    /// The messages have gone back to the spool, so until this time no topic is forgotten for lack of them.
    kept_until: Mono,
    /// The parcels of any topic that were confirmed.
    confirms: u64,
    /// Until this time, a refusal of any topic may come from a rate limit.
    doubted_until: Mono,
}

#[derive(Debug)]
struct Topic {
    /// Single messages, the oldest first.
    parcels: VecDeque<Parcel>,
    /// `None` until another topic is confirmed, since the far end may be busy for all of them.
    retry_at: Option<Mono>,
    delay: Duration,
    /// The far end has named the time of the next try.
    is_delay_named: bool,
    /// The messages that were confirmed since the last refusal.
    confirmed: usize,
    /// The refusals that count towards [`PROOFS`], and [`BusyTopics::confirms`] at the last refusal.
    proofs: u8,
    confirms_at_refusal: u64,
    reason: Reason,
}

impl Topic {
    fn is_due(&self, now: Mono) -> bool {
        self.retry_at.is_some_and(|at| at <= now)
    }

    const fn round_length(&self) -> usize {
        1 + self.confirmed / CONFIRMS_PER_GROWTH
    }
}

impl BusyTopics {
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    pub fn contains(&self, key: &str) -> bool {
        self.topics.contains_key(key)
    }

    /// True when a topic is proven, and nothing suggests that the far end is also busy for all topics at times.
    pub fn explains_refusals(&self, now: Mono) -> bool {
        now >= self.doubted_until && self.topics.values().any(|topic| topic.proofs >= PROOFS)
    }

    pub const fn load(&self) -> Load {
        self.load
    }

    /// When a topic is next tried, which may be in the past. `None` unless other topics were confirmed.
    pub const fn due_at(&self) -> Option<Mono> {
        self.due_at
    }

    /// The next such time after `now`.
    pub fn poll_timeout(&self, now: Mono) -> Option<Mono> {
        match self.due_at? {
            at if at > now => Some(at),
            _ => self.topics.values().filter_map(|topic| topic.retry_at).filter(|at| *at > now).min(),
        }
    }

    /// Names the topics that wait, with the far end's reason.
    pub fn describe(&self) -> Option<String> {
        let waiting =
            || self.topics.iter().filter(|(_, topic)| topic.retry_at.is_some() && topic.confirmed == 0);
        let (_, first) = waiting().next()?;
        let keys: Vec<_> = waiting().take(NAMED_MAX).map(|(key, _)| key.as_str()).collect();
        let reason = first.reason.clone().about(&keys.join(", "));
        Some(match waiting().count() {
            1 => format!("a topic is deferred: {reason}"),
            count => format!("{count} topics are deferred: {reason}"),
        })
    }

    /// True while memory has room for a message. A small spool gives less, because its bounds cannot drop these.
    pub fn has_room(&self, config: &Uplink) -> bool {
        let Load { messages, bytes } = self.load;
        let is_small_part = 4 * messages as u64
            <= config.messages_max.unwrap_or(Uplink::DEFAULT_MESSAGES).into()
            && 4 * bytes <= config.bytes_max.unwrap_or(Uplink::DEFAULT_BYTES);
        messages < ROOM.messages && bytes < ROOM.bytes && is_small_part
    }

    /// True while the larger room is not used up. Refused messages may have taken `in_flight` places of it.
    pub fn has_spare_room(&self, config: &Uplink) -> bool {
        self.load.messages < 2 * ROOM.messages + usize::from(config.in_flight)
            && self.load.bytes < BYTES_MAX / 2
    }

    pub fn has_room_for_topic(&self) -> bool {
        self.topics.len() < TOPICS_MAX && self.load.bytes < BYTES_MAX
    }

    /// The messages of a topic that are in memory.
    pub fn parcels(&self, key: &str) -> impl Iterator<Item = &Parcel> {
        self.topics.get(key).into_iter().flat_map(|topic| &topic.parcels)
    }

    /// How many of the messages in memory come from this queue of the spool.
    pub fn messages_from(&self, queue: QueueIndex) -> u64 {
        let parcels = self.topics.values().flat_map(|topic| &topic.parcels);
        parcels.filter(|parcel| parcel.first().queue == queue).count() as u64
    }

    /// True when the topic's last answer was a refusal.
    pub fn is_refused(&self, key: &str) -> bool {
        self.topics.get(key).is_some_and(|topic| topic.confirmed == 0)
    }

    /// True when a topic that gets through has the messages for its next round.
    pub fn has_full_round(&self) -> bool {
        self.topics.values().any(|topic| topic.confirmed > 0 && topic.parcels.len() >= topic.round_length())
    }

    /// Begins to hold the messages of a topic.
    pub fn insert(&mut self, key: &str, reason: Reason) {
        let topic = Topic {
            parcels: VecDeque::new(),
            retry_at: None,
            delay: Duration::ZERO,
            is_delay_named: false,
            confirmed: 0,
            proofs: 0,
            confirms_at_refusal: self.confirms,
            reason,
        };
        self.topics.insert(key.to_owned(), topic);
    }

    /// Puts the messages of a parcel into their places. Its topic must be one of these.
    pub fn hold(&mut self, parcel: Parcel) {
        let topic = self.topics.get_mut(parcel.key()).expect("the caller looked");
        self.load.add(&parcel);
        let place = |parcel: &Parcel| (rank_of(&parcel.first().held.message), parcel.first().tag);
        for single in parcel.into_singles() {
            let at = topic.parcels.partition_point(|other| place(other) <= place(&single));
            topic
                .parcels
                .insert(at, Parcel { is_half: false, goes_singly: false, spans_topics: false, ..single });
        }
    }

    /// Gives each new topic its time, because the far end has confirmed another topic.
    pub fn witnessed(&mut self, now: Mono, backoff: Backoff) {
        for topic in self.topics.values_mut().filter(|topic| topic.retry_at.is_none()) {
            topic.delay = backoff.first;
            topic.retry_at = Some(now + topic.delay);
        }
        self.update_due_at();
    }

    /// Shortens the delays of the topics that are not proven, since a rate limit may have refused them.
    pub fn doubt(&mut self, now: Mono, backoff: Backoff) {
        self.doubted_until = now + DOUBTED_FOR;
        for topic in self.topics.values_mut().filter(|topic| topic.proofs < PROOFS && !topic.is_delay_named) {
            topic.delay = backoff.first;
            topic.retry_at = topic.retry_at.map(|at| at.min(now + backoff.first));
        }
        self.update_due_at();
    }

    /// Puts a topic's next try off. The delay doubles after a fruitless try, and is halved after any other.
    pub fn refused(&mut self, now: Mono, key: &str, backoff: Backoff, named: Option<Duration>) {
        let Some(topic) = self.topics.get_mut(key).filter(|topic| topic.is_due(now)) else { return };
        let delay = if topic.confirmed == 0 { topic.delay * 2 } else { topic.delay / 2 };
        topic.delay = delay.max(backoff.first).min(backoff.max);
        topic.retry_at = Some(now + topic.delay.max(named.unwrap_or_default()));
        topic.is_delay_named = named.is_some();
        let has_witness = std::mem::replace(&mut topic.confirms_at_refusal, self.confirms) < self.confirms;
        topic.proofs = topic.proofs.saturating_add(u8::from(has_witness && topic.confirmed == 0));
        topic.confirmed = 0;
        self.update_due_at();
    }

    pub fn confirmed(&mut self, now: Mono, parcel: &Parcel) {
        self.confirms += 1;
        if let Some(topic) = self.topics.get_mut(parcel.key()).filter(|topic| topic.is_due(now)) {
            topic.confirmed = topic.confirmed.saturating_add(parcel.items.len());
            topic.proofs = 0;
            // The topics take turns.
            topic.retry_at = Some(now);
        }
    }

    /// Takes the next round of the topic that has been due for the longest time, and forgets the topics that have
    /// nothing more to send. `has_overflow` tells the topics with messages outside memory.
    pub fn take_round(
        &mut self,
        now: Mono,
        messages_max: usize,
        is_under_way: impl Fn(&str) -> bool,
        has_overflow: impl Fn(&str) -> bool,
    ) -> Vec<Parcel> {
        if self.due_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        let is_ready = |key: &str, topic: &Topic| topic.is_due(now) && !is_under_way(key);
        self.topics.retain(|key, topic| {
            now < self.kept_until
                || !topic.parcels.is_empty()
                || !is_ready(key, topic)
                || topic.confirmed > 0 && has_overflow(key)
        });
        let ready =
            self.topics.iter_mut().filter(|(key, topic)| !topic.parcels.is_empty() && is_ready(key, topic));
        let round = ready.min_by_key(|(_, topic)| topic.retry_at).map_or_else(Vec::new, |(_, topic)| {
            topic.parcels.drain(..topic.round_length().min(messages_max).min(topic.parcels.len())).collect()
        });
        round.iter().for_each(|parcel| self.load.remove(parcel));
        self.update_due_at();
        round
    }

    /// Forgets a topic that gets through and has no message left here.
    pub fn end_if_caught_up(&mut self, key: &str) {
        if self.topics.get(key).is_some_and(|topic| topic.confirmed > 0 && topic.parcels.is_empty()) {
            self.topics.remove(key);
            self.update_due_at();
        }
    }

    /// Makes every topic due that has a time.
    pub fn flush(&mut self, now: Mono) {
        self.topics.values_mut().for_each(|topic| topic.retry_at = topic.retry_at.map(|_| now));
        self.update_due_at();
    }

    /// Forgets the topics for which no other topic was confirmed, and returns their messages.
    pub fn take_unwitnessed(&mut self) -> Vec<Parcel> {
        let ended = self.topics.extract_if(.., |_, topic| topic.retry_at.is_none());
        let parcels: Vec<_> = ended.flat_map(|(_, topic)| topic.parcels).collect();
        parcels.iter().for_each(|parcel| self.load.remove(parcel));
        parcels
    }

    /// Takes all messages. The topics stay at least until `kept_until`.
    pub fn take_all(&mut self, kept_until: Mono) -> Vec<Parcel> {
        self.load = Load::default();
        self.kept_until = kept_until;
        self.topics.values_mut().flat_map(|topic| topic.parcels.drain(..)).collect()
    }

    fn update_due_at(&mut self) {
        self.due_at = self.topics.values().filter_map(|topic| topic.retry_at).min();
    }
}
