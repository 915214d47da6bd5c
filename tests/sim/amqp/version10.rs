//! The same client on a connection of AMQP 1.0: what it would say in 0-9-1 is said in 1.0, and the same model
//! judges.
//!
//! Channels are sessions, declarations go to the management node, a `get` is a drain of one credit. A
//! consumer's credit is renewed only when it is used up and all is settled, so a delivery that settling
//! brings forth is seen.

use std::collections::BTreeMap;

use gatewayd_codec::amqp10::address::Address;
use gatewayd_codec::amqp10::*;
use gatewayd_codec::amqp091::method::{basic, channel, exchange, queue};
use gatewayd_codec::amqp091::{self as old, Arguments, Method};

use super::{AmqpClient, CONSUMING, Incoming, PUBLISHING, Step};
use crate::model::{Check, Message, Model};
use crate::trace::Trace;

// Handles in the session that publishes.
const MESSAGES: u32 = 0;
const REQUESTS: u32 = 1;
const RESPONSES: u32 = 2;

/// So small that deliveries often wait for it.
const WINDOW: u32 = 8;

#[derive(Debug, Default)]
struct Session {
    frames_received: u32,
    frames_sent: u32,
    partial: Vec<u8>,
}

/// A link that receives; its position is its handle.
#[derive(Debug)]
struct Receiver {
    /// 0 for the link that polls.
    consumer: u64,
    received: u32,
    /// The delivery-count up to which it has given credit.
    limit: u32,
}

#[derive(Debug, Default)]
pub(super) struct Version10 {
    sessions: [Session; 3],
    receivers: Vec<Receiver>,
    next_id: u32,
    /// The numbers of publishes by their delivery-ids.
    publishes: BTreeMap<u32, u64>,
}

impl AmqpClient {
    fn v10(&mut self) -> &mut Version10 {
        self.version10.as_mut().expect("the connection speaks 1.0")
    }

    fn session(&mut self, channel: u16) -> &mut Session {
        &mut self.v10().sessions[usize::from(channel)]
    }

