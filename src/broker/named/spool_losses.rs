//! Opens the account of a spool, and notes in it what enters.

use gatewayd_base::message::Message;
use gatewayd_base::random::Random;

use super::NamedContext;
use crate::context::loss_spans::LossSpans;
use crate::queue::spool::{SpoolIndex, SpoolPlan};

/// How a message comes into a spool.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Entrance {
    /// By one of its filters, at the moment at which the collections take it too.
    Routed { is_awaited: bool },
    /// From the uplink, which may have it from any queue and any time.
    Added,
}

impl NamedContext<'_> {
    pub(super) fn open_account(&mut self, spool: SpoolIndex, random: u64) {
        let now = self.context.now;
        let restore_mark = self.context.losses.restore_mark;
        let reserved = self.queues.spool(spool).reserved;
        let parked = self.queues.parked_messages(spool);
        self.update_account(spool, |spans| {
            let is_new = spans.account.state_id == 0 || spans.account.restore_mark != restore_mark;
            if is_new {
                // A board may draw the same random number at two starts.
                spans.account.state_id =
                    Random::new(random ^ now.wall.0 ^ spans.account.state_id).next().max(1);
                spans.account.restore_mark = restore_mark;
            }
            let restarts =
                is_new || spans.account.reserved != reserved || spans.account.parked_messages < parked;
            if restarts {
                spans.restart_account(now);
                spans.account.reserved = reserved;
                spans.account.lose_parked();
                spans.account.parked_messages = parked;
                spans.account.parked_reports = 0;
            }
            spans.follow_clock(now) || restarts
        });
    }

    pub(super) fn account_for_plan(&mut self, spool: SpoolIndex, plan: Option<&SpoolPlan>) {
        let now = self.context.now;
        let new = (plan.is_none(), plan.is_some_and(|plan| plan.flush_interval.is_some()));
        self.update_account(spool, |spans| {
            let old = (spans.account.is_suspended, spans.account.has_sync_interval);
            if spans.account.is_suspended && plan.is_some() {
                spans.restart_account(now);
            }
            (spans.account.is_suspended, spans.account.has_sync_interval) = new;
            old != new
        });
    }

    /// Notes a message that enters a segment. Its arrival is a doubt unless a backfill could make up for it.
    pub(super) fn account_for_entry(&mut self, spool: SpoolIndex, message: &Message, entrance: Entrance) {
        let now = self.context.now;
        self.update_account(spool, |spans| {
            let doubts = &mut spans.account.doubts;
            let is_doubtful =
                doubts.has_backfill() && (entrance == Entrance::Added || !doubts.covers(message));
            let has_new_lease = is_doubtful && doubts.add(message.received_at, message.received_at);
            spans.account.note_trusted_time(now) || has_new_lease
        });
    }

    /// Has the account written if `change` answers true.
    pub fn update_account(&mut self, spool: SpoolIndex, change: impl FnOnce(&mut LossSpans) -> bool) {
        let head = &self.queues.spool_queue(spool.0).name;
        if let Some((spans, records)) = self.context.losses.spans.of_head(head)
            && change(spans)
        {
            self.context.ledger.touch_all_soon(self.context.now.mono, records);
        }
    }
}
