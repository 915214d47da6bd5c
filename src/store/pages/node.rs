//! The nodes of redb's trees, and the links between them. All numbers are little-endian.
//!
//! ```text
//! leaf:   1, 0, count n (u16), [n ends of keys (u32)], n ends of values (u32), keys, values
//! branch: 2, 0, count n (u16), 4 bytes, n + 1 checksums, n + 1 references (u64), [n ends of keys (u32)], keys
//! ```
//!
//! Keys of a fixed width have no ends. No table of ours or of redb has values of a fixed width. The keys of child i are
//! above key i - 1 and not above key i. A checksum is XXH3 of 128 bits, up to the node's last key or value.

use std::io;

use twox_hash::XxHash3_128;

use crate::disk::{PAGE, PAGE_BYTES};
use crate::fields::{array_at, u16_at, u32_at, u64_at};

const LEAF: u8 = 1;
const BRANCH: u8 = 2;

/// A region has two to this power of pages.
pub(super) const REGION_ORDER: u32 = 20;
/// The node of the largest reading has 512 MiB.
const ORDER_MAX: u8 = 17;
/// An error of the medium may pass.
const READ_ATTEMPTS: usize = 3;

/// Fills a buffer from an offset of the file.
pub(super) type Read<'a> = &'a dyn Fn(u64, &mut [u8]) -> io::Result<()>;
pub(super) type Checksum = [u8; 16];
/// The width of a table's keys, if it is fixed.
pub(super) type KeyWidth = Option<usize>;

/// Why a node cannot be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    Unreadable,
    /// It is not what its parent says, or lies beyond the end of the file.
    Mismatch,
}

pub(super) fn checksum(bytes: &[u8]) -> Checksum {
    XxHash3_128::oneshot(bytes).to_le_bytes()
}

/// Where a page begins. The header is not numbered.
pub(super) fn offset_of(page: u32) -> u64 {
    (u64::from(page) + 1) * PAGE
}

/// The number of the page at an offset, which is also the count of the pages before it.
pub(super) fn page_at(offset: u64) -> u32 {
    u32::try_from((offset / PAGE).saturating_sub(1)).unwrap_or(u32::MAX)
}

pub(super) fn read_with_retries(read: Read<'_>, offset: u64, out: &mut [u8]) -> io::Result<()> {
    (1..READ_ATTEMPTS).fold(read(offset, out), |result, _| result.or_else(|_| read(offset, out)))
}

pub(super) fn read_bytes(read: Read<'_>, offset: u64, len: usize) -> Result<Vec<u8>, Fault> {
    let mut bytes = vec![0; len];
    match read_with_retries(read, offset, &mut bytes) {
        Ok(()) => Ok(bytes),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(Fault::Mismatch),
        Err(_) => Err(Fault::Unreadable),
    }
}

/// What a parent says of a node, which takes two to the power of `order` pages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Link {
    pub page: u32,
    pub order: u8,
    pub checksum: Checksum,
}

impl Link {
    /// A reference has the node's index in bits 0 to 19, its region in 20 to 39, and its order in 59 to 63.
    pub fn new(reference: u64, checksum: Checksum) -> Option<Self> {
        let order = u8::try_from(reference >> 59).ok().filter(|order| *order <= ORDER_MAX)?;
        let page = reference & 0xff_fff0_0000 | (reference << order) & 0xf_ffff;
        Some(Self { page: page.try_into().ok()?, order, checksum })
    }

    /// Reads the root of a tree: reference, checksum, number of entries (u64).
    pub fn read_root(bytes: &[u8], at: usize) -> Option<Self> {
        Self::new(u64_at(bytes, at)?, array_at(bytes, at + 8)?)
    }

    pub fn to_root(self, entries: u64) -> Vec<u8> {
        [&self.reference().to_le_bytes()[..], &self.checksum, &entries.to_le_bytes()].concat()
    }

    fn reference(self) -> u64 {
        u64::from(self.order) << 59 | u64::from(self.page & !0xf_ffff | (self.page & 0xf_ffff) >> self.order)
    }

    /// The order of a node of so many bytes.
    pub fn order_for(bytes: usize) -> Option<u8> {
        (0..=ORDER_MAX).find(|order| PAGE_BYTES << order >= bytes)
    }

    pub fn offset(self) -> u64 {
        offset_of(self.page)
    }

    pub const fn bytes(self) -> usize {
        PAGE_BYTES << self.order
    }

    pub const fn pages(self) -> std::ops::Range<u32> {
        self.page..self.page.saturating_add(1 << self.order)
    }

    pub fn matches(self, bytes: &[u8], width: KeyWidth) -> bool {
        Node::new(bytes, width).and_then(Node::checksum) == Some(self.checksum)
    }

    /// Reads and verifies the node.
    pub fn load(self, read: Read<'_>, width: KeyWidth) -> Result<Vec<u8>, Fault> {
        let bytes = read_bytes(read, self.offset(), self.bytes())?;
        if self.matches(&bytes, width) { Ok(bytes) } else { Err(Fault::Mismatch) }
    }
}

/// A view of a node's bytes, which need not be sound.
#[derive(Clone, Copy)]
pub(super) struct Node<'b> {
    bytes: &'b [u8],
    width: KeyWidth,
    pub is_leaf: bool,
    /// The number of keys.
    pub count: usize,
    key_ends_at: usize,
    keys_at: usize,
}

