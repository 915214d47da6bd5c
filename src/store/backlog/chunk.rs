//! A chunk: rows that moved out of the window together, and the bytes that they are in `backlog.redb`.
//!
//! This file owns the form of a chunk's parts, and the requests and answers about chunks. `backlog` owns the
//! file, and the broker the content of a summary.
//!
//! A part, little-endian. The first part's payload begins with the summary, as its length (u32) and its
//! bytes; then, and in all other parts, follow whole row pieces (layout: `row`), keys ascending over all
//! parts.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 4 | magic `GWBC` |
//! | 4 | 1 | format version, 1 |
//! | 5 | 1 | zero |
//! | 6 | 2 | index of this part |
//! | 8 | 2 | parts of the chunk |
//! | 10 | 2 | zero |
//! | 12 | 8 | number of the chunk |
//! | 20 | 4 | payload bytes |
//! | 24 | 4 | CRC-32 of bytes 0 to 23 and the payload |
//! | 28 | | payload |

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use gatewayd_base::ids::{ChunkNumber, RowKey};

use crate::batch::RowSpan;
use crate::fields::{u16_at, u32_at, u64_at};
use crate::room::BacklogSpace;
pub use crate::row::PIECE_HEADER_BYTES;
use crate::row::{Assembled, Assembler, Piece};

/// Bytes of a part at most: with redb's overhead for a leaf of one entry it fills a run of sixteen pages.
pub(crate) const PART_BYTES_MAX: usize = 65_536 - 64;

/// Bytes of encoded rows that make a chunk of one part, its summary being short.
pub const CHUNK_BYTES: usize = PART_BYTES_MAX - 512;

/// Bytes before a part's payload.
pub(crate) const PART_HEADER_BYTES: usize = 28;

/// Newest format of a part that is read, and the one that is written.
pub(crate) const PART_VERSION: u8 = 1;

const MAGIC: [u8; 4] = *b"GWBC";

/// Rows that are to become a chunk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChunkPlan {
    pub number: ChunkNumber,
    /// The broker's summary of the chunk, which a start hands back. The store does not interpret it.
    pub summary: Vec<u8>,
    /// Rows of the window, keys ascending. A span without pieces stands for all rows of the chunk whose number
    /// is its key.
    pub rows: Vec<RowSpan>,
}

impl ChunkPlan {
    /// A plan that copies the rows of other chunks, whose keys ascend from one to the next. Those chunks stay.
    pub fn merging(
        number: ChunkNumber,
        summary: Vec<u8>,
        sources: impl Iterator<Item = ChunkNumber>,
    ) -> Self {
        let rows = sources.map(|source| RowSpan { key: RowKey(source.0), pieces: 0 }).collect();
        Self { number, summary, rows }
    }

    /// The chunks that a plan of [`ChunkPlan::merging`] copies. `None` for a plan of rows of the window.
    pub(crate) fn sources(&self) -> Option<impl Iterator<Item = ChunkNumber>> {
        let merges = self.rows.first().is_some_and(|span| span.pieces == 0);
        merges.then(|| self.rows.iter().map(|span| ChunkNumber(span.key.0)))
    }
}

/// Changes of the backlog that are made in one synced step.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BacklogChange {
    pub add: Vec<ChunkPlan>,
    /// New summaries of chunks that are there.
    pub restate: Vec<(ChunkNumber, Vec<u8>)>,
    pub remove: Vec<ChunkNumber>,
    /// The file then gives its unused blocks back to the file system, with those of the removed chunks.
    pub releases: bool,
}

impl BacklogChange {
    /// True when it changes nothing.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.add.is_empty() && self.restate.is_empty() && self.remove.is_empty() && !self.releases
    }
}

/// The outcome of a change, which is on flash.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BacklogChanged {
    /// Chunks that were added, with what each takes of the quota. A plan with a row that the window does not
    /// hold any more, or that does not verify, is left out.
    pub added: Vec<(ChunkNumber, u64)>,
    /// Bytes handed to the disk.
    pub bytes_written: u64,
    /// Above 0 when no chunk was added for want of room: about so much must be removed first. The rest of the
    /// change is made.
    pub lacking_bytes: u64,
    /// The file is being compacted, a step with each change. An empty change will do.
    pub compacting: bool,
    /// `None` when the disk cannot be measured.
    pub space: Option<BacklogSpace>,
}

/// A request for rows of a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChunkRead {
    pub number: ChunkNumber,
    /// The first key that is wanted.
    pub from: RowKey,
    /// Rows are read until they have so many bytes; at least one is.
    pub bytes_max: usize,
}

/// Rows of a chunk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChunkRows {
    /// The span, kind and body of each row, keys ascending.
    pub rows: Vec<(RowSpan, u8, Vec<u8>)>,
    /// Where to go on; `None` at the end of the chunk.
    pub next: Option<RowKey>,
    /// Part of the chunk did not verify or is not there, so rows may be missing.
    pub damaged: bool,
}

