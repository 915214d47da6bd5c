//! Routes of one collection whose topics overlap: one that never gets a message, because an earlier route takes them all,
//! and one beside which the built-in route stores more.

use gatewayd_base::text::excerpt;
use gatewayd_base::topic::{filters_overlap, is_related};
use gatewayd_ingest::route::{Route, filter_covers};

use super::Config;
use super::findings::{KeyLocations, key_path};
use super::ingest::{BUILT_IN_FILTER, BUILT_IN_ROUTE};

impl Config {
    /// A line for each route that picks a part of the built-in route's topics for the same collection. Its writer may
    /// expect the collection to hold nothing else.
    #[must_use]
    pub fn built_in_route_notes(&self, locations: &KeyLocations) -> Vec<String> {
        let Some(built_in) = self.routes.iter().find(|route| route.is_implied()) else { return Vec::new() };
        let note = |route: &Route| {
            let mut filters = route.filters.iter();
            let filter =
                filters.find(|filter| is_related(filters_overlap, &filter.plain, BUILT_IN_FILTER))?;
            Some(format!(
                "{}: besides \"{}\", the collection {} stores every topic of {BUILT_IN_FILTER} that no route names, and \
                 its rules see those readings too; to store only what your routes name, set \
                 ingest.{BUILT_IN_ROUTE}.topics = []",
                locations.show(&key_path(&["ingest", &route.name, "topics"])),
                excerpt(&filter.text),
                route.collection
            ))
        };
        let written = self.routes.iter().filter(|route| !route.is_implied());
        written.filter(|route| route.collection == built_in.collection).filter_map(note).collect()
    }
}

pub(super) fn warnings(config: &Config, warn: &mut dyn FnMut(&str, String)) {
    // `roaming` takes effect whichever route decodes the message.
    for (at, route) in config.routes.iter().enumerate().filter(|(_, route)| !route.roaming) {
        let layout = &route.binary;
        for filter in &route.filters {
            let shadows = |earlier: &&Route| {
                earlier.collection == route.collection
                    && earlier
                        .filters
                        .iter()
                        .any(|wider| !wider.is_implied && filter_covers(wider, &filter.plain))
                    && !earlier.binary.leaves_payloads_to(layout)
            };
            let Some(earlier) = config.routes[..at].iter().find(shadows) else { continue };

            let has_fields = !layout.fields.is_empty() && !earlier.binary.fields.is_empty();
            let text = format!(
                "\"{}\" never reaches this route, because [{}] comes first by name and takes it for the same \
                 collection: change a name, the topics or the collection{}",
                excerpt(&filter.text),
                key_path(&["ingest", &earlier.name]),
                if has_fields { ", or tell the payloads apart with decode_if" } else { "" }
            );
            warn(&key_path(&["ingest", &route.name, "topics"]), text);
        }
    }
}
