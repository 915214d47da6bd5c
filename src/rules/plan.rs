//! A rule's settings, together with what it must know of the rest of the configuration: which readings it
//! takes, and the topic and the fields of its output.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::zone::Zone;
use gatewayd_base::topic::{TopicName, matches_text};
use gatewayd_config::Config;
use gatewayd_config::rules::Rule;
use gatewayd_config::rules::{
    Formula, RuleKind, Template, feeds_rule, has_payload_tags, is_written_topic, output_stores,
    relayed_topics,
};
use gatewayd_config::setpoints::COMMAND_PREFIX;
use gatewayd_config::table::entries;
use gatewayd_documents::json::Object;
use gatewayd_series::captions::Captions;
use gatewayd_series::document::Payload;
use gatewayd_series::{Aggregate, Condition, FieldRef, Item, Origin, Query, Value, sparkplug};
use jiff::tz::TimeZone;

use crate::alarm::{SameDevice, Terms, alarm_expire, sensor_and_field};
use crate::deadband::deadband_expire;
use crate::samples::sampled_fields;
use crate::tagging::{Tag, Tagging, database_of};

/// Everything about a rule that follows from the configuration.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub name: String,
    pub settings: Rule,
    pub kind: RuleKind,
    /// The `fields` of a summary rule.
    pub aggregates: BTreeMap<String, Aggregate>,
    pub template: Template,
    /// A checksum of its keys. A deadband's state that was saved under other settings is not trusted.
    pub checksum: u32,
    /// Those of its alarms. In the built-in rule each point has its own.
    pub terms: Terms,
    /// The fields that `raise` and `clear` look at, with their names.
    pub condition_fields: Vec<(String, FieldRef)>,
    /// One of these conditions looks at several fields, which may come in separate readings.
    pub joins_fields: bool,
    /// See [`sampled_fields`].
    pub sampled_fields: Vec<(String, FieldRef)>,
    pub series_max: usize,
    /// For how long the collection keeps its readings.
    pub retention: Option<Duration>,
    pub tagging: Tagging,
    /// Filters for the readings that other rules pass on to the collection.
    relayed_topics: Vec<String>,
    /// It passes readings on to a collection that a rule reads.
    pub feeds_rule: bool,
    /// Its messages are commands for set-points.
    pub sends_commands: bool,
    /// The shortest `expire` of the commands that another rule may make of its alarms, or that a deadband sends itself.
    pub command_expire: Option<Duration>,
    /// For a rule with `inputs`, each collection that stores its output, with a filter for the topics.
    pub output_stores: Vec<(String, String)>,
    /// Payloads may have tags, so that several series can share a topic.
    has_payload_tags: bool,
    /// The series that fall silent even if they have never reported, by topic. It depends on the captions.
    pub expected: BTreeMap<Box<str>, Origin>,
    pub message_bytes_max: u64,
    /// The fields in which the collection's routes find a reading's time.
    pub time_fields: Vec<String>,
    /// The zone in which a sentence gives the time of a reading.
    pub zone: TimeZone,
    /// That of the hours of a limit that names none.
    pub gateway_zone: TimeZone,
    /// The rule has the key `zone`.
    pub names_zone: bool,
    /// For a running summary rule, the windows that it had under other settings.
    pub earlier_windows: crate::summary::Earlier,
    pub captions: Arc<Captions>,
    /// For the built-in rule, the routes of all collections in which limits apply.
    pub limited_collections: Option<Arc<[Tagging]>>,
    /// For the built-in rule, which topics below one with limits belong to its device. `None`: all.
    pub same_device: Option<SameDevice>,
    /// The gateway's name and labels.
    constants: BTreeMap<String, String>,
}

