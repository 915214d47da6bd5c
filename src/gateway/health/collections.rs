//! What the series worker contributes to the list of problems.

use std::collections::BTreeMap;

use gatewayd_base::text::{replace_controls, shell_command, shortened};
use gatewayd_documents::{Collection, Problem};
use gatewayd_ingest::overview;
use gatewayd_series::{KeptValues, Limit};

use crate::stores::series_worker::SeriesWorker;
use crate::terms::ProblemKind;

/// The problems of collections and routes, and what the advice for a full collection needs.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct CollectionHealth {
    pub(crate) problems: Vec<Problem>,
    /// The limit on the size of each collection that is near one.
    pub(crate) size_limits: BTreeMap<String, Limit>,
}

impl SeriesWorker {
    /// The health of these collections, which the worker has just described.
    #[must_use]
    pub fn health(&self, collections: &[Collection]) -> CollectionHealth {
        let mut health = CollectionHealth::default();
        let Some(store) = self.store() else { return health };
        for Collection { name, overdue, .. } in collections {
            if *overdue > 0 {
                let what = format!(
                    "collection {name}: {overdue} stored readings are beyond its new limits and will be deleted within a day"
                );
                let advice =
                    format!("to keep them, raise retention or bytes_max of collection.{name} and reload");
                health.problems.push(ProblemKind::ReadingsOverdue.about(name, what, &advice));
            }
            if KeptValues::is_full(store, name) {
                let what = format!(
                    "collection {name}: the room for last values is used up, so further points lose their tiles when their readings expire"
                );
                let delete = shell_command(&["gatewayd", "delete", name, "--topic", "TOPIC"]);
                let advice = format!("delete the series that are no longer used: {delete}");
                health.problems.push(ProblemKind::LastValuesFull.about(name, what, &advice));
            }
            for failing in overview::failing_routes(self.collector(), name) {
                let what = format!(
                    "route {}: {} of its last {} payloads are malformed",
                    failing.route, failing.malformed, failing.payloads
                );
                let advice = "gatewayd doctor shows the first; try a payload with gatewayd ingest test";
                health.problems.push(ProblemKind::RouteMalformed.about(&failing.route, what, advice));
            }
            for (route, topic) in self.collector().routes_without_charset(name) {
                let topic = replace_controls(shortened(topic, TOPIC_CHARS_MAX), '?');
                let what = format!(
                    "route {route}: a payload on {topic} is not UTF-8, so its fields may have wrong names and lose their limits"
                );
                let advice = format!(
                    "set ingest.{route}.charset to the device's encoding, such as \"windows-1252\", and reload"
                );
                health.problems.push(ProblemKind::PayloadCharset.about(route, what, &advice));
            }
            health.problems.extend(super::device_clocks::problem(self.collector(), store, name));
            health.size_limits.extend(store.size_limit(name).map(|limit| (name.clone(), limit)));
        }
        health
    }
}

/// The characters of a topic that a problem repeats.
const TOPIC_CHARS_MAX: usize = 200;
