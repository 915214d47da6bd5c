//! Every parser takes time in proportion to its input, however awkward that is.
//!
//! The times are CPU times of the test's thread, so other processes do not count.

use std::hint::black_box;
use std::io;
use std::path::{Path as FilePath, PathBuf};
use std::time::Duration;

use gatewayd_auth::{Acl, Identity, Shown, Users};
use gatewayd_base::message::Message;
use gatewayd_base::time::Now;
use gatewayd_base::topic::TopicFilter;
use gatewayd_cli::{MosquittoImport, import_mosquitto};
use gatewayd_codec::amqp10::Sections;
use gatewayd_codec::amqp091::FieldTable;
use gatewayd_codec::mqtt::{self, ProtocolVersion};
use gatewayd_codec::websocket;
use gatewayd_config::{Config, ConfigSource};
use gatewayd_gateway::mosquitto_db;
use gatewayd_host::terminal::Io;
use gatewayd_http::query_string::pairs;
use gatewayd_influx as influx;
use gatewayd_ingest::route::{Filter, Path, PayloadFormat, Route};
use gatewayd_ingest::{Collector, Taken};
use gatewayd_protocols::stream;
use gatewayd_series::{Condition, Query, QueryError, Snapshot, Source};
use gatewayd_test_support::effort;
use rustix::time::{ClockId, clock_gettime};

/// Ten times the input takes a linear parser ten times as long, and a quadratic one a hundred times.
const RATIO_MAX: u32 = 35;
/// A disturbance only adds time, so one measurement within the ratio is enough.
const ATTEMPTS: usize = 5;
/// A time that is too short to compare.
const NOISE: Duration = Duration::from_micros(20);

