//! PUBLISH and its acknowledgements, both ways. MQTT 3.1.1 and 5 sections 3.3 to 3.7 and 4.3.

use gatewayd_auth::{Rights, WriteFault};
use gatewayd_base::interface::Interface;
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::{Assurance, Message, PROPERTIES_MQTT5};
use gatewayd_base::units::show_bytes;
use gatewayd_broker::{Envelope, Gate, PacketMark, Published, QueueIndex, Routed, Source};

use super::codec::{
    self, Acknowledgement, Fault, PacketIdentifier, PropertyId, ProtocolError, QualityOfService, ReasonCode,
};
use super::connection::{Connection, Context, End, Next, assurance};
use super::exchanges::fingerprint_of;
use super::replies::Reply;
use super::version5::{Version5, relayed};
use crate::batches::{self, Batch, ReplyTo, Unpacked};
use crate::client_error::{RefusalCause, note_refused_message};
use crate::endpoint::Cause;

const NEVER_RELEASED: ProtocolError = ProtocolError {
    fault: Fault::QuotaExceeded,
    detail: "no room for more publishes of QoS 2 without PUBREL",
    rule: "section 4.3.3",
};

const NOTHING_IS_RETAINED: ProtocolError = ProtocolError {
    fault: Fault::RetainNotSupported,
    detail: "retained messages are not kept here",
    rule: "MQTT-3.2.2-14",
};

const BODY_TOO_LARGE: ProtocolError = ProtocolError {
    fault: Fault::PacketTooLarge,
    detail: "the body is larger than limits.message_bytes_max",
    rule: "MQTT-3.2.2-15",
};

const WRONG_ACKNOWLEDGEMENT: ProtocolError = ProtocolError {
    fault: Fault::ProtocolViolation,
    detail: "wrong acknowledgement: QoS 1 takes PUBACK, QoS 2 takes PUBREC and then PUBCOMP",
    rule: "MQTT-4.8.0-1",
};

const BATCH_NOT_TAKEN: ProtocolError = ProtocolError {
    fault: Fault::ProtocolViolation,
    detail: "a batch needs QoS 1, valid lines, the right to each of its topics, and room",
    rule: "$batch",
};

impl Connection {
    /// Tells the log the size of a message or packet that is refused, and the key that bounds it.
    pub fn explain_too_large(&mut self, bytes: usize, message_bytes_max: usize) {
        let limit = show_bytes(message_bytes_max as u64);
        let text = format!("it sent {bytes} bytes at once, and limits.message_bytes_max is {limit}");
        self.peer.explain_as(RefusalCause::TooLarge, text);
    }

    pub(super) fn handle_publish(&mut self, context: &mut Context<'_>, publish: &codec::Publish<'_>) -> Next {
        if publish.payload.len() > context.policy.message_bytes_max {
            self.explain_too_large(publish.payload.len(), context.policy.message_bytes_max);
            return refuse(context, WriteFault::TooLarge, BODY_TOO_LARGE);
        }
        if self.is_repeat(publish) {
            return Next::Continue;
        }

        let mut message = Message::received(context.now, publish.topic.as_str(), publish.payload);
        message.assurance = assurance(publish.qos);
        message.retain = publish.retain;
        message.note_publisher(self.peer.user.as_deref(), &self.peer.client_identifier);
        if let Some(version5) = &mut self.version5
            && let Err(error) = read_version5(version5, context, publish, &mut message)
        {
            return refuse(context, WriteFault::Invalid, error);
        }
        self.route(context, publish, message)
    }

    #[inline]
    fn route(&mut self, context: &mut Context<'_>, publish: &codec::Publish<'_>, message: Message) -> Next {
        let Some(queue) = self.queue.sure("CONNECT opened a session") else { return Next::Continue };
        if batches::is_batch(&message) {
            return self.receive_batch(context, publish, message);
        }
        let envelope = self.envelope(queue);
        let rights = self.rights(context);
        let is_refusal_a_loss = self.version5.is_none() || publish.packet_identifier.is_none();
        let mark = |identifier: PacketIdentifier| PacketMark {
            identifier: identifier.number(),
            is_resent: publish.duplicate,
        };
        let source = Source::bound_by(Interface::Mqtt, &rights)
            .losing_refusals(is_refusal_a_loss)
            .in_packet(publish.packet_identifier.map(mark));
        let once =
            if publish.qos == QualityOfService::ExactlyOnce { publish.packet_identifier } else { None };
        let is_new_exchange = once.is_some_and(|once| !context.broker.awaits_release(queue, once.number()));
        let Published { is_allowed, routed } = match once.map(PacketIdentifier::number) {
            None => context.broker.publish(context.now, source, message, envelope),
            Some(number) if context.broker.may_publish_once(queue, number) => context
                .broker
                .publish_once_from(context.now, source, (queue, number), message, self.peer.id.into()),
            Some(_) => return refuse(context, WriteFault::Invalid, NEVER_RELEASED),
        };
        if is_allowed {
            self.peer.count_published();
        }
        let Some(identifier) = publish.packet_identifier else { return Next::Continue };
        let has_reason_codes = self.version5.is_some();
        note_refused_message(context.denials, context.broker, &routed);
        // Before version 5 a forbidden message is acknowledged, since there is no way to refuse it. [MQTT-3.3.5-2]
        let reason = outcome(&routed, is_allowed, has_reason_codes);
        // MQTT 3 can refuse only by closing, after which the client sends the message again. A repeat is not
        // refused: it would block the client for ever, and with it the acknowledgements that may free the
        // room.
        let closes = routed.unkept && !has_reason_codes && !publish.duplicate;
        if once.is_some() && (reason.is_failure() || closes) {
            // The exchange ends here; the identifier is free. [MQTT-4.3.3-9]
            context.broker.release_publish(context.now, queue, identifier.number());
        }
        if closes {
            return Next::End(End::Common(Cause::OutOfMemory));
        }
        let reply = if once.is_some() {
            self.unreleased = self
                .unreleased
                .saturating_add((is_new_exchange && is_allowed && !reason.is_failure()).into());
            Reply::PubRec(identifier, reason)
        } else {
            Reply::PubAck(identifier, reason, fingerprint_of(publish))
        };
        self.owe(context.broker, routed.gate, reply);
        Next::Continue
    }

