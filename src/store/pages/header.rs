//! redb's header, and the lists of tables that it leads to.
//!
//! ```text
//! header: magic (9 bytes), flags, 2 bytes, geometry (3 × u32), full regions, pages of the last region (u32 each);
//!         commit slots at bytes 64 and 192
//! slot:   format, has tables, has system tables, 5 bytes, the roots of both lists, 32 bytes, transaction (u64), checksum
//! table:  3, entries (u64), has a root, root, has a key width, that (u32), 5 bytes, alignments, names of the types
//! ```

use super::node::{self, Fault, KeyWidth, Link, REGION_ORDER, Read, checksum, usize_at};
use super::walk::{Direction, Step, Walk};
use crate::disk::PAGE_BYTES;
use crate::fields::{array_at, u64_at};
use crate::folder::{REDB_FORMAT, REDB_SLOT_OFFSETS};

const MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
pub(super) const HEADER_BYTES: usize = 320;
const FLAGS_AT: usize = 9;
const SECOND_IS_PRIMARY: u8 = 1;
/// Makes redb take the size of the regions from the file's length.
const RECOVERY_REQUIRED: u8 = 2;
const TWO_PHASE: u8 = 4;
/// The bytes of a page, the pages of a region's own header, and the pages of a region.
const GEOMETRY: [[u8; 4]; 3] = [4096u32.to_le_bytes(), [0; 4], (1u32 << REGION_ORDER).to_le_bytes()];
const HAS_SYSTEM_TABLES_AT: usize = 2;
const TRANSACTION_AT: usize = 104;
const SLOT_CHECKSUM_AT: usize = 112;

/// The primary commit slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Commit {
    pub tables: Option<Link>,
    /// The list of redb's own tables, which hold the free and the freed pages.
    pub system: Option<Link>,
    pub transaction: u64,
    /// redb believes such a commit. Any other one it verifies itself.
    pub is_two_phase: bool,
}

fn primary_slot_at(header: &[u8]) -> Option<usize> {
    REDB_SLOT_OFFSETS.get(usize::from(header.get(FLAGS_AT)? & SECOND_IS_PRIMARY)).copied()
}

impl Commit {
    pub fn load(read: Read<'_>) -> Result<Self, Fault> {
        Self::read(&node::read_bytes(read, 0, HEADER_BYTES)?).ok_or(Fault::Mismatch)
    }

    pub fn read(header: &[u8]) -> Option<Self> {
        let slot: [u8; 128] = array_at(header, primary_slot_at(header)?)?;
        let is_sound = header.starts_with(MAGIC)
            && header.get(12..24)? == GEOMETRY.as_flattened()
            && slot[0] == REDB_FORMAT
            && checksum(&slot[..SLOT_CHECKSUM_AT]) == slot[SLOT_CHECKSUM_AT..];
        is_sound.then_some(Self {
            tables: Link::read_root(&slot, 8).filter(|_| slot[1] != 0),
            system: Link::read_root(&slot, 40).filter(|_| slot[HAS_SYSTEM_TABLES_AT] != 0),
            transaction: u64_at(&slot, TRANSACTION_AT)?,
            is_two_phase: header.get(FLAGS_AT)? & TWO_PHASE != 0,
        })
    }

    /// Walks redb's own tables. `each` gets the name of the table with every step.
    pub fn walk_system(self, read: Read<'_>, each: &mut dyn FnMut(&str, Step<'_>)) {
        for table in tables(read, self.system, &mut |step| each("", step)) {
            table.walk(read, &[], &mut |step| {
                each(&table.name, step);
                true
            });
        }
    }

    pub fn has_sound_system(self, read: Read<'_>) -> bool {
        let mut is_sound = true;
        self.walk_system(read, &mut |_, step| is_sound &= !matches!(step, Step::Bad(..)));
        is_sound
    }
}

