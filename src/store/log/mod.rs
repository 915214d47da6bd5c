//! The row log: one redb table `log: u64 -> bytes` in `gateway.redb`, and the marker in it.
//!
//! Owns every call into redb. A row's pieces lie under their keys; key 0, which no batch uses, holds the
//! marker, so that a commit touches one table only. A panic inside redb is caught and becomes `Corrupted`.
//!
//! The marker, little-endian:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 4 | magic `GWLM` |
//! | 4 | 1 | format version, 1 |
//! | 5 | 1 | 1 when the last apply belongs to a start that met damage, else 0 |
//! | 6 | 2 | zero |
//! | 8 | 8 | last batch applied |
//! | 16 | 8 | lowest key that is still needed, 0 when unknown |
//! | 24 | 8 | bytes that the rows in the table are charged |
//! | 32 | 4 | boot count at the last apply |
//! | 36 | 4 | CRC-32 of bytes 0 to 35 |

pub(super) mod cap;
pub(super) mod overlay;
pub(super) mod redb_page;
pub(super) mod redb_reads;
pub(super) mod sizes;
pub(super) mod space;

use std::io::ErrorKind;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use gatewayd_base::ids::{BatchNumber, RowKey};
use redb::{Builder, Database, ReadableDatabase, ReadableTable, Table, TableDefinition};
use redb_page::tree_pages;

use super::counters::Counted;
use super::disk::PAGE;
use super::error::{StoreError, is_full};
use super::fields::{batch_number_at, u32_at, u64_at};
use super::row::{Assembled, Assembler, Piece, charge};
use cap::Backend;
use overlay::{Overlay, keys_of};
use space::{Space, Steps};

/// Name of the file.
pub(super) const LOG: &str = "gateway.redb";

/// Newest format that is read, and the one that is written. A format N + 1 would be read beside N from here.
pub(super) const LOG_VERSION: u8 = 1;

const TABLE: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("log");
const MARKER_KEY: u64 = 0;
const MARKER_MAGIC: [u8; 4] = *b"GWLM";

/// Memory that redb may use for its cache, bytes. With less, it writes the pages of a large apply twice.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Keys that are at most so far apart are removed in one pass. The rows of a few queues alternate, and die apart.
const NEAR_KEYS_MAX: u64 = 8;

/// A cursor collects its pieces in a growing buffer, so it is closed after this many.
const CURSOR_PIECES_MAX: usize = 2048;

/// The open row log.
#[derive(Debug)]
pub(super) struct Log {
    /// The database; `None` only when a reopen failed.
    database: Option<Database>,
    backend: Backend,
    marker: Marker,
    /// Pages of the tree after the last apply.
    pages: u64,
}

/// The log's entry about itself, under key 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Marker {
    pub(super) applied: BatchNumber,
    pub(super) min_live_key: Option<RowKey>,
    pub(super) charged: u64,
    pub(super) boot: u32,
    pub(super) rebuilt: bool,
}

/// Why the file did not open.
#[derive(Debug)]
pub(super) enum LogError {
    Damaged(String),
    TooNew(u8),
    Failed(StoreError),
    /// The medium could not be read.
    Unreadable(String),
}

/// How an apply is cut into transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ApplyMode {
    /// One transaction for everything.
    Whole,
    /// As many transactions as the free pages require.
    Fitting,
}

/// The outcome of a walk over the rows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Walk {
    pub(super) rows: u64,
    /// Keys of pieces or rows that did not verify or lacked a piece.
    pub(super) lost: Vec<RowKey>,
}

impl Log {
    /// Opens and verifies the file. Nothing reaches it before [`Log::release`].
    pub(super) fn open(file: Counted, cap: u64) -> Result<Self, LogError> {
        let backend = Backend::held(file, cap).map_err(|error| LogError::Failed(error.into()))?;
        let opened = guarded(|| {
            let database = builder().create_with_backend(backend.clone()).map_err(redb_error)?;
            let marker = read_marker(&database)?;
            Ok((database, marker))
        });
        match opened {
            Ok((database, Some(Ok(marker)))) => {
                Ok(Self { database: Some(database), backend, marker, pages: 0 })
            }
            Ok((database, Some(Err(version)))) => {
                drop_database(database);
                Err(LogError::TooNew(version))
            }
            Ok((database, None)) => {
                drop_database(database);
                Err(LogError::Damaged("it holds no valid marker".into()))
            }
            Err(StoreError::Corrupted(what)) => Err(LogError::Damaged(what)),
            Err(error) if backend.read_failed() => Err(LogError::Unreadable(error.to_string())),
            Err(error) => Err(LogError::Failed(error)),
        }
    }

