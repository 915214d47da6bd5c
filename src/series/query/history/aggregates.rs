//! Answers a query for a point from the segments of its history, a bounded number of windows at a time.

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_documents::ReadingsNotice;

use super::consumption::ArchivedCounter;
use super::segments::{Segment, Segments, statistics_of};
use super::{History, Statistics, condition_in_service, intersection, states, time_in_service, with_offset};
use crate::query::aggregate::Aggregate;
use crate::query::aggregate::Function::{
    self, Average, Count, First, Increase, Last, Max, Min, Spread, Starts, Sum, TimeIn,
};
use crate::query::condition::{Condition, FieldRef};
use crate::query::gaps::Gaps;
use crate::query::notices::Notice;
use crate::query::snapshot::Member;
use crate::query::states::State;
use crate::query::{Bucket, Query, QueryError, Scan, Sink, Source};
use crate::terms::captions::{PointKind, field_key};
use crate::terms::path::Path;
use crate::terms::value::Value;

/// The windows that are in memory at once.
const PAGE_WINDOWS: usize = 1024;

/// Finds the history of any field of one tile.
pub type HistoryOf = Box<dyn Fn(&FieldRef) -> History + Send>;

/// What a query reads beyond the stored values of its own series.
pub enum Reach {
    Stored,
    /// Its collection has the summaries of a rule without `fields`, in which a number's own name is its mean.
    Summaries,
    Point(HistoryOf),
}

impl Reach {
    /// As [`Query::with_found_fields`]. A span that lies in a point's archive has no reading to learn the fields from.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn find_fields(&self, query: Query, source: &mut dyn Source) -> Result<Option<Query>, QueryError> {
        let Some(query) = query.with_found_fields(source)? else { return Ok(None) };
        let Self::Point(history_of) = self else { return Ok(Some(query)) };
        if history_of(&FieldRef::ReceivedAt).sensors.iter().all(|(_, archives)| archives.is_empty()) {
            return Ok(Some(query));
        }
        let (since, until) = (query.since, query.until);
        let found = Query { since: None, until: None, ..query }.with_found_fields(source)?;
        Ok(found.map(|query| Query { since, until, ..query }))
    }

    /// Answers a query that needs more than the stored values. Otherwise it returns the query to run on those.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn answer(
        &self,
        query: Query,
        source: &mut dyn Source,
        gaps: &Gaps,
        sink: &mut dyn Sink,
    ) -> Result<Option<Query>, QueryError> {
        Ok(match self {
            Self::Stored => Some(query),
            Self::Summaries => Some(with_true_extremes(query)),
            Self::Point(history_of) => (!answer_point(history_of, &query, source, gaps, sink)?)
                .then(|| with_no_data_limits(while_in_service(query, history_of), history_of)),
        })
    }
}

/// Leaves out what a point's sensors have sent from a shelf or from another place.
fn while_in_service(mut query: Query, history_of: &HistoryOf) -> Query {
    let sensors: Vec<_> =
        history_of(&FieldRef::ReceivedAt).sensors.into_iter().map(|(sensor, _)| sensor).collect();
    if sensors.iter().any(|sensor| sensor.since_ms.or(sensor.until_ms).is_some()) {
        query.condition = Some(Condition::while_in_service(query.condition.take(), &sensors));
    }
    query
}

/// A state or a rate is unknown beyond its point's no-data limit, unless the aggregate has a longest gap of its own.
fn with_no_data_limits(mut query: Query, history_of: &HistoryOf) -> Query {
    let adds_up_time = |function: Function| function.is_of_states() || function == Function::Integral;
    for aggregate in query.aggregates.iter_mut().filter(|aggregate| adds_up_time(aggregate.function)) {
        aggregate.gap_max_ms = aggregate.gap_max_ms.or_else(|| history_of(&field_of(aggregate)).no_data_ms);
    }
    query
}

