//! A verb's request to the running gateway, and how the answer is shown.

use std::io::{self, Write};

use clap::ArgMatches;
use serde_json::{Map, Value};

use super::cell::about_time;
use super::cell::cell;
use super::document::render_document;
use super::plot::Plot;
use super::table::{Table, render_table};
use super::trace::trace_text;
use super::verbs::{Kind, Verb};
use gatewayd_base::text::replace_controls;
use gatewayd_base::time::calendar;
use gatewayd_documents::Shape;
use gatewayd_http::routes::{self, Operation, PAGE_ROWS_MAX, Route};

// The size of a plot, in characters.
const PLOT_WIDTH: usize = 100;
const PLOT_HEIGHT: usize = 20;

/// What a verb asks of the running gateway.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    pub method: &'static str,
    /// Path and parameters.
    pub target: String,
    pub show: Show,
    /// `--watch`: the request is repeated.
    pub watch: bool,
    /// `--yes`: a deletion is not asked about.
    pub is_confirmed: bool,
}

impl Request {
    /// Builds the request of an operation from the table of routes.
    #[must_use]
    pub fn new(operation: Operation, names: &[&str], parameters: &[(&str, String)], show: Show) -> Self {
        let route = Route::of(operation);
        Self {
            method: route.method,
            target: route.target(names, parameters),
            show,
            watch: false,
            is_confirmed: false,
        }
    }

    /// A note that the answer is not all of a list of `total` rows, if that is so.
    pub(crate) fn note_on_rest(&self, total: usize) -> Option<String> {
        let (path, parameters) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let (route, names) = routes::find(self.method, path).ok()?;
        let call = routes::call(route, names, parameters).ok()?;
        let is_paged = matches!(route.operation, Operation::Inventory(_));
        let limit = call.integer("limit").or_else(|| is_paged.then_some(PAGE_ROWS_MAX.into()))?;
        let end = call.integer("offset").unwrap_or(0) + limit;
        (end < total as u64).then(|| format!("there are {total} rows in all; --offset {end} shows the next"))
    }

    /// The request of a verb's row. An argument fills the route's parameter of the same name; other
    /// positional arguments fill the names in its path. `--json` and `--watch` decide how the answer is
    /// shown.
    pub(super) fn of_verb(verb: &Verb, matches: &ArgMatches) -> Option<Self> {
        let route = Route::of(verb.asks?);
        let show = verb.show?;
        let flag = |name: &str| matches!(matches.try_get_one::<bool>(name), Ok(Some(true)));
        let mut names = Vec::new();
        let mut parameters = Vec::new();
        for argument in verb.arguments {
            let Some(value) = matches.get_raw(argument.name).and_then(|mut raw| raw.next()?.to_str()) else {
                continue;
            };
            let name = argument.name.to_lowercase().replace('-', "_");
            match (route.parameters.iter().find(|parameter| parameter.name == name), &argument.kind) {
                (Some(_), Kind::Flag) if !flag(argument.name) => {}
                (Some(parameter), _) => parameters.push((parameter.name, value.to_owned())),
                (None, Kind::Word) => names.push(value),
                (None, _) => {}
            }
        }
        let show = if flag("json") { Show::Raw } else { show };
        Some(Self { watch: flag("watch"), ..Self::new(route.operation, &names, &parameters, show) })
    }
}

/// How the answer is shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Show {
    /// The bytes as they arrive. A terminal gets control characters spelled out.
    Raw,
    /// The bytes as they arrive, with progress on standard error.
    Export,
    /// A table on a terminal, else the bytes as they arrive.
    TableOnTerminal,
    Table,
    Plot,
    Usage,
    /// A list of objects, as a table with these members as columns.
    Columns(&'static [&'static str]),
    /// An object of this shape, a line for each member.
    Document(&'static Shape),
    /// The answer of `trace`.
    Trace,
    /// The answers of `uplink` and `replay`.
    Uplinks,
    /// A list of alarms.
    Alarms,
    /// The answers of `rule test` and `rule replay`.
    RuleRun,
    /// One number: the member that holds it, and a sentence in which `#` stands for it.
    Count(&'static str, &'static str),
}