impl<'b> Node<'b> {
    pub fn new(bytes: &'b [u8], width: KeyWidth) -> Option<Self> {
        let count = usize::from(u16_at(bytes, 2).filter(|count| *count > 0)?);
        let (is_leaf, key_ends_at, value_ends_bytes) = match *bytes.first()? {
            LEAF => (true, 4, 4 * count),
            BRANCH => (false, 8 + 24 * (count + 1), 0),
            _ => return None,
        };
        let keys_at = key_ends_at + if width.is_none() { 4 * count } else { 0 } + value_ends_bytes;
        Some(Self { bytes, width, is_leaf, count, key_ends_at, keys_at })
    }

    /// Where the first `count` keys end.
    fn keys_end(self, count: usize) -> Option<usize> {
        match (self.width, count) {
            (Some(width), _) => width.checked_mul(count)?.checked_add(self.keys_at),
            (None, 0) => Some(self.keys_at),
            (None, _) => usize_at(self.bytes, self.key_ends_at + 4 * (count - 1)),
        }
    }

    /// Where the first `count` values of a leaf end.
    fn values_end(self, count: usize) -> Option<usize> {
        match count {
            0 => self.keys_end(self.count),
            _ => usize_at(self.bytes, self.keys_at - 4 * self.count + 4 * (count - 1)),
        }
    }

    pub fn end(self) -> Option<usize> {
        if self.is_leaf { self.values_end(self.count) } else { self.keys_end(self.count) }
    }

    pub fn checksum(self) -> Option<Checksum> {
        self.bytes.get(..self.end()?).map(checksum)
    }

    pub fn key(self, index: usize) -> Option<&'b [u8]> {
        self.bytes.get(self.keys_end(index)?..self.keys_end(index + 1)?).filter(|_| index < self.count)
    }

    pub fn entry(self, index: usize) -> Option<(&'b [u8], &'b [u8])> {
        Some((self.key(index)?, self.bytes.get(self.values_end(index)?..self.values_end(index + 1)?)?))
    }

    pub fn entries(self) -> impl Iterator<Item = (&'b [u8], &'b [u8])> {
        (0..self.count).map_while(move |index| self.entry(index))
    }

    pub fn child(self, index: usize) -> Option<Link> {
        let reference = u64_at(self.bytes, 8 + 16 * (self.count + 1) + 8 * index)?;
        Link::new(reference, array_at(self.bytes, 8 + 16 * index)?)
    }

    pub fn children(self) -> impl Iterator<Item = Link> {
        (0..=self.count).map_while(move |index| self.child(index))
    }

    /// The number of keys below `key`. In a branch that is the index of the child for it.
    pub fn position(self, key: &[u8]) -> usize {
        // The only keys of a fixed width that are searched for are integers.
        let is_below = |own: &[u8]| match self.width {
            Some(_) => u64_at(own, 0) < u64_at(key, 0),
            None => own < key,
        };
        let (mut low, mut high) = (0, self.count);
        while low < high {
            let middle = low.midpoint(high);
            if self.key(middle).is_some_and(is_below) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

pub(super) fn usize_at(bytes: &[u8], at: usize) -> Option<usize> {
    u32_at(bytes, at)?.try_into().ok()
}

pub(super) fn put_u32(out: &mut Vec<u8>, number: usize) {
    out.extend(u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
}

/// Appends the offsets at which the parts will end, except for the first `without_end` parts, and then the parts.
pub(super) fn put_parts(out: &mut Vec<u8>, parts: &[&[u8]], without_end: usize) {
    let mut end = out.len() + 4 * (parts.len() - without_end);
    for (index, part) in parts.iter().enumerate() {
        end += part.len();
        if index >= without_end {
            put_u32(out, end);
        }
    }
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

fn head(node_type: u8, count: usize) -> Vec<u8> {
    [[node_type, 0], u16::try_from(count).unwrap_or(u16::MAX).to_le_bytes()].concat()
}

pub(super) fn leaf(entries: &[(Vec<u8>, Vec<u8>)], width: KeyWidth) -> Vec<u8> {
    let mut out = head(LEAF, entries.len());
    let keys = entries.iter().map(|(key, _)| &key[..]);
    let parts: Vec<&[u8]> = keys.chain(entries.iter().map(|(_, value)| &value[..])).collect();
    put_parts(&mut out, &parts, if width.is_some() { entries.len() } else { 0 });
    out
}

/// A node on its way into a new branch.
#[derive(Debug)]
pub(super) struct Child {
    pub link: Link,
    /// No key in it is above this one. The last node of a tree needs none.
    pub through: Box<[u8]>,
}

/// A branch of at least two children, for keys without a fixed width.
pub(super) fn branch(children: &[Child]) -> Vec<u8> {
    let keys: Vec<&[u8]> = children.iter().take(children.len() - 1).map(|child| &*child.through).collect();
    let mut out = head(BRANCH, keys.len());
    out.extend([0; 4]);
    out.extend(children.iter().flat_map(|child| child.link.checksum));
    out.extend(children.iter().flat_map(|child| child.link.reference().to_le_bytes()));
    put_parts(&mut out, &keys, 0);
    out
}
