//! Checks all of an open store at once. `storage verify` does that on a view and `storage repair` on the folder, so the
//! two find the same.

use gatewayd_base::ids::ChunkNumber;

use crate::backlog::BACKLOG;
use crate::backlog::walk::PartWalk;
use crate::engine::Store;
use crate::error::StoreError;
use crate::faults::{BacklogTrouble, RepairStep};
use crate::folder::FILES;
use crate::scrub::{ScrubSlice, scrub};

const STEP_BYTES: usize = 1 << 20;

/// The damage that a start does not look for.
#[derive(Debug, Default)]
pub struct Verified {
    /// A sentence for each file with a page that does not verify.
    pub findings: Vec<String>,
    /// The chunks of the backlog that have lost a part, ascending.
    pub damaged_chunks: Vec<ChunkNumber>,
}

/// Reads every live page and part. Like the scrub, it replaces a damaged journal and begins the backlog's repair.
///
/// # Errors
/// The disk as a whole fails.
pub fn verify(store: &mut Store) -> Result<Verified, StoreError> {
    let mut damaged_files = Vec::new();
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let (scrubbed, finding) = scrub(store, &ScrubSlice { from, bytes_max: STEP_BYTES as u64 })?;
        damaged_files.extend(finding.and_then(|text| FILES.into_iter().find(|name| text.contains(name))));
        next = scrubbed.next;
    }

    let mut walk = PartWalk::default();
    while !walk.next(&mut store.backlog, STEP_BYTES)?.1 {}
    if !walk.damaged.is_empty() || store.backlog.trouble().is_some() {
        store.backlog.begin_repair("a page does not verify".into());
        damaged_files.push(BACKLOG);
    }

    let findings = damaged_files.iter().map(|name| format!("{name} does not verify")).collect();
    Ok(Verified { findings, damaged_chunks: walk.damaged })
}

/// Takes the backlog's repair to its end, and returns the last step. `None` when it is left to the next start, as for
/// lack of room.
///
/// # Errors
/// The disk takes no writes.
pub fn finish_repair(store: &mut Store) -> Result<Option<RepairStep>, StoreError> {
    let mut step = RepairStep::default();
    loop {
        match store.backlog.trouble() {
            None => return Ok(Some(step)),
            Some(BacklogTrouble::Repairing) => step = store.backlog.repair_step(),
            Some(_) => return store.backlog.defer_repair().map(|()| None),
        }
    }
}
