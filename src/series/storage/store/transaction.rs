//! One change of `series.redb`, and what memory does when it has succeeded or failed.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use gatewayd_base::sort::CollectTree;
use gatewayd_store::StoreError;

use crate::encoding::stamps::RANK_BITS;
use crate::storage::change::{CHUNKS_MAX, Change, Outcome};
use crate::storage::file::database::{self, Rows};
use crate::storage::file::mirrors;
use crate::storage::records::gaps::{self, Gap};
use crate::storage::records::keys;
use crate::storage::records::options::SeriesCounters;
use crate::storage::records::registry::{Series, SeriesId};
use crate::storage::records::retention::Cause;
use crate::storage::store::SeriesStore;

impl SeriesStore {
    /// Changes the file in one transaction; memory follows when it is synced.
    pub(super) fn transact<T>(
        &mut self,
        act: impl FnOnce(&mut Change<'_>, &mut Rows<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if !self.is_open {
            return Err(StoreError::NotOpen);
        }
        let gaps = self.file.recorded_gaps();
        let number = self.last_transaction + 1;
        self.repeats.clear_cache();
        self.disk_counters.capped.store(false, Ordering::Relaxed);
        let mut change = Change {
            registry: &self.registry,
            tails: &self.tails,
            unwritten: &self.unwritten,
            limits: &self.limits,
            usable_bytes: self.usable_bytes(),
            log_bytes_max: self.log_limit_bytes(),
            hold: self.hold,
            surplus_hold_bytes: self.surplus_hold_bytes,
            reached_ms: self.retention.reached_ms,
            staged_bytes_change: 0,
            offsets: &self.offsets,
            log: &self.log,
            gaps: &gaps,
            kept: &self.kept,
            paths: self.catalogue.paths.as_ref(),
            unindexed: BTreeMap::new(),
            repacked: 0,
            eager_chunks: 0,
            outcome: Outcome { counters: self.counters, ..Outcome::default() },
        };
        if self.has_unwritten_marks {
            change.outcome.marks =
                self.offsets.iter().map(|(name, offsets)| (name.clone(), offsets.marks)).collect_tree();
        }
        self.add_common_gaps(&mut change);
        let tracks_keys = self.copying.is_some();
        let written = self.file.write(number, tracks_keys, |rows| {
            self.write_own_records(rows)?;
            let result = act(&mut change, rows)?;
            change.finish(rows, number)?;
            Ok(result)
        });
        let outcome = change.outcome;
        drop(gaps);
        let (written, touched) = match written {
            Ok(written) => written,
            Err(error) => {
                self.failed = Some(number);
                self.extend_to_cap |= self.disk_counters.capped.load(Ordering::Relaxed);
                self.abandon();
                return Err(error);
            }
        };
        if let Some(copying) = &mut self.copying {
            let can_continue = copying.take_touched(touched);
            if !can_continue {
                self.copying = None;
            }
        }
        self.last_transaction = number;
        self.unwritten_start = None;
        self.retention.written_step_ms = self.retention.stepped_ms;
        self.has_unwritten_marks = false;
        self.are_mirrors_checked = true;
        self.integrity.common_gap = None;
        self.integrity.facts.may_lack_unflushed = false;
        self.limits.unwritten.clear();
        self.adopt(outcome);
        Ok(written)
    }

    /// Packs the staged readings of the series that `is_meant` accepts, a bounded number in each transaction.
    /// `eager_chunks` is as in [`Change`].
    pub(super) fn pack_staged(
        &mut self,
        is_meant: impl Fn(&Series) -> bool,
        eager_chunks: usize,
    ) -> Result<(), StoreError> {
        let is_meant = |id: &SeriesId| self.registry.get(*id).is_some_and(&is_meant);
        let meant: Vec<SeriesId> = self.log.waiting().filter(is_meant).collect();
        meant.chunks(CHUNKS_MAX).try_for_each(|some| {
            self.transact(|change, rows| {
                change.eager_chunks = eager_chunks;
                some.iter().try_for_each(|id| change.pack(rows, *id, &[]))
            })
        })
    }

