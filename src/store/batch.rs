//! A batch: the unit of durability. All of it is on flash after its `Persisted`, or none of it.
//!
//! This file owns the batch and its builder. `row` defines the form of its rows, and `engine` writes it.

use bytes::Bytes;
use gatewayd_base::ids::{BatchNumber, RowKey};
use gatewayd_base::limits::{BATCH_ROWS_MAX, ROW_BYTES_MAX};

use super::row::{self, PIECES_MAX, pieces_of};

/// The keys of a stored row: the first, and how many consecutive ones its pieces take.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RowSpan {
    pub key: RowKey,
    pub pieces: u16,
}

/// Rows to add and rows to remove, in one atomic step.
#[derive(Clone, Debug)]
pub struct Batch {
    pub number: BatchNumber,
    /// Encoded row pieces in ascending key order (layout: `row`). They share one allocation, so that a copy
    /// of the batch costs no copy of its rows.
    pub pieces: Vec<(RowKey, Bytes)>,
    /// Rows to delete; each span covers all pieces of its row.
    pub deletes: Vec<RowSpan>,
    /// No row below this key is needed after this batch. Only a hint: what is salvaged from a damaged file
    /// below it is dropped. It never has to be exact, and older hints are kept when it is `None`.
    pub min_live_key: Option<RowKey>,
}

impl Batch {
    /// Bytes that its rows are charged against the quota.
    pub(super) fn charged(&self) -> u64 {
        self.pieces.iter().map(|(_, piece)| row::charge(piece)).sum()
    }
}

/// The store's answer when a batch is synced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Persisted {
    pub number: BatchNumber,
    /// Bytes handed to the disk for this batch, page-rounded writes and the store's own upkeep included.
    pub bytes_written: u64,
    /// Syncs asked of the disk for this batch.
    pub syncs: u32,
    /// Bytes that live rows take of the quota now, as in [`Usage::live_bytes`](super::Usage::live_bytes).
    pub live_bytes: u64,
    /// The part of `live_bytes` that is charged to no row: pages of the row log are not full.
    pub overhead_bytes: u64,
}

/// Collects the rows of the batch that is open.
#[derive(Debug)]
pub struct BatchBuilder {
    /// The batch, still without its pieces.
    batch: Batch,
    /// The encoded pieces, one after the other.
    rows: Vec<u8>,
    /// The key of each piece and where it ends in `rows`.
    ends: Vec<(RowKey, usize)>,
}

impl BatchBuilder {
    /// An empty batch. Numbers start at 1 and have no gaps.
    #[must_use]
    pub const fn new(number: BatchNumber) -> Self {
        let batch = Batch { number, pieces: Vec::new(), deletes: Vec::new(), min_live_key: None };
        Self { batch, rows: Vec::new(), ends: Vec::new() }
    }

    /// Makes room for so many further rows, which take about so many bytes.
    pub fn reserve(&mut self, rows: usize, bytes: usize) {
        self.ends.reserve(rows);
        self.rows.reserve(bytes);
    }

    /// Adds a row and says where it will lie. `None` when the keys of this batch (65 536 pieces) do not
    /// suffice, or the body is longer than 32 767 pieces of [`ROW_BYTES_MAX`]; nothing is added then.
    pub fn push(&mut self, kind: u8, body: &[u8]) -> Option<RowSpan> {
        let first = self.ends.len();
        let count = pieces_of(body.len());
        if count > PIECES_MAX || first + count > BATCH_ROWS_MAX {
            return None;
        }
        let pieces = u16::try_from(count).ok()?;
        let first = u16::try_from(first).ok()?;
        let span = RowSpan { key: RowKey::new(self.batch.number, first), pieces };
        for index in 0..pieces {
            let start = usize::from(index) * ROW_BYTES_MAX;
            let part = body.get(start..body.len().min(start + ROW_BYTES_MAX)).unwrap_or_default();
            let key = RowKey(span.key.0 + u64::from(index));
            row::encode_onto(&mut self.rows, kind, key, index, pieces, part);
            self.ends.push((key, self.rows.len()));
        }
        Some(span)
    }

    /// Removes a row of an earlier batch, or of this one.
    pub fn delete(&mut self, span: RowSpan) {
        self.batch.deletes.push(span);
    }

    /// True when the batch would change nothing.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.ends.is_empty() && self.batch.deletes.is_empty()
    }

    /// The batch, ready to be appended.
    #[must_use]
    pub fn finish(self) -> Batch {
        let mut rest = Bytes::from(self.rows);
        let mut begun = 0;
        let cut = |(key, end): (RowKey, usize)| {
            let piece = rest.split_to(end - begun);
            begun = end;
            (key, piece)
        };
        Batch { pieces: self.ends.into_iter().map(cut).collect(), ..self.batch }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_take_consecutive_keys_until_they_are_used_up() {
        let mut builder = BatchBuilder::new(BatchNumber(3));
        assert!(builder.is_empty());
        assert_eq!(builder.push(1, b"a"), Some(RowSpan { key: RowKey::new(BatchNumber(3), 0), pieces: 1 }));
        let long = vec![0; 2 * ROW_BYTES_MAX + 1];
        assert_eq!(builder.push(1, &long), Some(RowSpan { key: RowKey::new(BatchNumber(3), 1), pieces: 3 }));
        while builder.push(2, b"").is_some() {}
        assert_eq!(builder.ends.len(), BATCH_ROWS_MAX);
        assert_eq!(builder.push(2, b""), None);
        assert!(builder.rows.len() > long.len());
        let keys: Vec<_> = builder.finish().pieces.iter().map(|p| p.0).collect();
        assert!(keys.is_sorted() && keys.iter().all(|k| k.batch() == BatchNumber(3)));
    }
}
