//! The fields of a summary that are `null` because the rule does not say what the readings outside its `where` are.

use std::ops::Range;

use gatewayd_base::text::excerpt;
use gatewayd_series::{Aggregate, Member, Query, QueryError, Scan, Value};

use super::windows::Windows;

/// For each aggregate of a query, the windows in which it is in doubt, as ascending spans.
pub(super) struct Doubts(Vec<Vec<Range<i64>>>);

impl Doubts {
    /// Those of a series, for at least its first `windows_max` windows with a summary.
    pub fn find(
        scan: &mut Scan<'_>,
        member: &Member,
        query: &Query,
        windows: &Windows,
        windows_max: usize,
    ) -> Result<Self, QueryError> {
        // Each run of other readings may also put a window without a summary in doubt.
        let spans_max = 2 * windows_max + 2;
        let mut all = Vec::new();
        for term in query.aggregates.iter().filter(|_| query.condition.is_some()) {
            let mut spans: Vec<Range<i64>> = Vec::new();
            scan.doubts(member, query, term, &query.exact_span(), &mut |times| {
                let span = windows.containing(times.start).start..windows.containing(times.end - 1).end;
                match spans.last_mut().filter(|last| span.start <= last.end) {
                    Some(last) => last.end = last.end.max(span.end),
                    None => spans.push(span),
                }
                spans.len() < spans_max
            })?;
            if let Some(last) = spans.get_mut(spans_max - 1) {
                // What was not searched must not pass for certain.
                last.end = i64::MAX;
            }
            all.push(spans);
        }
        Ok(Self(all))
    }

    /// Makes the values of a window `null` that are in doubt. Returns the rule's fault if there is one.
    pub fn erase(&self, query: &Query, time_ms: i64, values: &mut [Value]) -> Option<String> {
        let mut erased = None;
        for ((spans, value), term) in self.0.iter().zip(values).zip(&query.aggregates) {
            let next = spans.get(spans.partition_point(|span| span.end <= time_ms));
            if next.is_some_and(|span| span.contains(&time_ms)) {
                *value = Value::Null;
                erased = Some(term);
            }
        }
        let term = erased?;
        let modes = if term.function.is_of_counters() {
            let function = Aggregate::of(term.function, None);
            format!("move the condition into the aggregate, as in {function}(FIELD, CONDITION)")
        } else {
            "set step_over = false".to_owned()
        };
        Some(format!(
            "`{}` is null, because the readings that fail `where` may be of the same device or of another. For the modes \
             of one device, {modes}. For several devices, or to skip bad readings, set step_over = true. Then run \
             gatewayd rule replay",
            excerpt(&term.to_string())
        ))
    }
}
