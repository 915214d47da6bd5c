//! How the readings have arrived from which rules make commands. A stored reading does not say that.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::interface::Interface;
use gatewayd_base::time::Mono;
use gatewayd_broker::{ReadingKey, Sent, ServiceMessage, TopicIndex, mqtt_levels};
use gatewayd_config::Config;
use gatewayd_config::rules::{Rule, feeds_rule, relayed_topics};
use gatewayd_config::setpoints::overlap;
use gatewayd_ingest::DATABASE_TOPICS;
use gatewayd_rules::{Doubt, alarm_expire, arrival_hash, commanding_limits};

use crate::services::uplinks::PROTOCOLS;

/// The commands of rules that are further behind than so many messages go by the wall clock.
const ARRIVALS_MAX: usize = 16_384;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Arrival {
    /// When a local client, poll or driver has handed it over.
    pub local_at: Option<Mono>,
    /// See [`Sent::Reread`].
    pub reread_of: Option<Mono>,
    /// See [`Sent::Retained`].
    pub was_retained: bool,
    /// See [`ReadingKey::is_of_burst`].
    pub is_of_burst: bool,
    /// See [`Sent::Queued`].
    pub was_queued: bool,
    /// See [`ReadingKey::is_invalid`].
    pub is_invalid: bool,
    /// A rule has made it from a reading without a timestamp, so a time in its payload does not tell its age.
    pub is_undated: bool,
    /// It is an alarm with [`Doubt::Old`].
    pub is_old: bool,
}

impl Arrival {
    /// Where a reading has waited for a time that nothing tells, as the reason for refusing its command.
    pub const fn wait(self, reading: ReadingKey) -> Option<&'static str> {
        if reading.has_timestamp && !self.is_undated {
            None
        } else if self.was_retained {
            Some("its reading was retained at a remote broker, and may be of any age")
        } else if self.was_queued {
            Some("its reading has waited at a remote broker, and may be of any age")
        } else {
            None
        }
    }
}

/// The hash of a topic, and a time of arrival by the wall clock.
type Key = (u32, i64);

#[derive(Debug)]
pub(crate) struct Arrivals {
    /// The topics from which a rule may make a command.
    pub topics: Rc<TopicIndex<()>>,
    /// The longest `expire`.
    keep: Duration,
    by_key: BTreeMap<Key, Arrival>,
    /// The oldest first.
    order: VecDeque<(Mono, Key)>,
}

pub(super) fn payload_hash(payload: &[u8]) -> u32 {
    ReadingKey::hash(&String::from_utf8_lossy(payload))
}

pub(super) fn has_match(index: &TopicIndex<()>, topic: &str) -> bool {
    let mut is_found = false;
    index.matches(topic, &mut |_, ()| is_found = true);
    is_found
}

impl Arrivals {
    pub fn new() -> Self {
        let topics = Rc::new(TopicIndex::new(0));
        Self { topics, keep: Duration::ZERO, by_key: BTreeMap::new(), order: VecDeque::new() }
    }

    pub fn configure(&mut self, config: &Config) {
        let mut index = TopicIndex::new(0);
        for (filter, position) in commanding_filters(config).into_iter().zip(0..) {
            index.insert(mqtt_levels(&filter), position, ());
        }
        self.topics = Rc::new(index);
        self.keep = config.setpoints.values().map(|setpoint| setpoint.expire).max().unwrap_or_default();
    }

