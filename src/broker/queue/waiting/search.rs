//! Searches among the waiting messages, beyond the fronts.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use gatewayd_base::ids::RowKey;
use gatewayd_base::time::Mono;

use super::{ChunkRef, Lookup, Position, Section, Waiting};
use crate::context::chunks::Unread;
use crate::context::usage::Usage;
use crate::ledger::held::{HELD_BYTES, Held, TAKER_SHARED};
use crate::queue::entry::Entry;
use crate::terms::queue::QueueIndex;

/// While memory is short, a search reads no further once it has skipped this many messages.
const SKIPPED_MAX: usize = 16_384;
/// The bytes of messages that a run may have for each entry that the search for it has skipped.
const RUN_BYTES_PER_SKIPPED: u64 = 16;

/// The last entry that a search has skipped, behind which the next search goes on.
#[derive(Debug, Default)]
pub(crate) struct Bookmark {
    order: u64,
    key: RowKey,
    held: Weak<Held>,
}

impl Bookmark {
    /// The position behind the entry; 0 if that has left the list. Entries that were read back get other orders, so
    /// the message is compared too.
    fn resumes_at(&self, list: &VecDeque<Entry>) -> usize {
        let is_same = |entry: &Entry| {
            Rc::as_ptr(&entry.held) == self.held.as_ptr()
                || self.key != RowKey(0) && entry.held.key() == self.key
        };
        let at = list.partition_point(|entry| entry.order < self.order);
        if list.get(at).is_some_and(is_same) { at + 1 } else { 0 }
    }
}

impl Waiting {
    pub fn has_messages(&self, level: u8) -> bool {
        !matches!(self.front(level), Lookup::Empty)
    }

    /// The first wanted message of a level behind the bookmark, for a delivery from the queue at `index`. Also
    /// returns how many were skipped, and the last of them.
    pub fn find(
        &mut self,
        (index, level): (QueueIndex, u8),
        bookmark: &mut Bookmark,
        usage: Usage<'_>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> (Lookup, Option<(usize, &Entry)>) {
        let list = self.list_mut(level);
        let start = bookmark.resumes_at(list);
        let found = list.range(start..).position(is_wanted).map(|offset| start + offset);
        let end = found.unwrap_or(list.len());

        // Skipped messages keep their entries, since a later one may be requeued between them.
        list.range_mut(start..end).for_each(|entry| entry.spare_memory(index, usage));
        let skipped = (end > start).then(|| (end - start, &self.list(level)[end - 1]));
        if let Some((_, last)) = skipped {
            *bookmark = Bookmark { order: last.order, key: last.held.key(), held: Rc::downgrade(&last.held) };
        }

        let lookup = match found {
            Some(at) => self.with_body(Lookup::Found(Position { level, at })),
            None if end >= SKIPPED_MAX && usage.is_memory_short()
                || end > 0 && usage.is_memory_exhausted() =>
            {
                Lookup::Empty
            }
            None => self.behind_ready(level),
        };
        (lookup, skipped)
    }

    /// The next entries of a level that the search with this bookmark has not skipped yet.
    pub fn unsearched(&self, level: u8, bookmark: Option<&Bookmark>) -> impl Iterator<Item = &Entry> {
        let start = bookmark.map_or(0, |bookmark| bookmark.resumes_at(self.list(level)));
        self.entries_of(level).skip(start).take(SKIPPED_MAX)
    }

    /// Counts a session's first messages of the wanted shared subscriptions, as far as they are at hand, up to `max`.
    /// Also returns the read that may bring more.
    pub fn count_shared(&self, max: usize, is_wanted: impl Fn(u32) -> bool) -> (usize, Option<Unread>) {
        let may_have_some = |part: &&ChunkRef| {
            let known = self.cold.as_ref().and_then(|cold| cold.shares.get(&part.chunk.number));
            part.flags & TAKER_SHARED != 0
                && known.is_none_or(|shares| shares.iter().copied().any(&is_wanted))
        };
        let unread = self.parts().find(may_have_some).map(|part| part.unread(0));

        // Entries behind that part wait for it, to keep the order.
        let end = unread.map(|unread| Section::Region((unread.key, super::Behind::No)));
        let before = self.sections_of(0).take_while(|(section, _)| end.is_none_or(|end| *section < end));
        let mut count = 0;
        for (_, entry) in before.filter(|(_, entry)| is_wanted(entry.share)).take(max) {
            if let Some(body) = entry.unread() {
                return (count, Some(body));
            }
            count += 1;
        }
        (count, unread.filter(|_| count < max))
    }

