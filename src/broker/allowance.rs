//! What clients may keep here without sending messages: subscriptions, wills, identifiers of exactly-once publishes that
//! they do not release, and what they declare. It is state: in memory, and on flash as far as it is durable, where a
//! quarter of the quota is for it.
//!
//! Owns the account and the decision; what a refused client is answered is the protocol's.

use std::collections::VecDeque;

use super::Broker;
use super::queue::Queue;
use super::queue::entry::Entry;
use super::queue::named::QueueOptions;
use super::queue::session::Kept;
use super::routing::exchange::{BindingArguments, ExchangeIndex, ExchangeOptions, HashOn};
use super::terms::queue::{QueueIndex, TopologyRefused};
use crate::invariant::Sure;
use crate::limits;
use crate::message::{Message, Value};
use crate::store::stored_bytes;

/// Memory of one node of the topic index, roughly.
const NODE_BYTES: u64 = 256;
/// What the identifier of an exactly-once publish takes in memory, roughly; on flash it is less.
const IDENTIFIER_BYTES: usize = 16;
/// Memory of one binding: 45 000 of a direct exchange with keys of 16 bytes took 371 each.
const BINDING_BYTES: u64 = 384;
/// Bytes of a record beside its names, keys and arguments, roughly.
const RECORD_BYTES: usize = 64;
/// The part of the quota and of memory that all this may take.
const SHARE: u64 = 4;
/// Bindings of all exchanges: a peer must not fill memory with them.
const BINDINGS_MAX: usize = 200_000;

/// What an exchange is charged: its row, and that of the queue that holds back what it delays.
pub(super) fn exchange_bytes(name: &str, options: &ExchangeOptions) -> usize {
    let hash_on = match &options.hash_on {
        HashOn::Address => 0,
        HashOn::Header(name) | HashOn::Property(name) => name.len(),
    };
    let alternate = options.alternate.as_ref().map_or(0, |alternate| alternate.len());
    let delayed = if options.delayed { row_bytes(name.len()) } else { 0 };
    row_bytes(name.len() + options.arguments.len() + alternate + hash_on) + delayed
}

/// What a named queue is charged: its row, and its lists of messages of each priority.
pub(super) fn queue_bytes(name: &str, options: &QueueOptions) -> usize {
    let to = options.settings.dead_letter.as_ref();
    let to = to.map_or(0, |to| to.exchange.len() + to.address.as_ref().map_or(0, |address| address.len()));
    let lists = usize::from(options.settings.priority_max) * size_of::<VecDeque<Entry>>();
    row_bytes(name.len() + options.arguments.len() + to) + lists
}

/// What a binding is charged: its row, and what it asks of headers as it is in memory.
pub(super) fn binding_bytes(key: &str, arguments: &BindingArguments) -> usize {
    let headers = &arguments.headers.entries;
    let encoded = arguments.encoded.len() * if headers.is_empty() { 1 } else { 2 };
    row_bytes(key.len() + encoded) + headers.len() * size_of::<(Box<str>, Value)>()
}

/// What a row with so many bytes that a client chose takes.
fn row_bytes(chosen: usize) -> usize {
    usize::try_from(stored_bytes(RECORD_BYTES + chosen)).unwrap_or(usize::MAX)
}

impl Broker {
    /// True when the session may have a subscription with this filter: it has it, or there is room for one more.
    #[must_use]
    pub fn may_subscribe(&self, index: QueueIndex, filter: &str) -> bool {
        let Some(session) = self.queues.live(index).and_then(Queue::session) else { return false };
        if session.subscriptions.contains_key(filter) {
            return true;
        }
        let more = Kept::of(filter);
        let nodes = (self.routing.index.nodes() + more.levels) as u64;
        session.subscriptions.len() < limits::SUBSCRIPTIONS_PER_SESSION_MAX
            && session.kept.bytes + more.bytes <= limits::FILTER_BYTES_PER_SESSION_MAX
            && session.kept.levels + more.levels <= limits::FILTER_LEVELS_PER_SESSION_MAX
            && nodes.saturating_mul(NODE_BYTES) <= self.policy.memory_max / SHARE
            && self.has_room_for(more.bytes)
    }

    /// True when there is room for one more will.
    #[must_use]
    pub fn may_register_will(&self, will: &Message) -> bool {
        self.has_room_for(will.charge())
    }

    /// Whether there is room for something that is charged `bytes` and was declared with these arguments.
    pub(super) fn room_to_declare(&self, arguments: &[u8], bytes: usize) -> Result<(), TopologyRefused> {
        if arguments.len() > limits::ARGUMENTS_BYTES_MAX {
            return Err(TopologyRefused::TooLarge);
        }
        if self.has_room_for(bytes) { Ok(()) } else { Err(TopologyRefused::Crowded) }
    }

