//! The one place that decides whether a reading is live, delayed or history.
//!
//! 1. A sender that declares a reading as history or as delayed is believed.
//! 2. A reading without a time of its own is live.
//! 3. Any other is live unless it is older than the *front* of its series, which is the newest reading of the last
//!    message that had a live one.
//! 4. Older readings are live after all once their times have advanced at the pace of their arrivals for a minute,
//!    with no live one between them. Their clock was set back. For the clock of a forwarding gateway that takes five
//!    minutes, since a slow line may carry a backlog at its own pace for a while.
//!
//! The mark is stored with the reading. So a front costs no write: after a start it is found among the stored
//! readings, when one arrives that is not the newest of its series.

use std::cmp::Reverse;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::hash_map::{self, Map, fingerprint};
use gatewayd_base::sort::CompactSort;

use crate::encoding::chunk::{Chunk, Row};
use crate::encoding::slots::Slots;
use crate::encoding::stamps::RANK_BITS;
use crate::storage::database::SeriesFile;
use crate::storage::keys;
use crate::storage::registry::{Series, SeriesId};
use crate::storage::store::SeriesStore;
use crate::storage::tail::{Pending, Reading};
use crate::terms::origin::Origin;
use crate::terms::sparkplug;

/// Two clocks that are both right may differ by this much.
const CLOCK_SKEW_MS: i64 = 5 * 60_000;
/// For how long older readings must keep pace to show that their clock was set back.
const SET_BACK_MS: i64 = 60_000;
/// The same for the clock of a forwarding gateway. A smaller step than this evens out sooner by itself.
const GATEWAY_SET_BACK_MS: i64 = CLOCK_SKEW_MS;
/// No device buffers readings for longer, while a clock that has lost its date falls back by years.
const BUFFERED_MS_MAX: i64 = 365 * 86_400_000;
/// The most chunks that are searched for a front. That is up to a million readings of an import.
const SEARCHED_CHUNKS_MAX: usize = 256;
/// The fronts that are kept beyond those of the registered series: of shared series, and of removed ones.
const SPARE_FRONTS_MAX: usize = 16_384;

/// What is known of how a message got here, beside the times of its readings.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// What the sender says of all its readings.
    pub declared: Freshness,
    /// The millisecond and the fraction that the readings of a forwarded message get if they have no time of their own.
    pub forwarded_time: Option<(i64, u32)>,
    /// The times of the readings that their device has flagged as buffered, sorted.
    pub buffered_ms: Vec<i64>,
    /// When the first gateway received a forwarded message, if its clock was trusted.
    pub first_arrival_ms: Option<i64>,
}

/// A reading's own time, and when it reached the first gateway.
#[derive(Clone, Copy, Debug)]
struct Timing {
    time_ms: i64,
    arrival_ms: i64,
    /// An offset of its message.
    offset: u64,
}

/// The clock by which a reading is older than the front.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Clock {
    Device,
    FirstGateway,
}

/// The front of one series.
#[derive(Clone, Copy, Debug, Default)]
struct Front {
    newest: Option<Timing>,
    /// What `newest` was before its message. The readings of one message may come in any order.
    before: Option<Timing>,
    is_file_searched: bool,
    /// The older reading from which their pace is measured.
    first_older: Option<Timing>,
    /// The device's clock was set back, and is still behind the gateway's.
    is_set_back: bool,
}

/// A series, and for a shared one the fingerprint of an origin in it.
type Key = (SeriesId, u64);

/// The fronts of the series that have had a reading with its own time since the start.
#[derive(Debug)]
pub(crate) struct Fronts(Map<Key, Front>);

impl Fronts {
    pub fn new(seed: u64) -> Self {
        Self(hash_map::map(seed))
    }
}

impl Front {
    /// The front as the message with this offset has found it.
    fn before_message(&self, offset: u64) -> Option<Timing> {
        self.newest.filter(|newest| newest.offset != offset).or(self.before)
    }

    fn advance(&mut self, live: Timing) {
        match &mut self.newest {
            Some(newest) if newest.offset == live.offset => newest.time_ms = newest.time_ms.max(live.time_ms),
            newest => self.before = newest.replace(live).or(self.before),
        }
        self.first_older = None;
        self.is_set_back &= live.arrival_ms.saturating_sub(live.time_ms) > CLOCK_SKEW_MS;
    }

