//! Lets a series that holds only surplus yield its place to a new one, in a collection that is at its `series_max`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use gatewayd_base::sort::CompactSort;
use gatewayd_store::StoreError;

use crate::encoding::chunk;
use crate::storage::change::CHUNKS_MAX;
use crate::storage::records::gaps;
use crate::storage::records::keys;
use crate::storage::records::registry::{Series, SeriesId};
use crate::storage::records::retention::HOUR_MS;
use crate::storage::store::SeriesStore;

/// For how long a list of candidates serves, by the clock of retention. Making one takes a pass through all series.
const LIST_AGE_MS_MAX: u64 = HOUR_MS.unsigned_abs();

/// The series of one collection that yield to new ones.
///
/// Each new series beyond the limit *claims* the place of the series with the fewest readings that holds only surplus,
/// and that has no caption, limit or alarm. The next flush checks each claim again, and removes that series or else the
/// next candidate. While a claim has found no series, no further one is made.
#[derive(Debug, Default)]
pub(super) struct Displacement {
    /// The series that held only surplus at `listed_ms`. The last has the fewest readings.
    candidates: Vec<SeriesId>,
    listed_ms: Option<i64>,
    claimed: BTreeSet<SeriesId>,
    /// The claims whose series could not be removed after all, and that no candidate has taken over.
    open_claims: usize,
}

impl Displacement {
    fn claims(&self) -> usize {
        self.claimed.len() + self.open_claims
    }

    /// Claims the next candidate that may still yield. False if there is none.
    fn claim_next(&mut self, store: &SeriesStore, collection: &str) -> bool {
        let Some(now_ms) = store.retention.reached_ms else { return false };
        if self.listed_ms.is_none_or(|listed_ms| listed_ms.abs_diff(now_ms) >= LIST_AGE_MS_MAX) {
            self.candidates = store.series_with_only_surplus(collection);
            self.listed_ms = Some(now_ms);
        }
        while let Some(id) = self.candidates.pop() {
            if store.may_yield(id) && self.claimed.insert(id) {
                return true;
            }
        }
        false
    }
}

impl SeriesStore {
    /// Claims a place for a new series in a collection that is at its limit. False if no series yields.
    pub(super) fn claim_place(&mut self, collection: &str, series_max: u32) -> bool {
        let mut all = std::mem::take(&mut self.displacements);
        let displacement = match all.get_mut(collection) {
            Some(displacement) => displacement,
            None => all.entry(collection.into()).or_default(),
        };
        // A start takes the readings of the row log before captions and alarms are known, so those claims may fail.
        // Each start would then take the collection further beyond its limit.
        let is_within_limit = || self.places_beyond(collection, series_max) <= displacement.claims();
        let may_claim = displacement.open_claims == 0 && (self.kept.policy.is_some() || is_within_limit());
        let has_claimed = may_claim && displacement.claim_next(self, collection);
        self.displacements = all;
        has_claimed
    }

    /// Removes the series whose places were claimed.
    pub(super) fn remove_displaced(&mut self) -> Result<(), StoreError> {
        if self.kept.policy.is_none() {
            return Ok(());
        }
        let mut all = std::mem::take(&mut self.displacements);
        let removed = all.iter_mut().try_for_each(|(collection, displacement)| {
            self.review_claims(collection, displacement);
            self.remove_claimed(displacement)
        });
        all.retain(|collection, _| self.registry.own_series(collection) > 0);
        self.displacements = all;
        removed
    }

    /// Since its claim, a series may have got a reading or a caption, or another place may have become free.
    fn review_claims(&self, collection: &str, displacement: &mut Displacement) {
        if displacement.claims() == 0 {
            return;
        }
        let needed =
            displacement.claims().min(self.places_beyond(collection, self.rules(collection).series_max));
        let mut claimed: Vec<SeriesId> = std::mem::take(&mut displacement.claimed).into_iter().collect();
        claimed.retain(|id| self.may_yield(*id));
        claimed.compact_sort_by_key(|id| self.rank_for_yielding(*id));
        displacement.candidates.extend(claimed.drain(needed.min(claimed.len())..).rev());
        displacement.claimed.extend(claimed);
        while displacement.claimed.len() < needed && displacement.claim_next(self, collection) {}
        displacement.open_claims = needed - displacement.claimed.len();
    }

