//! The third stage of a salvage: new branches over the sound parts and the orphans.
//!
//! Leaves and most of the lowest branches stay where they are. Only free pages are written, so the damaged tree stays
//! as it was until the header changes.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use super::allocator::{self, PageSet};
use super::header::{self, Table};
use super::node::{self, Child, Fault, KeyWidth, Link, Node, Read};
use super::orphans::{Orphan, Prefix};
use super::salvage::TableRules;
use super::survey::{Part, Survey};
use super::walk::KeyRange;
use crate::disk::{File, PAGE_BYTES};

/// The children of a new branch, which then fills about two thirds of a page.
const FANOUT: usize = 64;

/// The file, and a way to read it that counts towards the bound of a step.
#[derive(Clone, Copy)]
pub(super) struct Access<'a> {
    pub file: &'a dyn File,
    pub read: Read<'a>,
}

#[derive(Debug)]
pub(super) struct Builder {
    rules: &'static TableRules,
    parts: VecDeque<Part>,
    orphans: Vec<Orphan>,
    /// The next orphan to look at for the hole that is the first of the parts.
    next_orphan: usize,
    /// The newest entries of orphans that overlap, until no further orphan can have their keys.
    merged: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The entries that wait for a leaf, the leaves that wait for a branch, and the lowest branches.
    entries: Vec<(Vec<u8>, Vec<u8>)>,
    leaves: Vec<Child>,
    branches: Vec<Child>,
    /// The pages of the new commit.
    pub used: PageSet,
    /// The pages that must not be written.
    pub reserved: PageSet,
    /// Free pages that turned out to be unreadable.
    pub unreadable: Vec<u32>,
    next_page: u32,
    pub pages: u32,
}

impl Builder {
    pub fn new(rules: &'static TableRules, survey: &mut Survey, orphans: Vec<Orphan>, pages: u32) -> Self {
        let mut reserved = std::mem::take(&mut survey.reached);
        orphans.iter().for_each(|orphan| reserved.insert(orphan.link.pages()));
        let mut parts = std::mem::take(&mut survey.parts);
        // Another leaf with the keys of a lost one can only be an older version of it.
        parts.retain(|part| !matches!(part, Part::Hole(_, depth) if !survey.is_above_leaves(*depth)));
        Self {
            rules,
            parts: parts.into(),
            orphans,
            next_orphan: 0,
            merged: BTreeMap::new(),
            entries: Vec::new(),
            leaves: Vec::new(),
            branches: Vec::new(),
            used: std::mem::take(&mut survey.kept),
            reserved,
            unreadable: Vec::new(),
            next_page: 0,
            pages,
        }
    }

    /// Adds one part or one orphan. False when none is left.
    pub fn advance(&mut self, access: Access<'_>) -> io::Result<bool> {
        match self.parts.pop_front() {
            None => return Ok(false),
            Some(Part::Leaf(leaf)) => self.add_leaf(access, leaf)?,
            Some(Part::Corrected(bytes, through)) => {
                let link = self.write(access, bytes, None)?;
                self.add_leaf(access, Child { link, through })?;
            }
            // A branch needs two children, so a single leaf joins those of its neighbour.
            Some(Part::Branch(branch)) if self.leaves.len() == 1 => {
                let leaves = self.dissolve(access, &branch)?;
                self.leaves.extend(leaves);
            }
            Some(Part::Branch(branch)) => {
                self.close_branches(access, self.leaves.len())?;
                self.branches.push(branch);
            }
            Some(Part::Hole(keys, depth)) => {
                if self.adopt_next(access, &keys)? {
                    self.parts.push_front(Part::Hole(keys, depth));
                }
            }
        }
        Ok(true)
    }

