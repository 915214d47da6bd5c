//! An open redb file with one table of byte keys, of which nothing is read unchecked.
//!
//! Our own reads walk the tree of the last synced commit, and skip bad pages. redb reads only for its write
//! transactions, and does not say which parent has led it to a page. So the page's first key is looked up: a sound page
//! lies on that path. This needs no memory that grows with the file.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::{fmt, io};

use super::header::{self, Commit, HEADER_BYTES, Table};
use super::node::{self, Checksum, Fault, Link, Node, checksum};
use super::walk::{DEPTH_MAX, Direction, KeyRange, Step, Visit, Walk};
use crate::disk::File;
use crate::error::StoreError;

#[expect(clippy::disallowed_types, reason = "queries read the file beside its owner")]
type Lock<T> = std::sync::Mutex<T>;

/// The cache has so many branches and so many leaves, so that a long scan displaces no branch.
const CACHED_PAGES: usize = 251;
/// The bad pages that are remembered. A salvage looks for more around them.
const BAD_PAGES_MAX: usize = 4096;
/// A read transaction of redb may begin while so many commits pass.
const FORMER_LISTS_MAX: usize = 16;

/// The file, with what is known of its pages.
pub struct CheckedFile {
    file: Arc<dyn File>,
    state: Lock<State>,
}

#[derive(Default)]
struct State {
    commit: Commit,
    /// The header that is written and not synced yet.
    unsynced: Option<Commit>,
    former_lists: VecDeque<Link>,
    /// By offset, the checksums of what this transaction and the one before have written.
    written: [BTreeMap<u64, Checksum>; 2],
    /// A link includes the checksum, so no entry can be outdated.
    cache: Vec<Option<(Link, Arc<Vec<u8>>)>>,
    /// These are not read again, since a failing read can take seconds.
    bad: BTreeSet<Link>,
    suspects: BTreeSet<u64>,
}

impl fmt::Debug for CheckedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CheckedFile")
    }
}

impl CheckedFile {
    /// Reads the header. An empty file has an empty table.
    ///
    /// # Errors
    /// [`StoreError::Corrupted`] for a header that is damaged or cannot be read.
    pub fn open(file: Arc<dyn File>) -> Result<Self, StoreError> {
        let commit = match file.len()? {
            0 => Commit::default(),
            _ => Commit::load(&|offset, out| file.read(offset, out))
                .map_err(|_| StoreError::Corrupted("its header does not verify".into()))?,
        };
        let state = State { commit, cache: vec![None; 2 * CACHED_PAGES], ..State::default() };
        Ok(Self { file, state: Lock::new(state) })
    }

    #[must_use]
    pub fn file(&self) -> &dyn File {
        &*self.file
    }

    /// Whether redb's own tables verify.
    #[must_use]
    pub fn has_sound_system(&self) -> bool {
        let commit = self.state().commit;
        commit.has_sound_system(&|offset, out| self.file.read(offset, out))
    }

    /// The offsets of the pages that have failed a check.
    #[must_use]
    pub fn suspects(&self) -> BTreeSet<u64> {
        self.state().suspects.clone()
    }

    pub fn add_suspect(&self, offset: u64) {
        let suspects = &mut self.state().suspects;
        if suspects.len() < BAD_PAGES_MAX {
            suspects.insert(offset);
        }
    }