    fn remove_claimed(&mut self, displacement: &mut Displacement) -> Result<(), StoreError> {
        while !displacement.claimed.is_empty() {
            let removed = self.transact(|change, rows| {
                let (mut left, mut removed) = (CHUNKS_MAX, Vec::new());
                for id in &displacement.claimed {
                    if !change.remove_series(rows, *id, &mut left)? {
                        break;
                    }
                    removed.push(*id);
                }
                Ok(removed)
            })?;
            for id in &removed {
                displacement.claimed.remove(id);
            }
            self.drop_empty();
        }
        Ok(())
    }

    fn places_beyond(&self, collection: &str, series_max: u32) -> usize {
        self.registry.own_series(collection).saturating_sub(series_max) as usize
    }

    /// The series whose readings on flash are all beyond the assured age. The one to yield first comes last.
    fn series_with_only_surplus(&self, collection: &str) -> Vec<SeriesId> {
        let Some(cutoff_ms) = self.surplus_cutoff_ms(collection) else { return Vec::new() };
        let is_listed = |series: &Series| *series.collection == *collection && ends_before(series, cutoff_ms);
        let mut listed: Vec<SeriesId> =
            self.registry.iter().filter(|(_, series)| is_listed(series)).map(|(id, _)| id).collect();
        listed.compact_sort_by_key(|id| Reverse(self.rank_for_yielding(*id)));
        listed
    }

    /// Fewer readings come first, and then the longer silence.
    fn rank_for_yielding(&self, id: SeriesId) -> (u64, i64) {
        let extent = self.registry.get(id).map(Series::stored_extent).unwrap_or_default();
        (extent.readings, extent.last)
    }

    fn surplus_cutoff_ms(&self, collection: &str) -> Option<i64> {
        self.limits.surplus_cutoffs(self.retention.reached_ms).of(collection)
    }

    fn may_yield(&self, id: SeriesId) -> bool {
        let Some(series @ Series { collection, origin: Some(origin), .. }) = self.registry.get(id) else {
            return false;
        };
        let Some(cutoff_ms) = self.surplus_cutoff_ms(collection) else { return false };
        let is_wanted = || {
            self.kept.policy.as_ref().is_some_and(|policy| {
                policy.reason(collection, origin, false).is_some()
                    || policy.captions.of(origin).expects_limits()
            })
        };
        // A gap stands for readings too.
        let has_recent_gap = || {
            let all = self.file.recorded_gaps();
            all.get(&id)
                .into_iter()
                .flatten()
                .any(|gap| gap.last_ms >= cutoff_ms || gap.transaction == gaps::NEW)
        };
        ends_before(series, cutoff_ms)
            && self.tail(id).is_empty()
            && !is_wanted()
            && !has_recent_gap()
            && !series.staged.has_estimates
            && self.has_estimated_chunk(id).is_ok_and(|has_any| !has_any)
    }

    /// The age of a reading with an estimated time is unknown, so it is never surplus.
    fn has_estimated_chunk(&self, id: SeriesId) -> Result<bool, StoreError> {
        let file = self.file().ok_or(StoreError::NotOpen)?;
        let mut has_any = false;
        file.read(|view| {
            view.range(&keys::chunk(id, i64::MIN, 0), &keys::chunk(id, i64::MAX, u16::MAX), |_, bytes| {
                has_any = chunk::peek(bytes).is_some_and(|summary| summary.estimated.is_some());
                Ok(!has_any)
            })
        })?;
        Ok(has_any)
    }
}

fn ends_before(series: &Series, cutoff_ms: i64) -> bool {
    let extent = series.stored_extent();
    extent.readings > 0 && extent.last < cutoff_ms
}
