//! One input of a rule: which readings it takes, and what value the series of one group give it.

use std::fmt;

use gatewayd_base::topic::matches_text;
use gatewayd_config::rules::{Combine, ERRORS_FIELD, Input};
use gatewayd_series::captions::{Sample, SeriesCaption, field_key, has_tags};
use gatewayd_series::condition::Arithmetic;
use gatewayd_series::document::Payload;
use gatewayd_series::{FieldRef, Item, Origin, Path, Value, members};

use super::state::Source;
use crate::plan::{Plan, millis};
use crate::step::Moment;
use crate::tagging::Tag;

/// A longer text is no value.
const TEXT_BYTES_MAX: usize = 256;

/// An input's settings, prepared for use.
#[derive(Debug)]
pub(super) struct Selector {
    pub name: String,
    pub settings: Input,
    pub age_max_ms: Option<i64>,
    /// See [`Source::checksum`].
    pub checksum: u32,
    /// Since when it has been taking readings, on the rules' clock. Not saved.
    pub since_ms: i64,
    /// Its named wildcards with the positions of their levels, sorted by name.
    levels: Vec<(Box<str>, usize)>,
    field: FieldRef,
}

/// Why an input has no value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Absence {
    NotArrived,
    TooOld,
    /// The gateway was off, and no clock says for how long.
    AgeUnknown,
    /// The device has sent `null` or named the field in `_errors`, or its value is outside the valid range.
    Ended,
    NoNumber,
    /// So many series match an input without `combine`.
    Ambiguous(usize),
    Members {
        current: usize,
        wanted: usize,
    },
    /// One of its series could not be kept.
    NoRoom,
}

/// The end of a sentence about the input.
impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotArrived => f.write_str("has not arrived"),
            Self::TooOld => f.write_str("is too old"),
            Self::AgeUnknown => f.write_str("is from before the restart, and its age is unknown"),
            Self::Ended => f.write_str("has no value"),
            Self::NoNumber => f.write_str("is not a number"),
            Self::Ambiguous(count) => write!(f, "matches {count} series, and has no combine"),
            Self::Members { current, wanted } => {
                write!(f, "has {current} current members instead of {wanted}")
            }
            Self::NoRoom => f.write_str("has a series for which no state is kept"),
        }
    }
}

impl Selector {
    pub fn new(name: &str, settings: &Input, since_ms: i64) -> Self {
        let mut levels: Vec<(Box<str>, usize)> = Vec::new();
        for (at, level) in settings.named_levels() {
            levels.insert(levels.partition_point(|(known, _)| **known < *level), (level.into(), at));
        }
        let tags = settings.tags.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        let identity: Vec<&str> =
            [settings.topic.text.as_str(), &settings.field].into_iter().chain(tags).collect();
        Self {
            name: name.to_owned(),
            age_max_ms: settings.age_max.map(millis),
            checksum: crc32fast::hash(identity.join("\0").as_bytes()),
            since_ms,
            levels,
            field: FieldRef::of_key(&settings.field),
            settings: settings.clone(),
        }
    }

    pub fn matches(&self, origin: &Origin) -> bool {
        matches_text(&self.settings.topic.plain, &origin.topic) && has_tags(origin, &self.settings.tags)
    }

    /// The series under which this input knows the measuring point that a sensor had at a time: the first of the
    /// point's sensors that it matches. So a new sensor's value takes the place of the old one's.
    pub fn point_of(&self, plan: &Plan, sensor: &Origin, time_ms: i64) -> Option<Origin> {
        if plan.captions.has_replacements() {
            let (predecessors, was_replaced) = plan.captions.predecessors_at(sensor, time_ms);
            let first =
                predecessors.iter().map(|one| plan.tagging.current(one)).find(|one| self.matches(one));
            if first.is_some() || was_replaced {
                return first;
            }
        }
        self.matches(sensor).then(|| sensor.clone())
    }

    /// The number of its named wildcards.
    pub const fn depth(&self) -> usize {
        self.levels.len()
    }

    /// The values of its named wildcards in a topic.
    pub fn key_of_topic(&self, topic: &str) -> Vec<Tag> {
        let value = |at: usize| topic.split('/').nth(at).unwrap_or_default().into();
        self.levels.iter().map(|(name, at)| (name.clone(), value(*at))).collect()
    }

    /// Those of a group's wildcards that it has too.
    pub fn key_in_group(&self, group: &[Tag]) -> Vec<Tag> {
        group.iter().filter(|(name, _)| self.levels.iter().any(|(own, _)| own == name)).cloned().collect()
    }

    /// The calibrated value in a reading; `Null` if the reading ends the value, and `None` if it says nothing of it.
    pub fn value_in(&self, plan: &Plan, item: &Item<'_>) -> Option<Value> {
        let caption = plan.captions.of(item.origin);
        let named = self.settings.field.as_str();
        let of_named = || point_value(&caption, named, &self.field, item);
        let Some(key) = caption.stand_in(named) else { return of_named() };
        let of_stand_in = || point_value(&caption, key, &FieldRef::of_key(key), item);

        // A pattern may also cover devices that do send the named field.
        let is_own =
            caption.own_layers().filter_map(|own| own.fields.get(key)).any(|own| own.stands_for.is_some());
        if is_own { of_stand_in() } else { of_named().or_else(of_stand_in) }
    }

    /// Whether a reading from before the input began may still be current. Without `age_max` that never ends, so
    /// waiting would not help.
    fn may_have_missed_value(&self, now: Moment) -> bool {
        self.age_max_ms.is_some_and(|age_max_ms| now.listened_ms.saturating_sub(self.since_ms) <= age_max_ms)
    }

