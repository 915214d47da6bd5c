//! The life of a connection in any protocol: its input, its output, its pauses and its end.

use gatewayd_auth::SharedLimit;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::limits;
use gatewayd_base::output::OutputBuffer;
use gatewayd_base::time::Now;
use gatewayd_protocols::endpoint::Cause;

use super::Gateway;
use crate::connections::endpoint::ListenerTerms;
use crate::connections::{Accept, Endpoint, Pause};
use crate::terms::{CloseReason, GatewayOutput};

/// The deadlines of closed connections are swept out when the heap has more than this many for each
/// connection, plus [`DEADLINES_SPARE`].
const DEADLINES_PER_CONNECTION: usize = 4;
const DEADLINES_SPARE: usize = 1024;
/// A large packet takes long on a slow line, so each further piece of this size counts as a sign of life.
const SIGN_OF_LIFE_BYTES: usize = 1024;

/// The output is measured whenever this much was offered to the sockets.
const MEASURE_EVERY_BYTES: u64 = 8 << 20;

impl Gateway {
    /// A listener of any protocol but HTTP accepted a connection. `None` when there are too many: the socket is to be
    /// closed.
    pub fn accept(&mut self, now: Now, terms: ListenerTerms, accept: Accept) -> Option<ConnectionId> {
        if self.connections.len() >= self.policy.connections_max {
            self.refuse_connection(now, SharedLimit::Connections, terms.protocol.name(), &accept.peer);
            return None;
        }
        self.refresh_rates(now);
        self.insight.counters.connections += 1;
        let id = self.connections.insert(now.mono, terms, accept);
        self.renew_deadline(id);
        Some(id)
    }

    /// Bytes came from a connection. What does not make a whole packet, or may not be handled yet, is kept.
    pub fn receive(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) {
        self.refresh_rates(now);
        self.insight.counters.bytes_received += bytes.len() as u64;
        let Some(endpoint) = self.connections.get(id) else { return };
        let missing_bytes = endpoint.needed.saturating_sub(endpoint.input.len());
        if endpoint.input.is_empty() || !(1..bytes.len()).contains(&missing_bytes) {
            return self.handle_or_keep(now, id, bytes);
        }
        // Only the end of the kept packet is copied. The packets behind it are decoded in place.
        let (end_of_packet, behind) = bytes.split_at(missing_bytes);
        self.handle_or_keep(now, id, end_of_packet);
        self.handle_or_keep(now, id, behind);
    }

    fn handle_or_keep(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) {
        let Some(endpoint) = self.connections.live(id) else { return };
        if endpoint.pause == Pause::None && endpoint.input.is_empty() {
            let taken = self.handle_input(now, id, bytes);
            self.keep_input(now, id, bytes.get(taken..).unwrap_or_default());
            return;
        }
        self.keep_input(now, id, bytes);
        let Some(endpoint) = self.connections.live(id) else { return };
        if endpoint.pause == Pause::None && endpoint.input.len() >= endpoint.needed {
            self.handle_kept(now, id);
        }
    }

    /// Keeps input for later. All connections together may keep `memory_max` bytes; the connection that
    /// exceeds this is ended.
    fn keep_input(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) {
        let Some(endpoint) = self.connections.live(id) else { return };
        if bytes.is_empty() || endpoint.ended {
            return;
        }
        if endpoint.input.len() % SIGN_OF_LIFE_BYTES + bytes.len() >= SIGN_OF_LIFE_BYTES
            && endpoint.protocol.is_joined()
        {
            endpoint.protocol.reset_idle_timer(now.mono);
        }
        endpoint.keep(bytes);
        self.input_bytes += bytes.len();
        if self.input_bytes as u64 > self.policy.memory_max {
            self.end_for(now, id, Cause::OutOfMemory);
        }
        self.check_stalled_input(now, id);
    }

