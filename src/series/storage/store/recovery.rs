//! Loads the store's state from `series.redb` when the file is opened, at the start or after a failure.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::ids::RowKey;
use gatewayd_store::shadow::Shadow;
use gatewayd_store::{Disk, StoreError, set_aside};

use crate::storage::database::{Cap, FILE, Marker, ReadView, SeriesFile};
use crate::storage::keys;
use crate::storage::migration::Migration;
use crate::storage::offsets::Offsets;
use crate::storage::registry::{SeriesId, SeriesState, read_series};
use crate::storage::store::{FILE_BYTES_MIN, SeriesStore};

/// The offset of the first migrated reading. Chunks of format 1 claim 0, which thus has no entry in the
/// index.
const MIGRATED_FIRST: u64 = 1;

/// For each collection the highest row key of the log that is stored.
type Watermarks = BTreeMap<Box<str>, RowKey>;

/// The memory for what opening a file writes, when it is only looked at.
const SHADOW_BYTES_MAX: usize = 16 << 20;

/// Checking a larger file on an SD card could take longer than the watchdog allows, after every start.
const CHECKED_BYTES_MAX: u64 = 1 << 30;

/// What is known of the pages that an open does not read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Integrity {
    Assumed,
    /// A flush seems to have met damage. The next open reads the whole file, so that no sound one is set aside.
    Doubted,
    /// The file was sound. It is not read again until a flush has succeeded.
    Checked,
}

impl SeriesStore {
    /// The watermarks of `series.redb`, without writing to it. A missing file has none.
    ///
    /// # Errors
    /// The file cannot be read, or is damaged.
    pub fn peek_watermarks(disk: &Arc<dyn Disk>) -> Result<BTreeMap<Box<str>, RowKey>, StoreError> {
        peek(disk, read_watermarks)
    }

    /// [`SeriesStore::last_transaction`] of `series.redb`, without writing to it. A missing file has 0.
    ///
    /// # Errors
    /// The file cannot be read, or is damaged.
    pub fn peek_last_transaction(disk: &Arc<dyn Disk>) -> Result<u64, StoreError> {
        Ok(match peek(disk, ReadView::marker)? {
            Marker::Missing => 0,
            Marker::Flush(number) | Marker::Old(number) => number,
        })
    }

    /// Opens the file and loads its records. A damaged file is set aside and replaced by an empty one.
    pub(super) fn open_file(&mut self) -> Result<Watermarks, StoreError> {
        match self.read_file() {
            Err(StoreError::Corrupted(what)) if self.options.quarantine => {
                self.abandon();
                let aside = set_aside(&*self.disk, FILE)?;
                self.disk.sync_folder()?;
                self.damage.push(format!("{FILE} is damaged ({what}); it was set aside as {aside}"));
                self.is_file_new = true;
                self.read_file()
            }
            result => result,
        }
    }

    fn read_file(&mut self) -> Result<Watermarks, StoreError> {
        let bytes_max = self.options.bytes_max.max(FILE_BYTES_MIN);
        let cap = Cap { bytes_max, extend_to_it: self.extend_to_cap };
        let mut file = SeriesFile::open(&self.disk, cap, self.options.reserve_free, &self.disk_counters)?;
        if self.integrity == Integrity::Doubted && self.is_small_enough_to_check()? {
            self.integrity = Integrity::Assumed;
            file.check_integrity()?;
            self.integrity = Integrity::Checked;
        }
        let mut watermarks = Watermarks::new();
        file.read(|view| {
            let (flush, migration) = match view.marker()? {
                Marker::Missing => (0, None),
                Marker::Old(number) => (number, Some(MIGRATED_FIRST)),
                Marker::Flush(number) => {
                    (number, eight_bytes(view, keys::MIGRATION)?.map(u64::from_le_bytes))
                }
            };
            self.last_transaction = flush;
            self.migration = migration.map(Migration::at);
            watermarks = read_watermarks(view)?;
            self.read_series(view)?;
            self.read_log(view)?;
            each_of(view, keys::LIMITS, |name, record| {
                self.limits.load(&String::from_utf8_lossy(name), record)
            })?;
            self.read_offsets(view)?;
            self.read_clocks(view)
        })?;
        self.file = Some(Arc::new(file));
        Ok(watermarks)
    }

    fn is_small_enough_to_check(&self) -> Result<bool, StoreError> {
        let Some(file) = self.disk.open(FILE, false)? else { return Ok(true) };
        Ok(file.allocated_bytes()? <= CHECKED_BYTES_MAX)
    }

