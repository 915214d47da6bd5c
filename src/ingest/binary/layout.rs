//! The binary payloads of a route: where the bytes are in a message, and which fields they hold.

use std::collections::BTreeMap;
use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use gatewayd_documents::json::Object;
use gatewayd_series::{Condition, Item, Origin, Path, members};

use super::{Fields, Value};
use crate::csv::UNREAD;
use crate::faults::{Fault, Faults, UNDECIDED};
use crate::tags::text_of;

const NOT_HEX: &str = "not_hex";
const NOT_BASE64: &str = "not_base64";

/// The layouts of the routes that have fields, by the route's name.
pub type Layouts = BTreeMap<String, Layout>;

/// The keys of a route that decode binary payloads.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Layout {
    pub fields: Fields<Position>,
    /// The member of a document that has the bytes. Without it they are the whole payload.
    pub bytes_from: Option<Path>,
    pub encoding: Encoding,
    pub decode_if: Option<Criterion>,
}

/// Where a field begins in a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Position {
    pub byte: Option<u16>,
}

/// How the bytes are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Encoding {
    #[default]
    Raw,
    Hex,
    Base64,
}

/// The condition under which a payload has the layout. Two are equal when their texts are.
#[derive(Clone, Debug)]
pub struct Criterion {
    pub text: String,
    pub condition: Condition,
}

impl PartialEq for Criterion {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Criterion {}

/// A document with the fields that could be decoded, and the fault of the others.
struct Attempt {
    /// `None` if the bytes hold no field.
    json: Option<String>,
    fault: Option<Fault>,
}

impl Layout {
    /// The fields of a payload that is nothing but the bytes, as a JSON object. `None` if it is not decoded.
    pub(crate) fn of_payload(&self, payload: &[u8], origin: &Origin, faults: &mut Faults) -> Option<String> {
        let attempt = self.attempt(payload, "{}");
        self.accept(attempt, "{}", origin, |(name, why)| faults.note(name, payload, || why))
    }

    /// The reading of a payload that is not decoded. Stored bare, bytes such as `1202` would pass for a value.
    pub(crate) fn unread(&self, payload: &[u8]) -> String {
        let text = match self.encoding {
            Encoding::Raw => payload.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(hex_digit).collect(),
            Encoding::Hex | Encoding::Base64 => String::from_utf8_lossy(payload),
        };
        let mut object = Object::default();
        object.string(UNREAD, &text);
        object.into_string()
    }

    /// A document with the fields of its member `bytes_from`. `None` leaves the document as it is.
    pub(crate) fn of_document(&self, json: &str, origin: &Origin, faults: &mut Faults) -> Option<String> {
        let path = self.bytes_from.as_ref()?;
        let member = path.text_in(json).filter(|member| member.starts_with('"'));
        let attempt = match member {
            Some(member) => self.attempt(text_of(member).as_bytes(), json),
            None => Attempt { json: None, fault: Some(("no_bytes", format!("no text at {path}"))) },
        };
        self.accept(attempt, json, origin, |(name, why)| faults.note(name, member.unwrap_or(json), || why))
    }

    /// A payload that fails `decode_if` has another layout, so nothing is wrong with it. Where the condition cannot be
    /// judged, its own text may be wrong, or the encoding.
    fn accept(
        &self,
        attempt: Attempt,
        json: &str,
        origin: &Origin,
        note: impl FnOnce(Fault),
    ) -> Option<String> {
        let payload = attempt.json.as_deref().unwrap_or(json).as_bytes();
        let item = Item { time: 0, estimated: false, measured: false, origin, payload };
        let holds = self.decode_if.as_ref().map_or(Some(true), |criterion| criterion.condition.judge(&item));
        match (holds, attempt.fault) {
            (Some(false), _) | (Some(true), None) => {}
            (Some(true), Some(fault)) | (None, Some(fault @ (NOT_HEX | NOT_BASE64, _))) => note(fault),
            (None, _) => {
                note((UNDECIDED, "not decoded: it lacks a value that decode_if asks for".to_owned()))
            }
        }
        attempt.json.filter(|_| holds == Some(true))
    }

    fn attempt(&self, written: &[u8], json: &str) -> Attempt {
        let decoded = match self.encoding {
            Encoding::Raw => return self.decode(written, json),
            Encoding::Hex => from_hex(written).ok_or((NOT_HEX, "not pairs of hexadecimal digits")),
            Encoding::Base64 => from_base64(written).ok_or((NOT_BASE64, "not Base64")),
        };
        match decoded {
            Ok(bytes) => self.decode(&bytes, json),
            Err((name, why)) => Attempt { json: None, fault: Some((name, why.to_owned())) },
        }
    }

    /// Adds the fields to a document. A member with a field's name goes, also where the field has no value, so that
    /// a name has one meaning.
    fn decode(&self, bytes: &[u8], json: &str) -> Attempt {
        let mut object = Object::default();
        match members(json) {
            Some(members) => members
                .filter(|(name, _)| !self.fields.contains_key(name))
                .for_each(|(name, value)| object.raw(&name, value)),
            None if self.fields.contains_key("payload") => {}
            None => object.raw("payload", json),
        }
        let mut fault = None;
        let mut has_field = false;
        for (name, placed) in &self.fields {
            let start = usize::from(placed.place.byte.unwrap_or(0));
            let end = start + placed.field.kind.bytes();
            let Some(own) = bytes.get(start..end) else {
                let why = || format!("{name} needs {end} bytes, and there are {}", bytes.len());
                fault.get_or_insert_with(|| ("too_short", why()));
                continue;
            };
            has_field = true;
            let value = placed.field.decode(own);
            if value != Value::Missing {
                write!(object.member(name), "{value}").expect("writing to memory cannot fail");
            }
        }
        Attempt { json: has_field.then(|| object.into_string()), fault }
    }
}

fn hex_digit(nibble: u8) -> char {
    char::from(b"0123456789abcdef"[usize::from(nibble)])
}

/// A text without white space and quotes around it.
fn unquoted(text: &[u8]) -> &[u8] {
    match text.trim_ascii() {
        [b'"', inside @ .., b'"'] => inside,
        bare => bare,
    }
}

/// Reads pairs of digits. `0x` may stand in front, and white space, `:` or `-` between two pairs.
fn from_hex(text: &[u8]) -> Option<Vec<u8>> {
    let ([b'0', b'x' | b'X', text @ ..] | text) = unquoted(text);
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let mut bytes = Vec::with_capacity(text.len() / 2);
    for group in text.split(|byte| byte.is_ascii_whitespace() || matches!(byte, b':' | b'-')) {
        let (pairs, []) = group.as_chunks::<2>() else { return None };
        for [high, low] in pairs {
            bytes.push((digit(*high)? << 4) | digit(*low)?);
        }
    }
    Some(bytes)
}

/// Reads either alphabet of RFC 4648, with or without padding and line breaks.
fn from_base64(text: &[u8]) -> Option<Vec<u8>> {
    let standard = |byte: &u8| match byte {
        b'-' => b'+',
        b'_' => b'/',
        _ => *byte,
    };
    let text: Vec<u8> =
        unquoted(text).iter().filter(|byte| !matches!(byte, b'\r' | b'\n')).map(standard).collect();
    let unpadded = text.strip_suffix(b"==").or_else(|| text.strip_suffix(b"=")).unwrap_or(&text);
    BASE64_STANDARD_NO_PAD.decode(unpadded).ok()
}
