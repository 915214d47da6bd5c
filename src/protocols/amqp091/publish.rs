//! basic.publish: assembles a content from its frames, applies its properties, routes it, and confirms or
//! returns it.

use std::rc::Rc;

use bytes::Bytes;
use gatewayd_base::invariant;
use gatewayd_base::message::{Annotations, Assurance, Message, PROPERTIES_AMQP091, swap_separators};
use gatewayd_broker::mutation::{Mutation, is_injected};
use gatewayd_broker::{Envelope, ExchangeIndex, Routed};

use super::arguments::MILLISECONDS_MAX;
use super::channel::Channel;
use super::codec::method::basic;
use super::codec::{
    BasicProperties, FieldTableBuilder, FieldValue, Frame, ReplyCode, ShortString, encode_properties,
};
use super::delivery::{copy_headers, send_return};
use super::fault::Fault;
use super::stream_declaration::read_only;
use super::transport::Transport;
use crate::amqp::rights::{check_measurements, may_publish_body};
use crate::amqp::{ALSO_MAX, Context, REPLY_TO, Reserved};
use crate::batches::{self, Batch, ReplyTo, Unpacked};
use crate::stream::means_collection;

/// A publish whose content is being received.
#[derive(Debug)]
pub(super) struct Content {
    exchange: ExchangeIndex,
    /// As [`Message::exchange`].
    exchange_name: Option<Rc<str>>,
    address: Box<str>,
    mandatory: bool,
    header: Option<Header>,
    body: Vec<u8>,
    reserved: Option<Reserved>,
}

impl Content {
    /// RabbitMQ's error text for a method frame that interrupts this content.
    pub const fn expected(&self) -> &'static str {
        if self.header.is_some() { BODY_EXPECTED } else { HEADER_EXPECTED }
    }
}

const HEADER_EXPECTED: &str = "expected content header for class 60, got non content header frame instead";
const BODY_EXPECTED: &str = "expected content body, got non content body frame instead";

#[derive(Debug)]
struct Header {
    body_bytes: usize,
    /// The encoded properties, preceded by the byte that names the protocol.
    properties: Bytes,
}

/// A message that is ready to be routed.
#[derive(Debug)]
pub(super) struct Pending {
    exchange: ExchangeIndex,
    message: Message,
    also: Vec<Box<str>>,
    mandatory: bool,
    /// Its share of the connection's memory while it waits for a commit.
    reserved: Option<Reserved>,
}

/// The longest delay, as the plug-in for RabbitMQ has it: it fits 32 bits.
const DELAY_MS_MAX: u64 = 0xffff_ffff;
const DELIVERY_MODE_PERSISTENT: u8 = 2;

impl Channel {
    pub(super) fn handle_publish(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        publish: &basic::Publish<'_>,
    ) -> Result<(), Fault> {
        self.has_published = true;
        if publish.immediate {
            return Err(Fault::not_implemented("immediate=true"));
        }

        let (Some(exchange_name), Some(routing_key)) =
            (publish.exchange.as_str(), publish.routing_key.as_str())
        else {
            return Err(Fault::new(ReplyCode::SyntaxError, "exchange and routing key must be UTF-8"));
        };
        let exchange = context
            .broker
            .exchange(exchange_name)
            .ok_or_else(|| Fault::not_found("exchange", exchange_name))?;
        if context.broker.exchange_options(exchange).is_some_and(|options| options.internal) {
            let text = format!("cannot publish to internal exchange '{exchange_name}' in vhost '/'");
            return Err(Fault::refused(text));
        }
        let address = swap_separators(routing_key).into_boxed_str();
        may_publish_body(&transport.peer, context, exchange, &address, &[])?;
        let wants_stream = false;
        if exchange == ExchangeIndex::DEFAULT
            && !publish.mandatory
            && means_collection(context.broker, routing_key, wants_stream)
        {
            // The client may have declared it as a stream, and would never learn that no queue took the message.
            return Err(read_only(routing_key));
        }
        self.content = Some(Content {
            exchange,
            exchange_name: exchange_in_message(context, exchange),
            address,
            mandatory: publish.mandatory,
            header: None,
            body: Vec::new(),
            reserved: None,
        });
        Ok(())
    }

