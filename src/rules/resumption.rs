//! Finds a reader's place again when a start has given new offsets to readings that it has judged.
//!
//! The series store does that where it cannot be sure of the old offsets. The readings then come again in their
//! order, with consecutive offsets. So the reader saves a bookmark of its last reading, and skips such a run up to it.

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_series::{StreamPage, StreamReading};

use crate::memo::{put_origin, put_signed, read_signed};

/// Enough of a reading to know it again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bookmark {
    pub offset: u64,
    time_ms: i64,
    checksum: u32,
}

impl Bookmark {
    pub fn of(reading: &StreamReading) -> Self {
        let mut origin = Vec::new();
        put_origin(&mut origin, &reading.origin);
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&origin);
        hasher.update(&reading.payload);
        Self { offset: reading.offset, time_ms: reading.time.ms, checksum: hasher.finalize() }
    }

    pub fn marks(self, reading: &StreamReading) -> bool {
        self.time_ms == reading.time.ms && self.checksum == Self::of(reading).checksum
    }

    pub fn put(self, out: &mut Vec<u8>) {
        put_integer(out, self.offset);
        put_signed(out, self.time_ms);
        put_integer(out, self.checksum.into());
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self { offset: reader.integer()?, time_ms: read_signed(reader)?, checksum: reader.integer32()? })
    }
}

/// The result of looking through one page.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Found {
    /// The reading is at this position.
    At(usize),
    /// The next page may have it.
    NotYet,
    /// The reading is gone, so the saved offset stands.
    Never,
}

/// The search for a bookmark, through the pages from its offset on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Search {
    pub bookmark: Bookmark,
    last_offset: Option<u64>,
}

impl Search {
    pub const fn new(bookmark: Bookmark) -> Self {
        Self { bookmark, last_offset: None }
    }

    pub fn look(&mut self, page: &StreamPage) -> Found {
        if page.skipped {
            return Found::Never;
        }
        for (at, reading) in page.readings.iter().enumerate() {
            let previous = self.last_offset.replace(reading.offset);
            if previous.is_some_and(|previous| previous + 1 != reading.offset) {
                return Found::Never;
            }
            if self.bookmark.marks(reading) {
                return Found::At(at);
            }
        }
        if page.caught_up { Found::Never } else { Found::NotYet }
    }
}