/// Makes `max(x)` read `x_max` where a summary has it, and likewise `min`.
fn with_true_extremes(mut query: Query) -> Query {
    for aggregate in &mut query.aggregates {
        let ending = match aggregate.function {
            Min => "_min",
            Max => "_max",
            _ => continue,
        };
        let field = field_of(aggregate);
        let extreme = Path::name(&(field_key(&field.to_string()) + ending));
        aggregate.field = Some(FieldRef::Field([&[extreme], field.paths()].concat()));
    }
    query
}

/// Every reading has a time, so the count of readings is that of their times.
fn field_of(aggregate: &Aggregate) -> FieldRef {
    aggregate.field_ref().unwrap_or(FieldRef::ReceivedAt)
}

/// The kind of point that a function takes its field for.
const fn kind_of(function: Function) -> PointKind {
    match function {
        Increase => PointKind::Counter,
        TimeIn | Starts => PointKind::State,
        _ => PointKind::Gauge,
    }
}

/// False if it leaves the query to the stored values, because they give the same answer or only they give any.
fn answer_point(
    history_of: &HistoryOf,
    query: &Query,
    source: &mut dyn Source,
    gaps: &Gaps,
    sink: &mut dyn Sink,
) -> Result<bool, QueryError> {
    let source = &mut gaps.watch(source);
    let span = query.since.unwrap_or(i64::MIN)..query.until.unwrap_or(i64::MAX);
    let notify = |kind, times: &Range<i64>| {
        let times = intersection(times, &span);
        if !times.is_empty() {
            gaps.add_notice(Notice::of_span(kind, &times));
        }
    };
    let functions = || query.aggregates.iter().map(|aggregate| aggregate.function);
    let is_in_summaries = |function| {
        matches!(function, Count | Average | Sum | Min | Max | Spread | Increase | TimeIn | Starts)
    };

    history_of(&FieldRef::ReceivedAt).hidden.iter().for_each(|times| notify(ReadingsNotice::HIDDEN, times));
    let mut histories: Vec<(History, PointKind)> = Vec::new();
    for aggregate in &query.aggregates {
        let (field, kind) = (field_of(aggregate), kind_of(aggregate.function));
        if histories.iter().all(|(known, known_kind)| (&known.field, *known_kind) != (&field, kind)) {
            let mut history = history_of(&field);
            history.sensors.retain(|(sensor, _)| query.takes(&sensor.origin));
            // Summaries were made with the point's own limit, so they cannot answer for another longest gap.
            let has_own_gap = query.aggregates.iter().any(|one| one.gap_max_ms.is_some());
            if has_own_gap || !functions().all(is_in_summaries) {
                history.sensors.iter_mut().for_each(|(_, archives)| archives.clear());
                history.aliases.iter_mut().for_each(|alias| alias.archives.clear());
            }
            histories.push((history, kind));
        }
    }

    let sensors = || histories.iter().flat_map(|(history, _)| &history.sensors).map(|(sensor, _)| sensor);
    let gauges = histories.iter().filter(|(_, kind)| *kind == PointKind::Gauge);
    let offset_since_ms = gauges.flat_map(|(history, _)| &history.sensors).filter_map(|(sensor, _)| {
        let since_ms = sensor.offsets.first()?.since_ms;
        let times = intersection(&(since_ms..i64::MAX), &time_in_service(sensor));
        (!intersection(&times, &span).is_empty()).then_some(times.start)
    });
    let offset_since_ms = offset_since_ms.min();
    let can_merge = query.by.is_empty()
        && sensors().all(|sensor| query.takes_all_of(&sensor.origin))
        && functions().all(|function| is_in_summaries(function) || matches!(function, First | Last));
    if !can_merge {
        notify(ReadingsNotice::UNCALIBRATED, &(offset_since_ms.unwrap_or(i64::MAX)..i64::MAX));
        return Ok(false);
    }

    let plans = histories.iter().map(|(history, kind)| Segments::plan_as(history, *kind, &span, source));
    let plans: Vec<Segments<'_>> = plans.collect::<Result<_, _>>()?;
    for plan in plans.iter().filter(|plan| plan.history.has_hidden_archive) {
        notify(ReadingsNotice::HIDDEN, &(i64::MIN..plan.first_raw_ms()));
    }
    for plan in plans.iter().filter(|plan| plan.kind == PointKind::State) {
        plan.lost_state_spans(source)?.iter().for_each(|times| notify(ReadingsNotice::APPROXIMATE, times));
    }
    let archived = || plans.iter().flat_map(|plan| &plan.list).filter(|segment| segment.is_archived);
    let is_replaced = sensors().any(|sensor| sensor.since_ms.or(sensor.until_ms).is_some());
    if archived().next().is_none() && offset_since_ms.is_none() && !is_replaced {
        return Ok(false);
    }

    archived().for_each(|segment| notify(ReadingsNotice::ARCHIVE, &segment.span));
    for plan in &plans {
        plan.report_losses(query);
        if plan.kind != PointKind::Gauge {
            plan.split_windows().for_each(|window| notify(ReadingsNotice::APPROXIMATE, &window));
        }
    }
    write_windows(&plans, query, span, source, sink).map(|()| true)
}

