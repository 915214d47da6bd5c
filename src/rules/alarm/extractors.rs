//! Remembers the points of each sensor, so that only its first reading asks the captions.

use std::sync::Arc;

use gatewayd_base::hash_map::{self, Map, fingerprint};
use gatewayd_series::captions::SeriesCaption;
use gatewayd_series::{HashIndex, Origin};

use super::points::{Extractor, is_sensor, sensor_and_field};
use super::watch::Watch;
use crate::plan::Plan;
use crate::table::Table;

/// So many sensors without limits are remembered as such.
const UNLIMITED_SENSORS_MAX: usize = 4096;

/// The topic and the tags of a sensor.
type Name<'o> = (&'o str, &'o [(Box<str>, Box<str>)]);

/// The extractors of the sensors that were heard since the captions changed.
#[derive(Debug)]
pub(super) struct Extractors {
    /// Most sensors are *linked* to the row of one of their points, which has their name already.
    rows: HashIndex,
    by_row: Map<u32, Arc<[Extractor]>>,
    unlinked: Map<Origin, Arc<[Extractor]>>,
    /// The lists that sensors share, by the fingerprint of their keys.
    shared: Map<u64, Arc<[Extractor]>>,
}

impl Extractors {
    pub fn new(seed: u64) -> Self {
        Self {
            rows: HashIndex::new(seed),
            by_row: hash_map::map(seed),
            unlinked: hash_map::map(seed),
            shared: hash_map::map(seed),
        }
    }

    pub fn get(&self, table: &Table<Watch>, sensor: &Origin) -> Option<&Arc<[Extractor]>> {
        let name: Name<'_> = (&sensor.topic, &sensor.tags);
        let linked = self.rows.find(name, |index| {
            let (point, _) = table.get(index)?;
            self.by_row.get(&index).filter(|_| sensor_name(point) == name)
        });
        linked.or_else(|| self.unlinked.get(sensor))
    }

    /// Makes those of a sensor that has none. `points` is the number of the rule's rows.
    pub fn add(
        &mut self,
        plan: &Plan,
        points: usize,
        sensor: &Origin,
        caption: &SeriesCaption,
    ) -> Arc<[Extractor]> {
        // Series without limits may come and go without end.
        if self.by_row.len() + self.unlinked.len() >= points + UNLIMITED_SENSORS_MAX {
            self.clear();
        }
        let limits = if is_sensor(plan, sensor) { caption.limits() } else { Vec::new() };
        let keys: Vec<String> = limits.into_iter().map(|(key, _)| key).collect();
        let keys_hash = fingerprint(&keys);
        let mut extractors: Arc<[_]> = keys.into_iter().map(|key| Extractor::new(caption, key)).collect();
        if sensor.is_long() {
            return extractors;
        }

        // A pattern gives thousands of sensors the same points, unless they are calibrated.
        if extractors.iter().all(|one| one.sampler.offsets.is_empty()) {
            let shared = self.shared.entry(keys_hash).or_insert_with(|| Arc::clone(&extractors));
            if *shared == extractors {
                extractors = Arc::clone(shared);
            }
        }
        self.unlinked.insert(sensor.clone(), Arc::clone(&extractors));
        extractors
    }

    /// Gives up the copy of a sensor's name, if one of its points has a row.
    pub fn link(&mut self, table: &Table<Watch>, sensor: &Origin) {
        let Some(extractors) = self.unlinked.get(sensor) else { return };
        let Some(index) = extractors.iter().find_map(|one| table.find(&one.series(sensor))) else { return };
        let name: Name<'_> = (&sensor.topic, &sensor.tags);
        self.rows.insert(name, index);
        self.by_row.insert(index, Arc::clone(extractors));
        self.unlinked.remove(sensor);
    }

    /// Must be called when the row of `point` ends, or goes to another series.
    pub fn unlink(&mut self, index: u32, point: &Origin) {
        if let Some(extractors) = self.by_row.remove(&index) {
            self.rows.remove(sensor_name(point), index);
            self.unlinked.insert(sensor_and_field(point).0, extractors);
        }
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        self.by_row.clear();
        self.unlinked.clear();
        self.shared.clear();
    }
}

fn sensor_name(point: &Origin) -> Name<'_> {
    (&point.topic, &point.tags[..point.tags.len().saturating_sub(1)])
}
