//! Takes a damaged `series.redb` back into service: the salvage of its pages, the audit of its entries, and one
//! transaction that accounts for the rest.
//!
//! Each attempt to open the file does a bounded part of that. Meanwhile queries skip the bad pages, and flushes fail.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use gatewayd_base::sort::CollectTree;
use gatewayd_store::pages::{DamagedRange, KeyRange, Salvage, SalvageNote, SalvageOutcome, SalvagePlan};
use gatewayd_store::{StoreError, set_aside};

use crate::storage::audit::{Audit, Ranges};
use crate::storage::database::{self, FILE, ReadView};
use crate::storage::gaps::{self, Gap, ReadingsLost};
use crate::storage::keys;
use crate::storage::names::{NameRecords, Names, stored_name};
use crate::storage::registry::{Extent, Series, SeriesId};
use crate::storage::repair::RULES;
use crate::storage::staging::Census;
use crate::storage::store::{SeriesStore, StartFacts};

/// What one step reads. An SD card needs about a second for that in scattered pages.
const STEP_BYTES: u64 = 4 << 20;
/// After so many salvages in a row have each led to more damage, the caller has to pause.
const ROUNDS_MAX: u32 = 8;

/// What the store knows of damage to its file.
#[derive(Debug, Default)]
pub(super) struct Integrity {
    pub facts: StartFacts,
    pub repair: Option<Repair>,
    /// The repairs that have ended since the start.
    pub repairs: u64,
    /// A loss that may have hit any series. The next transaction gives it to all.
    pub common_gap: Option<Gap>,
    /// The gaps up to this transaction have receipts, or are in `losses`.
    pub reported_transaction: u64,
    pub losses: Vec<ReadingsLost>,
    /// Damage that `on_corrupt` leaves to the operator has been reported.
    pub has_warned: bool,
}

#[derive(Debug, Default)]
pub(super) struct Repair {
    pub plan: SalvagePlan,
    /// `None` after an error, and between the stages.
    stage: Option<Stage>,
    needs_salvage: bool,
    rounds: u32,
    /// The ranges of the audit, once that has begun.
    ranges: Option<Ranges>,
    /// The extents that memory had, until the audit has compared them with the file.
    known: BTreeMap<SeriesId, Extent>,
    /// Memory is at least as new as the file.
    trusts_memory: bool,
    finding: Option<String>,
    /// The damaged file was set aside, which has been reported.
    pub is_file_new: bool,
}

#[derive(Debug)]
enum Stage {
    Salvage(Box<Salvage>),
    Audit(Box<Audit>),
}

impl Integrity {
    pub fn is_advancing(&self) -> bool {
        self.repair.as_ref().is_some_and(|repair| repair.stage.is_some())
    }

    /// The file may hold readings twice, or deleted ones, until the audit is over.
    pub fn has_stale_entries(&self) -> bool {
        self.is_advancing() && self.ranges().is_some_and(|ranges| ranges.are_uncertain(&[]))
    }

    /// The staged readings in memory are better than those in the file.
    pub fn keeps_staged(&self) -> bool {
        self.repair.as_ref().is_some_and(|repair| repair.trusts_memory)
            && self.ranges().is_some_and(|ranges| ranges.touch(&[keys::PIECE]))
    }

    fn ranges(&self) -> Option<&Ranges> {
        self.repair.as_ref()?.ranges.as_ref()
    }
}

impl SeriesStore {
    /// The series that have records in the file.
    pub(super) fn recorded_series(&self) -> impl Iterator<Item = (SeriesId, &Series)> {
        self.registry.iter().filter(|(id, _)| !self.unwritten.contains(id))
    }

    /// A file with a lower number is an older version of itself.
    pub(super) fn transaction_min(&self) -> u64 {
        self.last_transaction.max(self.integrity.facts.transaction)
    }

    pub(super) fn repair_mut(&mut self) -> &mut Repair {
        let repair = self.integrity.repair.take().unwrap_or_else(|| Repair {
            known: self.recorded_series().map(|(id, series)| (id, series.extent)).collect_tree(),
            plan: SalvagePlan { generation_min: self.transaction_min(), ..SalvagePlan::default() },
            ..Repair::default()
        });
        self.integrity.repair.insert(repair)
    }

    /// Has the next step begin a salvage for this error, unless too many have not helped.
    pub(super) fn plan_salvage(&mut self, error: StoreError) -> Result<(), StoreError> {
        let suspects = self.file.suspects();
        let repair = self.repair_mut();
        // Damage that has outlived a salvage is scattered, or lies where only redb looks.
        repair.plan.is_thorough |= repair.rounds > 0 && !suspects.is_empty();
        repair.plan.is_refused = repair.rounds > 0 && suspects.is_empty();
        repair.plan.suspects.extend(suspects);
        repair.needs_salvage = true;
        repair.ranges = None;
        repair.rounds += 1;
        if repair.rounds.is_multiple_of(ROUNDS_MAX) { Err(error) } else { Ok(()) }
    }