    /// Lets the repair that opening made reach the file.
    pub(super) fn release(&mut self) -> Result<(), StoreError> {
        self.backend.release()?;
        self.count_pages();
        Ok(())
    }

    /// Makes an empty log in an empty file.
    pub(super) fn create(file: Counted, cap: u64, marker: Marker) -> Result<(), StoreError> {
        let backend = Backend::through(file.clone(), cap)?;
        guarded(|| {
            let database = builder().create_with_backend(backend).map_err(redb_error)?;
            let transaction = database.begin_write().map_err(redb_error)?;
            {
                let mut table = transaction.open_table(TABLE).map_err(redb_error)?;
                table.insert(MARKER_KEY, marker.to_bytes().as_slice()).map_err(redb_error)?;
            }
            transaction.commit().map_err(redb_error)?;
            database.close().map_err(redb_error)
        })?;
        Ok(file.sync_data()?)
    }

    /// Makes a file that verified as small as its rows let it.
    pub(super) fn shrink(file: Counted) -> Result<(), StoreError> {
        let backend = Backend::following(file.clone())?;
        guarded(|| {
            let mut database = builder().create_with_backend(backend).map_err(redb_error)?;
            while database.compact().map_err(redb_error)? {}
            database.close().map_err(redb_error)
        })?;
        Ok(file.sync_data()?)
    }

    pub(super) const fn marker(&self) -> Marker {
        self.marker
    }

    /// Bytes that the rows take: their charge or, when leaves are filled less than that assumes, their pages.
    pub(super) fn live_bytes(&self) -> u64 {
        self.marker.charged.max(self.pages * PAGE)
    }

    /// Bytes that the rows take beyond their charge.
    pub(super) fn overhead_bytes(&self) -> u64 {
        self.live_bytes() - self.marker.charged
    }

    /// Bytes that redb may fill.
    pub(super) fn capacity_bytes(&self) -> u64 {
        self.backend.cap().saturating_sub(PAGE)
    }

    /// True when redb wanted to grow past the cap, which closed it. A reopen gives it back what it gave up
    /// earlier.
    pub(super) fn wants_reopen(&self) -> bool {
        self.backend.cap_hit()
    }

    /// Opens the file anew, which gives redb the whole of it again.
    pub(super) fn reopen(&mut self) -> Result<(), StoreError> {
        // After a failed write redb repairs the file as it opens, and that commit may shrink it again.
        self.reopen_with_cap(self.backend.cap())?;
        self.reopen_with_cap(self.backend.cap())
    }

    /// [`Log::reopen`] with a cap that may be higher. The file grows as it does at a start with a raised cap.
    pub(super) fn reopen_with_cap(&mut self, cap: u64) -> Result<(), StoreError> {
        let file = self.backend.file().clone();
        if let Some(database) = self.database.take() {
            drop_database(database);
        }
        let fresh = Self::open(file, cap).map_err(|error| match error {
            LogError::Damaged(what) | LogError::Unreadable(what) => StoreError::Corrupted(what),
            LogError::TooNew(_) => StoreError::Corrupted("its version changed".into()),
            LogError::Failed(error) => error,
        })?;
        if fresh.marker.applied < self.marker.applied {
            return Err(StoreError::Corrupted("it fell back to an older state".into()));
        }
        *self = fresh;
        self.release()
    }

    /// The log's capacity and use, in pages.
    pub(super) fn space(&self) -> Space {
        Space { capacity: self.capacity_bytes() / PAGE, used: self.pages }
    }