    /// Takes a reading that is older than the front. True when it shows that its clock was set back.
    fn shows_set_back(&mut self, older: Timing, clock: Clock) -> bool {
        let wait_ms = if clock == Clock::Device { SET_BACK_MS } else { GATEWAY_SET_BACK_MS };
        let first = *self.first_older.get_or_insert(older);
        let passed_ms = older.arrival_ms.saturating_sub(first.arrival_ms);
        if (0..wait_ms).contains(&passed_ms) {
            return false;
        }

        // A backlog comes at the pace of the line, and a clock that has lost its battery may stand still.
        let advance_ms = older.time_ms.saturating_sub(first.time_ms);
        let drift_ms = advance_ms.saturating_sub(passed_ms).saturating_abs();
        // A smaller drift may be that of a clock without seconds, which evens out over a longer time.
        if drift_ms > SET_BACK_MS || passed_ms < 0 {
            self.first_older = Some(older);
        }
        passed_ms > 0 && (advance_ms == 0 && clock == Clock::Device || drift_ms <= passed_ms / 10)
    }
}

impl SeriesStore {
    /// The mark of `row`, which is about to join the series `id`. `offset` is the same for all readings of a message.
    pub(super) fn freshness_of(
        &mut self,
        id: SeriesId,
        row: &Row,
        reading: &Reading,
        provenance: &Provenance,
        offset: u64,
    ) -> Freshness {
        if provenance.declared != Freshness::Live || !row.measured {
            return provenance.declared;
        }
        if provenance.buffered_ms.binary_search(&row.time).is_ok() {
            return Freshness::Delayed;
        }

        let is_possible = |first_ms: &i64| *first_ms <= reading.time.saturating_add(CLOCK_SKEW_MS);
        let first_arrival_ms = provenance.first_arrival_ms.filter(is_possible);
        let timing =
            Timing { time_ms: row.time, arrival_ms: first_arrival_ms.unwrap_or(reading.time), offset };
        let key = (id, row.identity.as_ref().map_or(0, fingerprint));

        // The births and the data of a Sparkplug device are two series with one clock.
        let data = sparkplug::data_of(&reading.origin);
        let is_birth = data.is_some();
        let sibling = data.or_else(|| sparkplug::births_of(&reading.origin));
        let sibling = sibling.and_then(|origin| self.registry.find(&reading.collection, Some(&origin)));
        let of_sibling = sibling.and_then(|id| self.front((id, 0), i64::MIN).before_message(offset));
        let front = self.front(key, if sibling.is_some() { i64::MIN } else { row.time });
        let known =
            front.before_message(offset).into_iter().chain(of_sibling).max_by_key(|known| known.offset);

        if let Some(known) = known.filter(|known| row.time < believed_time_ms(*known, reading)) {
            let is_present = match first_arrival_ms {
                // A stored point of the same time proves that it is old.
                _ if row.revises != 0 => false,
                // So does the first gateway's order of arrival, unless that gateway's clock was set back.
                Some(time_ms) if time_ms < known.arrival_ms => front.shows_set_back(
                    Timing { time_ms, arrival_ms: reading.time, offset },
                    Clock::FirstGateway,
                ),
                // A birth states the present values, whatever its clock says.
                _ => is_birth || front.shows_set_back(timing, Clock::Device),
            };
            if !is_present {
                return Freshness::Delayed;
            }
            let new_front = Timing { time_ms: i64::MIN, ..timing };
            *front = Front { before: Some(new_front), is_set_back: true, ..Front::default() };
        }
        front.advance(timing);
        Freshness::Live
    }

    /// The front of a series, as far as it matters to a reading of this time.
    fn front(&mut self, key: Key, time_ms: i64) -> &mut Front {
        if self.fronts.0.len() >= self.registry.len() + SPARE_FRONTS_MAX {
            self.fronts.0.retain(|(id, _), _| self.registry.get(*id).is_some_and(|it| it.origin.is_some()));
        }
        let front = self.fronts.0.entry(key).or_default();
        if front.before.is_none()
            && !front.is_file_searched
            && let Some(series) = self.registry.get(key.0).filter(|series| series.origin.is_some())
            && time_ms < series.stored_extent().last
        {
            front.is_file_searched = true;
            front.before = stored_front(&self.file, key.0, series);
        }
        front
    }
}

/// Whether a reading whose time is beyond the retention comes from its device's buffer, and not from a wrong clock. It
/// does if the series has a front, until such readings keep pace like those of any clock that was set back.
pub fn is_from_buffer(store: &mut SeriesStore, reading: &Reading, arrival_ms: i64) -> bool {
    let time_ms = reading.measured_at.filter(|time_ms| arrival_ms.saturating_sub(*time_ms) < BUFFERED_MS_MAX);
    let Some((time_ms, id)) = time_ms.zip(store.registry.find(&reading.collection, Some(&reading.origin)))
    else {
        return false;
    };

    // The last reading has got its arrival time, so the clock is known to be wrong. That outlasts a restart.
    let is_last_measured = store.tail(id).last().map(|last| last.row.measured).or_else(|| {
        let series = store.registry.get(id)?;
        series
            .staged
            .records()
            .last()
            .map(|last| last.is_measured())
            .or_else(|| Some(series.newest.as_ref()?.measured))
    });
    if is_last_measured == Some(false) {
        return false;
    }

    let offset = store.stream_end(&reading.collection);
    let front = store.front((id, 0), time_ms);
    front.before_message(offset).is_some()
        && !front.shows_set_back(Timing { time_ms, arrival_ms, offset }, Clock::Device)
}

