//! One synced change of `backlog.redb`, and what becomes of it when the disk is full.
//!
//! Removals are made even then: the blocks that they free in the file take newer chunks.

use gatewayd_base::ids::ChunkNumber;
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
        let bytes_written = self.counters.bytes() - written;
        Ok(BacklogChanged { added, bytes_written, lacking_bytes, compacting, space: self.space() })
    }

    fn space(&self) -> Option<BacklogSpace> {
        let disk = FreeSpace { free_bytes: self.disk.free_bytes().ok()?, reserve_bytes: self.reserve_free };
        let (charged_bytes, unused_bytes) = (self.charged_bytes, self.unused_bytes());
        Some(BacklogSpace { disk, charged_bytes, unused_bytes, can_release: true })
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
            match self.commit(add, change) {
                // redb may have shrunk: opened anew it has the whole file.
                Err(StoreError::Full(_)) => {}
                result => return Ok((result?, 0)),
            }
        }
        self.cancel_compaction();
        self.commit(&[], change)?;
        match needed.saturating_sub(self.room_bytes()?).max(self.bytes_beyond_reserve(add)) {
            0 => match self.commit(add, &BacklogChange::default()) {
                Err(StoreError::Full(_)) => {
                    // A commit that fails may count all the same.
                    let remove = add.iter().map(|new| new.number).collect();
                    self.commit(&[], &BacklogChange { remove, ..BacklogChange::default() })?;
                    Ok((Added::new(), needed))
                }
                result => Ok((result?, 0)),
            },
            lacking => Ok((Added::new(), lacking)),
        }
    }

    /// The room for new chunks: the disk's free bytes above its reserve, and the file's unused blocks.
    fn room_bytes(&self) -> Result<u64, StoreError> {
        let usable = self.disk.free_bytes()?.saturating_sub(self.reserve_free);
        Ok(if self.cap == 0 { 0 } else { usable.saturating_add(self.unused_bytes()) })
    }

    /// The bytes that new chunks would take of the file's reserve. Only a small file gets there, with chunks that are
    /// dropped and not removed yet.
    fn bytes_beyond_reserve(&self, add: &[NewChunk]) -> u64 {
        let charge: u64 = add.iter().flat_map(|new| &new.parts).map(|part| chunk::charge(part.len())).sum();
        let limit = self.cap.saturating_sub(REMOVAL_RESERVE_BYTES).max(backlog_quota_bytes(self.cap));
        charge.saturating_sub(limit.saturating_sub(self.charged_bytes))
    }

    /// Blocks of the file beyond those of the chunks, and a sixteenth more for redb's trees.
    pub(super) fn unused_bytes(&self) -> u64 {
        self.allocated_bytes().saturating_sub(self.charged_bytes + self.charged_bytes / 16)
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
