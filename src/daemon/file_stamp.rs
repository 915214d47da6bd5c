//! The metadata by which a change of a file is noticed.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// It differs after a file was written, replaced, or given to somebody else.
#[derive(PartialEq, Eq, Default)]
pub(super) struct Stamp {
    inode: u64,
    bytes: u64,
    /// When the content or the metadata last changed.
    changed_s: i64,
    changed_ns: i64,
    mode: u32,
}

impl Stamp {
    /// A stamp that differs only after the mode has changed.
    pub fn of_mode(self) -> Self {
        Self { mode: self.mode, ..Self::default() }
    }
}

/// `None` for a file that is missing.
pub(super) fn stamp(file: &Path) -> Option<Stamp> {
    let found = fs::metadata(file).ok()?;
    Some(Stamp {
        inode: found.ino(),
        bytes: found.len(),
        changed_s: found.ctime(),
        changed_ns: found.ctime_nsec(),
        mode: found.mode(),
    })
}