/// A chunk ready to be written.
#[derive(Debug)]
pub(crate) struct NewChunk {
    pub(super) number: ChunkNumber,
    pub(super) summary: Vec<u8>,
    /// The encoded parts.
    pub(super) parts: Vec<Vec<u8>>,
    /// The highest key in them.
    pub(super) last: RowKey,
}

impl NewChunk {
    /// The planned chunk of these pieces. `None` when it has more parts than there are numbers for, so that its
    /// rows stay where they are.
    pub(super) fn of(plan: &ChunkPlan, pieces: &[impl AsRef<[u8]>], last: RowKey) -> Option<Self> {
        let parts = encode(plan.number, &plan.summary, pieces)?;
        Some(Self { number: plan.number, summary: plan.summary.clone(), parts, last })
    }
}

/// A part, read in place.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartView<'a> {
    pub(crate) number: ChunkNumber,
    pub(crate) index: u16,
    pub(crate) parts: u16,
    payload: &'a [u8],
}

impl<'a> PartView<'a> {
    /// Reads a part. `None` when it does not verify.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        if bytes.first_chunk::<4>() != Some(&MAGIC) || *bytes.get(4)? != PART_VERSION {
            return None;
        }
        let payload = bytes.get(PART_HEADER_BYTES..)?;
        if payload.len() != usize::try_from(u32_at(bytes, 20)?).ok()? {
            return None;
        }
        if crc(bytes.get(..24)?, payload) != u32_at(bytes, 24)? {
            return None;
        }
        Some(Self {
            number: ChunkNumber(u64_at(bytes, 12)?),
            index: u16_at(bytes, 6)?,
            parts: u16_at(bytes, 8)?,
            payload,
        })
    }

    /// The summary that the chunk was made with. `None` when this is not the first part.
    pub(crate) fn summary(&self) -> Option<&'a [u8]> {
        if self.index != 0 {
            return None;
        }
        let len = usize::try_from(u32_at(self.payload, 0)?).ok()?;
        self.payload.get(4..)?.get(..len)
    }

    /// The row pieces.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = Piece<'a>> + use<'a> {
        self.encoded_pieces().map(|(piece, _)| piece)
    }

    /// The row pieces, each with its bytes.
    pub(crate) fn encoded_pieces(&self) -> impl Iterator<Item = (Piece<'a>, &'a [u8])> + use<'a> {
        let skipped = self.summary().map_or(0, |summary| summary.len().saturating_add(4));
        let mut rest = self.payload.get(skipped..).unwrap_or_default();
        std::iter::from_fn(move || {
            let piece = Piece::read(rest)?;
            let (bytes, behind) = rest.split_at_checked(piece.len)?;
            rest = behind;
            Some((piece, bytes))
        })
    }
}

/// The parts of a chunk of these encoded pieces. `None` when there are too many.
pub(crate) fn encode(
    number: ChunkNumber,
    summary: &[u8],
    pieces: &[impl AsRef<[u8]>],
) -> Option<Vec<Vec<u8>>> {
    let mut bytes_left: usize = pieces.iter().map(|piece| piece.as_ref().len()).sum();
    let mut parts = Vec::new();
    let mut part = begin_part(bytes_left.saturating_add(summary.len()).saturating_add(4));
    part.extend_from_slice(&u32::try_from(summary.len()).ok()?.to_le_bytes());
    part.extend_from_slice(summary);
    for piece in pieces.iter().map(AsRef::as_ref) {
        if part.len().saturating_add(piece.len()) > PART_BYTES_MAX {
            parts.push(std::mem::replace(&mut part, begin_part(bytes_left)));
        }
        part.extend_from_slice(piece);
        bytes_left = bytes_left.saturating_sub(piece.len());
    }
    parts.push(part);
    let count = u16::try_from(parts.len()).ok()?;
    for (index, part) in (0..count).zip(&mut parts) {
        let (blank, payload) = part.split_at_mut_checked(PART_HEADER_BYTES)?;
        let mut header = Vec::with_capacity(PART_HEADER_BYTES);
        header.extend_from_slice(&MAGIC);
        header.extend_from_slice(&[PART_VERSION, 0]);
        header.extend_from_slice(&index.to_le_bytes());
        header.extend_from_slice(&count.to_le_bytes());
        header.extend_from_slice(&[0, 0]);
        header.extend_from_slice(&number.0.to_le_bytes());
        header.extend_from_slice(&u32::try_from(payload.len()).ok()?.to_le_bytes());
        header.extend_from_slice(&crc(&header, payload).to_le_bytes());
        blank.copy_from_slice(&header);
    }
    Some(parts)
}

