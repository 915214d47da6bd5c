//! The series whose recent readings no rule can use: a point's unreadable values, and values of the wrong type.
//!
//! Only such series take memory, and nothing is saved: a device that is still wrong shows again after a start.

use std::collections::BTreeMap;

use gatewayd_base::text::shortened;
use gatewayd_base::time::Now;
use gatewayd_series::{Item, Origin, Value};

use crate::Rules;
use crate::alarm::name_of;
use crate::clock::wall;
use crate::observation::READINGS_MIN;
use crate::plan::Plan;
use crate::rule::Machine;

/// A streak becomes a problem once it has this many readings and spans `LASTING_MS`. So a probe that fails
/// for a moment raises no problem.
const LASTING_READINGS: u64 = 3;
const LASTING_MS: i64 = 5 * 60_000;
/// A streak is no longer reported once its last reading is this old. By then, a device that reports daily has
/// had two chances to extend the streak.
const REPORTED_MS: i64 = 2 * 86_400_000;
/// The most series for which one rule tracks streaks.
const SERIES_MAX: usize = 2048;
const SENT_CHARS_MAX: usize = 80;

/// Why a rule cannot use the readings of a series.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MisreadingCause {
    /// A point has limits, and the payload has no fields: it is broken JSON, plain text or binary data.
    UnreadablePayload,
    /// A point's field has a value that cannot be compared with the point's limits. `found` describes the
    /// value, for example as "null".
    UnreadableField { found: &'static str },
    /// No part of a rule accepts the type of a field's value. `key` is the rule's key that needs another
    /// type, such as `raise`. `found` and `wanted` name the types, for example as "a number".
    WrongType { key: Box<str>, found: &'static str, wanted: &'static str },
}

/// Returns the text that shows what a device has sent: `value` as JSON if that is a scalar or null, and
/// otherwise the beginning of the payload.
pub(crate) fn sent_text(value: &Value, item: &Item<'_>) -> String {
    if value.is_scalar() || *value == Value::Null {
        return value.json();
    }
    String::from_utf8_lossy(item.payload.get(..4 * SENT_CHARS_MAX).unwrap_or(item.payload)).into_owned()
}

/// A run of consecutive unusable values in one field.
#[derive(Debug)]
pub(crate) struct Streak {
    pub field: Box<str>,
    pub cause: MisreadingCause,
    sent: Box<str>,
    readings: u64,
    /// When the first and the last unusable value arrived, on the clock of the rule's timers.
    first_ms: i64,
    last_ms: i64,
}

impl Streak {
    /// Whether the streak is long enough to be a problem. A long streak of a wrong type needs no minimum
    /// duration, because a device does not send a wrong type by accident.
    const fn is_lasting(&self) -> bool {
        self.readings >= LASTING_READINGS && self.last_ms.saturating_sub(self.first_ms) >= LASTING_MS
            || self.readings >= READINGS_MIN && matches!(self.cause, MisreadingCause::WrongType { .. })
    }

    const fn is_recent(&self, listened_ms: i64) -> bool {
        listened_ms.saturating_sub(self.last_ms) < REPORTED_MS
    }
}

/// The streaks of one rule, by sensor.
#[derive(Debug, Default)]
pub(crate) struct Streaks(BTreeMap<Origin, Vec<Streak>>);