/// Prints an answer that arrives in pieces, in the form that [`Show`] names.
pub struct Printer<'o> {
    show: Show,
    out: &'o mut dyn Write,
    err: &'o mut dyn Write,
    /// Bytes that are not printed yet: an unfinished line, or a document that is shown when it is complete.
    rest: Vec<u8>,
    table: Table,
    plot: Plot,
    lines: u64,
    /// How many rows could not be shown.
    unread: u64,
    progress: bool,
    is_terminal: bool,
}

impl<'o> Printer<'o> {
    /// `is_terminal` says whether `out` is a terminal, which gets tables. `progress` says whether `err` shows
    /// how far an export is.
    pub fn new(
        show: Show,
        out: &'o mut dyn Write,
        err: &'o mut dyn Write,
        (is_terminal, progress): (bool, bool),
    ) -> Self {
        let show = match show {
            Show::TableOnTerminal if is_terminal => Show::Table,
            Show::TableOnTerminal => Show::Raw,
            show => show,
        };
        Self {
            show,
            out,
            err,
            rest: Vec::new(),
            table: Table::default(),
            plot: Plot::default(),
            lines: 0,
            unread: 0,
            progress,
            is_terminal,
        }
    }

    /// Whether a plot tells its series apart by colour.
    #[must_use]
    pub fn with_colour(self, has_colour: bool) -> Self {
        Self { plot: Plot::new(has_colour), ..self }
    }

    /// Prints as much of the answer as can be printed with this piece.
    ///
    /// # Errors
    /// Writing failed, because the reader of the output has gone away.
    pub fn piece(&mut self, piece: &[u8]) -> io::Result<()> {
        if matches!(self.show, Show::Raw | Show::Export) {
            self.lines += piece.iter().filter(|byte| **byte == b'\n').count() as u64;
            if self.is_terminal {
                self.rest.extend_from_slice(piece);
                self.out.write_all(&spell_controls(&mut self.rest))?;
            } else {
                self.out.write_all(piece)?;
            }
            self.out.flush()?;
            if self.show == Show::Export && self.progress {
                write!(self.err, "\r{} readings", self.lines)?;
            }
            return Ok(());
        }
        self.rest.extend_from_slice(piece);
        if matches!(
            self.show,
            Show::Usage
                | Show::Document(_)
                | Show::Trace
                | Show::Uplinks
                | Show::Alarms
                | Show::RuleRun
                | Show::Columns(_)
                | Show::Count(..)
        ) {
            return Ok(());
        }
        while let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.rest.drain(..=end).collect();
            let Some((row, has_huge)) = read_row(&line) else {
                self.unread += 1;
                continue;
            };
            if self.show == Show::Plot {
                self.unread += u64::from(has_huge);
                self.plot.add(&row);
            } else {
                self.table.add(readable(row), self.out)?;
            }
        }
        Ok(())
    }

    /// Prints what is left at the end of the answer.
    ///
    /// # Errors
    /// Writing failed.
    pub fn finish(mut self) -> io::Result<()> {
        match self.show {
            Show::Export if self.progress => writeln!(self.err),
            Show::Table => {
                self.table.finish(self.out)?;
                print_unread(self.unread, self.err)
            }
            Show::Plot => {
                self.out.write_all(self.plot.draw(PLOT_WIDTH, PLOT_HEIGHT).as_bytes())?;
                print_unread(self.unread, self.err)
            }
            Show::Usage => {
                let value: Value = serde_json::from_slice(&self.rest).unwrap_or_default();
                let rows = match &value {
                    Value::Array(rows) => rows.as_slice(),
                    one => one.get("series").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default(),
                };
                for row in rows {
                    self.table.add(usage_row(row), self.out)?;
                }
                self.table.finish(self.out)
            }
            Show::Columns(names) => {
                let value: Value = serde_json::from_slice(&self.rest).unwrap_or_default();
                let rows = value.as_array().map(Vec::as_slice).unwrap_or_default();
                let mut text = String::new();
                render_table(rows, names, usize::MAX, &mut text);
                self.out.write_all(text.as_bytes())
            }
            Show::Uplinks => self.out.write_all(super::uplink::text(&self.rest).as_bytes()),
            Show::Document(shape) => {
                let mut text = String::new();
                render_document(shape, &serde_json::from_slice(&self.rest).unwrap_or_default(), &mut text);
                self.out.write_all(text.as_bytes())
            }
            Show::Alarms => {
                let alarms: Vec<_> = serde_json::from_slice(&self.rest).unwrap_or_default();
                self.out.write_all(super::rule::alarms_text(&alarms).as_bytes())
            }
            Show::RuleRun => {
                let run = serde_json::from_slice(&self.rest).unwrap_or_default();
                self.out.write_all(super::rule::run_text(&run).as_bytes())
            }
            Show::Trace => {
                let value: Value = serde_json::from_slice(&self.rest).unwrap_or_default();
                self.out.write_all(trace_text(&value).as_bytes())
            }
            Show::Count(member, words) => {
                let value: Value = serde_json::from_slice(&self.rest).unwrap_or_default();
                let count = value.get(member).map_or_else(|| "-".to_owned(), |count| cell(member, count));
                writeln!(self.out, "{}", words.replace('#', &count))
            }
            Show::Raw | Show::Export | Show::TableOnTerminal => Ok(()),
        }
    }
}

