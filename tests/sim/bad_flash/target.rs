//! Chooses the place of the damage, and says how much it may cost.

use gatewayd_test_support::live_pages::{JOURNAL_FILE, journal_records, redb_pages};
use gatewayd_test_support::workers::SERIES_FILE;

use crate::disk::{Damage, PAGE, Random, SimDisk};

pub const BACKLOG_FILE: &str = "backlog.redb";
pub const LOG_FILE: &str = "gateway.redb";
const NAMES_FILE: &str = "series.redb.names";
const ESSENTIALS_FILE: &str = "gateway.essentials";

/// The files of the state folder, each as often as it is to be hit.
pub const FILES: [&str; 13] = [
    NAMES_FILE,
    BACKLOG_FILE,
    SERIES_FILE,
    BACKLOG_FILE,
    JOURNAL_FILE,
    LOG_FILE,
    SERIES_FILE,
    ESSENTIALS_FILE,
    SERIES_FILE,
    BACKLOG_FILE,
    JOURNAL_FILE,
    LOG_FILE,
    SERIES_FILE,
];

/// The unit of the backlog that one checksum covers.
const PART_BYTES: u64 = 64 << 10;
const JOURNAL_HEAD_BYTES: usize = 40;

/// Damage that was done.
#[derive(Debug, Default)]
pub struct Hit {
    /// Empty while the disk is whole.
    pub place: String,
    /// The most bytes of bodies that it may cost.
    pub loss_bytes_max: u64,
    /// The content of the journal's newest record, if that was hit.
    pub newest_record: Option<Vec<u8>>,
}

/// Damages a file, nine times in ten at a page that is in use.
pub fn strike(disk: &SimDisk, file: &str, damage: Damage, random: &mut Random) -> Hit {
    let records = if file == JOURNAL_FILE { journal_records(disk) } else { Vec::new() };
    let (structure, data) = match file {
        JOURNAL_FILE => (vec![0, 1], records.concat()),
        ESSENTIALS_FILE | NAMES_FILE => (vec![0], Vec::new()),
        _ => {
            let pages = redb_pages(disk, file);
            (pages.structure, pages.leaves)
        }
    };

    // Few pages hold structure, names and markers, but they can cost the most.
    let (role, pages) = match random.below(10) {
        0 => ("any", disk.written_pages(file)),
        1 if !data.is_empty() => (
            "first or last data",
            [&data[..data.len().min(3)], &data[data.len().saturating_sub(3)..]].concat(),
        ),
        2..7 if !data.is_empty() => ("data", data.clone()),
        _ => ("structure", structure),
    };
    let page = pick(&pages, random.next());
    let used_bytes = disk.page(file, page).iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64 + 1;
    let is_aligned = damage == Damage::Truncation && random.one_in(2);
    let byte = if is_aligned { 0 } else { random.below(used_bytes) };

    let newest = records.last().cloned().unwrap_or_default();
    let content =
        Vec::from_iter(newest.iter().map(|page| disk.page(file, *page).split_off(JOURNAL_HEAD_BYTES)));
    let hit = disk.damage(file, page * PAGE + byte, damage);
    let data_pages = hit.iter().filter(|page| data.contains(page)).count() as u64;
    Hit {
        place: format!("page {page} ({role}), byte {byte}, {data_pages} pages of data"),
        loss_bytes_max: loss_bytes_max(file, data_pages),
        newest_record: newest.iter().any(|page| hit.contains(page)).then(|| content.concat()),
    }
}

/// Damages one page of a file that exists only during a salvage. Says which and how, if there is such a file.
pub fn strike_working_file(disk: &SimDisk, random: &mut Random) -> Option<String> {
    let is_working_file = |name: &String| {
        !FILES.contains(&&**name) && !name.contains(".damaged-") && !disk.written_pages(name).is_empty()
    };
    let name = disk.names().into_iter().find(is_working_file)?;
    // Most files that are cut off are first drafts, which the next start removes.
    if name.ends_with(".new") && !random.one_in(4) {
        return None;
    }

    let start = pick(&disk.written_pages(&name), random.next()) * PAGE;
    let damage =
        pick(&[Damage::Bit, Damage::Zeros, Damage::Ones, Damage::Stale, Damage::Dead], random.next());
    disk.damage(&name, start + random.below(PAGE.min(disk.len(&name) - start)), damage);
    Some(format!("{name} {damage:?}"))
}

pub fn pick<T: Copy>(list: &[T], number: u64) -> T {
    list[usize::try_from(number % list.len() as u64).unwrap()]
}

/// What the damaged pages held, and the units that reach into them from either side.
fn loss_bytes_max(file: &str, pages: u64) -> u64 {
    match file {
        ESSENTIALS_FILE | NAMES_FILE => 0,
        BACKLOG_FILE if pages <= 1 => PART_BYTES,
        BACKLOG_FILE => pages * PAGE + 2 * PART_BYTES,
        // Hexadecimal digits compress to a half.
        SERIES_FILE => 2 * (pages + 2) * PAGE,
        _ => (pages + 2) * PAGE,
    }
}
