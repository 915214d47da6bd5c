//! Reads the rows of several chunks for a new chunk that is to replace them.

use gatewayd_base::ids::{ChunkNumber, RowKey};
use redb::ReadOnlyTable;

use super::chunk::{ChunkPlan, NewChunk, PartView};
use super::{Backlog, CHUNKS, part_key};
use crate::error::StoreError;
use crate::log::redb_error;

/// The encoded pieces that were read so far, and the key of the last.
#[derive(Default)]
struct MergedRows {
    pieces: Vec<Vec<u8>>,
    last: RowKey,
}

impl Backlog {
    /// The chunk that holds all rows of `sources`. `None` when a part of them is not there or does not verify.
    pub(super) fn merge(
        &mut self,
        plan: &ChunkPlan,
        sources: impl Iterator<Item = ChunkNumber>,
    ) -> Result<Option<NewChunk>, StoreError> {
        let merged = self.read(|transaction| {
            let table = transaction.open_table(CHUNKS).map_err(redb_error)?;
            let mut rows = MergedRows::default();
            for source in sources {
                let is_whole = append(&mut rows, &table, source)?;
                if !is_whole {
                    return Ok(None);
                }
            }
            Ok(NewChunk::of(plan, &rows.pieces, rows.last))
        });
        match merged {
            // The loss is counted when a queue needs the rows. The rest of the change can be made.
            Err(StoreError::Corrupted(_)) => Ok(None),
            result => result,
        }
    }
}

/// Appends the rows of a chunk. False when it lacks a part, or its keys are not above those before.
fn append(
    rows: &mut MergedRows,
    table: &ReadOnlyTable<u64, &'static [u8]>,
    source: ChunkNumber,
) -> Result<bool, StoreError> {
    let mut index = 0;
    let mut parts = 1;
    while index < parts {
        let Some(value) = table.get(part_key(source, index)).map_err(redb_error)? else { return Ok(false) };
        let part = PartView::read(value.value()).filter(|part| part.number == source && part.index == index);
        let Some(part) = part else { return Ok(false) };
        for (piece, bytes) in part.encoded_pieces() {
            if piece.key <= rows.last {
                return Ok(false);
            }
            rows.last = piece.key;
            rows.pieces.push(bytes.to_vec());
        }
        parts = part.parts;
        index += 1;
    }
    Ok(true)
}
