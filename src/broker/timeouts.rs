//! What the rooms do as time passes, and when that is next.

use super::Broker;
use super::mutation::{Mutation, is_made};
use super::queue::Queue;
use super::terms::queue::QueueIndex;
use crate::invariant::Sure;
use crate::time::{Mono, Now};

impl Broker {
    /// When [`Broker::handle_timeout`] or [`Broker::close_batch`] has something to do, if nothing else happens.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Mono> {
        let all = [
            self.ledger.deadline(),
            self.sessions.expiry_at,
            self.agenda.deadline(),
            self.wills.due_at,
            self.retained.next_expiry(),
            self.gauges().backlog_deadline(),
            (!self.sessions.replays.is_empty() || self.routing.has_leftovers()).then_some(Mono(0)),
        ];
        all.into_iter().flatten().min()
    }

    /// Time passed: sessions may expire, wills and messages come due.
    pub fn handle_timeout(&mut self, now: Now) {
        if self.sessions.expiry_at.is_some_and(|at| at <= now.mono) {
            self.session_room(now).expire_sessions();
        }
        if self.wills.due_at.is_some_and(|at| at <= now.mono) {
            self.session_room(now).find_due_wills();
        }
        self.expire_retained(now);
        self.settle_deferred(now);
        self.look_at_queues(now);
        self.backlog_room(now).tend_backlog();
        self.session_room(now).continue_replay();
        self.named_room(now).sweep_bindings();
        self.bury_dead(now);
    }

    /// Forgets the last known values that have expired.
    fn expire_retained(&mut self, now: Now) {
        while let Some(address) = self.retained.expired(now.mono) {
            let Some(old) = self.retained.remove(&address).sure("an expiry has its value") else { return };
            self.unretain(now.mono, &old);
        }
    }

    fn settle_deferred(&mut self, now: Now) {
        while let Some((index, tag, settlement)) = self.agenda.deferred.pop_due(now.mono) {
            self.settle_deliveries(now, std::iter::once((index, tag)), settlement);
        }
    }

    /// Looks at the queues in which something may have come due.
    fn look_at_queues(&mut self, now: Now) {
        while let Some(index) = self.agenda.pop_timer(now.mono) {
            self.look_at_queue(now, index);
        }
        self.bury_dead(now);
    }

    fn look_at_queue(&mut self, now: Now, index: QueueIndex) {
        let (queues, mut turn) = self.turn(now);
        let Some(queue) = queues.live_mut(index) else { return };
        queue.look_at = None;
        match queue.named().map(|named| (named.unused_until(), named.delays)) {
            None if is_made(Mutation::KeepExpired) => return,
            None => {
                queue.expire_waiting(&mut turn);
                return queue.sift_expired(&mut turn);
            }
            Some((unused_until, _)) if unused_until <= now.mono => {
                self.named_room(now).end_queue(index);
                return;
            }
            Some((_, Some(exchange))) => self.route_due(now, index, exchange),
            Some((_, None)) => queue.expire_heads(&mut turn, true),
        }
        self.with_queue(now, index, Queue::await_expiry);
    }
}
