//! Every call into redb for `series.redb`: opening, reading, and one transaction at a time.
//!
//! A damaged file can make redb panic. Such a panic is caught and becomes `Corrupted`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_store::disk::{Disk, PAGE_BYTES};
use gatewayd_store::shadow::Shadow;
use gatewayd_store::{StoreError, guarded, redb_error};
use redb::{Builder, Database, ReadableDatabase, ReadableTable, Table, TableDefinition};

use crate::storage::backend::{Backend, Counters};
use crate::storage::keys;

/// Name of the file.
pub(crate) const FILE: &str = "series.redb";

const TABLE: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("series");

/// Newest format that is read, and the one that is written.
const VERSION: u8 = 3;
const _: () = assert!(
    matches!((gatewayd_store::FOLDER_FORMAT, VERSION), (3, 3)),
    "raise the journal's format with this one"
);

/// Memory that redb may use for its cache, bytes.
const CACHE_BYTES: usize = 3 << 20;

/// The table within a write transaction.
pub(crate) struct Rows<'t> {
    table: Table<'t, &'static [u8], &'static [u8]>,
    /// Keys that were put or removed, if a copy under way needs them.
    touched: Option<Vec<Vec<u8>>>,
}

/// A key and its value.
pub(crate) type Entry = (Vec<u8>, Vec<u8>);

/// The open file. Readers share it. The database is gone only while the file closes.
pub(crate) struct SeriesFile(Option<Database>);

impl Drop for SeriesFile {
    /// redb commits when it is dropped. That may meet damage or a failure, and there is nothing left to do about it.
    fn drop(&mut self) {
        drop(guarded(|| {
            self.0 = None;
            Ok(())
        }));
    }
}

impl fmt::Debug for SeriesFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SeriesFile")
    }
}

/// The upper bound on the file's length.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cap {
    pub bytes_max: u64,
    /// Extend the file to `bytes_max` when it is opened, unless the file system is down to its reserve. redb
    /// grows its file only by doubling, but uses whatever length it finds, so this helps when the next
    /// doubling is beyond the cap.
    pub extend_to_it: bool,
}

impl Cap {
    pub const NONE: Self = Self::at(u64::MAX);

    pub const fn at(bytes_max: u64) -> Self {
        Self { bytes_max, extend_to_it: false }
    }
}

/// The content of the marker, the entry that holds the file's format and the number of its last flush.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Marker {
    Missing,
    /// Number of the last flush.
    Flush(u64),
    /// Number of the last flush, in a file of format 1.
    Old(u64),
}

impl SeriesFile {
    /// Refuses a file of a newer format. Opening a file writes to it, so this looks at it through a shadow.
    pub fn check_format(disk: &Arc<dyn Disk>) -> Result<(), StoreError> {
        if disk.open(FILE, false)?.is_none() {
            return Ok(());
        }
        let shadow: Arc<dyn Disk> = Arc::new(Shadow::new(Arc::clone(disk), CACHE_BYTES)?);
        // Any other fault of the file is reported when it is really opened.
        let Ok(file) = Self::open(&shadow, Cap::NONE, 0, &Arc::default()) else { return Ok(()) };
        match file.marker() {
            Err(error @ StoreError::TooNew { .. }) => Err(error),
            _ => Ok(()),
        }
    }