    fn read_series(&mut self, view: &ReadView) -> Result<(), StoreError> {
        each_of(view, keys::SERIES, |key, value| {
            let unknown = number(key).map(SeriesId).filter(|id| self.registry.get(*id).is_none());
            if let Some((id, (collection, origin))) = unknown.zip(read_series(value)) {
                self.registry.add(id, collection, origin);
            }
        })?;
        let mut extents = BTreeMap::new();
        each_of(view, keys::EXTENT, |key, value| extents.extend(number(key).zip(SeriesState::read(value))))?;
        for id in self.registry.iter().map(|(id, _)| id).collect::<Vec<_>>() {
            if extents.contains_key(&id.0) {
                self.unwritten.remove(&id);
            } else {
                self.unwritten.insert(id);
            }
            self.registry.set_state(id, extents.remove(&id.0).unwrap_or_default());
        }
        each_of(view, keys::EVICTED, |key, value| {
            if let Some(series) = number(key).and_then(|id| self.registry.get_mut(SeriesId(id))) {
                series.evicted_ms = value.try_into().ok().map(i64::from_le_bytes);
            }
        })
    }

    fn read_log(&mut self, view: &ReadView) -> Result<(), StoreError> {
        let reported = self.log.damaged.len();
        self.log.clear(&mut self.registry);
        view.range(&[keys::PIECE], &keys::after(keys::PIECE), |key, piece| {
            self.log.load(&mut self.registry, key, piece, &|id| !self.unwritten.contains(&id));
            Ok(true)
        })?;
        if self.log.damaged.len() > reported {
            self.damage.push(format!(
                "{FILE} is damaged: {} of the pieces of its staging log do not verify, so some series lack recent \
                 readings",
                self.log.damaged.len()
            ));
        }
        Ok(())
    }

    fn read_offsets(&mut self, view: &ReadView) -> Result<(), StoreError> {
        each_of(view, keys::OFFSETS, |name, value| {
            let Some(found) = Offsets::read(value, self.options.start.number) else { return };
            // After a failure, the state in memory is newer than the file about the offsets that were given
            // out.
            let known = self.offsets.entry(String::from_utf8_lossy(name).into());
            known.and_modify(|known| known.marks = found.marks).or_insert(found);
        })
    }

    fn read_clocks(&mut self, view: &ReadView) -> Result<(), StoreError> {
        let recorded = eight_bytes(view, keys::RETENTION)?.map(i64::from_le_bytes);
        // Format 1 has no such record: retention had reached its newest reading.
        let newest = || {
            self.migration
                .as_ref()
                .and_then(|_| self.registry.iter().map(|(_, series)| series.extent.last).max())
        };
        self.retention.reached_ms = self.retention.reached_ms.or(recorded).or_else(newest);
        each_of(view, keys::START, |key, record| {
            let Some(number) = number(key) else { return };
            let is_useless = self.starts.load(number, record);
            if is_useless {
                self.useless_starts.push(number);
            }
        })
    }
}

fn peek<T>(
    disk: &Arc<dyn Disk>,
    read: impl FnOnce(&ReadView) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let shadow: Arc<dyn Disk> = Arc::new(Shadow::new(Arc::clone(disk), SHADOW_BYTES_MAX)?);
    SeriesFile::open(&shadow, Cap::NONE, 0, &Arc::default())?.read(read)
}

fn read_watermarks(view: &ReadView) -> Result<Watermarks, StoreError> {
    let mut watermarks = Watermarks::new();
    each_of(view, keys::WATERMARK, |name, value| {
        let key = value.try_into().map_or(0, u64::from_le_bytes);
        watermarks.insert(String::from_utf8_lossy(name).into(), RowKey(key));
    })?;
    Ok(watermarks)
}

/// Calls `each` with the entries of one kind. The keys come without their first byte, which is the kind.
fn each_of(view: &ReadView, kind: u8, mut each: impl FnMut(&[u8], &[u8])) -> Result<(), StoreError> {
    view.range(&[kind], &keys::after(kind), |key, value| {
        each(key.get(1..).unwrap_or_default(), value);
        Ok(true)
    })
}

fn number(key: &[u8]) -> Option<u32> {
    key.try_into().ok().map(u32::from_be_bytes)
}

fn eight_bytes(view: &ReadView, key: &[u8]) -> Result<Option<[u8; 8]>, StoreError> {
    Ok(view.get(key)?.and_then(|value| value.try_into().ok()))
}
