//! Sizes, durations and clients' text in messages for people.

use std::time::Duration;

use gatewayd_base::text::replace_controls;
use gatewayd_config::{show_bytes, show_duration};

/// A size, rounded down to about three digits: `1.5KiB`, `150MiB`.
pub fn about_bytes(bytes: u64) -> String {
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
pub fn about_time(ms: u64) -> String {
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
pub fn printable(text: &str) -> String {
    replace_controls(text, char::REPLACEMENT_CHARACTER).into_owned()
}

/// The first few of `names`, and the number of the others.
pub fn some_of(names: &[String]) -> String {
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
