//! Finds the results that depend on what the other readings of a series are: those of another group, and those that
//! fail the condition because of another field. The data cannot tell whether they are of a second device, or of the same
//! one in another mode, so only [`Query::step_over`] can.
//!
//! The search is a pass of its own before the answer, so that a refusal comes before any number, and the aggregates keep
//! their shortcuts. It reads nothing where the groups and the condition name only tags and the aggregate's own field.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use gatewayd_base::text::{excerpt, replace_controls};

use crate::query::aggregate::{Aggregate, Function};
use crate::query::batch::{Batch, Group, Projection};
use crate::query::condition::FieldRef;
use crate::query::held::{EARLIER_READINGS_MAX, declared_gap_ms, differences, has_changed_group};
use crate::query::merge::Merge;
use crate::query::order::Order;
use crate::query::snapshot::Member;
use crate::query::steps::PASSED_READINGS_MAX;
use crate::query::steps::timing::StepSelection;
use crate::query::walk::Context;
use crate::query::{Query, QueryError, Scan};
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;
use crate::terms::value::Value;

/// The groups of a series that are told apart. A mode has few values.
const GROUPS_MAX: usize = 16;

/// Takes the milliseconds whose result is in doubt. It returns false to stop.
type Each<'e> = dyn FnMut(Range<i64>) -> bool + 'e;

/// Why a query is refused.
#[derive(Debug)]
pub struct Doubt {
    origin: Origin,
    pub term: Aggregate,
    /// All of [`Query::terms`], with the fields that were chosen for them.
    pub terms: Vec<Aggregate>,
    /// The first values of [`Query::by`] in that series.
    pub groups: Vec<Vec<Box<str>>>,
}

