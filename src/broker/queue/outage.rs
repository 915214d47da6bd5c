//! A collection during an outage of the row log, when no flush can make room.
//!
//! It goes on taking readings, because rules and tiles read from it. The readings that have rows stay, since their
//! publishers were told that they are on flash. Of the others it drops the oldest, but not by itself: only its consumer
//! knows which are the newest of their series, and which the rules have evaluated. So a full collection asks for that,
//! and overdraws its bounds until the answer comes.

use super::Queue;
use super::collection::OVERDRAFT_SHARE;
use super::entry::Entry;
use crate::context::QueueContext;
use crate::ledger::held::{Held, Stage};
use crate::terms::counters::LossReason;

/// A drop frees the bounds divided by this, since it takes a pass over all readings.
const DROP_SHARE: u64 = 16;
/// Readings without rows may take the bounds divided by this, however many readings have rows.
const UNWRITTEN_SHARE: u64 = 4;

/// A collection's state during and after an outage.
#[derive(Debug, Default)]
pub(crate) struct CollectionOutage {
    /// The readings before this sequence have had rows, or came before one that has.
    written_end: u64,
    /// The sequence after the last dropped reading. A flush must not end before it.
    pub dropped_end: u64,
    /// What has arrived since the collection last asked for room.
    arrived: Amount,
    /// The topics of the messages that it has had to refuse, until its consumer takes them.
    pub refused: Vec<Box<str>>,
}

/// A number of readings, and their bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Amount {
    messages: u64,
    bytes: u64,
}

impl Amount {
    fn of<'e>(entries: impl Iterator<Item = &'e Entry>) -> Self {
        entries.fold(Self::default(), |sum, entry| sum.with(entry.charge()))
    }

    const fn with(self, bytes: u64) -> Self {
        Self { messages: self.messages + 1, bytes: self.bytes + bytes }
    }

    const fn without(self, bytes: u64) -> Self {
        Self { messages: self.messages - 1, bytes: self.bytes - bytes }
    }

    const fn share(self, divisor: u64) -> Self {
        Self { messages: self.messages / divisor, bytes: self.bytes / divisor }
    }

    const fn exceeds(self, limit: Self) -> bool {
        self.messages > limit.messages || self.bytes > limit.bytes
    }
}

impl Queue {
    /// Resets the count of readings that arrived during an outage. Otherwise the readings of an earlier
    /// outage would make the collection ask for room.
    pub fn begin_outage(&mut self) {
        if let Some(collection) = self.role.collection_mut() {
            collection.outage.arrived = Amount::default();
        }
    }

    pub fn is_half_full(&self) -> bool {
        Amount { messages: self.messages.into(), bytes: self.bytes }.exceeds(self.bounds_amount().share(2))
    }

    /// Counts a message that arrives during an outage. False when even the overdraft has no room for it.
    pub fn admit_in_outage(&mut self, context: &mut QueueContext<'_>, held: &Held) -> bool {
        context.agenda.has_missed_flush = true;
        let bounds = self.bounds_amount();
        let overdrawn = Amount {
            messages: bounds.messages + bounds.messages / 2,
            bytes: bounds.bytes + context.policy.flash_quota_bytes / OVERDRAFT_SHARE,
        };
        let has_room = !Amount { messages: self.messages.into(), bytes: self.bytes }.exceeds(overdrawn);

        if let Some(collection) = self.role.collection_mut() {
            let outage = &mut collection.outage;
            outage.arrived = outage.arrived.with(held.charge() as u64);
            outage.refused.extend((!has_room).then(|| Box::from(&*held.message.address)));
        }
        has_room
    }

    /// True when it is time for [`Queue::drop_unwritten`]. The next time comes only after further readings.
    pub fn ask_for_room(&mut self) -> bool {
        let (is_over, worthwhile) = (self.is_over(), self.bounds_amount().share(DROP_SHARE));
        let Some(collection) = self.role.collection_mut() else { return false };
        let is_due = is_over && collection.outage.arrived.exceeds(worthwhile);
        if is_due {
            collection.outage.arrived = Amount::default();
        }
        is_due
    }

    /// Notes how far a collection's readings have rows.
    pub fn note_written_readings(&mut self) {
        let Some(collection) = self.role.collection_mut() else { return };
        let has_row =
            |entry: &&Entry| entry.is_durable(self.durable) && entry.held.stage.get() == Stage::Written;
        if let Some(last) = self.waiting.readings().iter().rfind(has_row) {
            collection.outage.written_end = collection.outage.written_end.max(last.order + 1);
        }
    }

    /// Drops the oldest readings without rows before the sequence `end`, with receipts, until there is room. It spares
    /// the `newest` of each series, in ascending order, as far as they fit half of the room. Returns the sequences
    /// that it has dropped.
    pub fn drop_unwritten(&mut self, context: &mut QueueContext<'_>, end: u64, newest: &[u64]) -> Vec<u64> {
        self.note_written_readings();
        let Some(collection) = self.collection() else { return Vec::new() };
        // The last reading stays, so that a flush can end behind the dropped ones.
        let end = end.min(collection.next.saturating_sub(1));
        let written = self.readings_before(collection.outage.written_end);
        let room = self.room_beside(Amount::of(self.waiting.readings().range(..written)));

        let unwritten = self.waiting.readings_mut().split_off(written);
        let mut left = Amount::of(unwritten.iter());
        let mut spared = Amount::default();
        let mut dropped = Vec::new();
        for entry in unwritten {
            let is_spared = newest.binary_search(&entry.order).is_ok()
                && !spared.with(entry.charge()).exceeds(room.share(2));
            if is_spared {
                spared = spared.with(entry.charge());
            }
            if is_spared || entry.order >= end || !left.exceeds(room) {
                self.waiting.readings_mut().push_back(entry);
            } else {
                left = left.without(entry.charge());
                dropped.push(entry);
            }
        }

        if let Some((collection, last)) = self.role.collection_mut().zip(dropped.last()) {
            collection.outage.dropped_end = collection.outage.dropped_end.max(last.order + 1);
        }
        let lose = |entry: Entry| {
            self.discharge(&entry);
            if entry.is_durable(self.durable) {
                context.ledger.withhold_acknowledgement(&entry.held);
            }
            self.lose(context, &entry, LossReason::QueueBound);
            entry.order
        };
        dropped.into_iter().map(lose).collect()
    }

    /// What a drop leaves of the readings without rows.
    fn room_beside(&self, written: Amount) -> Amount {
        let room = |bound: u64, written: u64| {
            bound.saturating_sub(written).max(bound / UNWRITTEN_SHARE) - bound / DROP_SHARE
        };
        let bounds = self.bounds_amount();
        Amount { messages: room(bounds.messages, written.messages), bytes: room(bounds.bytes, written.bytes) }
    }

    fn bounds_amount(&self) -> Amount {
        Amount { messages: self.bounds.messages_max.into(), bytes: self.bounds.bytes_max }
    }
}
