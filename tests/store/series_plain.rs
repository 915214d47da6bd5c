//! Plain chunks and the array of windows give the answers of the general path.
//!
//! That path has two forms. A store that is never flushed has no plain chunks, and a query with a limit or without
//! spare memory has no array.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::cell::Cell;
use std::rc::Rc;

use gatewayd_base::time::zone;
use gatewayd_series::{
    Account, Aggregate, Alignment, Bucket, Charge, Condition, ExactTime, FieldRef, Gaps, Item, Query,
    QueryError, Reading, Report, Scan, SeriesStore, Shortcuts, Sink, Snapshot, Source, Timestamp, Twins, run,
    shortcuts,
};
use gatewayd_test_support::disk::{Damage, PAGE, Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::live_pages::redb_pages;
use gatewayd_test_support::seeds::Seeds;

use crate::series_support::{DAY, HOUR, aggregates, ask, everything, flush, open, reading};

const MINUTE: i64 = 60_000;
/// The readings span 15 hours. After 14 of them Berlin's clocks go back.
const MINUTES: i64 = 900;
const START: i64 = 1_761_440_400_000 - 14 * HOUR;
const FIELDS: [&str; 9] = ["temp", "temp", "temp", "level", "level", "ratio", "wild", "state", "room"];

/// Grants spare memory up to a total.
struct Memory {
    spare_bytes_max: usize,
    bytes: Cell<usize>,
    peak_bytes: Cell<usize>,
}

impl Account for Memory {
    fn take(&self, bytes: usize) -> Result<(), QueryError> {
        self.bytes.set(self.bytes.get() + bytes);
        self.peak_bytes.set(self.peak_bytes.get().max(self.bytes.get()));
        Ok(())
    }

    fn take_spare(&self, bytes: usize) -> bool {
        self.bytes.get() + bytes <= self.spare_bytes_max && self.take(bytes).is_ok()
    }

    fn give_back(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes);
    }
}

struct Reader<'s> {
    store: &'s SeriesStore,
    memory: Rc<Memory>,
    /// The checks after which the client is gone.
    patience: u64,
}

impl<'s> Reader<'s> {
    fn new(store: &'s SeriesStore, spare_bytes_max: usize) -> Self {
        let memory = Memory { spare_bytes_max, bytes: Cell::new(0), peak_bytes: Cell::new(0) };
        Self { store, memory: Rc::new(memory), patience: u64::MAX }
    }

    /// The rows, followed by the notices and the gaps.
    fn native(&mut self, query: &Query) -> (Vec<String>, Report) {
        let (gaps, mut rows) = (Gaps::default(), Rows::default());
        let report = run(query, &mut gaps.watch(self), &mut rows).unwrap();
        assert_eq!(self.memory.bytes.get(), 0, "all memory is given back");
        rows.0.push(format!("{:?} {:?}", gaps.notices().map(|notices| notices.to_header()), gaps.list()));
        (rows.0, report)
    }

    fn influx(&mut self, statement: &str) -> Vec<String> {
        let request = gatewayd_influx::Request {
            text: statement.to_owned(),
            parameters: None,
            database: Some("readings".to_owned()),
            epoch_ns: Some(1),
            pretty: true,
            now_ms: START + MINUTES * MINUTE,
            allowed: None,
            policies: std::collections::BTreeMap::new(),
            zone: |name| zone::named(name).ok(),
        };
        let mut text = Vec::new();
        let out = &mut |piece| {
            text.extend(piece);
            true
        };
        gatewayd_influx::answer(&request, self, out).unwrap();
        String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
    }

    fn shortcuts(&mut self, query: &Query) -> Shortcuts {
        let snapshot = self.snapshot(query).unwrap().unwrap();
        let members: Vec<_> = snapshot.members().iter().collect();
        let mut scan = Scan::new(&snapshot, self);
        if query.aggregates.is_empty() {
            scan.readings(&members, query, &mut |_, _| true).unwrap();
        } else {
            scan.buckets(&members, query, &mut |_| true).unwrap();
        }
        shortcuts(&scan)
    }
}

