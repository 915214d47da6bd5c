//! The counters of an uplink's sender.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;

use crate::terms::reason::Reason;

/// A new sample makes up one part in this many of the mean round-trip time.
const ROUND_TRIP_SMOOTHING: u32 = 8;

/// Counters of the messages that an uplink has sent since the gateway started.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub confirmed: u64,
    /// The confirmed messages of `connected_only`, which `confirmed` leaves out.
    pub confirmed_unspooled: u64,
    /// Refused summaries. They count as if they had never entered, since their alarms are still to be told.
    pub withdrawn: u64,
    /// When the far end last confirmed a message.
    pub confirmed_at: Option<Mono>,
    /// Messages of `connected_only` that the far end has refused.
    pub refused_unspooled: u64,
    /// Messages that were sent again after a try in this run.
    pub repeated: u64,
    /// Messages that were dropped because they had passed this gateway before.
    pub looped: u64,
    /// Parked messages, by the name of the reason.
    pub parked: BTreeMap<&'static str, u64>,
    /// The reason and the key of the last message that the far end did not take.
    pub last_refusal: Option<Reason>,
    /// The moving mean of the time from sending a parcel to its confirmation.
    pub round_trip: Option<Duration>,
}

impl Tally {
    pub(crate) fn add_round_trip(&mut self, sample: Duration) {
        self.round_trip = Some(match self.round_trip {
            Some(mean) => (mean * (ROUND_TRIP_SMOOTHING - 1) + sample) / ROUND_TRIP_SMOOTHING,
            None => sample,
        });
    }
}
