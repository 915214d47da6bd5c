//! A real folder as the store's disk. Only this file and `exchange` make system calls.
//!
//! Owns the folder, its modes (folder 0700, files 0600), its lock and the calls that std lacks: reserving
//! blocks, dropping cached pages, free space.

use std::fs::{self, DirBuilder, File as StdFile, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{fmt, process};

use gatewayd_base::text::shell_word;
use rustix::fs::{Advice, FallocateFlags, OFlags, fadvise, fallocate, fstatfs, fstatvfs, statvfs};
use rustix::io::Errno;

use super::disk::{Disk, File, PAGE};
use super::exchange;
use super::metered::{MeteredDisk, find_written_pages};

/// Name of the file whose lock keeps a second process out of the folder.
const LOCK: &str = "gateway.lock";

/// Bytes read at once when a file is read ahead.
const READ_AHEAD_BYTES: usize = 1 << 20;

/// The size of the hole that shows how a file system counts blocks.
const PROBE_BYTES: u64 = 256 << 10;

/// A folder that belongs to this process as long as the value lives.
#[derive(Debug)]
pub struct FileDisk {
    files: MeteredDisk<Folder>,
    /// A folder that is only read may have none.
    lock: Option<StdFile>,
    /// The folder itself with a shared lock, which tells a start that this holder will finish.
    maintenance_mark: Option<StdFile>,
}

/// The folder as the file system shows it.
#[derive(Debug)]
struct Folder {
    path: PathBuf,
    handle: StdFile,
    is_read_only: bool,
    /// A sync of one of its files has failed, so the cache may show what the medium does not hold.
    has_failed_sync: Arc<AtomicBool>,
}

impl Folder {
    fn new(path: &Path, handle: StdFile) -> Self {
        Self { path: path.to_owned(), handle, is_read_only: false, has_failed_sync: Arc::default() }
    }

    /// Opens a file for writing. One that root makes gets the folder's owner, or it would keep the gateway's user out.
    fn open_writable(&self, path: &Path, create: bool) -> io::Result<StdFile> {
        // Only a file that is really new is given away, and none that a link leads to.
        if create
            && rustix::process::geteuid().is_root()
            && let Ok(file) = options().create_new(true).open(path)
        {
            give_to_owner(&file, &self.handle);
            return Ok(file);
        }
        options().create(create).open(path).map_err(|error| name_other_owner(error, path, &self.path))
    }
}

/// Some file systems have no owners, so a failure is no error.
fn give_to_owner(file: &StdFile, folder: &StdFile) {
    drop(folder.metadata().and_then(|owner| fchown(file, Some(owner.uid()), Some(owner.gid()))));
}

/// If `file` was denied and does not belong to the owner of `folder`, says that and the cure.
fn name_other_owner(error: io::Error, file: &Path, folder: &Path) -> io::Error {
    let (Ok(found), Ok(owner)) = (file.metadata(), folder.metadata()) else { return error };
    if error.kind() != io::ErrorKind::PermissionDenied || found.uid() == owner.uid() {
        return error;
    }
    let cure = format!("chown -R {}:{} {}", owner.uid(), owner.gid(), shell_word(&folder.to_string_lossy()));
    let text = format!(
        "{} belongs to user {}, and not to the folder's owner; run `{cure}`",
        file.display(),
        found.uid()
    );
    io::Error::new(error.kind(), text)
}

/// Why the folder cannot be used.
#[derive(Debug)]
pub enum FolderError {
    /// Another process holds the lock; `process` is its number, if it left one.
    InUse {
        path: PathBuf,
        process: Option<u32>,
    },
    Io {
        path: PathBuf,
        error: io::Error,
    },
}

impl fmt::Display for FolderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse { path, process: Some(process) } => {
                write!(f, "state folder {} is in use by process {process}", path.display())
            }
            Self::InUse { path, process: None } => {
                write!(f, "state folder {} is in use by another process", path.display())
            }
            Self::Io { path, error } => write!(f, "state folder {}: {error}", path.display()),
        }
    }
}

impl std::error::Error for FolderError {}

