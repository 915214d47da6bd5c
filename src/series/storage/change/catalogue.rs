//! The part of a transaction that keeps the catalogue true, and writes the records that have changed.

use std::sync::Arc;

use gatewayd_store::StoreError;

use crate::encoding::chunk;
use crate::storage::change::Change;
use crate::storage::contents::catalogue::reach::Reach;
use crate::storage::contents::catalogue::records::entry_record;
use crate::storage::file::database::{Rows, first_entry, last_entry, put, remove};
use crate::storage::records::entry::Entry;
use crate::storage::records::keys;
use crate::storage::records::keys::start_of;
use crate::storage::records::outline::Outline;
use crate::storage::records::path_table::Page;
use crate::storage::records::registry::SeriesId;

impl Change<'_> {
    /// Allows for a chunk that is about to be put under this key, and is not in the series' extent yet.
    pub fn catalogue_chunk(
        &mut self,
        rows: &Rows<'_>,
        id: SeriesId,
        key: &[u8],
        bytes: &[u8],
    ) -> Result<(), StoreError> {
        let Some(known) = self.paths else { return Ok(()) };
        let is_shared = self.registry.get(id).is_none_or(|series| series.origin.is_none());
        let state = self.state_mut(id);
        let extent = state.extent;
        if extent.chunks == 0 && state.entry.is_none() {
            state.entry = Some(Arc::new(Entry { is_stored: known.stored.is_some(), ..Entry::empty(true) }));
        }
        let Some(entry) = &mut state.entry else { return Ok(()) };

        let outline = Outline::of_chunk(start_of(key), bytes, is_shared);
        if extent.chunks > 0 && outline.first_ms < extent.last {
            let overlap = &mut Arc::make_mut(entry).overlap;
            if let Some((before, bytes)) = last_entry(rows, &keys::chunk(id, i64::MIN, 0), key)? {
                let span_ms = chunk::peek(&bytes).map_or(0, |summary| summary.span);
                overlap.include(start_of(&before).saturating_add(span_ms), outline.first_ms);
            }
            if let Some((after, _)) = first_entry(rows, key, &keys::chunk(id, i64::MAX, u16::MAX))? {
                overlap.include(outline.last_ms, start_of(&after));
            }
        }

        if let Some(entry) = self.outcome.extents.get_mut(&id).and_then(|state| state.entry.as_mut()) {
            let paths = self.outcome.paths.get_or_insert_with(|| known.clone());
            Arc::make_mut(entry).include(&outline, extent.last, paths);
        }
        Ok(())
    }

    /// The reach of a series' chunks, with this transaction's changes.
    pub fn reach(&mut self, id: SeriesId) -> Reach {
        let unchanged = || self.registry.get(id).and_then(|series| series.entry.as_deref());
        let entry = self.outcome.extents.get(&id).map_or_else(unchanged, |state| state.entry.as_deref());
        Reach::new(&self.extent(id), entry)
    }

    pub fn write_catalogue(&mut self, rows: &mut Rows<'_>) -> Result<(), StoreError> {
        let Some(known) = self.paths else { return Ok(()) };
        let mut changed = Vec::new();
        for (id, state) in &mut self.outcome.extents {
            state.entry.take_if(|_| state.extent.chunks == 0);
            if let Some(entry) = &mut state.entry {
                Arc::make_mut(entry).forget_before(state.extent.first);
            }
            let before = self.registry.get(*id).and_then(|series| series.entry.as_deref());
            if state.entry.as_deref().map(Entry::recorded) != before.map(Entry::recorded) {
                changed.push(*id);
            }
        }
        if changed.is_empty() {
            return Ok(());
        }

        let states = &self.outcome.extents;
        let paths = self.outcome.paths.get_or_insert_with(|| known.clone());
        paths.keep_for(self.registry.iter().filter_map(|(id, series)| {
            states.get(&id).map_or(&series.entry, |state| &state.entry).as_deref()
        }));
        let Some(stored) = &mut paths.stored else { return Ok(()) };
        write_pages(rows, stored, paths.table.pages())?;
        *stored = paths.table.pages().into();
        for id in changed {
            let key = keys::catalogue(keys::CATALOGUE_ENTRY, id.0);
            match states[&id].entry.as_deref().filter(|entry| entry.is_stored) {
                Some(entry) => put(rows, &key, &entry_record(entry))?,
                None => remove(rows, &key)?,
            }
        }
        Ok(())
    }
}

/// Writes the pages of names that differ. An empty page has no record.
fn write_pages(rows: &mut Rows<'_>, old: &[Page], new: &[Page]) -> Result<(), StoreError> {
    for (at, number) in (0..old.len().max(new.len())).zip(0..) {
        let [old, new] = [old, new].map(|pages| pages.get(at).map_or(&[][..], |page| &page[..]));
        let key = || keys::catalogue(keys::CATALOGUE_NAMES, number);
        match new {
            _ if new == old => {}
            [] => remove(rows, &key())?,
            _ => put(rows, &key(), new)?,
        }
    }
    Ok(())
}
