//! A queue and its rows that were read back: their entries, their expiry, and leaving memory again when the
//! consumer goes.

use std::rc::Rc;

use gatewayd_base::ids::RowKey;
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::Assurance;
use gatewayd_base::time::Mono;

use super::Queue;
use super::cold::{ChunkRef, PositionCursor, Region};
use super::entry::Entry;
use crate::context::QueueContext;
use crate::ledger::held::{Held, TAKER_AS_PUBLISHED, TAKER_CONNECTED};
use crate::ledger::summary::Chunk;
use crate::terms::queue::{NEVER, QueueKind};
use crate::terms::subscription::SEVERAL_IDENTIFIERS;

impl Queue {
    /// After rows of a level were read: drops the messages that have expired or exceed a bound, and delivers
    /// the rest.
    pub fn go_on_after_read(&mut self, context: &mut QueueContext<'_>, level: u8) {
        self.advance(level);
        self.expire_heads(context);
        self.keep_ready_bounds(context);
        self.keep_bounds(context);
        self.dispatch(context);
        self.expire_heads_due_now(context);
        self.set_front_timer(context);
        self.sift_expired(context);
        self.ask_for_rows(context);
    }

    /// After rows moved: ends the regions that hold no chunk, and asks for rows if the next message is cold
    /// now.
    pub fn close_empty_regions(&mut self, context: &mut QueueContext<'_>) {
        let Some(cold) = &self.cold else { return };
        let bare = cold.regions.iter().filter(|(_, region)| region.front().is_none());
        for level in bare.map(|(level, _)| *level).collect::<Vec<_>>() {
            self.advance(level);
        }
        self.set_front_timer(context);
        self.set_cold_expiry_timer(context);
        self.ask_for_rows(context);
    }

    /// Sets a session's timer for the first cold message that may expire.
    pub fn set_cold_expiry_timer(&mut self, context: &mut QueueContext<'_>) {
        if self.kind() == QueueKind::Session
            && let Some(at) = self.cold.as_ref().and_then(|cold| cold.first_expiry())
        {
            self.set_expiry_timer(context.now.mono, context.agenda, at);
        }
    }

    /// Asks for a sift of the session's chunks that may hold expired messages.
    pub fn sift_expired(&mut self, context: &mut QueueContext<'_>) {
        let expiring = self.expired_part(context.now.mono).is_some();
        if let Some(cold) = &mut self.cold {
            cold.expiring = expiring;
        }
        if expiring { self.ask_for_rows(context) } else { self.set_cold_expiry_timer(context) }
    }

    /// Sets a named queue's timer again. Cold messages that may have expired are read first, which sets it.
    pub fn await_expiry(&mut self, context: &mut QueueContext<'_>) {
        if self.due_level(context.now.mono).is_some()
            && let Some(cold) = &mut self.cold
        {
            cold.is_front_due = true;
            self.ask_for_rows(context);
        } else {
            self.set_front_timer(context);
        }
    }

    /// Discards all chunks unread, and answers how many messages they held.
    pub fn purge_cold(&mut self, context: &mut QueueContext<'_>) -> u64 {
        let mut purged = 0;
        while let Some(level) = self.oldest_level()
            && let Some(part) = self.cold.as_mut().and_then(|cold| cold.pop_chunk(level))
        {
            purged += u64::from(part.messages);
            self.discharge_part(&part);
            self.part_changed(context, &part.chunk);
        }
        self.close_empty_regions(context);
        purged
    }

    /// Takes the rows that were read back out of memory again, unless the queue has a consumer.
    pub fn unload_cold_rows(&mut self) {
        if self.cold.is_none() || self.has_taker() || !self.has_movable_rows() {
            return;
        }
        let beyond = self.handed_out_order();
        let is_named = self.named().is_some();
        for level in self.levels() {
            let index = self.index;
            let returns =
                |entry: &Entry| entry.is_cold() && entry.returns == 0 && entry.held.amended(index).is_none();
            let Some(list) = self.level_mut(level).sure("the queue has this level") else { continue };
            let first = if is_named { list.partition_point(|entry| entry.order <= beyond) } else { 0 };
            if !list.range(first..).any(returns) {
                continue;
            }
            let list = list.split_off(first);
            unload_level(self, level, list.into_iter().collect(), returns);
        }
    }
}

