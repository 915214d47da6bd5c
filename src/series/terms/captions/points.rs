//! Measuring points. A point is one field of one series, with its calibration and its earlier sensors.

use std::collections::BTreeSet;

use gatewayd_base::sort::CollectTree;
use gatewayd_documents::{Calibration, Caption, FieldCaption, ReplacedSensor};

use super::{Captions, SeriesCaption, field_key, has_tags, is_pattern, shard_of};
use crate::terms::origin::Origin;
use crate::terms::value::Value;

/// A series that has measured a point for some time.
#[derive(Clone, PartialEq, Debug)]
pub struct Sensor {
    pub origin: Origin,
    /// Its earlier readings were taken somewhere else.
    pub since_ms: Option<i64>,
    /// When it was replaced.
    pub until_ms: Option<i64>,
    /// The oldest first.
    pub offsets: Vec<Calibration>,
}

/// Reads the time of a calibration or a replacement in the configuration, where a relative one would move.
///
/// # Errors
/// The end of a sentence about the text.
pub fn parse_time_ms(text: &str) -> Result<i64, String> {
    let time = text.parse().map(jiff::Timestamp::as_millisecond);
    time.map_err(|_| "is not a time with a UTC offset, such as 2026-11-29T10:00:00Z".to_owned())
}

/// The series of a replaced sensor.
#[must_use]
pub fn origin_of(sensor: &ReplacedSensor) -> Origin {
    let tags = sensor.tags.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into()));
    Origin { topic: sensor.topic.as_str().into(), tags: tags.collect() }
}

/// The offset for a reading of that time. `offsets` are sorted by time.
#[must_use]
pub fn offset_at(offsets: &[Calibration], time_ms: i64) -> f64 {
    offsets.iter().rfind(|one| one.since_ms <= time_ms).map_or(0.0, |one| one.offset)
}

/// Adds an offset without binary rounding noise, which would put 0.1 + 0.2 above a limit of 0.3.
#[must_use]
pub fn with_offset(raw: f64, offset: f64) -> f64 {
    if offset == 0.0 {
        return raw;
    }
    let sum = raw + offset;
    let scale = 10_f64.powf(13.0 - raw.abs().max(offset.abs()).log10().ceil());
    if scale.is_finite() && scale >= 1.0 { (sum * scale).round() / scale } else { sum }
}

/// Gives `field` each setting of `from` that neither it nor `unless` has. Limits and calibrations are left out, since
/// they have rules of their own. Whatever merges or hands on the settings of a point does it here.
pub fn fill_field(field: &mut FieldCaption, from: &FieldCaption, unless: &FieldCaption) {
    macro_rules! fill {
        ($($member:ident),+) => {
            // A new member must be listed.
            let FieldCaption { $($member: _,)+ states: _, offsets: _, limits: _ } = from;
            $(if field.$member.is_none() && unless.$member.is_none() {
                field.$member.clone_from(&from.$member);
            })+
        };
    }

    // A counter is no amount, so a field that is one of them inherits neither setting.
    let own_kind = (field.counter, field.amount);
    let has_kind = [field.counter, field.amount, unless.counter, unless.amount].contains(&Some(true));
    fill!(name, unit, decimals, counter, amount, rate_max, point, group, stands_for, exempt);
    if has_kind {
        (field.counter, field.amount) = own_kind;
    }

    if field.states.is_empty() && unless.states.is_empty() {
        field.states.clone_from(&from.states);
    }
}

/// The same state as a value of the other type, since devices send a switch as a boolean or as a number.
#[must_use]
pub fn twin_state(value: &str) -> Option<&'static str> {
    match value {
        "true" => Some("1"),
        "false" => Some("0"),
        "1" => Some("true"),
        "0" => Some("false"),
        _ => None,
    }
}

/// The word for a boolean that has no declared one. A door sensor reports whether its contact is closed.
#[must_use]
pub fn truth_word(field: &str, truth: bool) -> &'static str {
    match (field, truth) {
        ("contact", true) => "closed",
        ("contact", false) => "open",
        (_, true) => "yes",
        (_, false) => "no",
    }
}

/// The name under which a group's limits know a point: `temperature` for `DS18B20-1.Temperature`.
#[must_use]
pub fn quantity_of(key: &str) -> String {
    key.rsplit('.').next().unwrap_or(key).to_lowercase()
}

impl Captions {
    /// The recorded sensors of a point, the oldest first and `origin` last.
    #[must_use]
    pub fn sensors(&self, origin: &Origin, field: &str) -> Vec<Sensor> {
        let caption = self.of(origin);
        let earlier = caption.replaced().iter().map(|one| {
            let origin = origin_of(one);
            let offsets = self.of(&origin).offsets(field).to_vec();
            Sensor { origin, since_ms: one.since_ms, until_ms: Some(one.until_ms), offsets }
        });
        let offsets = caption.offsets(field).to_vec();
        let own = Sensor { origin: origin.clone(), since_ms: caption.since_ms(), until_ms: None, offsets };
        earlier.chain([own]).collect()
    }

