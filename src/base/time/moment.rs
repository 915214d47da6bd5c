//! Moments as people write them, the same on the command line and over HTTP.
//!
//! | form | examples |
//! |---|---|
//! | back from now | `now`, `90m`, `1 hour ago`, `-5min`, `now-6h` |
//! | a day, with a time or at its beginning | all that `date` reads, `2026-12`, `20261224`, `yesterday` |
//! | since 1970, the unit told by the size | 10 digits are seconds, 13 milliseconds, 16 microseconds, 19 nanoseconds |
//! | since 1970, the unit written | `@86400s`, `@12345ms` |
//!
//! A day or a time without an offset is in the zone of the request, which is UTC unless it names one. Every
//! error ends a sentence about the text and names a form that works.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::{AmbiguousOffset, TimeZone};

use super::date::{self, Unread, WrittenDate};
use crate::units::parse_duration;

const FORMS: &str = "write 2026-12-24T10:00:00Z, 2026-12-24, yesterday, or 90m for 90 minutes ago";

/// The signs that end a day of digits, in lower case.
const AFTER_DAY: [char; 3] = [' ', 't', ','];

/// September 2001: from then to the year 2286, milliseconds have 13 digits.
const THIRTEEN_DIGITS_MS: i64 = 1_000_000_000_000;

/// A moment, and how much had to be assumed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    /// Milliseconds since 1970.
    pub ms: i64,
    pub assumption: Assumption,
}

/// The part of a moment that its text left open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Assumption {
    None,
    /// The text has no offset, so the zone of the request was used.
    Zone,
    /// A number with another plausible meaning. Good enough for a question, never for a deletion.
    Unit,
}

impl Moment {
    const fn exact(ms: i64) -> Self {
        Self { ms, assumption: Assumption::None }
    }

    const fn guessed(self) -> Self {
        Self { assumption: Assumption::Unit, ..self }
    }

    /// The moment as a bound of a deletion.
    ///
    /// # Errors
    /// Its unit was guessed.
    pub fn for_deletion(self) -> Result<i64, String> {
        match self.assumption {
            Assumption::Unit => {
                Err(format!("is a number with more than one meaning, so nothing is deleted: {FORMS}"))
            }
            Assumption::None | Assumption::Zone => Ok(self.ms),
        }
    }
}

/// Reads a moment.
///
/// # Errors
/// A message that says what is wrong and names a form that works.
pub fn parse(text: &str, now_ms: i64, zone: &TimeZone) -> Result<Moment, String> {
    let text = text.trim();
    let lower = text.to_ascii_lowercase();
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if lower == "now" || lower == "now()" {
        Ok(Moment::exact(now_ms))
    } else if let Some(since_1970) = text.strip_prefix('@') {
        duration_ms(since_1970).map(Moment::exact).or_else(|_| match since_1970.len() {
            10 if is_digits(since_1970) => number(since_1970, "0", now_ms, zone),
            _ => Err("lacks its unit: write @1798106400s or @1798106400000ms".to_owned()),
        })
    } else if is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(fraction) {
        number(whole, fraction, now_ms, zone)
    } else {
        calendar(&lower, now_ms, zone).unwrap_or_else(|| ago(text, now_ms))
    }
}

fn ago(text: &str, now_ms: i64) -> Result<Moment, String> {
    let after_now = text.trim_start_matches("now").trim_start_matches("()").trim_start();
    let span = after_now.strip_prefix('-').or_else(|| text.strip_suffix(" ago")).unwrap_or(text).trim();
    if !span.starts_with(|c: char| c.is_ascii_digit())
        || !span.ends_with(char::is_alphabetic)
        || span.contains(':')
    {
        return Err(format!("is not a time: {FORMS}"));
    }
    let span_ms = duration_ms(span)?;
    if now_ms >= THIRTEEN_DIGITS_MS
        && span_ms >= THIRTEEN_DIGITS_MS
        && span.bytes().take(10).all(|b| b.is_ascii_digit())
    {
        return Err(format!("counts back from now by decades: write @{span} to count from 1970"));
    }
    Ok(Moment::exact(now_ms.saturating_sub(span_ms)))
}

