//! A session's subscriptions: their place in the topic index, and what they are charged.

use gatewayd_base::invariant::Sure;

use super::SessionContext;
use crate::ledger::gate::Gate;
use crate::mutation::{Mutation, is_injected};
use crate::queue::session::FilterUsage;
use crate::routing::exchange::share_code;
use crate::routing::topic_index::mqtt_levels;
use crate::terms::queue::QueueIndex;
use crate::terms::subscription::{Replay, SubscribeOptions, is_system, shared_filter};

impl SessionContext<'_> {
    pub fn subscribe(
        &mut self,
        index: QueueIndex,
        filter: &str,
        options: SubscribeOptions,
        replay: Replay,
    ) -> Gate {
        let Some(session) = self.queues.live_session(index) else { return Gate::Open };
        let old = session.subscriptions.insert(filter.into(), options);
        let changed = old != Some(options);
        if old.is_none() {
            self.charge_filter(index, filter);
        }
        self.index_filter(index, filter, options);
        let mut gate = if changed { self.write_subscriptions(index) } else { self.queues.record_gate(index) };
        if is_injected(Mutation::SubscribeBeforeKept) {
            gate = Gate::Open;
        }
        let replays_as_new = replay == Replay::IfNew && old.is_none();
        if shared_filter(filter).is_some() {
            if old.is_none() && self.queues.get(index).is_some_and(|queue| queue.consumer().is_some()) {
                self.on_member_joined(index, filter);
            }
        } else if replay == Replay::Always || replays_as_new {
            self.replay_retained(index, filter);
            if is_system(filter)
                && let Some(queue) = self.queues.live(index)
            {
                self.figure_subscribers.add_newcomer(index, queue.id, filter);
            }
        }
        gate
    }

    pub fn unsubscribe(&mut self, index: QueueIndex, filter: &str) -> (Gate, bool) {
        self.touch_replays(index);
        let removed =
            self.queues.live_session(index).and_then(|session| session.subscriptions.remove(filter));
        if removed.is_none() {
            return (self.queues.record_gate(index), false);
        }
        self.note_former_share(index, filter);
        self.unindex_filter(index, filter);
        self.refund_filter(index, filter);
        self.forget_paused_replay(index, filter);
        (self.write_subscriptions(index), true)
    }

    fn write_subscriptions(&mut self, index: QueueIndex) -> Gate {
        let gate = self.queues.write_record(index, &mut self.context);
        if let Some(batch) = gate.batch() {
            self.context.ledger.definitions_batch = batch;
        }
        gate
    }

    fn note_former_share(&mut self, index: QueueIndex, filter: &str) -> Option<()> {
        let shares = &self.sessions.shares;
        let number = *shares.numbers.get(filter)?;
        let session = self.queues.live_mut(index).filter(|queue| queue.messages > 0)?.role.sure_session()?;
        session.former_shares.retain(|former| shares.shares.contains_key(former));
        session.former_shares.insert(number);
        Some(())
    }

    /// Puts a subscription into the index. `filter` is valid.
    pub fn index_filter(&mut self, index: QueueIndex, filter: &str, options: SubscribeOptions) {
        let Some(inner) = shared_filter(filter) else {
            self.routing.index.insert(mqtt_levels(filter), index.0, options);
            return;
        };
        let number = self.sessions.shares.number(filter);
        let Some(share) = self.sessions.shares.shares.get_mut(&number).sure("a number has its share") else {
            return;
        };
        match share.members.iter_mut().find(|(member, _)| *member == index) {
            Some((_, old)) => *old = options,
            None => share.members.push((index, options)),
        }
        self.routing.index.insert(mqtt_levels(inner), share_code(number), SubscribeOptions::default());
    }

    /// Takes a subscription out of the index.
    pub fn unindex_filter(&mut self, index: QueueIndex, filter: &str) {
        let Some(inner) = shared_filter(filter) else {
            self.routing.index.remove(mqtt_levels(filter), index.0);
            return;
        };
        let Some(number) = self.sessions.shares.numbers.get(filter).copied().sure("a member has its share")
        else {
            return;
        };
        let Some(share) = self.sessions.shares.shares.get_mut(&number).sure("a number has its share") else {
            return;
        };
        share.members.retain(|(member, _)| *member != index);
        if share.members.is_empty() {
            self.sessions.shares.shares.remove(&number);
            self.sessions.shares.numbers.remove(filter);
            self.routing.index.remove(mqtt_levels(inner), share_code(number));
        }
    }

    /// Charges a new subscription to its session and to the allowance.
    pub fn charge_filter(&mut self, index: QueueIndex, filter: &str) {
        let more = FilterUsage::of(filter);
        if let Some(session) = self.queues.live_session(index) {
            session.kept.bytes += more.bytes;
            session.kept.levels += more.levels;
        }
        self.allowance.charge(more.bytes);
        self.figure_subscribers.subscriptions += usize::from(is_system(filter));
    }

    /// Refunds the charge of a subscription that ended.
    fn refund_filter(&mut self, index: QueueIndex, filter: &str) {
        let less = FilterUsage::of(filter);
        if let Some(session) = self.queues.live_session(index) {
            session.kept.bytes = session.kept.bytes.saturating_sub(less.bytes);
            session.kept.levels = session.kept.levels.saturating_sub(less.levels);
        }
        self.allowance.refund(less.bytes);
        self.figure_subscribers.subscriptions -= usize::from(is_system(filter));
    }
}