    /// Brings the log up to `marker`: removes and adds what the overlay says.
    ///
    /// Deletes go ahead in transactions of their own where they do not fit one (see `space`), which leave the
    /// marker where it is; the journal still holds them and doing them twice is harmless. Rows are added with
    /// the marker only, so that the table never holds rows of a batch that the marker does not cover.
    pub(super) fn apply(
        &mut self,
        overlay: &Overlay,
        marker: Marker,
        mode: ApplyMode,
    ) -> Result<(), StoreError> {
        let puts: Vec<(RowKey, &[u8])> = overlay.rows().collect();
        let Steps { runs: runs_max, apart } = match mode {
            ApplyMode::Whole => Steps { runs: usize::MAX, apart: false },
            ApplyMode::Fitting => self.space().steps(overlay.charged()),
        };
        let mut deletes = Vec::new();
        let mut runs = 0;
        let mut end = None;
        for span in overlay.deletes() {
            // Rows side by side share leaves, and a leaf that empties needs no copy.
            let in_run = end.is_some_and(|end| end == span.key.0);
            if !in_run && runs >= runs_max {
                self.commit(&deletes, &[], self.marker)?;
                deletes = Vec::new();
                runs = 0;
            }
            runs += usize::from(!in_run);
            end = span.key.0.checked_add(u64::from(span.pieces));
            deletes.extend(keys_of(span));
        }
        if apart && !deletes.is_empty() {
            self.commit(&deletes, &[], self.marker)?;
            deletes.clear();
            // Only now the pages of the last deletes are free.
            self.commit(&[], &[], self.marker)?;
        }
        self.commit(&deletes, &puts, Marker { charged: self.marker.charged, ..marker })?;
        self.count_pages();
        Ok(())
    }

    /// The encoded pieces at `keys`; `None` for one that is not there or does not verify.
    pub(super) fn pieces(&self, keys: &[RowKey]) -> Result<Vec<Option<Vec<u8>>>, StoreError> {
        guarded(|| {
            let transaction = self.database()?.begin_read().map_err(redb_error)?;
            let table = transaction.open_table(TABLE).map_err(redb_error)?;
            let mut pieces = Vec::with_capacity(keys.len());
            for key in keys {
                let value = table.get(key.0).map_err(redb_error)?;
                let whole = value.filter(|v| Piece::read(v.value()).is_some_and(|piece| piece.key == *key));
                pieces.push(whole.map(|value| value.value().to_vec()));
            }
            Ok(pieces)
        })
    }

    /// Encoded pieces from `from` on until they have `bytes_max` bytes, without those that `overlay` deletes,
    /// and where to go on; `None` at the end. Whether they verify is the caller's to find out.
    pub(super) fn rows_from(
        &self,
        from: RowKey,
        bytes_max: usize,
        overlay: &Overlay,
    ) -> Result<PiecesFrom, StoreError> {
        guarded(|| {
            let transaction = self.database()?.begin_read().map_err(redb_error)?;
            let table = transaction.open_table(TABLE).map_err(redb_error)?;
            let mut rows = Vec::new();
            let mut bytes = 0;
            for entry in table.range(from.0.max(MARKER_KEY + 1)..).map_err(redb_error)? {
                let (key, value) = entry.map_err(redb_error)?;
                let key = RowKey(key.value());
                if bytes >= bytes_max {
                    return Ok((rows, Some(key)));
                }
                if !overlay.deletes_piece(key) {
                    bytes += value.value().len();
                    rows.push((key, value.value().to_vec()));
                }
            }
            Ok((rows, None))
        })
    }

    /// Hands over every row in key order; those in `overlay`'s deletes are left out.
    pub(super) fn for_each(&self, overlay: &Overlay, row: &mut RowSink<'_>) -> Result<Walk, StoreError> {
        guarded(|| {
            let transaction = self.database()?.begin_read().map_err(redb_error)?;
            let table = transaction.open_table(TABLE).map_err(redb_error)?;
            let mut walk = Walk::default();
            let mut assembler = Assembler::default();
            for entry in table.range(MARKER_KEY + 1..).map_err(redb_error)? {
                let (key, value) = entry.map_err(redb_error)?;
                let key = RowKey(key.value());
                let piece = Piece::read(value.value()).filter(|piece| piece.key == key);
                walk.take(key, piece.as_ref(), &mut assembler, overlay, row);
            }
            walk.lost.extend(assembler.give_up().map(|span| span.key));
            Ok(walk)
        })
    }

