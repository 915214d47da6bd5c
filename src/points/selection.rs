//! The settings and the alarms that belong to one point.

use gatewayd_base::sort::CompactSort;
use gatewayd_base::topic::matches_text;
use gatewayd_documents::{Caption, Mute};
use gatewayd_rules::{LIMITS_RULE, SeriesFilter};
use gatewayd_series::captions::{has_tags, plain_filter};

use crate::tiles::Entry;

/// The part of a caption that applies to a point, if any.
#[must_use]
pub fn settings_of(point: &Entry, caption: &Caption) -> Option<Caption> {
    if !matches_text(&plain_filter(&caption.topic), &point.origin.topic)
        || !has_tags(&point.origin, &caption.tags)
    {
        return None;
    }
    if let Some(group) = &caption.in_group {
        return (group == point.group()).then(|| caption.clone());
    }

    let meant = point.main().and_then(|key| point.caption.field(key).stands_for);
    let mut part = caption.clone();
    part.fields.retain(|key, _| point.is_concerned(std::slice::from_ref(key)) || meant.as_ref() == Some(key));
    if point.point.is_some() {
        (part.name, part.main, part.hidden) = (None, None, None);
    }
    Some(part)
}

/// The filters that select a point's alarms of one rule. Limits have an alarm for each field, and other rules one for the
/// whole device. There is no filter for the limits of a point that has none.
#[must_use]
pub fn alarm_filters(point: &Entry, rule: &str) -> Vec<SeriesFilter> {
    if rule != LIMITS_RULE {
        return vec![filter_of(point, None)];
    }

    let mut keys: Vec<String> = point.caption.limits().into_iter().map(|(key, _)| key).collect();
    keys.retain(|key| point.is_concerned(std::slice::from_ref(key)));
    if !keys.is_empty() && point.caption.point_keys().is_empty() {
        return vec![filter_of(point, None)];
    }
    keys.into_iter().map(|key| filter_of(point, Some(key))).collect()
}

/// The filters of those `mutes` of a rule that belong to a point, whichever limits it has by now.
#[must_use]
pub fn muted_filters(point: &Entry, rule: &str, mutes: &[Mute]) -> Vec<SeriesFilter> {
    let mut filters = Vec::new();
    for mute in mutes.iter().filter(|mute| mute.rule == rule && mute.exact) {
        let field = mute.tags.get("_field");
        let is_own =
            field.map_or_else(|| point.point.is_none(), |key| point.is_concerned(std::slice::from_ref(key)));
        let filter = filter_of(point, field.cloned());
        let has_same_tags = filter.tags.len() == mute.tags.len()
            && filter.tags.iter().all(|(name, value)| mute.tags.get(name) == Some(value));
        if is_own && filter.topics == mute.topic && has_same_tags {
            filters.push(filter);
        }
    }
    filters
}

/// Selects the device of a point, or one of its fields.
fn filter_of(point: &Entry, field: Option<String>) -> SeriesFilter {
    let origin = point.awaited_data.as_deref().unwrap_or(&point.origin);
    let named = origin.tags.iter().filter(|(_, value)| !value.trim().is_empty());
    let mut tags: Vec<_> = named.map(|(name, value)| (name.to_string(), value.to_string())).collect();
    tags.extend(field.map(|key| ("_field".to_owned(), key)));
    tags.compact_sort();
    SeriesFilter { topics: origin.topic.to_string(), tags, is_exact: true }
}
