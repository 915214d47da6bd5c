//! Patterns of `strptime`, for times whose form the gateway cannot tell by itself.

use std::fmt;

use jiff::Timestamp;
use jiff::civil::Time;
use jiff::fmt::strtime;
use jiff::tz::TimeZone;

use super::{Moment, in_zone};

const BYTES_MAX: usize = 48;
/// 2026-12-26T14:51:53Z. A pattern must read back the day of what it writes for this time.
const SAMPLE_S: i64 = 1_798_296_713;
const DAY_MS: i64 = 86_400_000;

/// A pattern such as `%d/%m/%Y %H:%M`. It is held in place, so that a route's time format stays `Copy`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TimePattern {
    bytes: [u8; BYTES_MAX],
    length: usize,
}

impl TimePattern {
    /// Checks a pattern.
    ///
    /// # Errors
    /// The mistake, as the end of a sentence about the pattern.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut bytes = [0; BYTES_MAX];
        let room = bytes.get_mut(..text.len()).ok_or_else(|| format!("is longer than {BYTES_MAX} bytes"))?;
        room.copy_from_slice(text.as_bytes());
        let pattern = Self { bytes, length: text.len() };
        let sample = Timestamp::from_second(SAMPLE_S).unwrap_or_default();
        let written = strtime::format(text, sample).map_err(|error| format!("is not a pattern: {error}"))?;
        match pattern.read(&written, &TimeZone::UTC) {
            Some(Moment::At(time)) if time / DAY_MS == sample.as_millisecond() / DAY_MS => {}
            _ => return Err("does not read a year, a month and a day, as \"%d/%m/%Y %H:%M\" does".to_owned()),
        }
        let has_half_day = ["%I", "%l"].iter().any(|hour| text.contains(hour));
        if has_half_day && !["%p", "%P"].iter().any(|half| text.contains(half)) {
            return Err(
                "has an hour of 1 to 12 without %p for AM and PM; %H is an hour of 0 to 23".to_owned()
            );
        }
        Ok(pattern)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.bytes.get(..self.length).and_then(|bytes| std::str::from_utf8(bytes).ok()).unwrap_or_default()
    }

    /// Reads a time. `zone` is for a pattern without an offset.
    pub(super) fn read(&self, text: &str, zone: &TimeZone) -> Option<Moment> {
        let parts = strtime::parse(self.as_str(), text).ok()?;
        if parts.offset().is_some() || parts.timestamp().is_some() {
            return Some(Moment::At(parts.to_timestamp().ok()?.as_millisecond()));
        }
        let time = if parts.hour().is_some() { parts.to_time().ok()? } else { Time::MIN };
        in_zone(parts.to_date().ok()?.to_datetime(time), zone)
    }
}

impl fmt::Debug for TimePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}
