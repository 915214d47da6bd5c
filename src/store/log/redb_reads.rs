//! Checks what redb reads, for the damage that would abort the process (decision 63).
//!
//! redb verifies checksums only in a repair. If it panics over a damaged page while it removes entries, as each commit
//! does in its lists of freed pages, a destructor panics again, and that cannot be caught.
//!
//! `redb_page` describes the format. This file also relies on the following:
//!
//! * The header has the pages of a region's own header at byte 16, and its most data pages at byte 20 (u32).
//! * A commit slot has 128 bytes, and ends with the checksum of the others. Byte 2 is not zero when there is a *system
//!   tree*, which lists redb's own tables. Its root stands at byte 40.
//! * A root is a page reference and a checksum. A node's checksum is XXH3 of 128 bits up to its last key or value.
//! * In a table's definition byte 42 is not zero when its keys have one length, which follows (u32). Other keys have n
//!   end offsets: in a leaf before those of the values, in a branch behind the page references.
//! * No table in our files has values of a fixed length.

#![deny(clippy::indexing_slicing)]

use std::io;

use twox_hash::XxHash3_128;

use super::redb_page::{BRANCH, LEAF};
use crate::disk::{PAGE, PAGE_BYTES};
use crate::fields::{u16_at, u32_at, u64_at};
use crate::folder::{REDB_FORMAT, REDB_SLOT_OFFSETS};

const FLAGS_AT: usize = 9;
/// The flag of a commit that redb takes without a repair.
const TWO_PHASE: u8 = 4;
const SLOT_BYTES: usize = 128;
const SLOT_CHECKSUM_AT: usize = 112;
const HAS_SYSTEM_TREE_AT: usize = 2;
const SYSTEM_ROOT_AT: usize = 40;
/// The largest node of a system tree, the map of a region's free pages, takes far fewer pages than this power of two.
const ORDER_MAX: u64 = 11;

type Read<'a> = &'a dyn Fn(u64, &mut [u8]) -> io::Result<()>;

/// Reads the header or a node for redb. The file itself stays as it is. No sound node of the file is larger than
/// `node_bytes_max`.
///
/// # Errors
/// Those of `read`.
pub fn read_for_redb(read: Read<'_>, node_bytes_max: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
    read(offset, out)?;
    if offset == 0 {
        hide_damaged_system_tree(read, out)?;
    } else if offset >= PAGE {
        void_malformed_node(out, node_bytes_max);
    }
    Ok(())
}

/// Clears the type of a node whose offsets or references are impossible, so that redb panics before it acts on them. An
/// error would not do, since a repair must be able to read the pages that a power cut has torn.
fn void_malformed_node(node: &mut [u8], node_bytes_max: u64) {
    let is_possible = match node.first() {
        Some(&LEAF) => last_ascending_end(node).is_some_and(|end| end <= node.len()),
        Some(&BRANCH) => has_possible_children(node, node_bytes_max),
        _ => true,
    };
    if !is_possible && let Some(node_type) = node.first_mut() {
        *node_type = 0;
    }
}

/// Whether each child has a possible size and lies within a region. redb allocates what a reference claims, and one bit
/// can make that 256 MiB.
fn has_possible_children(branch: &[u8], node_bytes_max: u64) -> bool {
    let Some(count) = entry_count(branch) else { return false };
    let references_at = 8 + 16 * (count + 1);
    let is_possible = |reference: u64| {
        let order = reference >> 59;
        let end_page = ((reference & 0xf_ffff) + 1) << order;
        PAGE << order <= node_bytes_max && end_page <= 1 << 20
    };
    (0..=count).all(|index| u64_at(branch, references_at + 8 * index).is_some_and(is_possible))
}

/// The last of the n end offsets with which a leaf begins, if they ascend.
fn last_ascending_end(leaf: &[u8]) -> Option<usize> {
    let count = entry_count(leaf)?;
    (1..=count).try_fold(4 + 4 * count, |start, nth| usize_at(leaf, 4 * nth).filter(|end| *end >= start))
}

/// Takes a system tree that does not verify out of the header. redb then verifies our tables and works out the free
/// pages from them, so nothing is lost.
fn hide_damaged_system_tree(read: Read<'_>, header: &mut [u8]) -> io::Result<()> {
    let (Some(regions), Some(slot)) = (Regions::of(header), trusted_slot(header)) else { return Ok(()) };
    let Some(root) = Link::root(slot, SYSTEM_ROOT_AT, Tree::Tables) else { return Ok(()) };
    if slot[HAS_SYSTEM_TREE_AT] != 0 && !verifies(read, regions, root)? {
        slot[HAS_SYSTEM_TREE_AT] = 0;
        let (fields, checksum) = slot.split_at_mut(SLOT_CHECKSUM_AT);
        checksum.copy_from_slice(&XxHash3_128::oneshot(fields).to_le_bytes());
    }
    Ok(())
}

/// The newer commit slot, if redb would take it without a repair.
fn trusted_slot(header: &mut [u8]) -> Option<&mut [u8; SLOT_BYTES]> {
    let flags = *header.get(FLAGS_AT)?;
    let slot_at = *REDB_SLOT_OFFSETS.get(usize::from(flags & 1))?;
    let slot = header.get_mut(slot_at..)?.first_chunk_mut::<SLOT_BYTES>()?;
    let is_whole =
        XxHash3_128::oneshot(slot.get(..SLOT_CHECKSUM_AT)?) == checksum_at(slot, SLOT_CHECKSUM_AT)?;
    (flags & TWO_PHASE != 0 && is_whole && slot[0] == REDB_FORMAT).then_some(slot)
}