    /// Gives every series the gaps of the losses whose series are unknown.
    fn add_common_gaps(&self, change: &mut Change<'_>) {
        if let Some(mut gap) = self.integrity.common_gap {
            for (id, _) in self.recorded_series() {
                gap.add_to(change.gaps_mut(id));
                gap.readings = 0;
            }
        }
        if let Some(now_ms) = self.integrity.facts.now_ms.filter(|_| self.integrity.facts.may_lack_unflushed)
        {
            // An offset tells when its reading arrived, and all collections are flushed together.
            let flushed =
                self.offsets.values().map(|offsets| (offsets.marks.stored >> RANK_BITS).cast_signed()).max();
            let gap = Gap::new((flushed.unwrap_or(i64::MIN).min(now_ms), now_ms), (0, 0));
            Gap { transaction: gaps::REPORTED, ..gap }.add_to(change.gaps_mut(gaps::NAMELESS));
            for (id, series) in self.recorded_series() {
                let offset = self.stream_end(&series.collection) - 1;
                let goes_by_arrival = series.newest.as_ref().is_some_and(|newest| !newest.measured);
                let first_ms = if goes_by_arrival {
                    (offset >> RANK_BITS).cast_signed()
                } else {
                    series.stored_extent().last
                };
                let gap = Gap::new((first_ms.min(now_ms), now_ms), (offset, offset));
                Gap { transaction: gaps::REPORTED, ..gap }.add_to(change.gaps_mut(id));
            }
        }
    }

    /// Writes the records that go with whichever transaction is next.
    fn write_own_records(&self, rows: &mut Rows<'_>) -> Result<(), StoreError> {
        if !self.are_mirrors_checked {
            mirrors::refresh(rows)?;
        }
        // The marker has the newest format from the first transaction on, whichever that is.
        if let Some(migration) = &self.migration {
            database::put(rows, keys::MIGRATION, &migration.next_offset.to_le_bytes())?;
        }
        if let Some(reached) = self.retention.reached_ms {
            database::put(rows, keys::RETENTION, &reached.to_le_bytes())?;
        }
        match self.retention.stepped_ms {
            _ if !self.retention.has_unwritten_step() => {}
            Some(stepped_ms) => database::put(rows, keys::RETENTION_STEP, &stepped_ms.to_le_bytes())?,
            None => database::remove(rows, keys::RETENTION_STEP)?,
        }
        if let Some((start, record)) = &self.unwritten_start {
            database::put(rows, &keys::start(*start), record)?;
        }
        self.limits.write(rows)
    }

    fn adopt(&mut self, outcome: Outcome) {
        let Outcome {
            extents,
            first_chunk_ends,
            evicted_ms,
            marks,
            removals,
            removed,
            gaps,
            kept,
            paths,
            names,
            log,
            counters,
        } = outcome;
        self.counters = SeriesCounters { flushes: counters.flushes + 1, ..counters };
        self.warnings.extend(self.kept.adopt(kept));
        if paths.is_some() {
            self.catalogue.paths = paths;
        }
        for (id, state) in extents {
            self.unwritten.remove(&id);
            self.registry.set_state(id, state);
        }
        for (id, end) in first_chunk_ends {
            if let Some(series) = self.registry.get_mut(id) {
                series.first_chunk_end = end;
            }
        }
        for (id, time_ms) in evicted_ms {
            if let Some(series) = self.registry.get_mut(id) {
                series.evicted_ms = series.evicted_ms.max(Some(time_ms));
            }
        }
        let bytes_max = self.log_limit_bytes();
        self.log.adopt(&mut self.registry, self.last_transaction, &log, bytes_max);
        self.unwritten.extend(removed);
        for (collection, marks) in marks {
            self.offsets.entry(collection).or_default().marks = marks;
        }
        for removal in removals {
            if removal.cause != Cause::Age {
                *self.evicted.entry(removal.collection.clone()).or_default() += removal.readings;
            }
            removal.add_to(&mut self.removals);
        }
        if !gaps.is_empty() {
            self.file.change_recorded_gaps(|all| {
                all.extend(gaps);
                all.retain(|_, gaps| !gaps.is_empty());
            });
            self.collect_losses();
        }
        if !self.names.append(&*self.disk, &self.disk_counters, &names) {
            self.reconcile_names(&names);
        }
    }

    /// Forgets series that hold nothing at all.
    pub(super) fn drop_empty(&mut self) {
        self.tails.retain(|_, tail| !tail.readings().is_empty());
        for id in self.unwritten.extract_if(.., |id| !self.tails.contains_key(id)) {
            self.registry.remove(id);
        }
    }

    /// The file can still be read afterwards.
    pub(super) fn abandon(&mut self) {
        self.is_open = false;
        self.file.detach();
    }
}
