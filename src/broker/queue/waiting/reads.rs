//! The reads that a queue waits for, and the entries that their rows become.

use std::rc::Rc;

use gatewayd_base::ids::RowKey;
use gatewayd_base::message::Assurance;
use gatewayd_base::time::Mono;
use gatewayd_store::chunk::ChunkRows;

use super::region::Region;
use super::{Behind, ChunkRef, Waiting};
use crate::context::QueueContext;
use crate::context::ages::entered_at;
use crate::context::chunks::{Backlog, PendingRead, ReadPurpose, Unread};
use crate::ledger::held::{Held, TAKER_AS_PUBLISHED, TAKER_RETAIN, TAKER_SHARED};
use crate::ledger::rows::{self, RowKind};
use crate::ledger::summary::Chunk;
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::terms::counters::LossReason;
use crate::terms::queue::NEVER;
use crate::terms::subscription::SEVERAL_IDENTIFIERS;

/// Rows are read ahead when less than this is ready.
const LOW_MESSAGES: usize = 64;
const LOW_BYTES: u64 = 64 * 1024;

impl Waiting {
    /// The reads for which a consumer or a polling client waits.
    pub fn awaited_for_delivery(&self) -> impl Iterator<Item = Unread> {
        let wanted = self.cold.iter().flat_map(|cold| &cold.wanted);
        wanted.filter(|(_, purpose)| *purpose == ReadPurpose::Deliver).map(|(unread, _)| *unread)
    }

    /// How many chunks of a level have rows among those of its first, itself included.
    pub fn interleaved_chunks(&self, level: u8) -> usize {
        self.region(level).map_or(0, Region::interleaved_chunks)
    }

    /// False when the row has been read, dropped or merged since it was asked for.
    fn still_lacks(&self, unread: Unread) -> bool {
        let Some(cold) = &self.cold else { return false };
        if unread.has_entry {
            return cold
                .open
                .get(&unread.number)
                .is_some_and(|open| open.keys.binary_search(&unread.key).is_ok());
        }
        let part =
            self.region(unread.level).and_then(|region| region.search(|part| part.next() < unread.key));
        // After damage two parts may begin with the same key.
        let part =
            part.filter(|part| part.chunk.number == unread.number).or_else(|| cold.part(unread.number));
        part.is_some_and(|part| part.next() == unread.key)
    }
}

impl Queue {
    /// Asks for a read. [`Queue::resume`] is called when it is done, or when it has become pointless.
    pub fn read(&mut self, backlog: &mut Backlog, unread: Unread, purpose: ReadPurpose) {
        // Messages that are read to die would only pile up behind the dead letters that wait. Those resume the queue.
        if matches!(purpose, ReadPurpose::Remove | ReadPurpose::Expire | ReadPurpose::Search)
            && !self.dying.is_empty()
        {
            return;
        }

        // The readers of a stream get copies. Its rows never return to the queue.
        let is_stream = self.log().is_some();
        let Some(cold) = self.waiting.cold.as_mut().filter(|_| !is_stream) else { return };
        match cold.wanted.iter_mut().find(|(other, why)| other.level == unread.level && *why == purpose) {
            Some((other, _)) => *other = unread,
            None => cold.wanted.push_back((unread, purpose)),
        }
        if !std::mem::replace(&mut cold.is_in_line, true) {
            backlog.wanted.push_back((self.index, self.id));
        }
    }

    /// Asks for the rows that a consumer will need soon.
    #[inline(always)]
    pub fn read_ahead(&mut self, context: &mut QueueContext<'_>) {
        if self.waiting.cold.is_some() {
            self.read_if_low(context);
        }
    }

    #[inline(never)]
    fn read_if_low(&mut self, context: &mut QueueContext<'_>) {
        let Some(cold) = self.waiting.cold.as_ref().filter(|cold| !cold.is_in_line) else { return };
        let Some((level, region)) = cold.regions.last_key_value() else { return };
        let ready = self.waiting.list(*level);
        if ready.len() < LOW_MESSAGES
            && ready.iter().map(Entry::charge).sum::<u64>() < LOW_BYTES
            && !context.usage().is_memory_short()
            && let Some(part) = region.front()
        {
            self.read(context.backlog, part.unread(*level), ReadPurpose::Ahead);
        }
    }

    /// The read that the queue wants, now that it has its turn.
    pub fn begin_read(&mut self, context: &mut QueueContext<'_>) -> Option<PendingRead> {
        while let Some(&(unread, purpose)) = self.waiting.cold.as_ref().and_then(|cold| cold.wanted.front()) {
            let is_wasteful = purpose == ReadPurpose::Ahead && context.usage().is_memory_short();
            if self.waiting.still_lacks(unread) && !is_wasteful {
                return Some(PendingRead { index: self.index, id: self.id, unread, purpose });
            }
            // The rule that has asked may need another read now.
            context.agenda.to_resume.insert(self.index);
            self.waiting.cold.as_mut()?.wanted.pop_front();
        }

        context.agenda.to_resume.insert(self.index);
        self.waiting.cold.as_mut()?.is_in_line = false;
        None
    }

