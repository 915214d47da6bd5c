//! The topics on which a driver has published, with the units and the failing fields of each.

use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::text::is_invisible;
use gatewayd_base::time::Mono;
use gatewayd_base::topic::TopicName;
use gatewayd_base::units::SECOND;
use gatewayd_series::captions::{UNIT_CHARS_MAX, unit_sign_in};
use gatewayd_series::members;

use crate::Outbox;
use crate::line::text_of;
use crate::status::Failure;

const TOPICS_MAX: usize = 1024;
/// Of `_topic`, and of the name of a field with a unit.
const NAME_BYTES_MAX: usize = 200;
/// Of all topics together.
const UNITS_MAX: usize = 5000;

#[derive(Debug, Default)]
pub(crate) struct Topics {
    /// The expanded `publish`.
    pub root: String,
    pub known: BTreeMap<Rc<str>, Topic>,
    unit_count: usize,
    /// The topics with units that have not been announced.
    changed: Vec<Rc<str>>,
    announce_at: Mono,
}

#[derive(Debug, Default)]
pub(crate) struct Topic {
    /// By field.
    pub units: BTreeMap<String, String>,
    pub seen_at: Mono,
    /// The first of the `_errors` in its last reading.
    pub error: Option<String>,
    /// The `_problem` that named it, until its next reading.
    pub problem: Option<String>,
    /// Readings in a row that had `_errors`.
    pub incomplete_readings: u8,
}

impl Topics {
    pub fn new(root: String) -> Self {
        Self { root, ..Self::default() }
    }

    /// Returns the topic of a reading whose `_topic` is `levels`. An error ends the sentence "a line …".
    pub fn note_reading(
        &mut self,
        now: Mono,
        levels: Option<&str>,
        error: Option<String>,
    ) -> Result<Rc<str>, (Failure, String)> {
        let name: Rc<str> = match levels {
            Some(levels) => format!("{}/{levels}", self.root).into(),
            None => self.root.as_str().into(),
        };
        if !levels.is_none_or(are_plain_levels) || TopicName::parse(&name).is_err() {
            let why =
                format!("has a _topic that is not like \"cellar/3\", or has over {NAME_BYTES_MAX} bytes");
            return Err((Failure::Malformed, why));
        }
        if self.known.len() >= TOPICS_MAX && !self.known.contains_key(&name) {
            return Err((
                Failure::Limit,
                format!("has a new _topic, and a driver may use only {TOPICS_MAX}"),
            ));
        }

        let topic = self.known.entry(Rc::clone(&name)).or_default();
        topic.seen_at = now;
        topic.incomplete_readings =
            if error.is_some() { topic.incomplete_readings.saturating_add(1) } else { 0 };
        topic.error = error;
        topic.problem = None;
        Ok(name)
    }

    /// Takes the object in `_units`. An error says that some did not fit.
    pub fn note_units(&mut self, name: &Rc<str>, json: &str) -> Result<(), String> {
        let Some(Topic { units, .. }) = self.known.get_mut(name) else { return Ok(()) };
        let of_other_topics = self.unit_count - units.len();
        let (mut has_changed, mut is_complete) = (false, true);
        for (field, unit) in members(json).into_iter().flatten() {
            let (old, new) = (units.get(&field), unit_sign_in(unit));
            is_complete &= new.is_some() || text_of(unit).chars().count() <= UNIT_CHARS_MAX;
            if old == new.as_ref() {
                continue;
            }
            if old.is_none() && (of_other_topics + units.len() >= UNITS_MAX || field.len() > NAME_BYTES_MAX) {
                is_complete = false;
                continue;
            }
            has_changed = true;
            match new {
                Some(unit) => units.insert(field, unit),
                None => units.remove(&field),
            };
        }

        self.unit_count = of_other_topics + units.len();
        if has_changed && !self.changed.contains(name) {
            self.changed.push(Rc::clone(name));
        }
        if is_complete {
            return Ok(());
        }
        Err(format!(
            "has lost some _units: a driver may name {UNITS_MAX} of up to {UNIT_CHARS_MAX} characters, \
             for field names of up to {NAME_BYTES_MAX} bytes"
        ))
    }

    /// New units make the rules review their topic, so a driver can cause that only once a second.
    pub fn announce_units(&mut self, now: Mono, outbox: &mut Outbox) {
        if self.deadline().is_some_and(|at| at <= now) {
            outbox.unit_changes.append(&mut self.changed);
            self.announce_at = now + SECOND;
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        (!self.changed.is_empty()).then_some(self.announce_at)
    }
}

fn are_plain_levels(levels: &str) -> bool {
    levels.len() <= NAME_BYTES_MAX && !levels.contains(is_invisible) && !levels.split('/').any(str::is_empty)
}