/// A name, a parser, its input for a number of repeats, and the smaller number of repeats.
type Case = (&'static str, fn(&[u8]), fn(usize) -> Vec<u8>, usize);

const CASES: &[Case] = &[
    ("CSV: blanks and quotes", csv, |n| join("a\n", " \"\"", n, ""), 1000),
    ("CSV: blanks, then quotes", csv, |n| join(&format!("a\nx{}", " ".repeat(n)), "\" ", n, ""), 1000),
    ("CSV: empty lines", csv, |n| join("a,b\n", " \n", n, "1,2"), 1000),
    ("CSV: a long name", csv, |n| join(&"a".repeat(n), "\n1", n, ""), 1000),
    ("CSV: titles", csv, |n| join("", "title\n", n, "a,b\n1,2"), 300),
    ("CSV: comments", csv, |n| join("", "#a\r", n, "1,2"), 300),
    ("CSV: open quotes", csv, |n| join("a,b\n", "1,\"x\n", n, ""), 300),
    ("CSV: quotes over many lines", csv, |n| join("a,b\n\"", "\n\",\"", n, ""), 80),
    ("CSV: equal names", csv, |n| join(&"a,".repeat(n), "\n1,", 1, ""), 80),
    ("CSV: repeated headers", csv, |n| join("a,b\n1,2\n", "b,a\n", n, ""), 200),
    ("CSV: groups of thousands", csv, |n| join("a;b\n1", ".234", n, ",5;1"), 1000),
    ("CSV: invalid bytes", csv, |n| [&b"a\n"[..], &b"\xb0".repeat(n)].concat(), 1000),
    ("CSV: UTF-16", csv, |n| [&b"\xff\xfea\0\n\0"[..], &b"b\0".repeat(n)].concat(), 1000),
    (
        "CSV: the hour that comes twice",
        csv,
        |n| join("ts\n", "26.10.2025 02:30\n26.10.2025 00:00\n", n, ""),
        50,
    ),
    ("SenML: records", senml, |n| join("[", "{\"n\":\"a\",\"v\":1},", n, "{}]"), 100),
    (
        "SenML: a long base name",
        senml,
        |n| join(&format!("[{{\"bn\":\"{}\"}}", "a".repeat(n)), ",{\"v\":1}", n, "]"),
        2000,
    ),
    (
        "SenML: a long base value",
        senml,
        |n| join(&format!("[{{\"bn\":\"a\",\"bv\":0.{}}}", "1".repeat(10 * n)), ",{\"v\":1}", n, "]"),
        200,
    ),
    ("JSON: lines", json, |n| join("", "{}\n", n, ""), 300),
    ("JSON: commas in texts", json, |n| join("[", "\"1,a1,2\" ,", n, "1]"), 300),
    (
        "Sparkplug: templates",
        sparkplug,
        |n| b"\x12\x0d\x0a\x01t\x92\x01\x07\x12\x05\x0a\x01m\x50\x05".repeat(n),
        200,
    ),
    ("lines: open quotes", lines, |n| join("", "m a=\"\n", n, ""), 300),
    ("lines: texts over many lines", lines, |n| join("m a=\"", "\n\",k=\" a=\",b=\"\",c=\"", n, ""), 200),
    ("lines: escapes", lines, |n| join("m", "\\ \\,", n, " v=1"), 1000),
    ("lines: tags", lines, |n| join("m", &numbered(",t#=1", n), 1, " v=1"), 300),
    ("lines: a write", write, |n| join("", "m v=\n", n, ""), 300),
    ("lines: measurements for the ACL", measurements, |n| join("", " \n\\", n, ""), 300),
    ("JSON: brackets", json, |n| join("", "[", n, ""), 1000),
    ("JSON: escapes", json, |n| join("{\"", "\\u0074", n, "\":1}"), 1000),
    ("JSON: repeated times", json, |n| join("{", "\"ts\":1,", n, "\"v\":1}"), 300),
    ("JSON: a long time", json, |n| join("{\"ts\":", "1", n, "}"), 1000),
    (
        "JSON: overridden members",
        json,
        |n| join(&format!("{{{}\"list\":[", "\"value\":1,".repeat(n)), "1,", n, "1]}"),
        300,
    ),
    (
        "JSON: shared members",
        json,
        |n| join(&format!("{{{}\"list\":[", numbered("\"m#\":1,", n)), "1,", n, "1]}"),
        50,
    ),
    ("CBOR: chunks", cbor, |n| [&b"\x7f"[..], &b"\x61a".repeat(n), b"\xff"].concat(), 1000),
    ("CBOR: tags", cbor, |n| [&[0xc2; 90][..], b"\x5f", &b"\x41a".repeat(n), b"\xff"].concat(), 1000),
    ("CBOR: keys", cbor, |n| [&b"\xbf"[..], &b"\x01\x01".repeat(n), b"\xff"].concat(), 500),
    ("Sparkplug: aliases", sparkplug, |n| b"\x12\x04\x10\x07\x50\x05".repeat(n), 300),
    ("InfluxQL: statements", influxql, |n| join("", "SHOW SERIES WITH MEASUREMENT = a;", n, "!"), 100),
    ("InfluxQL: comments", influxql, |n| join("SHOW ", "/**/--\n", n, "!"), 300),
    ("InfluxQL: alternatives", influxql, |n| join("SELECT a FROM b WHERE a=1", " OR a=1", n, "!"), 50),
    ("InfluxQL: a pattern", influxql, |n| join("SELECT a FROM /", "a|", n, "b/!"), 300),
    ("--where: quotes", condition, |n| join("a = '", "''", n, ""), 200),
    ("--where: alternatives", condition, |n| join("a", " or a", n, ""), 80),
    ("SQL: quotes", sql, |n| join("a = '", "''", n, "'"), 200),
    ("SQL: a pattern", sql, |n| join("a LIKE '", "%_", n, "'"), 200),
    ("path", |input| drop(black_box(Path::parse(text(input)))), |n| join("a", "[0]", n, ""), 1000),
    (
        "topic filter",
        |input| assert!(black_box(TopicFilter::parse(text(input))).is_ok()),
        |n| join("", "a", n, "/#"),
        1000,
    ),
    (
        "query string",
        |input| assert!(pairs(text(input)).all(|pair| pair.is_ok())),
        |n| join("", "a=%20&&", n, ""),
        300,
    ),
    ("MQTT: user properties", publish, publish_with_properties, 300),
    (
        "AMQP 0-9-1: a table",
        |input| assert!(FieldTable::decode(input).is_ok()),
        |n| b"\x01aF\0\0\0\0".repeat(n),
        300,
    ),
    (
        "AMQP 1.0: sections",
        |input| assert!(Sections::decode(input).is_ok()),
        |n| b"\0\x53\x75\xa0\x01a".repeat(n),
        300,
    ),
    (
        "ACL file",
        |input| drop(black_box(Acl::parse(input))),
        |n| numbered("user u#\ntopic a/#x\n", n).into(),
        100,
    ),
    ("password file", |input| drop(black_box(Users::parse(input))), |n| numbered("u#:$7$\n", n).into(), 100),
    ("configuration: unknown keys", config, |n| join("[limits]\n", &numbered("k# = 1\n", n), 1, ""), 1000),
    ("configuration: wrong values", config, |n| numbered("[queue.q#]\nbytes_max = 'x'\n", n).into(), 100),
    ("configuration: queues", config, |n| numbered("[queue.q#]\nbytes_max = '1MiB'\n", n).into(), 100),
    ("configuration: a list", config, |n| join("[ingest.r]\ntopics = [", &numbered("'t#',", n), 1, "]"), 200),
    ("configuration: syntax errors", config, |n| join("", "= [\"\n", n, ""), 200),
    ("mosquitto.conf: unknown lines", mosquitto_conf, |n| numbered("option# 1\n", n).into(), 200),
    (
        "mosquitto.conf: a bridge",
        mosquitto_conf,
        |n| join("connection c\naddress h\n", &numbered("topic t# out\n", n), 1, ""),
        100,
    ),
    ("mosquitto.db: retained messages", mosquitto_database, retained_in_mosquitto, 200),
    ("WebSocket: empty frames", frames, |n| [&b"\x02\x80mask"[..], &b"\0\x80mask".repeat(n)].concat(), 1000),
    ("WebSocket: pings", frames, |n| b"\x89\x81maskp".repeat(n), 1000),
    (
        "WebSocket: protocols of an upgrade",
        |input| drop(black_box(websocket::answer(input, &websocket::Rules::default()))),
        |n| join("GET / HTTP/1.1\r\nSec-WebSocket-Protocol: ", "a,", n, "\r\n\r\n"),
        300,
    ),
];

#[test]
fn ten_times_the_input_takes_about_ten_times_as_long() {
    let is_linear = |(_, parse, input, repeats): &&Case| {
        let repeats = effort(repeats.div_ceil(3), *repeats);
        let [small, large] = [repeats, 10 * repeats].map(input);
        (0..ATTEMPTS).any(|_| cpu_time(*parse, &large) <= cpu_time(*parse, &small).max(NOISE) * RATIO_MAX)
    };
    let slow: Vec<_> = CASES.iter().filter(|case| !is_linear(case)).map(|case| case.0).collect();
    assert!(slow.is_empty(), "{slow:?}");
}

fn cpu_time(parse: fn(&[u8]), input: &[u8]) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let start = now();
    parse(input);
    now() - start
}