    fn put<'a>(&mut self, channel: u16, performative: &impl Field<'a>) {
        put_frame(&mut self.outgoing, channel, performative);
    }

    pub(super) fn connect10(&mut self) {
        self.outgoing.extend(PLAIN_HEADER);
        let (max_frame_size, idle_time_out_ms) =
            (Some(self.profile.frame_max), Some(u32::from(self.heartbeat_s) * 1000));
        self.put(0, &Open { container_id: Some("sim"), max_frame_size, idle_time_out_ms, ..Open::default() });
    }

    pub(super) fn publish10(&mut self, message: &Message, body: &[u8]) {
        let key = message.topic.replace('/', ".");
        let to = match message.exchange.name() {
            "" => Address::Queue(key),
            name => Address::Exchange { name: name.into(), key },
        };
        let mut bytes = Vec::new();
        let ttl_ms = message.lasts_ms.map(|ms| u32::try_from(ms).expect("a run is short"));
        Header { durable: Some(message.qos > 0), ttl_ms, ..Header::default() }.write(&mut bytes);
        Properties { to: Value::string(&to.to_string()), ..Properties::default() }.write(&mut bytes);
        put_descriptor(&mut bytes, descriptor::DATA);
        Value::Binary(body).put(&mut bytes);
        let (id, number) = (self.transfer(MESSAGES, &bytes), self.last_publish + 1);
        self.v10().publishes.insert(id, number);
    }

    fn transfer(&mut self, handle: u32, mut bytes: &[u8]) -> u32 {
        let id = self.v10().next_id;
        self.v10().next_id += 1;
        let transfer =
            Transfer { handle, delivery_id: Some(id), settled: handle == REQUESTS, ..Transfer::default() };
        while !bytes.is_empty() {
            let fitting = put_transfer_head(
                &mut self.outgoing,
                PUBLISHING,
                &transfer,
                bytes.len(),
                self.profile.frame_max as usize,
            );
            self.outgoing.extend_from_slice(&bytes[..fitting]);
            bytes = &bytes[fitting..];
            self.session(PUBLISHING).frames_sent += 1;
        }
        id
    }

    pub(super) fn ask10(&mut self, on: u16, arguments: &impl Arguments) {
        let mut bytes = Vec::new();
        old::encode_method(&mut bytes, on, arguments).expect("a small method fits");
        let Ok(old::Decoded::Frame { frame, .. }) = old::decode(&bytes, 4096) else {
            panic!("it was just encoded")
        };
        match frame.method().expect("it is a method") {
            Method::Connection(_) => self.put(0, &Close::default()),
            Method::Channel(channel::Method::Open(_)) => {
                *self.session(on) = Session::default();
                self.v10().receivers.clear();
                self.put(on, &Begin { incoming_window: WINDOW, ..Begin::default() });
            }
            Method::Channel(_) => self.put(on, &End::default()),
            Method::Confirm(_) => {
                self.attach(on, MESSAGES, Role::Sender, "");
                self.attach(on, REQUESTS, Role::Sender, "/management");
                self.attach(on, RESPONSES, Role::Receiver, "/management");
                self.flow(
                    on,
                    &Flow { handle: Some(RESPONSES), link_credit: Some(u32::MAX), ..Flow::default() },
                );
            }
            Method::Exchange(exchange::Method::Declare(declare)) => {
                self.request("PUT", &format!("/exchanges/{}", declare.exchange), &[])
            }
            Method::Queue(method) => self.ask_about_queue(&method),
            Method::Basic(method) => self.ask_as_consumer(&method),
            other => panic!("{other:?} is not said in 1.0"),
        }
    }

    fn ask_about_queue(&mut self, method: &queue::Method<'_>) {
        match method {
            queue::Method::Declare(declare) => {
                let entries = declare.arguments.iter().filter_map(|(name, value)| {
                    let value =
                        value.as_text().map(Value::string).or_else(|| value.as_integer().map(Value::Long));
                    Some((name.as_str()?, value?))
                });
                self.request(
                    "PUT",
                    &format!("/queues/{}", declare.queue),
                    &[("arguments", Encoded::object(entries).value())],
                );
            }
            queue::Method::Bind(bind) => {
                let fields = [
                    ("source", bind.exchange),
                    ("destination_queue", bind.queue),
                    ("binding_key", bind.routing_key),
                ];
                self.request("POST", "/bindings", &fields.map(|(name, text)| (name, Value::string(text))));
            }
            queue::Method::Purge(purge) => {
                self.request("DELETE", &format!("/queues/{}/messages", purge.queue), &[])
            }
            other => panic!("{other:?} is not said in 1.0"),
        }
    }

    fn ask_as_consumer(&mut self, method: &basic::Method<'_>) {
        let failed = DeliveryState::Modified(Modified { delivery_failed: true, ..Modified::default() });
        let (tag, multiple, state) = match method {
            basic::Method::Qos(_) => return self.flow(CONSUMING, &Flow { echo: true, ..Flow::default() }),
            basic::Method::Consume(consume) => {
                self.receiver(self.last_consumer, consume.queue);
                return self.renew_credit();
            }
            basic::Method::Get(get) => {
                let at = self.receiver(0, get.queue);
                return self.grant(at, 1, true);
            }
            basic::Method::Ack(ack) => (ack.delivery_tag, ack.multiple, DeliveryState::Accepted),
            basic::Method::Nack(nack) if nack.requeue => (nack.delivery_tag, false, failed),
            basic::Method::Nack(nack) => {
                (nack.delivery_tag, false, DeliveryState::Rejected(Rejected::default()))
            }
            basic::Method::Reject(reject) => (reject.delivery_tag, false, DeliveryState::Released),
            other => panic!("{other:?} is not said in 1.0"),
        };
        let last = u32::try_from(tag).expect("it is a delivery-id");
        let first = if multiple { 0 } else { last };
        self.put(
            CONSUMING,
            &Disposition { role: Role::Receiver, first, last: Some(last), settled: true, state: Some(state) },
        );
    }

    fn request(&mut self, method: &str, path: &str, body: &[(&str, Value<'_>)]) {
        let mut bytes = Vec::new();
        Properties { subject: Value::string(method), to: Value::string(path), ..Properties::default() }
            .write(&mut bytes);
        put_descriptor(&mut bytes, descriptor::AMQP_VALUE);
        Encoded::object(body.iter().copied()).value().put(&mut bytes);
        self.transfer(REQUESTS, &bytes);
    }

    fn attach(&mut self, on: u16, handle: u32, role: Role, address: &str) {
        let source = Encoded::of(&Source { address: Some(address), ..Source::default() });
        let target = Encoded::of(&Target { address: Some(address), ..Target::default() });
        let name = if on == CONSUMING { &handle.to_string() } else { address };
        self.put(
            on,
            &Attach {
                name,
                handle,
                role,
                source: source.value(),
                target: target.value(),
                ..Attach::default()
            },
        );
    }

    /// The link of a consumer, attached if need be.
    fn receiver(&mut self, consumer: u64, queue: &str) -> usize {
        self.v10().receivers.iter().position(|receiver| receiver.consumer == consumer).unwrap_or_else(|| {
            let at = self.v10().receivers.len();
            self.v10().receivers.push(Receiver { consumer, received: 0, limit: 0 });
            self.attach(
                CONSUMING,
                u32::try_from(at).expect("they are few"),
                Role::Receiver,
                &format!("/queues/{queue}"),
            );
            at
        })
    }

    pub(super) fn renew_credit(&mut self) {
        for at in 0..self.version10.as_ref().map_or(0, |version10| version10.receivers.len()) {
            let Receiver { consumer, received, limit } = self.v10().receivers[at];
            if consumer != 0 && received == limit && self.unsettled.iter().all(|one| one.consumer != consumer)
            {
                self.grant(
                    at,
                    if self.profile.prefetch == 0 { 1000 } else { self.profile.prefetch.into() },
                    false,
                );
            }
        }
    }

    fn grant(&mut self, at: usize, credit: u32, drain: bool) {
        let receiver = &mut self.v10().receivers[at];
        receiver.limit = receiver.received + credit;
        let (handle, delivery_count) = (u32::try_from(at).ok(), Some(receiver.received));
        self.flow(
            CONSUMING,
            &Flow { handle, delivery_count, link_credit: Some(credit), drain, ..Flow::default() },
        );
    }

    fn flow(&mut self, on: u16, link: &Flow<'_>) {
        let Session { frames_received, frames_sent, .. } = *self.session(on);
        self.put(
            on,
            &Flow {
                next_incoming_id: Some(frames_received),
                incoming_window: WINDOW,
                next_outgoing_id: frames_sent,
                ..*link
            },
        );
    }

    pub(super) fn receive10(&mut self, trace: &mut Trace, model: &mut Model, input: &[u8]) -> Check {
        let mut rest = input.strip_prefix(&PLAIN_HEADER).unwrap_or(input);
        while let Decoded::Frame { frame, consumed } =
            decode(rest, self.profile.frame_max as usize).map_err(|error| error.0)?
        {
            rest = &rest[consumed..];
            if !frame.body.is_empty() {
                self.handle10(trace, model, frame)?;
            }
        }
        self.input = rest.to_vec();
        Ok(())
    }

    fn handle10(
        &mut self,
        trace: &mut Trace,
        model: &mut Model,
        Frame { channel: on, body, .. }: Frame<'_>,
    ) -> Check {
        let (performative, payload) = Performative::decode(body).map_err(|error| error.0)?;
        trace.note(format_args!("amqp {} < {on} {performative:?}", self.number));
        let is_answer = match performative {
            Performative::Open(_) => {
                self.begin(trace.step, model);
                false
            }
            Performative::Begin(_) => true,
            Performative::End(End { error: None }) => {
                model.session_window_ended(&self.profile.consumes);
                true
            }
            _ if on == CONSUMING && self.is_deaf() => false,
            Performative::Attach(_) => on == CONSUMING && matches!(self.awaiting, Some(Step::Consume(_))),
            Performative::Flow(flow) => self.answers_by_flow(on, &flow),
            Performative::Transfer(transfer) => self.transferred(trace, model, on, &transfer, payload)?,
            Performative::Disposition(Disposition {
                first,
                last,
                state:
                    Some(
                        state @ (DeliveryState::Accepted
                        | DeliveryState::Released
                        | DeliveryState::Rejected(_)),
                    ),
                ..
            }) => {
                let is_refused = matches!(state, DeliveryState::Rejected(_));
                let note = if is_refused { Model::refused } else { Model::acknowledged };
                return (first..=last.unwrap_or(first)).try_for_each(|id| {
                    let number = self.v10().publishes.remove(&id).unwrap_or(0);
                    self.confirmed(number, false, |of| note(model, trace.step, of))
                });
            }
            Performative::Close(Close { error })
                if error.is_none_or(|error| {
                    matches!(
                        error.condition.as_str(),
                        Some(condition::FORCED | condition::RESOURCE_LIMIT_EXCEEDED)
                    )
                }) =>
            {
                false
            }
            other => return self.wrong(&format!("{other:?} on channel {on}")),
        };
        self.awaiting
            .take_if(|_| is_answer)
            .map_or(Ok(()), |step| self.answered(trace.step, model, Some(step)))
    }

    fn answers_by_flow(&mut self, on: u16, flow: &Flow<'_>) -> bool {
        match (self.awaiting, on, flow.handle) {
            (Some(Step::Select), PUBLISHING, Some(REQUESTS)) | (Some(Step::Qos(_)), CONSUMING, None) => true,
            (Some(Step::Get(_)), CONSUMING, Some(handle)) => {
                // The flow that ends an earlier drain, which brought a message, does not count this credit.
                let receiver = &mut self.v10().receivers[handle as usize];
                let was_empty = flow.delivery_count == Some(receiver.limit);
                receiver.received += u32::from(was_empty);
                was_empty
            }
            _ => false,
        }
    }

    /// True for a response of the management node.
    fn transferred(
        &mut self,
        trace: &mut Trace,
        model: &mut Model,
        on: u16,
        transfer: &Transfer<'_>,
        payload: &[u8],
    ) -> Result<bool, String> {
        self.session(on).frames_received += 1;
        self.session(on).partial.extend_from_slice(payload);
        if self.session(on).frames_received.is_multiple_of(WINDOW) {
            self.flow(on, &Flow::default());
        }
        if transfer.more {
            return Ok(false);
        }
        let bytes = std::mem::take(&mut self.session(on).partial);
        let sections = Sections::decode(&bytes).map_err(|error| error.0)?;
        if on == CONSUMING {
            self.incoming = Some(self.incoming_of(transfer, &sections)?);
            return self.delivered(trace, model).map(|()| false);
        }
        match Properties::from_list(sections.properties).unwrap_or_default().subject.as_str() {
            Some("200" | "201" | "204") => Ok(true),
            status => {
                Err(format!("{:?} was answered with {status:?}: {:?}", self.awaiting, sections.body.as_str()))
            }
        }
    }

    fn incoming_of(&mut self, transfer: &Transfer<'_>, sections: &Sections<'_>) -> Result<Incoming, String> {
        let receiver = &mut self.v10().receivers[transfer.handle as usize];
        receiver.received += 1;
        let consumer = receiver.consumer;
        if receiver.received > receiver.limit {
            self.wrong("a delivery without link credit")?;
        }
        let text = |name| sections.message_annotations.get(name).as_str().unwrap_or_default().to_owned();
        Ok(Incoming {
            consumer,
            asked: if let Some(Step::Get(queue)) = self.awaiting.take_if(|_| consumer == 0) {
                Some(queue)
            } else {
                None
            },
            tag: transfer.delivery_id.unwrap_or(0).into(),
            redelivered: !sections.header.first_acquirer,
            exchange: text("x-exchange"),
            routing_key: text("x-routing-key"),
            body_bytes: Some(sections.payload.len()),
            persistent: sections.header.durable == Some(true),
            body: sections.payload.into(),
        })
    }
}
