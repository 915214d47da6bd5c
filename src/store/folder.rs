//! Rules for every file of the state folder: how a damaged one is set aside, how a replacement that was cut
//! off ends, and which formats of redb this program refuses.

use std::io;

use super::disk::Disk;
use super::error::OpenError;
use gatewayd_base::sort::CompactSort;

/// The files that hold the state.
pub const FILES: [&str; 5] =
    ["gateway.journal", "gateway.redb", "backlog.redb", "series.redb", "gateway.essentials"];

/// The file that holds the name of a gateway whose machine has no identifier. No backup contains it.
pub const NAME_FILE: &str = "gateway.id";

/// Files set aside that are kept, for each name.
const SET_ASIDE_MAX: usize = 3;

/// The file format of the redb that is linked.
pub(super) const REDB_FORMAT: u8 = 3;
const REDB_MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
/// redb's header has two commit slots, each of which begins with the format.
pub(super) const REDB_SLOT_OFFSETS: [usize; 2] = [64, 192];
const REDB_HEADER_BYTES: usize = 320;
/// A higher number is taken for damage: erased flash reads as 255.
const REDB_FORMAT_PLAUSIBLE_MAX: u8 = 15;

/// Renames a damaged file to `NAME.damaged-N`, which it returns, and removes the oldest such files. The
/// caller syncs the folder.
///
/// # Errors
/// Any error of the file system.
pub fn set_aside(disk: &dyn Disk, name: &str) -> io::Result<String> {
    let prefix = format!("{name}.damaged-");
    let mut numbers: Vec<u64> =
        disk.list()?.iter().filter_map(|found| found.strip_prefix(&prefix)?.parse().ok()).collect();
    numbers.compact_sort();
    for number in numbers.iter().rev().skip(SET_ASIDE_MAX - 1) {
        disk.remove(&format!("{prefix}{number}"))?;
    }
    let aside = format!("{prefix}{}", numbers.last().map_or(1, |last| last.saturating_add(1)));
    disk.rename(name, &aside)?;
    Ok(aside)
}

/// The name under which a file is made before it takes the place of `name`.
pub(super) fn replacement_of(name: &str) -> String {
    format!("{name}.new")
}

/// Ends a replacement that was cut off: the new file counts if the old one is gone and the new one
/// `is_whole`.
pub(super) fn finish_replacement(
    disk: &dyn Disk,
    name: &str,
    is_whole: impl FnOnce(&str) -> Result<bool, OpenError>,
) -> Result<(), OpenError> {
    let fresh = replacement_of(name);
    let names = disk.list()?;
    if !names.contains(&fresh) {
        return Ok(());
    }
    if names.iter().all(|found| found != name) && is_whole(&fresh)? {
        disk.rename(&fresh, name)?;
    } else {
        disk.remove(&fresh)?;
    }
    Ok(disk.sync_folder()?)
}

/// Refuses a folder with a database in another format of redb, which redb itself would report as damage.
/// Writes nothing.
pub(super) fn check_redb_formats(disk: &dyn Disk) -> Result<(), OpenError> {
    for file in ["gateway.redb", "backlog.redb", "series.redb"] {
        let mut header = [0; REDB_HEADER_BYTES];
        // A file that cannot be read is left to its recovery.
        if let Ok(Some(opened)) = disk.open(file, false)
            && opened.read(0, &mut header).is_ok()
            && let Some(found) = other_redb_format(&header)
        {
            return Err(OpenError::OtherRedbFormat { file, found });
        }
    }
    Ok(())
}

/// Both slots must name another format: one alone is a flipped bit.
fn other_redb_format(header: &[u8; REDB_HEADER_BYTES]) -> Option<u8> {
    let formats = REDB_SLOT_OFFSETS.map(|at| header.get(at).copied().unwrap_or(0));
    let is_other = |format: &u8| *format != REDB_FORMAT && (1..=REDB_FORMAT_PLAUSIBLE_MAX).contains(format);
    let is_other_redb = header.starts_with(REDB_MAGIC) && formats.iter().all(is_other);
    if is_other_redb { formats.into_iter().max() } else { None }
}
