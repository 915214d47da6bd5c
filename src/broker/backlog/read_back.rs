//! Rows come back from the backlog when their queue needs them, leave it unread where nobody wants them any more, and are
//! given back when a consumer leaves.
//!
//! Nothing waits here: a queue that runs low is put in line, one read at a time is asked for, and its consumers go on when
//! the rows are there.

use std::rc::Rc;
use std::time::Duration;

use crate::broker::Broker;
use crate::broker::ledger::held::{Held, TAKER_AS_PUBLISHED, TAKER_CONNECTED, TAKER_SHARED};
use crate::broker::ledger::rows;
use crate::broker::ledger::rows::RowKind;
use crate::broker::queue::Queue;
use crate::broker::queue::cold::{Behind, ChunkRef, OpenChunk, Standing};
use crate::broker::queue::entry::{Entry, remaining};
use crate::broker::terms::counters::LossReason;
use crate::broker::terms::queue::{NEVER, QueueIndex, QueueKind};
use crate::broker::terms::subscription::SEVERAL_IDENTIFIERS;
use crate::broker::turn::chunks::{BacklogRequest, Reading};
use crate::ids::{ChunkNumber, RowKey};
use crate::invariant::Sure;
use crate::message::{Assurance, DeathReason};
use crate::store::chunk::{ChunkRead, ChunkRows};
use crate::time::{Mono, Now};

/// Bytes of rows that one read brings, and when memory is short.
const READ_BYTES: usize = 64 * 1024;
const READ_BYTES_SHORT: usize = 8 * 1024;
/// Pause after a read that failed.
const READ_RETRY: Duration = Duration::from_secs(1);

impl Broker {
    pub(crate) fn want_rows(&mut self, index: QueueIndex) {
        let short = self.is_memory_short();
        if let Some(queue) = self.queues.live_mut(index) {
            queue.want_rows(&mut self.backlog, short);
        }
    }

    pub(crate) fn need_rows(&mut self, index: QueueIndex) {
        let short = self.is_memory_short();
        if let Some(queue) = self.queues.live_mut(index) {
            queue.need_rows(&mut self.backlog, short);
        }
    }

    fn advance(&mut self, index: QueueIndex, level: u8) {
        if let Some(queue) = self.queues.live_mut(index) {
            queue.advance(level);
        }
    }

    /// True when who asks for a message has to ask again once rows were read.
    pub fn awaits_rows(&mut self, index: QueueIndex) -> bool {
        if !self.queue(index).is_some_and(Queue::awaits_rows) {
            return false;
        }
        self.need_rows(index);
        true
    }

    fn is_memory_short(&self) -> bool {
        self.policy.is_memory_short(self.memory.get())
    }

    /// Asks for the rows of the queue whose turn it is.
    pub(crate) fn request_rows(&mut self, now: Now) {
        if self.backlog.reading.is_some() || self.backlog.read_not_before > now.mono {
            return;
        }
        while let Some((index, id)) = self.backlog.wanted.pop_front() {
            let Some(queue) = self.queue_mut(index).filter(|queue| queue.id == id) else { continue };
            let low = queue.level_running_low();
            let expired = queue.expired_part(now.mono);
            let lent = queue.lendable_part();
            let Some(cold) = &mut queue.cold else { continue };
            cold.queued = false;
            let was_to_sift = cold.expiring || cold.lending;
            let sifted = expired.or_else(|| lent.filter(|_| cold.lending));
            cold.expiring = expired.is_some();
            cold.lending &= lent.is_some();
            let sifts = sifted.is_some();
            if was_to_sift && !sifts {
                // It has gone meanwhile. Whether rows are wanted for another reason is another question.
                self.want_rows(index);
                continue;
            }
            let level = if sifts { Some(0) } else { low };
            let Some(level) = level else { continue };
            let front = cold.regions.get(&level).and_then(|region| region.front());
            let front = front.map(|front| (front.chunk.number, front.next()));
            let Some((number, from)) = sifted.or(front) else { continue };
            let bytes_max = match (sifts, self.is_memory_short()) {
                // A chunk that is sifted is read as a whole, and leaves nothing in memory.
                (true, _) => usize::MAX,
                (false, true) => READ_BYTES_SHORT,
                (false, false) => READ_BYTES,
            };
            self.backlog.reading = Some(Reading { index, id, level, number, from, sifts });
            self.backlog.requests.push_back(BacklogRequest::Read(ChunkRead { number, from, bytes_max }));
            return;
        }
    }