fn write_windows(
    plans: &[Segments<'_>],
    query: &Query,
    span: Range<i64>,
    source: &mut dyn Source,
    sink: &mut dyn Sink,
) -> Result<(), QueryError> {
    let mut charge = source.charge();
    let sums_bytes = query.aggregates.len() * size_of::<Option<f64>>();
    charge.set(PAGE_WINDOWS * plans.len() * (size_of::<Cell>() + sums_bytes))?;
    let plan_of = |aggregate: &Aggregate| {
        let (field, kind) = (field_of(aggregate), kind_of(aggregate.function));
        plans.iter().position(|plan| plan.history.field == field && plan.kind == kind)
    };
    let columns: Vec<usize> = query.aggregates.iter().filter_map(plan_of).collect();
    let mut left = query.limit.unwrap_or(u64::MAX);
    let mut page =
        Page { query, columns: &columns, fields: plans.len(), span: span.clone(), windows: BTreeMap::new() };
    if query.every_ms.is_none() {
        // A total has its row even without readings.
        page.cell(None, 0);
    }

    loop {
        for (column, plan) in plans.iter().enumerate() {
            plan.list.iter().try_for_each(|segment| page.add(source, plan, segment, column))?;
        }
        for (start, cells) in std::mem::take(&mut page.windows) {
            let values: Vec<Value> = query
                .aggregates
                .iter()
                .zip(&columns)
                .enumerate()
                .map(|(position, (one, column))| cells[*column].value(one.function, position))
                .collect();
            if left == 0 || !sink.bucket(&Bucket { start, group: &[], values: &values, picked_at: None }) {
                return Ok(());
            }
            left -= 1;
        }
        page.span = page.span.end..span.end;
        if page.span.is_empty() {
            return Ok(());
        }
    }
}

/// The earliest windows of a span. The span shrinks when there are too many.
struct Page<'q> {
    query: &'q Query,
    /// For each aggregate, the position of its cell within a window.
    columns: &'q [usize],
    fields: usize,
    span: Range<i64>,
    windows: BTreeMap<Option<i64>, Vec<Cell>>,
}

