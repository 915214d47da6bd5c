//! A declared stream: a durable named queue that hands nothing over, so that its messages stay until
//! `retention` removes them. docs/decisions/0029-streams-in-the-row-log.md says why.
//!
//! A stream stores its own copy of each message, with the offset as the copy's serial number. So its rows
//! share no chunk with another queue, and a chunk holds consecutive offsets. Rows are never read back into
//! the queue: readers get copies.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use gatewayd_base::ids::BatchNumber;
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::{Annotations, Assurance, Message};
use gatewayd_base::time::{Mono, Wall};

use super::entry::Entry;
use super::named::{Named, NamedKind};
use super::waiting::ChunkRef;
use super::{Offered, Queue};
use crate::context::QueueContext;
use crate::context::receipt::LostRun;
use crate::insight::trace::TraceStep;
use crate::ledger::Urgency;
use crate::ledger::held::Held;
use crate::ledger::rows::RecordKey;
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;
use crate::terms::stream::{StreamFacts, StreamLimits, StreamNews, StreamRun};

/// The most messages and bytes that one read copies out of memory.
const RUN_MESSAGES_MAX: usize = 256;
const RUN_BYTES_MAX: u64 = 64 * 1024;

/// A body up to this size is copied into a stream, and not shared with other queues.
const COPIED_BYTES_MAX: usize = 256;

/// A message for which no publisher waits is written after this time. Readers see it only then.
const UNAWAITED_WRITE: Duration = Duration::from_millis(100);

/// After damage, offsets go on this far above the highest that was found: readers may have seen more.
const OFFSETS_SKIPPED: u64 = 1 << 32;

/// The state that only a declared stream has.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub limits: StreamLimits,
    /// The offset of the next message.
    pub next: u64,
    /// The lowest offset that a start may give out, whatever messages it finds. It is in the queue's record.
    pub floor: u64,
    /// Messages below this offset are on flash. Readers see no others, so a power cut repeats no offset.
    pub kept_end: u64,
    /// For each batch on its way to flash, the offset behind its last message.
    unkept: VecDeque<(BatchNumber, u64)>,
    /// Messages below this offset had surely come by this time. Retention needs no wall clock for them.
    pub ages: VecDeque<(Mono, u64)>,
    /// The queues of its readers.
    pub readers: BTreeSet<QueueIndex>,
    /// Readers wait for [`StreamNews::Grown`].
    pub is_awaited: bool,
    /// The last small properties that came. Most messages repeat them, and share this buffer.
    usual_properties: Bytes,
}

impl Log {
    pub fn new(limits: StreamLimits, floor: u64) -> Self {
        Self { limits, next: floor, floor, kept_end: floor, ..Self::default() }
    }

    /// A buffer with these properties for the copy of a message.
    fn own_properties(&mut self, properties: &Bytes) -> Bytes {
        if properties.len() > COPIED_BYTES_MAX {
            return properties.clone();
        }
        if self.usual_properties != properties {
            self.usual_properties = own(properties);
        }
        self.usual_properties.clone()
    }

    pub fn has_unkept(&self) -> bool {
        !self.unkept.is_empty()
    }
}

/// The state that only the queue of a stream's reader has.
#[derive(Debug)]
pub(crate) struct Refill {
    /// The declared stream that it reads; `None` for a collection.
    pub stream: Option<QueueIndex>,
    /// [`StreamNews::Drained`] is due when no message waits and at most this many are unsettled.
    pub unsettled_max: Option<u32>,
}

/// The offset of a message that a stream stores.
pub(crate) fn offset_of(message: &Message) -> Option<u64> {
    message.annotations.as_ref()?.serial.as_deref()?.parse().ok()
}

/// A buffer with these bytes for a stream's copy of a message. Sharing allocates a count, which is no cheaper
/// than a small copy and keeps two allocations alive.
fn own(bytes: &Bytes) -> Bytes {
    if bytes.len() <= COPIED_BYTES_MAX { Bytes::copy_from_slice(bytes) } else { bytes.clone() }
}

/// A message as a stream stores it.
fn with_offset(message: &Message, offset: u64, properties: Bytes) -> Message {
    let mut annotations = message.annotations.clone().unwrap_or_default();
    annotations.serial = Some(offset.to_string().into());
    annotations.publisher = None;
    Message {
        address: message.address.clone(),
        body: own(&message.body),
        retain: false,
        properties,
        exchange: message.exchange.clone(),
        annotations: Some(annotations),
        ..*message
    }
}