    /// The rows that were asked for; none, when they cannot be read now.
    pub fn backlog_read(&mut self, now: Now, read: Option<ChunkRows>) {
        let Some(reading) = self.backlog.reading.take() else { return };
        let Reading { index, id, level, number, from, sifts } = reading;
        let wanted = self.queue(index).filter(|queue| queue.id == id).and_then(|queue| {
            let mut parts = queue.cold.as_ref()?.regions.get(&level)?.chunks();
            // What was given back meanwhile may stand before what was read.
            Some(parts.any(|part| part.chunk.number == number && part.next() >= from))
        });
        match (wanted, read) {
            (Some(true), Some(rows)) if sifts => self.sift(now, index, number, rows),
            (Some(true), Some(rows)) => self.take_rows(now, index, level, number, rows),
            (Some(_), read) => {
                if read.is_none() {
                    self.backlog.read_not_before = now.mono + READ_RETRY;
                }
                self.want_rows(index);
            }
            // The queue has ended, or has nothing there any more.
            (None, _) => {}
        }
    }

    /// Puts rows where they belong and goes on with what waited for them.
    fn take_rows(&mut self, now: Now, index: QueueIndex, level: u8, number: ChunkNumber, rows: ChunkRows) {
        let memory = Rc::clone(&self.memory);
        let Some(queue) = self.queues.live_mut(index) else { return };
        let (identifier, shares) = (identifier_of(queue), self.sessions.shares.of(queue));
        let part = queue.cold.as_mut().and_then(|cold| cold.take_chunk(level, number));
        let Some(mut part) = part.sure("the caller found the part") else { return };
        let mut entries = Vec::with_capacity(rows.rows.len());
        for (place, kind, body) in rows.rows {
            if RowKind::from_code(kind) != Some(RowKind::Message) || !part.wants(place.key) {
                continue;
            }
            if let Some((_, message)) = rows::read_message_row(&body) {
                let held = Held::cold(message, &memory, place, &part.chunk);
                let mut entry = Entry { identifier, ..entry_of(queue, &part, held) };
                if part.flags & TAKER_SHARED != 0 {
                    entry.share = self.sessions.shares.bringing(&shares, &entry.held.message.address);
                }
                if let Some(named) = queue.role.named_mut() {
                    entry.returns = named.returned.remove(&place.key).unwrap_or(0);
                }
                entries.push((place.key, entry));
            }
        }
        let up_to = rows.next.unwrap_or(RowKey(u64::MAX));
        part.from = part.from.max(up_to);
        part.survivors.retain(|key| *key >= up_to);
        let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        let bytes: u64 = entries.iter().map(|(_, entry)| entry.charge()).sum();
        part.messages = part.messages.saturating_sub(count);
        part.bytes = part.bytes.saturating_sub(bytes);
        let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
        cold.needed = false;
        if count > 0 {
            let open = OpenChunk { chunk: Rc::clone(&part.chunk), messages: 0, bytes: 0 };
            let open = cold.open.entry(part.chunk.number).or_insert(open);
            open.messages += count;
            open.bytes += bytes;
        }
        if let Some(region) = cold.regions.get_mut(&level) {
            entries.into_iter().for_each(|(key, entry)| region.insert_kept((key, Behind::No), entry));
        }
        let lost = rows.next.is_none() && part.messages > 0;
        if part.messages > 0 && !lost {
            cold.insert_chunk(level, part);
        } else if lost {
            self.with_queue(now, index, |queue, turn| queue.lose_part(turn, &part, LossReason::Damage));
        }
        self.advance(index, level);
        self.go_on_with(now, index);
    }

