//! Cuts a history into segments, each of which one series answers with one offset.
//!
//! Raw readings answer from where they are complete. Before that a summary does, because it was made while its window
//! was complete. A window without a summary falls back to what is left of the finer data.

use std::ops::Range;

use gatewayd_base::sort::CompactSort;
use gatewayd_documents::ReadingsNotice;

use super::tier::Tier;
use super::{History, intersection, states, time_in_service};
use crate::query::notices::Notice;
use crate::query::{Query, QueryError, Source, gaps};
use crate::storage::records::retention::Expiry;
use crate::terms::captions::{PointKind, Sensor};

/// The rows of one tier that begin within a span.
pub(super) struct Segment {
    tier: usize,
    pub span: Range<i64>,
    pub offset: f64,
    /// The time for which the sensor and the offset hold. A summary may reach beyond it.
    pub valid: Range<i64>,
    pub is_archived: bool,
}

/// The segments of a history within a span.
pub(super) struct Segments<'h> {
    pub history: &'h History,
    /// As what the point is read.
    pub kind: PointKind,
    /// By sensor, each from its raw readings to its coarsest archive.
    pub tiers: Vec<Tier<'h>>,
    /// By sensor. The raw segments of each are in the order of time.
    pub list: Vec<Segment>,
}

impl<'h> Segments<'h> {
    pub fn plan_as(
        history: &'h History,
        kind: PointKind,
        span: &Range<i64>,
        source: &mut dyn Source,
    ) -> Result<Self, QueryError> {
        let mut segments = Self { history, kind, tiers: Vec::new(), list: Vec::new() };
        for (sensor, archives) in &history.sensors {
            let raw_at = segments.tiers.len();
            segments.tiers.extend(Tier::all_of(source, history, sensor, archives)?);
            segments.tiers[raw_at..].compact_sort_by_key(|tier| tier.archive.map(|archive| archive.every_ms));

            // From the coarsest tier to the finest, each takes its part and leaves the rest.
            let mut left = vec![span.clone()];
            for at in (raw_at + 1..segments.tiers.len()).rev() {
                segments.find_borders(source, raw_at..at)?;
                for part in std::mem::take(&mut left) {
                    let mut taken = segments.split(source, at, &part, &mut left)?;
                    // The summary in which the span begins may count within it.
                    if taken.start == span.start && !taken.is_empty() {
                        taken.start = taken.start.min(segments.tiers[at].counted(span).start);
                    }
                    segments.add(at, sensor, &taken);
                }
            }
            for span in &left {
                segments.add(raw_at, sensor, span);
            }
        }
        if kind == PointKind::State {
            segments.end_namesakes();
        }
        Ok(segments)
    }

    /// A sensor that has only passed on its name has no recorded end, and its last state would hold for ever. It ends
    /// when a later one begins.
    fn end_namesakes(&mut self) {
        let first_ms_of = |sensor: &Sensor| {
            let own = self.tiers.iter().filter(|tier| std::ptr::eq(tier.sensor, sensor));
            let firsts = own.filter_map(|tier| {
                let first_ms = tier.first_ms()?;
                Some(tier.archive.map_or(first_ms..first_ms, |archive| archive.window(first_ms)))
            });
            firsts.min_by_key(|times| times.end).map(|times| times.start)
        };
        let sensors = &self.history.sensors;
        for (at, (sensor, _)) in sensors.iter().enumerate() {
            let own_ms = first_ms_of(sensor);
            let later = sensors[at + 1..].iter().map(|(later, _)| later);
            let unrecorded = later.filter(|later| later.since_ms == sensor.since_ms);
            let Some(end_ms) = unrecorded.filter_map(first_ms_of).filter(|ms| Some(*ms) > own_ms).min()
            else {
                continue;
            };
            for segment in
                self.list.iter_mut().filter(|one| std::ptr::eq(self.tiers[one.tier].sensor, sensor))
            {
                segment.span.end = segment.span.end.min(end_ms);
                segment.valid.end = segment.valid.end.min(end_ms);
            }
        }
        self.list.retain(|segment| !segment.span.is_empty());
    }

    /// Finds up to when the tier after the `finer` ones answers.
    fn find_borders(&mut self, source: &mut dyn Source, finer: Range<usize>) -> Result<(), QueryError> {
        let at = finer.end;
        let tier = &self.tiers[at];
        let archive = tier.archive.expect("only a sensor's first tier is raw");
        let finer = &self.tiers[finer];
        // Even if no finer data has the field, the archive answers only as far as it has summaries.
        let mut border_ms = tier.last_ms().map_or(i64::MIN, |last_ms| archive.window(last_ms).end);
        for finer in finer {
            let mut complete_ms = finer.complete_from_ms(archive);
            if self.kind != PointKind::Gauge {
                complete_ms = complete_ms.max(finer.follows_removed_until_ms(source, tier, self.kind)?);
            }
            border_ms = border_ms.min(complete_ms);
        }

        let finer_first_ms = finer.iter().filter_map(Tier::first_ms).min();
        self.tiers[at].alone_until_ms =
            finer_first_ms.map_or(i64::MAX, |first_ms| archive.window(first_ms).start);
        self.tiers[at].answers_until_ms = border_ms;
        Ok(())
    }

