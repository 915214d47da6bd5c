//! Keeps `series.redb` out of the disk's reserve.
//!
//! The file is sparse, and redb does not tell whether its next page is a hole or one that it has used before. So the
//! store looks at the disk after each flush. Once that is down to its reserve, the file is *held*: its readings may
//! take no more bytes than they did, so the oldest make room for new ones, whose pages they reuse. Nothing is removed
//! ahead of a flush, so one that fails costs no readings.
//!
//! The limit follows only from the file's own size, never from how much of the reserve is missing. So other files
//! can stop its growth, but cannot shrink it.

use gatewayd_store::StoreError;
use gatewayd_store::room::{FreeSpace, ReadingsRoom, SeriesSpace};

use crate::storage::change::bounds::Victims;
use crate::storage::change::hold::{HELD_BYTES_MIN, Hold, staged_bytes};
use crate::storage::contents::staging::log_bytes_max;
use crate::storage::store::{SeriesStore, room};

impl SeriesStore {
    /// Whether old readings, or the backlog's surplus, may make room for so many bytes of payloads. The disk may have
    /// room again soon, so a flush that would cost most of the history waits for that, unless it fits into the file.
    pub(super) fn can_make_up_for(&self, due_bytes: u64) -> bool {
        let history_bytes = room::chunk_bytes(self) + self.log.bytes();
        let can_borrow = self.limits.defaults.room.may_borrow && !self.is_disk_at_reserve();
        can_borrow || due_bytes <= (history_bytes / 2).max(HELD_BYTES_MIN)
    }

    /// Lowers a limit on the bytes of chunks and staged readings to that of the hold.
    pub(super) fn within_hold(&self, bytes_max: u64) -> u64 {
        self.hold.map_or(bytes_max, |hold| {
            bytes_max.min(hold.chunk_limit_bytes(&self.registry, 0) + self.log.bytes())
        })
    }

    /// The most bytes of the staging log.
    pub(super) fn log_limit_bytes(&self) -> u64 {
        log_bytes_max(self.usable_bytes()).min(self.hold.map_or(u64::MAX, |hold| hold.log_bytes_max))
    }

    pub(super) fn lift_hold_if_disk_has_room(&mut self) {
        if self.hold.is_some() && !self.is_disk_at_reserve() {
            self.hold = None;
        }
    }

    /// Takes the room that the next flushes have on the disk.
    pub fn set_room(&mut self, room: ReadingsRoom) {
        self.limits.defaults.room = room;
    }

    /// The report for the owner of the disk's room. `None` when the file or the disk cannot be measured.
    #[must_use]
    pub fn space(&self) -> Option<SeriesSpace> {
        let disk =
            FreeSpace { free_bytes: self.disk.free_bytes().ok()?, reserve_bytes: self.options.reserve_free };
        Some(SeriesSpace { disk, file_bytes: self.file.pages()?.file().allocated_bytes().ok()? })
    }

    /// Stops the growth of surplus readings while the disk lacks their headroom, and lets it go on afterwards.
    pub(super) fn review_room_for_surplus(&mut self) {
        let floor_bytes = self.limits.defaults.room.surplus_floor_bytes(self.options.reserve_free);
        if self.disk.free_bytes().is_ok_and(|free_bytes| free_bytes <= floor_bytes) {
            let held_bytes = room::chunk_bytes(self).max(self.chunk_bytes_peak);
            self.surplus_hold_bytes.get_or_insert(held_bytes);
        } else {
            self.surplus_hold_bytes = None;
        }
    }

    /// Follows a flush, before which the chunks had `bytes_before`. Readings are removed only now, when their
    /// successors are stored and the packed size of those is known.
    pub(super) fn keep_reserve(&mut self, bytes_before: u64) -> Result<(), StoreError> {
        self.chunk_bytes_peak = self.chunk_bytes_peak.max(bytes_before);
        if !self.is_disk_at_reserve() {
            return Ok(());
        }
        let file_bytes = self.file.pages().ok_or(StoreError::NotOpen)?.file().allocated_bytes()?;
        let chunk_bytes = room::chunk_bytes(self);
        let staged_bytes = staged_bytes(&self.registry);
        let begin =
            || Hold::new(bytes_before, self.chunk_bytes_peak, self.log.bytes(), staged_bytes, file_bytes);
        let mut hold = self.hold.unwrap_or_else(begin);
        hold.follow_growth(chunk_bytes, staged_bytes, file_bytes);
        self.hold = Some(hold);

        // A flush keeps to the limit by itself, unless the limit is new or very many chunks have to go.
        let limit_bytes = hold.chunk_limit_bytes(&self.registry, 0);
        if chunk_bytes > limit_bytes {
            room::free_pages(self, limit_bytes, Victims::Any)?;
        }
        Ok(())
    }

    pub(super) fn is_disk_at_reserve(&self) -> bool {
        let floor_bytes = self.limits.defaults.room.assured_floor_bytes(self.options.reserve_free);
        self.disk.free_bytes().is_ok_and(|free_bytes| free_bytes <= floor_bytes)
    }
}
