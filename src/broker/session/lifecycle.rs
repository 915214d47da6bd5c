//! Opening, resuming, taking over and ending a session.
//!
//! A session belongs to the client identifier, not to the connection; the newest connection wins.
//! [MQTT-3.1.4-2]

use gatewayd_base::ids::{ConnectionId, QueueId};

use super::SessionContext;
use crate::context::event::{Event, Opened};
use crate::ledger::Urgency;
use crate::ledger::gate::Gate;
use crate::ledger::rows::RecordKey;
use crate::queue::entry::Flight;
use crate::queue::session::{Attached, Session};
use crate::queue::{Ending, Queue, Role};
use crate::terms::queue::QueueIndex;
use crate::terms::subscription::{SessionRefused, SessionTerms};

impl SessionContext<'_> {
    pub fn open_session(
        &mut self,
        name: &str,
        terms: SessionTerms,
        connection: ConnectionId,
    ) -> Result<Opened, SessionRefused> {
        let now = self.context.now;
        let mut gate = Gate::Open;
        self.expire_if_due(name);
        let replaces = self
            .queues
            .sessions
            .get(name)
            .is_some_and(|index| self.queues.get(*index).is_some_and(|queue| queue.durable));
        if let Some(index) = self.queues.sessions.get(name).copied() {
            self.displace(index);
            // Displacing ends a session that does not outlive its connection.
            if self.queues.sessions.contains_key(name) {
                if !terms.clean_start {
                    return Ok(self.resume(index, connection, terms.expiry_s));
                }
                self.end(index, Ending::Discarded, Urgency::Now);
            }
        }
        if let Some(batch) = self.sessions.ended.get(name) {
            // The last session's end is not on flash yet: a cut now would bring it back.
            gate = Gate::Batch(*batch);
            self.context.ledger.request_commit(now.mono, Urgency::Now);
        }
        if !replaces && !self.has_room_for_session(terms) {
            return Err(SessionRefused::TooMany);
        }
        let id = self.context.ledger.queue_id();
        let durable = terms.expiry_s > 0;
        let mut session = Session::new(terms.expiry_s);
        session.owner = Some(connection);
        let queue = self.queues.insert(Queue::new(
            id,
            name.into(),
            durable,
            self.context.policy.bounds_of(name),
            Role::Session(session),
        ));
        if durable {
            gate = queue.write_record(now.mono, self.context.ledger);
        }
        Ok(Opened { queue: queue.index, id, present: false, gate })
    }

    pub fn attach(&mut self, index: QueueIndex, connection: ConnectionId, credit_max: u32) {
        let Some(session) = self.queues.get_mut(index).and_then(|queue| queue.role.session_mut()) else {
            return;
        };
        if session.owner != Some(connection) || session.consumer.is_some() {
            return;
        }
        session.consumer = Some(Attached { connection, credit_max, blocked: false });
        session.hands_on_copies = false;
        self.queues.act(index, &mut self.context, |queue, context| {
            queue.count_in_flight(context.in_flight);
            queue.redeliver(context, connection);
        });
        self.on_member_attached(index);
        self.queues.act(index, &mut self.context, Queue::dispatch);
    }

    pub fn detach(&mut self, index: QueueIndex, connection: ConnectionId) {
        let now = self.context.now;
        // After a takeover the session is another connection's, or gone.
        let Some(queue) = self.queues.get_mut(index).filter(|queue| queue.owner() == Some(connection)) else {
            return;
        };
        queue.uncount_in_flight(self.context.in_flight);
        let Some(session) = queue.role.sure_session() else { return };
        session.owner = None;
        session.consumer = None;
        if !queue.durable || session.expiry_s == 0 {
            self.end(index, Ending::Discarded, Urgency::Now);
            return;
        }
        for in_flight in &mut queue.in_flight {
            if matches!(in_flight.flight, Flight::Sent(_)) {
                in_flight.flight = Flight::Unsent;
                in_flight.entry.redelivered = true;
            }
        }
        session.detached = Some(self.context.ages.timeline.stamp(now));
        self.context.ledger.touch_soon(now.mono, RecordKey::Session(queue.id));
        queue.unload_entries(|_| true);
        queue.unload(self.context.usage());
        if let Some(expiry) = self.expiry_of(index) {
            self.expire_in(expiry);
        }
        self.on_member_detached(index);
    }

    /// Ends a session and its connection at an operator's wish.
    pub fn remove(&mut self, name: &str) {
        let Some(index) = self.queues.sessions.get(name).copied() else { return };
        self.displace(index);
        // Displacing ends a session that does not outlive its connection.
        if self.queues.sessions.contains_key(name) {
            self.end(index, Ending::Discarded, Urgency::Now);
        }
    }

    /// Displaces the session's present connection. A clean session ends with it.
    pub fn displace(&mut self, index: QueueIndex) {
        if let Some(connection) = self.queues.get(index).and_then(|queue| queue.owner()) {
            self.context.events.push_back(Event::Displaced { connection });
            self.detach(index, connection);
        }
    }

    fn resume(&mut self, index: QueueIndex, connection: ConnectionId, expiry_s: u32) -> Opened {
        let Some(queue) = self.queues.live_mut(index) else {
            return Opened { queue: index, id: QueueId(0), present: false, gate: Gate::Open };
        };
        if let Some(session) = queue.role.sure_session() {
            session.owner = Some(connection);
            session.detached = None;
            session.expiry_s = expiry_s;
        }
        let id = queue.id;
        let name = queue.name.clone();
        let gate = Gate::Batch(queue.record_batch);
        // That the session is connected decides about the duplicate mark after a restart; nothing waits for
        // it.
        self.context.ledger.touch_soon(self.context.now.mono, RecordKey::Session(id));
        self.cancel_delayed_will(&name);
        Opened { queue: index, id, present: true, gate }
    }
}