fn duration_ms(text: &str) -> Result<i64, String> {
    i64::try_from(parse_duration(text)?.as_millis()).map_err(|_| "is too large".to_owned())
}

fn number(digits: &str, fraction: &str, now_ms: i64, zone: &TimeZone) -> Result<Moment, String> {
    let count: i64 = digits.parse().map_err(|_| format!("is too large: {FORMS}"))?;
    let as_ms = Moment::exact(count);
    // A board without a clock stamps its readings in 1970, and programs ask with the stamps that they got.
    let is_clock_unset = now_ms < THIRTEEN_DIGITS_MS;
    let date = if fraction == "0" { compact_date(digits, zone) } else { None };
    Ok(match (digits.len(), date) {
        _ if count == 0 && fraction == "0" => as_ms,
        _ if count < 0 => as_ms.guessed(),
        (13, _) => as_ms,
        (16, _) => Moment::exact(count / 1000),
        (19, _) => Moment::exact(count / 1_000_000),
        _ if is_clock_unset => as_ms.guessed(),
        (10, _) => {
            let seconds =
                Moment::exact(count * 1000 + format!("{fraction:0<3.3}").parse::<i64>().unwrap_or(0));
            // 2026122410 is an hour of 2026 and a second of 2034.
            match date {
                Some(hour) if hour.ms.abs_diff(now_ms) < seconds.ms.abs_diff(now_ms) => hour.guessed(),
                _ => seconds,
            }
        }
        (4, Some(year)) => year.guessed(),
        (_, Some(date)) => date,
        (11.., None) => as_ms.guessed(),
        _ => {
            return Err(format!(
                "lacks a unit: write {digits}s for seconds ago, @{digits}ms for milliseconds since 1970, or a date such as 2026-12-24"
            ));
        }
    })
}

/// `2026`, `20261224`, `202612241000`: digits that are a date of this century.
fn compact_date(digits: &str, zone: &TimeZone) -> Option<Moment> {
    let local = match digits.len() {
        4 => date::compact(&format!("{digits}0101")),
        ..=14 => date::compact(digits),
        _ => None,
    };
    resolve(WrittenDate { local: local?, offset: None }, zone).ok()
}

/// Reads a day with an optional time. `None` for a text that is no attempt at one.
fn calendar(lower: &str, now_ms: i64, zone: &TimeZone) -> Option<Result<Moment, String>> {
    let text = with_whole_day(lower, now_ms, zone)?;
    let (day, time) = text.split_once(AFTER_DAY).unwrap_or((&text, ""));
    let written = match (date::read(&text, zone), date::day(day)) {
        (Ok(written), _) => Ok(written),
        (Err(_), Ok(day)) => with_iso_time(day, time, &text),
        (Err(Unread::Ambiguous), _) | (_, Err(Unread::Ambiguous)) => {
            Err("may have day, month and year in several orders: write the year first, as in 2026-12-24"
                .to_owned())
        }
        (Err(Unread::NoDay), _) | (_, Err(Unread::NoDay)) => {
            Err("is no day of the calendar: write year, month and day, as in 2026-12-24".to_owned())
        }
        (Err(Unread::UnknownZone), _) => {
            Err("has a word for its zone that is unknown or names several: write an offset, such as +01:00"
                .to_owned())
        }
        (Err(Unread::NoTime), _) => return None,
    };
    Some(match written {
        // A zone in brackets is not looked up, so it cannot stand for an offset.
        Ok(WrittenDate { offset: None, .. }) if text.contains('[') => Err(no_time_of_day()),
        written => written.and_then(|written| resolve(written, zone)),
    })
}

