//! One pass over the waiting messages of a level, which takes some of them out and leaves the others in their places.
//!
//! A cursor remembers keys, never positions, so the queue may change between two calls. Rows that it has passed
//! leave memory again, so a pass over a long backlog holds only the chunks that it is in.

use std::collections::VecDeque;

use gatewayd_base::ids::RowKey;

use super::{Behind, ChunkRef};
use crate::context::chunks::Unread;
use crate::queue::Queue;
use crate::queue::entry::Entry;

/// How far a pass has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor {
    level: u8,
    /// The pass ends before the messages that have arrived at this key or later.
    end: RowKey,
    /// The key of the last durable entry that was passed, and the order of the last other one. Only the first kind
    /// has a row, and only the second keeps its order.
    key: RowKey,
    order: u64,
}

/// Where an entry stands in the cursor's level. It is valid until the queue changes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    Ready(usize),
    Kept(usize),
    Tail(usize),
}

/// What lies before a cursor.
pub(crate) enum Ahead {
    /// A copy of the next entry, which may have a stub.
    Entry(Place, Entry),
    Unread(Unread),
    End,
}

impl Cursor {
    pub const fn new(level: u8, end: RowKey) -> Self {
        Self { level, end, key: RowKey(0), order: 0 }
    }

    /// A cursor at the front of the next lower level.
    pub fn lower(self) -> Option<Self> {
        Some(Self::new(self.level.checked_sub(1)?, self.end))
    }

    /// Steps over an entry of `queue`.
    pub fn pass(&mut self, queue: &Queue, entry: &Entry) {
        if entry.is_durable(queue.durable) {
            self.key = self.key.max(entry.held.key());
        } else {
            self.order = self.order.max(entry.order);
        }
    }

    fn has_passed(self, queue: &Queue, entry: &Entry) -> bool {
        if entry.is_durable(queue.durable) {
            (RowKey(1)..=self.key).contains(&entry.held.key())
        } else {
            entry.order <= self.order
        }
    }

    /// True for an entry that has arrived since the pass began. One whose row is still to be written has.
    fn ends_before(self, queue: &Queue, entry: &Entry) -> bool {
        entry.held.arrival_key() >= self.end
            || entry.is_durable(queue.durable) && entry.held.key() == RowKey(0)
    }
}

impl Queue {
    /// The first message that the cursor has not passed.
    pub fn ahead_of(&self, cursor: Cursor) -> Ahead {
        let is_passed = |entry: &Entry| cursor.has_passed(self, entry);
        let found = |place, entry: &Entry| {
            if cursor.ends_before(self, entry) { Ahead::End } else { Ahead::Entry(place, entry.clone()) }
        };
        if let Some((at, entry)) = first_after(self.waiting.list(cursor.level), is_passed) {
            return found(Place::Ready(at), entry);
        }

        let Some(region) = self.waiting.region(cursor.level) else { return Ahead::End };
        let is_ahead = |part: &&ChunkRef| part.chunk.last > cursor.key && part.next() < cursor.end;
        let part = region.chunks().find(is_ahead);
        if let Some((at, (position, entry))) = first_after(&region.kept, |(_, entry)| is_passed(entry))
            && part.is_none_or(|part| *position < (part.next(), Behind::No))
        {
            return found(Place::Kept(at), entry);
        }
        if let Some(part) = part {
            return Ahead::Unread(part.unread(cursor.level));
        }
        first_after(&region.tail, is_passed).map_or(Ahead::End, |(at, entry)| found(Place::Tail(at), entry))
    }

    /// Takes the entry that [`Queue::ahead_of`] has found out of the queue and its account.
    pub fn take_at(&mut self, cursor: Cursor, place: Place) -> Option<Entry> {
        let entry = match place {
            Place::Ready(at) => self.waiting.list_mut(cursor.level).remove(at),
            Place::Kept(at) => self.waiting.region_mut(cursor.level)?.kept.remove(at).map(|(_, entry)| entry),
            Place::Tail(at) => self.waiting.region_mut(cursor.level)?.tail.remove(at),
        };
        entry.inspect(|entry| self.discharge(entry))
    }

    /// Frees the memory of the chunks that lie wholly behind the cursor. Any other would have to be read again.
    pub fn unload_behind(&mut self, cursor: Cursor) {
        self.unload_level(cursor.level, |entry| {
            entry.held.chunk().is_some_and(|chunk| chunk.last <= cursor.key)
        });
    }
}

fn first_after<T>(list: &VecDeque<T>, is_passed: impl Fn(&T) -> bool) -> Option<(usize, &T)> {
    let at = list.partition_point(is_passed);
    Some((at, list.get(at)?))
}
