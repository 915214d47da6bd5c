//! Reads the arguments of the verbs about collections, renders `storage usage`, and runs `ingest test`.

use std::io::{self, Write};
use std::path::PathBuf;

use jiff::tz::TimeZone;
use serde_json::Value;

use super::Command;
use super::cell::{about_time, printable};
use super::local_time;
use super::parser::Given;
use super::printer::{Layout, plain};
use super::request::ApiRequest;
use super::table::Table;
use gatewayd_base::time::Wall;
use gatewayd_base::topic::{TopicName, matches_text};
use gatewayd_config::{Config, SiteConfig, show_duration};
use gatewayd_http::routes::Operation;
use gatewayd_ingest::{Collector, Taken};
use gatewayd_series::{EstimatedBy, Item, Reading, put_json};

/// The arguments of `ingest test`, which shows the readings that the routes would make of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IngestTest {
    pub config: Option<PathBuf>,
    pub topic: String,
    pub payload: Vec<u8>,
    /// Whether `payload` is the path of a file that holds the payload.
    pub from_file: bool,
}

impl IngestTest {
    /// Prints the readings that each route makes of the message if it arrives `now`, and what the error lane
    /// gets. Returns true when a route takes it.
    ///
    /// # Errors
    /// Writing failed.
    pub fn run(&self, config: &Config, now: Wall, out: &mut dyn Write) -> io::Result<bool> {
        self.run_on_site(&config.clone().into(), Some(now), out)
    }

    /// As [`IngestTest::run`], with the later keys. Without `now`, no time is too old or too far ahead.
    #[doc(hidden)]
    pub fn run_on_site(
        &self,
        config: &SiteConfig,
        now: Option<Wall>,
        out: &mut dyn Write,
    ) -> io::Result<bool> {
        show_readings(config, self, now, out)
    }

    pub(super) fn read_payload(&self) -> Result<Vec<u8>, String> {
        if !self.from_file {
            return Ok(self.payload.clone());
        }
        let path = String::from_utf8_lossy(&self.payload);
        std::fs::read(&*path).map_err(|error| format!("{path}: {error}"))
    }
}

pub(super) fn query(given: Given<'_>) -> Command {
    let mut parameters = given.parameters();
    if given.flag("json") {
        if given.flag("plot") || given.text("format").is_some() {
            return Command::misuse("--json goes with neither --format nor --plot");
        }
        parameters.push(("format", "json".to_owned()));
    }
    let layout = match (given.text("format"), given.flag("plot")) {
        (Some(_), true) => return Command::misuse("--plot and --format do not go together"),
        (None, true) => Layout::Plot,
        (None, false) => Layout::TableOnTerminal,
        (Some("table"), false) => {
            parameters.retain(|(name, _)| *name != "format");
            Layout::Table
        }
        (Some(_), false) => Layout::Raw,
    };
    given.ask(parameters, layout)
}

pub(super) fn export(given: Given<'_>) -> Command {
    let mut parameters = given.parameters();
    if given.text("format").is_none() {
        parameters.push(("format", "jsonl".to_owned()));
    } else if given.flag("json") {
        return Command::misuse("--json and --format do not go together");
    }
    given.ask(parameters, Layout::Export)
}

pub(super) fn tail(given: Given<'_>) -> Command {
    let name = given.word("COLLECTION|TOPIC");
    let parameters = given.parameters();
    if !name.contains(['/', '+', '#']) {
        return given.ask(parameters, Layout::Raw);
    }
    if !parameters.is_empty() {
        return Command::misuse("--topic and --where are for the readings of a collection, and so is --tags");
    }
    let request = ApiRequest::new(Operation::TailTopic, &[], &[("topic", name)], Layout::Raw);
    Command::Ask { config: given.config(), request }
}

pub(super) fn usage(given: Given<'_>) -> Command {
    let layout = if given.flag("json") { Layout::Raw } else { Layout::TextInZone(usage_text) };
    let request = match given.text("collection") {
        Some(name) => ApiRequest::new(Operation::Collection, &[name], &[], layout),
        None => ApiRequest::new(Operation::Collections, &[], &[], layout),
    };
    let request = ApiRequest { zone: given.value("zone"), ..request };
    Command::Ask { config: given.config(), request }
}

