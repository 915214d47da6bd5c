//! The checked reader of redb's pages, the scrub and the repair. After a first byte of 0 an input lists damage to a
//! real file. After a 1 it is a node that gets valid checksums, which a fuzzer could not find.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_store::File;
use gatewayd_store::pages::{CheckedFile, Direction, Scrub, Visit, is_sound};
use gatewayd_test_support::disk::SimDisk;
use gatewayd_test_support::live_pages::redb_pages;
use twox_hash::XxHash3_128;

use crate::examples::chosen;
use crate::parsers::{NOW, world_with_readings};

const FILE: &str = "series.redb";
const TABLE: &str = "series";
const PAGE_BYTES: u16 = 4096;
const FLIPS_MAX: usize = 16;

type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// The disk of a stopped gateway, whose table has several leaves.
struct Original {
    disk: SimDisk,
    live_pages: Vec<u64>,
    entries: Entries,
}

impl Original {
    fn new() -> Self {
        let mut world = world_with_readings();
        for id in 1..=100 {
            world.send("a", &format!("PUBLISH topic=m/{id} qos=1 id={id} payload={id}"));
        }
        world.shut_down();
        let disk = world.disk.copy(0);
        let pages = redb_pages(&disk, FILE);
        assert!(pages.leaves.len() > 1);
        Self { entries: read(&disk), live_pages: [pages.structure, pages.leaves].concat(), disk }
    }
}

pub fn file(input: &[u8]) -> bool {
    thread_local!(static ORIGINAL: Original = Original::new());
    match input.split_first() {
        Some((0, flips)) => ORIGINAL.with(|original| damage_and_repair(original, flips)),
        Some((1, node)) => {
            let disk = SimDisk::new(0);
            disk.plant(FILE, &file_with_root(node));
            let scrubbed = Scrub::default().step(&*open(&disk), u64::MAX);
            !read(&disk).is_empty() && scrubbed.bad.is_empty()
        }
        _ => false,
    }
}

/// Damage may hide entries, but never changes one. A flip has four bytes: page, offset (u16) and mask.
fn damage_and_repair(original: &Original, flips: &[u8]) -> bool {
    let disk = original.disk.copy(0);
    let mut is_header_hit = false;
    for &[page, low, high, mask] in flips.as_chunks::<4>().0.iter().take(FLIPS_MAX) {
        let page = original.live_pages[usize::from(page) % original.live_pages.len()];
        let offset = u16::from_le_bytes([low, high]) % PAGE_BYTES;
        disk.flip(FILE, page * u64::from(PAGE_BYTES) + u64::from(offset), mask);
        is_header_hit |= page == 0;
    }

    let (entries, is_clean) = (read(&disk), scrub_is_clean(&disk));
    // A flag of the header, which has no checksum, can select the commit before the last.
    if !is_header_hit {
        assert!(
            entries.iter().all(|(key, value)| original.entries.get(key) == Some(value)),
            "an entry has changed"
        );
        assert!(!is_clean || entries == original.entries, "the scrub has missed a loss");
    }

    let is_repaired = gatewayd_series::repair(&disk.disk(), 0, NOW.wall.0.cast_signed()).is_ok();
    assert!(is_repaired || is_header_hit, "only a newer format is refused");
    assert!(!is_repaired || is_sound(&*open(&disk), TABLE, None), "the repair has left damage");
    is_repaired
}

fn open(disk: &SimDisk) -> Arc<dyn File> {
    disk.disk().open(FILE, false).expect("the disk works").expect("the file exists")
}

fn read(disk: &SimDisk) -> Entries {
    let mut entries = Entries::new();
    let Ok(file) = CheckedFile::open(open(disk)) else { return entries };
    for direction in [Direction::Forward, Direction::Backward] {
        let walked = file.table().range((&[], &[0xff; 8]), direction, &mut |visit| {
            if let Visit::Entry(key, value) = visit {
                entries.insert(key.to_vec(), value.to_vec());
            }
            Ok(true)
        });
        walked.expect("the disk works");
    }
    entries
}

/// Scrubs in the smallest steps.
fn scrub_is_clean(disk: &SimDisk) -> bool {
    let (file, mut scrub, mut is_clean) = (open(disk), Scrub::default(), true);
    loop {
        let step = scrub.step(&*file, 1);
        is_clean &= step.bad.is_empty();
        if step.is_done {
            return is_clean;
        }
        scrub = Scrub::resume(&scrub.cursor());
    }
}

/// A header, a list of one table, and that table's root. The layouts are described in `src/store/pages/`.
fn file_with_root(node: &[u8]) -> Vec<u8> {
    let checksum = |bytes: &[u8]| XxHash3_128::oneshot(bytes).to_le_bytes();
    let root = |page: u64, node: &[u8]| [&page.to_le_bytes()[..], &checksum(node), &[0; 8]].concat();
    let list = [&b"\x01\0\x01\0\x0d\0\0\0\x38\0\0\0t\x03"[..], &[0; 8], &[1], &root(1, node), &[0]].concat();
    let slot = [&[3, 1, 0, 0, 0, 0, 0, 0][..], &root(0, &list), &[0; 72]].concat();
    let start = b"redb\x1a\x0a\xa9\x0d\x0a\x04\0\0\0\x10\0\0\0\0\0\0\0\0\x10\0";
    let header = [&start[..], &[0; 40], &slot, &checksum(&slot)].concat();

    let mut pages = [header, list, node.to_vec()];
    pages.iter_mut().for_each(|page| page.resize(PAGE_BYTES.into(), 0));
    pages.concat()
}

pub fn examples() -> Vec<Vec<u8>> {
    chosen(&[
        (0, b"\0\x50\0\x01\0\xd0\0\x01"),
        (0, b"\x01\x02\0\x01"),
        (0, b"\x02\x08\0\xff\x07\x04\0\x10"),
        (1, b"\x01\0\x02\0\x15\0\0\0\x16\0\0\0\x17\0\0\0\x18\0\0\0abxy"),
    ])
}
