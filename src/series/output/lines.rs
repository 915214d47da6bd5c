//! Readings as line protocol that InfluxDB takes whole.
//!
//! In InfluxDB a field has one type. The first value of a name decides it here; a value of another type goes
//! to `NAME_float`, `NAME_string` or `NAME_boolean`.

use std::collections::BTreeMap;

use crate::terms::fields::{FieldType, each_field};
use crate::terms::origin::MEASUREMENT_TAG;
use crate::terms::reading::Item;

/// Bytes of the names whose types are remembered. Further names always get their type's suffix.
const NAMES_BYTES_MAX: usize = 1 << 20;

/// Writes the lines of one export, and remembers the type of each field and the last time.
#[derive(Default)]
pub(crate) struct Lines {
    /// The type of each field, by measurement and name.
    types: BTreeMap<String, &'static str>,
    names_bytes: usize,
    /// Time and number of the last line: points of one time are told apart by nanoseconds.
    last: Option<(i64, u32)>,
}

impl Lines {
    /// The line of a reading; `None` when it has no value.
    pub fn line(&mut self, collection: &str, item: &Item<'_>) -> Option<String> {
        let measurement =
            item.origin.tag(MEASUREMENT_TAG).filter(|name| !name.is_empty()).unwrap_or(collection);
        let mut fields = Vec::new();
        each_field(item.payload, &mut |name, kind, value| {
            let Some(found) = FieldType::of(kind, value) else { return };
            let name = self.typed_name(measurement, key(name), found.name());
            fields.push(match found {
                FieldType::Number | FieldType::Truth => format!("{name}={value}"),
                _ => format!("{name}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\"")),
            });
        });
        let topic = item.origin.tag("topic").is_none().then_some(("topic", &*item.origin.topic));
        let tags = topic.into_iter().chain(item.origin.tags.iter().map(|(name, value)| (&**name, &**value)));
        let mut line = line_name(measurement);
        for (name, value) in tags.filter(|(name, value)| *name != MEASUREMENT_TAG && !value.is_empty()) {
            line.extend([",", &key(name), "=", &line_name(value)]);
        }
        let number = self.last.filter(|(time, _)| *time == item.time).map_or(0, |(_, number)| number + 1);
        self.last = Some((item.time, number));
        let time_ns = i128::from(item.time) * 1_000_000 + i128::from(number);
        (!fields.is_empty()).then(|| format!("{line} {} {time_ns}\n", fields.join(",")))
    }

    fn typed_name(&mut self, measurement: &str, mut name: String, of_type: &'static str) -> String {
        loop {
            let full = format!("{measurement}\n{name}");
            match self.types.get(&full) {
                Some(known) if *known == of_type => return name,
                None if self.names_bytes < NAMES_BYTES_MAX => {
                    self.names_bytes += size_of::<String>() + full.len();
                    self.types.insert(full, of_type);
                }
                None if name.ends_with(of_type) => return name,
                _ => name.extend(["_", of_type]),
            }
        }
    }
}

/// The name of a tag or field. Those that InfluxDB keeps for itself get an underscore.
fn key(name: &str) -> String {
    line_name(name) + if matches!(name, "" | "time" | "_field" | MEASUREMENT_TAG) { "_" } else { "" }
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
