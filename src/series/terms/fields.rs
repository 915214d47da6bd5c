//! The fields of a payload: their paths, their texts and their types.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::terms::document::{Payload, unescape};
use crate::terms::path::spelling::canonical;
use crate::terms::path::{JsonSpan, Kind, Path, elements, find, leaves};
use crate::terms::value::{Value, number_in};

/// Elements of an array that are listed, and arrays within each other.
pub(crate) const ELEMENTS_MAX: usize = 16;
pub(crate) const ARRAY_DEPTH_MAX: usize = 3;
/// Elements of an array that become fields of a line.
const LINE_ELEMENTS_MAX: usize = 256;

/// What becomes of an array that has too many elements. One that lies too deep is always given as its text.
#[derive(Clone, Copy)]
pub(crate) enum LongArrays {
    /// Its first [`ELEMENTS_MAX`] elements stand for it.
    Cut,
    /// As `Cut`, and the first element that `Cut` leaves out.
    WithFirstOmitted,
    /// With more than [`LINE_ELEMENTS_MAX`] elements it is given as its text, so that none is lost.
    AsText,
}

/// The type of a field. Where readings differ, the earlier variant is the field's type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FieldType {
    Number,
    /// A text such as `"21.5"`.
    NumberInText,
    Text,
    Truth,
}

impl FieldType {
    /// InfluxDB's name for it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Number => "float",
            Self::NumberInText | Self::Text => "string",
            Self::Truth => "boolean",
        }
    }

    /// `None` for `null` and for a number that no double holds. Objects and arrays count as their text.
    pub(crate) fn of(kind: Kind, text: &str) -> Option<Self> {
        let is_number = || number_in(text).is_some();
        match kind {
            Kind::Number => is_number().then_some(Self::Number),
            Kind::Word => (text != "null").then_some(Self::Truth),
            Kind::String if is_number() => Some(Self::NumberInText),
            Kind::String | Kind::Object | Kind::Array => Some(Self::Text),
        }
    }
}

/// Calls `each` with the path and type of each number, text and boolean. A payload that is only one of them
/// is called `value`.
pub fn field_types(payload: &[u8], each: &mut dyn FnMut(&str, FieldType)) {
    each_listed_field(payload, LongArrays::Cut, &mut |name, kind, text| {
        if let Some(found) = FieldType::of(kind, text).filter(|_| kind != Kind::Array) {
            each(name, found);
        }
    });
}

/// The key of a declared field, parsed once for many readings.
#[derive(Clone, Debug)]
pub(crate) struct FieldKey<'k> {
    pub written: &'k str,
    pub path: Path,
}

impl<'k> FieldKey<'k> {
    pub fn new(written: &'k str) -> Self {
        Self { written, path: Path::of_key(written) }
    }

    /// The kind and the text of its value in a valid JSON text; `None` for an object or an array.
    pub fn look_up(&self, json: &str) -> Option<(Kind, String)> {
        let found = self.path.find_in(json.as_bytes())?;
        (!matches!(found.kind, Kind::Object | Kind::Array)).then(|| (found.kind, value_text(json, found)))
    }
}

/// Calls `each` with the name, kind and text of each single value of a payload. The `declared` fields are looked up as
/// a query does it, and keep their spelling. The others are listed.
pub(crate) fn each_value(payload: &[u8], declared: &[FieldKey<'_>], each: &mut dyn FnMut(&str, Kind, &str)) {
    let mut looked_up = Vec::new();
    match Payload::of(payload) {
        Payload::Binary(_) => return,
        Payload::Text(..) => {}
        Payload::Object(json) | Payload::Json(json) => {
            // The list has every plain member under its only name, so those need no pass of their own.
            for key in declared.iter().filter(|key| key.path.listed_name().is_some()) {
                if let Some((kind, text)) = key.look_up(json) {
                    each(key.written, kind, &text);
                    looked_up.push(canonical(key.written));
                }
            }
        }
    }
    each_listed_field(payload, LongArrays::Cut, &mut |name, kind, text| {
        if kind != Kind::Array && (looked_up.is_empty() || !looked_up.contains(&canonical(name))) {
            each(name, kind, text);
        }
    });
}

/// What [`each_value`] has found. A text that holds a number is that number, unless it is a code.
pub(crate) fn parse_value(kind: Kind, text: &str) -> Value {
    match (kind, number_in(text)) {
        (Kind::Word, _) if text == "null" => Value::Null,
        (Kind::Word, _) => Value::Truth(text == "true"),
        (_, Some(number)) if kind == Kind::Number || !is_code(text) => Value::Number(number),
        (Kind::String, _) => Value::Text(text.into()),
        _ => Value::Missing,
    }
}

/// Whether a text has only digits, some of which a number would lose: leading zeros, or the end of a long code.
fn is_code(text: &str) -> bool {
    let loses_digits = text.len() > f64::DIGITS as usize || text.len() > 1 && text.starts_with('0');
    loses_digits && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// As [`each_field`], under the names that InfluxQL lists, and with the elements of arrays as fields.
pub(crate) fn each_listed_field(payload: &[u8], long: LongArrays, each: &mut dyn FnMut(&str, Kind, &str)) {
    below("", payload, 0, long, each);
}

fn below(
    prefix: &str,
    payload: &[u8],
    depth: usize,
    long: LongArrays,
    each: &mut dyn FnMut(&str, Kind, &str),
) {
    let is_object = matches!(Payload::of(payload), Payload::Object(_));
    each_field(payload, &mut |name, kind, text| {
        let path = match (prefix, is_object) {
            ("", false) if kind != Kind::Array => "value".to_owned(),
            ("", _) => name.to_owned(),
            (_, false) => prefix.to_owned(),
            (_, true) => format!("{prefix}.{name}"),
        };
        let all = || elements(text).into_iter().flatten();
        let listed = match long {
            _ if kind != Kind::Array || depth >= ARRAY_DEPTH_MAX => None,
            LongArrays::Cut => Some(ELEMENTS_MAX),
            LongArrays::WithFirstOmitted => Some(ELEMENTS_MAX + 1),
            LongArrays::AsText => all().nth(LINE_ELEMENTS_MAX).is_none().then_some(LINE_ELEMENTS_MAX),
        };
        if let Some(count) = listed {
            for (at, element) in all().take(count).enumerate() {
                below(&format!("{path}[{at}]"), element.as_bytes(), depth + 1, long, each);
            }
        } else if kind != Kind::Object {
            each(&path, kind, text);
        }
    });
}

/// Calls `each` with the path, kind and text of each field of a payload. Strings come without quotes and
/// escapes.
pub(crate) fn each_field(payload: &[u8], each: &mut dyn FnMut(&str, Kind, &str)) {
    match Payload::of(payload) {
        Payload::Object(text) => {
            leaves(text.as_bytes(), &mut |name, found| {
                each(name, found.kind, &value_text(text, found));
            });
        }
        Payload::Json(text) => {
            let text = text.trim();
            if let Some(found) = find(text.as_bytes(), &[]) {
                each("payload", found.kind, &value_text(text, found));
            }
        }
        Payload::Text(text, _) => each("payload", Kind::String, text),
        Payload::Binary(bytes) => each("payload", Kind::String, &BASE64_STANDARD.encode(bytes)),
    }
}

fn value_text(text: &str, found: JsonSpan) -> String {
    if found.kind == Kind::String {
        let inside = text.as_bytes().get(found.start + 1..found.end.saturating_sub(1)).unwrap_or_default();
        return unescape(inside);
    }
    text.get(found.start..found.end).unwrap_or_default().to_owned()
}
