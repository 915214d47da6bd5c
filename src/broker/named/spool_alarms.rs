//! Creates, finds, bounds and deletes the alarm queue of a spool.
//!
//! The queue has the name of a segment, so a version that does not know it drains it after a rollback. Its arguments
//! hold the spool's reservation of serial numbers as a mark. Such a version may put readings into the queue, but it
//! then makes a new reservation, after which the queue is an ordinary segment.

use gatewayd_base::message::record::{Reader, put_integer};

use super::NamedContext;
use super::spool::slot_names;
use crate::queue::Queue;
use crate::queue::spool::SpoolIndex;
use crate::terms::queue::{QueueBounds, QueueIndex};

impl NamedContext<'_> {
    /// Takes the alarm queue out of the segments of a spool that has just been opened.
    pub(super) fn find_alarm_queue(&mut self, spool: SpoolIndex) {
        let state = self.queues.spool(spool);
        let is_marked = |index: &QueueIndex| {
            let named = self.queues.spool_queue(*index).named();
            named.and_then(|named| Reader::new(&named.options.arguments).integer()) == Some(state.reserved)
        };
        let Some(at) = state.queues.segments.iter().position(is_marked) else { return };

        // Readings need a segment too.
        let set_aside = usize::from(self.queues.set_aside_segment(spool).is_some());
        if state.queues.segments.len() > set_aside + 1 {
            let state = self.queues.spool_mut(spool);
            state.alarms.queue = Some(state.queues.segments.remove(at));
        }
    }

    /// Finds or creates the alarm queue. `None` while the segments of an earlier version have all names.
    pub(super) fn open_alarm_queue(&mut self, spool: SpoolIndex) -> Option<QueueIndex> {
        if let Some(queue) = self.queues.spool(spool).alarms.queue {
            return Some(queue);
        }
        let name = slot_names(&self.queues.spool_queue(spool.0).name)
            .rfind(|slot| self.queues.named_queue(slot).is_none())?;
        let queue = self.open_spool_queue(&name);
        self.configure_segment(spool, queue);

        let alarms = &mut self.queues.spool_mut(spool).alarms;
        alarms.queue = Some(queue);
        alarms.is_new = true;
        self.mark_alarm_queue(spool);
        Some(queue)
    }

    pub(super) fn mark_alarm_queue(&mut self, spool: SpoolIndex) {
        let state = self.queues.spool(spool);
        let Some(queue) = state.alarms.queue else { return };
        let mut mark = Vec::new();
        put_integer(&mut mark, state.reserved);
        self.write_arguments(queue, mark);
    }

    pub(super) fn end_unwanted_alarm_queue(&mut self, spool: SpoolIndex) {
        let alarms = &self.queues.spool(spool).alarms;
        let Some(index) = alarms.queue.filter(|_| !alarms.is_wanted) else { return };
        let Queue { messages: 0, dropped, .. } = *self.queues.spool_queue(index) else { return };
        let state = self.queues.spool_mut(spool);
        state.dropped_by_ended += dropped;
        state.alarms.queue = None;
        self.end_queue(index);
    }

    /// Drops alarms while the spool is over its `bounds` and they are its oldest messages, unless they are preferred.
    /// Returns what the remaining ones leave to the segments.
    pub(super) fn keep_alarm_bounds(&mut self, spool: SpoolIndex, bounds: QueueBounds) -> QueueBounds {
        let Some(index) = self.queues.spool(spool).alarms.queue else { return bounds };
        self.queues.spool_queue_mut(index).bounds = bounds;
        loop {
            self.queues.act(index, &mut self.context, Queue::keep_bounds);
            // A queue that is still over its bounds waits for a read.
            if self.queues.spool_queue(index).is_over() || !self.is_alarm_next_to_drop(spool, index, bounds) {
                break;
            }
            let queue = self.queues.spool_queue_mut(index);
            queue.bounds.messages_max = queue.messages - 1;
        }

        let queue = self.queues.spool_queue(index);
        let owed = queue.owed_drops();
        QueueBounds {
            messages_max: bounds.messages_max.saturating_sub(queue.messages.min(queue.bounds.messages_max)),
            bytes_max: bounds.bytes_max.saturating_sub(queue.bytes.saturating_sub(owed.bytes)),
            ..bounds
        }
    }

    fn is_alarm_next_to_drop(&self, spool: SpoolIndex, alarms: QueueIndex, bounds: QueueBounds) -> bool {
        let Some(alarm) = self.queues.spool_queue(alarms).next_in_spool() else { return false };
        let (messages, bytes) = self.queues.spool_load(spool);
        if messages <= u64::from(bounds.messages_max) && bytes <= bounds.bytes_max {
            return false;
        }
        // The share keeps a flapping alarm from pushing out all that no collection has.
        let queue = self.queues.spool_queue(alarms);
        let is_within_share =
            queue.messages <= bounds.messages_max / 2 && queue.bytes <= bounds.bytes_max / 2;
        if self.queues.spool(spool).alarms.is_preferred && is_within_share {
            return false;
        }
        let mut segments = self.queues.spool_queues(spool).segments.iter();
        let reading = segments.find_map(|segment| self.queues.spool_queue(*segment).next_in_spool());
        reading.is_none_or(|reading| alarm.is_before(reading))
    }
}
