//! What watches a series: which alarm rules take it, and which of its tiles their limits cannot apply to.

use std::sync::Arc;

use gatewayd_series::captions::{Captions, Unwatched};
use gatewayd_series::{KeepPolicy, Origin};

use crate::Rules;
use crate::alarm::{Alarms, name_of};
use crate::plan::Plan;
use crate::rule::Machine;

/// The series whose last values must outlive their readings.
#[must_use]
pub fn keep_policy(rules: &Rules, captions: &Arc<Captions>) -> KeepPolicy {
    let (mut alarmed, mut timed) = (Vec::new(), Vec::new());
    for (_, rule) in rules.rules() {
        let Machine::Alarms(alarms) = &rule.machine else { continue };
        for (_, origin, watch) in alarms.table.rows_from(0) {
            let series = || KeepPolicy::fingerprint(&rule.plan.settings.collection, &watch.sensor(origin));
            if watch.is_open() {
                alarmed.push(series());
            } else if watch.may_open_by_time(&rule.plan) {
                timed.push(series());
            }
        }
    }

    alarmed.sort_unstable();
    timed.sort_unstable();
    KeepPolicy { captions: Arc::clone(captions), alarmed: alarmed.into(), timed: timed.into() }
}

/// An alarm rule that takes the readings of a series.
#[derive(Debug)]
pub enum Watcher<'r> {
    /// The built-in rule, which watches the fields that have limits.
    Limits { unwatched: &'r [Unwatched] },
    /// Without any fields, it watches whether the series reports.
    Rule { rule: &'r str, fields: Vec<String> },
}

/// A tile that its limits do not watch.
#[derive(Clone, Copy, Debug)]
pub struct UnwatchedTile<'r> {
    pub collection: &'r str,
    pub sensor: &'r Origin,
    pub why: &'r Unwatched,
    /// Is lower for those that were found earlier.
    pub order: u64,
    plan: &'r Plan,
}

impl UnwatchedTile<'_> {
    /// What its alarm would call it.
    #[must_use]
    pub fn name(&self) -> String {
        let Self { plan, sensor, why, .. } = self;
        name_of(&plan.captions.of(sensor), sensor, plan.tagging.own_tags(sensor), why.point.as_deref())
    }
}

fn alarm_rules(rules: &Rules) -> impl Iterator<Item = (&Plan, &Alarms)> {
    rules.rules().filter_map(|(_, rule)| match &rule.machine {
        Machine::Alarms(alarms) => Some((&*rule.plan, &**alarms)),
        _ => None,
    })
}

/// The alarm rules that take a series.
#[must_use]
pub fn watchers<'r>(rules: &'r Rules, collection: &str, origin: &Origin) -> Vec<Watcher<'r>> {
    let mut watchers = Vec::new();
    for (plan, alarms) in alarm_rules(rules) {
        if plan.settings.collection != collection || !plan.takes_series(origin) {
            continue;
        }
        if !plan.is_limits() {
            // Only a reading can show that a series meets the rule's `where`.
            if plan.settings.condition.is_some() && !alarms.has_heard(origin) {
                continue;
            }
            let fields = plan.condition_fields.iter().flat_map(|(_, field)| field.keys()).collect();
            watchers.push(Watcher::Rule { rule: &plan.name, fields });
        } else if plan.tagging.stores(&origin.topic) {
            watchers.push(Watcher::Limits { unwatched: alarms.survey.unwatched.of(origin) });
        }
    }
    watchers
}

/// All tiles that their limits do not watch.
pub fn unwatched_tiles(rules: &Rules) -> impl Iterator<Item = UnwatchedTile<'_>> {
    alarm_rules(rules).flat_map(|(plan, alarms)| {
        let collection = plan.settings.collection.as_str();
        let tiles = alarms.survey.unwatched.tiles();
        tiles.map(move |(sensor, why, order)| UnwatchedTile { collection, sensor, why, order, plan })
    })
}