    pub(super) fn handle_header(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        frame: Frame<'_>,
    ) -> Result<(), Fault> {
        let unexpected = "expected method frame, got non method frame instead";
        let Some(content) = &mut self.content else {
            return Err(Fault::new(ReplyCode::UnexpectedFrame, unexpected));
        };
        if content.header.is_some() {
            return Err(Fault::new(ReplyCode::UnexpectedFrame, BODY_EXPECTED));
        }
        let header = frame.content_header()?;
        if header.body_bytes > context.message_bytes_max {
            return Err(Fault::too_large(header.body_bytes, context.message_bytes_max));
        }
        let mut properties = Vec::with_capacity(1 + header.encoded_properties.len());
        properties.push(PROPERTIES_AMQP091);
        properties.extend_from_slice(header.encoded_properties);
        let body_bytes = usize::try_from(header.body_bytes).unwrap_or(usize::MAX);
        content.reserved = Some(transport.assembling.take(properties.len()).ok_or_else(reserve_exhausted)?);
        content.header = Some(Header { body_bytes, properties: properties.into() });
        if body_bytes == 0 {
            return self.finish(transport, context, Bytes::new());
        }
        Ok(())
    }

    pub(super) fn handle_body(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        payload: &[u8],
    ) -> Result<(), Fault> {
        let unexpected = |text: &str| Fault::new(ReplyCode::UnexpectedFrame, text);
        let Some(content) = &mut self.content else {
            return Err(unexpected("expected method frame, got non method frame instead"));
        };
        let Some(header) = &content.header else {
            return Err(unexpected(HEADER_EXPECTED));
        };
        let received = content.body.len() + payload.len();
        if received > header.body_bytes {
            return Err(unexpected("content body is larger than its header says"));
        }
        if content.body.is_empty() && received == header.body_bytes {
            return self.finish(transport, context, Bytes::copy_from_slice(payload));
        }
        // The size is the peer's claim: room grows with what has come.
        content
            .reserved
            .as_mut()
            .and_then(|reserved| reserved.grow(payload.len()))
            .ok_or_else(reserve_exhausted)?;
        content.body.extend_from_slice(payload);
        if received == header.body_bytes {
            let body = std::mem::take(&mut content.body).into_boxed_slice();
            return self.finish(transport, context, body.into());
        }
        Ok(())
    }

    /// Routes a complete content, or adds it to the channel's transaction.
    fn finish(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        body: Bytes,
    ) -> Result<(), Fault> {
        let Some(Content {
            exchange, exchange_name, address, mandatory, header: Some(header), reserved, ..
        }) = self.content.take()
        else {
            invariant::broken("a whole content has its header");
            return Ok(());
        };
        drop(reserved);
        let mut message = Message {
            address,
            body,
            received_at: context.now.wall,
            received_trusted: context.now.wall_trusted,
            exchange: exchange_name,
            ..Message::default()
        };
        let also = self.read_properties(transport, context, &header.properties, &mut message)?;
        if message.properties.is_empty() {
            message.properties = header.properties;
        }
        check_measurements(&transport.peer, context, exchange, &message.address, &message.body)?;
        for address in &also {
            let name = message.exchange.as_deref().unwrap_or_default();
            let exchange = current_exchange(context, exchange, &message)
                .ok_or_else(|| Fault::not_found("exchange", name))?;
            may_publish_body(&transport.peer, context, exchange, address, &message.body)?;
        }
        if batches::is_batch(&message) {
            if self.transaction.is_some() {
                return Err(Fault::precondition("a batch cannot be published in a transaction"));
            }
            let reply = ReplyTo { channel: self.number, is_mandatory: mandatory, ..ReplyTo::default() };
            transport.peer.batch = Some(Batch::new(message, reply));
            return Ok(());
        }
        let mut pending = Pending { exchange, message, also, mandatory, reserved: None };
        if let Some(transaction) = &mut self.transaction {
            let bytes = pending.message.charge() + TRANSACTION_OVERHEAD;
            pending.reserved = Some(transport.assembling.take(bytes).ok_or_else(reserve_exhausted)?);
            transaction.published.push_back(pending);
            return Ok(());
        }
        let routed = self.route(transport, context, pending, self.confirm.is_some());
        self.confirm(transport, context, routed);
        Ok(())
    }

