//! What a start knows of the boots before it, beside the row log.

use gatewayd_base::ids::BatchNumber;

use super::essentials;
use crate::disk::Disk;
use crate::journal::page::Slot;
use crate::journal::{ScannedJournal, Slots};

/// Boots skipped when the boot count was lost: more than can have passed since the last copy of it.
const BOOTS_SKIPPED: u32 = 1 << 16;

/// The numbers that earlier boots left in the journal's header and the essentials.
#[derive(Debug)]
pub(super) struct EarlierBoots {
    pub slot: Slot,
    pub slots: Slots,
    pub essentials_boot: u32,
    pub essentials_last: BatchNumber,
}

impl EarlierBoots {
    pub fn of(disk: &dyn Disk, journal: &ScannedJournal) -> Self {
        let essentials = essentials::read(disk);
        Self {
            slot: journal.journal.slot(),
            slots: journal.slots,
            essentials_boot: essentials.as_ref().map_or(0, |found| found.boot),
            essentials_last: essentials.map_or(BatchNumber(0), |found| found.last),
        }
    }

    /// True when the essentials were written after a batch that the store lacks. They only ever name batches
    /// on flash, so no power cut does that. Essentials of an earlier boot may be those of a deleted store.
    pub fn are_essentials_ahead_of(&self, last: BatchNumber) -> bool {
        self.essentials_last > last && (1..=self.essentials_boot).contains(&self.slot.boot)
    }

    pub fn next_boot(&self, marker_boot: u32) -> u32 {
        let known = self.slot.boot.max(marker_boot).max(self.essentials_boot);
        match self.slots {
            Slots::Sure => known.saturating_add(1),
            Slots::OneDamaged => known.saturating_add(2),
            Slots::BothDamaged | Slots::TooNew(_) => known.saturating_add(BOOTS_SKIPPED),
        }
    }
}
