//! Times as people read them: in their zone, with its offset, so that they can be typed back in.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use gatewayd_base::time::calendar;

/// Writes milliseconds since 1970 as RFC 3339 in `zone`; `None` is UTC.
pub(super) fn show(ms: i64, zone: Option<&TimeZone>) -> String {
    let offset = |(zone, time): (&TimeZone, Timestamp)| (time, zone.to_offset(time));
    match zone.zip(Timestamp::from_millisecond(ms).ok()).map(offset) {
        Some((time, offset)) if !offset.is_zero() => format!("{:.3}", time.display_with_offset(offset)),
        _ => calendar::show(ms),
    }
}