/// The first page of a file of so many pages, whose lists have one table each.
pub(super) fn header_page(tables: Link, system: Link, transaction: u64, pages: u32) -> Vec<u8> {
    let mut slot = [&[REDB_FORMAT, 1, 1, 0, 0, 0, 0, 0][..], &tables.to_root(1), &system.to_root(1)].concat();
    slot.resize(TRANSACTION_AT, 0);
    slot.extend(transaction.to_le_bytes());
    slot.extend(checksum(&slot));

    let mut page = [MAGIC, &[TWO_PHASE | RECOVERY_REQUIRED, 0, 0], GEOMETRY.as_flattened()].concat();
    page.extend((pages >> REGION_ORDER).to_le_bytes());
    page.extend((pages % (1 << REGION_ORDER)).to_le_bytes());
    for at in REDB_SLOT_OFFSETS {
        page.resize(at, 0);
        page.extend(&slot);
    }
    page.resize(PAGE_BYTES, 0);
    page
}

/// Takes a system tree that does not verify out of the header. redb then verifies our tables and works out the free
/// pages from them, so nothing is lost.
pub(crate) fn hide_damaged_system_tree(read: Read<'_>, header: &mut [u8]) {
    if Commit::read(header).is_some_and(|commit| commit.is_two_phase && !commit.has_sound_system(read))
        && let Some(slot) = primary_slot_at(header).and_then(|at| header.get_mut(at..at + 128))
    {
        slot[HAS_SYSTEM_TABLES_AT] = 0;
        let (fields, sum) = slot.split_at_mut(SLOT_CHECKSUM_AT);
        sum.copy_from_slice(&checksum(fields));
    }
}

/// A table that has entries.
#[derive(Debug)]
pub(super) struct Table {
    pub name: String,
    pub root: Link,
    pub width: KeyWidth,
    pub entries: u64,
}

impl Table {
    pub fn root_of(definition: &[u8]) -> Option<Link> {
        Link::read_root(definition, 10).filter(|_| definition.get(9) != Some(&0))
    }

    pub fn read(name: &[u8], definition: &[u8]) -> Option<Self> {
        Some(Self {
            name: String::from_utf8_lossy(name).into_owned(),
            root: Self::root_of(definition)?,
            width: usize_at(definition, 43).filter(|_| definition.get(42) != Some(&0)),
            entries: u64_at(definition, 1)?,
        })
    }

    /// A list with only this table, whose values are bytes.
    pub fn to_list(&self, key_type: &str) -> Vec<u8> {
        let mut out =
            [&[3][..], &self.entries.to_le_bytes(), &[1], &self.root.to_root(self.entries)].concat();
        out.push(self.width.is_some().into());
        node::put_u32(&mut out, self.width.unwrap_or(0));
        out.extend([0; 5]);
        for number in [1, 1, key_type.len() + 1] {
            node::put_u32(&mut out, number);
        }
        out.extend(format!("\x01{key_type}\x01&[u8]").bytes());
        node::leaf(&[(self.name.clone().into_bytes(), out)], None)
    }

    /// Walks from a key to the end, past every cache of ours. False when `each` has stopped it.
    pub fn walk(&self, read: Read<'_>, from: &[u8], each: &mut dyn FnMut(Step<'_>) -> bool) -> bool {
        let load = &|link: Link| link.load(read, self.width).map(Into::into);
        Walk { load, width: self.width, from, to: None, direction: Direction::Forward, each }.run(self.root)
    }
}

/// The tables of a list. `each` gets the steps that are no entries.
pub(super) fn tables(read: Read<'_>, list: Option<Link>, each: &mut dyn FnMut(Step<'_>)) -> Vec<Table> {
    let mut found = Vec::new();
    if let Some(root) = list {
        Table { name: String::new(), root, width: None, entries: 0 }.walk(read, &[], &mut |step| {
            match step {
                Step::Entry(name, definition) => found.extend(Table::read(name, definition)),
                other => each(other),
            }
            true
        });
    }
    found
}
