//! Rows on their way between the window and the backlog: copied there as they are, read back, and what a
//! start found there.

use gatewayd_base::ids::{ChunkNumber, RowKey};

use super::chunk::{BacklogChange, BacklogChanged, ChunkPlan, ChunkRead, ChunkRows, NewChunk};
use super::{Backlog, StoredChunk};
use crate::engine::{Files, Store};
use crate::error::{OpenError, StoreError};
use crate::log::overlay::keys_of;
use crate::recovery::{Recovery, skip_numbers};
use crate::row::Piece;

impl Store {
    /// Hands over the chunks that the start found. A second call answers none.
    pub fn take_chunks(&mut self) -> Vec<StoredChunk> {
        std::mem::take(&mut self.chunks)
    }

    /// The highest number of a chunk that the backlog has ever held.
    #[must_use]
    pub const fn highest_chunk(&self) -> ChunkNumber {
        self.backlog.marker.highest
    }

    /// Changes the backlog in one synced step: copies rows of the window or of chunks into new chunks, writes
    /// summaries anew, removes chunks. The window stays as it is: the caller removes rows there once they are
    /// here.
    ///
    /// # Errors
    /// See [`StoreError`]. The window is not touched by a failure of the backlog; a failure to read the
    /// window is one of the window, and [`Store::is_open`] is false then.
    pub fn change_backlog(&mut self, change: &BacklogChange) -> Result<BacklogChanged, StoreError> {
        self.backlog.repair_step();
        self.apply_change(change)
    }

    pub(crate) fn apply_change(&mut self, change: &BacklogChange) -> Result<BacklogChanged, StoreError> {
        let mut add = Vec::with_capacity(change.add.len());
        for plan in &change.add {
            let new = match plan.sources() {
                Some(sources) => self.backlog.merge(plan, sources)?,
                None => self.with_files(|files, _| files.copy(plan))?,
            };
            add.extend(new);
        }
        let changed = self.backlog.change(&add, change)?;
        self.update_copy(|copying| copying.take_change(change));
        Ok(changed)
    }

    /// Rows of a chunk. Holds nothing open afterwards.
    ///
    /// # Errors
    /// When the file cannot be read now; try again later. What is damaged is no error, nor is a page that
    /// stays unreadable on a disk that works. Either may take a search through the whole file.
    pub fn fetch_chunk(&mut self, read: ChunkRead) -> Result<ChunkRows, StoreError> {
        self.backlog.fetch(read).or_else(|_| {
            self.backlog.search_now()?;
            self.backlog.fetch(read)
        })
    }
}

impl Files {
    /// Reads the rows of a plan from the window. `None` when one is not there or does not verify.
    fn copy(&self, plan: &ChunkPlan) -> Result<Option<NewChunk>, StoreError> {
        let keys: Vec<RowKey> = plan.rows.iter().flat_map(|span| keys_of(*span)).collect();
        let mut pieces: Vec<Option<&[u8]>> = keys.iter().map(|key| self.overlay.piece(*key)).collect();
        let applied: Vec<RowKey> =
            keys.iter().zip(&pieces).filter(|(_, piece)| piece.is_none()).map(|(key, _)| *key).collect();
        if plan.rows.iter().any(|span| self.overlay.is_deleted(span.key)) {
            return Ok(None);
        }
        let found = if applied.is_empty() { Vec::new() } else { self.log.pieces(&applied)? };
        for (piece, found) in pieces.iter_mut().filter(|piece| piece.is_none()).zip(&found) {
            *piece = found.as_deref();
        }
        let Some(pieces) = pieces.into_iter().collect::<Option<Vec<_>>>() else { return Ok(None) };
        let whole =
            keys.iter().zip(&pieces).all(|(key, piece)| Piece::read(piece).is_some_and(|p| p.key == *key));
        let last = keys.last().copied().unwrap_or_default();
        Ok(if whole { NewChunk::of(plan, &pieces, last) } else { None })
    }
}

/// When the window was lost or made anew beside a backlog that has seen higher numbers, numbers go on above
/// those: no key is given out twice.
pub(crate) fn number_on(
    files: &mut Files,
    recovery: &mut Recovery,
    backlog: &Backlog,
) -> Result<(), OpenError> {
    let highest = backlog.highest_key().batch();
    if highest <= files.last {
        return Ok(());
    }
    files.last = skip_numbers(highest);
    recovery.last_batch = files.last;
    recovery.damage.push(format!("batches up to {highest} are in the backlog and not in the window"));
    files.apply_recovered(recovery.boot).map_err(|error| match error {
        StoreError::Full(what) => OpenError::Full(what),
        other => OpenError::Io(other.to_string()),
    })
}
