//! Gives each path a number, so that all series share its name.
//!
//! A path whose name finds no room is known by a number that is made from the name: its *stem*, which does not tell
//! apart the numbers in a name, or its *initial*, which has only the first byte and the length.

use std::ops::Range;
use std::sync::Arc;

use gatewayd_base::message::record::{Reader, put_bytes};
use gatewayd_base::sort::CompactSort;

use crate::storage::records::outline::{Content, PAYLOAD};
use crate::terms::path::Path;

/// The numbers below this one are those of the table. It stands for any path itself.
pub(crate) const ANY: u32 = 1 << 17;
pub(crate) const INITIALS: Range<u32> = ANY + 1..ANY + 1 + (1 << 12);
pub(crate) const STEMS: Range<u32> = 1 << 18..(1 << 18) + (1 << 22);
const PAGE_PATHS: u32 = 32;

/// [`PAGE_PATHS`] places or fewer, each with the byte of its [`Content`] and its name. A free place has 0 and no name.
pub(crate) type Page = Arc<[u8]>;

/// The hashes of a name, which are the same for all its spellings. The last two are in records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key {
    exact: u32,
    pub stem: u32,
    pub initial: u32,
}

/// The keys of all that lies on the way to a name, and then its own. Dots and opening brackets divide a name, and
/// the zeros and signs that a position may begin with do not count.
pub(crate) fn keys_of(name: &str) -> impl Iterator<Item = Key> {
    const FNV_BASIS: u32 = 0x811c_9dc5;
    let fnv = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let within = |range: Range<u32>, hash: u32| range.start + (hash ^ hash >> 16) % (range.end - range.start);
    let (mut exact, mut stem) = (FNV_BASIS, FNV_BASIS);
    let (mut first, mut length) = (None, 0u32);
    let parts = name.split(['.', '[']).map(|part| part.trim_start_matches(['0', '+', ']']));
    parts.filter(|part| !part.is_empty()).map(move |part| {
        let mut before = 0;
        for byte in part.bytes().filter(|byte| *byte != b']').chain(*b".") {
            exact = fnv(exact, byte);
            let byte = if byte.is_ascii_digit() { b'0' } else { byte };
            if byte != b'0' || before != b'0' {
                stem = fnv(stem, byte);
                first.get_or_insert(byte);
                length += 1;
            }
            before = byte;
        }
        let initial = INITIALS.start + (u32::from(first.unwrap_or(0) % 128) << 5 | length.min(31));
        Key { exact, stem: within(STEMS, stem), initial }
    })
}

/// The start of a path's name that every document with the path has. A selector depends on values, so it is cut off.
/// `None` if the name does not tell.
pub(crate) fn certain_name(path: &Path) -> Option<&str> {
    let name = path.listed_name().or_else(|| path.single()).filter(|name| !name.contains(['"', '\\']))?;
    if name.strip_prefix(PAYLOAD).is_some_and(|rest| rest.starts_with(|next: char| next.is_ascii_digit())) {
        // `payload0.1` finds an element of a bare array.
        return None;
    }
    Some(name.split_once('[').filter(|(_, rest)| rest.contains('=')).map_or(name, |(start, _)| start))
}

/// The names of the paths that entries have. Snapshots share it until it changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct PathTable {
    pages: Vec<Page>,
    /// Each exact key of each name, with the name's number. It is sorted.
    index: Vec<(u32, u32)>,
    /// The pages before this one are full.
    open_page: usize,
    name_bytes: usize,
}

fn places(page: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut reader = Reader::new(page);
    std::iter::from_fn(move || Some((reader.byte()?, reader.bytes()?))).take(PAGE_PATHS as usize)
}

fn page_of<'n>(places: impl Iterator<Item = (u8, &'n [u8])>) -> Page {
    let mut page = Vec::new();
    let mut used_bytes = 0;
    for (content, name) in places {
        page.push(content);
        put_bytes(&mut page, name);
        used_bytes = if content == 0 { used_bytes } else { page.len() };
    }
    page[..used_bytes].into()
}

/// A name without a key is found under 0.
fn exact_keys(name: &str) -> impl Iterator<Item = u32> {
    keys_of(name).map(|key| key.exact).chain(keys_of(name).next().is_none().then_some(0))
}

impl PathTable {
    pub const PAGES_MAX: u32 = ANY / PAGE_PATHS;

