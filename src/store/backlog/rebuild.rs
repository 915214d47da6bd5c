//! Replaces a damaged `backlog.redb` by a new file that holds the chunks which `salvage` finds in it.
//!
//! The parts are copied in synced steps, from the end of the damaged file to its front. Where the disk has no room for
//! both files, the damaged one is truncated behind the parts that remain. The new file is then the only place of the
//! others, so a start that finds it continues with it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use redb::Database;

use super::change::MARGIN_BYTES;
use super::chunk::{self, PartView};
use super::salvage::{ChunkSize, PartPlace, Salvage};
use super::{
    BACKLOG, Backlog, CHUNKS, MARKER_KEY, Marker, Opened, SUMMARIES, builder, envelope, open_error, part_key,
};
use crate::counters::Counted;
use crate::disk::{self, File, PAGE};
use crate::error::{OpenError, StoreError};
use crate::folder::{replacement_of, set_aside};
use crate::log::cap::Backend;
use crate::log::{drop_database, guarded, redb_error};

/// The name of the new file until it is complete.
pub(super) const SALVAGED: &str = "backlog.redb.salvaged";
/// An empty file that makes each start count what a salvage has lost, until the receipts are on flash.
pub(super) const UNREPORTED: &str = "backlog.redb.unreported";

/// Bytes of parts that share one commit, and so its syncs.
const STEP_BYTES: u64 = 2 << 20;
/// With less room than this, parts leave the damaged file before they are written, and a power cut loses them.
const STEP_BYTES_MIN: u64 = 128 << 10;

/// One run from the damaged file to the new one.
struct Rebuild<'a> {
    backlog: &'a Backlog,
    damaged: Arc<dyn File>,
    /// The chunks whose first part is in either file.
    sizes: BTreeMap<ChunkNumber, ChunkSize>,
    highest: ChunkNumber,
    /// The parts that remain in the damaged file, by offset.
    unread: Vec<PartPlace>,
    /// The parts that are read and not yet written.
    pending: VecDeque<Vec<u8>>,
    /// The damaged file gives its blocks to the new one.
    is_truncating: bool,
    /// Room that the disk grants although its free bytes do not show it, as ext4 does for root.
    hidden_room_bytes: u64,
    target: Option<(Database, Marker)>,
}

impl Backlog {
    /// Puts the chunks that are found in the damaged file in its place. Returns the sentences for the operator.
    pub(super) fn rebuild(&self) -> Result<Vec<String>, OpenError> {
        let mut rebuild = Rebuild::begin(self)?;
        let mut copied = rebuild.copy();
        if matches!(copied, Err(StoreError::Full(_))) {
            // The free bytes of a file system do not show a quota, and a refusal may pass.
            rebuild.is_truncating = true;
            rebuild.hidden_room_bytes = 0;
            copied = rebuild.copy();
        }
        match copied {
            Ok(()) | Err(StoreError::Full(_)) => rebuild.finish(),
            Err(error) => Err(open_error(error)),
        }
    }

    /// Makes the next start salvage the file if a change has failed for damage. A start reads only the summaries, and
    /// would not find that damage by itself. Returns the error for the operator.
    pub(super) fn plan_salvage(&self, error: StoreError) -> StoreError {
        let StoreError::Corrupted(what) = &error else { return error };
        match self.request_salvage() {
            Ok(()) => StoreError::Corrupted(format!(
                "{what}; if its repair finds no free space, restart gatewayd to salvage {BACKLOG}"
            )),
            // The next change tries again.
            Err(_) => error,
        }
    }

    pub(super) fn request_salvage(&self) -> std::io::Result<()> {
        disk::create(&*self.disk, SALVAGED).and_then(|_| self.disk.sync_folder())
    }

    /// Drops a salvage that is planned and not begun if every page of the file verifies: a bad read may have passed.
    pub(super) fn cancel_needless_salvage(&self) -> Result<(), OpenError> {
        let Some(plan) = self.disk.open(SALVAGED, false)? else { return Ok(()) };
        if self.is_salvage_unreported || plan.len()? > 0 {
            return Ok(());
        }
        let Some(file) = self.disk.open(BACKLOG, false)? else { return Ok(()) };
        let backend = Backend::held(Counted::new(file, &self.counters), self.cap)?;
        let open = || builder().set_check_integrity_on_open(true).create_with_backend(backend);
        if guarded(|| open().map(drop).map_err(redb_error)).is_ok() {
            self.disk.remove(SALVAGED)?;
        }
        Ok(())
    }

    /// Call after each batch. The first one of a start holds the receipts for what a salvage has lost.
    pub(crate) fn mark_salvage_reported(&mut self) {
        if self.is_salvage_unreported {
            // After a failure the next batch tries again.
            let removed = self.disk.remove(UNREPORTED).and_then(|()| self.disk.sync_folder());
            self.is_salvage_unreported = removed.is_err();
        }
    }

