//! Judges the values before a long silence when the first readings of their last day are about to go.

use std::ops::Range;

use gatewayd_store::StoreError;

use crate::encoding::chunk::Chunk;
use crate::encoding::needed::Needed;
use crate::storage::change::Change;
use crate::storage::change::packing::rows_of;
use crate::storage::contents::catalogue::reach::Reach;
use crate::storage::file::database::{Rows, last_entry};
use crate::storage::records::keys;
use crate::storage::records::registry::SeriesId;
use crate::terms::captions::SeriesCaption;
use crate::terms::rhythm::{LONG_SILENCE_MS, Pauses, Rhythm, STEADY_MS};
use crate::terms::stop::{LastDay, Stop};

/// The last day with the reading before it, at which its first pause begins.
const JUDGED_MS: i64 = STEADY_MS + LONG_SILENCE_MS;

/// The readings of a series from a removed chunk on, as far as the day after that chunk needs them.
struct Remains<'r, 't> {
    rows: &'r Rows<'t>,
    id: SeriesId,
    reach: Reach,
    staged: Option<Chunk>,
    removed: &'r Chunk,
}

impl Remains<'_, '_> {
    /// Calls `each` with each chunk's rows in `span` until it returns false. Unless chunks overlap, the newest comes first.
    fn read_back(
        &self,
        span: Range<i64>,
        needed: Needed<'_>,
        each: &mut dyn FnMut(&Chunk, Range<usize>) -> bool,
    ) -> Result<(), StoreError> {
        let mut goes_on_after = |chunk: &Chunk| {
            let [first, end] =
                [span.start, span.end].map(|ms| chunk.times.partition_point(|time_ms| *time_ms < ms));
            first == end || each(chunk, first..end)
        };
        if !self.staged.as_ref().is_none_or(&mut goes_on_after) {
            return Ok(());
        }
        let from = keys::chunk(self.id, self.reach.first_start(self.rows, self.id, span.start)?, 0);
        let mut to = keys::chunk(self.id, span.end, 0).to_vec();
        while let Some((key, bytes)) = last_entry(self.rows, &from, &to)? {
            let chunk = Chunk::read_needed(keys::start_of(&key), &bytes, needed);
            if !chunk.as_ref().is_none_or(&mut goes_on_after) {
                return Ok(());
            }
            to = key;
        }
        goes_on_after(self.removed);
        Ok(())
    }

    /// The first reading within [`JUDGED_MS`] from `from_ms` that no other follows within [`LONG_SILENCE_MS`].
    fn last_before_silence(&self, from_ms: i64) -> Result<Option<i64>, StoreError> {
        let mut time_ms = from_ms;
        while time_ms.saturating_sub(from_ms) <= JUDGED_MS {
            let mut later_ms = None;
            self.read_back(soon_after(time_ms), Needed::NONE, &mut |chunk, rows| {
                later_ms = Some(chunk.times[rows.end - 1]);
                false
            })?;
            let Some(later_ms) = later_ms else { return Ok(Some(time_ms)) };
            time_ms = later_ms;
        }
        Ok(None)
    }
}

const fn soon_after(time_ms: i64) -> Range<i64> {
    time_ms.saturating_add(1)..time_ms.saturating_add(LONG_SILENCE_MS + 1)
}

fn add_rows(day: &mut LastDay<'_>, chunk: &Chunk, rows: Range<usize>) {
    let (mut payload, mut is_sampled) = (Vec::new(), false);
    for at in rows.clone().rev() {
        if day.wants(chunk.times[at]) {
            payload.clear();
            chunk.payload(at, &mut payload);
            day.add_earlier(chunk.times[at], &payload);
        } else {
            is_sampled = true;
        }
    }
    if is_sampled {
        day.add_peaks(|path, each| {
            let located = chunk.payloads.locate(path);
            rows.clone().filter_map(|at| chunk.payloads.field(at, &located, path)).for_each(each);
        });
    }
}

impl Change<'_> {
    /// The verdict on a silence whose last day has readings in the chunk that was just removed. `rhythm` includes these,
    /// and `known` is the verdict that an earlier chunk has led to.
    pub fn stop_after(
        &mut self,
        rows: &Rows<'_>,
        (id, removed): (SeriesId, &Chunk),
        (rhythm, known): (&Rhythm, Option<&Stop>),
        caption: &SeriesCaption,
    ) -> Result<Option<Stop>, StoreError> {
        let horizon_ms = rhythm.last_ms.saturating_add(JUDGED_MS + LONG_SILENCE_MS);
        let staged = self.registry.get(id).map(|series| &series.staged).filter(|staged| {
            !self.outcome.log.packed.contains(&id) && staged.overlaps(rhythm.last_ms, horizon_ms)
        });
        let staged = staged.map(|staged| {
            let mut readings: Vec<_> = rows_of(staged, &[]).into_iter().map(|(row, _)| row).collect();
            readings.sort_by_key(|row| row.time);
            Chunk::of_needed(&readings, None, Needed::All)
        });
        let remains = Remains { rows, id, reach: self.reach(id), staged, removed };
        let Some(time_ms) = remains.last_before_silence(rhythm.last_ms)? else { return Ok(None) };
        if let Some(known) = known.filter(|known| known.time_ms == time_ms) {
            return Ok(Some(known.clone()));
        }

        // With a short retention, the search ends at the newest reading of a sensor that is alive.
        let soon = soon_after(time_ms);
        let tail = self.tails.get(&id).map_or(&[][..], |tail| tail.readings());
        let is_alive = tail.iter().any(|pending| soon.contains(&pending.row.time))
            || time_ms > rhythm.last_ms && self.reached_ms.is_some_and(|now_ms| now_ms < soon.end);
        if is_alive || !rhythm.may_be_periodic_at(time_ms) {
            return Ok(None);
        }

        let mut day = LastDay::before(time_ms, caption);
        let (mut pauses, mut later_ms, mut is_in_order) = (Pauses::up_to(time_ms), time_ms, true);
        let start_ms = time_ms.saturating_sub(STEADY_MS);
        remains.read_back(
            time_ms.saturating_sub(JUDGED_MS)..soon.start,
            Needed::All,
            &mut |chunk, rows| {
                for earlier_ms in chunk.times[rows.clone()].iter().rev() {
                    is_in_order &= *earlier_ms <= later_ms;
                    later_ms = *earlier_ms;
                    pauses.add_earlier(later_ms);
                }
                let first = chunk.times.partition_point(|other_ms| *other_ms < start_ms);
                add_rows(&mut day, chunk, first..rows.end);
                true
            },
        )?;
        if later_ms > start_ms {
            day.cut_short();
        }
        Ok(Some(day.stop(is_in_order.then(|| pauses.rhythm(Some(*rhythm))))))
    }
}
