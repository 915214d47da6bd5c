//! Readings as line protocol that InfluxDB takes whole, for exports and for uplinks.
//!
//! In InfluxDB a field has one type. The first value of a name decides it here; a value of another type goes
//! to `NAME_float`, `NAME_integer`, `NAME_string` or `NAME_boolean`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use gatewayd_base::sort::CompactSort;

use crate::terms::document::Payload;
use crate::terms::fields::{FieldType, LongArrays, each_field, each_listed_field};
use crate::terms::origin::{MEASUREMENT_TAG, Origin};
use crate::terms::path::Kind;
use crate::terms::reading::Item;
use crate::terms::time::ExactTime;
use crate::terms::value::is_placeholder;

/// Bytes of the names whose types an export remembers. Further names always get their type's suffix.
const NAMES_BYTES_MAX: usize = 1 << 20;
/// The series within one millisecond that an export tells apart.
const SERIES_MAX: usize = 1 << 14;

/// The type of a field in InfluxDB.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LineType {
    Float,
    Integer,
    Text,
    Boolean,
}

impl LineType {
    /// InfluxDB's name for it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Float => "float",
            Self::Integer => "integer",
            Self::Text => "string",
            Self::Boolean => "boolean",
        }
    }

    /// The inverse of [`LineType::name`].
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Float, Self::Integer, Self::Text, Self::Boolean].into_iter().find(|known| known.name() == name)
    }

    const fn is_number(self) -> bool {
        matches!(self, Self::Float | Self::Integer)
    }
}

/// The type of one field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownType {
    pub of: LineType,
    /// False while the reader of the lines may hold numbers under this name, so that a number takes it over.
    pub is_final: bool,
}

/// How lines name their fields, and who reads them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LineStyle {
    /// A bare payload is `payload`, an array is its text, and every number is a float.
    #[default]
    Export,
    /// The same names, for a database that may have any of them already. A number keeps its name until that
    /// database refuses it.
    ExportContinued,
    /// The names that InfluxQL has for the fields.
    InfluxQl,
}

/// A reading with what its line needs beside.
#[derive(Clone, Copy, Debug)]
pub struct LinePoint<'a> {
    pub collection: &'a str,
    pub item: &'a Item<'a>,
    pub time_ns: i128,
    /// The fields that came as integers of line protocol.
    pub integers: &'a [Box<str>],
}

/// Writes lines, and remembers the type of each field.
#[derive(Debug)]
pub struct LineWriter {
    pub style: LineStyle,
    /// By measurement and name as a line has them, with a line feed between.
    types: BTreeMap<String, KnownType>,
    names_bytes: usize,
    names_bytes_max: usize,
    has_new_types: bool,
}

impl LineWriter {
    #[must_use]
    pub const fn new(style: LineStyle, names_bytes_max: usize) -> Self {
        Self { style, types: BTreeMap::new(), names_bytes: 0, names_bytes_max, has_new_types: false }
    }

    /// The line of a reading; `None` when it has no value.
    pub fn line(&mut self, point: &LinePoint<'_>) -> Option<String> {
        let origin = point.item.origin;
        let is_influxql = self.style == LineStyle::InfluxQl;
        let measurement = origin.tag(MEASUREMENT_TAG).filter(|name| !name.is_empty());
        let measurement = line_name(measurement.unwrap_or(point.collection));
        let is_written = origin.is_written();
        let has_topic_tag = origin.tag("topic").is_some();
        let hides_topic = is_written && (has_topic_tag || is_influxql);
        let topic = (!hides_topic).then_some(("topic", &*origin.topic));
        let renamed = (has_topic_tag && !is_written).then(|| renamed_topic_tag(origin));
        let own_tags = origin.tags.iter().map(|(name, value)| {
            (renamed.as_deref().filter(|_| &**name == "topic").unwrap_or(name), &**value)
        });
        let tags = topic.into_iter().chain(own_tags);
        let tags: Vec<_> =
            tags.filter(|(name, value)| *name != MEASUREMENT_TAG && !value.is_empty()).collect();

        let is_bare = is_influxql && !matches!(Payload::of(point.item.payload), Payload::Object(_));
        let mut fields = Vec::new();
        let mut add = |name: &str, kind: Kind, value: &str| {
            let is_integer = is_influxql && point.integers.iter().any(|integer| **integer == *name);
            let Some(found) = type_of(kind, value, is_integer) else { return };
            let mut written = key(name);
            if is_influxql {
                // VictoriaMetrics takes any quote for the start of a text.
                written = written.replace('"', "_");
                // InfluxDB 3 refuses a name that is both tag and field.
                written.extend(tags.iter().any(|(tag, _)| *tag == name).then_some("_field"));
            }
            // All topics of a collection share the field of bare payloads, so that is kept for numbers.
            let gives_way = is_bare || (is_influxql && is_placeholder(value) && !is_written);
            if gives_way && !found.is_number() && self.type_of_field(&measurement, &written) != Some(found) {
                written.extend(["_", found.name()]);
            }
            let (written, as_type) = self.typed_name(&measurement, written, found, value);
            fields.push(format!("{written}={}", field_value(as_type, value)));
        };
        if is_influxql {
            each_listed_field(point.item.payload, LongArrays::AsText, &mut add);
        } else {
            each_field(point.item.payload, &mut add);
        }

        let mut line = measurement;
        for (name, value) in tags {
            line.extend([",", &key(name), "=", &line_name(value)]);
        }
        (!fields.is_empty()).then(|| format!("{line} {} {}\n", fields.join(","), point.time_ns))
    }

