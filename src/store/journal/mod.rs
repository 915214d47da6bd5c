//! The journal file: where a batch is made durable with one write and one sync.
//!
//! This file owns the journal's pages, the write position, the header slots and the scan after a start.
//! `record` defines a record's content, and `recovery` deals with damaged ones.
//!
//! Records follow each other from page 2. When all of them are applied to the row log the position returns to
//! page 2; what an earlier lap left behind is told apart by its numbers, which are not above the last applied
//! one. A page is never rewritten before its record is applied.

pub(super) mod page;
pub(super) mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::sort::CollectTree;

use super::counters::{Counted, Counters};
use super::disk::{self, Disk, PAGE, PAGE_BYTES};
use page::{RecordPage, RecordWriter, Slot, SlotPage, UNUSED_MAGIC, has_magic};

/// Name of the file.
pub(super) const JOURNAL: &str = "gateway.journal";

/// Pages before the first record: the two header slots.
const FIRST_PAGE: u64 = 2;

/// Bytes read or written at once when the whole file is gone through.
const CHUNK_BYTES: usize = 64 * PAGE_BYTES;

/// The open journal.
#[derive(Debug)]
pub(super) struct Journal {
    file: Counted,
    pages: u64,
    position: u64,
    slot: Slot,
    pub(super) writer: RecordWriter,
}

/// A journal as a start finds it: the open file, the state of its header slots, and its record pages.
#[derive(Debug)]
pub(super) struct ScannedJournal {
    pub(super) journal: Journal,
    pub(super) slots: Slots,
    pub(super) scan: Scan,
}

/// The state of the two header slots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Slots {
    /// The newest slot is known for sure.
    Sure,
    /// One slot is damaged; the other may be one write behind.
    OneDamaged,
    /// Neither slot can be read.
    BothDamaged,
    /// A newer version wrote them.
    TooNew(u8),
}

/// Every record page that verifies.
#[derive(Debug, Default)]
pub(super) struct Scan {
    heads: BTreeMap<u64, RecordPage>,
    complete: BTreeMap<BatchNumber, u64>,
    flaws: BTreeMap<u64, Flaw>,
    /// The batches that pages name which do not verify.
    claims: BTreeMap<u64, BatchNumber>,
}

/// What a page holds that is neither a record page nor marked as unused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flaw {
    /// What a write may leave that was cut off.
    Torn,
    /// It begins with zeros, as unused pages did before they were marked.
    Unmarked,
    /// What no write of the journal leaves.
    Foreign,
    Unreadable,
}

impl Journal {
    /// Makes a new journal of unused pages in place of whatever has its name.
    pub(super) fn create(
        disk: &dyn Disk,
        bytes: u64,
        slot: Slot,
        counters: &Arc<Counters>,
    ) -> io::Result<Self> {
        let fresh = format!("{JOURNAL}.new");
        disk.remove(&fresh)?;
        let file = Counted::new(disk::create(disk, &fresh)?, counters);
        let pages = (bytes / PAGE).max(FIRST_PAGE + 1);
        let slot = Slot { pages: u32::try_from(pages).unwrap_or(u32::MAX), is_marked: true, ..slot };
        file.write(0, &[0; 2 * PAGE_BYTES])?;
        mark_unused(&file, FIRST_PAGE * PAGE, pages * PAGE)?;
        file.write((slot.sequence & 1) * PAGE, &slot.to_page())?;
        file.sync_data()?;
        disk.rename(&fresh, JOURNAL)?;
        disk.sync_folder()?;
        Ok(Self { file, pages, position: FIRST_PAGE, slot, writer: RecordWriter::default() })
    }

    /// Opens the file and reads all of it. `None` when it is missing.
    pub(super) fn open(disk: &dyn Disk, counters: &Arc<Counters>) -> io::Result<Option<ScannedJournal>> {
        let Some(file) = disk.open(JOURNAL, false)? else {
            return Ok(None);
        };
        // After a failed sync the cache may show what the medium does not hold.
        file.drop_cache()?;
        let file = Counted::new(file, counters);
        let pages = file.file().len()? / PAGE;
        let (slot, slots) = read_slots(&file, pages);
        let scan = Scan::read(&file, pages, if slot.is_marked { slot.pages.into() } else { 0 })?;
        let journal = Self { file, pages, position: FIRST_PAGE, slot, writer: RecordWriter::default() };
        Ok(Some(ScannedJournal { journal, slots, scan }))
    }

    /// The newest header slot.
    pub(super) const fn slot(&self) -> Slot {
        self.slot
    }

    /// Pages that one record may take at most.
    pub(super) const fn capacity_pages(&self) -> u64 {
        self.pages.saturating_sub(FIRST_PAGE)
    }