/// A stored message as its publisher sent it.
pub(crate) fn without_offset(mut message: Message) -> Message {
    if let Some(annotations) = &mut message.annotations {
        annotations.serial = None;
    }
    message.annotations.take_if(|annotations| **annotations == Annotations::default());
    message
}

impl Entry {
    /// Its offset, in a stream.
    pub fn offset(&self) -> u64 {
        offset_of(&self.held.message).unwrap_or_default()
    }
}

impl ChunkRef {
    /// Its offsets, in a stream.
    pub fn offsets(&self) -> Range<u64> {
        let first = self.chunk.first_offset.unwrap_or_default();
        first..first.saturating_add(self.chunk.messages.into())
    }
}

/// Where a reader finds its next message.
pub(crate) enum Found<'q> {
    Memory(StreamRun),
    Chunk(&'q ChunkRef),
}

impl Queue {
    pub fn log(&self) -> Option<&Log> {
        if let NamedKind::Stream(log) = &self.named()?.kind { Some(log) } else { None }
    }

    pub fn log_mut(&mut self) -> Option<&mut Log> {
        if let NamedKind::Stream(log) = &mut self.role.named_mut()?.kind { Some(log) } else { None }
    }

    pub fn refill(&self) -> Option<&Refill> {
        if let NamedKind::Reader(refill) = &self.named()?.kind { Some(refill) } else { None }
    }

