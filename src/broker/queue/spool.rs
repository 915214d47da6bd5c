//! What the head of an uplink's spool has beside the parts of a named queue. Plain data; `named/spool.rs` acts on it.

use std::fmt::Debug;
use std::time::Duration;

use super::Queue;
use super::named::Named;
use super::table::Queues;
use crate::broker::terms::policy::Policy;
use crate::broker::terms::queue::{QueueBounds, QueueIndex};
use crate::time::Wall;

/// Starts the name of every queue of a spool. Clients cannot declare such names.
pub(crate) const SPOOL_PREFIX: &str = "amq.uplink.";

/// A spool, by the position of its head.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpoolIndex(pub(crate) QueueIndex);

/// What the configuration says about a spool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SpoolPlan {
    pub filters: Vec<Box<str>>,
    pub bounds: QueueBounds,
    pub age_max: Option<Duration>,
    /// Messages reach flash within this, and no acknowledgement waits for them. `None`: acknowledgements wait.
    pub flush_interval: Option<Duration>,
}

/// The queues of a spool.
#[derive(Clone, Debug)]
pub struct SpoolQueues {
    pub receipts: QueueIndex,
    /// Oldest first; never empty.
    pub segments: Vec<QueueIndex>,
    pub replay: QueueIndex,
}

impl SpoolQueues {
    /// The segment that takes newcomers.
    #[must_use]
    pub fn live(&self) -> QueueIndex {
        *self.segments.last().expect("a spool has a segment")
    }

    /// Every queue.
    pub fn all(&self) -> impl Iterator<Item = QueueIndex> {
        self.segments.iter().copied().chain([self.receipts, self.replay])
    }
}

/// Where in a spool a message goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpoolLane {
    Receipts,
    Live,
    Replay,
}

/// A spool's account since the start. What was found on flash counts as entered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SpoolAccount {
    pub entered: u64,
    pub dropped: u64,
    /// Messages in flight included.
    pub waiting: u64,
    pub waiting_bytes: u64,
    pub oldest_received_at: Option<Wall>,
}

/// What the head of a spool has beside the parts of a named queue.
#[derive(Debug)]
pub(crate) struct Spool {
    /// `None` until the configuration gives one: nothing enters, and no bound drops anything.
    pub plan: Option<SpoolPlan>,
    pub queues: SpoolQueues,
    pub next_serial: u64,
    /// The record allows serial numbers below this.
    pub reserved: u64,
    /// The uplink's part of the record.
    pub memo: Vec<u8>,
    /// The message being routed came from this spool's own far end.
    pub muted: bool,
    pub entered: u64,
    pub dropped_by_ended: u64,
}

impl Queues {
    /// The queues of a spool.
    pub fn spool_queues(&self, spool: SpoolIndex) -> &SpoolQueues {
        &self.spool(spool).queues
    }

    /// True when a message of `bytes` fits without a loss.
    pub fn spool_has_room(&self, spool: SpoolIndex, bytes: u64, policy: &Policy, memory_bytes: u64) -> bool {
        let Spool { plan: Some(plan), queues, .. } = self.spool(spool) else { return false };
        let segments = || queues.segments.iter().map(|segment| self.spool_queue(*segment));
        segments().map(|queue| u64::from(queue.messages)).sum::<u64>() < u64::from(plan.bounds.messages_max)
            && segments().map(|queue| queue.bytes).sum::<u64>() + bytes <= plan.bounds.bytes_max
            && !self.rejecting_are_crowded(queues.live(), bytes, policy, memory_bytes)
    }

    /// The spool's figures.
    pub fn spool_account(&self, spool: SpoolIndex) -> SpoolAccount {
        let state = self.spool(spool);
        let queues = || state.queues.all().map(|index| self.spool_queue(index));
        let mut segments = state.queues.segments.iter().map(|index| self.spool_queue(*index));
        SpoolAccount {
            entered: state.entered,
            dropped: state.dropped_by_ended + queues().map(|queue| queue.dropped).sum::<u64>(),
            waiting: queues().map(|queue| u64::from(queue.messages)).sum(),
            waiting_bytes: queues().map(|queue| queue.bytes).sum(),
            oldest_received_at: segments.find_map(oldest_received_at),
        }
    }

    pub fn spool(&self, SpoolIndex(head): SpoolIndex) -> &Spool {
        self.named(head).and_then(|named| named.spool.as_deref()).expect("an open spool has its head")
    }

    pub fn spool_mut(&mut self, SpoolIndex(head): SpoolIndex) -> &mut Spool {
        self.spool_named(head).spool.as_deref_mut().expect("an open spool has its head")
    }

    pub fn spool_named(&mut self, index: QueueIndex) -> &mut Named {
        self.named_mut(index).expect("only its spool ends a spool's queue")
    }

    pub fn spool_queue(&self, index: QueueIndex) -> &Queue {
        self.get(index).expect("only its spool ends a spool's queue")
    }

    pub fn spool_queue_mut(&mut self, index: QueueIndex) -> &mut Queue {
        self.get_mut(index).expect("only its spool ends a spool's queue")
    }
}

/// When the gateway received the first message of a segment, which may be in flight, ready or on flash only.
pub(crate) fn oldest_received_at(queue: &Queue) -> Option<Wall> {
    let in_memory = queue.taken().next().map(|entry| entry.held.message.received_at);
    in_memory.or_else(|| Some(queue.cold.as_ref()?.chunks().next()?.chunk.first_received_at))
}