    /// Pages free before everything must be applied.
    pub(super) const fn room_pages(&self) -> u64 {
        self.pages.saturating_sub(self.position)
    }

    /// Bytes of records that are not applied.
    pub(super) const fn used_bytes(&self) -> u64 {
        (self.position - FIRST_PAGE) * PAGE
    }

    /// The page that the next record begins at.
    pub(super) const fn position(&self) -> u64 {
        self.position
    }

    /// Bytes of the file.
    pub(super) const fn file_bytes(&self) -> u64 {
        self.pages * PAGE
    }

    /// Writes the record that [`Journal::writer`] holds and syncs. The caller made sure that it fits.
    pub(super) fn append(&mut self, number: BatchNumber) -> io::Result<()> {
        let too_long = || io::Error::other("a record longer than the journal");
        let record = self.writer.finish(number).ok_or_else(too_long)?;
        let pages = record.len() as u64 / PAGE;
        if pages > self.pages.saturating_sub(self.position) {
            return Err(too_long());
        }
        self.file.write(self.position * PAGE, record)?;
        self.file.sync_data()?;
        self.position += pages;
        Ok(())
    }

    /// Starts the next lap: everything is applied.
    pub(super) fn restart(&mut self) {
        self.position = FIRST_PAGE;
        self.release_cache();
    }

    /// Gives back the cached pages before a lap begins. Linux caches what was read or written in one go as one
    /// large folio. A record of one page in such a folio costs more to sync, and is charged to the process as
    /// a write of the whole folio.
    pub(super) fn release_cache(&self) {
        self.file.file().release_cache();
    }

    /// Continues after the record whose last page is before `position`.
    pub(super) const fn continue_at(&mut self, position: u64) {
        self.position = position;
    }

    /// Writes a header slot over the older one and syncs. Also makes durable what a failed sync left in
    /// doubt.
    pub(super) fn write_slot(&mut self, slot: Slot) -> io::Result<()> {
        let pages = u32::try_from(self.pages).unwrap_or(u32::MAX);
        let slot = Slot { sequence: self.slot.sequence + 1, pages, is_marked: self.slot.is_marked, ..slot };
        self.file.write((slot.sequence & 1) * PAGE, &slot.to_page())?;
        self.file.sync_data()?;
        self.slot = slot;
        Ok(())
    }

    /// Brings the journal to `bytes`; only while no record in it is needed. Takes effect with the next header
    /// slot; [`Journal::trim`] cuts off what is too much after that.
    pub(super) fn resize(&mut self, bytes: u64) -> io::Result<()> {
        let pages = (bytes / PAGE).max(FIRST_PAGE + 1);
        if pages > self.pages {
            mark_unused(&self.file, self.pages * PAGE, pages * PAGE)?;
            self.file.sync_data()?;
        }
        self.pages = pages;
        Ok(())
    }

    /// Cuts off what lies past the journal's size.
    pub(super) fn trim(&self) -> io::Result<()> {
        if self.file.file().len()? > self.file_bytes() {
            self.file.file().set_len(self.file_bytes())?;
        }
        Ok(())
    }

    /// The payload of the complete record at page `first`, with the page after it. `None` when it does not
    /// verify after all.
    pub(super) fn read_record(&self, first: u64, head: &RecordPage) -> io::Result<Option<(Vec<u8>, u64)>> {
        let mut payload = Vec::new();
        let mut page = vec![0; PAGE_BYTES];
        for index in 0..u64::from(head.pages) {
            self.file.read((first + index) * PAGE, &mut page)?;
            match RecordPage::read(&page) {
                Some((found, bytes)) if found.same_record(head) => payload.extend_from_slice(bytes),
                _ => return Ok(None),
            }
        }
        let whole = payload.len() as u64 == u64::from(head.payload_len)
            && crc32fast::hash(&payload) == head.payload_crc;
        Ok(whole.then_some((payload, first + u64::from(head.pages))))
    }

    /// The payload in one page of a record, and the record it belongs to. `None` when it does not verify.
    pub(super) fn read_page(&self, page: u64) -> io::Result<Option<(RecordPage, Vec<u8>)>> {
        let mut bytes = vec![0; PAGE_BYTES];
        self.file.read(page * PAGE, &mut bytes)?;
        Ok(RecordPage::read(&bytes).map(|(head, payload)| (head, payload.to_vec())))
    }

