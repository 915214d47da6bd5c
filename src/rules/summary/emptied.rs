//! Empties the kept summaries that a replay has not made again, as far as its [`Coverage`] says, and those of an earlier
//! calendar that the new ones overlap.

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_base::sort::CollectTree;
use gatewayd_config::rules::{SUMMARY_REVISION, SUMMARY_TAGS, SUMMARY_TIME};
use gatewayd_documents::SummaryChanges;
use gatewayd_series::{Calendar, FieldRef, Origin, Query, QueryError, Scan, Source, Value, members};

use super::coverage::{Coverage, Covered};
use super::cut::Cut;
use super::job::{COUNT, Summary, SummaryJob, of_nothing};
use super::orphans::{Content, append, overlap};
use super::windows::Windows;
use crate::step::Output;

/// The windows that a replay has dealt with, for each series of summaries.
#[derive(Debug, Default)]
pub(crate) struct Summarised {
    /// The windows that it has summarised, as ascending spans that do not touch.
    made: BTreeMap<Origin, Vec<Range<i64>>>,
    /// The spans that lack readings. Their kept summaries are all that is left of those.
    withheld: BTreeMap<Origin, Vec<Range<i64>>>,
    pub changes: SummaryChanges,
}

/// The kept summaries that a replay has emptied because they belong to other windows than its own. They are to be deleted.
#[derive(Debug, Default)]
pub struct Overlapped {
    collection: Box<str>,
    /// The end of each such window, by its start. Series share their windows, so this stays small.
    windows: BTreeMap<i64, i64>,
    made: BTreeMap<Origin, Vec<Range<i64>>>,
}

impl Overlapped {
    /// Each selects the summaries of one window.
    pub fn deletions(&self) -> impl Iterator<Item = Query> {
        self.windows.iter().map(|(start_ms, end_ms)| {
            let series = self.made.iter().filter(|(_, spans)| overlap(spans, &(*start_ms..*end_ms)));
            Query {
                collection: self.collection.clone(),
                origins: Some(series.map(|(origin, _)| origin.clone()).collect_tree()),
                since: Some(*start_ms),
                until: Some(start_ms.saturating_add(1)),
                ..Query::default()
            }
        })
    }
}

impl Summarised {
    pub fn new(coverage: &Coverage) -> Self {
        let unrevised: u64 = coverage.series.values().map(|covered| covered.orphans.unrevised).sum();
        Self {
            changes: SummaryChanges { kept: coverage.kept + unrevised, ..SummaryChanges::default() },
            ..Self::default()
        }
    }

    pub fn add(&mut self, coverage: &Coverage, Summary { origin, end_ms, output }: &Summary) {
        let own = Origin { topic: output.topic.clone(), tags: origin.tags.clone() };
        let window = output.time_ms..*end_ms;
        // A held value gives a window without readings a summary too.
        let orphans =
            coverage.series.get(origin).filter(|_| coverage.empties).map(|covered| &covered.orphans);
        if orphans.is_some_and(|orphans| overlap(&orphans.windows, &window)) {
            self.changes.emptied += 1;
        } else {
            self.changes.revised += 1;
        }
        append(self.made.entry(own).or_default(), window);
    }

    pub fn withhold(&mut self, (origin, spans): (Origin, Vec<Range<i64>>)) {
        self.withheld.entry(origin).or_default().extend(spans);
    }

