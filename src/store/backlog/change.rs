//! One synced change of `backlog.redb`, and what becomes of it when the disk is full.
//!
//! Removals are made even then: the blocks that they free in the file take newer chunks.

use std::collections::BTreeSet;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_base::sort::CollectTree;
use redb::{ReadableTable, Table};

use super::chunk::{self, BacklogChange, BacklogChanged, NewChunk};
use super::{
    BACKLOG, Backlog, CHUNKS, ENVELOPE_BYTES, MARKER_KEY, Marker, SUMMARIES, backlog_quota_bytes, envelope,
    part_key,
};
use crate::error::StoreError;
use crate::fields::{u16_at, u64_at};
use crate::log::{guarded, redb_error};
use crate::room::{BacklogSpace, FreeSpace};

/// Room that a commit takes beside its chunks.
pub(super) const MARGIN_BYTES: u64 = 256 * 1024;

/// New chunks leave this much of the file free. A removal needs free pages too, so a full file would stay full.
const REMOVAL_RESERVE_BYTES: u64 = 512 * 1024;

/// How often a commit that does not fit makes the file grow. Its free pages may lie too far apart for a chunk.
const GROWTHS_MAX: usize = 4;

/// If new chunks do not fit although so much more than they need is unused, dropping further ones would not help.
const FUTILE_UNUSED_BYTES: u64 = 8 << 20;

/// The chunks that were added, with their charges.
type Added = Vec<(ChunkNumber, u64)>;

impl Backlog {
    /// Changes the file, and takes a step of its compaction where that pays.
    pub(crate) fn change(
        &mut self,
        add: &[NewChunk],
        change: &BacklogChange,
    ) -> Result<BacklogChanged, StoreError> {
        let written = self.counters.bytes();
        let committed = self.commit_what_fits(add, change);
        // Nobody needs these any more, so a repair leaves them out even if the change has failed.
        for number in &change.remove {
            self.charges.remove(number);
        }
        let (added, lacking_bytes) = committed.map_err(|error| {
            self.repair_after(&error);
            self.plan_salvage(error)
        })?;
        self.charges.extend(added.iter().copied());

        let compacting = if lacking_bytes == 0 { self.compact_further(&added) } else { false };
        if change.releases && !compacting {
            // The change is made in any case, and the report tells what is left.
            drop(self.release());
        }
        let bytes_written = self.counters.bytes() - written;
        Ok(BacklogChanged { added, bytes_written, lacking_bytes, compacting, space: self.space() })
    }

    fn space(&self) -> Option<BacklogSpace> {
        let disk = FreeSpace { free_bytes: self.disk.free_bytes().ok()?, reserve_bytes: self.reserve_free };
        let (charged_bytes, unused_bytes) = (self.charged_bytes, self.unused_bytes());
        Some(BacklogSpace { disk, charged_bytes, unused_bytes, can_release: self.can_release })
    }

    /// Commits the change, with its new chunks only if they fit. Returns those chunks, or else the bytes that
    /// are lacking.
    fn commit_what_fits(
        &mut self,
        add: &[NewChunk],
        change: &BacklogChange,
    ) -> Result<(Added, u64), StoreError> {
        let bytes: u64 = add.iter().flat_map(|new| &new.parts).map(|part| part.len() as u64).sum();
        let needed = if add.is_empty() { 0 } else { 2 * bytes + MARGIN_BYTES };
        if needed <= self.room_bytes()? && self.bytes_beyond_reserve(add) == 0 {
            match self.commit_with_room(add, change, needed) {
                Err(StoreError::Full(_)) => {}
                result => return Ok((result?, 0)),
            }
        }
        self.cancel_compaction();
        self.tidy(&change.remove, &change.restate)?;
        let lacking = needed.saturating_sub(self.room_bytes()?).max(self.bytes_beyond_reserve(add));
        if lacking > 0 || add.is_empty() {
            return Ok((Added::new(), lacking));
        }
        match self.commit_with_room(add, &BacklogChange::default(), needed) {
            Err(error @ StoreError::Full(_)) => {
                // A commit that fails may count all the same.
                self.tidy(&Vec::from_iter(add.iter().map(|new| new.number)), &[])?;
                let is_futile = self.unused_bytes() > needed + FUTILE_UNUSED_BYTES;
                if is_futile { Err(error) } else { Ok((Added::new(), needed)) }
            }
            result => Ok((result?, 0)),
        }
    }

