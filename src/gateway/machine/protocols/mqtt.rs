//! MQTT connections in the gateway: their packets, their deliveries, their replies.

use gatewayd_auth::{Rights, Shown, WriteFault};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::invariant::Sure;
use gatewayd_base::limits;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, Delivery, SEVERAL_IDENTIFIERS, TraceStep};
use gatewayd_codec::mqtt::{self as codec, ControlPacket, Decoded, Fault, FixedHeader, PacketType};
use gatewayd_config::Overlap;
use gatewayd_protocols::batches::{Batch, Unpacked};
use gatewayd_protocols::mqtt::connection::{Connection, Context, Next};
use gatewayd_protocols::mqtt::delivery::{Delivered, Delivering};

use crate::connections::{Endpoint, Pause};
use crate::conversions::interop;
use crate::machine::Gateway;
use crate::terms::CloseReason;

const SPEAKS_MQTT: &str = "the connection speaks MQTT";

impl Endpoint {
    #[inline]
    #[track_caller]
    fn mqtt(&mut self) -> Option<&mut Connection> {
        self.protocol.as_mqtt_mut().sure(SPEAKS_MQTT)
    }
}

impl Gateway {
    /// Handles the whole packets at the front of `bytes`; returns how many bytes they took.
    pub(super) fn handle_packets(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) -> usize {
        let mut taken = 0;
        let turn = self.begin_turn();
        while let Some(rest) = bytes.get(taken..).filter(|rest| !rest.is_empty()) {
            let must_wait = self.end_turn_if_spent(turn, id);
            if must_wait {
                break;
            }
            let Some(endpoint) = self.connections.live(id) else { return bytes.len() };
            let Some(connection) = endpoint.protocol.as_mqtt_mut().sure(SPEAKS_MQTT) else {
                return bytes.len();
            };
            if endpoint.pause != Pause::None || endpoint.blocked || !connection.is_ready() {
                return taken;
            }
            let version = connection.version();
            let packet_bytes_max =
                if version.is_none() { limits::CONNECT_BYTES_MAX } else { self.policy.mqtt.packet_bytes_max };
            match codec::decode(rest, version, packet_bytes_max) {
                Ok(Decoded::Packet { mut packet, consumed }) => {
                    if self.is_stopping && !completes_exchange(&packet) {
                        // It gets no answer, so the client sends it again after the restart.
                        taken += consumed;
                        continue;
                    }
                    // A repeat adds nothing, and after the wait its PUBACK would have left.
                    if waits_for_flash(&packet, &self.broker)
                        && !matches!(&packet, ControlPacket::Publish(publish) if connection.is_repeat(publish))
                    {
                        self.congested.push(id);
                        endpoint.pause = Pause::Congested;
                        return taken;
                    }
                    taken += consumed;
                    self.insight.counters.packets_received += 1;
                    if let ControlPacket::Connect(connect) = &mut packet {
                        // Bans, lockouts, rights, sessions and the audit log all get the name from this packet.
                        let hosts = &self.policy.virtual_hosts;
                        connect.user_name = connect.user_name.map(|login| without_virtual_host(login, hosts));
                    }
                    let subscribes = matches!(packet, ControlPacket::Subscribe(_));
                    let handled = self.with_mqtt(now, id, |connection, context| {
                        (connection.handle(context, packet), connection.peer.take_batch())
                    });
                    match handled {
                        Some((_, Some(batch))) => self.await_unpacking(now, id, batch),
                        _ => self.follow_mqtt_step(now, id, handled.map(|(next, _)| next)),
                    }
                    self.drain(now);
                    if subscribes {
                        self.system_topics_wanted(now);
                    }
                }
                Ok(Decoded::Incomplete { needed }) => {
                    endpoint.needed = needed;
                    return taken;
                }
                Err(error) => {
                    match codec::stray_answer(rest, version) {
                        Some(Decoded::Packet { consumed, .. }) => {
                            connection.peer.last_received = now.mono;
                            taken += consumed;
                            continue;
                        }
                        Some(Decoded::Incomplete { needed }) => {
                            endpoint.needed = needed;
                            return taken;
                        }
                        None => self.insight.counters.protocol_errors += 1,
                    }
                    if error.fault == Fault::PacketTooLarge
                        && let Ok(Some((header, _))) = FixedHeader::decode(rest, version)
                        && header.packet_type != PacketType::Connect
                    {
                        connection
                            .explain_too_large(header.remaining_length, self.policy.mqtt.message_bytes_max);
                    }
                    let is_too_large = error.fault == Fault::PacketTooLarge;
                    let end = connection.unreadable(rest, error);
                    if rest.first().is_some_and(|byte| byte >> 4 == PacketType::Publish as u8) {
                        let fault = if is_too_large { WriteFault::TooLarge } else { WriteFault::Invalid };
                        self.insight.note_last_write(now, endpoint, fault);
                    }
                    self.end(now, id, CloseReason::Mqtt(end));
                    return bytes.len();
                }
            }
        }
        taken
    }