    /// Closes the file so that the next open finds it clean.
    pub(super) fn close(self) -> Result<(), StoreError> {
        let database = self.database.ok_or(StoreError::NotOpen)?;
        guarded(|| database.close().map_err(redb_error))
    }

    /// Drops the handle after an error, and the file's cached pages.
    pub(super) fn abandon(self) {
        if let Some(database) = self.database {
            drop_database(database);
        }
        // Only a hint: where it fails the reopen still verifies what it reads.
        drop(self.backend.file().file().drop_cache());
    }

    fn database(&self) -> Result<&Database, StoreError> {
        self.database.as_ref().ok_or(StoreError::NotOpen)
    }

    pub(super) fn file(&self) -> &Counted {
        self.backend.file()
    }

    fn count_pages(&mut self) {
        self.pages = tree_pages(self.backend.file().file()).unwrap_or(0);
    }

    fn commit(
        &mut self,
        deletes: &[RowKey],
        puts: &[(RowKey, &[u8])],
        mut marker: Marker,
    ) -> Result<(), StoreError> {
        guarded(|| {
            let transaction = self.database()?.begin_write().map_err(redb_error)?;
            {
                let mut table = transaction.open_table(TABLE).map_err(redb_error)?;
                let removed = remove(&mut table, deletes)?;
                let replaced = insert(&mut table, puts)?;
                let added: u64 = puts.iter().map(|(_, piece)| charge(piece)).sum();
                marker.charged = marker.charged.saturating_sub(removed + replaced) + added;
                table.insert(MARKER_KEY, marker.to_bytes().as_slice()).map_err(redb_error)?;
            }
            transaction.commit().map_err(redb_error)
        })?;
        self.marker = marker;
        Ok(())
    }
}

/// Encoded pieces with their keys, and where to go on; `None` at the end.
pub(super) type PiecesFrom = (Vec<(RowKey, Vec<u8>)>, Option<RowKey>);

/// Takes a row: its span, its kind, its body.
pub(super) type RowSink<'a> = dyn FnMut(super::batch::RowSpan, u8, &[u8]) + 'a;

impl Walk {
    /// Takes the piece at `key`; `None` stands for one that does not verify.
    pub(super) fn take(
        &mut self,
        key: RowKey,
        piece: Option<&Piece<'_>>,
        assembler: &mut Assembler,
        overlay: &Overlay,
        row: &mut RowSink<'_>,
    ) {
        let Some(piece) = piece else {
            self.lost.extend(assembler.give_up().map(|span| span.key));
            self.lost.push(key);
            return;
        };
        let (assembled, broken) = assembler.push(piece);
        self.lost.extend(broken.map(|span| span.key));
        let (span, kind, body) = match &assembled {
            Assembled::Single(span, kind, body) => (*span, *kind, *body),
            Assembled::Whole(span, kind, body) => (*span, *kind, body.as_slice()),
            Assembled::Nothing => return,
            Assembled::Orphan => {
                if broken.is_none() && self.lost.last() != Some(&key) {
                    self.lost.push(key);
                }
                return;
            }
        };
        if !overlay.is_deleted(span.key) {
            self.rows += 1;
            row(span, kind, body);
        }
    }
}

impl Marker {
    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(40);
        bytes.extend_from_slice(&MARKER_MAGIC);
        bytes.extend_from_slice(&[LOG_VERSION, u8::from(self.rebuilt), 0, 0]);
        bytes.extend_from_slice(&self.applied.0.to_le_bytes());
        bytes.extend_from_slice(&self.min_live_key.map_or(0, |key| key.0).to_le_bytes());
        bytes.extend_from_slice(&self.charged.to_le_bytes());
        bytes.extend_from_slice(&self.boot.to_le_bytes());
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads a marker; the inner error is a version that is too new.
    pub(super) fn read(bytes: &[u8]) -> Option<Result<Self, u8>> {
        let covered = bytes.get(..36)?;
        if bytes.first_chunk::<4>() != Some(&MARKER_MAGIC) || u32_at(bytes, 36)? != crc32fast::hash(covered) {
            return None;
        }
        let version = *bytes.get(4)?;
        if version > LOG_VERSION {
            return Some(Err(version));
        }
        let min_live_key = Some(RowKey(u64_at(bytes, 16)?)).filter(|key| key.0 != 0);
        Some(Ok(Self {
            applied: batch_number_at(bytes, 8)?,
            min_live_key,
            charged: u64_at(bytes, 24)?,
            boot: u32_at(bytes, 32)?,
            rebuilt: *bytes.get(5)? == 1,
        }))
    }
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    builder
}