/// Renders the sizes of all collections, or those of the series of one.
pub(super) fn usage_text(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let rows: Vec<Value> = match serde_json::from_slice(answer)? {
        Value::Array(rows) => rows,
        one => serde_json::from_value(one["series"].clone())?,
    };
    let mut table = Table::default();
    let mut text = Vec::new();
    for row in &rows {
        table.add(usage_row(row, zone), &mut text).map_err(serde_json::Error::io)?;
    }
    table.finish(&mut text).map_err(serde_json::Error::io)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn usage_row(row: &Value, zone: Option<&TimeZone>) -> Vec<(String, String)> {
    let text = |key: &str| row.get(key).map(plain).unwrap_or_default();
    let show = |time_ms| local_time::show(time_ms, zone);
    let time = |key: &str| row.get(key).and_then(Value::as_i64).map(show).unwrap_or_default();
    let mut shown = match row.get("name") {
        Some(name) => {
            vec![("collection".to_owned(), plain(name)), ("series".to_owned(), text("series_count"))]
        }
        None => {
            let topic = row.get("topic").filter(|topic| !topic.is_null()).map(plain);
            vec![("topic".to_owned(), topic.unwrap_or_else(|| "(shared)".to_owned()))]
        }
    };
    let number = |key: &str| row.get(key).and_then(Value::as_u64).unwrap_or(0);
    let readings = number("readings");
    let bytes = number("bytes");
    #[expect(clippy::cast_precision_loss, reason = "shown with two decimals")]
    let each = match readings.saturating_sub(number("unflushed")) {
        0 => String::new(),
        compressed => format!("{:.2}", bytes as f64 / compressed as f64),
    };
    shown.extend([
        ("readings".to_owned(), readings.to_string()),
        ("bytes".to_owned(), bytes.to_string()),
        ("bytes/reading".to_owned(), each),
        ("first".to_owned(), time("first")),
        ("last".to_owned(), time("last")),
    ]);
    if row.get("name").is_some() {
        shown.extend([
            ("unflushed".to_owned(), text("unflushed")),
            ("shared".to_owned(), text("shared")),
            ("malformed".to_owned(), text("malformed")),
            (
                "holds".to_owned(),
                row.get("holds_ms").and_then(Value::as_u64).map(about_time).unwrap_or_default(),
            ),
        ]);
    }
    shown
}

pub(super) fn test_ingest(given: Given<'_>) -> Command {
    Command::IngestTest(IngestTest {
        config: given.config(),
        topic: given.word("topic"),
        payload: given.word("payload").into_bytes(),
        from_file: given.flag("file"),
    })
}

/// As [`IngestTest::run`] on a gateway without a clock, for which no time is too old or too far ahead.
///
/// # Errors
/// Writing failed.
pub fn ingest_test(config: &Config, test: &IngestTest, out: &mut dyn Write) -> io::Result<bool> {
    test.run_on_site(&config.clone().into(), None, out)
}

fn show_readings(
    config: &SiteConfig,
    test: &IngestTest,
    now: Option<Wall>,
    out: &mut dyn Write,
) -> io::Result<bool> {
    if let Err(why) = TopicName::parse(&test.topic) {
        return writeln!(out, "no message can have this topic: {why}").map(|()| false);
    }
    let payload = match test.read_payload() {
        Ok(bytes) => bytes,
        Err(why) => return writeln!(out, "{why}").map(|()| false),
    };
    let now_ms = now.map_or(0, |now| now.0.cast_signed());
    let message = Taken {
        topic: test.topic.as_str().into(),
        payload: payload.into(),
        received_at: now_ms,
        estimated: now.is_none().then_some(EstimatedBy::ThisStart),
        ..Taken::default()
    };
    let mut collector = Collector::new(config.routes.clone());
    collector.set_layouts(config.layouts());
    let mut taken = Vec::new();
    for route in &config.routes {
        let takes_it = route.filters.iter().any(|filter| matches_text(&filter.plain, &test.topic));
        if !takes_it || taken.contains(&&route.collection) {
            continue;
        }
        taken.push(&route.collection);
        let (readings, faults) =
            collector.rehearse(&Taken { collection: route.collection.as_str().into(), ..message.clone() });
        let heading = format!("route {} -> collection {}", route.name, route.collection);
        for reading in &readings {
            let mut text = Vec::new();
            put_json(&mut text, &Item { estimated: false, ..reading.item() });
            let text = String::from_utf8_lossy(&text)
                .replace(&format!("\"_received_at\": {now_ms}"), "\"_received_at\": (now)");
            writeln!(out, "{heading}: {}", printable(&text))?;
        }
        if readings.is_empty() {
            writeln!(out, "{heading}: no reading")?;
        }
        for (name, why) in faults {
            writeln!(out, "  error lane, {name}: {}", printable(&why))?;
        }
        if let Some(expired) = expired(config, &route.collection, &readings, now_ms) {
            writeln!(out, "  {expired}")?;
        }
    }
    if message.payload.is_empty() && !taken.is_empty() {
        writeln!(out, "  a retained message that is empty clears its topic, and makes no reading")?;
    }
    if taken.is_empty() {
        writeln!(out, "no route takes {}", test.topic)?;
    }
    Ok(!taken.is_empty())
}

/// Says how many of the readings are too old for their collection, if any are.
fn expired(config: &Config, collection: &str, readings: &[Reading], now_ms: i64) -> Option<String> {
    let retention = config.collections.get(collection)?.retention?;
    let earliest_ms = now_ms.saturating_sub(i64::try_from(retention.as_millis()).ok()?);
    let count =
        readings.iter().filter(|reading| reading.measured_at.is_some_and(|time| time < earliest_ms)).count();
    (count > 0).then(|| {
        format!(
            "{count} of these would not be stored: they are older than collection.{collection}.retention, which is {}",
            show_duration(retention)
        )
    })
}