    /// Removes chunks and writes summaries anew, in as many commits as the free pages of the file ask for.
    fn tidy(&mut self, remove: &[ChunkNumber], restate: &[(ChunkNumber, Vec<u8>)]) -> Result<(), StoreError> {
        let change =
            BacklogChange { remove: remove.to_vec(), restate: restate.to_vec(), ..BacklogChange::default() };
        let error = match self.commit_with_room(&[], &change, 0) {
            Err(error @ StoreError::Full(_)) => error,
            result => return result.map(drop),
        };
        let removed: BTreeSet<_> = remove.iter().collect_tree();
        if self.repair.is_none() && self.charges.keys().all(|number| removed.contains(number)) {
            return self.replace_with_empty();
        }
        let half = (remove.len() + restate.len()) / 2;
        if half == 0 {
            return Err(error);
        }
        let (first_remove, last_remove) = remove.split_at(half.min(remove.len()));
        let (first_restate, last_restate) = restate.split_at(half - first_remove.len());
        self.tidy(first_remove, first_restate)?;
        self.tidy(last_remove, last_restate)
    }

    /// Commits a change for whose new chunks the file and the disk together have `needed_bytes`.
    fn commit_with_room(
        &mut self,
        add: &[NewChunk],
        change: &BacklogChange,
        needed_bytes: u64,
    ) -> Result<Added, StoreError> {
        let is_full = |result: &Result<Added, StoreError>| matches!(result, Err(StoreError::Full(_)));
        if !add.is_empty() {
            self.open_with_room(needed_bytes)?;
        }
        let mut result = self.commit(add, change);
        if is_full(&result) {
            // redb may have shrunk: opened anew it has the whole file.
            result = self.commit(add, change);
        }
        for _ in 0..GROWTHS_MAX {
            if !is_full(&result) {
                break;
            }
            // A removal makes room, so it may use the reserve.
            let usable_bytes =
                if add.is_empty() { self.disk.free_bytes()?.min(MARGIN_BYTES) } else { self.usable_bytes()? };
            if self.has_holes() && self.disk.free_bytes()? < MARGIN_BYTES
                || !self.grow(MARGIN_BYTES, usable_bytes)?
            {
                break;
            }
            result = self.commit(add, change);
        }

        // In a file with holes, redb may choose pages without blocks. They can have the blocks of other free pages.
        if is_full(&result)
            && self.has_holes()
            && !self.has_lost_released_blocks
            && self.move_blocks(needed_bytes.max(MARGIN_BYTES))?
        {
            result = self.commit(add, change);
            self.has_lost_released_blocks = is_full(&result);
        }
        self.has_lost_released_blocks &= add.is_empty() || result.is_err();
        result
    }

    /// The room for new chunks: the disk's free bytes above its reserve, and the file's unused blocks.
    fn room_bytes(&self) -> Result<u64, StoreError> {
        Ok(if self.cap == 0 { 0 } else { self.usable_bytes()?.saturating_add(self.unused_bytes()) })
    }

