//! Repairs a redb file with one table of byte keys in place, in bounded steps, while redb does not have it open.
//!
//! Bad nodes are cut out of the tree and retired, and the leaves below a bad branch or header are linked in again. One
//! write of the header commits the result, so after a power cut before it the salvage begins again, with nothing lost.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::allocator::{self, PageSet};
use super::builder::{Access, Builder};
use super::header::{Commit, Table};
use super::node::{self, Fault, Link, Read};
use super::note::{DamagedRange, SalvageNote};
use super::orphans::{self, Scan};
use super::survey::{Part, Survey};
use super::walk::Step;
use crate::disk::{self, Disk, File, PAGE, PAGE_BYTES};
use crate::folder::replacement_of;

/// Flash fails by erase blocks, so everything within this distance of a bad page is verified.
const NEIGHBOURHOOD_BYTES: u64 = 4 << 20;
/// So many of the unreadable pages get a last chance before the commit.
const LAST_READS_MAX: usize = 64;

/// What a salvage must know of the table to judge leaves that no parent vouches for.
#[derive(Debug)]
pub struct TableRules {
    pub file: &'static str,
    pub table: &'static str,
    /// Whether a key and a value have the form of an entry.
    pub accepts: fn(&[u8], &[u8]) -> bool,
    /// Orders the values that one key has had. The newer one is greater.
    pub age: fn(&[u8], &[u8]) -> (u64, u64),
    /// The first number of the age of these entries is the table's *generation*, which rises with its commits.
    pub generation_keys: [&'static [u8]; 2],
}

/// What is known before a salvage.
#[derive(Clone, Debug, Default)]
pub struct SalvagePlan {
    /// The offsets of pages that have failed a check.
    pub suspects: BTreeSet<u64>,
    /// Every leaf is to be verified.
    pub is_thorough: bool,
    /// redb has refused the file, so it gets a new header even if nothing is found.
    pub is_refused: bool,
    /// The table has reached this generation. 0 if that is unknown.
    pub generation_min: u64,
    /// Nothing is given up because it cannot be read: the salvage ends instead.
    pub stops_at_read_error: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SalvageOutcome {
    /// The fault has passed, and the file is as it was.
    Sound,
    /// The [`SalvageNote`] has the keys that may be missing.
    Repaired { bad_pages: usize },
    /// The file has no sound entry, and is as it was.
    NothingFound,
    /// The read of these bytes has stopped it, and the file is as it was.
    Unreadable { offset: u64, len: usize },
}

#[derive(Debug)]
enum Stage {
    Survey,
    /// The next page to scan.
    Scan(u32),
    /// The survey of a root that the scan has found.
    Trial(Box<Survey>),
    Build(Box<Builder>),
    /// The place of the header is dead, so the pages are copied to another file.
    Relocate {
        builder: Box<Builder>,
        header: Vec<u8>,
        target: Arc<dyn File>,
        page: u32,
    },
    Done(SalvageOutcome),
}

/// A salvage under way. After an error it must be begun anew.
#[derive(Debug)]
pub struct Salvage {
    disk: Arc<dyn Disk>,
    file: Arc<dyn File>,
    rules: &'static TableRules,
    plan: SalvagePlan,
    note: SalvageNote,
    pages: u32,
    /// The header's commit, while it is believed.
    commit: Option<Commit>,
    generation: Option<u64>,
    /// The pages of that commit, if redb's record of them is whole.
    live: Option<PageSet>,
    system_nodes: Vec<Link>,
    /// Bad pages outside the table's tree.
    bad: Vec<(u32, Fault)>,
    survey: Survey,
    scan: Scan,
    /// The scan looks at every page, or at the live ones that were not reached.
    scans_all: bool,
    scans_live: bool,
    stage: Stage,
}

impl Salvage {
    /// Reads the header and redb's own tables.
    ///
    /// # Errors
    /// The file does not open.
    pub fn begin(
        disk: &Arc<dyn Disk>,
        rules: &'static TableRules,
        mut plan: SalvagePlan,
    ) -> io::Result<Self> {
        let file = disk::create(&**disk, rules.file)?;
        // The cache may still show what the medium has lost, or the reverse.
        file.drop_cache()?;
        let stop = Cell::new(None);
        let stop_at_error = plan.stops_at_read_error.then_some(&stop);
        let read: Read<'_> = &|offset, out| read_or_stop(&*file, offset, out, stop_at_error);
        let commit = Commit::load(read).ok();
        let mut system_nodes = Vec::new();
        let mut bad = Vec::new();
        commit.unwrap_or_default().walk_system(read, &mut |_, step| match step {
            Step::Node(link) => system_nodes.push(link),
            Step::Bad(link, fault, _) => {
                // The scan tells which pages of a large node cannot be read.
                bad.push((link.page, if link.order == 0 { fault } else { Fault::Mismatch }));
                plan.suspects.insert(link.offset());
            }
            Step::Entry(..) => {}
        });
        Ok(Self {
            disk: Arc::clone(disk),
            file: Arc::clone(&file),
            rules,
            plan,
            note: SalvageNote::load(&**disk, rules.file)?,
            pages: node::page_at(file.len()?),
            commit,
            generation: commit.and_then(|commit| orphans::generation_of(read, rules, commit.tables)),
            live: commit.and_then(|commit| allocator::live_pages(read, commit)),
            system_nodes,
            bad,
            survey: commit.map_or_else(Survey::of_nothing, |commit| Survey::of(commit.tables)),
            scan: Scan::default(),
            scans_all: false,
            scans_live: false,
            stage: stop.get().map_or(Stage::Survey, Stage::Done),
        })
    }

