//! Reads every part of every live chunk in bounded steps, and goes on behind damage. Backups and `storage verify` use it.

use std::collections::BTreeMap;

use gatewayd_base::ids::ChunkNumber;

use super::tables::Value;
use super::{BACKLOG, Backlog, CHUNKS, MARKER_KEY, Marker, envelope, part_key};
use crate::error::StoreError;
use crate::faults::BacklogTrouble;
use crate::log::redb_error;

/// A walk ends when a part has failed so often without being given up, as when the whole disk is gone.
const FAILURES_MAX: u32 = 30;

/// The position of a walk, and what it has found.
#[derive(Debug, Default)]
pub(crate) struct PartWalk {
    number: ChunkNumber,
    index: u16,
    /// The parts of the chunk `number`, once its first has been looked at.
    count: u16,
    failures: u32,
    /// The store's owner tries a failed read again, with pauses, and the walk waits for the outcome.
    pub is_paced: bool,
    /// Envelopes with the summaries that the chunks were made with, in case the table of summaries is damaged.
    envelopes: BTreeMap<u64, Vec<u8>>,
    /// The chunks that have lost a part since the last repair, ascending.
    pub damaged: Vec<ChunkNumber>,
}

impl PartWalk {
    /// Whether the walk has passed the beginning of this chunk.
    pub const fn has_reached(&self, number: ChunkNumber) -> bool {
        part_key(number, 0) < part_key(self.number, self.index)
    }

    /// Whole parts until they have `bytes_max` bytes, and whether that was all. A step that meets damage ends early.
    pub fn next(
        &mut self,
        backlog: &mut Backlog,
        bytes_max: usize,
    ) -> Result<(Vec<Value>, bool), StoreError> {
        let mut parts: Vec<Value> = Vec::new();
        let mut bytes = 0;
        while let Some((&number, &charge)) = backlog.charges.range(self.number..).next() {
            if bytes >= bytes_max || self.is_paced && backlog.trouble() == Some(BacklogTrouble::Unreadable) {
                return Ok((parts, false));
            }
            // Only the repair's search tells a part that is lost from one behind a damaged branch.
            if backlog.repair.is_some() && !backlog.is_searched() {
                backlog.repair_step();
                return match backlog.trouble() {
                    Some(BacklogTrouble::RepairWaits(why)) => Err(StoreError::Io(why)),
                    _ => Ok((parts, false)),
                };
            }
            if number != self.number {
                (self.number, self.index) = (number, 0);
            }

            let part = match backlog.guard.clone().checked(|| self.read(backlog, charge)) {
                Ok(part) => part,
                Err(error) => return self.note_failure(backlog, error).map(|()| (parts, false)),
            };
            let key = part_key(number, self.index);
            self.advance();
            let Some(part) = part else { return Ok((parts, false)) };
            bytes += part.len();
            parts.push((key, part));
        }
        Ok((parts, true))
    }

    fn read(&mut self, backlog: &mut Backlog, charge: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let number = self.number;
        let mut found = None;
        backlog.read_part(number, self.index, &mut |part, value| {
            self.count = part.parts;
            self.envelopes
                .extend(part.summary().map(|summary| (number.0, envelope(part.parts, charge, summary))));
            found = Some(value.to_vec());
        })?;
        if found.is_some() {
            return Ok(found);
        }

        if self.index == 0 {
            self.count = backlog.part_count(number)?;
        }
        // A part that a sound tree lacks was given up by an earlier repair or restore, which has its receipt.
        let is_known_loss = backlog.repair.is_none()
            && backlog.read(|transaction| {
                let table = transaction.open_table(CHUNKS).map_err(redb_error)?;
                Ok(table.get(part_key(number, self.index)).map_err(redb_error)?.is_none())
            })?;
        if !is_known_loss && self.damaged.last() != Some(&number) {
            self.damaged.push(number);
        }
        Ok(None)
    }

    const fn advance(&mut self) {
        self.failures = 0;
        self.index += 1;
        if self.index >= self.count {
            (self.number, self.index) = (ChunkNumber(self.number.0 + 1), 0);
        }
    }

    /// Has the read tried again, so that it passes or leads to a search.
    fn note_failure(&mut self, backlog: &mut Backlog, error: StoreError) -> Result<(), StoreError> {
        self.failures += 1;
        if self.failures > FAILURES_MAX || backlog.is_searched() {
            return Err(error);
        }
        backlog.repair_after(&error);
        if !self.is_paced {
            backlog.repair_step();
        }
        Ok(())
    }

    /// The table of summaries at the end of the walk, with a finding if it had to be made anew from the chunks.
    pub fn summaries(&mut self, backlog: &mut Backlog) -> (Vec<Value>, Option<String>) {
        let read = |backlog: &mut Backlog| {
            let stored = backlog.summaries().ok()?;
            let is_whole = stored.iter().all(|(key, value)| Backlog::is_summary(*key, value));
            (is_whole && backlog.is_sound("summaries", None).ok()?).then_some(stored)
        };
        if let Some(stored) = read(backlog).or_else(|| read(backlog)) {
            return (stored, None);
        }

        let mut envelopes = std::mem::take(&mut self.envelopes);
        envelopes.retain(|number, _| backlog.charges.contains_key(&ChunkNumber(*number)));
        let marker = Marker { chunks: envelopes.len() as u64, ..backlog.marker };
        envelopes.insert(MARKER_KEY, marker.to_bytes());
        (envelopes.into_iter().collect(), Some(format!("{BACKLOG}: its summaries do not verify")))
    }
}