    /// Takes the next orphan with keys of a hole. False when there is none.
    fn adopt_next(&mut self, access: Access<'_>, keys: &KeyRange) -> io::Result<bool> {
        let after = keys.after.as_deref().map(Prefix::of);
        let through = keys.through.as_deref().map(Prefix::of);
        let mut candidates = (self.next_orphan..)
            .zip(self.orphans[self.next_orphan..].iter().copied())
            .take_while(|(_, orphan)| through.is_none_or(|through| orphan.first <= through))
            .filter(|(_, orphan)| Some(orphan.last) >= after);
        let (found, following) = (candidates.next(), candidates.next());
        self.release_merged(access, found.map(|(_, orphan)| orphan.first))?;
        let Some((at, orphan)) = found else {
            self.next_orphan = 0;
            return self.close_leaf(access).map(|()| false);
        };
        self.next_orphan = at + 1;

        let rivals = [
            through,
            following.map(|(_, next)| next.first),
            self.merged.keys().next().map(|key| Prefix::of(key)),
        ];
        let is_alone =
            Some(orphan.first) > after && rivals.into_iter().flatten().all(|rival| orphan.last < rival);
        if is_alone && let Some(last) = orphan.last.whole_key() {
            self.close_leaf(access)?;
            self.used.insert(orphan.link.pages());
            self.add_leaf(access, Child { link: orphan.link, through: last.into() })?;
            return Ok(true);
        }

        // An orphan that has gone bad since the scan is one more loss within the hole.
        let bytes = orphan.link.load(access.read, None).unwrap_or_default();
        let age = self.rules.age;
        for (key, value) in Node::new(&bytes, None).into_iter().flat_map(Node::entries) {
            if keys.contains(key)
                && self.merged.get(key).is_none_or(|known| age(key, known) < age(key, value))
            {
                self.merged.insert(key.to_vec(), value.to_vec());
            }
        }
        Ok(true)
    }

    /// Puts the merged entries below a prefix, or all of them, into leaves.
    fn release_merged(&mut self, access: Access<'_>, below: Option<Prefix>) -> io::Result<()> {
        while let Some(first) = self.merged.first_entry()
            && below.is_none_or(|below| Prefix::of(first.key()) < below)
        {
            let entry = first.remove_entry();
            let sizes = self.entries.iter().chain([&entry]).map(|(key, value)| 8 + key.len() + value.len());
            if 4 + sizes.sum::<usize>() > PAGE_BYTES {
                self.close_leaf(access)?;
            }
            self.entries.push(entry);
        }
        Ok(())
    }

    fn close_leaf(&mut self, access: Access<'_>) -> io::Result<()> {
        let entries = std::mem::take(&mut self.entries);
        let Some((last, _)) = entries.last() else { return Ok(()) };
        let link = self.write(access, node::leaf(&entries, None), None)?;
        self.add_leaf(access, Child { link, through: last[..].into() })
    }

    fn add_leaf(&mut self, access: Access<'_>, leaf: Child) -> io::Result<()> {
        self.leaves.push(leaf);
        if self.leaves.len() >= 2 * FANOUT { self.close_branches(access, FANOUT) } else { Ok(()) }
    }

    /// Writes the parents of the first `count` waiting leaves.
    fn close_branches(&mut self, access: Access<'_>, count: usize) -> io::Result<()> {
        let leaves: Vec<Child> = self.leaves.drain(..count).collect();
        let branches = self.write_parents(access, &leaves)?;
        self.branches.extend(branches);
        Ok(())
    }

    fn write_parents(&mut self, access: Access<'_>, mut children: &[Child]) -> io::Result<Vec<Child>> {
        let mut parents = Vec::new();
        for parents_left in (1..=children.len().div_ceil(FANOUT)).rev() {
            let (own, rest) = children.split_at(children.len() / parents_left);
            let link = self.write(access, node::branch(own), None)?;
            parents.extend(own.last().map(|last| Child { link, through: last.through.clone() }));
            children = rest;
        }
        Ok(parents)
    }

