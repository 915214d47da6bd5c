//! Captions from the configuration, and back into it.

use std::fmt::Write;

use gatewayd_base::sort::CompactSort;
use gatewayd_config::table::entries;
use gatewayd_config::{DeclaredCalibration, DeclaredCaption, DeclaredMeterChange, DeclaredSensor, Finite};
use gatewayd_documents::{Calibration, Caption, MeterChange, ReplacedSensor};
use gatewayd_series::captions::RateMax;
use sha2::{Digest, Sha256};

/// The part of a table's name that is taken from its topic or group.
const STEM_CHARS_MAX: usize = 48;

pub(super) fn caption_of(declared: &DeclaredCaption) -> Caption {
    let mut caption = Caption {
        topic: declared.topic.clone(),
        tags: declared.tags.clone(),
        name: declared.name.clone(),
        group: declared.group.clone(),
        main: declared.main.clone(),
        hidden: declared.hidden.then_some(true),
        exempt: declared.exempt.then_some(true),
        declared: true,
        in_group: declared.in_group.clone(),
        ..Caption::default()
    };
    for (field, unit) in &declared.units {
        caption.fields.entry(field.clone()).or_default().unit = Some(unit.clone());
    }
    for (field, decimals) in &declared.decimals {
        caption.fields.entry(field.clone()).or_default().decimals = Some(*decimals);
    }
    for (field, name) in &declared.field_names {
        caption.fields.entry(field.clone()).or_default().name = Some(name.clone());
    }
    for field in &declared.counters {
        caption.fields.entry(field.clone()).or_default().counter = Some(true);
    }
    for field in &declared.amounts {
        caption.fields.entry(field.clone()).or_default().amount = Some(true);
    }
    for key in &declared.gauges {
        let field = caption.fields.entry(key.clone()).or_default();
        (field.counter, field.amount) = (Some(false), Some(false));
    }
    add_points(&mut caption, declared);
    add_meters(&mut caption, declared);

    caption.replaces.extend(declared.replaces.iter().cloned().filter_map(|old| {
        let DeclaredSensor { topic, tags, since, until, by } = old;
        Some(ReplacedSensor { topic, tags, since_ms: since, until_ms: until?, by })
    }));
    caption.replaces.compact_sort_by_key(|old| old.until_ms);
    caption.since_ms = declared.since.or_else(|| Some(caption.replaces.last()?.until_ms));
    caption
}

fn add_meters(caption: &mut Caption, declared: &DeclaredCaption) {
    for (key, rate) in &declared.rate_max {
        caption.fields.entry(key.clone()).or_default().rate_max = Some(rate.to_string());
    }
    let change = |DeclaredMeterChange { at, field, by }| Some(MeterChange { at_ms: at?, field, by });
    caption.meter_changes.extend(declared.meter_changes.iter().cloned().filter_map(change));
    caption.meter_changes.compact_sort_by_key(|change| change.at_ms);
}

fn add_points(caption: &mut Caption, declared: &DeclaredCaption) {
    for (key, name) in &declared.points {
        let field = caption.fields.entry(key.clone()).or_default();
        field.point = Some(name.clone());
        field.group = declared.point_groups.get(key).cloned();
        field.exempt = declared.exempt_points.contains(key).then_some(true);
    }
    for (key, other) in &declared.stands_for {
        caption.fields.entry(key.clone()).or_default().stands_for = Some(other.clone());
    }
    for (key, words) in &declared.states {
        caption.fields.entry(key.clone()).or_default().states.clone_from(words);
    }
    for one in &declared.calibrations {
        let offsets = &mut caption.fields.entry(one.field.clone()).or_default().offsets;
        offsets.push(Calibration { since_ms: one.since, offset: one.offset.0 });
        offsets.compact_sort_by_key(|one| one.since_ms);
    }

    for (key, limits) in declared.limits() {
        caption.fields.entry(key).or_default().limits = Some(limits);
    }
}

pub(super) fn declared_of(caption: Caption) -> DeclaredCaption {
    let Caption {
        topic,
        tags,
        name,
        group,
        main,
        hidden,
        fields,
        in_group,
        replaces,
        since_ms,
        meter_changes,
        exempt,
        ..
    } = caption;
    let replaces = replaces.into_iter().map(|ReplacedSensor { topic, tags, since_ms, until_ms, by }| {
        DeclaredSensor { topic, tags, since: since_ms, until: Some(until_ms), by }
    });
    let change = |MeterChange { at_ms, field, by }| DeclaredMeterChange { at: Some(at_ms), field, by };
    let mut declared = DeclaredCaption {
        topic,
        tags,
        name,
        group,
        main,
        hidden: hidden == Some(true),
        exempt: exempt == Some(true),
        in_group,
        replaces: replaces.collect(),
        since: since_ms,
        meter_changes: meter_changes.into_iter().map(change).collect(),
        ..DeclaredCaption::default()
    };

    for (key, field) in fields {
        let text = |text: String| (key.clone(), text);
        declared.units.extend(field.unit.map(text));
        declared.field_names.extend(field.name.map(text));
        declared.points.extend(field.point.map(text));
        declared.point_groups.extend(field.group.map(text));
        declared.stands_for.extend(field.stands_for.map(text));
        declared.exempt_points.extend((field.exempt == Some(true)).then(|| key.clone()));
        declared.decimals.extend(field.decimals.map(|decimals| (key.clone(), decimals)));
        declared.counters.extend((field.counter == Some(true)).then(|| key.clone()));
        declared.amounts.extend((field.amount == Some(true)).then(|| key.clone()));
        let is_gauge = field.counter == Some(false) && field.amount != Some(true);
        declared.gauges.extend(is_gauge.then(|| key.clone()));
        let rate = field.rate_max.and_then(|text| RateMax::parse(&text).ok());
        declared.rate_max.extend(rate.map(|rate| (key.clone(), rate)));
        declared.states.extend((!field.states.is_empty()).then(|| (key.clone(), field.states)));
        declared.calibrations.extend(field.offsets.iter().map(|one| DeclaredCalibration {
            field: key.clone(),
            offset: Finite(one.offset),
            since: one.since_ms,
        }));
        declared.set_limits(&key, field.limits.unwrap_or_default());
    }
    declared
}

/// A caption as a table of the configuration. Each export gives it the same name.
#[must_use]
pub fn caption_as_toml(caption: Caption) -> String {
    let stem = caption.in_group.as_ref().unwrap_or(&caption.topic).chars().take(STEM_CHARS_MAX);
    let stem: String = stem.map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let key = serde_json::to_vec(&super::key_of(&caption)).expect("texts can be written as JSON");
    let mut text = format!("[caption.{stem}-");
    for byte in &Sha256::digest(key)[..5] {
        write!(text, "{byte:02x}").expect("a String takes any text");
    }
    text.push_str("]\n");

    if caption.hidden == Some(false) {
        text.push_str("# Left out, since no key says it: --tile-hidden no.\n");
    }
    if caption.exempt == Some(false) || caption.fields.values().any(|field| field.exempt == Some(false)) {
        text.push_str("# Left out, since no key says it: --exempt no.\n");
    }
    if caption.fields.values().any(|field| (field.counter, field.amount) == (None, Some(false))) {
        text.push_str("# Left out, since no key says it: --amount no.\n");
    }
    let keys = entries(&declared_of(caption)).into_iter().zip(entries(&DeclaredCaption::default()));
    text.extend(
        keys.filter(|(key, default)| key.value != default.value).filter_map(|(key, _)| key.assignment()),
    );
    text
}
