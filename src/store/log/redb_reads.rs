//! Checks what redb reads, for the damage that would abort the process (decision 66).
//!
//! redb verifies checksums only in a repair. If it panics over a damaged page while it removes entries, as each commit
//! does in its lists of freed pages, a destructor panics again, and that cannot be caught.
//!
//! `pages` describes the format.

#![deny(clippy::indexing_slicing)]

use std::io;

use super::redb_page::{BRANCH, LEAF};
use crate::disk::PAGE;
use crate::fields::{u16_at, u32_at, u64_at};
use crate::pages::hide_damaged_system_tree;

type Read<'a> = &'a dyn Fn(u64, &mut [u8]) -> io::Result<()>;

/// Reads the header or a node for redb. The file itself stays as it is. No sound node of the file is larger than
/// `node_bytes_max`.
///
/// # Errors
/// Those of `read`.
pub fn read_for_redb(read: Read<'_>, node_bytes_max: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
    read(offset, out)?;
    if offset == 0 {
        hide_damaged_system_tree(read, out);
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

fn entry_count(node: &[u8]) -> Option<usize> {
    u16_at(node, 2).filter(|count| *count > 0).map(usize::from)
}

fn usize_at(bytes: &[u8], at: usize) -> Option<usize> {
    u32_at(bytes, at)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::PAGE_BYTES;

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