/// A blank header, with room for as much of the remaining payload as a part takes.
fn begin_part(payload_bytes: usize) -> Vec<u8> {
    let mut part = Vec::with_capacity(PART_HEADER_BYTES.saturating_add(payload_bytes).min(PART_BYTES_MAX));
    part.extend_from_slice(&[0; PART_HEADER_BYTES]);
    part
}

/// Takes rows out of a chunk's parts until there are enough.
#[derive(Debug)]
pub(crate) struct RowReader {
    read: ChunkRead,
    bytes: usize,
    assembler: Assembler,
    pub(crate) found: ChunkRows,
}

impl RowReader {
    pub(crate) fn new(read: ChunkRead) -> Self {
        Self { read, bytes: 0, assembler: Assembler::default(), found: ChunkRows::default() }
    }

    /// Takes the next part. False when there is enough.
    pub(crate) fn take(&mut self, part: &PartView<'_>) -> bool {
        for piece in part.pieces() {
            let (assembled, broken) = self.assembler.push(&piece);
            self.found.damaged |= broken.is_some();
            let (span, kind, body) = match assembled {
                Assembled::Single(span, ..) if span.key < self.read.from => continue,
                Assembled::Single(span, kind, body) => (span, kind, body.to_vec()),
                Assembled::Whole(span, kind, body) => (span, kind, body),
                Assembled::Nothing => continue,
                Assembled::Orphan => {
                    self.found.damaged = true;
                    continue;
                }
            };
            if span.key < self.read.from {
                continue;
            }
            if self.bytes >= self.read.bytes_max && !self.found.rows.is_empty() {
                self.found.next = Some(span.key);
                return false;
            }
            self.bytes = self.bytes.saturating_add(body.len());
            self.found.rows.push((span, kind, body));
        }
        true
    }

    /// Skips a part that is missing or does not verify.
    pub(crate) fn skip(&mut self) {
        self.found.damaged = true;
        // A row that lies across it is lost.
        self.assembler = Assembler::default();
    }

    /// The rows that were found in the parts taken so far.
    pub(crate) fn finish(mut self) -> ChunkRows {
        self.found.damaged |= self.found.next.is_none() && self.assembler.give_up().is_some();
        self.found
    }
}

/// The bytes that a value of `len` bytes takes of the file. Single pages are shared and at worst half full; a
/// longer value has a run of pages whose number is a power of two.
pub(crate) fn charge(len: usize) -> u64 {
    const PAGE: u64 = crate::disk::PAGE;
    let len = len as u64;
    if len <= PAGE / 4 {
        return len.saturating_mul(2).saturating_add(32);
    }
    let pages = len.saturating_add(32).div_ceil(PAGE);
    pages.checked_next_power_of_two().unwrap_or(pages).saturating_mul(PAGE)
}

fn crc(header: &[u8], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(header);
    hasher.update(payload);
    hasher.finalize()
}

#[cfg(test)]
#[expect(
    clippy::indexing_slicing,
    clippy::arithmetic_side_effects,
    reason = "a panic is what a wrong test should do"
)]
mod tests {
    use super::*;
    use crate::row;

    fn pieces(count: u64, len: usize) -> Vec<Vec<u8>> {
        (1..=count).map(|key| row::encode(1, RowKey(key * 3), 0, 1, &vec![7; len])).collect()
    }

    fn read(parts: &[Vec<u8>], from: u64, bytes_max: usize) -> ChunkRows {
        let mut reader = RowReader::new(ChunkRead { number: ChunkNumber(9), from: RowKey(from), bytes_max });
        for part in parts {
            match PartView::read(part) {
                Some(view) if !reader.take(&view) => break,
                Some(_) => {}
                None => reader.skip(),
            }
        }
        reader.finish()
    }

    #[test]
    fn rows_come_back_in_steps_from_any_key() {
        let parts = encode(ChunkNumber(9), b"summary", &pieces(1000, 200)).unwrap();
        assert!(parts.len() > 1 && parts.iter().all(|part| part.len() <= PART_BYTES_MAX));
        assert_eq!(PartView::read(&parts[0]).unwrap().summary(), Some(&b"summary"[..]));
        let (mut from, mut keys) = (0, Vec::new());
        loop {
            let found = read(&parts, from, 10_000);
            assert!(!found.damaged && found.rows.len() == 50);
            keys.extend(found.rows.iter().map(|(span, ..)| span.key.0));
            let Some(next) = found.next else { break };
            from = next.0;
        }
        assert_eq!(keys, (1..=1000).map(|key| key * 3).collect::<Vec<_>>());
    }

    #[test]
    fn a_damaged_part_costs_its_rows_only() {
        let mut parts = encode(ChunkNumber(9), b"", &pieces(1000, 200)).unwrap();
        let whole = read(&parts, 0, usize::MAX).rows.len();
        parts[1][5000] ^= 1;
        let found = read(&parts, 0, usize::MAX);
        assert!(found.damaged && found.rows.len() < whole && found.rows.len() > whole / 2);
    }
}
