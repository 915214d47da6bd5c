//! Salvages whole parts of chunks from a damaged backlog.
//!
//! Every page of the file is looked at as the first of a leaf of the table `chunks`, and a value in it is
//! taken when it verifies as a part. What lies within such a part is not looked at again, so that bytes which
//! a client sent are not taken for a part. Among the leaves are older ones: chunks that were removed may come
//! back.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::collections::BTreeMap;
use std::io;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_base::sort::{CollectTree, CompactSort};

use super::chunk::{self, PART_BYTES_MAX, PartView};
use crate::disk::{File, PAGE, PAGE_BYTES, read_with_retry};
use crate::log::redb_page::{LeafEntry, Node};

/// The parts found in a damaged file, by chunk and index.
#[derive(Debug, Default)]
pub(crate) struct Salvage {
    parts: BTreeMap<(ChunkNumber, u16), PartPlace>,
}

/// Where a part lies in the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartPlace {
    offset: u64,
    len: usize,
    /// The number of parts that its chunk should have.
    parts: u16,
}

/// How much was found of a chunk.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChunkSize {
    pub charge: u64,
    pub is_whole: bool,
}

impl PartPlace {
    pub const fn end(&self) -> u64 {
        self.offset.saturating_add(self.len as u64)
    }

    pub fn charge(&self) -> u64 {
        chunk::charge(self.len)
    }

    /// The part, if it can still be read.
    pub fn read(&self, file: &dyn File) -> Option<Vec<u8>> {
        let mut bytes = vec![0; self.len];
        read_with_retry(file, self.offset, &mut bytes).ok()?;
        Some(bytes)
    }
}

impl Salvage {
    /// Goes through the file once.
    pub(crate) fn scan(file: &dyn File) -> io::Result<Self> {
        let mut salvage = Self::default();
        salvage.scan_from(file, 0, u64::MAX)?;
        Ok(salvage)
    }

    /// Goes through about `bytes_max` of the file. Returns where to go on; `None` at the end.
    pub(super) fn scan_from(
        &mut self,
        file: &dyn File,
        from: u64,
        bytes_max: u64,
    ) -> io::Result<Option<u64>> {
        let len = file.len()?;
        let mut at = from.max(PAGE);

        // Most of the file may be a hole, which one large read shows much faster than a read of each page.
        if let Some(end) = from.checked_add(bytes_max).filter(|end| *end < len) {
            let mut bytes = vec![0; usize::try_from(bytes_max).unwrap_or(0)];
            if file.read(from, &mut bytes).is_ok() && bytes.iter().step_by(PAGE_BYTES).all(|byte| *byte == 0)
            {
                return Ok(Some(end));
            }
        }

        while at < len.min(from.saturating_add(bytes_max)) {
            let end = self.search(file, at, len);
            at = end.div_ceil(PAGE).saturating_mul(PAGE).max(at.saturating_add(PAGE));
        }
        Ok((at < len).then_some(at))
    }

    pub(super) fn place_of(&self, number: ChunkNumber, index: u16) -> Option<PartPlace> {
        self.parts.get(&(number, index)).copied()
    }

    /// The chunks whose first part is in this file or in the other one.
    pub(super) fn sizes_with(&self, other: &Self) -> BTreeMap<ChunkNumber, ChunkSize> {
        let all: BTreeMap<_, _> =
            other.parts.iter().chain(&self.parts).map(|(key, place)| (*key, place)).collect_tree();
        let mut sizes = BTreeMap::new();
        for ((number, _), first) in all.iter().filter(|((_, index), _)| *index == 0) {
            let parts = all.range((*number, 0)..=(*number, u16::MAX));
            let is_whole = parts.clone().count() >= usize::from(first.parts);
            let charge = parts.map(|(_, place)| place.charge()).sum();
            sizes.insert(*number, ChunkSize { charge, is_whole });
        }
        sizes
    }

    pub(crate) fn highest(&self) -> ChunkNumber {
        self.parts.last_key_value().map_or(ChunkNumber(0), |((number, _), _)| *number)
    }

    /// The places of the parts of these chunks, by offset.
    pub(super) fn places_of(&self, chunks: &BTreeMap<ChunkNumber, ChunkSize>) -> Vec<PartPlace> {
        let wanted = self.parts.iter().filter(|((number, _), _)| chunks.contains_key(number));
        let mut places: Vec<_> = wanted.map(|(_, place)| *place).collect();
        places.compact_sort_by_key(|place| place.offset);
        places
    }

    /// Looks for parts in a leaf at `at`; answers where the last one ends.
    fn search(&mut self, file: &dyn File, at: u64, len: u64) -> u64 {
        let mut page = vec![0; PAGE_BYTES];
        if read_with_retry(file, at, &mut page).is_err() {
            return at;
        }
        let Some(Node::Leaf(entries)) = Node::read(&page) else { return at };
        let mut last = at;
        for LeafEntry { key, start, end } in entries {
            let Some(size) = end.checked_sub(start).filter(|size| *size <= PART_BYTES_MAX) else { continue };
            let offset = at.saturating_add(start as u64);
            if offset.saturating_add(size as u64) > len {
                continue;
            }
            let mut bytes = vec![0; size];
            if read_with_retry(file, offset, &mut bytes).is_err() {
                continue;
            }
            let Some(part) = PartView::read(&bytes) else { continue };
            let expected = part.number.0.checked_shl(16).map(|key| key | u64::from(part.index));
            if expected == Some(key.0) {
                self.parts
                    .insert((part.number, part.index), PartPlace { offset, len: size, parts: part.parts });
                last = last.max(offset.saturating_add(size as u64));
            }
        }
        last
    }
}