    /// Notes the type that a database says a field has. True if that is news.
    pub fn learn(&mut self, measurement: &str, field: &str, of: LineType) -> bool {
        let full = format!("{}\n{}", line_name(measurement), line_name(field));
        let known = KnownType { of, is_final: true };
        let earlier = self.types.get(&full).copied();
        let has_room = earlier.is_some() || self.names_bytes < 2 * self.names_bytes_max;
        let is_news = has_room && earlier != Some(known);
        if is_news {
            self.remember(full, known);
        }
        is_news
    }

    /// Sets the type of a field, under a name that [`LineWriter::take_new_types`] gave.
    pub fn remember(&mut self, full: String, known: KnownType) {
        let bytes = size_of::<String>() + full.len();
        if self.types.insert(full, known).is_none() {
            self.names_bytes += bytes;
        }
        self.has_new_types = true;
    }

    /// All types, if one has changed since the last call.
    pub fn take_new_types(&mut self) -> Option<&BTreeMap<String, KnownType>> {
        std::mem::take(&mut self.has_new_types).then_some(&self.types)
    }

    fn type_of_field(&self, measurement: &str, name: &str) -> Option<LineType> {
        self.types.get(&format!("{measurement}\n{name}")).map(|known| known.of)
    }

    /// The field that takes a value, and its type.
    fn typed_name(
        &mut self,
        measurement: &str,
        mut name: String,
        found: LineType,
        value: &str,
    ) -> (String, LineType) {
        let own =
            KnownType { of: found, is_final: found.is_number() || self.style != LineStyle::ExportContinued };
        // A database can say which type a name has, and the reader of an export cannot.
        let may_be_refused = self.style != LineStyle::Export;
        loop {
            let full = format!("{measurement}\n{name}");
            match self.types.get(&full) {
                Some(known) if holds(known.of, found, value) => return (name, known.of),
                Some(known) if !known.is_final && found.is_number() => self.remember(full, own),
                None if self.names_bytes < self.names_bytes_max => self.remember(full, own),
                None if may_be_refused || name.ends_with(found.name()) => return (name, found),
                _ => name.extend(["_", found.name()]),
            }
        }
    }
}

/// Writes the lines of one export.
pub(crate) struct Lines {
    writer: LineWriter,
    /// The millisecond of the last line.
    ms: i64,
    /// By the hash of a series, the last of its lines in that millisecond: the nanoseconds of its reading, and those
    /// that were written. The series beyond [`SERIES_MAX`] share one entry.
    fractions_ns: BTreeMap<Option<u64>, (u32, u32)>,
}

impl Default for Lines {
    fn default() -> Self {
        let writer = LineWriter::new(LineStyle::Export, NAMES_BYTES_MAX);
        Self { writer, ms: 0, fractions_ns: BTreeMap::new() }
    }
}

impl Lines {
    /// The line of a reading; `None` when it has no value.
    pub fn line(&mut self, collection: &str, time: ExactTime, item: &Item<'_>) -> Option<String> {
        let time_ns = self.free_time(time, &origin_as_written(collection, item.origin)).ns();
        self.writer.line(&LinePoint { collection, item, time_ns, integers: &[] })
    }

