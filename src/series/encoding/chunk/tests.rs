//! Chunks give back what went in, notice damage and stay small.

use bytes::Bytes;
use gatewayd_base::random::Random;

use super::*;
use crate::encoding::column::TEXT_BYTES_MAX;
use crate::terms::value::Field;

fn row(time: i64, payload: &str) -> Row {
    Row {
        time,
        payload: Bytes::copy_from_slice(payload.as_bytes()),
        offset: time.cast_unsigned() << 10,
        ..Row::default()
    }
}

fn below(random: &mut Random, bound: u64) -> usize {
    usize::try_from(random.below(bound)).unwrap()
}

/// A JSON text of any form.
fn document(random: &mut Random, depth: u64) -> String {
    let space = ["", " ", "\n\t"][below(random, 3)];
    match random.below(if depth == 0 { 5 } else { 8 }) {
        0 => format!("{}", random.below(1000)),
        1 => format!("{:.2}", random.below(100_000) as f64 / 100.0),
        2 => ["true", "false", "null", "-0", "1e-7", "12345678901234567890123"][below(random, 6)].to_owned(),
        3 => format!("\"{}\"", ["on", "off", "a\\\"b", "\\u00e9", "\u{e9}", ""][below(random, 6)]),
        4 => format!("\"2026-11-29T{:02}:00Z\"", random.below(24)),
        5 => {
            let items: Vec<_> = (0..random.below(3)).map(|_| document(random, depth - 1)).collect();
            format!("[{space}{}]", items.join(", "))
        }
        _ => {
            let names = ["value", "unit", "a.b", "_topic", "value"];
            let members: Vec<_> = (0..random.below(4))
                .map(|_| {
                    let name = names[below(random, 5)];
                    format!("\"{name}\":{space}{}", document(random, depth - 1))
                })
                .collect();
            format!("{{{}{space}}}", members.join(","))
        }
    }
}

#[test]
fn any_readings_come_back_byte_for_byte() {
    let mut random = Random::new(11);
    for round in 0..100u64 {
        let mut time = random.below(1 << 41).cast_signed();
        let rows: Vec<Row> = (0..random.below(300))
            .map(|_| {
                time += random.below(if round % 3 == 0 { 2 } else { 100_000 }).cast_signed();
                let payload = match random.below(12) {
                    0 => (0..random.below(40)).map(|_| (random.next() & 0xff) as u8).collect::<Vec<_>>(),
                    1 => b"{\"value\": NaN}".to_vec(),
                    2..=6 => {
                        format!("{{\"value\": {}.{}, \"unit\": \"C\"}}", random.below(40), random.below(10))
                            .into_bytes()
                    }
                    _ => document(&mut random, 3).into_bytes(),
                };
                let identity = (round % 5 == 0).then(|| Bytes::from(format!("t{}", random.below(9))));
                let noise = if random.below(9) <= round % 9 { random.below(5000) } else { 0 };
                let (offset, measured) = ((time.cast_unsigned() << 10) + noise, random.below(8) < round % 9);
                let fraction_ns =
                    u32::try_from(random.below(1 + round % 4 * 300) * (1 + round % 5 / 4 * 999)).unwrap();
                let revises = if round % 7 == 0 { random.below(2) * (offset / 2) } else { 0 };
                let freshness = Freshness::from_code(random.below(1 + round % 3).cast_signed());
                Row {
                    time,
                    fraction_ns,
                    offset,
                    revises,
                    measured,
                    freshness,
                    payload: payload.into(),
                    identity,
                }
            })
            .collect();
        let estimated = (round % 7 == 0).then_some(3);
        let mut back = Vec::new();
        for packed in pack(&rows, estimated) {
            assert_eq!(summary(&packed.bytes), Some(packed.summary));
            assert!(
                packed.bytes.len() <= capacity(&packed.bytes).bytes_max() || packed.summary.readings == 1
            );
            let chunk = Chunk::read(packed.start, &packed.bytes).expect("it was just packed");
            assert_eq!(chunk.estimated, estimated);
            back.extend(chunk.rows());
        }
        assert_eq!(back, rows);
    }
}

fn assert_come_back(rows: &[Row]) {
    let read = |packed: Packed| Chunk::read(packed.start, &packed.bytes).expect("it was just packed").rows();
    assert!(pack(rows, None).into_iter().flat_map(read).eq(rows.iter().cloned()));
}

