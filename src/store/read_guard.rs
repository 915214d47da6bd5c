//! Tells a page that cannot be read from a disk that cannot be read.
//!
//! Recovery gives up what it cannot read. That is right for a worn page, and would destroy whole files while a card
//! is out of its slot. So recovery runs under [`ReadGuard::checked`].

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use crate::backlog::BACKLOG;
use crate::disk::{Disk, File, PAGE, PAGE_BYTES};
use crate::folder::FILES;

/// How often a checked call repeats a failed read.
const RETRIES: usize = 3;

/// Whether any of some sample pages of the state's files can be read from the medium.
#[must_use]
pub fn is_disk_readable(disk: &dyn Disk) -> bool {
    let mut page = [0; PAGE_BYTES];
    FILES.iter().filter_map(|name| disk.open(name, false).ok()?).any(|file| {
        let pages = file.drop_cache().and_then(|()| file.len()).unwrap_or(0) / PAGE;
        let mut samples = (0..32).map(|power| (1 << power) - 1).take_while(|number| *number < pages);
        // The file system answers for a hole without asking the medium, so zeros prove nothing.
        samples
            .any(|number| file.read(number * PAGE, &mut page).is_ok() && page.iter().any(|byte| *byte != 0))
    })
}

/// A disk that watches its failed reads. Clones share what it has seen.
#[derive(Clone, Debug)]
pub(crate) struct ReadGuard(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    disk: Arc<dyn Disk>,
    is_checking: AtomicBool,
    /// The whole disk has failed during the checked call, which may therefore change nothing more.
    is_out: AtomicBool,
    /// The last read of the backlog that has failed. There is none while the length is 0.
    failed_offset: AtomicU64,
    failed_len: AtomicU64,
}

/// The place of a read that has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedRead {
    pub offset: u64,
    pub len: usize,
}

impl ReadGuard {
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        Self(Arc::new(Shared {
            disk,
            is_checking: AtomicBool::new(false),
            is_out: AtomicBool::new(false),
            failed_offset: AtomicU64::new(0),
            failed_len: AtomicU64::new(0),
        }))
    }

    /// Runs a call that takes a failed read for damage. Such a read is repeated once the disk has proved readable.
    /// If the disk has not, the call can write nothing from then on, and its result is an error.
    pub fn checked<T, E: From<io::Error>>(&self, call: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        self.0.is_checking.store(true, Relaxed);
        let result = call();
        let result = self.0.refuse_in_outage().map_err(E::from).and(result);
        self.0.is_checking.store(false, Relaxed);
        self.0.is_out.store(false, Relaxed);
        result
    }

    /// Fails if the checked call has met an outage, so that it keeps none of its findings.
    pub fn ensure_readable(&self) -> io::Result<()> {
        self.0.refuse_in_outage()
    }

    /// The last read of the backlog that has failed since the previous call.
    pub fn take_failed_read(&self) -> Option<FailedRead> {
        let len = usize::try_from(self.0.failed_len.swap(0, Relaxed)).ok().filter(|len| *len > 0)?;
        Some(FailedRead { offset: self.0.failed_offset.load(Relaxed), len })
    }
}

impl Shared {
    fn refuse_in_outage(&self) -> io::Result<()> {
        if self.is_out.load(Relaxed) {
            Err(io::Error::other("none of the state's files can be read"))
        } else {
            Ok(())
        }
    }
}

impl Disk for ReadGuard {
    fn open(&self, name: &str, create: bool) -> io::Result<Option<Arc<dyn File>>> {
        self.0.refuse_in_outage()?;
        let Some(file) = self.0.disk.open(name, create)? else { return Ok(None) };
        Ok(Some(Arc::new(GuardedFile { file, is_backlog: name == BACKLOG, shared: Arc::clone(&self.0) })))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.disk.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.refuse_in_outage()?;
        self.0.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.refuse_in_outage()?;
        self.0.disk.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.0.disk.sync_folder()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.disk.free_bytes()
    }

    fn borrowable_bytes(&self) -> io::Result<u64> {
        self.0.disk.borrowable_bytes()
    }
}

#[derive(Debug)]
struct GuardedFile {
    file: Arc<dyn File>,
    is_backlog: bool,
    shared: Arc<Shared>,
}

impl GuardedFile {
    #[cold]
    fn after_failed_read(&self, error: io::Error, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let shared = &*self.shared;
        if shared.is_checking.load(Relaxed) {
            if !is_disk_readable(&*shared.disk) {
                shared.is_out.store(true, Relaxed);
            } else if (0..RETRIES).any(|_| self.file.read(offset, out).is_ok()) {
                return Ok(());
            }
        }

        if self.is_backlog {
            shared.failed_offset.store(offset, Relaxed);
            shared.failed_len.store(out.len() as u64, Relaxed);
        }
        Err(error)
    }
}

impl File for GuardedFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.shared.refuse_in_outage()?;
        match self.file.read(offset, out) {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                self.after_failed_read(error, offset, out)
            }
            result => result,
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.shared.refuse_in_outage()?;
        self.file.write(offset, data)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.shared.refuse_in_outage()?;
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.file.allocate(len)
    }

    fn allocate_range(&self, range: Range<u64>) -> io::Result<()> {
        self.file.allocate_range(range)
    }

    fn punch_hole(&self, range: Range<u64>) -> io::Result<()> {
        self.shared.refuse_in_outage()?;
        self.file.punch_hole(range)
    }

    fn allocated_bytes(&self) -> io::Result<u64> {
        self.file.allocated_bytes()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.file.drop_cache()
    }

    fn read_ahead(&self) {
        self.file.read_ahead();
    }

    fn release_cache(&self) {
        self.file.release_cache();
    }

    fn try_lock(&self) -> io::Result<bool> {
        self.file.try_lock()
    }

    fn unlock(&self) -> io::Result<()> {
        self.file.unlock()
    }
}