impl FileDisk {
    /// Takes the folder at `path`, creating it where needed.
    ///
    /// # Errors
    /// Another process has it, or the file system refuses.
    pub fn new(path: &Path) -> Result<Self, FolderError> {
        let failed = |error| FolderError::Io { path: path.to_owned(), error };
        let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
        for parent in path.ancestors().skip(1).take(missing) {
            // A new folder's name lasts once its parent is synced. One that may not be read is no reason not
            // to start.
            drop(StdFile::open(parent.join(".")).and_then(|parent| parent.sync_all()));
        }
        let folder = StdFile::open(path).map_err(failed)?;
        let is_new = !path.join(LOCK).exists();
        // Root must not empty a file that a link of the gateway's user leads to.
        let no_link = OFlags::NOFOLLOW.bits().cast_signed();
        let lock = options().custom_flags(no_link).create(true).open(path.join(LOCK));
        let mut lock = lock.map_err(|error| failed(name_other_owner(error, &path.join(LOCK), path)))?;
        take_lock(&mut lock, path)?;
        if is_new && rustix::process::geteuid().is_root() {
            // A lock that root has made would keep the gateway's user out.
            give_to_owner(&lock, &folder);
        }
        let counts_holes = counts_holes(&lock);
        // The number only improves a message: a full disk is no reason not to start.
        drop(lock.set_len(0).and_then(|()| lock.write_all(format!("{}\n", process::id()).as_bytes())));
        exchange::finish(path).map_err(failed)?;
        let files = MeteredDisk::new(Folder::new(path, folder), counts_holes);
        Ok(Self { files, lock: Some(lock), maintenance_mark: None })
    }

    /// Takes the folder for a task that ends by itself, such as a backup. A start waits for such a task.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn for_maintenance(path: &Path) -> Result<Self, FolderError> {
        // The mark comes first, so that no start finds the lock without it. A new folder is marked afterwards.
        let early_mark = maintenance_mark(path);
        let mut disk = Self::new(path)?;
        disk.maintenance_mark = early_mark.or_else(|| maintenance_mark(path));
        Ok(disk)
    }

    /// Whether a process holds the folder through [`Self::for_maintenance`].
    #[must_use]
    pub fn is_in_maintenance(path: &Path) -> bool {
        StdFile::open(path).is_ok_and(|folder| matches!(folder.try_lock(), Err(TryLockError::WouldBlock)))
    }

    /// The folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.files.inner.path
    }
}

/// As [`FileDisk::for_maintenance`], for a task that only reads. It also works on a disk that takes no writes.
///
/// # Errors
/// Another process has the folder, or it cannot be read.
pub fn lock_for_reading(path: &Path) -> Result<FileDisk, FolderError> {
    let failed = |error| FolderError::Io { path: path.to_owned(), error };
    let folder = StdFile::open(path).map_err(failed)?;
    let write_error = match FileDisk::for_maintenance(path) {
        Ok(mut disk) => {
            disk.files.inner.is_read_only = true;
            return Ok(disk);
        }
        Err(FolderError::Io { error, .. }) => error,
        Err(in_use) => return Err(in_use),
    };

    let maintenance_mark = maintenance_mark(path);
    let mut lock = match StdFile::open(path.join(LOCK)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Err(failed(error)),
        // No gateway can start without that file either.
        opened => opened.ok(),
    };
    if let Some(lock) = &mut lock {
        take_lock(lock, path)?;
    }

    // This only reads, unless a restore was cut off. The folder then has a mix of old and new files.
    exchange::finish(path).map_err(|_| {
        failed(io::Error::other(format!("{write_error}; copy the folder to a disk that works, and use that")))
    })?;
    let files = MeteredDisk::new(Folder { is_read_only: true, ..Folder::new(path, folder) }, false);
    Ok(FileDisk { files, lock, maintenance_mark })
}

