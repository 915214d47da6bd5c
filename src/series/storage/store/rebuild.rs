//! Loads the catalogue, and rebuilds what it lacks after an upgrade, a rollback or a repair.
//!
//! The entries are rebuilt in memory, so a disk without room does not hold them up. Where the disk has room, the
//! finished entries are written now and then, so a power cut costs little of the work.

use std::sync::Arc;

use gatewayd_store::StoreError;
use gatewayd_store::disk::PAGE_BYTES;

use crate::storage::contents::catalogue::records::Stored;
use crate::storage::file::database::{ReadView, first_entry, remove};
use crate::storage::records::entry::{Entry, Paths};
use crate::storage::records::keys;
use crate::storage::records::keys::start_of;
use crate::storage::records::outline::Outline;
use crate::storage::records::path_table::PathTable;
use crate::storage::records::registry::{Series, SeriesId};
use crate::storage::store::SeriesStore;

/// The pages that one step reads. Alarms and `status` wait for a step, and a slow card needs 5 ms for a page.
const STEP_PAGES: usize = 64;
/// So many paths of a chunk count as a further page.
const PATHS_PER_PAGE: usize = 512;
/// The entries that one step writes.
const STEP_ENTRIES: usize = 256;
/// The finished entries are written whenever so many pages have been read.
const PAGES_PER_WRITE: usize = 1024;

/// The store's part of the catalogue. The entries are with their series.
#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    /// `None` until the catalogue is loaded or its rebuild begins. No entry is kept then.
    pub paths: Option<Paths>,
    /// How far the rebuild has read the series that is under way.
    progress: Option<Progress>,
    pages_since_write: usize,
    /// No series lacks its entry.
    is_complete: bool,
    /// The file has all those entries too.
    is_stored: bool,
    /// The last step could neither read nor write, so the next waits for a flush.
    is_waiting: bool,
}

#[derive(Clone, Debug)]
struct Progress {
    id: SeriesId,
    next_key: Vec<u8>,
    /// The latest end of the chunks that were read.
    end_ms: i64,
}

/// The chunks of one series that a step has read.
struct Part {
    progress: Progress,
    outlines: Vec<Outline>,
    overlap_ends: Vec<(i64, i64)>,
    is_last: bool,
}

fn lacks_entry(series: &Series) -> bool {
    series.extent.chunks > 0 && !series.entry.as_ref().is_some_and(|entry| entry.is_complete)
}

impl SeriesStore {
    /// Whether a step is due.
    pub fn is_rebuilding(&self) -> bool {
        self.can_rebuild() && !self.catalogue.is_waiting
    }

    /// Takes a step, if the file's catalogue is incomplete. A failure costs no reading, so a later flush just tries again.
    pub fn rebuild_some(&mut self) {
        if !self.can_rebuild() {
            return;
        }
        let Catalogue { is_complete, pages_since_write, .. } = self.catalogue;
        let is_write_due = is_complete || pages_since_write >= PAGES_PER_WRITE;
        self.catalogue.is_waiting = if !is_write_due || !self.is_open() || self.is_disk_at_reserve() {
            is_complete || self.read_step().is_err()
        } else if self.write_step().is_ok() {
            false
        } else {
            self.catalogue.pages_since_write = 0;
            // The owner finds the store closed if this fails too.
            drop(self.reopen());
            is_complete && self.catalogue.is_complete
        };
    }

    /// The names for the numbers in the entries.
    pub(crate) fn path_table(&self) -> Option<Arc<PathTable>> {
        self.catalogue.paths.as_ref().map(|paths| Arc::clone(&paths.table))
    }

    /// Loads the catalogue, unless memory has one. A repair may bring back chunks and records of any age, so the
    /// records do not outlive it.
    pub(super) fn load_catalogue(&mut self, view: &ReadView<'_>) -> Result<(), StoreError> {
        if self.catalogue.paths.is_some() || self.integrity.repair.is_some() {
            return Ok(());
        }
        let Some(Stored { table, entries }) = Stored::read(view)? else { return Ok(()) };
        if entries.keys().any(|id| self.registry.get(*id).is_none_or(|series| series.extent.chunks == 0)) {
            return Ok(());
        }
        let paths = self.catalogue.paths.insert(Paths::default());
        paths.stored = Some(table.pages().into());
        paths.table = Arc::new(table);
        paths.keep_for(entries.values().map(Arc::as_ref));
        for (id, entry) in entries {
            self.registry.get_mut(id).expect("it was just found").entry = Some(entry);
        }
        self.catalogue.is_complete = !self.registry.iter().any(|(_, series)| lacks_entry(series));
        self.catalogue.is_stored = self.catalogue.is_complete;
        Ok(())
    }

    /// From now on every series may have any field. The next transaction says so in the file.
    pub(super) fn forget_catalogue(&mut self) {
        self.catalogue = Catalogue::default();
        let known = self.registry.iter().filter(|(_, series)| series.entry.is_some());
        for id in known.map(|(id, _)| id).collect::<Vec<_>>() {
            self.registry.get_mut(id).expect("it was just found").entry = None;
        }
    }

