//! Joins a tile with the summaries that are kept of it, in both directions, as far as the caller may read them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::Catalog;
use crate::tiles::Entry;
use gatewayd_base::sort::CollectTree;
use gatewayd_gateway::{Gateway, tile_id};
use gatewayd_rules::ArchiveRule;
use gatewayd_series::captions::Captions;
use gatewayd_series::history::{Alias, Archive, History, HistoryOf, time_in_service};
use gatewayd_series::{FieldRef, Origin};

/// The rule whose summaries a collection holds.
pub(super) fn rule_of(gateway: &Gateway, collection: &str) -> Option<ArchiveRule> {
    ArchiveRule::all(gateway.rules()).into_iter().find(|rule| rule.collection() == collection)
}

pub(super) fn of_tile(catalog: &Catalog, entry: Arc<Entry>) -> HistoryOf {
    let (mut rules, allowed) = (catalog.archives.clone(), catalog.allowed.clone());
    rules.retain(|rule| *rule.source_collection() == *entry.collection);
    Box::new(move |field: &FieldRef| {
        let may_read = |origin: &Origin| allowed.as_ref().is_none_or(|allowed| allowed.takes(&origin.topic));
        of_field(&entry, &rules, &may_read, field)
    })
}

/// The history of one field of a tile, with the summaries of `rules`.
pub(super) fn of_field(
    entry: &Entry,
    rules: &[ArchiveRule],
    may_read: &dyn Fn(&Origin) -> bool,
    field: &FieldRef,
) -> History {
    let key = field.key();
    let key = entry.caption.declared_key(&key).unwrap_or(&key);

    let mut history = History {
        collection: (*entry.collection).into(),
        field: field.clone(),
        sensors: Vec::new(),
        aliases: Vec::new(),
        declared: entry.caption.declarations(key),
        hidden: Vec::new(),
        has_hidden_archive: false,
    };
    for mut sensor in entry.sensors(key, None) {
        if may_read(&sensor.origin) {
            let mut archives_of = |field: &FieldRef| {
                let archives = rules.iter().filter_map(|rule| rule.archive(&sensor.origin, field));
                let (readable, hidden): (Vec<Archive>, _) =
                    archives.partition(|archive| may_read(&archive.origin));
                history.has_hidden_archive |= !hidden.is_empty();
                readable
            };
            let aliases = sensor.until_ms.map(|_| entry.aliases(key, &sensor.origin));
            for alias in aliases.unwrap_or_default() {
                let field = FieldRef::of_key(&alias);
                if sensor.offsets.is_empty() {
                    sensor.offsets = entry.offsets_of(&sensor.origin, &alias);
                }
                let archives = archives_of(&field);
                history.aliases.push(Alias { origin: sensor.origin.clone(), field, archives });
            }
            let archives = archives_of(field);
            history.sensors.push((sensor, archives));
        } else if sensor.until_ms.is_some() {
            // Only a recorded sensor is admitted to exist. A mere namesake may be somebody else's.
            history.hidden.push(time_in_service(&sensor));
        }
    }
    history
}

/// Finds the tiles that the series of one rule's summaries stand for.
pub(super) struct Summarised<'i> {
    catalog: &'i Catalog,
    rule: &'i ArchiveRule,
    by_summaries: BTreeMap<Origin, &'i Arc<Entry>>,
}

impl<'i> Summarised<'i> {
    /// `None` for a collection that holds no summaries.
    pub fn new(catalog: &'i Catalog, collection: &str) -> Option<Self> {
        let rule = catalog.archive(collection)?;
        let sources = catalog
            .index
            .entries
            .iter()
            .filter(|entry| *entry.collection == *rule.source_collection() && entry.point.is_none());
        let pairs = sources.flat_map(|entry| summaries_of(rule, entry).map(move |origin| (origin, entry)));
        let by_summaries = pairs.collect_tree();
        Some(Self { catalog, rule, by_summaries })
    }

    /// A series whose readings have all expired may have no tile any more, so one is made for it.
    pub fn source(&self, summaries: &Entry) -> Option<Arc<Entry>> {
        let expired = || expired_source(self.rule, summaries, &self.catalog.captions).map(Arc::new);
        let source = self.by_summaries.get(&summaries.origin).copied().cloned().or_else(expired);
        source.filter(|entry| entry.is_readable(self.catalog.allowed()))
    }
}

/// A tile for the readings that `summaries` were made of, for when all of those have expired.
pub(super) fn expired_source(rule: &ArchiveRule, summaries: &Entry, captions: &Captions) -> Option<Entry> {
    let mut entry = summaries.clone();
    entry.origin = rule.source_of(&summaries.origin)?;
    entry.collection = rule.source_collection().into();
    entry.id = tile_id(&entry.collection, &entry.origin, entry.point.as_deref());
    entry.caption = captions.of(&entry.origin).into();
    entry.title = entry.caption.title(&entry.origin.topic, entry.origin.tags.iter());
    entry.earlier.clear();
    Some(entry)
}

/// The series in which a rule keeps the summaries of a tile's sensors.
pub(super) fn summaries_of<'r>(
    rule: &'r ArchiveRule,
    entry: &Entry,
) -> impl Iterator<Item = Origin> + use<'r> {
    let sensors = entry.sensors(entry.main().unwrap_or_default(), None);
    sensors.into_iter().filter_map(|sensor| rule.summaries_of(&sensor.origin))
}
