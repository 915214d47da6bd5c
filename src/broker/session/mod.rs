//! Sessions: opening, resuming, taking over, ending, and what they subscribe to.
//!
//! A session belongs to the client identifier, not to the connection; the newest connection wins. [MQTT-3.1.4-2]

pub(crate) mod acknowledgements;
pub(crate) mod delivery;
pub(crate) mod records;
mod replay;
pub(crate) mod retained;
pub(crate) mod share;
pub(crate) mod shares;
pub(crate) mod state;
mod users;
pub(crate) mod will;
pub(crate) mod wills;

use std::time::Duration;

use super::Broker;
use super::insight::trace::TraceStep;
use super::ledger::Urgency;
use super::ledger::gate::Gate;
use super::ledger::held::TAKER_SHARED;
use super::ledger::rows::RecordKey;
use super::mutation::{Mutation, is_made};
use super::queue::cold::ChunkRef;
use super::queue::entry::Flight;
use super::queue::session::{Attached, Session};
use super::queue::{Queue, Role};
use super::terms::counters::LossReason;
use super::terms::queue::QueueIndex;
use super::terms::subscription::{
    EXPIRY_NEVER, Replay, SessionRefused, SessionTerms, SubscribeOptions, is_system, shared_filter,
};
use super::turn::event::{Event, Opened};
use super::turn::receipt::Run;
use crate::ids::{ConnectionId, QueueId};
use crate::invariant::Sure;
use crate::message::Assurance;
use crate::time::{Mono, Now, Stamp};
use crate::topic::matches_text;

/// No session expires sooner after a start, or the expiry itself when that is shorter: that its client was connected
/// when the power went is written lazily.
const EXPIRY_GRACE: Duration = Duration::from_mins(10);

/// Sessions are looked over for expiry at most this often.
const EXPIRY_PRECISION: Duration = Duration::from_secs(1);

impl Broker {
    /// Opens the session `name` for `connection`: resumes the one that is there, or begins a new one when the terms say
    /// so or when there is none. Messages flow from [`Broker::attach`] on.
    ///
    /// # Errors
    /// When there are too many sessions.
    pub fn open_session(
        &mut self,
        now: Now,
        name: &str,
        terms: SessionTerms,
        connection: ConnectionId,
    ) -> Result<Opened, SessionRefused> {
        let mut gate = Gate::Open;
        self.expire_if_due(now, name);
        let replaces = self
            .queues
            .sessions
            .get(name)
            .is_some_and(|index| self.queue(*index).is_some_and(|queue| queue.durable));
        if let Some(index) = self.queues.sessions.get(name).copied() {
            self.displace(now, index);
            // Displacing ends a session that does not outlive its connection.
            if self.queues.sessions.contains_key(name) {
                if !terms.clean_start {
                    return Ok(self.resume(now, index, connection, terms.expiry_s));
                }
                self.discard(now, index);
                self.end(now, index, Urgency::Now);
            }
        }
        if let Some(batch) = self.sessions.ended.get(name) {
            // The last session's end is not on flash yet: a cut now would bring it back.
            gate = Gate::Batch(*batch);
            self.ledger.want(now.mono, Urgency::Now);
        }
        if !replaces && !self.has_room_for_session(terms) {
            return Err(SessionRefused::TooMany);
        }
        let id = self.ledger.queue_id();
        let durable = terms.expiry_s > 0;
        let mut session = Session::new(terms.expiry_s);
        session.owner = Some(connection);
        let queue = self.queues.insert(Queue::new(
            id,
            name.into(),
            durable,
            self.policy.bounds_of(name),
            Role::Session(session),
        ));
        if durable {
            gate = queue.write_record(now.mono, &mut self.ledger);
        }
        Ok(Opened { queue: queue.index, id, present: false, gate })
    }

