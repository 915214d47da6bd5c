//! The windows of a rule, and sets of them.

use std::ops::Range;

use gatewayd_base::units::DAY;
use gatewayd_series::{
    Aggregate, Alignment, Calendar, FieldRef, Function, Member, Origin, Query, QueryError, STEP_LEAD_MS, Scan,
};

use super::declared::DeclaredPoint;
use crate::plan::{Plan, millis};

/// The most separate spans that a set keeps. Beyond that the two closest are joined, with the windows between.
const SPANS_MAX: usize = 8;

/// The length and the calendar of a rule's windows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Windows {
    pub every_ms: i64,
    pub alignment: Alignment,
    /// A window's summary depends on the last reading before it, as a counter's increase does.
    pub look_back: bool,
    /// The aggregates that also depend on the readings after a window.
    pub counters: Vec<Aggregate>,
    /// The fields whose last value also counts in windows without readings, which therefore get a summary too.
    pub held: Vec<FieldRef>,
    /// The aggregates that have a condition.
    pub conditional: Vec<Aggregate>,
    /// The counters and states that get further fields, if these are the windows of one series.
    pub points: Vec<DeclaredPoint>,
}

impl Windows {
    /// Whole weeks begin on Monday.
    pub fn of(plan: &Plan) -> Self {
        let every_ms = plan.settings.every_ms.unwrap_or(1);
        let offset_ms = if every_ms % millis(7 * DAY) == 0 { Alignment::MONDAY_MS } else { 0 };
        let zone = plan.settings.zone.as_ref().map(|zone| zone.rules.clone());
        let mut aggregates = plan.aggregates.values().flat_map(Aggregate::terms);
        let is_counter = |one: &&Aggregate| matches!(one.function, Function::Increase | Function::Rate);
        let counters = aggregates.clone().filter(is_counter).cloned().collect();
        let totals = aggregates.clone().filter(|one| one.function.totals_held_values());
        let held = totals.map(|one| one.field.clone().unwrap_or_else(FieldRef::default_field)).collect();
        let conditional = aggregates.clone().filter(|one| one.condition().is_some()).cloned().collect();
        let look_back = aggregates.any(|one| one.function.looks_back());
        Self {
            every_ms,
            alignment: Alignment { offset_ms, zone, earlier: plan.earlier_windows.clone(), summaries: None },
            look_back,
            counters,
            held,
            conditional,
            points: Vec::new(),
        }
    }

    /// As [`Self::of`], with what the declared counters and states of a series add.
    pub fn of_series(plan: &Plan, origin: &Origin) -> Self {
        let mut windows = Self { points: DeclaredPoint::all(plan, origin), ..Self::of(plan) };
        windows.look_back |= !windows.points.is_empty();
        windows.counters.extend(windows.points.iter().filter_map(DeclaredPoint::increase));
        windows.held.extend(windows.points.iter().filter_map(|point| point.states()?.field));
        windows
    }

    /// For how long after a window its summary depends on readings.
    pub const fn lead_ms(&self) -> i64 {
        if self.counters.is_empty() { 0 } else { STEP_LEAD_MS }
    }

