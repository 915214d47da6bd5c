//! Times as people read them: in their zone, with its offset, so that they can be typed back in.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use gatewayd_base::time::calendar;
use gatewayd_base::time::zone;
use gatewayd_documents::Status;
use gatewayd_host::zones;

/// The zone that a gateway's status names. `None` if this machine does not know it.
pub(super) fn zone_in_status(body: &str) -> Option<TimeZone> {
    zones::of_gateway(&serde_json::from_str::<Status>(body).ok()?.clock.time_zone)
}

/// Reads `--zone`. Only the gateway can tell what `local` means, so that gives the unknown zone.
pub(super) fn parse_zone(name: &str) -> Result<TimeZone, String> {
    if name == zone::LOCAL { Ok(TimeZone::unknown()) } else { zone::named(name) }
}

/// Writes milliseconds since 1970 as RFC 3339 in `zone`; `None` is UTC.
pub(super) fn show(ms: i64, zone: Option<&TimeZone>) -> String {
    let offset = |(zone, time): (&TimeZone, Timestamp)| (time, zone.to_offset(time));
    match zone.zip(Timestamp::from_millisecond(ms).ok()).map(offset) {
        Some((time, offset)) if !offset.is_zero() => format!("{:.3}", time.display_with_offset(offset)),
        _ => calendar::show(ms),
    }
}