    /// InfluxDB keeps one point for each series and time. So a reading whose time is taken gets the next nanosecond.
    fn free_time(&mut self, time: ExactTime, origin: &Origin) -> ExactTime {
        if std::mem::replace(&mut self.ms, time.ms) != time.ms {
            self.fractions_ns.clear();
        }
        let mut hasher = DefaultHasher::new();
        origin.hash(&mut hasher);
        let has_entry = |series: &u64| {
            self.fractions_ns.len() < SERIES_MAX || self.fractions_ns.contains_key(&Some(*series))
        };
        let series = Some(hasher.finish()).filter(has_entry);
        let fraction_ns = match self.fractions_ns.get(&series) {
            Some(&(own, written)) if (own..=written).contains(&time.fraction_ns) => written + 1,
            _ => time.fraction_ns,
        };
        self.fractions_ns.insert(series, (time.fraction_ns, fraction_ns));
        ExactTime { fraction_ns, ..time }
    }
}

/// An origin that is equal for all series of a collection that line protocol cannot tell apart.
#[must_use]
pub fn origin_as_written<'a>(collection: &str, origin: &'a Origin) -> Cow<'a, Origin> {
    let is_plain = |text: &str| !text.contains(|c: char| c == '\\' || c.is_control());
    let is_left_out = |name: &str, value: &str| {
        value.is_empty() || name == MEASUREMENT_TAG && !origin.is_written() && writable(value) == collection
    };
    let new_name = |name: &str| match name {
        "topic" if !origin.is_written() => Some(renamed_topic_tag(origin)),
        _ if name != MEASUREMENT_TAG && is_reserved_key(name) => Some(format!("{name}_")),
        _ => (!is_plain(name)).then(|| writable(name)),
    };
    let stays =
        |name: &str, value: &str| is_plain(value) && !is_left_out(name, value) && new_name(name).is_none();
    if is_plain(&origin.topic) && origin.tags.iter().all(|(name, value)| stays(name, value)) {
        return Cow::Borrowed(origin);
    }

    let mut tags = Vec::new();
    for (name, value) in origin.tags.iter().filter(|(name, value)| !is_left_out(name, value)) {
        tags.push((new_name(name).map_or_else(|| name.clone(), Into::into), writable(value).into()));
    }
    tags.compact_sort();
    Cow::Owned(Origin { topic: writable(&origin.topic).into(), tags })
}

/// What the reader of a line gets for a name or a tag's value.
fn writable(name: &str) -> String {
    line_name(name).replace("\\,", ",").replace("\\=", "=").replace("\\ ", " ")
}

fn is_reserved_key(name: &str) -> bool {
    matches!(name, "" | "time" | "_field" | MEASUREMENT_TAG)
}

/// The name under which a reading's own tag `topic` does not stand in the place of its topic.
fn renamed_topic_tag(origin: &Origin) -> String {
    let mut name = "topic_".to_owned();
    while origin.tag(&name).is_some() {
        name.push('_');
    }
    name
}

fn type_of(kind: Kind, value: &str, is_integer: bool) -> Option<LineType> {
    Some(match FieldType::of(kind, value)? {
        FieldType::Number if is_integer && value.parse::<i64>().is_ok() => LineType::Integer,
        FieldType::Number => LineType::Float,
        FieldType::NumberInText | FieldType::Text => LineType::Text,
        FieldType::Truth => LineType::Boolean,
    })
}

/// Whether a field of one type can hold a value.
fn holds(field: LineType, found: LineType, value: &str) -> bool {
    match (field, found) {
        (LineType::Float, LineType::Integer) => true,
        (LineType::Integer, LineType::Float) => value.parse::<i64>().is_ok(),
        _ => field == found,
    }
}

/// A line feed in a text becomes a backslash and an `n`, since some readers would begin a new point after it.
fn field_value(of: LineType, value: &str) -> String {
    match of {
        LineType::Float | LineType::Boolean => value.to_owned(),
        LineType::Integer => format!("{value}i"),
        LineType::Text => {
            format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
        }
    }
}

/// The name of a tag or field. Those that InfluxDB keeps for itself get an underscore.
fn key(name: &str) -> String {
    line_name(name) + if is_reserved_key(name) { "_" } else { "" }
}

/// A name or a tag's value with its escapes. A character that line protocol cannot write there becomes an
/// underscore.
#[must_use]
pub fn line_name(name: &str) -> String {
    let mut out = String::new();
    let mut chars = name.chars().peekable();
    while let Some(next) = chars.next() {
        match next {
            ',' | '=' | ' ' => out.extend(['\\', next]),
            '\\' if matches!(chars.peek(), None | Some(',' | '=' | ' ')) => out.push('_'),
            _ if next.is_control() => out.push('_'),
            _ => out.push(next),
        }
    }
    out
}