    pub fn note(&mut self, now: Mono, received: &ServiceMessage) {
        let message = &received.held.message;
        if !has_match(&self.topics, &message.address) {
            return;
        }
        let local = Arrival { local_at: Some(now), ..Arrival::default() };
        let arrival = match received.sent {
            // Another gateway connects like a local client, but sends from its spool.
            Sent::Now if PROTOCOLS.first_arrival(message).is_none() => local,
            Sent::Reread(cycle_began) => Arrival { reread_of: Some(cycle_began), ..local },
            Sent::Retained => Arrival { was_retained: true, ..Arrival::default() },
            Sent::Queued => {
                let is_undated = received.interface == Some(Interface::Rule);
                Arrival { was_queued: true, is_undated, ..Arrival::default() }
            }
            Sent::Expired if received.interface == Some(Interface::Rule) => {
                Arrival { is_old: true, ..Arrival::default() }
            }
            // Passing through a rule makes a reading neither younger nor local.
            Sent::Reading(reading) => {
                let arrival = self.find(reading);
                Arrival { is_undated: arrival.is_undated || !reading.has_timestamp, ..arrival }
            }
            _ => Arrival::default(),
        };

        while let Some(&(at, oldest)) = self.order.front()
            && (at + self.keep < now || self.order.len() >= ARRIVALS_MAX)
        {
            self.order.pop_front();
            self.by_key.remove(&oldest);
        }
        let key = (arrival_hash(&message.address), message.received_at.0.cast_signed());
        // An upload can change an alarm several times in a millisecond, with and without a doubt.
        let is_alarm = received.interface == Some(Interface::Rule) && message.retain;
        let own_key = is_alarm.then(|| (key.0 ^ payload_hash(&message.body), key.1));
        for key in own_key.into_iter().chain([key]) {
            if self.by_key.insert(key, arrival).is_none() {
                self.order.push_back((now, key));
            }
        }
    }

    /// See [`gatewayd_rules::Feed::alarm_hash`].
    pub fn alarm_hash(&self, reading: ReadingKey, payload: &[u8]) -> Option<u32> {
        let hash = reading.topic_hash ^ payload_hash(payload);
        self.by_key.range((hash, i64::MIN)..=(hash, reading.arrived_ms)).next().map(|_| hash)
    }

    /// Nothing is known of a reading of an earlier run.
    pub fn find(&self, reading: ReadingKey) -> Arrival {
        let arrival = self.of_message(reading);
        Arrival { is_invalid: arrival.is_invalid || reading.is_invalid, ..arrival }
    }

    pub fn doubt(&self, reading: ReadingKey) -> Option<Doubt> {
        let arrival = self.find(reading);
        let waited = arrival.wait(reading).map(|_| Doubt::Waited);
        let old = (arrival.is_old || arrival.is_of_burst).then_some(Doubt::Old);
        waited.max(arrival.is_invalid.then_some(Doubt::Invalid)).max(old)
    }

    fn of_message(&self, reading: ReadingKey) -> Arrival {
        if reading.is_of_burst {
            return Arrival { is_of_burst: true, ..Arrival::default() };
        }
        let key = (reading.topic_hash, reading.arrived_ms);
        if !reading.has_timestamp {
            return self.by_key.get(&key).copied().unwrap_or_default();
        }
        // Its arrival is taken from its offset, which can be a little later. Only its timestamp tells its age.
        let nearest = self.by_key.range((reading.topic_hash, i64::MIN)..=key).next_back();
        nearest.map_or_else(Arrival::default, |(_, arrival)| Arrival { local_at: None, ..*arrival })
    }
}

/// The topics of the rules in any set-point's `users`, of the alarms that they take, and of the rules that may pass
/// readings on to any of these.
fn commanding_filters(config: &Config) -> Vec<String> {
    let mut filters = commanding_limits(config);
    let mut is_relayed = !filters.is_empty();
    for (name, rule) in &config.rules {
        let user = format!("rule.{name}");
        if config.setpoints.values().any(|setpoint| setpoint.users.contains(&user))
            || alarm_expire(config, name, rule).is_some()
        {
            let relayed = relayed_topics(config, &rule.collection);
            for filter in &rule.topics {
                is_relayed |= relayed.iter().any(|relayed| overlap(relayed, &filter.plain));
            }
            filters.extend(filters_of(rule));
        }
    }
    for (name, rule) in &config.rules {
        if is_relayed && feeds_rule(config, name, rule) {
            filters.extend(filters_of(rule));
        }
    }
    filters
}

/// The topics of the messages that bring a rule's readings. A write to InfluxDB's API has that of its database.
fn filters_of(rule: &Rule) -> impl Iterator<Item = String> {
    let database = format!("{DATABASE_TOPICS}{}", rule.collection);
    rule.topics.iter().map(|filter| filter.plain.clone()).chain([database])
}
