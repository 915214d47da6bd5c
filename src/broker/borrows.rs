//! Builds the contexts: the parts of the broker that a module borrows for one call. A module gets no
//! `Broker`, so its context shows all that it can change.
//!
//! No context routes a message. Dead letters wait on the agenda, and `in_sessions`, `in_named` and
//! `in_backlog` route them when the call is done.

use gatewayd_base::time::Now;

use super::Broker;
use super::backlog::BacklogContext;
use super::backlog::gauges::Gauges;
use super::context::QueueContext;
use super::context::usage::Usage;
use super::named::NamedContext;
use super::queue::Queue;
use super::queue::table::Queues;
use super::session::SessionContext;
use super::terms::queue::QueueIndex;

/// Borrows the fields of a [`QueueContext`] one by one, which leaves the others free. A method would borrow
/// the whole broker.
macro_rules! queue_context {
    ($broker:ident, $now:ident) => {
        QueueContext {
            now: $now,
            policy: &$broker.policy,
            ages: &$broker.ages,
            memory: &$broker.memory,
            ledger: &mut $broker.ledger,
            backlog: &mut $broker.backlog,
            in_flight: &mut $broker.in_flight,
            losses: &mut $broker.losses,
            counters: &mut $broker.counters,
            events: &mut $broker.events,
            agenda: &mut $broker.agenda,
            traces: &mut $broker.insight.traces,
            read_rules: &$broker.read_rules,
        }
    };
}

impl Broker {
    /// The table of queues, and the context in which one of them acts.
    #[inline]
    pub(super) fn queue_context(&mut self, now: Now) -> (&mut Queues, QueueContext<'_>) {
        (&mut self.queues, queue_context!(self, now))
    }

    /// Calls `act` with a queue that cannot be gone, and its context.
    #[inline]
    #[track_caller]
    pub(super) fn with_queue<T>(
        &mut self,
        now: Now,
        index: QueueIndex,
        act: impl FnOnce(&mut Queue, &mut QueueContext<'_>) -> T,
    ) -> Option<T> {
        self.queues.act(index, &mut queue_context!(self, now), act)
    }

    pub(super) fn session_context(&mut self, now: Now) -> SessionContext<'_> {
        SessionContext {
            sessions: &mut self.sessions,
            wills: &mut self.wills,
            retained: &self.retained,
            queues: &mut self.queues,
            routing: &mut self.routing,
            allowance: &mut self.allowance,
            figure_subscribers: &mut self.insight.figure_subscribers,
            context: queue_context!(self, now),
        }
    }

    pub(super) fn named_context(&mut self, now: Now) -> NamedContext<'_> {
        NamedContext {
            queues: &mut self.queues,
            routing: &mut self.routing,
            allowance: &mut self.allowance,
            context: queue_context!(self, now),
        }
    }

    pub(super) fn backlog_context(&mut self, now: Now) -> BacklogContext<'_> {
        BacklogContext {
            queues: &mut self.queues,
            shares: &self.sessions.shares,
            context: queue_context!(self, now),
        }
    }

    #[inline]
    pub(super) fn usage(&self) -> Usage<'_> {
        let Self { policy, memory, ledger, backlog, in_flight, .. } = self;
        Usage { policy, memory, ledger, backlog, in_flight }
    }

    #[inline]
    pub(super) fn gauges(&self) -> Gauges<'_> {
        Gauges { usage: self.usage(), queues: &self.queues }
    }

    pub(super) fn in_sessions<T>(&mut self, now: Now, act: impl FnOnce(&mut SessionContext<'_>) -> T) -> T {
        let outcome = act(&mut self.session_context(now));
        self.route_dead_letters(now);
        outcome
    }

    pub(super) fn in_named<T>(&mut self, now: Now, act: impl FnOnce(&mut NamedContext<'_>) -> T) -> T {
        let outcome = act(&mut self.named_context(now));
        self.route_dead_letters(now);
        outcome
    }

    pub(super) fn in_backlog<T>(&mut self, now: Now, act: impl FnOnce(&mut BacklogContext<'_>) -> T) -> T {
        let outcome = act(&mut self.backlog_context(now));
        self.route_dead_letters(now);
        outcome
    }
}