    /// Marks the pages as unused that a later start would take for damage. The next header slot says that all are.
    pub(super) fn mark_flawed_pages(&mut self, scan: &Scan) -> io::Result<()> {
        let flawed = scan.flaws.iter().filter(|(_, flaw)| matches!(flaw, Flaw::Unmarked | Flaw::Foreign));
        let pages: Vec<u64> = flawed.map(|(page, _)| *page).collect();
        for run in pages.chunk_by(|page, next| page + 1 == *next) {
            mark_unused(&self.file, run[0] * PAGE, (run[0] + run.len() as u64) * PAGE)?;
        }
        if !pages.is_empty() {
            self.file.sync_data()?;
        }
        self.slot.is_marked = true;
        Ok(())
    }

    /// Whether a page of the open journal holds what it should. Behind the records may lie torn ones.
    pub(super) fn is_sound(&self, page: u64) -> io::Result<bool> {
        let mut bytes = [0; PAGE_BYTES];
        self.file.read(page * PAGE, &mut bytes)?;
        Ok(if page < FIRST_PAGE {
            matches!(Slot::read(&bytes), SlotPage::Valid(_))
        } else if page < self.position {
            RecordPage::read(&bytes).is_some()
        } else {
            has_magic(&bytes)
        })
    }

    /// Forgets the cached pages, so that the next open reads the medium.
    pub(super) fn drop_cache(&self) -> io::Result<()> {
        self.file.file().drop_cache()
    }
}

impl Scan {
    fn read(file: &Counted, pages: u64, marked_pages: u64) -> io::Result<Self> {
        let mut scan = Self::default();
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut first = FIRST_PAGE;
        while first < pages {
            let count = (pages - first).min((CHUNK_BYTES / PAGE_BYTES) as u64);
            let bytes = chunk.get_mut(..usize::try_from(count * PAGE).unwrap_or(0)).unwrap_or_default();
            let readable = file.read(first * PAGE, bytes);
            for (index, page) in (first..).zip(bytes.chunks_exact_mut(PAGE_BYTES)) {
                // A page that the medium cannot read costs that page, not the start.
                let is_read =
                    readable.is_ok() || disk::read_with_retry(file.file(), index * PAGE, page).is_ok();
                scan.take(index, is_read.then_some(page), index < marked_pages);
            }
            first += count;
        }
        scan.find_complete();
        Ok(scan)
    }

    /// Complete records above `applied`, in order, with their first pages.
    pub(super) fn above(&self, applied: BatchNumber) -> impl Iterator<Item = (BatchNumber, u64, RecordPage)> {
        self.complete
            .range(applied.next()..)
            .filter_map(|(&number, &first)| Some((number, first, *self.heads.get(&first)?)))
    }

    /// The lowest number that any complete record of the current lap has: of those from the first page on.
    pub(super) fn first_of_lap(&self) -> Option<BatchNumber> {
        self.heads.get(&FIRST_PAGE).filter(|head| head.index == 0).map(|head| head.number)
    }

    /// Pages that belong to an incomplete record `number`, by their index in it.
    ///
    /// The number of a write that was cut off is used again. Pages of that write remain only if it reached
    /// past the start of the next record, and they are left out.
    pub(super) fn pages_of_incomplete(&self, number: BatchNumber) -> Vec<u64> {
        let start_of = |page: u64, head: &RecordPage| page.saturating_sub(head.index.into());
        let later = self.heads.iter().filter(|(_, head)| head.number > number);
        let next = later.min_by_key(|(_, head)| head.number);
        let next_start = next.map_or(u64::MAX, |(&page, head)| start_of(page, head));
        self.heads
            .iter()
            .filter(|(_, head)| head.number == number)
            .filter(|&(&page, head)| start_of(page, head) + u64::from(head.pages) <= next_start)
            .map(|(&page, _)| page)
            .collect()
    }

    /// Numbers above `applied` of which there are pages but no complete record.
    pub(super) fn incomplete_above(&self, applied: BatchNumber) -> BTreeSet<BatchNumber> {
        let numbers = self.heads.values().map(|head| head.number);
        numbers.filter(|number| *number > applied && !self.complete.contains_key(number)).collect_tree()
    }

    /// The highest number of which there is a page.
    pub(super) fn newest(&self) -> Option<BatchNumber> {
        self.heads.values().map(|head| head.number).max()
    }

    /// The newest batch that a damaged page names, if the record after batch `last` is damaged too. That one begins at
    /// page `first`. A torn page names the batch that was cut off, or one of an earlier lap.
    pub(super) fn newest_claimed(&self, first: u64, last: BatchNumber) -> Option<BatchNumber> {
        if !self.is_flawed(first) && self.heads.get(&first).is_none_or(|head| head.number <= last) {
            return None;
        }
        // Each record takes a page at least, so a higher number is itself damaged.
        let fits = |(page, number): &(&u64, &BatchNumber)| number.0 <= last.next().0 + (**page - first);
        self.claims.range(first..).filter(fits).map(|(_, number)| *number).max()
    }