impl Doubt {
    /// Whether a name is the topic or a tag of the series.
    #[must_use]
    pub fn is_of_series(&self, name: &FieldRef) -> bool {
        name.of_tags(&self.origin).is_some()
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` has two meanings on {}, because the data cannot tell whether its other readings are of the same device",
            excerpt(&self.term.to_string()),
            replace_controls(&excerpt(&self.origin.topic), ' ')
        )
    }
}

impl Scan<'_> {
    /// Fails with the first result within `span` that is in doubt.
    pub(super) fn refuse_doubts(
        &mut self,
        members: &[&Member],
        query: &Query,
        span: &Range<ExactTime>,
    ) -> Result<(), QueryError> {
        if query.by.is_empty() && query.condition.is_none() {
            return Ok(());
        }
        for term in query.terms().filter(|term| term.function.looks_back()) {
            for member in members {
                let mut found = None;
                self.doubts(member, query, term, span, &mut |_| {
                    found = member.origin();
                    false
                })?;
                if let Some(origin) = found {
                    let groups = self.groups(member, query, span)?;
                    let terms = query.terms().cloned().collect();
                    let doubt = Doubt { origin: origin.clone(), term: term.clone(), terms, groups };
                    return Err(QueryError::Doubt(doubt.into()));
                }
            }
        }
        Ok(())
    }

    /// Calls `each` with the parts of `span` in which one term of a query is in doubt. The shared series has none.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn doubts(
        &mut self,
        member: &Member,
        query: &Query,
        term: &Aggregate,
        span: &Range<ExactTime>,
        each: &mut dyn FnMut(Range<i64>) -> bool,
    ) -> Result<(), QueryError> {
        let Some((origin, field)) = member.origin().zip(term.field_ref()) else { return Ok(()) };
        let is_counter = term.function.is_of_counters();
        // The modes of one meter need a condition in the aggregate, so `false` does not decide for a counter.
        let is_open = if is_counter {
            query.step_over != Some(true)
        } else {
            query.step_over.is_none() && term.function.holds_values()
        };
        if !is_open {
            return Ok(());
        }

        // No device is told from another by the time, but a counter would still step over the hours between.
        let is_harmless = |other: &FieldRef| {
            !is_counter && *other == FieldRef::ReceivedAt
                || other.of_tags(origin).is_some()
                || other.paths().iter().any(|path| field.paths().contains(path))
        };
        let by_condition = query.condition.as_ref().is_some_and(|condition| {
            !condition.field_refs().iter().all(is_harmless) && !condition.holds_by_tags(origin)
        });
        if !by_condition && query.by.iter().all(is_harmless) || !query.takes(origin) {
            return Ok(());
        }

        // A batch has all rejected readings only for an aggregate that holds values.
        let holding = Query { aggregates: vec![Aggregate::of(Function::Starts, None)], ..query.clone() };
        let fields = std::slice::from_ref(&field);
        let projection = Projection { query: &holding, fields, views: &[], payloads: false };
        let search = Search { member, origin, projection, span, by_condition };
        let types = std::mem::take(&mut self.0.types);
        let done = self.0.ignoring_gaps(|context| {
            if is_counter { search.steps(context, each) } else { search.held_values(context, term, each) }
        });
        self.0.types = types;
        done
    }

    fn groups(
        &mut self,
        member: &Member,
        query: &Query,
        span: &Range<ExactTime>,
    ) -> Result<Vec<Group>, QueryError> {
        let mut groups = BTreeSet::new();
        if !query.by.is_empty() {
            let projection = Projection { query, fields: &[], views: &[], payloads: false };
            let mut merge = Merge::new(&[member], projection, Order::Oldest, span.clone());
            merge.each_reading(&mut self.0, |batch, row| {
                if !groups.contains(batch.group(row)) {
                    groups.insert(batch.group(row).clone());
                }
                groups.len() < GROUPS_MAX
            })?;
        }
        Ok(groups.into_iter().collect())
    }
}

/// The search in one series for one field, which is the only one of its projection.
struct Search<'s> {
    member: &'s Member,
    origin: &'s Origin,
    projection: Projection<'s>,
    span: &'s Range<ExactTime>,
    /// Readings that fail the condition may be another device's.
    by_condition: bool,
}

/// Whether a reading has a total that is not rejected for its own value.
fn has_total(batch: &Batch<'_>, row: usize) -> bool {
    batch.fields[0].number(row).is_some() && !(batch.is_rejected(row) && batch.bears_on(row, 0))
}

impl Search<'_> {
    fn merge(&self, order: Order, span: Range<ExactTime>) -> Merge<'_> {
        Merge::new(&[self.member], self.projection, order, span).keeping_rejected(true)
    }

    /// Reports those of `times` that are within the span. False to stop.
    fn report(&self, times: Range<i64>, each: &mut Each<'_>) -> bool {
        let within = times.start.max(self.span.start.ms)..times.end.min(self.span.end.ceiling_ms());
        within.is_empty() || each(within)
    }

    /// A step is in doubt if it leads to another reading, or over one.
    fn steps(&self, context: &mut Context<'_>, each: &mut Each<'_>) -> Result<(), QueryError> {
        let (mut left_at, mut passed) = (BTreeMap::<Group, i64>::new(), 0);
        // The group and the time of the last total, unless that was rejected.
        let mut last: Option<(Group, i64)> = None;
        let selection = StepSelection::of(self.projection.query, context.file, self.span.start);
        let mut step = |then_ms: i64, time_ms: i64| {
            let counted_ms = selection.time_ms(then_ms, time_ms);
            let is_within =
                Some(counted_ms) >= selection.counts_from_ms && counted_ms < self.span.end.ceiling_ms();
            !is_within || each(counted_ms..counted_ms + 1)
        };
        let end = selection.end_of_readings(self.span.end);
        self.merge(Order::Oldest, self.span.start..end).try_each_reading(
            context,
            &mut |context, batch, row| {
                if !has_total(batch, row) {
                    return Ok(true);
                }
                let (group, time_ms) =
                    (Some(batch.group(row)).filter(|_| !batch.is_rejected(row)), batch.times[row]);
                if let Some((_, then_ms)) = last.as_mut().filter(|(known, _)| Some(known) == group) {
                    *then_ms = time_ms;
                    return Ok(true);
                }
                if let Some((left, then_ms)) =
                    std::mem::replace(&mut last, group.map(|own| (own.clone(), time_ms)))
                {
                    if left_at.len() < GROUPS_MAX {
                        left_at.insert(left, then_ms);
                    }
                    if !step(then_ms, time_ms) {
                        return Ok(false);
                    }
                }
                let Some(group) = group else { return Ok(true) };

                let mut then_ms = left_at.remove(group);
                if then_ms.is_none() && passed < PASSED_READINGS_MAX {
                    let mut has_other = false;
                    let here = (self.member, batch.moment(row));
                    Merge::each_before(context, here, self.projection, true, &mut |_, batch, row| {
                        let is_own =
                            has_total(batch, row) && !batch.is_rejected(row) && batch.group(row) == group;
                        then_ms = (is_own && has_other).then_some(batch.times[row]);
                        has_other |= has_total(batch, row);
                        passed += 1;
                        Ok(!is_own && passed < PASSED_READINGS_MAX)
                    })?;
                }
                Ok(then_ms.is_none_or(|then_ms| step(then_ms, time_ms)))
            },
        )
    }

    /// A value is in doubt from another reading on, until its own next reading or its longest gap.
    fn held_values(
        &self,
        context: &mut Context<'_>,
        term: &Aggregate,
        each: &mut Each<'_>,
    ) -> Result<(), QueryError> {
        let by = &self.projection.query.by;
        let declared_ms = || declared_gap_ms(context, self.member, self.origin, &self.projection.fields[0]);
        let gap_max_ms = term.gap_max_ms.or_else(declared_ms).unwrap_or(i64::MAX);

        let (mut start, mut left) = (self.span.start, EARLIER_READINGS_MAX);
        self.merge(Order::Newest, ExactTime::MIN..start).each_reading(context, |batch, row| {
            let is_own = batch.bears_on(row, 0) && batch.fields[0].at(row) != Value::Missing;
            if is_own {
                start = batch.time(row);
            }
            left -= 1;
            !is_own && left > 0
        })?;

        // The group of the value that holds, and the end of its longest gap.
        let mut held: Option<(Group, i64)> = None;
        let mut doubt: Option<Range<i64>> = None;
        let mut goes_on = true;
        self.merge(Order::Oldest, start..self.span.end).each_reading(context, |batch, row| {
            let (value, group, time_ms) = (batch.fields[0].at(row), batch.group(row), batch.times[row]);
            let has_field = value != Value::Missing;
            let is_other = |own: &Group| match (batch.is_rejected(row), has_field) {
                (true, true) => self.by_condition && !batch.bears_on(row, 0),
                (true, false) => self.by_condition && !batch.bears_on(row, 0) && batch.contradicts(row),
                (false, true) => differences(by, self.origin, own, group).next().is_some(),
                (false, false) => has_changed_group(by, self.origin, own, group),
            };
            if let Some((_, until_ms)) = held.take_if(|(own, _)| is_other(own)) {
                if batch.is_rejected(row) {
                    doubt = Some(time_ms..until_ms);
                } else {
                    goes_on = self.report(time_ms..until_ms, each);
                }
            }
            if goes_on && has_field && batch.bears_on(row, 0) {
                goes_on =
                    doubt.take().is_none_or(|doubt| self.report(doubt.start..doubt.end.min(time_ms), each));
                let holds = value.is_scalar() && !batch.is_rejected(row);
                let own = held.take().map(|(own, _)| own).filter(|own| own == group);
                held =
                    holds.then(|| (own.unwrap_or_else(|| group.clone()), time_ms.saturating_add(gap_max_ms)));
            }
            goes_on
        })?;
        if let Some(doubt) = doubt.filter(|_| goes_on) {
            self.report(doubt, each);
        }
        Ok(())
    }
}
