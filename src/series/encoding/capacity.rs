//! How large a chunk may get.
//!
//! Each chunk repeats its skeleton. A wide device's field names would leave no room for values in one page, so its
//! chunks take several, and hold about as many readings as those of a narrower device.

use gatewayd_store::disk::PAGE_BYTES;

use crate::encoding::chunk::{BYTES_MAX, PAYLOAD_BYTES_MAX};
use crate::terms::document::{COLUMN_BYTES, NUMBER, STRING, WORD};

/// A chunk may be at least so many times as large as the part that does not depend on its number of readings.
const FIXED_SHARE: usize = 3;
const PAGES_MAX: usize = 32;
/// A chunk of one page with fewer bytes than this is still open for more readings.
const OPEN_BYTES_MAX: usize = 3_650;

/// The limits of a chunk, which follow from the skeleton of its first reading. A single reading may exceed them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Capacity {
    /// A power of two, as redb allocates them.
    pages: usize,
    /// The bytes of the skeleton in a chunk of several pages.
    skeleton_bytes: usize,
}

impl Capacity {
    pub const PAGE: Self = Self { pages: 1, skeleton_bytes: 0 };

    pub fn of(skeleton: &[u8]) -> Self {
        let columns = skeleton.iter().filter(|byte| matches!(**byte, NUMBER | STRING | WORD)).count();
        let fixed_bytes = skeleton.len() + columns * COLUMN_BYTES;
        let pages = (FIXED_SHARE * fixed_bytes).div_ceil(PAGE_BYTES).next_power_of_two().min(PAGES_MAX);
        let wide = Self { pages, skeleton_bytes: skeleton.len() };
        if pages > 1 && fixed_bytes < wide.bytes_max() { wide } else { Self::PAGE }
    }

    pub const fn is_wide(self) -> bool {
        self.pages > 1
    }

    pub const fn bytes_max(self) -> usize {
        BYTES_MAX + (self.pages - 1) * PAGE_BYTES
    }

    /// The most bytes of payloads. This bounds the memory for unpacking readings that compress well.
    pub const fn payload_bytes_max(self) -> usize {
        self.pages.div_ceil(2) * PAYLOAD_BYTES_MAX
    }

    /// How many readings should fit, after so many have taken too many `bytes`.
    pub const fn readings_that_fit(self, readings: usize, bytes: usize) -> usize {
        readings * (self.bytes_max() - self.skeleton_bytes) / (bytes - self.skeleton_bytes)
    }

    /// Whether a chunk has enough room left to be worth packing again with more readings.
    pub fn is_open(self, readings: usize, bytes: usize) -> bool {
        if !self.is_wide() {
            return bytes < OPEN_BYTES_MAX;
        }
        let reading_bytes = bytes.saturating_sub(self.skeleton_bytes) / readings.max(1);
        bytes + reading_bytes < self.bytes_max() * 3 / 4
    }
}
