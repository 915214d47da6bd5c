//! Feeds the counters of `increase` and `rate`: one for each field, origin and group.
//!
//! A counter sees the readings on both sides of the query's span that bear on it, so a reading adds the same to every
//! query, and adjacent spans add up to the whole. Those readings are fetched only when the counter asks for them, in
//! portions that grow geometrically, which keeps the time linear.

pub(crate) mod timing;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use gatewayd_documents::CounterJump;

use crate::encoding::chunk::Moment;
use crate::query::QueryError;
use crate::query::aggregate::judge::Judge;
use crate::query::batch::{Batch, Group, Projection, group_bytes};
use crate::query::cell::Cell;
use crate::query::counter::{Counter, Later, NEAR_VALUES, Remark, Sample, Step};
use crate::query::merge::Merge;
use crate::query::notices::Notice;
use crate::query::order::Order;
use crate::query::snapshot::Member;
use crate::query::walk::Context;
use crate::terms::captions::Meter;
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;
use crate::terms::value::Value;
use timing::StepSelection;

/// The different values before the span that are read first, and the factor by which each further attempt reads more.
const HISTORY_VALUES: usize = 2 * NEAR_VALUES + 32;
const HISTORY_GROWTH: usize = 16;
/// The readings of other counters that any search may pass over, and those that all searches of a query may pass
/// over beyond that. A series with many counters would else be read once for each of them.
const PASSED_READINGS_FREE: usize = 4096;
pub(super) const PASSED_READINGS_MAX: usize = 1 << 22;
/// While the counters of a query hold more than this, they keep no later values between two batches.
const KEPT_BYTES_MAX: usize = 4 << 20;

/// A step, and whether its counter has asked for a value beyond the newest.
type Verdict = (Step, bool);

/// Where the readings lie that a counter is given.
#[derive(Clone, Copy)]
pub(super) enum Place {
    /// In the window that begins at this time.
    Window(i64),
    /// After the span, which ends at this time. Only steps that count before it are taken.
    AfterSpan(i64),
}

/// A step that counts before the window of its later reading.
pub(super) struct EarlyStep {
    field: usize,
    pub time_ms: i64,
    /// `None` if its condition is unknown.
    increase: Option<f64>,
    /// `None` without a condition.
    is_met: Option<bool>,
    from_ms: i64,
    to: Sample,
    has_left_out: bool,
}

impl EarlyStep {
    pub fn add_to(&self, cells: &mut [Cell]) {
        let cell = &mut cells[self.field];
        if let Some(increase) = self.increase {
            cell.add_step(self.from_ms, self.to.time_ms, increase, self.to.value);
        }
        if let Some(is_met) = self.is_met {
            cell.judge_step(self.from_ms, self.to.time_ms, is_met);
        }
        if self.has_left_out {
            cell.mark_left_out();
        }
    }
}

/// One counter of a query.
struct Tracked {
    counter: Counter,
    ahead: ReadAhead,
    /// The different values before the span that it has seen; `None` if there are no more to see.
    history_values: Option<usize>,
}

impl Tracked {
    fn new(first: Sample, meter: Meter, history_values: Option<usize>) -> Self {
        Self { counter: Counter::at(first, meter), ahead: ReadAhead::default(), history_values }
    }

    fn heap_bytes(&self) -> usize {
        self.counter.heap_bytes() + self.ahead.samples.capacity() * size_of::<Sample>()
    }
}

/// The different values after a counter's last one, as far as they were read.
#[derive(Default)]
struct ReadAhead {
    samples: VecDeque<Sample>,
    /// The reading of the last of them.
    last: Moment,
    /// No more can be read.
    is_complete: bool,
}

/// Counters as they stand when the span begins, by origin, field and group. Groups share the chunks of their series, so
/// the pass that reads the history of one primes the others too.
struct Primed {
    counters: BTreeMap<(Origin, usize), BTreeMap<Group, Tracked>>,
    /// All that were primed, including those that were taken since.
    bytes: usize,
}

