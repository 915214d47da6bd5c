//! Payloads on their way through the staging log and the columns of chunks. The first byte of an input chooses how
//! many fields each object gains, and whether other series are there. Each further line is a payload.

use std::collections::BTreeMap;

use gatewayd_base::ids::RowKey;
use gatewayd_broker::{has_no_measurement, is_presence_word};
use gatewayd_series::{
    Aggregate, Condition, FlushTo, Origin, Query, Reading, Rules, Scan, SeriesOptions, SeriesStore, Start,
    StreamStart, ValueSource,
};
use gatewayd_test_support::disk::SimDisk;

use crate::examples::chosen;
use crate::parsers::{NOW, count_both_ways, count_results};

pub const NOW_MS: i64 = NOW.wall.0.cast_signed();
const READINGS_MAX: usize = 140;

/// A store with the collection `r`.
pub fn open(disk: &SimDisk) -> SeriesStore {
    let options = SeriesOptions {
        bytes_max: 64 << 20,
        reserve_free: 0,
        quarantine: false,
        collections: BTreeMap::from([("r".into(), Rules::default())]),
        start: Start::default(),
        seed: 1,
    };
    SeriesStore::open(disk.disk(), options).expect("the store opens").0
}

pub fn reading(received_at: i64, topic: &str, payload: &[u8]) -> Reading {
    let origin = Origin { topic: topic.into(), tags: Vec::new() };
    Reading {
        collection: "r".into(),
        received_at,
        origin,
        payload: payload.to_vec().into(),
        ..Reading::default()
    }
}

pub fn flush(store: &mut SeriesStore) {
    let all = FlushTo { collection: "r".into(), through: 0, row_key: RowKey(1) };
    store.flush(None, &[all]).expect("the disk works");
}

/// Reads the field `v` in each way that has a shortcut of its own. Returns the numbers of the results.
pub fn ask(store: &SeriesStore) -> Vec<usize> {
    let aggregates = |list: &[&str]| {
        list.iter().map(|text| Aggregate::read(text, None).expect("it is an aggregate")).collect()
    };
    let all = Query { collection: "r".into(), ..Query::default() };
    let recent = Query { since: Some(NOW_MS + 1500), until: Some(NOW_MS + 200_000), ..all.clone() };
    let search = Query { condition: Some(above_one()), ..all.clone() };
    let in_windows =
        Query { every_ms: Some(5000), aggregates: aggregates(&["min(v)", "avg(v)"]), ..recent.clone() };
    let queries = [
        Query { every_ms: Some(20_000), aggregates: aggregates(&["max(v)", "count"]), ..all.clone() },
        Query { aggregates: aggregates(&["max(v)", "sum(w)"]), ..all },
        Query { aggregates: aggregates(&["last(v)", "increase(v)", "time_avg(v)"]), ..in_windows.clone() },
        Query { condition: Some(above_one()), ..in_windows.clone() },
        Query { newest_first: true, ..recent },
        in_windows,
        search,
    ];
    queries.iter().map(|query| count_results(query, store)).collect()
}

fn above_one() -> Condition {
    Condition::parse("v > 1").expect("it is a condition")
}

/// After two flushes and a power cut, each payload is as it was.
pub fn round_trip(input: &[u8]) -> bool {
    let Some((choice, lines)) = input.split_first() else { return false };
    let fields: Vec<String> = (0..u32::from(choice / 2) * 3).map(|at| format!("\"f{at}\":{at},")).collect();
    let opening = format!("{{{}", fields.concat());
    let payloads: Vec<Vec<u8>> = lines
        .splitn(READINGS_MAX, |byte| *byte == b'\n')
        .map(|line| match line {
            [b'{', members @ ..] => [opening.as_bytes(), members].concat(),
            _ => line.to_vec(),
        })
        .collect();

    let disk = SimDisk::new(0);
    let mut store = open(&disk);
    let mut time_ms = NOW_MS;
    for half in payloads.chunks(payloads.len().div_ceil(2)) {
        for payload in half {
            time_ms += 1000;
            store.add(reading(time_ms, "a", payload));
        }
        // Among many series, readings are staged before they are packed.
        for other in 0..choice % 2 * 20 {
            store.add(reading(time_ms, &other.to_string(), b"1"));
        }
        flush(&mut store);
    }
    disk.cut_power();
    let mut store = open(&disk.reboot());

    let query = Query { collection: "r".into(), topic: Some("a".into()), ..Query::default() };
    let page = store.read_page(&query, StreamStart::First).expect("the readings can be read");
    assert_eq!(page.readings.len(), payloads.len());
    for (stored, sent) in page.readings.iter().zip(&payloads) {
        // Such an end marks the digests of a summary, which no reader gets.
        assert!(stored.payload[..] == sent[..] || sent.ends_with(b"\r\t\r}}"), "a payload has changed");
        // The broker reads the same payloads, to tell readings from birth messages.
        assert!(!is_presence_word(sent) || has_no_measurement(sent));
    }

    ask(&store);
    count_both_ways(above_one(), &store);
    let snapshot = store.take_snapshot(&query).expect("the disk works").expect("the collection is there");
    ValueSource::of(&mut Scan::new(&snapshot, &mut &store), &snapshot.members()[0])
        .expect("the readings can be read");

    // This skips the other columns.
    let aggregates = vec![Aggregate::read("max(v)", None).expect("it is an aggregate")];
    count_results(&Query { aggregates, ..query }, &store) > 0
}

pub fn examples() -> Vec<Vec<u8>> {
    let alike = b"{\"w\":1.5,\"v\":1}\n{\"w\":-70.25,\"v\":900}\n{\"w\":3e9,\"v\":2}\n{\"w\":0,\"v\":7}";
    let mixed = b"{\"v\":1,\"s\":\"on\"}\n21.5\n{\"o\":[true,null]}\n\xff\0";
    let stand_in = b"{\"value\":1}\nonline\n{\"v\":1}\n{\"v\":2}\n{\"v\":3}";
    let changes = b"{\"v\":1,\"w\":2}\n{\"w\":null}\n{\"w\":3,\"v\":4}\n{\"v\": 5, \"v\": \"6\"}\n{}";
    let nested =
        b"{\"v\":1,\"o\":[{\"a\":1},{\"b\":[]}]}\n{\"o\":[{\"b\":2}]}\n{\"o\":{\"a\":3}}\n{\"o\":[]}";
    chosen(&[
        (0, alike),
        (0, stand_in),
        (0, changes),
        (41, changes),
        (0, nested),
        (1, mixed),
        (254, mixed),
        (255, alike),
    ])
}
