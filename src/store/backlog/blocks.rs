//! The blocks of `backlog.redb`: how the file gets them, and how it returns them without free space.
//!
//! redb writes each change to free pages of its choice, also a removal, and on a full disk a page without a block cannot be
//! written. So the file grows in steps whose blocks are reserved, and redb sees no more than that. Where the file system
//! cannot reserve blocks, the file gets its full length at once, and only what is written takes room.

use std::io::{self, ErrorKind};
use std::ops::Range;

use super::change::MARGIN_BYTES;
use super::{BACKLOG, Backlog, Marker};
use crate::disk::{self, File, PAGE};
use crate::error::{StoreError, is_full};
use crate::pages::free_ranges;

/// The file grows by a quarter within these limits. Each step makes redb close and open it.
const STEP_BYTES_MIN: u64 = 2 << 20;
const STEP_BYTES_MAX: u64 = 8 << 20;
/// The free pages that redb uses next keep their blocks, so that the next removal needs no free space either.
const KEPT_BYTES: u64 = 2 * MARGIN_BYTES;
/// The most that one hole takes while only some bytes are wanted.
const HOLE_BYTES_MAX: u64 = 1 << 20;

/// The bytes of the file that chunks of this charge take: a sixteenth more, for redb's trees.
pub(super) const fn footprint_bytes(charged_bytes: u64) -> u64 {
    charged_bytes + charged_bytes / 16
}

/// The header's page has its block already, so asking for it changes nothing.
pub(super) fn can_reserve(file: &dyn File) -> bool {
    file.allocate_range(0..PAGE).is_ok()
}

impl Backlog {
    /// Blocks that the file holds.
    pub(crate) fn allocated_bytes(&self) -> u64 {
        let file = self.disk.open(BACKLOG, false).ok().flatten();
        file.and_then(|file| file.allocated_bytes().ok()).unwrap_or(0)
    }

    /// Blocks of the file that its chunks do not need.
    pub(super) fn unused_bytes(&self) -> u64 {
        self.allocated_bytes().saturating_sub(footprint_bytes(self.charged_bytes))
    }

    /// Whether some pages of the file have no block.
    pub(super) fn has_holes(&self) -> bool {
        let file = self.disk.open(BACKLOG, false).ok().flatten();
        file.and_then(|file| file.len().ok()).is_some_and(|len| self.allocated_bytes() < len)
    }

