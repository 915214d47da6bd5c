//! Devices whose payloads vary: their fields are known, and they cost their neighbours nothing.
//!
//! The oracle is what the generator has sent.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use gatewayd_series::{FieldRef, Gaps, Query, SeriesStore, copy};
use gatewayd_test_support::disk::{Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use crate::series_catalogue::{END, measured, reads_after_start, rebuild, records, with_records};
use crate::series_support::{DAY, HOUR, aggregates, ask, everything, flush, open};
use crate::series_sweeps::{Reader, pick};

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// It sends some of so many tags.
    Plc(u64),
    Nulls,
    Lorawan,
    /// Its names are addresses.
    Scanner,
    Waveform,
    /// Its names have other spellings, and it sends texts in between.
    Odd,
}

fn object(members: &BTreeMap<String, u64>) -> String {
    let members: Vec<String> = members.iter().map(|(name, value)| format!(r#""{name}":{value}"#)).collect();
    format!("{{{}}}", members.join(","))
}

/// A payload, and the names and values of some of its numbers.
fn draw(kind: Kind, random: &mut Random) -> (String, Vec<(String, u64)>) {
    let mut value = || random.below(1 << 20);
    let of_members = |members: BTreeMap<String, u64>| (object(&members), members.into_iter().collect());
    let one = value();
    match kind {
        Kind::Plc(tags) => of_members((0..10).map(|_| (format!("tag{}", value() % tags), value())).collect()),
        Kind::Scanner => {
            of_members((0..10).map(|_| (format!("x{:05x}{:05x}", value(), value()), one)).collect())
        }
        Kind::Nulls => {
            let member = |at| format!(r#""f{at}":{}"#, if value() % 20 == 0 { "null" } else { "7" });
            (
                format!(r#"{{{},"n":{one}}}"#, Vec::from_iter((0..12).map(member)).join(",")),
                vec![("n".into(), one)],
            )
        }
        Kind::Lorawan => {
            let last = value() % 20;
            let gateway =
                |_| format!(r#"{{"rssi":{one}{}}}"#, if value() % 2 == 0 { r#","at":{}"# } else { "" });
            let gateways = Vec::from_iter((0..=last).map(gateway)).join(",");
            (format!(r#"{{"rx":[{gateways}],"object":{{"t":{one}}}}}"#), vec![("object.t".into(), one)])
        }
        Kind::Waveform => (format!(r#"{{"w":[{}{one}]}}"#, "1,".repeat(300)), vec![("w[300]".into(), one)]),
        Kind::Odd => {
            let forms = [
                (r#"{"a":{"b.c":N}}"#, "a.b.c"),
                (r#"{"\u0070":[0,N]}"#, "p.01"),
                (r#"{"q[1]_min":N}"#, "q.1_min"),
                (r#"{"m":[{"id":"x","v":N}]}"#, "m[id=x].v"),
                (r#"{"s[n = 'x'].v":N}"#, "s[n=x].v"),
                (r#"{"d":[[[[N]]]]}"#, "d[0][0][0][0]"),
                ("[1,[N]]", "payload[1][0]"),
                ("offline", ""),
                ("{broken", ""),
            ];
            let (form, name) = pick(random, &forms);
            (
                form.replace('N', &one.to_string()),
                Vec::from_iter((!name.is_empty()).then(|| (name.into(), one))),
            )
        }
    }
}

/// The answer without white space.
fn influx(store: &SeriesStore, statement: &str) -> String {
    Reader::new(store, u64::MAX).influx(statement).split_whitespace().collect()
}

/// The chunks that a meter's newest value takes, with or without its neighbours.
fn chunks_for_meter(store: &SeriesStore, topic: Option<&str>) -> u64 {
    let query = Query { topic: topic.map(Into::into), by: vec![FieldRef::Topic], ..aggregates("last(kw)") };
    let (rows, report) = ask(store, &query);
    assert_eq!(rows.iter().filter(|row| *row == "42").count(), 1);
    report.chunks
}

#[test]
fn every_last_value_is_found_and_a_neighbour_reads_no_history() {
    let all = [
        Kind::Plc(200),
        Kind::Plc(2000),
        Kind::Nulls,
        Kind::Lorawan,
        Kind::Scanner,
        Kind::Waveform,
        Kind::Odd,
    ];
    Seeds::new(0..effort(2, 10)).run(|seed| {
        let (mut disk, mut random) = (SimDisk::new(seed), Random::new(seed));
        let mut store = open(&disk, None);
        // More than 16 series are staged before they are packed.
        let kinds: Vec<Kind> =
            (0..[7, 21][usize::from(seed % 2 == 1)]).map(|at| all[at % all.len()]).collect();
        let step_ms = pick(&mut random, &[10_000, HOUR / 4, 5 * HOUR]);
        let mut last = BTreeMap::new();
        let mut time_ms = END - 900 * step_ms;
        for round in 0..6 {
            for _ in 0..if round == 0 { 300 } else { random.below(100) } {
                time_ms += step_ms;
                store.add(measured("meter", time_ms, r#"{"kw":42}"#));
                for (device, kind) in kinds.iter().enumerate() {
                    let (payload, numbers) = draw(*kind, &mut random);
                    store.add(measured(&format!("d{device}"), time_ms, &payload));
                    last.extend(numbers.into_iter().map(|(name, value)| ((device, name), value)));
                }
            }
            match if round == 0 { 1 } else { random.below(4) } {
                0 => flush(&mut store, None),
                1 => {
                    flush(&mut store, None);
                    store.close().unwrap();
                    store = open(&disk, None);
                }
                2 => {
                    flush(&mut store, None);
                    disk = with_records(&disk, &records(&disk), false);
                    store = open(&disk, None);
                    assert!(store.is_rebuilding());
                    rebuild(&mut store);
                }
                _ => {}
            }

            for ((device, name), value) in &last {
                if random.one_in(if name.starts_with(['t', 'x']) { 400 } else { 1 }) {
                    let query = Query {
                        topic: Some(format!("d{device}").into()),
                        ..aggregates(&format!("last({name})"))
                    };
                    assert_eq!(ask(&store, &query).0, [value.to_string()], "{name} of {:?}", kinds[*device]);
                }
            }
            // A series whose newest payload is not in memory takes one chunk to give its row.
            let chunks = chunks_for_meter(&store, None) - chunks_for_meter(&store, Some("meter"));
            assert!(chunks <= kinds.len() as u64, "{chunks} chunks");
            let reads = |condition: &str| {
                let before = disk.reads();
                let statement = format!("SELECT last(kw) FROM readings {condition} GROUP BY topic");
                assert!(influx(&store, &statement).contains(",42]"));
                disk.reads() - before
            };
            assert!(reads("WHERE topic = 'meter'") >= reads(""));
        }
        assert_eq!(copy::verify(&disk.copy(0).disk(), 1 << 20).unwrap().1, [""; 0]);
    });
}

/// A PLC that sends all its 200 tags once, and then a few of the first 150.
fn plc_disk(readings: i64, with_others: bool) -> SimDisk {
    let (disk, mut random) = (SimDisk::new(1), Random::new(1));
    let mut store = open(&disk, None);
    let tags: Vec<String> = (0..200).map(|tag| format!(r#""tag{tag}":{tag}"#)).collect();
    let others = if with_others { r#","name":"press","tripped":false"# } else { "" };
    store.add(measured("plc", END - (readings + 1) * HOUR / 4, &format!("{{{}{others}}}", tags.join(","))));
    for at in 0..readings {
        let mut payload = draw(Kind::Plc(150), &mut random).0;
        if with_others && at % 9 == 0 {
            payload = payload.replace('}', r#","spare":null}"#);
        }
        store.add(measured("plc", END - (readings - at) * HOUR / 4, &payload));
    }
    flush(&mut store, None);
    store.close().unwrap();
    disk
}

#[test]
fn all_tags_of_a_device_that_reports_changes_are_listed() {
    for with_others in [false, true] {
        let store = open(&plc_disk(3000, with_others), None);
        let ask = |statement| influx(&store, statement);
        let keys = ask("SHOW FIELD KEYS");
        assert_eq!(keys.matches(r#""float"]"#).count(), 200, "{keys}");
        for other in [r#"["name","string"]"#, r#"["tripped","boolean"]"#] {
            assert_eq!(keys.contains(other), with_others, "{keys}");
        }
        assert!(!keys.contains("spare"));
        let last = ask("SELECT last(*) FROM readings");
        assert!(last.matches("last_tag").count() == 200 && last.contains(",199,"), "{last}");
        assert!(ask("SELECT last(tag177) FROM readings").contains(",177]"));
        assert_eq!(ask("SELECT * FROM readings LIMIT 1").matches("\"tag").count(), 200);
    }
}

#[test]
fn the_fields_of_payloads_that_are_stored_whole_are_listed() {
    let tags: Vec<String> = (0..80).map(|tag| format!(r#""tag{tag}":{tag}"#)).collect();
    // After one full report, most names have come only once. The other device has a name twice.
    for (full, change) in
        [(tags.join(","), r#""kw":1"#), (r#""t":1,"t":2,"tag79":79"#.into(), r#""t":1,"t":2"#)]
    {
        let mut store = open(&SimDisk::new(1), None);
        for at in 0..70 {
            let members = if at == 0 { &full } else { change };
            store.add(measured("plc", END - HOUR + at, &format!("{{{members}}}")));
        }
        flush(&mut store, None);
        assert!(influx(&store, "SHOW FIELD KEYS").contains(r#"["tag79","float"]"#), "{change}");
        assert!(influx(&store, "SELECT last(*) FROM readings").contains(",79"), "{change}");
    }
}

#[test]
fn late_readings_between_the_stored_ones_hide_no_field() {
    for is_flushed in [false, true] {
        let mut store = open(&SimDisk::new(1), None);
        store.add(measured("meter", END - 2 * DAY, r#"{"kwh":42}"#));
        flush(&mut store, None);
        for offset_ms in [0, 1000] {
            for minute in 0..100 {
                store.add(measured("meter", END - 2 * HOUR + minute * 60_000 + offset_ms, r#"{"kw":1}"#));
            }
            if offset_ms == 0 || is_flushed {
                flush(&mut store, None);
            }
        }
        assert!(influx(&store, "SHOW FIELD KEYS").contains(r#"["kwh","float"]"#), "{is_flushed}");
        assert!(influx(&store, "SELECT last(*) FROM readings").contains(",42"), "{is_flushed}");
    }
}

#[test]
fn a_boolean_is_listed_however_seldom_it_is_not_null() {
    Seeds::new(0..effort(12, 100)).run(|seed| {
        let mut random = Random::new(seed);
        let mut store = open(&SimDisk::new(seed), None);
        // The other members decide how the payloads are stored: with one skeleton, as fragments, or as tracks.
        let others = |random: &mut Random| -> Vec<u64> {
            match seed % 6 {
                0 => vec![0],
                1 => vec![random.below(2)],
                2 => vec![random.below(3), 3 + random.below(3)],
                3 => (0..8).map(|at| 1000 * at + random.below(1000)).collect(),
                4 => (0..300).collect(),
                _ => (random.below(2)..300).collect(),
            }
        };
        let mut has_boolean = [false; 5];
        for offset_ms in [0, 1000, 2000] {
            for minute in 0..random.below(60).cast_signed() + 1 {
                let mut members: Vec<String> =
                    others(&mut random).iter().map(|tag| format!(r#""number{tag}":1"#)).collect();
                for (flag, has_boolean) in has_boolean.iter_mut().enumerate() {
                    let is_set = flag > 0 && random.one_in(60);
                    *has_boolean |= is_set;
                    let word = if is_set { pick(&mut random, &["true", "false"]) } else { "null" };
                    members.push(format!(r#""flag{flag}":{word}"#));
                }
                let payload = format!("{{{}}}", members.join(","));
                store.add(measured("pump", END - 2 * HOUR + minute * 60_000 + offset_ms, &payload));
            }
            if random.one_in(2) {
                flush(&mut store, None);
            }

            let keys = influx(&store, "SHOW FIELD KEYS");
            let listed = [0, 1, 2, 3, 4].map(|flag| keys.contains(&format!(r#"["flag{flag}","boolean"]"#)));
            assert_eq!(listed, has_boolean, "at {offset_ms}");
        }
    });
}

#[test]
fn a_rare_boolean_hides_no_older_number_of_its_field() {
    for names in [&["t"][..], &["a", "b", "c"]] {
        let mut store = open(&SimDisk::new(1), None);
        store.add(measured("pump", END - 2 * DAY, r#"{"v":21.5}"#));
        for (at, name) in (0..1100).zip(names.iter().cycle()) {
            let word = if at == 1090 { "false" } else { "null" };
            store.add(measured("pump", END - HOUR + at * 1000, &format!(r#"{{"{name}":1,"v":{word}}}"#)));
        }
        flush(&mut store, None);
        assert!(influx(&store, "SELECT v FROM readings").contains(",21.5]"), "{names:?}");
        let listed = if names.len() > 1 { r#"["v","float"]"# } else { r#"["v","boolean"]"# };
        assert!(influx(&store, "SHOW FIELD KEYS").contains(listed), "{names:?}");
    }
}

#[test]
fn late_readings_do_not_hide_that_a_device_reports_changes() {
    let mut store = open(&SimDisk::new(1), None);
    let change = |minute: i64, offset_ms| {
        measured("plc", END - DAY + minute * 60_000 + offset_ms, &format!(r#"{{"tag{}":1}}"#, minute % 3))
    };
    store.add(measured("plc", END - 2 * DAY, r#"{"recipe":"rye"}"#));
    for minute in 0..1200 {
        store.add(change(minute, 0));
    }
    flush(&mut store, None);
    for minute in 600..1200 {
        store.add(change(minute, 1000));
    }
    assert!(influx(&store, "SHOW FIELD KEYS").contains(r#"["recipe","string"]"#));
}

#[test]
fn an_old_reading_that_arrives_among_new_ones_changes_no_type() {
    let mut store = open(&SimDisk::new(1), None);
    for at in 0..1500 {
        store.add(measured("pump", END - 6 * HOUR + at * 10_000, r#"{"state":"on"}"#));
    }
    flush(&mut store, None);
    store.add(measured("pump", END - 5 * DAY, r#"{"state":1}"#));
    for at in 0..3 {
        store.add(measured("pump", END - HOUR + at, r#"{"state":"off"}"#));
    }
    assert!(influx(&store, "SELECT last(state) FROM readings").contains(r#""off""#));
}

#[test]
fn tags_from_long_ago_leave_room_for_the_fields_that_devices_send_now() {
    let mut store = open(&SimDisk::new(1), None);
    let tags = (0..1200).map(|tag| (format!("tag{tag:04}"), tag));
    store.add(measured("a", END - HOUR - 1, &object(&tags.collect())));
    for at in 0..1100 {
        store.add(measured("a", END - HOUR + at, &format!(r#"{{"tag{}":1}}"#, 1190 + at % 10)));
    }
    store.add(measured("meter", END - HOUR, r#"{"kw":42,"state":"on"}"#));
    flush(&mut store, None);

    let keys = influx(&store, "SHOW FIELD KEYS");
    for field in ["kw", "tag1199", "tag0000"] {
        assert!(keys.contains(&format!(r#"["{field}","float"]"#)), "{field}");
    }
    assert!(influx(&store, "SELECT last(*) FROM readings GROUP BY topic").contains(",42,"));
    assert!(influx(&store, "SELECT mean(tag1199), mean(state) FROM readings").contains("needsnumbers"));
}

#[test]
fn the_last_values_of_such_a_device_cost_the_same_whatever_its_history() {
    let [short, long] = [4000, 12_000].map(|readings| plc_disk(readings, false));
    for statement in ["SELECT last(*) FROM readings", "SELECT last(tag177) FROM readings", "SHOW FIELD KEYS"]
    {
        let [short, long] = [&short, &long].map(|disk| reads_after_start(disk, statement));
        assert!(long <= short + 3, "{statement}: {long} reads against {short}");
    }
}

#[test]
fn tags_that_come_and_go_change_the_record_about_once_a_day() {
    let (disk, mut random) = (SimDisk::new(1), Random::new(1));
    let mut store = open(&disk, None);
    let mut versions = Vec::new();
    for hour in 0..8 * 24 {
        for minute in 0..30 {
            let time_ms = END - 9 * DAY + hour * HOUR + minute * 120_000;
            store.add(measured("plc", time_ms, &draw(Kind::Plc(600), &mut random).0));
        }
        flush(&mut store, None);
        versions.extend((hour >= 2 * 24).then(|| records(&disk)));
        versions.dedup();
    }
    assert!(versions.len() <= 2 * 6, "{} versions in six days", versions.len());
}

#[test]
fn names_beyond_the_room_hide_no_field_and_cost_a_neighbour_nothing() {
    let disk = SimDisk::new(1);
    let mut store = open(&disk, None);
    let name = |device: i64, tag: i64| format!("hall{device}_{}{tag}", "motor_".repeat(30));
    for device in 0..8 {
        for at in 0..40 {
            let members = (0..50).map(|tag| (name(device, at * 50 + tag), tag.cast_unsigned()));
            let payload = object(&members.collect());
            store.add(measured(&format!("d{device}"), END - HOUR + at, &payload));
        }
        flush(&mut store, None);
    }
    store.add(measured("meter", END - HOUR, r#"{"kw":42}"#));
    flush(&mut store, None);
    store.close().unwrap();

    let bytes: usize = records(&disk).iter().map(|(_, record)| record.as_ref().unwrap().len()).sum();
    assert!((1 << 20..2 << 20).contains(&bytes), "{bytes}");
    assert_eq!(reads_after_start(&disk, "SELECT last(kw) FROM readings GROUP BY topic"), 0);
    let store = open(&disk, None);
    for field in [name(0, 0), name(0, 1999), name(7, 0), name(7, 1999)] {
        assert_eq!(ask(&store, &aggregates(&format!("count({field})"))).0, ["1"], "{field}");
    }
    assert_eq!(copy::verify(&disk.copy(0).disk(), 1 << 20).unwrap().1, [""; 0]);
}

#[test]
fn a_long_history_of_changes_has_no_notice_of_omitted_fields() {
    let store = open(&plc_disk(30_000, true), None);
    let (gaps, query) = (Gaps::default(), everything());
    let mut source = &store;
    let mut source = gaps.watch(&mut source);
    let snapshot = gatewayd_series::Source::snapshot(&mut source, &query).unwrap().unwrap();
    let members = Vec::from_iter(snapshot.members());
    let mut scan = gatewayd_series::Scan::new(&snapshot, &mut source);
    let mut notices_without = |omitted: &[&str]| {
        let (span, is_column) = (query.exact_span(), |name: &str| !omitted.contains(&name));
        gatewayd_series::report_omitted_field(&mut scan, &members, &query, span, usize::MAX, &is_column)
            .unwrap();
        gaps.notices().map(|notices| notices.to_header()).unwrap_or_default()
    };
    assert_eq!([notices_without(&[]), notices_without(&["spare"])], ["", ""]);
    assert!(notices_without(&["spare", "tripped"]).contains("tripped"));
}
