//! The newest reading of each topic of a collection, a page at a time.

use std::cmp::Reverse;

use gatewayd_base::sort::CompactSort;
use gatewayd_documents::{LatestReading, Page, Selection};
use gatewayd_series::{Allowed, Gaps, Item, Origin, SeriesStore, put_json};
use serde_json::Value;

/// A larger payload is named by its size alone.
const PAYLOAD_BYTES_MAX: usize = 8 * 1024;

/// A request for the newest reading of some topics of a collection.
#[derive(Debug)]
pub struct Latest {
    pub collection: String,
    /// This topic alone.
    pub topic: Option<String>,
    pub selection: Selection,
    pub allowed: Option<Allowed>,
}

impl Latest {
    /// Reads the readings of the selected page alone. `None` when there is no such collection.
    #[must_use]
    pub fn page(&self, store: &SeriesStore) -> Option<Page<LatestReading>> {
        store.collections().get(self.collection.as_str())?;
        let series = store.series().filter(|(_, series)| *series.collection == *self.collection);
        let named = series.filter_map(|(id, series)| Some((id, series.origin.as_ref()?)));
        let mut rows: Vec<_> = named.filter(|(_, origin)| self.wants(&origin.topic)).collect();
        rows.compact_sort_by(|(_, a), (_, b)| a.topic.cmp(&b.topic));
        match self.selection.order() {
            Some("oldest") => rows.compact_sort_by_cached_key(|(id, _)| store.extent_with_tail(*id).last),
            Some("newest") => {
                rows.compact_sort_by_cached_key(|(id, _)| Reverse(store.extent_with_tail(*id).last))
            }
            _ => {}
        }
        let Page { rows, total } = self.selection.page(&rows, |(id, origin)| {
            let (time, payload) = store.newest(*id)?;
            let extent = store.extent_with_tail(*id);
            Some(LatestReading {
                topic: origin.topic.to_string(),
                reading: reading(origin, time, &payload),
                payload_bytes: payload.len(),
                readings: extent.readings,
                first_at_ms: extent.first,
                last_at_ms: time,
            })
        });
        Some(Page { rows: rows.into_iter().flatten().collect(), total })
    }

    fn wants(&self, topic: &str) -> bool {
        self.topic.as_ref().is_none_or(|wanted| wanted == topic)
            && self.selection.matches(&[topic])
            && self.allowed.as_ref().is_none_or(|allowed| allowed.takes(topic))
    }
}

/// The gaps because of which a row of any page may be outdated or missing.
#[must_use]
pub fn gaps(latest: &Latest, store: &SeriesStore) -> Gaps {
    Gaps::after_newest(store, &latest.collection, &|topic| latest.wants(topic))
}

fn reading(origin: &Origin, time: i64, payload: &[u8]) -> Option<Value> {
    if payload.len() > PAYLOAD_BYTES_MAX {
        return None;
    }
    let mut text = Vec::new();
    put_json(&mut text, &Item { time, estimated: false, measured: false, origin, payload });
    let mut reading: Value = serde_json::from_slice(&text).ok()?;
    // The row has topic and time as members of its own, and its time may be the sensor's own.
    reading.as_object_mut()?.retain(|name, _| name != "_topic" && name != "_received_at");
    Some(reading)
}