impl Plan {
    pub fn new(config: &Config, gateway_id: &str, name: &str, settings: &Rule) -> Self {
        let routes = || config.routes.iter().filter(|route| route.collection == settings.collection);
        let tagging = Tagging::new(config, &settings.collection);
        let conditions =
            || [&settings.raise, &settings.clear].into_iter().flatten().map(|parsed| &parsed.value);
        let condition_fields: BTreeMap<_, _> = conditions().flat_map(fields_of).collect_tree();
        // The checksum is stored. The keys from `clear_for` on do not concern a deadband, so it leaves them out.
        let keys = entries(settings).into_iter().take_while(|entry| entry.name != "clear_for");
        let written: String = keys.filter_map(|entry| entry.assignment()).collect();
        let collection = config.collections.get(&settings.collection).copied().unwrap_or_default();
        let mut constants = config.gateway.labels.clone();
        constants.insert("id".to_owned(), gateway_id.to_owned());
        Self {
            name: name.to_owned(),
            settings: in_zone(settings, config.zone()),
            kind: settings.kind(),
            aggregates: settings.aggregates().map(|(name, one)| (name.clone(), one.clone())).collect_tree(),
            template: settings.output_topic(),
            checksum: crc32fast::hash(written.as_bytes()),
            terms: Terms::of_rule(settings),
            condition_fields: condition_fields.into_iter().collect(),
            joins_fields: conditions().any(|condition| fields_of(condition).len() > 1),
            sampled_fields: sampled_fields(settings),
            retention: collection.retention.value,
            relayed_topics: relayed_topics(config, &settings.collection),
            feeds_rule: feeds_rule(config, name, settings),
            sends_commands: settings.output_topic().to_string().starts_with(COMMAND_PREFIX),
            command_expire: alarm_expire(config, name, settings)
                .or_else(|| deadband_expire(config, name, settings)),
            output_stores: output_stores(config, name),
            series_max: collection.series_max as usize,
            has_payload_tags: has_payload_tags(config, &settings.collection),
            expected: BTreeMap::new(),
            tagging,
            message_bytes_max: config.limits.message_bytes_max,
            time_fields: routes().flat_map(|route| &route.time).map(ToString::to_string).collect(),
            zone: settings.time_zone.as_ref().unwrap_or_else(|| config.zone()).rules.clone(),
            gateway_zone: config.zone().rules.clone(),
            names_zone: settings.zone.is_some(),
            earlier_windows: None,
            captions: Arc::default(),
            limited_collections: None,
            same_device: None,
            constants,
        }
    }

    /// Whether this is the built-in rule, whose series are points.
    pub const fn is_limits(&self) -> bool {
        self.limited_collections.is_some()
    }

    /// Whether it has `inputs`. [`RuleKind`] calls such a rule a filter.
    pub fn is_computed(&self) -> bool {
        !self.settings.inputs.is_empty()
    }

