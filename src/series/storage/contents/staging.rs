//! The staging log: one block for each flush, with the new readings of all series that it did not pack.
//!
//! Packing a series rewrites at least a page, so with thousands of series each has to wait until there is
//! enough of it. Its readings are *staged* meanwhile: in memory, and in this log for the next start. The series
//! that has waited longest is packed first, and a block is removed when none of its series waits any more.
//!
//! ```text
//! piece: CRC-32 of what follows (4 bytes LE), then entries up to the end
//! entry: series - series before (LEB128), bytes of its run so far (LEB128), `staged` records (bytes)
//! census: transaction, staged readings, their earliest and their latest time, readings in chunks (LEB128 each)
//! ```
//!
//! A block is cut into pieces that fill a page each. A run whose offsets lie below its series' extent has been
//! packed, so packing changes nothing in the log.

use std::collections::{BTreeSet, VecDeque};

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_store::StoreError;

use crate::encoding::chunk;
use crate::encoding::staged::Staged;
use crate::storage::file::database::{Rows, get, put, remove};
use crate::storage::records::keys;
use crate::storage::records::registry::{Registry, SeriesId};

/// The most bytes of the log. A start reads all of them, and memory holds about half.
const LOG_BYTES_MAX: u64 = 10 << 20;
/// In a small file the log has at most the usable bytes divided by this.
const LOG_SHARE: u64 = 8;
/// So many staged readings pay for packing one series, unless the log is too short for that many of each.
const READINGS_PER_PACKING: u64 = 256;

const CRC_BYTES: usize = 4;
/// The most bytes of an entry before its records.
const ENTRY_HEAD_BYTES_MAX: usize = 11;

/// The blocks in the file, and the series that have readings in them.
#[derive(Debug, Default)]
pub(crate) struct StagingLog {
    /// The oldest block is first.
    blocks: VecDeque<Block>,
    /// Each series that has staged readings, after the number of the block with the first of them.
    waiting: BTreeSet<(u64, SeriesId)>,
    bytes: u64,
    /// The staged readings of all series.
    readings: u64,
    /// The packing that was paid for and is not done yet, counted in readings.
    credit: u64,
    /// Keys of pieces that do not verify. The next transaction sets them aside.
    pub damaged: Vec<Vec<u8>>,
}

#[derive(Clone, Copy, Debug)]
struct Block {
    /// The number of the transaction that wrote it.
    number: u64,
    pieces: u32,
    bytes: u64,
    /// The times of the runs that it continues lie within these.
    times: (i64, i64),
}

/// The bounds of no time at all.
const NO_TIMES: (i64, i64) = (i64::MAX, i64::MIN);

fn widened(one: (i64, i64), other: (i64, i64)) -> (i64, i64) {
    (one.0.min(other.0), one.1.max(other.1))
}

/// What the log holds after a transaction. It tells what a lost piece has cost.
pub(crate) struct Census {
    pub transaction: u64,
    pub readings: u64,
    pub times: (i64, i64),
    /// The sum of all extents.
    pub packed_readings: u64,
    /// The transaction has kept the records of the catalogue true.
    pub has_catalogue: bool,
}

/// The catalogue of version 1 had skeletons in place of paths, and is rebuilt.
const CATALOGUE_VERSION: u64 = 2;

impl Census {
    pub fn read(record: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(record);
        let mut next = || reader.integer();
        Some(Self {
            transaction: next()?,
            readings: next()?,
            times: (next()?.cast_signed(), next()?.cast_signed()),
            packed_readings: next()?,
            has_catalogue: next() == Some(CATALOGUE_VERSION),
        })
    }
}

/// The changes that one transaction makes to the log.
#[derive(Debug, Default)]
pub(crate) struct LogChange {
    /// The series whose staged readings were packed.
    pub packed: BTreeSet<SeriesId>,
    /// How many series were packed on credit.
    paid: u64,
    /// The series of the new block, ascending.
    staged: Vec<SeriesId>,
    pieces: Vec<Vec<u8>>,
    /// The readings of the new block, and the bounds of their times.
    readings: u64,
    times: Option<(i64, i64)>,
    /// How many of the oldest blocks were removed.
    removed_blocks: usize,
}

/// The bytes that the log may have in a file with this many usable ones.
pub(crate) fn log_bytes_max(usable_bytes: u64) -> u64 {
    LOG_BYTES_MAX.min(usable_bytes / LOG_SHARE)
}

