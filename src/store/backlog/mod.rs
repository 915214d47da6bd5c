//! `backlog.redb`: chunks of rows that left the window, and a summary of each.
//!
//! Owns the file: opening it whatever state it is in, changing it in synced steps, reading rows back. `chunk`
//! defines the form of a chunk, and `salvage` finds chunks in a damaged file. The broker decides which rows
//! move and what a summary says. The file is made with the first chunk. A start verifies only the
//! summaries (quick-repair). A part has a checksum of its own, and `repair` deals with damage that shows later.
//!
//! Two tables, keys u64. `chunks`: number of the chunk << 16 | index of the part -> part. `summaries`: number
//! of the chunk -> envelope and summary; key 0 -> the marker. Little-endian:
//!
//! | offset | bytes | envelope | | offset | bytes | marker |
//! |---|---|---|---|---|---|---|
//! | 0 | 1 | format version, 1 | | 0 | 4 | magic `GWBM` |
//! | 1 | 1 | zero | | 4 | 1 | format version, 1 |
//! | 2 | 2 | parts of the chunk | | 5 | 3 | zero |
//! | 4 | 8 | what it takes of the quota | | 8 | 8 | chunks |
//! | 12 | 4 | CRC-32 of 0 to 11 and the summary | | 16 | 8 | highest number ever |
//! | 16 | | summary | | 24 | 8 | highest row key ever |
//! | | | | | 32 | 4 | CRC-32 of 0 to 31 |

mod blocks;
mod change;
pub mod chunk;
pub(super) mod cold;
mod compaction;
mod fetch;
mod merge;
mod rebuild;
mod repair;
pub(super) mod salvage;
mod tables;
pub(super) mod walk;

pub use tables::compact;

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::sort::CollectTree;
use redb::{Builder, Database, ReadableDatabase, StorageBackend, TableDefinition};

use super::DamageCause;
use super::counters::{Counted, Counters};
use super::disk::{self, Disk, PAGE};
use super::engine::{OnCorrupt, StoreOptions};
use super::error::{OpenError, StoreError};
use super::fields::{u32_at, u64_at};
use super::log::cap::Backend;
use super::log::{drop_database, guarded, redb_error};
use crate::folder::{finish_replacement, replacement_of};
use crate::read_guard::ReadGuard;
use chunk::PartView;

/// Name of the file.
pub(super) const BACKLOG: &str = "backlog.redb";

/// Newest format that is read, and the one that is written.
pub(super) const VERSION: u8 = 1;

const CHUNKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("chunks");
const SUMMARIES: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("summaries");
const MARKER_KEY: u64 = 0;
const MARKER_MAGIC: [u8; 4] = *b"GWBM";
const ENVELOPE_BYTES: usize = 16;

/// Memory that redb may use for its cache, bytes. Pages of a change that do not fit half of it are written twice.
const CACHE_BYTES: usize = 2 * 1024 * 1024;

/// The bytes that chunks may take of a file of this length.
#[must_use]
pub const fn backlog_quota_bytes(backlog_bytes_max: u64) -> u64 {
    backlog_bytes_max / PAGE * PAGE / 4 * 3
}

/// A chunk as a start finds it: the fields of its envelope, and its summary.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredChunk {
    pub number: ChunkNumber,
    /// Bytes that it takes of the quota.
    pub charge: u64,
    pub summary: Vec<u8>,
}

/// The store's handle on `backlog.redb`, which may not exist yet.
#[derive(Debug)]
pub(super) struct Backlog {
    disk: Arc<dyn Disk>,
    /// The same disk, as the watcher of failed reads.
    guard: ReadGuard,
    counters: Arc<Counters>,
    /// The full length of the file; 0: no chunk is taken.
    cap: u64,
    /// How far the file may grow: `cap`, unless the former quota is still in force.
    length_max: u64,
    /// The quota of the configured length, which `cap` may exceed.
    quota: u64,
    reserve_free: u64,
    database: Option<Database>,
    /// The writes of `database` do not reach the file.
    is_read_only: bool,
    marker: Marker,
    /// Bytes that the chunks take of the quota.
    charged_bytes: u64,
    /// False once the file system has refused to make a hole.
    can_release: bool,
    /// Blocks that the file has returned were gone before it could use them, and no chunk has been added since.
    has_lost_released_blocks: bool,
    compaction: Option<compaction::Compaction>,
    /// The live chunks, so that a repair brings no removed one back.
    charges: BTreeMap<ChunkNumber, u64>,
    suspect: Option<repair::Suspect>,
    repair: Option<repair::Repair>,
    /// No batch has been written since a salvage.
    pub(super) is_salvage_unreported: bool,
}

