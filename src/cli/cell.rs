//! Members of documents as text for a terminal. The unit at the end of a name decides how a number is shown.

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::local_time;
use gatewayd_host::display::{about_bytes, about_time, printable};

/// The label of a member, without its unit: `uptime_ms` is shown as `uptime`, and the unit stands at the
/// number.
pub(super) fn label(name: &str) -> String {
    if let Some(counted) = name.strip_suffix("_per_s") {
        return format!("{counted}/s");
    }
    let name = ["_bytes", "_ms", "_s", "_count", "_identifier"]
        .iter()
        .find_map(|unit| name.strip_suffix(unit))
        .unwrap_or(name);
    name.replace('_', " ")
}

/// Whether the member of this name is a moment.
pub(super) fn is_time(name: &str) -> bool {
    name.ends_with("_at_ms") || name == "last"
}

/// The value of the member `name` as the text of one cell.
pub(super) fn cell(name: &str, value: &Value, zone: Option<&TimeZone>) -> String {
    let is_bytes = name.split(['_', '/']).any(|word| word == "bytes");
    match (value, value.as_u64()) {
        (Value::Null, _) => "-".to_owned(),
        (Value::Bool(flag), _) => if *flag { "yes" } else { "no" }.to_owned(),
        (Value::Number(_), Some(number)) if is_time(name) => {
            local_time::show(i64::try_from(number).unwrap_or(i64::MAX), zone)
        }
        (Value::Number(_), Some(number)) if name == "fill_percent" => format!("{number}%"),
        (Value::Number(_), Some(number)) if name.ends_with("_ms") => about_time(number),
        (Value::Number(_), Some(number)) if name.ends_with("_s") => about_time(number.saturating_mul(1000)),
        (Value::Number(_), Some(number)) if is_bytes => about_bytes(number),
        (Value::Number(number), _) => number.to_string(),
        (Value::String(text), _) => printable(text),
        (Value::Array(items), _) if items.is_empty() => "none".to_owned(),
        (Value::Array(items), _) => {
            items.iter().map(|item| cell(name, item, zone)).collect::<Vec<_>>().join(", ")
        }
        (Value::Object(fields), _) if fields.is_empty() => "none".to_owned(),
        (Value::Object(_), _) => printable(&value.to_string()),
    }
}
