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

/// A streak lasts once it has so many readings over so long a time. A probe that fails for a moment is no problem.
const LASTING_READINGS: u64 = 3;
const LASTING_MS: i64 = 5 * 60_000;
/// A streak is not reported this long after its last reading. A device that reports daily has had two turns by then.
const REPORTED_MS: i64 = 2 * 86_400_000;
/// The most series with a streak in one rule.
const SERIES_MAX: usize = 2048;
const SENT_CHARS_MAX: usize = 80;

/// Why a rule cannot use the readings of a series.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MisreadingCause {
    /// A point has limits, and the payload has no fields: it is broken JSON, plain text or binary data.
    UnreadablePayload,
    /// The field of a point has a value that its limits cannot be compared with. `found` is such as "null".
    UnreadableField { found: &'static str },
    /// No part of a rule accepts the type of a field. `key` is such as `raise`, and the types are such as "a number".
    WrongType { key: Box<str>, found: &'static str, wanted: &'static str },
}

/// A single value as JSON, or else the beginning of the payload.
pub(crate) fn sent_text(value: &Value, item: &Item<'_>) -> String {
    if value.is_scalar() || *value == Value::Null {
        return value.json();
    }
    String::from_utf8_lossy(item.payload.get(..4 * SENT_CHARS_MAX).unwrap_or(item.payload)).into_owned()
}

/// The unusable values that one field has had in a row.
#[derive(Debug)]
pub(crate) struct Streak {
    pub field: Box<str>,
    pub cause: MisreadingCause,
    sent: Box<str>,
    readings: u64,
    /// The first and the last of them, on the clock of the rule's timers.
    first_ms: i64,
    last_ms: i64,
}

impl Streak {
    /// A device does not send a wrong type by accident, so many such readings need no minimum time.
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

    /// Counts an unusable value.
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

    /// Ends some streaks of a sensor.
    pub fn end(&mut self, sensor: &Origin, has_ended: &dyn Fn(&Streak) -> bool) {
        let Some(streaks) = self.0.get_mut(sensor) else { return };
        streaks.retain(|streak| !has_ended(streak));
        if streaks.is_empty() {
            self.0.remove(sensor);
        }
    }

    /// Ends the streaks that `is_meant` picks by sensor and field, and returns the number of their sensors.
    pub fn forget(&mut self, is_meant: &dyn Fn(&Origin, &Streak) -> bool) -> usize {
        let mut sensors = 0;
        self.0.retain(|sensor, streaks| {
            sensors += usize::from(streaks.extract_if(.., |streak| is_meant(sensor, streak)).count() > 0);
            !streaks.is_empty()
        });
        sensors
    }

    /// Makes room if the table is full. Until then the streak of a sensor that reports weekly may go on.
    pub fn tidy(&mut self, listened_ms: i64) {
        if self.0.len() >= SERIES_MAX {
            self.forget(&|_, streak| !streak.is_recent(listened_ms));
        }
    }
}

/// A field of one series whose recent values a rule could not use.
#[derive(Clone, Debug)]
pub struct Misreading<'r> {
    /// The name of the rule, which is [`crate::LIMITS_RULE`] for a point.
    pub rule: &'r str,
    pub collection: &'r str,
    /// The topic and the tags of the series.
    pub sensor: &'r Origin,
    pub field: &'r str,
    pub cause: &'r MisreadingCause,
    /// The beginning of the last such value as JSON, or of the payload. Only those who may read the topic may see it.
    pub sent: &'r str,
    /// How many such readings have come in a row, and the Unix times of the first and the last.
    pub readings: u64,
    pub since_ms: i64,
    pub last_ms: i64,
    /// The field has a tile of its own.
    pub is_point: bool,
    plan: &'r Plan,
}

impl Misreading<'_> {
    /// What an alarm would call the device.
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

/// The misreadings that are no problems yet.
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