    /// Whether there is room for one more binding.
    pub(super) fn room_to_bind(
        &self,
        source: ExchangeIndex,
        key: &str,
        arguments: &BindingArguments,
    ) -> Result<(), TopologyRefused> {
        let memory_max = self.policy.memory_max / SHARE;
        if self.routing.bindings >= BINDINGS_MAX
            || (self.routing.bindings as u64 + 1) * BINDING_BYTES > memory_max
        {
            return Err(TopologyRefused::TooMany);
        }
        if self.is_topic_exchange(source) {
            let nodes =
                self.routing.index.nodes() + self.routing.exchanges.topic_nodes() + key.split('/').count();
            if (nodes as u64).saturating_mul(NODE_BYTES) > memory_max {
                return Err(TopologyRefused::Crowded);
            }
        }
        self.room_to_declare(&arguments.encoded, binding_bytes(key, arguments))
    }

    /// A session has one more subscription.
    pub(super) fn keeps_filter(&mut self, index: QueueIndex, filter: &str) {
        let more = Kept::of(filter);
        if let Some(session) = self.queues.live_session(index) {
            session.kept.bytes += more.bytes;
            session.kept.levels += more.levels;
        }
        self.kept_bytes += more.bytes;
    }

    /// A session has one subscription less.
    pub(super) fn drops_filter(&mut self, index: QueueIndex, filter: &str) {
        let less = Kept::of(filter);
        if let Some(session) = self.queues.live_session(index) {
            session.kept.bytes = session.kept.bytes.saturating_sub(less.bytes);
            session.kept.levels = session.kept.levels.saturating_sub(less.levels);
        }
        self.kept_bytes = self.kept_bytes.saturating_sub(less.bytes);
    }

    /// A session is gone with its subscriptions.
    pub(super) fn drops_filters(&mut self, queue: &Queue) {
        let Some(session) = queue.session().sure("the queue is a session") else { return };
        let window = window_bytes(session.publisher_window.len());
        self.kept_bytes = self.kept_bytes.saturating_sub(session.kept.bytes + window);
    }

    /// False when the session holds so many exactly-once publishes that there is no room for `identifier` as one more.
    #[must_use]
    pub fn may_publish_once(&self, session: QueueIndex, identifier: u16) -> bool {
        self.queue(session).and_then(Queue::session).is_none_or(|session| {
            session.publisher_window.len() < limits::PUBLISHER_WINDOW_SURE
                || session.publisher_window.contains(&identifier)
                || self.has_room_for(IDENTIFIER_BYTES)
        })
    }

    /// A session has one more identifier in its publisher window, `held` with it.
    pub(super) fn keeps_identifier(&mut self, held: usize) {
        self.kept_bytes += window_bytes(held) - window_bytes(held.saturating_sub(1));
    }

    /// A session has one identifier less in its publisher window than the `held` before.
    pub(super) fn drops_identifier(&mut self, held: usize) {
        let less = window_bytes(held) - window_bytes(held.saturating_sub(1));
        self.kept_bytes = self.kept_bytes.saturating_sub(less);
    }

    /// A session was found with its publisher window.
    pub(super) fn keeps_window(&mut self, index: QueueIndex) {
        let held =
            self.queue(index).and_then(Queue::session).map_or(0, |session| session.publisher_window.len());
        self.kept_bytes += window_bytes(held);
    }

    pub(super) fn keeps_will(&mut self, will: &Message) {
        self.kept_bytes += will.charge();
    }

    pub(super) fn drops_will(&mut self, will: &Message) {
        self.kept_bytes = self.kept_bytes.saturating_sub(will.charge());
    }

    /// Something that was declared is there now.
    pub(super) const fn keeps(&mut self, bytes: usize) {
        self.kept_bytes += bytes;
    }

    /// Something that was declared is gone.
    pub(super) const fn drops(&mut self, bytes: usize) {
        self.kept_bytes = self.kept_bytes.saturating_sub(bytes);
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        let kept_max = self.policy.flash_quota_bytes.min(self.policy.memory_max) / SHARE;
        (self.kept_bytes + bytes) as u64 <= kept_max
    }
}

/// What the identifiers in a publisher window are charged: the first of them nothing.
const fn window_bytes(held: usize) -> usize {
    held.saturating_sub(limits::PUBLISHER_WINDOW_SURE) * IDENTIFIER_BYTES
}