    /// How much the file grows beyond what it needs.
    pub(super) fn step_bytes(&self) -> u64 {
        (self.charged_bytes / 4).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX).min(self.cap / 16)
    }

    /// Opens the file with a length that holds `needed_bytes` beside its chunks, if the disk has the room.
    pub(super) fn open_with_room(&mut self, needed_bytes: u64) -> Result<(), StoreError> {
        self.make_open()?;
        let len = disk::create(&*self.disk, BACKLOG)?.len()?;
        let lacking_bytes = (footprint_bytes(self.charged_bytes) + needed_bytes).saturating_sub(len);
        if lacking_bytes > 0 {
            self.grow(lacking_bytes, self.usable_bytes()?)?;
        }
        Ok(())
    }

    /// Lengthens the file by `lacking_bytes` and a step, as far as `usable_bytes` allow. False if it cannot grow.
    pub(super) fn grow(&mut self, lacking_bytes: u64, usable_bytes: u64) -> Result<bool, StoreError> {
        // A step never takes the last bytes, which the readings may need.
        let step_bytes = self.step_bytes().min(usable_bytes.saturating_sub(lacking_bytes) / 2);
        let has_grown = self.lengthen(BACKLOG, (lacking_bytes + step_bytes).min(usable_bytes))?;
        if has_grown {
            // redb learns the length when it opens the file.
            self.abandon();
        }
        Ok(has_grown)
    }

    /// Adds so many bytes to a file, with their blocks. False if it is at its cap, or the disk is full.
    pub(super) fn lengthen(&self, name: &str, bytes: u64) -> io::Result<bool> {
        let Some(file) = self.disk.open(name, false)? else { return Ok(false) };
        let len = file.len()?;
        let wanted = len.saturating_add(bytes).min(self.length_max) / PAGE * PAGE;
        if wanted <= len {
            return Ok(false);
        }
        let granted = match file.allocate_range(len..wanted) {
            Ok(()) => wanted,
            Err(error) if error.kind() == ErrorKind::Unsupported => wanted.max(self.cap),
            // An allocation that fails may keep some blocks, which this returns.
            Err(error) if is_full(&error) => return file.set_len(len).map(|()| false),
            Err(error) => return Err(error),
        };
        // The length must be durable before a header names it: redb takes a shorter file for damaged.
        file.set_len(granted)?;
        file.sync_data()?;
        Ok(true)
    }

    /// Returns the unused blocks to the file system.
    pub(super) fn release(&mut self) -> Result<(), StoreError> {
        self.punch_and_reserve(u64::MAX, KEPT_BYTES).map(drop)
    }

    /// Moves so many bytes of unused blocks to the pages that redb uses next. The file takes them all back at once,
    /// because another program would keep whatever the next commit leaves. False if there were none.
    pub(super) fn move_blocks(&mut self, wanted_bytes: u64) -> Result<bool, StoreError> {
        self.punch_and_reserve(wanted_bytes, u64::MAX)
    }

    /// Returns unused blocks until they make `wanted_bytes`, and reserves them for the first `next_bytes` of the free
    /// pages. False if it has returned none.
    fn punch_and_reserve(&mut self, wanted_bytes: u64, next_bytes: u64) -> Result<bool, StoreError> {
        // A repair reads parts from pages that the damaged trees may call free.
        let may_release = self.can_release && self.repair.is_none() && self.suspect.is_none();
        let Some(file) = self.disk.open(BACKLOG, false)?.filter(|_| may_release) else { return Ok(false) };

        // redb cannot use the pages that its last commit has freed until it commits again, so it would choose other
        // pages than `free_ranges` tells. A clean close is such a commit, and a failed change leaves none.
        self.make_open()?;
        // An open database uses pages that its last commit calls free. That commit must be on the medium too.
        self.abandon();
        file.drop_cache()?;
        file.sync_data()?;
        let before = file.allocated_bytes()?;
        let ranges = free_ranges(&*file).unwrap_or_default();
        match punch_free_pages(&*file, ranges.clone(), before.saturating_sub(wanted_bytes)) {
            Err(error) if error.kind() == ErrorKind::Unsupported => self.can_release = false,
            result => result?,
        }
        file.sync_data()?;
        let has_returned = file.allocated_bytes()? < before;
        match reserve_next_pages(&*file, &ranges, next_bytes, before) {
            Err(error) if error.kind() == ErrorKind::Unsupported || is_full(&error) => {}
            result => result?,
        }
        Ok(has_returned)
    }

    /// Replaces a file whose chunks nobody needs, which takes no free space on any file system.
    pub(super) fn replace_with_empty(&mut self) -> Result<(), StoreError> {
        self.abandon();
        self.disk.remove(BACKLOG)?;
        self.disk.sync_folder()?;
        self.marker = Marker { chunks: 0, ..self.marker };
        self.charges.clear();
        self.charged_bytes = 0;
        // Another program may take the space first. The next chunk makes the file then.
        drop(self.make_open());
        Ok(())
    }
}

/// Makes holes of the pages that redb would use last, until the file holds `bytes_max` at most.
fn punch_free_pages(file: &dyn File, mut ranges: Vec<Range<u64>>, bytes_max: u64) -> io::Result<()> {
    let mut kept_bytes = 0;
    for range in &mut ranges {
        let bytes = (range.end - range.start).min(KEPT_BYTES - kept_bytes);
        range.start += bytes;
        kept_bytes += bytes;
    }

    while let Some(mut range) = ranges.pop().filter(|range| !range.is_empty())
        && file.allocated_bytes()? > bytes_max
    {
        if bytes_max > 0 && range.end - range.start > HOLE_BYTES_MAX {
            ranges.push(range.start..range.end - HOLE_BYTES_MAX);
            range.start = range.end - HOLE_BYTES_MAX;
        }
        file.punch_hole(range)?;
    }
    Ok(())
}

/// Gives blocks to the first `next_bytes` of the free pages, as long as the file holds less than `bytes_max`.
fn reserve_next_pages(
    file: &dyn File,
    ranges: &[Range<u64>],
    mut next_bytes: u64,
    bytes_max: u64,
) -> io::Result<()> {
    for range in ranges {
        let mut start = range.start;
        while start < range.end {
            let lacking_bytes = bytes_max.saturating_sub(file.allocated_bytes()?) / PAGE * PAGE;
            let bytes = (range.end - start).min(lacking_bytes).min(next_bytes);
            if bytes == 0 {
                return Ok(());
            }
            file.allocate_range(start..start + bytes)?;
            start += bytes;
            next_bytes -= bytes;
        }
    }
    Ok(())
}