    /// Reads about `bytes_max`. Returns the outcome when the salvage has ended.
    ///
    /// # Errors
    /// The disk is full or fails. The file then is as it was, or repaired.
    pub fn step(&mut self, bytes_max: u64) -> io::Result<Option<SalvageOutcome>> {
        let file = Arc::clone(&self.file);
        let cost_bytes = Cell::new(0);
        let stop = Cell::new(None);
        let stop_at_error = self.plan.stops_at_read_error.then_some(&stop);
        let read: Read<'_> = &|offset, out| {
            let result = read_or_stop(&*file, offset, out, stop_at_error);
            // A card can take a second to give up on a page.
            let is_slow = result.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof);
            cost_bytes.update(|bytes| bytes + if is_slow { bytes_max / 32 } else { out.len() as u64 });
            result
        };
        let access = Access { file: &*file, read };
        let charge =
            |cost: Option<u64>| cost.inspect(|cost| cost_bytes.update(|bytes| bytes + cost)).is_some();

        while cost_bytes.get() < bytes_max {
            self.stage = match std::mem::replace(&mut self.stage, Stage::Survey) {
                Stage::Survey => {
                    let is_doubted = |link: Link| {
                        self.plan.is_thorough || link.pages().end > self.pages || self.plan.is_near(link.page)
                    };
                    if charge(self.survey.advance(read, &is_doubted)) {
                        Stage::Survey
                    } else {
                        self.plan_scan()
                    }
                }
                Stage::Scan(page) if page < self.pages => Stage::Scan(page + self.scan_page(read, page)),
                Stage::Scan(_) => self.choose_root(),
                Stage::Trial(mut survey) => {
                    if charge(survey.advance(read, &|_| true)) {
                        Stage::Trial(survey)
                    } else if survey.has_holes() {
                        self.choose_root()
                    } else {
                        self.replace_survey(*survey);
                        self.plan_build()
                    }
                }
                Stage::Build(mut builder) => {
                    if builder.advance(access)? {
                        Stage::Build(builder)
                    } else {
                        self.commit(access, builder)?
                    }
                }
                Stage::Relocate { builder, header, target, page } => {
                    let moved = self.relocate(read, &builder, (&*target, &header), page);
                    let is_done =
                        moved.inspect_err(|_| drop(self.disk.remove(&replacement_of(self.rules.file))))?;
                    if is_done {
                        self.repaired()
                    } else {
                        Stage::Relocate { builder, header, target, page: page + 1 }
                    }
                }
                Stage::Done(outcome) => return Ok(Some(outcome)),
            };
            if stop.get().is_some() && !matches!(self.stage, Stage::Relocate { .. } | Stage::Done(_)) {
                return Ok(stop.get());
            }
        }
        Ok(None)
    }

    /// Whether the header is known not to be an older version of itself.
    fn is_header_current(&self) -> bool {
        self.plan.generation_min > 0 && self.generation >= Some(self.plan.generation_min)
    }

    fn plan_scan(&mut self) -> Stage {
        let is_behind = self.generation.is_some_and(|generation| generation < self.plan.generation_min);
        let may_be_stale = !self.is_header_current() && (is_behind || self.survey.has_holes());
        self.scans_live = self.survey.has_orphans();
        self.scans_all = may_be_stale || (self.scans_live && self.live.is_none());
        Stage::Scan(0)
    }

