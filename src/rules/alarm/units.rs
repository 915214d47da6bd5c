//! The units that a device has sent for the fields of a rule's conditions.

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_series::captions::{DEFAULT_FIELD, unit_sign_in};
use gatewayd_series::document::Payload;
use gatewayd_series::{Item, Path, sparkplug};

use crate::plan::Plan;

/// Signs by the keys of their fields.
#[derive(PartialEq, Debug, Default)]
pub(super) struct SentUnits(Vec<(String, String)>);

impl SentUnits {
    pub const NONE: Self = Self(Vec::new());

    /// Takes the units of a Sparkplug birth, which its data does not repeat. True when they have changed.
    pub fn note_birth(&mut self, plan: &Plan, item: &Item<'_>) -> bool {
        let Payload::Object(json) = Payload::of(item.payload) else { return false };
        let unit_of = |key: String| sparkplug::units_in(json).find(|(named, _)| *named == key);
        self.set(plan.condition_fields.iter().filter_map(|(_, field)| unit_of(field.key())).collect())
    }

    /// Takes the member `unit`, which is that of the value, as in SenML. True when it has changed.
    pub fn note(&mut self, plan: &Plan, item: &Item<'_>) -> bool {
        if !plan.condition_fields.iter().any(|(name, _)| name.trim_matches('"') == DEFAULT_FIELD) {
            return false;
        }
        let Payload::Object(json) = Payload::of(item.payload) else { return false };
        let Some(sent) = Path::name("unit").text_in(json) else { return false };
        let others = self.iter().filter(|(key, _)| key != DEFAULT_FIELD);
        let units = others.chain(unit_sign_in(sent).map(|sign| (DEFAULT_FIELD.to_owned(), sign))).collect();
        self.set(units)
    }

    fn set(&mut self, units: Vec<(String, String)>) -> bool {
        let has_changed = self.0 != units;
        if has_changed {
            self.0 = units;
            self.0.shrink_to_fit();
        }
        has_changed
    }

    pub fn iter(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().cloned()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_integer(out, self.0.len() as u64);

        for (key, sign) in &self.0 {
            put_bytes(out, key.as_bytes());
            put_bytes(out, sign.as_bytes());
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let count = if reader.is_empty() { 0 } else { reader.integer()? };
        let units = (0..count).map(|_| Some((reader.string()?.to_owned(), reader.string()?.to_owned())));
        units.collect::<Option<_>>().map(Self)
    }
}
