//! Payloads on their way through the staging log and the columns of chunks. The first byte of an input chooses how
//! many fields each object gains, and whether other series are there. Each further line is a payload.

use std::collections::BTreeMap;

use gatewayd_base::ids::RowKey;
use gatewayd_series::{
    Aggregate, FlushTo, Intake, Origin, Query, Reading, Rules, SeriesOptions, SeriesStore, Start,
    StreamPages, StreamStart,
};
use gatewayd_test_support::disk::SimDisk;

use crate::examples::chosen;
use crate::parsers::{NOW, count_results};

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
    }

    // This skips the other columns.
    let aggregates = vec![Aggregate::read("max(v)", None).expect("it is an aggregate")];
    count_results(&Query { aggregates, ..query }, &store) > 0
}

pub fn examples() -> Vec<Vec<u8>> {
    let alike = b"{\"w\":1.5,\"v\":1}\n{\"w\":-70.25,\"v\":900}\n{\"w\":3e9,\"v\":2}\n{\"w\":0,\"v\":7}";
    let mixed = b"{\"v\":1,\"s\":\"on\"}\n21.5\n{\"o\":[true,null]}\n\xff\0";
    chosen(&[(0, alike), (1, mixed), (254, mixed), (255, alike)])
}