    #[inline]
    fn envelope(&self, session: QueueIndex) -> Envelope<'static> {
        Envelope { session: Some(session), ..Envelope::default().awaited_by(self.peer.id) }
    }

    #[cold]
    fn receive_batch(
        &mut self,
        context: &mut Context<'_>,
        publish: &codec::Publish<'_>,
        packed: Message,
    ) -> Next {
        let is_allowed = self.rights(context).may_publish(&packed.address);
        let (QualityOfService::AtLeastOnce, Some(identifier)) = (publish.qos, publish.packet_identifier)
        else {
            return refuse(context, WriteFault::Invalid, BATCH_NOT_TAKEN);
        };
        if !is_allowed {
            return self.answer_batch(context, identifier, ReasonCode::NotAuthorized, Gate::Open);
        }
        let reply = ReplyTo { identifier: Some(identifier.number().into()), ..ReplyTo::default() };
        self.peer.batch = Some(Batch::new(packed, reply));
        Next::Continue
    }

    /// Publishes and answers the batch that the connection has received.
    pub fn publish_batch(&mut self, context: &mut Context<'_>, batch: &Batch, unpacked: Unpacked) -> Next {
        let identifier =
            batch.reply.identifier.and_then(|number| PacketIdentifier::new(number.try_into().ok()?));
        let Some((queue, identifier)) =
            self.queue.zip(identifier).sure("a batch came with QoS 1 in a session")
        else {
            return Next::Continue;
        };
        let rights = self.rights(context);
        let is_allowed = |one: &Message| gatewayd_auth::may_publish_body(&rights, &one.address, &one.body);
        let (reason, gate) = match unpacked {
            Ok(mut messages) if messages.iter().all(is_allowed) => {
                for message in &mut messages {
                    message.note_publisher(self.peer.user.as_deref(), &self.peer.client_identifier);
                }
                let envelope = self.envelope(queue);
                let sender = batches::Publisher {
                    interface: Interface::Mqtt,
                    peer: &mut self.peer,
                    is_refusal_a_loss: self.version5.is_none(),
                };
                let routed = batches::publish(context.broker, context.now, sender, messages, envelope);
                batches::note_refusal(context.denials, &routed);
                // MQTT 3 acknowledges what a full queue has refused, as it does for a single message.
                let is_told = self.version5.is_some() || routed.unkept;
                let is_allowed = true;
                (outcome(&routed, is_allowed, is_told), routed.gate)
            }
            Ok(_) => (ReasonCode::NotAuthorized, Gate::Open),
            Err(why) => {
                // MQTT 3 closes the connection, which is listed.
                let reason = self.version5.is_some().then(|| why.to_owned());
                context.denials.note_refused_write(WriteFault::Invalid, reason);
                (ReasonCode::PayloadFormatInvalid, Gate::Open)
            }
        };
        self.answer_batch(context, identifier, reason, gate)
    }

    /// MQTT 3 refuses a batch by closing, since a PUBACK would have its sender delete all of it.
    fn answer_batch(
        &mut self,
        context: &mut Context<'_>,
        identifier: PacketIdentifier,
        reason: ReasonCode,
        gate: Gate,
    ) -> Next {
        if self.version5.is_none() && reason.is_failure() {
            return Next::End(End::Protocol(BATCH_NOT_TAKEN));
        }
        self.owe(context.broker, gate, Reply::PubAck(identifier, reason, None));
        Next::Continue
    }

    pub(super) fn handle_puback(&mut self, context: &mut Context<'_>, puback: &Acknowledgement<'_>) -> Next {
        let Some(queue) = self.queue.sure("CONNECT opened a session") else { return Next::Continue };
        let tag = u32::from(puback.packet_identifier.number());
        let known = if puback.reason.is_failure() {
            context.broker.reject(context.now, queue, tag, Assurance::AtLeastOnce)
        } else {
            context.broker.accept(context.now, queue, tag)
        };
        after_acknowledgement(context, queue, tag, known)
    }

    pub(super) fn handle_pubrec(&mut self, context: &mut Context<'_>, pubrec: &Acknowledgement<'_>) -> Next {
        let Some(queue) = self.queue.sure("CONNECT opened a session") else { return Next::Continue };
        let identifier = pubrec.packet_identifier;
        let tag = u32::from(pubrec.packet_identifier.number());
        if pubrec.reason.is_failure() {
            // The exchange ends here, and the message is not sent again. [MQTT-4.4.0-2], [MQTT-4.3.3-4]
            let known = context.broker.reject(context.now, queue, tag, Assurance::ExactlyOnce);
            return after_acknowledgement(context, queue, tag, known);
        }
        let (gate, known) = context.broker.receive(context.now, queue, tag);
        let next = after_acknowledgement(context, queue, tag, known);
        if matches!(next, Next::Continue) {
            self.owe(context.broker, gate, Reply::PubRel(identifier, found(known)));
        }
        next
    }

    pub(super) fn handle_pubrel(&mut self, context: &mut Context<'_>, identifier: PacketIdentifier) {
        if let Some(queue) = self.queue {
            let (gate, known) = context.broker.release_publish(context.now, queue, identifier.number());
            self.unreleased = self.unreleased.saturating_sub(known.into());
            self.owe(context.broker, gate, Reply::PubComp(identifier, found(known)));
        }
    }

    pub(super) fn handle_pubcomp(&mut self, context: &mut Context<'_>, identifier: PacketIdentifier) -> Next {
        let Some(queue) = self.queue.sure("CONNECT opened a session") else { return Next::Continue };
        let tag = u32::from(identifier.number());
        let known = context.broker.complete(context.now, queue, tag);
        after_acknowledgement(context, queue, tag, known)
    }

    #[inline]
    pub(super) fn rights<'a, 'c: 'a>(&'a self, context: &Context<'c>) -> Rights<'a> {
        Rights { acl: context.acl, denials: context.denials, at: context.now.wall, client: self.identity() }
    }
}

