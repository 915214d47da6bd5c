//! Cuts a driver's output into lines, and parses them. Values stay JSON text, so numbers keep all their digits.

use gatewayd_documents::json::Object;
use gatewayd_series::document::{check, unescape};
use gatewayd_series::members;

/// The line that is arriving. Between lines it owns no memory.
#[derive(Debug, Default)]
pub(crate) struct LineBuffer {
    pub bytes: Vec<u8>,
    /// `bytes` has only the beginning of the line.
    pub is_cut: bool,
}

impl LineBuffer {
    /// Takes bytes that have a newline at most at their end. Returns the line if they complete it.
    pub fn push(&mut self, piece: &[u8], bytes_max: usize) -> Option<Self> {
        let content = piece.strip_suffix(b"\n").unwrap_or(piece);
        let room = bytes_max.saturating_sub(self.bytes.len());
        self.is_cut |= content.len() > room;
        self.bytes.extend_from_slice(&content[..content.len().min(room)]);
        piece.ends_with(b"\n").then(|| std::mem::take(self))
    }
}

#[derive(Debug)]
pub(crate) enum Line<'a> {
    Reading(ReadingLine<'a>),
    Problem(String),
    Reply(Reply<'a>),
}

#[derive(Debug, Default)]
pub(crate) struct ReadingLine<'a> {
    /// The line without `_topic` and `_units`; `None` if it has nothing else.
    pub body: Option<String>,
    pub levels: Option<String>,
    /// The object in `_units`.
    pub units: Option<&'a str>,
    pub error_count: u64,
    /// The first member of `_errors`, as `field: reason`.
    pub first_error: Option<String>,
}

/// The answer to a write.
#[derive(Debug, Default)]
pub(crate) struct Reply<'a> {
    pub number: u64,
    pub value: Option<&'a str>,
    pub previous: Option<&'a str>,
    pub refused: Option<String>,
    pub unknown: Option<String>,
}

/// An error ends the sentence "a line …". It never quotes the line, which may hold a secret.
pub(crate) fn parse(bytes: &[u8]) -> Result<Line<'_>, String> {
    let text = str::from_utf8(bytes).map_err(|_| "is not UTF-8")?;
    check(text).map_err(|malformed| format!("is {malformed}"))?;

    let mut reading = ReadingLine::default();
    let mut body = Object::default();
    let (mut field_count, mut has_settings) = (0, false);
    for (name, json) in members(text).ok_or("is not a JSON object")? {
        match name.as_str() {
            // Many serializers write an absent member as null.
            "_reply" | "_problem" | "_topic" | "_units" | "_errors" if json == "null" => continue,
            "_reply" => return parse_reply(text, json),
            "_problem" => return Ok(Line::Problem(text_of(json))),
            "_topic" => {
                reading.levels = Some(string_in(json).ok_or("has a _topic that is not a string")?);
                continue;
            }
            "_units" if json.starts_with('{') => {
                reading.units = Some(json);
                continue;
            }
            "_units" => return Err("has _units that are not an object".to_owned()),
            "_errors" => {
                let mut errors = members(json).ok_or("has _errors that are not an object")?;
                let Some((field, reason)) = errors.next() else { continue };
                reading.first_error = Some(format!("{field}: {}", text_of(reason)));
                reading.error_count = 1 + errors.count() as u64;
            }
            "settings" => has_settings = json.starts_with('{'),
            _ => {}
        }
        body.raw(&name, json);
        field_count += 1;
    }

    // A program that echoes its input would otherwise publish its secrets.
    if has_settings && field_count == 1 {
        return Err("repeats the driver's settings".to_owned());
    }
    reading.body = (field_count > 0).then(|| body.into_string());
    Ok(Line::Reading(reading))
}

fn parse_reply<'a>(text: &'a str, number: &str) -> Result<Line<'a>, String> {
    let number = number.parse().map_err(|_| "has a _reply that is not the number of a write")?;
    let mut reply = Reply { number, ..Reply::default() };
    for (name, json) in members(text).into_iter().flatten() {
        match name.as_str() {
            _ if json == "null" => {}
            "value" => reply.value = Some(json),
            "previous" => reply.previous = Some(json),
            "refused" if json != "false" => reply.refused = Some(text_of(json)),
            "unknown" if json != "false" => reply.unknown = Some(text_of(json)),
            _ => {}
        }
    }
    Ok(Line::Reply(reply))
}

fn string_in(json: &str) -> Option<String> {
    Some(unescape(json.strip_prefix('"')?.strip_suffix('"')?.as_bytes()))
}

/// The content of a string, or any other value as it is written.
fn text_of(json: &str) -> String {
    string_in(json).unwrap_or_else(|| json.to_owned())
}
