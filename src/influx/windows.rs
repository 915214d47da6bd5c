//! The aggregates of one series of an answer: a row for each window, the empty ones filled as `fill()` says.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::{Input, Plan};
use super::syntax::Fill;
use super::{Error, refuse};
use crate::series::{Aggregate, Function, Member, Place, Query, Scan, Value};

/// Windows of one series, and values in all of them.
const WINDOWS_MAX: usize = 100_000;
const VALUES_MAX: usize = 500_000;

/// A time, and for each input its value. `None` is no point at all; [`Value::Missing`] is one that shows as `null`.
type Row = (i64, Vec<Option<Value>>);

struct Table<'t> {
    plan: &'t Plan<'t>,
    members: &'t [&'t Member],
    rows: BTreeMap<i64, Vec<Option<Value>>>,
    /// For a lone selector: each row's time, and that of the reading that was picked.
    picked: Vec<(i64, i64)>,
}

/// The rows in the order of the answer.
pub(super) fn rows(
    plan: &Plan<'_>,
    scan: &mut Scan<'_>,
    members: &[&Member],
    query: &Query,
) -> Result<Vec<Row>, Error> {
    if plan.functions() == [Function::Distinct] {
        return distinct(&plan.inputs[0], scan, members, query);
    }
    let mut table = Table { plan, members, rows: BTreeMap::new(), picked: Vec::new() };
    let aggregates = || (0..plan.inputs.len()).filter(|at| plan.inputs[*at].function.is_some());
    for lead in aggregates().map(|at| plan.inputs[at].lead).collect::<BTreeSet<_>>() {
        let columns: Vec<usize> = aggregates().filter(|at| plan.inputs[*at].lead == lead).collect();
        let aggregates = columns.iter().filter_map(|at| aggregate(&plan.inputs[*at])).collect();
        let query = Query { aggregates, ..widened(query, lead) };
        table.read(scan, &query, &columns)?;
        table.fill(&query, &columns)?;
    }
    if plan.is_lone_selector() && plan.inputs.len() > 1 {
        table.add_fields(scan, query)?;
    }
    let rows = table.rows.into_iter();
    Ok(if query.newest_first { rows.rev().collect() } else { rows.collect() })
}

fn aggregate(input: &Input) -> Option<Aggregate> {
    Some(Aggregate { function: input.function?, field: Some(input.place.clone()) })
}

/// The query with `lead` more windows before its first, so that a transform has a result there.
fn widened(query: &Query, lead: usize) -> Query {
    let more_ms = query.every_ms.unwrap_or(0).saturating_mul(i64::try_from(lead).unwrap_or(i64::MAX));
    if query.newest_first {
        Query { until: query.until.map(|until| until.saturating_add(more_ms)), ..query.clone() }
    } else {
        Query { since: query.since.map(|since| since.saturating_sub(more_ms)), ..query.clone() }
    }
}

fn distinct(
    input: &Input,
    scan: &mut Scan<'_>,
    members: &[&Member],
    query: &Query,
) -> Result<Vec<Row>, Error> {
    let mut rows: Vec<Row> = Vec::new();
    scan.buckets(
        members,
        &Query { aggregates: Vec::from_iter(aggregate(input)), ..query.clone() },
        &mut |bucket| {
            if let [Value::List(values)] = bucket.values {
                let time = bucket.start.or(query.since).unwrap_or(0);
                rows.extend(values.iter().map(|value| (time, vec![input.typed(value.clone())])));
            }
            rows.len() <= WINDOWS_MAX
        },
    )?;
    if query.newest_first {
        rows.reverse();
    }
    check_count(rows.len(), WINDOWS_MAX).map(|()| rows)
}

fn check_count(rows: usize, rows_max: usize) -> Result<(), Error> {
    if rows > rows_max {
        return refuse(format!(
            "a series has more than {rows_max} windows; use a longer interval or a shorter span"
        ));
    }
    Ok(())
}

const fn is_count(input: &Input) -> bool {
    matches!(input.function, Some(Function::Count | Function::CountDistinct))
}