/// Writes out the day that `today`, `yesterday` or a month such as `2026-12` begins with.
fn with_whole_day(lower: &str, now_ms: i64, zone: &TimeZone) -> Option<String> {
    let today = || Some(zone.to_datetime(Timestamp::from_millisecond(now_ms).ok()?).date());
    let (first, rest) = lower.split_at(lower.find(AFTER_DAY).unwrap_or(lower.len()));
    let is_month = first
        .split_once('-')
        .is_some_and(|(year, month)| year.len() == 4 && is_digits(year) && is_digits(month));
    Some(if let Some(time) = lower.strip_prefix("today") {
        format!("{} {time}", today()?)
    } else if let Some(time) = lower.strip_prefix("yesterday") {
        format!("{} {time}", today()?.yesterday().ok()?)
    } else if is_month {
        format!("{first}-01{rest}")
    } else {
        lower.to_owned()
    })
}

/// Reads the times of ISO 8601, such as `10` or `1000`, after a day in any form. In a payload such a number
/// may be a value.
fn with_iso_time(day: Date, time: &str, text: &str) -> Result<WrittenDate, String> {
    let iso = match time.split_whitespace().collect::<Vec<_>>()[..] {
        [] => day.to_string(),
        ["utc" | "gmt" | "z"] => format!("{day}T00:00Z"),
        [time] => format!("{day}T{}", padded(time)),
        [time, "utc" | "gmt" | "z"] => format!("{day}T{}Z", padded(time)),
        [time, offset] if offset.starts_with(['+', '-']) => format!("{day}T{}{offset}", padded(time)),
        // The + of an offset becomes a space in a URL that was not escaped.
        [time, offset] if text.contains(&format!("t{time}")) && offset.contains(':') => {
            format!("{day}T{time}+{offset}")
        }
        _ => {
            return Err(format!(
                "has a time that is not understood: write {day}T22:00+01:00, with 24 hours and an offset"
            ));
        }
    };
    date::iso_8601(&iso).ok_or_else(no_time_of_day)
}

fn padded(time: &str) -> String {
    if time.find(':') == Some(1) { format!("0{time}") } else { time.to_owned() }
}

fn no_time_of_day() -> String {
    format!("has no valid time of day: {FORMS}")
}

