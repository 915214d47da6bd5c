//! Picks one collection for a topic that several store, so that a report counts each of its fields once.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_config::{Collection, Config};
use gatewayd_rules::ArchiveRule;
use gatewayd_series::Origin;
use gatewayd_series::captions::is_same_field;

use super::fields_of;
use crate::tiles::Entry;
use crate::{Catalog, Point, Subject};

/// What one collection has of a topic.
#[derive(Debug)]
struct StoredCopy {
    collection: Arc<str>,
    /// From its first reading or summary to its last.
    times: Range<i64>,
    /// A route brings the topic's messages into the collection now.
    is_routed: bool,
    /// The fields that it has rows for, and whether each has a last value.
    fields: BTreeMap<String, bool>,
}

/// The topics of a report that several collections store. Two collections have copies of one another if routes feed
/// both, or if their times overlap; otherwise the topic has moved, and each has its own part. Of copies, the one that has
/// most of the month counts, and then the one that is kept longest.
#[derive(Debug, Default)]
pub struct Copies {
    /// The copies of each topic, the preferred one first.
    topics: BTreeMap<Box<str>, Vec<StoredCopy>>,
}

impl Copies {
    #[must_use]
    pub fn new(catalog: &Catalog, config: &Config, subjects: &[Subject], month: &Range<i64>) -> Self {
        // A replaced sensor counts in the row of its successor.
        let mut places: Vec<(&str, &Subject)> = subjects
            .iter()
            .flat_map(|subject| topics_of(&subject.entry).map(move |topic| (topic, subject)))
            .collect();
        places.compact_sort_by_key(|(topic, subject)| (*topic, &*subject.entry.collection));

        let is_same_collection = |one: &(&str, &Subject), other: &(&str, &Subject)| {
            one.1.entry.collection == other.1.entry.collection
        };
        let of_topics = places.chunk_by(|one, other| one.0 == other.0);
        let shared = of_topics.filter(|places| places.chunk_by(is_same_collection).nth(1).is_some());
        let topics = shared.map(|places| {
            let topic = places[0].0;
            let copy = |places: &[(&str, &Subject)]| {
                let collection = Arc::clone(&places[0].1.entry.collection);
                let times = places.iter().map(|(_, subject)| times_of(catalog, subject)).reduce(hull);
                let is_routed =
                    config.routes.iter().any(|route| *route.collection == *collection && route.takes(topic));
                StoredCopy {
                    collection,
                    times: times.unwrap_or_default(),
                    is_routed,
                    fields: BTreeMap::new(),
                }
            };
            let mut copies: Vec<StoredCopy> = places.chunk_by(is_same_collection).map(copy).collect();
            copies.compact_sort_by_key(|copy| {
                let covered_ms =
                    copy.times.end.min(month.end).saturating_sub(copy.times.start.max(month.start));
                (
                    Reverse((covered_ms.max(0), longest_retention(catalog, config, &copy.collection))),
                    Arc::clone(&copy.collection),
                )
            });
            (topic.into(), copies)
        });
        Self { topics: topics.collect_tree() }
    }

    /// Whether a point may take the place of another. [`Copies::add_fields`] needs each such point before the first row.
    #[must_use]
    pub fn is_preferred(&self, subject: &Subject) -> bool {
        let mut copies = topics_of(&subject.entry).filter_map(|topic| self.topics.get(topic)?.last());
        copies.any(|last| last.collection != subject.entry.collection)
    }

    pub fn add_fields(&mut self, point: &Point) {
        for topic in topics_of(&point.entry) {
            let mut copies = self.topics.get_mut(topic).into_iter().flatten();
            let Some(copy) = copies.find(|copy| copy.collection == point.entry.collection) else { continue };
            for field in fields_of(point) {
                let has_value = point.value(&field).is_some();
                *copy.fields.entry(field).or_default() |= has_value;
            }
        }
    }

    /// Whether another collection gives the report this field. Routes may decode one payload into different fields.
    #[must_use]
    pub fn is_counted_elsewhere(&self, point: &Point, field: &str) -> bool {
        let copies = self.topics.get(&point.entry.origin.topic).map_or(&[][..], Vec::as_slice);
        let Some(at) = copies.iter().position(|copy| copy.collection == point.entry.collection) else {
            return false;
        };
        let own = &copies[at];
        let is_copy = |other: &&StoredCopy| {
            own.is_routed && other.is_routed
                || own.times.start < other.times.end && other.times.start < own.times.end
        };
        let mut fields = copies[..at].iter().filter(is_copy).flat_map(|other| &other.fields);
        fields
            .any(|(key, has_value)| is_same_field(key, field) && (*has_value || point.value(field).is_none()))
    }
}

fn topics_of(entry: &Entry) -> impl Iterator<Item = &str> {
    entry.succession(None).map(|sensor| &*sensor.origin.topic)
}

fn hull(one: Range<i64>, other: Range<i64>) -> Range<i64> {
    one.start.min(other.start)..one.end.max(other.end)
}

/// The times that a point's readings and summaries are sure to span.
fn times_of(catalog: &Catalog, subject: &Subject) -> Range<i64> {
    let entry = &subject.entry;
    let archived_from_ms = |origin: &Origin| {
        let rules = catalog.archives.iter().filter(|rule| *rule.source_collection() == *entry.collection);
        let firsts = rules.filter_map(|rule| {
            let summaries = rule.summaries_of(origin)?;
            let mut stored = catalog.index.of_topic(&summaries.topic).iter();
            let kept = stored.find(|one| one.place() == (rule.collection(), &summaries))?;
            // The first reading may lie anywhere in its window.
            Some(rule.window(kept.extent.first).end)
        });
        firsts.min()
    };
    let times = entry.succession(None).map(|sensor| {
        let stored_ms = (!subject.is_archived()).then_some(sensor.extent.first);
        let first_ms = stored_ms.into_iter().chain(archived_from_ms(&sensor.origin)).min();
        first_ms.unwrap_or(sensor.extent.first).min(sensor.extent.last)..sensor.extent.last.saturating_add(1)
    });
    times.reduce(hull).unwrap_or_default()
}

/// How long a collection or one of its archives keeps a reading.
fn longest_retention(catalog: &Catalog, config: &Config, collection: &str) -> Option<Duration> {
    let archives = catalog.archives.iter().filter(|rule| rule.source_collection() == collection);
    let names = archives.map(ArchiveRule::collection).chain([collection]);
    names
        .map(|name| {
            config.collections.get(name).and_then(Collection::retention_with_room).unwrap_or(Duration::MAX)
        })
        .max()
}
