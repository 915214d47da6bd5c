//! Copies everything in `series.redb`, page by page, while readings keep arriving; and restores a file from a
//! copy.
//!
//! No read transaction stays open between pages. A key that changes after it was copied is copied again, so
//! the entries, applied in order, give the file as it was at the copy's end. Readings that are only in the
//! tails are not in the copy: the row log has them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use gatewayd_store::pages::DamagedRange;
use gatewayd_store::{Disk, StoreError};

use crate::encoding::chunk;
use crate::storage::contents::{catalogue, staging};
use crate::storage::file::backend::Counters;
use crate::storage::file::database::{Cap, FILE, SeriesFile};
use crate::storage::file::names::Names;
use crate::storage::records::gaps::Gap;
use crate::storage::records::keys;
use crate::storage::records::registry::{SeriesId, SeriesState, read_series};
use crate::storage::store::SeriesStore;

/// A key with its value; without one it was removed since it was copied.
pub type SeriesEntry = (Vec<u8>, Option<Vec<u8>>);

/// The entry that voids all before it, because the copy has begun anew. No real key is empty.
pub const RESTART: SeriesEntry = (Vec::new(), None);

/// The entries that one step of a copy returns.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopyPage {
    pub entries: Vec<SeriesEntry>,
    /// Nothing is left to copy for now. Later changes to the file make further pages.
    pub caught_up: bool,
    /// Keys of entries that do not verify and are left out. One key may stand for all entries of bad pages.
    pub damaged: Vec<Vec<u8>>,
}

/// The progress of a copy.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    /// The next key.
    from: Vec<u8>,
    at_end: bool,
    /// Keys that changed after they were copied.
    touched: BTreeSet<Vec<u8>>,
}

/// The most changed keys that may wait to be copied again; more of them end the copy.
const TOUCHED_MAX: usize = 1 << 18;

impl Copying {
    /// True when the copy can go on after these keys were put or removed.
    pub(crate) fn take_touched(&mut self, keys: Vec<Vec<u8>>) -> bool {
        self.touched.extend(keys.into_iter().filter(|key| self.at_end || *key < self.from));
        self.touched.len() <= TOUCHED_MAX
    }

    fn next(&mut self, file: &SeriesFile, bytes_max: usize) -> Result<CopyPage, StoreError> {
        let mut page = CopyPage::default();
        let mut bytes = 0;
        file.read(|view| {
            if !self.at_end {
                self.at_end = true;
                let from = std::mem::take(&mut self.from);
                view.range(&from, &[u8::MAX], |key, value| {
                    if bytes >= bytes_max {
                        self.from = key.to_vec();
                        self.at_end = false;
                        return Ok(false);
                    }
                    bytes += key.len() + value.len();
                    page.entries.push((key.to_vec(), Some(value.to_vec())));
                    Ok(true)
                })?;
            }
            while bytes < bytes_max
                && let Some(key) = self.touched.pop_first()
            {
                let value = view.get(&key)?;
                bytes += key.len() + value.as_ref().map_or(0, Vec::len);
                page.entries.push((key, value));
            }
            page.damaged.extend(view.has_skipped().then(|| keys::UNAUDITED.to_vec()));
            Ok(())
        })?;
        for (key, _) in page.entries.extract_if(.., |entry| !is_readable(entry)) {
            if keys::read_chunk(&key).is_some() {
                file.note_damaged_chunk(&key);
            }
            page.damaged.push(key);
        }
        page.caught_up = self.at_end && self.touched.is_empty();
        Ok(page)
    }
}

impl SeriesStore {
    /// Begins a copy, in place of one that was under way.
    pub fn begin_copy(&mut self) {
        self.copying = Some(Copying::default());
    }

    /// Ends a copy.
    pub fn end_copy(&mut self) {
        self.copying = None;
    }

    /// The next page of the copy, at least one entry beyond `bytes_max` unless there is nothing left.
    ///
    /// # Errors
    /// [`StoreError::NotOpen`] when no copy is under way, or not any more; else see [`StoreError`].
    pub fn copy_next(&mut self, bytes_max: usize) -> Result<CopyPage, StoreError> {
        let mut copying = self.copying.take().ok_or(StoreError::NotOpen)?;
        let file = self.file().ok_or(StoreError::NotOpen)?;
        let page = copying.next(&file, bytes_max)?;
        self.copying = Some(copying);
        Ok(page)
    }
}

