//! Gives the blocks of delivered chunks back to the file system while the gateway runs.
//!
//! Once three quarters of `backlog.redb` are unused, the chunks that remain are copied to a new file, a step
//! with each change, so that batches pass in between. Parts never change and new ones have higher keys, so
//! one pass finds them all; the summaries follow in the last step. The old file counts until the new one is
//! renamed over it. Without room for a copy, the old file returns its blocks in place.

use std::collections::BTreeSet;

use gatewayd_base::ids::ChunkNumber;
use redb::Database;

use super::blocks::{can_reserve, footprint_bytes};
use super::change::MARGIN_BYTES;
use super::tables::Value;
use super::{BACKLOG, Backlog, CHUNKS, Marker, Opened, SUMMARIES, part_key};
use crate::disk::{Disk, File};
use crate::error::StoreError;
use crate::folder::replacement_of;
use crate::log::{drop_database, guarded, redb_error};

/// Bytes that one step copies: more than a change adds.
const STEP_BYTES: usize = 2 << 20;
/// Fewer unused bytes are not worth a new file. For a small backlog the limit is a quarter of its cap.
const UNUSED_BYTES_MIN: u64 = 4 << 20;

/// The new file, and how far it is.
#[derive(Debug)]
pub(super) struct Compaction {
    /// `None` once it is closed.
    database: Option<Database>,
    next_key: u64,
    /// Chunks of which a part was copied.
    copied: BTreeSet<u64>,
}

impl Backlog {
    /// Takes a step if a compaction is under way or pays. True when more steps follow.
    pub(super) fn compact_further(&mut self, added: &[(ChunkNumber, u64)]) -> bool {
        let next_key = self.compaction.as_ref().map_or(0, |compaction| compaction.next_key);
        if added.iter().any(|(number, _)| part_key(*number, 0) < next_key) {
            self.cancel_compaction();
        }
        if self.compaction.is_none() {
            let is_well = self.database.is_some() && !self.is_read_only && self.repair.is_none();
            let is_mostly_unused = is_well && self.unused_bytes() >= self.unused_bytes_min();
            if !(is_mostly_unused || is_well && self.is_mostly_holes()) {
                return false;
            }
            if !self.has_room_for_copy(footprint_bytes(self.charged_bytes) + 2 * MARGIN_BYTES) {
                if is_mostly_unused {
                    // After a failure a later change tries again.
                    drop(self.return_blocks_in_place());
                }
                return false;
            }
        }
        let copied = self.copy_step();
        if let Err(error) = copied {
            // The old file is whole, and a later change begins again.
            self.cancel_compaction();
            drop(self.disk.remove(&replacement_of(BACKLOG)));
            self.repair_after(&error);
            // A quota, or the lack of an inode, refuses a copy although the disk has free blocks.
            if matches!(error, StoreError::Full(_)) && self.repair.is_none() {
                drop(self.return_blocks_in_place());
            }
        }
        self.compaction.is_some()
    }

    pub(super) fn cancel_compaction(&mut self) {
        if let Some(compaction) = self.compaction.take() {
            compaction.discard(&*self.disk);
        }
    }

    /// The unused bytes that are worth a new file. A file that has just grown has fewer.
    fn unused_bytes_min(&self) -> u64 {
        let after_growth = 2 * (MARGIN_BYTES + self.step_bytes());
        (self.cap / 4).min(UNUSED_BYTES_MIN).max(after_growth).max(3 * self.charged_bytes)
    }

    /// Whether a copy of at most a quarter of its length would give blocks to all pages of the file.
    fn is_mostly_holes(&self) -> bool {
        let has_holes = |file: &dyn File| {
            file.len().is_ok_and(|len| len >= footprint_bytes(self.charged_bytes) + self.unused_bytes_min())
        };
        // This copy returns no space, so a larger one must leave as much as it takes.
        let has_room =
            || self.usable_bytes().is_ok_and(|bytes| bytes >= 2 * footprint_bytes(self.charged_bytes));
        (self.charged_bytes <= UNUSED_BYTES_MIN || has_room())
            && self
                .disk
                .open(BACKLOG, false)
                .ok()
                .flatten()
                .is_some_and(|file| has_holes(&*file) && can_reserve(&*file))
    }

    fn return_blocks_in_place(&mut self) -> Result<(), StoreError> {
        if self.charges.is_empty() { self.replace_with_empty() } else { self.release() }
    }

