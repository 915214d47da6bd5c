//! Which topics are one device. Topics that have a user's name as a level after the first are the device of that name,
//! and any other topic is a device of its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_gateway::{DeviceEvidence, Heard, PublisherNames};

use super::DeviceFacts;
use crate::tiles::Entry;

/// A topic without stored readings leaves the list of devices this long after its last message. So does a
/// refused client without a topic, this long after its last refusal.
pub(super) const FORGOTTEN_AFTER_MS: i64 = 86_400_000;
/// A mistake that a device has made this many times counts as part of its regular cycle, rather than as a
/// single attempt.
const REPEATS_MIN: u64 = 3;

/// A topic of a device. The struct only borrows its data, because there may be tens of thousands of topics.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topic<'a> {
    pub device: &'a str,
    pub topic: &'a str,
    /// All series of the topic, including the replaced series and the summaries that [`DeviceFacts::series`]
    /// leaves out.
    all_series: &'a [Arc<Entry>],
    pub heard: Option<Heard<'a>>,
}

/// A device's name and its topics. A client that was refused before its first message has no topics.
#[derive(Clone, Copy, Debug)]
pub(super) struct Group<'a> {
    pub name: &'a str,
    pub topics: &'a [Topic<'a>],
}

impl<'a> Group<'a> {
    /// Returns the device `name` with its topics from `all`, or without topics if there is no such device.
    /// This is a binary search, so `all` must be sorted by device, as [`DeviceFacts::topics`] returns it.
    pub fn named(all: &'a [Topic<'a>], name: &'a str) -> Self {
        let from = &all[all.partition_point(|topic| topic.device < name)..];
        Self { name, topics: &from[..from.partition_point(|topic| topic.device == name)] }
    }

    pub fn all(all: &'a [Topic<'a>]) -> impl Iterator<Item = Self> {
        all.chunk_by(|one, other| one.device == other.device)
            .map(|topics| Self { name: topics[0].device, topics })
    }

    /// Returns the device's name if that is a user name. `None` if the device has no topics, or is named
    /// after its topic.
    pub fn own_login(&self) -> Option<&'a str> {
        self.topics.iter().any(|topic| topic.topic != self.name).then_some(self.name)
    }
}

impl<'a> DeviceFacts<'a> {
    /// Returns the topics of all devices, sorted by device and then by topic. This includes topics that the
    /// caller may not read.
    pub(super) fn topics(&self) -> Vec<Topic<'_>> {
        let stored = self.index.series().chunk_by(|one, other| one.origin.topic == other.origin.topic);
        let mut stored = stored.map(|series| (&*series[0].origin.topic, series)).peekable();
        let mut heard = self.evidence.topics().peekable();
        let mut sources = self.sources.keys().map(String::as_str).peekable();