/// Whether all nodes below a root have their checksums. Only verified references are followed, so none leads in a circle.
fn verifies(read: Read<'_>, regions: Regions, root: Link) -> io::Result<bool> {
    let mut unread = vec![root];
    while let Some(link) = unread.pop() {
        let Some((offset, bytes)) = regions.place_of(link.reference) else { return Ok(false) };
        let mut node = vec![0; bytes];
        read(offset, &mut node)?;
        let Some(children) = link.verified_children(&node) else { return Ok(false) };
        unread.extend(children);
    }
    Ok(true)
}

#[derive(Clone, Copy)]
struct Regions {
    header_pages: u64,
    data_pages: u64,
}

impl Regions {
    fn of(header: &[u8]) -> Option<Self> {
        Some(Self { header_pages: u32_at(header, 16)?.into(), data_pages: u32_at(header, 20)?.into() })
    }

    /// The offset and the length of a node.
    fn place_of(self, reference: u64) -> Option<(u64, usize)> {
        let order = Some(reference >> 59).filter(|order| *order <= ORDER_MAX)?;
        let region = (reference >> 20) & 0xf_ffff;
        let region_page = 1 + region * (self.header_pages + self.data_pages);
        let page = region_page + self.header_pages + ((reference << order) & 0xf_ffff);
        Some((page.checked_mul(PAGE)?, PAGE_BYTES << order))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tree {
    /// Names of tables, and their definitions.
    Tables,
    /// One of redb's own tables, whose keys all have a fixed length.
    Table { key_bytes: usize },
}

/// What a parent says of a node.
struct Link {
    reference: u64,
    checksum: u128,
    tree: Tree,
}

impl Link {
    fn root(bytes: &[u8], at: usize, tree: Tree) -> Option<Self> {
        Some(Self { reference: u64_at(bytes, at)?, checksum: checksum_at(bytes, at + 8)?, tree })
    }

    /// `None` when the node is not the one that was written.
    fn verified_children(&self, node: &[u8]) -> Option<Vec<Self>> {
        let node_type = *node.first()?;
        let count = entry_count(node)?;
        let references_at = 8 + 16 * (count + 1);
        let references_end = references_at + 8 * (count + 1);
        let end = match (node_type, self.tree) {
            (LEAF, Tree::Tables) => usize_at(node, 8 * count)?,
            (LEAF, Tree::Table { .. }) => usize_at(node, 4 * count)?,
            (BRANCH, Tree::Tables) => usize_at(node, references_end + 4 * (count - 1))?,
            (BRANCH, Tree::Table { key_bytes }) => {
                key_bytes.checked_mul(count)?.checked_add(references_end)?
            }
            _ => return None,
        };
        if XxHash3_128::oneshot(node.get(..end)?) != self.checksum {
            return None;
        }
        let child = |index: usize| {
            let reference = u64_at(node, references_at + 8 * index)?;
            Some(Self { reference, checksum: checksum_at(node, 8 + 16 * index)?, tree: self.tree })
        };
        match (node_type, self.tree) {
            (BRANCH, _) => (0..=count).map(child).collect(),
            (_, Tree::Tables) => table_roots(node, count),
            (_, Tree::Table { .. }) => Some(Vec::new()),
        }
    }
}

/// The roots of those tables in a leaf of definitions that have entries.
fn table_roots(leaf: &[u8], count: usize) -> Option<Vec<Link>> {
    let mut roots = Vec::new();
    for index in 0..count {
        // The first value begins where the last key ends.
        let definition = leaf.get(usize_at(leaf, 4 * (count + index))?..)?;
        if *definition.get(9)? != 0 {
            roots.push(Link::root(definition, 10, Tree::Table { key_bytes: usize_at(definition, 43)? })?);
        }
    }
    Some(roots)
}

fn entry_count(node: &[u8]) -> Option<usize> {
    u16_at(node, 2).filter(|count| *count > 0).map(usize::from)
}

fn usize_at(bytes: &[u8], at: usize) -> Option<usize> {
    u32_at(bytes, at)?.try_into().ok()
}

fn checksum_at(bytes: &[u8], at: usize) -> Option<u128> {
    bytes.get(at..)?.first_chunk().copied().map(u128::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn type_shown(mut node: Vec<u8>) -> Option<u8> {
        node.resize(PAGE_BYTES, 0);
        void_malformed_node(&mut node, 256 << 20);
        node.first().copied()
    }

    #[test]
    fn a_leaf_keeps_its_type_while_its_offsets_ascend_within_it() {
        let leaf = |end: u32| [[LEAF, 0, 2, 0], 100u32.to_le_bytes(), end.to_le_bytes()].concat();
        assert_eq!([99, 100, 4096, 4097].map(leaf).map(type_shown), [0, LEAF, LEAF, 0].map(Some));
    }

    #[test]
    fn a_branch_keeps_its_type_while_its_children_are_possible() {
        let branch = |(order, number): (u64, u64)| {
            [&[BRANCH, 0, 1, 0][..], &[0; 44], &(order << 59 | number).to_le_bytes()].concat()
        };
        let children = [(0, 0xf_ffff), (16, 15), (16, 16), (17, 0), (31, 0)];
        assert_eq!(children.map(branch).map(type_shown), [BRANCH, BRANCH, 0, 0, 0].map(Some));
    }
}