    /// True when there is a whole record of this batch.
    pub(super) fn is_complete(&self, number: BatchNumber) -> bool {
        self.complete.contains_key(&number)
    }

    /// True when the page holds something that is neither a record page nor unused.
    pub(super) fn is_flawed(&self, page: u64) -> bool {
        self.flaws.get(&page).is_some_and(|flaw| *flaw != Flaw::Unmarked)
    }

    pub(super) fn has_unreadable_pages(&self) -> bool {
        self.flaws.values().any(|flaw| *flaw == Flaw::Unreadable)
    }

    /// True when a record after batch `last` would lie, from page `first` on, in pages that no power cut explains. A
    /// card may leave anything in the one page that it was writing.
    pub(super) fn is_end_destroyed(&self, first: u64, last: BatchNumber) -> bool {
        let pages = match self.heads.get(&first) {
            Some(head) if head.number > last => head.pages.into(),
            // Damage may begin within a page.
            _ => 1 + u64::from(self.is_flawed(first)),
        };
        self.flaws.range(first..first + pages).any(|(page, flaw)| match flaw {
            Flaw::Foreign => self.flaws.get(&(page + 1)) == Some(&Flaw::Foreign),
            Flaw::Unreadable => true,
            Flaw::Torn | Flaw::Unmarked => false,
        })
    }

    fn take(&mut self, index: u64, page: Option<&[u8]>, is_marked: bool) {
        if let Some((head, _)) = page.and_then(RecordPage::read) {
            self.heads.insert(index, head);
            return;
        }
        let is_zero = |bytes: &[u8]| bytes.iter().all(|&byte| byte == 0);
        let flaw = match page {
            None => Flaw::Unreadable,
            Some(page) if page.strip_prefix(&UNUSED_MAGIC).is_some_and(is_zero) => return,
            Some(page) if has_magic(page) => Flaw::Torn,
            // A failed write may have left the first bytes of a magic.
            Some(page) if !is_marked && is_zero(&page[2..8]) => Flaw::Unmarked,
            Some(_) => Flaw::Foreign,
        };
        self.flaws.insert(index, flaw);
        if flaw != Flaw::Unmarked {
            self.claims.extend(page.and_then(RecordPage::claimed_number).map(|number| (index, number)));
        }
    }

    fn find_complete(&mut self) {
        for (&first, head) in self.heads.iter().filter(|(_, head)| head.index == 0) {
            let whole = (1..head.pages).all(|index| {
                let page = self.heads.get(&(first + u64::from(index)));
                page.is_some_and(|page| page.index == index && page.same_record(head))
            });
            if whole {
                // The lap begins at the first page, so of two the one in front is the newer.
                self.complete.entry(head.number).or_insert(first);
            }
        }
    }
}

fn read_slots(file: &Counted, pages: u64) -> (Slot, Slots) {
    let read = |index: u64| {
        let mut page = vec![0; PAGE_BYTES];
        if index >= pages || disk::read_with_retry(file.file(), index * PAGE, &mut page).is_err() {
            return SlotPage::Damaged;
        }
        Slot::read(&page)
    };
    match (read(0), read(1)) {
        (SlotPage::TooNew(version), _) | (_, SlotPage::TooNew(version)) => {
            (Slot::default(), Slots::TooNew(version))
        }
        (SlotPage::Valid(a), SlotPage::Valid(b)) => {
            (if a.sequence > b.sequence { a } else { b }, Slots::Sure)
        }
        (SlotPage::Valid(slot), SlotPage::Blank) | (SlotPage::Blank, SlotPage::Valid(slot)) => {
            // Only a new journal has a blank slot.
            (slot, if slot.sequence == 0 { Slots::Sure } else { Slots::OneDamaged })
        }
        (SlotPage::Valid(slot), SlotPage::Damaged) | (SlotPage::Damaged, SlotPage::Valid(slot)) => {
            (slot, Slots::OneDamaged)
        }
        _ => (Slot::default(), Slots::BothDamaged),
    }
}

fn mark_unused(file: &Counted, from: u64, to: u64) -> io::Result<()> {
    let mut unused = vec![0; CHUNK_BYTES];
    for page in unused.chunks_exact_mut(PAGE_BYTES) {
        page[..UNUSED_MAGIC.len()].copy_from_slice(&UNUSED_MAGIC);
    }
    let mut at = from;
    while at < to {
        let len = (to - at).min(CHUNK_BYTES as u64);
        file.write(at, unused.get(..usize::try_from(len).unwrap_or(0)).unwrap_or_default())?;
        at += len;
    }
    Ok(())
}