impl Page<'_> {
    /// `None` if the window belongs to a later page.
    fn cell(&mut self, start: Option<i64>, column: usize) -> Option<&mut Cell> {
        self.windows.entry(start).or_insert_with(|| vec![Cell::default(); self.fields]);
        if self.windows.len() > PAGE_WINDOWS {
            self.span.end = self.span.end.min(self.windows.pop_last()?.0?);
        }
        self.windows.get_mut(&start)?.get_mut(column)
    }

    fn add(
        &mut self,
        source: &mut dyn Source,
        plan: &Segments<'_>,
        segment: &Segment,
        column: usize,
    ) -> Result<(), QueryError> {
        let span = intersection(&segment.span, &self.span);
        match plan.kind {
            _ if span.is_empty() => Ok(()),
            PointKind::Counter => self.add_consumption(source, plan, segment, &span, column),
            PointKind::State => self.add_states(source, plan, segment, &span, column),
            PointKind::Gauge | PointKind::Amount => self.add_levels(source, plan, segment, &span, column),
        }
    }

    /// As [`Self::cell`], for the window that holds a time.
    fn cell_at(&mut self, time_ms: i64, column: usize) -> Option<&mut Cell> {
        let Query { every_ms, ref alignment, .. } = *self.query;
        self.cell(every_ms.map(|every_ms| alignment.window(every_ms, time_ms).start), column)
    }

    fn add_consumption(
        &mut self,
        source: &mut dyn Source,
        plan: &Segments<'_>,
        segment: &Segment,
        span: &Range<i64>,
        column: usize,
    ) -> Result<(), QueryError> {
        let tier = plan.tier(segment);
        if let Some(archive) = tier.archive {
            return ArchivedCounter::new(plan.history, tier, archive).read(
                source,
                span,
                &mut |time_ms, rise| {
                    self.cell_at(time_ms, column).map(|cell| cell.add_increase(Some(rise))).is_some()
                },
            );
        }

        // A counter looks at the readings around the span, among which those from a shelf must not count.
        let query = Query {
            condition: condition_in_service(std::slice::from_ref(tier.sensor)),
            every_ms: self.query.every_ms,
            alignment: self.query.alignment.clone(),
            aggregates: vec![Aggregate::of(Increase, Some(tier.field.clone()))],
            ..tier.query(span)
        };
        let members: Vec<&Member> = tier.snapshot.members().iter().collect();
        Scan::new(&tier.snapshot, source).buckets(&members, &query, &mut |bucket| {
            self.cell(bucket.start, column).map(|cell| cell.add_increase(bucket.values[0].number())).is_some()
        })
    }

    fn add_states(
        &mut self,
        source: &mut dyn Source,
        plan: &Segments<'_>,
        segment: &Segment,
        span: &Range<i64>,
        column: usize,
    ) -> Result<(), QueryError> {
        let asked = self.query.aggregates.iter().enumerate().filter(|(at, _)| self.columns[*at] == column);
        let (positions, asked): (Vec<usize>, Vec<&Aggregate>) = asked.unzip();
        let tier = plan.tier(segment);
        if segment.is_archived {
            let wanted: Vec<&State> = asked.iter().filter_map(|aggregate| aggregate.state()).collect();
            return states::read(
                (tier, segment),
                source,
                span,
                (&wanted, plan.history.no_data_ms),
                &mut |time_ms, totals| {
                    let Some(cell) = self.cell_at(time_ms, column) else { return false };
                    for (position, aggregate) in positions.iter().zip(&asked) {
                        let total = totals.iter().find(|total| aggregate.state() == Some(&total.state));
                        let (seconds, starts) =
                            total.map_or((0.0, 0.0), |total| (total.held_ms / 1000.0, total.starts));
                        cell.add_to_sum(
                            *position,
                            Some(if aggregate.function == Starts { starts } else { seconds }),
                        );
                    }
                    true
                },
            );
        }

        // A new sensor begins with the last value that it has sent, since it may report only changes.
        let with_gap = |aggregate: &&Aggregate| Aggregate {
            field: Some(tier.field.clone()),
            gap_max_ms: aggregate.gap_max_ms.or(plan.history.no_data_ms),
            ..Aggregate::clone(aggregate)
        };
        let query = Query {
            every_ms: self.query.every_ms,
            alignment: self.query.alignment.clone(),
            aggregates: asked.iter().map(with_gap).collect(),
            ..tier.query(span)
        };
        let members: Vec<&Member> = tier.snapshot.members().iter().collect();
        Scan::new(&tier.snapshot, source).exact_buckets(&members, &query, query.span(), &mut |bucket, _| {
            let Some(cell) = self.cell(bucket.start, column) else { return false };
            for (position, value) in positions.iter().zip(bucket.values) {
                cell.add_to_sum(*position, value.number());
            }
            true
        })
    }

    fn add_levels(
        &mut self,
        source: &mut dyn Source,
        plan: &Segments<'_>,
        segment: &Segment,
        span: &Range<i64>,
        column: usize,
    ) -> Result<(), QueryError> {
        let Query { every_ms, ref alignment, .. } = *self.query;
        if segment.is_archived {
            return plan.rows(source, segment, span, &mut |covered, statistics| {
                let Some(cell) = self.cell_at(covered.start, column) else { return false };
                cell.count += statistics.count;
                statistics.add_to(&mut cell.numbers);
                true
            });
        }

        // Raw readings are many, so the query engine reduces them column by column.
        let (snapshot, selection) = plan.selection(segment, span);
        let of_field = |function| Aggregate::of(function, Some(plan.tier(segment).field.clone()));
        let aggregates = [Count, Average, Min, Max, Sum, First, Last].map(of_field).into();
        let query = Query { every_ms, alignment: alignment.clone(), aggregates, ..selection };
        let members: Vec<&Member> = snapshot.members().iter().collect();
        Scan::new(snapshot, source).buckets(&members, &query, &mut |bucket| {
            let Some(cell) = self.cell(bucket.start, column) else { return false };
            cell.add_raw(bucket.values, segment.offset);
            true
        })
    }
}

