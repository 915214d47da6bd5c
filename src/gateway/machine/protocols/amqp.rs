//! AMQP connections of both versions in the gateway: their frames, their deliveries, their replies.

use std::collections::BTreeSet;

use gatewayd_auth::{Denied, Shown};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::invariant::Sure;
use gatewayd_base::time::Now;
use gatewayd_broker::{Delivery, Settlement};
use gatewayd_protocols::amqp::{Context, Next};
use gatewayd_protocols::batches::{Batch, Unpacked};

use crate::connections::versions::{Amqp, Handled};
use crate::connections::{Connections, Pause};
use crate::conversions::{containers, interop};
use crate::insight::refusals::RefusedClient;
use crate::machine::Gateway;
use crate::terms::CloseReason;

const SPEAKS_AMQP: &str = "the connection speaks AMQP";

impl Connections {
    /// `None` for a connection that is gone, or whose first bytes are still to come.
    fn amqp_mut(&mut self, id: ConnectionId) -> Option<&mut Amqp> {
        self.get_mut(id)?.protocol.as_amqp_mut()
    }
}

impl Gateway {
    /// Handles the whole frames at the front of `bytes`; returns how many bytes they took. Replies of the
    /// whole run leave at its end, so that the answers to many publishes are one.
    pub(super) fn handle_frames(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) -> usize {
        if let Some(endpoint) = self.connections.live(id) {
            endpoint.protocol.decide(bytes, &self.reserves);
        }
        let mut taken = 0;
        let turn = self.begin_turn();
        while let Some(rest) = bytes.get(taken..).filter(|rest| !rest.is_empty()) {
            let must_wait = self.end_turn_if_spent(turn, id);
            if must_wait {
                break;
            }
            let Some(endpoint) = self.connections.live(id) else { return bytes.len() };
            let Some(connection) = endpoint.protocol.as_amqp_mut() else { return 0 };
            if endpoint.pause == Pause::None && !connection.is_ready() {
                endpoint.pause = Pause::Replying;
            }
            if endpoint.pause != Pause::None || endpoint.blocked && !connection.is_committing() {
                break;
            }
            let handled = self.with_amqp(now, id, |connection, context| connection.handle(context, rest));
            let Some(Handled { consumed, needed, next, batch }) = handled else { return bytes.len() };
            self.insight.counters.packets_received += u64::from(consumed > 0);
            taken += consumed;
            if let Some(endpoint) = self.connections.live(id) {
                endpoint.needed = needed;
            }
            let has_ended = self.follow_amqp_step(now, id, next);
            if has_ended {
                return bytes.len();
            }
            if let Some(batch) = batch {
                self.await_unpacking(now, id, batch);
            }
            self.drain(now);
            if consumed == 0 {
                break;
            }
        }
        self.release_frames(now, id);
        self.drain(now);
        taken
    }

    /// Does what the endpoint asked for after a frame. Returns true when the connection has ended.
    fn follow_amqp_step(&mut self, now: Now, id: ConnectionId, next: Next) -> bool {
        match next {
            Next::Continue => {}
            Next::Faulted => {
                self.insight.counters.protocol_errors += 1;
                // The peer has a few seconds to answer the close.
                self.renew_deadline(id);
            }
            Next::Joined => self.note_joined(now, id),
            Next::Verify { password } => self.check_password(now, id, password),
            Next::Congested => {
                self.congested.push(id);
                if let Some(endpoint) = self.connections.live(id) {
                    endpoint.pause = Pause::Congested;
                    if let Some(Amqp::V091(connection)) = endpoint.protocol.as_amqp_mut() {
                        connection.tell_blocked();
                    }
                }
            }
            Next::AwaitRows => {
                self.awaiting_rows.push(id);
                if let Some(endpoint) = self.connections.live(id) {
                    endpoint.pause = Pause::Reading;
                }
            }
            Next::Unfinished => self.yield_turn(id),
            Next::End(end) => {
                self.end(now, id, CloseReason::Amqp(end));
                return true;
            }
        }
        false
    }

