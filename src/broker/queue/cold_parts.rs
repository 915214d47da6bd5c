//! How a queue's parts of chunks change: it asks for rows, settles them, or loses them unread.

use std::rc::Rc;

use gatewayd_base::invariant::Sure;

use super::Queue;
use super::cold::ChunkRef;
use crate::context::QueueContext;
use crate::context::chunks::Backlog;
use crate::ledger::held::Held;
use crate::ledger::rows::RecordKey;
use crate::ledger::summary::Chunk;
use crate::terms::counters::LossReason;

impl Queue {
    /// Puts the queue in line for rows, if it runs low and they are needed. `short`: memory is short.
    pub fn want_rows(&mut self, backlog: &mut Backlog, short: bool) {
        if self.cold.as_ref().is_none_or(|cold| cold.queued) || self.log().is_some() {
            return;
        }
        if short && self.named().is_some_and(|named| !named.dead.is_empty() && named.consumers.is_empty()) {
            // The rows would only die and wait in memory.
            return;
        }
        let takes = self.named().map_or_else(
            || self.consumer().is_some_and(|consumer| !consumer.blocked) && (!short || self.credit() > 0),
            |named| !named.consumers.is_empty(),
        );
        let feeds_taker = || takes && (!short || self.awaits_rows());
        let wanted = self.cold.as_ref().is_some_and(|cold| cold.needed || cold.is_front_due) || feeds_taker();
        let sifts = self.cold.as_ref().is_some_and(|cold| cold.expiring || cold.lending);
        let runs_low = || wanted && self.level_running_low().is_some();
        let needs_read = sifts || runs_low();
        if !needs_read {
            return;
        }
        if let Some(cold) = &mut self.cold {
            cold.queued = true;
        }
        backlog.wanted.push_back((self.index, self.id));
    }

    pub fn ask_for_rows(&mut self, context: &mut QueueContext<'_>) {
        self.want_rows(context.backlog, context.is_memory_short());
    }

    /// Moves the entries before a level's first chunk to its ready list.
    pub fn advance(&mut self, level: u8) {
        let Some(mut region) = self.cold.as_mut().and_then(|cold| cold.regions.remove(&level)) else {
            return;
        };
        let Some(list) = self.level_mut(level).sure("the queue has this level") else { return };
        let over = region.advance(list);
        let Some(cold) = self.cold.as_mut().sure("the queue has cold rows") else { return };
        if !over {
            cold.regions.insert(level, region);
        }
        if cold.is_over() {
            self.cold = None;
        }
    }

    /// Settles a message that was read back from a chunk.
    pub fn settle_cold(&mut self, context: &mut QueueContext<'_>, held: &Held) {
        let Some(chunk) = held.chunk().sure("a cold message has its chunk") else { return };
        if let Some(cold) = &mut self.cold {
            cold.leave_open(chunk.number, held);
        }
        self.part_changed(context, &chunk);
    }

    /// Records that the queue has less of a chunk than before, perhaps nothing.
    pub fn part_changed(&mut self, context: &mut QueueContext<'_>, chunk: &Rc<Chunk>) {
        context.ledger.touch_part(context.now.mono, self.index, chunk.number);
        let by = context.ledger.open_batch();
        if self.cold.as_ref().is_none_or(|cold| cold.is_done_with(chunk.number)) {
            context.backlog.settle(chunk, self.id, by);
            chunk.forget_former_takers();
        }
        let Some(cold) = &self.cold else { return };
        if cold.open.is_empty() && cold.messages() == 0 {
            context.ledger.touch_soon(context.now.mono, RecordKey::Cold(self.id));
        }
        if cold.is_over() {
            self.cold = None;
        }
    }

    /// Takes the unread messages of a part off the queue's account.
    pub fn discharge_part(&mut self, part: &ChunkRef) {
        self.messages = self.messages.saturating_sub(part.messages);
        self.bytes = self.bytes.saturating_sub(part.bytes);
        if let Some(named) = self.role.named_mut() {
            named.ready_bytes = named.ready_bytes.saturating_sub(part.bytes);
        }
    }

    /// Counts a part that was taken out of its region as lost.
    pub fn lose_part(&mut self, context: &mut QueueContext<'_>, part: &ChunkRef, reason: LossReason) {
        self.discharge_part(part);
        self.count_lost(context, reason, part.run());
        self.part_changed(context, &part.chunk);
    }

    /// The level whose first chunk is the oldest.
    pub fn oldest_level(&self) -> Option<u8> {
        let cold = self.cold.as_ref()?;
        let fronts = cold.regions.iter().filter_map(|(level, region)| Some((region.front()?.next(), *level)));
        fronts.min().map(|(_, level)| level)
    }

    /// Loses the oldest chunk of the queue, unread. False when there is none.
    pub fn lose_front(&mut self, context: &mut QueueContext<'_>, reason: LossReason) -> bool {
        let Some(level) = self.oldest_level() else { return false };
        let part = self.cold.as_mut().and_then(|cold| cold.pop_chunk(level));
        let Some(part) = part.sure("the level has a chunk") else { return false };
        self.lose_part(context, &part, reason);
        self.advance(level);
        true
    }

    /// Relieves a queue that is over its bounds and whose oldest messages are cold. If the excess is at least
    /// the first chunk, that chunk is lost unread. Otherwise rows are read back, so that no more go than have
    /// to. True when something was lost.
    pub fn shed(&mut self, context: &mut QueueContext<'_>) -> bool {
        let Some(level) = self.oldest_level() else { return false };
        let front = self.cold.as_ref().and_then(|cold| cold.regions.get(&level)?.front());
        let Some(front) = front.sure("the level has a chunk") else { return false };
        let over = self.messages.saturating_sub(self.bounds.messages_max);
        let over_bytes = self.bytes.saturating_sub(self.bounds.bytes_max);
        if over >= front.messages || over_bytes >= front.bytes {
            return self.lose_front(context, LossReason::QueueBound);
        }
        self.need_rows(context.backlog, context.is_memory_short());
        false
    }

    /// Gives up the parts of all chunks, for a queue that has ended.
    pub fn forget_cold(&self, context: &mut QueueContext<'_>) {
        let Some(cold) = &self.cold else { return };
        context.ledger.touch_soon(context.now.mono, RecordKey::Cold(self.id));
        let by = context.ledger.open_batch();
        let open = cold.open.values().map(|open| &open.chunk);
        let chunks: Vec<_> = cold.chunks().map(|part| &part.chunk).chain(open).map(Rc::clone).collect();
        for chunk in chunks {
            context.backlog.settle(&chunk, self.id, by);
            chunk.forget_former_takers();
        }
    }

    /// Asks for rows even if the queue has no consumer.
    pub fn need_rows(&mut self, backlog: &mut Backlog, short: bool) {
        if let Some(cold) = &mut self.cold {
            cold.needed = true;
            self.want_rows(backlog, short);
        }
    }
}
