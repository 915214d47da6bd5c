//! Finds the last live reading of a series among those that are stored, by their marks.
//!
//! The file does not tell where a message ends, and the readings of one message may come in any order. So the last live
//! reading is the newest of those that arrived within a minute of the last one, and not before a clock was set back.

use std::cmp::Reverse;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::sort::CompactSort;

use crate::encoding::chunk::Chunk;
use crate::encoding::needed::Needed;
use crate::encoding::stamps::RANK_BITS;
use crate::storage::file::database::SeriesFile;
use crate::storage::records::keys;
use crate::storage::records::registry::{Series, SeriesId};
use crate::storage::records::tail::Pending;

/// A timestamp that is so near to its arrival is that of a clock that is right.
pub(crate) const PRESENT_MS: u64 = 30_000;
/// For how long after a live reading an older one needs more than its timestamp to show that the clock was set back.
pub(crate) const SET_BACK_MS: i64 = 60_000;
/// The most chunks that are searched. That is up to a million readings of an import.
const SEARCHED_CHUNKS_MAX: usize = 256;

/// A reading's own time, and when it reached the first gateway.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub time_ms: i64,
    pub arrival_ms: i64,
    /// An offset of its message.
    pub offset: u64,
}

/// The reading that states the present of a series.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastLive {
    pub time_ms: i64,
    /// No live reading has arrived after it.
    pub came_last: bool,
}

/// The front that an earlier start has left.
pub(crate) fn stored_front(file: &SeriesFile, id: SeriesId, series: &Series) -> Option<Timing> {
    Search::run(file, id, series, &[], |is_measured| is_measured).newest_live()
}

/// The reading that states the present of a series, by whichever clock. `None` if none is live.
pub(crate) fn of_series(
    file: &SeriesFile,
    id: SeriesId,
    series: &Series,
    tail: &[Pending],
) -> Option<LastLive> {
    let search = Search::run(file, id, series, tail, |_| true);
    let last_offset = search.candidates.first()?.offset;

    // A delayed reading that is still ahead of its arrival shows that the clock was not corrected. The tentative
    // reading was then a part of the same buffer.
    let is_credible =
        |tentative: &Timing| tentative.offset > last_offset && search.ahead_offset < last_offset;
    let last = search.tentative.filter(is_credible).or_else(|| search.newest_live())?;
    Some(LastLive { time_ms: last.time_ms, came_last: last.offset >= last_offset })
}

/// What the readings that were looked at so far have shown. They come in any order.
#[derive(Default)]
struct Search {
    /// The live readings that no later arrival is newer than, the last arrival first.
    candidates: Vec<Timing>,
    /// Readings before this offset have arrived too early.
    from_offset: u64,
    /// The last tentative reading.
    tentative: Option<Timing>,
    /// The offset of the last delayed reading that was stamped ahead of its arrival.
    ahead_offset: u64,
}

impl Search {
    /// `counts` says of a reading with or without a time of its own whether it is looked at.
    fn run(
        file: &SeriesFile,
        id: SeriesId,
        series: &Series,
        tail: &[Pending],
        counts: fn(bool) -> bool,
    ) -> Self {
        let mut search = Self::default();
        let staged = series.staged.records().filter(|record| counts(record.is_measured()));
        search.look_at(staged.map(|record| (record.time, record.offset, record.freshness())));
        let waiting = tail.iter().map(|pending| &pending.row).filter(|row| counts(row.measured));
        search.look_at(waiting.map(|row| (row.time, row.offset, row.freshness)));

        // Where the file cannot be read the front stays unknown, and the next reading counts as live.
        let mut chunks_left = SEARCHED_CHUNKS_MAX;
        drop(file.read(|view| {
            view.range_back(&keys::index(id, 0), &keys::index(id, u64::MAX), |key, value| {
                let Some((offsets, key)) = keys::read_index(key, value) else { return true };
                let read =
                    || Chunk::read_needed(keys::read_chunk(&key)?.1, &view.get(&key).ok()??, Needed::NONE);
                if let Some(Chunk { times, stamps, .. }) =
                    (offsets.end > search.from_offset).then(read).flatten()
                {
                    let counted = (0..times.len()).filter(|at| counts(stamps.measured[*at]));
                    search.look_at(counted.map(|at| (times[at], stamps.offsets[at], stamps.freshness(at))));
                    chunks_left -= 1;
                }
                chunks_left > 0
                    && offsets.start.saturating_add(series.extent.offset_span_max) >= search.from_offset
            })
        }));
        search
    }

    /// Takes the time, the offset and the mark of some readings.
    fn look_at(&mut self, readings: impl Iterator<Item = (i64, u64, Freshness)>) {
        for (time_ms, offset, freshness) in readings {
            let timing = Timing { time_ms, arrival_ms: (offset >> RANK_BITS).cast_signed(), offset };
            match freshness {
                Freshness::Live | Freshness::Burst => self.candidates.push(timing),
                Freshness::SetBack => {
                    self.candidates.push(timing);
                    self.from_offset = self.from_offset.max(offset);
                }
                Freshness::Tentative if self.tentative.is_none_or(|last| last.offset < offset) => {
                    self.tentative = Some(timing);
                }
                Freshness::Delayed if time_ms > timing.arrival_ms.saturating_add_unsigned(PRESENT_MS) => {
                    self.ahead_offset = self.ahead_offset.max(offset);
                }
                Freshness::Tentative | Freshness::Delayed | Freshness::History => {}
            }
        }

        self.candidates.compact_sort_by_key(|timing| Reverse(timing.offset));
        let last_offset = self.candidates.first().map_or(0, |last| last.offset);
        let minute_before = last_offset.saturating_sub((SET_BACK_MS.cast_unsigned() - 1) << RANK_BITS);
        self.from_offset = self.from_offset.max(minute_before);
        self.candidates.retain(|timing| timing.offset >= self.from_offset);
        self.candidates.dedup_by(|earlier, later| earlier.time_ms <= later.time_ms);
    }

    fn newest_live(&self) -> Option<Timing> {
        self.candidates.last().copied()
    }
}
