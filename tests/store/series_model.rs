//! Queries against a model: while the store changes under them, and on every path that a reading can take.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use gatewayd_series::{
    Account, Aggregate, Bucket, Charge, Condition, EstimatedBy, ExactTime, Function, Item, Member, Origin,
    Query, QueryError, Reading, Rules, Scan, SeriesOptions, SeriesStore, Snapshot, Source, Start, Timestamp,
    Twins, Value, wants,
};
use gatewayd_test_support::disk::{Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use crate::series_support::{DAY, NOW, aggregates, ask, everything, flush, open, options, reading};

/// A store, and the versions of each point that was written to it.
struct Site {
    store: SeriesStore,
    random: Random,
    topics: u64,
    now_ms: i64,
    retention_ms: Option<i64>,
    /// The store refuses earlier points. Retention advances with each flush.
    earliest_ms: i64,
    /// The points by time and topic, each with its payloads in the order of writing.
    points: BTreeMap<(ExactTime, u64), Vec<String>>,
    written: Vec<(ExactTime, u64)>,
    payload: Payload,
}

/// Makes the payload of a point, given its number and whether it revises another.
type Payload = fn(&mut Random, usize, bool) -> String;

impl Site {
    fn new(disk: &SimDisk, seed: u64, topics: u64, payload: Payload) -> Self {
        Self {
            store: open(disk, None),
            random: Random::new(seed),
            topics,
            now_ms: NOW,
            retention_ms: None,
            earliest_ms: i64::MIN,
            points: BTreeMap::new(),
            written: Vec::new(),
            payload,
        }
    }

    /// Writes points, of which most are new, some late, and some revisions. No two have one time.
    fn write(&mut self, count: u64) {
        for _ in 0..count {
            let random = &mut self.random;
            self.now_ms += random.below(3).cast_signed() / 2;
            let late_ms =
                if random.one_in(10) { random.below((self.now_ms - NOW + 1).cast_unsigned()) } else { 0 };
            let fraction_ns = if random.one_in(3) { 0 } else { random.below(1_000_000) };
            let time = ExactTime::of_ns(
                ExactTime::of_ms(self.now_ms - late_ms.cast_signed()).ns() + i128::from(fraction_ns),
            );
            let time = if random.one_in(8) { self.pick_time() } else { time };
            let known = self.points.range((time, 0)..=(time, u64::MAX)).next();
            let topic = known.map_or_else(|| self.random.below(self.topics), |((_, topic), _)| *topic);
            let payload = (self.payload)(&mut self.random, self.written.len(), known.is_some());
            let point =
                Reading { timestamp: Timestamp::Device(time), ..reading(self.now_ms, topic, &payload) };
            self.store.add_message([point].into_iter(), Twins::Merged);
            if time.ms >= self.earliest_ms {
                self.points.entry((time, topic)).or_default().push(payload);
            }
            self.written.push((time, topic));
        }
    }

    /// The time of some point, or of the last.
    fn pick_time(&mut self) -> ExactTime {
        let back = if self.random.one_in(3) { 0 } else { self.random.below(self.written.len() as u64 + 1) };
        let point = self.written.iter().rev().nth(usize::try_from(back).expect("it is small"));
        point.map_or(ExactTime::of_ms(NOW), |(time, _)| *time)
    }

    fn write_and_flush(&mut self, flushes: u64, points_max: u64) {
        for _ in 0..flushes {
            let count = 1 + self.random.below(points_max);
            self.write(count);
            flush(&mut self.store, Some(self.now_ms));
            self.earliest_ms = self.retention_ms.map_or(i64::MIN, |kept_ms| self.now_ms - kept_ms);
        }
    }
}

/// Has no memory to spare, so that a query reads little at a time and often goes back to the file.
struct Scarce;

impl Account for Scarce {
    fn take(&self, _: usize) -> Result<(), QueryError> {
        Ok(())
    }

    fn take_spare(&self, bytes: usize) -> bool {
        bytes == 0
    }

    fn give_back(&self, _: usize) {}
}

/// Lets the store go on between the steps of a query.
struct Busy<'s> {
    site: &'s RefCell<Site>,
    is_scarce: bool,
    flushes_left: u64,
}

impl Source for Busy<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.site.borrow().store.take_snapshot(query)
    }

    fn check(&mut self) -> Result<(), QueryError> {
        let mut site = self.site.borrow_mut();
        if self.flushes_left > 0 && site.random.one_in(3) {
            self.flushes_left -= 1;
            site.write_and_flush(1, 150);
        }
        Ok(())
    }

    fn charge(&self) -> Charge {
        if self.is_scarce { Charge::to(Rc::new(Scarce)) } else { Charge::default() }
    }
}

