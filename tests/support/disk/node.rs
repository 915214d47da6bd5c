//! One file of the simulated disk: its pages, and the versions of them that a power cut may leave.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use super::{PAGE, Random};

/// A file's content: what is visible, and what else the medium may hold.
#[derive(Clone, Default)]
pub(super) struct Node {
    pub len: u64,
    pub durable_len: u64,
    /// The first bytes of the file, which have blocks whether they are written or not.
    pub reserved: u64,
    /// Further pages that have a block and were never written.
    pub unwritten: BTreeSet<u64>,
    pub pages: BTreeMap<u64, Vec<u8>>,
    /// Versions of pages since the last sync, the synced one first.
    pub dirty: BTreeMap<u64, Vec<Vec<u8>>>,
    /// The same for pages that a failed sync left in doubt.
    pub doubtful: BTreeMap<u64, Vec<Vec<u8>>>,
    /// Pages that cannot be read until they are written.
    pub bad: BTreeSet<u64>,
    /// Pages that cannot be read even after a write.
    pub dead: BTreeSet<u64>,
    /// What each page held before its last synced change, if the disk keeps that.
    pub stale: BTreeMap<u64, Arc<[u8]>>,
    pub locked: bool,
}

impl Node {
    pub fn allocated(&self) -> u64 {
        let reserved = self.reserved.div_ceil(PAGE);
        // Each write asks, and counting a large file's pages one by one would take most of a test's time.
        let beyond =
            if reserved == 0 { self.pages.len() } else { self.pages.range(reserved..).count() } as u64;
        (reserved + beyond + self.unwritten.len() as u64) * PAGE
    }

    /// The pages of a range of bytes that have no block.
    pub fn holes(&self, bytes: Range<u64>) -> impl Iterator<Item = u64> {
        let pages = (bytes.start / PAGE).max(self.reserved.div_ceil(PAGE))..bytes.end.div_ceil(PAGE);
        pages.filter(|page| !self.pages.contains_key(page) && !self.unwritten.contains(page))
    }

    /// The bytes of blocks that the file lacks for its first `len` bytes.
    pub fn lacking_bytes(&self, len: u64) -> u64 {
        let first = self.reserved.div_ceil(PAGE);
        let pages = first..len.div_ceil(PAGE).max(first);
        let held = self.pages.range(pages.clone()).count() + self.unwritten.range(pages.clone()).count();
        (pages.end - pages.start).saturating_sub(held as u64) * PAGE
    }

    pub fn reserve(&mut self, len: u64) {
        self.reserved = self.reserved.max(len);
        self.unwritten = self.unwritten.split_off(&self.reserved.div_ceil(PAGE));
    }

    pub fn punch_hole(&mut self, bytes: Range<u64>) {
        assert!(
            bytes.start.is_multiple_of(PAGE)
                && bytes.end.is_multiple_of(PAGE)
                && bytes.start >= self.reserved
        );
        for page in bytes.start / PAGE..bytes.end / PAGE {
            if self.pages.contains_key(&page) {
                self.remember(page);
                self.pages.remove(&page);
            }
            self.unwritten.remove(&page);
            self.bad.remove(&page);
            self.dead.remove(&page);
        }
    }

    pub fn read(&self, offset: u64, out: &mut [u8]) {
        out.fill(0);
        let end = offset + out.len() as u64;
        for (&page, bytes) in self.pages.range(offset / PAGE..end.div_ceil(PAGE)) {
            let from = offset.max(page * PAGE);
            let to = end.min((page + 1) * PAGE);
            out[(from - offset) as usize..(to - offset) as usize]
                .copy_from_slice(&bytes[(from - page * PAGE) as usize..(to - page * PAGE) as usize]);
        }
    }

    pub fn write(&mut self, offset: u64, data: &[u8]) {
        let end = offset + data.len() as u64;
        for page in offset / PAGE..end.div_ceil(PAGE) {
            self.remember(page);
            self.bad.remove(&page);
            self.unwritten.remove(&page);
            let bytes = self.pages.entry(page).or_insert_with(|| vec![0; PAGE as usize]);
            let from = offset.max(page * PAGE);
            let to = end.min((page + 1) * PAGE);
            bytes[(from - page * PAGE) as usize..(to - page * PAGE) as usize]
                .copy_from_slice(&data[(from - offset) as usize..(to - offset) as usize]);
        }
        self.len = self.len.max(end);
    }

    pub fn set_len(&mut self, len: u64) {
        for page in self.pages.range(len.div_ceil(PAGE)..).map(|(page, _)| *page).collect::<Vec<_>>() {
            self.remember(page);
            self.pages.remove(&page);
        }
        if !len.is_multiple_of(PAGE) && self.pages.contains_key(&(len / PAGE)) {
            self.remember(len / PAGE);
            if let Some(bytes) = self.pages.get_mut(&(len / PAGE)) {
                bytes[(len % PAGE) as usize..].fill(0);
            }
        }
        if len <= self.len {
            self.unwritten.split_off(&len.div_ceil(PAGE));
        }
        if len < self.len {
            self.reserved = self.reserved.min(len);
            self.dead.retain(|page| page * PAGE < len);
        }
        self.len = len;
    }

    /// Keeps the page's present version as one that may survive.
    fn remember(&mut self, page: u64) {
        let now = self.pages.get(&page).cloned().unwrap_or_else(|| vec![0; PAGE as usize]);
        let older = self.doubtful.remove(&page).unwrap_or_default();
        self.dirty.entry(page).or_insert(older).push(now);
    }

    pub fn sync(&mut self, keeps_stale_pages: bool) {
        for (page, versions) in std::mem::take(&mut self.dirty) {
            if keeps_stale_pages && self.pages.get(&page) != versions.first() {
                self.stale.insert(page, versions[0].as_slice().into());
            }
        }
        self.durable_len = self.len;
    }

    pub fn fail_sync(&mut self) {
        self.doubtful.append(&mut self.dirty);
    }

    /// Shows what the medium holds of the pages in doubt.
    pub fn drop_cache(&mut self, random: &mut Random, sector: usize) {
        for (page, versions) in std::mem::take(&mut self.doubtful) {
            self.mix(page, &versions, random, sector);
        }
    }

    /// The state after the power was off.
    pub fn settle(&mut self, random: &mut Random, sector: usize) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.append(&mut self.doubtful);
        for (page, versions) in dirty {
            self.mix(page, &versions, random, sector);
        }
        if random.one_in(2) {
            self.len = self.durable_len;
        }
        let len = self.len;
        self.pages.retain(|page, _| page * PAGE < len);
        self.unwritten.retain(|page| page * PAGE < len && !self.pages.contains_key(page));
        self.durable_len = len;
        self.reserved = self.reserved.min(len);
        self.locked = false;
    }

    fn mix(&mut self, page: u64, versions: &[Vec<u8>], random: &mut Random, sector: usize) {
        let bytes = self.pages.entry(page).or_insert_with(|| vec![0; PAGE as usize]);
        for start in (0..PAGE as usize).step_by(sector) {
            let pick = random.below(versions.len() as u64 + 1) as usize;
            if let Some(version) = versions.get(pick) {
                bytes[start..start + sector].copy_from_slice(&version[start..start + sector]);
            }
        }
    }
}