    /// The sensors that came before this one in the place that it had at a time, the oldest first. Also whether it
    /// had been replaced in some place by then.
    #[must_use]
    pub fn predecessors_at(&self, origin: &Origin, time_ms: i64) -> (Vec<Origin>, bool) {
        let of_topic = self.shards.get(&shard_of(&origin.topic)).and_then(|shard| shard.get(&*origin.topic));
        let has_begun = |since_ms: Option<i64>| since_ms.is_none_or(|since_ms| since_ms <= time_ms);
        let mut was_replaced = false;
        for successor in of_topic.into_iter().flat_map(|of_topic| &of_topic.successors) {
            for (at, old) in successor.replaces.iter().enumerate() {
                if *old.topic != *origin.topic || !has_tags(origin, &old.tags) {
                    continue;
                }
                if has_begun(old.since_ms) && time_ms < old.until_ms {
                    return (successor.replaces[..at].iter().map(origin_of).collect(), false);
                }
                was_replaced |= old.until_ms <= time_ms;
            }
        }
        let caption = self.of(origin);
        let is_in_place = !caption.is_retired && has_begun(caption.since_ms());
        (caption.replaced().iter().filter(|_| is_in_place).map(origin_of).collect(), was_replaced)
    }

    /// The captions without wildcards that people have written.
    pub fn exact(&self) -> impl Iterator<Item = &Caption> {
        self.shards.values().flat_map(|shard| shard.keys()).flat_map(|topic| self.exact_for(topic))
    }

    /// Whether somebody has written a caption for the very topic of a series. One that makes its names from a tag,
    /// such as `Radio {id}`, is a pattern for whichever devices appear.
    #[must_use]
    pub fn has_own(&self, origin: &Origin) -> bool {
        self.exact_for(&origin.topic).filter(|caption| has_tags(origin, &caption.tags)).any(|caption| {
            let name = caption.name.as_deref().unwrap_or_default();
            let is_wildcard =
                |tag: &str| !caption.tags.contains_key(tag) && name.contains(&format!("{{{tag}}}"));
            !origin.tags.iter().any(|(tag, _)| is_wildcard(tag))
        })
    }

    /// The captions with wildcards, and those of groups.
    pub fn patterns(&self) -> impl Iterator<Item = &Caption> {
        self.patterns.iter().map(|(_, one)| &*one.caption)
    }

    /// The captions without wildcards that people have written for one topic.
    pub fn exact_for<'c>(&'c self, topic: &str) -> impl Iterator<Item = &'c Caption> + use<'c> {
        let of_topic = self.shards.get(&shard_of(topic)).and_then(|shard| shard.get(topic));
        let all = of_topic.into_iter().flat_map(|of_topic| &of_topic.captions).map(|one| &*one.caption);
        // Implied units have no topic of their own.
        all.filter(|caption| !caption.topic.is_empty())
    }
}

impl SeriesCaption {
    /// The captions that were written for this very topic, the winner first.
    pub fn own_layers(&self) -> impl Iterator<Item = &Caption> {
        self.layers.iter().map(|caption| &**caption).filter(|caption| !is_pattern(&caption.topic))
    }

    pub(super) fn own<'c, T>(
        &'c self,
        key: &str,
        member: impl Fn(&'c FieldCaption) -> Option<T>,
    ) -> Option<T> {
        self.own_layers().find_map(|caption| member(caption.fields.get(key)?))
    }

    /// The keys of the fields that have a tile of their own.
    #[must_use]
    pub fn point_keys(&self) -> BTreeSet<&str> {
        let fields = self.own_layers().flat_map(|caption| &caption.fields);
        fields.filter(|(_, field)| field.point.is_some()).map(|(key, _)| key.as_str()).collect_tree()
    }

    /// The name of a field's own tile, or else that of the series.
    #[must_use]
    pub fn point_name(&self, field: &str) -> Option<&str> {
        self.own(&field_key(field), |field| field.point.as_deref()).or(self.name.as_deref())
    }

    /// The group of a field's own tile, or else that of the series.
    #[must_use]
    pub fn point_group(&self, field: &str) -> Option<&str> {
        self.own(&field_key(field), |field| field.group.as_deref()).or(self.group.as_deref())
    }

    /// The calibrations of a field, the oldest first.
    #[must_use]
    pub fn offsets(&self, field: &str) -> &[Calibration] {
        let key = field_key(field);
        let mut all = self.settings_of(&key).into_iter();
        all.find(|field| !field.offsets.is_empty()).map_or(&[], |field| &field.offsets)
    }

    #[must_use]
    pub fn offset_at(&self, field: &str, time_ms: i64) -> f64 {
        offset_at(self.offsets(field), time_ms)
    }

    #[must_use]
    pub fn calibrated(&self, field: &str, raw: f64, time_ms: i64) -> f64 {
        with_offset(raw, self.offset_at(field, time_ms))
    }

    /// The word for a state, such as `open` for `false`. As in queries, `true` is 1 and `false` is 0.
    #[must_use]
    pub fn state_word(&self, field: &str, value: &Value) -> Option<&str> {
        let key = field_key(field);
        let mut all = self.settings_of(&key).into_iter();
        let words = &all.find(|field| !field.states.is_empty())?.states;
        let text = value.to_string();
        words.get(&text).or_else(|| words.get(twin_state(&text)?)).map(String::as_str)
    }

    /// The sensors that this one has replaced, the oldest first.
    #[must_use]
    pub fn replaced(&self) -> &[ReplacedSensor] {
        // A sensor that has moved to another place leaves the predecessors of its old place behind.
        self.own_layers().find(|caption| caption.since_ms.is_some()).map_or(&[], |caption| &caption.replaces)
    }

    /// When the sensor took its present place, if that was recorded.
    #[must_use]
    pub fn since_ms(&self) -> Option<i64> {
        self.own_layers().find_map(|caption| caption.since_ms)
    }
}
