//! `SHOW`: the lists that Grafana's editor and the `influx` shell ask for. They hold only what the caller may
//! read.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::sort::CollectTree;
use gatewayd_series::{Query, QueryError, Scan, Snapshot, Source, Value, line_name};

use super::answer::Answer;
use super::catalogue::{self, Series};
use super::filter::Filter;
use super::keys::Keys;
use super::syntax::{List, Paging, Show};
use super::{DATABASE_OF_ALL, DEFAULT_POLICY, Error, Request};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

pub(super) fn run(
    request: &Request,
    show: &Show,
    source: &mut dyn Source,
    answer: &mut Answer<'_>,
) -> Result<(), Error> {
    let database =
        if show.list == List::Databases { Some(DATABASE_OF_ALL) } else { show.scope.database.as_deref() };
    let (all, snapshot) = request.open(database, source)?;
    let condition = show.scope.condition.as_ref();
    let filter = |keys: &Keys| Filter { now_ms: request.now_ms, zone: None, keys }.apply(&all, condition);
    let query = Query { condition: None, ..filter(&Keys::default())? };
    let mut scan = Scan::new(&snapshot, source);
    let mut charge = scan.charge();
    charge.set(catalogue::list_bytes(&snapshot))?;
    let series = match show.list {
        List::Databases | List::RetentionPolicies => Vec::new(),
        _ => catalogue::series(&snapshot, &mut scan, &query, &show.scope.measurements)?,
    };
    charge.set(catalogue::bytes(&series))?;
    let mut measurements: BTreeMap<&str, Vec<&Series<'_>>> = BTreeMap::new();
    for series in &series {
        measurements.entry(series.measurement()).or_default().push(series);
    }
    // As in InfluxDB only tags narrow a list. What a condition says of fields counts as true.
    for series in measurements.values_mut() {
        let keys = if show.list == List::Measurements {
            Keys::without_fields(series, condition)
        } else {
            Keys::of(&mut scan, series, &all, condition)?
        };
        let narrowed = filter(&keys.with_unknown_as_tags())?;
        series.retain(|series| narrowed.takes(&series.origin));
    }
    measurements.retain(|_, series| !series.is_empty());
    let mut table = Table { answer, paging: show.rows };
    match show.list {
        List::Databases => {
            let names =
                catalogue::databases(&snapshot, &mut scan, &query)?.into_iter().chain([DATABASE_OF_ALL]);
            table.put("databases", ["name"], names.map(|name| [name]));
        }
        List::RetentionPolicies => {
            retention_policies(answer, request.policies.get(&*all.collection), retention_ms(&snapshot, &all));
        }
        List::Measurements => table.put("measurements", ["name"], measurements.keys().map(|name| [name])),
        List::Series => table.put("", ["key"], measurements.values().flatten().map(|series| [key(series)])),
        List::TagKeys => {
            for (name, series) in measurements {
                table.put(name, ["tagKey"], catalogue::tag_keys(series).into_iter().map(|key| [key]));
            }
        }
        List::TagValues => {
            for (name, series) in measurements {
                let tags =
                    series.iter().flat_map(|series| series.tags()).filter(|(key, _)| show.keys.has(key));
                table.put(name, ["key", "value"], tags.map(<[&str; 2]>::from));
            }
        }
        List::FieldKeys => {
            for (name, series) in measurements {
                let fields = catalogue::fields(&mut scan, &series, &query, None)?;
                table.put(
                    name,
                    ["fieldKey", "fieldType"],
                    fields.iter().map(|(key, of)| [key.as_str(), of.name()]),
                );
            }
        }
    }
    Ok(())
}

/// The measurements that a database has, each as `key` gives it. `None` if there are too many series to tell.
///
/// # Errors
/// The collection cannot be read now.
pub fn stored_measurements(
    source: &mut dyn Source,
    database: &str,
    key: fn(&str) -> &str,
) -> Result<Option<BTreeSet<String>>, QueryError> {
    let query = Query { collection: database.into(), ..Query::default() };
    let Some(snapshot) = source.snapshot(&query)? else { return Ok(Some(BTreeSet::new())) };
    let series = catalogue::series(&snapshot, &mut Scan::new(&snapshot, source), &query, &[]).ok();
    Ok(series.map(|series| {
        let names: BTreeSet<&str> = series.iter().map(|series| key(series.measurement())).collect_tree();
        names.into_iter().map(str::to_owned).collect_tree()
    }))
}

struct Table<'t, 'a> {
    answer: &'t mut Answer<'a>,
    paging: Paging,
}

impl Table<'_, '_> {
    /// Writes the different rows in order.
    fn put<T: AsRef<str> + Ord, const N: usize>(
        &mut self,
        name: &str,
        columns: [&str; N],
        rows: impl Iterator<Item = [T; N]>,
    ) {
        self.answer.begin_series(name, &[], &columns);
        for row in self.paging.of(rows.collect_tree::<BTreeSet<_>>()) {
            self.answer.row(row.map(|text| Value::Text(text.as_ref().into())));
        }
    }
}

/// The longest retention among the query's collections; `None` for ever.
fn retention_ms(snapshot: &Snapshot, query: &Query) -> Option<i64> {
    let names = snapshot.collections().filter(|name| query.all_collections || *name == &*query.collection);
    names.map(|name| snapshot.retention_ms(name)).try_fold(0, |longest, next| Some(next?.max(longest)))
}

/// Lists the policies that writes have named, since those are the ones that its measurements take.
fn retention_policies(answer: &mut Answer<'_>, named: Option<&BTreeSet<String>>, retention_ms: Option<i64>) {
    answer.begin_series("", &[], &["name", "duration", "shardGroupDuration", "replicaN", "default"]);
    let retention_ms = retention_ms.unwrap_or(0);
    // There are no shards, so this is the length that InfluxDB would choose.
    let shard_ms = match retention_ms / DAY_MS {
        _ if retention_ms == 0 => 7 * DAY_MS,
        ..2 => HOUR_MS,
        2..180 => DAY_MS,
        180.. => 7 * DAY_MS,
    };
    let mut names: Vec<&str> = named.into_iter().flatten().map(String::as_str).collect();
    if names.is_empty() {
        names.push(DEFAULT_POLICY);
    }
    // Grafana's editor needs a default, and a query reads the same points under any name.
    let default = if names.contains(&DEFAULT_POLICY) { DEFAULT_POLICY } else { names[0] };
    for name in names {
        let texts = [name.to_owned(), duration(retention_ms), duration(shard_ms)]
            .map(|text| Value::Text(text.into()));
        answer.row(texts.into_iter().chain([Value::Number(1.0), Value::Truth(name == default)]));
    }
}

/// A duration as Go writes it: `720h0m0s`.
fn duration(ms: i64) -> String {
    let seconds = (ms % 60_000) as f64 / 1000.0;
    match (ms / HOUR_MS, ms % HOUR_MS / 60_000) {
        (0, 0) => format!("{seconds}s"),
        (0, minutes) => format!("{minutes}m{seconds}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

fn key(series: &Series<'_>) -> String {
    let tags =
        series.tags().into_iter().map(|(name, value)| format!(",{}={}", line_name(name), line_name(value)));
    std::iter::once(line_name(series.measurement())).chain(tags).collect()
}