impl Source for Reader<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.store.take_snapshot(query)
    }

    fn check(&mut self) -> Result<(), QueryError> {
        self.patience = self.patience.checked_sub(1).ok_or(QueryError::Abandoned)?;
        Ok(())
    }

    fn charge(&self) -> Charge {
        Charge::to(self.memory.clone())
    }
}

#[derive(Default)]
struct Rows(Vec<String>);

impl Sink for Rows {
    fn item(&mut self, _: ExactTime, item: &Item<'_>) -> bool {
        self.0.push(format!("{} {} {}", item.time, item.origin.topic, String::from_utf8_lossy(item.payload)));
        true
    }

    fn bucket(&mut self, bucket: &Bucket<'_>) -> bool {
        self.0.push(format!("{bucket:?}"));
        true
    }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}

fn measured(device: u64, time: ExactTime, payload: &str) -> Reading {
    let mut reading = reading(START + 30 * DAY, format!("d{device}"), payload);
    reading.timestamp = Timestamp::Device(time);
    if device.is_multiple_of(2) {
        reading.origin.tags.push(("room".into(), (device % 4).to_string().into()));
    }
    reading
}

/// `level` has ties, `ratio` all digits of a double, and `wild` numbers of very different sizes. The noise keeps chunks
/// short.
fn draw_payload(random: &mut Random, device: u64, is_odd: bool) -> String {
    let temp = if random.one_in(400) { 45.0 } else { random.below(400) as f64 / 10.0 - 10.0 };
    let (level, ratio) = (random.below(6), random.below(1 << 30) as f64 / 7e8);
    let noise = [(); 3].map(|()| random.next() >> 12);
    let wild = match device % 3 {
        0 => pick(random, &["4000000000000000", "-4000000000000000", "0.1", "0.000000000007", "3"]),
        1 => pick(random, &["1e300", "-0", "0", "1e-300", "12345678901234567890", "2.5"]),
        _ => pick(random, &["9007199254740991", "-9007199254740991", "1"]),
    };
    if is_odd {
        let odd = [r#"{"temp":null}"#, r#"{"temp":"21.5"}"#, r#"{"level":true,"state":2}"#, "4", "offline"];
        pick(random, &odd).to_owned()
    } else if device % 4 == 3 {
        format!(r#"{{"state":"s{level}","noise":{noise:?},"level":{level}}}"#)
    } else if device == 2 || device == 4 {
        // Both send a null at times, and the first only some of its fields.
        let mut members = vec![format!(r#""noise":{noise:?}"#)];
        for (name, value) in
            [("temp", &temp as &dyn ToString), ("level", &level), ("ratio", &ratio), ("wild", &wild)]
        {
            if device == 4 || random.one_in(3) {
                let value = if random.one_in(30) { "null".to_owned() } else { value.to_string() };
                members.push(format!(r#""{name}":{value}"#));
            }
        }
        format!("{{{}}}", members.join(","))
    } else {
        format!(r#"{{"temp":{temp},"noise":{noise:?},"level":{level},"ratio":{ratio},"wild":{wild},"n":1}}"#)
    }
}

/// Gives all stores the same readings, and flushes only the first. Some stay staged, and some in its tails.
fn fill(stores: &mut [SeriesStore], random: &mut Random) {
    let devices = pick(random, &[1, 4, 6]);
    let jitter_ms = pick(random, &[1, 2000]);
    let rarity = pick(random, &[150, 1500, u64::MAX]);
    let minutes = (0..MINUTES).map(|minute| minute * MINUTE);
    let imported = (-12..6).map(|hour| hour * HOUR).filter(|_| rarity < u64::MAX);
    let mut times: Vec<i64> = minutes.collect();
    times.splice(600..600, imported);

    for (number, time_ms) in times.into_iter().enumerate() {
        for device in (0..devices).filter(|device| (device + number as u64 / 100) % 7 != 6) {
            let mut time = ExactTime::of_ms(START + time_ms + random.below(jitter_ms).cast_signed());
            if random.one_in(rarity) {
                // A late reading. Without jitter it revises an earlier reading, or has the same time.
                time.ms -= random.below(300).cast_signed() * MINUTE;
            } else if random.one_in(rarity) {
                time.fraction_ns = 500_000;
            }
            let is_odd = random.one_in(rarity);
            for _ in 0..if device == 1 && random.one_in(4) { 3 } else { 1 } {
                let reading = measured(device, time, &draw_payload(random, device, is_odd));
                let twins = if device % 2 == 0 { Twins::Merged } else { Twins::Kept };
                for store in &mut *stores {
                    store.add_message(std::iter::once(reading.clone()), twins);
                }
            }
        }
        if random.one_in(30) {
            flush(&mut stores[0], None);
        }
    }
}

fn draw_time_ms(random: &mut Random, minutes: std::ops::Range<u64>) -> i64 {
    let minute = minutes.start + random.below(minutes.end - minutes.start);
    START + minute.cast_signed() * MINUTE + pick(random, &[0, 0, 1, 777])
}

fn draw_query(random: &mut Random) -> Query {
    let functions = ["avg(F)", "avg(F)", "sum(F)", "min(F)", "max(F)", "count(F)", "count"];
    let mut query = everything();
    for _ in 0..pick(random, &[0, 1, 1, 1, 1, 2, 3]) {
        let function =
            if random.one_in(12) { pick(random, &["p90(F)", "last(F)"]) } else { pick(random, &functions) };
        query.aggregates.push(Aggregate::parse(&function.replace('F', pick(random, &FIELDS)), None).unwrap());
    }

    let conditions = [
        "temp > 40",
        "temp >= 45",
        "F > 0",
        "F < 3",
        "F <= 3 and temp >= 0",
        "F = 3",
        "F != 3",
        "F > 1 and topic != 'd1'",
        "topic != 'd0'",
    ];
    let condition = pick(random, &conditions).replace('F', pick(random, &FIELDS));
    let has_condition = query.aggregates.is_empty() || random.one_in(3);
    query.condition = has_condition.then(|| Condition::parse(&condition).unwrap());
    query.by.extend(
        pick(random, &["", "", "", "topic", "topic", "topic", "room"])
            .split_terminator(',')
            .flat_map(FieldRef::parse),
    );
    let lengths_ms = [1000, 20_000, MINUTE, 7 * MINUTE, HOUR, 3 * HOUR, DAY];
    query.every_ms = (!random.one_in(8)).then(|| pick(random, &lengths_ms));
    let zone = random.one_in(3).then(|| pick(random, &["Europe/Berlin", "Asia/Kolkata", "Asia/Kathmandu"]));
    let offset_ms = pick(random, &[0, 0, 17_000]);
    query.alignment =
        Alignment { offset_ms, zone: zone.map(|name| zone::named(name).unwrap()), ..Alignment::default() };
    query.since = random.one_in(2).then(|| draw_time_ms(random, 0..400));
    query.until = random.one_in(2).then(|| draw_time_ms(random, 390..1000));
    query.newest_first = random.one_in(5);
    query.limit = random.one_in(10).then(|| 1 + random.below(50));
    query
}

fn draw_statement(random: &mut Random) -> String {
    let columns = [
        "F, topic",
        "mean(F)",
        "max(F), topic",
        "min(wild)",
        "spread(F), count(state)",
        "top(F, topic, 2)",
        "top(F, 5)",
        "bottom(F, 3), topic",
        "difference(sum(F))",
    ];
    let columns = pick(random, &columns).replace('F', pick(random, &["temp", "level", "ratio"]));
    let (since_ms, until_ms) = (draw_time_ms(random, 0..400), draw_time_ms(random, 400..1000));
    let condition = pick(random, &["", "", "AND temp > 40", "AND level < 2", "AND room = '0'"]);
    let groups = [
        "",
        "GROUP BY topic",
        "GROUP BY time(30m)",
        "GROUP BY time(2m), topic fill(previous)",
        "GROUP BY time(1h, 7m), room fill(linear)",
        "GROUP BY time(5m) fill(none)",
    ];
    let groups = pick(random, &groups);
    let order = pick(random, &["", "", "ORDER BY time DESC", "LIMIT 4 OFFSET 1"]);
    let zone = pick(random, &["", "", "tz('Europe/Berlin')", "tz('Asia/Kolkata')"]);
    format!(
        "SELECT {columns} FROM readings WHERE time >= {since_ms}ms + 400u AND time < {until_ms}ms {condition} \
         {groups} {order} {zone}"
    )
}

fn without_array(query: &Query) -> Query {
    Query { limit: query.limit.or(Some(u64::MAX)), ..query.clone() }
}

fn assert_same(found: &[String], expected: &[String], question: &dyn std::fmt::Debug) {
    let difference = found.iter().zip(expected).find(|(one, other)| one != other);
    assert_eq!((difference, found.len()), (None, expected.len()), "{question:?}");
}

/// If numbers of very different sizes cancel out, a sum depends on the order of its series. The sweep picks that order
/// by the pieces of the store and by the spare memory.
fn depends_on_order(query: &Query) -> bool {
    let has_wild = query
        .aggregates
        .iter()
        .any(|one| one.to_string().contains("wild") && !one.to_string().contains("count"));
    has_wild && query.every_ms.is_some() && query.by != [FieldRef::Topic]
}

#[test]
fn shortcuts_change_no_answer() {
    const QUERIES: u64 = 40;
    let [asked, with_plain_chunks, with_array] = &[(); 3].map(|()| Cell::new(0));
    Seeds::new(0..effort(3, 12)).run(|seed| {
        let mut random = Random::new(seed);
        let mut stores = [0, 1].map(|_| open(&SimDisk::new(seed), None));
        fill(&mut stores, &mut random);
        let [store, unflushed] = &stores;

        for number in 0..QUERIES {
            let query = draw_query(&mut random);
            let is_ordered = depends_on_order(&query);
            let spare_bytes_max =
                if is_ordered { usize::MAX } else { pick(&mut random, &[30_000, 1 << 20, usize::MAX]) };
            let mut reader = Reader::new(store, spare_bytes_max);
            let (found, report) = reader.native(&query);
            let taken = reader.shortcuts(&query);
            asked.update(|count| count + 1);
            with_plain_chunks.update(|count| count + u64::from(taken.plain_chunks > 0));
            with_array.update(|count| count + u64::from(taken.stretches > 0));

            // With few windows the sweep reads each series in one turn, as the array does.
            let general = without_array(&query);
            if !is_ordered || query.every_ms >= Some(7 * MINUTE) {
                let (expected, general_report) = Reader::new(store, usize::MAX).native(&general);
                assert_same(&found, &expected, &query);
                assert!(taken.stretches == 0 || report.readings <= general_report.readings, "{query:?}");
            }
            if !is_ordered {
                // Only a flushed store skips series, whose wrong types then cause no notice.
                let (expected, _) = Reader::new(unflushed, usize::MAX).native(&general);
                assert_same(&found[..found.len() - 1], &expected[..expected.len() - 1], &query);
            }
            if number % 2 == 0 {
                let statement = draw_statement(&mut random);
                assert_same(
                    &reader.influx(&statement),
                    &Reader::new(unflushed, 0).influx(&statement),
                    &statement,
                );
            }
        }
    });

    // A single seed may have drawn a store without a plain chunk.
    let percents = [with_plain_chunks, with_array].map(|count| 100 * count.get() / asked.get());
    assert!(asked.get() == QUERIES || percents.iter().all(|percent| *percent >= 25), "{percents:?}");
}

#[test]
fn damage_is_reported_as_the_sweep_reports_it() {
    Seeds::new(0..effort(1, 4)).run(|seed| {
        let (disk, mut random) = (SimDisk::new(seed), Random::new(seed));
        let mut store = [open(&disk, None)];
        fill(&mut store, &mut random);
        let leaves = redb_pages(&disk, "series.redb").leaves;

        let mut damaged = 0;
        for page in leaves.iter().step_by(leaves.len().div_ceil(12)) {
            let by = Vec::from_iter(random.one_in(2).then_some(FieldRef::Topic));
            let query = Query { every_ms: Some(HOUR), by, ..aggregates("avg(temp),count") };
            // The first query finds the damage, and the second knows of it.
            let [found, expected] = [query.clone(), without_array(&query)].map(|query| {
                let disk = disk.fork(1);
                let store = open(&disk, None);
                disk.damage("series.redb", page * PAGE, Damage::Zeros);
                [(); 2]
                    .map(|()| Reader::new(&store, usize::MAX).native(&query))
                    .map(|(rows, report)| (rows, report.damaged))
            });
            assert_eq!(found, expected, "page {page}");
            damaged += found[0].1;
        }
        assert!(damaged > 0);
    });
}

/// Each device has a reading a minute.
fn regular_store(devices: u64, minutes: i64) -> SeriesStore {
    let (mut store, mut random) = (open(&SimDisk::new(1), None), Random::new(1));
    for device in 0..devices {
        for minute in 0..minutes {
            let payload = format!(r#"{{"temp":{},"noise":{}}}"#, random.below(40), random.next() >> 12);
            store.add(measured(device, ExactTime::of_ms(START + minute * MINUTE), &payload));
        }
        flush(&mut store, None);
    }
    store
}

#[test]
fn curves_by_topic_decode_each_chunk_once_and_take_few_bytes_a_row() {
    let store = regular_store(60, 1500);
    let chunks: u64 = store.series().map(|(_, series)| series.extent.chunks).sum();
    let query = Query { every_ms: Some(MINUTE), by: vec![FieldRef::Topic], ..aggregates("avg(temp)") };
    let mut reader = Reader::new(&store, usize::MAX);
    let (rows, report) = reader.native(&query);
    assert_eq!((report.chunks, report.readings), (chunks, 90_000));
    assert!(reader.memory.peak_bytes.get() < 16 * rows.len(), "{}", reader.memory.peak_bytes.get());

    let mut scarce = Reader::new(&store, 300_000);
    assert!(scarce.shortcuts(&query).stretches > 2);
    let (in_stretches, report) = scarce.native(&query);
    assert_same(&in_stretches, &rows, &query);
    assert_eq!(report.readings, 90_000);
}

#[test]
fn the_sweep_goes_on_from_the_stretch_with_a_very_large_extreme() {
    let mut store = regular_store(1, 6000);
    store.add(measured(0, ExactTime::of_ms(START + 5000 * MINUTE + 1), r#"{"temp":12345678901234567891}"#));
    let query = Query { every_ms: Some(MINUTE), ..aggregates("max(temp)") };
    assert!(Reader::new(&store, usize::MAX).shortcuts(&query).stretches > 0);
    let (rows, report) = ask(&store, &query);
    assert_eq!((&*rows[5000], report.readings), ("12345678901234567891", 6001));
    assert_same(&rows, &ask(&store, &without_array(&query)).0, &query);
}

#[test]
fn a_search_and_a_ranking_pass_chunks_without_a_candidate() {
    let store = regular_store(2, 3000);
    let chunks: u64 = store.series().map(|(_, series)| series.extent.chunks).sum();
    let mut reader = Reader::new(&store, usize::MAX);
    let query = Query { condition: Condition::parse("temp > 39").ok(), ..everything() };
    assert!(reader.shortcuts(&query).plain_chunks >= chunks);

    let snapshot = reader.snapshot(&everything()).unwrap().unwrap();
    let members: Vec<_> = snapshot.members().iter().collect();
    let mut scan = Scan::new(&snapshot, &mut reader);
    let ranking = gatewayd_series::Ranking { is_top: true, count: 1, keys: 0 };
    let (span, fields) = (ExactTime::MIN..ExactTime::MAX, [FieldRef::parse("noise").unwrap()]);
    ranking.run(&mut scan, &members, (&everything(), span), (&fields, 0), &mut |_, _| true).unwrap();
    assert!(shortcuts(&scan).plain_chunks >= chunks / 2);
}

#[test]
fn a_query_in_the_array_ends_when_its_client_is_gone() {
    let store = regular_store(2, 3000);
    let mut reader = Reader { patience: 5, ..Reader::new(&store, usize::MAX) };
    let query = Query { every_ms: Some(HOUR), ..aggregates("avg(temp)") };
    assert!(matches!(run(&query, &mut reader, &mut Rows::default()), Err(QueryError::Abandoned)));
    assert_eq!(reader.memory.bytes.get(), 0);
}