    /// Opens the file in `disk`'s folder, or makes an empty one.
    pub fn open(
        disk: &Arc<dyn Disk>,
        cap: Cap,
        reserve_free: u64,
        counters: &Arc<Counters>,
    ) -> Result<Self, StoreError> {
        let file = disk.open(FILE, true)?.ok_or_else(|| StoreError::Io("the disk created no file".into()))?;
        disk.sync_folder()?;
        let Cap { bytes_max, extend_to_it } = cap;
        let len = file.len()?;
        let full_len = bytes_max - bytes_max % PAGE_BYTES as u64;
        if extend_to_it && len > 0 && len < full_len && disk.free_bytes().unwrap_or(u64::MAX) > reserve_free {
            file.set_len(full_len)?;
            // The file must not be shorter after a power cut than its header says.
            file.sync_data()?;
        }
        let backend =
            Backend { disk: Arc::clone(disk), file, bytes_max, reserve_free, counters: Arc::clone(counters) };
        counters.opening.store(true, Ordering::Relaxed);
        let opened = guarded(|| {
            let mut builder = Builder::new();
            builder.set_cache_size(CACHE_BYTES);
            Ok(Self(Some(builder.create_with_backend(backend).map_err(redb_error)?)))
        });
        counters.opening.store(false, Ordering::Relaxed);
        opened
    }

    /// Reads the marker in a transaction of its own.
    pub fn marker(&self) -> Result<Marker, StoreError> {
        self.read(|rows| rows.marker())
    }

    /// Reads within one transaction, which ends with the call.
    pub fn read<T>(&self, call: impl FnOnce(&ReadView) -> Result<T, StoreError>) -> Result<T, StoreError> {
        guarded(|| {
            let transaction = self.database()?.begin_read().map_err(redb_error)?;
            match transaction.open_table(TABLE) {
                Ok(table) => call(&ReadView(Some(table))),
                Err(redb::TableError::TableDoesNotExist(_)) => call(&ReadView(None)),
                Err(error) => Err(redb_error(error)),
            }
        })
    }

    /// Changes the table in one synced transaction, which also counts the flush. Nothing is changed on an
    /// error. With `tracks_keys` it also returns the keys that were put or removed.
    pub fn write<T>(
        &self,
        flush: u64,
        tracks_keys: bool,
        change: impl FnOnce(&mut Rows<'_>) -> Result<T, StoreError>,
    ) -> Result<(T, Vec<Vec<u8>>), StoreError> {
        self.transact(tracks_keys, |rows| {
            let mut marker = vec![VERSION];
            put_integer(&mut marker, flush);
            put(rows, keys::MARKER, &marker)?;
            change(rows)
        })
    }

    /// Writes entries as they are, the marker included, in one synced transaction. An entry without a value
    /// is removed.
    pub fn write_raw<'e>(
        &self,
        entries: impl Iterator<Item = (&'e [u8], Option<&'e [u8]>)>,
    ) -> Result<(), StoreError> {
        let tracks_keys = false;
        let written = self.transact(tracks_keys, |rows| {
            for (key, value) in entries {
                match value {
                    Some(value) => put(rows, key, value)?,
                    None => remove(rows, key)?,
                }
            }
            Ok(())
        });
        written.map(|((), _)| ())
    }

