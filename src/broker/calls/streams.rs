//! The calls that declare a stream and read it, and those that fill the queue of a stream's reader.
//!
//! Reading changes nothing in a stream. What a reader has to wait for comes as [`StreamNews`], and only when
//! it was asked for, so that idle readers cost nothing.

use std::rc::Rc;

use bytes::Bytes;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::message::Message;
use gatewayd_base::time::{Now, Wall};

use crate::Broker;
use crate::ledger::gate::Gate;
use crate::ledger::held::Held;
use crate::queue::named::{Named, NamedKind, QueueOptions, QueueSettings, ReadyOverflow};
use crate::queue::stream::{Found, Log, Refill};
use crate::queue::{Crowding, Offered, Queue};
use crate::terms::queue::{QueueIndex, TopologyRefused};
use crate::terms::stream::{StreamFacts, StreamLimits, StreamNews, StreamRun};

impl Broker {
    /// Creates a stream under a name that no queue has. It is bound, published to and deleted like a durable
    /// named queue, but has no consumers.
    ///
    /// # Errors
    /// As [`Broker::create_queue`].
    pub fn create_stream(
        &mut self,
        now: Now,
        name: &str,
        limits: StreamLimits,
        arguments: Bytes,
    ) -> Result<(QueueIndex, Gate), TopologyRefused> {
        let options = QueueOptions { durable: true, arguments, ..QueueOptions::default() };
        let stream = Named::new(NamedKind::Stream(Box::new(Log::new(limits, 0))), options, now.mono);
        self.in_named(now, |named| named.create_named(name, stream))
    }

    /// A read-only view of a declared stream; `None` for any other queue.
    #[must_use]
    pub fn stream_facts(&self, index: QueueIndex) -> Option<StreamFacts> {
        self.queue(index)?.stream_facts()
    }

    /// The declared stream of this name.
    #[must_use]
    pub fn declared_stream(&self, name: &str) -> Option<QueueIndex> {
        self.named_queue(name).filter(|index| self.is_stream(*index))
    }

    /// True for a declared stream.
    #[must_use]
    pub fn is_stream(&self, index: QueueIndex) -> bool {
        self.queue(index).is_some_and(|queue| queue.log().is_some())
    }

    /// An offset from which on a stream has all its messages of this time or later. Up to a chunk of earlier
    /// messages may come first.
    #[must_use]
    pub fn stream_offset_at(&self, index: QueueIndex, time: Wall) -> Option<u64> {
        self.queue(index)?.offset_at(time)
    }

    /// Some messages of a stream from an offset on. `None` when they are not in memory, so that
    /// [`Broker::fetch_stream`] is needed.
    #[must_use]
    pub fn read_stream(&self, index: QueueIndex, offset: u64) -> Option<StreamRun> {
        match self.queue(index)?.find_from(offset)? {
            Found::Memory(run) => Some(run),
            Found::Chunk(_) => None,
        }
    }

    /// Has messages of a stream read from flash. The next call must wait for [`StreamNews::Fetched`].
    pub fn fetch_stream(&mut self, index: QueueIndex, offset: u64) {
        match self.queue(index) {
            Some(stream) => self.backlog.stream_wanted = Some((index, stream.id, offset)),
            None => self.agenda.stream_news.push_back(StreamNews::Fetched(None)),
        }
    }

    /// Asks for one [`StreamNews::Grown`].
    pub fn await_growth(&mut self, index: QueueIndex) {
        if let Some(log) = self.queue_mut(index).and_then(Queue::log_mut) {
            log.is_awaited = true;
        }
    }

    /// Creates the queue of a reader, under a name that begins with [`STREAM_PREFIX`](crate::STREAM_PREFIX).
    /// It ends with its consumer, and with the declared `stream`, if it reads one.
    ///
    /// # Errors
    /// As [`Broker::create_queue`].
    pub fn create_reader_queue(
        &mut self,
        now: Now,
        name: &str,
        owner: ConnectionId,
        stream: Option<QueueIndex>,
    ) -> Result<QueueIndex, TopologyRefused> {
        // A queue that refuses never drops, so the reader sees no gap.
        let settings = QueueSettings { overflow: Some(ReadyOverflow::Reject), ..QueueSettings::default() };
        let options =
            QueueOptions { exclusive: true, auto_delete: true, settings, ..QueueOptions::default() };
        let refill = Box::new(Refill { stream, unsettled_max: None });
        let mut reader = Named::new(NamedKind::Reader(refill), options, now.mono);
        reader.owner = Some(owner.into());
        let (index, _) = self.in_named(now, |named| named.create_named(name, reader))?;
        if let Some(log) = stream.and_then(|stream| self.queue_mut(stream)?.log_mut()) {
            log.readers.insert(index);
        }
        Ok(index)
    }

    /// Makes a message that several readers can share.
    #[must_use]
    pub fn hold(&self, message: Message) -> Rc<Held> {
        Held::new(message, &self.memory)
    }

    /// Whether the queue of a reader would take a message that is charged so many bytes.
    #[must_use]
    pub fn reader_has_room(&self, index: QueueIndex, charge: u64) -> bool {
        self.queue(index).is_some_and(|queue| !queue.would_overflow(charge))
            && self.queues.crowding(index, charge, self.usage()) == Crowding::None
    }

    /// Like [`Broker::enqueue`], for a message that may be shared.
    pub fn enqueue_held(&mut self, now: Now, index: QueueIndex, held: &Rc<Held>) -> bool {
        let offered = self.in_named(now, |named| named.offer_named(index, held));
        offered.is_some_and(|offered| offered != Offered::Refused)
    }

    /// Asks for one [`StreamNews::Drained`], if messages wait in a reader's queue. False when none does.
    pub fn await_drained(&mut self, index: QueueIndex) -> bool {
        let has_ready = self.queue(index).is_some_and(|queue| queue.ready_len() > 0);
        if has_ready {
            self.await_unsettled(index, u32::MAX);
        }
        has_ready
    }

    /// Asks for one [`StreamNews::Drained`] when the client of a reader has settled half of what it holds.
    pub fn await_settlements(&mut self, index: QueueIndex) {
        if let Some(messages) = self.queue(index).map(|queue| queue.messages).filter(|count| *count > 0) {
            self.await_unsettled(index, messages / 2);
        }
    }

    fn await_unsettled(&mut self, index: QueueIndex, unsettled_max: u32) {
        if let Some(Named { kind: NamedKind::Reader(refill), .. }) = self.queues.named_mut(index) {
            refill.unsettled_max = Some(unsettled_max);
        }
    }

    /// The next change that readers have waited for.
    pub fn next_stream_news(&mut self) -> Option<StreamNews> {
        self.agenda.stream_news.pop_front()
    }

    #[must_use]
    pub fn has_stream_news(&self) -> bool {
        !self.agenda.stream_news.is_empty()
    }

    /// The bytes that messages may take in memory.
    #[must_use]
    pub const fn memory_max(&self) -> u64 {
        self.policy.memory_max
    }

    /// Lets readers see what has reached flash.
    pub(crate) fn show_kept_messages(&mut self, now: Now) {
        for index in std::mem::take(&mut self.agenda.growing_streams) {
            let (queues, mut context) = self.queue_context(now);
            // The stream may have been deleted.
            let Some(stream) = queues.get_mut(index) else { continue };
            stream.show_kept(&mut context);
            if stream.log().is_some_and(Log::has_unkept) {
                context.agenda.growing_streams.insert(index);
            }
        }
    }
}
