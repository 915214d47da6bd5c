//! A link on which the client sends: its credit, messages that span frames, and outcomes that wait for the
//! flash.
//!
//! Each link has its own credit and its own list of outcomes, so one that waits holds up no other.

use std::borrow::Cow;
use std::collections::VecDeque;

use gatewayd_broker::{Broker, Gate, HoldsGates};

use super::codec::{Disposition, Flow, Role, Sections, Transfer, Value, condition};
use super::fault::Fault;
use super::publication::{Outcome, Route, publish_batch};
use super::transport::{Intake, Transport};
use super::window::Window;
use crate::amqp::{Context, Reserved};
use crate::batches::Unpacked;
use crate::client_error::{ErrorKind, RefusalCause};

/// The credit that a client gets. It is renewed when half is used, unless this many messages wait for their
/// outcome.
const LINK_CREDIT: u32 = 512;

/// The position of `reply-to` among the properties of a message.
const REPLY_TO_FIELD: usize = 4;

/// Room for outcomes that an idle link keeps.
const OWED_KEPT: usize = 64;

/// The destination that a link's target address names.
#[derive(Debug)]
pub(super) enum Destination {
    Fixed(Route),
    /// Each message names its destination in its `to`.
    Anonymous,
    /// The subject of each message is its routing key at this exchange.
    BySubject(Box<str>),
    Management,
}

/// A delivery whose last frame has come.
#[derive(Debug)]
pub(super) struct Incoming<'a> {
    /// The delivery-id, unless the delivery is settled.
    pub unsettled: Option<u32>,
    bytes: Cow<'a, [u8]>,
}

impl Incoming<'_> {
    /// RabbitMQ's Python library writes the null body of a management request first, over the header.
    pub fn with_null_body_last(mut self) -> Self {
        const NULL_BODY: [u8; 4] = [0, 0x53, 0x77, 0x40];
        if self.bytes.starts_with(&NULL_BODY) {
            self.bytes.to_mut().rotate_left(NULL_BODY.len());
        }
        self
    }

    #[inline]
    pub fn sections(&self) -> Result<Sections<'_>, Fault> {
        Sections::decode(&self.bytes)
            .map_err(|error| Fault::new(condition::DECODE_ERROR, format!("failed to parse message: {error}")))
    }
}

/// A delivery of which more frames follow.
#[derive(Debug)]
struct Partial {
    id: u32,
    tag: Box<[u8]>,
    is_settled: bool,
    bytes: Vec<u8>,
    reserved: Reserved,
}

/// The outcome of a delivery, which waits for its gate.
#[derive(Debug)]
struct Owed {
    id: u32,
    gate: Gate,
    outcome: Outcome,
    /// Its number among the connection's requests, if it is one.
    request: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Publisher {
    pub destination: Destination,
    delivery_count: u32,
    credit: u32,
    owes_flow: bool,
    partial: Option<Box<Partial>>,
    owed: VecDeque<Owed>,
}

impl HoldsGates for Publisher {
    fn free_settled_messages(&mut self) {
        self.owed.iter_mut().for_each(|owed| owed.gate.free_settled_messages());
    }
}

impl Publisher {
    pub const fn new(destination: Destination, delivery_count: u32) -> Self {
        Self {
            destination,
            delivery_count,
            credit: 0,
            owes_flow: false,
            partial: None,
            owed: VecDeque::new(),
        }
    }

    /// A sender may use up credit by advancing its delivery-count. Section 2.6.7.
    pub fn handle_flow(&mut self, flow: &Flow<'_>) {
        self.owes_flow |= flow.echo;
        let skipped = flow.delivery_count.map_or(0, |count| count.wrapping_sub(self.delivery_count));
        if skipped <= self.credit {
            self.spend(skipped);
        }
    }

    const fn spend(&mut self, credit: u32) {
        self.credit -= credit;
        self.delivery_count = self.delivery_count.wrapping_add(credit);
    }

