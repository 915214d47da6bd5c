//! Devices whose readings have impossible times.
//!
//! A device that reports the present under a date beyond the retention has a wrong clock, and its readings are kept at
//! their arrival. An upload of several times, or the buffer of a device whose clock is right, would be false at that
//! time, so it expires. Both are remembered for the list of problems.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::sort::CollectTree;
use gatewayd_series::{ESTIMATED_ELSEWHERE, Origin, SeriesStore, clocks_set_back, is_from_buffer};

use super::collector::{Collector, Taken};
use super::decoder::Outcome;
use super::faults::{BEYOND_RETENTION, Faults};
use super::forwarded;
use super::route::{PayloadFormat, RouteSettings};

/// The most series that are remembered for one collection.
const SERIES_MAX: usize = 256;
/// A series that has sent nothing for so long is no problem any more.
const REMEMBERED_MS: i64 = 86_400_000;

/// What is wrong with the times of a series.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClockFault {
    /// They are before 2000, or far ahead. The readings are kept at their arrival.
    Implausible,
    /// They are older than the retention. The readings are kept at their arrival, or have expired.
    BeyondRetention { behind_ms: i64, is_kept: bool },
    /// They have jumped back, and the readings are kept at these times.
    SetBack { behind_ms: i64 },
}

/// The series whose last message had an impossible time.
#[derive(Debug, Default)]
pub(super) struct WrongClocks {
    /// Each with the arrival of that message.
    by_collection: BTreeMap<Arc<str>, BTreeMap<Origin, (ClockFault, i64)>>,
    /// A series that was last heard before this time is not reported.
    quiet_before_ms: i64,
}

impl WrongClocks {
    /// Looks at the times of a message that is not declared as old, and replaces those of a wrong clock.
    pub fn check(
        &mut self,
        taken: &Taken,
        route: &RouteSettings,
        outcome: &mut Outcome,
        store: &mut SeriesStore,
    ) {
        if let Some(known) = self.by_collection.get_mut(&taken.collection).filter(|known| !known.is_empty()) {
            for reading in &outcome.readings {
                known.remove(&reading.origin);
            }
        }
        for at in &outcome.implausible {
            self.note(taken, &outcome.readings[*at].origin, ClockFault::Implausible);
        }

        // The time that a message has spent in the spool of another gateway is not its device's fault.
        let arrival_ms = forwarded::first_arrival_ms(taken).unwrap_or(taken.received_at);
        let Some(earliest_ms) = store.earliest_ms(&taken.collection, arrival_ms) else { return };
        let is_too_old = |time_ms: &i64| *time_ms < earliest_ms;
        if !outcome.readings.iter().any(|reading| reading.measured_at.as_ref().is_some_and(is_too_old)) {
            return;
        }

        let is_upload = in_uploads(outcome, route);
        let mut faults = Faults::default();
        for (at, reading) in outcome.readings.iter_mut().enumerate() {
            let Some(time_ms) = reading.measured_at.filter(is_too_old) else { continue };
            // That is the estimate of another gateway, which the store keeps whatever its age.
            if outcome.fractions_ns.get(at).is_some_and(|fraction_ns| fraction_ns & ESTIMATED_ELSEWHERE != 0)
            {
                continue;
            }
            let is_kept = !is_upload[at] && !is_from_buffer(store, reading, arrival_ms);
            let behind_ms = arrival_ms.saturating_sub(time_ms);
            self.note(taken, &reading.origin, ClockFault::BeyondRetention { behind_ms, is_kept });
            faults.note(BEYOND_RETENTION, &reading.payload, || {
                let result = if is_kept { "the arrival time is used" } else { "the reading has expired" };
                format!("the time is older than the retention of the collection, so {result}")
            });
            if is_kept {
                reading.measured_at = None;
                outcome.fractions_ns.get_mut(at).into_iter().for_each(|fraction_ns| *fraction_ns = 0);
            }
        }
        forwarded::apply(taken, &mut outcome.readings, &mut outcome.fractions_ns);
        outcome.faults.extend(faults.into_list());
    }

    fn note(&mut self, taken: &Taken, origin: &Origin, fault: ClockFault) {
        let known = self.by_collection.entry(Arc::clone(&taken.collection)).or_default();
        if known.len() < SERIES_MAX && !origin.is_long() {
            known.insert(origin.clone(), (fault, taken.received_at));
        }
    }
}

/// For each reading, whether it is part of an upload of the past.
fn in_uploads(outcome: &Outcome, route: &RouteSettings) -> Vec<bool> {
    let readings = outcome.readings.iter();
    if route.format == PayloadFormat::SparkplugB {
        // Each metric has a time of its own, and says whether it was buffered.
        let is_buffered = |time_ms| outcome.buffered_ms.binary_search(&time_ms).is_ok();
        return readings.map(|reading| reading.measured_at.is_some_and(is_buffered)).collect();
    }
    let mut by_series = BTreeMap::new();
    for reading in readings.clone() {
        let (first, has_others) = by_series.entry(&reading.origin).or_insert((reading.measured_at, false));
        *has_others |= *first != reading.measured_at;
    }
    // With `replace` the time is the key of a point, such as the window of a summary.
    readings.map(|reading| route.replace || by_series[&reading.origin].1).collect()
}

/// Forgets the series that have sent nothing for a day.
pub fn forget_quiet(collector: &mut Collector, now_ms: i64) {
    collector.merged_sites.forget_quiet(now_ms);
    for known in collector.wrong_clocks.by_collection.values_mut() {
        known.retain(|_, (_, arrival_ms)| now_ms.saturating_sub(*arrival_ms) < REMEMBERED_MS);
    }
    collector.wrong_clocks.quiet_before_ms = now_ms.saturating_sub(REMEMBERED_MS);
}

/// The series of a collection whose times are wrong.
#[must_use]
pub fn wrong_clocks<'c>(
    collector: &'c Collector,
    store: &'c SeriesStore,
    collection: &'c str,
) -> BTreeMap<&'c Origin, ClockFault> {
    let set_back = clocks_set_back(store, collection)
        .filter(|(.., arrival_ms)| *arrival_ms > collector.wrong_clocks.quiet_before_ms);
    let set_back = set_back.map(|(origin, time_ms, arrival_ms)| {
        (origin, ClockFault::SetBack { behind_ms: arrival_ms.saturating_sub(time_ms) })
    });
    let impossible = collector.wrong_clocks.by_collection.get(collection).into_iter().flatten();
    set_back.chain(impossible.map(|(origin, (fault, _))| (origin, *fault))).collect_tree()
}
