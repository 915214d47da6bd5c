//! Keeps a reading that may not command from doing so through its alarm, which another rule can turn into a command.
//!
//! The alarm's messages carry the reading's mark, so set-points refuse what follows from them. The first fresh, valid
//! reading that confirms the state has the message repeated without the mark. An alarm on such a message takes it
//! as a reading with that mark, and so passes on both.

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_broker::{ReadingKey, Sent};
use gatewayd_config::Config;
use gatewayd_config::rules::{Rule, RuleKind, feeds_rule};
use gatewayd_config::setpoints::overlap;
use gatewayd_series::Item;

use super::Alarms;
use super::message::shown;
use crate::LIMITS_RULE;
use crate::plan::{Plan, millis};
use crate::step::{Delivery, Moment, Step};

/// Why a reading may not command. Of several reasons, the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Doubt {
    /// Its own command would have expired, or it has come in a burst.
    Old,
    /// See [`ReadingKey::is_invalid`].
    Invalid,
    /// It has no timestamp, and has waited at a remote broker.
    Waited,
}

impl Doubt {
    /// An alarm's message is new, so set-points cannot see the age of its reading.
    pub(crate) fn of_age(plan: &Plan, now: Moment, item: &Item<'_>, delivery: Delivery) -> Option<Self> {
        let expire = plan.command_expire.filter(|_| delivery.arrived_ms.is_some())?;
        let has_expired =
            now.is_trusted && !item.estimated && now.wall_ms.saturating_sub(item.time) >= millis(expire);
        // A start forgets the way in of earlier readings, and with it any other doubt.
        (has_expired || delivery.is_of_earlier_start).then_some(Self::Old)
    }

    /// The mark of an alarm's message. The reading may have arrived long ago, so its key is not kept.
    pub(super) const fn sent(self) -> Sent {
        match self {
            Self::Old => Sent::Expired,
            Self::Waited => Sent::Queued,
            Self::Invalid => Sent::Reading(ReadingKey {
                topic_hash: 0,
                arrived_ms: 0,
                has_timestamp: false,
                is_of_burst: false,
                is_estimated: false,
                is_invalid: true,
            }),
        }
    }
}

/// The collections and filters of the readings that may lead to a command, through any number of alarms.
/// Only the set-points count whose `expire` is at most `expire_max`.
fn commanding_inputs(config: &Config, expire_max: Duration) -> Vec<Input<'_>> {
    let commands = |name: &str| {
        let user = format!("rule.{name}");
        config.setpoints.values().any(|one| one.expire <= expire_max && one.users.contains(&user))
    };
    let mut inputs = BTreeSet::new();
    let mut others = Vec::new();
    for (name, rule) in config.rules.iter().filter(|_| !config.setpoints.is_empty()) {
        if commands(name) || feeds_rule(config, name, rule) {
            inputs.extend(inputs_of(rule));
        } else if rule.kind() == RuleKind::Alarm {
            others.push((alarm_topics(name, rule), rule));
        }
    }
    loop {
        let known = Vec::from_iter(inputs.iter().cloned());
        for (_, rule) in others.iter().filter(|(alarms, _)| takers(config, &known, alarms).next().is_some()) {
            inputs.extend(inputs_of(rule));
        }
        inputs.extend(limited_sensors(config, &known).into_iter().map(|sensor| (None, sensor)));
        if inputs.len() == known.len() {
            return known;
        }
    }
}

/// A collection, or `None` for any, and a filter.
type Input<'c> = (Option<&'c str>, &'c str);

fn inputs_of(rule: &Rule) -> impl Iterator<Item = Input<'_>> {
    rule.topics.iter().map(|filter| (Some(rule.collection.as_str()), filter.plain.as_str()))
}

/// The filters of those inputs that take messages below `alarms`, which is a filter too.
fn takers<'c>(config: &Config, inputs: &[Input<'c>], alarms: &str) -> impl Iterator<Item = &'c str> {
    let is_stored = move |collection: Option<&str>| {
        let routes =
            config.routes.iter().filter(|route| collection.is_none_or(|name| route.collection == name));
        routes.flat_map(|route| &route.filters).any(|filter| overlap(&filter.plain, alarms))
    };
    let taking =
        inputs.iter().filter(move |(collection, filter)| overlap(filter, alarms) && is_stored(*collection));
    taking.map(|(_, filter)| *filter)
}

/// A filter for the messages of an alarm rule.
fn alarm_topics(name: &str, rule: &Rule) -> String {
    let topics =
        rule.output_topic().expand(|key, topic| topic.push_str(if key == "name" { name } else { "+" }));
    let fixed = topics.split('/').take_while(|level| !level.contains('+'));
    fixed.chain(["#"]).collect::<Vec<_>>().join("/")
}

/// Filters for the sensors whose limits' alarms these inputs take.
fn limited_sensors<'c>(config: &Config, inputs: &[Input<'c>]) -> Vec<&'c str> {
    let (mut sensors, alarms) = (Vec::new(), format!("alarms/{LIMITS_RULE}/#"));
    for filter in takers(config, inputs, &alarms) {
        // The sensor's topic is followed by its tags, and may be by its collection.
        let rest = filter.splitn(3, '/').nth(2).unwrap_or("#");
        sensors.extend(rest.match_indices('/').filter_map(|(at, _)| rest.get(..at)).chain([rest]));
    }
    sensors
}

/// The shortest `expire` of the set-points whose inputs are accepted.
fn shortest_expire(config: &Config, accepts: &dyn Fn(&[Input<'_>]) -> bool) -> Option<Duration> {
    let mut all = BTreeSet::new();
    all.extend(config.setpoints.values().map(|setpoint| setpoint.expire));
    all.into_iter().find(|expire| accepts(&commanding_inputs(config, *expire)))
}

/// For an alarm rule whose messages may lead to commands, the shortest `expire` of those.
#[must_use]
pub fn alarm_expire(config: &Config, name: &str, rule: &Rule) -> Option<Duration> {
    let alarms = (rule.kind() == RuleKind::Alarm).then(|| alarm_topics(name, rule))?;
    shortest_expire(config, &|inputs| takers(config, inputs, &alarms).next().is_some())
}

/// The same for the alarms of limits.
pub(crate) fn limits_expire(config: &Config) -> Option<Duration> {
    shortest_expire(config, &|inputs| !limited_sensors(config, inputs).is_empty())
}

/// Filters for the sensors whose limits' alarms may lead to commands.
#[must_use]
pub fn commanding_limits(config: &Config) -> Vec<String> {
    limited_sensors(config, &commanding_inputs(config, Duration::MAX))
        .into_iter()
        .map(str::to_owned)
        .collect()
}

impl Alarms {
    /// Takes a fresh, valid reading that speaks for the present phase of a series.
    pub(super) fn confirm(&mut self, step: &mut Step<'_>, index: u32, item: &Item<'_>) {
        let Some((origin, watch)) = self.table.get_mut(index) else { return };
        if watch.alarm().told.awaits_confirmation && watch.phase.wait().is_none() {
            watch.alarm_mut().told.awaits_confirmation = false;
            watch.alarm_mut().reading = shown(step.plan, item);
            // A route may take this for the message's timestamp, from which a command's age counts.
            let change = &mut watch.alarm_mut().change;
            change.time_ms = step.moment.wall_ms;
            change.is_estimated |= !step.moment.is_trusted;
            if !watch.alarm().told.is_withheld {
                step.emit(watch.message(step.plan, origin));
            }
        }
    }
}
