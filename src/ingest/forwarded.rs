//! A reading that another gateway has forwarded keeps the time at which that gateway received it.
//!
//! That time counts as measured, so the store takes the same message for a repeat when it comes again.

use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::hash_map::{Map, fingerprint};
use gatewayd_series::{ESTIMATED_ELSEWHERE, NEW_SINCE_START, Reading};

use super::Taken;
use super::decoder::plausible_times;

const NS_PER_MS: u32 = 1_000_000;
/// The bit of [`Forwarded::received_at`] that differs from its sign in a message with a new identifier.
const NEW_BIT: i64 = 1 << 62;

/// So many messages without a usable time are remembered at least, which is the largest batch.
const UNDATED_MAX: usize = 10_000;

/// What the headers of a message say of its readings. [`Taken`] is frozen, so this travels beside it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Declared {
    pub freshness: Freshness,
    /// The first gateway, if the message was forwarded.
    pub gateway: Option<Arc<str>>,
}

/// Where a forwarded message was first received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Forwarded {
    /// Milliseconds since 1970. [`Forwarded::estimated`] makes a negative number of them.
    pub received_at: i64,
    /// A hash of the message's identifier. It tells equal readings of one millisecond from repeats.
    pub id_hash: u32,
}

impl Forwarded {
    /// The latest time that leaves room for the marks.
    #[doc(hidden)]
    pub const RECEIVED_AT_MAX: i64 = NEW_BIT - 1;

    /// Marks the identifier as one that the collection has not had since the gateway started.
    #[doc(hidden)]
    #[must_use]
    pub const fn new_since_start(self) -> Self {
        Self { received_at: self.received_at ^ NEW_BIT, ..self }
    }

    /// Marks the time as read from a clock that was not trusted. The type cannot gain a field, so the mark is the
    /// complement of the time.
    #[doc(hidden)]
    #[must_use]
    pub const fn estimated(self) -> Self {
        Self { received_at: !self.received_at, ..self }
    }
}

/// When the first gateway received a forwarded message, if its clock was trusted.
pub(super) fn first_arrival_ms(taken: &Taken) -> Option<i64> {
    Some(taken.forwarded?.received_at & !NEW_BIT).filter(|time_ms| plausible_times(taken).contains(time_ms))
}

/// The first gateway's time, trusted or not, and the fraction that stands for the identifier. `None` if it is implausible.
pub(super) fn exact_time(taken: &Taken) -> Option<(i64, u32)> {
    let forwarded = taken.forwarded?;
    let (time_ms, _) = time_and_marks(forwarded);
    plausible_times(taken).contains(&time_ms).then_some((time_ms, forwarded.id_hash % NS_PER_MS))
}

/// The time without its marks, and those as the store takes them.
const fn time_and_marks(Forwarded { received_at, .. }: Forwarded) -> (i64, u32) {
    let (received_at, mark) =
        if received_at < 0 { (!received_at, ESTIMATED_ELSEWHERE) } else { (received_at, 0) };
    let marks = if received_at & NEW_BIT == 0 { mark } else { mark | NEW_SINCE_START };
    (received_at & !NEW_BIT, marks)
}

/// Gives the first gateway's time to the readings that have none of their own, unless it is implausible.
pub(super) fn apply(taken: &Taken, readings: &mut [Reading], fractions_ns: &mut Vec<u32>) {
    let Some((forwarded, (time_ms, fraction_ns))) = taken.forwarded.zip(exact_time(taken)) else { return };
    let (_, marks) = time_and_marks(forwarded);
    let count = readings.len();
    for (at, reading) in readings.iter_mut().enumerate().filter(|(_, reading)| reading.measured_at.is_none())
    {
        reading.measured_at = Some(time_ms);
        fractions_ns.resize(count, 0);
        fractions_ns[at] = fraction_ns | marks;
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
    pub fn is_repeat(&mut self, taken: &Taken, gateway: Option<&str>) -> bool {
        // Messages without an identifier have the hash 0, and may well be equal.
        let undated = taken.forwarded.filter(|it| it.id_hash != 0 && exact_time(taken).is_none());
        let Some(forwarded) = undated else { return false };
        let (time_ms, marks) = time_and_marks(forwarded);
        let key = fingerprint((
            &taken.collection,
            &taken.topic,
            gateway,
            time_ms,
            forwarded.id_hash,
            &taken.payload,
        ));
        if let Some(sequence) = self.young.get(&key).or_else(|| self.old.get(&key)) {
            return *sequence != taken.sequence && marks & NEW_SINCE_START == 0;
        }

        if self.young.len() == UNDATED_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key, taken.sequence);
        false
    }
}
