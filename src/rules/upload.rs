//! Readings that have arrived together, in another order than that of their times.
//!
//! They are judged by their times, over as many turns as that takes. Meanwhile the reader's offset stays at the
//! first of them, and its memo says how many are done.

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::sort::CompactSort;
use gatewayd_series::StreamReading;

use crate::resumption::Bookmark;

/// The most that a reader gathers, which is what the readings of one message may take.
const BYTES_MAX: usize = 16 << 20;
/// The bytes that a reading counts beside its topic, its tags and its payload.
const READING_BYTES: usize = 128;

/// How far an upload was judged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Upload {
    pub readings: usize,
    pub judged: usize,
    /// Its last reading, by which a start knows it again.
    last: Bookmark,
}

impl Upload {
    /// `None` for readings that are in order.
    pub fn of(readings: &[StreamReading]) -> Option<Self> {
        let last = readings.last().filter(|_| !readings.is_sorted_by_key(|reading| reading.time.ms))?;
        Some(Self { readings: readings.len(), judged: 0, last: Bookmark::of(last) })
    }

    /// Whether these readings begin with the upload.
    pub fn begins(self, readings: &[StreamReading]) -> bool {
        self.judged < self.readings
            && readings.get(self.readings - 1).is_some_and(|last| self.last.marks(last))
    }

    /// The positions of its readings, in the order of their times.
    pub fn order(self, readings: &[StreamReading]) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.readings).collect();
        order.compact_sort_by_key(|at| readings[*at].time.ms);
        order
    }

    pub fn put(out: &mut Vec<u8>, upload: Self) {
        put_integer(out, upload.readings as u64);
        put_integer(out, upload.judged as u64);
        upload.last.put(out);
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let mut count = || usize::try_from(reader.integer()?).ok();
        Some(Self { readings: count()?, judged: count()?, last: Bookmark::read(reader)? })
    }
}

/// Whether the next page may be added to these readings.
pub(crate) fn has_room(readings: &[StreamReading]) -> bool {
    let bytes = |reading: &StreamReading| READING_BYTES + reading.origin.bytes() + reading.payload.len();
    readings.iter().map(bytes).sum::<usize>() <= BYTES_MAX
}