    /// Takes the answer to a read. One that failed is tried again after the queue's other reads. `share_of` finds
    /// the shared subscription that brings an address.
    pub fn end_read(
        &mut self,
        context: &mut QueueContext<'_>,
        read: PendingRead,
        rows: Option<ChunkRows>,
        share_of: impl Fn(&str) -> u32,
    ) {
        let Some(cold) = &mut self.waiting.cold else { return };
        if rows.is_some() {
            // A search needs the whole part, which only its own read brings.
            let is_served = |purpose| purpose != ReadPurpose::Search || purpose == read.purpose;
            cold.wanted.retain(|(unread, purpose)| *unread != read.unread || !is_served(*purpose));
        } else if !cold.wanted.is_empty() {
            cold.wanted.rotate_left(1);
        }
        cold.is_in_line = !cold.wanted.is_empty();
        if cold.is_in_line {
            context.backlog.wanted.push_back((self.index, self.id));
        }

        let Some(rows) = rows.filter(|_| self.waiting.still_lacks(read.unread)) else { return };
        context.backlog.has_read_since_unload = true;
        if read.unread.has_entry {
            self.take_bodies(context, read.unread, &rows);
        } else {
            self.take_rows(context, read.unread, rows, share_of);
        }
    }

    /// Turns the first rows of a part into entries.
    fn take_rows(
        &mut self,
        context: &mut QueueContext<'_>,
        unread: Unread,
        read: ChunkRows,
        share_of: impl Fn(&str) -> u32,
    ) -> Option<()> {
        let mut part = self.waiting.cold.as_mut()?.take_chunk(unread.level, unread.number)?;
        let identifier = self.identifier_of_rows();
        let lifetimes = self.lifetimes();
        let mut entries = Vec::with_capacity(read.rows.len());
        for (span, kind, body) in read.rows {
            if RowKind::from_code(kind) == Some(RowKind::Message)
                && part.wants(span.key)
                && let Some((_, mut message)) = rows::read_message_row(&body)
            {
                context.backlog.shared_bodies.share(span.key, &mut message.body);
                let held = Held::cold(message.into(), context.memory, span, &part.chunk);
                let mut entry = Entry { identifier, ..self.entry_of(&part, held, &share_of) };
                if let Some(named) = self.role.named_mut() {
                    entry.set_returns(named.returned.remove(&span.key).unwrap_or_default());
                }
                lifetimes.judge(context.ages, &mut entry);
                entries.push(entry);
            }
        }

        let cold = self.waiting.cold.as_mut()?;
        cold.enter_open(&part.chunk, part.from, entries.iter());
        let up_to = read.next.unwrap_or(RowKey(u64::MAX));
        part.from = part.from.max(up_to);
        part.survivors.retain(|key| *key >= up_to);
        part.messages = part.messages.saturating_sub(u32::try_from(entries.len()).unwrap_or(u32::MAX));
        part.bytes = part.bytes.saturating_sub(entries.iter().map(Entry::charge).sum());
        let region = cold.regions.get_mut(&unread.level)?;
        for entry in entries {
            region.insert_kept((entry.held.key(), Behind::No), entry);
        }

        if part.messages > 0 {
            cold.insert_chunk(unread.level, part);
            if read.next.is_none() {
                // The chunk has ended before all its messages were found.
                self.lose_unread(context, unread, LossReason::Damage);
            }
        }
        self.waiting.advance(unread.level);
        Some(())
    }

    /// The entry of a row that was read back, but for the identifier of its subscription.
    pub fn entry_of(&self, part: &ChunkRef, held: Rc<Held>, share_of: impl Fn(&str) -> u32) -> Entry {
        let assurance =
            Assurance::from_code(part.flags & Assurance::CODE_MASK).unwrap_or(Assurance::AtLeastOnce);
        Entry {
            redelivered: part.redelivered,
            retained: part.flags & TAKER_RETAIN != 0,
            as_published: part.flags & TAKER_AS_PUBLISHED != 0,
            share: if part.flags & TAKER_SHARED == 0 { 0 } else { share_of(&held.message.address) },
            expires_at: expiry_at(&part.chunk, self, &held),
            ..Entry::new(held, assurance)
        }
    }

    /// A row does not say which subscription brought it. Those that match are looked up when it is delivered.
    pub fn identifier_of_rows(&self) -> u32 {
        let is_identified = self.subscriptions().values().any(|options| options.identifier != 0);
        if is_identified { SEVERAL_IDENTIFIERS } else { 0 }
    }
}

/// When a message of a chunk expires. Only time that has surely passed in this run counts; `ages.rs` adds the rest.
pub(crate) fn expiry_at(chunk: &Chunk, queue: &Queue, held: &Held) -> Mono {
    let latest = queue.expiry_of_row(chunk.known_since.mono, held);
    // The time that it waited before it moved counts also under a clock that is not trusted.
    let offset_us = if latest == NEVER { None } else { chunk.arrival_offset_us };
    let by_arrival =
        offset_us.and_then(|offset_us| u64::try_from(wall_expiry_us(queue, held) + offset_us).ok());
    by_arrival.map_or(latest, |at| latest.min(Mono(at)))
}

/// When a message expires by the wall clock that stamped it, right or wrong.
pub(crate) fn wall_expiry_us(queue: &Queue, held: &Held) -> i128 {
    i128::from(entered_at(&held.message).0) * 1000 + i128::from(queue.expiry_of_row(Mono::ZERO, held).0)
}
