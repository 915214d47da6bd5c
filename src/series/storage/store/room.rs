//! Makes room in `series.redb` for a flush. The oldest chunks are removed first, in transactions of their
//! own, so that the file's cap does not keep newer readings out. `change::bounds` does the removing.

use gatewayd_store::StoreError;

use crate::storage::change::CHUNKS_MAX;
use crate::storage::change::bounds::Victims;
use crate::storage::change::packing::GivenUp;
use crate::storage::records::options::FlushTo;
use crate::storage::store::SeriesStore;
use crate::storage::store::notes::Flush;

/// When the cap refuses a flush, at least this many bytes of the oldest chunks are removed; twice as many
/// each retry.
const ROOM_BYTES_MIN: u64 = 1 << 20;
/// When no chunk is left to remove, a flush drops the older half of its own readings, at most this many
/// times.
const HALVINGS_MAX: u32 = 32;
/// The usable bytes divided by this are freed in addition, so that not every flush has to remove chunks.
const SPARE: u64 = 16;

/// The bytes of the payloads that a flush would store.
#[derive(Clone, Copy, Default)]
pub(super) struct DueBytes {
    pub all: u64,
    /// Without the readings that are surplus already. Only these may displace readings that are not.
    assured: u64,
}

pub(super) fn due_bytes(store: &SeriesStore, parts: &[FlushTo]) -> DueBytes {
    let cutoffs = store.limits.surplus_cutoffs(store.retention.reached_ms);
    let mut due = DueBytes::default();
    for tail in store.tails.values() {
        let Some(part) = parts.iter().find(|part| part.collection == tail.collection) else { continue };
        let cutoff = cutoffs.of(&tail.collection);
        for pending in tail.through(part.through) {
            let bytes = pending.row.payload.len() as u64;
            due.all += bytes;
            due.assured += if pending.is_before(cutoff) { 0 } else { bytes };
        }
    }
    due
}

/// Stores the readings of a flush, after making room for them if that is needed.
pub(super) fn flush(store: &mut SeriesStore, flush: Flush<'_>, due: DueBytes) -> Result<(), StoreError> {
    let usable = store.usable_bytes().saturating_sub(store.log.bytes());
    let [all, assured] = [due.all, due.assured].map(|bytes| bytes.min(usable / 2));
    let mut may_have_surplus = store.limits.allow_surplus_readings();
    // Other readings are not removed just to make up the spare bytes.
    if may_have_surplus && chunk_bytes(store) + all > usable {
        keep_newest(store, usable - all - usable / SPARE, Victims::Surplus)?;
    }
    if chunk_bytes(store) + assured > usable {
        keep_newest(store, usable - assured - usable / SPARE, Victims::Any)?;
    }
    let [mut surplus_room, mut room] = [all, assured].map(|bytes| bytes.max(ROOM_BYTES_MIN));
    let mut given_up = GivenUp::default();
    let mut has_full_length = false;
    let mut has_packed = false;
    loop {
        let Err(error) = store.try_flush(flush, given_up) else { return Ok(()) };
        let stored = chunk_bytes(store);
        if !store.is_capped() || !store.is_open() {
            return Err(error);
        }
        if !has_full_length {
            // The file has just been opened again with the full length that the cap allows.
            has_full_length = true;
            continue;
        }
        if may_have_surplus {
            free_pages(store, stored.saturating_sub(surplus_room), Victims::Surplus)?;
            surplus_room = surplus_room.saturating_mul(2);
            may_have_surplus = chunk_bytes(store) < stored;
        } else if due.assured < due.all && !given_up.surplus {
            given_up.surplus = true;
        } else if stored > 0 {
            free_pages(store, stored.saturating_sub(room), Victims::Any)?;
            room = room.saturating_mul(2);
        } else if store.log.bytes() > 0 && !std::mem::replace(&mut has_packed, true) {
            // Staged readings can be removed only as chunks.
            if store.pack_staged(|_| true, 0).is_err() {
                store.reopen()?;
            }
        } else if given_up.halvings < HALVINGS_MAX {
            given_up.halvings += 1;
        } else {
            return Err(error);
        }
    }
}

/// Removes the oldest chunks beyond `bytes_max`, so that the next transaction can use their pages.
pub(super) fn free_pages(
    store: &mut SeriesStore,
    bytes_max: u64,
    victims: Victims,
) -> Result<(), StoreError> {
    keep_newest(store, bytes_max, victims)?;
    // Freed pages can be used only by the transaction after the next, so an empty one follows.
    store.transact(|_, _| Ok(()))
}

pub(super) fn chunk_bytes(store: &SeriesStore) -> u64 {
    store.registry.collection_bytes().map(|(_, bytes)| bytes).sum()
}

/// Removes the oldest chunks until there are no more bytes than `bytes_max`.
fn keep_newest(store: &mut SeriesStore, bytes_max: u64, victims: Victims) -> Result<(), StoreError> {
    let mut removals = CHUNKS_MAX;
    loop {
        let before = chunk_bytes(store);
        if before <= bytes_max {
            return Ok(());
        }
        match store.transact(|change, rows| change.keep_newest(rows, bytes_max, victims, removals)) {
            Ok(()) if chunk_bytes(store) == before => return Ok(()),
            Ok(()) => {}
            Err(error) => {
                // A smaller step needs fewer pages.
                let lacks_pages = store.is_capped();
                store.reopen()?;
                removals /= 8;
                if !lacks_pages || removals == 0 {
                    return Err(error);
                }
            }
        }
    }
}
