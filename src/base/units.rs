//! Sizes and durations as text, the same in the configuration, on the command line and over HTTP.
//!
//! A size is a number and a unit: `64MiB`, `1.5 GB`, `64M`. `KB` to `TB` are powers of 1000; `KiB` to `TiB`
//! and the bare letters are powers of 1024. A duration is a sum of numbers with units: `30s`, `1h30m`,
//! `5 min`, `2 weeks`. A year has 365 days. What has two readings (`1M` of time, `2Mb`, `1,5h`, `1.000d`) is
//! refused with a form that has one.
//!
//! Every error is the end of a sentence that begins with the text: `"30" lacks a unit: ...`.

use std::time::Duration;

pub const KIB: u64 = 1 << 10;
pub const MIB: u64 = 1 << 20;
pub const GIB: u64 = 1 << 30;
pub const TIB: u64 = 1 << 40;

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
pub const DAY: Duration = Duration::from_secs(86_400);

/// A unit: the name that is shown, bytes or milliseconds of one, and its other names in lower case.
struct Unit(&'static str, u64, &'static [&'static str]);

const SIZES: [Unit; 9] = [
    Unit("TiB", TIB, &["t", "ti"]),
    Unit("TB", 1_000_000_000_000, &[]),
    Unit("GiB", GIB, &["g", "gi"]),
    Unit("GB", 1_000_000_000, &[]),
    Unit("MiB", MIB, &["m", "mi"]),
    Unit("MB", 1_000_000, &[]),
    Unit("KiB", KIB, &["k", "ki"]),
    Unit("KB", 1_000, &[]),
    Unit("B", 1, &["byte", "bytes"]),
];

const TIMES: [Unit; 7] = [
    Unit("y", 365 * 86_400_000, &["yr", "yrs", "year", "years"]),
    Unit("w", 604_800_000, &["week", "weeks"]),
    Unit("d", 86_400_000, &["day", "days"]),
    Unit("h", 3_600_000, &["hr", "hrs", "hour", "hours"]),
    Unit("m", 60_000, &["min", "mins", "minute", "minutes"]),
    Unit("s", 1_000, &["sec", "secs", "second", "seconds"]),
    Unit("ms", 1, &["msec", "millisecond", "milliseconds"]),
];

/// Months are refused. These days are advised in the place of one.
const MONTH: &[Unit] = &[Unit("month", 31, &["mo", "months"])];

/// Bytes of a size such as `64MiB`.
///
/// # Errors
/// A message that says what is wrong and names a form that works.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let Some(Term { number, name, rest: "" }) = term(text.trim()) else {
        return Err("is not a size such as \"64MiB\"".to_owned());
    };
    if name.is_empty() {
        return Err(format!("lacks a unit: write \"{number}MiB\", or \"{number}B\" for bytes"));
    }
    let may_be_bits = name.starts_with(char::is_uppercase) && name.ends_with('b');
    match find(&SIZES, name) {
        Some(Unit(right, ..)) if may_be_bits => Err(format!("has the unit `{name}`: write {right}")),
        Some(unit) => scaled(number, unit),
        None if find(&TIMES, name).is_some() => {
            Err(format!("has the unit `{name}`, a unit of time: this is a size such as \"64MiB\""))
        }
        None => Err(format!("has the unknown unit `{name}`: use B, KB, MB, GB, KiB, MiB or GiB")),
    }
}

/// A duration such as `1h30m`, in whole milliseconds.
///
/// # Errors
/// A message that says what is wrong and names a form that works.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let mut total_ms: u64 = 0;
    let mut rest = text.trim();
    loop {
        let Term { number, name, rest: after } =
            term(rest).ok_or("is not a duration such as \"30s\" or \"1h30m\"")?;
        let ms = scaled(number, unit_of_time(number, name)?)?;
        total_ms = total_ms.checked_add(ms).ok_or("is too large")?;
        if after.is_empty() {
            return Ok(Duration::from_millis(total_ms));
        }
        rest = after;
    }
}

/// The shortest text that reads as `bytes`, such as `64MiB`.
#[must_use]
pub fn show_bytes(bytes: u64) -> String {
    let unit = SIZES.iter().find(|unit| bytes >= unit.1 && bytes.is_multiple_of(unit.1));
    unit.map_or_else(|| "0B".to_owned(), |Unit(name, factor, _)| format!("{}{name}", bytes / factor))
}