    pub fn kind_name(&self) -> &'static str {
        if self.is_computed() { "computed" } else { self.kind.name() }
    }

    /// The number of collections in which the built-in rule may get a topic. A write can create any database.
    pub fn collections_storing(&self, topic: &str) -> usize {
        let Some(configured) = &self.limited_collections else { return 0 };
        configured.iter().filter(|one| one.has_route(topic)).count()
            + usize::from(database_of(topic).is_some())
    }

    /// How the built-in rule's topics begin, for readings whose topics begin like this.
    pub fn point_topics(&self, prefix: &str) -> String {
        format!("alarms/{}/{prefix}", self.name)
    }

    /// Whether the rule may take readings of this series.
    pub fn takes_series(&self, origin: &Origin) -> bool {
        self.selected_as(origin).is_some_and(|origin| self.selects(&origin))
    }

    /// The same by `topics` and `where` alone.
    pub fn selects(&self, origin: &Origin) -> bool {
        let condition = self.settings.condition.as_ref();
        self.takes_topic(&origin.topic)
            && condition.is_none_or(|condition| condition.value.decide(origin) != Some(false))
    }

    /// The series in which a summary rule keeps the summaries of `source`.
    pub fn summaries_of(&self, source: &Origin) -> Option<Origin> {
        let topic = self.topic_for(source).ok().filter(|_| self.takes_series(source))?;
        Some(Origin { topic, tags: source.tags.clone() })
    }

    /// The reverse, for a rule that publishes on the default topic.
    pub fn source_of(&self, summaries: &Origin) -> Option<Origin> {
        let topic = summaries.topic.strip_prefix(self.name.as_str())?.strip_prefix('/')?;
        let source = Origin { topic: topic.into(), tags: summaries.tags.clone() };
        (self.summaries_of(&source)? == *summaries).then_some(source)
    }

    /// A query that has only the rule's `where`, so that rules and queries agree on every reading.
    pub fn selection(&self) -> Option<Query> {
        let condition = self.settings.condition.as_ref()?;
        Some(Query { condition: Some(condition.value.clone()), ..Query::default() })
    }

    /// Whether `where` takes some readings of this series, and leaves out others.
    pub fn selects_within(&self, origin: &Origin) -> bool {
        self.settings.condition.as_ref().is_some_and(|condition| condition.value.decide(origin).is_none())
    }

    /// For a series of Sparkplug births, the series of data whose alarm they share. Births have an alarm of their own
    /// in a rule that expects them, or does not take the data.
    pub fn data_of_births(&self, origin: &Origin) -> Option<Origin> {
        sparkplug::data_of(origin).filter(|data| {
            self.kind == RuleKind::Alarm
                && self.takes_series(data)
                && self.tagging.is_sparkplug(&data.topic)
                && !self.expected.contains_key(&origin.topic)
        })
    }

    /// Whether another rule has passed the readings of this topic on.
    pub fn is_relayed(&self, topic: &str) -> bool {
        self.relayed_topics.iter().any(|filter| matches_text(filter, topic))
    }

    /// Whether it must get the readings of an upload in the order of their times. A filter keeps that of their
    /// arrival, unless a rule reads behind it.
    pub fn needs_order(&self) -> bool {
        self.feeds_rule || self.is_computed() || matches!(self.kind, RuleKind::Alarm | RuleKind::Deadband)
    }

    /// Whether it leaves out imported and replayed readings. An alarm rule always does, and a summary never.
    pub fn skips_history(&self) -> bool {
        self.kind != RuleKind::Summary && !self.settings.include_history
    }

    pub fn takes_topic(&self, topic: &str) -> bool {
        self.settings.topics.iter().any(|filter| matches_text(&filter.plain, topic))
    }

    /// The topic of the output for a series. Without `publish`, an alarm's ends in the tags that tell its series
    /// from others of the same topic.
    ///
    /// # Errors
    /// The series' own topic or tags make something that is no topic.
    pub fn topic_for(&self, origin: &Origin) -> Result<Box<str>, String> {
        let selected = self.selected_as(origin);
        let mut topic = self.template.expand(|name, topic| match name {
            "topic" => topic.push_str(&origin.topic),
            "name" => topic.push_str(&self.name),
            "tags" => put_tags(topic, origin.tags.iter()),
            _ => Template::put_level(topic, self.value_of(name, selected.as_deref().unwrap_or(origin))),
        });
        let is_default_alarm = self.kind == RuleKind::Alarm && self.settings.publish.is_none();
        let sensor = self.is_limits().then(|| sensor_and_field(origin).0);
        let mut own_tags = if is_default_alarm {
            self.tagging.own_tags(sensor.as_ref().unwrap_or(origin))
        } else {
            Vec::new()
        };
        own_tags.extend(origin.tags.last().filter(|_| self.is_limits()));
        if !own_tags.is_empty() {
            topic.push('/');
            put_tags(&mut topic, own_tags.into_iter());
        }
        if self.collections_storing(&origin.topic) > 1 {
            topic.push('/');
            Template::put_level(&mut topic, &self.settings.collection);
        }
        match TopicName::parse(&topic) {
            Ok(_) if topic.starts_with('$') => {
                Err(format!("the topic {topic:.80} begins with $: change publish"))
            }
            Ok(_) => Ok(topic.into()),
            Err(error) => Err(format!("publish gives no topic for {:.80}: {error}", origin.topic)),
        }
    }

    /// A named level of the topic, else a tag, else a label. A device's tag cannot replace the gateway's name.
    fn value_of<'v>(&'v self, name: &str, origin: &'v Origin) -> &'v str {
        let mut filters = self.settings.topics.iter();
        let filter = filters.find(|filter| matches_text(&filter.plain, &origin.topic));
        let mut levels =
            filter.into_iter().flat_map(|filter| filter.text.split('/').zip(origin.topic.split('/')));
        let level = levels.find(|(wanted, _)| wanted.strip_prefix('+') == Some(name)).map(|(_, level)| level);
        // The tags of a computed rule's group are named levels.
        let is_reserved = name == "id"
            && !self.is_computed()
            && (self.has_payload_tags || is_written_topic(&self.settings.collection, &origin.topic));
        let tag = || if is_reserved { None } else { origin.tag(name) };
        level.or_else(tag).or_else(|| self.constants.get(name).map(String::as_str)).unwrap_or_default()
    }

    /// Why [`Plan::mapped`] makes nothing of a reading.
    pub fn why_unmapped(&self, item: &Item<'_>) -> Option<String> {
        self.settings
            .fields
            .values()
            .find_map(|formula| formula.value.expression.as_ref().ok()?.why_no_value(item))
    }

    /// The object that `fields` makes of a reading; `None` when none of them has a value.
    pub fn mapped(&self, item: &Item<'_>) -> Option<String> {
        let mut object = Object::default();
        let mut is_empty = true;
        for (name, formula) in &self.settings.fields {
            if let Some(json) = json_of(formula, item) {
                object.raw_on_one_line(name, &json);
                is_empty = false;
            }
        }
        (!is_empty).then(|| object.into_string())
    }
}

