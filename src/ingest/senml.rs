//! SenML (RFC 8428): a pack of records, in which base fields hold for all records that follow.
//!
//! Each record with a value becomes one object, resolved as section 4.6 has it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use gatewayd_documents::json::{Object, float};
use gatewayd_series::document::unescape;
use gatewayd_series::members;

/// The field, and the tag, that has a reading's whole name.
pub(super) const NAME: &str = "name";
/// The field that has the unit. It is a tag too where one name has several.
pub(super) const UNIT: &str = "unit";
/// Bytes of the names that are compared for their units. The readings of a longer pack are too large anyway.
const NAMES_BYTES_MAX: usize = 16 << 20;
/// A smaller time is relative to the present. Section 4.5.3.
const ABSOLUTE_S_MIN: f64 = (1 << 28) as f64;
/// The version of RFC 8428, and the same with the secondary units of RFC 9100.
const VERSIONS: [f64; 2] = [10.0, 26.0];
/// The labels that CBOR writes as the integers from -6 on. Section 6.
const CBOR_LABELS: [&str; 15] =
    ["bs", "bv", "bu", "bt", "bn", "bver", "n", "u", "v", "vs", "vb", "s", "t", "ut", "vd"];
/// A base value is read again for each record, so its length is bounded.
const NUMBER_BYTES_MAX: usize = 64;
/// A double holds no more decimal places.
const PLACES_MAX: usize = 15;

/// When a record was measured.
pub(super) enum When {
    /// Milliseconds since 1970.
    At(i64),
    /// Milliseconds after the pack was sent.
    Relative(i64),
}

/// A record with its base fields applied.
pub(super) struct Resolved<'t> {
    pub name: String,
    /// A JSON string.
    pub unit: Option<&'t str>,
    pub json: String,
    pub when: When,
}

/// The base fields that are in force. Numbers keep their JSON text.
#[derive(Default)]
pub(super) struct Bases<'t> {
    name: String,
    time_s: f64,
    unit: Option<&'t str>,
    value: Option<&'t str>,
    sum: Option<&'t str>,
}

/// The fields of one record that are no base fields.
#[derive(Default)]
struct Record<'t> {
    name: String,
    time_s: f64,
    unit: Option<&'t str>,
    number: Option<&'t str>,
    /// A text, a boolean or data.
    other_value: Option<&'t str>,
    sum: Option<&'t str>,
    extensions: Vec<(String, &'t str)>,
}

