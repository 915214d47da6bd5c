//! A rule's settings, together with what it must know of the rest of the configuration: which readings it
//! takes, and the topic and the fields of its output.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::topic::{TopicName, matches_text};
use gatewayd_config::Config;
use gatewayd_config::rules::{Formula, Rule, RuleKind, Template, has_payload_tags};
use gatewayd_config::table::entries;
use gatewayd_documents::json::Object;
use gatewayd_series::document::Payload;
use gatewayd_series::{FieldRef, Item, Origin, Value};

/// Arithmetic in binary leaves noise in the last digits. A result is rounded to so many digits where that
/// changes it by no more than [`NOISE`] of itself.
const DIGITS: usize = 12;
const NOISE: f64 = 1e-13;

/// Everything about a rule that follows from the configuration.
#[derive(Debug)]
pub(crate) struct Plan {
    pub name: String,
    pub settings: Rule,
    pub kind: RuleKind,
    pub template: Template,
    /// A checksum of the settings. State that was saved under other settings is not trusted.
    pub checksum: u32,
    pub series_max: usize,
    /// Payloads may have tags, so that several series can share a topic.
    pub has_payload_tags: bool,
    /// The series of the topics in `expect`, by topic.
    pub expected: BTreeMap<Box<str>, Origin>,
    pub message_bytes_max: u64,
    /// The fields in which the collection's routes find a reading's time.
    pub time_fields: Vec<String>,
    /// The gateway's name and labels.
    constants: BTreeMap<String, String>,
}

impl Plan {
    pub fn new(config: &Config, gateway_id: &str, name: &str, settings: &Rule) -> Self {
        let routes = || config.routes.iter().filter(|route| route.collection == settings.collection);
        let expected = settings.expect.iter().map(|topic| Origin {
            topic: topic.as_str().into(),
            tags: routes().find_map(|route| route.tags_of(topic)).unwrap_or_default(),
        });
        let written: String = entries(settings).iter().filter_map(|entry| entry.assignment()).collect();
        let collection = config.collections.get(&settings.collection).copied().unwrap_or_default();
        let mut constants = config.gateway.labels.clone();
        constants.insert("id".to_owned(), gateway_id.to_owned());
        Self {
            name: name.to_owned(),
            settings: settings.clone(),
            kind: settings.kind(),
            template: settings.output_topic(),
            checksum: crc32fast::hash(written.as_bytes()),
            series_max: collection.series_max as usize,
            has_payload_tags: has_payload_tags(config, &settings.collection),
            expected: expected.map(|origin| (origin.topic.clone(), origin)).collect(),
            message_bytes_max: config.limits.message_bytes_max,
            time_fields: routes().flat_map(|route| &route.time).map(ToString::to_string).collect(),
            constants,
        }
    }

    /// Whether the rule may take readings of this series.
    pub fn takes_series(&self, origin: &Origin) -> bool {
        let condition = self.settings.condition.as_ref();
        self.takes_topic(&origin.topic)
            && condition.is_none_or(|condition| condition.value.decide(origin) != Some(false))
    }

    pub fn takes_topic(&self, topic: &str) -> bool {
        self.settings.topics.iter().any(|filter| matches_text(&filter.plain, topic))
    }

    /// The topic of the output for a series.
    ///
    /// # Errors
    /// The series' own topic or tags make something that is no topic.
    pub fn topic_for(&self, origin: &Origin) -> Result<Box<str>, String> {
        let topic = self.template.expand(|name, topic| match name {
            "topic" => topic.push_str(&origin.topic),
            "name" => topic.push_str(&self.name),
            "tags" => put_tags(topic, origin),
            _ => Template::put_level(topic, self.value_of(name, origin)),
        });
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
        let is_reserved = name == "id" && self.has_payload_tags;
        let tag = || if is_reserved { None } else { origin.tag(name) };
        level.or_else(tag).or_else(|| self.constants.get(name).map(String::as_str)).unwrap_or_default()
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

fn put_tags(topic: &mut String, origin: &Origin) {
    for (at, (name, value)) in origin.tags.iter().enumerate() {
        if at > 0 {
            topic.push(',');
        }
        Template::put_level(topic, &format!("{name}={value}"));
    }
}

/// A formula's value as JSON. A field that is only copied keeps its text, so `27.30` keeps its digits.
fn json_of(formula: &Formula, item: &Item<'_>) -> Option<String> {
    let expression = formula.value.1.as_ref().ok()?;
    let value = expression.value(item);
    let copied = match expression.field_refs() {
        [field] if field.value(item) == value => text_of(field, item),
        _ => None,
    };
    match (value, copied) {
        (Value::Missing, _) => None,
        (_, Some(text)) => Some(text.to_owned()),
        (Value::Number(number), None) => Some(without_noise(number).to_string()),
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

fn without_noise(number: f64) -> f64 {
    let rounded = format!("{number:.*e}", DIGITS - 1).parse().unwrap_or(number);
    let is_noise = number.fract() != 0.0 && (rounded - number).abs() <= number.abs() * NOISE;
    if is_noise { rounded } else { number }
}

/// The length of a timer or a window. The configuration bounds these far below any overflow.
pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_noise_of_arithmetic_is_rounded_away() {
        assert_eq!(without_noise(401.0 * 0.1 - 40.0), 0.1);
        assert_eq!(without_noise(0.1 + 0.2), 0.3);
        for exact in [1_798_154_000.123, 1_798_154_000_123_456.0, 1.0 / 3.0, 0.0] {
            assert_eq!(without_noise(exact), exact);
        }
    }
}
