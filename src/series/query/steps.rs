//! Feeds the counters of `increase` and `rate`: one for each field, origin and group.
//!
//! A counter also sees the readings before and after the query's span, so that the increases of adjacent spans
//! add up to that of the whole. It begins with the nearest of them. Only when it meets a step that may be a part of a
//! long return is its history read again.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::query::QueryError;
use crate::query::aggregate::Cell;
use crate::query::batch::{Batch, Group, Projection, group_bytes};
use crate::query::counter::{Counter, NEIGHBOURS_MAX, Neighbours, Sample};
use crate::query::merge::Merge;
use crate::query::order::Order;
use crate::query::recovery::{Cycles, Recovery};
use crate::query::snapshot::Member;
use crate::query::walk::Context;
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;

/// An increase of more than this part of a counter's value may be a total that returns.
const SIGNIFICANT: f64 = 0.001;

/// The readings of a history that is read again, at least. A mistake at its beginning is then forgotten.
const HISTORY_READINGS_MIN: usize = 4096;
/// The readings of other counters that the searches of one query may pass over, in each direction. A series with
/// many counters would else be read once for each of them.
const PASSED_READINGS_MAX: usize = 1 << 20;

/// What is left of [`PASSED_READINGS_MAX`].
struct Budget(std::cell::Cell<usize>);

impl Budget {
    const fn new() -> Self {
        Self(std::cell::Cell::new(PASSED_READINGS_MAX))
    }

    /// Counts a reading of another counter. False if the search has to end.
    fn pass_over(&self) -> bool {
        self.0.set(self.0.get().saturating_sub(1));
        self.0.get() > 0
    }
}

/// One counter of a query.
struct Tracked {
    /// The counter with the time of its last value; `None` until it has one.
    state: Option<(i64, Counter)>,
    /// It has seen all readings before the span that bear on it.
    knows_history: bool,
}

/// The counters of one query.
pub(crate) struct Counters<'q> {
    projection: Projection<'q>,
    /// The positions of the fields that are counters.
    fields: Vec<usize>,
    /// The beginning of the query's span.
    since: ExactTime,
    tracked: BTreeMap<(Origin, Group), Vec<Tracked>>,
    later_budget: Budget,
    history_budget: Budget,
    pub bytes: usize,
}

/// One reading, as the place from which others of its origin and group are looked for.
#[derive(Clone, Copy)]
struct Position<'p> {
    member: &'p Member,
    batch: &'p Batch<'p>,
    row: usize,
}

impl Position<'_> {
    /// Whether another reading of the series belongs to the same counter.
    fn has_counter_of(&self, batch: &Batch<'_>, row: usize) -> bool {
        let is_same_origin =
            self.member.origin().is_some() || batch.origin(row) == self.batch.origin(self.row);
        is_same_origin && batch.group(row) == self.batch.group(self.row)
    }

    /// A field of another reading, if that belongs to the same counter.
    fn value(&self, batch: &Batch<'_>, row: usize, field: usize) -> Option<f64> {
        self.has_counter_of(batch, row).then(|| batch.fields[field].at(row).number()).flatten()
    }

    /// Calls `each` with the readings of the series from this one on, as long as it returns true.
    fn each_onwards(
        &self,
        context: &mut Context<'_>,
        projection: Projection<'_>,
        each: &mut dyn FnMut(&Batch<'_>, usize) -> bool,
    ) -> Result<(), QueryError> {
        if !(self.row..self.batch.len()).all(|row| each(self.batch, row)) {
            return Ok(());
        }
        let last = self.batch.moment(self.batch.len() - 1);
        Merge::new(&[self.member], projection, Order::Oldest, last.0..ExactTime::MAX)
            .each_reading(context, |batch, row| batch.moment(row) <= last || each(batch, row))
    }
}

