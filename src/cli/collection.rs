//! Reads the arguments of the verbs about collections, and renders `storage usage`.

use std::io;

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::command::Command;
use crate::fit::keep;
use crate::local_time;
use crate::printer::{Layout, plain};
use crate::request::ApiRequest;
use crate::table::Table;
use crate::target::Target;
use crate::verb::Given;
use gatewayd_documents::Collection;
use gatewayd_host::admin::ingest_test::IngestTest;
use gatewayd_host::display::{about_time, printable};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::routes::{Operation, Route};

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
    // The path needs some name until the collection has been looked up.
    let mut command = Given { default_name: Some("-"), ..given }.ask(parameters, layout);
    if let Command::Ask { request, .. } = &mut command {
        request.lacks_collection = given.text("COLLECTION").is_none();
    }
    command
}

/// Sends a request that names no collection, after filling in the name of the only collection that has readings.
/// Fails if the gateway has no collection, or several with readings.
pub(super) fn ask_the_only_one(target: &Target, request: &ApiRequest, io: &mut Io<'_>) -> io::Result<Exit> {
    let answer = target.client.get(Route::of(Operation::Collections).path);
    let Ok((200, body)) = &answer else { return target.failed(answer, io) };
    let Ok(collections) = serde_json::from_str::<Vec<Collection>>(body) else {
        return target.failed(answer, io);
    };
    let filled = collections.iter().filter(|collection| collection.readings > 0);
    let names: Vec<&str> = filled.map(|collection| collection.name.as_str()).collect();
    let why = match (&names[..], collections.first()) {
        ([name], _) => return target.ask(&request.for_name(name), io),
        // While all are empty, any of them gives the same answer.
        ([], Some(first)) => return target.ask(&request.for_name(&first.name), io),
        ([], None) => "the gateway has no collection; an [ingest.NAME] table makes one".to_owned(),
        _ => format!("name one of the collections: {}", names.join(", ")),
    };
    writeln!(io.err, "error: {}", printable(&why)).map(|()| Exit::Usage)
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
    let mut table = Table::new(keep(&[], &["readings", "last", "series", "bytes", "holds"]));
    let mut text = Vec::new();
    for row in &rows {
        table.add(usage_row(row, zone), 1, &mut text).map_err(serde_json::Error::io)?;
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