    pub(super) fn usable_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.disk.free_bytes()?.saturating_sub(self.reserve_free))
    }

    /// The bytes that new chunks would take of the file's reserve. Only a small file gets there, with chunks that are
    /// dropped and not removed yet.
    fn bytes_beyond_reserve(&self, add: &[NewChunk]) -> u64 {
        let charge: u64 = add.iter().flat_map(|new| &new.parts).map(|part| chunk::charge(part.len())).sum();
        let limit = self.length_max.saturating_sub(REMOVAL_RESERVE_BYTES).max(backlog_quota_bytes(self.cap));
        charge.saturating_sub(limit.saturating_sub(self.charged_bytes))
    }

    fn commit(&mut self, add: &[NewChunk], change: &BacklogChange) -> Result<Added, StoreError> {
        let tidies = !change.remove.is_empty() || !change.restate.is_empty();
        if add.is_empty() && (!tidies || self.database.is_none() && self.disk.open(BACKLOG, false)?.is_none())
        {
            return Ok(Added::new());
        }
        self.make_open()?;
        let result = guarded(|| {
            let mut transaction = self.database()?.begin_write().map_err(redb_error)?;
            // The next open after a power cut must not walk through the whole file.
            transaction.set_quick_repair(true);
            let tables = Tables {
                chunks: transaction.open_table(CHUNKS).map_err(redb_error)?,
                summaries: transaction.open_table(SUMMARIES).map_err(redb_error)?,
                marker: self.marker,
                charged_bytes: self.charged_bytes,
            };
            let changed = tables.change(add, change).map_err(redb_error)?;
            transaction.commit().map_err(redb_error)?;
            Ok(changed)
        });
        let changed = self.abandon_on_error(result)?;
        self.marker = changed.marker;
        self.charged_bytes = changed.charged_bytes;
        Ok(changed.added)
    }
}

/// The file within a transaction.
struct Tables<'a> {
    chunks: Table<'a, u64, &'static [u8]>,
    summaries: Table<'a, u64, &'static [u8]>,
    marker: Marker,
    charged_bytes: u64,
}

/// The state of the file after a change, which counts once its transaction is committed.
struct ChangedTables {
    added: Added,
    marker: Marker,
    charged_bytes: u64,
}

impl Tables<'_> {
    fn change(mut self, add: &[NewChunk], change: &BacklogChange) -> redb::Result<ChangedTables> {
        for number in &change.remove {
            self.remove(*number)?;
        }
        for (number, summary) in &change.restate {
            if let Some((parts, charge)) = self.size_of(*number)? {
                self.summaries.insert(number.0, envelope(parts, charge, summary).as_slice())?;
            }
        }
        let added = add.iter().map(|new| self.add(new)).collect::<redb::Result<_>>()?;
        self.summaries.insert(MARKER_KEY, self.marker.to_bytes().as_slice())?;
        Ok(ChangedTables { added, marker: self.marker, charged_bytes: self.charged_bytes })
    }

    /// The number of a chunk's parts, and its charge.
    fn size_of(&self, number: ChunkNumber) -> redb::Result<Option<(u16, u64)>> {
        let found = self.summaries.get(number.0)?;
        Ok(found.map(|found| (u16_at(found.value(), 2).unwrap_or(0), u64_at(found.value(), 4).unwrap_or(0))))
    }

    fn remove(&mut self, number: ChunkNumber) -> redb::Result<()> {
        let Some((parts, charge)) = self.size_of(number)? else { return Ok(()) };
        self.summaries.remove(number.0)?;
        self.marker.chunks = self.marker.chunks.saturating_sub(1);
        self.charged_bytes = self.charged_bytes.saturating_sub(charge);
        (0..parts).try_for_each(|index| self.chunks.remove(part_key(number, index)).map(drop))
    }

    fn add(&mut self, new: &NewChunk) -> redb::Result<(ChunkNumber, u64)> {
        self.remove(new.number)?;
        let mut charge = chunk::charge(ENVELOPE_BYTES + new.summary.len());
        let mut count = 0;
        for part in &new.parts {
            charge += chunk::charge(part.len());
            self.chunks.insert(part_key(new.number, count), part.as_slice())?;
            count += 1;
        }
        self.summaries.insert(new.number.0, envelope(count, charge, &new.summary).as_slice())?;
        self.marker.chunks += 1;
        self.marker.highest = self.marker.highest.max(new.number);
        self.marker.highest_key = self.marker.highest_key.max(new.last);
        self.charged_bytes += charge;
        Ok((new.number, charge))
    }
}
