//! The overlay: the rows added and removed since the last apply, which the journal holds and the row log does
//! not yet.
//!
//! Bounded by the journal's size: the rows of a batch share an allocation, which goes when the last of them
//! goes, at the latest with the next apply. A row that is added and removed between two applies never reaches
//! the row log.

use std::collections::BTreeMap;

use gatewayd_base::ids::{BatchNumber, RowKey};

use crate::batch::{Batch, RowSpan};
use crate::row::{Piece, charge, fragments};

/// Deletes of applied rows that wait at most; more of them call for an apply, so that memory stays bounded.
pub(crate) const DELETES_MAX: usize = 65_536;

/// Additions and removals that wait to be applied to the row log.
#[derive(Debug, Default)]
pub(crate) struct Overlay {
    batches: BTreeMap<BatchNumber, BatchPieces>,
    deletes: BTreeMap<RowKey, u16>,
    charged: u64,
    min_live_key: Option<RowKey>,
}

/// The pieces that are left of one batch. Its keys have no gaps, so each piece stands at the index of its key.
#[derive(Debug, Default)]
struct BatchPieces {
    by_index: Vec<Option<Extent>>,
    /// The pieces, one after the other. Those that were removed are still among them.
    bytes: Vec<u8>,
    count: usize,
}

/// Where a piece lies among the bytes of its batch. It has the charge too, so that a removal does not read the piece.
#[derive(Clone, Copy, Debug)]
struct Extent {
    start: u32,
    len: u32,
    charge: u16,
}

impl BatchPieces {
    /// Adds a piece, and brings the overlay's sum of charges up to date.
    fn insert(&mut self, key: RowKey, piece: &[u8], charged: &mut u64) {
        let narrow = |bytes| u32::try_from(bytes).expect("a batch has at most 65 536 pieces of a page each");
        let charge = u16::try_from(charge(piece)).expect("a piece is charged at most a page");
        let extent = Extent { start: narrow(self.bytes.len()), len: narrow(piece.len()), charge };
        self.bytes.extend_from_slice(piece);
        *charged += u64::from(charge);
        let index = usize::from(key.index());
        if self.by_index.len() <= index {
            self.by_index.resize(index + 1, None);
        }
        match self.by_index[index].replace(extent) {
            Some(old) => *charged -= u64::from(old.charge),
            None => self.count += 1,
        }
    }

    fn piece(&self, extent: Extent) -> &[u8] {
        &self.bytes[extent.start as usize..][..extent.len as usize]
    }
}

impl Overlay {
    /// Takes the additions and removals of a batch.
    pub(crate) fn take(&mut self, batch: &Batch) {
        for pieces in batch.pieces.chunk_by(|(one, _), (next, _)| one.batch() == next.batch()) {
            let kept = self.batches.entry(pieces[0].0.batch()).or_default();
            kept.by_index.reserve_exact(pieces.len());
            kept.bytes.reserve_exact(pieces.iter().map(|(_, piece)| piece.len()).sum());
            for (key, piece) in pieces {
                kept.insert(*key, piece, &mut self.charged);
            }
        }
        for span in &batch.deletes {
            self.delete(*span);
        }
        self.set_min_live_key(batch.min_live_key);
    }

    /// Adds an encoded piece.
    pub(crate) fn insert(&mut self, key: RowKey, piece: &[u8]) {
        self.batches.entry(key.batch()).or_default().insert(key, piece, &mut self.charged);
    }

    /// Removes a piece. False when it is not here.
    fn remove(&mut self, key: RowKey) -> bool {
        let Some(batch) = self.batches.get_mut(&key.batch()) else { return false };
        let Some(extent) = batch.by_index.get_mut(usize::from(key.index())).and_then(Option::take) else {
            return false;
        };
        self.charged -= u64::from(extent.charge);
        batch.count -= 1;
        if batch.count == 0 {
            self.batches.remove(&key.batch());
        }
        true
    }

    /// Removes a row here, or notes that it is to be removed from the row log.
    pub(crate) fn delete(&mut self, span: RowSpan) {
        let mut found = false;
        for key in keys_of(span) {
            found |= self.remove(key);
        }
        if !found {
            let pieces = self.deletes.entry(span.key).or_default();
            *pieces = span.pieces.max(*pieces);
        }
    }

    /// Drops pieces whose row is not whole; returns how many.
    pub(crate) fn drop_fragments(&mut self) -> usize {
        let parts = self.rows().filter_map(|(key, bytes)| Some((key, Piece::read(bytes)?.part)));
        let fragments = fragments(parts);
        for key in &fragments {
            self.remove(*key);
        }
        fragments.len()
    }

    pub(crate) fn set_min_live_key(&mut self, key: Option<RowKey>) {
        self.min_live_key = self.min_live_key.max(key);
    }

    pub(crate) const fn min_live_key(&self) -> Option<RowKey> {
        self.min_live_key
    }

    /// Pieces to add, ascending.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (RowKey, &[u8])> {
        self.rows_from(RowKey(0))
    }

    /// Pieces to add from this key on, ascending.
    pub(crate) fn rows_from(&self, from: RowKey) -> impl Iterator<Item = (RowKey, &[u8])> {
        let pieces = self.batches.range(from.batch()..).flat_map(|(number, batch)| {
            let keys = (0..=u16::MAX).map(|index| RowKey::new(*number, index));
            keys.zip(&batch.by_index).filter_map(|(key, extent)| Some((key, batch.piece((*extent)?))))
        });
        pieces.skip_while(move |(key, _)| *key < from)
    }

    /// Rows to remove from the row log, ascending.
    pub(crate) fn deletes(&self) -> impl Iterator<Item = RowSpan> {
        self.deletes.iter().map(|(&key, &pieces)| RowSpan { key, pieces })
    }

    /// True when the row whose head has this key is to be removed from the row log.
    pub(crate) fn is_deleted(&self, key: RowKey) -> bool {
        self.deletes.contains_key(&key)
    }

    /// True when the row that the piece at this key belongs to is to be removed from the row log.
    pub(crate) fn deletes_piece(&self, key: RowKey) -> bool {
        let before = self.deletes.range(..=key).next_back();
        before.is_some_and(|(head, pieces)| key.0 - head.0 < u64::from(*pieces))
    }

    /// The encoded piece at `key`.
    pub(crate) fn piece(&self, key: RowKey) -> Option<&[u8]> {
        let batch = self.batches.get(&key.batch())?;
        batch.by_index.get(usize::from(key.index()))?.map(|extent| batch.piece(extent))
    }

    /// Number of deletes that wait.
    pub(crate) fn delete_count(&self) -> usize {
        self.deletes.len()
    }

    /// Bytes that the overlay's rows are charged.
    pub(crate) const fn charged(&self) -> u64 {
        self.charged
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.deletes.is_empty()
    }
}

/// The keys of a row's pieces.
pub(crate) fn keys_of(span: RowSpan) -> impl Iterator<Item = RowKey> {
    (0..u64::from(span.pieces)).map(move |index| RowKey(span.key.0.saturating_add(index)))
}
