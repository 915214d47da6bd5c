//! The room of the simulated disk, and another program that competes for it.

use std::io::{self, ErrorKind};

use super::{FileSystem, Node, SimDisk, SimFile, State};

#[derive(Clone, Copy)]
pub(super) struct Room {
    capacity: u64,
    pub hidden_bytes: u64,
    /// The files of another program.
    other_bytes: u64,
    /// That program takes each block as soon as it is free.
    is_kept_full: bool,
    pub writes_out_of_place: bool,
    /// All of this outlasts a power cut, and so do reserved blocks.
    pub is_lasting: bool,
}

impl Room {
    pub const UNBOUNDED: Self = Self {
        capacity: u64::MAX,
        hidden_bytes: 0,
        other_bytes: 0,
        is_kept_full: false,
        writes_out_of_place: false,
        is_lasting: false,
    };
}

impl SimDisk {
    /// A disk of this size. It keeps the size, reserved blocks and the other program's files through power cuts.
    pub fn sized(seed: u64, file_system: FileSystem, bytes: u64) -> Self {
        let disk = Self::formatted(seed, file_system);
        disk.state().room = Room { capacity: bytes, is_lasting: true, ..Room::UNBOUNDED };
        disk
    }

    /// Bounds the sum of all files, bytes.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().room.capacity = bytes;
    }

    /// So many bytes of the capacity never show as free, like the blocks that ext4 keeps for root.
    pub fn set_hidden_bytes(&self, bytes: u64) {
        self.state().room.hidden_bytes = bytes;
    }

    /// Makes each write need free room, also one that replaces a page, as on UBIFS.
    pub fn set_writes_out_of_place(&self) {
        self.state().room.writes_out_of_place = true;
    }

    /// Another program writes so many bytes more, as far as they fit. `u64::MAX` fills the disk.
    pub fn other_program_writes(&self, bytes: u64) {
        let mut state = self.state();
        state.room.other_bytes += bytes.min(state.room_bytes());
    }

    /// Another program fills the disk, and takes each block that is freed until it deletes something. Root has that
    /// effect on other users once it has filled ext4's reserved blocks.
    pub fn other_program_keeps_disk_full(&self) {
        self.other_program_writes(u64::MAX);
        self.state().room.is_kept_full = true;
    }

    /// The other program deletes so many of its bytes. `u64::MAX` deletes all.
    pub fn other_program_deletes(&self, bytes: u64) {
        let mut state = self.state();
        if std::mem::take(&mut state.room.is_kept_full) {
            state.room.other_bytes += state.room_bytes();
        }
        state.room.other_bytes = state.room.other_bytes.saturating_sub(bytes);
    }
}

impl State {
    /// The bytes that a file can still get.
    pub(super) fn room_bytes(&self) -> u64 {
        let Room { capacity, other_bytes, is_kept_full, .. } = self.room;
        if is_kept_full { 0 } else { capacity.saturating_sub(other_bytes).saturating_sub(self.used()) }
    }
}

impl SimFile {
    /// Fails unless the disk has the bytes that the file `needs`.
    pub(super) fn claim_room(&self, needs: impl FnOnce(&Node) -> u64) -> io::Result<()> {
        let bytes = self.with(|node, _, _| needs(node));
        if bytes > self.disk.state().room_bytes() { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    /// An operation that changes which pages have blocks.
    pub(super) fn fallocate(
        &self,
        needs: impl FnOnce(&Node) -> u64,
        change: impl FnOnce(&mut Node),
    ) -> io::Result<()> {
        if !self.disk.state().file_system.has_fallocate {
            return Err(ErrorKind::Unsupported.into());
        }
        if let Some(fault) = self.begin_operation()? {
            return Err(fault.error());
        }
        self.claim_room(needs)?;
        self.with(|node, _, _| change(node));
        self.disk.state().done()
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_store::Disk;

    use super::super::PAGE;
    use super::*;

    #[test]
    fn on_a_full_disk_only_pages_with_a_block_can_be_written() {
        let disk = SimDisk::sized(1, FileSystem::EXT4, 100 * PAGE);
        let file = disk.open("f", true).unwrap().unwrap();
        file.set_len(1000 * PAGE).unwrap();
        file.allocate(2 * PAGE).unwrap();
        file.allocate_range(10 * PAGE..12 * PAGE).unwrap();
        file.write(20 * PAGE, &[1]).unwrap();
        file.sync_data().unwrap();
        disk.sync_folder().unwrap();
        assert_eq!(disk.free_bytes().unwrap(), 95 * PAGE);

        disk.other_program_writes(u64::MAX);
        let disk = disk.reboot();
        let file = disk.open("f", false).unwrap().unwrap();
        let writable = Vec::from_iter((0..30).filter(|page| file.write(page * PAGE, &[2]).is_ok()));
        assert_eq!(writable, [0, 1, 10, 11, 20]);

        file.punch_hole(10 * PAGE..12 * PAGE).unwrap();
        file.write(30 * PAGE, &[3]).unwrap();
        disk.other_program_keeps_disk_full();
        file.punch_hole(20 * PAGE..21 * PAGE).unwrap();
        assert_eq!(file.write(20 * PAGE, &[4]).unwrap_err().kind(), ErrorKind::StorageFull);

        disk.other_program_deletes(u64::MAX);
        assert_eq!(disk.free_bytes().unwrap(), 97 * PAGE);
    }
}
