//! Redis connections in the gateway: their commands, their deliveries, their replies.

use gatewayd_auth::WriteFault;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::invariant::Sure;
use gatewayd_base::time::Now;
use gatewayd_broker::Delivery;
use gatewayd_codec::redis::ProtocolError;
use gatewayd_protocols::endpoint::Cause;
use gatewayd_protocols::redis::{self, Connection, Context, Next, Publication, Shared};

use crate::connections::Pause;
use crate::machine::Gateway;
use crate::terms::CloseReason;

const SPEAKS_REDIS: &str = "the connection speaks RESP";

/// The gateway's state of Redis' protocol, apart from its connections.
#[derive(Debug, Default)]
pub(crate) struct Redis {
    shared: Shared,
    /// Counts while the deliveries of a Redis client's publish are passed on.
    receivers: Option<Receivers>,
}

/// The Redis subscribers that one message has reached.
#[derive(Debug)]
struct Receivers {
    /// See [`Publication::identity`].
    message: usize,
    subscribers: usize,
    copies: usize,
}

impl Gateway {
    /// Handles the whole commands at the front of `bytes`; returns how many bytes they took.
    pub(super) fn handle_commands(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) -> usize {
        let mut taken = 0;
        let turn = self.begin_turn();
        while let Some(rest) = bytes.get(taken..).filter(|rest| !rest.is_empty()) {
            self.end_turn_if_spent(turn, id);
            let Some(endpoint) = self.connections.live(id) else { return bytes.len() };
            if endpoint.pause != Pause::None || endpoint.blocked {
                break;
            }
            let step = self.with_redis(now, id, |connection, context| connection.handle(context, rest));
            let Some((consumed, next)) = step else { return bytes.len() };
            let is_incomplete = matches!(next, Next::Incomplete { .. });
            taken += consumed;
            self.insight.counters.packets_received += u64::from(consumed > 0);
            self.follow_redis_step(now, id, next);
            if is_incomplete {
                break;
            }
        }
        taken
    }

    #[inline]
    fn follow_redis_step(&mut self, now: Now, id: ConnectionId, next: Next) {
        let Some(endpoint) = self.connections.live(id) else { return };
        match next {
            Next::Continue => {}
            Next::Published(publication) => self.acknowledge_publication(now, id, publication),
            Next::Subscribed => self.system_topics_wanted(now),
            Next::Admitted | Next::LoggedIn => {
                // The connection may have been another user's until now.
                self.services.rules.presence.leave(now, &mut self.broker, id, redis::End::Quit.name());
                self.note_joined(now, id);
            }
            Next::Renamed => {
                let (services, context) = &mut self.lend_to_services(now);
                services.rules.presence.leave(now, context.broker, id, "renamed");
                services.rules.note_joined(context, id);
            }
            Next::LoggedOut => {
                self.services.rules.presence.leave(now, &mut self.broker, id, redis::End::Quit.name());
                self.renew_deadline(id);
            }
            Next::Verify { password } => {
                self.renew_deadline(id);
                self.check_password(now, id, password);
            }
            Next::Incomplete { needed } => endpoint.needed = needed,
            Next::AwaitReplies => endpoint.pause = Pause::Replying,
            Next::Congested => {
                endpoint.pause = Pause::Congested;
                self.congested.push(id);
            }
            Next::End(end) => self.close_redis(now, id, end),
        }
        self.mark_dirty(now, id);
        self.drain(now);
    }

    /// Passes the deliveries of a publish on, and answers it with their number.
    #[inline]
    fn acknowledge_publication(&mut self, now: Now, id: ConnectionId, publication: Publication) {
        self.redis.receivers = Some(Receivers { message: publication.identity, subscribers: 0, copies: 0 });
        self.drain(now);
        let receivers = self.redis.receivers.take().sure("no command is handled while events are passed on");
        let Some(Receivers { subscribers, copies, .. }) = receivers else { return };
        // The publisher may have ended meanwhile, as a subscriber that is too far behind.
        if self.connections.get(id).is_some_and(|endpoint| !endpoint.ended) {
            self.with_redis(now, id, |connection, context| {
                connection.acknowledge(context, publication, subscribers, copies);
            });
        }
    }

    /// Gives the endpoint the result of its password check.
    pub(super) fn verified_commands(&mut self, now: Now, id: ConnectionId, genuine: bool) {
        if let Some(next) = self.with_redis(now, id, |connection, _| connection.verified(genuine)) {
            self.follow_redis_step(now, id, next);
        }
    }

