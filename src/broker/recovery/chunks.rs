//! Recovers the backlog: which chunks count, which of their rows each queue still has, and where those stand
//! among the rows of the window.
//!
//! Summaries are enough. Only chunks with a message whose exactly-once exchange is under way are read, and
//! all of them when a file was damaged, for then a row may be in the window too, or in two chunks.

mod copies;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::ids::{BatchNumber, ChunkNumber, QueueId, RowKey};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Mono, Now};
use gatewayd_store::batch::RowSpan;

use super::Recovered;
use crate::Broker;
use crate::context::chunks::Adopted;
use crate::context::receipt::LostRun;
use crate::ledger::excerpt::Excerpt;
use crate::ledger::held::{Held, TAKER_CONNECTED, Taker};
use crate::ledger::rows;
use crate::ledger::rows::{ColdPart, RecordKey, RowKind, StoredChange};
use crate::ledger::summary::Chunk;
use crate::mutation::{Mutation, is_injected};
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::queue::waiting::{ChunkRanges, ChunkRef, read_cold_record};
use crate::session::records::SessionRecord;
use crate::session::shares::Shares;
use crate::terms::counters::LossReason;
use crate::terms::queue::{NEVER, QueueIndex};
use copies::Copies;

/// A row of a chunk, with the stub of its message if that is needed.
type ReadRow = (RowSpan, Option<Box<Excerpt>>);

/// The chunks of the backlog, and the window's rows about them, as a start collects them.
#[derive(Default)]
pub(crate) struct ColdRows {
    chunks: BTreeMap<ChunkNumber, (u64, Vec<u8>)>,
    parts: BTreeMap<(QueueId, ChunkNumber), ColdPart>,
    pub adopted: Adopted,
    /// The messages that each queue should find in the backlog, according to its cold record.
    expected: BTreeMap<QueueId, (LostRun, ChunkRanges)>,
    /// The highest chunk that the file has held. Its pages may still have it, so no number is used again.
    highest: ChunkNumber,
    /// Rows of chunks with messages whose exchange is under way: with the stubs of those messages.
    read: BTreeMap<ChunkNumber, BTreeMap<RowKey, ReadRow>>,
    /// Messages whose exchange is under way, by queue.
    tagged: BTreeSet<(RowKey, QueueId)>,
    copies: Copies,
    pub window_damaged: bool,
    pub backlog_damaged: bool,
}

impl ColdRows {
    pub fn chunk(&mut self, number: ChunkNumber, charge: u64, summary: Vec<u8>) {
        self.chunks.insert(number, (charge, summary));
    }

    /// Takes a settlement row about a queue's part of a chunk.
    pub fn part(&mut self, queue: QueueId, part: ColdPart) {
        self.parts.insert((queue, part.number), part);
    }

    /// Takes a queue's cold record. `None` when it cannot be read.
    pub fn take_cold_record(&mut self, queue: QueueId, content: &[u8]) -> Option<()> {
        self.expected.insert(queue, read_cold_record(content)?);
        Some(())
    }

    fn counts(&self, number: ChunkNumber) -> bool {
        let Adopted { adopted, lowest, void } = &self.adopted;
        let is_adopted = (*lowest..=*adopted).contains(&number) && !void.contains(&number);
        (self.window_damaged || is_adopted) && !self.copies.is_replaced(number)
    }

    const fn is_damaged(&self) -> bool {
        self.window_damaged || self.backlog_damaged
    }

    /// Chooses the chunks whose rows must be read. `tagged` names the messages outside the window that are in
    /// a QoS 2 exchange.
    pub fn choose(&mut self, now: Now, tagged: BTreeSet<(RowKey, QueueId)>) -> Vec<ChunkNumber> {
        self.tagged = tagged;
        let mut needed = Vec::new();
        let mut read = BTreeMap::new();
        for (number, (charge, summary)) in self.chunks.iter().filter(|(number, _)| self.counts(**number)) {
            let Some(chunk) = Chunk::read(now, *number, *charge, summary) else { continue };
            let range = (chunk.first, QueueId(0))..=(chunk.last, QueueId(u64::MAX));
            let takers = chunk.takers.borrow();
            let is_taker = |queue: &QueueId| takers.iter().any(|taker| taker.queue == *queue);
            let under_way = self.tagged.range(range).any(|(_, queue)| is_taker(queue));
            if under_way {
                read.insert(*number, BTreeMap::new());
            }
            if under_way || self.is_damaged() {
                needed.push(*number);
            }
        }
        self.read = read;
        needed
    }

