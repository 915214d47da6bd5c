//! The filter set of a source that is a stream: where to begin, and which messages to send.

use std::fmt::Write;

use gatewayd_base::message::Message;
use gatewayd_base::time::{Now, Wall};
use gatewayd_series::condition::Field;

use super::codec::{Encoded, Value, descriptor};
use super::container::Container;
use crate::stream::{
    DEFAULT_PRIORITY, FILTER_VALUE, MessageFilter, MessagePart, Operand, START_FORMS, Selector, StreamStart,
    parse_start,
};

/// Integers up to this size are exact as floating-point numbers.
const EXACT_INTEGER_MAX: u128 = 1 << 53;

#[derive(Debug)]
pub(super) struct Filters {
    pub start: StreamStart,
    pub selector: Selector,
    /// The filters that are applied, for the answer to the attach. Leaving out an unknown filter tells the
    /// client that it is not applied. Section 3.5.3.
    pub in_force: Encoded,
}

/// The filters that streams have.
#[derive(Clone, Copy)]
enum Kind {
    Start,
    Values,
    MatchUnfiltered,
    Sql,
    Properties,
    ApplicationProperties,
}

impl Kind {
    /// The kind and the value of an entry of a filter set; `None` for a filter that is unknown.
    fn of<'a>(name: Value<'a>, filter: Value<'a>) -> Option<(Self, Value<'a>)> {
        let (kind, value) = filter.as_described().unwrap_or((name, filter));
        let kind = match (kind.as_str(), kind.as_descriptor()) {
            (Some("rabbitmq:stream-offset-spec"), _) => Self::Start,
            (Some("rabbitmq:stream-filter"), _) => Self::Values,
            (Some("rabbitmq:stream-match-unfiltered"), _) => Self::MatchUnfiltered,
            (_, Some(descriptor::SQL_FILTER)) => Self::Sql,
            (_, Some(descriptor::PROPERTIES_FILTER)) => Self::Properties,
            (_, Some(descriptor::APPLICATION_PROPERTIES_FILTER)) => Self::ApplicationProperties,
            _ => return None,
        };
        Some((kind, value))
    }
}

impl Filters {
    /// The name of the first filter of a set that only a stream has.
    pub fn first_of_stream(set: Value<'_>) -> Option<&str> {
        let (name, _) = set.entries().find(|(name, filter)| Kind::of(*name, *filter).is_some())?;
        Some(name.as_str().unwrap_or_default())
    }

    /// A known filter that is malformed is an error.
    pub fn read(set: Value<'_>, selector: Selector, now: Now) -> Result<Self, String> {
        let mut filters = Self { start: StreamStart::Next, selector, in_force: Encoded::default() };
        let mut known = Vec::new();
        for (name, filter) in set.entries() {
            if let Some((kind, value)) = Kind::of(name, filter) {
                let applied = filters.apply(kind, value, now);
                applied.map_err(|why| format!("filter '{}': {why}", name.as_str().unwrap_or_default()))?;
                known.push((name, filter));
            }
        }
        Ok(Self { in_force: Encoded::map(known), ..filters })
    }

    fn apply(&mut self, kind: Kind, value: Value<'_>, now: Now) -> Result<(), String> {
        match kind {
            Kind::Start => self.start = start(value, now).ok_or(START_FORMS)?,
            Kind::Values => self.selector.any_of(value.multiple().map(Value::as_str))?,
            Kind::MatchUnfiltered => {
                self.selector.matches_unfiltered = value.as_bool().ok_or("expected a boolean")?
            }
            Kind::Sql => self.selector.sql(value.as_str().unwrap_or_default(), now)?,
            Kind::Properties => self.all_equal("properties", value)?,
            Kind::ApplicationProperties => self.all_equal("application_properties", value)?,
        }
        Ok(())
    }

    /// Requires each field of a section to have the given value. A field that is null is ignored.
    fn all_equal(&mut self, section: &str, fields: Value<'_>) -> Result<(), String> {
        const FORM: &str = "expected a map from names to values that are no lists or maps";
        if !matches!(fields, Value::Map(..)) {
            return Err(FORM.into());
        }
        fields.entries().filter(|(_, value)| !value.is_null()).try_for_each(|(name, value)| {
            let (name, value) = name.as_str().zip(operand(value)).ok_or(FORM)?;
            self.selector.equal(&format!("{section}.{name}"), value)
        })
    }
}

fn start(value: Value<'_>, now: Now) -> Option<StreamStart> {
    match value {
        Value::Timestamp(time_ms) => Some(StreamStart::Time(time_ms)),
        _ => value.as_integer().map(StreamStart::Offset).or_else(|| parse_start(value.as_str()?, now)),
    }
}

/// Whether a filter takes a message, whose properties are `container`, at the time `now`.
#[must_use]
pub fn is_selected(filter: &MessageFilter, message: &Message, container: &Container<'_>, now: Wall) -> bool {
    filter.holds(&|part, is_exact| {
        let value = match part {
            MessagePart::FilterValue => {
                let places = [container.annotations, container.application_properties()];
                let value = places.into_iter().find_map(|map| map.get(FILTER_VALUE).as_str());
                Value::string(value.unwrap_or_default())
            }
            MessagePart::Priority => {
                Value::Ubyte(if container.has_priority { message.priority } else { DEFAULT_PRIORITY })
            }
            MessagePart::Property(position) => container.property(*position),
            MessagePart::ApplicationProperty(name) => container.application_properties().get(name),
            MessagePart::Now => Value::Timestamp(now.0.cast_signed()),
        };
        field(value, is_exact)
    })
}

/// A value that a property filter asks for.
fn operand(value: Value<'_>) -> Option<Operand> {
    let is_exact = true;
    match field(value, is_exact)? {
        Field::Truth(truth) => Some(Operand::Truth(truth)),
        Field::Text(text) => Some(Operand::Text(text.into())),
        Field::Number(number) => Some(Operand::Number(number)),
        Field::Null | Field::Whole => None,
    }
}

/// A value as the evaluator of conditions has it. A value of a type that the evaluator lacks becomes a text
/// that equals only itself; with `is_exact`, so does an integer that would be rounded.
fn field(value: Value<'_>, is_exact: bool) -> Option<Field<'_>> {
    let tagged = |tag: &str, bytes: &[u8]| {
        let mut text = format!("\0{tag}");
        for byte in bytes {
            let _infallible = write!(text, "{byte:02x}");
        }
        Field::Text(text.into())
    };
    Some(match value {
        Value::Null => return None,
        Value::Boolean(truth) => Field::Truth(truth),
        Value::String(_) | Value::Symbol(_) => Field::Text(value.as_str()?.into()),
        Value::Float(number) => Field::Number(number.into()),
        Value::Double(number) => Field::Number(number),
        Value::Timestamp(time_ms) => Field::Number(time_ms as f64),
        Value::Binary(bytes) => tagged("binary", bytes),
        Value::Uuid(uuid) => tagged("uuid", &uuid),
        _ => match value.as_integer::<i128>() {
            Some(large) if is_exact && large.unsigned_abs() > EXACT_INTEGER_MAX => {
                tagged("integer", &large.to_be_bytes())
            }
            Some(integer) => Field::Number(integer as f64),
            None => Field::Whole,
        },
    })
}