    /// Calls `each` with the starts of the windows of `query` from which a late reading may have taken a counter's step,
    /// as long as it returns true. The late reading shortens the step, which then counts later. A window that is longer
    /// than the lead keeps a step or gets that reading, but a shorter one may be left with nothing. No step has ever
    /// counted before the middle between the series' first reading and its own.
    pub(super) fn each_before_short_step(
        &self,
        scan: &mut Scan<'_>,
        member: &Member,
        query: &Query,
        each: &mut dyn FnMut(i64) -> bool,
    ) -> Result<(), QueryError> {
        let lead_ms = self.lead_ms();
        let span = query.since.zip(query.until).filter(|_| self.every_ms <= lead_ms);
        let Some((mut next_ms, end_ms)) = span else { return Ok(()) };
        let (since, until) = (next_ms.saturating_sub(2 * lead_ms), end_ms.saturating_add(lead_ms));
        // Any reading before the scan is as good as the first.
        let mut first_ms = last_reading_ms(scan, member, Some(since))?;
        let mut last_ms = None;
        scan.readings(
            &[member],
            &Query { since: Some(since), until: Some(until), ..query.clone() },
            &mut |_, item| {
                // A step was shortened only if a reading lies between its two ends.
                let longest_ms = first_ms.map(|first_ms| item.time.saturating_sub(first_ms));
                let step_ms = last_ms.replace(item.time).map(|last_ms| item.time.saturating_sub(last_ms));
                first_ms.get_or_insert(item.time);
                if let Some((step_ms, longest_ms)) = step_ms.zip(longest_ms)
                    && step_ms < longest_ms.min(2 * lead_ms)
                {
                    let earliest_ms = item.time.saturating_sub(lead_ms.min(longest_ms - longest_ms / 2));
                    next_ms = next_ms.max(self.containing(earliest_ms).start);
                    while next_ms < self.containing(item.time).start.min(end_ms) {
                        if !each(next_ms) {
                            return false;
                        }
                        next_ms = self.containing(next_ms).end;
                    }
                }
                true
            },
        )
    }

    /// The start of the first window that begins at or after `time_ms`.
    pub fn first_from(&self, time_ms: i64) -> i64 {
        self.containing(time_ms.saturating_sub(1)).end
    }

    pub fn calendar(&self) -> Calendar {
        Calendar { every_ms: self.every_ms, alignment: self.alignment.clone() }
    }

    pub fn containing(&self, time_ms: i64) -> Range<i64> {
        self.alignment.window(self.every_ms, time_ms)
    }
}

/// The time of a series' last reading before `until`.
pub(super) fn last_reading_ms(
    scan: &mut Scan<'_>,
    member: &Member,
    until: Option<i64>,
) -> Result<Option<i64>, QueryError> {
    let mut last_ms = None;
    scan.fields(&[member], &Query { until, newest_first: true, ..Query::default() }, &[], &mut |item, _| {
        last_ms = Some(item.time);
        false
    })?;
    Ok(last_ms)
}

/// A set of windows, as ascending spans that do not touch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Spans(pub Vec<Range<i64>>);

impl Spans {
    pub fn covers(&self, windows: &Range<i64>) -> bool {
        self.0.iter().any(|span| span.start <= windows.start && windows.end <= span.end)
    }

    pub fn add(&mut self, window: Range<i64>) {
        let spans = &mut self.0;
        spans.insert(spans.partition_point(|span| span.start < window.start), window);
        spans.dedup_by(|next, span| {
            let touches = next.start <= span.end;
            if touches {
                span.end = span.end.max(next.end);
            }
            touches
        });
        if spans.len() > SPANS_MAX
            && let Some(at) =
                (1..spans.len()).min_by_key(|at| spans[*at].start.saturating_sub(spans[at - 1].end))
        {
            spans[at - 1].end = spans.remove(at).end;
        }
    }

    /// Removes and returns all that lies before a border between two windows.
    pub fn take_before(&mut self, border_ms: i64) -> Self {
        let before = self.0.iter().map(|span| span.start..span.end.min(border_ms));
        let before = Self(before.filter(|span| !span.is_empty()).collect());
        self.0.retain_mut(|span| {
            span.start = span.start.max(border_ms);
            span.start < span.end
        });
        before
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::random::Random;

    use super::*;

    #[test]
    fn a_set_stays_small_and_loses_no_window() {
        let mut random = Random::new(1);
        for _ in 0..50 {
            let mut spans = Spans::default();
            let starts: Vec<i64> =
                (0..random.below(30)).map(|_| random.below(60).cast_signed() * 10).collect();
            starts.iter().for_each(|start| spans.add(*start..start + 10));
            assert!(spans.0.len() <= SPANS_MAX && spans.0.is_sorted_by(|one, next| one.end < next.start));
            let before = spans.take_before(300);
            for start in starts {
                let window = start..start + 10;
                assert_eq!((before.covers(&window), spans.covers(&window)), (start < 300, start >= 300));
            }
        }
    }
}
