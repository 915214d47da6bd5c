//! Copies all live entries, a page of entries at a time, while the store goes on.
//!
//! Nothing is pinned, and no batch waits longer than one call takes. An entry that is removed after it was
//! copied comes again as removed; a new one has a higher key and comes later. So the entries, applied in
//! order, are the store as it was when [`Store::copy_last`] answered. A failure of the store in between ends
//! the copy.

use gatewayd_base::ids::{BatchNumber, ChunkNumber, RowKey};

use crate::backlog::chunk::{BacklogChange, PartView};
use crate::backlog::part_key;
use crate::batch::RowSpan;
use crate::engine::Store;
use crate::error::StoreError;
use crate::log::overlay::keys_of;
use crate::row::Piece;

/// Which table an entry is of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Table {
    /// Pieces of rows of the window, by their keys.
    Rows,
    /// Parts of chunks of the backlog, by number of the chunk << 16 | index of the part.
    Parts,
    /// Summaries of chunks, by number; key 0 is the backlog's marker. One that is removed takes its parts
    /// along, and parts without a summary count for nothing.
    Summaries,
}

/// A key with its value; without one it was removed since it was copied.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CopiedEntry {
    pub table: Table,
    pub key: u64,
    pub value: Option<Vec<u8>>,
}

/// The entries that one call of [`Store::copy_next`] hands out.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopiedPage {
    pub entries: Vec<CopiedEntry>,
    /// The copy has reached the end. Later changes may still add entries.
    pub caught_up: bool,
}

/// The state of the store at the moment that a copy shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopiedState {
    pub last_batch: BatchNumber,
    /// Starts of the store so far.
    pub boot: u32,
    /// No row below is needed; 0: unknown.
    pub min_live_key: RowKey,
    /// Entries that did not verify and are not in the copy.
    pub damaged: u64,
}

/// The progress of a copy.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    /// The key of the next part.
    part: u64,
    row: RowKey,
    /// Rows that were copied and removed since.
    removed: Vec<RowSpan>,
    /// Chunks that were copied, at least in part, and removed since.
    removed_chunks: Vec<ChunkNumber>,
    damaged: u64,
}

/// Removed rows that wait to be told; more of them end the copy.
const REMOVED_MAX: usize = 1 << 18;

impl Copying {
    /// True when the copy can go on after a batch removed these rows.
    pub(crate) fn take_removed(&mut self, deletes: &[RowSpan]) -> bool {
        self.removed.extend(deletes.iter().filter(|span| span.key < self.row));
        self.removed.len() <= REMOVED_MAX
    }

    /// True when the copy can go on after the backlog was changed so: chunks that come have higher numbers.
    pub(crate) fn take_change(&mut self, change: &BacklogChange) -> bool {
        let copied = |number: ChunkNumber| part_key(number, 0) < self.part;
        self.removed_chunks.extend(change.remove.iter().filter(|number| copied(**number)));
        self.removed_chunks.len() <= REMOVED_MAX && !change.add.iter().any(|plan| copied(plan.number))
    }

    fn push(&mut self, page: &mut CopiedPage, table: Table, key: u64, value: Vec<u8>) {
        let verifies = match table {
            Table::Rows => Piece::read(&value).is_some_and(|piece| piece.key.0 == key),
            Table::Parts => {
                PartView::read(&value).is_some_and(|part| part_key(part.number, part.index) == key)
            }
            Table::Summaries => true,
        };
        if verifies {
            page.entries.push(CopiedEntry { table, key, value: Some(value) });
        } else {
            self.damaged += 1;
        }
    }
}

impl Store {
    /// Begins a copy, in place of one that was under way.
    pub fn begin_copy(&mut self) {
        self.copying = Some(Copying::default());
    }

    /// Tells the copy that is under way of a change. The copy ends when `update` answers false.
    pub(crate) fn update_copy(&mut self, update: impl FnOnce(&mut Copying) -> bool) {
        let Some(copying) = &mut self.copying else { return };
        let goes_on = update(copying);
        if !goes_on {
            self.end_copy();
        }
    }

    /// Gives a copy up.
    pub fn end_copy(&mut self) {
        self.copying = None;
    }

    /// The next page of the copy, at least one entry beyond `bytes_max` unless there is nothing left.
    ///
    /// # Errors
    /// [`StoreError::NotOpen`] when no copy is under way, or not any more; else see [`StoreError`].
    pub fn copy_next(&mut self, bytes_max: usize) -> Result<CopiedPage, StoreError> {
        let mut copying = self.copying.take().ok_or(StoreError::NotOpen)?;
        let mut page = CopiedPage::default();
        let (parts, next) = self.backlog.parts_from(copying.part, bytes_max)?;
        let mut left = parts.iter().fold(bytes_max, |left, (_, part)| left.saturating_sub(part.len()));
        let parts_end = next.is_none();
        copying.part =
            next.or_else(|| parts.last().map(|(key, _)| key.saturating_add(1))).unwrap_or(copying.part);
        for (key, part) in parts {
            copying.push(&mut page, Table::Parts, key, part);
        }
        let mut rows_end = false;
        if parts_end && left > 0 {
            let (rows, next) = self.with_files(|files, _| files.rows_from(copying.row, left))?;
            left = rows.iter().fold(left, |left, (_, piece)| left.saturating_sub(piece.len()));
            rows_end = next.is_none();
            let after = rows.last().map(|(key, _)| RowKey(key.0.saturating_add(1)));
            copying.row = next.or(after).unwrap_or(copying.row);
            for (key, piece) in rows {
                copying.push(&mut page, Table::Rows, key.0, piece);
            }
        }
        for span in copying.removed.drain(..) {
            let gone = keys_of(span).map(|key| CopiedEntry { table: Table::Rows, key: key.0, value: None });
            page.entries.extend(gone);
        }
        for number in copying.removed_chunks.drain(..) {
            page.entries.push(CopiedEntry { table: Table::Summaries, key: number.0, value: None });
        }
        page.caught_up = parts_end && rows_end && left > 0;
        self.copying = Some(copying);
        Ok(page)
    }

    /// The rest of the copy, however much it is, and the store's state at this moment. The copy is over then.
    ///
    /// # Errors
    /// As [`Store::copy_next`].
    pub fn copy_last(&mut self) -> Result<(Vec<CopiedEntry>, CopiedState), StoreError> {
        let mut page = self.copy_next(usize::MAX)?;
        let mut copying = self.copying.take().ok_or(StoreError::NotOpen)?;
        for (key, summary) in self.backlog.summaries()? {
            copying.push(&mut page, Table::Summaries, key, summary);
        }
        let last_batch = self.last_batch();
        let damaged = copying.damaged;
        let state = self.with_files(|files, boot| {
            let min_live_key = files.log.marker().min_live_key.max(files.overlay.min_live_key());
            let min_live_key = min_live_key.unwrap_or_default();
            Ok(CopiedState { last_batch, boot, min_live_key, damaged })
        })?;
        Ok((page.entries, state))
    }
}