/// The file's entry about itself, under key 0 of `summaries`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Marker {
    chunks: u64,
    highest: ChunkNumber,
    highest_key: RowKey,
}

/// The chunks and the damage that a start found in the file.
#[derive(Debug, Default)]
pub(super) struct BacklogContents {
    pub(super) chunks: Vec<StoredChunk>,
    /// One sentence for each finding of damage.
    pub(super) damage: Vec<String>,
    /// The cause of the damage, if there is any.
    pub(super) cause: Option<DamageCause>,
}

enum Opened {
    Good(Database, Marker, Vec<StoredChunk>),
    TooNew(u8),
    Damaged(DamageCause, String),
}

impl Backlog {
    /// Opens the file if there is one. With [`OnCorrupt::Quarantine`] a damaged one is set aside, and what is
    /// whole in it is kept.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        options: &StoreOptions,
        counters: &Arc<Counters>,
    ) -> Result<(Self, BacklogContents), OpenError> {
        Self::open_guarded(ReadGuard::new(Arc::clone(disk)), options, counters)
    }

    /// [`Backlog::open`] on the guard of a store.
    pub(super) fn open_guarded(
        guard: ReadGuard,
        options: &StoreOptions,
        counters: &Arc<Counters>,
    ) -> Result<(Self, BacklogContents), OpenError> {
        let disk: &Arc<dyn Disk> = &(Arc::new(guard.clone()) as _);
        let mut backlog = Self {
            disk: Arc::clone(disk),
            counters: Arc::clone(counters),
            cap: options.backlog_bytes_max / PAGE * PAGE,
            length_max: options.backlog_bytes_max / PAGE * PAGE,
            can_release: true,
            has_lost_released_blocks: false,
            quota: backlog_quota_bytes(options.backlog_bytes_max),
            reserve_free: options.reserve_free,
            database: None,
            marker: Marker::default(),
            charged_bytes: 0,
            compaction: None,
            guard,
            is_read_only: false,
            charges: BTreeMap::new(),
            suspect: None,
            repair: None,
            is_salvage_unreported: disk.open(rebuild::UNREPORTED, false)?.is_some(),
        };
        finish_replacement(&**disk, BACKLOG, |fresh| {
            Ok(matches!(backlog.try_open(fresh)?, Opened::Good(..)))
        })?;
        let mut found = BacklogContents::default();
        backlog.cancel_needless_salvage()?;
        let is_salvaging = disk.open(rebuild::SALVAGED, false)?.is_some();
        if backlog.is_salvage_unreported && !is_salvaging {
            found.cause = Some(DamageCause::MendingCutOff);
            found.damage.push(format!(
                "an earlier start salvaged {BACKLOG} and was cut off, or a restored backup lacks some of it"
            ));
        }
        let opened = if is_salvaging && backlog.is_salvage_unreported {
            Opened::Damaged(DamageCause::MendingCutOff, "an earlier salvage was cut off".into())
        } else if is_salvaging {
            Opened::Damaged(DamageCause::Content, "an earlier run found it so".into())
        } else if disk.open(BACKLOG, false)?.is_some() {
            backlog.open_verified()?
        } else {
            return Ok((backlog, found));
        };
        let what = match opened {
            Opened::Good(database, marker, chunks) => {
                backlog.take_into_use(database, marker, &chunks)?;
                backlog.keep_former_length()?;
                found.chunks = chunks;
                return Ok((backlog, found));
            }
            Opened::TooNew(version) => {
                return Err(OpenError::TooNew { file: BACKLOG, found: version, newest: VERSION });
            }
            Opened::Damaged(cause, what) => {
                found.cause = Some(cause);
                what
            }
        };
        if options.on_corrupt == OnCorrupt::Stop {
            return Err(OpenError::Damaged { file: BACKLOG, what });
        }
        found.damage.push(format!("{BACKLOG} is damaged: {what}"));
        found.damage.extend(backlog.rebuild()?);
        backlog.is_salvage_unreported = true;
        if disk.open(BACKLOG, false)?.is_some()
            && let Opened::Good(database, marker, chunks) = backlog.try_open(BACKLOG)?
        {
            backlog.take_into_use(database, marker, &chunks)?;
            backlog.keep_former_length()?;
            found.chunks = chunks;
        }
        Ok((backlog, found))
    }

    /// Refuses a file of a newer format before the start writes to any other. All other trouble is left to
    /// the opening.
    pub(crate) fn check_format(disk: &Arc<dyn Disk>, counters: &Arc<Counters>) -> Result<(), OpenError> {
        let Some(file) = disk.open(BACKLOG, false)? else { return Ok(()) };
        let backend = Backend::held(Counted::new(file, counters), 0)?;
        let marker = guarded(|| {
            let database = builder().create_with_backend(backend).map_err(redb_error)?;
            let table =
                database.begin_read().map_err(redb_error)?.open_table(SUMMARIES).map_err(redb_error)?;
            Ok(table.get(MARKER_KEY).map_err(redb_error)?.and_then(|value| Marker::read(value.value())))
        });
        match marker {
            Ok(Some(Err(found))) => Err(OpenError::TooNew { file: BACKLOG, found, newest: VERSION }),
            _ => Ok(()),
        }
    }

    /// Syncs the folder first: the file may have got its name from a compaction, and a power cut must not
    /// undo that later.
    fn take_into_use(
        &mut self,
        database: Database,
        marker: Marker,
        chunks: &[StoredChunk],
    ) -> std::io::Result<()> {
        self.database = Some(database);
        self.marker = marker;
        self.charges = chunks.iter().map(|chunk| (chunk.number, chunk.charge)).collect_tree();
        self.charged_bytes = chunks.iter().map(|chunk| chunk.charge).sum();
        self.disk.sync_folder().inspect_err(|_| self.abandon())
    }

    /// A file with more chunks than a lowered quota allows keeps its room for this run, because the broker keeps the
    /// former quota for a day. A file that grows in steps does not show its former cap, so only the broker limits it.
    fn keep_former_length(&mut self) -> std::io::Result<()> {
        if self.cap > 0
            && self.charged_bytes > self.quota
            && let Some(file) = self.disk.open(BACKLOG, false)?
        {
            self.cap = self.cap.max(file.len()? / PAGE * PAGE);
            self.length_max = if blocks::can_reserve(&*file) { u64::MAX } else { self.cap };
        }
        Ok(())
    }

    /// The highest row key that the file ever held.
    pub(super) const fn highest_key(&self) -> RowKey {
        self.marker.highest_key
    }

    /// Bytes that chunks may take of the file.
    pub(super) const fn quota_bytes(&self) -> u64 {
        self.quota
    }

    /// Closes the file.
    pub(super) fn close(&mut self) -> Result<(), StoreError> {
        self.cancel_compaction();
        match self.database.take() {
            Some(database) => guarded(|| database.close().map_err(redb_error)),
            None => Ok(()),
        }
    }

    /// Drops the handle; the next call opens the file again.
    pub(super) fn abandon(&mut self) {
        self.is_read_only = false;
        self.cancel_compaction();
        if let Some(database) = self.database.take() {
            drop_database(database);
        }
    }

    /// Goes on with the file on another disk, which has the same chunks.
    pub(super) fn move_to(&mut self, guard: &ReadGuard, counters: &Arc<Counters>) {
        self.abandon();
        self.disk = Arc::new(guard.clone());
        self.guard = guard.clone();
        self.counters = Arc::clone(counters);
    }

    fn abandon_on_error<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if result.is_err() {
            self.abandon();
        }
        result
    }

    fn database(&self) -> Result<&Database, StoreError> {
        self.database.as_ref().ok_or(StoreError::NotOpen)
    }

    /// Opens the file again after an error, or makes it.
    fn make_open(&mut self) -> Result<(), StoreError> {
        if self.is_read_only {
            self.abandon();
        }
        if self.database.is_some() {
            return Ok(());
        }
        if let Some(file) = self.disk.open(BACKLOG, false)? {
            // Only a hint: after a failed sync the cache may show what the medium does not hold.
            drop(file.drop_cache());
            return match self.open_verified()? {
                Opened::Good(database, marker, _) if marker.highest < self.marker.highest => {
                    drop_database(database);
                    Err(StoreError::Corrupted("it fell back to an older state".into()))
                }
                Opened::Good(database, marker, chunks) => Ok(self.take_into_use(database, marker, &chunks)?),
                Opened::TooNew(_) => Err(StoreError::Corrupted(format!("{BACKLOG} changed its version"))),
                Opened::Damaged(DamageCause::Unreadable, what) => Err(StoreError::Io(what)),
                Opened::Damaged(_, what) => Err(StoreError::Corrupted(what)),
            };
        }
        self.database = Some(self.create(self.marker)?);
        Ok(())
    }

    /// Makes an empty file, complete before it has its name.
    fn create(&self, marker: Marker) -> Result<Database, StoreError> {
        let fresh = replacement_of(BACKLOG);
        self.disk.remove(&fresh)?;
        let marker = Marker { chunks: 0, ..marker };
        self.create_as(&fresh, marker).inspect_err(|_| drop(self.disk.remove(&fresh)))?;
        self.disk.rename(&fresh, BACKLOG)?;
        self.disk.sync_folder()?;
        match self.try_open(BACKLOG)? {
            Opened::Good(database, ..) => Ok(database),
            Opened::Damaged(DamageCause::Unreadable, what) => Err(StoreError::Io(what)),
            Opened::TooNew(_) | Opened::Damaged(..) => {
                Err(StoreError::Corrupted(format!("{BACKLOG} is damaged as it is made")))
            }
        }
    }

    /// Makes an empty file that is as short as it can be.
    fn create_as(&self, name: &str, marker: Marker) -> Result<(), StoreError> {
        let file = Counted::new(disk::create(&*self.disk, name)?, &self.counters);
        let backend = Backend::through(file.clone(), self.cap.max(PAGE * 64))?;
        guarded(|| {
            let database = builder().create_with_backend(backend.clone()).map_err(redb_error)?;
            let mut transaction = database.begin_write().map_err(redb_error)?;
            transaction.set_quick_repair(true);
            {
                drop(transaction.open_table(CHUNKS).map_err(redb_error)?);
                let mut summaries = transaction.open_table(SUMMARIES).map_err(redb_error)?;
                summaries.insert(MARKER_KEY, marker.to_bytes().as_slice()).map_err(redb_error)?;
            }
            transaction.commit().map_err(redb_error)?;
            database.close().map_err(redb_error)
        })?;
        let len = backend.len()?;
        file.file().set_len(len)?;
        match file.file().allocate_range(0..len) {
            Err(error) if error.kind() != std::io::ErrorKind::Unsupported => Err(error.into()),
            _ => Ok(file.sync_data()?),
        }
    }

    /// Opens the file, and verifies the pages of its summaries: no checksum of ours covers their keys.
    fn open_verified(&self) -> Result<Opened, OpenError> {
        match self.try_open(BACKLOG)? {
            Opened::Good(database, ..) if !self.is_sound("summaries", None)? => {
                drop_database(database);
                Ok(Opened::Damaged(DamageCause::Content, "a page of its summaries does not verify".into()))
            }
            opened => Ok(opened),
        }
    }

    /// Opens a file and reads all summaries.
    fn try_open(&self, name: &str) -> Result<Opened, OpenError> {
        let file = Counted::new(disk::create(&*self.disk, name)?, &self.counters);
        if file.file().len()? < PAGE {
            return Ok(Opened::Damaged(DamageCause::Content, "it is cut short".into()));
        }
        let backend = Backend::held(file, 0)?;
        let opened = guarded(|| {
            let database = builder().create_with_backend(backend.clone()).map_err(redb_error)?;
            let read = read_summaries(&database);
            Ok((database, read))
        });
        let (database, read) = match opened {
            Ok(opened) => opened,
            Err(StoreError::Corrupted(what)) => return Ok(Opened::Damaged(DamageCause::Content, what)),
            Err(error) if backend.read_failed() => {
                return Ok(Opened::Damaged(DamageCause::Unreadable, error.to_string()));
            }
            Err(error) => return Err(open_error(error)),
        };
        let refused = match read {
            Ok(Ok((marker, chunks))) => {
                backend.release()?;
                return Ok(Opened::Good(database, marker, chunks));
            }
            Ok(Err(version)) => Opened::TooNew(version),
            Err(StoreError::Corrupted(what)) => Opened::Damaged(DamageCause::Content, what),
            Err(error) if backend.read_failed() => {
                Opened::Damaged(DamageCause::Unreadable, error.to_string())
            }
            Err(error) => return Err(open_error(error)),
        };
        drop_database(database);
        Ok(refused)
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.cancel_repair();
        self.abandon();
    }
}