impl Streaks {
    #[inline]
    pub fn has(&self, sensor: &Origin) -> bool {
        !self.0.is_empty() && self.0.contains_key(sensor)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds an unusable value to the streak of this sensor and field, or begins a streak if the table has
    /// room.
    pub fn extend(
        &mut self,
        sensor: &Origin,
        field: &str,
        cause: MisreadingCause,
        sent: &str,
        listened_ms: i64,
    ) {
        if !self.has(sensor) && self.0.len() < SERIES_MAX && !sensor.is_long() {
            self.0.insert(sensor.clone(), Vec::with_capacity(1));
        }
        let Some(streaks) = self.0.get_mut(sensor) else { return };
        let sent = shortened(sent, SENT_CHARS_MAX).into();
        match streaks.iter_mut().find(|streak| *streak.field == *field) {
            Some(streak) => {
                streak.readings += 1;
                (streak.cause, streak.sent, streak.last_ms) = (cause, sent, listened_ms);
            }
            None => {
                let (first_ms, last_ms) = (listened_ms, listened_ms);
                streaks.push(Streak { field: field.into(), cause, sent, readings: 1, first_ms, last_ms });
            }
        }
    }

    /// Removes those streaks of `sensor` for which `has_ended` returns true.
    pub fn end(&mut self, sensor: &Origin, has_ended: &dyn Fn(&Streak) -> bool) {
        let Some(streaks) = self.0.get_mut(sensor) else { return };
        streaks.retain(|streak| !has_ended(streak));
        if streaks.is_empty() {
            self.0.remove(sensor);
        }
    }

    /// Removes the streaks for which `is_meant` returns true. Returns the number of sensors that have lost a
    /// streak.
    pub fn forget(&mut self, is_meant: &dyn Fn(&Origin, &Streak) -> bool) -> usize {
        let mut sensors = 0;
        self.0.retain(|sensor, streaks| {
            sensors += usize::from(streaks.extract_if(.., |streak| is_meant(sensor, streak)).count() > 0);
            !streaks.is_empty()
        });
        sensors
    }

    /// Removes the streaks that are no longer recent, but only if the table is full. Old streaks are
    /// otherwise kept, so that a sensor that reports weekly can extend its streak.
    pub fn tidy(&mut self, listened_ms: i64) {
        if self.0.len() >= SERIES_MAX {
            self.forget(&|_, streak| !streak.is_recent(listened_ms));
        }
    }
}

/// A field of one series whose recent values a rule could not use.
#[derive(Clone, Debug)]
pub struct Misreading<'r> {
    /// The name of the rule. For the limits of a point, this is [`crate::LIMITS_RULE`].
    pub rule: &'r str,
    pub collection: &'r str,
    /// The topic and the tags of the series.
    pub sensor: &'r Origin,
    pub field: &'r str,
    pub cause: &'r MisreadingCause,
    /// The beginning of the last unusable value as JSON, or of its payload. Show this only to users who may
    /// read the topic.
    pub sent: &'r str,
    /// The number of consecutive unusable readings. `since_ms` and `last_ms` are the Unix times of the first
    /// and the last of them.
    pub readings: u64,
    pub since_ms: i64,
    pub last_ms: i64,
    /// True if a caption makes the field a separate point, which has its own tile. Otherwise the field
    /// belongs to the tile of its series.
    pub is_point: bool,
    plan: &'r Plan,
}

impl Misreading<'_> {
    /// Returns the name by which an alarm would refer to the device.
    #[must_use]
    pub fn name(&self) -> String {
        let Self { plan, sensor, .. } = self;
        name_of(&plan.captions.of(sensor), sensor, plan.tagging.own_tags(sensor), Some(self.field))
    }
}

/// The misreadings that have lasted for long enough to be problems.
pub fn misreadings(rules: &Rules, now: Now) -> impl Iterator<Item = Misreading<'_>> {
    selected(rules, now, true)
}

/// The misreadings that have not yet lasted for long enough to be problems.
pub fn pending_misreadings(rules: &Rules, now: Now) -> impl Iterator<Item = Misreading<'_>> {
    selected(rules, now, false)
}

fn selected(rules: &Rules, now: Now, is_lasting: bool) -> impl Iterator<Item = Misreading<'_>> {
    rules.rules().flat_map(move |(reader, rule)| {
        let plan = &*rule.plan;
        let streaks = match &rule.machine {
            Machine::Alarms(alarms) if plan.is_limits() => &alarms.unreadable,
            _ => &rule.wrong_types.streaks,
        };
        let listened_ms = reader.clock.at_uptime(rules.uptime.ms(now.mono));
        let wall_ms = move |at_ms: i64| wall(now).saturating_sub(listened_ms.saturating_sub(at_ms));

        let all = streaks.0.iter().flat_map(|(sensor, own)| own.iter().map(move |streak| (sensor, streak)));
        let due =
            all.filter(move |(_, streak)| streak.is_lasting() == is_lasting && streak.is_recent(listened_ms));
        due.filter_map(move |(sensor, streak)| {
            let (caption, field) = (plan.captions.of(sensor), &*streak.field);
            let is_point = caption.point_keys().contains(field);
            // The limits may have been removed since the last reading.
            let is_excused = plan.is_limits()
                && (caption.active_limits(field).is_none() || caption.is_exempt(is_point.then_some(field)));
            (!is_excused).then(|| Misreading {
                rule: &plan.name,
                collection: &plan.settings.collection,
                sensor,
                field,
                cause: &streak.cause,
                sent: &streak.sent,
                readings: streak.readings,
                since_ms: wall_ms(streak.first_ms),
                last_ms: wall_ms(streak.last_ms),
                is_point,
                plan,
            })
        })
    })
}