/// Puts a level's ready entries back into its region. Those that `returns` selects leave memory, since their
/// rows are in the backlog.
fn unload_level(queue: &mut Queue, level: u8, mut list: Vec<Entry>, returns: impl Fn(&Entry) -> bool) {
    let order = list.first().map_or(0, |entry| entry.order.saturating_sub(1));
    let front = list.first().map(|entry| (entry.held.key(), entry.expires_at));
    let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
    cold.regions.entry(level).or_insert_with(|| {
        // Entries behind the last chunk need no position, and some of them have no key yet.
        let tail_start = list.iter().rposition(&returns).map_or(0, |last| last + 1);
        Region::with_tail(list.split_off(tail_start).into())
    });
    let mut kept = Vec::new();
    let mut cursor = PositionCursor::behind(&list);
    for entry in list.into_iter().rev() {
        let position = cursor.of(&entry);
        let key = entry.held.key();
        let chunk = if returns(&entry) { entry.held.chunk() } else { None };
        let Some(chunk) = chunk else {
            kept.push((position, entry));
            continue;
        };
        let mut part = cold.take_chunk(level, chunk.number).unwrap_or_else(|| ChunkRef {
            chunk: Rc::clone(&chunk),
            from: RowKey(u64::MAX),
            survivors: Vec::new(),
            messages: 0,
            bytes: 0,
            redelivered: entry.redelivered,
            flags: entry.taker_flags() & !TAKER_CONNECTED,
            expires_at: entry.expires_at,
        });
        if entry.redelivered != part.redelivered {
            // A part has one mark for all its messages, so the entry stays in memory to keep its own.
            cold.insert_chunk(level, part);
            kept.push((position, entry));
            continue;
        }
        let at = part.survivors.partition_point(|other| *other < key);
        part.survivors.insert(at, key);
        part.messages += 1;
        part.bytes += entry.charge();
        part.expires_at = part.expires_at.min(entry.expires_at);
        cold.insert_chunk(level, part);
        cold.leave_open(chunk.number, &entry.held);
    }
    if let Some(region) = cold.regions.get_mut(&level) {
        region.order = order;
        region.unloaded_front = front;
        for (position, entry) in kept {
            region.put_back_kept(position, entry);
        }
    }
}

/// The entry of a row that was read back, but for the identifier of its subscription.
pub(crate) fn entry_of(queue: &Queue, part: &ChunkRef, held: Rc<Held>) -> Entry {
    let assurance = Assurance::from_code(part.flags & Assurance::CODE_MASK).unwrap_or(Assurance::AtLeastOnce);
    let expires_at = expiry_at(&part.chunk, queue, &held);
    let as_published = part.flags & TAKER_AS_PUBLISHED != 0;
    Entry { redelivered: part.redelivered, expires_at, as_published, ..Entry::new(held, assurance) }
}

/// Which subscription brought a message is not kept: those that match it now are looked up when it is handed
/// over.
pub(crate) fn identifier_of(queue: &Queue) -> u32 {
    let identified = queue.subscriptions().values().any(|options| options.identifier != 0);
    if identified { SEVERAL_IDENTIFIERS } else { 0 }
}

/// When a message of a chunk expires. Only time that has surely passed in this run counts; `ages.rs` adds the rest.
pub(crate) fn expiry_at(chunk: &Chunk, queue: &Queue, held: &Held) -> Mono {
    let latest = queue.expiry_of(chunk.known_since.mono, &held.message);
    // The time that it waited before it moved counts also under a clock that is not trusted.
    let offset_us = if latest == NEVER { None } else { chunk.arrival_offset_us };
    let by_arrival =
        offset_us.and_then(|offset_us| u64::try_from(wall_expiry_us(queue, held) + offset_us).ok());
    by_arrival.map_or(latest, |at| latest.min(Mono(at)))
}

/// When a message expires by the wall clock that stamped it, right or wrong.
pub(crate) fn wall_expiry_us(queue: &Queue, held: &Held) -> i128 {
    i128::from(held.message.received_at.0) * 1000 + i128::from(queue.expiry_of(Mono::ZERO, &held.message).0)
}

/// True when a taker's flags say that its messages may have been sent.
pub(crate) const fn is_redelivered(flags: u8) -> bool {
    flags & TAKER_CONNECTED != 0
}