    #[inline]
    fn follow_mqtt_step(&mut self, now: Now, id: ConnectionId, next: Option<Next>) {
        match next {
            None | Some(Next::Continue) => {}
            Some(Next::Verify { password }) => self.check_password(now, id, password),
            Some(Next::End(end)) => self.end(now, id, CloseReason::Mqtt(end)),
        }
        self.release_packets(now, id);
    }

    pub(super) fn publish_mqtt_batch(
        &mut self,
        now: Now,
        id: ConnectionId,
        batch: &Batch,
        unpacked: Unpacked,
    ) {
        let next =
            self.with_mqtt(now, id, |connection, context| connection.publish_batch(context, batch, unpacked));
        self.follow_mqtt_step(now, id, next);
    }

    /// Gives the endpoint the result of its password check.
    pub(super) fn verified_packets(&mut self, now: Now, id: ConnectionId, genuine: bool) {
        let next = self.with_mqtt(now, id, |connection, context| connection.verified(context, genuine));
        self.follow_mqtt_step(now, id, next);
        self.drain(now);
    }

    /// Lets due replies of a connection leave; a connection that has just joined gets its deliveries.
    pub(super) fn release_packets(&mut self, now: Now, id: ConnectionId) {
        let Some(connection) = self.connections.live(id).and_then(Endpoint::mqtt) else { return };
        if connection.has_nothing_to_send() {
            // This is the usual case for a publisher with QoS 0, and for a subscriber's acknowledgements.
            return;
        }
        let owed_too_much = connection.owes_too_much();
        let joined = connection.release_replies(&self.broker);
        let reads_again = owed_too_much && !connection.owes_too_much();
        if joined {
            if let Some(queue) = connection.queue() {
                let credit_max = connection.credit_max(self.policy.mqtt.inflight_max);
                self.broker.attach(now, queue, id, credit_max);
            }
            self.note_joined(now, id);
        }
        self.mark_dirty(now, id);
        if reads_again && let Some(endpoint) = self.connections.live(id) {
            endpoint.protocol.reset_idle_timer(now.mono);
            self.handle_kept(now, id);
            self.resume_reading(id);
        }
    }

