//! The names and units that a CSV gives the series of its query.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use gatewayd_base::sort::CompactSort;
use gatewayd_series::{CsvCaptions, Query};

use crate::Catalog;
use crate::history::Summarised;
use crate::tiles::{self, Entry, Recent, Wanted};

/// A CSV of up to so many series has the units that their devices have sent.
const SENT_UNITS_SERIES_MAX: usize = 200;

/// The tiles of a query's series, before their last values are read.
pub struct CsvNames<'q> {
    catalog: &'q Catalog,
    query: &'q Query,
    wanted: Vec<Wanted>,
}

impl<'q> CsvNames<'q> {
    /// `tile` is the id or name that the query was narrowed to.
    #[must_use]
    pub fn new(catalog: &'q Catalog, query: &'q Query, tile: Option<&str>) -> Self {
        let is_selected = |entry: &&Arc<Entry>| {
            // A row has all fields of its series, and so bears the name of a point only if that was asked for.
            (entry.point.is_none() || tile.is_some_and(|tile| tile == entry.id || tile == entry.title))
                && *entry.collection == *query.collection
                && entry.succession(None).any(|one| query.takes(&one.origin))
        };
        let mut selected: Vec<_> = catalog.index.entries.iter().filter(is_selected).collect();
        selected.compact_sort_by_key(|entry| entry.point.is_some());
        let wanted: Vec<Wanted> =
            selected.into_iter().map(|entry| Wanted::new(Arc::clone(entry), false, None)).collect();
        Self { catalog, query, wanted }
    }

    /// The series whose last values [`CsvNames::finish`] takes.
    #[must_use]
    pub fn wanted(&self) -> &[Wanted] {
        &self.wanted[..self.wanted.len().min(SENT_UNITS_SERIES_MAX)]
    }

    #[must_use]
    pub fn finish(self, recent: &[Rc<Recent>]) -> CsvCaptions {
        let Self { catalog, query, wanted } = self;
        let summarised = Summarised::new(catalog, &query.collection);
        let mut series = BTreeMap::new();
        for (at, Wanted { entry, .. }) in wanted.iter().enumerate() {
            for one in entry.succession(None).filter(|one| query.takes(&one.origin)) {
                let recent = recent.get(at).filter(|_| entry.is_readable(query.allowed.as_ref()));
                let caption = recent.map_or_else(
                    || (*one.caption).clone(),
                    |recent| tiles::caption_with_sent_units(one, recent),
                );
                let source = summarised.as_ref().and_then(|all| all.source(one));
                let named = match source.filter(|_| !one.caption.has_own_name()) {
                    Some(source) if source.caption.name.is_some() => {
                        (source.title.clone(), (*source.caption).clone())
                    }
                    _ => (one.title.clone(), caption),
                };
                series.insert(one.origin.clone(), named);
            }
        }
        CsvCaptions::new(query, series, summarised.is_some())
    }
}
