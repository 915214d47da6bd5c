//! What the owner of a series store does about damage: it scrubs, has repairs carried on, and reports the losses.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::time::Mono;
use gatewayd_store::pages::{DamagedRange, SalvageNote, Scrub};
use gatewayd_store::scrub::{ScrubSlice, Scrubbed};
use gatewayd_store::shadow::Shadow;
use gatewayd_store::{Disk, StoreError, is_disk_readable};

use crate::encoding::chunk;
use crate::storage::contents::catalogue;
use crate::storage::file::database::{Entry, FILE, SeriesFile, marker_record};
use crate::storage::file::names::{NameRecords, stored_name};
use crate::storage::records::clock::Start;
use crate::storage::records::gaps::{self, Gap, ReadingsLost};
use crate::storage::records::keys;
use crate::storage::records::options::SeriesOptions;
use crate::storage::records::registry::SeriesId;
use crate::storage::repair::audit::Ranges;
use crate::storage::store::salvage::SHADOW_BYTES_MAX;
use crate::storage::store::{OpenReport, SeriesStore};

/// What a start knows of `series.redb` from elsewhere.
#[derive(Clone, Copy, Debug, Default)]
pub struct StartFacts {
    /// The last transaction that the row log has noted.
    pub transaction: u64,
    /// The wall clock.
    pub now_ms: Option<i64>,
    /// The row log was damaged, so readings that waited for a flush may be lost.
    pub may_lack_unflushed: bool,
    /// The owner calls [`SeriesStore::note_time`], so a repair can wait whether a read error passes.
    pub has_clock: bool,
}

impl SeriesStore {
    /// A store that is of use once [`Self::try_open`] has succeeded.
    pub fn unopened(disk: Arc<dyn Disk>, options: SeriesOptions, facts: StartFacts) -> Self {
        let mut store = Self::new(disk, options);
        store.integrity.facts = facts;
        store.integrity.reported_transaction = facts.transaction;
        store
    }

    /// As [`Self::unopened`], but its writes stay in memory. `None` when the folder cannot be listed.
    pub fn unopened_on_shadow(
        disk: &Arc<dyn Disk>,
        options: SeriesOptions,
        facts: StartFacts,
    ) -> Option<Self> {
        let shadow = Shadow::new(Arc::clone(disk), SHADOW_BYTES_MAX).ok()?;
        Some(Self::unopened(Arc::new(shadow), options, StartFacts { has_clock: false, ..facts }))
    }

    /// As [`SeriesStore::open`], with only a bounded part of any repair.
    ///
    /// # Errors
    /// The same, or the repair [is advancing](Self::is_repair_advancing).
    pub fn try_open(&mut self) -> Result<OpenReport, StoreError> {
        let watermarks = self.open_file()?;
        if self.record_start().is_err() {
            // The disk may be full. Stored readings can still be read, and the next change brings the record.
            self.reopen()?;
        }
        // A flash without room must not keep the gateway from starting: `trim` tries again.
        if let Err(error) = self.migrate_if_small()
            && !self.is_open()
        {
            return Err(error);
        }
        Ok(OpenReport { watermarks, damage: self.take_damage() })
    }

    /// As [`Self::try_open`], for a file that takes no writes. The store takes readings and answers queries, and
    /// [`SeriesStore::reopen`] is still to come.
    ///
    /// # Errors
    /// The file cannot be read, or needs a repair or a migration. The store is of no use then.
    pub fn try_load(&mut self) -> Result<OpenReport, StoreError> {
        let watermarks = self.load_file()?;
        Ok(OpenReport { watermarks, damage: self.take_damage() })
    }

    /// Whether damage is known and not repaired yet.
    pub fn is_damaged(&self) -> bool {
        self.integrity.repair.is_some() || self.file.has_met_damage()
    }

    /// Whether the last attempt to open the file has only stopped to let other work through.
    pub fn is_repair_advancing(&self) -> bool {
        self.integrity.is_advancing()
    }

    /// Whether the repair waits to see if a read error passes, or for the end of a copy.
    pub fn is_repair_waiting(&self) -> bool {
        self.integrity.repair.as_ref().is_some_and(|repair| repair.unreadable.is_some())
            || (self.options.quarantine
                && self.is_open
                && self.copying.is_some()
                && self.file.has_met_damage())
    }