impl Table<'_> {
    fn rows_max(&self) -> usize {
        WINDOWS_MAX.min(VALUES_MAX / self.plan.inputs.len())
    }

    fn cell(&mut self, time: i64, column: usize) -> &mut Option<Value> {
        &mut self.rows.entry(time).or_insert_with(|| vec![None; self.plan.inputs.len()])[column]
    }

    fn read(&mut self, scan: &mut Scan<'_>, query: &Query, columns: &[usize]) -> Result<(), Error> {
        let is_lone_selector = self.plan.is_lone_selector();
        scan.buckets(self.members, query, &mut |bucket| {
            let picked_at = bucket.picked_at.filter(|_| is_lone_selector);
            let time = bucket.start.or(picked_at).or(query.since).unwrap_or(0);
            for (column, value) in columns.iter().zip(bucket.values) {
                let input = &self.plan.inputs[*column];
                // `Null` is the result of too few values, such as the deviation of one: a point, but without a number.
                let point =
                    if *value == Value::Null { Some(Value::Missing) } else { input.typed(value.clone()) };
                if point.is_some() && !(is_count(input) && *value == Value::Number(0.0)) {
                    *self.cell(time, *column) = point;
                    self.picked.extend(picked_at.map(|at| (time, at)));
                }
            }
            self.rows.len() <= self.rows_max()
        })?;
        check_count(self.rows.len(), self.rows_max())
    }

    /// A series without any value stays empty.
    fn fill(&mut self, query: &Query, columns: &[usize]) -> Result<(), Error> {
        let fill = self.plan.select.fill;
        let (Some(every_ms), Some(first), false) =
            (query.every_ms, self.rows.keys().next(), fill == Fill::None)
        else {
            return Ok(());
        };
        let window = |time| query.alignment.window(every_ms, time);
        let windows =
            std::iter::successors(Some(window(query.since.unwrap_or(*first))), |last| Some(window(last.end)));
        let starts = windows.map(|window| window.start).take_while(|start| Some(*start) < query.until);
        let mut starts: Vec<i64> = starts.take(self.rows_max() + 1).collect();
        check_count(starts.len(), self.rows_max())?;
        if query.newest_first {
            starts.reverse();
        }
        for column in columns {
            let counts = fill == Fill::Null && is_count(&self.plan.inputs[*column]);
            self.fill_column(*column, &starts, if counts { Fill::Number(0.0) } else { fill });
        }
        Ok(())
    }

    fn fill_column(&mut self, column: usize, starts: &[i64], fill: Fill) {
        let known: Vec<(i64, Value)> =
            starts.iter().filter_map(|start| Some((*start, self.cell(*start, column).clone()?))).collect();
        let (mut before, mut after) = (None, known.iter().peekable());
        for start in starts {
            if let Some(here) = after.next_if(|(time, _)| time == start) {
                before = Some(here);
                continue;
            }
            let value = match fill {
                Fill::Null | Fill::None => None,
                Fill::Number(number) => self.plan.inputs[column].typed(Value::Number(number)),
                Fill::Previous => before.map(|(_, value)| value.clone()),
                Fill::Linear => {
                    before.zip(after.peek()).and_then(|(before, after)| between(before, after, *start))
                }
            };
            *self.cell(*start, column) = Some(value.unwrap_or_default());
        }
    }

    /// Adds the other fields and tags of the readings that a lone selector has picked.
    fn add_fields(&mut self, scan: &mut Scan<'_>, query: &Query) -> Result<(), Error> {
        let inputs = &self.plan.inputs;
        let places: Vec<Place> = inputs.iter().map(|input| input.place.clone()).collect();
        let selector = inputs.iter().position(|input| input.function.is_some()).expect("there is a selector");
        for (time, picked_at) in &self.picked {
            let row = self.rows.get_mut(time).expect("a reading was picked for it");
            let instant =
                Query { since: Some(*picked_at), until: Some(picked_at.saturating_add(1)), ..query.clone() };
            scan.fields(self.members, &instant, &places, &mut |_, values| {
                let found: Vec<_> =
                    inputs.iter().zip(values).map(|(input, value)| input.typed(value)).collect();
                let is_it = found[selector] == row[selector];
                if is_it {
                    *row = found;
                }
                !is_it
            })?;
        }
        Ok(())
    }
}

fn between(before: &(i64, Value), after: &(i64, Value), time: i64) -> Option<Value> {
    let (Value::Number(from), Value::Number(to)) = (&before.1, &after.1) else { return None };
    Some(Value::of(from + (to - from) * time.abs_diff(before.0) as f64 / after.0.abs_diff(before.0) as f64))
}