/// One field in one window.
#[derive(Clone, Default)]
struct Cell {
    /// Texts and booleans count too.
    count: f64,
    numbers: Option<Statistics>,
    first: Value,
    last: Value,
    increase: Option<f64>,
    /// The totals of a state, by the position of their aggregates in the query.
    sums: Vec<Option<f64>>,
}

fn add_to(sum: &mut Option<f64>, amount: Option<f64>) {
    if let Some(amount) = amount {
        // Thousands of summaries must not add up their binary rounding noise.
        *sum = Some(sum.map_or(amount, |sum| with_offset(sum, amount)));
    }
}

impl Cell {
    fn add_increase(&mut self, increase: Option<f64>) {
        add_to(&mut self.increase, increase);
    }

    fn add_to_sum(&mut self, position: usize, amount: Option<f64>) {
        self.sums.resize(self.sums.len().max(position + 1), None);
        add_to(&mut self.sums[position], amount);
    }

    fn add_raw(&mut self, values: &[Value], offset: f64) {
        let [count, .., sum, first, last] = values else { return };
        self.count += count.number().unwrap_or_default();
        if let Some(all) = statistics_of(&values[..4]) {
            // A text such as "unavailable" is counted, but has no weight in the mean.
            let numbers = sum.number().map(|sum| (sum / all.mean).round()).filter(|count| count.is_normal());
            Statistics { count: numbers.unwrap_or(all.count), ..all }
                .calibrated(offset)
                .add_to(&mut self.numbers);
        }

        let calibrated = |value: &Value| match value.number() {
            Some(raw) if offset != 0.0 => Value::of(with_offset(raw, offset)),
            _ => value.clone(),
        };
        if self.first == Value::Missing {
            self.first = calibrated(first);
        }
        if last.is_scalar() {
            self.last = calibrated(last);
        }
    }

    fn value(&self, function: Function, position: usize) -> Value {
        match (function, self.numbers) {
            (Count, _) => Value::of(self.count),
            (Increase, _) => self.increase.map_or(Value::Missing, Value::of),
            (TimeIn | Starts, _) => {
                self.sums.get(position).copied().flatten().map_or(Value::Missing, Value::of)
            }
            (First, _) => self.first.clone(),
            (Last, _) => self.last.clone(),
            (Average, Some(numbers)) => Value::of(numbers.mean),
            (Sum, Some(numbers)) => Value::of(numbers.mean * numbers.count),
            (Min, Some(numbers)) => Value::of(numbers.min),
            (Max, Some(numbers)) => Value::of(numbers.max),
            (Spread, Some(numbers)) => Value::of(numbers.max - numbers.min),
            _ => Value::Missing,
        }
    }
}
