//! Repairs a damaged `backlog.redb` while the gateway runs, in steps between which batches pass.
//!
//! 1. A read that has failed is repeated. It counts as damage once it has failed [`TRIES_MAX`] times in a row while
//!    the rest of the disk could be read.
//! 2. The file is searched for parts without redb's tree. From then on every whole part can be read.
//! 3. The live chunks are copied to a new file, as in a compaction, once the disk has room and takes writes.
//!
//! A lost chunk keeps its summary, so its queues count it exactly even if the power fails. The old file counts until
//! the rename, and takes the changes that do not meet its damage.

use std::collections::BTreeMap;

use gatewayd_base::ids::ChunkNumber;

use super::change::MARGIN_BYTES;
use super::compaction::Compaction;
use super::rebuild::SALVAGED;
use super::salvage::Salvage;
use super::tables::Value;
use super::{BACKLOG, Backlog, MARKER_KEY, Marker, envelope, part_key, read_envelope};
use crate::error::StoreError;
use crate::faults::{BacklogTrouble, RepairStep};
use crate::folder::{replacement_of, set_aside};
use crate::read_guard::{FailedRead, is_disk_readable};

const TRIES_MAX: u32 = 10;
/// Bytes that one step searches or copies.
const STEP_BYTES: u64 = 1 << 20;
/// After so many copies have failed halfway, the rest is left to the next start. Each one wears the flash.
const COPIES_MAX: u32 = 3;
/// When failed reads hide more bytes of chunks than this, or all of several, the cause may be an outage and not wear.
const DOUBTFUL_BYTES: u64 = 512 << 10;
/// So often the search is repeated then, with the caller's pauses, before those chunks are given up.
const SEARCHES_MAX: u32 = 60;

/// A read that has failed and is not given up yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspect {
    read: FailedRead,
    tries: u32,
}

#[derive(Debug, Default)]
pub(super) struct Repair {
    cause: String,
    found: Salvage,
    searched_bytes: u64,
    is_searched: bool,
    has_failed_reads: bool,
    repeated_searches: u32,
    copy: Option<RepairCopy>,
    failed_copies: u32,
    /// Why the last step has failed.
    obstacle: Option<String>,
}

#[derive(Debug)]
struct RepairCopy {
    target: Compaction,
    next: ChunkNumber,
    /// Envelopes with the summaries that the chunks were made with, in case the table of summaries is damaged.
    envelopes: BTreeMap<u64, Vec<u8>>,
    /// The chunks of which no part is left.
    lost: Vec<ChunkNumber>,
    lacks_parts: bool,
}

impl Backlog {
    pub(crate) fn trouble(&mut self) -> Option<BacklogTrouble> {
        let failed = self.guard.take_failed_read();
        if let Some(repair) = &self.repair {
            return Some(
                repair.obstacle.clone().map_or(BacklogTrouble::Repairing, BacklogTrouble::RepairWaits),
            );
        }
        self.suspect = self.suspect.or_else(|| failed.map(|read| Suspect { read, tries: 0 }));
        self.suspect.map(|_| BacklogTrouble::Unreadable)
    }

    pub(crate) fn begin_repair(&mut self, cause: String) {
        self.cancel_compaction();
        self.suspect = None;
        self.repair.get_or_insert_with(|| Repair { cause, ..Repair::default() });
    }

    /// Begins a repair if the error is damage. Beside a failed read, it may only look so.
    pub(super) fn repair_after(&mut self, error: &StoreError) {
        if let StoreError::Corrupted(what) = error
            && self.trouble().is_none()
        {
            self.begin_repair(what.clone());
        }
    }

    pub(super) fn is_searched(&self) -> bool {
        self.repair.as_ref().is_some_and(|repair| repair.is_searched)
    }

    /// The bytes at the place where the search has found a part. A change may have moved it since.
    pub(super) fn searched_part(
        &mut self,
        number: ChunkNumber,
        index: u16,
    ) -> std::io::Result<Option<Vec<u8>>> {
        let Some(repair) = self.repair.as_mut().filter(|repair| repair.is_searched) else { return Ok(None) };
        let file = self.disk.open(BACKLOG, false)?;
        let Some((place, file)) = repair.found.place_of(number, index).zip(file) else { return Ok(None) };
        if let Some(bytes) = place.read(&*file) {
            return Ok(Some(bytes));
        }
        // This failure is new, so another search has to tell how far it reaches.
        repair.found = Salvage::default();
        repair.is_searched = false;
        Err(std::io::Error::other(format!("chunk {number} cannot be read any more")))
    }

