//! Compares the readings of an import with those that are stored, and stores nothing.
//!
//! The store drops a repeat only if it has the same bytes. The same measurement also comes in other forms: a device
//! publishes it with its time field, and a second download numbers its rows anew.

use std::collections::BTreeMap;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::calendar;
use gatewayd_documents::{ImportOverlap, ImportRoute};
use gatewayd_series::document::Payload;
use gatewayd_series::{ExactTime, Origin, Reading, SeriesStore, Simultaneous, members, simultaneous};

use super::message;
use crate::collector::{Collector, Taken, origin_of};
use crate::tags::text_of;

/// A reading is compared field by field with so many stored ones of its series and time.
const COMPARED_MAX: usize = 64;

type Fields<'p> = BTreeMap<String, &'p str>;

/// The route of the first topic in a message.
#[must_use]
pub fn route_of(collector: &Collector, message: &Taken) -> Option<ImportRoute> {
    let (_, at) = origin_of(&collector.routes, &message.collection, &message::first_topic(&message.payload)?);
    let route = &collector.routes[at?];
    Some(ImportRoute {
        name: route.name.clone(),
        time_zone: route.time_zone.name.clone(),
        replace: route.replace,
        tag_fields: route.tag_fields.iter().map(ToString::to_string).collect(),
    })
}

/// The readings of a message, as the store would get them.
#[derive(Debug)]
pub struct Candidates(Vec<Reading>);

impl Candidates {
    #[must_use]
    pub fn of(collector: &Collector, message: &Taken) -> Self {
        Self(message::readings(message, &collector.routes).collect())
    }

    /// Those that a flushed reading has already, although the store would not take them for repeats.
    pub fn overlap(&self, store: &mut SeriesStore) -> ImportOverlap {
        // Series by series, so that each chunk is decoded once.
        let mut by_series: BTreeMap<&Origin, Vec<usize>> = BTreeMap::new();
        for (at, reading) in self.0.iter().enumerate() {
            by_series.entry(&reading.origin).or_default().push(at);
        }

        let time = |at: &usize| self.0[*at].time();
        let mut overlap = ImportOverlap { redundant: true, ..ImportOverlap::default() };
        for positions in by_series.values().flat_map(|all| all.chunk_by(|one, next| time(one) == time(next)))
        {
            let reading = &self.0[positions[0]];
            let mut stored = simultaneous(store, reading, reading.time());

            // A published reading keeps the fraction of its time only in its time field.
            if stored.is_empty() && reading.time().fraction_ns != 0 {
                stored = simultaneous(store, reading, ExactTime::of_ms(reading.time().ms));
                let own = fields(&reading.payload).len();
                stored.retain(|other| fields(&other.payload).len() > own);
            }
            overlap.redundant &= !stored.is_empty();
            if !stored.is_empty() {
                self.compare(positions.to_vec(), stored, &mut overlap);
            }
        }
        overlap
    }

    /// Pairs new and stored readings of one series and time, best matches first. A stored reading explains only one new
    /// reading, so a second event of the same second is new.
    fn compare(&self, mut positions: Vec<usize>, mut stored: Vec<Simultaneous>, overlap: &mut ImportOverlap) {
        let payload = |at: usize| &self.0[at].payload;
        positions.retain(|at| {
            let same = stored.iter().position(|other| other.is_measured && other.payload == payload(*at));
            same.map(|found| stored.swap_remove(found)).is_none()
        });
        overlap.redundant &= positions.is_empty();

        let mut take = |at: usize, fits: &dyn Fn(&Fields<'_>, &Simultaneous) -> bool| {
            let new = fields(payload(at));
            let found = stored.iter().take(COMPARED_MAX).position(|other| fits(&new, other))?;
            Some(stored.remove(found))
        };
        let is_duplicate = |at: &mut usize| {
            take(*at, &|new, other| other.payload == payload(*at) || contains(&fields(&other.payload), new))
                .is_some()
        };
        overlap.duplicates.extend(positions.extract_if(.., is_duplicate));

        for at in positions {
            let rival = take(at, &|new, other| other.is_measured && conflicts(&fields(&other.payload), new));
            let Some(rival) = rival else { continue };
            overlap.conflicts.push(at);
            overlap.example.get_or_insert_with(|| {
                let reading = self.0[at].item();
                let [old, new] =
                    [&rival.payload, payload(at)].map(|payload| String::from_utf8_lossy(payload));
                let (topic, time) = (&reading.origin.topic, calendar::show(reading.time));
                format!("at {time}, {topic:.80} has {old:.100} and the file {new:.100}")
            });
        }
    }
}

/// A bare value is one field, as in a query.
fn fields(payload: &[u8]) -> Fields<'_> {
    match Payload::of(payload) {
        Payload::Object(json) => members(json).into_iter().flatten().collect_tree(),
        Payload::Json(text) | Payload::Text(text, _) => Fields::from([("payload".to_owned(), text)]),
        Payload::Binary(_) => Fields::new(),
    }
}

fn contains(stored: &Fields<'_>, new: &Fields<'_>) -> bool {
    !new.is_empty() && new.iter().all(|(name, value)| stored.get(name).is_some_and(|own| is_same(own, value)))
}

/// Whether two readings are versions of one measurement. With other fields, or another text, they are of two sensors or
/// two events.
fn conflicts(stored: &Fields<'_>, new: &Fields<'_>) -> bool {
    let shared = || new.iter().filter_map(|(name, value)| Some((*stored.get(name)?, *value)));
    let is_number = |json: &str| json.parse::<f64>().is_ok();
    shared().count() == stored.len().min(new.len()).max(1)
        && shared().all(|(one, other)| is_number(one) || is_number(other) || is_same(one, other))
}

/// `2` is `2.0`. Integers are compared exactly, since a double rounds long ones.
fn is_same(one: &str, other: &str) -> bool {
    let are_integers = one.parse::<i128>().is_ok() && other.parse::<i128>().is_ok();
    match (one.parse::<f64>(), other.parse::<f64>()) {
        (Ok(one), Ok(other)) if !are_integers => one.total_cmp(&other).is_eq(),
        _ => text_of(one) == text_of(other),
    }
}
