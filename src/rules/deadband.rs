//! Report by exception: a reading passes when it differs enough from the last one that was sent. Comparing
//! with that one, and not with the previous reading, lets a slow drift through.

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_config::Config;
use gatewayd_config::rules::{Rule, RuleKind};
use gatewayd_series::condition::{Arithmetic, Expression};
use gatewayd_series::{FieldRef, Item, Path, Value};

use crate::Rules;
use crate::alarm::Doubt;
use crate::memo::{put_signed, read_signed};
use crate::newest::Newest;
use crate::plan::{Plan, millis, text_of};
use crate::rule::Machine;
use crate::step::{Delivery, Step};
use crate::table::{Row, Table};
use crate::uncomputed::{commanding_rule, device_of};

/// From here on a double does not hold every integer, so digits in quotes are a code.
const EXACT_MAX: f64 = (1u64 << 53) as f64;
/// The least time before a failed command is repeated. A rejected write does not count towards `per_day_max`, so
/// nothing else spares a device that rejects them all.
const RETRY_MS: i64 = 60_000;

/// The type of a field. A field whose type differs from before has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Type {
    Missing,
    Number,
    NumberInText,
    Text,
    /// A boolean, `null`, an object or an array.
    Other,
}

const TYPES: [Type; 5] = [Type::Missing, Type::Number, Type::NumberInText, Type::Text, Type::Other];

/// As much of a field's value as is needed to tell that it has changed.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Sample {
    kind: Type,
    number: f64,
    /// The checksum of what `number` does not hold: a text, or the digits of a large number.
    checksum: u32,
}

impl Sample {
    fn of<'t>(value: &Value, whole: impl FnOnce() -> Option<&'t [u8]>) -> Self {
        let number = value.number();
        let (kind, bytes) = match value {
            Value::Missing => (Type::Missing, &[][..]),
            Value::Number(_) => (Type::Number, &[][..]),
            Value::Large(digits) => (Type::Number, digits.as_bytes()),
            Value::Text(text) if number.is_some_and(|number| number.abs() < EXACT_MAX) => {
                (Type::NumberInText, text.as_bytes())
            }
            Value::Text(text) => (Type::Text, text.as_bytes()),
            Value::Truth(true) => (Type::Other, &b"true"[..]),
            Value::Truth(false) => (Type::Other, &b"false"[..]),
            Value::Null => (Type::Other, &b"null"[..]),
            _ => (Type::Other, whole().unwrap_or_default()),
        };
        let checksum = if bytes.is_empty() { 0 } else { crc32fast::hash(bytes) };
        Self { kind, number: number.unwrap_or(0.0), checksum }
    }

    fn has_moved(self, sent: Self, band: f64) -> bool {
        let is_measured = band > 0.0 && matches!(self.kind, Type::Number | Type::NumberInText);
        let step = Arithmetic::Subtract.apply_in_decimal(self.number, sent.number).abs();
        self.kind != sent.kind || step > band || !is_measured && self.checksum != sent.checksum
    }
}

/// The last reading of a series that was sent.
#[derive(Debug)]
pub(crate) struct Sent {
    /// The checksum of the settings under which it was sent. With any other, the next reading passes.
    checksum: u32,
    listened_ms: i64,
    time_ms: i64,
    /// The series' newest readings, sent or not.
    newest: Newest,
    samples: Box<[Sample]>,
}

impl Row for Sent {
    const KIND: u8 = 1;