        let mut topics = Vec::with_capacity(self.index.series().len());
        loop {
            let next =
                [stored.peek().map(|next| next.0), heard.peek().map(|next| next.0), sources.peek().copied()];
            let Some(name) = next.into_iter().flatten().min() else { break };
            let mut topic = Topic {
                device: name,
                topic: name,
                all_series: stored.next_if(|next| next.0 == name).map_or(&[], |next| next.1),
                heard: heard.next_if(|next| next.0 == name).map(|next| next.1),
            };
            if sources.next_if_eq(&name).is_some() {
                topics.push(topic);
            } else if self.has_stored_readings(&topic) || self.brings_unlisted_readings(&topic) {
                topic.device = self.device_of(name, topic.heard);
                topics.push(topic);
            }
        }
        self.join_stray_topics(&mut topics);
        // Without a login for each device they are in order already, and a sort takes memory.
        if !topics.is_sorted_by_key(|topic| topic.device) {
            topics.compact_sort_by_key(|topic| topic.device);
        }
        topics
    }

    /// Returns the name of the device that a topic belongs to: a user name among the topic's levels, or else
    /// the topic itself. A user with a certificate is not in the password file, and so is recognised only as
    /// the publisher of `heard`.
    pub(super) fn device_of<'t>(&self, topic: &'t str, heard: Option<Heard<'_>>) -> &'t str {
        let publisher = heard.and_then(Heard::user);
        let levels = || topic.split('/').skip(1);
        let own = levels().find(|level| Some(*level) == publisher);
        // A level that another device's login publishes equals a user's name only by chance.
        let may_be_of_user = || publisher.is_none_or(|user| self.evidence.is_no_device(user));
        own.or_else(|| levels().find(|level| self.evidence.has_user(level)).filter(|_| may_be_of_user()))
            .unwrap_or(topic)
    }

    /// Whether a user has published readings on a topic that is not named after that user.
    pub(super) fn is_shared_login(&self, user: &str) -> bool {
        let shared = self.shared_logins.get_or_init(|| {
            let users = self.evidence.topics().filter_map(|(topic, heard)| {
                let is_shared = |user: &&str| self.device_of(topic, Some(heard)) != *user;
                heard.user().filter(|user| is_shared(user) && self.evidence.is_routed(topic))
            });
            users.map(str::to_owned).collect_tree()
        });
        shared.contains(user)
    }

    /// Whether a topic has stored readings that make it part of a device. Stored commands and housekeeping
    /// messages do not count, unless they have a name, limits or a no-data alarm.
    fn has_stored_readings(&self, topic: &Topic<'_>) -> bool {
        self.series(topic).any(|entry| {
            entry.caption.name.is_some()
                || !DeviceEvidence::is_housekeeping(topic.topic)
                || entry.caption.expects_limits()
                || self.rules.has_silence(topic.topic)
        })
    }

    /// Whether a mistake that a device has made `count` times, most recently at `at_ms`, still counts as its
    /// fault. A later message from the device normally ends the fault. But if the device has repeated the
    /// mistake while another of its topics worked, the fault lasts for `patience_ms`, or by default for as
    /// long as the working topic takes to go stale.
    pub(super) fn still_stands(
        &self,
        group: Group<'_>,
        at_ms: i64,
        count: u64,
        patience_ms: Option<i64>,
    ) -> bool {
        let earlier = group.topics.iter().flat_map(|topic| self.series(topic));
        let stale_ms =
            earlier.filter(|entry| entry.extent.first <= at_ms).map(|entry| entry.stale_after_ms(None));
        let grace_ms =
            stale_ms.max().filter(|_| count >= REPEATS_MIN).map_or(0, |ms| patience_ms.unwrap_or(ms));
        let until_ms = at_ms.saturating_add(grace_ms.min(FORGOTTEN_AFTER_MS));
        group.topics.iter().all(|topic| self.last_ms(topic) <= Some(until_ms))
    }

    fn brings_unlisted_readings(&self, topic: &Topic<'_>) -> bool {
        let is_recent = |heard: Heard<'_>| self.now_ms - heard.at_ms() <= FORGOTTEN_AFTER_MS;
        topic.all_series.is_empty()
            && topic
                .heard
                .is_some_and(|heard| is_recent(heard) && self.evidence.brings_readings(topic.topic, heard))
    }

    /// Assigns each unstored topic, such as a misspelt topic, to the device that published on it, if that
    /// device has its own login.
    fn join_stray_topics<'t>(&'t self, topics: &mut [Topic<'t>]) {
        let sender = |topic: &Topic<'t>| {
            let is_stray = topic.all_series.is_empty() && topic.device == topic.topic;
            self.publisher(topic).filter(|_| is_stray)?.0
        };
        let senders: BTreeSet<&str> = topics.iter().filter_map(sender).collect_tree();
        let logins = topics.iter().filter(|topic| topic.device != topic.topic).map(|topic| topic.device);
        let with_device: BTreeSet<&str> = logins.filter(|login| senders.contains(login)).collect_tree();
        for topic in topics {
            if let Some(login) = sender(topic).filter(|login| with_device.contains(login)) {
                topic.device = login;
            }
        }
    }

    /// Returns the series of a topic that stand for a current sensor. Replaced and retired series, summaries
    /// and Sparkplug births are left out.
    pub(super) fn series<'t>(&self, topic: &Topic<'t>) -> impl Iterator<Item = &'t Arc<Entry>> + use<'t, 'a> {
        let (index, summaries) = (self.index, self.gateway.captions().summaries());
        topic.all_series.iter().filter(move |entry| {
            // The data of a Sparkplug node stand for its births.
            let is_birth = entry.is_hidden && gatewayd_series::sparkplug::data_of(&entry.origin).is_some();
            let is_retired =
                entry.is_replaced || entry.caption.is_retired && index.with_id(&entry.id).is_none();
            !is_birth && !is_retired && !summaries.contains(&*entry.collection)
        })
    }

    pub(super) fn publisher<'t>(&'t self, topic: &Topic<'t>) -> Option<PublisherNames<'t>> {
        self.evidence.publisher(topic.heard?)
    }

    /// When a topic's last message arrived. If the topic has had no message since the start, returns the time
    /// of its newest reading.
    pub(super) fn last_ms(&self, topic: &Topic<'_>) -> Option<i64> {
        let stored =
            || self.series(topic).map(|entry| entry.extent.last).filter(|ms| *ms <= self.now_ms).max();
        topic.heard.map(Heard::at_ms).or_else(stored)
    }

    /// Returns the topic among `topics` that has had the most recent message.
    pub(super) fn newest<'t>(
        &self,
        topics: impl IntoIterator<Item = &'t Topic<'t>>,
    ) -> Option<&'t Topic<'t>> {
        topics.into_iter().max_by_key(|topic| self.last_ms(topic))
    }

    /// The topics of a device that the caller may read.
    pub(super) fn readable<'t>(&self, group: Group<'t>) -> impl Iterator<Item = &'t Topic<'t>> {
        group.topics.iter().filter(|topic| self.may_read(topic.topic))
    }

    /// Whether all tiles of a topic are stale. The index may be half a minute old, so a recent message on the
    /// topic overrules the index.
    pub(super) fn is_stale(&self, topic: &Topic<'_>) -> bool {
        let age_ms = topic.heard.map_or(i64::MAX, |heard| self.now_ms - heard.at_ms());
        self.series(topic).all(|entry| entry.is_stale && age_ms > entry.stale_after_ms(None))
    }
}