fn read_marker(database: &Database) -> Result<Option<Result<Marker, u8>>, StoreError> {
    let transaction = database.begin_read().map_err(redb_error)?;
    let table = match transaction.open_table(TABLE) {
        Ok(table) => table,
        Err(redb::TableError::Storage(error)) => return Err(redb_error(error)),
        Err(_) => return Ok(None),
    };
    let value = table.get(MARKER_KEY).map_err(redb_error)?;
    Ok(value.and_then(|value| Marker::read(value.value())))
}

/// Removes pieces, and returns what they were charged. Near keys go as a range, which changes each leaf once.
fn remove(table: &mut Table<'_, u64, &'static [u8]>, keys: &[RowKey]) -> Result<u64, StoreError> {
    let mut charged = 0;
    for run in keys.chunk_by(|key, next| key < next && next.0 - key.0 <= NEAR_KEYS_MAX) {
        if let [first, .., last] = run {
            let keeps = |key, piece: &[u8]| {
                let is_removed = run.binary_search(&RowKey(key)).is_ok();
                charged += if is_removed { charge(piece) } else { 0 };
                !is_removed
            };
            table.retain_in(first.0..=last.0, keeps).map_err(redb_error)?;
        } else if let Some(old) = table.remove(run[0].0).map_err(redb_error)? {
            charged += charge(old.value());
        }
    }
    Ok(charged)
}

/// Inserts pieces with ascending keys, and returns what those that they replace were charged. Pieces behind the end
/// of the table, as nearly all are, go through a cursor, which builds each leaf once.
fn insert(table: &mut Table<'_, u64, &'static [u8]>, pieces: &[(RowKey, &[u8])]) -> Result<u64, StoreError> {
    let last_key = table.last().map_err(redb_error)?.map(|(key, _)| RowKey(key.value()));
    let (within, behind) = pieces.split_at(pieces.partition_point(|(key, _)| Some(*key) <= last_key));
    let mut charged = 0;
    for (key, piece) in within {
        if let Some(old) = table.insert(key.0, *piece).map_err(redb_error)? {
            charged += charge(old.value());
        }
    }
    for run in behind.chunks(CURSOR_PIECES_MAX) {
        let mut end = table.upper_bound_mut(Bound::<u64>::Unbounded).map_err(redb_error)?;
        for (key, piece) in run {
            end.insert_before(key.0, *piece).map_err(redb_error)?;
        }
        end.close().map_err(redb_error)?;
    }
    Ok(charged)
}

/// Runs a call into redb. A panic inside it, which damaged files can cause, is an error like any other.
///
/// # Errors
/// That of the call, or `Corrupted` for a panic.
pub fn guarded<T>(call: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err(StoreError::Corrupted("redb gave up on the file".into())))
}

pub(super) fn drop_database(database: Database) {
    // Dropping closes, and closing may meet the same failure again; there is nothing left to do about it.
    drop(guarded(|| {
        drop(database);
        Ok(())
    }));
}

/// Tells damage, lack of room and a failing disk apart.
pub fn redb_error(error: impl Into<redb::Error>) -> StoreError {
    match error.into() {
        redb::Error::Io(error) if is_full(&error) => StoreError::Full(error.to_string()),
        // Only a damaged reference leads redb beyond the end of its file.
        redb::Error::Io(error)
            if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
        {
            StoreError::Corrupted(error.to_string())
        }
        redb::Error::Io(error) => StoreError::Io(error.to_string()),
        redb::Error::PreviousIo => StoreError::Io("an earlier write failed".into()),
        error @ (redb::Error::DatabaseAlreadyOpen | redb::Error::LockPoisoned(_)) => {
            StoreError::Io(error.to_string())
        }
        error => StoreError::Corrupted(error.to_string()),
    }
}