/// A text that reads as `duration`, cut to whole milliseconds: `1h30m`. Weeks and years are shown as days.
#[must_use]
pub fn show_duration(duration: Duration) -> String {
    let mut left_ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let mut text = String::new();
    for Unit(name, factor, _) in &TIMES[2..] {
        if left_ms >= *factor {
            text.push_str(&format!("{}{name}", left_ms / factor));
            left_ms %= factor;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

fn unit_of_time(number: &str, name: &str) -> Result<&'static Unit, String> {
    if name.is_empty() {
        return Err(format!("lacks a unit: write \"{number}s\" (units: ms, s, m, h, d)"));
    }
    if name == "M" {
        let days = scaled(number, &MONTH[0])?;
        return Err(format!("may be minutes or months: write \"{number}m\" or \"{days}d\""));
    }
    if let Some(unit) = find(MONTH, name) {
        return Err(format!(
            "counts {}s, which differ in length: write \"{}d\"",
            unit.0,
            scaled(number, unit)?
        ));
    }
    find(&TIMES, name).ok_or_else(|| match find(&SIZES, name) {
        Some(_) => format!("has the unit `{name}`, a unit of size: this is a duration such as \"30s\""),
        None => format!("has the unknown unit `{name}`: use ms, s, m, h or d"),
    })
}

fn find(units: &'static [Unit], name: &str) -> Option<&'static Unit> {
    units.iter().find(|unit| unit.2.iter().chain([&unit.0]).any(|known| known.eq_ignore_ascii_case(name)))
}

/// A number with the name of its unit, and the text that follows.
struct Term<'a> {
    number: &'a str,
    name: &'a str,
    rest: &'a str,
}

/// The term that `text` begins with.
fn term(text: &str) -> Option<Term<'_>> {
    let (number, rest) = split_where(text, |c| !c.is_ascii_digit() && !matches!(c, '.' | ','));
    let (name, rest) = split_where(rest.trim_start(), |c| !c.is_alphabetic());
    let is_term = number.starts_with(|c: char| c.is_ascii_digit()) && (!name.is_empty() || rest.is_empty());
    is_term.then(|| Term { number, name, rest: rest.trim_start() })
}

fn split_where(text: &str, is_end: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}

/// `number` times `unit`, rounded up, so that a little never becomes zero.
fn scaled(number: &str, Unit(name, factor, _): &Unit) -> Result<u64, String> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let may_be_thousands = fraction.len() == 3 && whole != "0";
    if number.contains(',') || fraction.contains('.') || may_be_thousands {
        return Err(format!(
            "may have a fraction or thousands: write it like \"1.5{name}\" or \"1500{name}\""
        ));
    }
    let exact = || {
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        u64::try_from(digits.checked_mul(u128::from(*factor))?.div_ceil(divisor)).ok()
    };
    exact().ok_or_else(|| "is too large".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_in_every_spelling() {
        for (texts, bytes) in [
            (&["64MiB", "64 MiB", "64m", "64M", "64Mi", "64mib", "64\u{a0}MiB", "0.0625GiB"][..], 64 * MIB),
            (&[" 1GB ", "1gb", "1000MB"], 1_000_000_000),
            (&["3KB", "3kB", "3000 bytes"], 3000),
            (&["1.5GiB", "1536M"], 3 * GIB / 2),
            (&["0B"], 0),
        ] {
            for text in texts {
                assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
            }
        }
    }

    #[test]
    fn durations_are_read_in_every_spelling() {
        for (texts, duration) in [
            (&["30m", "30min", "30 Minutes", "0.5h", "1800 sec"][..], 30 * MINUTE),
            (&["1h30m", "1h 30m", "30m1h", "1 hour 30 minutes", "1.5H"], 90 * MINUTE),
            (&["7d", "1w", "1 week"], 7 * DAY),
            (&["2y", "2 years", "1yr 365d"], 730 * DAY),
            (&["0.250s", "250ms"], SECOND / 4),
            (&["0.1ms"], SECOND / 1000),
        ] {
            for text in texts {
                assert_eq!(parse_duration(text), Ok(duration), "{text}");
            }
        }
    }

    #[test]
    fn a_refusal_names_a_form_that_works() {
        for (text, advice) in
            [("64", "\"64MiB\""), ("2Mb", "write MB"), ("1,5GiB", "\"1.5GiB\""), ("30s", "unit of time")]
        {
            assert!(parse_bytes(text).unwrap_err().contains(advice), "{text}");
        }
        for (text, advice) in
            [("6M", "\"6m\" or \"186d\""), ("2mo", "\"62d\""), ("1.000d", "thousands"), ("30", "\"30s\"")]
        {
            assert!(parse_duration(text).unwrap_err().contains(advice), "{text}");
        }
        for text in ["", "s", "-1m", "1h 3", "1 000m", "1e3m", "01:30", "99999999999999999m", "1MiB1KiB"] {
            assert!(parse_duration(text).is_err() && parse_bytes(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_shown_reads_back() {
        let near_powers = (0..64).flat_map(|shift| [0, 1, 999].map(|add| (1_u64 << shift) + add));
        for n in near_powers.chain([0, 1000, 5_000_000, 90_061_001, u64::MAX]) {
            assert_eq!(parse_bytes(&show_bytes(n)), Ok(n));
            let duration = Duration::from_millis(n);
            assert_eq!(parse_duration(&show_duration(duration)), Ok(duration));
        }
        assert_eq!((show_bytes(72 * MIB), show_duration(7 * DAY)), ("72MiB".to_owned(), "7d".to_owned()));
    }
}
