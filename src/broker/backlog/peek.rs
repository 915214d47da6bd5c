//! Looks at the first messages of a queue, wherever they are, without changing the queue.
//!
//! A peek copies what is in memory and notes which chunks may hold earlier messages. Those are read one piece at
//! a time, taking turns with the reads of consumers, until no chunk can hold one of the first messages.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::message::Message;
use gatewayd_base::sort::CompactSort;
use gatewayd_store::chunk::{ChunkRead, ChunkRows};

use crate::context::chunks::Backlog;
use crate::ledger::rows::{self, RowKind};
use crate::ledger::summary::Chunk;
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::queue::waiting::{Behind, ChunkRef, Section};

/// Bytes of rows that one read brings.
const READ_BYTES: usize = 64 * 1024;
/// A peek ends with the message that brings it to this many bytes.
const PEEK_BYTES_MAX: usize = 8 << 20;

/// A copy of a message in a queue.
#[derive(Clone, Debug)]
pub struct Peeked {
    pub message: Message,
    /// Its row; 0 while it is in memory only.
    pub key: RowKey,
    pub in_flight: bool,
    pub redelivered: bool,
}

/// Where a message stands in its queue. Messages of an equal position keep the order in which they were added.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Position {
    HandedOut,
    Waiting(Reverse<u8>, Section),
}

/// One look at one queue.
#[derive(Debug)]
pub(crate) struct Peek {
    limit: usize,
    /// The first messages that are known so far, in order.
    found: Vec<(Position, Peeked)>,
    /// Whether later messages were cut off from `found`, or would be.
    is_full: bool,
    /// Copies of the queue's parts of chunks that are still to be read, each with its level.
    parts: Vec<(u8, ChunkRef)>,
    /// The found messages whose bodies are still to be read, each with its chunk and its whole size.
    stubs: BTreeMap<RowKey, (Rc<Chunk>, usize)>,
}

impl Peek {
    pub fn new(queue: &Queue, limit: usize) -> Self {
        let mut peek =
            Self { limit, found: Vec::new(), is_full: false, parts: Vec::new(), stubs: BTreeMap::new() };
        let in_flight = queue.in_flight.iter().map(|flight| (Position::HandedOut, &flight.entry));
        peek.add(in_flight, true);
        peek.add(queue.replays().map(|entry| (Position::HandedOut, entry)), false);
        for level in queue.waiting.levels().rev() {
            if peek.is_full {
                break;
            }
            let at = |section| Position::Waiting(Reverse(level), section);
            peek.add(queue.waiting.sections_of(level).map(|(section, entry)| (at(section), entry)), false);
            peek.parts.extend(queue.waiting.parts_of(level).take(limit).map(|part| (level, part.clone())));
        }
        peek
    }

    /// True when no chunk is left that may hold one of the first messages.
    pub fn is_complete(&self) -> bool {
        self.next_row().is_none()
    }

    /// The first messages, up to the first one that has not been read.
    pub fn into_messages(self) -> Vec<Peeked> {
        let unread = self.parts.iter().map(position_of).min();
        let known = self.found.into_iter().take_while(|(at, peeked)| {
            unread.is_none_or(|unread| *at < unread) && !self.stubs.contains_key(&peeked.key)
        });
        known.map(|(_, peeked)| peeked).collect()
    }

