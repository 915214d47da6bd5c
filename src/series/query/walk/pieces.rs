//! Tells which runs of a walk come from the same piece.

use super::{Context, Open, Walk};
use crate::encoding::chunk::Chunk;
use crate::encoding::needed::Needed;
use crate::query::QueryError;
use crate::query::order::Key;

/// The next readings of a walk, as rows of a chunk.
pub(in crate::query) struct Run<'w> {
    /// The key of the piece's last reading, which all runs of that piece share.
    pub piece: Key,
    pub chunk: &'w Chunk,
    pub rows: &'w [usize],
}

impl Walk<'_> {
    /// As [`Walk::peek`], and also names the run's piece.
    pub(in crate::query) fn peek_with_piece(
        &mut self,
        context: &mut Context<'_>,
        needed: Needed<'_>,
    ) -> Result<Option<Run<'_>>, QueryError> {
        let Some(count) = self.peek(context, needed)?.map(|(_, rows)| rows.len()) else { return Ok(None) };
        let Open { chunk, rows, done } = &self.open[0];
        let piece = self.order.in_chunk(chunk, rows[rows.len() - 1]);
        Ok(Some(Run { piece, chunk, rows: &rows[*done..][..count] }))
    }
}
