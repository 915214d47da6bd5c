//! What the gateway asks of the series worker.

use std::sync::Arc;

use gatewayd_ingest::Taken;
use gatewayd_series::{FlushTo, KeepPolicy};
use gatewayd_store::room::ReadingsRoom;

/// A request to the owner of the series store. Requests are carried out in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SeriesRequest {
    Take(Taken),
    /// Readings of the collection before this sequence are settled or lost.
    Forget {
        collection: Arc<str>,
        before: u64,
    },
    /// Answer with [`crate::SeriesAnswer::Newest`]: which messages have the newest reading of a series.
    FindNewest {
        collection: Arc<str>,
    },
    /// The messages with these sequences, which are in ascending order, were dropped during an outage.
    Drop {
        collection: Arc<str>,
        sequences: Vec<u64>,
    },
    /// Store, sync, and answer with [`crate::Gateway::series_flushed`] or [`crate::Gateway::series_failing`]. Not asked
    /// again before.
    Flush {
        parts: Vec<FlushTo>,
        /// The wall clock, if it is trusted.
        now_ms: Option<i64>,
        room: ReadingsRoom,
    },
    /// Which series keep their last values when the following requests remove readings.
    Keep(KeepPolicy),
    /// Remove the readings that are older than their retention.
    Trim {
        now_ms: i64,
    },
    /// The wall clock is trusted and so far ahead of the monotonic one: estimates are corrected.
    Correct {
        ahead_ms: i64,
    },
    /// All messages that arrived by this deadline have been taken, so the readings that waited for one go on.
    EndWaits {
        deadline_ms: i64,
    },
}

impl SeriesRequest {
    /// Whether the request may write to the flash, and so may take long.
    #[must_use]
    pub const fn may_write(&self) -> bool {
        !matches!(
            self,
            Self::Take(_) | Self::Keep(_) | Self::Forget { .. } | Self::FindNewest { .. } | Self::Drop { .. }
        )
    }
}