    fn add<'a>(&mut self, entries: impl Iterator<Item = (Position, &'a Entry)>, in_flight: bool) {
        self.found.extend(entries.take(self.limit).map(|(position, entry)| {
            if let Some(chunk) = entry.held.chunk().filter(|_| !entry.held.is_whole()) {
                self.stubs.insert(entry.held.key(), (chunk, entry.held.charge()));
            }
            let message = entry.held.message.clone();
            (position, Peeked { message, key: entry.held.key(), in_flight, redelivered: entry.redelivered })
        }));
        self.keep_first();
    }

    fn keep_first(&mut self) {
        self.found.compact_sort_by_key(|(position, _)| *position);
        let mut bytes = 0;
        let fitting = self.found.iter().take(self.limit).take_while(|(_, peeked)| {
            let fits = bytes < PEEK_BYTES_MAX;
            bytes +=
                self.stubs.get(&peeked.key).map_or_else(|| peeked.message.charge(), |(_, charge)| *charge);
            fits
        });
        let count = fitting.count();
        self.found.truncate(count);
        self.is_full |= count == self.limit || bytes >= PEEK_BYTES_MAX;
    }

    /// The index of the part that is to be read next.
    fn next_part(&self) -> Option<usize> {
        let (at, first) = self.parts.iter().map(position_of).enumerate().min_by_key(|(_, at)| *at)?;
        let is_behind = self.is_full && self.found.last().is_none_or(|(last, _)| *last < first);
        (!is_behind).then_some(at)
    }

    /// The row that is to be read next. Bodies come last, when it is known which messages are the first.
    fn next_row(&self) -> Option<(ChunkNumber, RowKey)> {
        let part = self.next_part().map(|at| &self.parts[at].1);
        let stub = || {
            self.found
                .iter()
                .find_map(|(_, peeked)| Some((self.stubs.get(&peeked.key)?.0.number, peeked.key)))
        };
        part.map(|part| (part.chunk.number, part.next())).or_else(stub)
    }

    fn take_bodies(&mut self, read: &ChunkRows) {
        let Some((_, wanted)) = self.next_row() else { return };
        for (_, peeked) in &mut self.found {
            if let Ok(at) = read.rows.binary_search_by_key(&peeked.key, |(span, ..)| span.key)
                && let Some((_, message)) = rows::read_message_row(&read.rows[at].2)
            {
                self.stubs.remove(&peeked.key);
                peeked.message = message;
            }
        }
        if self.stubs.remove(&wanted).is_some() {
            // The row is damaged.
            self.found.retain(|(_, peeked)| peeked.key != wanted);
        }
    }

    fn take_rows(&mut self, read: ChunkRows) {
        let Some(at) = self.next_part() else { return self.take_bodies(&read) };
        let (level, mut part) = self.parts.swap_remove(at);
        for (span, kind, body) in read.rows {
            if RowKind::from_code(kind) == Some(RowKind::Message)
                && part.wants(span.key)
                && let Some((_, message)) = rows::read_message_row(&body)
            {
                let peeked =
                    Peeked { message, key: span.key, in_flight: false, redelivered: part.redelivered };
                self.found.push((position_of_row(level, span.key), peeked));
            }
        }
        self.keep_first();
        if let Some(next) = read.next {
            part.from = part.from.max(next);
            part.survivors.retain(|key| *key >= next);
            self.parts.push((level, part));
        }
    }
}

fn position_of((level, part): &(u8, ChunkRef)) -> Position {
    position_of_row(*level, part.next())
}

const fn position_of_row(level: u8, key: RowKey) -> Position {
    Position::Waiting(Reverse(level), Section::Region((key, Behind::No)))
}

/// The peeks that are under way, by the numbers that their callers gave them.
#[derive(Debug, Default)]
pub(crate) struct Peeks {
    open: BTreeMap<u64, Peek>,
    /// The peeks that wait for the store, oldest first.
    waiting: Vec<u64>,
    /// The peeks that wait no more, until their callers are told.
    pub finished: Vec<u64>,
    /// The last read was a peek's, so a consumer comes next.
    was_served: bool,
}

impl Peeks {
    pub fn start(&mut self, number: u64, peek: Peek) {
        if peek.is_complete() { &mut self.finished } else { &mut self.waiting }.push(number);
        self.open.insert(number, peek);
    }

    pub fn end(&mut self, number: u64) -> Option<Peek> {
        self.waiting.retain(|waiting| *waiting != number);
        self.open.remove(&number)
    }

    /// The read that the oldest waiting peek needs, if it is the turn of the peeks.
    pub fn next_read(&mut self, backlog: &mut Backlog) -> Option<ChunkRead> {
        if self.waiting.is_empty() || backlog.is_reading() {
            return None;
        }
        if std::mem::take(&mut self.was_served) && backlog.has_reads_due() {
            return None;
        }
        while let Some(&number) = self.waiting.first() {
            let peek = self.open.get_mut(&number)?;
            // A chunk that was consumed meanwhile may be gone from the file.
            peek.parts.retain(|(_, part)| backlog.chunks.contains_key(&part.chunk.number));
            let is_there = |key| {
                peek.stubs.get(&key).is_none_or(|(chunk, _)| backlog.chunks.contains_key(&chunk.number))
            };
            peek.found.retain(|(_, peeked)| is_there(peeked.key));
            if let Some((chunk, from)) = peek.next_row() {
                backlog.peeking = Some(number);
                self.was_served = true;
                return Some(ChunkRead { number: chunk, from, bytes_max: READ_BYTES });
            }
            self.finished.push(self.waiting.remove(0));
        }
        None
    }

    /// Takes the answer to a peek's read. A read that failed ends the peek, which then is not complete.
    pub fn take_rows(&mut self, number: u64, read: Option<ChunkRows>) {
        let Some(peek) = self.open.get_mut(&number) else { return };
        let has_failed = read.is_none();
        if let Some(rows) = read {
            peek.take_rows(rows);
        }
        if has_failed || peek.is_complete() {
            self.waiting.retain(|waiting| *waiting != number);
            self.finished.push(number);
        }
    }
}