    fn put(&self, out: &mut Vec<u8>) {
        put_integer(out, self.checksum.into());
        put_signed(out, self.listened_ms);
        put_signed(out, self.time_ms);
        for sample in &self.samples {
            out.push(sample.kind as u8);
            out.extend(sample.number.to_le_bytes());
            put_integer(out, sample.checksum.into());
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let checksum = reader.integer32()?;
        let listened_ms = read_signed(reader)?;
        let time_ms = read_signed(reader)?;
        let mut samples = Vec::new();
        while !reader.is_empty() {
            let kind = *TYPES.get(usize::from(reader.byte()?))?;
            let number = f64::from_le_bytes(reader.take(8)?.try_into().ok()?);
            samples.push(Sample { kind, number, checksum: reader.integer32()? });
        }
        // The memo does not say whose clock the time is of.
        let newest = Newest::of(Some(time_ms), Some(time_ms));
        Some(Self { checksum, listened_ms, time_ms, newest, samples: samples.into() })
    }
}

/// Where the value of a name in `deadband` comes from.
#[derive(Debug)]
enum Watched {
    /// The name is one of the rule's `fields`.
    Formula(Expression),
    Field(FieldRef),
}

impl Watched {
    fn sample(&self, item: &Item<'_>) -> Sample {
        let (value, field) = match self {
            Self::Formula(expression) => (expression.value(item), expression.field_refs().first()),
            Self::Field(field) => (field.value(item), Some(field)),
        };
        Sample::of(&value, || Some(text_of(field?, item).map_or(item.payload, str::as_bytes)))
    }
}

/// The state of a rule with `deadband`.
#[derive(Debug)]
pub(crate) struct Deadband {
    pub table: Table<Sent>,
    bands: Vec<(Watched, f64)>,
    /// The samples of the present reading. The buffer is kept, so that a quiet reading allocates nothing.
    samples: Vec<Sample>,
    /// The devices that have not got its last command, such as `supply/3`. It is sent again after [`RETRY_MS`].
    unserved: BTreeSet<String>,
}

impl Deadband {
    pub const fn new(table: Table<Sent>) -> Self {
        Self { table, bands: Vec::new(), samples: Vec::new(), unserved: BTreeSet::new() }
    }

    pub fn configure(&mut self, plan: &Plan) {
        let watched = |name: &String| {
            let formula =
                plan.settings.fields.get(name).and_then(|formula| formula.value.expression.clone().ok());
            let field = || match name.as_str() {
                "value" => FieldRef::default_field(),
                _ => FieldRef::parse(name).unwrap_or_else(|| FieldRef::At(Path::name(name))),
            };
            formula.map_or_else(|| Watched::Field(field()), Watched::Formula)
        };
        self.bands = plan.settings.deadband.iter().map(|(name, band)| (watched(name), band.0)).collect();
    }

    /// True when the last reading had none of the watched fields.
    pub fn has_sampled_nothing(&self) -> bool {
        self.samples.iter().all(|one| one.kind == Type::Missing)
    }

    pub fn read(&mut self, step: &mut Step<'_>, item: &Item<'_>, delivery: Delivery) {
        self.samples.clear();
        self.samples.extend(self.bands.iter().map(|(watched, _)| watched.sample(item)));
        let index = self.table.find(item.origin);
        let mut sent = index.and_then(|index| self.table.get_mut(index)).map(|(_, sent)| sent);
        let unseen = &mut Newest::default();
        let newest = sent.as_mut().map_or(unseen, |sent| &mut sent.newest);
        let freshness = newest.admit(step, item, delivery);
        let newest = *newest;
        if freshness != Some(Freshness::Live) {
            step.counters.late += 1;
            // Nothing says what was sent around its time, so it passes, unless it is certain to be a repeat.
            if freshness.is_some() || item.measured {
                step.pass_on(item, delivery, delivery.freshness.max(Freshness::Delayed));
            }
            return;
        }
        let owed = if self.unserved.is_empty() { None } else { device_of(step.plan, item.origin) };
        let owed = owed.filter(|device| self.unserved.contains(device));
        if let Some(sent) = sent
            && (owed.is_none() || step.moment.listened_ms.saturating_sub(sent.listened_ms) < RETRY_MS)
        {
            let mut pairs = self.samples.iter().zip(&sent.samples).zip(&self.bands);
            let has_moved = pairs.any(|((sample, sent), (_, band))| sample.has_moved(*sent, *band));
            if !has_moved && !is_stale(sent, step.plan, step.moment.listened_ms) {
                if !step.counters.uncomputed.is_empty() && step.plan.mapped(item).is_some() {
                    step.counters.uncomputed.note_success(step.plan, item.origin);
                }
                step.counters.unreadable +=
                    u64::from(self.samples.iter().all(|one| one.kind == Type::Missing));
                return;
            }
        }
        if step.pass_on(item, delivery, Freshness::Live) {
            if let Some(device) = owed {
                self.unserved.remove(&device);
            }
            // A set-point may refuse this command, so the next reading must pass even if it is equal.
            let is_in_doubt = delivery.doubt.is_some() || delivery.has_timestamp && !step.moment.is_trusted;
            let may_be_refused =
                delivery.doubt == Some(Doubt::Waited) || is_in_doubt && step.plan.sends_commands;
            let checksum = if may_be_refused { !step.plan.checksum } else { step.plan.checksum };
            self.remember(step, index, item, newest, checksum);
        }
    }

