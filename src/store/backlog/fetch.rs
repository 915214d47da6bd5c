//! Reads the rows of a chunk, also from a file that is damaged or takes no writes.

use gatewayd_base::ids::ChunkNumber;

use super::chunk::{ChunkRead, ChunkRows, PartView, RowReader};
use super::{BACKLOG, Backlog, CHUNKS, SUMMARIES, builder, part_key, read_envelope};
use crate::counters::Counted;
use crate::error::StoreError;
use crate::fields::u16_at;
use crate::log::cap::Backend;
use crate::log::{guarded, redb_error};
use crate::pages;

/// Takes a part that verifies, and its bytes.
type PartSink<'a> = dyn FnMut(&PartView<'_>, &[u8]) + 'a;

impl Backlog {
    /// Rows of a chunk. A chunk that is not there is damaged.
    ///
    /// # Errors
    /// When the rows cannot be read now. If redb's tree is damaged, a repair begins, whose search finds them.
    pub(crate) fn fetch(&mut self, read: ChunkRead) -> Result<ChunkRows, StoreError> {
        let rows = if self.is_searched() {
            self.guard.clone().checked(|| self.read_rows(read))
        } else {
            self.read_rows(read)
        };
        rows.inspect_err(|error| self.repair_after(error))
    }

    fn read_rows(&mut self, read: ChunkRead) -> Result<ChunkRows, StoreError> {
        let mut reader = RowReader::new(read);
        let mut wants_more = true;
        let mut index = 0;
        let mut parts = 1;
        while index < parts && wants_more {
            let is_whole = self.read_part(read.number, index, &mut |part, _| {
                parts = part.parts;
                wants_more = reader.take(part);
            })?;
            if !is_whole {
                reader.skip();
                if index == 0 {
                    parts = self.part_count(read.number)?;
                }
            }
            index += 1;
        }
        Ok(reader.finish())
    }

    /// Hands a part to `take`. False when it is lost. After a repair's search, call this under `ReadGuard::checked`.
    pub(super) fn read_part(
        &mut self,
        number: ChunkNumber,
        index: u16,
        take: &mut PartSink<'_>,
    ) -> Result<bool, StoreError> {
        let mut take_if_whole = |bytes: &[u8]| {
            let part = PartView::read(bytes).filter(|part| part.number == number && part.index == index);
            part.inspect(|part| take(part, bytes)).is_some()
        };
        if self.searched_part(number, index)?.is_some_and(|bytes| take_if_whole(&bytes)) {
            return Ok(true);
        }

        let key = part_key(number, index);
        let found = self.read(|transaction| {
            let table = transaction.open_table(CHUNKS).map_err(redb_error)?;
            Ok(table.get(key).map_err(redb_error)?.map(|value| take_if_whole(value.value())))
        });
        match found {
            Ok(Some(true)) => Ok(true),
            Ok(Some(false)) => {
                // The repair tells all queues of the chunk, and nobody meets this page again.
                self.begin_repair(format!("chunk {number} does not verify"));
                Ok(false)
            }
            _ if self.is_searched() => Ok(false),
            // A damaged branch hides parts that are whole.
            Ok(None) if !self.is_sound("chunks", Some(key))? => {
                Err(StoreError::Corrupted(format!("a page on the way to chunk {number} does not verify")))
            }
            other => other.map(|_| false),
        }
    }

    /// The number of a chunk's parts by its envelope, for when the first part is lost.
    pub(super) fn part_count(&mut self, number: ChunkNumber) -> Result<u16, StoreError> {
        let count = self.read(|transaction| {
            let table = transaction.open_table(SUMMARIES).map_err(redb_error)?;
            let value = table.get(number.0).map_err(redb_error)?;
            Ok(value.and_then(|value| {
                read_envelope(number, value.value()).and_then(|_| u16_at(value.value(), 2))
            }))
        });
        match count {
            Err(_) if self.is_searched() => Ok(1),
            count => Ok(count?.unwrap_or(1)),
        }
    }

    /// Whether redb's checksums hold on the path to a key, or else in the whole table. They cover the keys too.
    pub(super) fn is_sound(&self, table: &str, key: Option<u64>) -> std::io::Result<bool> {
        let key = key.map(u64::to_le_bytes);
        let file = self.disk.open(BACKLOG, false)?;
        Ok(file.is_none_or(|file| pages::is_sound(&*file, table, key.as_ref().map(|key| &key[..]))))
    }

    /// Opens the file again after an error, for reading only. redb's writes stay in memory.
    pub(super) fn make_readable(&mut self) -> Result<(), StoreError> {
        if self.database.is_some() {
            return Ok(());
        }
        let file = self.disk.open(BACKLOG, false)?.ok_or(StoreError::NotOpen)?;
        // Only a hint: after a failed sync the cache may show what the medium does not hold.
        drop(file.drop_cache());
        let backend = Backend::held(Counted::new(file, &self.counters), self.cap)?;
        self.database = Some(guarded(|| builder().create_with_backend(backend).map_err(redb_error))?);
        self.is_read_only = true;
        Ok(())
    }
}