/// Refuses a PUBLISH by ending the connection.
#[cold]
fn refuse(context: &Context<'_>, fault: WriteFault, error: ProtocolError) -> Next {
    context.denials.note_refused_write(fault, None);
    Next::End(End::Protocol(error))
}

/// Applies the properties of a PUBLISH to the message, and counts it against Receive Maximum.
fn read_version5(
    version5: &mut Version5,
    context: &Context<'_>,
    publish: &codec::Publish<'_>,
    message: &mut Message,
) -> Result<(), ProtocolError> {
    if publish.retain && !context.broker.retains() {
        return Err(NOTHING_IS_RETAINED);
    }
    if publish.packet_identifier.is_some() {
        version5.begin()?;
    }
    let Some(properties) = publish.properties.filter(|properties| !properties.is_empty()) else {
        return Ok(());
    };
    let mut stored = vec![PROPERTIES_MQTT5];
    relayed(properties, &mut stored);
    if stored.len() > 1 {
        message.properties = stored.into_boxed_slice().into();
    }
    let expiry_interval_s = properties.number(PropertyId::MessageExpiryInterval);
    message.time_to_live_ms = expiry_interval_s.map(|seconds| u64::from(seconds) * 1000);
    if let Some(alias) = properties.number16(PropertyId::TopicAlias) {
        message.address = version5.topic(alias, publish.topic.as_str())?.into();
    }
    Ok(())
}

/// An acknowledgement with an unknown identifier is ignored. One of the wrong kind ends the connection,
/// because its delivery would stay in flight for ever.
#[inline]
fn after_acknowledgement(context: &Context<'_>, queue: QueueIndex, tag: u32, known: bool) -> Next {
    if !known && context.broker.awaits_acknowledgement(queue, tag) {
        return Next::End(End::Protocol(WRONG_ACKNOWLEDGEMENT));
    }
    Next::Continue
}

/// The reason code for the acknowledgement of a publish. It is always success for a client without reason
/// codes.
const fn outcome(routed: &Routed, allowed: bool, has_reason_codes: bool) -> ReasonCode {
    if !has_reason_codes {
        ReasonCode::Success
    } else if !allowed {
        ReasonCode::NotAuthorized
    } else if routed.refused || matches!(routed.kept, Some(false)) {
        ReasonCode::QuotaExceeded
    } else if routed.queues == 0 && routed.kept.is_none() {
        ReasonCode::NoMatchingSubscribers
    } else {
        ReasonCode::Success
    }
}

const fn found(known: bool) -> ReasonCode {
    if known { ReasonCode::Success } else { ReasonCode::PacketIdentifierNotFound }
}
