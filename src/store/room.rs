//! Who may take the disk's free space: the one decision for `backlog.redb` and `series.redb`.
//!
//! The stores measure and report, and the broker drops. docs/decisions/0119-room-on-the-disk.md gives the reasons.

/// The headroom is the usable disk divided by this.
const HEADROOM_SHARE: i128 = 4;
const HEADROOM_BYTES_MAX: i128 = 256 << 20;
/// The backlog returns space in steps of at least this size, since each step costs a commit.
const STEP_BYTES: u64 = 1 << 20;
/// Readings never borrow the last bytes of the reserve, which a flush needs to succeed.
const UNBORROWED_BYTES: u64 = 8 << 20;

/// The free space of the disk, as a store has just measured it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FreeSpace {
    pub free_bytes: u64,
    /// `storage.reserve_free`.
    pub reserve_bytes: u64,
}

/// The backlog's report after a change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BacklogSpace {
    pub disk: FreeSpace,
    /// What the chunks in the file take of the quota.
    pub charged_bytes: u64,
    /// Blocks of the file that new chunks can reuse.
    pub unused_bytes: u64,
    /// False once the file system has refused to take blocks back.
    pub can_release: bool,
}

/// The series store's report after its start, and after each write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeriesSpace {
    pub disk: FreeSpace,
    /// The blocks of `series.redb`.
    pub file_bytes: u64,
}

/// How far `series.redb` may grow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReadingsRoom {
    /// Surplus readings grow only while the disk has this many free bytes beyond its reserve.
    pub headroom_bytes: u64,
    /// The backlog has surplus, and will return as much space as the readings take from the reserve.
    pub may_borrow: bool,
}

impl ReadingsRoom {
    /// The free bytes at which surplus readings stop growing.
    #[must_use]
    pub const fn surplus_floor_bytes(self, reserve_bytes: u64) -> u64 {
        reserve_bytes.saturating_add(self.headroom_bytes)
    }

    /// The free bytes at which assured readings stop growing.
    #[must_use]
    pub fn assured_floor_bytes(self, reserve_bytes: u64) -> u64 {
        if self.may_borrow { reserve_bytes.min(UNBORROWED_BYTES) } else { reserve_bytes }
    }
}

/// Assured data may use the disk down to its reserve. Surplus grows only while the disk keeps a *headroom* beyond
/// the reserve. Stored surplus goes only when newer or assured data needs its space, and only that much.
///
/// The headroom lasts until a file has returned space. The backlog does that within seconds. `series.redb` never
/// does, so the headroom of surplus readings is the whole size of the backlog.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskRoom {
    /// The latest measurement of either store.
    disk: Option<FreeSpace>,
    backlog: Option<BacklogSpace>,
    series_bytes: Option<u64>,
    /// The growth of `series.redb` within the headroom, for which the backlog has not returned space yet.
    owed_bytes: u64,
    /// What the chunks took when the headroom ran out, less what they have given to readings since. The missing free
    /// space does not count, so the files of another program can stop the surplus from growing, but cannot shrink it.
    held_bytes: Option<u64>,
}

impl DiskRoom {
    pub const fn note_backlog(&mut self, space: BacklogSpace) {
        self.disk = Some(space.disk);
        self.backlog = Some(space);
    }

    /// Takes the series store's report, while the backlog's chunks take `chunk_bytes`. True when the backlog has to
    /// drop its surplus down to [`Self::surplus_limit_bytes`], and then release its unused blocks.
    #[must_use]
    pub fn note_series(&mut self, space: SeriesSpace, chunk_bytes: u64) -> bool {
        let grown_bytes = space.file_bytes.saturating_sub(self.series_bytes.unwrap_or(u64::MAX));
        (self.disk, self.series_bytes) = (Some(space.disk), Some(space.file_bytes));
        let has_headroom = beyond_reserve(space.disk) >= self.headroom_bytes(chunk_bytes);
        self.owed_bytes = if has_headroom || !self.can_release() { 0 } else { self.owed_bytes + grown_bytes };
        if self.owed_bytes < STEP_BYTES {
            return false;
        }
        let held_bytes = self.held_bytes.map_or(chunk_bytes, |held_bytes| held_bytes.min(chunk_bytes));
        self.held_bytes = Some(held_bytes.saturating_sub(std::mem::take(&mut self.owed_bytes)));
        true
    }

    /// The backlog keeps surplus only while its chunks take at most this many bytes. They take `chunk_bytes` now, and
    /// `planned_bytes` are about to be added.
    pub fn surplus_limit_bytes(&mut self, chunk_bytes: u64, planned_bytes: u64) -> u64 {
        debug_assert!(self.owed_bytes < STEP_BYTES, "a whole step is returned at once");
        let wanted_bytes = chunk_bytes + planned_bytes;
        let fitting_bytes = self.fitting_surplus_bytes(chunk_bytes);
        if fitting_bytes >= wanted_bytes {
            self.held_bytes = None;
            return fitting_bytes;
        }
        // Space that consumers have freed is not for new surplus. A step is left, because plans overestimate.
        let held_bytes = self.held_bytes.unwrap_or(chunk_bytes).min(wanted_bytes + STEP_BYTES);
        self.held_bytes = Some(held_bytes);
        held_bytes.max(fitting_bytes)
    }