/// Takes text from `rest`, with each control character but tabs and line ends written as JSON escapes it. A
/// last byte whose meaning depends on the next stays in `rest`.
fn spell_controls(rest: &mut Vec<u8>) -> Vec<u8> {
    let mut out = Vec::with_capacity(rest.len());
    let mut unread = rest.as_slice();
    loop {
        unread = match unread {
            [] | [b'\r' | 0xc2] => break,
            [b'\r', b'\n', after @ ..] => {
                out.extend_from_slice(b"\r\n");
                after
            }
            // UTF-8 writes the controls from U+0080 to U+009F as 0xc2 and their number.
            [0xc2, code @ 0x80..=0x9f, after @ ..] | [code @ (0..=8 | 0x0b..=0x1f | 0x7f), after @ ..] => {
                out.extend_from_slice(format!("\\u{code:04x}").as_bytes());
                after
            }
            [byte, after @ ..] => {
                out.push(*byte);
                after
            }
        };
    }
    *rest = unread.to_vec();
    out
}

fn print_unread(unread: u64, err: &mut dyn Write) -> io::Result<()> {
    match unread {
        0 => Ok(()),
        unread => writeln!(err, "{unread} results could not be shown here: --format jsonl has them"),
    }
}

/// Parses a row. Numbers beyond the range of a double, such as 1e400, become texts; the flag is true when
/// there were any.
fn read_row(line: &[u8]) -> Option<(Map<String, Value>, bool)> {
    match serde_json::from_slice(line) {
        Ok(Value::Object(row)) => Some((row, false)),
        Ok(_) => None,
        Err(_) => serde_json::from_slice(&quote_huge_numbers(line)).ok().map(|row| (row, true)),
    }
}

/// JSON with quotation marks around numbers that are too large.
fn quote_huge_numbers(json: &[u8]) -> Vec<u8> {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.');
    let mut out = Vec::new();
    let mut rest = json;
    let mut in_string = false;
    while let Some((first, after)) = rest.split_first() {
        if in_string && *first == b'\\' {
            let (escape, after) = rest.split_at(rest.len().min(2));
            out.extend_from_slice(escape);
            rest = after;
            continue;
        }
        if *first == b'"' {
            in_string = !in_string;
        }
        let length = rest.iter().take_while(|byte| !in_string && is_part(**byte)).count();
        let (token, left) = rest.split_at(length);
        let number =
            std::str::from_utf8(token).ok().filter(|text| text.contains(|c: char| c.is_ascii_digit()));
        if number.and_then(|text| text.parse::<f64>().ok()).is_some_and(f64::is_infinite) {
            out.push(b'"');
            out.extend_from_slice(token);
            out.push(b'"');
            rest = left;
        } else if token.is_empty() {
            out.push(*first);
            rest = after;
        } else {
            out.extend_from_slice(token);
            rest = left;
        }
    }
    out
}

/// The cells of a row: its time in readable form, its topic, its tags, and the members of its payload. A
/// member whose name is already taken gets `payload.` before it.
fn readable(row: Map<String, Value>) -> Vec<(String, String)> {
    let mut shown = Vec::new();
    for key in ["_start", "_received_at", "_measured_at"] {
        if let Some(time) = row.get(key).and_then(Value::as_i64) {
            shown.push(("time".to_owned(), calendar::show(time)));
        }
    }
    if let Some(topic) = row.get("_topic") {
        shown.push(("topic".to_owned(), plain(topic)));
    }
    if let Some(Value::Object(tags)) = row.get("_tags") {
        shown.extend(tags.iter().map(|(name, value)| (name.clone(), plain(value))));
    }
    for (key, value) in row {
        let is_shown = matches!(key.as_str(), "_start" | "_received_at" | "_measured_at" | "_topic")
            || key == "_tags" && value.is_object();
        if is_shown {
            continue;
        }
        let is_taken = shown.iter().any(|(known, _)| *known == key);
        shown.push((if is_taken { format!("payload.{key}") } else { key }, plain(&value)));
    }
    shown
}

