//! redb's record of its free pages, the table `allocator_state`. With it an open need not read the whole file.
//!
//! ```text
//! key 3, region (u32): highest order, 3 bytes, pages (u32), ends of the bitmaps (u32), a bitmap for each order
//! key 4:               orders (u32), lengths of the bitmaps (u32), for each order a bitmap of the regions
//! key 5:               the transaction (u64)
//! bitmap:              levels (u32), their ends (u32), from the top each level: bits (u32), words (u64)
//! ```
//!
//! It is a buddy allocator: a free block has a clear bit, at its highest order only. A bit of an upper level is set when
//! the word below is full.

use std::ops::Range;

use super::header::Commit;
use super::node::{Link, REGION_ORDER, Read, put_parts, put_u32, usize_at};
use super::walk::Step;
use crate::fields::{u16_at, u32_at, u64_at};

pub(super) const TABLE: &str = "allocator_state";
pub(super) const KEY_TYPE: &str = "redb::AllocatorStateKey";
pub(super) const KEY_BYTES: usize = 5;
/// Lists of pages that are allocated only for the sake of old readers: count (u16), references.
const FREED_TABLE: &str = "data_pages_unreachable";
const REGION: u8 = 3;
const TRACKER: u8 = 4;
const TRANSACTION: u8 = 5;
const ORDERS: usize = REGION_ORDER as usize + 1;
const REGION_PAGES: u32 = 1 << REGION_ORDER;
const TRACKED_REGIONS_MIN: u32 = 1000;

/// A bit for each page of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageSet(Vec<u64>);

impl PageSet {
    pub fn contains(&self, page: u32) -> bool {
        self.0.get(page as usize / 64).is_some_and(|word| word >> (page % 64) & 1 != 0)
    }

    pub fn overlaps(&self, mut pages: Range<u32>) -> bool {
        pages.any(|page| self.contains(page))
    }

    pub fn insert(&mut self, pages: Range<u32>) {
        self.0.resize(self.0.len().max(pages.end.div_ceil(64) as usize), 0);
        pages.for_each(|page| self.0[page as usize / 64] |= 1 << (page % 64));
    }

    pub fn count(&self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }

    /// Removes the pages from `end` on.
    pub fn truncate(&mut self, end: u32) {
        self.0.truncate(end.div_ceil(64) as usize);
        self.remove(end..end.saturating_add(64));
    }

    pub fn remove(&mut self, pages: Range<u32>) {
        for page in pages {
            if let Some(word) = self.0.get_mut(page as usize / 64) {
                *word &= !(1 << (page % 64));
            }
        }
    }
}

/// The pages that a commit's trees take, if its record of them is whole.
pub(super) fn live_pages(read: Read<'_>, commit: Commit) -> Option<PageSet> {
    let mut live = PageSet::default();
    let mut is_whole = true;
    let mut is_current = false;
    // The tables come in the order of their names, so the freed pages are last.
    commit.walk_system(read, &mut |table, step| match (table, step) {
        (_, Step::Bad(..)) => is_whole = false,
        (TABLE, Step::Entry([REGION, number @ ..], value)) => {
            is_whole &= read_region(&mut live, number, value).is_some();
        }
        (TABLE, Step::Entry([TRANSACTION, ..], value)) => {
            is_current = u64_at(value, 0) == Some(commit.transaction);
        }
        (FREED_TABLE, Step::Entry(_, list)) => {
            let count = u16_at(list, 0).map_or(0, usize::from);
            let links = (0..count).filter_map(|index| Link::new(u64_at(list, 2 + 8 * index)?, [0; 16]));
            links.for_each(|link| live.remove(link.pages()));
        }
        _ => {}
    });
    (is_whole && is_current).then_some(live)
}