/// The rest of a copy, with the entries that account for what it has skipped, and sentences about that.
///
/// # Errors
/// As [`SeriesStore::copy_next`].
pub fn last_page(store: &mut SeriesStore) -> Result<(CopyPage, Vec<String>), StoreError> {
    let mut page = store.copy_next(usize::MAX)?;
    page.entries.extend(store.entries_for_skipped()?.into_iter().map(|(key, value)| (key, Some(value))));
    Ok((page, store.describe_skipped()))
}

/// As [`verifies`], but a chunk is decoded too, since a right checksum does not prove that its readings come back.
fn is_readable(entry: &SeriesEntry) -> bool {
    match (keys::read_chunk(&entry.0), &entry.1) {
        (Some((_, start, _)), Some(bytes)) => chunk::decodes(start, bytes),
        _ => verifies(entry),
    }
}

/// True when an entry is what its key says: a chunk with its checksum, a name, an extent.
#[must_use]
pub fn verifies((key, value): &SeriesEntry) -> bool {
    let Some(value) = value else { return true };
    match key.first() {
        Some(&keys::CHUNK) => keys::read_chunk(key).is_some() && chunk::summary(value).is_some(),
        Some(&keys::SERIES) => key.len() == 5 && read_series(value).is_some(),
        Some(&keys::EXTENT) => key.len() == 5 && SeriesState::read(value).is_some(),
        Some(&keys::WATERMARK) => value.len() == 8,
        Some(&keys::INDEX) => keys::read_index(key, value).is_some(),
        Some(&keys::PIECE) => keys::read_piece(key).is_some() && staging::verified(value).is_some(),
        Some(kind) => *kind <= keys::KIND_MAX,
        None => false,
    }
}

/// Hands over everything in the `series.redb` of a gateway that is stopped, in pages of about `bytes_max`
/// bytes; nothing when there is no such file. Returns the keys of entries that do not verify and were left
/// out.
///
/// # Errors
/// See [`StoreError`], or the error of `take`.
pub fn for_each<E: From<StoreError>>(
    disk: &Arc<dyn Disk>,
    bytes_max: usize,
    take: &mut dyn FnMut(Vec<SeriesEntry>) -> Result<(), E>,
) -> Result<Vec<Vec<u8>>, E> {
    let mut damaged = Vec::new();
    if disk.open(FILE, false).map_err(StoreError::from)?.is_none() {
        return Ok(damaged);
    }
    let file = SeriesFile::open(disk, Cap::NONE, 0, &Arc::new(Counters::default()))?;
    file.marker()?;
    let mut copying = Copying::default();
    while !copying.at_end {
        let page = copying.next(&file, bytes_max)?;
        damaged.extend(page.damaged);
        take(page.entries)?;
    }

    // With these ranges the restored file records its gaps when it is first opened.
    let mut unaudited = Vec::new();
    file.skipped().iter().for_each(|range| range.put(&mut unaudited));
    if !unaudited.is_empty() {
        take(vec![(keys::UNAUDITED.to_vec(), Some(unaudited))])?;
    }
    Ok(damaged)
}

/// Reads everything in the `series.redb` of a gateway that is stopped. Returns the number of intact chunks,
/// and a message for each damage.
///
/// # Errors
/// See [`StoreError`]; [`StoreError::Corrupted`] when the file as a whole cannot be read.
pub fn verify(disk: &Arc<dyn Disk>, bytes_max: usize) -> Result<(u64, Vec<String>), StoreError> {
    let mut chunks = 0;
    let mut of_series = BTreeMap::new();
    let mut expected = BTreeMap::new();
    let mut skipped = Vec::new();
    let damaged = for_each::<StoreError>(disk, bytes_max, &mut |entries| {
        for (key, value) in &entries {
            if key == keys::UNAUDITED {
                skipped.extend(DamagedRange::read_all(value.as_deref().unwrap_or_default()));
            }
            if let Some((id, ..)) = keys::read_chunk(key) {
                chunks += 1;
                *of_series.entry(id).or_insert(0u64) += 1;
            }
            if let (Some((&keys::EXTENT, id)), Some(value)) = (key.split_first(), value) {
                let id = id.try_into().map(|id| SeriesId(u32::from_be_bytes(id)));
                expected.extend(id.ok().zip(SeriesState::read(value)));
            }
        }
        Ok(())
    })?;
    let mut damage: Vec<String> =
        damaged.iter().filter(|key| *key != keys::UNAUDITED).map(|key| damage_message(key)).collect();
    for key in damaged {
        if let Some((id, ..)) = keys::read_chunk(&key) {
            *of_series.entry(id).or_insert(0) += 1;
        }
    }
    for (id, SeriesState { extent, .. }) in expected {
        let found = of_series.get(&id).copied().unwrap_or(0);
        let gap = skipped.iter().find_map(|range| Gap::of_keys(&range.keys, id, &extent));
        if let Some(gap) = gap.filter(|_| found < extent.chunks) {
            damage.push(format!("{FILE}: a chunk of series {} {} does not verify", id.0, gap.show_span()));
        } else if found != extent.chunks {
            damage.push(format!(
                "{FILE}: series {} has {found} chunks where {} should be",
                id.0, extent.chunks
            ));
        }
    }
    if damage.is_empty() && !skipped.is_empty() {
        damage.push(format!("{FILE}: a page does not verify"));
    }
    damage.extend(catalogue::check::fault(&**disk)?);
    Ok((chunks, damage))
}

