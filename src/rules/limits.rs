//! The built-in rule that evaluates the limits of points. It runs once for each collection, while any limit is set.
//!
//! The configuration does not name the databases that InfluxDB's writes create. One of those joins with its next write,
//! or when a caption with limits or a group names it.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::message::record;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::Broker;
use gatewayd_config::Config;
use gatewayd_config::rules::{Rule, RuleKind, Template, is_written_topic};
use gatewayd_documents::Caption;
use gatewayd_ingest::route::Filter;
use gatewayd_series::captions::{DEFAULT_FIELD, FIELDS_MAX, is_pattern};
use gatewayd_series::{DATABASE_TOPICS, FieldRef, UNCONFIGURED_MAX};

use crate::alarm::{SameDevice, Survey, Watch};
use crate::clock::offset_at;
use crate::memo::Group;
use crate::plan::Plan;
use crate::reader::Reader;
use crate::rule::{Machine, identity};
use crate::table::Row;
use crate::tagging::{Tagging, database_of};
use crate::turn::Turn;
use crate::{Feed, Rules};

/// The name of the built-in rule.
pub const LIMITS_RULE: &str = "_limits";

/// The plans of the built-in rule, whether or not it runs.
#[derive(Debug, Default)]
pub(crate) struct LimitPlans {
    /// One for each configured collection apart from those of summaries, and one for each of `databases`.
    plans: Vec<Plan>,
    /// The plan for a collection without a table, lacking its name.
    unconfigured: Option<Plan>,
    /// Each database that has joined, with the offset of the write that has brought it.
    databases: BTreeMap<String, Option<u64>>,
}

impl LimitPlans {
    pub fn new(config: &Config, gateway_id: &str, broker: &Broker) -> Self {
        // A configured rule may have had the name first.
        let mut name = LIMITS_RULE.to_owned();
        while config.rules.contains_key(&name) {
            name.push('_');
        }

        let has_readings =
            |collection: &&String| config.rules.get(*collection).is_none_or(|rule| rule.keep.is_none());
        let collections = || config.collections.keys().filter(has_readings);
        let taggings: Arc<[Tagging]> =
            collections().map(|collection| Tagging::new(config, collection)).collect();

        let plan_for = |collection: &String| {
            let base = Rule { collection: collection.clone(), ..Rule::default() };
            let mut plan = Plan::new(config, gateway_id, &name, &base);
            plan.kind = RuleKind::Alarm;
            plan.template = Template::parse("alarms/{name}/{topic}").expect("it is valid");
            plan.condition_fields = vec![(DEFAULT_FIELD.to_owned(), FieldRef::default_field())];
            plan.series_max = plan.series_max.saturating_mul(FIELDS_MAX);
            plan.feeds_rule = false;
            plan.command_expire = crate::alarm::limits_expire(config);
            plan.limited_collections = Some(Arc::clone(&taggings));
            plan
        };
        let mut all = Self {
            plans: collections().map(plan_for).collect(),
            unconfigured: Some(plan_for(&String::new())),
            databases: BTreeMap::new(),
        };
        for database in databases_in_use(broker, &name) {
            all.add_database(database, None);
        }
        all
    }

    /// Those that have state. At a start that must stay, although the captions are not known yet.
    pub fn saved(&self, broker: &Broker) -> impl Iterator<Item = &Plan> {
        self.plans.iter().filter(move |plan| {
            let identity = identity(plan);
            broker.memos(Group::RULES.memos()).any(|(_, content)| content.starts_with(&identity))
        })
    }

    /// Adds the database of a point that may have limits, since its writer may be dead already.
    pub fn note_caption(&mut self, caption: &Caption) {
        let mut fields = caption.fields.values();
        if let Some(database) = database_of(&caption.topic).filter(|name| !is_pattern(name))
            && (caption.group.is_some()
                || fields.any(|field| field.limits.is_some() || field.group.is_some()))
            && self.collections_storing(&caption.topic) == 1
            && self.databases.len() < UNCONFIGURED_MAX
        {
            self.add_database(database, None);
        }
    }

    /// A plan that has the route of a topic. Those of databases need none.
    pub fn storing(&self, topic: &str) -> Option<&Plan> {
        self.plans.iter().find(|plan| plan.tagging.has_route(topic)).or(self.unconfigured.as_ref())
    }

    fn collections_storing(&self, topic: &str) -> usize {
        self.unconfigured.as_ref().map_or(0, |plan| plan.collections_storing(topic))
    }

    /// False if it has a plan already.
    fn add_database(&mut self, name: &str, first_offset: Option<u64>) -> bool {
        if self.plans.iter().any(|plan| plan.settings.collection == name) {
            return false;
        }
        let topics = Filter::parse(&format!("{DATABASE_TOPICS}{name}/#")).ok();
        let Some((mut plan, topics)) = self.unconfigured.clone().zip(topics) else { return false };
        name.clone_into(&mut plan.settings.collection);
        plan.settings.topics = vec![topics];
        plan.tagging = Tagging::without_routes(name);
        self.plans.push(plan);
        self.databases.insert(name.to_owned(), first_offset);
        true
    }

