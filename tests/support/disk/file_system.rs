//! The ways in which file systems differ in their count of blocks.

use super::{Random, SimDisk};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileSystem {
    /// A file reports blocks for its whole length, although its holes take no room.
    pub counts_holes: bool,
    pub has_fallocate: bool,
}

impl FileSystem {
    pub const EXT4: Self = Self { counts_holes: false, has_fallocate: true };
    pub const UBIFS: Self = Self { counts_holes: true, has_fallocate: false };
    pub const ALL: [Self; 4] = [
        Self::EXT4,
        Self::UBIFS,
        Self { counts_holes: false, has_fallocate: false },
        Self { counts_holes: true, has_fallocate: true },
    ];

    pub const fn drawn(seed: u64) -> Self {
        Self::ALL[Random::new(seed).below(Self::ALL.len() as u64) as usize]
    }
}

impl SimDisk {
    /// A new disk with this file system, which it keeps through power cuts.
    pub fn formatted(seed: u64, file_system: FileSystem) -> Self {
        let disk = Self::new(seed);
        disk.state().file_system = file_system;
        disk
    }

    /// The room that a file really takes, whatever it reports.
    pub fn used_bytes_of(&self, name: &str) -> u64 {
        let state = self.state();
        state.names.get(name).map_or(0, |id| state.nodes[id].allocated())
    }
}