    /// Returns how many pages to advance.
    fn scan_page(&mut self, read: Read<'_>, page: u32) -> u32 {
        let is_reached = self.survey.reached.contains(page);
        let is_orphan = !is_reached && self.live.as_ref().is_some_and(|live| live.contains(page));
        // Free pages near the damage are read so that no new data goes to a dead one.
        let is_wanted =
            self.scans_all || (self.scans_live && is_orphan) || (!is_reached && self.plan.is_near(page));
        if !is_wanted || self.note.retired.contains(&page) {
            return 1;
        }
        self.scan.examine(read, self.rules, (page, self.pages), is_orphan).unwrap_or_else(|fault| {
            self.bad.push((page, fault));
            1
        })
    }

    /// Tries a root that is newer than the header's. If there is no whole one, it decides whether to believe the header.
    fn choose_root(&mut self) -> Stage {
        if self.scans_all && !self.is_header_current() {
            let newest = self.scan.generation.max(self.plan.generation_min);
            if let Some((list, generation)) = self.scan.lists.pop()
                && generation >= newest
                && Some(generation) > self.generation
            {
                return Stage::Trial(Box::new(Survey::of(Some(list))));
            }
            // A power cut leaves leaves of the next generation behind.
            let is_behind = |generation: u64| generation.saturating_add(1) < self.scan.generation;
            // redb's own tables do not outlive two commits. With them whole, it is the generation that is outdated.
            let is_stale = |generation: u64| is_behind(generation) && self.live.is_none();
            if self.generation.map_or_else(|| self.live.is_none() && self.survey.has_orphans(), is_stale) {
                self.replace_survey(Survey::of_nothing());
            }
        }
        self.plan_build()
    }

    /// Gives up the header's commit. What did not match it may be sound.
    fn replace_survey(&mut self, survey: Survey) {
        self.survey = survey;
        self.commit = None;
        self.live = None;
        self.bad.retain(|(_, fault)| *fault == Fault::Unreadable);
    }

    fn plan_build(&mut self) -> Stage {
        if self.commit.is_some() && self.survey.bad.is_empty() && self.bad.is_empty() && !self.plan.is_refused
        {
            return Stage::Done(SalvageOutcome::Sound);
        }
        self.note.is_pending = true;
        for part in &self.survey.parts {
            if let Part::Hole(keys, depth) = part {
                let is_uncertain = self.live.is_none() && self.survey.is_above_leaves(*depth);
                DamagedRange { keys: keys.clone(), is_uncertain }.add_to(&mut self.note.ranges);
            }
        }
        let bad = self.survey.bad.iter().flat_map(|(link, _)| link.pages());
        for page in bad.chain(self.bad.iter().map(|(page, _)| *page)).filter(|page| *page < self.pages) {
            self.note.retire(page);
        }

        let mut orphans = self.scan.take_orphans(&self.survey.reached, self.live.as_ref());
        if !self.survey.has_orphans() {
            orphans = Vec::new();
        }
        let mut builder = Box::new(Builder::new(self.rules, &mut self.survey, orphans, self.pages));
        self.system_nodes.iter().for_each(|link| builder.reserved.insert(link.pages()));
        // A second attempt must not find this one's leaves on pages that it takes for live.
        let live = (0..self.pages).filter(|page| self.live.as_ref().is_some_and(|live| live.contains(*page)));
        live.for_each(|page| builder.reserved.insert(page..page + 1));
        for page in self.note.retired.range(..self.pages) {
            builder.reserved.insert(*page..page + 1);
            builder.used.insert(*page..page + 1);
        }
        Stage::Build(builder)
    }