    pub(super) fn publish_amqp_batch(
        &mut self,
        now: Now,
        id: ConnectionId,
        batch: Batch,
        unpacked: Unpacked,
    ) {
        let next =
            self.with_amqp(now, id, |connection, context| connection.publish_batch(context, batch, unpacked));
        if let Some(next) = next {
            self.follow_amqp_step(now, id, next);
        }
        self.drain(now);
        self.release_frames(now, id);
    }

    /// Gives the endpoint the result of its password check.
    pub(super) fn verified_frames(&mut self, now: Now, id: ConnectionId, genuine: bool) {
        let next = self.with_amqp(now, id, |connection, context| connection.verified(context, genuine));
        if let Some(next) = next {
            self.follow_amqp_step(now, id, next);
        }
        self.release_frames(now, id);
        self.drain(now);
    }

    /// Sends what is due; a connection whose reply has left goes on with its input.
    pub(super) fn release_frames(&mut self, now: Now, id: ConnectionId) {
        let Some(connection) = self.connections.amqp_mut(id) else { return };
        let owed_too_much = connection.owes_too_much();
        match connection {
            Amqp::V091(connection) => connection.release_replies(&self.broker),
            Amqp::V10(_) => self.advance_links(now, id),
        }
        let Some(endpoint) = self.connections.live(id) else { return };
        let Some(connection) = endpoint.protocol.as_amqp_mut().sure(SPEAKS_AMQP) else {
            return;
        };
        let waited = endpoint.pause == Pause::Replying;
        if connection.is_ready() && (waited || owed_too_much) {
            if waited {
                endpoint.pause = Pause::None;
            }
            self.replied.push(id);
        }
        self.renew_deadline(id);
        self.mark_dirty(now, id);
    }

    /// Handles the kept input of connections whose reply has left.
    pub(crate) fn resume_replied(&mut self, now: Now) {
        while let Some(id) = self.replied.pop() {
            self.handle_kept(now, id);
            self.resume_reading(id);
        }
    }

    /// Passes a delivery to its consumer. If the consumer is gone, the delivery is released; if the rules
    /// forbid it, it is withheld.
    pub(super) fn deliver_frames(&mut self, now: Now, id: ConnectionId, delivery: &Delivery) {
        let Some(endpoint) = self.connections.live(id) else { return };
        let Some(connection) = endpoint.protocol.as_amqp_mut().sure(SPEAKS_AMQP) else { return };
        let peer = connection.peer();
        let message = &delivery.held.message;
        if self.acl.as_ref().is_some_and(|acl| !acl.may_see(peer.account(), Shown::Consumed(message))) {
            self.insight.denials.note(now.wall, Denied::Deliver, peer.identity(), &message.address);
            self.insight.list_denials_of(now, &mut self.broker, self.acl.as_ref(), endpoint);
            return self.settle_unsent(now, id, delivery, Settlement::Withhold);
        }
        let is_sent =
            if endpoint.ended { false } else { connection.deliver(delivery, self.policy.timestamp_header) };
        if !is_sent {
            return self.settle_unsent(now, id, delivery, Settlement::Release);
        }
        connection.peer_mut().note_sent(now, &mut self.broker, Interface::Amqp, &delivery.held);
        self.mark_dirty(now, id);
    }

    /// Settles a delivery that was not sent, and gives its consumer the credit back.
    pub(super) fn settle_unsent(
        &mut self,
        now: Now,
        id: ConnectionId,
        delivery: &Delivery,
        settlement: Settlement,
    ) {
        if delivery.tag == 0 {
            return;
        }
        self.broker.settle_deliveries(now, std::iter::once((delivery.queue, delivery.tag)), settlement);
        if let Some(connection) = self.connections.amqp_mut(id) {
            connection.give_back_credit(now, &mut self.broker, delivery.consumer);
            self.release_frames(now, id);
        }
    }

    pub(crate) fn consumer_ended(&mut self, now: Now, id: ConnectionId, consumer: u64) {
        self.with_amqp(now, id, |connection, context| connection.consumer_ended(context, consumer));
        self.mark_dirty(now, id);
    }