fn read_region(live: &mut PageSet, number: &[u8], value: &[u8]) -> Option<()> {
    let first = u32_at(number, 0)?.checked_mul(REGION_PAGES)?;
    let pages = u32_at(value, 4).filter(|pages| *pages <= REGION_PAGES)?;
    live.insert(first..first.checked_add(pages)?);
    for order in 0..ORDERS {
        let blocks = pages >> order;
        // The lowest level is the end of its bitmap.
        let end = usize_at(value, 8 + 4 * order)?;
        let bits = value.get(end.checked_sub(8 * blocks.div_ceil(64) as usize)?..end)?;
        for block in (0..blocks).filter(|block| bits[*block as usize / 8] >> (block % 8) & 1 == 0) {
            live.remove(first + (block << order)..first + ((block + 1) << order));
        }
    }
    Some(())
}

/// The table's entries for a file of so many pages. Their size does not depend on which pages are used.
pub(super) fn entries(used: &PageSet, pages: u32, transaction: u64) -> Vec<(Vec<u8>, Vec<u8>)> {
    let key = |kind: u8, number: u32| [&[kind][..], &number.to_le_bytes()].concat();
    let regions = pages.div_ceil(REGION_PAGES);
    let mut entries = Vec::new();
    for number in 0..regions {
        let first = number * REGION_PAGES;
        entries
            .push((key(REGION, number), region(used, first..pages.min(first.saturating_add(REGION_PAGES)))));
    }

    // The tracker may call a full region free: redb finds that out, and notes it.
    let absent = (0..regions.max(TRACKED_REGIONS_MIN)).map(|number| number >= regions);
    let of_order = bitmap(absent.collect(), 1 << 20);
    let mut tracker = Vec::new();
    put_u32(&mut tracker, ORDERS);
    (0..ORDERS).for_each(|_| put_u32(&mut tracker, of_order.len()));
    tracker.extend(of_order.repeat(ORDERS));
    entries.push((key(TRACKER, 0), tracker));
    entries.push((key(TRANSACTION, 0), transaction.to_le_bytes().to_vec()));
    entries
}

fn region(used: &PageSet, pages: Range<u32>) -> Vec<u8> {
    let mut out = REGION_ORDER.to_le_bytes().to_vec();
    put_u32(&mut out, pages.len());
    let mut free: Vec<bool> = pages.map(|page| !used.contains(page)).collect();
    let mut bitmaps = Vec::new();
    for order in 0..ORDERS {
        let free_pairs: Vec<bool> = free.chunks_exact(2).map(|pair| pair == [true; 2]).collect();
        let is_set = |(block, is_free): (usize, &bool)| !is_free || free_pairs.get(block / 2) == Some(&true);
        bitmaps.push(bitmap(free.iter().enumerate().map(is_set).collect(), REGION_PAGES >> order));
        free = free_pairs;
    }
    put_parts(&mut out, &bitmaps.iter().map(Vec::as_slice).collect::<Vec<_>>(), 0);
    out
}

/// It gets as many levels as `capacity` bits would need. The bits beyond a level's end are set.
fn bitmap(mut bits: Vec<bool>, mut capacity: u32) -> Vec<u8> {
    let mut levels = Vec::new();
    loop {
        let word = |bits: &[bool]| bits.iter().rfold(u64::MAX, |word, bit| word << 1 | u64::from(*bit));
        let words: Vec<u64> = bits.chunks(64).map(word).collect();
        let mut level = Vec::new();
        put_u32(&mut level, bits.len());
        level.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        levels.push(level);
        if capacity <= 64 {
            break;
        }
        capacity = capacity.div_ceil(64);
        bits = words.iter().map(|word| *word == u64::MAX).collect();
    }
    let mut out = Vec::new();
    put_u32(&mut out, levels.len());
    put_parts(&mut out, &levels.iter().rev().map(Vec::as_slice).collect::<Vec<_>>(), 0);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_used_pages_of_several_regions_read_back() {
        let pages = REGION_PAGES + 777;
        let mut used = PageSet::default();
        for range in [0..3, 64..65, 1000..5001, REGION_PAGES - 1..REGION_PAGES + 2, pages - 2..pages - 1] {
            used.insert(range);
        }
        let mut live = PageSet::default();
        for (key, value) in entries(&used, pages, 1).iter().filter(|(key, _)| key[0] == REGION) {
            read_region(&mut live, &key[1..], value).unwrap();
        }
        assert!((0..pages + 64).all(|page| live.contains(page) == used.contains(page)));
    }
}
