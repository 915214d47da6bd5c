//! `SELECT`: one pass over the readings of each measurement and set of tags, in the order of the answer.

use std::collections::{BTreeMap, BTreeSet};

use super::answer::Answer;
use super::catalogue::{self, Series};
use super::filter::Filter;
use super::plan::{Plan, Schema};
use super::syntax::{Names, Select};
use super::{Error, Request, windows};
use crate::series::{Alignment, Member, Place, Query, Scan, Source, Value};

/// Names and values of the tags of `GROUP BY`.
type TagSet<'t> = Vec<(&'t str, &'t str)>;

pub(super) fn run(
    request: &Request,
    select: &Select,
    source: &mut dyn Source,
    answer: &mut Answer<'_>,
) -> Result<(), Error> {
    let (all, snapshot) = request.open(select.scope.database.as_deref(), source)?;
    let mut scan = Scan::new(&snapshot, source);
    // Which names are tags is known only after the series are, and those are looked for within the span.
    let series = catalogue::series(
        &snapshot,
        &mut scan,
        &query(request, select, &all, None)?,
        &select.scope.measurements,
    )?;
    let tags = catalogue::tag_keys(&series);
    let query = query(request, select, &all, Some(&tags))?;
    let series: Vec<&Series<'_>> = series.iter().filter(|series| query.takes(&series.origin)).collect();
    let schema = Schema {
        fields: catalogue::fields(&mut scan, &series, &query)?,
        grouped: grouped(select, &tags),
        tags,
    };
    let plan = Plan::new(select, &schema)?;
    let columns: Vec<&str> = plan.names.iter().map(String::as_str).collect();
    let mut measurements: BTreeMap<&str, BTreeMap<TagSet<'_>, Vec<&Series<'_>>>> = BTreeMap::new();
    for series in series {
        let tags = series.tags();
        let set = schema
            .grouped
            .iter()
            .map(|key| (key.as_str(), tags.get(key.as_str()).copied().unwrap_or_default()));
        measurements.entry(series.measurement()).or_default().entry(set.collect()).or_default().push(series);
    }
    let sets =
        measurements.into_iter().flat_map(|(name, sets)| select.series.of(sets).map(move |set| (name, set)));
    let mut sets: Vec<_> = sets.collect();
    if select.descending {
        sets.reverse();
    }
    for (name, (tags, series)) in sets {
        answer.begin_series(name, &tags, &columns);
        let (members, query) = catalogue::narrowed(&series, &query);
        write_rows(&plan, &mut scan, &members, &query, answer)?;
    }
    Ok(())
}

fn query(
    request: &Request,
    select: &Select,
    all: &Query,
    tags: Option<&BTreeSet<String>>,
) -> Result<Query, Error> {
    let filter = Filter { now_ms: request.now_ms, zone: select.zone.as_ref(), tags };
    let mut query = filter.apply(all, select.scope.condition.as_ref())?;
    query.newest_first = select.descending;
    if let Some((every_ms, offset_ms)) = select.windows {
        query.every_ms = Some(every_ms);
        query.alignment = Alignment { offset_ms, zone: select.zone.clone() };
        query.until.get_or_insert_with(|| request.now_ms.saturating_add(1));
    }
    Ok(query)
}

fn grouped(select: &Select, tags: &BTreeSet<String>) -> BTreeSet<String> {
    let keys = |names: &Names| match names {
        Names::One(name) => vec![name.clone()],
        _ => tags.iter().filter(|tag| names.has(tag)).cloned().collect(),
    };
    select.tags.iter().flat_map(keys).collect()
}

fn write_rows(
    plan: &Plan<'_>,
    scan: &mut Scan<'_>,
    members: &[&Member],
    query: &Query,
    answer: &mut Answer<'_>,
) -> Result<(), Error> {
    let (mut terms, page, mut count) = (plan.terms.clone(), plan.select.rows, 0);
    let mut write = |time: i64, inputs: &[Option<Value>]| {
        let mut is_row = false;
        let mut row = vec![answer.time(time, plan.select.zone.as_ref())];
        row.extend(terms.iter_mut().map(|term| term.value(time, inputs, &mut is_row)));
        count += usize::from(is_row);
        (!is_row || count <= page.offset || answer.row(row)) && count < page.end()
    };
    if !plan.functions().is_empty() {
        windows::rows(plan, scan, members, query)?.iter().all(|(time, inputs)| write(*time, inputs));
        return Ok(());
    }
    let places: Vec<Place> = plan.inputs.iter().map(|input| input.place.clone()).collect();
    Ok(scan.fields(members, query, &places, &mut |item, values| {
        write(
            item.time,
            &plan.inputs.iter().zip(values).map(|(input, value)| input.typed(value)).collect::<Vec<_>>(),
        )
    })?)
}