    /// Takes a row of a chosen chunk. It is kept only if the chunk has a message in a QoS 2 exchange, since a
    /// backlog may hold more rows than memory. True when it is a message, which a damaged window may hold
    /// too.
    pub fn row(&mut self, number: ChunkNumber, span: RowSpan, kind: u8, body: &[u8]) -> bool {
        if RowKind::from_code(kind) != Some(RowKind::Message) {
            return false;
        }
        self.copies.take_row(number, span.key);
        if let Some(rows) = self.read.get_mut(&number) {
            let range = (span.key, QueueId(0))..=(span.key, QueueId(u64::MAX));
            let needed = self.tagged.range(range).next().is_some();
            let message = if needed { rows::read_message_row(body) } else { None };
            rows.insert(span.key, (span, message.map(|(_, message)| Excerpt::stub(&message).into())));
        }
        true
    }

    /// Gives every queue its parts of chunks. Answers how many summaries could not be read.
    pub fn recover(&mut self, broker: &mut Broker, now: Now) -> usize {
        self.copies.end_chunk();
        if self.is_damaged() && !self.chunks.is_empty() {
            // Other chunks may count now than the record says.
            broker.ledger.touch_soon(now.mono, RecordKey::Backlog);
        }
        broker.backlog.adopted = self.adopted.adopted;
        broker.backlog.last = broker.backlog.last.max(self.adopted.adopted).max(self.highest);
        let mut unreadable = 0;
        for (number, (charge, summary)) in &self.chunks {
            broker.backlog.last = broker.backlog.last.max(*number);
            let chunk = if self.counts(*number) { Chunk::read(now, *number, *charge, summary) } else { None };
            let Some(chunk) = chunk else {
                // The window or another chunk holds the rows. If the record does not say so yet, the chunk
                // stays until it does.
                unreadable += usize::from(self.counts(*number));
                let is_replaced = self.copies.is_replaced(*number);
                let by = if is_replaced { broker.ledger.open_batch() } else { BatchNumber(0) };
                broker.backlog.void.insert(*number);
                broker.backlog.discard(*number, by);
                continue;
            };
            broker.backlog.adopted = broker.backlog.adopted.max(*number);
            if is_injected(Mutation::ForgetChunk) && Some(number) == self.chunks.keys().next_back() {
                continue;
            }
            self.recover_chunk(broker, now, chunk);
        }
        self.count_missing(broker, now);
        unreadable
    }

    fn recover_chunk(&self, broker: &mut Broker, now: Now, chunk: Chunk) {
        let number = chunk.number;
        let named = chunk.takers.borrow().clone();
        chunk.takers.borrow_mut().retain(|taker| broker.queues.durable.contains_key(&taker.queue));
        let known = chunk.takers.borrow().clone();
        if known.is_empty() {
            broker.backlog.discard(number, BatchNumber(0));
            return;
        }
        let chunk = Rc::new(chunk);
        broker.backlog.insert(Rc::clone(&chunk));
        for taker in &known {
            let part = self.parts.get(&(taker.queue, number));
            if part.is_some_and(|part| part.messages == 0) {
                broker.backlog.settle(&chunk, taker.queue, BatchNumber(0));
            } else if let Some(index) = broker.queues.durable.get(&taker.queue).copied() {
                self.recover_part(broker, now, index, &chunk, *taker, part);
            }
        }
        if known.len() < named.len() {
            // The summary names a queue that has ended, so it must be written anew.
            let ended = named.iter().find(|taker| !broker.queues.durable.contains_key(&taker.queue));
            if let Some(ended) = ended {
                broker.backlog.settle(&chunk, ended.queue, BatchNumber(0));
            }
        }
    }

    fn recover_part(
        &self,
        broker: &mut Broker,
        now: Now,
        index: QueueIndex,
        chunk: &Rc<Chunk>,
        taker: Taker,
        part: Option<&ColdPart>,
    ) {
        let memory = Rc::clone(&broker.memory);
        let Some(queue) = broker.queues.live_mut(index) else { return };
        let mut part = ChunkRef {
            chunk: Rc::clone(chunk),
            from: part.map_or(chunk.first, |part| part.from),
            survivors: part.map_or_else(Vec::new, |part| part.survivors.clone()),
            messages: part.map_or(chunk.messages, |p| u32::try_from(p.messages).unwrap_or(u32::MAX)),
            bytes: part.map_or(chunk.bytes, |part| part.bytes),
            redelivered: queue.named().is_some()
                || queue.session().is_some_and(|session| session.was_connected)
                || taker.flags & TAKER_CONNECTED != 0,
            flags: taker.flags,
            expires_at: first_expiry(now, queue, chunk),
        };
        queue.messages = queue.messages.saturating_add(part.messages);
        queue.bytes += part.bytes;
        let unsettled_from = part.from;
        let under_way = self.take_under_way(&mut part, queue, &broker.sessions.shares, &memory);
        queue.waiting.recover_part(queue.level_of(chunk.priority), part, unsettled_from, under_way);
    }