    fn can_rebuild(&self) -> bool {
        let is_readable = self.is_open() || (self.is_loaded && self.integrity.repair.is_none());
        !self.catalogue.is_stored && is_readable && !self.is_migrating()
    }

    /// Reads further chunks into the entries in memory.
    fn read_step(&mut self) -> Result<(), StoreError> {
        let parts = self.read_parts()?;
        let paths = self.catalogue.paths.get_or_insert_default();
        for Part { progress, outlines, overlap_ends, is_last } in parts {
            let series = self.registry.get_mut(progress.id).expect("it was just read");
            let mut entry = series.entry.take().map_or_else(|| Entry::empty(false), Arc::unwrap_or_clone);
            entry.is_complete = is_last;
            for (end_ms, start_ms) in overlap_ends {
                entry.overlap.include(end_ms, start_ms);
            }
            for outline in &outlines {
                entry.include(outline, series.extent.last, paths);
            }
            series.entry = Some(Arc::new(entry));
            self.catalogue.progress = (!is_last).then_some(progress);
        }
        self.catalogue.pages_since_write = self.catalogue.pages_since_write.saturating_add(STEP_PAGES);
        self.catalogue.is_complete = !self.registry.iter().any(|(_, series)| lacks_entry(series));
        Ok(())
    }

    /// Writes some of the finished entries that only memory has.
    fn write_step(&mut self) -> Result<(), StoreError> {
        if self.catalogue.paths.as_ref().is_none_or(|paths| paths.stored.is_none()) {
            // Only once the old records are gone may a transaction vouch for the catalogue.
            self.transact(|_, rows| {
                while let Some((key, _)) = first_entry(rows, keys::CATALOGUE, keys::CATALOGUE_END)? {
                    remove(rows, &key)?;
                }
                Ok(())
            })?;
            self.catalogue.paths.get_or_insert_default().stored = Some(Arc::default());
        }

        let is_due = |entry: &Entry| entry.is_complete && !entry.is_stored;
        let due = self.registry.iter().filter(|(_, series)| series.entry.as_deref().is_some_and(is_due));
        let due: Vec<SeriesId> = due.map(|(id, _)| id).take(STEP_ENTRIES).collect();
        if due.is_empty() {
            self.catalogue.pages_since_write = 0;
            self.catalogue.is_stored = self.catalogue.is_complete;
            return Ok(());
        }
        self.transact(|change, _| {
            for id in due {
                if let Some(entry) = &mut change.state_mut(id).entry {
                    Arc::make_mut(entry).is_stored = true;
                }
            }
            Ok(())
        })
    }

    fn read_parts(&self) -> Result<Vec<Part>, StoreError> {
        let mut parts = Vec::new();
        let mut pages = 0;
        for (id, series) in self.registry.iter().filter(|(_, series)| lacks_entry(series)) {
            if pages >= STEP_PAGES {
                break;
            }
            // A series that has lost all chunks meanwhile has lost its entry too.
            let progress = self.catalogue.progress.clone().filter(|of| of.id == id && series.entry.is_some());
            let next_key = keys::chunk(id, i64::MIN, 0).to_vec();
            let progress = progress.unwrap_or(Progress { id, next_key, end_ms: i64::MIN });
            let mut part = Part { progress, outlines: Vec::new(), overlap_ends: Vec::new(), is_last: true };
            self.file.read(|view| {
                // A transaction that failed may have changed the file, which memory learns only when it opens again.
                if !self.is_open() && view.transaction() != Some(self.last_transaction) {
                    return Err(StoreError::NotOpen);
                }
                part.read(view, series, &mut pages)
            })?;
            parts.push(part);
        }
        Ok(parts)
    }
}

impl Part {
    fn read(&mut self, view: &ReadView<'_>, series: &Series, pages: &mut usize) -> Result<(), StoreError> {
        let Progress { id, next_key, end_ms } = &mut self.progress;
        view.range(&next_key.clone(), &keys::chunk(*id, i64::MAX, u16::MAX), |key, chunk| {
            let outline = Outline::of_chunk(start_of(key), chunk, series.origin.is_none());
            self.overlap_ends.push((*end_ms, outline.first_ms));
            *end_ms = outline.last_ms.max(*end_ms);
            *next_key = keys::successor(key);
            *pages += chunk.len().div_ceil(PAGE_BYTES) + outline.paths.len() / PATHS_PER_PAGE;
            self.outlines.push(outline);
            self.is_last = *pages < STEP_PAGES;
            Ok(self.is_last)
        })?;
        if view.has_skipped() {
            // A query must still meet the bad page, and report the gap.
            self.outlines.push(Outline::unknown(series.extent.first, series.extent.last));
            self.overlap_ends.push((series.extent.last, i64::MIN));
        }
        Ok(())
    }
}
