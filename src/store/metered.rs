//! Counts the room of redb's sparse files where the file system does not.
//!
//! The store relies on two things: a file's blocks are room that it can reuse, and nothing else takes the blocks that
//! the row log has reserved. UBIFS offers neither, so this disk provides both from a map of the written pages. On ext4
//! it makes no map, and passes each call on.
//!
//! The highest written page would not do instead of the map, since redb uses the end of a file early.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, MutexGuard, PoisonError};

use crate::disk::{Disk, File, PAGE, PAGE_BYTES};
use crate::folder::replacement_of;
use crate::log::LOG;
use crate::pages::PageSet;

#[expect(clippy::disallowed_types, reason = "the threads of both stores share the disk")]
type Lock<T> = std::sync::Mutex<T>;

/// Bounds the reads that map an existing file.
const SAMPLES_MAX: u64 = 4096;

/// The size of the backlog's largest nodes. A sample within a node could hit a payload of zeros.
const SAMPLE_DISTANCE_BYTES_MIN: u64 = 64 << 10;

/// A disk whose `allocated_bytes` and `free_bytes` mean the same on every file system.
#[derive(Debug)]
pub struct MeteredDisk<D> {
    pub(crate) inner: D,
    counts_holes: bool,
    meters: Lock<BTreeMap<String, Arc<Lock<Meter>>>>,
}

/// What all handles of one file know of its room.
#[derive(Debug, Default)]
struct Meter {
    /// The pages that take room. They are mapped when first needed.
    pages: Option<PageSet>,
    /// The length that the file system was unable to reserve.
    promised_bytes: u64,
}

impl Meter {
    fn written_bytes(&self) -> u64 {
        self.pages.as_ref().map_or(0, |pages| pages.count() * PAGE)
    }

    fn ensure_mapped(&mut self, file: &dyn File) -> io::Result<&mut PageSet> {
        let pages = self.pages.take().map_or_else(|| find_written_pages(file), Ok)?;
        Ok(self.pages.insert(pages))
    }
}

/// Estimates which pages of a redb file were ever written. redb fills each aligned block of pages from its start, and
/// no node begins with zeros, so a block's first page stands for all of it.
pub(crate) fn find_written_pages(file: &dyn File) -> io::Result<PageSet> {
    let len = file.len()?;
    let distance = len.div_ceil(SAMPLES_MAX).next_power_of_two().max(SAMPLE_DISTANCE_BYTES_MIN);
    let mut pages = PageSet::default();
    let mut sample = [0; PAGE_BYTES];

    // The blocks begin after the header's page.
    pages.insert(page_range(0, len.min(PAGE)));
    for offset in (0..SAMPLES_MAX).map(|index| PAGE + index * distance).take_while(|offset| *offset < len) {
        // A hole is read without the medium, so a page that fails is none.
        if file.read(offset, &mut sample).is_err() || sample != [0; PAGE_BYTES] {
            pages.insert(page_range(offset, len.min(offset + distance)));
        }
    }
    Ok(pages)
}

fn page_range(start: u64, end: u64) -> Range<u32> {
    let number = |page| u32::try_from(page).unwrap_or(u32::MAX);
    number(start / PAGE)..number(end.div_ceil(PAGE))
}

fn lock<T>(value: &Lock<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<D> MeteredDisk<D> {
    /// `counts_holes` says that the file system reports blocks for parts of a file that take no room.
    pub fn new(inner: D, counts_holes: bool) -> Self {
        Self { inner, counts_holes, meters: Lock::default() }
    }

    /// The room that a file was promised and has not taken yet.
    fn owed_bytes(&self, name: &str) -> u64 {
        let Some(meter) = lock(&self.meters).get(name).cloned() else { return 0 };
        let meter = lock(&meter);
        meter.promised_bytes.saturating_sub(meter.written_bytes())
    }
}

impl<D: Disk> Disk for MeteredDisk<D> {
    fn open(&self, name: &str, create: bool) -> io::Result<Option<Arc<dyn File>>> {
        match self.inner.open(name, create)? {
            // No other file is sparse.
            Some(file) if name.contains(".redb") => {
                let meter = Arc::clone(lock(&self.meters).entry(name.into()).or_default());
                Ok(Some(Arc::new(MeteredFile { file, meter, counts_holes: self.counts_holes })))
            }
            other => Ok(other),
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)?;
        let mut meters = lock(&self.meters);
        match meters.remove(from) {
            Some(meter) => meters.insert(to.into(), meter),
            None => meters.remove(to),
        };
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)?;
        lock(&self.meters).remove(name);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.inner.sync_folder()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        // A row log that was set aside grows no more.
        let owed_bytes = self.owed_bytes(LOG) + self.owed_bytes(&replacement_of(LOG));
        Ok(self.inner.free_bytes()?.saturating_sub(owed_bytes))
    }

    fn borrowable_bytes(&self) -> io::Result<u64> {
        self.inner.borrowable_bytes()
    }
}

#[derive(Debug)]
struct MeteredFile {
    file: Arc<dyn File>,
    meter: Arc<Lock<Meter>>,
    counts_holes: bool,
}

impl MeteredFile {
    /// Where holes count as blocks, the next start could not tell which pages were reserved or returned.
    fn file_with_true_count(&self) -> io::Result<&dyn File> {
        if self.counts_holes { Err(ErrorKind::Unsupported.into()) } else { Ok(&*self.file) }
    }
}

impl File for MeteredFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write(offset, data)?;
        if let Some(pages) = &mut lock(&self.meter).pages {
            pages.insert(page_range(offset, offset + data.len() as u64));
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)?;
        if let Some(pages) = &mut lock(&self.meter).pages {
            pages.truncate(page_range(0, len).end);
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// A promise binds only the gateway's own files, so the caller still learns that nothing is reserved.
    fn allocate(&self, len: u64) -> io::Result<()> {
        let result = self.file_with_true_count().and_then(|file| file.allocate(len));
        if result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unsupported) {
            let mut meter = lock(&self.meter);
            meter.ensure_mapped(&*self.file)?;
            meter.promised_bytes = meter.promised_bytes.max(len);
        }
        result
    }

    fn allocate_range(&self, range: Range<u64>) -> io::Result<()> {
        self.file_with_true_count()?.allocate_range(range)
    }

    fn punch_hole(&self, range: Range<u64>) -> io::Result<()> {
        self.file_with_true_count()?.punch_hole(range)
    }

    fn allocated_bytes(&self) -> io::Result<u64> {
        let mut meter = lock(&self.meter);
        let taken_bytes = if self.counts_holes {
            meter.ensure_mapped(&*self.file)?.count() * PAGE
        } else {
            self.file.allocated_bytes()?
        };
        Ok(taken_bytes.max(meter.promised_bytes))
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