    pub fn note_time(&mut self, now: Mono) {
        self.integrity.now = now;
        if let Some(unreadable) = self.integrity.repair.as_mut().and_then(|repair| repair.unreadable.as_mut())
        {
            unreadable.seen.get_or_insert((now, now)).1 = now;
        }
    }

    /// Whether the repair under way has set the file aside, because nothing in it was whole.
    pub fn has_replaced_file(&self) -> bool {
        !self.is_loaded && self.integrity.repair.as_ref().is_some_and(|repair| repair.is_file_new)
    }

    /// Begins to repair the damage that reads have met, if it may. True if it has. [`SeriesStore::reopen`] goes on
    /// with that.
    pub fn repair_if_damaged(&mut self) -> bool {
        if !self.file.has_met_damage() {
            return false;
        }
        if !self.options.quarantine && !std::mem::replace(&mut self.integrity.has_warned, true) {
            self.damage.extend(self.describe_skipped());
        }
        // A repair would end the copy, which may be the last chance to get the data off the card.
        let may_begin = self.options.quarantine && self.is_open && self.copying.is_none();
        if may_begin {
            // After an error the store is not open, which makes its owner try again.
            drop(self.reopen());
        }
        may_begin
    }

    /// Verifies a slice of the file against the medium, without writing to it.
    pub fn scrub(&mut self, slice: &ScrubSlice) -> Scrubbed {
        let scrubbed = if self.is_open { scrub_file(&*self.disk, &self.file, slice) } else { None };
        let scrubbed =
            scrubbed.unwrap_or_else(|| Scrubbed { next: Some(slice.from.clone()), ..Scrubbed::default() });
        if scrubbed.next.is_none() {
            self.reconcile_names(&NameRecords::default());
        }
        scrubbed
    }

    /// The losses that need receipts. Once those are written, the row log notes [`SeriesStore::last_transaction`].
    pub fn take_losses(&mut self) -> Vec<ReadingsLost> {
        std::mem::take(&mut self.integrity.losses)
    }

    /// Makes every answer say that it is incomplete, for a store on a shadow that gets no new readings.
    pub fn mark_incomplete(&self) {
        let gap = Gap::new((i64::MIN, i64::MAX), (0, 0));
        if !self.file.nameless_gaps().contains(&gap) {
            let ids = self.registry.iter().map(|(id, _)| id).chain([gaps::NAMELESS]);
            self.file.change_recorded_gaps(|all| ids.for_each(|id| all.entry(id).or_default().push(gap)));
        }
    }

    pub fn gaps(&self) -> Vec<(SeriesId, Gap)> {
        let of_series = |(id, series)| self.file.gaps_of(id, series).into_iter().map(move |gap| (id, gap));
        self.registry.iter().flat_map(of_series).collect()
    }

    /// The entries that complete a copy which has skipped bad pages. The restored file audits itself when it is opened.
    ///
    /// # Errors
    /// The file was never open.
    pub fn entries_for_skipped(&self) -> Result<Vec<Entry>, StoreError> {
        let skipped = Ranges(self.file().ok_or(StoreError::NotOpen)?.skipped());
        if skipped.0.is_empty() {
            return Ok(Vec::new());
        }
        let mut entries = vec![(keys::MARKER.to_vec(), marker_record(self.last_transaction))];
        for (id, series) in self.recorded_series() {
            let mut extent = Vec::new();
            series.extent.put(&mut extent, None);
            entries.push((keys::of_series(keys::SERIES, id), stored_name(series)));
            entries.push((keys::of_series(keys::EXTENT, id), extent));
        }
        entries
            .extend(self.file.recorded_gaps().iter().map(|(id, all)| (keys::gaps(*id), gaps::record(all))));
        entries.retain(|(key, _)| skipped.contain(key));

        let mut unaudited = Vec::new();
        skipped.0.iter().for_each(|range| range.put(&mut unaudited));
        entries.push((keys::UNAUDITED.to_vec(), unaudited));
        Ok(entries)
    }

    /// Sentences about what reads have skipped since the last repair.
    pub fn describe_skipped(&self) -> Vec<String> {
        let skipped = Ranges(self.file.skipped());
        let hit = self.registry.iter().map(|(id, series)| {
            let of_range = |range: &DamagedRange| Gap::of_keys(&range.keys, id, &series.extent);
            let staged = &series.staged;
            let of_log = (!staged.is_empty() && skipped.touch(&[keys::PIECE]))
                .then(|| Gap::new(staged.times, staged.offsets));
            (series, skipped.0.iter().filter_map(of_range).chain(of_log).collect())
        });
        let mut sentences: Vec<String> =
            ReadingsLost::of(hit).into_iter().flat_map(|lost| lost.sentences).collect();
        if sentences.is_empty() && !skipped.0.is_empty() {
            sentences.push(format!("{FILE}: a page without readings does not verify"));
        }
        sentences
    }
}