impl<'q> Counters<'q> {
    pub const fn new(projection: Projection<'q>, fields: Vec<usize>, since: ExactTime) -> Self {
        Self {
            projection,
            fields,
            since,
            tracked: BTreeMap::new(),
            later_budget: Budget::new(),
            history_budget: Budget::new(),
            bytes: 0,
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Adds the increase of readings of one origin and group to the cells of that group.
    pub fn add(
        &mut self,
        context: &mut Context<'_>,
        member: &Member,
        batch: &Batch<'_>,
        rows: Range<usize>,
        cells: &mut [Cell],
    ) -> Result<(), QueryError> {
        let key = (batch.origin(rows.start).clone(), batch.group(rows.start).clone());
        let first = Position { member, batch, row: rows.start };
        let mut all = match self.tracked.remove(&key) {
            Some(known) => known,
            None => {
                self.bytes += size_of_val(&key) + key.0.bytes() + group_bytes(&key.1);
                self.bytes += size_of::<Vec<Tracked>>();
                self.bytes += self.fields.len() * (size_of::<Tracked>() + size_of::<Recovery>());
                let knows_history = self.since == ExactTime::MIN;
                let states = self.before_span(context, first)?;
                states.into_iter().map(|state| Tracked { state, knows_history }).collect()
            }
        };
        for (&field, tracked) in self.fields.iter().zip(&mut all) {
            for row in rows.clone() {
                let Some(value) = batch.fields[field].at(row).number() else { continue };
                let time = batch.times[row];
                let here = Position { row, ..first };
                let (then, counter) = tracked.state.get_or_insert_with(|| (time, Counter::at(value)));
                let level = counter.level();
                let mut increase = self.advance(context, here, (field, value), counter)?;
                let is_significant = increase.max(counter.level() - level) > SIGNIFICANT * value.abs();
                if !tracked.knows_history && (counter.is_coming_back() || is_significant) {
                    tracked.knows_history = true;
                    if let Some(replayed) = self.replay_history(context, here, field)? {
                        (*counter, increase) = replayed;
                    }
                }
                cells[field].add_step(std::mem::replace(then, time), time, increase);
            }
        }
        self.tracked.insert(key, all);
        Ok(())
    }

    /// Gives a counter the value of one reading, and returns the increase.
    fn advance(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        (field, value): (usize, f64),
        counter: &mut Counter,
    ) -> Result<f64, QueryError> {
        let following = if counter.doubts(value) { self.onwards(context, here, field)? } else { Vec::new() };
        let sample = Sample { time_ms: Some(here.batch.times[here.row]), value };
        counter.advance(sample, &following, &mut |recovery| {
            let next = Position { row: here.row + 1, ..here };
            next.each_onwards(context, self.projection, &mut |batch, row| {
                if !here.has_counter_of(batch, row) {
                    return self.later_budget.pass_over();
                }
                if let Some(value) = batch.fields[field].at(row).number() {
                    recovery.add(Sample { time_ms: Some(batch.times[row]), value });
                }
                !recovery.is_over()
            })
        })
    }

    /// A counter that has seen its history and all readings up to `here`, with the increase of that last one. `None` if
    /// the reading is gone, or the budget is spent.
    fn replay_history(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        field: usize,
    ) -> Result<Option<(Counter, f64)>, QueryError> {
        let end = here.batch.moment(here.row);
        let span = self.start_of_history(context, here, field)?..ExactTime::of_ns(end.0.ns() + 1);
        let mut counter = None;
        let mut increase = None;
        let mut merge = Merge::new(&[here.member], self.projection, Order::Oldest, span);
        merge.drain_next(context, None, &mut |context, member, batch, rows| {
            for row in rows.take_while(|row| batch.moment(*row) <= end) {
                if !here.has_counter_of(batch, row) {
                    if self.history_budget.pass_over() {
                        continue;
                    }
                    return Ok(false);
                }
                let Some(value) = batch.fields[field].at(row).number() else { continue };
                let counter = counter.get_or_insert_with(|| Counter::at(value));
                let step = self.advance(context, Position { member, batch, row }, (field, value), counter)?;
                increase = (batch.moment(row) == end).then_some(step);
            }
            Ok(increase.is_none())
        })?;
        Ok(counter.zip(increase))
    }

    /// The time of the earliest reading that bears on a counter within the span.
    fn start_of_history(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        field: usize,
    ) -> Result<ExactTime, QueryError> {
        let mut start = self.since;
        let mut cycles = Cycles::default();
        let mut later = None;
        let mut readings = 0;
        let mut merge =
            Merge::new(&[here.member], self.projection, Order::Newest, ExactTime::MIN..self.since);
        merge.each_reading(context, |batch, row| {
            if !here.has_counter_of(batch, row) {
                return self.history_budget.pass_over();
            }
            if let Some(value) = batch.fields[field].at(row).number() {
                cycles.add(value, later.replace(value).unwrap_or(value));
                start = batch.time(row);
                readings += 1;
            }
            readings < HISTORY_READINGS_MIN || !cycles.are_enough()
        })?;
        Ok(start)
    }

    /// The counters as the last readings before the query's span have left them.
    fn before_span(
        &self,
        context: &mut Context<'_>,
        first: Position<'_>,
    ) -> Result<Vec<Option<(i64, Counter)>>, QueryError> {
        let mut histories = vec![Neighbours::default(); self.fields.len()];
        if self.since > ExactTime::MIN {
            let mut merge =
                Merge::new(&[first.member], self.projection, Order::Newest, ExactTime::MIN..self.since);
            // The increase begins at the last value before the span, so a gap after that value counts.
            let ignored_gaps = std::mem::replace(&mut context.ignores_gaps, false);
            merge.drain_next(context, None, &mut |context, _, batch, mut rows| {
                let wants_more = rows.all(|row| {
                    for (history, field) in histories.iter_mut().zip(&self.fields) {
                        history.add(batch.times[row], first.value(batch, row, *field));
                    }
                    !histories.iter().all(Neighbours::is_complete)
                });
                context.ignores_gaps = histories.iter().all(|history| history.time.is_some());
                Ok(wants_more)
            })?;
            context.ignores_gaps = ignored_gaps;
        }
        let replay = |(mut history, field): (Neighbours, &usize)| {
            history.drop_spike_at_end();
            let (Some(time), Some(oldest)) = (history.time, history.values.last()) else { return Ok(None) };
            let mut counter = Counter::at(*oldest);
            for (at, value) in history.values.iter().enumerate().rev() {
                let mut following = Vec::new();
                if counter.doubts(*value) {
                    // It sees no more than it would within the span, so that it is judged alike.
                    following.extend(history.values[..=at].iter().rev());
                    following.extend(self.onwards(context, first, *field)?);
                    following.dedup();
                    following.truncate(NEIGHBOURS_MAX);
                }
                counter.advance(Sample { time_ms: None, value: *value }, &following, &mut |_| Ok(()))?;
            }
            Ok(Some((time, counter)))
        };
        histories.into_iter().zip(&self.fields).map(replay).collect()
    }

    /// The different values of a counter from one reading on.
    fn onwards(
        &self,
        context: &mut Context<'_>,
        from: Position<'_>,
        field: usize,
    ) -> Result<Vec<f64>, QueryError> {
        let mut found = Neighbours::default();
        from.each_onwards(context, self.projection, &mut |batch, row| {
            found.add(batch.times[row], from.value(batch, row, field));
            !found.is_complete()
        })?;
        Ok(found.values)
    }
}