    /// Whether a value has surely arrived more than `age_max` ago.
    pub fn has_expired(&self, source: &Source, now: Moment) -> bool {
        self.age_max_ms.is_some_and(|age_max_ms| source.age_ms(now).0 > age_max_ms)
    }

    /// Whether a value's time is within `age_max` of this one.
    pub fn is_near(&self, source: &Source, time_ms: i64) -> bool {
        self.age_max_ms.is_none_or(|age_max_ms| time_ms.abs_diff(source.time_ms) <= age_max_ms.unsigned_abs())
    }

    /// Whether a value is current `now`, for an output of the time `time_ms`.
    ///
    /// # Errors
    /// The value can be neither used nor done without.
    fn is_current(&self, source: &Source, now: Moment, time_ms: Option<i64>) -> Result<bool, Absence> {
        let Some(age_max_ms) = self.age_max_ms else { return Ok(true) };
        let is_near = time_ms.map(|time_ms| self.is_near(source, time_ms));
        match source.age_ms(now) {
            // An outage has interrupted the round. The value held at the output's time, so a result without it
            // would be wrong.
            (age_ms, _) if age_ms > age_max_ms && source.is_of_earlier_start && is_near == Some(true) => {
                Err(Absence::TooOld)
            }
            (age_ms, _) if age_ms > age_max_ms => Ok(false),
            (_, false) => Err(Absence::AgeUnknown),
            (_, true) => Ok(is_near != Some(false)),
        }
    }

    /// The input's value from the series of one group. Without `time_ms`, only their arrivals count.
    pub fn value_of<'s>(
        &self,
        sources: impl Iterator<Item = &'s Source>,
        now: Moment,
        time_ms: Option<i64>,
    ) -> Result<Value, Absence> {
        let mut absence = Absence::NotArrived;
        let mut current = Vec::new();
        for source in sources {
            absence = Absence::TooOld;
            if self.is_current(source, now, time_ms)? {
                current.push(&source.value);
            }
        }
        if self.settings.combine.is_none() && current.len() > 1 {
            return Err(Absence::Ambiguous(current.len()));
        }
        if let Some(value) = current.first() {
            absence = if value.is_scalar() { Absence::NoNumber } else { Absence::Ended };
        }
        current.retain(|value| self.can_use(value));

        // `otherwise` stands in for a whole input, never for a part of its members.
        let wanted = self.settings.members;
        match (current.as_slice(), self.settings.combine, &self.settings.otherwise) {
            ([], ..) if absence == Absence::NotArrived && self.may_have_missed_value(now) => Err(absence),
            ([], _, Some(otherwise)) => Ok(otherwise.value.clone()),
            ([], None, None) => Err(absence),
            ([], _, None) if absence == Absence::NotArrived => Err(absence),
            ([value, ..], None, _) => Ok((*value).clone()),
            (values, Some(combine), _) => {
                if values.len() < wanted || combine == Combine::Sum && values.len() > wanted {
                    return Err(Absence::Members { current: values.len(), wanted });
                }
                Some(combined(combine, values)).filter(Value::is_scalar).ok_or(Absence::NoNumber)
            }
        }
    }

    /// A text is a value, unless `combine` or a numeric `otherwise` shows that a number belongs in its place.
    fn can_use(&self, value: &Value) -> bool {
        match (self.settings.combine, self.settings.otherwise.as_ref().map(|parsed| &parsed.value)) {
            (Some(Combine::Count), _) => value.is_scalar(),
            (Some(_), _) | (None, Some(Value::Number(_))) => summand(value).is_some(),
            (None, _) => value.is_scalar(),
        }
    }
}

/// [`Selector::value_in`] for one field of the sensor.
fn point_value(caption: &SeriesCaption, key: &str, field: &FieldRef, item: &Item<'_>) -> Option<Value> {
    if has_failed(key, item) {
        return Some(Value::Null);
    }
    match caption.sampler(key).sample(item.time, field.value(item)) {
        Sample::Absent => None,
        Sample::Valid(Value::Text(text) | Value::Large(text)) if text.len() > TEXT_BYTES_MAX => {
            Some(Value::Null)
        }
        Sample::Valid(value) => Some(value),
        Sample::Invalid(_) => Some(Value::Null),
    }
}

/// Whether the reading names a field in `_errors`, as a poll or another computed reading does.
fn has_failed(key: &str, item: &Item<'_>) -> bool {
    // Few readings have that member, and this search is much quicker than parsing.
    if !str::from_utf8(item.payload).is_ok_and(|text| text.contains(ERRORS_FIELD)) {
        return false;
    }
    let Payload::Object(json) = Payload::of(item.payload) else { return false };
    let errors = Path::name(ERRORS_FIELD).text_in(json).and_then(members);
    errors.into_iter().flatten().any(|(name, _)| field_key(&name) == key)
}

/// `true` counts as 1, as it does for limits.
fn summand(value: &Value) -> Option<f64> {
    if let Value::Truth(truth) = value { Some(f64::from(*truth)) } else { value.number() }
}

fn combined(combine: Combine, values: &[&Value]) -> Value {
    let numbers = || values.iter().filter_map(|value| summand(value));
    let sum = || numbers().fold(0.0, |sum, number| Arithmetic::Add.apply_in_decimal(sum, number));
    let count = u32::try_from(values.len()).map_or(f64::NAN, f64::from);
    Value::of(match combine {
        Combine::Sum => sum(),
        Combine::Avg => Arithmetic::Divide.apply_in_decimal(sum(), count),
        Combine::Min => numbers().fold(f64::INFINITY, f64::min),
        Combine::Max => numbers().fold(f64::NEG_INFINITY, f64::max),
        Combine::Count => count,
    })
}