fn join(head: &str, repeated: &str, repeats: usize, tail: &str) -> Vec<u8> {
    [head, &repeated.repeat(repeats), tail].concat().into()
}

/// Repeats a text, with another number for its `#` each time.
fn numbered(text: &str, repeats: usize) -> String {
    (0..repeats).map(|number| text.replace('#', &format!("{number:05}"))).collect()
}

fn text(input: &[u8]) -> &str {
    std::str::from_utf8(input).unwrap()
}

fn decode(format: PayloadFormat, each: Option<Path>, input: &[u8]) {
    let filters = vec![Filter::parse("#").unwrap()];
    let time = vec![Path::name("ts")];
    let mut route = Route { filters, collection: String::new(), format, each, time, ..Route::default() };
    route.time_zone.rules = gatewayd_base::time::zone::named("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    let (topic, payload) = ("spBv1.0/g/NDATA/n".into(), input.to_vec().into());
    let message = Taken { topic, payload, received_at: 1_764_000_000_000, ..Taken::default() };
    assert!(!Collector::new(vec![route]).preview(&message).0.is_empty());
}

fn csv(input: &[u8]) {
    decode(PayloadFormat::Csv, None, input);
}

fn senml(input: &[u8]) {
    decode(PayloadFormat::Senml, None, input);
}

fn lines(input: &[u8]) {
    decode(PayloadFormat::LineProtocol, None, input);
}

fn json(input: &[u8]) {
    decode(PayloadFormat::Json, Some(Path::name("list")), input);
}

fn cbor(input: &[u8]) {
    decode(PayloadFormat::Cbor, None, input);
}

fn sparkplug(input: &[u8]) {
    decode(PayloadFormat::SparkplugB, None, input);
}

fn write(input: &[u8]) {
    black_box(influx::write::Batch::of(input, 1, 1 << 20));
}

fn measurements(input: &[u8]) {
    let acl = Acl::parse(b"topic #\ntopic deny influx/d/pay").unwrap();
    let message = Message { address: "influx/d".into(), body: input.to_vec().into(), ..Message::default() };
    assert!(acl.may_see(Identity { username: None, client_identifier: "" }, Shown::Subscribed(&message)));
}

/// A PUBLISH of MQTT 5 with so many user properties.
fn publish_with_properties(repeats: usize) -> Vec<u8> {
    let with_length = |bytes: Vec<u8>| {
        let mut length = Vec::new();
        let mut rest = bytes.len();
        while rest >= 128 {
            length.push(0x80 | u8::try_from(rest % 128).unwrap());
            rest /= 128;
        }
        length.push(u8::try_from(rest).unwrap());
        [length, bytes].concat()
    };
    let properties = with_length(b"\x26\0\x01a\0\x01b".repeat(repeats));
    [vec![0x30], with_length([&b"\0\x01t"[..], &properties].concat())].concat()
}

fn publish(input: &[u8]) {
    assert!(mqtt::decode(input, Some(ProtocolVersion::V5), 1 << 20).is_ok());
}

/// A file system with one file, named `input`.
struct OneFile<'a>(&'a [u8]);

