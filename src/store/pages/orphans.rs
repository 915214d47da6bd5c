//! The second stage of a salvage: a scan for the leaves and the roots that no sound parent leads to any more.

use super::allocator::PageSet;
use super::header::{self, Table};
use super::node::{self, Fault, Link, Node, Read};
use super::salvage::TableRules;
use super::walk::Step;
use crate::disk::PAGE_BYTES;

/// Of the newest lists of tables, so many are tried.
const LISTS_MAX: usize = 4;
const PREFIX_BYTES: usize = 15;

/// The beginning of a key, so that half a million orphans fit in memory. A lower prefix means a lower key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Prefix {
    bytes: [u8; PREFIX_BYTES],
    /// One more than `bytes` has for every longer key.
    len: u8,
}

impl Prefix {
    pub fn of(key: &[u8]) -> Self {
        let mut bytes = [0; PREFIX_BYTES];
        bytes.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        Self { bytes, len: u8::try_from(key.len().min(PREFIX_BYTES + 1)).unwrap_or(u8::MAX) }
    }

    pub fn whole_key(&self) -> Option<&[u8]> {
        self.bytes.get(..self.len.into())
    }
}

/// A leaf all of whose entries the table's owner accepts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Orphan {
    pub first: Prefix,
    pub last: Prefix,
    pub link: Link,
}

#[derive(Debug, Default)]
pub(super) struct Scan {
    /// By page.
    pub leaves: Vec<Orphan>,
    /// The entries of those leaves.
    pub entries: u64,
    /// The highest generation in any leaf.
    pub generation: u64,
    /// The lists of tables with the highest generation that any list has, and that.
    pub lists: Vec<(Link, u64)>,
    /// The page and a part of the checksum that live branches give for their children.
    claims: Vec<(u32, [u8; 4])>,
}

impl Scan {
    /// Looks at a page of a file that has `pages`. Returns how many pages to advance: the inside of a large leaf is
    /// skipped, so that a client's bytes are not taken for a node.
    pub fn examine(
        &mut self,
        read: Read<'_>,
        rules: &TableRules,
        (page, pages): (u32, u32),
        is_live: bool,
    ) -> Result<u32, Fault> {
        let bytes = node::read_bytes(read, node::offset_of(page), PAGE_BYTES)?;
        let Some(node) = Node::new(&bytes, None) else { return Ok(1) };
        if !node.is_leaf {
            if is_live {
                self.claims.extend(node.children().map(claim_of));
            }
            return Ok(1);
        }
        if node.key(0) == Some(rules.table.as_bytes()) {
            if let Some(checksum) = node.checksum() {
                self.add_list(read, rules, Link { page, order: 0, checksum });
            }
            return Ok(1);
        }

        let Some((end, order)) = node.end().and_then(|end| Some((end, Link::order_for(end)?))) else {
            return Ok(1);
        };
        if node.key(0).is_none() || !page.is_multiple_of(1 << order) || pages - page < 1 << order {
            return Ok(1);
        }
        let whole = if order == 0 { Ok(bytes) } else { node::read_bytes(read, node::offset_of(page), end) };
        let added = whole.ok().and_then(|bytes| self.add_leaf(rules, Node::new(&bytes, None)?, page, order));
        Ok(added.and_then(|()| end.div_ceil(PAGE_BYTES).try_into().ok()).unwrap_or(1))
    }

    fn add_list(&mut self, read: Read<'_>, rules: &TableRules, list: Link) {
        let Some(generation) = generation_of(read, rules, Some(list)) else { return };
        self.lists.retain(|(_, other)| *other >= generation);
        if self.lists.len() < LISTS_MAX && self.lists.iter().all(|(_, other)| *other == generation) {
            self.lists.push((list, generation));
        }
    }

    fn add_leaf(&mut self, rules: &TableRules, leaf: Node<'_>, page: u32, order: u8) -> Option<()> {
        let accepted = leaf.entries().take_while(|(key, value)| (rules.accepts)(key, value));
        if accepted.count() < leaf.count || !leaf.entries().is_sorted_by(|one, next| one.0 < next.0) {
            return None;
        }
        for (key, value) in leaf.entries().filter(|(key, _)| rules.generation_keys.contains(key)) {
            self.generation = self.generation.max((rules.age)(key, value).0);
        }
        // A large leaf whose unused end holds another one has been freed.
        self.leaves.pop_if(|before| before.link.pages().contains(&page));
        self.entries += leaf.count as u64;
        self.leaves.push(Orphan {
            first: Prefix::of(leaf.key(0)?),
            last: Prefix::of(leaf.key(leaf.count - 1)?),
            link: Link { page, order, checksum: leaf.checksum()? },
        });
        Some(())
    }

    /// The leaves outside `reached`, by their first keys. With the `live` pages, only those that verify against any
    /// parent that is left.
    pub fn take_orphans(&mut self, reached: &PageSet, live: Option<&PageSet>) -> Vec<Orphan> {
        let mut leaves = std::mem::take(&mut self.leaves);
        let mut refuted = PageSet::default();
        for claim in std::mem::take(&mut self.claims) {
            if let Ok(at) = leaves.binary_search_by_key(&claim.0, |leaf| leaf.link.page)
                && claim_of(leaves[at].link) != claim
            {
                refuted.insert(leaves[at].link.pages());
            }
        }
        leaves.retain(|Orphan { link, .. }| {
            !reached.overlaps(link.pages())
                && live.is_none_or(|live| live.contains(link.page) && !refuted.contains(link.page))
        });
        // This sort needs no second list.
        leaves.sort_unstable_by_key(|leaf| (leaf.first, leaf.link.page));
        leaves
    }
}

const fn claim_of(link: Link) -> (u32, [u8; 4]) {
    let [a, b, c, d, ..] = link.checksum;
    (link.page, [a, b, c, d])
}

/// The generation of the table that a list leads to, if that can be read. An empty table has 0.
pub(super) fn generation_of(read: Read<'_>, rules: &TableRules, list: Option<Link>) -> Option<u64> {
    let mut is_sound = true;
    let tables = header::tables(read, list, &mut |step| is_sound &= !matches!(step, Step::Bad(..)));
    let Some(table) = tables.first() else { return is_sound.then_some(0) };
    rules.generation_keys.iter().find_map(|key| Some((rules.age)(key, &value_of(read, table, key)?).0))
}

fn value_of(read: Read<'_>, table: &Table, wanted: &[u8]) -> Option<Vec<u8>> {
    let mut found = None;
    table.walk(read, wanted, &mut |step| {
        if let Step::Entry(key, value) = step
            && key == wanted
        {
            found = Some(value.to_vec());
        }
        matches!(step, Step::Node(_))
    });
    found
}