    /// Gives up a branch, and returns its children.
    fn dissolve(&mut self, access: Access<'_>, branch: &Child) -> io::Result<Vec<Child>> {
        let bytes = branch.link.load(access.read, None).unwrap_or_default();
        let node =
            Node::new(&bytes, None).ok_or_else(|| io::Error::other("a page went bad during the salvage"))?;
        self.used.remove(branch.link.pages());
        let child =
            |(index, link)| Child { link, through: node.key(index).unwrap_or(&branch.through).into() };
        Ok(node.children().enumerate().map(child).collect())
    }

    /// Writes the upper branches, and returns the root. `None` when there is no entry.
    pub fn finish_tree(&mut self, access: Access<'_>) -> io::Result<Option<Link>> {
        if let [only] = &self.leaves[..] {
            let Some(before) = self.branches.pop() else { return Ok(Some(only.link)) };
            let mut leaves = self.dissolve(access, &before)?;
            leaves.append(&mut self.leaves);
            self.leaves = leaves;
        }
        self.close_branches(access, self.leaves.len())?;
        let mut level = std::mem::take(&mut self.branches);
        while level.len() > 1 {
            level = self.write_parents(access, &level)?;
        }
        Ok(level.first().map(|root| root.link))
    }

    /// Writes both lists of tables and the allocator's state. Returns the header that commits them.
    pub fn finish_commit(
        &mut self,
        access: Access<'_>,
        table: &Table,
        transaction: u64,
    ) -> io::Result<Vec<u8>> {
        let tables = self.write(access, table.to_list("&[u8]"), None)?;
        let system = self.allocate(access, PAGE_BYTES)?;

        // The state includes its own pages, and grows if the file must grow for them.
        let width = Some(allocator::KEY_BYTES);
        let mut place = self.allocate(access, PAGE_BYTES)?;
        let (root, entries) = loop {
            let entries = allocator::entries(&self.used, self.pages, transaction);
            let leaf = node::leaf(&entries, width);
            if leaf.len() <= place.bytes() {
                break (write_at(access.file, place, leaf, width)?, entries.len() as u64);
            }
            self.used.remove(place.pages());
            place = self.allocate(access, leaf.len())?;
        };
        let list = Table { name: allocator::TABLE.into(), root, width, entries }.to_list(allocator::KEY_TYPE);
        let system = write_at(access.file, system, list, None)?;
        access.file.set_len(node::offset_of(self.pages))?;
        Ok(header::header_page(tables, system, transaction, self.pages))
    }

    fn write(&mut self, access: Access<'_>, bytes: Vec<u8>, width: KeyWidth) -> io::Result<Link> {
        let place = self.allocate(access, bytes.len())?;
        write_at(access.file, place, bytes, width)
    }

    /// Finds free pages that can be read, behind the end of the file if it has none.
    fn allocate(&mut self, access: Access<'_>, bytes: usize) -> io::Result<Link> {
        let order = Link::order_for(bytes).ok_or(io::ErrorKind::FileTooLarge)?;
        let mut place = Link { page: self.next_page.next_multiple_of(1 << order), order, checksum: [0; 16] };
        loop {
            if !self.reserved.overlaps(place.pages()) {
                self.reserved.insert(place.pages());
                self.used.insert(place.pages());
                let probed = node::read_bytes(access.read, place.offset(), place.bytes());
                if place.page >= self.pages || probed != Err(Fault::Unreadable) {
                    break;
                }
                self.unreadable.extend(place.pages());
            }
            place.page = place.pages().end;
        }
        if order == 0 {
            self.next_page = place.page;
        }
        self.pages = self.pages.max(place.pages().end);
        Ok(place)
    }
}

fn write_at(file: &dyn File, place: Link, mut bytes: Vec<u8>, width: KeyWidth) -> io::Result<Link> {
    let checksum = Node::new(&bytes, width).and_then(Node::checksum).ok_or(io::ErrorKind::InvalidData)?;
    bytes.resize(place.bytes(), 0);
    file.write(place.offset(), &bytes)?;
    Ok(Link { checksum, ..place })
}
