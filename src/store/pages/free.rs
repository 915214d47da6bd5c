//! The free pages of a closed file, in the blocks and the order in which redb would use them.

use std::ops::Range;

use gatewayd_base::sort::CompactSort;

use super::allocator::{PageSet, live_pages};
use super::header::Commit;
use super::node::{Read, offset_of, page_at};
use crate::disk::File;

/// The ranges of bytes that the file's last commit does not need. `None` unless its record of them verifies, and redb
/// cannot fall back to an earlier commit.
pub(crate) fn free_ranges(file: &dyn File) -> Option<Vec<Range<u64>>> {
    let read: Read<'_> = &|offset, out| file.read(offset, out);
    let commit = Commit::load(read).ok().filter(|commit| commit.is_two_phase)?;
    let blocks = free_blocks(&live_pages(read, commit)?, page_at(file.len().ok()?));
    Some(blocks.into_iter().map(|block| offset_of(block.start)..offset_of(block.end)).collect())
}

/// A buddy allocator has aligned blocks of a power of two pages. It takes the smallest that fits, and of those the first.
fn free_blocks(live: &PageSet, pages: u32) -> Vec<Range<u32>> {
    let mut blocks = Vec::new();
    let mut start = 0;
    while start < pages {
        let end = (start..pages).find(|page| live.contains(*page)).unwrap_or(pages);
        while start < end {
            let len = 1 << start.trailing_zeros().min((end - start).ilog2());
            blocks.push(start..start + len);
            start += len;
        }
        start = end.saturating_add(1);
    }
    blocks.compact_sort_by_key(|block| (block.len(), block.start));
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_pages_form_aligned_blocks_with_the_smallest_first() {
        let mut live = PageSet::default();
        live.insert(4..5);
        live.insert(16..18);
        assert_eq!(free_blocks(&live, 21), [5..6, 20..21, 6..8, 18..20, 0..4, 8..16]);
    }
}