impl StagingLog {
    /// The bytes that the log takes in the file.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub const fn readings(&self) -> u64 {
        self.readings
    }

    /// The number of the newest block; 0 without one.
    pub fn last_block(&self) -> u64 {
        self.blocks.back().map_or(0, |block| block.number)
    }

    /// The stored [`Census`] for a change that is written.
    pub fn census(
        &self,
        registry: &Registry,
        number: u64,
        change: &LogChange,
        packed_readings: u64,
        has_catalogue: bool,
    ) -> Vec<u8> {
        let packed = change.packed.iter().filter_map(|id| registry.get(*id));
        let packed: u64 = packed.map(|series| u64::from(series.staged.readings)).sum();
        let kept = self.blocks.iter().skip(change.removed_blocks).map(|block| block.times);
        let (first, last) = kept.chain(change.times).reduce(widened).unwrap_or_default();
        let readings = self.readings.saturating_sub(packed) + change.readings;
        let mut record = Vec::new();
        for integer in [number, readings, first.cast_unsigned(), last.cast_unsigned(), packed_readings] {
            put_integer(&mut record, integer);
        }
        put_integer(&mut record, if has_catalogue { CATALOGUE_VERSION } else { 0 });
        record
    }

    /// The series that have staged readings. The one that has waited longest is first.
    pub fn waiting(&self) -> impl ExactSizeIterator<Item = SeriesId> {
        self.waiting.iter().map(|(_, id)| *id)
    }

    /// The series whose turn it is to be packed: those that are paid for, and those that keep the log longer
    /// than `bytes_max`.
    pub fn due(&self, change: &mut LogChange, bytes_max: u64) -> BTreeSet<SeriesId> {
        let mut bytes = 0;
        let first_beyond = self.blocks.iter().rev().find(|block| {
            bytes += block.bytes;
            bytes > bytes_max
        });
        let paid = self.credit / READINGS_PER_PACKING;
        change.paid = paid;
        let is_due = |(turn, (number, _)): &(u64, &(u64, SeriesId))| {
            *turn < paid || first_beyond.is_some_and(|block| *number <= block.number)
        };
        (0..).zip(&self.waiting).take_while(is_due).map(|(_, (_, id))| *id).collect()
    }

    /// Writes the new block, and removes those that no series needs any more.
    pub fn write(&self, rows: &mut Rows<'_>, number: u64, change: &mut LogChange) -> Result<(), StoreError> {
        for key in &self.damaged {
            if let Some(piece) = get(rows, key)? {
                remove(rows, key)?;
                put(rows, &keys::damaged(key), &piece)?;
            }
        }
        let oldest = self.waiting.iter().find(|(_, id)| !change.packed.contains(id));
        let needed = oldest.map_or(number, |(number, _)| *number);
        for block in self.blocks.iter().take_while(|block| block.number < needed) {
            (0..block.pieces).try_for_each(|piece| remove(rows, &keys::piece(block.number, piece)))?;
            change.removed_blocks += 1;
        }
        for (at, piece) in (0..).zip(&mut change.pieces) {
            let crc = crc32fast::hash(&piece[CRC_BYTES..]);
            piece[..CRC_BYTES].copy_from_slice(&crc.to_le_bytes());
            put(rows, &keys::piece(number, at), piece)?;
        }
        Ok(())
    }

    /// Lets memory follow a transaction that is synced.
    pub fn adopt(&mut self, registry: &mut Registry, number: u64, change: &LogChange, bytes_max: u64) {
        self.damaged.clear();
        for id in &change.packed {
            self.end_run(registry, *id);
        }
        self.bytes -= self.blocks.drain(..change.removed_blocks).map(|block| block.bytes).sum::<u64>();
        let before = self.bytes;
        let mut readings = 0;
        for (at, piece) in (0..).zip(&change.pieces) {
            self.count_piece(number, at, piece.len());
            readings += self.take_entries(registry, number, &piece[CRC_BYTES..], &|_| true);
        }
        // Every series must have had its turn before the log is full, and an eighth is to spare.
        let of_room = READINGS_PER_PACKING * self.waiting.len() as u64 * (self.bytes - before);
        self.credit -= change.paid * READINGS_PER_PACKING;
        self.credit += readings.max(of_room / (bytes_max - bytes_max / 8));
    }

    /// Takes a piece from the file; they must come in order. `is_stored` tells the series that the file knows.
    pub fn load(
        &mut self,
        registry: &mut Registry,
        key: &[u8],
        piece: &[u8],
        is_stored: &dyn Fn(SeriesId) -> bool,
    ) {
        let Some(((number, at), entries)) = keys::read_piece(key).zip(verified(piece)) else {
            self.damaged.push(key.to_vec());
            return;
        };
        self.count_piece(number, at, piece.len());
        self.take_entries(registry, number, entries, is_stored);
    }

    /// Forgets all blocks and all staged readings, so that they can be loaded again.
    pub fn clear(&mut self, registry: &mut Registry) {
        while let Some((_, id)) = self.waiting.pop_first() {
            self.end_run(registry, id);
        }
        *self = Self { credit: self.credit, ..Self::default() };
    }

    fn count_piece(&mut self, number: u64, at: u32, len: usize) {
        if self.blocks.back().is_none_or(|last| last.number != number) {
            self.blocks.push_back(Block { number, pieces: 0, bytes: 0, times: NO_TIMES });
        }
        // redb gives a value that is larger than a page the next power of two.
        let bytes = if len > chunk::BYTES_MAX { len.next_power_of_two().max(8192) } else { len } as u64;
        let block = self.blocks.back_mut().expect("one was just added");
        block.pieces = at.saturating_add(1);
        block.bytes += bytes;
        self.bytes += bytes;
    }

    /// Adds the entries of a piece to their series. Returns the number of their readings.
    fn take_entries(
        &mut self,
        registry: &mut Registry,
        number: u64,
        entries: &[u8],
        is_stored: &dyn Fn(SeriesId) -> bool,
    ) -> u64 {
        let mut reader = Reader::new(entries);
        let mut id = SeriesId(0);
        let mut readings = 0;
        while let Some(((step, position), records)) =
            reader.integer32().zip(reader.integer()).zip(reader.bytes())
        {
            id.0 = id.0.saturating_add(step);
            // A new series must not get the number of one that has ended, whose entries would pass for its own.
            registry.reserve(id);
            if position == 0 {
                self.end_run(registry, id);
            }
            if !is_stored(id) {
                continue;
            }
            let Some(series) = registry.get_mut(id) else { continue };
            let continues = position == series.staged.bytes() as u64;
            if !continues || (position == 0 && Staged::first_offset(records) < Some(series.extent.offset_end))
            {
                continue;
            }
            let appended = u64::from(series.staged.append(records));
            readings += appended;
            self.readings += appended;
            if let Some(block) = self.blocks.back_mut() {
                block.times = widened(block.times, series.staged.times);
            }
            series.newest.take_if(|newest| newest.time < series.staged.times.1);
            if position == 0 {
                series.staged_since = number;
                self.waiting.insert((number, id));
            }
        }
        readings
    }

    fn end_run(&mut self, registry: &mut Registry, id: SeriesId) {
        if let Some(series) = registry.get_mut(id).filter(|series| !series.staged.is_empty()) {
            self.readings = self.readings.saturating_sub(series.staged.readings.into());
            series.staged = Staged::default();
            self.waiting.remove(&(series.staged_since, id));
        }
    }
}