    /// Passes a delivery to a session's client.
    #[inline]
    pub(super) fn deliver_packet(&mut self, now: Now, id: ConnectionId, delivery: &Delivery) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        let Some(connection) = endpoint.protocol.as_mqtt_mut().sure(SPEAKS_MQTT) else { return };
        if let Some(acl) = &self.acl {
            let client = connection.identity();
            let rights = Rights { acl: Some(acl), denials: &self.insight.denials, at: now.wall, client };
            if !rights.may_see(Shown::Subscribed(&delivery.held.message)) {
                self.insight.list_denials_of(now, &mut self.broker, self.acl.as_ref(), endpoint);
                // The right may have been narrower than the subscription: the copy is not for this client.
                return self.withdraw(now, id, delivery);
            }
        }
        let properties = interop::for_mqtt5(self.policy.timestamp_header);
        let with = Delivering { now, broker: &self.broker, properties };
        let delivered = if delivery.identifier >= SEVERAL_IDENTIFIERS && self.overlap == Overlap::CopyEach {
            connection.deliver_to_each_subscription(delivery, with)
        } else {
            connection.deliver(delivery, with)
        };
        match delivered {
            Delivered::Sent => {
                connection.peer.note_sent(now, &mut self.broker, Interface::Mqtt, &delivery.held);
                self.mark_dirty(now, id);
            }
            Delivered::NoTopic => self.withdraw(now, id, delivery),
            Delivered::TooLarge => self.broker.lose_too_large(now, delivery),
        }
    }

    /// Takes back a delivery that may not, or cannot, leave for its client.
    #[cold]
    fn withdraw(&mut self, now: Now, id: ConnectionId, delivery: &Delivery) {
        // The broker traces those that it waits for.
        if delivery.tag == 0
            && let Some(endpoint) = self.connections.live(id)
        {
            let example = (endpoint.protocol.identity().client_identifier, "not allowed, or not taken");
            self.broker.note_step(now, TraceStep::Withheld, &delivery.held.message, example);
        }
        self.broker.withdraw(now, delivery.queue, delivery.tag);
    }

    /// Sends PUBREL for an exactly-once delivery.
    pub(crate) fn release_publish(&mut self, now: Now, id: ConnectionId, tag: u32) {
        if let Some(connection) = self.connections.get_mut(id).and_then(Endpoint::mqtt) {
            connection.release(tag);
            self.mark_dirty(now, id);
        }
    }

    /// Calls `act` with an MQTT connection and its context.
    #[inline]
    pub(super) fn with_mqtt<T>(
        &mut self,
        now: Now,
        id: ConnectionId,
        act: impl FnOnce(&mut Connection, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let endpoint = self.connections.live(id)?;
        let peer = &*endpoint.peer;
        let connection = endpoint.protocol.as_mqtt_mut().sure(SPEAKS_MQTT)?;
        let verified = |name: &str, password: &[u8]| self.logins.was_verified(now.mono, name, peer, password);
        let mut context = Context {
            now,
            broker: &mut self.broker,
            users: self.users.as_ref(),
            acl: self.acl.as_ref(),
            policy: &self.policy.mqtt,
            random: self.random.next(),
            verified: &verified,
            denials: &self.insight.denials,
        };
        let result = act(connection, &mut context);
        self.insight.list_denials_of(now, &mut self.broker, self.acl.as_ref(), endpoint);
        Some(result)
    }
}

/// The user of a login in RabbitMQ's form `VHOST:USER`, which is split at the last colon.
///
/// Any other login is returned whole. So an unknown virtual host fails like a wrong password, because no name in a
/// password file has a colon. A name from a certificate may have a colon, and does not pass through here.
fn without_virtual_host<'a>(login: &'a str, virtual_hosts: &[String]) -> &'a str {
    match login.rsplit_once(':') {
        Some((host, user)) if host == "/" || virtual_hosts.iter().any(|known| known == host) => user,
        _ => login,
    }
}

/// True for a packet that begins nothing new.
const fn completes_exchange(packet: &ControlPacket<'_>) -> bool {
    matches!(
        packet,
        ControlPacket::PubAck(_)
            | ControlPacket::PubRec(_)
            | ControlPacket::PubRel(_)
            | ControlPacket::PubComp(_)
            | ControlPacket::PingReq
            | ControlPacket::Disconnect(_)
    )
}

/// True for a packet that adds to the data waiting for the flash and has no other limit, while the broker is
/// congested.
fn waits_for_flash(packet: &ControlPacket<'_>, broker: &Broker) -> bool {
    match packet {
        ControlPacket::Publish(publish) if publish.packet_identifier.is_some() => broker.is_congested(),
        ControlPacket::Publish(publish) => publish.retain && broker.is_congested_but_working(),
        ControlPacket::Connect(_)
        | ControlPacket::Subscribe(_)
        | ControlPacket::Unsubscribe(_)
        | ControlPacket::PubAck(_)
        | ControlPacket::PubRec(_)
        | ControlPacket::PubRel(_)
        | ControlPacket::PubComp(_)
        | ControlPacket::PingReq
        | ControlPacket::Disconnect(_)
        | ControlPacket::Auth(_) => false,
    }
}