    /// Takes the tries and the whole search at once, for a caller that cannot come back later.
    pub(super) fn search_now(&mut self) -> Result<(), StoreError> {
        for _ in 0..TRIES_MAX {
            self.retry_suspect();
        }
        while self.repair.is_some() && !self.is_searched() {
            self.search_step()?;
        }
        Ok(())
    }

    /// [`Backlog::repair_step`] for a caller that pauses after an obstacle, and so can outwait an outage.
    pub(crate) fn paced_repair_step(&mut self) -> RepairStep {
        let was_searched = self.is_searched();
        let step = self.repair_step();
        let Some(repair) = self.repair.as_mut().filter(|repair| repair.is_searched && !was_searched) else {
            return step;
        };

        let missing = self.charges.iter().filter(|(number, _)| repair.found.place_of(**number, 0).is_none());
        let (count, bytes) = missing.fold((0, 0), |(count, bytes), (_, charge)| (count + 1, bytes + charge));
        let is_doubtful = count > 2 && (bytes > DOUBTFUL_BYTES || count == self.charges.len());
        if std::mem::take(&mut repair.has_failed_reads)
            && is_doubtful
            && repair.repeated_searches < SEARCHES_MAX
        {
            repair.repeated_searches += 1;
            repair.is_searched = false;
            repair.obstacle = Some(format!("{count} chunks cannot be read, which may pass"));
        }
        step
    }

    pub(crate) fn repair_step(&mut self) -> RepairStep {
        let written = self.counters.bytes();
        self.retry_suspect();
        let stepped = if self.is_searched() {
            self.guard.clone().checked(|| self.copy_chunks())
        } else {
            self.search_step().map(|()| None)
        };

        let mut step = RepairStep { bytes_written: self.counters.bytes() - written, ..RepairStep::default() };
        let Some(repair) = &mut self.repair else { return step };
        repair.obstacle = stepped.as_ref().err().map(ToString::to_string);
        if let Ok(Some(lost)) = stepped {
            step.finding = Some(format!("{BACKLOG} was damaged and is repaired: {}", repair.cause));
            step.lost_chunks = lost;
            self.repair = None;
            self.guard.take_failed_read();
        }
        step
    }

    /// Removes an unfinished copy.
    pub(super) fn cancel_repair(&mut self) {
        if let Some(copy) = self.repair.take().and_then(|repair| repair.copy) {
            copy.target.discard(&*self.disk);
        }
    }

    fn retry_suspect(&mut self) {
        self.trouble();
        let Some(Suspect { read, tries }) = self.suspect else { return };
        let is_disk_well = is_disk_readable(&*self.disk);
        let Ok(file) = self.disk.open(BACKLOG, false) else { return };
        let result = file.map_or(Ok(()), |file| file.read(read.offset, &mut vec![0; read.len]));
        self.guard.take_failed_read();
        match result {
            Ok(()) => self.suspect = None,
            Err(_) if !is_disk_well => self.suspect = Some(Suspect { read, tries: 0 }),
            Err(_) if tries + 1 < TRIES_MAX => self.suspect = Some(Suspect { read, tries: tries + 1 }),
            Err(error) => self.begin_repair(format!("a page cannot be read: {error}")),
        }
    }

    fn search_step(&mut self) -> Result<(), StoreError> {
        let Some(repair) = &mut self.repair else { return Ok(()) };
        let next = self.guard.checked(|| match self.disk.open(BACKLOG, false)? {
            Some(file) => repair.found.scan_from(&*file, repair.searched_bytes, STEP_BYTES),
            None => Ok(None),
        })?;
        repair.has_failed_reads |= self.guard.take_failed_read().is_some();
        repair.is_searched = next.is_none();
        repair.searched_bytes = next.unwrap_or_default();
        Ok(())
    }

    /// Takes a step of the copy. Returns the lost chunks when the new file is in place.
    fn copy_chunks(&mut self) -> Result<Option<Vec<ChunkNumber>>, StoreError> {
        let begun = self.repair.as_mut().and_then(|repair| repair.copy.take());
        let copy = begun.map_or_else(|| self.begin_copy(), Ok)?;
        self.continue_copy(copy).inspect_err(|_| {
            drop(self.disk.remove(&replacement_of(BACKLOG)));
            if let Some(repair) = &mut self.repair {
                repair.failed_copies += 1;
            }
        })
    }