/// The counters of one query.
pub(crate) struct Counters<'q> {
    projection: Projection<'q>,
    /// The positions of the fields that are counters.
    fields: Vec<usize>,
    /// The conditions of those that have one, by the same positions.
    judges: BTreeMap<usize, Judge<'q>>,
    /// The beginning of the query's span.
    since: ExactTime,
    pub(super) selection: StepSelection,
    /// The steps that [`Self::add`] has left to its caller.
    pub(super) early: Vec<EarlyStep>,
    /// A counter is `None` until it has a value within the span.
    tracked: BTreeMap<(Origin, Group), Vec<Option<Tracked>>>,
    primed: RefCell<Primed>,
    /// What is left of [`PASSED_READINGS_MAX`].
    budget: std::cell::Cell<usize>,
    bytes: usize,
}

/// One value of a counter, as the place from which its others are looked for.
#[derive(Clone, Copy)]
struct Position<'p> {
    member: &'p Member,
    batch: &'p Batch<'p>,
    row: usize,
    field: usize,
}

impl Position<'_> {
    /// Whether another reading of the series belongs to the same counter.
    fn has_counter_of(&self, batch: &Batch<'_>, row: usize) -> bool {
        let is_same_origin =
            self.member.origin().is_some() || batch.origin(row) == self.batch.origin(self.row);
        is_same_origin && batch.group(row) == self.batch.group(self.row)
    }
}

#[inline]
fn sample_of(batch: &Batch<'_>, row: usize, field: usize) -> Option<Sample> {
    let value = batch.fields[field].number(row).filter(|_| !batch.is_rejected(row))?;
    Some(Sample { time_ms: batch.times[row], value })
}

