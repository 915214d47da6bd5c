//! `[caption.NAME]`: names, groups and units of series, declared beside those that operators set while the gateway runs.

use std::collections::BTreeMap;

use gatewayd_ingest::route::Filter;
use gatewayd_series::captions::{
    CAPTIONS_MAX, DECIMALS_MAX, PATTERNS_MAX, is_pattern, parse_field, parse_name, parse_unit,
};

use super::SiteConfig;
use super::findings::{Findings, key_path};
use super::form::{Count, Description, Flag, Form, Labels, List, OrEmpty, Required, Text, all, inline};
use super::reader::Written;
use super::table::table;

const TOPIC: Text<String> = Text("a topic or a filter", |text| Ok(Filter::parse(text)?.text), String::clone);
const NAME: Text<String> = Text("a name", parse_name, String::clone);
const UNIT: Text<String> = Text("a unit", parse_unit, String::clone);
const FIELD: Text<String> = Text("a field", parse_field, String::clone);

table! {
    /// `[caption.NAME]`.
    pub struct DeclaredCaption {
        /// The topic of the series, or a filter such as `"sensors/+room/temp"`.
        topic: String = String::new(), Required(TOPIC, "the topic of the series, such as \"sensors/+room/temp\"");
        /// Only the series that have these tags.
        tags: BTreeMap<String, String> = BTreeMap::new(), Labels;
        /// What people call the series. `{room}` stands for a named level or a tag.
        name: Option<String> = None, OrEmpty(NAME, "the topic");
        /// The group of their tiles, with the same placeholders.
        group: Option<String> = None, OrEmpty(NAME, "none");
        /// The field that their tiles show.
        main: Option<String> = None, OrEmpty(FIELD, "chosen by its name");
        /// Leaves their tiles out.
        hidden: bool = false, Flag;
        /// The units of fields: `{ value = "°C" }`.
        units: BTreeMap<String, String> = BTreeMap::new(), ByField(UNIT);
        /// The digits that are shown after the decimal sign: `{ value = 1 }`.
        decimals: BTreeMap<String, u8> = BTreeMap::new(), ByField(Count(0, DECIMALS_MAX as u64));
        /// What people call fields: `{ t1 = "air" }`.
        field_names: BTreeMap<String, String> = BTreeMap::new(), ByField(NAME);
        /// The fields that are totals of a meter.
        counters: Vec<String> = Vec::new(), List(FIELD);
    }
}

/// A table with a value for each of some fields.
struct ByField<F>(F);

impl<T, F: Form<T>> Form<BTreeMap<String, T>> for ByField<F> {
    fn read(&self, written: &mut Written<'_>) -> Option<BTreeMap<String, T>> {
        if !written.value().is_table() {
            return written.wrong_type("a table by field, such as { value = ... }");
        }
        all(written.members().map(|(name, value)| {
            let mut member = written.member(name.get_ref(), value);
            if member.value().is_table() {
                return member.wrong_type("one value; a path needs quotes, as in \"pos.lat\"");
            }
            let Ok(field) = parse_field(name.get_ref()) else {
                return member.bad_value("stands after a name that is no field, such as value or pos.lat");
            };
            Some((field, self.0.read(&mut member)?))
        }))
    }

    fn show(&self, values: &BTreeMap<String, T>) -> Option<String> {
        Some(inline(values.iter().filter_map(|(field, value)| Some((field.as_str(), self.0.show(value)?)))))
    }

    fn describe(&self) -> Description {
        Description::of(format!("a table by field, each {}", self.0.describe().takes))
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        self.0.harmless_part(shown)
    }
}

pub(super) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    let mut patterns = 0;
    for (at, (name, declared)) in config.captions.iter().enumerate() {
        let key = key_path(&["caption", name, "topic"]);
        patterns += usize::from(is_pattern(&declared.topic));
        if at >= CAPTIONS_MAX || patterns > PATTERNS_MAX {
            let why = format!(
                "is one too many: there may be {CAPTIONS_MAX} captions, {PATTERNS_MAX} of them patterns"
            );
            return findings.refuse(&key, why);
        }
    }
}