#[test]
fn one_padded_payload_leaves_its_neighbours_readable() {
    let mut rows: Vec<Row> = (0..4000).map(|time| row(time, r#"{"a":1}"#)).collect();
    rows[0] = row(0, &format!(r#"{{"b":1,{}"a":1}}"#, " ".repeat(6000)));
    assert_come_back(&rows);
}

#[test]
fn a_reading_beyond_the_bound_of_texts_comes_back() {
    assert_come_back(&[Row { payload: vec![0xff; TEXT_BYTES_MAX + 1].into(), ..Row::default() }]);
}

#[test]
fn damage_is_noticed() {
    let rows: Vec<Row> = (0..100).map(|n| row(n * 1000, &format!("{{\"v\":{n}.5}}"))).collect();
    let packed = pack(&rows, None).remove(0);
    for at in 0..packed.bytes.len() {
        for bit in 0..8 {
            let mut bytes = packed.bytes.clone();
            bytes[at] ^= 1 << bit;
            assert!(Chunk::read(packed.start, &bytes).is_none(), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn bytes_with_a_right_checksum_that_are_no_chunk_are_survived() {
    let rows: Vec<Row> = (0..40).map(|n| row(n, &document(&mut Random::new(n.cast_unsigned()), 3))).collect();
    let packed = pack(&rows, Some(1)).remove(0);
    let mut random = Random::new(12);
    for _ in 0..5_000 {
        let mut bytes = packed.bytes.clone();
        for _ in 0..=random.below(3) {
            let at = HEAD + below(&mut random, (bytes.len() - HEAD) as u64);
            bytes[at] = (random.next() & 0xff) as u8;
        }
        let crc = crc32fast::hash(&bytes[HEAD..]).to_le_bytes();
        bytes[1..HEAD].copy_from_slice(&crc);
        if let Some(chunk) = Chunk::read(0, &bytes) {
            let located = chunk.payloads.locate(&Path::parse("value").unwrap());
            for at in 0..chunk.len() {
                chunk.payload(at, &mut Vec::new());
                chunk.payloads.field(at, &located, &Path::parse("value").unwrap());
            }
        }
    }
}

#[test]
fn fields_are_read_from_columns_and_from_whole_documents() {
    let path = Path::parse("value").unwrap();
    let rows = [row(0, "{\"value\": 27.3, \"unit\": \"C\"}"), row(1, "{\"value\": \"x\"}"), row(2, "18.9")];
    let chunk = Chunk::of(&rows, None);
    let located = chunk.payloads.locate(&path);
    assert_eq!(chunk.payloads.field(0, &located, &path), Some(Field::Number(27.3)));
    assert_eq!(chunk.payloads.field(1, &located, &path), Some(Field::Text("x".into())));
    assert_eq!(chunk.payloads.field(2, &located, &path), None);
    let payload = Path::parse("payload").unwrap();
    let located = chunk.payloads.locate(&payload);
    assert_eq!(chunk.payloads.field(2, &located, &payload), Some(Field::Number(18.9)));
    let large = format!("{{\"value\": 5, \"many\": [{}0]}}", "0,".repeat(300));
    let chunk = Chunk::of(&[row(0, &large), row(1, "no json")], None);
    let located = chunk.payloads.locate(&path);
    assert_eq!(chunk.payloads.field(0, &located, &path), Some(Field::Number(5.0)));
    let located = chunk.payloads.locate(&payload);
    assert_eq!(chunk.payloads.field(1, &located, &payload), Some(Field::Text("no json".into())));
}

/// Bytes a reading, without the page it lies in, of the kinds of streams that the note measured.
#[test]
fn ordinary_streams_are_small() {
    let mut random = Random::new(13);
    let mut value = 215i64;
    let mut at = 1_764_000_000_000i64;
    let mut stream = |make: &mut dyn FnMut(&mut Random) -> String| {
        let rows: Vec<Row> = (0..4096)
            .map(|_| {
                at += 980 + random.below(41).cast_signed();
                row(at, &make(&mut random))
            })
            .collect();
        let bytes: usize = pack(&rows, None).iter().map(|packed| packed.bytes.len()).sum();
        bytes as f64 / 4096.0
    };
    let temperature = stream(&mut |random| {
        value += random.below(3).cast_signed() - 1;
        format!("{{\"value\": {}.{}, \"unit\": \"C\"}}", value / 10, value % 10)
    });
    let power =
        stream(&mut |random| format!("{{\"w\": {:.2}}}", 1500.0 + random.below(40_000) as f64 / 100.0));
    let status =
        stream(&mut |random| format!("{{\"s\": \"{}\"}}", if random.below(50) == 0 { "fail" } else { "ok" }));
    assert!(temperature < 1.2, "{temperature}");
    assert!(power < 3.0, "{power}");
    assert!(status < 1.1, "{status}");
}

#[test]
fn the_offsets_of_a_burst_and_of_a_backlog_take_less_than_a_bit() {
    let mut random = Random::new(14);
    // One of ten topics that take turns, at 137 readings a millisecond.
    let burst = |n: u64| Row { offset: ((n / 137) << 10) + n % 137, ..row((n / 137).cast_signed(), "1") };
    let backlog = |n: u64| Row {
        offset: (1 << 50) + n,
        measured: true,
        ..row((n * 1000 + random.below(900)).cast_signed(), "1")
    };
    for rows in [(0..40_000).step_by(10).map(burst).collect::<Vec<_>>(), (0..4000).map(backlog).collect()] {
        let (chunk, mut bytes) = (Chunk::of(&rows, None), Vec::new());
        chunk.stamps.put(&mut bytes, &chunk.times);
        assert!(bytes.len() < 200, "{}", bytes.len());
        let stored = stamps::Stored::read(&mut Reader::new(&bytes)).unwrap();
        assert_eq!(stored.decode(&chunk.times), Some(chunk.stamps));
    }
}
