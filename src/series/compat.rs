//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

mod query;
mod scan;

use std::sync::Arc;

use bytes::Bytes;
use gatewayd_base::freshness::Freshness;

pub use query::{Aggregate, Function, Query, QueryError};
pub use scan::{Account, Charge, CurrentSource, Scan, Source, Writer, gauges, run, wants};

use crate::captions::{SeriesCaption, field_key};
use crate::{
    Condition, EstimatedBy, ExactTime, FieldRef, Intake, Item, Origin, SeriesStore, StreamPages, StreamStart,
    Timestamp, Twins,
};

impl Condition {
    #[doc(hidden)]
    #[must_use]
    pub fn places(&self) -> &[FieldRef] {
        self.field_refs()
    }
}

impl FieldRef {
    /// Its [key](Self::key), and then its heading if that differs.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        let mut keys = vec![self.key(), self.heading_key()];
        keys.dedup();
        keys
    }

    /// Its key if a caption declares that, or else its heading.
    #[must_use]
    pub fn key_in(&self, caption: &SeriesCaption) -> String {
        let key = self.key();
        let is_declared = caption.field_keys().chain(caption.main()).any(|known| known == key);
        if is_declared { key } else { self.heading_key() }
    }

    /// Its key as a column's heading spells it.
    #[must_use]
    pub fn heading_key(&self) -> String {
        field_key(&self.to_string())
    }
}

/// A reading that comes in.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reading {
    pub collection: Arc<str>,
    /// Counts the collection's messages since the start. The readings of one message share it.
    pub sequence: u64,
    /// When it arrived, milliseconds since 1970.
    pub time: i64,
    /// The clock was not trusted then.
    pub estimated: Option<EstimatedBy>,
    /// The time that the payload names. It takes the place of `time`.
    pub measured_at: Option<i64>,
    /// It arrived before this start and comes out of the row log, which has all before it.
    pub replayed: bool,
    pub origin: Origin,
    pub payload: Bytes,
}

impl Reading {
    /// The reading as a query would return it.
    #[must_use]
    pub fn item(&self) -> Item<'_> {
        let measured = self.measured_at.is_some();
        Item {
            time: self.measured_at.unwrap_or(self.time),
            estimated: self.estimated.is_some() && !measured,
            measured,
            origin: &self.origin,
            payload: &self.payload,
        }
    }

    fn with_fraction(self, fraction_ns: u32) -> crate::Reading {
        let Self { collection, sequence, time, estimated, measured_at, replayed, origin, payload } = self;
        crate::Reading {
            collection,
            sequence,
            received_at: time,
            estimated,
            timestamp: measured_at
                .map_or(Timestamp::Arrival, |ms| Timestamp::Device(ExactTime { ms, fraction_ns })),
            replayed,
            origin,
            payload,
            ..crate::Reading::default()
        }
    }
}

impl From<crate::Reading> for Reading {
    fn from(reading: crate::Reading) -> Self {
        let crate::Reading { collection, sequence, estimated, replayed, origin, payload, .. } = reading;
        let measured_at = reading.timestamp.time().map(|time| time.ms);
        Self {
            collection,
            sequence,
            time: reading.received_at,
            estimated,
            measured_at,
            replayed,
            origin,
            payload,
        }
    }
}

/// A reading with its offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamReading {
    pub offset: u64,
    pub time: i64,
    pub estimated: bool,
    pub measured: bool,
    pub origin: Origin,
    pub payload: Bytes,
}

impl From<crate::StreamReading> for StreamReading {
    fn from(reading: crate::StreamReading) -> Self {
        let crate::StreamReading { offset, time, estimated, measured, origin, payload, .. } = reading;
        Self { offset, time: time.ms, estimated, measured, origin, payload }
    }
}

impl From<StreamReading> for crate::StreamReading {
    fn from(StreamReading { offset, time, estimated, measured, origin, payload }: StreamReading) -> Self {
        let time = ExactTime::of_ms(time);
        Self { offset, time, estimated, measured, freshness: Freshness::Live, origin, payload }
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
    /// Readings at or after the start that was asked for are gone, through retention or damage.
    pub skipped: bool,
}

impl From<crate::StreamPage> for StreamPage {
    fn from(crate::StreamPage { readings, next, caught_up, skipped, .. }: crate::StreamPage) -> Self {
        Self { readings: readings.into_iter().map(Into::into).collect(), next, caught_up, skipped }
    }
}

impl From<StreamPage> for crate::StreamPage {
    fn from(StreamPage { readings, next, caught_up, skipped }: StreamPage) -> Self {
        Self {
            readings: readings.into_iter().map(Into::into).collect(),
            next,
            caught_up,
            skipped,
            is_provisional: false,
        }
    }
}

impl SeriesStore {
    /// Takes a message that is one reading. See [`SeriesStore::push_message`].
    pub fn push(&mut self, reading: Reading) {
        self.add(reading.with_fraction(0));
    }

    /// Takes the readings of one message into their series' tails. Sequences of one collection do not
    /// descend. `fractions_ns` has for each reading the nanoseconds after its millisecond; it may end before
    /// readings that have none.
    pub fn push_message(&mut self, readings: Vec<Reading>, fractions_ns: &[u32], twins: Twins) {
        let fractions_ns = fractions_ns.iter().copied().chain(std::iter::repeat(0));
        self.push_each(readings.into_iter().zip(fractions_ns), twins);
    }

    /// As [`SeriesStore::push_message`], for readings that are made one by one, each with its fraction.
    pub fn push_each(&mut self, readings: impl Iterator<Item = (Reading, u32)>, twins: Twins) {
        self.add_message(readings.map(|(reading, fraction_ns)| reading.with_fraction(fraction_ns)), twins);
    }

    /// The page that begins at `start`. Only the query's collection, topic, ACL, condition and limit apply.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn read_stream(&mut self, query: &Query, start: StreamStart) -> Result<StreamPage, QueryError> {
        let page = self.read_page(&query.current(), start)?;
        if page.is_provisional {
            Err(QueryError::Store(gatewayd_store::StoreError::NotOpen))
        } else {
            Ok(page.into())
        }
    }
}
