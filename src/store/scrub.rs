//! Verifies the store's files a slice at a time, from the medium and not from the cache. It writes only after damage.
//!
//! A cursor is the index of a file in [`ORDER`], followed by the position in that file.

use crate::backlog::BACKLOG;
use crate::disk::{Disk, File, PAGE};
use crate::engine::{Files, Store};
use crate::error::StoreError;
use crate::fields::u64_at;
use crate::journal::JOURNAL;
use crate::log::LOG;
use crate::pages::{BadPage, Scrub};
use crate::recovery::essentials::{self, ESSENTIALS};

const ORDER: [&str; 4] = [ESSENTIALS, JOURNAL, LOG, BACKLOG];

/// A request to verify the next pages.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScrubSlice {
    /// The cursor that the last slice has returned. An empty one begins a pass.
    pub from: Vec<u8>,
    pub bytes_max: u64,
}

/// How far a slice has come.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scrubbed {
    /// Where to go on; `None` when the pass is complete.
    pub next: Option<Vec<u8>>,
    /// 0 when nothing can be verified now.
    pub bytes_read: u64,
    /// The most that a whole pass reads.
    pub file_bytes: u64,
}

/// A slice of one file.
#[derive(Default)]
struct Progress {
    next: Option<Vec<u8>>,
    bytes_read: u64,
    finding: Option<String>,
    /// The offset of a page that could not be read for the first time. The slice is to be repeated later.
    unconfirmed: Option<u64>,
}

/// Verifies a slice, and returns a sentence if the journal or the essentials are damaged. The journal is replaced
/// at once, and the essentials are the caller's to write.
///
/// A damaged backlog begins its repair.
///
/// # Errors
/// The disk fails, or the row log is damaged. That closes the store, and [`Store::reopen`] salvages it.
pub fn scrub(store: &mut Store, slice: &ScrubSlice) -> Result<(Scrubbed, Option<String>), StoreError> {
    let known = slice.from.split_first().filter(|(index, _)| usize::from(**index) < ORDER.len());
    let (&index, from) = known.unwrap_or((&0, &[]));
    let name = ORDER[usize::from(index)];
    let disk = store.disk.clone();
    let progress = disk.checked(|| {
        let Some(file) = disk.open(name, false)? else { return Ok(Progress::default()) };
        file.drop_cache()?;
        match name {
            ESSENTIALS => scrub_essentials(store, &*file),
            JOURNAL => scrub_journal(store, from, slice.bytes_max),
            LOG => scrub_log(store, &*file, from, slice.bytes_max),
            _ => scrub_backlog(store, &*file, from, slice.bytes_max),
        }
    })?;

    store.unconfirmed_page = progress.unconfirmed.map(|offset| (name, offset));
    if progress.unconfirmed.is_some() {
        return Ok((Scrubbed { next: Some(slice.from.clone()), ..Scrubbed::default() }, None));
    }

    let next = match progress.next {
        Some(position) => Some([&[index], &position[..]].concat()),
        None => (usize::from(index) + 1 < ORDER.len()).then(|| vec![index + 1]),
    };
    let sizes = ORDER.iter().filter_map(|name| disk.open(name, false).ok()??.allocated_bytes().ok());
    let scrubbed = Scrubbed { next, bytes_read: progress.bytes_read.max(PAGE), file_bytes: sizes.sum() };
    Ok((scrubbed, progress.finding))
}

/// Puts the slice off, unless the same page has failed in the slice before. A failed read may pass.
fn await_confirmation(store: &Store, name: &str, offset: u64) -> Option<Progress> {
    (store.unconfirmed_page != Some((name, offset)))
        .then(|| Progress { unconfirmed: Some(offset), ..Progress::default() })
}

fn scrub_essentials(store: &Store, file: &dyn File) -> Result<Progress, StoreError> {
    let finding = essentials::read(&store.disk).is_none().then(|| replaced(ESSENTIALS));
    if finding.is_some()
        && let Some(later) = await_confirmation(store, ESSENTIALS, 0)
    {
        return Ok(later);
    }
    Ok(Progress { bytes_read: file.len()?, finding, ..Progress::default() })
}

fn scrub_journal(store: &mut Store, from: &[u8], bytes_max: u64) -> Result<Progress, StoreError> {
    let journal = &store.open.as_ref().ok_or(StoreError::NotOpen)?.journal;
    let pages = journal.file_bytes() / PAGE;
    let first = u64_at(from, 0).unwrap_or(0).min(pages);
    let end = first.saturating_add(bytes_max.div_ceil(PAGE)).min(pages);
    let bytes_read = (end - first) * PAGE;
    let bad =
        (first..end).map(|page| (page, journal.is_sound(page))).find(|(_, read)| !matches!(read, Ok(true)));
    journal.release_cache();
    let Some((page, read)) = bad else {
        let next = (end < pages).then(|| end.to_le_bytes().to_vec());
        return Ok(Progress { next, bytes_read, ..Progress::default() });
    };
    if read.is_err()
        && let Some(later) = await_confirmation(store, JOURNAL, page * PAGE)
    {
        return Ok(later);
    }

    // Memory has all that the journal holds.
    store.disk.ensure_readable()?;
    store.with_files(Files::apply)?;
    store.renew_journal()?;
    Ok(Progress { bytes_read, finding: Some(replaced(JOURNAL)), ..Progress::default() })
}

fn scrub_log(
    store: &mut Store,
    file: &dyn File,
    from: &[u8],
    bytes_max: u64,
) -> Result<Progress, StoreError> {
    let (progress, bad) = scrub_pages(file, from, bytes_max);
    store.disk.ensure_readable()?;
    let Some(page) = bad.first() else { return Ok(progress) };
    if page.is_unreadable
        && let Some(later) = await_confirmation(store, LOG, page.offset)
    {
        return Ok(later);
    }
    store.is_closed_by_scrub = true;
    store.with_files(|_, _| Err(StoreError::Corrupted(format!("the scrub has found a bad page in {LOG}"))))
}

fn scrub_backlog(
    store: &mut Store,
    file: &dyn File,
    from: &[u8],
    bytes_max: u64,
) -> Result<Progress, StoreError> {
    // A page that cannot be read gets its tries first, as after any other read.
    let (progress, bad) = scrub_pages(file, from, bytes_max);
    store.disk.ensure_readable()?;
    if !bad.is_empty() && store.backlog.trouble().is_none() {
        store.backlog.begin_repair("the scrub has found a bad page".into());
    }
    Ok(progress)
}

fn scrub_pages(file: &dyn File, from: &[u8], bytes_max: u64) -> (Progress, Vec<BadPage>) {
    let mut scrub = Scrub::resume(from);
    let step = scrub.step(file, bytes_max);
    (
        Progress {
            next: (!step.is_done).then(|| scrub.cursor()),
            bytes_read: step.bytes,
            ..Progress::default()
        },
        step.bad,
    )
}

fn replaced(name: &str) -> String {
    format!("the scrub has found {name} damaged; it is written anew, and nothing is lost")
}