type Summaries = Result<(Marker, Vec<StoredChunk>), u8>;

/// The marker and every summary. The inner error is a version that is too new.
fn read_summaries(database: &Database) -> Result<Summaries, StoreError> {
    let transaction = database.begin_read().map_err(redb_error)?;
    let missing = |what: &str| StoreError::Corrupted(format!("it has no {what}"));
    let table = transaction.open_table(SUMMARIES).map_err(|error| match error {
        redb::TableError::Storage(error) => redb_error(error),
        _ => missing("summaries"),
    })?;
    let marker = table.get(MARKER_KEY).map_err(redb_error)?.and_then(|value| Marker::read(value.value()));
    let marker = match marker.ok_or_else(|| missing("valid marker"))? {
        Ok(marker) => marker,
        Err(version) => return Ok(Err(version)),
    };
    let parts = transaction.open_table(CHUNKS).map_err(|_| missing("chunks"))?;
    let mut chunks = Vec::new();
    for entry in table.range(MARKER_KEY + 1..).map_err(redb_error)? {
        let (key, value) = entry.map_err(redb_error)?;
        let number = ChunkNumber(key.value());
        let mut summary = read_envelope(number, value.value());
        if summary.is_none() {
            // The envelope is damaged. The chunk's first part holds the summary that it was made with.
            let part = parts.get(part_key(number, 0)).map_err(redb_error)?;
            let part = part.as_ref().and_then(|part| PartView::read(part.value()));
            summary = part.and_then(|part| {
                let charge = chunk::CHUNK_BYTES as u64 * u64::from(part.parts);
                Some(StoredChunk { number, charge, summary: part.summary()?.to_vec() })
            });
        }
        chunks.push(summary.ok_or_else(|| missing("valid summary of a chunk"))?);
    }
    if chunks.len() as u64 != marker.chunks {
        let what = format!("it has {} summaries where {} should be", chunks.len(), marker.chunks);
        return Err(StoreError::Corrupted(what));
    }
    Ok(Ok((marker, chunks)))
}