    /// Ends the consumers that the access rules no longer allow, except on the connections that are `ending`.
    /// The caller drains the broker's events afterwards,
    /// so that nothing which one of them gives back is sent to another.
    pub(crate) fn review_consumers(&mut self, now: Now, ending: &BTreeSet<ConnectionId>) {
        if self.acl.is_none() {
            return;
        }
        for id in self.connections.ids().into_iter().filter(|id| !ending.contains(id)) {
            self.with_amqp(now, id, Amqp::review_rights);
            self.mark_dirty(now, id);
        }
    }

    /// Continues the deliveries that waited for room, after some of the output was sent.
    pub(super) fn sent_frames(&mut self, now: Now, id: ConnectionId) {
        match self.connections.amqp_mut(id) {
            Some(Amqp::V091(connection)) => connection.sent(now, &mut self.broker),
            Some(Amqp::V10(connection)) => {
                connection.sent(now);
                connection.outcomes_sent(now);
                self.send_waiting(now, id);
            }
            None => {}
        }
    }

    /// Sends the replies whose pause is over.
    pub(crate) fn send_due_replies(&mut self, now: Now) {
        while let Some(&(at, id)) = self.reply_deadlines.first()
            && at <= now.mono
        {
            self.reply_deadlines.pop_first();
            self.send_waiting(now, id);
        }
    }

    /// Sends what waits in an AMQP 1.0 connection, and notes when its next reply is due.
    fn send_waiting(&mut self, now: Now, id: ConnectionId) {
        let Some(unsent_bytes) = self.output(id).map(|output| output.len()) else { return };
        self.advance_links(now, id);
        let Some(Amqp::V10(connection)) = self.connections.amqp_mut(id) else { return };
        if let Some(at) = connection.reply_deadline().filter(|at| *at > now.mono) {
            self.reply_deadlines.insert((at, id));
        }
        if connection.peer().output.len() > unsent_bytes {
            self.mark_dirty(now, id);
        }
    }

    fn advance_links(&mut self, now: Now, id: ConnectionId) {
        let awaits_store = self.with_amqp(now, id, |connection, context| {
            let Amqp::V10(connection) = connection else { return false };
            connection.advance(context);
            connection.awaits_store()
        });
        if awaits_store == Some(true) {
            self.awaiting_store.insert(id);
        }
    }

    /// A store has answered: AMQP 1.0 links whose credit or drain waited for that go on.
    pub(crate) fn resume_links(&mut self, now: Now) {
        if self.awaiting_store.is_empty() {
            return;
        }
        for id in std::mem::take(&mut self.awaiting_store) {
            self.release_frames(now, id);
            self.drain(now);
        }
    }

    /// Calls `act` with an AMQP connection and its context.
    pub(super) fn with_amqp<T>(
        &mut self,
        now: Now,
        id: ConnectionId,
        act: impl FnOnce(&mut Amqp, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let endpoint = self.connections.get_mut(id)?;
        let peer = &*endpoint.peer;
        let connection = endpoint.protocol.as_amqp_mut()?;
        let verified = |name: &str, password: &[u8]| self.logins.was_verified(now.mono, name, peer, password);
        let mut context = Context {
            now,
            broker: &mut self.broker,
            streams: &mut self.streams,
            users: self.users.as_ref(),
            acl: self.acl.as_ref(),
            message_bytes_max: self.policy.message_bytes_max,
            virtual_hosts: &self.policy.virtual_hosts,
            random: self.random.next(),
            verified: &verified,
            properties: interop::for_amqp091(self.policy.timestamp_header),
            annotated: containers::annotated,
            denials: &self.insight.denials,
        };
        // A fault may close the connection.
        let is_logged_in = connection.is_open();
        let result = act(connection, &mut context);

        if !connection.client_errors().is_empty() {
            for error in std::mem::take(connection.client_errors()) {
                let client = RefusedClient { is_logged_in, ..RefusedClient::of(endpoint) };
                self.insight.client_errors.note(now, endpoint.protocol.interface(), client, &error);
            }
        }
        self.insight.list_denials_of(now, &mut self.broker, self.acl.as_ref(), endpoint);
        Some(result)
    }
}