#[test]
fn a_query_sees_every_reading_once_while_others_are_flushed_packed_revised_and_expired() {
    Seeds::new(0..effort(24, 72)).run(query_a_busy_store);
}

#[test]
fn a_revision_beyond_the_retention_leaves_the_stored_point_as_it_is() {
    Seeds::listed([3_551_434_789]).run(query_a_busy_store);
}

#[expect(clippy::unwrap_used, reason = "a test fails by panicking")]
fn query_a_busy_store(seed: u64) {
    let numbered =
        |random: &mut Random, number, _| format!(r#"{{"value":{number},"x":"{:x}"}}"#, random.next());
    let mut site =
        Site::new(&SimDisk::new(seed), seed, [1, 3, 40][usize::try_from(seed % 3).unwrap()], numbered);
    let retention_ms = (seed / 12 % 2 == 1).then_some(400);
    let series_max = if seed % 5 == 4 { 2 } else { 100 };
    site.store
        .set_rules([("readings".into(), Rules { retention_ms, series_max, ..Rules::default() })].into());
    site.retention_ms = retention_ms;
    site.write_and_flush(14, 150);
    site.write(30);
    let before = site.points.clone();
    let site = RefCell::new(site);
    let mut source = Busy { site: &site, is_scarce: (seed / 6).is_multiple_of(2), flushes_left: 16 };
    let query = Query { newest_first: seed / 3 % 2 == 1, ..everything() };
    let snapshot = source.snapshot(&query).unwrap().unwrap();
    let members: Vec<&Member> = snapshot.members().iter().collect();
    let mut seen = Vec::new();
    let mut scan = Scan::new(&snapshot, &mut source);
    let mut note = |time, item: &Item<'_>| {
        seen.push((
            (time, item.origin.topic.parse().unwrap()),
            String::from_utf8(item.payload.to_vec()).unwrap(),
        ));
        true
    };
    scan.readings(&members, &query, &mut note).unwrap();
    let mut count = Value::Missing;
    let mut keep = |bucket: &Bucket<'_>| {
        count = bucket.values[0].clone();
        true
    };
    scan.buckets(&members, &aggregates("count"), &mut keep).unwrap();
    if query.newest_first {
        seen.reverse();
    }
    let site = site.borrow();
    assert!(seen.is_sorted_by(|one, next| one.0 < next.0), "seed {seed}: out of order, or twice");
    for (point, payload) in &seen {
        let versions = before.get(point).unwrap_or_else(|| panic!("seed {seed}: {point:?} came later"));
        assert!(
            site.points[point][versions.len() - 1..].contains(payload),
            "seed {seed}: {point:?} is stale"
        );
    }
    let cutoff_ms = retention_ms.map_or(i64::MIN, |kept_ms| site.now_ms - kept_ms);
    let is_seen = |point: &&(ExactTime, u64)| seen.binary_search_by_key(point, |(point, _)| point).is_ok();
    let missed = before.keys().filter(|point| point.0.ms >= cutoff_ms && !is_seen(point));
    assert_eq!(missed.count(), 0, "seed {seed}");
    assert!(retention_ms.is_some() || count == Value::Number(before.len() as f64), "seed {seed}: {count}");
}

#[test]
fn a_query_that_a_correction_of_times_overtakes_says_so() {
    let start = Start { number: 1, system_boot: 7, began_ms: 0, estimate_ms: Some(0) };
    let (mut store, _) =
        SeriesStore::open(SimDisk::new(1).disk(), SeriesOptions { start, ..options(None) }).unwrap();
    (0..10)
        .for_each(|n| store.add(Reading { estimated: Some(EstimatedBy::ThisStart), ..reading(n, "a", n) }));
    flush(&mut store, None);
    let snapshot = store.take_snapshot(&everything()).unwrap().unwrap();
    store.correct_times(NOW).unwrap();
    let read =
        Scan::new(&snapshot, &mut &store)
            .readings(&[&snapshot.members()[0]], &everything(), &mut |_, _| true);
    assert!(read.unwrap_err().to_string().starts_with("the times of readings were corrected"));
    assert_eq!(ask(&store, &everything()).0.len(), 10);
}