    fn transact<T>(
        &self,
        tracks_keys: bool,
        change: impl FnOnce(&mut Rows<'_>) -> Result<T, StoreError>,
    ) -> Result<(T, Vec<Vec<u8>>), StoreError> {
        guarded(|| {
            let mut transaction = self.database()?.begin_write().map_err(redb_error)?;
            // The next open after a power cut must not walk through the whole file.
            transaction.set_quick_repair(true);
            let changed = {
                let table = transaction.open_table(TABLE).map_err(redb_error)?;
                let mut rows = Rows { table, touched: tracks_keys.then(Vec::new) };
                let result = change(&mut rows)?;
                (result, rows.touched.unwrap_or_default())
            };
            transaction.commit().map_err(redb_error)?;
            Ok(changed)
        })
    }

    /// Compares every page with its checksum.
    pub fn check_integrity(&mut self) -> Result<(), StoreError> {
        guarded(|| self.database_mut()?.check_integrity().map(drop).map_err(redb_error))
    }

    /// Makes the file as small as its entries let it, and closes it.
    pub fn compact(mut self) -> Result<(), StoreError> {
        while guarded(|| self.database_mut()?.compact().map_err(redb_error))? {}
        self.close()
    }

    /// Closes the file so that the next open finds it clean.
    pub fn close(mut self) -> Result<(), StoreError> {
        let database = self.0.take().ok_or(StoreError::NotOpen)?;
        guarded(|| database.close().map_err(redb_error))
    }

    fn database(&self) -> Result<&Database, StoreError> {
        self.0.as_ref().ok_or(StoreError::NotOpen)
    }

    fn database_mut(&mut self) -> Result<&mut Database, StoreError> {
        self.0.as_mut().ok_or(StoreError::NotOpen)
    }
}

/// The table as one read transaction sees it; `None` before the first flush.
pub(crate) struct ReadView(Option<redb::ReadOnlyTable<&'static [u8], &'static [u8]>>);

impl ReadView {
    pub fn marker(&self) -> Result<Marker, StoreError> {
        let Some(table) = &self.0 else { return Ok(Marker::Missing) };
        let Some(value) = table.get(keys::MARKER).map_err(redb_error)? else { return Ok(Marker::Missing) };
        let mut reader = Reader::new(value.value());
        let marker = match reader.byte() {
            // Format 3 only adds to format 2.
            Some(2 | VERSION) => reader.integer().map(Marker::Flush),
            Some(1) => reader.integer().map(Marker::Old),
            Some(found) if found > VERSION => {
                return Err(StoreError::TooNew { file: FILE, found, known: VERSION });
            }
            _ => None,
        };
        marker.ok_or_else(|| StoreError::Corrupted("its marker does not verify".into()))
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(table) = &self.0 else { return Ok(None) };
        Ok(table.get(key).map_err(redb_error)?.map(|value| value.value().to_vec()))
    }

    /// As [`ReadView::range`], the highest key first.
    pub fn range_back(
        &self,
        from: &[u8],
        to: &[u8],
        mut each: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let Some(table) = &self.0 else { return Ok(()) };
        for entry in table.range(from..to).map_err(redb_error)?.rev() {
            let (key, value) = entry.map_err(redb_error)?;
            if !each(key.value(), value.value()) {
                break;
            }
        }
        Ok(())
    }

    /// Calls `each` with the keys and values from `from` up to, not including, `to`, as long as it returns
    /// true.
    pub fn range(
        &self,
        from: &[u8],
        to: &[u8],
        mut each: impl FnMut(&[u8], &[u8]) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let Some(table) = &self.0 else { return Ok(()) };
        for entry in table.range(from..to).map_err(redb_error)? {
            let (key, value) = entry.map_err(redb_error)?;
            if !each(key.value(), value.value())? {
                break;
            }
        }
        Ok(())
    }
}

pub(crate) fn put(rows: &mut Rows<'_>, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
    rows.table.insert(key, value).map_err(redb_error)?;
    if let Some(touched) = &mut rows.touched {
        touched.push(key.to_vec());
    }
    Ok(())
}

pub(crate) fn remove(rows: &mut Rows<'_>, key: &[u8]) -> Result<(), StoreError> {
    rows.table.remove(key).map_err(redb_error)?;
    if let Some(touched) = &mut rows.touched {
        touched.push(key.to_vec());
    }
    Ok(())
}

pub(crate) fn get(rows: &Rows<'_>, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(rows.table.get(key).map_err(redb_error)?.map(|value| value.value().to_vec()))
}

/// The first entry from `from` up to, not including, `to`.
pub(crate) fn first_entry(rows: &Rows<'_>, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StoreError> {
    let first = rows.table.range(from..to).map_err(redb_error)?.next().transpose().map_err(redb_error)?;
    Ok(first.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())))
}

/// The last entry from `from` up to, not including, `to`.
pub(crate) fn last_entry(rows: &Rows<'_>, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StoreError> {
    let last = rows.table.range(from..to).map_err(redb_error)?.next_back().transpose().map_err(redb_error)?;
    Ok(last.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())))
}