    /// The peer closed its socket, or it failed.
    pub fn peer_closed(&mut self, now: Now, id: ConnectionId) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        let has_work_to_finish = endpoint.protocol.outlives_peer();
        let may_wait = !self.broker.are_replies_stalled() || endpoint.protocol.replies_after_half_close();
        if !has_work_to_finish || !may_wait {
            self.end_for(now, id, Cause::PeerClosed);
        }
    }

    /// The driver has sent `count` bytes of the connection's output.
    pub fn sent(&mut self, now: Now, id: ConnectionId, count: usize) {
        self.insight.counters.bytes_sent += count as u64;
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        endpoint.protocol.output().advance(count);
        self.output_sent(now, id, count);
        let Some(endpoint) = self.connections.live(id) else { return };
        if endpoint.blocked && endpoint.protocol.output_bytes() <= limits::OUTPUT_BYTES_LOW {
            endpoint.blocked = false;
            if let Some(queue) = endpoint.protocol.session() {
                self.broker.set_blocked(now, queue, false);
            }
            self.drain(now);
            self.handle_kept(now, id);
            self.resume_reading(id);
        } else {
            self.drain(now);
        }
    }

    /// The next connection with output to send. A connection is listed only once until it has been returned
    /// here.
    pub fn poll_dirty(&mut self) -> Option<ConnectionId> {
        let id = self.dirty.pop()?;
        if let Some(endpoint) = self.connections.get_mut(id) {
            endpoint.dirty = false;
            self.unmeasured_output_bytes += endpoint.protocol.output_bytes() as u64;
        }
        Some(id)
    }

    /// The bytes that a connection has to send.
    pub fn output(&mut self, id: ConnectionId) -> Option<&mut OutputBuffer> {
        Some(self.connections.get_mut(id)?.protocol.output())
    }

    /// False while the connection's input must wait.
    #[must_use]
    pub fn wants_read(&self, id: ConnectionId) -> bool {
        let reads = |endpoint: &Endpoint| {
            let is_ready = endpoint.pause == Pause::None && !endpoint.protocol.owes_too_much();
            !endpoint.blocked && (is_ready || self.is_stalled(endpoint))
        };
        self.connections.get(id).is_some_and(reads)
    }

    /// True while input that was received waits, as for the check of a password or for the flash. [`GatewayOutput::Read`]
    /// says when that is over.
    #[must_use]
    pub fn has_paused_input(&self, id: ConnectionId) -> bool {
        self.connections.get(id).is_some_and(|endpoint| {
            let may_wait = !self.is_stalled(endpoint) || endpoint.protocol.replies_after_half_close();
            endpoint.pause != Pause::None && !endpoint.input.is_empty() && may_wait
        })
    }

    /// Forgets a connection that has ended and whose socket is closed. Its number is not used again.
    pub fn remove(&mut self, id: ConnectionId) {
        self.connections.remove(id);
    }

    /// Handles as much of a connection's kept input as is possible now.
    pub(super) fn handle_kept(&mut self, now: Now, id: ConnectionId) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        if endpoint.input.is_empty() {
            return;
        }
        let mut input = std::mem::take(&mut endpoint.input);
        self.input_bytes -= input.len();
        let taken = self.handle_input(now, id, &input);
        let Some(endpoint) = self.connections.live(id) else { return };
        if taken >= input.len() || endpoint.ended {
            return;
        }
        self.input_bytes += input.len() - taken;
        input.drain(..taken);
        if input.capacity() > 2 * limits::READ_BYTES_MAX && input.len() < limits::READ_BYTES_MAX / 2 {
            input.shrink_to(limits::READ_BYTES_MAX);
        }
        endpoint.input = input;
        self.check_stalled_input(now, id);
    }

    pub(super) fn mark_dirty(&mut self, now: Now, id: ConnectionId) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        let waiting = endpoint.protocol.output_bytes();
        if waiting == 0 {
            return;
        }
        if !endpoint.dirty {
            endpoint.dirty = true;
            self.dirty.push(id);
        }
        if waiting > limits::OUTPUT_BYTES_HIGH
            && !endpoint.blocked
            && waiting - limits::OUTPUT_BYTES_HIGH > endpoint.protocol.delivery_bytes()
        {
            endpoint.blocked = true;
            if let Some(queue) = endpoint.protocol.session() {
                self.broker.set_blocked(now, queue, true);
            }
        }
    }

    pub(super) fn resume_reading(&mut self, id: ConnectionId) {
        if self.wants_read(id) {
            self.outputs.push_back(GatewayOutput::Read { connection: id });
        }
    }

    /// A connection's client has been let in. The caller drains the broker's events.
    pub(super) fn note_joined(&mut self, now: Now, id: ConnectionId) {
        self.insight.counters.joined += 1;
        if let Some(Endpoint { peer, .. }) = self.connections.get(id) {
            self.broker.note_login(now.mono, id, peer.rsplit_once(':').map_or(peer, |(host, _)| host));
        }
        self.outputs.push_back(GatewayOutput::Joined { connection: id });
        let (services, context) = &mut self.lend_to_services(now);
        services.rules.note_joined(context, id);
        services.setpoints.note_joined(context, id);
        self.renew_deadline(id);
    }

    /// Ends a connection, if it is still there.
    pub(crate) fn end_for(&mut self, now: Now, id: ConnectionId, cause: Cause) {
        if let Some(endpoint) = self.connections.get(id) {
            self.end(now, id, endpoint.protocol.end_for(cause));
        }
    }

    pub(super) fn end(&mut self, now: Now, id: ConnectionId, end: CloseReason) {
        if self.connections.get(id).is_some_and(|endpoint| !endpoint.ended) {
            self.close(now, id, end);
            self.drain(now);
        }
    }

    /// Ends a connection that has not ended yet. The caller drains the broker's events.
    pub(super) fn close(&mut self, now: Now, id: ConnectionId, end: CloseReason) {
        let Some(endpoint) = self.connections.live(id) else { return };
        let reason = end.name();
        endpoint.ended = true;
        self.input_bytes -= std::mem::take(&mut endpoint.input).len();
        self.input_bytes -= self.unpacking.forget(id);
        endpoint.pause = Pause::Ended;
        self.insight.note_end(now, &self.broker, &self.logins, endpoint, &end);
        self.end_endpoint(now, id, &end);
        self.broker.forget_replies(id);
        self.services.rules.presence.leave(now, &mut self.broker, id, reason);
        self.outputs.push_back(GatewayOutput::Close { connection: id, end });
    }

    /// Makes sure that the connection is checked no later than at its deadline.
    pub(super) fn renew_deadline(&mut self, id: ConnectionId) {
        if self.deadlines.len() > DEADLINES_SPARE + DEADLINES_PER_CONNECTION * self.connections.len() {
            let connections = &self.connections;
            self.deadlines.retain(|id| connections.get(id).is_some());
        }
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        let Some(at) = endpoint.protocol.deadline() else { return };
        if at < endpoint.check_at {
            endpoint.check_at = self.deadlines.push(at, id);
        }
    }

    /// Resumes waiting connections without an answer from the store. None will come if the broker has found
    /// that no row can move out of the window.
    pub(super) fn resume_held_back(&mut self, now: Now) {
        if !self.congested.is_empty() || !self.awaiting_rows.is_empty() || !self.awaiting_store.is_empty() {
            self.resume_congested(now);
        }
    }

    /// Lets connections go on whose next packet had to wait for the store.
    pub(crate) fn resume_congested(&mut self, now: Now) {
        self.resume_links(now);
        for id in std::mem::take(&mut self.awaiting_rows) {
            // A connection whose rows are still missing joins the list again.
            self.end_pause(now, id, Pause::Reading);
        }
        if self.broker.is_congested() {
            return;
        }
        for id in std::mem::take(&mut self.congested) {
            self.end_pause(now, id, Pause::Congested);
        }
    }

    /// Resumes a connection if it is paused for the reason `pause`.
    pub(super) fn end_pause(&mut self, now: Now, id: ConnectionId, pause: Pause) {
        let is_blocked = self.is_blocked();
        let Some(endpoint) = self.connections.get_mut(id).filter(|endpoint| endpoint.pause == pause) else {
            return;
        };
        endpoint.pause = Pause::None;
        endpoint.protocol.reset_idle_timer(now.mono);
        if pause == Pause::Congested && !is_blocked {
            let was_told = endpoint.protocol.tell_blocked(false);
            if was_told {
                self.mark_dirty(now, id);
            }
        }
        self.handle_kept(now, id);
        self.resume_reading(id);
    }

    /// Ends the connections with the most unsent output while all together hold more than `memory_max`. The driver
    /// calls it after writing, so that only what the sockets have refused counts.
    #[inline]
    pub fn limit_output(&mut self, now: Now) {
        if self.unmeasured_output_bytes >= MEASURE_EVERY_BYTES {
            self.unmeasured_output_bytes = 0;
            self.shed_output(now);
        }
    }

    #[cold]
    fn shed_output(&mut self, now: Now) {
        for id in self.connections.to_shed(self.policy.memory_max) {
            self.end_for(now, id, Cause::OutOfMemory);
            // The reason for the end lies behind all that the peer has not read, so it goes too.
            if let Some(endpoint) = self.connections.live(id) {
                *endpoint.protocol.output() = OutputBuffer::default();
            }
        }
    }
}