    /// Calls `each` with an empty summary for each kept one that is outdated and that the replay has not made again, until
    /// that returns false.
    pub fn empty_others(
        &mut self,
        job: &SummaryJob,
        source: &mut dyn Source,
        replaced: Option<&Calendar>,
        until_ms: i64,
        each: &mut dyn FnMut(Output) -> bool,
    ) -> Result<Overlapped, QueryError> {
        // Readings may have gone since the replay's first page, and later pages have then passed over their windows.
        let (plan, coverage) = (&*job.plan, &*job.coverage);
        let collection = plan.settings.collection.as_str();
        let readings = source.snapshot(&Query { collection: collection.into(), ..Query::default() })?;
        let cut = readings.as_ref().map(|readings| Cut::of(readings, collection, job.now_ms));
        let expired_ms = cut.and_then(|cut| cut.expiry).map(|expiry| expiry.last_ms);
        let overdue_until_ms = cut.and_then(|cut| cut.overdue_until_ms);
        let stored = readings.iter().flat_map(|readings| readings.members());
        let evicted: BTreeMap<&Origin, i64> =
            stored.filter_map(|member| member.origin().zip(member.evicted_ms())).collect_tree();
        let sources =
            coverage.series.iter().filter_map(|source| Some((plan.summaries_of(source.0)?, source)));
        let sources: BTreeMap<Origin, (&Origin, &Covered)> = sources.collect_tree();

        let mut overlapped = BTreeMap::new();
        let mut query =
            Query { collection: plan.name.as_str().into(), until: Some(until_ms), ..Query::default() };
        let Some(snapshot) = source.snapshot(&query)? else { return Ok(Overlapped::default()) };
        let mut scan = Scan::new(&snapshot, source);
        let windows = Windows::of(plan);
        let former = replaced.cloned().unwrap_or_else(|| windows.calendar());
        let count = FieldRef::of_listed(COUNT);
        for member in snapshot.members() {
            let Some((origin, (of_readings, covered))) =
                member.origin().and_then(|own| sources.get_key_value(own))
            else {
                continue;
            };
            let spans = self.made.get(origin).map_or(&[][..], Vec::as_slice);
            let removed_ms = expired_ms.max(evicted.get(of_readings).copied());
            let whole_from_ms = removed_ms.map_or(i64::MIN, |removed_ms| removed_ms.saturating_add(1));
            let emptied_from_ms =
                windows.containing(covered.span.start).start.max(covered.whole_from_ms).max(whole_from_ms);
            let overlaps_from_ms = spans
                .first()
                .map(|span| former.window(span.start).start.min(span.start.saturating_sub(windows.every_ms)));
            query.since =
                Some(overlaps_from_ms.map_or(emptied_from_ms, |from_ms| from_ms.min(emptied_from_ms)));
            query.until = Some(covered.span.end.min(until_ms));
            // A replay has removed no reading. Unless it is told to, it empties only the windows that `where` leaves out.
            let lacks_only_readings = |window: &Range<i64>| {
                !coverage.empties
                    && !coverage.is_of_deletion
                    && (plan.settings.condition.is_none()
                        || overlap(&covered.orphans.without_readings, window))
            };
            let mut is_wanted = true;
            scan.readings(&[member], &query, &mut |_, item| {
                let window = former.alignment.summary_window(former.every_ms, item.time);
                let mut withheld = self.withheld.get(origin).into_iter().flatten();
                if overlap(spans, &window) {
                    let own = windows.containing(item.time);
                    if own.start != item.time {
                        overlapped.insert(window.start, window.end);
                    } else if overlap(spans, &own) {
                        return true;
                    }
                } else if item.time < emptied_from_ms
                    || lacks_only_readings(&window)
                    || overlap(&covered.orphans.protected, &window)
                    || withheld.any(|span| span.start < window.end && window.start < span.end)
                    // It has only a held value, which a replay does not carry through all overdue windows.
                    || Some(item.time) < overdue_until_ms && count.value(item) == Value::Number(0.0)
                    || Content::of(plan, item.payload) == Content::Empty
                {
                    return true;
                } else {
                    self.changes.emptied += 1;
                }
                let kept = str::from_utf8(item.payload).ok().and_then(members).into_iter().flatten();
                let names = kept.map(|(name, _)| name);
                let names: Vec<String> = names
                    .filter(|name| ![SUMMARY_TIME, SUMMARY_REVISION, SUMMARY_TAGS].contains(&name.as_str()))
                    .collect();
                let values: Vec<Value> = names.iter().map(|name| of_nothing(name == COUNT)).collect();
                let payload = job.payload(origin, item.time, &names, &values, &Value::Missing, true);
                is_wanted = each(Output {
                    topic: origin.topic.clone(),
                    payload,
                    time_ms: item.time,
                    ..Output::default()
                });
                is_wanted
            })?;
            if !is_wanted {
                return Err(QueryError::Abandoned);
            }
        }
        Ok(Overlapped {
            collection: query.collection,
            windows: overlapped,
            made: std::mem::take(&mut self.made),
        })
    }
}
