//! Builds the HTTP requests of the verbs about collections, and runs `ingest test`.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::ArgMatches;

use super::cell::printable;
use super::request::{Request, Show};
use super::verbs::{Argument, Kind};
use gatewayd_base::time::Wall;
use gatewayd_base::topic::matches_text;
use gatewayd_config::{Config, show_duration};
use gatewayd_http::routes::Operation;
use gatewayd_ingest::{Collector, Taken};
use gatewayd_series::{EstimatedBy, Item, Reading, put_json};

const fn option(name: &'static str, summary: &'static str) -> Argument {
    Argument { name, kind: Kind::Text, summary }
}

pub(super) const NEWEST: Argument = option("newest", "Only so many of the newest readings, newest first");
pub(super) const ZONE: Argument =
    option("zone", "Days and weeks of this zone: Europe/Berlin, local [default: UTC]");
pub(super) const TIMEOUT: Argument = option("timeout", "How long it may work without output [default: 60s]");
pub(super) const SEPARATOR: Argument =
    Argument { kind: Kind::Choice(&[",", ";", "|", "tab"]), ..option("separator", "Separator of CSV") };
pub(super) const DECIMAL: Argument =
    Argument { kind: Kind::Choice(&[".", ","]), ..option("decimal", "Decimal sign of CSV") };
pub(super) const BOM: Argument =
    Argument { kind: Kind::Flag, ..option("bom", "Begin CSV with a byte order mark, for Excel") };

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
        show_readings(config, self, Some(now), out)
    }

    pub(super) fn read_payload(&self) -> Result<Vec<u8>, String> {
        if !self.from_file {
            return Ok(self.payload.clone());
        }
        let path = String::from_utf8_lossy(&self.payload);
        std::fs::read(&*path).map_err(|error| format!("{path}: {error}"))
    }
}

/// The request that `query`, `tail`, `export`, `delete` or `storage usage` stands for.
///
/// # Errors
/// The arguments do not go together. The text says why.
pub(super) fn request(operation: Operation, verb: &str, matches: &ArgMatches) -> Result<Request, String> {
    let text = |name: &str| matches.try_get_one::<String>(name).ok().flatten().cloned();
    let flag = |name: &str| matches.try_get_one::<bool>(name).ok().flatten().copied().unwrap_or(false);
    if operation == Operation::Collections {
        let show = if flag("json") { Show::Raw } else { Show::Usage };
        return Ok(match text("collection") {
            Some(name) => Request::new(Operation::Collection, &[&name], &[], show),
            None => Request::new(operation, &[], &[], show),
        });
    }
    let name = text("COLLECTION").or_else(|| text("COLLECTION|TOPIC")).unwrap_or_default();
    if verb == "tail" && name.contains(['/', '+', '#']) {
        if ["topic", "tags", "where"].into_iter().any(|key| text(key).is_some()) {
            return Err(
                "--topic and --where are for the readings of a collection, and so is --tags".to_owned()
            );
        }
        return Ok(Request::new(Operation::TailTopic, &[], &[("topic", name)], Show::Raw));
    }
    let mut parameters = Vec::new();
    for key in [
        "since",
        "until",
        "topic",
        "tags",
        "where",
        "every",
        "agg",
        "by",
        "field",
        "newest",
        "zone",
        "timeout",
        "separator",
        "decimal",
    ] {
        parameters.extend(text(key).map(|value| (key, value)));
    }
    if let Some(limit) = matches.try_get_one::<u32>("limit").ok().flatten() {
        parameters.push(("limit", limit.to_string()));
    }
    let format = text("format");
    let show = match (verb, format.as_deref()) {
        ("delete", _) => Show::Count("deleted", "deleted # readings"),
        ("tail", _) => Show::Raw,
        ("export", format) => {
            parameters.push(("format", format.unwrap_or("jsonl").to_owned()));
            Show::Export
        }
        _ if flag("plot") => Show::Plot,
        (_, None) => Show::TableOnTerminal,
        (_, Some("table")) => Show::Table,
        (_, Some(format)) => {
            parameters.push(("format", format.to_owned()));
            Show::Raw
        }
    };
    if flag("plot") && format.is_some() {
        return Err("--plot and --format do not go together".to_owned());
    }
    parameters.extend(flag("bom").then(|| ("bom", "true".to_owned())));
    if flag("all") {
        parameters.push(("all", "true".to_owned()));
    }
    Ok(Request { is_confirmed: flag("yes"), ..Request::new(operation, &[&name], &parameters, show) })
}

/// As [`IngestTest::run`] on a gateway without a clock, for which no time is too old or too far ahead.
///
/// # Errors
/// Writing failed.
pub fn ingest_test(config: &Config, test: &IngestTest, out: &mut dyn Write) -> io::Result<bool> {
    show_readings(config, test, None, out)
}

fn show_readings(
    config: &Config,
    test: &IngestTest,
    now: Option<Wall>,
    out: &mut dyn Write,
) -> io::Result<bool> {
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