    fn commit(&mut self, access: Access<'_>, mut builder: Box<Builder>) -> io::Result<Stage> {
        let root = builder.finish_tree(access)?;
        self.file.sync_data()?;
        self.confirm_unreadable(access.read, root)?;
        let Some(root) = root else { return Ok(Stage::Done(SalvageOutcome::NothingFound)) };
        builder.unreadable.iter().for_each(|page| self.note.retire(*page));
        self.note.store(&*self.disk, self.rules.file)?;

        // Counting the entries would take every leaf. A number that is too high does no harm as long as the
        // owner keeps the tree from shrinking to one leaf.
        let entries = self.survey.entries.saturating_add(self.scan.entries);
        let table = Table { name: self.rules.table.into(), root, width: None, entries };
        let transaction = self.commit.map_or(0, |commit| commit.transaction).saturating_add(1);
        let header = builder.finish_commit(access, &table, transaction)?;
        self.file.sync_data()?;
        self.file.write(0, &header)?;
        self.file.sync_data()?;

        self.file.drop_cache()?;
        if Commit::load(access.read).ok() == Commit::read(&header) {
            return Ok(self.repaired());
        }
        let name = replacement_of(self.rules.file);
        self.disk.remove(&name)?;
        let needed_bytes =
            (0..builder.pages).filter(|page| builder.used.contains(*page)).count() as u64 * PAGE;
        if self.disk.borrowable_bytes()? < needed_bytes {
            let what = format!(
                "the first page of {} is dead, and a copy needs {needed_bytes} bytes",
                self.rules.file
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }
        Ok(Stage::Relocate { builder, header, target: disk::create(&*self.disk, &name)?, page: 0 })
    }

    /// Nothing may be given up for a disk that was away for a while. So the new root must be readable now, and the
    /// unreadable pages must still fail.
    fn confirm_unreadable(&self, read: Read<'_>, root: Option<Link>) -> io::Result<()> {
        let nodes = self.survey.bad.iter().map(|(link, fault)| (link.offset(), link.bytes(), *fault));
        let pages = self.bad.iter().map(|(page, fault)| (node::offset_of(*page), PAGE_BYTES, *fault));
        let unreadable: Vec<_> =
            nodes.chain(pages).filter(|(.., fault)| *fault == Fault::Unreadable).collect();
        if unreadable.is_empty() {
            return Ok(());
        }
        self.file.drop_cache()?;
        let is_readable = |offset, len| node::read_bytes(read, offset, len).is_ok();
        let is_disk_there = match root {
            Some(root) => root.load(read, None).is_ok(),
            None => is_readable(0, 1) || is_readable(u64::from(self.pages) * PAGE, 1),
        };
        let mut sample = unreadable.iter().step_by(unreadable.len().div_ceil(LAST_READS_MAX));
        if !is_disk_there || sample.any(|(offset, len, _)| is_readable(*offset, *len)) {
            return Err(io::Error::other(format!("{} cannot be read reliably", self.rules.file)));
        }
        Ok(())
    }

    /// Copies one page, or puts the complete copy in place. True after that.
    fn relocate(
        &self,
        read: Read<'_>,
        builder: &Builder,
        (target, header): (&dyn File, &[u8]),
        page: u32,
    ) -> io::Result<bool> {
        let offset = node::offset_of(page);
        if page < builder.pages {
            if builder.used.contains(page) && !self.note.retired.contains(&page) {
                let mut bytes = [0; PAGE_BYTES];
                node::read_with_retries(read, offset, &mut bytes)?;
                target.write(offset, &bytes)?;
            }
            // One sync at the end could take minutes.
            if offset.is_multiple_of(NEIGHBOURHOOD_BYTES) {
                target.sync_data()?;
            }
            return Ok(false);
        }
        target.set_len(offset)?;
        target.write(0, header)?;
        target.sync_data()?;
        self.disk.rename(&replacement_of(self.rules.file), self.rules.file)?;
        self.disk.sync_folder().map(|()| true)
    }

    fn repaired(&self) -> Stage {
        let mut pages = BTreeSet::new();
        pages.extend(self.survey.bad.iter().map(|(link, _)| link.page));
        pages.extend(self.bad.iter().map(|(page, _)| *page));
        Stage::Done(SalvageOutcome::Repaired { bad_pages: pages.len().max(1) })
    }
}

/// Reads, and gives `stop` its outcome if the medium keeps failing.
fn read_or_stop(
    file: &dyn File,
    offset: u64,
    out: &mut [u8],
    stop: Option<&Cell<Option<SalvageOutcome>>>,
) -> io::Result<()> {
    let Some(stop) = stop.filter(|stop| stop.get().is_none()) else { return file.read(offset, out) };
    let result = node::read_with_retries(&|offset, out| file.read(offset, out), offset, out);
    if result.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof) {
        stop.set(Some(SalvageOutcome::Unreadable { offset, len: out.len() }));
    }
    result
}

impl SalvagePlan {
    fn is_near(&self, page: u32) -> bool {
        let offset = node::offset_of(page);
        let around = offset.saturating_sub(NEIGHBOURHOOD_BYTES)..offset + NEIGHBOURHOOD_BYTES;
        self.suspects.range(around).next().is_some()
    }
}
