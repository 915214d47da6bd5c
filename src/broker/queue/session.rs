//! The state that only an MQTT session has. This is plain data; the module `session` acts on it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use gatewayd_base::ids::{BatchNumber, ConnectionId, RowKey};
use gatewayd_base::time::Stamp;

use super::entry::{Entry, InFlight};
use super::lazy_box::LazyBox;
use crate::ledger::held::Held;
use crate::terms::access::SessionUser;
use crate::terms::subscription::SubscribeOptions;

/// A tag whose delivery the consumer has received, until it confirms the release.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Releasing {
    pub tag: u32,
    /// The batch that keeps the receipt: the release may not leave before it is on flash. [MQTT-4.3.3-1]
    pub kept_by: BatchNumber,
}

/// The consumer that is attached to a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attached {
    pub connection: ConnectionId,
    /// Deliveries that may be unsettled at once.
    pub credit_max: u32,
    /// Its output is full: nothing is handed over until it drains.
    pub blocked: bool,
}

/// Tags are handed out from 1 to this: MQTT's packet identifiers have 16 bits.
pub(crate) const TAG_MAX: u32 = 65_535;

/// The size of a session's topic filters, for its limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct FilterUsage {
    /// Bytes of the filters.
    pub bytes: usize,
    /// Levels of the filters: each may be a node of the topic index.
    pub levels: usize,
}

impl FilterUsage {
    pub fn of(filter: &str) -> Self {
        Self { bytes: filter.len(), levels: filter.split('/').count() }
    }
}

/// The state that only an MQTT session has: its connection, subscriptions and QoS 2 exchanges.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// The connection that opened the session; it attaches as consumer once its CONNACK may leave.
    pub owner: Option<ConnectionId>,
    pub consumer: Option<Attached>,
    pub user: SessionUser,
    /// Last known values that a new subscription asked for, delivered before all others. They share the retained
    /// values' memory and are bounded by their number, so they are charged only once they are in flight.
    pub replay: LazyBox<VecDeque<Entry>>,
    /// The searches for retained values that go on when `replay` is empty: each filter with its next address.
    pub paused_replays: LazyBox<VecDeque<(Box<str>, Box<str>)>>,
    /// Tags whose receipt is acknowledged and whose release is owed, in order.
    pub releasing: LazyBox<VecDeque<Releasing>>,
    /// Identifiers of exactly-once publishes that were routed and are not released yet.
    pub publisher_window: LazyBox<BTreeSet<u16>>,
    /// The batch that keeps the newest change of the publisher window.
    pub window_batch: BatchNumber,
    pub subscriptions: BTreeMap<Box<str>, SubscribeOptions>,
    /// The size of all filters in `subscriptions`.
    pub kept: FilterUsage,
    next_tag: u32,
    /// So many tags from `next_tag` on are known to be unused.
    free_tags: u32,
    /// The session's publisher window or in-flight tags changed since its record was written.
    pub window_dirty: Cell<bool>,
    /// When the session lost its connection.
    pub detached: Option<Stamp>,
    /// Seconds for which the session waits for its client; [`EXPIRY_NEVER`] as long as the operator allows.
    pub expiry_s: u32,
    /// Some deliveries that were in flight to the last connection may still have to be sent again.
    pub resending: bool,
    /// It was connected when the gateway last stopped without saying so.
    pub was_connected: bool,
    /// At-least-once messages up to this key may have been sent to the session's client. Its record says so,
    /// as a row only tells which takers were connected when it was routed.
    pub sent_up_to: RowKey,
    /// Shares in which more messages wait for members that are away.
    pub share_waits: LazyBox<BTreeSet<u32>>,
    /// Shares that it has left while it had messages. Those still go to the other members if it ends.
    pub former_shares: LazyBox<BTreeSet<u32>>,
    /// Settlements that are left until this session takes over more of those messages.
    pub share_after: u32,
    /// Since its client left, a message has gone to another member of a share as a new row. Later ones do so too, or
    /// their older keys would overtake it.
    pub hands_on_copies: bool,
}

impl Session {
    pub fn new(expiry_s: u32) -> Box<Self> {
        Box::new(Self { expiry_s, next_tag: 1, ..Self::default() })
    }

    /// A tag that no delivery in flight or in release uses. Ascends and wraps, so a late acknowledgement of
    /// an old delivery does not meet a new one.
    #[inline]
    pub fn take_tag(&mut self, in_flight: &VecDeque<InFlight>) -> u32 {
        if self.free_tags == 0 {
            self.find_free_tags(in_flight);
        }
        let tag = self.next_tag;
        self.free_tags -= 1;
        self.next_tag = if tag >= TAG_MAX { 1 } else { tag + 1 };
        tag
    }

    /// Moves to the next unused tag and counts the unused ones from there, so that a delivery needs no
    /// search.
    #[cold]
    fn find_free_tags(&mut self, in_flight: &VecDeque<InFlight>) {
        loop {
            let used =
                in_flight.iter().map(InFlight::session_tag).chain(self.releasing.iter().map(|r| r.tag));
            let next_used = used.filter(|tag| *tag >= self.next_tag).fold(TAG_MAX + 1, u32::min);
            self.free_tags = next_used - self.next_tag;
            if self.free_tags > 0 {
                return;
            }
            self.tags_continue_after(self.next_tag);
        }
    }

    /// Notes that an at-least-once message is sent while the batch `open` is open.
    pub fn note_sent(&mut self, held: &Held, open: BatchNumber) {
        let key = held.key();
        let key = if key == RowKey(0) { RowKey::last_of(open) } else { key };
        self.sent_up_to = self.sent_up_to.max(key);
    }

    /// Makes the next tag follow `tag`, after a restart.
    pub const fn tags_continue_after(&mut self, tag: u32) {
        self.free_tags = 0;
        self.next_tag = if tag >= TAG_MAX { 1 } else { tag + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_wrap_and_leave_out_those_in_use() {
        let (mut session, used) = (Session::new(0), [1, 2, 7, TAG_MAX]);
        session.releasing.extend(used.map(|tag| Releasing { tag, kept_by: BatchNumber(0) }));
        for expected in (1..=TAG_MAX).chain(1..10).filter(|tag| !used.contains(tag)) {
            assert_eq!(session.take_tag(&VecDeque::new()), expected);
        }
    }
}