impl LogChange {
    /// Adds records to the new block. The series must come in ascending order.
    pub fn stage(&mut self, id: SeriesId, staged: &Staged, records: &[u8]) {
        let fits = |piece: &Vec<u8>| piece.len() + ENTRY_HEAD_BYTES_MAX + records.len() <= chunk::BYTES_MAX;
        let mut before = self.staged.last().map_or(0, |before| before.0);
        if !self.pieces.last().is_some_and(fits) {
            let mut piece = Vec::with_capacity(chunk::BYTES_MAX);
            piece.resize(CRC_BYTES, 0);
            self.pieces.push(piece);
            before = 0;
        }
        let piece = self.pieces.last_mut().expect("one was just added");
        put_integer(piece, (id.0 - before).into());
        put_integer(piece, staged.bytes() as u64);
        put_bytes(piece, records);
        self.staged.push(id);
    }

    /// Counts a reading of the new block.
    pub fn count(&mut self, time: i64) {
        self.readings += 1;
        self.times = Some(widened(self.times.unwrap_or(NO_TIMES), (time, time)));
    }

    /// True when a series has staged readings after this change.
    pub fn leaves_staged(&self, id: SeriesId, staged: &Staged) -> bool {
        self.staged.binary_search(&id).is_ok() || !(staged.is_empty() || self.packed.contains(&id))
    }
}

/// The entries of a piece; `None` when it is damaged.
pub(crate) fn verified(piece: &[u8]) -> Option<&[u8]> {
    let (crc, entries) = piece.split_first_chunk::<CRC_BYTES>()?;
    (*crc == crc32fast::hash(entries).to_le_bytes()).then_some(entries)
}
