//! The first stage of a salvage: a walk that divides the table into sound parts and holes.
//!
//! It reads all branches, which are about a hundredth of the file, and only the leaves that are in doubt.

use super::allocator::PageSet;
use super::header::Table;
use super::node::{self, Child, Fault, Link, Node, Read};
use super::walk::{DEPTH_MAX, KeyRange};

/// So many nodes are searched for a flipped bit. Each page of one takes 32 768 checksums.
const CORRECTIONS_MAX: u32 = 16;
/// One such search counts as much as reading so many bytes.
const CORRECTION_COST_BYTES: u64 = 2 << 20;

/// A run of the table's keys.
#[derive(Debug)]
pub(super) enum Part {
    /// A sound branch whose children are leaves.
    Branch(Child),
    Leaf(Child),
    /// A leaf with its flipped bit put right, and its upper bound.
    Corrected(Vec<u8>, Box<[u8]>),
    /// The keys of a bad node, and its depth. The list of tables has depth 0.
    Hole(KeyRange, u8),
}

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The next node is last.
    unread: Vec<(Link, KeyRange, u8)>,
    /// In the order of their keys.
    pub parts: Vec<Part>,
    /// The pages of all nodes that were reached.
    pub reached: PageSet,
    /// The pages of the sound parts.
    pub kept: PageSet,
    pub bad: Vec<(Link, Fault)>,
    /// The number of entries that the table had.
    pub entries: u64,
    leaf_depth: Option<u8>,
    corrections: u32,
}

impl Survey {
    pub fn of(list: Option<Link>) -> Self {
        Self { unread: list.map(|list| (list, KeyRange::ALL, 0)).into_iter().collect(), ..Self::default() }
    }

    /// The result for a file without a usable root.
    pub fn of_nothing() -> Self {
        Self { parts: vec![Part::Hole(KeyRange::ALL, 0)], ..Self::default() }
    }

    pub fn has_holes(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Hole(..)))
    }

    /// Whether a hole at this depth may have had sound leaves below it.
    pub fn is_above_leaves(&self, depth: u8) -> bool {
        self.leaf_depth != Some(depth)
    }

    pub fn has_orphans(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Hole(_, depth) if self.is_above_leaves(*depth)))
    }

    /// Visits one node. Returns its cost beside the reads in bytes, or `None` at the end.
    pub fn advance(&mut self, read: Read<'_>, is_doubted: &dyn Fn(Link) -> bool) -> Option<u64> {
        let (link, keys, depth) = self.unread.pop()?;
        let corrections = self.corrections;
        self.reached.insert(link.pages());
        let loaded = link.load(read, None);
        let is_sound = loaded.is_ok();
        let bytes = loaded.or_else(|fault| {
            self.bad.push((link, fault));
            (fault == Fault::Mismatch).then(|| self.corrected(read, link)).flatten().ok_or(fault)
        });
        let through: Box<[u8]> = keys.through.as_deref().unwrap_or_default().into();
        let is_whole = |node: Node<'_>| {
            is_sound && node.children().all(|leaf| !is_doubted(leaf) || leaf.load(read, None).is_ok())
        };

        match bytes.as_ref().ok().and_then(|bytes| Node::new(bytes, None)).filter(|_| depth < DEPTH_MAX) {
            None => self.parts.push(Part::Hole(keys, depth)),
            Some(list) if depth == 0 => {
                if let Some(table) =
                    list.entry(0).and_then(|(name, definition)| Table::read(name, definition))
                {
                    self.entries = table.entries;
                    self.unread.push((table.root, keys, 1));
                }
            }
            Some(leaf) if leaf.is_leaf && is_sound => {
                self.leaf_depth = Some(depth);
                self.kept.insert(link.pages());
                self.parts.push(Part::Leaf(Child { link, through }));
            }
            Some(leaf) if leaf.is_leaf => {
                self.leaf_depth = Some(depth);
                self.parts.push(Part::Corrected(bytes.unwrap_or_default(), through));
            }
            Some(branch) if self.leaf_depth == Some(depth + 1) && is_whole(branch) => {
                for node in branch.children().chain([link]) {
                    self.kept.insert(node.pages());
                    self.reached.insert(node.pages());
                }
                self.parts.push(Part::Branch(Child { link, through }));
            }
            Some(branch) => {
                for index in (0..=branch.count).rev() {
                    let after =
                        index.checked_sub(1).map_or(keys.after.as_deref(), |before| branch.key(before));
                    let through = branch.key(index).or(keys.through.as_deref());
                    let keys = KeyRange { after: after.map(Vec::from), through: through.map(Vec::from) };
                    self.unread.extend(branch.child(index).map(|child| (child, keys, depth + 1)));
                }
            }
        }
        Some(u64::from(self.corrections - corrections) * CORRECTION_COST_BYTES)
    }

    /// The node as it was written, if one bit of it has flipped. The checksum has 128 bits, so no wrong guess matches.
    fn corrected(&mut self, read: Read<'_>, link: Link) -> Option<Vec<u8>> {
        if link.order > 1 || self.corrections == CORRECTIONS_MAX {
            return None;
        }
        let mut bytes = node::read_bytes(read, link.offset(), link.bytes()).ok()?;
        // Without the head of a node, the bit can only be in that head.
        let has_head = Node::new(&bytes, None).is_some();
        self.corrections += u32::from(has_head);
        for bit in 0..8 * if has_head { bytes.len() } else { 4 } {
            bytes[bit / 8] ^= 1 << (bit % 8);
            if link.matches(&bytes, None) {
                return Some(bytes);
            }
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        None
    }
}