    /// The bytes of chunks that the disk can hold and keep its headroom, while they take `chunk_bytes`.
    #[must_use]
    pub fn fitting_surplus_bytes(&self, chunk_bytes: u64) -> u64 {
        clamped(self.backlog_room_bytes(chunk_bytes) - self.headroom_bytes(chunk_bytes))
    }

    /// The same down to the reserve.
    #[must_use]
    pub fn fitting_assured_bytes(&self, chunk_bytes: u64) -> u64 {
        clamped(self.backlog_room_bytes(chunk_bytes))
    }

    /// Whether a release could return anything, apart from the chunks that are still to be removed.
    #[must_use]
    pub fn may_have_unused_blocks(&self) -> bool {
        self.backlog.is_none_or(|backlog| backlog.unused_bytes > 0)
    }

    /// The room of readings beside a backlog of this configured size, whose chunks take `chunk_bytes`.
    /// `surplus_bytes` counts those of them that can be dropped as surplus.
    pub fn for_readings(
        &self,
        backlog_bytes_max: u64,
        chunk_bytes: u64,
        surplus_bytes: impl FnOnce() -> u64,
    ) -> ReadingsRoom {
        let headroom_bytes = self.disk.map_or(0, |_| clamped(self.headroom_bytes(chunk_bytes)));
        ReadingsRoom {
            headroom_bytes: headroom_bytes.max(backlog_bytes_max),
            may_borrow: self.can_release() && chunk_bytes >= STEP_BYTES && surplus_bytes() >= STEP_BYTES,
        }
    }

    fn can_release(&self) -> bool {
        self.backlog.is_none_or(|backlog| backlog.can_release)
    }

    /// The backlog's blocks and the free space beyond the reserve. A disk that nobody has measured is endless.
    fn backlog_room_bytes(&self, chunk_bytes: u64) -> i128 {
        let own_bytes = self.backlog.map_or(chunk_bytes, |space| space.charged_bytes + space.unused_bytes);
        self.disk.map_or_else(|| u64::MAX.into(), beyond_reserve) + i128::from(own_bytes)
    }

    /// The usable disk is what both files have or could take, so their growth does not change the headroom.
    fn headroom_bytes(&self, chunk_bytes: u64) -> i128 {
        let usable_bytes = self.backlog_room_bytes(chunk_bytes) + i128::from(self.series_bytes.unwrap_or(0));
        (usable_bytes / HEADROOM_SHARE).clamp(0, HEADROOM_BYTES_MAX)
    }
}

/// Negative once a part of the reserve is taken.
fn beyond_reserve(disk: FreeSpace) -> i128 {
    i128::from(disk.free_bytes) - i128::from(disk.reserve_bytes)
}

fn clamped(bytes: i128) -> u64 {
    u64::try_from(bytes.max(0)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    const fn disk(free_mib: u64) -> FreeSpace {
        FreeSpace { free_bytes: free_mib * MIB, reserve_bytes: 64 * MIB }
    }

    /// A disk with a reserve of 64 MiB and an empty `series.redb`.
    fn room(free_mib: u64, chunk_mib: u64, can_release: bool) -> DiskRoom {
        let mut room = DiskRoom::default();
        let (disk, charged_bytes) = (disk(free_mib), chunk_mib * MIB);
        assert!(!room.note_series(SeriesSpace { disk, file_bytes: 0 }, charged_bytes));
        room.note_backlog(BacklogSpace { disk, charged_bytes, unused_bytes: 0, can_release });
        room
    }

    #[test]
    fn surplus_leaves_a_quarter_of_the_usable_disk_and_at_most_256_mib() {
        assert_eq!(room(184, 0, true).surplus_limit_bytes(0, MIB), 90 * MIB);
        assert_eq!(room(124, 60, true).surplus_limit_bytes(60 * MIB, MIB), 90 * MIB);
        assert_eq!(room(4064, 0, true).surplus_limit_bytes(0, MIB), 3744 * MIB);
        assert_eq!(room(184, 0, true).fitting_assured_bytes(0), 120 * MIB);
    }

    #[test]
    fn another_program_stops_the_surplus_and_readings_take_only_their_own_growth_of_it() {
        let mut room = room(20, 300, true);
        assert_eq!(room.surplus_limit_bytes(300 * MIB, 0), 300 * MIB);
        assert!(room.for_readings(512 * MIB, 300 * MIB, || 200 * MIB).may_borrow);

        assert!(!room.note_series(SeriesSpace { disk: disk(20), file_bytes: MIB / 2 }, 300 * MIB));
        assert!(room.note_series(SeriesSpace { disk: disk(17), file_bytes: 3 * MIB }, 300 * MIB));
        assert_eq!(room.surplus_limit_bytes(300 * MIB, 0), 297 * MIB);
    }

    #[test]
    fn no_surplus_is_dropped_for_space_that_the_file_system_does_not_take_back() {
        let mut room = room(20, 300, false);
        assert!(!room.note_series(SeriesSpace { disk: disk(17), file_bytes: 3 * MIB }, 300 * MIB));
        assert!(!room.for_readings(512 * MIB, 300 * MIB, || 200 * MIB).may_borrow);
    }
}
