//! Readings that a bound of the broker has dropped before they were flushed.

use super::SeriesStore;

/// Taking dropped readings out of the store. The frozen library does not offer this.
pub trait DroppedReadings {
    /// As [`SeriesStore::forget`]. A stream reader that has not got these readings is told that it has skipped some.
    ///
    /// With `keeps_newest`, each series keeps its newest reading for tiles and queries. A flush would store that, so
    /// a call without it must come first.
    fn drop_readings(&mut self, collection: &str, before: u64, keeps_newest: bool);
}

impl DroppedReadings for SeriesStore {
    fn drop_readings(&mut self, collection: &str, before: u64, keeps_newest: bool) {
        let mut dropped_end = 0;
        for tail in self.tails.values_mut().filter(|tail| *tail.collection == *collection) {
            let readings = tail.readings();
            let dropped = &readings[..readings.partition_point(|reading| reading.sequence < before)];
            dropped_end = dropped.last().map_or(dropped_end, |last| dropped_end.max(last.row.offset + 1));
            if keeps_newest && let Some(newest) = readings.last() {
                tail.keep_from(before.min(newest.sequence));
            }
        }
        if !keeps_newest {
            self.forget(collection, before);
        }
        if let Some(offsets) = self.offsets.get_mut(collection) {
            offsets.dropped_end = offsets.dropped_end.max(dropped_end);
        }
    }
}