    /// How long the operator lets a session wait for its client, at most; `None` is for ever.
    #[must_use]
    pub const fn session_expiry_max(&self) -> Option<Duration> {
        self.policy.session_expiry_max
    }

    /// False when no last known values are kept.
    #[must_use]
    pub const fn retains(&self) -> bool {
        self.policy.retained_max > 0
    }

    /// The client changes how long its session waits for it. A session that ends with its connection stays so.
    pub fn set_session_expiry(&mut self, index: QueueIndex, expiry_s: u32) {
        if let Some(queue) = self.queue_mut(index).filter(|queue| queue.durable)
            && let Some(session) = queue.role.sure_session()
        {
            session.expiry_s = expiry_s;
        }
    }

    /// The subscription identifiers that several, from [`SEVERAL_IDENTIFIERS`](crate::broker::SEVERAL_IDENTIFIERS) on, stands
    /// for: of all subscriptions of a session that match `address` and brought the message.
    pub fn subscription_identifiers<'a>(
        &'a self,
        index: QueueIndex,
        address: &'a str,
        several: u32,
    ) -> impl Iterator<Item = u32> + 'a {
        let subscriptions = self.queue(index).into_iter().flat_map(|queue| queue.subscriptions());
        let with = subscriptions.filter(|(_, options)| options.identifier != 0);
        let matching = with.filter(move |(filter, options)| {
            let shared = shared_filter(filter);
            options.is_meant(shared.is_some(), several) && matches_text(shared.unwrap_or(filter), address)
        });
        matching.map(|(_, options)| options.identifier)
    }

    /// The connection's reply has left: what waited is delivered, first what was in flight before.
    pub fn attach(&mut self, now: Now, index: QueueIndex, connection: ConnectionId, credit_max: u32) {
        let Some(session) = self.queue_mut(index).and_then(|queue| queue.role.session_mut()) else { return };
        if session.owner != Some(connection) || session.consumer.is_some() {
            return;
        }
        session.consumer = Some(Attached { connection, credit_max, blocked: false });
        self.with_queue(now, index, |queue, turn| queue.redeliver(turn, connection));
        self.share_arrives(now, index);
        self.dispatch(now, index);
        self.bury_dead(now);
    }

    /// The connection ended. A clean session ends with it, a kept one waits for its client.
    pub fn detach(&mut self, now: Now, index: QueueIndex, connection: ConnectionId) {
        let boot = self.sessions.boot;
        // After a takeover the session is another connection's, or gone.
        let Some(queue) = self.queue_mut(index).filter(|queue| queue.owner() == Some(connection)) else {
            return;
        };
        let Some(session) = queue.role.sure_session() else { return };
        session.owner = None;
        session.consumer = None;
        if !queue.durable || session.expiry_s == 0 {
            self.discard(now, index);
            self.end(now, index, Urgency::Now);
            return;
        }
        for in_flight in &mut queue.in_flight {
            if matches!(in_flight.flight, Flight::Sent(_)) {
                in_flight.flight = Flight::Unsent;
                in_flight.entry.redelivered = true;
            }
        }
        session.detached = Some(Stamp::new(now, boot));
        let (record, is_cold) = (RecordKey::Session(queue.id), queue.cold.is_some());
        self.ledger.touch_soon(now.mono, record);
        if is_cold {
            self.give_back(index);
        }
        if let Some(expiry) = self.expiry_of(index) {
            self.expire_in(now.mono, expiry);
        }
        self.share_moves_on(now, index);
        self.bury_dead(now);
    }

    /// Subscribes, or changes a subscription, and delivers the last known values that match. [MQTT-3.8.4-3]
    /// The reply waits for the gate. `filter` is valid.
    pub fn subscribe(
        &mut self,
        now: Now,
        index: QueueIndex,
        filter: &str,
        options: SubscribeOptions,
        replay: Replay,
    ) -> Gate {
        let Some(session) = self.queues.live_session(index) else { return Gate::Open };
        let old = session.subscriptions.insert(filter.into(), options);
        let changed = old != Some(options);
        if old.is_none() {
            self.keeps_filter(index, filter);
            self.insight.system_subscriptions += usize::from(is_system(filter));
        }
        self.index_filter(index, filter, options);
        let mut gate = if changed { self.write_record(now, index) } else { self.queue_gate(index) };
        if is_made(Mutation::SubscribeBeforeKept) {
            gate = Gate::Open;
        }
        if shared_filter(filter).is_some() {
            if old.is_none() && self.queue(index).is_some_and(|queue| queue.consumer().is_some()) {
                self.share_is_joined(now, index, filter);
                self.bury_dead(now);
            }
        } else if replay == Replay::Always || replay == Replay::IfNew && old.is_none() {
            self.replay_retained(now, index, filter);
            self.bury_dead(now);
            if is_system(filter) {
                self.want_figures(index, filter);
            }
        }
        gate
    }

    /// Ends a subscription; messages that it brought stay. The reply waits for the gate. False when there was none.
    pub fn unsubscribe(&mut self, now: Now, index: QueueIndex, filter: &str) -> (Gate, bool) {
        if self.queues.live_session(index).and_then(|session| session.subscriptions.remove(filter)).is_none()
        {
            return (self.queue_gate(index), false);
        }
        self.unindex_filter(index, filter);
        self.drops_filter(index, filter);
        self.insight.system_subscriptions -= usize::from(is_system(filter));
        (self.write_record(now, index), true)
    }

    /// How long a session waits for its client: what it asked for, or less where the operator says so.
    fn expiry_of(&self, index: QueueIndex) -> Option<Duration> {
        let asked = match self.queues.live(index)?.session()?.expiry_s {
            EXPIRY_NEVER => None,
            seconds => Some(Duration::from_secs(u64::from(seconds))),
        };
        match (asked, self.policy.session_expiry_max) {
            (Some(asked), Some(most)) => Some(asked.min(most)),
            (asked, most) => asked.or(most),
        }
    }

    /// Notes that a session may expire after this time.
    pub(super) fn expire_in(&mut self, now: Mono, left: Duration) {
        let at = now + left + EXPIRY_PRECISION;
        self.sessions.expiry_at = Some(self.sessions.expiry_at.map_or(at, |old| old.min(at)));
    }

    /// Ends the sessions that were away too long, and finds when to look again.
    pub(super) fn expire_sessions(&mut self, now: Now) {
        self.sessions.expiry_at = None;
        for index in self.queues.durable.values().copied().collect::<Vec<_>>() {
            match self.time_left(now, index) {
                Some(Duration::ZERO) => self.expire(now, index),
                Some(left) => self.expire_in(now.mono, left),
                None => {}
            }
        }
    }

    /// The timer is coarse, so a session is looked at when its client asks for it. [MQTT-3.1.2-23]
    pub fn expire_if_due(&mut self, now: Now, name: &str) {
        if let Some(index) = self.queues.sessions.get(name).copied()
            && self.time_left(now, index) == Some(Duration::ZERO)
        {
            self.expire(now, index);
        }
    }

    /// How much longer a session waits for its client; `None` while it is connected, or for ever.
    fn time_left(&self, now: Now, index: QueueIndex) -> Option<Duration> {
        let detached = self.queues.live(index)?.session()?.detached?;
        let expiry = self.expiry_of(index)?;
        let (boot, boot_began) = (self.sessions.boot, self.sessions.boot_began);
        // The power cut may have come before the note that the client had come back.
        let grace = if detached.boot == boot { Duration::ZERO } else { expiry.min(EXPIRY_GRACE) };
        let left = expiry.saturating_sub(detached.elapsed(now, boot, boot_began));
        Some(left.max(grace.saturating_sub(now.mono.since(boot_began))))
    }

    /// Ends the sessions that the start found and that do not outlive a connection.
    pub(super) fn end_unkept_sessions(&mut self, now: Now) {
        let unkept = |index: &QueueIndex| {
            self.queue(*index).and_then(Queue::session).is_some_and(|session| session.expiry_s == 0)
        };
        for index in self.queues.durable.values().copied().filter(unkept).collect::<Vec<_>>() {
            self.discard(now, index);
            self.end(now, index, Urgency::Lazy(Duration::from_secs(1)));
        }
    }

    fn expire(&mut self, now: Now, index: QueueIndex) {
        let reason = LossReason::SessionExpired;
        self.with_queue(now, index, |queue, turn| {
            for entry in queue.entries().filter(|entry| entry.assurance != Assurance::AtMostOnce) {
                turn.trace(TraceStep::Dropped, &queue.name, &entry.held, reason.name());
                turn.count_lost(
                    &queue.name,
                    queue.kind(),
                    reason,
                    Run::of(&entry.held.message, entry.held.key()),
                );
            }
            for part in queue.cold.iter().flat_map(|cold| cold.chunks()) {
                turn.count_lost(&queue.name, queue.kind(), reason, part.run());
            }
        });
        self.end(now, index, Urgency::Lazy(Duration::from_secs(1)));
    }

    /// Counts what ends with the session by its client's wish.
    fn discard(&mut self, now: Now, index: QueueIndex) {
        let Some(queue) = self.queues.live(index) else { return };
        let owed = queue.owed_copies();
        // What other members of a share might have taken is no wish of this client.
        let parts = queue.cold.iter().flat_map(|cold| cold.chunks());
        let shared = parts.filter(|part| part.flags & TAKER_SHARED != 0);
        let runs: Vec<_> = shared.map(ChunkRef::run).collect();
        self.counters.discarded += owed - runs.iter().map(|run| run.messages).sum::<u64>().min(owed);
        for run in runs {
            self.with_queue(now, index, |queue, turn| {
                queue.count_lost(turn, LossReason::SessionExpired, run)
            });
        }
    }

    /// The session's present connection must go; a clean session ends here.
    fn displace(&mut self, now: Now, index: QueueIndex) {
        if let Some(connection) = self.queue(index).and_then(|queue| queue.owner()) {
            self.events.push_back(Event::Displaced { connection });
            self.detach(now, index, connection);
        }
    }

    fn resume(&mut self, now: Now, index: QueueIndex, connection: ConnectionId, expiry_s: u32) -> Opened {
        let Some(queue) = self.queues.live_mut(index) else {
            return Opened { queue: index, id: QueueId(0), present: false, gate: Gate::Open };
        };
        if let Some(session) = queue.role.sure_session() {
            session.owner = Some(connection);
            session.detached = None;
            session.expiry_s = expiry_s;
        }
        let (id, name, gate) = (queue.id, queue.name.clone(), Gate::Batch(queue.record_batch));
        // That the session is connected decides about the duplicate mark after a restart; nothing waits for it.
        self.ledger.touch_soon(now.mono, RecordKey::Session(id));
        self.will_is_off(now, &name);
        Opened { queue: index, id, present: true, gate }
    }

    /// Ends a session with all it holds.
    pub(super) fn end(&mut self, now: Now, index: QueueIndex, urgency: Urgency) {
        let Some(mut queue) = self.queues.remove(index).sure("the session exists") else { return };
        self.drops_filters(&queue);
        for filter in queue.subscriptions().keys() {
            self.unindex_filter(index, filter);
            self.insight.system_subscriptions -= usize::from(is_system(filter));
        }
        self.share_outlives(now, index, &mut queue);

        self.agenda.awaiting.retain(|(_, at, _)| *at != index);
        if let Some(batch) = queue.end(&mut self.turn(now).1, urgency) {
            self.sessions.ended.insert(queue.name.clone(), batch);
        }
        self.will_is_due(&queue.name);
        self.bury_dead(now);
    }
}