    /// Takes one frame; returns the delivery that it completes. Section 2.6.14.
    #[inline]
    pub fn assemble<'a>(
        &mut self,
        transport: &Transport,
        transfer: &Transfer<'_>,
        payload: &'a [u8],
        bytes_max: u64,
    ) -> Result<Option<Incoming<'a>>, Fault> {
        let partial = self.partial.take();
        let (id, earlier_bytes) = match &partial {
            Some(partial) => (partial.continued_by(transfer)?, partial.bytes.len()),
            None => (self.begin_delivery(transfer)?, 0),
        };
        if transfer.aborted {
            return Ok(None);
        }
        if (earlier_bytes + payload.len()) as u64 > bytes_max {
            let text = format!("the message is larger than message_bytes_max, {bytes_max} bytes");
            let fault = Fault::new(condition::MESSAGE_SIZE_EXCEEDED, text);
            return Err(Fault { cause: RefusalCause::TooLarge, ..fault });
        }
        if partial.is_none() && !transfer.more {
            return Ok(Some(Incoming {
                unsettled: (!transfer.settled).then_some(id),
                bytes: payload.into(),
            }));
        }
        let mut partial = partial.map_or_else(|| Partial::new(transport, id, transfer), Ok)?;
        partial.reserved.grow(payload.len()).ok_or_else(Fault::out_of_memory)?;
        partial.bytes.extend_from_slice(payload);
        partial.is_settled |= transfer.settled;
        if transfer.more {
            self.partial = Some(partial);
            return Ok(None);
        }
        Ok(Some(Incoming { unsettled: (!partial.is_settled).then_some(id), bytes: partial.bytes.into() }))
    }

    fn begin_delivery(&mut self, transfer: &Transfer<'_>) -> Result<u32, Fault> {
        if self.credit == 0 {
            return Err(Fault::new(
                condition::TRANSFER_LIMIT_EXCEEDED,
                "the link has no credit: wait for a flow",
            ));
        }
        if transfer.message_format.is_some_and(|format| format != 0) {
            return Err(Fault::not_implemented("message formats other than 0"));
        }
        if transfer.resume {
            return Err(Fault::not_implemented("resumed deliveries"));
        }
        self.spend(1);
        transfer.delivery_id.ok_or_else(|| {
            Fault::new(condition::INVALID_FIELD, "the first transfer of a delivery needs a delivery-id")
        })
    }

    /// Routes a delivery, or leaves it with the peer if it is a batch.
    pub fn publish(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        incoming: &Incoming<'_>,
    ) -> Result<(), Fault> {
        let sections = incoming.sections()?;
        let unsettled = incoming.unsettled;
        let mut publish = |route: &Route| route.publish(&mut transport.peer, context, &sections, unsettled);
        let published = match &self.destination {
            Destination::Fixed(route) => publish(route),
            Destination::BySubject(exchange) => {
                Route::of_subject(exchange, &sections).and_then(|route| publish(&route))
            }
            Destination::Anonymous | Destination::Management => {
                Route::of_message(&sections).and_then(|route| publish(&route))
            }
        };
        let Some(published) = published.transpose() else { return Ok(()) };
        self.owe(transport, context, unsettled, sections.properties, published)
    }

    /// Routes the messages of the batch that came as the delivery `unsettled`.
    pub fn publish_batch(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        unsettled: Option<u32>,
        unpacked: Unpacked,
    ) -> Result<(), Fault> {
        let published = publish_batch(&mut transport.peer, context, unpacked, unsettled.is_some());
        self.owe(transport, context, unsettled, Value::Null, published)
    }

    /// Notes the outcome of a delivery with these `properties`. A fault of the message becomes `rejected`. It is
    /// returned as an error if the delivery is settled and so has no outcome, or if it concerns the whole link.
    #[inline]
    fn owe(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        unsettled: Option<u32>,
        properties: Value<'_>,
        published: Result<(Gate, Outcome), Fault>,
    ) -> Result<(), Fault> {
        let is_settled = unsettled.is_none();
        let fixed = if let Destination::Fixed(route) = &self.destination { Some(route) } else { None };
        let (gate, outcome, result) = match published {
            Ok((gate, Outcome::Released))
                if fixed.and_then(|route| route.missing_queue(context)).is_some() =>
            {
                (gate, Outcome::Released, Err(Fault::queue_deleted()))
            }
            Ok((gate, outcome)) => (gate, outcome, Ok(())),
            Err(fault) if is_settled || fault.condition == condition::DECODE_ERROR => return Err(fault),
            Err(fault) if fixed.is_some() && fault.condition == condition::NOT_FOUND => {
                (Gate::Open, Outcome::Released, Err(fault))
            }
            Err(fault) => (Gate::Open, Outcome::Rejected(Box::new(fault)), Ok(())),
        };
        // A full queue is no error of the client, and has counters of its own.
        if let Outcome::Rejected(fault) = &outcome
            && fault.condition != condition::RESOURCE_LIMIT_EXCEEDED
        {
            fault.note_refused_write(context.denials);
            transport.errors.push(fault.report(ErrorKind::MessageRejected));
        }
        if let Some(id) = unsettled {
            context.await_gate(&gate, &transport.peer);
            let is_request = !properties.items().nth(REPLY_TO_FIELD).unwrap_or_default().is_null();
            let request = is_request.then(|| transport.requests.publish());
            transport.owed += 1;
            self.owed.push_back(Owed { id, gate, outcome, request });
        }
        result
    }

    /// Accepts a request to the management node.
    pub fn accept(&mut self, transport: &mut Transport, id: u32) {
        transport.owed += 1;
        self.owed.push_back(Owed { id, gate: Gate::Open, outcome: Outcome::Accepted, request: None });
    }

    /// Sends the outcomes and the credit that are due. True while something still waits.
    pub fn advance(
        &mut self,
        transport: &mut Transport,
        window: &mut Window,
        broker: &Broker,
        handle: u32,
    ) -> bool {
        self.send_outcomes(transport, window.channel, broker);
        if self.is_short_of_credit()
            && self.owed.len() < LINK_CREDIT as usize
            && transport.intake == Intake::Open
        {
            self.credit = LINK_CREDIT;
            self.owes_flow = true;
        }
        if self.owes_flow {
            self.owes_flow = false;
            let delivery_count = Some(self.delivery_count);
            let link_credit = Some(self.credit);
            window.send_flow(
                transport,
                &Flow { handle: Some(handle), delivery_count, link_credit, ..Flow::default() },
            );
        }
        self.is_short_of_credit() || !self.owed.is_empty()
    }

    const fn is_short_of_credit(&self) -> bool {
        self.credit <= LINK_CREDIT / 2
    }

    /// One disposition answers each run of deliveries with the same outcome.
    fn send_outcomes(&mut self, transport: &mut Transport, channel: u16, broker: &Broker) {
        let acknowledged = broker.acknowledged_batch();
        let before = self.owed.len();
        while let Some(first) = self.owed.pop_front_if(|owed| owed.gate.is_due(acknowledged)) {
            let mut last = first.id;
            first.settle_request(transport);
            // A range ends where the ids wrap: not every client compares them as serial numbers.
            while let Some(next) = self.owed.pop_front_if(|next| {
                last.checked_add(1) == Some(next.id)
                    && next.outcome == first.outcome
                    && next.gate.is_due(acknowledged)
            }) {
                last = next.id;
                next.settle_request(transport);
            }
            let last = (last != first.id).then_some(last);
            let state = Some(first.outcome.state());
            transport.send(
                channel,
                &Disposition { role: Role::Receiver, first: first.id, last, settled: true, state },
            );
        }
        transport.owed -= before - self.owed.len();
        if self.owed.is_empty() {
            self.owed.shrink_to(OWED_KEPT);
        }
    }

    /// Ends the link. Outcomes that are not due yet are never sent.
    pub fn leave(mut self, transport: &mut Transport, channel: u16, broker: &Broker) {
        self.send_outcomes(transport, channel, broker);
        transport.owed -= self.owed.len();
        self.owed.iter().for_each(|owed| owed.settle_request(transport));
    }
}

impl Owed {
    fn settle_request(&self, transport: &mut Transport) {
        if let Some(request) = self.request {
            transport.requests.settle(request);
        }
    }
}

impl Partial {
    fn new(transport: &Transport, id: u32, transfer: &Transfer<'_>) -> Result<Box<Self>, Fault> {
        let tag = transfer.delivery_tag.unwrap_or_default();
        let reserved = transport.reserve.take(tag.len()).ok_or_else(Fault::out_of_memory)?;
        Ok(Box::new(Self { id, tag: tag.into(), is_settled: false, bytes: Vec::new(), reserved }))
    }

    fn continued_by(&self, transfer: &Transfer<'_>) -> Result<u32, Fault> {
        let is_same = transfer.delivery_id.is_none_or(|id| id == self.id)
            && transfer.delivery_tag.is_none_or(|tag| *tag == *self.tag)
            && transfer.message_format.is_none_or(|format| format == 0);
        let text = "delivery-id, delivery-tag and message-format must not change within a delivery";
        is_same.then_some(self.id).ok_or_else(|| Fault::new(condition::INVALID_FIELD, text))
    }
}
