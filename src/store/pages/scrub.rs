//! Verifies every live page of a redb file, a bounded part at a time, without writing.
//!
//! Each step begins at the header and finds its place by key, so any number of commits may fall between two steps.
//! None may fall into one.

use gatewayd_base::message::record::{Reader, put_bytes};

use super::header::{self, Commit};
use super::node::{Fault, Read};
use super::walk::{BadPage, KeyRange, Step};
use crate::disk::{File, PAGE};
use crate::fields::u64_at;

/// The place that a pass has reached.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scrub {
    /// Empty at the beginning of a pass.
    table: String,
    from: Vec<u8>,
}

/// What one step has read and found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScrubStep {
    pub bytes: u64,
    pub bad: Vec<BadPage>,
    /// The pass is complete, and the next step begins another.
    pub is_done: bool,
}

impl ScrubStep {
    fn count(&mut self, table: &str, step: Step<'_>) {
        match step {
            Step::Node(link) => self.bytes += link.bytes() as u64,
            Step::Entry(..) => {}
            Step::Bad(link, fault, keys) => self.add_bad(table, link.offset(), fault, keys),
        }
    }

    fn add_bad(&mut self, table: &str, offset: u64, fault: Fault, keys: KeyRange) {
        self.bad.push(BadPage {
            table: table.into(),
            offset,
            is_unreadable: fault == Fault::Unreadable,
            keys,
        });
    }
}

impl Scrub {
    /// Goes on at a [`Self::cursor`]. An empty one begins a pass.
    #[must_use]
    pub fn resume(cursor: &[u8]) -> Self {
        let mut reader = Reader::new(cursor);
        let Some(table) = reader.string() else { return Self::default() };
        Self { table: table.into(), from: reader.remaining().to_vec() }
    }

    #[must_use]
    pub fn cursor(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(&mut out, self.table.as_bytes());
        out.extend(&self.from);
        out
    }

    /// Reads about `bytes_max`, and at least one leaf.
    pub fn step(&mut self, file: &dyn File, bytes_max: u64) -> ScrubStep {
        self.step_showing(file, bytes_max, &mut |_, _| {})
    }

    /// As [`Self::step`]. `show` gets the keys and values of the sound leaves.
    pub fn step_showing(
        &mut self,
        file: &dyn File,
        bytes_max: u64,
        show: &mut dyn FnMut(&[u8], &[u8]),
    ) -> ScrubStep {
        let read: Read<'_> = &|offset, out| file.read(offset, out);
        let mut found = ScrubStep { bytes: PAGE, ..ScrubStep::default() };
        let begin = std::mem::take(self);
        let commit = Commit::load(read).unwrap_or_else(|fault| {
            found.add_bad("", 0, fault, KeyRange::ALL);
            Commit::default()
        });
        if begin.table.is_empty() {
            commit.walk_system(read, &mut |_, step| found.count("", step));
        }

        let tables = header::tables(read, commit.tables, &mut |step| found.count("", step));
        for table in tables.into_iter().filter(|table| table.name >= begin.table) {
            let from = if table.name == begin.table { &begin.from[..] } else { &[] };
            let mut reached = None;
            let is_complete = table.walk(read, from, &mut |step| {
                match &step {
                    Step::Node(_) if found.bytes >= bytes_max && reached.is_some() => return false,
                    Step::Node(_) => {}
                    Step::Entry(key, value) => {
                        show(key, value);
                        reached = Some(key.to_vec());
                    }
                    Step::Bad(.., keys) => reached.clone_from(&keys.through),
                }
                found.count(&table.name, step);
                true
            });
            if !is_complete && let Some(key) = reached {
                let from = match table.width.and_then(|_| u64_at(&key, 0)) {
                    Some(number) => number.saturating_add(1).to_le_bytes().to_vec(),
                    None => [&key[..], &[0]].concat(),
                };
                *self = Self { table: table.name, from };
                return found;
            }
        }
        ScrubStep { is_done: true, ..found }
    }
}

/// Whether the path to a key of a table verifies, or without a key the whole table.
#[must_use]
pub fn is_sound(file: &dyn File, table: &str, key: Option<&[u8]>) -> bool {
    let read: Read<'_> = &|offset, out| file.read(offset, out);
    let Ok(commit) = Commit::load(read) else { return false };
    let mut is_sound = true;
    let tables = header::tables(read, commit.tables, &mut |step| is_sound &= !matches!(step, Step::Bad(..)));
    if let Some(table) = tables.iter().find(|found| found.name == table) {
        table.walk(read, key.unwrap_or_default(), &mut |step| {
            is_sound &= !matches!(step, Step::Bad(..));
            is_sound && (key.is_none() || matches!(step, Step::Node(_)))
        });
    }
    is_sound
}