impl<'q> Counters<'q> {
    pub fn new(
        projection: Projection<'q>,
        fields: Vec<usize>,
        judges: BTreeMap<usize, Judge<'q>>,
        (since, selection): (ExactTime, StepSelection),
    ) -> Self {
        let budget = std::cell::Cell::new(PASSED_READINGS_MAX);
        let primed = RefCell::new(Primed { counters: BTreeMap::new(), bytes: 0 });
        let (early, tracked) = (Vec::new(), BTreeMap::new());
        Self { projection, fields, judges, since, selection, early, tracked, primed, budget, bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        self.bytes + self.primed.borrow().bytes + self.judges.values().map(|judge| judge.bytes).sum::<usize>()
    }

    pub const fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Adds the increase of readings of one origin and group to the cells of that group, or else to [`Self::early`].
    pub(super) fn add(
        &mut self,
        context: &mut Context<'_>,
        member: &Member,
        batch: &Batch<'_>,
        rows: Range<usize>,
        (place, cells): (Place, &mut [Cell]),
        report: &mut dyn FnMut(Notice),
    ) -> Result<(), QueryError> {
        let (border_ms, is_after_span) = match place {
            Place::Window(start_ms) => (start_ms.max(self.since.ms), false),
            Place::AfterSpan(end_ms) => (end_ms, true),
        };
        let key = (batch.origin(rows.start).clone(), batch.group(rows.start).clone());
        let mut all = self.tracked.remove(&key).unwrap_or_else(|| {
            self.bytes += size_of_val(&key) + key.0.bytes() + group_bytes(&key.1);
            self.bytes += size_of::<Vec<Tracked>>() + self.fields.len() * size_of::<Tracked>();
            self.fields.iter().map(|_| None).collect()
        });

        for (&field, slot) in self.fields.iter().zip(&mut all) {
            self.bytes -= slot.as_ref().map_or(0, Tracked::heap_bytes);
            let mut irregular = None;
            let judge = self.judges.get_mut(&field);
            let verdicts =
                judge.map(|judge| judge.verdicts(context, member, batch, rows.clone())).transpose()?;
            for row in rows.clone() {
                let Some(sample) = sample_of(batch, row, field) else { continue };
                let here = Position { member, batch, row, field };
                let tracked = match slot {
                    Some(known) => known,
                    None => slot.insert(self.begin(context, here, sample)?),
                };
                let then_ms = tracked.counter.last().time_ms;
                let early_ms = (then_ms < border_ms)
                    .then(|| self.selection.time_ms(then_ms, sample.time_ms))
                    .filter(|time_ms| *time_ms < border_ms.min(sample.time_ms));
                if is_after_span && early_ms.is_none() {
                    continue;
                }

                let step = self.informed_step(context, here, sample, tracked)?;
                let verdict = verdicts.as_ref().map_or(&Value::Truth(true), |all| &all[row - rows.start]);
                let increase = match *verdict {
                    Value::Truth(holds) => Some(if holds { step.increase } else { 0.0 }),
                    _ => None,
                };
                let is_met = verdicts.as_ref().map(|_| *verdict == Value::Truth(true));
                let has_left_out = !matches!(step.remark, None | Some(Remark::Jump { wins_back: false, .. }));
                if let Some(time_ms) = early_ms {
                    // The reading's own window has counted nothing yet, which is not the same as an unknown condition.
                    if increase.is_some() {
                        cells[field].add_step(sample.time_ms, sample.time_ms, 0.0, sample.value);
                    }
                    if Some(time_ms) < self.selection.counts_from_ms {
                        continue;
                    }
                    let from_ms = then_ms;
                    self.early.push(EarlyStep {
                        field,
                        time_ms,
                        increase,
                        is_met,
                        from_ms,
                        to: sample,
                        has_left_out,
                    });
                } else {
                    if let Some(increase) = increase {
                        cells[field].add_step(then_ms, sample.time_ms, increase, sample.value);
                    }
                    if let Some(is_met) = is_met {
                        cells[field].judge_step(then_ms, sample.time_ms, is_met);
                    }
                    if has_left_out {
                        cells[field].mark_left_out();
                    }
                }

                // A meter change needs no notice, since the user has recorded it.
                if let Some(Remark::Jump { from, .. }) = step.remark {
                    let jump = CounterJump { at_ms: sample.time_ms, from, to: sample.value };
                    report(Notice::counter_jump(&key.0, jump));
                }
                if matches!(step.remark, Some(Remark::Irregular | Remark::Jump { wins_back: true, .. })) {
                    irregular.get_or_insert((sample.time_ms, 0)).1 = sample.time_ms;
                }
            }

            if let Some(times) = irregular {
                context.counters.is_irregular = true;
                report(Notice::irregular_counter(&key.0, times));
            }
            if let Some(tracked) = slot {
                if self.bytes > KEPT_BYTES_MAX {
                    tracked.ahead = ReadAhead::default();
                }
                self.bytes += tracked.heap_bytes();
            }
        }
        self.tracked.insert(key, all);
        Ok(())
    }

    /// A counter at its last value before the span, or else at its first within it.
    #[cold]
    fn begin(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        first: Sample,
    ) -> Result<Tracked, QueryError> {
        let mut before = None;
        // The increase begins at that value, so a gap after it counts.
        let ignored_gaps = std::mem::replace(&mut context.ignores_gaps, false);
        self.each_before_span(context, here, &mut |_, sample| {
            before = Some(sample);
            false
        })?;
        context.ignores_gaps = ignored_gaps;
        let new = || Tracked::new(before.unwrap_or(first), self.meter(context, here), before.map(|_| 1));
        Ok(self.take_primed(here).unwrap_or_else(new))
    }

    /// What is declared about the counter.
    fn meter(&self, context: &Context<'_>, here: Position<'_>) -> Meter {
        let origin = here.batch.origin(here.row);
        let field = self.projection.stored(&self.projection.fields[here.field], Some(origin));
        let meters = context.file.meters.as_ref();
        let mut meter = meters.map(|all| all.of(here.member.collection(), origin, field)).unwrap_or_default();

        // What a sensor has counted elsewhere before it came back is not the point's.
        if let Some(point) = &self.projection.query.point {
            for times in point.times_in_service(origin).skip(1) {
                let at = meter.changes_ms.partition_point(|change_ms| change_ms.start < times.start);
                meter.changes_ms.insert(at, times.start..times.start);
            }
        }
        meter
    }

    fn take_primed(&self, here: Position<'_>) -> Option<Tracked> {
        let key = (here.member.origin()?.clone(), here.field);
        self.primed.borrow_mut().counters.get_mut(&key)?.remove(here.batch.group(here.row))
    }

    /// Gives a reading before the span to its counter among `others`, and returns the memory that this has added.
    fn prime(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        others: &mut BTreeMap<Group, Tracked>,
        has_older_values: bool,
    ) -> Result<usize, QueryError> {
        let Some(sample) = sample_of(here.batch, here.row, here.field) else { return Ok(0) };
        let group = here.batch.group(here.row);
        let Some(tracked) = others.get_mut(group) else {
            let tracked = Tracked::new(sample, self.meter(context, here), has_older_values.then_some(1));
            let bytes = group_bytes(group) + size_of::<Tracked>() + tracked.heap_bytes();
            others.insert(group.clone(), tracked);
            return Ok(bytes);
        };

        let is_new = sample.value != tracked.counter.last().value;
        tracked.history_values = tracked.history_values.map(|seen| seen + usize::from(is_new));
        let bytes_before = tracked.heap_bytes();
        self.advance(context, here, sample, tracked)?;
        Ok(tracked.heap_bytes().saturating_sub(bytes_before))
    }

    /// The step of a reading within the span, with as much history as it takes.
    #[inline]
    fn informed_step(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        sample: Sample,
        tracked: &mut Tracked,
    ) -> Result<Step, QueryError> {
        let then_ms = tracked.counter.last().time_ms;
        let (mut step, mut is_provisional) = self.advance(context, here, sample, tracked)?;
        while step.lacks_history
            && let Some(seen) = tracked.history_values.take()
        {
            let values = seen.saturating_mul(HISTORY_GROWTH).max(HISTORY_VALUES);
            if let Some(replayed) = self.replay(context, here, values)? {
                (*tracked, (step, is_provisional)) = replayed;
            }
        }
        if is_provisional {
            let known_ms = &mut context.counters.provisional_from_ms;
            let time_ms = self.selection.time_ms(then_ms, sample.time_ms).max(self.since.ms);
            *known_ms = Some(known_ms.map_or(time_ms, |known_ms| known_ms.min(time_ms)));
        }
        Ok(step)
    }

    /// Gives a counter one reading.
    #[inline(always)]
    fn advance(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        sample: Sample,
        Tracked { counter, ahead, .. }: &mut Tracked,
    ) -> Result<Verdict, QueryError> {
        if sample.value != counter.last().value && ahead.samples.pop_front().is_none() {
            ahead.is_complete = false;
        }
        let mut later = LaterValues { counters: self, context, here, sample, ahead, has_run_out: Ok(false) };
        let step = counter.advance(sample, &mut later);
        Ok((step, later.has_run_out?))
    }

    /// A counter that has seen so many different values before the span and all readings up to `here`, with the step of
    /// that last one. `None` if the reading is gone, or the budget is spent.
    #[cold]
    fn replay(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        values: usize,
    ) -> Result<Option<(Tracked, Verdict)>, QueryError> {
        let has_enough = |primed: &Tracked| primed.history_values.is_none_or(|seen| seen >= values / 2);
        let mut tracked = self.take_primed(here).filter(has_enough);
        let (start, history_values) =
            if tracked.is_some() { (self.since, None) } else { self.history_start(context, here, values)? };

        let mut others = BTreeMap::new();
        let mut primed_bytes = self.primed.borrow().bytes;
        let end = here.batch.moment(here.row);
        let mut last_step = None;
        let mut passed = 0;
        let span = start..ExactTime::of_ns(end.0.ns() + 1);
        let mut merge = Merge::new(&[here.member], self.projection, Order::Oldest, span);
        merge.drain_next(context, &mut |context, member, batch, rows| {
            for row in rows.take_while(|row| batch.moment(*row) <= end) {
                let position = Position { member, batch, row, field: here.field };
                if !here.has_counter_of(batch, row) {
                    // Those before the span were paid for on the way back.
                    if batch.time(row) >= self.since {
                        if !self.may_pass_over(&mut passed) {
                            return Ok(false);
                        }
                    } else if member.origin().is_some() && primed_bytes <= KEPT_BYTES_MAX {
                        primed_bytes += self.prime(context, position, &mut others, start > ExactTime::MIN)?;
                    }
                    continue;
                }
                let Some(sample) = sample_of(batch, row, here.field) else { continue };
                let tracked = tracked
                    .get_or_insert_with(|| Tracked::new(sample, self.meter(context, here), history_values));
                let step = self.advance(context, position, sample, tracked)?;
                last_step = (batch.moment(row) == end).then_some(step);
            }
            Ok(last_step.is_none())
        })?;

        // Beyond the limit they have missed readings, and from then on each reads its own history.
        let mut primed = self.primed.borrow_mut();
        primed.bytes = primed_bytes;
        if primed_bytes <= KEPT_BYTES_MAX && !others.is_empty() {
            primed.counters.insert((here.batch.origin(here.row).clone(), here.field), others);
        }
        Ok(tracked.zip(last_step))
    }

    /// From when on a counter has so many different values before the span, and [`Tracked::history_values`] for that.
    fn history_start(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        values: usize,
    ) -> Result<(ExactTime, Option<usize>), QueryError> {
        let mut start = self.since;
        let mut found = 0;
        let mut last = None;
        self.each_before_span(context, here, &mut |time, sample| {
            start = time;
            found += usize::from(last.replace(sample.value) != Some(sample.value));
            found < values
        })?;
        if found == values {
            return Ok((start, Some(values)));
        }
        // Other groups may have older readings than this one's first.
        Ok((if self.budget.get() > 0 { ExactTime::MIN } else { start }, None))
    }

    /// Calls `each` with the counter's values before the span, the newest first, as long as it returns true.
    fn each_before_span(
        &self,
        context: &mut Context<'_>,
        here: Position<'_>,
        each: &mut dyn FnMut(ExactTime, Sample) -> bool,
    ) -> Result<(), QueryError> {
        if self.since == ExactTime::MIN {
            return Ok(());
        }
        let mut passed = 0;
        let mut merge =
            Merge::new(&[here.member], self.projection, Order::Newest, ExactTime::MIN..self.since);
        merge.each_reading(context, |batch, row| {
            if !here.has_counter_of(batch, row) {
                return self.may_pass_over(&mut passed);
            }
            sample_of(batch, row, here.field).is_none_or(|sample| each(batch.time(row), sample))
        })
    }

    /// Counts a reading of another counter. False if the search has to end.
    fn may_pass_over(&self, passed: &mut usize) -> bool {
        *passed += 1;
        *passed <= PASSED_READINGS_FREE || self.budget.replace(self.budget.get().saturating_sub(1)) > 0
    }
}

/// Reads the values after a reading when its counter asks for them.
struct LaterValues<'l, 'c> {
    counters: &'l Counters<'l>,
    context: &'l mut Context<'c>,
    here: Position<'l>,
    sample: Sample,
    ahead: &'l mut ReadAhead,
    has_run_out: Result<bool, QueryError>,
}

impl LaterValues<'_, '_> {
    fn read(&mut self, count: usize) -> Result<(), QueryError> {
        let Self { counters, context, here, sample, ahead, .. } = self;
        let known = if ahead.samples.is_empty() { here.batch.moment(here.row) } else { ahead.last };
        let mut passed = 0;
        let mut take = |batch: &Batch<'_>, row: usize| {
            if !here.has_counter_of(batch, row) {
                return counters.may_pass_over(&mut passed);
            }
            let last = ahead.samples.back().unwrap_or(sample).value;
            if let Some(next) = sample_of(batch, row, here.field).filter(|next| next.value != last) {
                ahead.samples.push_back(next);
                ahead.last = batch.moment(row);
            }
            ahead.samples.len() < count
        };

        // The batch at hand mostly has enough, which spares decoding a chunk.
        let batch = here.batch;
        if (here.row..batch.len()).all(|row| batch.moment(row) <= known || take(batch, row)) {
            let known = known.max(batch.moment(batch.len() - 1));
            Merge::new(&[here.member], counters.projection, Order::Oldest, known.0..ExactTime::MAX)
                .each_reading(context, |batch, row| batch.moment(row) <= known || take(batch, row))?;
        }
        ahead.is_complete = ahead.samples.len() < count;
        Ok(())
    }
}

impl Later for LaterValues<'_, '_> {
    fn get(&mut self, at: usize) -> Option<Sample> {
        if at >= self.ahead.samples.len()
            && !self.ahead.is_complete
            && let Err(error) = self.read(4 * (at + 1))
        {
            self.ahead.is_complete = true;
            self.has_run_out = Err(error);
        }
        let found = self.ahead.samples.get(at).copied();
        if let Ok(has_run_out) = &mut self.has_run_out {
            *has_run_out |= found.is_none();
        }
        found
    }
}