    /// The table of the last synced commit. While redb writes, a read transaction that was begun before this call
    /// must keep it from reusing the pages.
    #[must_use]
    pub fn table(&self) -> TableView<'_> {
        let list = self.state().commit.tables;
        let root = list.map_or(Ok(None), |list| {
            let bytes = self.load(list)?;
            Ok(Node::new(&bytes, None).and_then(|node| Table::root_of(node.entry(0)?.1)))
        });
        TableView { file: self, root }
    }

    /// Reads the header or a node for redb.
    ///
    /// # Errors
    /// `InvalidData` for a node that is not the one which was written, or an error of the file.
    pub fn read_for_redb(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let read = &|offset, out: &mut [u8]| self.file.read(offset, out);
        node::read_with_retries(read, offset, out).inspect_err(|_| self.add_suspect(offset))?;
        if offset == 0 {
            header::hide_damaged_system_tree(read, out);
        } else if !self.is_sound(offset, out) {
            self.add_suspect(offset);
            let what = format!("the page at byte {offset} does not verify");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        Ok(())
    }

    /// Writes the header or a node for redb.
    ///
    /// # Errors
    /// Those of the file.
    pub fn write_for_redb(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write(offset, data)?;
        if offset == 0 {
            self.state().unsynced = Commit::read(data);
        } else {
            let checksum = checksum(data);
            let mut state = self.state();
            state.written[0].insert(offset, checksum);
            state.former_lists.retain(|list| list.offset() != offset);
        }
        Ok(())
    }

    /// Syncs for redb. Readers then get the commit of the header that it has written.
    ///
    /// # Errors
    /// Those of the file.
    pub fn sync_for_redb(&self) -> io::Result<()> {
        self.file.sync_data()?;
        let state = &mut *self.state();
        if let Some(commit) = state.unsynced.take().filter(|commit| *commit != state.commit) {
            if state.former_lists.len() == FORMER_LISTS_MAX {
                state.former_lists.pop_front();
            }
            state.former_lists.extend(state.commit.tables);
            state.commit = commit;
            state.written[1] = std::mem::take(&mut state.written[0]);
        }
        Ok(())
    }

    fn is_sound(&self, offset: u64, bytes: &[u8]) -> bool {
        let is_here = |link: Link| link.offset() == offset && link.bytes() == bytes.len();
        let state = self.state();
        let commit = state.commit;
        let written = state.written.iter().find_map(|written| written.get(&offset));
        if !commit.is_two_phase || written.is_some_and(|written| *written == checksum(bytes)) {
            return true;
        }
        let list = state.former_lists.iter().copied().chain(commit.tables).rfind(|list| is_here(*list));
        drop(state);

        let key = Node::new(bytes, None).and_then(|node| node.key(0));
        let link = key.and_then(|key| self.table().descend(key, &is_here));
        if link.or(list).is_some_and(|link| link.matches(bytes, None)) {
            return true;
        }

        // redb's own tables are small, and it mostly reads of them what it has just written.
        let mut is_sound = false;
        let read = |at, out: &mut [u8]| {
            if at == offset && out.len() == bytes.len() {
                out.copy_from_slice(bytes);
                return Ok(());
            }
            self.file.read(at, out)
        };
        commit.walk_system(&read, &mut |_, step| match step {
            Step::Node(link) if is_here(link) => is_sound = true,
            Step::Bad(link, ..) if is_here(link) => is_sound = false,
            _ => {}
        });
        is_sound
    }

    fn load(&self, link: Link) -> Result<Arc<Vec<u8>>, Fault> {
        let slots_at = 2 * (link.page as usize % CACHED_PAGES);
        let state = self.state();
        if let Some((_, bytes)) = state.cache[slots_at..][..2].iter().flatten().find(|(of, _)| *of == link) {
            return Ok(Arc::clone(bytes));
        }
        if state.bad.contains(&link) {
            return Err(Fault::Mismatch);
        }
        drop(state);

        let read = &|offset, out: &mut [u8]| self.file.read(offset, out);
        match link.load(read, None).map(Arc::new) {
            Ok(bytes) => {
                if link.order == 0 {
                    let is_leaf = Node::new(&bytes, None).is_some_and(|node| node.is_leaf);
                    self.state().cache[slots_at + usize::from(is_leaf)] = Some((link, Arc::clone(&bytes)));
                }
                Ok(bytes)
            }
            Err(fault) => {
                self.add_suspect(link.offset());
                // While nothing can be read, that says nothing of this page.
                if fault == Fault::Unreadable && node::read_bytes(read, 0, HEADER_BYTES).is_err() {
                    return Err(Fault::Unreadable);
                }
                let bad = &mut self.state().bad;
                if bad.len() < BAD_PAGES_MAX {
                    bad.insert(link);
                }
                Err(Fault::Mismatch)
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The table as one commit has left it.
#[derive(Debug)]
pub struct TableView<'f> {
    file: &'f CheckedFile,
    root: Result<Option<Link>, Fault>,
}

impl TableView<'_> {
    /// Calls `each` for the keys from `from` up to, not including, `to`, as long as it returns true.
    ///
    /// # Errors
    /// Those of `each`, and [`StoreError::Io`] while the file as a whole cannot be read.
    pub fn range(
        &self,
        (from, to): (&[u8], &[u8]),
        direction: Direction,
        each: &mut dyn FnMut(Visit<'_>) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let skipped = |fault, keys| match fault {
            Fault::Mismatch => Ok(Visit::Skipped(keys)),
            Fault::Unreadable => Err(StoreError::Io("the file cannot be read".into())),
        };
        let root = match self.root {
            Ok(Some(root)) => root,
            Ok(None) => return Ok(()),
            Err(fault) => return each(skipped(fault, KeyRange::ALL)?).map(drop),
        };
        let mut result = Ok(true);
        let each = &mut |step: Step<'_>| {
            result = match step {
                Step::Node(_) => return true,
                Step::Entry(key, value) => each(Visit::Entry(key, value)),
                Step::Bad(_, fault, keys) => skipped(fault, keys).and_then(&mut *each),
            };
            matches!(result, Ok(true))
        };
        Walk { load: &|link| self.file.load(link), width: None, from, to: Some(to), direction, each }
            .run(root);
        result.map(drop)
    }

    /// The first link on the path to a key that `is_wanted`.
    fn descend(&self, key: &[u8], is_wanted: &dyn Fn(Link) -> bool) -> Option<Link> {
        let mut link = self.root.ok()??;
        for _ in 0..DEPTH_MAX {
            if is_wanted(link) {
                return Some(link);
            }
            let bytes = self.file.load(link).ok()?;
            let branch = Node::new(&bytes, None).filter(|node| !node.is_leaf)?;
            link = branch.child(branch.position(key))?;
        }
        None
    }
}
