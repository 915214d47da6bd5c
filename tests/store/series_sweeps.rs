//! Queries that skip series and read ahead give the answers of a plain merge, and decode each chunk about once.
//!
//! The oracle is a store that is never flushed, so no series is skipped. It has no spare memory, so none reads ahead.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::time::zone;
use gatewayd_series::{
    Account, Aggregate, Alignment, Bucket, Charge, Condition, ExactTime, FieldRef, Gaps, Item, Query,
    QueryError, Ranking, Reading, Scan, SeriesStore, Sink, Snapshot, Source, Timestamp, Twins, Value,
    report_omitted_field, run,
};
use gatewayd_test_support::disk::{Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use crate::series_support::{DAY, HOUR, aggregates, ask, everything, flush, open, reading};

/// Five hours before Berlin's clocks go back.
pub const START: i64 = 1_761_440_400_000 - 5 * HOUR;
const MINUTE: i64 = 60_000;
const FIELDS: [&str; 8] = ["temp", "temp", "kwh", "flow", "running", "fault", "room", "value"];

/// Refuses spare memory once in so many times, which ends turns at any place.
struct Memory {
    refuses_one_in: u64,
    random: RefCell<Random>,
    bytes: Cell<usize>,
}

impl Account for Memory {
    fn take(&self, bytes: usize) -> Result<(), QueryError> {
        self.bytes.set(self.bytes.get() + bytes);
        Ok(())
    }

    fn take_spare(&self, bytes: usize) -> bool {
        !self.random.borrow_mut().one_in(self.refuses_one_in) && self.take(bytes).is_ok()
    }

    fn give_back(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes);
    }
}

pub struct Reader<'s> {
    store: &'s SeriesStore,
    memory: Rc<Memory>,
    /// Fetches and decoded pieces.
    steps: u64,
}

impl<'s> Reader<'s> {
    pub fn new(store: &'s SeriesStore, refuses_one_in: u64) -> Self {
        let memory = Memory { refuses_one_in, random: Random::new(1).into(), bytes: Cell::new(0) };
        Self { store, memory: Rc::new(memory), steps: 0 }
    }

    pub fn native(&mut self, query: &Query) -> String {
        let mut text = Text::default();
        run(query, self, &mut text).unwrap();
        assert_eq!(self.memory.bytes.get(), 0, "all memory is given back");
        text.0.join("\n")
    }

    pub fn influx(&mut self, statement: &str) -> String {
        let request = gatewayd_influx::Request {
            text: statement.to_owned(),
            parameters: None,
            database: Some("readings".to_owned()),
            epoch_ns: Some(1_000_000),
            pretty: true,
            now_ms: START + DAY / 2,
            allowed: None,
            policies: BTreeMap::new(),
            zone: |_| None,
        };
        let mut text = Vec::new();
        let out = &mut |piece| {
            text.extend(piece);
            true
        };
        gatewayd_influx::answer(&request, self, out).unwrap();
        String::from_utf8(text).unwrap()
    }
}

impl Source for Reader<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.store.take_snapshot(query)
    }

    fn check(&mut self) -> Result<(), QueryError> {
        self.steps += 1;
        Ok(())
    }

    fn charge(&self) -> Charge {
        Charge::to(self.memory.clone())
    }
}

#[derive(Default)]
struct Text(Vec<String>);

impl Sink for Text {
    fn item(&mut self, _: ExactTime, item: &Item<'_>) -> bool {
        self.0.push(format!("{} {} {}", item.time, item.origin.topic, String::from_utf8_lossy(item.payload)));
        true
    }

    fn bucket(&mut self, bucket: &Bucket<'_>) -> bool {
        self.0.push(format!("{bucket:?}"));
        true
    }
}

pub fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}

