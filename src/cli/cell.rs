//! Members of documents as text for a terminal. The unit at the end of a name decides how a number is shown.

use std::time::Duration;

use jiff::tz::TimeZone;
use serde_json::Value;

use super::local_time;
use gatewayd_base::text::replace_controls;
use gatewayd_config::{show_bytes, show_duration};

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

/// A size, rounded down to about three digits: `1.5KiB`, `150MiB`.
pub(super) fn about_bytes(bytes: u64) -> String {
    for (unit, size) in [("GiB", 1_u64 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
        let (whole, rest) = (bytes / size, bytes % size);
        if whole >= 100 || (whole > 0 && rest == 0) {
            return format!("{whole}{unit}");
        }
        if whole > 0 {
            return format!("{whole}.{}{unit}", rest * 10 / size);
        }
    }
    show_bytes(bytes)
}

/// A duration, rounded down to two units: `6d4h`, `1m12s`.
pub(super) fn about_time(ms: u64) -> String {
    const DAY: u64 = 86_400_000;
    let unit = match ms {
        0..1_000 => 1,
        1_000..3_600_000 => 1_000,
        3_600_000..DAY => 60_000,
        _ => 3_600_000,
    };
    show_duration(Duration::from_millis(ms / unit * unit))
}

/// Replaces control characters, so that text from clients cannot steer the reader's terminal.
pub(super) fn printable(text: &str) -> String {
    replace_controls(text, char::REPLACEMENT_CHARACTER).into_owned()
}

/// The first few of `names`, and the number of the others.
pub(super) fn some_of(names: &[String]) -> String {
    const SHOWN_MAX: usize = 5;
    let shown = names.iter().take(SHOWN_MAX).map(|name| format!("{name:.64}")).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_are_short() {
        for (bytes, text) in [
            (0, "0B"),
            (900, "900B"),
            (1024, "1KiB"),
            (1536, "1.5KiB"),
            (150 << 20, "150MiB"),
            (5_000_000, "4.7MiB"),
        ] {
            assert_eq!(about_bytes(bytes), text);
        }
        assert!(about_bytes(u64::MAX).ends_with("GiB"));
        for (ms, text) in
            [(0, "0s"), (12, "12ms"), (72_500, "1m12s"), (7_260_000, "2h1m"), (529_200_000, "6d3h")]
        {
            assert_eq!(about_time(ms), text);
        }
    }
}