    /// Takes the messages of a part that are in a QoS 2 exchange into memory.
    fn take_under_way(
        &self,
        part: &mut ChunkRef,
        queue: &Queue,
        shares: &Shares,
        memory: &Rc<std::cell::Cell<u64>>,
    ) -> Vec<Entry> {
        let Some(rows) = self.read.get(&part.chunk.number) else { return Vec::new() };
        let is_tagged = |key: RowKey| self.tagged.contains(&(key, queue.id));
        let Some(last) = rows.keys().copied().rfind(|key| is_tagged(*key) && part.wants(*key)) else {
            return Vec::new();
        };
        let mut entries = Vec::new();
        let mut survivors = Vec::new();
        let identifier = queue.identifier_of_rows();
        let numbers = shares.of(queue);
        for (key, (span, stub)) in rows.range(..=last) {
            if !part.wants(*key) {
                continue;
            }
            let Some(stub) = stub.as_deref().filter(|_| is_tagged(*key)) else {
                survivors.push(*key);
                continue;
            };
            let held = Held::cold(stub.clone(), memory, *span, &part.chunk);
            part.messages = part.messages.saturating_sub(1);
            part.bytes = part.bytes.saturating_sub(held.charge() as u64);
            entries.push(Entry {
                identifier,
                ..queue.entry_of(part, held, |address| shares.bringing(&numbers, address))
            });
        }
        survivors.extend(part.survivors.iter().filter(|key| **key > last));
        part.survivors = survivors;
        part.from = part.from.max(RowKey(last.0.saturating_add(1)));
        entries
    }

    /// Writes receipts for the messages that a cold record promises and the backlog lacks.
    fn count_missing(&self, broker: &mut Broker, now: Now) {
        for (id, (expected, ranges)) in &self.expected {
            let Some(index) = broker.queues.durable.get(id).copied() else { continue };
            let Some(waiting) = broker.queue(index).map(|queue| &queue.waiting) else { continue };
            let returned =
                waiting.parts().filter(|part| self.backlog_damaged && !ranges.allow(part.chunk.number));
            let found = u64::from(waiting.in_backlog().0 - returned.map(|part| part.messages).sum::<u32>());
            if expected.messages > found && (found == 0 || self.backlog_damaged) {
                let messages = expected.messages - found;
                let bytes = expected.bytes / expected.messages.max(1) * messages;
                let run = LostRun { messages, bytes, ..*expected };
                broker.with_queue(now, index, |queue, context| {
                    queue.count_lost(context, LossReason::Damage, run)
                });
            }
            broker.ledger.touch_soon(now.mono, RecordKey::Cold(*id));
        }
    }
}

/// When the first message of a chunk expires in a queue at the latest. The timeline then takes its age off.
fn first_expiry(now: Now, queue: &Queue, chunk: &Chunk) -> Mono {
    let of_queue = queue.named().and_then(|named| named.time_to_live_ms());
    let lasts_ms = match (of_queue, chunk.time_to_live_ms) {
        (Some(a), Some(b)) => a.min(b),
        (a, b) => match a.or(b) {
            Some(ms) => ms,
            None => return NEVER,
        },
    };
    Mono(now.mono.0.saturating_add(lasts_ms.saturating_mul(1000)))
}

impl Recovered {
    /// Takes the summary of a chunk of the backlog.
    pub fn chunk(&mut self, number: ChunkNumber, charge: u64, summary: Vec<u8>) {
        self.cold.chunk(number, charge, summary);
    }

    /// The window was damaged: it may hold rows that lie in chunks, or not know of chunks that count.
    pub const fn window_was_damaged(&mut self) {
        self.cold.window_damaged = true;
    }

    /// Notes that the backlog was damaged: messages that are missing there count as lost.
    pub const fn backlog_was_damaged(&mut self) {
        self.cold.backlog_damaged = true;
    }

    /// Compares the window with a backlog that has held chunks up to `highest`, after all rows and chunks were
    /// taken. If the backlog is the older file, this says so, and the messages that it lacks count as lost.
    #[must_use]
    pub fn check_backlog_age(&mut self, now: Now, highest: ChunkNumber) -> Option<String> {
        self.cold.highest = highest;
        self.cold.adopted = Adopted::read(&self.records.get(&RecordKey::Backlog)?.1)?;
        let adopted = self.cold.adopted.adopted;
        // A chunk is synced before the window adopts it, so a power cut never leaves the backlog behind.
        if adopted <= highest || self.cold.backlog_damaged {
            return None;
        }
        // Up to 0.2.0, chunks that a full disk refused were adopted too. So a queue must also miss its newest
        // chunk, or the file must hold chunks that a merge may have replaced. That ends when this start has
        // written the cold records anew, together with the receipts.
        let has_void = self.cold.chunks.keys().any(|number| !self.cold.counts(*number));
        let chunks = self.cold.chunks.iter();
        let ends: BTreeSet<u64> = chunks
            .filter_map(|(number, (charge, summary))| Chunk::read(now, *number, *charge, summary))
            .map(|chunk| chunk.last_received_at.0)
            .collect_tree();
        let cold_records = self.records.iter().filter(|(key, _)| matches!(key, RecordKey::Cold(_)));
        let mut expected = cold_records.filter_map(|(_, (_, content))| read_cold_record(content));
        if !has_void && expected.all(|(LostRun { last: (_, time), .. }, _)| ends.contains(&time.0)) {
            return None;
        }
        self.backlog_was_damaged();
        Some(format!(
            "files of different moments: gateway.redb counts on chunk {adopted}, and backlog.redb ends with \
             chunk {highest}"
        ))
    }