pub(super) const fn part_key(number: ChunkNumber, index: u16) -> u64 {
    number.0 << 16 | index as u64
}

fn envelope(parts: u16, charge: u64, summary: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(ENVELOPE_BYTES + summary.len());
    value.extend_from_slice(&[VERSION, 0]);
    value.extend_from_slice(&parts.to_le_bytes());
    value.extend_from_slice(&charge.to_le_bytes());
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&value);
    hasher.update(summary);
    value.extend_from_slice(&hasher.finalize().to_le_bytes());
    value.extend_from_slice(summary);
    value
}

fn read_envelope(number: ChunkNumber, value: &[u8]) -> Option<StoredChunk> {
    let summary = value.get(ENVELOPE_BYTES..)?;
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(value.get(..12)?);
    hasher.update(summary);
    if *value.first()? != VERSION || u32_at(value, 12)? != hasher.finalize() {
        return None;
    }
    Some(StoredChunk { number, charge: u64_at(value, 4)?, summary: summary.to_vec() })
}

impl Marker {
    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(36);
        bytes.extend_from_slice(&MARKER_MAGIC);
        bytes.extend_from_slice(&[VERSION, 0, 0, 0]);
        for value in [self.chunks, self.highest.0, self.highest_key.0] {
            bytes.extend_from_slice(&value.to_le_bytes());
        }
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads a marker; the inner error is a version that is too new.
    fn read(bytes: &[u8]) -> Option<Result<Self, u8>> {
        if bytes.first_chunk::<4>() != Some(&MARKER_MAGIC)
            || u32_at(bytes, 32)? != crc32fast::hash(bytes.get(..32)?)
        {
            return None;
        }
        let version = *bytes.get(4)?;
        if version > VERSION {
            return Some(Err(version));
        }
        Some(Ok(Self {
            chunks: u64_at(bytes, 8)?,
            highest: ChunkNumber(u64_at(bytes, 16)?),
            highest_key: RowKey(u64_at(bytes, 24)?),
        }))
    }
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

fn open_error(error: StoreError) -> OpenError {
    match error {
        StoreError::Full(what) => OpenError::Full(what),
        StoreError::Io(what) => OpenError::Io(what),
        other => OpenError::Io(other.to_string()),
    }
}
