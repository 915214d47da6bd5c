//! Which drops of a spool's queues make a loss span, and how they enter its account.

use gatewayd_base::message::rank::is_resent;
use gatewayd_base::time::Wall;

use super::Queue;
use super::entry::Entry;
use super::spool::REPLAY_SUFFIX;
use crate::context::QueueContext;
use crate::context::account::{Debt, Share, Shares};
use crate::context::arrival_set::ArrivalSet;
use crate::context::grades::DropCause;
use crate::context::loss_spans::{LossSpan, SpanCause};
use crate::context::receipt::LostRun;
use crate::terms::counters::LossReason;

impl Queue {
    pub fn is_replay_queue(&self) -> bool {
        self.is_of_spool() && self.name.ends_with(REPLAY_SUFFIX)
    }

    /// True for the queues of a spool that hold published messages: its segments and its alarm queue.
    pub fn is_accounted(&self) -> bool {
        self.is_of_spool() && self.name.contains('/') && !self.is_replay_queue()
    }

    /// True for a segment of a spool, even before the spool is opened. Its alarm queue has a mark in its arguments.
    pub fn is_segment(&self) -> bool {
        self.is_accounted() && self.named().is_some_and(|named| named.options.arguments.is_empty())
    }

    /// When these entries and the queue's unread messages have arrived. Moved messages and steps of the clock break the
    /// order of a queue, so it looks at all.
    pub fn arrivals<'q>(&self, entries: impl Iterator<Item = &'q Entry>) -> ArrivalSet<1> {
        // The original of a retained value that is sent again has been accounted for.
        let messages = entries.map(|entry| &entry.held.message).filter(|message| !is_resent(message));
        let read =
            messages.map(|message| (message.received_at, message.received_at, message.received_trusted));
        let chunks = self.waiting.parts().map(|part| &part.chunk);
        let unread = chunks.map(|chunk| (chunk.first_received_at, chunk.last_received_at, chunk.trusted));

        let mut arrivals = ArrivalSet::default();
        let (mut earliest, mut latest) = (Wall(u64::MAX), Wall(0));
        for (first, last, is_trusted) in read.chain(unread) {
            if is_trusted {
                (earliest, latest) = (earliest.min(first).min(last), latest.max(first).max(last));
            } else {
                arrivals.has_estimates = true;
            }
        }
        if earliest <= latest {
            arrivals.add(earliest, latest);
        }
        arrivals
    }

    pub(super) fn account_for_loss(
        &self,
        context: &mut QueueContext<'_>,
        reason: LossReason,
        cause: DropCause,
        run: LostRun,
    ) {
        if self.collection().is_some() {
            let records = context
                .losses
                .spans
                .edit_all(|spans| spans.doubt_arrivals(&self.name, run.first.1, run.last.1));
            context.ledger.touch_all_soon(context.now.mono, records);
        } else if self.is_accounted() || self.is_replay_queue() {
            self.note_spool_loss(context, reason, cause, run);
        }
    }

    fn note_spool_loss(
        &self,
        context: &mut QueueContext<'_>,
        reason: LossReason,
        cause: DropCause,
        run: LostRun,
    ) {
        let now = context.now;
        let had_spans = context.losses.spans.get(&self.name).is_some();
        let spans = context.edit_loss_spans(&self.name);
        if !had_spans {
            // The first start after an upgrade may drop messages before the spool is opened.
            spans.receipted = run.messages;
        }
        let share = Share::of(&self.name, reason, run);
        spans.account.unreported.add(&share);

        let mut arrivals = ArrivalSet::of(share.first, share.last, run.is_estimated);
        // Of a lost chunk, not even the kind of its times is known.
        arrivals.has_estimates |= reason == LossReason::Damage && spans.account.untrusted.is_some();
        let is_asked_for = cause == DropCause::Lifetime;
        let (cause, arrivals) = match reason {
            // A replayed reading is a copy, and bears the time of its measurement.
            _ if self.is_replay_queue() => (SpanCause::Replay, ArrivalSet::default()),
            // Dropped alarms get no span, since no stored reading makes up for them.
            _ if !self.is_segment() => return spans.account.add_lost(now, arrivals),
            LossReason::QueueBound | LossReason::MemoryBound | LossReason::FlashQuota => {
                (SpanCause::Size, arrivals)
            }
            _ => (SpanCause::Other, arrivals),
        };
        let mut span = LossSpan::new(cause, share.first, share.last, run.messages);
        span.debt = Debt {
            arrivals: spans.account.dated(now, arrivals),
            is_provable: !spans.account.doubts.concern(share.first, share.last),
            shares: Shares(vec![share]),
            ..Debt::default()
        };
        if cause == SpanCause::Size && !span.debt.is_provable && spans.account.doubts.has_backfill() {
            // The doubt is about these messages alone, so the backfill can still prove the others of their span.
            span.debt.doubted_arrivals.add_all(&span.debt.arrivals);
            span.debt =
                Debt { is_provable: true, doubted: run.messages, shares: Shares::default(), ..span.debt };
        } else if cause == SpanCause::Other && is_asked_for {
            span.mark_asked_for();
        }
        spans.add_drop(self.id, span);
    }

    /// Notes that the waiting messages are about to be purged.
    pub fn account_for_purge(&self, context: &mut QueueContext<'_>) {
        let now = context.now;
        if self.has_waiting() && self.is_accounted() {
            context.edit_loss_spans(&self.name).account.add_lost(now, self.arrivals(self.waiting.entries()));
        } else if self.has_waiting() && self.is_replay_queue() {
            context.edit_loss_spans(&self.name).doubt_backfill();
        }
    }
}
