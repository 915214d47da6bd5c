//! The monthly report of a group or a site: which points and fields it has. Their records are read one at a time.

mod copies;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_base::text::excerpt;
use gatewayd_base::time::Wall;
use gatewayd_documents::{MonthlyRecord, MonthlyReport};
use gatewayd_series::captions::{PointKind, is_same_field};
use gatewayd_series::sparkplug;

use crate::record::RecordRequest;
use crate::tiles::{Entry, distinct_fields};
use crate::{Catalog, Point, Refused, Subject};
pub use copies::Copies;
pub use writer::ReportWriter;

/// A report without rows, and the points that it is to have. The time that this takes grows with the site.
///
/// # Errors
/// The group has no points.
pub fn begin(
    catalog: &Catalog,
    group: Option<String>,
    request: &RecordRequest,
    now: Wall,
) -> Result<(MonthlyReport, Vec<Subject>), Refused> {
    let subjects = subjects(catalog, group.as_deref(), request.span.start);
    if let Some(group) = group.as_deref().filter(|_| subjects.is_empty()) {
        let group = excerpt(group);
        return Err(Refused::NotFound(format!(
            "no point is in the group `{group}`; gatewayd point ls lists them"
        )));
    }

    // The group is left out, since it would tell in which groups the hidden tiles are.
    let hidden = catalog
        .index
        .entries
        .iter()
        .filter(|entry| may_have_rows(entry) && !entry.is_readable(catalog.allowed()));
    let report = MonthlyReport {
        group,
        month: request.month.clone(),
        zone: request.zone_name.clone(),
        created_ms: now.0.cast_signed(),
        hidden_tiles: hidden.count(),
        ..MonthlyReport::default()
    };
    Ok((report, subjects))
}

/// Hiding a tile changes no total. Summaries and the births of a node are hidden because another tile stands for them.
fn may_have_rows(entry: &Entry) -> bool {
    let is_joined_birth = || entry.awaited_data.is_none() && sparkplug::data_of(&entry.origin).is_some();
    !entry.is_hidden || entry.caption.hidden() == Some(true) && !is_joined_birth()
}

/// Group by group, in the order of the console.
fn subjects(catalog: &Catalog, group: Option<&str>, since_ms: i64) -> Vec<Subject> {
    let shown = catalog
        .index
        .entries
        .iter()
        .filter(|entry| may_have_rows(entry) && entry.is_readable(catalog.allowed()));
    // Summaries and replaced sensors are part of another tile's history, and must not count twice.
    let own = shown.filter(|entry| !entry.is_replaced && catalog.archive(&entry.collection).is_none());
    let mut subjects: Vec<Subject> = own.cloned().map(Subject::of).collect();
    // A meter that has lost its tile still belongs to the months that it has measured.
    subjects.append(&mut catalog.archived_only(since_ms));
    subjects.retain(|subject| group.is_none_or(|group| group == subject.entry.group()));

    let mut ranks: BTreeMap<String, usize> = BTreeMap::new();
    for (at, subject) in subjects.iter().enumerate() {
        ranks.entry(subject.entry.group().to_owned()).or_insert(at);
    }
    subjects.compact_sort_by_key(|subject| (subject.entry.group().is_empty(), ranks[subject.entry.group()]));
    subjects
}

/// The keys of a point's main field, and of the other fields of its device that are declared to be no gauges.
/// A field with a tile of its own is left to that tile. Of a hidden tile, only the meters count.
#[must_use]
pub fn fields_of(point: &Point) -> Vec<String> {
    let (caption, main) = (&point.entry.caption, point.main.as_deref());
    if let Some(own) = point.entry.point.as_deref() {
        let is_repeated =
            later_spellings(point).any(|other| caption.point_group(other) == caption.point_group(own));
        return point.main.iter().filter(|_| !is_repeated).cloned().collect();
    }

    let with_kind = || caption.field_keys().filter(|key| caption.kind(key) != PointKind::Gauge);
    // The field of a replaced sensor is in the record of the one that stands for it, and must not count twice.
    let is_continued = |key: &str| {
        !caption.replaced().is_empty()
            && point.value(key).is_none()
            && with_kind().any(|other| caption.field(other).stands_for.as_deref() == Some(key))
    };
    let declared: BTreeSet<&str> = with_kind().filter(|key| !is_continued(key)).collect_tree();
    // Of several spellings, a row has the last one, which is that with brackets.
    let others = distinct_fields(declared.into_iter().rev()).into_iter().rev();
    let others = others.filter(|key| main.is_none_or(|main| !is_same_field(main, key)));
    let points = caption.point_keys();
    let has_tile = |key: &str| points.iter().any(|point| is_same_field(point, key));
    let is_wanted =
        |key: &str| !point.entry.is_hidden || point.kind(key).has_consumption() || point.may_be_counter(key);
    main.into_iter().chain(others).filter(|key| !has_tile(key) && is_wanted(key)).map(str::to_owned).collect()
}

/// The other points of the same meter whose spelling sorts later. A total counts the meter once, in its last spelling.
fn later_spellings(point: &Point) -> impl Iterator<Item = &str> {
    let caption = &point.entry.caption;
    let is_meter = move |key: &&str| caption.kind(key).has_consumption();
    point.entry.point.as_deref().filter(is_meter).into_iter().flat_map(move |own| {
        let meters = caption.point_keys().into_iter().filter(is_meter);
        meters.filter(move |other| *other > own && is_same_field(other, own))
    })
}

/// The record of one field as a part of a report.
#[derive(Debug)]
pub struct Row {
    record: MonthlyRecord,
    field_name: String,
    /// Those that are declared for the values of its state.
    words: BTreeMap<String, String>,
    /// Whether a point of another group brings this meter into the total of the site.
    is_counted_elsewhere: bool,
}

impl Row {
    /// `None` for a field that this device lacks, as one that a caption for many devices declares.
    #[must_use]
    pub fn of(point: &Point, mut record: MonthlyRecord) -> Option<Self> {
        let key = record.field.clone();
        if !record.total.has_values() {
            if point.value(&key).is_none() && point.main.as_ref() != Some(&key) {
                return None;
            }
            if point.is_free_text(&key) {
                record.notes.push("its value is a text without words for its states".to_owned());
            }
        }

        let caption = point.caption(&key);
        Some(Self {
            record,
            field_name: caption.name.unwrap_or(key),
            words: caption.states,
            is_counted_elsewhere: later_spellings(point).next().is_some(),
        })
    }
}