/// As [`FileDisk::new`], for a gateway. It also takes a folder that a gateway has used before, on a file system that
/// has since turned read-only. Its files are opened for writing again as soon as that works.
///
/// # Errors
/// As [`FileDisk::new`].
pub fn lock_for_running(path: &Path) -> Result<FileDisk, FolderError> {
    let refusal = match FileDisk::new(path) {
        Err(FolderError::Io { error, .. }) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => {
            FolderError::Io { path: path.to_owned(), error }
        }
        result => return result,
    };
    let (Ok(folder), Ok(mut lock)) = (StdFile::open(path), StdFile::open(path.join(LOCK))) else {
        return Err(refusal);
    };
    take_lock(&mut lock, path)?;

    // This only reads, unless a restore was cut off.
    exchange::finish(path).map_err(|_| refusal)?;
    // No hole can be made here, so the file system's count of blocks is believed until the next start.
    let files = MeteredDisk::new(Folder::new(path, folder), false);
    Ok(FileDisk { files, lock: Some(lock), maintenance_mark: None })
}

/// Lets other processes have a folder that is only read. The caller must notice when they change it.
#[must_use]
pub fn unlocked(mut disk: FileDisk) -> FileDisk {
    disk.files.inner.is_read_only = true;
    disk.lock = None;
    disk.maintenance_mark = None;
    disk
}

/// Makes a file without a name in `folder`. Its blocks are freed when it is dropped.
///
/// # Errors
/// Any error of the file system.
pub fn temporary_file(folder: &Path) -> io::Result<Arc<dyn File>> {
    // FAT, as on most USB sticks, has no O_TMPFILE.
    let path = folder.join(format!(".gatewayd-{}.tmp", process::id()));
    let file = options().create_new(true).open(&path)?;
    fs::remove_file(path)?;
    Ok(Arc::new(FolderFile { file, is_read_only: false, has_failed_sync: Arc::default() }))
}

/// Estimates the room that a redb file takes, for a process that does not hold its folder.
///
/// # Errors
/// Any error of the file system.
pub fn occupied_bytes(path: &Path) -> io::Result<u64> {
    let metadata = path.metadata()?;
    let block_bytes = metadata.blocks().saturating_mul(512);
    if block_bytes < metadata.len() {
        return Ok(block_bytes);
    }

    // These blocks may include holes.
    let file = FolderFile { file: StdFile::open(path)?, is_read_only: true, has_failed_sync: Arc::default() };
    Ok(find_written_pages(&file)?.count() * PAGE)
}

/// The error with which the system refuses to drop cached pages, if it does.
#[must_use]
pub fn fadvise_refusal(disk: &FileDisk) -> Option<io::Error> {
    let error = fadvise(disk.lock.as_ref()?, 0, None, Advice::Normal).err()?;
    is_call_unavailable(error).then(|| error.into())
}

/// A kernel may lack a system call, and a sandbox may forbid it.
const fn is_call_unavailable(error: Errno) -> bool {
    matches!(error, Errno::PERM | Errno::NOSYS)
}

/// On btrfs, a reserved block serves only one write, and a reserved range keeps its room until all of it is rewritten.
fn is_on_btrfs(file: &StdFile) -> bool {
    const MAGIC: i128 = 0x9123_683E;
    // On some machines the type is a signed number of 32 bits.
    fstatfs(file).is_ok_and(|found| i128::from(found.f_type) & 0xFFFF_FFFF == MAGIC)
}

/// Whether the file system reports blocks for a hole that takes no room. The file loses its content.
fn counts_holes(file: &StdFile) -> bool {
    let free_bytes = || fstatvfs(file).map(|stat| stat.f_bfree.saturating_mul(stat.f_frsize));
    let probe = || -> io::Result<bool> {
        file.set_len(0)?;
        let free_before = free_bytes()?;
        file.set_len(PROBE_BYTES)?;
        // FAT has no holes, and really takes the blocks that it reports.
        let taken_bytes = free_before.saturating_sub(free_bytes()?);
        Ok(file.metadata()?.blocks() >= PROBE_BYTES / 512 && taken_bytes < PROBE_BYTES)
    };
    // Another process may take room during one try. If not even a hole fits, our own count is the cautious one.
    (0..3).any(|_| probe().unwrap_or_else(|error| error.kind() == io::ErrorKind::StorageFull))
}

fn take_lock(lock: &mut StdFile, path: &Path) -> Result<(), FolderError> {
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            let mut text = String::new();
            let process = lock.read_to_string(&mut text).ok().and_then(|_| text.trim().parse().ok());
            FolderError::InUse { path: path.to_owned(), process }
        }
        TryLockError::Error(error) => FolderError::Io { path: path.to_owned(), error },
    })
}