    fn remove_databases(&mut self) {
        let databases = std::mem::take(&mut self.databases);
        self.plans.retain(|plan| !databases.contains_key(&plan.settings.collection));
    }
}

/// The collections in which a rule has saved points of InfluxDB's writes, or may have a write still to evaluate.
fn databases_in_use<'b>(broker: &'b Broker, rule: &str) -> impl Iterator<Item = &'b str> {
    broker.memos(Group::RULES.memos()).filter_map(move |(memo, content)| {
        let mut identity = record::Reader::new(content);
        identity.string().filter(|name| *name == rule)?;
        let collection = identity.string()?;

        let group = Group(Group::of(memo).1);
        let mut points = broker.memos(group.memos()).filter_map(|(_, row)| Watch::of_memo(row));
        let is_in_use = broker.collections().any(|(_, name)| name == collection)
            || points.any(|(origin, _)| is_written_topic(collection, &origin.topic))
            || Survey::has_skipped_points(broker, group);
        is_in_use.then_some(collection)
    })
}

/// Has the limits apply to a write to InfluxDB's API that arrives now, also if its database has no table.
pub fn watch_database(rules: &mut Rules, now: Now, database: &str) {
    if rules.captions.has_limits() && rules.limit_plans.add_database(database, offset_at(now)) {
        rules.has_new_limits = true;
        rules.due = Some(Mono::ZERO);
    }
}

/// Tells the built-in rule which topics are one device. This must follow each change of the settings.
pub fn set_same_device(rules: &mut Rules, same_device: &SameDevice) {
    let running =
        rules.readers.iter_mut().flat_map(|reader| &mut reader.rules).filter(|rule| rule.plan.is_limits());
    for plan in running.map(|rule| Arc::make_mut(&mut rule.plan)).chain(&mut rules.limit_plans.plans) {
        plan.same_device = Some(same_device.clone());
    }
}

/// Whether live readings of a topic can reach its limits. Imports and summaries do not.
#[must_use]
pub fn can_watch_limits(rules: &Rules, topic: &str) -> bool {
    rules.limit_plans.collections_storing(topic) > 0
}

impl Rules {
    /// Starts or stops the built-in rule after the captions have changed.
    pub(crate) fn follow_limits(&mut self, turn: &mut Turn<'_>, feed: &mut dyn Feed) {
        // The offsets reach flash with the change, or a power cut would hold old readings against new limits.
        for reader in &mut self.readers {
            reader.wake(turn);
            reader.save(turn.broker, turn.now);
        }
        if self.captions.has_limits() {
            (0..self.limit_plans.plans.len()).for_each(|at| self.start_limits(turn, feed, at));
            return;
        }

        for reader in &mut self.readers {
            reader.rules.retain(|rule| !rule.plan.is_limits());
        }
        for reader in self.readers.extract_if(.., |reader| reader.rules.is_empty()) {
            feed.unfollow(&reader.collection);
        }
        self.limit_plans.remove_databases();
        self.retire_others(turn);
    }

    /// Starts the rule of one of the `limit_plans`, unless it runs.
    fn start_limits(&mut self, turn: &mut Turn<'_>, feed: &mut dyn Feed, plan_at: usize) {
        let plan = &self.limit_plans.plans[plan_at];
        let collection = plan.settings.collection.as_str();
        let known = self.readers.iter().position(|reader| *reader.collection == *collection);
        let at = known.unwrap_or(self.readers.len());
        if known.is_none() {
            let index = self.reader_index(turn.broker, collection, &[]);
            let database = self.limit_plans.databases.get(collection);
            let first_offset = database.and_then(|written| written.or_else(|| offset_at(turn.now)));
            self.readers.push(Reader::open(collection, index, first_offset, turn, feed));
        }
        if self.readers[at].rules.iter().any(|rule| rule.plan.is_limits()) {
            return;
        }

        let plan = Arc::new(plan.clone().with_captions(&self.captions));
        let mut rule = self.load_rule(turn, &self.readers[at], &plan);

        // A mute covers all collections, and each of them has a clock of its own.
        if let Some((reader, sibling)) = self.rules().find(|(_, rule)| rule.plan.is_limits())
            && let (Machine::Alarms(new), Machine::Alarms(running)) = (&mut rule.machine, &sibling.machine)
        {
            let ahead_ms = self.readers[at].present(turn).listened_ms - reader.present(turn).listened_ms;
            new.mutes = running.mutes.shifted(ahead_ms);
            new.survey.join(&running.survey);
        }
        self.readers[at].rules.push(rule);
        self.readers[at].save(turn.broker, turn.now);
    }
}
