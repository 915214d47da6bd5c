//! A copy-on-write view of a folder: writes stay in memory, and the files stay as they are.
//!
//! So a stopped gateway's files are opened, recovered and read by the code that a start uses, and nothing of
//! it lasts. Memory is bounded: past the bound a write goes to a temporary file, or fails if the view has none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use crate::disk::{Disk, File, PAGE, PAGE_BYTES};
use gatewayd_base::sort::CollectTree;

#[expect(
    clippy::disallowed_types,
    reason = "the disk's traits take &self; a file has one writer, so it is hardly contended"
)]
type Lock<T> = std::sync::Mutex<T>;
type Guard<'a, T> = std::sync::MutexGuard<'a, T>;

/// A [`Disk`] that reads another one and keeps all changes in memory.
#[derive(Debug)]
pub struct Shadow {
    base: Arc<dyn Disk>,
    /// The files by name; `None` for one of the real folder that was not opened yet.
    names: Lock<BTreeMap<String, Option<Arc<ShadowFile>>>>,
    pool: Arc<Lock<PagePool>>,
}

#[derive(Debug)]
struct ShadowFile {
    base: Option<Arc<dyn File>>,
    content: Lock<Content>,
    pool: Arc<Lock<PagePool>>,
}

#[derive(Debug)]
struct Content {
    len: u64,
    /// Bytes of the file below that count.
    base_len: u64,
    pages: BTreeMap<u64, Page>,
    /// How often each page of the file below has failed to be read.
    failures: BTreeMap<u64, u8>,
}

/// A page that was written.
#[derive(Debug)]
enum Page {
    InMemory(Box<[u8]>),
    /// At this offset of the temporary file.
    Spilled(u64),
}

/// Makes the temporary file, when memory is used up.
pub type CreateSpillFile = Box<dyn Fn() -> io::Result<Arc<dyn File>> + Send>;

/// The room for written pages, which all files of a view share.
struct PagePool {
    memory_pages_left: usize,
    create_spill_file: Option<CreateSpillFile>,
    spill_file: Option<Arc<dyn File>>,
    spilled_bytes: u64,
}

/// A dying card takes seconds for each failed read, so a view that spills gives a page up after so many.
const READ_FAILURES_MAX: u8 = 4;

impl fmt::Debug for PagePool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PagePool").field("spilled_bytes", &self.spilled_bytes).finish_non_exhaustive()
    }
}

impl PagePool {
    fn allocate(&mut self, bytes: &[u8]) -> io::Result<Page> {
        if let Some(left) = self.memory_pages_left.checked_sub(1) {
            self.memory_pages_left = left;
            return Ok(Page::InMemory(bytes.into()));
        }
        let offset = self.spilled_bytes;
        self.with_spill_file(|file| file.write(offset, bytes))?;
        self.spilled_bytes += PAGE;
        Ok(Page::Spilled(offset))
    }

    fn with_spill_file(&mut self, call: impl FnOnce(&dyn File) -> io::Result<()>) -> io::Result<()> {
        let result = match (&self.spill_file, &self.create_spill_file) {
            (Some(file), _) => call(&**file),
            (None, Some(create)) => create().and_then(|file| call(&**self.spill_file.insert(file))),
            (None, None) => {
                return Err(io::Error::new(io::ErrorKind::OutOfMemory, "too much to repair in memory"));
            }
        };
        // The error must not look like a full disk, on which a salvage would give data up.
        result.map_err(|error| {
            let what =
                format!("the temporary file for a repair: {error}; set TMPDIR to a folder with free space");
            io::Error::new(io::ErrorKind::OutOfMemory, what)
        })
    }
}

/// As [`Shadow::new`], for repairs of any size: changes beyond `bytes_max` go to a temporary file.
///
/// # Errors
/// The folder cannot be listed.
pub fn spilling(base: Arc<dyn Disk>, bytes_max: usize, create: CreateSpillFile) -> io::Result<Shadow> {
    let shadow = Shadow::new(base, bytes_max)?;
    lock(&shadow.pool).create_spill_file = Some(create);
    Ok(shadow)
}

impl Shadow {
    /// Looks at the files of `base`, with at most `bytes_max` bytes of changes in memory.
    ///
    /// # Errors
    /// The folder cannot be listed.
    pub fn new(base: Arc<dyn Disk>, bytes_max: usize) -> io::Result<Self> {
        let names = base.list()?.into_iter().map(|name| (name, None)).collect_tree();
        let pool = PagePool {
            memory_pages_left: bytes_max / PAGE_BYTES,
            create_spill_file: None,
            spill_file: None,
            spilled_bytes: 0,
        };
        Ok(Self { base, names: Lock::new(names), pool: Arc::new(Lock::new(pool)) })
    }

    fn file(&self, base: Option<Arc<dyn File>>) -> io::Result<Arc<ShadowFile>> {
        let len = base.as_ref().map_or(Ok(0), |base| base.len())?;
        let content = Content { len, base_len: len, pages: BTreeMap::new(), failures: BTreeMap::new() };
        Ok(Arc::new(ShadowFile { base, content: Lock::new(content), pool: Arc::clone(&self.pool) }))
    }
}