    /// Chunks whose rows are needed, after all rows and chunks were taken: they go to
    /// [`Recovered::chunk_row`].
    pub fn chunks_to_read(&mut self, now: Now) -> Vec<ChunkNumber> {
        // The records are applied only at the end, but which chunks count has to be known now.
        if let Some((_, content)) = self.records.get(&RecordKey::Backlog)
            && let Some(adopted) = Adopted::read(content)
        {
            self.cold.adopted = adopted;
        }
        let of_window = self.window.iter().filter_map(|(_, queue, change)| match change {
            StoredChange::Tagged(_, key) => Some((*key, *queue)),
            _ => None,
        });
        let of_records = self.records.iter().filter_map(|(key, (_, content))| match key {
            RecordKey::Session(id) => Some((*id, SessionRecord::read(content)?.tagged)),
            _ => None,
        });
        let of_records =
            of_records.flat_map(|(id, tagged)| tagged.into_iter().map(move |(_, key)| (key, id)));
        let absent = |(key, _): &(RowKey, QueueId)| !self.messages.contains_key(key);
        let tagged = of_window.chain(of_records).filter(absent).collect_tree();
        self.cold.choose(now, tagged)
    }

    /// Takes a row of a chunk that [`Recovered::chunks_to_read`] named.
    pub fn chunk_row(&mut self, number: ChunkNumber, span: RowSpan, kind: u8, body: Vec<u8>) {
        let is_message = self.cold.row(number, span, kind, &body);
        if is_message && self.cold.window_damaged {
            self.forget_message(span.key);
        }
    }
}

impl Broker {
    /// Puts the rows of the window in their places before, between and behind the chunks.
    pub(crate) fn merge_recovered_rows(&mut self) {
        for queue in self.queues.iter_mut() {
            if let Some(named) = queue.role.named_mut() {
                named.skip_orders(queue.waiting.unread_len().into());
            }
            queue.waiting.arrange();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::*;
    use crate::ledger::summary::ChunkMemory;
    use gatewayd_base::message::Message;
    use gatewayd_base::time::Wall;

    fn row(key: u64) -> (RowSpan, Vec<u8>) {
        let mut body = Vec::new();
        rows::put_message_row(&mut body, RowKey(1), &Message { address: "t".into(), ..Message::default() });
        (RowSpan { key: RowKey(key), pieces: 1 }, body)
    }

    /// A backlog may hold more messages than memory.
    #[test]
    fn a_start_beside_a_damaged_window_keeps_nothing_of_the_rows_that_it_reads() {
        let now = Now::default();
        let chunk = Chunk {
            number: ChunkNumber(1),
            charge: 4096,
            first: RowKey(1000),
            last: RowKey(1999),
            messages: 1000,
            bytes: 1000,
            priority: 0,
            first_received_at: Wall(0),
            last_received_at: Wall(0),
            trusted: true,
            time_to_live_ms: None,
            first_offset: None,
            known_since: now,
            arrival_offset_us: None,
            takers: RefCell::new(vec![Taker { queue: QueueId(7), flags: 1 }]),
            is_recovered: false,
            is_damaged: Cell::new(false),
            sources: Vec::new(),
            memory: ChunkMemory::default(),
        };
        let mut recovered = Recovered::new();
        for key in (1990..2010).map(row) {
            recovered.row(key.0, RowKind::Message.code(), &key.1);
        }
        recovered.chunk(chunk.number, chunk.charge, chunk.summary());
        recovered.window_was_damaged();
        assert_eq!(recovered.chunks_to_read(now), [chunk.number]);
        for (span, body) in (1000..2000).map(row) {
            recovered.chunk_row(chunk.number, span, RowKind::Message.code(), body);
        }
        assert_eq!(recovered.cold.read.values().map(BTreeMap::len).sum::<usize>(), 0);
        let left: Vec<_> = recovered.messages.keys().map(|key| key.0).collect();
        assert_eq!(left, (2000..2010).collect::<Vec<_>>(), "of two rows that of the chunk counts");
    }
}