/// Few different values make ties, and sums of halves are exact in any order.
fn usual_payload(random: &mut Random, device: i64, minute: i64) -> String {
    let number = random.below(12) as f64 / 2.0 - 2.0;
    match device % 3 {
        0 => format!(r#"{{"temp":{number},"hum":{}}}"#, random.below(1 << 40)),
        1 => format!(r#"{{"kwh":{}}}"#, (minute + 37 * device) % 400),
        _ => format!(r#"{{"running":{},"flow":{number}}}"#, random.one_in(2)),
    }
}

fn measured(device: i64, minute: i64, payload: &str) -> Reading {
    let timestamp = Timestamp::of_ms(START + minute * MINUTE);
    let mut reading = Reading { timestamp, ..reading(START + 30 * DAY, format!("d{device}"), payload) };
    if device % 5 == 0 {
        reading.origin.tags.push(("room".into(), (device % 2).to_string().into()));
    }
    reading
}

fn draw_reading(random: &mut Random, device: i64, minute: i64) -> Reading {
    let is_odd = random.one_in(60);
    let is_late = random.one_in(if is_odd { 2 } else { 30 });
    let minute = if is_late { random.below(minute.cast_unsigned() + 1).cast_signed() } else { minute };
    let odd =
        [r#"{"fault":3}"#, r#"{"temp":null}"#, r#"{"flow":9}"#, r#"{"kwh":5,"temp":1}"#, "4", "offline"];
    let payload = if is_odd { pick(random, &odd).to_owned() } else { usual_payload(random, device, minute) };
    measured(device, minute, &payload)
}

pub fn draw_query(random: &mut Random) -> Query {
    let functions = [
        "last(F)",
        "last(F)",
        "first(F)",
        "avg(F)",
        "max(F)",
        "sum(F)",
        "count",
        "count(F)",
        "p90(F)",
        "increase(F)",
        "time_avg(F)",
        "integral(F, 1h, 20m)",
        "time_in(F, true)",
        "starts(F, 1)",
        "time_in(F > 1 or running = true, 20m)",
        "starts(not exists(F))",
        "increase(kwh, F > 1 and hour() < 2)",
    ];
    let mut function = pick(random, &functions);
    let mut query = everything();
    for _ in 0..random.below(4) {
        query.aggregates.push(Aggregate::parse(&function.replace('F', pick(random, &FIELDS)), None).unwrap());
        if random.one_in(3) {
            function = pick(random, &functions);
        }
    }

    let conditions =
        ["F > 1", "F <= 1 and F >= 0", "not exists(F)", "F = 3 or topic = 'd1'", "not F > 1", "F = '1'"];
    let condition = pick(random, &conditions).replace('F', pick(random, &FIELDS));
    query.condition = random.one_in(3).then(|| Condition::parse(&condition).unwrap());
    query.by.extend(
        pick(random, &[None, Some("topic"), Some("topic"), Some("room"), Some("running")])
            .and_then(FieldRef::parse),
    );
    query.every_ms = pick(random, &[None, None, Some(7 * MINUTE), Some(10 * MINUTE), Some(2 * HOUR)]);
    query.alignment = Alignment {
        offset_ms: 0,
        zone: random.one_in(4).then(|| zone::named("Europe/Berlin").unwrap()),
        ..Alignment::default()
    };
    query.since = random.one_in(2).then(|| START + random.below(500).cast_signed() * MINUTE);
    query.until =
        random.one_in(2).then(|| query.since.unwrap_or(START) + random.below(600).cast_signed() * MINUTE);
    query.limit = random.one_in(5).then(|| 1 + random.below(200));
    query.newest_first = random.one_in(3);
    let has_counter = query.terms().any(|term| term.function.is_of_counters());
    query.step_over = Some(has_counter || query.since.is_some());
    let functions: Vec<_> = query.aggregates.iter().map(|aggregate| aggregate.function).collect();
    query.limit_to_present(&functions, START + DAY / 2);
    query
}

fn draw_statement(random: &mut Random) -> String {
    let columns = [
        "F, topic",
        "last(F)",
        "max(F), topic",
        "mean(F), count(fault)",
        "increase(F)",
        "increase(kwh, F > 1), time_in(F > 1)",
        "time_avg(F)",
        "integral(F)",
        "top(F, topic, 3)",
        "difference(first(F))",
        "distinct(F)",
    ];
    let columns = pick(random, &columns).replace('F', pick(random, &FIELDS));
    let since_ms = START + random.below(400).cast_signed() * MINUTE;
    let condition = pick(random, &["", "", "AND flow > 1", "AND fault != 'x'", "AND room = '1'"]);
    let groups = pick(random, &["", "GROUP BY topic", "GROUP BY time(30m)", "GROUP BY time(1h), room"]);
    let order = pick(random, &["", "", "ORDER BY time DESC LIMIT 3"]);
    format!(
        "SELECT {columns} FROM readings WHERE time >= {since_ms}ms {condition} {groups} {order} step_over(true)"
    )
}

/// The oracle sorts all readings of each window.
fn check_ranking(reader: &mut Reader<'_>, random: &mut Random) {
    let query = Query {
        aggregates: Vec::new(),
        limit: None,
        newest_first: false,
        alignment: Alignment::default(),
        ..draw_query(random)
    };
    let ranking =
        Ranking { is_top: random.one_in(2), count: pick(random, &[1, 3, 40]), keys: pick(random, &[0, 1]) };
    let fields = [pick(random, &FIELDS), pick(random, &["topic", "running"]), "topic"]
        .map(|name| FieldRef::parse(name).unwrap());
    let snapshot = reader.snapshot(&query).unwrap().unwrap();
    let members: Vec<_> = snapshot.members().iter().collect();
    let mut scan = Scan::new(&snapshot, reader);

    let mut windows = BTreeMap::<i64, Vec<(i64, Vec<Value>)>>::new();
    let list = &mut |item: &Item<'_>, values: Vec<Value>| {
        if values[0].number().is_some() {
            windows
                .entry(item.time / query.every_ms.unwrap_or(i64::MAX))
                .or_default()
                .push((item.time, values));
        }
        true
    };
    scan.fields(&members, &query, &fields, list).unwrap();
    let score = |values: &[Value]| values[0].number().unwrap() * if ranking.is_top { -1.0 } else { 1.0 };
    let key = |values: &[Value]| (ranking.keys > 0).then(|| values[1].json());
    let mut expected = Vec::new();
    for mut rows in windows.into_values() {
        rows.sort_by(|one, other| score(&one.1).total_cmp(&score(&other.1)));
        let mut keys = BTreeSet::new();
        rows.retain(|(_, values)| key(values).is_none_or(|key| keys.insert(key)));
        rows.truncate(ranking.count);
        let order = |(time, values): &(i64, Vec<Value>)| (*time, score(values), key(values));
        rows.sort_by(|one, other| order(one).partial_cmp(&order(other)).unwrap());
        expected.extend(rows);
    }

    let mut found = Vec::new();
    let keep = &mut |time: ExactTime, values| {
        found.push((time.ms, values));
        true
    };
    let span = ExactTime::span(query.since.unwrap_or(i64::MIN)..query.until.unwrap_or(i64::MAX));
    ranking.run(&mut scan, &members, (&query, span), (&fields, 0), keep).unwrap();
    assert_eq!(found, expected, "{ranking:?} of {fields:?} in {query:?}");
}

pub fn assert_same(found: &str, expected: &str, question: &dyn std::fmt::Debug) {
    let difference = found.lines().zip(expected.lines()).find(|(one, other)| one != other);
    assert_eq!((difference, found.len()), (None, expected.len()), "{question:?}");
}

#[test]
fn skipping_and_reading_ahead_change_no_answer() {
    Seeds::new(0..effort(2, 10)).run(|seed| {
        let mut random = Random::new(seed);
        let [mut store, mut oracle] = [0, 1].map(|_| open(&SimDisk::new(seed), None));
        let devices = pick(&mut random, &[4, 12, 24]);

        // Questions come between the readings, so they meet readings in chunks, in the log and in memory.
        for round in 0..5 {
            for minute in (round * 120..(round + 1) * 120).step_by(4) {
                for device in (0..devices).filter(|device| (device + minute / 70) % 4 != 0) {
                    let reading = draw_reading(&mut random, device, minute);
                    let twins = if device % 2 == 0 { Twins::Merged } else { Twins::Kept };
                    store.add_message(std::iter::once(reading.clone()), twins);
                    oracle.add_message(std::iter::once(reading), twins);
                    if random.one_in(50) {
                        flush(&mut store, None);
                    }
                }
            }

            let mut reader = Reader::new(&store, pick(&mut random, &[2, u64::MAX]));
            let mut plain = Reader::new(&oracle, 1);
            for _ in 0..10 {
                let query = draw_query(&mut random);
                assert_same(&reader.native(&query), &plain.native(&query), &query);
                let statement = draw_statement(&mut random);
                assert_same(&reader.influx(&statement), &plain.influx(&statement), &statement);
                check_ranking(&mut reader, &mut random);
            }
        }
    });
}

/// Devices of three kinds, each with a reading a minute, all in chunks.
fn mixed_store(devices: i64, minutes: i64) -> SeriesStore {
    let (mut store, mut random) = (open(&SimDisk::new(1), None), Random::new(1));
    for device in 0..devices {
        for minute in -minutes..0 {
            store.add(measured(device, minute, &usual_payload(&mut random, device, minute)));
        }
        flush(&mut store, None);
    }
    store
}

#[test]
fn reading_ahead_changes_neither_the_order_of_notices_nor_the_series_that_they_name() {
    Seeds::new(0..3).run(|seed| {
        let (mut store, mut random) = (open(&SimDisk::new(seed), None), Random::new(seed));
        for device in 0..12 {
            let [jump, dropout, stop] = [(); 3].map(|()| 10 + random.below(80).cast_signed());
            for minute in 0..100 {
                let kwh = i64::from(minute != dropout) * (1000 + minute + i64::from(minute >= jump) * 90_000);
                store.add(measured(device, minute, &format!(r#"{{"kwh":{kwh},"on":{}}}"#, minute != stop)));
            }
        }
        flush(&mut store, None);

        for (aggregate, condition) in [("increase(kwh)", None), ("increase(kwh)", Some("on = true"))] {
            let condition = condition.map(|text| Condition::parse(text).unwrap());
            let aggregates = vec![Aggregate::parse(aggregate, None).unwrap()];
            let query = Query {
                every_ms: Some(10 * MINUTE),
                condition,
                aggregates,
                step_over: Some(true),
                ..everything()
            };
            let [plain, ahead] = [1, u64::MAX].map(|refuses_one_in| {
                let (gaps, mut reader) = (Gaps::default(), Reader::new(&store, refuses_one_in));
                run(&query, &mut gaps.watch(&mut reader), &mut Text::default()).unwrap();
                gaps.notices().unwrap().to_header()
            });
            assert_eq!(ahead, plain, "{aggregate}");
        }
    });
}

#[test]
fn a_limit_that_is_not_reached_changes_no_notice() {
    for (dropout, jump) in [(10, 90), (90, 10), (20, 400), (150, 450)] {
        let mut store = open(&SimDisk::new(1), None);
        for minute in 0..500 {
            let kwh = i64::from(minute != dropout) * (1000 + minute + i64::from(minute >= jump) * 90_000);
            store.add(measured(0, minute, &format!(r#"{{"kwh":{kwh}}}"#)));
        }
        flush(&mut store, None);

        let [unlimited, limited] = [None, Some(30)].map(|limit| {
            let query = Query { every_ms: Some(24 * HOUR), limit, ..aggregates("increase(kwh)") };
            let (gaps, mut reader) = (Gaps::default(), Reader::new(&store, u64::MAX));
            run(&query, &mut gaps.watch(&mut reader), &mut Text::default()).unwrap();
            gaps.notices().unwrap().to_header()
        });
        assert_eq!(limited, unlimited, "a dropout at minute {dropout}, and a jump at {jump}");
    }
}

#[test]
fn a_series_that_lacks_the_field_is_not_read() {
    let mut store = mixed_store(3, 5000);
    let steps = |store: &SeriesStore, statement: &str| {
        let mut reader = Reader::new(store, u64::MAX);
        (reader.influx(statement), reader.steps)
    };
    for columns in ["last(fault)", "mean(fault)", "top(fault, 3)", "fault, topic"] {
        let statement = format!("SELECT {columns} FROM readings GROUP BY topic");
        assert_eq!(steps(&store, &statement).1, 0, "{statement}");
    }
    let newest = Query { by: vec![FieldRef::Topic], ..aggregates("last(temp),last(kwh),last(fault)") };
    let (rows, report) = ask(&store, &newest);
    assert_eq!((rows.len(), report.chunks), (3, 0));

    store.add(measured(1, -4000, r#"{"fault":77}"#));
    flush(&mut store, None);
    assert!(ask(&store, &newest).0[1].ends_with(",77"), "a late reading adds its field");
}

#[test]
fn windows_over_many_series_decode_each_chunk_about_once() {
    let store = mixed_store(600, 700);
    let chunks: u64 = store.series().map(|(_, series)| series.extent.chunks).sum();
    for by in [Vec::new(), vec![FieldRef::Topic]] {
        let query = Query { every_ms: Some(HOUR), by, ..aggregates("avg(temp),max(hum),time_avg(flow)") };
        assert_eq!(ask(&store, &query).1.chunks, chunks);
    }
}

#[test]
fn a_deletion_brings_older_fields_into_the_samples() {
    let mut store = mixed_store(1, 5000);
    store.add(measured(0, -5001, r#"{"state":"on"}"#));
    flush(&mut store, None);
    let statement = "SELECT mean(state) FROM readings WHERE time > now() - 13h";
    assert!(!Reader::new(&store, u64::MAX).influx(statement).contains("needs numbers"));

    store.delete("readings", &|_| true, START - 4990 * MINUTE..START).unwrap();
    store.add(measured(0, 0, r#"{"temp":1}"#));
    let answer = Reader::new(&store, u64::MAX).influx("SELECT mean(state) FROM readings");
    assert!(answer.contains("needs numbers"), "{answer}");
}

#[test]
fn a_short_span_does_not_read_all_that_came_since_the_last_query() {
    let (mut store, mut random) = (mixed_store(1, 2000), Random::new(2));
    ask(&store, &aggregates("avg(fault)"));
    for minute in 0..20_000 {
        let payload = if minute == 15_000 {
            r#"{"fault":77}"#.to_owned()
        } else {
            usual_payload(&mut random, 0, minute)
        };
        store.add(measured(0, minute, &payload));
        if minute % 5000 == 4999 {
            flush(&mut store, None);
        }
    }

    let chunks: u64 = store.series().map(|(_, series)| series.extent.chunks).sum();
    let recent = Query { since: Some(START + 19_990 * MINUTE), ..aggregates("avg(fault)") };
    assert!(ask(&store, &recent).1.chunks < chunks / 3);
    assert!(ask(&store, &aggregates("avg(fault)")).0[0].ends_with("77"));
}

#[test]
fn a_wildcard_reads_no_history_of_series_outside_its_answer() {
    let stores = [3000, 12_000].map(|minutes| mixed_store(1, minutes));
    for rest in ["WHERE fault > 1", "GROUP BY topic SLIMIT 1 SOFFSET 1"] {
        let statement = format!("SELECT * FROM readings {rest}");
        let [short, long] = stores.each_ref().map(|store| {
            Reader::new(store, u64::MAX).influx(&statement);
            let mut reader = Reader::new(store, u64::MAX);
            reader.influx(&statement);
            reader.steps
        });
        assert!(long <= short + 3, "{statement}: {long} steps against {short}");
    }
}

#[test]
fn the_search_for_omitted_fields_parses_few_payloads_with_a_null() {
    let mut store = open(&SimDisk::new(1), None);
    for minute in 0..2000 {
        store.add(measured(1, minute, r#"{"temp":1,"error":null}"#));
    }
    flush(&mut store, None);

    let (query, mut reader) = (everything(), Reader::new(&store, u64::MAX));
    let snapshot = reader.snapshot(&query).unwrap().unwrap();
    let members: Vec<_> = snapshot.members().iter().collect();
    let mut scan = Scan::new(&snapshot, &mut reader);
    let names_seen = Cell::new(0);
    let is_column = |name: &str| {
        names_seen.set(names_seen.get() + 1);
        name == "temp"
    };
    let span = ExactTime::span(i64::MIN..i64::MAX);
    report_omitted_field(&mut scan, &members, &query, span, usize::MAX, &is_column).unwrap();
    assert!(names_seen.get() < 100, "{}", names_seen.get());
}

#[test]
fn the_search_for_omitted_fields_gives_up_on_a_long_export_and_says_so() {
    let mut store = open(&SimDisk::new(1), None);
    for minute in 0..100 {
        store.add(measured(1, minute, &"x".repeat(50_000)));
    }

    let (query, gaps, mut reader) = (everything(), Gaps::default(), &store);
    let mut source = gaps.watch(&mut reader);
    let snapshot = source.snapshot(&query).unwrap().unwrap();
    let (members, span) = ([&snapshot.members()[0]], ExactTime::MIN..ExactTime::MAX);
    report_omitted_field(&mut Scan::new(&snapshot, &mut source), &members, &query, span, usize::MAX, &|_| {
        true
    })
    .unwrap();
    assert!(gaps.notices().unwrap().notices[0].reason.as_ref().unwrap().contains("too many readings"));
}