    /// Tries whether the disk gives a new file so many bytes.
    fn can_allocate(&self, bytes: u64) -> Result<bool, OpenError> {
        let name = replacement_of(BACKLOG);
        let allocated = disk::create(&*self.disk, &name).and_then(|file| file.allocate(bytes));
        self.disk.remove(&name)?;
        self.disk.sync_folder()?;
        Ok(allocated.is_ok())
    }
}

impl<'a> Rebuild<'a> {
    fn begin(backlog: &'a Backlog) -> Result<Self, OpenError> {
        let earlier = disk::create(&*backlog.disk, SALVAGED)?;
        disk::create(&*backlog.disk, UNREPORTED)?;
        backlog.disk.sync_folder()?;
        // After a failed sync the cache may show what the medium does not hold.
        earlier.drop_cache()?;
        let copied = Salvage::scan(&*earlier)?;
        let damaged = disk::create(&*backlog.disk, BACKLOG)?;
        let found = Salvage::scan(&*damaged)?;
        let sizes = found.sizes_with(&copied);
        let mut rebuild = Self {
            backlog,
            damaged,
            unread: found.places_of(&sizes),
            sizes,
            highest: found.highest().max(copied.highest()),
            pending: VecDeque::new(),
            is_truncating: false,
            hidden_room_bytes: 0,
            target: None,
        };
        // Like a compaction, the copy may take half of the reserve.
        let free_bytes = backlog.disk.free_bytes()?;
        let usable_bytes = free_bytes - free_bytes.min(backlog.reserve_free) / 2;
        rebuild.is_truncating = usable_bytes < rebuild.charged_bytes() + rebuild.margin_bytes();
        if rebuild.room_bytes().map_err(open_error)? < STEP_BYTES
            && backlog.can_allocate(STEP_BYTES + rebuild.margin_bytes())?
        {
            rebuild.hidden_room_bytes = STEP_BYTES;
        }
        Ok(rebuild)
    }

    fn charged_bytes(&self) -> u64 {
        self.sizes.values().map(|size| size.charge).sum()
    }

    fn pending_bytes(&self) -> u64 {
        self.pending.iter().map(|part| chunk::charge(part.len())).sum()
    }

    /// The room that a commit takes beside its parts. redb's map of free pages grows with the cap.
    const fn margin_bytes(&self) -> u64 {
        MARGIN_BYTES + self.backlog.cap / PAGE
    }

    /// The bytes of parts that the next step may write.
    fn room_bytes(&self) -> Result<u64, StoreError> {
        Ok(self
            .backlog
            .disk
            .borrowable_bytes()?
            .saturating_sub(self.margin_bytes())
            .max(self.hidden_room_bytes))
    }

    /// Copies all parts, or fails with `Full` at the first for which no room can be made.
    fn copy(&mut self) -> Result<(), StoreError> {
        loop {
            if self.is_truncating {
                self.make_room()?;
            }
            let count = self.read_step()?;
            if count == 0 && self.parts_left() > 0 {
                return Err(StoreError::Full(format!("no free space for {SALVAGED}")));
            }
            match self.write(count) {
                // redb may have shrunk: opened anew it has the whole file.
                Err(StoreError::Full(_)) => self.write(count)?,
                written => written?,
            }
            if self.parts_left() == 0 {
                return Ok(());
            }
        }
    }

    fn parts_left(&self) -> usize {
        self.unread.len() + self.pending.len()
    }

    /// Frees the blocks of the parts that are read, and reads further ones if that is not enough.
    fn make_room(&mut self) -> Result<(), StoreError> {
        self.truncate()?;
        while self.room_bytes()? < STEP_BYTES_MIN
            && self.pending_bytes() < STEP_BYTES + self.margin_bytes()
            && !self.unread.is_empty()
        {
            self.read_up_to(self.pending_bytes() + STEP_BYTES_MIN);
            self.truncate()?;
        }
        Ok(())
    }

    fn truncate(&self) -> Result<(), StoreError> {
        let end = self.unread.last().map_or(0, |place| place.end().next_multiple_of(PAGE));
        if end < self.damaged.len()? {
            self.damaged.set_len(end)?;
            self.damaged.sync_data()?;
        }
        Ok(())
    }

    /// Reads parts while the pending ones stay within `bytes_max`.
    fn read_up_to(&mut self, bytes_max: u64) {
        let mut bytes = self.pending_bytes();
        while let Some(place) = self.unread.pop_if(|place| bytes + place.charge() <= bytes_max) {
            if let Some(part) = place.read(&*self.damaged) {
                bytes += place.charge();
                self.pending.push_back(part);
            }
        }
    }

    /// Reads the parts of the next step. Returns how many of the pending ones have room.
    fn read_step(&mut self) -> Result<usize, StoreError> {
        let room_bytes = self.room_bytes()?;
        // A step that is cut off keeps its blocks, and the next start must find room beside them.
        self.read_up_to((room_bytes / 2).clamp(STEP_BYTES_MIN, STEP_BYTES).min(room_bytes));
        let sums = self.pending.iter().scan(0, |bytes, part| {
            *bytes += chunk::charge(part.len());
            Some(*bytes)
        });
        Ok(sums.take_while(|bytes| *bytes <= room_bytes).count())
    }