/// The time before which a front makes readings delayed. A forecast, or a clock that is far ahead, must not hold back
/// the readings of the present. A gateway that does not trust its own clock cannot tell.
fn believed_time_ms(front: Timing, reading: &Reading) -> i64 {
    let arrival_ms = front.arrival_ms.min(reading.time);
    let is_ahead = reading.estimated.is_none() && front.time_ms > arrival_ms.saturating_add(CLOCK_SKEW_MS);
    if is_ahead { arrival_ms.saturating_sub(CLOCK_SKEW_MS) } else { front.time_ms }
}

/// The front that an earlier start has left. The file does not tell where a message ends, so this is the newest of the
/// live readings that arrived within [`SET_BACK_MS`] of the last one. No clock was followed back among those.
fn stored_front(file: &SeriesFile, id: SeriesId, series: &Series) -> Option<Timing> {
    last_live(file, id, series, &[], |is_measured, freshness| is_measured && freshness == Freshness::Live)
}

/// The time of the reading that states the present of a series, by whichever clock. `None` if none is live.
pub(crate) fn last_live_ms(
    file: &SeriesFile,
    id: SeriesId,
    series: &Series,
    tail: &[Pending],
) -> Option<i64> {
    last_live(file, id, series, tail, |_, freshness| freshness == Freshness::Live).map(|last| last.time_ms)
}

fn last_live(
    file: &SeriesFile,
    id: SeriesId,
    series: &Series,
    tail: &[Pending],
    is_live: fn(bool, Freshness) -> bool,
) -> Option<Timing> {
    let timing =
        |time_ms, offset: u64| Timing { time_ms, arrival_ms: (offset >> RANK_BITS).cast_signed(), offset };
    let staged = series.staged.records().filter(|record| is_live(record.is_measured(), record.freshness()));
    let mut last_live = LastLive::default();
    last_live.extend(staged.map(|record| timing(record.time, record.offset)));
    let waiting = tail.iter().map(|pending| &pending.row).filter(|row| is_live(row.measured, row.freshness));
    last_live.extend(waiting.map(|row| timing(row.time, row.offset)));

    // Where the file cannot be read the front stays unknown, and the reading counts as live.
    let mut chunks_left = SEARCHED_CHUNKS_MAX;
    drop(file.read(|view| {
        view.range_back(&keys::index(id, 0), &keys::index(id, u64::MAX), |key, value| {
            let Some((offsets, key)) = keys::read_index(key, value) else { return true };
            let read = || Chunk::read_slots(keys::read_chunk(&key)?.1, &view.get(&key).ok()??, &Slots::none);
            if let Some(Chunk { times, stamps, .. }) =
                (offsets.end > last_live.from_offset).then(read).flatten()
            {
                let live = (0..times.len()).filter(|at| is_live(stamps.measured[*at], stamps.freshness(*at)));
                last_live.extend(live.map(|at| timing(times[at], stamps.offsets[at])));
                chunks_left -= 1;
            }
            chunks_left > 0
                && offsets.start.saturating_add(series.extent.offset_span_max) >= last_live.from_offset
        })
    }));
    last_live.candidates.into_iter().max_by_key(|timing| timing.time_ms)
}

/// The search for a stored front.
#[derive(Default)]
struct LastLive {
    /// The readings that no later arrival is newer than, the last arrival first.
    candidates: Vec<Timing>,
    /// Readings before this offset have arrived too early.
    from_offset: u64,
}

impl LastLive {
    fn extend(&mut self, readings: impl Iterator<Item = Timing>) {
        self.candidates.extend(readings);
        self.candidates.compact_sort_by_key(|timing| Reverse(timing.offset));
        let last_offset = self.candidates.first().map_or(0, |last| last.offset);
        self.from_offset = last_offset.saturating_sub((SET_BACK_MS.cast_unsigned() - 1) << RANK_BITS);
        self.candidates.retain(|timing| timing.offset >= self.from_offset);
        self.candidates.dedup_by(|earlier, later| earlier.time_ms <= later.time_ms);
    }
}

/// The series of a collection whose clock was set back and is still behind, each with the time and the arrival of its
/// newest reading.
pub fn clocks_set_back<'s>(
    store: &'s SeriesStore,
    collection: &'s str,
) -> impl Iterator<Item = (&'s Origin, i64, i64)> {
    store.fronts.0.iter().filter(|(_, front)| front.is_set_back).filter_map(move |((id, _), front)| {
        let series = store.registry.get(*id).filter(|series| *series.collection == *collection)?;
        Some((series.origin.as_ref()?, front.newest?.time_ms, front.newest?.arrival_ms))
    })
}