    /// Does a step of the repair. `None` when there is none to do, else whether it was a full one.
    pub(super) fn advance_repair(&mut self) -> Result<Option<bool>, StoreError> {
        let Some(repair) = &mut self.integrity.repair else { return Ok(None) };
        match repair.stage.take() {
            None if repair.needs_salvage => {
                self.file.detach();
                // A disk that cannot be written fails here, and not after the whole file was read.
                SalvageNote::load(&*self.disk, FILE)?.store(&*self.disk, FILE)?;
                let salvage = Salvage::begin(&self.disk, &RULES, repair.plan.clone())?;
                repair.stage = Some(Stage::Salvage(Box::new(salvage)));
                self.copying = None;
                return Ok(Some(false));
            }
            None => return Ok(None),
            Some(Stage::Salvage(mut salvage)) => match salvage.step(STEP_BYTES) {
                Ok(None) => repair.stage = Some(Stage::Salvage(salvage)),
                Ok(Some(outcome)) => self.end_salvage(outcome)?,
                Err(error) => {
                    // It may have met a bad leaf that it had not looked at.
                    repair.plan.is_thorough = true;
                    return Err(error.into());
                }
            },
            Some(Stage::Audit(mut audit)) => match audit.step(&self.file, &mut repair.known, STEP_BYTES) {
                Ok(false) => repair.stage = Some(Stage::Audit(audit)),
                Ok(true) => {}
                Err(error) => {
                    repair.ranges = None;
                    self.extend_to_cap |= self.is_capped();
                    return Err(self.blame_pages(error));
                }
            },
        }
        Ok(Some(self.integrity.is_advancing()))
    }

    /// To redb an unreadable page is a failure of the disk. A salvage finds out whether it is damage.
    pub(super) fn blame_pages(&self, error: StoreError) -> StoreError {
        match error {
            StoreError::Io(what) if self.options.quarantine && !self.file.suspects().is_empty() => {
                StoreError::Corrupted(what)
            }
            other => other,
        }
    }

    fn end_salvage(&mut self, outcome: SalvageOutcome) -> Result<(), StoreError> {
        match outcome {
            SalvageOutcome::Sound => {}
            SalvageOutcome::Repaired { bad_pages } => {
                let pages = if bad_pages == 1 { "1 page".to_owned() } else { format!("{bad_pages} pages") };
                self.repair_mut().finding =
                    Some(format!("{FILE} was damaged in {pages} and has been repaired"));
            }
            SalvageOutcome::NothingFound => {
                SalvageNote::of_everything().store(&*self.disk, FILE)?;
                let aside = set_aside(&*self.disk, FILE)?;
                self.damage
                    .push(format!("{FILE} is damaged (no entry is whole); it was set aside as {aside}"));
                self.repair_mut().is_file_new = true;
            }
        }
        self.repair_mut().needs_salvage = false;
        self.file.inspect(&*self.disk)
    }

    /// Begins the audit if one is due. True if it has.
    pub(super) fn begin_audit(&mut self, note: SalvageNote) -> Result<bool, StoreError> {
        if self.integrity.ranges().is_some() {
            return Ok(false);
        }
        let (found, unaudited) =
            self.file.read(|view| Ok((view.transaction(), view.get(keys::UNAUDITED)?)))?;
        let mut ranges = note.ranges;
        let chunks = self.file.damaged_chunks();
        for range in DamagedRange::read_all(&unaudited.unwrap_or_default()).chain(chunks) {
            range.add_to(&mut ranges);
        }
        let is_behind = self.integrity.repair.is_some() && found.unwrap_or(0) < self.transaction_min();
        if is_behind && (self.is_loaded || ranges.is_empty()) {
            DamagedRange::missing(KeyRange::ALL).add_to(&mut ranges);
        }
        if ranges.is_empty() && !note.is_pending {
            return Ok(false);
        }

        // The audit's transactions do not tell a copy which keys they change.
        self.copying = None;
        let mut names = Names::load(&*self.disk);
        names.by_id.extend(self.recorded_series().map(|(id, series)| (id, stored_name(series))));
        self.file.note_skipped(ranges.iter().map(|range| range.keys.clone()));
        let audit = Audit::new(ranges.clone(), names, self.horizon_ms());
        let (was_loaded, last_transaction) = (self.is_loaded, self.last_transaction);
        let repair = self.repair_mut();
        repair.trusts_memory = was_loaded && found <= Some(last_transaction);
        if !repair.trusts_memory {
            repair.known.clear();
        }
        if note.is_pending || (is_behind && was_loaded) {
            repair.finding.get_or_insert_with(|| format!("{FILE} was damaged and has been repaired"));
        }
        repair.ranges = Some(Ranges(ranges));
        repair.stage = Some(Stage::Audit(Box::new(audit)));
        if self.integrity.has_stale_entries() {
            self.corrections.fetch_add(1, Ordering::SeqCst);
        }
        Ok(true)
    }