/// The settings in which windows, `hour()` and `weekday()` have the gateway's zone, unless they name another.
fn in_zone(settings: &Rule, gateway_zone: &Zone) -> Rule {
    let mut settings = settings.clone();
    let zone = settings.zone.get_or_insert_with(|| gateway_zone.clone());
    if let Some(condition) = &mut settings.condition {
        condition.value.set_default_zone(Some(&zone.rules));
    }
    settings
}

/// The fields of payloads that a condition may look at, by name.
fn fields_of(condition: &Condition) -> BTreeMap<String, FieldRef> {
    let fields =
        condition.field_refs().iter().filter(|field| matches!(field, FieldRef::At(_) | FieldRef::Field(_)));
    fields.map(|field| (field.to_string(), field.clone())).collect_tree()
}

fn put_tags<'t>(topic: &mut String, tags: impl Iterator<Item = &'t Tag>) {
    for (at, (name, value)) in tags.enumerate() {
        if at > 0 {
            topic.push(',');
        }
        Template::put_level(topic, &format!("{name}={value}"));
    }
}

/// A formula's value as JSON. A field that is only copied keeps its text, so `27.30` keeps its digits.
fn json_of(formula: &Formula, item: &Item<'_>) -> Option<String> {
    let expression = formula.value.expression.as_ref().ok()?;
    let value = expression.value(item);
    let copied = match expression.field_refs() {
        [field] if field.value(item) == value => text_of(field, item),
        _ => None,
    };
    match (value, copied) {
        (Value::Missing, _) => None,
        (_, Some(text)) => Some(text.to_owned()),
        (value, None) => Some(value.json()),
    }
}

/// The JSON text of a member of the reading.
pub(crate) fn text_of<'i>(field: &FieldRef, item: &Item<'i>) -> Option<&'i str> {
    let path = match field {
        FieldRef::At(path) => path,
        FieldRef::Field(paths) => paths.first()?,
        FieldRef::Topic | FieldRef::ReceivedAt | FieldRef::Tag(_) => return None,
    };
    match Payload::of(item.payload) {
        Payload::Object(json) => path.text_in(json),
        _ => None,
    }
}

/// The length of a timer or a window. The configuration bounds these far below any overflow.
#[expect(clippy::cast_possible_truncation, reason = "the length is checked first")]
pub(crate) const fn millis(duration: Duration) -> i64 {
    if duration.as_millis() > i64::MAX as u128 { i64::MAX } else { duration.as_millis() as i64 }
}