/// Without the mark a start fails instead of waiting, which is no reason to refuse a task.
fn maintenance_mark(path: &Path) -> Option<StdFile> {
    StdFile::open(path).ok().filter(|folder| folder.try_lock_shared().is_ok())
}

impl Drop for FileDisk {
    fn drop(&mut self) {
        // Closing the file releases the lock in any case.
        drop(self.lock.as_ref().map(StdFile::unlock));
    }
}

impl Disk for FileDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Option<Arc<dyn File>>> {
        self.files.open(name, create)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.files.sync_folder()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.files.free_bytes()
    }

    fn borrowable_bytes(&self) -> io::Result<u64> {
        self.files.borrowable_bytes()
    }
}

impl Disk for Folder {
    fn open(&self, name: &str, create: bool) -> io::Result<Option<Arc<dyn File>>> {
        let path = self.path.join(name);
        let writable =
            if self.is_read_only { Err(Errno::ROFS.into()) } else { self.open_writable(&path, create) };

        // A file system turns read-only after errors. What it holds must stay readable.
        let is_read_only =
            writable.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem);
        let opened = if is_read_only { StdFile::open(&path) } else { writable };
        let has_failed_sync = Arc::clone(&self.has_failed_sync);
        match opened {
            Ok(file) => Ok(Some(Arc::new(FolderFile { file, is_read_only, has_failed_sync }))),
            Err(error) if error.kind() == io::ErrorKind::NotFound && !create => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotFound && is_read_only => Err(Errno::ROFS.into()),
            Err(error) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        exchange::names_in(&self.path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.path.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let stat = statvfs(&self.path)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

/// An open file of the folder.
#[derive(Debug)]
struct FolderFile {
    file: StdFile,
    is_read_only: bool,
    has_failed_sync: Arc<AtomicBool>,
}

impl FolderFile {
    /// The system's own error for such a write, "bad file descriptor", would hide the cause.
    fn writable(&self) -> io::Result<&StdFile> {
        if self.is_read_only { Err(Errno::ROFS.into()) } else { Ok(&self.file) }
    }

    fn change_blocks(&self, flags: FallocateFlags, range: Range<u64>) -> io::Result<()> {
        match fallocate(self.writable()?, flags, range.start, range.end.saturating_sub(range.start)) {
            Err(error) if is_call_unavailable(error) => Err(io::ErrorKind::Unsupported.into()),
            result => Ok(result?),
        }
    }
}

impl File for FolderFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(out, offset)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.writable()?.write_all_at(data, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.writable()?.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.writable()?.sync_data().inspect_err(|_| self.has_failed_sync.store(true, Relaxed))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        Ok(fallocate(self.writable()?, FallocateFlags::KEEP_SIZE, 0, len)?)
    }

    fn allocate_range(&self, range: Range<u64>) -> io::Result<()> {
        if is_on_btrfs(&self.file) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        self.change_blocks(FallocateFlags::KEEP_SIZE, range)
    }

    fn punch_hole(&self, range: Range<u64>) -> io::Result<()> {
        self.change_blocks(FallocateFlags::KEEP_SIZE | FallocateFlags::PUNCH_HOLE, range)
    }

    fn allocated_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.blocks().saturating_mul(512))
    }

    fn drop_cache(&self) -> io::Result<()> {
        match fadvise(&self.file, 0, None, Advice::DontNeed) {
            // After a failed sync, recovery would find a batch in the cache and acknowledge it.
            Err(error) if is_call_unavailable(error) && !self.has_failed_sync.load(Relaxed) => Ok(()),
            result => Ok(result?),
        }
    }

    fn read_ahead(&self) {
        let mut chunk = vec![0; READ_AHEAD_BYTES];
        let mut at = 0;
        while let Ok(read @ 1..) = self.file.read_at(&mut chunk, at) {
            at += read as u64;
        }
    }

    fn release_cache(&self) {
        self.drop_cache().ok();
    }

    fn try_lock(&self) -> io::Result<bool> {
        match self.file.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn unlock(&self) -> io::Result<()> {
        self.file.unlock()
    }
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}