    /// Takes what has expired out of a chunk of a session, which was read as a whole, and what other members of shares take
    /// over. What stays is not put in memory.
    fn sift(&mut self, now: Now, index: QueueIndex, number: ChunkNumber, rows: ChunkRows) {
        let memory = Rc::clone(&self.memory);
        let Some(queue) = self.queues.live_mut(index) else { return };
        let lends = queue.lendable_part().is_some_and(|(part, _)| part == number);
        let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
        let lending = lends && std::mem::take(&mut cold.lending);
        let Some(part) = cold.take_chunk(0, number).sure("the caller found the part") else { return };
        let begun_at = part.next();
        let shares = if lending { self.sessions.shares.of(queue) } else { Vec::new() };
        let mut expired = Vec::new();
        let mut staying = Vec::new();
        for (place, kind, body) in rows.rows {
            if RowKind::from_code(kind) != Some(RowKind::Message) || !part.wants(place.key) {
                continue;
            }
            let Some((_, message)) = rows::read_message_row(&body) else { continue };
            let entry = entry_of(queue, &part, Held::cold(message, &memory, place, &part.chunk));
            if entry.expires_at <= now.mono {
                expired.push(entry);
            } else {
                let share = self.sessions.shares.bringing(&shares, &entry.held.message.address);
                staying.push(Entry { share, ..entry });
            }
        }
        let (lent, staying) = if lending { self.lend(now, index, staying) } else { (Vec::new(), staying) };
        if lending && lent.is_empty() && !staying.iter().any(|entry| self.is_taken_over(entry.share)) {
            // Nobody who is there takes anything of it: on with the next.
            if let Some(cold) = self.queues.live_mut(index).and_then(|queue| queue.cold.as_mut()) {
                cold.lends_from = RowKey(begun_at.0.saturating_add(1));
                cold.lending = true;
            }
        }
        self.sifted(now, index, part, (expired, lent, staying));
        self.advance(index, 0);
        self.go_on_with(now, index);
    }

    /// A part of which all was read goes back, without what has expired or was lent.
    fn sifted(
        &mut self,
        now: Now,
        index: QueueIndex,
        mut part: ChunkRef,
        (expired, lent, staying): (Vec<Entry>, Vec<Entry>, Vec<Entry>),
    ) {
        let bytes = staying.iter().map(Entry::charge).sum();
        part.expires_at = staying.iter().map(|entry| entry.expires_at).min().unwrap_or(NEVER);
        let key_of = |entry: &Entry| entry.held.place.get().key;
        let staying: Vec<_> = staying.iter().map(key_of).collect();
        let gone = (expired.len() + lent.len()) as u64;
        let gone_bytes = expired.iter().chain(&lent).map(Entry::charge).sum::<u64>();
        let last_gone = expired.iter().chain(&lent).map(key_of).max();
        let unread = ChunkRef {
            messages: part.messages.saturating_sub(u32::try_from(gone).unwrap_or(u32::MAX)),
            bytes: part.bytes.saturating_sub(gone_bytes),
            ..part.clone()
        };
        part.leave_only(staying, bytes, last_gone);
        let lost = ChunkRef {
            messages: unread.messages.saturating_sub(part.messages),
            bytes: unread.bytes.saturating_sub(part.bytes),
            ..unread
        };
        let Some(cold) = self.queues.live_mut(index).and_then(|queue| queue.cold.as_mut()) else { return };
        if gone > 0 {
            let open = OpenChunk { chunk: Rc::clone(&part.chunk), messages: 0, bytes: 0 };
            let open = cold.open.entry(part.chunk.number).or_insert(open);
            open.messages += u32::try_from(gone).unwrap_or(u32::MAX);
            open.bytes += gone_bytes;
        }
        if part.messages > 0 {
            cold.insert_chunk(0, part);
        }
        if let Some(queue) = self.queues.live_mut(index) {
            expired.iter().chain(&lent).for_each(|entry| queue.discharge(entry));
        }
        for entry in expired {
            self.with_queue(now, index, |queue, turn| queue.die(turn, &entry, DeathReason::Expired));
        }
        for entry in lent {
            self.with_queue(now, index, |queue, turn| queue.settle_durable(turn, &entry.held));
        }
        if lost.messages > 0 {
            self.with_queue(now, index, |queue, turn| queue.lose_part(turn, &lost, LossReason::Damage));
        }
    }

