//! The batches of an uplink: one line of JSON for each message, and gzip around them if that is asked for.
//!
//! ```json
//! {"id":"1798154000123456","topic":"sensors/a/temp","time":1798154000123,"payload":{"value":21.5}}
//! ```
//!
//! A gateway unpacks a batch that is published on `$batch/GATEWAY/UPLINK`.

use std::borrow::Cow;
use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use gatewayd_base::freshness::Freshness;
use gatewayd_documents::json;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The beginning of the topics on which a gateway unpacks batches.
pub const TOPIC_PREFIX: &str = "$batch/";

/// The header that lists the gateways which a message has passed, separated by commas.
pub const PATH_HEADER: &str = "x-gateway";
/// The header with the time at which the first gateway received a message, in Unix milliseconds.
pub const TIME_HEADER: &str = "x-received-at";
/// The header that marks that time as read from a clock that was not trusted.
pub const ESTIMATED_HEADER: &str = "x-time-estimated";
/// The header with the tags that were taken out of the payload of a replayed reading, as a JSON object.
pub const TAGS_HEADER: &str = "x-tags";
/// The header with a message's identifier, in a protocol that has no property for it.
pub const ID_HEADER: &str = "message-id";

/// One message of a batch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Line<'a> {
    /// The serial number in the sender's spool.
    pub serial: Cow<'a, str>,
    pub topic: Cow<'a, str>,
    /// When the first gateway received the message, in Unix milliseconds.
    pub time_ms: u64,
    pub is_estimated: bool,
    /// What the headers of the message declare.
    pub freshness: Freshness,
    pub retain: bool,
    /// The gateways before the sender, separated by commas.
    pub via: Option<Cow<'a, str>>,
    /// The identifier under which the message reached the sender from one of those.
    pub first_id: Option<Cow<'a, str>>,
    /// The JSON object of [`TAGS_HEADER`].
    pub tags: Option<Cow<'a, str>>,
    pub body: Cow<'a, [u8]>,
}

/// What becomes of the white space of a body that is JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Spacing {
    /// Line breaks become spaces, so that every such body stays JSON for a consumer.
    Joined,
    /// A body that would not be read back byte for byte is written as text.
    Exact,
}

/// The members of a line as JSON has them.
#[derive(Deserialize)]
struct Members<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    topic: Cow<'a, str>,
    time: u64,
    #[serde(default)]
    estimated: bool,
    #[serde(default)]
    retain: bool,
    delayed: Option<bool>,
    replayed: Option<bool>,
    via: Option<String>,
    first_id: Option<String>,
    #[serde(borrow)]
    tags: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "including_null")]
    payload: Option<&'a RawValue>,
    text: Option<String>,
    base64: Option<String>,
}

impl<'a> Line<'a> {
    /// Appends the line with its line feed. The body is `payload` if it is JSON, else `text` or `base64`.
    pub fn put(&self, out: &mut Vec<u8>, spacing: Spacing) {
        let mut line = json::Object::compact(&mut *out);
        line.string("id", &self.serial);
        line.string("topic", &self.topic);
        line.integer("time", self.time_ms);
        let flags = [
            ("estimated", self.is_estimated),
            ("retain", self.retain),
            ("delayed", self.freshness == Freshness::Delayed),
            ("replayed", self.freshness == Freshness::History),
        ];
        for (name, _) in flags.iter().filter(|one| one.1) {
            line.raw(name, "true");
        }
        for (name, text) in [("via", &self.via), ("first_id", &self.first_id)] {
            text.iter().for_each(|text| line.string(name, text));
        }
        if let Some(tags) = &self.tags {
            line.raw("tags", tags);
        }
        let fits =
            |json: &str| spacing == Spacing::Joined || json.trim() == json && !json.contains(['\n', '\r']);
        match std::str::from_utf8(&self.body) {
            Ok(json) if fits(json) && serde_json::from_str::<IgnoredAny>(json).is_ok() => {
                line.raw_on_one_line("payload", json);
            }
            Ok(text) => line.string("text", text),
            Err(_) => line.string("base64", &BASE64_STANDARD.encode(&self.body)),
        }
        line.end().push(b'\n');
    }

    /// Reads a line. `None` when it is not one that [`Line::put`] could have written.
    #[must_use]
    pub fn read(line: &'a [u8]) -> Option<Self> {
        let members: Members<'a> = serde_json::from_slice(line).ok()?;
        let body = match (members.payload, members.text, members.base64) {
            (Some(json), None, None) => json.get().as_bytes().into(),
            (None, Some(text), None) => text.into_bytes().into(),
            (None, None, Some(encoded)) => BASE64_STANDARD.decode(encoded).ok()?.into(),
            _ => return None,
        };
        Some(Self {
            serial: members.id,
            topic: members.topic,
            time_ms: members.time,
            is_estimated: members.estimated,
            freshness: match (members.replayed, members.delayed) {
                (Some(true), _) => Freshness::History,
                (_, Some(true)) => Freshness::Delayed,
                _ => Freshness::Live,
            },
            retain: members.retain,
            via: members.via.map(Into::into),
            first_id: members.first_id.map(Into::into),
            tags: members.tags.map(|tags| tags.get().into()),
            body,
        })
    }
}

/// Reads a member that is present. `Option`'s own way would take the payload `null` for none.
fn including_null<'a, D: Deserializer<'a>>(member: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(member).map(Some)
}

/// Compresses a body.
#[must_use]
pub fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(body).and_then(|()| encoder.finish()).expect("memory takes every write")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line_of(body: &[u8]) -> Line<'_> {
        Line { serial: "7".into(), topic: "a/\"b".into(), body: body.into(), ..Line::default() }
    }

    #[test]
    fn any_body_makes_one_line_of_json() {
        for (body, field) in [
            (&b"{\"t\":\n1.50}"[..], r#""payload":{"t": 1.50}"#),
            (b"1} \"on\"\n", r#""text":"1} \"on\"\n""#),
            (b"", r#""text":"""#),
            (b"\xff\x00", r#""base64":"/wA=""#),
        ] {
            let mut out = Vec::new();
            line_of(body).put(&mut out, Spacing::Joined);
            let expected = format!("{{\"id\":\"7\",\"topic\":\"a/\\\"b\",\"time\":0,{field}}}\n");
            assert_eq!(String::from_utf8(out).unwrap(), expected);
        }
    }

    #[test]
    fn an_exact_line_reads_back_byte_for_byte() {
        let deep = [b"[".repeat(300), b"]".repeat(300)].concat();
        for body in
            [&b"{\"t\":\r\n1.50}"[..], b" 1", b"1\t", b"null", b"\"x\"", b"{\"a\": 1e3}", b"", b"\xff", &deep]
        {
            let marked = Line { is_estimated: true, retain: true, via: Some("a,b".into()), ..line_of(body) };
            let line = Line {
                first_id: Some("a/u/1".into()),
                tags: Some(r#"{"room":"cellar"}"#.into()),
                time_ms: u64::MAX,
                freshness: Freshness::History,
                ..marked
            };
            let mut out = Vec::new();
            line.put(&mut out, Spacing::Exact);
            assert_eq!(Line::read(&out), Some(line));
        }
        for wrong in
            ["", "[]", r#"{"id":"1","topic":"a","time":1}"#, r#"{"id":"1","topic":"a","time":-1,"text":""}"#]
        {
            assert_eq!(Line::read(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