    /// Owes the publisher its confirm, if the channel is in confirm mode.
    #[inline]
    fn confirm(&mut self, transport: &mut Transport, context: &mut Context<'_>, routed: Routed) {
        if let Some(tag) = &mut self.confirm {
            *tag += 1;
            let routed = match is_injected(Mutation::ConfirmBeforeKept) {
                true => Routed { gate: gatewayd_broker::Gate::Open, ..routed },
                false => routed,
            };
            transport.confirm(context.broker, routed.gate, self.number, self.serial, *tag, routed.refused);
        }
    }

    /// Publishes and confirms a batch. A mandatory one is returned whole if any of its messages has no queue.
    pub(super) fn publish_batch(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        batch: Batch,
        unpacked: Unpacked,
    ) -> Result<(), Fault> {
        let messages = unpacked.map_err(Fault::precondition)?;
        for message in &messages {
            may_publish_body(
                &transport.peer,
                context,
                ExchangeIndex::SHARED,
                &message.address,
                &message.body,
            )?;
        }
        let is_mandatory = batch.reply.is_mandatory;
        let routed = batches::publish_for_amqp(
            context.broker,
            context.now,
            &mut transport.peer,
            messages,
            is_mandatory,
            self.confirm.is_some(),
        );
        batches::note_refusal(context.denials, &routed);
        if routed.queues == 0 && is_mandatory {
            let packed = batch.into_message(context.now);
            send_return(transport, self.number, &packed, &(context.properties)(&packed));
        }
        self.confirm(transport, context, routed);
        Ok(())
    }

    /// Routes a message. A mandatory message that no queue takes is returned to the client.
    pub(super) fn route(
        &self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        pending: Pending,
        is_answered: bool,
    ) -> Routed {
        let Pending { exchange, message, also, mandatory, reserved } = pending;
        drop(reserved);
        let returned = mandatory.then(|| message.clone());
        let waiter = self.confirm.is_some().then(|| transport.peer.id.into());
        let routed = current_exchange(context, exchange, &message).map_or(Routed::nowhere(), |exchange| {
            context.publish(
                &mut transport.peer,
                message,
                Envelope { also: &also, waiter, ..Envelope::to(exchange) },
                is_answered,
            )
        });
        if routed.queues == 0
            && let Some(message) = returned
        {
            send_return(transport, self.number, &message, &(context.properties)(&message));
        }
        routed
    }