impl ConfigSource for OneFile<'_> {
    fn read(&self, path: &FilePath) -> io::Result<Vec<u8>> {
        if path.ends_with("input") { Ok(self.0.to_vec()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn list(&self, _: &FilePath) -> io::Result<Vec<PathBuf>> {
        Err(io::ErrorKind::NotFound.into())
    }
}

fn config(input: &[u8]) {
    drop(black_box(Config::load(Some("input".as_ref()), &OneFile(input))));
}

fn mosquitto_conf(input: &[u8]) {
    let (out, err) = (&mut io::sink(), &mut io::sink());
    let mut terminal = Io { out, err, input: &mut io::empty(), ask: None, files: &OneFile(input) };
    import_mosquitto(&MosquittoImport { config: None, source: "input".into(), output: None }, &mut terminal)
        .unwrap();
}

/// A persistence file with so many messages, each of which is retained.
fn retained_in_mosquitto(repeats: usize) -> Vec<u8> {
    let chunks = (0..repeats as u64).map(u64::to_le_bytes).flat_map(|number| {
        let lengths = b"\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0";
        let message = [&b"\0\0\0\x02\0\0\0\x22"[..], &number, &[0; 8], lengths, b"\x01\x01tm"].concat();
        [&message[..], b"\0\0\0\x04\0\0\0\x08", &number].concat()
    });
    b"\0\xb5\0mosquitto db\0\0\0\0\0\0\0\x06".iter().copied().chain(chunks).collect()
}

fn mosquitto_database(input: &[u8]) {
    assert!(!mosquitto_db::read(&input.to_vec().into(), Now::default()).unwrap().is_empty());
}

fn frames(input: &[u8]) {
    websocket::Frames::default().receive(&mut input.to_vec(), &mut Vec::new(), &mut |_| {}).unwrap();
}

fn condition(input: &[u8]) {
    drop(black_box(Condition::parse(text(input))));
}

fn sql(input: &[u8]) {
    drop(black_box(stream::Selector::default().sql(text(input), Now::default())));
}

/// The input ends with a mistake, so that nothing is run.
fn influxql(input: &[u8]) {
    struct Nothing;
    impl Source for Nothing {
        fn snapshot(&mut self, _: &Query) -> Result<Option<Snapshot>, QueryError> {
            Ok(None)
        }
    }
    let request = influx::Request {
        text: text(input).to_owned(),
        parameters: None,
        database: None,
        epoch_ns: None,
        pretty: false,
        policies: std::collections::BTreeMap::new(),
        now_ms: 0,
        allowed: None,
        zone: |_| None,
    };
    let refused = influx::answer(&request, &mut Nothing, &mut |_| true).unwrap_err();
    assert!(refused.contains("found !"), "{refused}");
}