    /// The stream's chunks of the backlog.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.waiting.parts()
    }

    /// Appends a copy of a message to the stream. It is written to flash whatever its publisher asked for.
    pub fn append(&mut self, context: &mut QueueContext<'_>, published: &Held) -> Option<Offered> {
        if published.is_never_acknowledged() && self.is_overrun(context) {
            // Nothing holds back a publisher of MQTT's QoS 0, which must not push out confirmed messages.
            context.trace(TraceStep::Refused, &self.name, published, "");
            let run = LostRun::of(&published.message, published.key());
            self.count_lost(context, LossReason::MemoryBound, run);
            return Some(Offered::Refused);
        }
        let log = self.log_mut().sure("the queue is a stream")?;
        let message =
            with_offset(&published.message, log.next, log.own_properties(&published.message.properties));
        log.next += 1;
        let batch = context.ledger.open_batch();
        let is_same_batch = log.unkept.pop_back_if(|(last, _)| *last == batch).is_some();
        log.unkept.push_back((batch, log.next));
        if !is_same_batch {
            context.agenda.growing_streams.insert(self.index);
        }
        let entry = Entry::new(Held::new(message, context.memory), Assurance::AtLeastOnce);
        if !published.is_transfer() {
            entry.held.set_awaited_by(published.publisher.get());
        }
        context.ledger.add_taker(&entry.held, self.id, entry.taker_flags());
        context.ledger.request_commit(context.now.mono, Urgency::Lazy(UNAWAITED_WRITE));
        context.counters.queued += 1;
        context.trace(TraceStep::Queued, &self.name, published, "");
        self.entered = self.entered.wrapping_add(1);
        self.push_named(entry);
        Some(Offered::Appended)
    }

    /// Shows readers the messages of the batches that have reached flash.
    pub fn show_kept(&mut self, context: &mut QueueContext<'_>) {
        let index = self.index;
        let Some(log) = self.log_mut() else { return };
        let shown_end = log.kept_end;
        let persisted = context.ledger.persisted();
        while let Some((_, end)) = log.unkept.pop_front_if(|(batch, _)| *batch <= persisted) {
            log.kept_end = end;
        }
        if log.kept_end == shown_end {
            return;
        }
        if std::mem::take(&mut log.is_awaited) {
            context.agenda.stream_news.push_back(StreamNews::Grown(index));
        }
        // The new messages stay for now, so that readers at the end get them however small the stream is.
        self.remove_excess(context, shown_end);
    }

    /// Finds the first message at or after an offset.
    pub fn find_from(&self, from: u64) -> Option<Found<'_>> {
        let end = self.log()?.kept_end;
        let mut entries = self.entries_from(from).peekable();
        let in_memory = entries.peek().map_or(end, |entry| entry.offset().min(end)).max(from);
        if in_memory > from
            && let Some(part) = self.chunk_from(from).filter(|part| part.offsets().start < in_memory)
        {
            return Some(Found::Chunk(part));
        }
        let mut messages = Vec::new();
        let mut bytes = 0;
        for (offset, entry) in (in_memory..end).zip(entries).take(RUN_MESSAGES_MAX) {
            if entry.offset() != offset || bytes >= RUN_BYTES_MAX {
                break;
            }
            bytes += entry.charge();
            messages.push(without_offset(entry.held.message.clone()));
        }
        Some(Found::Memory(StreamRun { first: in_memory, messages, end }))
    }

    /// The chunk that holds an offset or, if none does, the first behind it.
    pub fn chunk_from(&self, offset: u64) -> Option<&ChunkRef> {
        let is_before = |part: &ChunkRef| part.offsets().end <= offset;
        let found = self.waiting.search_parts(is_before);
        // After a rewrite of damaged files the chunks need not be in the order of their offsets.
        let first_behind =
            || self.chunks().filter(|part| !is_before(part)).min_by_key(|part| part.offsets().start);
        found.filter(|part| part.offsets().contains(&offset)).or_else(first_behind)
    }

    /// The stream's messages in memory from an offset on, in order.
    pub fn entries_from(&self, from: u64) -> impl Iterator<Item = &Entry> {
        self.waiting.entries_from(move |entry| entry.offset() < from)
    }

    /// An offset from which on the stream has all its messages of this time or later.
    pub fn offset_at(&self, time: Wall) -> Option<u64> {
        let entry = self.entries_from(0).find(|entry| entry.held.message.received_at >= time);
        let chunks = self.chunks().filter(|part| part.chunk.last_received_at >= time);
        chunks.map(|part| part.offsets().start).chain(entry.map(Entry::offset)).min()
    }

    /// `None` for a queue that is no stream.
    pub fn stream_facts(&self) -> Option<StreamFacts> {
        let log = self.log()?;
        let entry = self.entries_from(0).next().map(Entry::offset);
        let first = self.chunks().map(|part| part.offsets().start).chain(entry).min();
        Some(StreamFacts {
            limits: log.limits,
            first_offset: first.unwrap_or(log.next),
            next_offset: log.next,
        })
    }

    /// Has the next offset written, since a start could not tell it from the messages that are left.
    pub fn write_floor(&mut self, context: &mut QueueContext<'_>) {
        if let Some(log) = self.log_mut().filter(|log| log.floor < log.next) {
            log.floor = log.next;
            context.ledger.touch_soon(context.now.mono, RecordKey::Queue(self.id));
        }
    }

    /// After a start: goes on behind the newest message that was found.
    pub fn resume_log(&mut self, context: &mut QueueContext<'_>, was_damaged: bool) {
        if self.log().is_none() {
            return;
        }
        let entry = self.entries_from(0).last().map(|entry| entry.offset().saturating_add(1));
        let found = self.chunks().map(|part| part.offsets().end).chain(entry).max().unwrap_or(0);
        let Some(log) = self.log_mut() else { return };
        log.next = log.next.max(found).saturating_add(if was_damaged { OFFSETS_SKIPPED } else { 0 });
        log.kept_end = log.next;
        if was_damaged {
            self.write_floor(context);
        }
        self.retain(context);
    }

    /// True for the queue of a reader of a declared stream.
    pub fn reads_declared_stream(&self) -> bool {
        self.refill().is_some_and(|refill| refill.stream.is_some())
    }

    /// Asks for more messages if this is a reader's queue that has handed over what it had.
    pub fn report_drained(&mut self, context: &mut QueueContext<'_>) {
        let messages = self.messages;
        if let Some(Named { kind: NamedKind::Reader(refill), .. }) = self.role.named_mut()
            && messages as usize == self.in_flight.len()
            && refill.unsettled_max.take_if(|max| messages <= *max).is_some()
        {
            context.agenda.stream_news.push_back(StreamNews::Drained(self.index));
        }
    }

    /// True when messages come faster than they reach the backlog, so that the next would push out others.
    fn is_overrun(&self, context: &QueueContext<'_>) -> bool {
        let memory_max = context.policy.memory_max;
        let fills_memory = context.memory.get() > memory_max && self.memory_bytes() > memory_max / 2;
        let fills_window = context.ledger.bytes_needed() > context.policy.flash_quota_bytes;
        (fills_memory || fills_window) && context.backlog.takes()
    }
}