    /// Applies the properties that the gateway acts on to `message`, which gets properties of its own only if
    /// they must differ from `encoded`. Returns the additional addresses from `CC` and `BCC`.
    fn read_properties(
        &self,
        transport: &Transport,
        context: &Context<'_>,
        encoded: &Bytes,
        message: &mut Message,
    ) -> Result<Vec<Box<str>>, Fault> {
        let properties = BasicProperties::decode(encoded.get(1..).unwrap_or_default())?;
        if properties.delivery_mode == Some(DELIVERY_MODE_PERSISTENT) {
            message.assurance = Assurance::AtLeastOnce;
        }
        message.priority = properties.priority.unwrap_or(0);
        if let Some(expiration) = properties.expiration {
            message.time_to_live_ms = Some(milliseconds(expiration)?);
        }
        if let Some(user_id) = properties.user_id
            && Some(user_id.as_bytes()) != transport.peer.user.as_deref().map(str::as_bytes)
        {
            let user = transport.peer.user.as_deref().unwrap_or("");
            let text = format!("user_id property set to '{user_id}' but authenticated user was '{user}'");
            return Err(Fault::precondition(text));
        }
        let mut changed = properties;
        let reply_to = properties.reply_to.filter(|reply_to| reply_to.as_bytes() == REPLY_TO.as_bytes());
        if reply_to.is_some() {
            let Some(name) = self.reply_name(context.broker) else {
                return Err(Fault::precondition("fast reply consumer does not exist"));
            };
            changed.reply_to = ShortString::try_from(name).ok();
        }
        let Some(headers) = properties.headers else {
            if reply_to.is_some() {
                message.properties = encoded_again(&changed, encoded);
            }
            return Ok(Vec::new());
        };
        let mut also = addresses(headers.find("CC"), "CC")?;
        let hidden = addresses(headers.find("BCC"), "BCC")?;
        let mut annotations =
            Annotations { also: also.clone(), hidden: hidden.clone(), ..Annotations::default() };
        if let Some(delay) = headers.find("x-delay").and_then(FieldValue::as_integer)
            && let Ok(delay_ms) = u64::try_from(delay)
            && delay_ms > 0
        {
            annotations.delay_ms = Some(delay_ms.min(DELAY_MS_MAX));
        }
        if annotations != Annotations::default() {
            message.annotations = Some(Box::new(annotations));
        }
        let mut shown = FieldTableBuilder::new();
        if headers.find("BCC").is_some() {
            copy_headers(&mut shown, Some(headers), &["BCC"]);
            changed.headers = Some(shown.table());
            message.properties = encoded_again(&changed, encoded);
        } else if reply_to.is_some() {
            message.properties = encoded_again(&changed, encoded);
        }
        also.extend(hidden);
        Ok(also)
    }
}

/// The bytes that each message of a transaction is charged beyond its own.
const TRANSACTION_OVERHEAD: usize = 256;

fn reserve_exhausted() -> Fault {
    Fault::new(ReplyCode::ResourceError, "too many bytes of contents that are not complete or not committed")
}

fn exchange_in_message(context: &Context<'_>, exchange: ExchangeIndex) -> Option<Rc<str>> {
    if exchange == ExchangeIndex::SHARED { None } else { context.broker.exchange_name(exchange).cloned() }
}

/// The exchange of a message, which had `index` when the publish began. It may have been deleted since, and
/// the index given to another.
#[inline]
fn current_exchange(context: &Context<'_>, index: ExchangeIndex, message: &Message) -> Option<ExchangeIndex> {
    let Some(name) = &message.exchange else { return Some(ExchangeIndex::SHARED) };
    let broker = &*context.broker;
    if broker.exchange_name(index).is_some_and(|known| Rc::ptr_eq(known, name)) {
        return Some(index);
    }
    broker
        .exchange(name)
        .filter(|index| broker.exchange_options(*index).is_some_and(|options| !options.internal))
}

fn encoded_again(properties: &BasicProperties<'_>, old: &Bytes) -> Bytes {
    let mut out = vec![PROPERTIES_AMQP091];
    if encode_properties(&mut out, properties).is_ok() { out.into() } else { old.clone() }
}

/// Parses the property `expiration`, which is a decimal number of milliseconds.
fn milliseconds(expiration: ShortString<'_>) -> Result<u64, Fault> {
    let digits =
        expiration.as_str().filter(|text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()));
    digits.and_then(|text| text.parse().ok()).filter(|ms| *ms <= MILLISECONDS_MAX).ok_or_else(|| {
        Fault::precondition(format!("invalid expiration '{expiration}': it is a number of milliseconds"))
    })
}

/// Parses the header `CC` or `BCC`, which is an array of routing keys.
fn addresses(header: Option<FieldValue<'_>>, name: &str) -> Result<Vec<Box<str>>, Fault> {
    let Some(header) = header else { return Ok(Vec::new()) };
    let malformed = || Fault::precondition(format!("invalid {name} header: it is an array of routing keys"));
    let array = header.as_array().ok_or_else(malformed)?;
    let mut found = Vec::new();
    for value in array.iter() {
        let key = value.as_text().filter(|key| key.len() <= 255).ok_or_else(malformed)?;
        if found.len() == ALSO_MAX {
            return Err(malformed());
        }
        found.push(swap_separators(key).into());
    }
    Ok(found)
}