    /// The latest time that a lost reading is taken to have had.
    fn horizon_ms(&self) -> i64 {
        self.integrity.facts.now_ms.max(self.retention.reached_ms).unwrap_or(0)
    }

    /// After a load, looks for the losses that no extent shows: of staged readings, and of whole transactions.
    pub(super) fn find_common_gap(&mut self, view: &ReadView<'_>) -> Result<(), StoreError> {
        let none = Ranges::default();
        let repair = self.integrity.repair.as_ref().filter(|repair| !repair.trusts_memory);
        let ranges = repair.and_then(|repair| repair.ranges.as_ref()).unwrap_or(&none);
        let is_behind = repair.is_some_and(|repair| self.last_transaction < repair.plan.generation_min);
        let is_unbounded = is_behind || ranges.are_uncertain(&[keys::EXTENT]);
        if !is_unbounded && !ranges.touch(&[keys::PIECE]) && self.log.damaged.is_empty() {
            return Ok(());
        }
        let census = view.get(keys::CENSUS)?.and_then(|record| Census::read(&record));
        let gap = match census.filter(|census| !is_unbounded && census.transaction == self.last_transaction) {
            Some(census) if census.readings <= self.log.readings() => return Ok(()),
            Some(census) => Gap {
                readings: census.readings - self.log.readings(),
                ..Gap::new(census.times, (0, u64::MAX))
            },
            None => {
                let newest = self.registry.iter().map(|(_, series)| series.stored_extent().last);
                Gap::new((i64::MIN, newest.fold(self.horizon_ms(), i64::max)), (0, u64::MAX))
            }
        };
        self.integrity.common_gap = Some(gap);
        Ok(())
    }

    /// Ends a repair whose result is loaded.
    pub(super) fn finish_repair(&mut self) -> Result<(), StoreError> {
        let Some(repair) = &self.integrity.repair else { return Ok(()) };
        if repair.ranges.is_some() {
            // Numbers of transactions and offsets must keep rising, whichever of their records are lost.
            let numbers = [repair.plan.generation_min, self.log.last_block(), gaps::REPORTED];
            self.last_transaction = numbers.into_iter().fold(self.last_transaction, u64::max);
            for (_, series) in self.registry.iter() {
                let end = series.extent.offset_end.max(series.staged.offsets.1.saturating_add(1));
                self.offsets.entry(series.collection.clone()).or_default().raise_to(end);
            }
            self.has_unwritten_marks = true;
            self.limits.note_all_unwritten();
            self.unwritten_start = self.starts.record();
            self.transact(|change, rows| {
                change.take_over_new_gaps();
                database::remove(rows, keys::UNAUDITED)
            })?;
            if self.integrity.keeps_staged() {
                self.pack_staged(|_| true, 0)?;
            }
        }
        SalvageNote::settle(&*self.disk, FILE)?;

        let repair = self.integrity.repair.take().unwrap_or_default();
        self.damage.extend(repair.finding.filter(|_| !repair.is_file_new));
        self.counters.chunks_damaged += repair.ranges.map_or(0, |ranges| ranges.0.len() as u64);
        self.integrity.repairs += 1;
        self.file.forget_skipped();
        Ok(())
    }

    /// Adds the gaps that have no receipt yet to the losses.
    pub(super) fn collect_losses(&mut self) {
        let reported = self.integrity.reported_transaction.max(gaps::REPORTED);
        let table = self.file.recorded_gaps();
        let unreported = table.iter().filter_map(|(id, gaps)| {
            Some((
                self.registry.get(*id)?,
                gaps.iter().copied().filter(|gap| gap.transaction > reported).collect(),
            ))
        });
        self.integrity.losses.extend(ReadingsLost::of(unreported));
        self.integrity.reported_transaction =
            table.values().flatten().map(|gap| gap.transaction).fold(reported, u64::max);
    }

    /// Makes the second copy of the names agree with the registry.
    pub(super) fn reconcile_names(&mut self, unwritten: &NameRecords) {
        let stored = self.registry.iter().filter(|(id, _)| !self.unwritten.contains(id));
        let highest = self.names.reconcile((&*self.disk, &self.disk_counters), stored, unwritten);
        self.registry.reserve(highest);
    }
}