    /// Returns the part of `span` that a tier of summaries answers, and adds to `left` what the finer ones must.
    fn split(
        &self,
        source: &mut dyn Source,
        tier: usize,
        span: &Range<i64>,
        left: &mut Vec<Range<i64>>,
    ) -> Result<Range<i64>, QueryError> {
        let tier = &self.tiers[tier];
        let taken = intersection(span, &(tier.first_ms().unwrap_or(i64::MAX)..tier.answers_until_ms));
        let mut from_ms = span.start;
        let mut take = |window: Range<i64>| {
            left.extend(Some(from_ms..window.start).filter(|hole| !hole.is_empty()));
            from_ms = window.end;
            true
        };

        // Windows without a summary matter only where finer data is left, which is seldom more than a day.
        let shared = intersection(&taken, &(tier.alone_until_ms..i64::MAX));
        if self.kind == PointKind::State {
            // A kept value would also hold where no reading is left.
            let alone = taken.start..taken.end.min(tier.alone_until_ms);
            if !alone.is_empty() {
                take(alone);
            }
            states::summaries(tier, source, &shared, &mut |window, totals| totals.is_none() || take(window))?;
        } else {
            tier.summaries(source, &tier.query(&shared), i64::MAX, &[], &mut |summary| {
                summary.digest.is_none() || take(summary.window)
            })?;
        }
        left.push(from_ms..span.end);
        Ok(taken)
    }

    /// Adds a segment for each offset that the sensor had within `span`.
    fn add(&mut self, tier: usize, sensor: &Sensor, span: &Range<i64>) {
        let archive = self.tiers[tier].archive;
        let in_service = time_in_service(sensor);
        // An offset changes neither a consumption nor a state.
        let offsets = if self.kind == PointKind::Gauge { &sensor.offsets[..] } else { &[] };
        let starts =
            std::iter::once((i64::MIN, 0.0)).chain(offsets.iter().map(|one| (one.since_ms, one.offset)));
        let ends = offsets.iter().map(|one| one.since_ms).chain([i64::MAX]);
        for ((since_ms, offset), until_ms) in starts.zip(ends) {
            let valid = intersection(&(since_ms..until_ms), &in_service);
            // The summary of the window in which a sensor took over counts, or a peak in it would be lost.
            let first_window = archive.filter(|_| sensor.since_ms == Some(valid.start));
            let from_ms = first_window.map_or(valid.start, |archive| archive.window(valid.start).start);
            let span = intersection(span, &(from_ms..valid.end));
            if !valid.is_empty() && !span.is_empty() {
                self.list.push(Segment { tier, span, offset, valid, is_archived: archive.is_some() });
            }
        }
    }

    /// Raw readings before this time may have been removed.
    pub fn raw_from_ms(&self) -> i64 {
        let raw = self.tiers.iter().filter(|tier| tier.archive.is_none());
        raw.filter_map(Tier::removed_ms).max().map_or(i64::MIN, |removed_ms| removed_ms.saturating_add(1))
    }

    /// Before this time only an archive can have values.
    pub fn first_raw_ms(&self) -> i64 {
        let raw = self.tiers.iter().filter(|tier| tier.archive.is_none());
        raw.filter_map(Tier::first_ms).min().unwrap_or(i64::MAX).max(self.raw_from_ms())
    }

    /// Readings before this time may have been removed, and no archive stands in for them.
    pub fn known_from_ms(&self) -> i64 {
        let archives = self.tiers.iter().filter(|tier| tier.archive.is_some());
        archives.filter_map(Tier::first_ms).fold(self.raw_from_ms(), i64::min)
    }

    /// Reports what no scan meets: damage to unknown series, and removals that no archive makes up for.
    pub fn report_losses(&self, query: &Query) {
        for tier in self.tiers.iter().filter(|tier| tier.archive.is_none()) {
            gaps::report_nameless_damage(&tier.snapshot, query);
            let Some(removed_ms) = tier.removed_ms() else { continue };
            let is_expired = Expiry::of(&tier.snapshot).is_some_and(|expiry| expiry.last_ms == removed_ms);
            let kind = if is_expired { ReadingsNotice::RETENTION } else { ReadingsNotice::BYTES_MAX };
            let until_ms = self.known_from_ms().min(removed_ms.saturating_add(1));
            if query.since < Some(until_ms) {
                Notice::of_removal(kind, &tier.snapshot, &(i64::MIN..until_ms))
                    .tell(&tier.snapshot.file.watchers);
            }
        }
    }

    /// Adds a notice about these times, unless there are none.
    pub fn tell(&self, kind: &'static str, times: &Range<i64>) {
        if let Some(tier) = self.tiers.first().filter(|_| !times.is_empty()) {
            Notice::of_span(kind, times).tell(&tier.snapshot.file.watchers);
        }
    }

    pub fn tier(&self, segment: &Segment) -> &Tier<'h> {
        &self.tiers[segment.tier]
    }

    /// The times of a state that neither summaries nor raw readings have, since the reading that began it is gone.
    pub fn lost_state_spans(&self, source: &mut dyn Source) -> Result<Vec<Range<i64>>, QueryError> {
        let mut spans = Vec::new();
        for (raw, finest) in self.tiers.iter().zip(self.tiers.iter().skip(1)) {
            if raw.archive.is_none()
                && finest.archive.is_some()
                && raw.kept_state().is_none()
                && let Some(first_ms) = raw.first_value_ms(source)?
            {
                let lost =
                    states::lost_span(finest, source, first_ms, self.history.declared.no_data_ms.is_some())?;
                spans.extend(lost.map(|lost| intersection(&lost, &time_in_service(raw.sensor))));
            }
        }
        Ok(spans)
    }

    /// The windows of the archive in which a sensor's service begins or ends. Their summaries cannot be split.
    pub fn split_windows(&self) -> impl Iterator<Item = Range<i64>> {
        self.list.iter().flat_map(|segment| {
            let borders = [segment.valid.start, segment.valid.end].into_iter();
            borders.filter(|border_ms| ![i64::MIN, i64::MAX].contains(border_ms)).filter_map(|border_ms| {
                let window = self.tier(segment).archive?.window(border_ms);
                (window.start < border_ms && segment.span.contains(&window.start)).then_some(window)
            })
        })
    }
}
