//! A reading that another gateway has forwarded keeps the time at which that gateway received it.

use gatewayd_base::hash_map::{Map, fingerprint};
use gatewayd_series::{ExactTime, Timestamp};

use super::Taken;
use super::decoder::plausible_times;

const NS_PER_MS: u32 = 1_000_000;

/// So many messages without a usable time are remembered at least, which is the largest batch.
const UNDATED_MAX: usize = 10_000;

/// Where a forwarded message was first received.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Forwarded {
    /// Milliseconds since 1970.
    pub received_at: i64,
    /// The clock of the first gateway was not trusted.
    pub is_estimated: bool,
    /// A hash of the message's identifier. It tells equal readings of one millisecond from repeats.
    pub id_hash: u32,
    /// The collection has not had this identifier since the gateway started.
    pub is_new: bool,
}

impl Taken {
    /// Where the message was first received, unless that gateway's time is implausible.
    fn dated_forwarding(&self) -> Option<Forwarded> {
        self.forwarded.filter(|forwarded| plausible_times(self).contains(&forwarded.received_at))
    }

    /// When the first gateway received a forwarded message, if its clock was trusted.
    pub(super) fn first_received_at(&self) -> Option<i64> {
        self.dated_forwarding().filter(|forwarded| !forwarded.is_estimated).map(|first| first.received_at)
    }

    /// The timestamp of the readings that have no usable one of their own.
    pub(super) fn arrival_timestamp(&self) -> Timestamp {
        self.dated_forwarding().map_or(
            Timestamp::Arrival,
            |Forwarded { received_at, is_estimated, id_hash, is_new }| {
                let time = ExactTime { ms: received_at, fraction_ns: id_hash % NS_PER_MS };
                Timestamp::FirstGateway { time, is_estimated, is_new }
            },
        )
    }
}

/// The latest forwarded messages whose first time is implausible. They are stored at their arrival, so the store cannot
/// tell their repeats.
#[derive(Debug, Default)]
pub(super) struct Undated {
    /// The sequence of each message by its fingerprint.
    young: Map<u64, u64>,
    old: Map<u64, u64>,
}

impl Undated {
    /// Notes a message. True when it has come before.
    pub fn is_repeat(&mut self, taken: &Taken) -> bool {
        // Messages without an identifier have the hash 0, and may well be equal.
        let undated = taken.forwarded.filter(|it| it.id_hash != 0 && taken.dated_forwarding().is_none());
        let Some(forwarded) = undated else { return false };
        let key = fingerprint((
            &taken.collection,
            &taken.topic,
            &taken.gateway,
            forwarded.received_at,
            forwarded.id_hash,
            &taken.payload,
        ));
        if let Some(sequence) = self.young.get(&key).or_else(|| self.old.get(&key)) {
            return *sequence != taken.sequence && !forwarded.is_new;
        }

        if self.young.len() == UNDATED_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key, taken.sequence);
        false
    }
}