    /// Removes the wanted entries, and returns them in the order of [`Waiting::entries`].
    pub fn take_all(&mut self, mut is_wanted: impl FnMut(&Entry) -> bool) -> Vec<Entry> {
        let mut taken = Vec::new();
        for level in self.levels().rev() {
            taken.extend(take_out(self.list_mut(level), &mut is_wanted));
            if let Some(region) = self.region_mut(level) {
                let kept = take_out(&mut region.kept, |(_, entry)| is_wanted(entry));
                taken.extend(kept.into_iter().map(|(_, entry)| entry));
                taken.extend(take_out(&mut region.tail, &mut is_wanted));
            }
        }
        taken
    }

    /// Removes the oldest of the wanted entries.
    pub fn take_oldest(&mut self, is_wanted: impl Fn(&Entry) -> bool) -> Option<Entry> {
        let (level, at) = self.find_oldest(&mut 0, is_wanted)?;
        self.take_run(level, at, 0, |_| false).pop()
    }

    /// Removes the oldest of the wanted entries, and further ones of its level in proportion to `skipped`.
    pub fn take_oldest_run(&mut self, skipped: &mut u64, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Entry> {
        let Some((level, at)) = self.find_oldest(skipped, &is_wanted) else { return Vec::new() };
        self.take_run(level, at, std::mem::take(skipped) * RUN_BYTES_PER_SKIPPED, is_wanted)
    }

    /// The level of the oldest wanted entry, and its place in [`Waiting::entries_of`].
    fn find_oldest(&self, skipped: &mut u64, is_wanted: impl Fn(&Entry) -> bool) -> Option<(u8, usize)> {
        let first_of = |level| {
            for (at, entry) in self.entries_of(level).enumerate() {
                if is_wanted(entry) {
                    return Some((entry.order, level, at));
                }
                *skipped += 1;
            }
            None
        };
        self.levels().filter_map(first_of).min().map(|(_, level, at)| (level, at))
    }

    fn take_run(
        &mut self,
        level: u8,
        at: usize,
        bytes_max: u64,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Vec<Entry> {
        let Some(at) = at.checked_sub(self.list(level).len()) else {
            return drain_run(self.list_mut(level), at, bytes_max, is_wanted);
        };
        let Some(region) = self.region_mut(level) else { return Vec::new() };
        match at.checked_sub(region.kept.len()) {
            Some(at) => drain_run(&mut region.tail, at, bytes_max, is_wanted),
            None => region.kept.remove(at).map(|(_, entry)| entry).into_iter().collect(),
        }
    }

    /// True when dropping so many messages, or so many bytes, from the fronts is sure to take all that would be read
    /// together with `unread`, and none of that may have expired by `expired_by`.
    pub fn is_within(&self, unread: Unread, messages: u64, bytes: u64, expired_by: Option<Mono>) -> bool {
        let Some(front) = self.region(unread.level).and_then(|region| region.front()) else { return false };
        if expired_by.is_some_and(|now| front.expires_at <= now) {
            return false;
        }
        let last = front.chunk.last;

        // Other chunks and entries may hold messages that are older than the last of this chunk.
        let parts = self.regions().flat_map(|region| region.chunks().take_while(|part| part.next() <= last));
        let older_of = |level| self.entries_of(level).take_while(|entry| entry.held.arrival_key() <= last);
        let entries = self.levels().flat_map(older_of).map(|entry| (1, entry.charge()));
        let mut sum = (0, 0);
        parts.map(|part| (u64::from(part.messages), part.bytes)).chain(entries).all(|more| {
            sum = (sum.0 + more.0, sum.1 + more.1);
            sum.0 <= messages || sum.1 <= bytes
        })
    }
}

/// Removes the entry at `start`, and the wanted ones within `bytes_max` behind it, except for the newest of the list.
fn drain_run(
    list: &mut VecDeque<Entry>,
    start: usize,
    bytes_max: u64,
    is_wanted: impl Fn(&Entry) -> bool,
) -> Vec<Entry> {
    let mut taken = vec![list[start].clone()];
    let mut gap_at = start;
    let mut bytes = 0;
    for at in start + 1..list.len() - 1 {
        let is_taken = is_wanted(&list[at]);
        bytes += if is_taken { HELD_BYTES + list[at].charge() } else { RUN_BYTES_PER_SKIPPED };
        if bytes > bytes_max {
            break;
        }
        if is_taken {
            taken.push(list[at].clone());
        } else {
            // Closing a gap moves much of the list, so there must be only one.
            list.swap(gap_at, at);
            gap_at += 1;
        }
    }
    list.drain(gap_at..gap_at + taken.len());
    taken
}

pub(super) fn take_out<T>(list: &mut VecDeque<T>, is_wanted: impl FnMut(&T) -> bool) -> VecDeque<T> {
    let (taken, rest) = std::mem::take(list).into_iter().partition(is_wanted);
    *list = rest;
    taken
}
