//! The pages of a whole file that are in use, so that damage can be aimed at them.
//!
//! Written apart from the store's own readers, so that a page which they overlook is still hit. The layouts stand
//! at the heads of `src/store/log/redb_page.rs` and `src/store/journal/page.rs`.

use std::collections::BTreeMap;

use super::disk::SimDisk;

pub const JOURNAL_FILE: &str = "gateway.journal";

const BRANCH: u8 = 2;

/// The pages that the newest commit of a redb file reaches.
#[derive(Debug, Default)]
pub struct RedbPages {
    /// The header, the lists of tables, the branches, and redb's own tables.
    pub structure: Vec<u64>,
    /// The leaves of the gateway's tables.
    pub leaves: Vec<u64>,
}

/// Walks a redb file that is not damaged.
pub fn redb_pages(disk: &SimDisk, name: &str) -> RedbPages {
    let header = disk.page(name, 0);
    let slot = &header[if header[9] & 1 == 0 { 64 } else { 192 }..];
    let mut pages = RedbPages { structure: vec![0], leaves: Vec::new() };

    for (has_root, root, is_internal) in [(slot[1], &slot[8..16], false), (slot[2], &slot[40..48], true)] {
        if has_root == 0 {
            continue;
        }
        let list = walk(disk, name, number(root), &mut pages.structure);
        for table in list.iter().flat_map(|page| table_roots(&disk.page(name, *page))) {
            let leaves = walk(disk, name, table, &mut pages.structure);
            if is_internal { &mut pages.structure } else { &mut pages.leaves }.extend(leaves);
        }
        pages.structure.extend(list);
    }
    pages
}

/// The pages of each record of the journal's present lap, oldest record first.
pub fn journal_records(disk: &SimDisk) -> Vec<Vec<u64>> {
    let mut records: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for page in 2.. {
        let bytes = disk.page(JOURNAL_FILE, page);
        let batch = number(&bytes[8..16]);
        if !bytes.starts_with(b"GWJP") || records.last_key_value().is_some_and(|(last, _)| batch < *last) {
            break;
        }
        records.entry(batch).or_default().push(page);
    }
    records.into_values().collect()
}

/// Returns the pages of a tree's leaves, and adds the others to `branches`.
fn walk(disk: &SimDisk, name: &str, reference: u64, branches: &mut Vec<u64>) -> Vec<u64> {
    let order = reference >> 59;
    let first = 1 + ((reference & (0xf_ffff >> order)) << order);
    let pages = first..first + (1 << order);
    if disk.page(name, first)[0] != BRANCH {
        return pages.collect();
    }

    branches.extend(pages.clone());
    let node: Vec<u8> = pages.flat_map(|page| disk.page(name, page)).collect();
    let count = number(&node[2..4]) as usize + 1;
    let children = node[8 + 16 * count..].chunks(8).take(count);
    children.flat_map(|child| walk(disk, name, number(child), branches)).collect()
}

/// The roots of the tables that a leaf lists. It has the ends of its keys, then those of its values.
fn table_roots(leaf: &[u8]) -> Vec<u64> {
    let count = number(&leaf[2..4]) as usize;
    let values = leaf[4 * count..].chunks(4).take(count).map(|start| &leaf[number(start) as usize..]);
    values.filter(|value| value[9] != 0).map(|value| number(&value[10..18])).collect()
}

fn number(little_endian: &[u8]) -> u64 {
    little_endian.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