impl<'t> Bases<'t> {
    /// Resolves the next record of a pack. `None` for one that has only base fields.
    ///
    /// # Errors
    /// Why the record is no SenML.
    pub fn resolve(&mut self, json: &'t str) -> Result<Option<Resolved<'t>>, String> {
        let record = self.read(json)?;
        let value = record.number.map(|number| added(self.value, number));
        let value = value.or_else(|| record.other_value.map(str::to_owned));
        if value.is_none() && record.sum.is_none() {
            let is_empty = record.name.is_empty() && record.extensions.is_empty();
            return if is_empty {
                Ok(None)
            } else {
                Err("the record has none of v, vs, vb, vd and s".to_owned())
            };
        }
        let name = [&*self.name, &record.name].concat();
        if name.is_empty() {
            return Err("the record has neither n nor a bn before it".to_owned());
        }
        let mut object = Object::default();
        object.string(NAME, &name);
        let unit = record.unit.or(self.unit);
        // Of base sum and sum, a missing one counts as zero. Section 4.5.4.
        let sum = record.sum.map(|sum| added(self.sum, sum)).or_else(|| self.sum.map(str::to_owned));
        for (field, json) in [("value", value.as_deref()), ("sum", sum.as_deref()), (UNIT, unit)] {
            json.into_iter().for_each(|json| object.raw(field, json));
        }
        record.extensions.iter().for_each(|(label, json)| object.raw(label, json));
        let time_s = self.time_s + record.time_s;
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast saturates, and such a time is implausible"
        )]
        let time_ms = (time_s * 1000.0).round() as i64;
        let when = if time_s < ABSOLUTE_S_MIN { When::Relative(time_ms) } else { When::At(time_ms) };
        Ok(Some(Resolved { name, unit, json: object.into_string(), when }))
    }

    /// Takes over the base fields of a record, and returns its other fields. The base fields of a faulty
    /// record hold too, so that later records are not filed under an earlier name.
    fn read(&mut self, json: &'t str) -> Result<Record<'t>, String> {
        let mut record = Record::default();
        let mut mistake = None;
        for (label, json) in members(json).ok_or("a record is not an object")? {
            let position =
                label.parse::<i8>().ok().and_then(|number| usize::try_from(i16::from(number) + 6).ok());
            let label = position.and_then(|at| CBOR_LABELS.get(at).copied()).unwrap_or(&label);
            let taken = self.take(&mut record, label, json);
            mistake = mistake.or_else(|| taken.err().map(|what| format!("{label:.40} {what}")));
        }
        mistake.map_or(Ok(record), Err)
    }

    fn take(&mut self, record: &mut Record<'t>, label: &str, json: &'t str) -> Result<(), &'static str> {
        let number = json.parse::<f64>().ok().filter(|number| number.is_finite()).ok_or("is no number");
        let number = number
            .and_then(|number| if json.len() <= NUMBER_BYTES_MAX { Ok(number) } else { Err("is too long") });
        let inside = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).ok_or("is no text");
        match label {
            "bn" => self.name = unescape(inside?.as_bytes()),
            "bt" => self.time_s = number?,
            "bu" => self.unit = Some(inside.and(Ok(json))?),
            "bv" => self.value = Some(number.and(Ok(json))?),
            "bs" => self.sum = Some(number.and(Ok(json))?),
            "bver" if number? <= VERSIONS[0] || VERSIONS.contains(&number?) => {}
            "bver" => return Err("names a version that is not known"),
            "n" => record.name = unescape(inside?.as_bytes()),
            "t" => record.time_s = number?,
            "u" => record.unit = Some(inside.and(Ok(json))?),
            "v" => record.number = Some(number.and(Ok(json))?),
            "s" => record.sum = Some(number.and(Ok(json))?),
            "vs" | "vb" | "vd" => record.other_value = Some(json),
            // Section 4.4.
            _ if label.ends_with('_') => return Err("must be understood, and is not known"),
            NAME | "value" | "sum" | "unit" => record.extensions.push((format!("senml_{label}"), json)),
            _ => record.extensions.push((label.to_owned(), json)),
        }
        Ok(())
    }
}

/// The hashes of the names that the records of a pack have with more than one unit, as a position has.
pub(super) fn names_with_several_units(records: &[&str]) -> BTreeSet<u64> {
    let mut bases = Bases::default();
    let mut first_units = BTreeMap::new();
    let mut several = BTreeSet::new();
    let mut bytes = 0;
    for Resolved { name, unit, json, .. } in records.iter().filter_map(|json| bases.resolve(json).ok()?) {
        let name = hash(&name);
        if *first_units.entry(name).or_insert(unit) != unit {
            several.insert(name);
        }
        bytes += json.len();
        if bytes > NAMES_BYTES_MAX {
            break;
        }
    }
    several
}

pub(super) fn hash(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

/// The sum of two JSON numbers, with no more decimal places than they have: 0.1 and 0.2 make 0.3.
fn added(base: Option<&str>, number: &str) -> String {
    let Some(base) = base else { return number.to_owned() };
    let sum: f64 = [base, number].iter().filter_map(|text| text.parse::<f64>().ok()).sum();
    let places = |text: &str| text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let places = places(base).max(places(number));
    let has_exponent = base.contains(['e', 'E']) || number.contains(['e', 'E']);
    if has_exponent || places > PLACES_MAX || !sum.is_finite() {
        float(sum)
    } else {
        format!("{sum:.places$}")
    }
}
