//! Builds the files of a store from the entries of a copy.
//!
//! The caller gives it a folder of its own, which counts for nothing before [`Restoring::finish`] and the
//! caller's own rename: a cut in between leaves files that nobody opens.

use std::sync::Arc;

use gatewayd_base::ids::RowKey;

use super::copy::{CopiedEntry, CopiedState, Omissions, Table};
use super::essentials;
use crate::backlog::chunk::PartView;
use crate::backlog::{Backlog, part_key};
use crate::batch::RowSpan;
use crate::counters::{Counted, Counters};
use crate::disk::{self, Disk};
use crate::engine::{Store, StoreOptions};
use crate::error::StoreError;
use crate::journal::Journal;
use crate::journal::page::Slot;
use crate::log::overlay::Overlay;
use crate::log::sizes::Sizes;
use crate::log::{ApplyMode, LOG, Log, LogError, Marker};
use crate::row::Piece;

/// Holds the boot count of the copy from which the folder was restored. No copy contains it.
/// It is named after the journal, so that every version moves it with the files of the store.
const MARK_FILE: &str = "gateway.journal.restored";

/// A number that changes when the state is restored from a copy; 0 if it never was.
#[must_use]
pub fn restore_mark(store: &Store) -> u32 {
    let content = disk::read_whole(&store.disk, MARK_FILE, 4).ok().flatten();
    content.and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_le_bytes)
}

/// The files of a store while they are built from a copy.
#[derive(Debug)]
pub struct Restoring {
    disk: Arc<dyn Disk>,
    counters: Arc<Counters>,
    sizes: Sizes,
    log: Log,
    backlog: Backlog,
}

/// True when an entry is valid for its table, as [`Restoring::take`] requires.
#[must_use]
pub fn verifies(entry: &CopiedEntry) -> bool {
    let Some(value) = &entry.value else { return true };
    match entry.table {
        Table::Rows => Piece::read(value)
            .is_some_and(|piece| piece.key.0 == entry.key && piece.len == value.len() && entry.key != 0),
        Table::Parts => {
            PartView::read(value).is_some_and(|part| part_key(part.number, part.index) == entry.key)
        }
        Table::Summaries => Backlog::is_summary(entry.key, value),
    }
}

impl Restoring {
    /// Begins in an empty folder, with the bounds of `options`.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn new(disk: Arc<dyn Disk>, options: &StoreOptions) -> Result<Self, StoreError> {
        let counters = Arc::new(Counters::default());
        let sizes = Sizes::of(options);
        let file = Counted::new(disk::create(&*disk, LOG)?, &counters);
        Log::create(file.clone(), sizes.log, Marker::default())?;
        let mut log = Log::open(file, sizes.log).map_err(|error| match error {
            LogError::Failed(error) => error,
            LogError::Damaged(what) | LogError::Unreadable(what) => StoreError::Corrupted(what),
            LogError::TooNew(_) => StoreError::Corrupted("it is of another version as it is made".into()),
        })?;
        log.release()?;
        let (backlog, _) = Backlog::open(&disk, options, &counters).map_err(StoreError::from)?;
        Ok(Self { disk, counters, sizes, log, backlog })
    }

    /// Takes entries, in the order in which they were copied.
    ///
    /// # Errors
    /// [`StoreError::Full`] when they do not fit the bounds or the disk, [`StoreError::Corrupted`] when one
    /// does not verify.
    pub fn take(&mut self, entries: &[CopiedEntry]) -> Result<(), StoreError> {
        let mut rows = Overlay::default();
        let mut parts = Vec::new();
        let mut summaries = Vec::new();
        for entry in entries {
            if !verifies(entry) {
                return Err(StoreError::Corrupted(format!("entry {} does not verify", entry.key)));
            }
            match (entry.table, &entry.value) {
                (Table::Rows, Some(piece)) => rows.insert(RowKey(entry.key), piece),
                (Table::Rows, None) => rows.delete(RowSpan { key: RowKey(entry.key), pieces: 1 }),
                (Table::Parts, value) => parts.push((entry.key, value.as_deref())),
                (Table::Summaries, value) => summaries.push((entry.key, value.as_deref())),
            }
        }
        if !rows.is_empty() {
            let marker = self.log.marker();
            if let Err(error) = self.log.apply(&rows, marker, ApplyMode::Fitting) {
                if !self.log.wants_reopen() {
                    return Err(error);
                }
                // redb had shrunk, and does not grow by as little as there is.
                self.log.reopen()?;
                self.log.apply(&rows, marker, ApplyMode::Fitting)?;
            }
        }
        if !parts.is_empty() || !summaries.is_empty() {
            self.backlog.put_raw(&parts, &summaries)?;
        }
        Ok(())
    }

    /// Completes the files as a store in `state`. `clean` tells that the copied store had been stopped
    /// cleanly.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn finish(self, state: CopiedState, clean: bool) -> Result<(), StoreError> {
        self.complete(state, clean, &Omissions::default())
    }

    /// Removes the pieces of rows that lack another piece, which every start would report anew.
    fn drop_incomplete_rows(&mut self) -> Result<(), StoreError> {
        // A pass names only the first piece of a broken row, and the next pass its other pieces.
        for _ in 0..2 {
            let lost = self.log.for_each(&Overlay::default(), &mut |_, _, _| {})?.lost;
            let removal = |key: RowKey| CopiedEntry { table: Table::Rows, key: key.0, value: None };
            self.take(&lost.into_iter().map(removal).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    fn complete(mut self, state: CopiedState, clean: bool, omissions: &Omissions) -> Result<(), StoreError> {
        self.backlog.drop_parts_without_summary()?;
        if omissions.is_backlog_damaged {
            self.backlog.mark_unreported()?;
        }
        self.backlog.close()?;

        if omissions.is_window_damaged {
            self.drop_incomplete_rows()?;
        }
        if let Some(content) = &omissions.essentials {
            essentials::write(&*self.disk, content, state.boot, state.last_batch)?;
        }

        disk::write_whole(&*self.disk, MARK_FILE, &state.boot.max(1).to_le_bytes())?;

        let marker = Marker {
            applied: state.last_batch,
            min_live_key: Some(state.min_live_key).filter(|key| key.0 != 0),
            charged: 0,
            boot: state.boot,
            rebuilt: omissions.is_window_damaged,
        };
        self.log.apply(&Overlay::default(), marker, ApplyMode::Whole)?;
        let charged = self.log.marker().charged;
        self.log.close()?;
        let slot =
            Slot { clean, boot: state.boot.max(1), applied: state.last_batch, charged, ..Slot::default() };
        let mut journal = Journal::create(&*self.disk, self.sizes.journal, slot, &self.counters)?;
        // After damage a start believes in a clean stop only if both headers are there.
        Ok(journal.write_slot(slot)?)
    }
}

/// [`Restoring::finish`] for a copy that may lack something. The files get the marks that a salvage leaves, so the next
/// start reads the essentials, counts what each queue has lost, and writes the receipts.
///
/// # Errors
/// See [`StoreError`].
pub fn finish_with_omissions(
    restoring: Restoring,
    state: CopiedState,
    clean: bool,
    omissions: &Omissions,
) -> Result<(), StoreError> {
    restoring.complete(state, clean, omissions)
}