    /// Sees to it that a session is looked over once something cold in it may have expired.
    pub(crate) fn look_at_cold(&mut self, now: Mono, index: QueueIndex) {
        let Some(queue) = self.queues.live(index).filter(|queue| queue.kind() == QueueKind::Session) else {
            return;
        };
        let Some(at) = queue.cold.as_ref().and_then(|cold| cold.first_expiry()) else { return };
        self.look_later(now, index, at);
    }

    /// A session was looked over: the chunks of which something may have expired are sifted.
    pub(crate) fn sift_expired(&mut self, now: Mono, index: QueueIndex) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        let expiring = queue.expired_part(now).is_some();
        if let Some(cold) = &mut queue.cold {
            cold.expiring = expiring;
        }
        if expiring {
            self.want_rows(index);
        } else {
            self.look_at_cold(now, index);
        }
    }

    /// What is ready has changed: what has expired, what is too much, whom it is for.
    fn go_on_with(&mut self, now: Now, index: QueueIndex) {
        self.with_queue(now, index, |queue, turn| {
            queue.expire_heads(turn, false);
            queue.keep_ready_bounds(turn);
            queue.keep_bounds(turn);
            queue.dispatch(turn);
            queue.expire_heads(turn, true);
            queue.arm(now.mono, turn.agenda);
        });
        self.sift_expired(now.mono, index);
        self.want_rows(index);
        self.bury_dead(now);
    }

    /// After rows moved: regions that hold no chunk are over, and a queue whose next message is cold now wants it.
    pub(crate) fn settle_regions(&mut self, now: Now, index: QueueIndex) {
        let Some(cold) = self.queue(index).and_then(|queue| queue.cold.as_ref()) else { return };
        let bare: Vec<u8> = cold
            .regions
            .iter()
            .filter(|(_, region)| region.front().is_none())
            .map(|(level, _)| *level)
            .collect();
        for level in bare {
            self.advance(index, level);
        }
        self.arm(now.mono, index);
        self.look_at_cold(now.mono, index);
        self.want_rows(index);
    }

    // Leaving.

    /// All that is cold leaves the queue, by wish. Answers how many messages that were not in memory.
    pub(crate) fn purge_cold(&mut self, now: Now, index: QueueIndex) -> u64 {
        let mut purged = 0;
        self.with_queue(now, index, |queue, turn| {
            while let Some(level) = queue.oldest_level()
                && let Some(part) = queue.cold.as_mut().and_then(|cold| cold.pop_chunk(level))
            {
                purged += u64::from(part.messages);
                queue.discharge_part(&part);
                queue.part_changed(turn, &part.chunk);
            }
        });
        self.settle_regions(now, index);
        purged
    }

    /// Nobody takes from the queue any more: what was read back for its consumers is not kept in memory.
    pub(crate) fn give_back(&mut self, index: QueueIndex) {
        let Some(queue) = self.queues.live_mut(index).filter(|queue| !queue.has_taker() && queue.may_cool())
        else {
            return;
        };
        let beyond = queue.handed_out_order();
        let is_named = queue.named().is_some();
        for level in queue.levels() {
            let returns = |entry: &Entry| entry.is_cold() && entry.returns == 0;
            let Some(list) = queue.level_mut(level).sure("the queue has this level") else { continue };
            let first = if is_named { list.partition_point(|entry| entry.order <= beyond) } else { 0 };
            if !list.range(first..).any(returns) {
                continue;
            }
            let list = list.split_off(first);
            give_back_level(queue, level, list.into_iter().collect(), returns);
        }
    }

    /// Memory is short: what was read back for nobody in particular goes first.
    pub(crate) fn give_back_all(&mut self) {
        let cold =
            self.queues.iter().filter(|queue| queue.cold.as_ref().is_some_and(|cold| !cold.open.is_empty()));
        for index in cold.map(|queue| queue.index).collect::<Vec<_>>() {
            self.give_back(index);
        }
    }

    /// True when something cold may have expired: it is to be read back.
    pub(crate) fn awaits_expiry(&mut self, now: Mono, index: QueueIndex) -> bool {
        let Some(queue) = self.queues.live(index) else { return false };
        let due = queue.cold_expiry().is_some_and(|at| at <= now);
        if !due || queue.level_running_low().is_none() {
            return false;
        }
        self.need_rows(index);
        true
    }
}

