//! The file `NAME.salvage`: what a salvage leaves for the owner of the table, and for the next salvage.
//!
//! ```text
//! note:  CRC-32 of what follows (4 bytes LE), is pending (byte), count of retired pages, their numbers, ranges
//! range: flags (byte: 1 has a lower bound, 2 has an upper one, 4 is uncertain), both bounds (bytes each)
//! ```

use std::collections::BTreeSet;
use std::io;

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_base::sort::CompactSort;

use super::node::read_bytes;
use super::walk::KeyRange;
use crate::disk::{self, Disk};

/// Further ranges are joined with their neighbours.
const RANGES_MAX: usize = 512;
/// 256 MiB. Further bad pages are used again.
const RETIRED_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 4 << 20;

/// Keys of which some may be missing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DamagedRange {
    pub keys: KeyRange,
    /// Live leaves could not be told from freed ones, so removed entries and older values may be back.
    pub is_uncertain: bool,
}

impl DamagedRange {
    #[must_use]
    pub const fn missing(keys: KeyRange) -> Self {
        Self { keys, is_uncertain: false }
    }

    /// Adds it to a list of bounded length.
    pub fn add_to(self, all: &mut Vec<Self>) {
        if all.contains(&self) {
            return;
        }
        all.push(self);
        if all.len() > RANGES_MAX {
            all.compact_sort();
            let mut rest = std::mem::take(all).into_iter();
            while let Some(mut range) = rest.next() {
                if let Some(next) = rest.next() {
                    range.keys.include(next.keys);
                    range.is_uncertain |= next.is_uncertain;
                }
                all.push(range);
            }
        }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        let KeyRange { after, through } = &self.keys;
        out.push(
            u8::from(after.is_some()) | u8::from(through.is_some()) << 1 | u8::from(self.is_uncertain) << 2,
        );
        for bound in [after, through] {
            put_bytes(out, bound.as_deref().unwrap_or_default());
        }
    }

    /// Reads what calls of [`Self::put`] have written.
    pub fn read_all(bytes: &[u8]) -> impl Iterator<Item = Self> {
        let mut reader = Reader::new(bytes);
        std::iter::from_fn(move || {
            let flags = reader.byte()?;
            let after = Some(reader.bytes()?.to_vec()).filter(|_| flags & 1 != 0);
            let through = Some(reader.bytes()?.to_vec()).filter(|_| flags & 2 != 0);
            Some(Self { keys: KeyRange { after, through }, is_uncertain: flags & 4 != 0 })
        })
    }
}

/// It is on flash before the salvaged tree is, so no power cut can make a loss silent.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SalvageNote {
    /// Bad pages. They stay allocated, so that nothing is written to them again.
    pub(super) retired: BTreeSet<u32>,
    /// The owner has yet to account for a salvage.
    pub is_pending: bool,
    pub ranges: Vec<DamagedRange>,
}

impl SalvageNote {
    /// The note of a file of which any entry may be missing.
    #[must_use]
    pub fn of_everything() -> Self {
        Self { is_pending: true, ranges: vec![DamagedRange::missing(KeyRange::ALL)], ..Self::default() }
    }

    /// The note of the redb file with this name. A damaged one may have named any range.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn load(disk: &dyn Disk, name: &str) -> io::Result<Self> {
        let Some(file) = disk.open(&name_of(name), false)? else { return Ok(Self::default()) };
        let len = usize::try_from(file.len()?).unwrap_or(BYTES_MAX).min(BYTES_MAX);
        let bytes = read_bytes(&|offset, out| file.read(offset, out), 0, len);
        // The second read is for a disk that has come back in between.
        let bytes = match bytes {
            Err(_) if !crate::is_disk_readable(disk) => {
                return Err(io::Error::other("the disk cannot be read"));
            }
            bytes => bytes.or_else(|_| read_bytes(&|offset, out| file.read(offset, out), 0, len)),
        };
        Ok(bytes.ok().and_then(|bytes| Self::read(&bytes)).unwrap_or_else(Self::of_everything))
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (crc, content) = bytes.split_first_chunk()?;
        let mut reader = (*crc == crc32fast::hash(content).to_le_bytes()).then(|| Reader::new(content))?;
        let mut note = Self { is_pending: reader.byte()? != 0, ..Self::default() };
        for _ in 0..reader.integer()? {
            note.retired.insert(reader.integer32()?);
        }
        note.ranges.extend(DamagedRange::read_all(reader.remaining()));
        Some(note)
    }

    /// Writes and syncs it.
    ///
    /// # Errors
    /// Any error of the file system.
    pub fn store(&self, disk: &dyn Disk, name: &str) -> io::Result<()> {
        let mut content = vec![self.is_pending.into()];
        put_integer(&mut content, self.retired.len() as u64);
        self.retired.iter().for_each(|page| put_integer(&mut content, (*page).into()));
        self.ranges.iter().for_each(|range| range.put(&mut content));
        let crc = crc32fast::hash(&content).to_le_bytes();
        disk::write_whole(disk, &name_of(name), &[&crc[..], &content].concat())
    }

    /// Notes that the owner has accounted for the salvage.
    ///
    /// # Errors
    /// Any error of the file system.
    pub fn settle(disk: &dyn Disk, name: &str) -> io::Result<()> {
        let Self { retired, .. } = Self::load(disk, name)?;
        if retired.is_empty() {
            disk.remove(&name_of(name))?;
            return disk.sync_folder();
        }
        Self { retired, ..Self::default() }.store(disk, name)
    }

    pub(super) fn retire(&mut self, page: u32) {
        if self.retired.len() < RETIRED_MAX {
            self.retired.insert(page);
        }
    }
}

fn name_of(file: &str) -> String {
    format!("{file}.salvage")
}