    pub fn of(pages: Vec<Page>) -> Self {
        let mut table =
            Self { name_bytes: pages.iter().map(|page| page.len()).sum(), pages, ..Self::default() };
        let mut index = Vec::new();
        for number in table.numbers() {
            let keys = table.get(number).into_iter().flat_map(|(_, name)| exact_keys(name));
            index.extend(keys.map(|key| (key, number)));
        }
        index.compact_sort_by_key(|entry| *entry);
        index.shrink_to_fit();
        table.index = index;
        table
    }

    pub fn pages(&self) -> &[Page] {
        &self.pages
    }

    /// About its memory.
    pub fn bytes(&self) -> usize {
        self.name_bytes + size_of_val(&self.index[..]) + 2 * size_of_val(&self.pages[..])
    }

    /// All that may be in use.
    pub fn numbers(&self) -> Range<u32> {
        0..u32::try_from(self.pages.len()).map_or(ANY, |pages| pages * PAGE_PATHS)
    }

    pub fn get(&self, number: u32) -> Option<(Content, &str)> {
        let page = self.pages.get((number / PAGE_PATHS) as usize)?;
        let (content, name) = places(page).nth((number % PAGE_PATHS) as usize)?;
        Some((Content::NAMED.into_iter().find(|known| *known as u8 == content)?, str::from_utf8(name).ok()?))
    }

    pub fn find(&self, content: Content, name: &str) -> Option<u32> {
        self.with_key(exact_keys(name).last()?).find(|number| self.get(*number) == Some((content, name)))
    }

    /// An entry has one of these numbers if a reading has the path. They are sorted. `None` if any reading may have it.
    pub fn numbers_for(&self, path: &Path) -> Option<Vec<u32>> {
        let key = keys_of(certain_name(path)?).last()?;
        Some(self.with_key(key.exact).chain([ANY, key.initial, key.stem]).collect())
    }

    fn with_key(&self, key: u32) -> impl Iterator<Item = u32> {
        let rest = &self.index[self.index.partition_point(|(other, _)| *other < key)..];
        rest.iter().take_while(move |(other, _)| *other == key).map(|(_, number)| *number)
    }

    /// Gives a new path the lowest free number. `None` if all are taken.
    pub fn add(&mut self, content: Content, name: &str) -> Option<u32> {
        let is_full = |page: &Page| places(page).filter(|place| place.0 != 0).count() == PAGE_PATHS as usize;
        self.open_page += self.pages[self.open_page..].iter().take_while(|page| is_full(page)).count();
        let page_number = u32::try_from(self.open_page).ok().filter(|number| *number < Self::PAGES_MAX)?;
        if self.open_page == self.pages.len() {
            self.pages.push(Page::default());
        }

        let old = Arc::clone(&self.pages[self.open_page]);
        let free = places(&old).take_while(|place| place.0 != 0).count();
        let new = [(content as u8, name.as_bytes())];
        let page = page_of(places(&old).take(free).chain(new).chain(places(&old).skip(free + 1)));
        self.name_bytes = self.name_bytes + page.len() - old.len();
        self.pages[self.open_page] = page;

        let number = page_number * PAGE_PATHS + u32::try_from(free).ok()?;
        for key in exact_keys(name) {
            if self.index.len() == self.index.capacity() {
                self.index.reserve_exact(self.index.len() / 8 + 8);
            }
            self.index.insert(self.index.partition_point(|other| *other < (key, number)), (key, number));
        }
        Some(number)
    }

    /// The table without the paths that are not in use, if it has any. `is_used` has a place for each of its numbers.
    pub fn only_used(&self, is_used: &[bool]) -> Option<Self> {
        if self.index.iter().all(|(_, number)| is_used[*number as usize]) {
            return None;
        }
        let used_part = |(page, is_used): (&Page, &[bool])| {
            page_of(
                places(page).zip(is_used).map(|(place, is_used)| if *is_used { place } else { (0, &[][..]) }),
            )
        };
        let mut pages: Vec<Page> =
            self.pages.iter().zip(is_used.chunks(PAGE_PATHS as usize)).map(used_part).collect();
        pages.truncate(pages.iter().rposition(|page| !page.is_empty()).map_or(0, |last| last + 1));
        let index = self.index.iter().copied().filter(|(_, number)| is_used[*number as usize]).collect();
        Some(Self { name_bytes: pages.iter().map(|page| page.len()).sum(), pages, index, open_page: 0 })
    }
}