    /// Notes a live reading that `where` has left out.
    pub fn note_unselected(&mut self, item: &Item<'_>) {
        if let Some((_, sent)) = self.table.find(item.origin).and_then(|index| self.table.get_mut(index)) {
            sent.newest.note_unselected();
        }
    }

    /// A series for which there is no room is not remembered, so all of its readings pass.
    fn remember(
        &mut self,
        step: &mut Step<'_>,
        index: Option<u32>,
        item: &Item<'_>,
        newest: Newest,
        checksum: u32,
    ) {
        let sent = Sent {
            checksum,
            listened_ms: step.moment.listened_ms,
            time_ms: item.time,
            newest,
            samples: self.samples.as_slice().into(),
        };
        if let Some(index) = index
            && let Some((_, row)) = self.table.get_mut(index)
        {
            *row = sent;
            self.table.touch(index);
        } else if step.admits(item.origin, self.table.len()) {
            self.table.insert(item.origin.clone(), sent);
        }
    }

    /// Makes room in a full table by removing the series whose next reading would pass anyway, and those
    /// whose last message is older than the collection keeps readings.
    pub fn tidy(&mut self, plan: &Plan, listened_ms: i64) {
        if self.table.len() >= plan.series_max {
            let oldest_ms =
                plan.retention.map_or(i64::MIN, |retention| listened_ms.saturating_sub(millis(retention)));
            let is_dispensable =
                |sent: &Sent| sent.listened_ms < oldest_ms || is_stale(sent, plan, listened_ms);
            for index in self.table.select(|_, sent| is_dispensable(sent)) {
                self.table.remove(index);
            }
        }
    }
}

/// For a rule with `deadband`, the shortest `expire` of the set-points that take its commands.
pub(crate) fn deadband_expire(config: &Config, name: &str, rule: &Rule) -> Option<Duration> {
    let user = (rule.kind() == RuleKind::Deadband).then(|| format!("rule.{name}"))?;
    config.setpoints.values().filter(|one| one.users.contains(&user)).map(|one| one.expire).min()
}

/// Tells the rule behind `sender` that its command has not reached a device.
pub fn note_unsent_command(rules: &mut Rules, sender: &str, device: &str) {
    if let Some(rule) = commanding_rule(rules, sender)
        && let Machine::Deadband(deadband) = &mut rule.machine
        && deadband.unserved.len() < rule.plan.series_max
    {
        deadband.unserved.insert(device.to_owned());
    }
}

/// Whether the next reading passes whatever its values are.
fn is_stale(sent: &Sent, plan: &Plan, listened_ms: i64) -> bool {
    let is_due = |repeat| listened_ms.saturating_sub(sent.listened_ms) >= millis(repeat);
    sent.checksum != plan.checksum || plan.settings.repeat.is_some_and(is_due)
}
