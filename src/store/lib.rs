//! The durable store behind every acknowledgement: batches of rows in, `Persisted` out.
//!
//! Owns the files of the state folder, the form of a stored row, the journal, the row log in redb, recovery
//! and salvage. Leaves the meaning of a row's body to `broker`: the store knows keys, kinds (an opaque byte)
//! and bytes. Every byte on disk is in docs/disk-format.md.

pub mod backend;
mod backlog;
pub mod batch;
mod counters;
pub mod disk;
mod engine;
mod error;
pub mod exchange;
pub mod faults;
mod fields;
mod folder;
mod format;
mod journal;
mod log;
pub mod metered;
pub mod pages;
mod read_guard;
mod recovery;
pub mod room;
mod row;
pub mod scrub;
pub mod verify;

pub use backend::{FileDisk, FolderError};
pub use backlog::{StoredChunk, backlog_quota_bytes, chunk, compact};
pub use batch::{Batch, BatchBuilder, Persisted, RowSpan};
pub use disk::{Disk, File};
pub use engine::{OnCorrupt, ReplayReport, Salvaged, Store, StoreOptions, Usage};
pub use error::{OpenError, StoreError};
pub use folder::{FILES, NAME_FILE, set_aside};
pub use format::{FOLDER_FORMAT, last_writer, start_migrates, stopped_cleanly};
pub use log::redb_reads::read_for_redb;
pub use log::{guarded, redb_error};
pub use read_guard::is_disk_readable;
pub use recovery::{DamageCause, Recovery, copy, restore, shadow};
pub use row::stored_bytes;
