//! What the series worker reports to the gateway.

use std::collections::VecDeque;
use std::sync::Arc;

use gatewayd_base::time::Wall;
use gatewayd_ingest::sites::Parted;
use gatewayd_series::{ReadingsLost, Removal};
use gatewayd_store::room::SeriesSpace;
use gatewayd_store::scrub::Scrubbed;

/// What the series worker reports to the gateway.
#[derive(Debug)]
pub enum SeriesAnswer {
    /// The store that did not open at the start is open now.
    Opened,
    /// Another attempt to open it has failed.
    NotOpened(String),
    /// A flush is synced, with the transaction of this number or an earlier one.
    Flushed(u64),
    Failing(String),
    Damaged(Vec<String>),
    /// Readings that damage has cost, as of the transaction with this number.
    Lost(Vec<ReadingsLost>, u64),
    /// Whether the file has damage that is not repaired yet.
    Unrepaired(bool),
    Scrubbed(Scrubbed),
    Removed(Vec<Removal>),
    /// The collection lacks readings of some messages that arrived between these times.
    Unstored {
        collection: Arc<str>,
        first: Wall,
        last: Wall,
    },
    /// The collection has skipped the readings of `messages` messages, because they were duplicates.
    Repeated {
        collection: Arc<str>,
        messages: u64,
    },
    /// These sites have got series of their own.
    Parted(Parted),
    /// Readings of this collection were deleted on request.
    Deleted(Box<str>),
    /// Bytes that went to the flash since the last such answer.
    Written(u64),
    /// The size of the file and the free space of the disk, after the start or a write.
    Space(SeriesSpace),
    /// Readings wait for the next message of their series. [`crate::SeriesRequest::EndWaits`] is due after this deadline.
    Waiting {
        deadline_ms: i64,
    },
    /// The answer to [`crate::SeriesRequest::FindNewest`].
    Newest {
        collection: Arc<str>,
        sequences: Vec<u64>,
        /// The end of the collection's stream.
        stream_end: u64,
    },
}

/// Reports that a message which arrived at `at` was not stored completely. The report is merged into the last
/// queued answer if possible.
pub(super) fn report_unstored(answers: &mut VecDeque<SeriesAnswer>, name: Arc<str>, at: Wall) {
    match answers.back_mut() {
        Some(SeriesAnswer::Unstored { collection, first, last }) if *collection == name => {
            (*first, *last) = (at.min(*first), at.max(*last));
        }
        _ => answers.push_back(SeriesAnswer::Unstored { collection: name, first: at, last: at }),
    }
}

/// Reports a message that repeats a stored reading. The report is merged into the last queued answer if
/// possible.
pub(super) fn report_repeat(answers: &mut VecDeque<SeriesAnswer>, name: Arc<str>) {
    match answers.back_mut() {
        Some(SeriesAnswer::Repeated { collection, messages }) if *collection == name => *messages += 1,
        _ => answers.push_back(SeriesAnswer::Repeated { collection: name, messages: 1 }),
    }
}
