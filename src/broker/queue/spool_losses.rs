//! Which drops of a spool's queues make a loss span.

use super::Queue;
use super::spool::REPLAY_SUFFIX;
use crate::context::QueueContext;
use crate::context::loss_spans::{LossSpan, SpanCause};
use crate::context::receipt::LostRun;
use crate::terms::counters::LossReason;

impl Queue {
    pub fn is_replay_queue(&self) -> bool {
        self.is_of_spool() && self.name.ends_with(REPLAY_SUFFIX)
    }

    /// True for a segment of a spool, even before the spool is opened. Its alarm queue has a mark in its arguments.
    pub fn is_segment(&self) -> bool {
        self.is_of_spool()
            && self.name.contains('/')
            && !self.is_replay_queue()
            && self.named().is_some_and(|named| named.options.arguments.is_empty())
    }

    /// Dropped alarms and reports get no span, since no stored reading makes up for them.
    pub(super) fn note_loss_span(&self, context: &mut QueueContext<'_>, reason: LossReason, run: LostRun) {
        let cause = match reason {
            _ if self.is_replay_queue() => SpanCause::Replay,
            _ if !self.is_segment() => return,
            LossReason::QueueBound | LossReason::MemoryBound | LossReason::FlashQuota => SpanCause::Size,
            _ => SpanCause::Other,
        };
        let span = LossSpan::new(cause, run.first.1, run.last.1, run.messages);
        let had_spans = context.losses.spans.get(&self.name).is_some();
        let spans = context.edit_loss_spans(&self.name);
        if !had_spans {
            // The first start after an upgrade may drop messages before the spool is opened.
            spans.receipted = run.messages;
        }
        spans.add_drop(self.id, span);
    }
}
