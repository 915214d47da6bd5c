//! A reading in its three forms: on its way into the store, lent by a query, and owned in a page of a stream.

use std::sync::Arc;

use bytes::Bytes;
use gatewayd_base::freshness::Freshness;

use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;

/// The start of the gateway that estimated a reading's time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EstimatedBy {
    ThisStart,
    /// The reading was in the row log when this start began.
    EarlierStart,
}

/// The time under which a reading is stored, and whose clock it is from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Timestamp {
    /// The reading has none, so it gets its arrival at this gateway.
    #[default]
    Arrival,
    /// The payload names it.
    Device(ExactTime),
    /// The arrival at the gateway that has forwarded the reading. The fraction stands for the identifier of the
    /// message, so the store takes the same message for a repeat when it comes again.
    FirstGateway {
        time: ExactTime,
        /// That gateway did not trust its clock. The store neither corrects such a time nor judges its age.
        is_estimated: bool,
        /// The identifier has not come since this gateway started, so only a reading from before the start can be
        /// the same one.
        is_new: bool,
    },
}

impl Timestamp {
    /// A device's timestamp in whole milliseconds.
    #[must_use]
    pub const fn of_ms(ms: i64) -> Self {
        Self::Device(ExactTime::of_ms(ms))
    }

    /// `None` for [`Timestamp::Arrival`].
    #[must_use]
    pub const fn time(self) -> Option<ExactTime> {
        match self {
            Self::Arrival => None,
            Self::Device(time) | Self::FirstGateway { time, .. } => Some(time),
        }
    }
}

/// What it means when the timestamps of a route are old: beyond the retention, or behind those before them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OldTimestamps {
    /// The gateway infers it from how they move.
    #[default]
    Auto,
    /// They are true, and the device has buffered the readings.
    Buffer,
    /// The readings are of the present, and the device's clock is wrong.
    WrongClock,
}

/// A reading that comes in.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reading {
    pub collection: Arc<str>,
    /// Counts the collection's messages since the start. The readings of one message share it.
    pub sequence: u64,
    /// When it arrived, milliseconds since 1970.
    pub received_at: i64,
    /// The clock was not trusted then.
    pub estimated: Option<EstimatedBy>,
    /// When the first gateway received a forwarded reading, if its clock was trusted.
    pub first_received_at: Option<i64>,
    pub timestamp: Timestamp,
    /// What its sender declares. The store decides whether a reading that is not declared as old is live.
    pub freshness: Freshness,
    pub old_timestamps: OldTimestamps,
    /// It arrived before this start and comes out of the row log, which has all before it.
    pub replayed: bool,
    pub origin: Origin,
    pub payload: Bytes,
}

impl Reading {
    /// The time under which it is stored.
    #[must_use]
    pub fn time(&self) -> ExactTime {
        self.timestamp.time().unwrap_or_else(|| ExactTime::of_ms(self.received_at))
    }

    /// The reading as a query would return it.
    #[must_use]
    pub fn item(&self) -> Item<'_> {
        let measured = self.timestamp != Timestamp::Arrival;
        Item {
            time: self.time().ms,
            estimated: self.estimated.is_some() && !measured,
            measured,
            origin: &self.origin,
            payload: &self.payload,
        }
    }
}

/// A reading that was found.
#[derive(Clone, Copy, Debug)]
pub struct Item<'a> {
    pub time: i64,
    /// The time is of a clock that was not trusted.
    pub estimated: bool,
    /// The time is from the payload.
    pub measured: bool,
    pub origin: &'a Origin,
    pub payload: &'a [u8],
}

/// A stored reading with its offset and its mark.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamReading {
    pub offset: u64,
    pub time: ExactTime,
    pub estimated: bool,
    pub measured: bool,
    pub freshness: Freshness,
    pub origin: Origin,
    pub payload: Bytes,
}

impl StreamReading {
    /// The reading as a query would return it.
    #[must_use]
    pub fn item(&self) -> Item<'_> {
        let Self { time, estimated, measured, ref origin, ref payload, .. } = *self;
        Item { time: time.ms, estimated, measured, origin, payload }
    }
}

/// Some readings of a stream. A condition may leave a page empty that is not the last.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StreamPage {
    pub readings: Vec<StreamReading>,
    /// Where the next page begins.
    pub next: u64,
    /// No reading follows yet.
    pub caught_up: bool,
    /// Readings at or after the start that was asked for are gone, through retention, a bound or damage.
    pub skipped: bool,
    /// The file takes no writes, so a restart may give these offsets to other readings. Clients must not see them.
    pub is_provisional: bool,
}
