//! A reading that another gateway has forwarded keeps the time at which that gateway received it.
//!
//! That time counts as measured, so the store takes the same message for a repeat when it comes again.

use gatewayd_series::Reading;

use super::Taken;
use super::decoder::plausible_times;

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
    if !plausible_times(taken).contains(&received_at) {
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
