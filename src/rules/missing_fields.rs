//! Notices a rule that has found its fields in no reading, as after a typing mistake.

use gatewayd_base::text::excerpt;
use gatewayd_series::members;

/// Some devices send their fields in separate messages, so a few readings prove nothing.
const READINGS_MIN: u64 = 20;
/// The most names of fields that are kept as examples.
const NAMES_MAX: usize = 8;

/// What a rule has seen of its fields since it got its settings.
#[derive(Debug, Default)]
pub(crate) struct MissingFields {
    pub was_found: bool,
    readings: u64,
    /// The fields that the first readings had instead.
    names: Vec<String>,
}

impl MissingFields {
    pub fn note(&mut self, has_fields: bool, payload: &[u8]) {
        self.was_found |= has_fields;
        self.readings += 1;
        if self.was_found || self.readings > READINGS_MIN {
            return;
        }
        for (name, _) in str::from_utf8(payload).ok().and_then(members).into_iter().flatten() {
            let name = excerpt(&name);
            if self.names.len() < NAMES_MAX && !self.names.contains(&name) {
                self.names.push(name);
            }
        }
    }

    /// The rest of a sentence about the rule, if it has had enough readings and none with its fields.
    pub fn complaint(&self) -> Option<String> {
        if self.was_found || self.readings < READINGS_MIN {
            return None;
        }
        let instead = if self.names.is_empty() { "bare values".to_owned() } else { self.names.join(", ") };
        Some(format!("can judge none of {} readings, which have only {instead}", self.readings))
    }
}