/// Whether all of the second copy of the names verifies. A power cut may tear its last record.
#[must_use]
pub fn are_names_whole(disk: &dyn Disk) -> bool {
    Names::load(disk).whole_bytes.is_some()
}

/// The sentence about an entry that does not verify.
#[must_use]
pub fn damage_message(key: &[u8]) -> String {
    match (keys::read_chunk(key), key) {
        (Some((id, start, _)), _) => {
            let start = gatewayd_base::time::calendar::show(start);
            format!("{FILE}: a chunk of series {} that begins at {start} does not verify", id.0)
        }
        (None, keys::UNAUDITED) => format!("{FILE}: a page cannot be read, or does not verify"),
        (None, [keys::PIECE, ..]) => format!("{FILE}: a piece of the staging log does not verify"),
        (None, [kind, rest @ ..]) => format!("{FILE}: entry {rest:02x?} of kind {kind} does not verify"),
        (None, []) => format!("{FILE}: an entry without a key"),
    }
}

/// Shrinks `series.redb` to the space that its entries need, while the gateway is stopped.
///
/// # Errors
/// See [`StoreError`]. After any failure the file still has all its entries.
pub fn compact(disk: &Arc<dyn Disk>) -> Result<(), StoreError> {
    if disk.open(FILE, false)?.is_none() {
        return Ok(());
    }
    SeriesFile::check_format(disk)?;
    SeriesFile::open(disk, Cap::NONE, 0, &Arc::new(Counters::default()))?.compact()
}

/// A `series.redb` that is being restored from a copy.
#[derive(Debug)]
pub struct Restoring {
    disk: Arc<dyn Disk>,
    bytes_max: u64,
    reserve_free: u64,
    counters: Arc<Counters>,
    /// `None` after a failure.
    file: Option<SeriesFile>,
}

impl Restoring {
    /// Creates the file in a folder that has none, with the cap and the reserve of the configuration, in
    /// bytes.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn new(disk: &Arc<dyn Disk>, bytes_max: u64, reserve_free: u64) -> Result<Self, StoreError> {
        // Opening the file may use the reserve, so that a start never fails. A restore must not use it.
        if disk.free_bytes().unwrap_or(u64::MAX) <= reserve_free {
            return Err(StoreError::Full("the file system has no more than its reserve free".into()));
        }
        let disk = Arc::clone(disk);
        let counters = Arc::new(Counters::default());
        let file = Some(SeriesFile::open(&disk, Cap::at(bytes_max), reserve_free, &counters)?);
        Ok(Self { disk, bytes_max, reserve_free, counters, file })
    }

    /// Takes entries, in the order in which they were copied.
    ///
    /// # Errors
    /// [`StoreError::Full`] when they do not fit the bounds or the disk.
    pub fn take(&mut self, entries: &[SeriesEntry]) -> Result<(), StoreError> {
        let mut entries = entries;
        if let Some(at) = entries.iter().rposition(|entry| *entry == RESTART) {
            self.file = None;
            self.disk.remove(FILE)?;
            *self = Self::new(&self.disk, self.bytes_max, self.reserve_free)?;
            entries = &entries[at + 1..];
        }

        let entries = || entries.iter().map(|(key, value)| (key.as_slice(), value.as_deref()));
        let file = self.file.take().ok_or(StoreError::NotOpen)?;
        match file.write_raw(entries()) {
            Ok(()) => self.file = Some(file),
            Err(StoreError::Full(_)) if self.counters.capped.swap(false, Ordering::Relaxed) => {
                drop(file);
                let cap = Cap { bytes_max: self.bytes_max, extend_to_it: true };
                let file = SeriesFile::open(&self.disk, cap, self.reserve_free, &self.counters)?;
                file.write_raw(entries())?;
                self.file = Some(file);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Closes the file. All entries that were taken are on flash then.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn finish(self) -> Result<(), StoreError> {
        self.file.ok_or(StoreError::NotOpen)?.close()
    }
}