fn usage_row(row: &Value) -> Vec<(String, String)> {
    let text = |key: &str| row.get(key).map(plain).unwrap_or_default();
    let time = |key: &str| row.get(key).and_then(Value::as_i64).map(calendar::show).unwrap_or_default();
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

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => replace_controls(text, ' ').into_owned(),
        Value::Null => "-".to_owned(),
        value => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(show: Show, terminals: (bool, bool), pieces: &[&str]) -> (String, String) {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut printer = Printer::new(show, &mut out, &mut err, terminals);
        for piece in pieces {
            printer.piece(piece.as_bytes()).unwrap();
        }
        printer.finish().unwrap();
        (String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
    }

    #[test]
    fn text_from_clients_cannot_steer_a_terminal() {
        let line =
            "{\"a\\u001b[2J\": {\"b\u{9b}\": 1}, \"_tags\": {\"\\u0007\": \"\\r\"}, \"_received_at\": 1}\n";
        let (table, _) = shown(Show::Table, (true, true), &[line]);
        assert!(table.contains("[2J") && !table.contains(|c: char| c.is_control() && c != '\n'), "{table:?}");

        let csv = "a\u{1b}[2J,\u{9b}°\tb\rc\r\n";
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut printer = Printer::new(Show::Raw, &mut out, &mut err, (true, false));
        csv.bytes().for_each(|byte| printer.piece(&[byte]).unwrap());
        printer.finish().unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "a\\u001b[2J,\\u009b°\tb\\u000dc\r\n");
        assert_eq!(shown(Show::Raw, (false, false), &[csv]).0, csv, "a file gets the bytes");
    }

    #[test]
    fn an_export_tells_how_far_it_is() {
        let pieces = ["{\"a\": 1}\n{\"a\"", ": 2}\n{\"a\": 3}\n"];
        let text = pieces.concat();
        let told = "\r1 readings\r3 readings\n".to_owned();
        assert_eq!(shown(Show::Export, (false, true), &pieces), (text.clone(), told));
        assert_eq!(shown(Show::Export, (false, false), &pieces), (text.clone(), String::new()));
        assert_eq!(shown(Show::Raw, (true, true), &pieces), (text, String::new()));
    }

    #[test]
    fn nothing_is_left_out_of_a_table_without_a_word() {
        let line = "{\"value\": 1e400, \"time\": \"noon\", \"topic\": \"t\", \"s\": \"\\\" 1e999\", \"b\": true, \"_topic\": \"s/a\", \
                    \"_received_at\": 1791754335817, \"_tags\": {\"room\": \"hall\"}}\n";
        let (table, err) = shown(Show::TableOnTerminal, (true, true), &[line]);
        for word in
            ["1e400", "payload.time", "noon", "payload.topic", "s/a", "hall", "2026-10-11T", "\" 1e999"]
        {
            assert!(table.contains(word), "{word}: {table}");
        }
        assert_eq!(err, "");
        let told = "1 results could not be shown here: --format jsonl has them\n";
        assert_eq!(shown(Show::TableOnTerminal, (true, true), &["{\"a\": \n"]).1, told);
        assert_eq!(shown(Show::Plot, (true, true), &[line]).1, told, "a plot has no place for it");
    }

    #[test]
    fn readings_are_a_table_on_a_terminal() {
        let pieces = ["{\"value\": 27.30, \"_topic\": \"s/a\", \"_received_", "at\": 1791754335817}\n"];
        let (table, _) = shown(Show::TableOnTerminal, (true, true), &pieces);
        assert!(table.contains("2026-10-11T") && table.contains("s/a") && table.contains("27.3"), "{table}");
        let (raw, _) = shown(Show::TableOnTerminal, (false, true), &pieces);
        assert_eq!(raw, pieces.concat());
    }
}
