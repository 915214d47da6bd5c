//! Cuts a driver's output into lines, and parses them. Values stay JSON text, so numbers keep all their digits.

use std::collections::BTreeSet;

use gatewayd_config::drivers::Driver;
use gatewayd_documents::json::Object;
use gatewayd_series::document::{Malformed, check, unescape};
use gatewayd_series::members;

use crate::settings::Secrets;

pub(crate) const FRAGMENT: &str = "is only a part of a JSON value: turn pretty-printing off";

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

    /// Without white space, and without the byte order mark that some runtimes print first.
    pub fn content(&self) -> &[u8] {
        self.bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.bytes).trim_ascii()
    }

    /// Whether it ends like a line of pretty-printed JSON that another value follows.
    pub fn is_unfinished(&self) -> bool {
        matches!(self.content().last(), Some(b'{' | b'[' | b',' | b':'))
    }

    /// Whether it begins like a later line of pretty-printed JSON.
    pub fn is_indented(&self) -> bool {
        matches!(self.bytes.first(), Some(b' ' | b'\t'))
    }
}

#[derive(Debug)]
pub(crate) enum Line<'a> {
    Reading(ReadingLine<'a>),
    Problem { text: String, levels: Option<String> },
    Reply(Reply<'a>),
}

#[derive(Debug, Default)]
pub(crate) struct ReadingLine<'a> {
    /// The line without `_topic`, `_units` and `_test_warning`; `None` if it has nothing else.
    pub body: Option<String>,
    pub levels: Option<String>,
    /// The object in `_units`.
    pub units: Option<&'a str>,
    pub warning: Option<String>,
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
    /// With `unknown`: the device has confirmed the write, and only the read after it has failed.
    pub is_written: bool,
}

/// An error ends the sentence "a line …". It never quotes the line, which may hold a secret.
pub(crate) fn parse<'a>(bytes: &'a [u8], config: &Driver) -> Result<Line<'a>, String> {
    let text = str::from_utf8(bytes).map_err(|_| "is not UTF-8")?;
    check(text).map_err(|malformed| explain(text, malformed))?;

    let mut reading = ReadingLine::default();
    let mut fields = Vec::new();
    let (mut problem, mut errors) = (None, None);
    for (name, json) in members(text).ok_or("is not a JSON object")? {
        match name.as_str() {
            // Many serializers write an absent member as null.
            "_reply" | "_problem" | "_topic" | "_units" | "_errors" | "_test_warning" if json == "null" => {}
            "_reply" => return parse_reply(text, json),
            "_problem" => problem = Some(json).filter(|json| *json != "false"),
            "_topic" => reading.levels = Some(string_in(json).ok_or("has a _topic that is not a string")?),
            "_units" if json.starts_with('{') => reading.units = Some(json),
            "_units" => return Err("has _units that are not an object".to_owned()),
            "_errors" if json.starts_with('{') => errors = Some(json),
            "_errors" => return Err("has _errors that are not an object".to_owned()),
            "_test_warning" => reading.warning = Some(text_of(json)),
            _ => fields.push((name, json)),
        }
    }

    if let Some(json) = problem {
        // An empty text still counts, since that is the message of many a timeout.
        let text = if json == r#""""# { "an empty _problem".to_owned() } else { text_of(json) };
        return Ok(Line::Problem { text, levels: reading.levels });
    }
    // A program that echoes its input would otherwise publish its secrets.
    if fields.iter().all(|(name, _)| name == "settings" || name == "accepts")
        && fields.iter().any(|(name, json)| name == "settings" && json.starts_with('{'))
    {
        return Err("repeats the driver's settings".to_owned());
    }

    let errors = errors.and_then(|json| reading.take_errors(json, &mut fields, &Secrets::of(config)));
    fields.extend(errors.as_deref().map(|json| ("_errors".to_owned(), json)));
    let mut body = Object::default();
    for (name, json) in &fields {
        body.raw(name, json);
    }
    reading.body = (!fields.is_empty()).then(|| body.into_string());
    Ok(Line::Reading(reading))
}

impl ReadingLine<'_> {
    /// Returns the `_errors` to publish. Removes the failed fields, whose values can only be placeholders.
    fn take_errors(
        &mut self,
        json: &str,
        fields: &mut Vec<(String, &str)>,
        secrets: &Secrets,
    ) -> Option<String> {
        let mut errors = Object::default();
        let mut failed = BTreeSet::new();
        for (field, reason) in members(json)?.filter(|(_, reason)| !matches!(*reason, "null" | "false")) {
            let reason = secrets.hide_in(&text_of(reason));
            self.first_error.get_or_insert_with(|| format!("{field}: {reason}"));
            self.error_count += 1;
            errors.string(&field, &reason);
            failed.insert(field);
        }
        fields.retain(|(name, _)| !failed.contains(name));
        (!failed.is_empty()).then(|| errors.into_string())
    }
}

/// Names the two usual mistakes, since the operator does not see the line.
fn explain(text: &str, malformed: Malformed) -> String {
    let rest = match malformed {
        Malformed::Syntax(at) => text.get(at..).unwrap_or_default().trim_start_matches('-'),
        Malformed::Deep | Malformed::Large => "",
    };
    if text.starts_with(['}', ']']) {
        FRAGMENT.to_owned()
    } else if text.starts_with('{') && ["NaN", "nan", "Inf", "inf"].iter().any(|word| rest.starts_with(word))
    {
        format!("is {malformed}: JSON has no NaN or infinity, so name that field in _errors")
    } else {
        format!("is {malformed}")
    }
}

fn parse_reply<'a>(text: &'a str, number: &str) -> Result<Line<'a>, String> {
    let number = number.parse().map_err(|_| "has a _reply that is not the number of a write")?;
    let mut reply = Reply { number, ..Reply::default() };
    for (name, json) in members(text).into_iter().flatten() {
        match name.as_str() {
            _ if json == "null" => {}
            "value" => reply.value = Some(json),
            "written" => reply.is_written = json == "true",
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
pub(crate) fn text_of(json: &str) -> String {
    string_in(json).unwrap_or_else(|| json.to_owned())
}
