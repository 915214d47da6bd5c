//! The catalogue's entry for one series, and how a new chunk widens it.

use std::sync::Arc;

use crate::encoding::chunk::{self, Chunk};
use crate::encoding::needed::Needed;
use crate::terms::document::WHOLE;
use crate::terms::path::Path;

/// An end in an entry is put this far ahead. So a device that alternates between skeletons, or whose chunks keep
/// overlapping, changes its record about once a day, and not with every flush.
const SLACK_MS: i64 = 24 * 3_600_000;
/// The end of a skeleton that the series' last chunk has.
const IN_USE: i64 = i64::MAX;

/// A skeleton, and a span that holds the times of all readings with that skeleton.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct SkeletonSpan {
    pub skeleton: Arc<[u8]>,
    pub first_ms: i64,
    pub last_ms: i64,
}

impl SkeletonSpan {
    /// False if no document with this skeleton has the path.
    pub fn may_have(&self, path: &Path) -> bool {
        path.selects() || *self.skeleton == [WHOLE] || path.find_in(&self.skeleton).is_some()
    }
}

/// The times and the skeletons of one chunk.
#[derive(Debug)]
pub(crate) struct Outline {
    pub first_ms: i64,
    pub last_ms: i64,
    pub skeletons: Vec<SkeletonSpan>,
}

impl Outline {
    /// Readings that may have any field.
    pub fn unknown(first_ms: i64, last_ms: i64) -> Self {
        Self {
            first_ms,
            last_ms,
            skeletons: vec![SkeletonSpan { skeleton: [WHOLE].into(), first_ms, last_ms }],
        }
    }

    /// Decodes no values, and for a chunk with one skeleton no times either.
    pub fn of_chunk(first_ms: i64, bytes: &[u8]) -> Self {
        let last_ms = first_ms.saturating_add(chunk::peek(bytes).map_or(0, |summary| summary.span));
        let mut skeletons = Vec::new();
        if let Some(skeleton) = chunk::summary(bytes).and_then(|_| chunk::only_skeleton(bytes)) {
            skeletons.push(SkeletonSpan { skeleton: skeleton.into(), first_ms, last_ms });
        } else if let Some(chunk) = Chunk::read_needed(first_ms, bytes, Needed::NONE) {
            chunk.payloads.each_outline(&mut |skeleton, rows| {
                let (first_ms, last_ms) = (chunk.times[*rows.start()], chunk.times[*rows.end()]);
                skeletons.push(SkeletonSpan { skeleton: skeleton.into(), first_ms, last_ms });
            });
        } else {
            return Self::unknown(first_ms, last_ms);
        }
        Self { first_ms, last_ms, skeletons }
    }
}

/// How far chunks reach beyond the start of a later chunk of their series. Nearly always they do not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Overlap {
    pub length_ms: i64,
    /// No chunk that overlaps a later chunk ends after this time.
    pub until_ms: i64,
}

impl Overlap {
    pub const NONE: Self = Self { length_ms: 0, until_ms: i64::MIN };
    pub const UNKNOWN: Self = Self { length_ms: i64::MAX, until_ms: i64::MAX };

    /// The latest end of a chunk that comes before a chunk with this start.
    pub fn end_before(self, start_ms: i64) -> i64 {
        let end_ms =
            if self.length_ms == i64::MAX { i64::MAX } else { start_ms.saturating_add(self.length_ms) };
        end_ms.min(self.until_ms).max(start_ms)
    }

    /// Allows for a chunk that ends at `end_ms`, and comes before a chunk that begins at `start_ms`.
    pub fn include(&mut self, end_ms: i64, start_ms: i64) {
        if end_ms <= start_ms {
            return;
        }
        let length_ms = end_ms.saturating_sub(start_ms);
        if length_ms > self.length_ms {
            self.length_ms = length_ms.saturating_mul(2);
        }
        if end_ms > self.until_ms {
            self.until_ms = end_ms.saturating_add(SLACK_MS);
        }
    }
}

/// What the chunks of one series may hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Entry {
    pub overlap: Overlap,
    pub skeletons: Vec<SkeletonSpan>,
    /// False while a rebuild has chunks of the series left to read. Such an entry is neither written nor believed.
    pub is_complete: bool,
    /// The file has a record of the entry, which transactions keep up to date. Otherwise only memory has the entry.
    pub is_stored: bool,
}

impl Entry {
    pub const fn empty(is_complete: bool) -> Self {
        Self { overlap: Overlap::NONE, skeletons: Vec::new(), is_complete, is_stored: false }
    }

    pub fn span_of(&self, skeleton: &[u8]) -> Option<&SkeletonSpan> {
        self.skeletons.iter().find(|known| *known.skeleton == *skeleton)
    }

    /// Whether the entry allows for these readings.
    pub fn covers(&self, readings: &SkeletonSpan) -> bool {
        [&*readings.skeleton, &[WHOLE]]
            .into_iter()
            .filter_map(|skeleton| self.span_of(skeleton))
            .any(|known| known.first_ms <= readings.first_ms && readings.last_ms <= known.last_ms)
    }

    /// Allows for a chunk's skeletons. No other chunk of the series ends after `series_last_ms`. `admit` gives the
    /// shared copy of a skeleton that is new to the series, or `None` if there is no room for it.
    pub fn include(
        &mut self,
        chunk: &Outline,
        series_last_ms: i64,
        mut admit: impl FnMut(&Self, &Arc<[u8]>) -> Option<Arc<[u8]>>,
    ) {
        let is_last_chunk = chunk.last_ms >= series_last_ms;
        let mut used = Vec::new();
        for readings in &chunk.skeletons {
            let known = self.span_of(&readings.skeleton).map(|known| Arc::clone(&known.skeleton));
            let skeleton =
                known.or_else(|| admit(self, &readings.skeleton)).unwrap_or_else(|| [WHOLE].into());
            let last_ms = if is_last_chunk { IN_USE } else { readings.last_ms.saturating_add(SLACK_MS) };
            if let Some(known) = self.skeletons.iter_mut().find(|known| known.skeleton == skeleton) {
                known.first_ms = known.first_ms.min(readings.first_ms);
                if known.last_ms < readings.last_ms {
                    known.last_ms = last_ms;
                }
            } else {
                self.skeletons.reserve_exact(1);
                self.skeletons.push(SkeletonSpan { skeleton: Arc::clone(&skeleton), last_ms, ..*readings });
            }
            used.push(skeleton);
        }

        for known in &mut self.skeletons {
            if is_last_chunk && known.last_ms == IN_USE && !used.contains(&known.skeleton) {
                known.last_ms = series_last_ms.saturating_add(SLACK_MS);
            }
        }
    }

    /// Drops what has ended before the series' first chunk.
    pub fn forget_before(&mut self, first_ms: i64) {
        self.skeletons.retain(|known| known.last_ms >= first_ms);
        if self.overlap.until_ms < first_ms {
            self.overlap = Overlap::NONE;
        }
    }
}
