//! A reading that another gateway has forwarded keeps the time at which that gateway received it.
//!
//! That time counts as measured, so the store takes the same message for a repeat when it comes again.

use gatewayd_series::Reading;

use super::Taken;

/// The bounds that a payload's time has too: 2000-01-01, and a day ahead.
const MEASURED_MS_MIN: i64 = 946_684_800_000;
const AHEAD_MS_MAX: i64 = 86_400_000;
const NS_PER_MS: u32 = 1_000_000;

/// Where a forwarded message was first received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Forwarded {
    /// Milliseconds since 1970.
    pub received_at: i64,
    /// A hash of the message's identifier. It tells equal readings of one millisecond from repeats.
    pub id_hash: u32,
}

/// Gives the first gateway's time to the readings that have none of their own, unless it is implausible.
pub(super) fn apply(taken: &Taken, readings: &mut [Reading], fractions_ns: &mut Vec<u32>) {
    let Some(Forwarded { received_at, id_hash }) = taken.forwarded else { return };
    let is_ahead = taken.estimated.is_none() && received_at > taken.received_at.saturating_add(AHEAD_MS_MAX);
    let has_no_date = received_at > jiff::Timestamp::MAX.as_millisecond();
    if received_at < MEASURED_MS_MIN || is_ahead || has_no_date {
        return;
    }
    let count = readings.len();
    for (at, reading) in readings.iter_mut().enumerate().filter(|(_, reading)| reading.measured_at.is_none())
    {
        reading.measured_at = Some(received_at);
        fractions_ns.resize(count, 0);
        fractions_ns[at] = id_hash % NS_PER_MS;
    }
}