/// Payloads of the kinds that take different paths. An object that revises a point has both members, so it replaces them all.
fn mixed(random: &mut Random, number: usize, is_revision: bool) -> String {
    let value = random.below(50);
    match (number / 150 % 4, random.below(6)) {
        (3, 0 | 1) if !is_revision => format!(r#"{{"value":{value}}}"#),
        (3, 2 | 3) if !is_revision => format!(r#"{{"pos":{{"x":{}}}}}"#, number % 7),
        (3, 4) => r#"{"value":null,"pos":{}}"#.to_owned(),
        (0 | 3, _) | (2, 0) => format!(r#"{{"value":{value},"pos":{{"x":{}}}}}"#, number % 7),
        (1, _) | (2, 1) => value.to_string(),
        (_, 2) => format!(r#"{{"value":"{value}","pos":null}}"#),
        (_, 3) => r#"{"value":null,"pos":{"x":true}}"#.to_owned(),
        (_, 4) => format!(r#"{{"pos":{{"x":{value}}},"value":[1]}}"#),
        _ => "unavailable".to_owned(),
    }
}

/// An aggregate, computed from each payload by itself. `points` are those that meet the condition, at any time.
fn slowly(
    query: &Query,
    aggregate: &Aggregate,
    points: &[(ExactTime, Item<'_>)],
    window: &Range<ExactTime>,
) -> Value {
    let field = aggregate.field.as_ref().expect("it is named");
    let within = || points.iter().filter(|(time, item)| window.contains(time) && wants(query, item));
    let values = || within().map(|(_, item)| field.value(item));
    let numbers = || values().filter_map(|value| value.number());
    let number = match aggregate.function {
        Function::First => return values().find(Value::is_scalar).unwrap_or_default(),
        Function::Last => return values().rfind(Value::is_scalar).unwrap_or_default(),
        Function::Count => {
            Some(values().filter(|value| !matches!(value, Value::Missing | Value::Null)).count() as f64)
        }
        Function::Sum => numbers().reduce(|sum, next| sum + next),
        Function::Min => numbers().reduce(f64::min),
        Function::Max => numbers().reduce(f64::max),
        _ => {
            let (mut area, mut held_ms) = (0.0, 0.0);
            let origins: BTreeSet<&Origin> = points.iter().map(|(_, item)| item.origin).collect();
            for origin in origins {
                let own = points.iter().filter(|(_, item)| item.origin == origin);
                let own = own.filter(|(_, item)| field.value(item) != Value::Missing);
                // Each of the model's conditions is either on this field alone or not on it at all.
                let is_on_field = query.condition.iter().any(|it| it.field_refs().contains(field));
                let own = own.filter(|(_, item)| is_on_field || wants(query, item));
                let held = |item| if wants(query, item) { field.value(item) } else { Value::Null };
                let mut changes: Vec<_> = own.map(|(time, item)| (*time, held(item))).collect();
                changes.push((ExactTime::MAX, Value::Missing));
                for pair in changes.windows(2) {
                    let (from, to) = (pair[0].0.max(window.start), pair[1].0.min(window.end));
                    if let Some(number) = pair[0].1.number().filter(|_| from < to) {
                        area += number * from.distance_ms(to);
                        held_ms += from.distance_ms(to);
                    }
                }
            }
            (held_ms > 0.0).then(|| area / held_ms)
        }
    };
    number.map_or(Value::Missing, Value::Number)
}

/// Asks one random question, and compares the answer with the model's.
fn compare(site: &mut Site, seed: u64) {
    let ends = [site.pick_time(), ExactTime::of_ns(site.pick_time().ns() + 1)];
    let whole = ExactTime::of_ms(NOW - DAY)..ExactTime::of_ms(site.now_ms + 200);
    let span = if site.random.one_in(3) { whole } else { ends[0].min(ends[1])..ends[0].max(ends[1]) };
    let mut pick = |options: &[&'static str]| {
        options[usize::try_from(site.random.below(options.len() as u64)).expect("it is small")]
    };
    let names = pick(&[
        "last(value)",
        "first(value)",
        "last(pos.x)",
        "time_avg(value)",
        "count(value),sum(value),min(pos.x),max(value),last(value)",
    ]);
    let condition = pick(&["", "", "value > 20", "pos.x < 3 or topic = '1'"]);
    let every_ms = site.random.one_in(3).then_some(40);
    let query = Query {
        condition: Condition::parse(condition).ok(),
        every_ms,
        step_over: Some(true),
        ..aggregates(names)
    };
    let origins: Vec<Origin> = (0..site.topics).map(|topic| reading(0, topic, "").origin).collect();
    let points = site.points.iter().map(|((time, topic), versions)| {
        let origin = &origins[usize::try_from(*topic).expect("it is small")];
        let payload = versions.last().expect("it was written").as_bytes();
        (*time, Item { time: time.ms, estimated: false, measured: true, origin, payload })
    });
    let points: Vec<_> = points.collect();
    let times = || {
        points
            .iter()
            .filter(|(_, item)| wants(&query, item))
            .map(|(time, _)| *time)
            .filter(|time| span.contains(time))
    };
    let mut starts: Vec<Option<i64>> = times().map(|time| Some(time.ms - time.ms % every_ms?)).collect();
    starts.extend(every_ms.is_none().then_some(None));
    if let Some(every_ms) = every_ms.filter(|_| names.starts_with("time_avg")) {
        let first_ms = span.start.ms.max(NOW);
        let all = std::iter::successors(Some(first_ms - first_ms % every_ms), |start| Some(start + every_ms));
        for start in all.take_while(|start| ExactTime::of_ms(*start) < span.end) {
            let window = ExactTime::span(start..start + every_ms);
            let window = window.start.max(span.start)..window.end.min(span.end);
            let holds = slowly(&query, &query.aggregates[0], &points, &window) != Value::Missing;
            starts.extend(holds.then_some(Some(start)));
        }
    }
    starts.sort_unstable();
    starts.dedup();

    let snapshot = site.store.take_snapshot(&query).expect("the store is open").expect("it is configured");
    let members: Vec<&Member> = snapshot.members().iter().collect();
    let mut source = &site.store;
    let mut scan = Scan::new(&snapshot, &mut source);
    let asked = format!("seed {seed}: {names} where {condition} in {span:?} every {every_ms:?}");
    let mut found_starts = Vec::new();
    let compared = scan.exact_buckets(&members, &query, span.clone(), &mut |bucket, _| {
        let window = bucket.start.zip(every_ms).map(|(start, every_ms)| ExactTime::span(start..start + every_ms));
        let window = window.map_or_else(|| span.clone(), |window| window.start.max(span.start)..window.end.min(span.end));
        for (aggregate, found) in query.aggregates.iter().zip(bucket.values) {
            let expected = slowly(&query, aggregate, &points, &window);
            let is_near = matches!((found, &expected), (Value::Number(one), Value::Number(other)) if (one - other).abs() < 1e-6);
            assert!(is_near || *found == expected, "{asked}: {aggregate} is {found:?}, not {expected:?}");
        }
        found_starts.push(bucket.start);
        true
    });
    compared.expect("the store is open");
    assert_eq!(found_starts, starts, "{asked}");
    let mut found_times = Vec::new();
    let backwards = Query { newest_first: true, ..query.clone() };
    let listed = scan.exact_fields(&members, &backwards, span.clone(), &[], &mut |time, _| {
        found_times.push(time);
        true
    });
    listed.expect("the store is open");
    assert!(found_times.into_iter().eq(times().rev()), "{asked}");
}

#[test]
fn every_path_gives_the_answer_that_the_payloads_give() {
    Seeds::new(0..effort(6, 24)).run(|seed| {
        let disk = SimDisk::new(seed);
        let mut site = Site::new(&disk, seed, [1, 3, 30][usize::try_from(seed % 3).unwrap()], mixed);
        let rules = Rules { series_max: if seed % 4 == 1 { 1 } else { 100 }, ..Rules::default() };
        for round in 0..24 {
            site.store.set_rules([("readings".into(), rules)].into());
            let count = 1 + site.random.below(60);
            site.write(count);
            compare(&mut site, seed);
            flush(&mut site.store, None);
            compare(&mut site, seed);
            if round % 8 == 7 {
                let (from, to) = (site.pick_time(), site.pick_time());
                let span =
                    from..to.min(ExactTime { ms: from.ms + 5, ..to }).max(ExactTime::of_ns(from.ns() + 1));
                let deleted = site.store.delete_flushed("readings", &|_| true, &span).unwrap();
                assert_eq!(
                    deleted,
                    site.points.extract_if(.., |(time, _), _| span.contains(time)).count() as u64
                );
            }
            if round % 4 == 3 {
                let Site { store, .. } = site;
                store.close().unwrap();
                site.store = open(&disk, None);
                compare(&mut site, seed);
            }
        }
    });
}

#[test]
fn a_clock_that_stands_still_between_two_milliseconds_is_read_in_order() {
    let mut store = open(&SimDisk::new(2), None);
    for message in 0..12 {
        let sample = |n| Reading {
            timestamp: Timestamp::Device(ExactTime { ms: NOW, fraction_ns: 456_000 }),
            ..reading(NOW + message, "a", message * 1000 + n)
        };
        store.add_message((0..1000).map(sample), Twins::Kept);
        flush(&mut store, None);
    }
    assert!(ask(&store, &everything()).0.into_iter().eq((0..12_000).map(|n| n.to_string())));
    let (first, report) = ask(&store, &Query { limit: Some(1), ..everything() });
    assert_eq!((first, report.chunks), (vec!["0".to_owned()], 1));
}

#[test]
fn a_value_holds_in_windows_and_spans_without_a_reading() {
    let mut store = open(&SimDisk::new(1), None);
    for (second, topic, value) in [(0, "a", "10"), (1, "b", "2"), (35, "b", "unavailable"), (50, "a", "off")]
    {
        store.add(reading(NOW + second * 1000, topic, value));
    }
    let span = |since: i64, until: i64| Query {
        since: Some(NOW + since * 1000),
        until: Some(NOW + until * 1000),
        ..aggregates("time_avg,count")
    };
    assert_eq!(ask(&store, &span(10, 20)).0, ["6,0"]);
    let by_topic = Query { by: vec![gatewayd_series::FieldRef::Topic], ..span(10, 20) };
    assert_eq!(ask(&store, &by_topic).0, ["10,0", "2,0"]);
    let windows = ask(&store, &Query { every_ms: Some(10_000), ..span(20, 1_000_000_000) }).0;
    assert_eq!(windows[..3], ["6,0", "7.333333333333333,1", "10,0"]);
    assert_eq!(windows.len(), 4);
    // Later readings that the query does not see may have ended the values.
    let by_value = Query { by: vec![gatewayd_series::FieldRef::default_field()], ..span(60, 70) };
    assert_eq!(ask(&store, &by_value).0, [""; 0]);
    let high = Query { condition: Condition::parse("value > 5").ok(), every_ms: Some(1000), ..span(60, 70) };
    assert_eq!(ask(&store, &high).0, [""; 0]);
}

#[test]
fn a_value_holds_in_a_group_and_under_a_condition_that_name_a_tag() {
    let mut store = open(&SimDisk::new(1), None);
    for (site, value) in [("north", 10), ("south", 2)] {
        let mut reading = reading(NOW, site, value);
        reading.origin.tags.push(("site".into(), site.into()));
        store.add(reading);
    }
    let later = Query {
        since: Some(NOW + 1000),
        until: Some(NOW + 2000),
        every_ms: Some(1000),
        ..aggregates("time_avg")
    };
    let by_site = Query { by: Vec::from_iter(gatewayd_series::FieldRef::parse("site")), ..later.clone() };
    assert_eq!(ask(&store, &by_site).0, ["10", "2"]);
    for (text, expected) in [
        ("site = north", "10"),
        ("site != 'north'", "2"),
        ("topic = south", "2"),
        ("site = north and value > 5", "10"),
        ("not exists(fault)", "6"),
    ] {
        let query = Query { condition: Condition::parse(text).ok(), ..later.clone() };
        assert_eq!(ask(&store, &query).0.concat(), expected, "{text}");
    }
}

#[test]
fn a_reading_that_fails_the_condition_ends_the_value_before_it() {
    let mut store = open(&SimDisk::new(1), None);
    for (minute, value) in [(0, 100), (10, 0), (50, 200)] {
        store.add(reading(NOW + minute * 60_000, "pump", value));
    }
    let condition = Condition::parse("value > 0").ok();
    let running = Query { condition, until: Some(NOW + 3_600_000), ..aggregates("time_avg,count,increase") };
    assert_eq!(ask(&store, &running).0, ["150,2,100"]);
}

#[test]
fn a_reading_of_another_device_on_the_topic_ends_no_value() {
    let mut store = open(&SimDisk::new(1), None);
    for (minute, id, value) in [(0, 1, 100), (1, 2, 0), (30, 1, 0), (31, 2, 7), (50, 1, 400)] {
        store.add(reading(NOW + minute * 60_000, "pumps", format!(r#"{{"id":{id},"value":{value}}}"#)));
    }
    for (text, minute, expected) in [("id = 1", 10, "120,1"), ("id = 1 and value > 0", 0, "175,1")] {
        let query = Query {
            condition: Condition::parse(text).ok(),
            since: Some(NOW + minute * 60_000),
            until: Some(NOW + 3_600_000),
            step_over: Some(true),
            ..aggregates("time_avg(value),time_avg(id)")
        };
        assert_eq!(ask(&store, &query).0, [expected], "{text}");
    }
}