/// Puts what was ready in a level back into its region, and those messages whose rows are in the backlog out of memory.
fn give_back_level(queue: &mut Queue, level: u8, list: Vec<Entry>, returns: impl Fn(&Entry) -> bool) {
    let order = list.first().map_or(0, |entry| entry.order.saturating_sub(1));
    let mut kept = Vec::new();
    let mut standing = Standing::new();
    let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
    for entry in list.into_iter().rev() {
        let stand = standing.of(&entry);
        let key = entry.held.place.get().key;
        let Some(chunk) = entry.held.chunk().filter(|_| returns(&entry)) else {
            kept.push((stand, entry));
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
        let at = part.survivors.partition_point(|other| *other < key);
        part.survivors.insert(at, key);
        part.messages += 1;
        part.bytes += entry.charge();
        part.expires_at = part.expires_at.min(entry.expires_at);
        cold.insert_chunk(level, part);
        if let Some(open) = cold.open.get_mut(&chunk.number) {
            open.messages = open.messages.saturating_sub(1);
            open.bytes = open.bytes.saturating_sub(entry.charge());
            if open.messages == 0 {
                cold.open.remove(&chunk.number);
            }
        }
    }
    if let Some(region) = cold.regions.get_mut(&level) {
        region.order = order;
        for (stand, entry) in kept.into_iter().rev() {
            region.insert_kept(stand, entry);
        }
    }
}

/// The entry of a row that was read back, but for the identifier of its subscription.
pub(crate) fn entry_of(queue: &Queue, part: &ChunkRef, held: Rc<Held>) -> Entry {
    let assurance = Assurance::from_code(part.flags & 0x03).unwrap_or(Assurance::AtLeastOnce);
    let expires_at = expiry_at(part.chunk.known_since, queue, &held);
    let as_published = part.flags & TAKER_AS_PUBLISHED != 0;
    Entry { redelivered: part.redelivered, expires_at, as_published, ..Entry::new(held, assurance) }
}

/// Which subscription brought a message is not kept: those that match it now are looked up when it is handed over.
pub(crate) fn identifier_of(queue: &Queue) -> u32 {
    let identified = queue.subscriptions().values().any(|options| options.identifier != 0);
    if identified { SEVERAL_IDENTIFIERS } else { 0 }
}

/// When a message expires, by what is known of its age since `known`: when it moved, or the start that found it.
pub(crate) fn expiry_at(known: Now, queue: &Queue, held: &Held) -> Mono {
    let expires_at = queue.expiry_of(known.mono, &held.message);
    remaining(known, expires_at, held)
}

/// The flag that a part's messages may have been sent.
pub(crate) const fn is_redelivered(flags: u8) -> bool {
    flags & TAKER_CONNECTED != 0
}