fn lock<T>(lock: &Lock<T>) -> Guard<'_, T> {
    lock.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl Disk for Shadow {
    fn open(&self, name: &str, create: bool) -> io::Result<Option<Arc<dyn File>>> {
        let mut names = lock(&self.names);
        let file = match names.get(name) {
            Some(Some(file)) => return Ok(Some(Arc::clone(file) as Arc<dyn File>)),
            Some(None) => match self.base.open(name, false)? {
                Some(base) => self.file(Some(base))?,
                None => return Ok(None),
            },
            None if create => self.file(None)?,
            None => return Ok(None),
        };
        names.insert(name.to_owned(), Some(Arc::clone(&file)));
        Ok(Some(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.names).keys().cloned().collect())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.open(from, false)?.ok_or(io::ErrorKind::NotFound)?;
        let mut names = lock(&self.names);
        let file = names.remove(from).flatten();
        names.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        lock(&self.names).remove(name);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX / 4)
    }
}

impl ShadowFile {
    /// A page as it is now.
    fn page(&self, content: &mut Content, page: u64, out: &mut [u8]) -> io::Result<()> {
        match content.pages.get(&page) {
            Some(Page::InMemory(bytes)) => out.copy_from_slice(bytes),
            Some(Page::Spilled(offset)) => {
                lock(&self.pool).with_spill_file(|file| file.read(*offset, out))?
            }
            None => self.page_of_base(content, page, out)?,
        }
        Ok(())
    }

    fn page_of_base(&self, content: &mut Content, page: u64, out: &mut [u8]) -> io::Result<()> {
        out.fill(0);
        let there = content.base_len.saturating_sub(page * PAGE).min(PAGE);
        let there = out.get_mut(..usize::try_from(there).unwrap_or(0)).unwrap_or_default();
        let Some(base) = self.base.as_ref().filter(|_| !there.is_empty()) else { return Ok(()) };

        if content.failures.get(&page) == Some(&READ_FAILURES_MAX) {
            return Err(io::Error::other(format!("page {page} cannot be read")));
        }
        base.read(page * PAGE, there).inspect_err(|_| {
            // Other views may live as long as the gateway runs, and must notice when the disk recovers.
            if lock(&self.pool).create_spill_file.is_some() {
                *content.failures.entry(page).or_default() += 1;
            }
        })
    }

    /// Writes `data` at the offset `at` of one page.
    fn write_in_page(&self, content: &mut Content, page: u64, at: usize, data: &[u8]) -> io::Result<()> {
        let mut bytes = [0; PAGE_BYTES];
        // A whole page may replace one that cannot be read.
        if data.len() < PAGE_BYTES {
            self.page(content, page, &mut bytes)?;
        }
        if let Some(to) = bytes.get_mut(at..at + data.len()) {
            to.copy_from_slice(data);
        }

        let mut pool = lock(&self.pool);
        match content.pages.get_mut(&page) {
            Some(Page::InMemory(old)) => old.copy_from_slice(&bytes),
            Some(Page::Spilled(offset)) => pool.with_spill_file(|file| file.write(*offset, &bytes))?,
            None => drop(content.pages.insert(page, pool.allocate(&bytes)?)),
        }
        Ok(())
    }
}

/// The overlap of a run of bytes with one page.
struct Touched {
    page: u64,
    in_page: std::ops::Range<usize>,
    in_run: std::ops::Range<usize>,
}

/// The pages that a run of `len` bytes at `offset` touches.
fn touched(offset: u64, len: usize) -> impl Iterator<Item = Touched> {
    let end = offset.saturating_add(len as u64);
    (offset / PAGE..end.div_ceil(PAGE)).map(move |page| {
        let (from, to) = (offset.max(page * PAGE), end.min((page + 1) * PAGE));
        let within = |at: u64, start: u64| usize::try_from(at - start).unwrap_or(usize::MAX);
        let in_page = within(from, page * PAGE)..within(to, page * PAGE);
        let in_run = within(from, offset)..within(to, offset);
        Touched { page, in_page, in_run }
    })
}

impl File for ShadowFile {
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.content).len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let mut content = lock(&self.content);
        if offset.saturating_add(out.len() as u64) > content.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut bytes = vec![0; PAGE_BYTES];
        for Touched { page, in_page, in_run } in touched(offset, out.len()) {
            self.page(&mut content, page, &mut bytes)?;
            if let (Some(to), Some(from)) = (out.get_mut(in_run), bytes.get(in_page)) {
                to.copy_from_slice(from);
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut content = lock(&self.content);
        for Touched { page, in_page, in_run } in touched(offset, data.len()) {
            self.write_in_page(&mut content, page, in_page.start, data.get(in_run).unwrap_or_default())?;
        }
        content.len = content.len.max(offset.saturating_add(data.len() as u64));
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut content = lock(&self.content);
        if len < content.len {
            content.base_len = content.base_len.min(len);
            let dropped = content.pages.split_off(&len.div_ceil(PAGE));
            lock(&self.pool).memory_pages_left +=
                dropped.values().filter(|page| matches!(page, Page::InMemory(_))).count();
            if content.pages.contains_key(&(len / PAGE)) {
                let kept = usize::try_from(len % PAGE).unwrap_or(0);
                self.write_in_page(&mut content, len / PAGE, kept, &vec![0; PAGE_BYTES - kept])?;
            }
        }
        content.len = len;
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn allocated_bytes(&self) -> io::Result<u64> {
        self.base.as_ref().map_or(Ok(0), |base| base.allocated_bytes())
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.base.as_ref().map_or(Ok(()), |base| base.drop_cache())
    }

    fn read_ahead(&self) {
        if let Some(base) = &self.base {
            base.read_ahead();
        }
    }

    fn try_lock(&self) -> io::Result<bool> {
        Ok(true)
    }

    fn unlock(&self) -> io::Result<()> {
        Ok(())
    }
}