    /// Commits the first `count` pending parts.
    fn write(&mut self, count: usize) -> Result<(), StoreError> {
        let (database, marker) = self.target.take().map_or_else(|| self.open_target(), Ok)?;
        match guarded(|| self.commit(&database, marker, count).map_err(redb_error)) {
            Ok(marker) => self.target = Some((database, marker)),
            Err(error) => {
                drop_database(database);
                return Err(error);
            }
        }
        self.pending.drain(..count);
        Ok(())
    }

    /// Opens the new file as an earlier step or start has left it, or else makes it.
    fn open_target(&self) -> Result<(Database, Marker), StoreError> {
        let file = disk::create(&*self.backlog.disk, SALVAGED)?;
        // An earlier start may have been cut off before the file had its length.
        if (PAGE..self.backlog.cap).contains(&file.len()?) {
            file.set_len(self.backlog.cap)?;
            file.sync_data()?;
        }
        if let Some(target) = self.reopen_target()? {
            return Ok(target);
        }
        file.set_len(0)?;
        self.backlog.create_as(SALVAGED, Marker::default())?;
        // The cap may have been lowered, and chunks that were removed may have come back.
        let needed_bytes = (self.charged_bytes() / 3 * 4 + self.margin_bytes()).next_multiple_of(PAGE);
        let is_over_quota = self.charged_bytes() > self.backlog.quota_bytes();
        // The file gets its blocks as the damaged one frees them, so none can be reserved.
        file.set_len(self.backlog.cap.max(file.len()?).max(if is_over_quota { needed_bytes } else { 0 }))?;
        file.sync_data()?;
        self.reopen_target()?.ok_or_else(|| StoreError::Io(format!("{SALVAGED} is damaged as it is made")))
    }

    fn reopen_target(&self) -> Result<Option<(Database, Marker)>, OpenError> {
        disk::create(&*self.backlog.disk, SALVAGED)?.drop_cache()?;
        // A medium that cannot be read gets a second chance.
        for _ in 0..2 {
            if let Opened::Good(database, marker, _) = self.backlog.try_open(SALVAGED)? {
                return Ok(Some((database, marker)));
            }
        }
        Ok(None)
    }

    /// A chunk gets its summary with its first part, so each commit leaves a valid backlog.
    fn commit(&self, database: &Database, mut marker: Marker, count: usize) -> Result<Marker, redb::Error> {
        let mut transaction = database.begin_write()?;
        transaction.set_quick_repair(true);
        let mut chunks = transaction.open_table(CHUNKS)?;
        let mut summaries = transaction.open_table(SUMMARIES)?;
        for bytes in self.pending.range(..count).rev() {
            let Some(part) = PartView::read(bytes) else { continue };
            chunks.insert(part_key(part.number, part.index), bytes.as_slice())?;
            marker.highest_key = part.pieces().map(|piece| piece.key).fold(marker.highest_key, RowKey::max);
            if let Some((summary, size)) = part.summary().zip(self.sizes.get(&part.number)) {
                let value = envelope(part.parts, size.charge, summary);
                let is_new = summaries.insert(part.number.0, value.as_slice())?.is_none();
                marker.chunks += u64::from(is_new);
            }
        }
        marker.highest = marker.highest.max(self.highest);
        summaries.insert(MARKER_KEY, marker.to_bytes().as_slice())?;
        drop((chunks, summaries));
        transaction.commit()?;
        Ok(marker)
    }

    /// Puts the new file in place, if there was room for one. The damaged file stays unless it has given up all parts.
    fn finish(mut self) -> Result<Vec<String>, OpenError> {
        let disk = &*self.backlog.disk;
        let mut findings = Vec::new();
        if self.target.is_none() {
            self.target = self.reopen_target()?;
        }
        if self.is_truncating && self.unread.is_empty() {
            disk.remove(BACKLOG)?;
            findings.push(format!("the disk had no free space to keep the damaged {BACKLOG}"));
        } else {
            set_aside(disk, BACKLOG)?;
        }
        if let Some((database, Marker { chunks, .. })) = self.target.take() {
            match guarded(|| database.close().map_err(redb_error)) {
                Ok(()) | Err(StoreError::Full(_)) => disk.rename(SALVAGED, BACKLOG)?,
                Err(error) => return Err(open_error(error)),
            }
            let incomplete = self.sizes.values().filter(|size| !size.is_whole).count();
            findings.push(format!("salvaged {chunks} chunks from {BACKLOG}, {incomplete} of them not whole"));
        } else {
            disk.remove(SALVAGED)?;
        }
        disk.sync_folder()?;
        if self.parts_left() > 0 {
            findings.push(format!("{} parts of chunks did not fit a new {BACKLOG}", self.parts_left()));
        }
        Ok(findings)
    }
}

impl Drop for Rebuild<'_> {
    fn drop(&mut self) {
        if let Some((database, _)) = self.target.take() {
            drop_database(database);
        }
    }
}