    fn begin_copy(&self) -> Result<RepairCopy, StoreError> {
        if self.repair.as_ref().is_some_and(|repair| repair.failed_copies >= COPIES_MAX) {
            self.request_salvage()?;
            return Err(StoreError::Io(format!(
                "{COPIES_MAX} copies have failed, so the next start salvages the file"
            )));
        }
        let live_bytes: u64 = self.charges.values().sum();
        let needed_bytes = live_bytes + live_bytes / 16 + MARGIN_BYTES;
        if !self.has_room_for_copy(needed_bytes) {
            return Err(StoreError::Full(format!("a copy needs {} MiB", needed_bytes.div_ceil(1 << 20))));
        }
        let target = self.begin_compaction()?;
        Ok(RepairCopy {
            target,
            next: ChunkNumber(0),
            envelopes: BTreeMap::new(),
            lost: Vec::new(),
            lacks_parts: false,
        })
    }

    fn continue_copy(&mut self, mut copy: RepairCopy) -> Result<Option<Vec<ChunkNumber>>, StoreError> {
        let parts = self.next_parts(&mut copy)?;
        let is_last = self.charges.range(copy.next..).next().is_none();
        let summaries = is_last.then(|| self.live_summaries(std::mem::take(&mut copy.envelopes)));
        self.guard.ensure_readable()?;
        self.write_copy(&mut copy.target, &parts, summaries.as_deref())?;
        if !is_last {
            if let Some(repair) = &mut self.repair {
                repair.copy = Some(copy);
            }
            return Ok(None);
        }

        copy.target.close()?;
        self.abandon();
        self.disk.remove(SALVAGED)?;
        self.replace_file(copy.lacks_parts)?;
        // If this fails, the next change opens the file.
        drop(self.make_open());
        Ok(Some(copy.lost))
    }

    /// Puts the copy in place. The old file stays if it has what the copy lacks, and the backlog can still grow.
    fn replace_file(&self, lacks_parts: bool) -> std::io::Result<()> {
        let is_kept = lacks_parts
            && self.allocated_bytes() > 0
            && self.disk.free_bytes()? > self.reserve_free.saturating_add(self.cap);
        let aside = is_kept.then(|| set_aside(&*self.disk, BACKLOG)).transpose()?;
        self.disk.rename(&replacement_of(BACKLOG), BACKLOG).inspect_err(|_| {
            if let Some(aside) = &aside {
                drop(self.disk.rename(aside, BACKLOG));
            }
        })
    }

    /// Reads the whole parts of the next chunks.
    fn next_parts(&mut self, copy: &mut RepairCopy) -> Result<Vec<Value>, StoreError> {
        let mut parts = Vec::new();
        let mut bytes = 0;
        while bytes < STEP_BYTES
            && let Some((&number, &charge)) = self.charges.range(copy.next..).next()
        {
            let parts_before = parts.len();
            let mut index = 0;
            let mut count = 1;
            while index < count {
                let is_whole = self.read_part(number, index, &mut |part, value| {
                    count = part.parts;
                    copy.envelopes
                        .extend(part.summary().map(|summary| (number.0, envelope(count, charge, summary))));
                    parts.push((part_key(number, index), value.to_vec()));
                })?;
                copy.lacks_parts |= !is_whole;
                if !is_whole && index == 0 {
                    count = self.part_count(number)?;
                }
                index += 1;
            }

            if parts.len() == parts_before {
                copy.lost.push(number);
            }
            bytes += charge;
            copy.next = ChunkNumber(number.0 + 1);
        }
        Ok(parts)
    }

    /// The table of summaries for the new file. The stored ones are newer than those that the chunks were made with.
    fn live_summaries(&mut self, mut envelopes: BTreeMap<u64, Vec<u8>>) -> Vec<Value> {
        if self.is_sound("summaries", None).unwrap_or(false) {
            let stored = self.summaries().unwrap_or_default().into_iter();
            envelopes.extend(stored.filter(|(key, value)| read_envelope(ChunkNumber(*key), value).is_some()));
        }
        envelopes.retain(|number, _| self.charges.contains_key(&ChunkNumber(*number)));
        let marker = Marker { chunks: envelopes.len() as u64, ..self.marker };
        envelopes.insert(MARKER_KEY, marker.to_bytes());
        envelopes.into_iter().collect()
    }
}
