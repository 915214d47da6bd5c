//! Compares the catalogue of a stopped gateway's file with its chunks.

use std::collections::BTreeSet;

use gatewayd_store::{Disk, StoreError};

use crate::encoding::chunk;
use crate::storage::contents::catalogue::records::Stored;
use crate::storage::file::database::{FILE, SeriesFile};
use crate::storage::records::keys;
use crate::storage::records::outline::Outline;

/// A sentence if an entry says too little, so that a query could miss readings. An entry that is missing or outdated
/// is no fault, because nothing relies on it.
pub(crate) fn fault(disk: &dyn Disk) -> Result<Option<String>, StoreError> {
    let mut wrong = BTreeSet::new();
    SeriesFile::peek(disk, |view| {
        let Stored { table, entries } = Stored::read(view)?.unwrap_or_default();
        for (id, entry) in entries {
            let mut end_ms = i64::MIN;
            view.range(&keys::chunk(id, i64::MIN, 0), &keys::chunk(id, i64::MAX, u16::MAX), |key, bytes| {
                // A damaged chunk has a finding of its own.
                let Some(((_, start_ms, _), _)) = keys::read_chunk(key).zip(chunk::summary(bytes)) else {
                    return Ok(true);
                };
                let outline = Outline::of_chunk(start_ms, bytes, false);
                if end_ms > entry.overlap.end_before(start_ms) || !entry.covers(&outline, &table) {
                    wrong.insert(id);
                }
                end_ms = end_ms.max(outline.last_ms);
                Ok(true)
            })?;
        }
        Ok(())
    })?;
    Ok((!wrong.is_empty()).then(|| {
        format!("{FILE}: the catalogue of fields does not match the readings of {} series", wrong.len())
    }))
}