    /// A copy may borrow half of the reserve, since it returns at least as much.
    pub(super) fn has_room_for_copy(&self, needed_bytes: u64) -> bool {
        self.disk.borrowable_bytes().is_ok_and(|free| free - free.min(self.reserve_free) / 2 > needed_bytes)
    }

    fn copy_step(&mut self) -> Result<(), StoreError> {
        let from = self.compaction.as_ref().map_or(0, |compaction| compaction.next_key);
        let (parts, next_key) = self.parts_from(from, STEP_BYTES)?;
        let summaries = if next_key.is_none() { Some(self.summaries()?) } else { None };
        let mut compaction = self.compaction.take().map_or_else(|| self.begin_compaction(), Ok)?;
        self.write_copy(&mut compaction, &parts, summaries.as_deref())?;
        if let Some(next_key) = next_key {
            compaction.next_key = next_key;
            self.compaction = Some(compaction);
            return Ok(());
        }
        compaction.close()?;
        self.close()?;
        self.disk.rename(&replacement_of(BACKLOG), BACKLOG)?;
        self.make_open()
    }

    pub(super) fn write_copy(
        &self,
        copy: &mut Compaction,
        parts: &[Value],
        summaries: Option<&[Value]>,
    ) -> Result<(), StoreError> {
        let write = |copy: &mut Compaction| guarded(|| copy.write(parts, summaries).map_err(redb_error));
        let mut written = write(copy);
        // redb may have shrunk: opened anew it has the whole file. If that is not enough, chunks were added meanwhile.
        for growth_bytes in [0, STEP_BYTES as u64, 2 * STEP_BYTES as u64] {
            if !matches!(written, Err(StoreError::Full(_))) {
                break;
            }
            self.lengthen(&replacement_of(BACKLOG), growth_bytes)?;
            // The first open repairs, and may shrink again.
            for _ in 0..2 {
                drop(copy.close());
                copy.database = Some(self.open_copy()?);
            }
            written = write(copy);
        }
        written
    }

    pub(super) fn begin_compaction(&self) -> Result<Compaction, StoreError> {
        let fresh = replacement_of(BACKLOG);
        self.disk.remove(&fresh)?;
        self.create_as(&fresh, Marker { chunks: 0, ..self.marker })?;
        self.lengthen(&fresh, footprint_bytes(self.charges.values().sum()) + MARGIN_BYTES)?;
        Ok(Compaction { database: Some(self.open_copy()?), next_key: 0, copied: BTreeSet::new() })
    }

    fn open_copy(&self) -> Result<Database, StoreError> {
        let fresh = replacement_of(BACKLOG);
        match self.try_open(&fresh)? {
            Opened::Good(database, ..) => Ok(database),
            Opened::TooNew(_) | Opened::Damaged(..) => {
                Err(StoreError::Io(format!("{fresh} is damaged as it is made")))
            }
        }
    }
}

impl Drop for Compaction {
    fn drop(&mut self) {
        if let Some(database) = self.database.take() {
            drop_database(database);
        }
    }
}

impl Compaction {
    pub(super) fn close(&mut self) -> Result<(), StoreError> {
        let database = self.database.take().ok_or(StoreError::NotOpen)?;
        guarded(|| database.close().map_err(redb_error))
    }

    pub(super) fn discard(self, disk: &dyn Disk) {
        drop(self);
        // Where this fails the next start removes it.
        drop(disk.remove(&replacement_of(BACKLOG)));
    }

    /// Adds parts; with the `summaries` of the last step, also removes the chunks that went since they were
    /// copied.
    fn write(&mut self, parts: &[Value], summaries: Option<&[Value]>) -> Result<(), redb::Error> {
        let mut transaction = self.database.as_ref().ok_or(redb::Error::PreviousIo)?.begin_write()?;
        transaction.set_quick_repair(true);
        let mut chunks = transaction.open_table(CHUNKS)?;
        for (key, part) in parts {
            chunks.insert(key, part.as_slice())?;
            self.copied.insert(key >> 16);
        }
        if let Some(summaries) = summaries {
            let mut table = transaction.open_table(SUMMARIES)?;
            for (number, summary) in summaries {
                table.insert(number, summary.as_slice())?;
                self.copied.remove(number);
            }
            for gone in self.copied.iter().map(|number| ChunkNumber(*number)) {
                chunks.retain_in(part_key(gone, 0)..=part_key(gone, u16::MAX), |_, _| false)?;
            }
        }
        drop(chunks);
        Ok(transaction.commit()?)
    }
}