/// `None` while the disk fails.
fn scrub_file(disk: &dyn Disk, file: &SeriesFile, slice: &ScrubSlice) -> Option<Scrubbed> {
    let pages = file.pages()?;
    let file_bytes = pages.file().allocated_bytes().ok()?;
    pages.file().drop_cache().ok()?;
    let mut scrub = Scrub::resume(&slice.from);
    let step = scrub.step_showing(pages.file(), slice.bytes_max, &mut |key, value| {
        // Earlier versions may have copied a damaged chunk under a fresh checksum of its page.
        if keys::read_chunk(key).is_some_and(|(_, start, _)| !chunk::decodes(start, value)) {
            file.note_damaged_chunk(key);
        }
    });
    if step.bad.iter().any(|bad| bad.is_unreadable) && !is_disk_readable(disk) {
        return None;
    }
    step.bad.iter().for_each(|bad| pages.add_suspect(bad.offset));
    let has_lost_place =
        step.is_done && step.bad.iter().any(|bad| bad.table.is_empty()) && !slice.from.is_empty();
    file.note_skipped(step.bad.into_iter().filter(|bad| !bad.table.is_empty()).map(|bad| bad.keys));
    let next =
        if has_lost_place { Some(slice.from.clone()) } else { (!step.is_done).then(|| scrub.cursor()) };
    Some(Scrubbed { next, bytes_read: step.bytes, file_bytes })
}

impl SeriesStore {
    /// See [`repair`].
    pub(super) fn repair_stopped(
        disk: &Arc<dyn Disk>,
        noted_transaction: u64,
        now_ms: i64,
    ) -> Result<Vec<String>, StoreError> {
        let options = SeriesOptions {
            bytes_max: u64::MAX,
            reserve_free: 0,
            quarantine: true,
            collections: BTreeMap::new(),
            start: Start::default(),
            seed: 0,
        };
        let mut store = Self::new(Arc::clone(disk), options);
        let whole = ScrubSlice { from: Vec::new(), bytes_max: u64::MAX };
        let is_sound = store.file.inspect(&**disk).is_ok()
            && scrub_file(&**disk, &store.file, &whole).is_some()
            && !store.file.has_met_damage()
            && !SalvageNote::load(&**disk, FILE)?.is_pending
            && !SeriesFile::is_refused(disk)?;
        if is_sound {
            let Some(fault) = catalogue::check::fault(&**disk)? else { return Ok(Vec::new()) };
            store.open_file()?;
            store.forget_catalogue();
            store.transact(|_, _| Ok(()))?;
            return store
                .file
                .close()
                .map(|()| vec![format!("{fault}; the next start rebuilds the catalogue")]);
        }

        store.integrity.reported_transaction = Self::peek_last_transaction(disk).unwrap_or(0);
        store.integrity.facts.transaction = noted_transaction;
        store.integrity.facts.now_ms = Some(now_ms);
        store.repair_mut().plan.is_thorough = true;
        while let Err(error) = store.open_file() {
            if !store.is_repair_advancing() {
                return Err(error);
            }
        }
        let mut findings = store.take_damage();
        findings.extend(store.take_losses().into_iter().flat_map(|lost| lost.sentences));
        store.file.close().map(|()| findings)
    }
}

/// Verifies every page of a stopped gateway's `series.redb`, and repairs the file. Returns a sentence for each finding.
/// A sound file has none, and is not written. The next start writes the receipts.
///
/// `noted_transaction` is the last one that the row log knows of, or 0. It exposes a stale header, and second copies
/// that an earlier version has left behind. The gap of lost transactions ends at `now_ms`.
///
/// # Errors
/// A newer format, or a disk that is full or fails.
pub fn repair(disk: &Arc<dyn Disk>, noted_transaction: u64, now_ms: i64) -> Result<Vec<String>, StoreError> {
    if disk.open(FILE, false)?.map_or(Ok(0), |file| file.len())? == 0 {
        return Ok(Vec::new());
    }
    SeriesStore::check_format(disk)?;
    SeriesStore::repair_stopped(disk, noted_transaction, now_ms)
}