    /// Lets due replies leave. Input that has waited for them goes on in a turn of its own.
    pub(super) fn release_redis_replies(&mut self, now: Now, id: ConnectionId) {
        let Some(endpoint) = self.connections.live(id) else { return };
        let Some(connection) = endpoint.protocol.as_redis_mut().sure(SPEAKS_REDIS) else { return };
        let owed_too_much = connection.owes_too_much();
        let end = connection.release_replies(&self.broker);
        if endpoint.pause == Pause::Replying || endpoint.pause == Pause::None && owed_too_much {
            endpoint.pause = Pause::None;
            self.yield_turn(id);
        }
        self.mark_dirty(now, id);
        if let Some(end) = end {
            self.close_redis(now, id, end);
        }
    }

    /// Passes a delivery to a subscriber, which may have ended since it was routed.
    #[inline]
    pub(super) fn deliver_message(&mut self, now: Now, id: ConnectionId, delivery: &Delivery) {
        let held = &delivery.held;
        let step = self.with_redis(now, id, |connection, context| {
            (connection.deliver(context, held), connection.lag_bytes() > 0)
        });
        let Some((delivered, is_behind)) = step else { return };
        if let Some(receivers) = &mut self.redis.receivers
            && receivers.message == Publication::identity_of(&held.message)
        {
            receivers.subscribers += 1;
            receivers.copies += delivered.copies;
        }
        self.mark_dirty(now, id);
        if let Some(end) = delivered.end {
            self.close_redis(now, id, end);
        } else if is_behind {
            self.bound_lag(now);
        }
    }

    /// Ends the subscribers that are furthest behind, until the others fit the memory that they share.
    fn bound_lag(&mut self, now: Now) {
        while self.redis.shared.lags_too_much(self.policy.memory_max) {
            let lags = self.connections.iter().filter_map(|(id, endpoint)| {
                Some((endpoint.protocol.as_redis()?.lag_bytes(), id)).filter(|(bytes, _)| *bytes > 0)
            });
            let furthest = lags.max_by_key(|(bytes, _)| *bytes).sure("only subscribers hold that memory");
            let Some((_, id)) = furthest else { return };
            self.close_redis(now, id, redis::End::FurthestBehind);
        }
    }

    /// Fills the output again after some of it was sent.
    pub(super) fn sent_messages(&mut self, now: Now, id: ConnectionId) {
        self.with_redis(now, id, Connection::send_waiting);
    }

    /// Ends a connection for a reason of its endpoint. The caller drains the broker's events.
    #[cold]
    fn close_redis(&mut self, now: Now, id: ConnectionId, end: redis::End) {
        let Some(endpoint) = self.connections.live(id).filter(|endpoint| !endpoint.ended) else { return };
        let Some(connection) = endpoint.protocol.as_redis_mut().sure(SPEAKS_REDIS) else { return };
        if end.is_fault() && connection.peer.explanation().is_none() {
            connection.peer.explain(end.to_string());
        }
        if matches!(end, redis::End::Protocol(ProtocolError::TooLarge { .. })) {
            self.insight.note_last_write(now, endpoint, WriteFault::TooLarge);
        }
        let is_malformed = matches!(end, redis::End::Protocol(_) | redis::End::Foreign);
        self.insight.counters.protocol_errors += u64::from(is_malformed);
        self.close(now, id, CloseReason::Redis(end));
    }

    /// Has the endpoint release what it holds. As in Redis, a client is told only of faults in its input, since a library
    /// would take any other error for the reply to a command.
    pub(super) fn end_redis(&mut self, now: Now, id: ConnectionId, end: redis::End) {
        self.with_redis(now, id, |connection, context| {
            if end == redis::End::Common(Cause::OutOfMemory) {
                connection.refuse_input(Cause::OutOfMemory.text());
            }
            connection.end(context);
        });
    }

    /// Calls `act` with a Redis connection and its context.
    #[inline]
    fn with_redis<T>(
        &mut self,
        now: Now,
        id: ConnectionId,
        act: impl FnOnce(&mut Connection, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let endpoint = self.connections.live(id)?;
        let peer = &*endpoint.peer;
        let connection = endpoint.protocol.as_redis_mut().sure(SPEAKS_REDIS)?;
        let verified = |name: &str, password: &[u8]| self.logins.was_verified(now.mono, name, peer, password);
        let mut context = Context {
            now,
            broker: &mut self.broker,
            shared: &mut self.redis.shared,
            random: &mut self.random,
            users: self.users.as_ref(),
            acl: self.acl.as_ref(),
            denials: &self.insight.denials,
            verified: &verified,
            message_bytes_max: self.policy.mqtt.message_bytes_max,
            memory_max: self.policy.memory_max,
        };
        let result = act(connection, &mut context);
        self.insight.list_denials_of(now, &mut self.broker, self.acl.as_ref(), endpoint);
        Some(result)
    }
}