/// The moment of a date, which is in `zone` unless it has an offset.
fn resolve(WrittenDate { local, offset }: WrittenDate, zone: &TimeZone) -> Result<Moment, String> {
    let (offset, assumption) = match (offset, zone.to_ambiguous_timestamp(local).offset()) {
        (Some(offset), _) => (offset, Assumption::None),
        (None, AmbiguousOffset::Unambiguous { offset }) => (offset, Assumption::Zone),
        (None, _) => {
            return Err(
                "is skipped or repeated when the clocks change: add its offset, such as +01:00".to_owned()
            );
        }
    };
    let local_ms = local.duration_since(jiff::civil::date(1970, 1, 1).into()).as_millis();
    let local_ms = i64::try_from(local_ms).map_err(|_| no_time_of_day())?;
    Ok(Moment { ms: local_ms - i64::from(offset.seconds()) * 1000, assumption })
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::calendar::show;

    /// 2026-12-24T10:00:00Z.
    const NOW_MS: i64 = 1_798_106_400_000;

    fn utc(text: &str) -> Result<Moment, String> {
        parse(text, NOW_MS, &TimeZone::UTC)
    }

    #[test]
    fn every_form_means_its_moment() {
        for (texts, meant) in [
            (
                "now|1798106400|@1798106400|@1798106400s|202612241000|20261224T100000Z|today 10:00",
                "2026-12-24T10:00:00.000Z",
            ),
            (
                "2026-12-24 10:00|24.12.2026, 10:00|2026/12/24 10:00 UTC|2026-12-24 11:00:00 +0100",
                "2026-12-24T10:00:00.000Z",
            ),
            (
                "1h|1 hour ago|-60min|now-1h|now() - 1h|24.12.2026 9:00|2026-12-24T10:00 01:00",
                "2026-12-24T09:00:00.000Z",
            ),
            ("Yesterday|2026-12-23|20261223|23.12.2026| 1d10h ", "2026-12-23T00:00:00.000Z"),
            ("1798106400.5|1798106400.500999|2026-12-24t10:00:00.5z", "2026-12-24T10:00:00.500Z"),
            ("0|@0ms|1970-01", "1970-01-01T00:00:00.000Z"),
            ("9999-12-31", "9999-12-31T00:00:00.000Z"),
        ] {
            for text in texts.split('|') {
                assert_eq!(
                    utc(text).and_then(Moment::for_deletion).map(show).as_deref(),
                    Ok(meant),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn the_dates_of_payloads_are_moments_too() {
        let texts = "24 Dec 2026 22:00|Thu, 24 Dec 2026 23:00:00 +0100|December 24, 2026 10:00 PM|12/24/2026 22:00|\
                     24/12/2026 22:00|Thu Dec 24 22:00:00 2026|2026-12-24 10:00 pm|today 10:00 pm|24.12.2026 2200 UTC";
        for text in texts.split('|') {
            assert_eq!(
                utc(text).map(|moment| show(moment.ms)).as_deref(),
                Ok("2026-12-24T22:00:00.000Z"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_refusal_names_its_cause_and_a_form_that_works() {
        for (text, cause) in [
            ("01/02/2026 10:00", "may have day, month and year in several orders: write the year first"),
            ("Fri. 01/02/2026", "may have day, month and year in several orders: write the year first"),
            ("6/7/2026.", "may have day, month and year in several orders: write the year first"),
            ("24 Dec 26", "may have day, month and year in several orders: write the year first"),
            ("30 Feb 2026", "is no day of the calendar: write "),
            ("24 Dec 2026 10:00 CST", "has a word for its zone that is unknown or names several: write "),
        ] {
            assert!(utc(text).is_err_and(|why| why.starts_with(cause)), "{text}: {:?}", utc(text));
        }
    }

    #[test]
    fn the_present_reads_the_same_in_every_unit() {
        for ms in (THIRTEEN_DIGITS_MS..4_200_000_000_000).step_by(1_234_567_000) {
            for text in [ms / 1000, ms, ms * 1000, ms * 1_000_000]
                .map(|count| count.to_string())
                .iter()
                .chain([&show(ms)])
            {
                assert_eq!(parse(text, ms, &TimeZone::UTC), Ok(Moment::exact(ms)), "{text}");
            }
        }
    }

    #[test]
    fn what_is_ambiguous_deletes_nothing() {
        for text in ["2026", "2026122410", "179810640000", "17981064000000", "-1"] {
            assert!(utc(text).unwrap().for_deletion().is_err(), "{text}");
        }
        let refused = "|-|3600|24.12|2026-12-24 10:00 +010|2026-12-24 10:00 +01:99|2026-12-24 02:00 +01:00 pm|\
            01/02/2026|24.12.26|1M|1mo|1798106400s|2026-02-29|2026-12-24T25:00|10:00|now 1h|\
                       2026-12-24 10:00 CET|2026-12-24T10:00[Europe/Berlin]|é";
        for text in refused.split('|') {
            assert!(utc(text).is_err_and(|why| why.contains("write ")), "{text}");
        }
        assert_eq!(parse("12345", 20_000, &TimeZone::UTC), Ok(Moment::exact(12_345).guessed()));
    }

    #[test]
    fn a_time_without_an_offset_is_in_the_zone_of_the_request() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let read = |text| parse(text, NOW_MS, &berlin);
        assert_eq!(read("2026-12-24 11:00"), Ok(Moment { ms: NOW_MS, assumption: Assumption::Zone }));
        assert_eq!(read("2026-12-24 10:00Z"), Ok(Moment::exact(NOW_MS)));
        assert_eq!(read("24 Dec 2026 11:00 CET"), Ok(Moment::exact(NOW_MS)));
        assert!(read("2026-10-25 02:30").is_err());
    }
}
