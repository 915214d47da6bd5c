//! Encodes deliveries, returns and the answers to basic.get, and the headers of dead letters.

use std::borrow::Cow;
use std::collections::BTreeSet;

use gatewayd_base::message::{Annotations, Death, Message, SHARED_EXCHANGE, swap_separators};
use gatewayd_base::output::SHARED_BYTES_MIN;
use gatewayd_broker::{Delivery, Got};

use super::channel::Channel;
use super::codec::method::basic;
use super::codec::{
    Arguments, BasicProperties, FRAME_END, FRAME_OVERHEAD_BYTES, FieldArrayBuilder, FieldTable,
    FieldTableBuilder, FieldValue, ReplyCode, ShortString, encode_body_frame, encode_body_frame_head,
    encode_content_header, encode_method, encode_properties,
};
use super::settlement::Unsettled;
use super::transport::Transport;
use crate::amqp::PropertiesOf;

impl Channel {
    /// Sends a delivery. False when its consumer is gone.
    pub(super) fn deliver(
        &mut self,
        transport: &mut Transport,
        delivery: &Delivery,
        properties: &[u8],
    ) -> bool {
        let Some(consumer_tag) = self.handles.get(&delivery.consumer) else { return false };
        self.last_delivery_tag += 1;
        let tag = self.last_delivery_tag;
        if delivery.tag != 0 {
            let unsettled = Unsettled { tag, queue: delivery.queue, number: delivery.tag, credited: true };
            self.unsettled.push_back(unsettled);
            self.last_served = delivery.consumer;
        }
        let message = &delivery.held.message;
        let routing_key = swap_separators(&message.address);
        let deliver = basic::Deliver {
            consumer_tag: short(consumer_tag),
            delivery_tag: tag,
            redelivered: delivery.redelivered,
            exchange: short(exchange_of(message)),
            routing_key: short(&routing_key),
        };
        send_content(
            transport,
            self.number,
            &deliver,
            &with_delivery_count(properties, delivery.returns),
            message,
        );
        true
    }
}

pub(super) fn send_got(
    transport: &mut Transport,
    channel: u16,
    tag: u64,
    got: &Got,
    properties: PropertiesOf,
) {
    let message = &got.held.message;
    let routing_key = swap_separators(&message.address);
    let get_ok = basic::GetOk {
        delivery_tag: tag,
        redelivered: got.redelivered,
        exchange: short(exchange_of(message)),
        routing_key: short(&routing_key),
        message_count: u32::try_from(got.ready).unwrap_or(u32::MAX),
    };
    send_content(
        transport,
        channel,
        &get_ok,
        &with_delivery_count(&properties(message), got.returns),
        message,
    );
}

pub(super) fn send_return(transport: &mut Transport, channel: u16, message: &Message, properties: &[u8]) {
    let routing_key = swap_separators(&message.address);
    let returned = basic::Return {
        reply_code: ReplyCode::NoRoute.number(),
        reply_text: short("NO_ROUTE"),
        exchange: short(exchange_of(message)),
        routing_key: short(&routing_key),
    };
    send_content(transport, channel, &returned, properties, message);
}

fn exchange_of(message: &Message) -> &str {
    message.published_to().unwrap_or(SHARED_EXCHANGE)
}

/// The short string of a text that came as one.
fn short(text: &str) -> ShortString<'_> {
    ShortString::try_from(text).unwrap_or_default()
}

/// A method with its content. Large bodies are not copied but shared.
fn send_content(
    transport: &mut Transport,
    channel: u16,
    method: &impl Arguments,
    properties: &[u8],
    message: &Message,
) {
    let frame_bytes_max = transport.frame_bytes_max;
    let body = &message.body;
    let piece_bytes = frame_bytes_max.saturating_sub(FRAME_OVERHEAD_BYTES).max(1);
    let smaller;
    let properties = if properties.len() + HEADER_BYTES > frame_bytes_max {
        smaller = without_headers(properties);
        if smaller.len() + HEADER_BYTES > frame_bytes_max { NO_PROPERTIES } else { &smaller }
    } else {
        properties
    };
    transport.peer.output.append(|out| {
        let _fits = encode_method(out, channel, method);
        let _fits = encode_content_header(out, channel, body.len() as u64, properties, frame_bytes_max);
        if body.len() < SHARED_BYTES_MIN {
            for piece in body.chunks(piece_bytes) {
                let _fits = encode_body_frame(out, channel, piece);
            }
        }
    });
    if body.len() < SHARED_BYTES_MIN {
        return;
    }
    let mut at = 0;
    while at < body.len() {
        let end = body.len().min(at + piece_bytes);
        let piece = body.slice(at..end);
        let piece_len = u32::try_from(piece.len()).unwrap_or(u32::MAX);
        transport.peer.output.append(|out| encode_body_frame_head(out, channel, piece_len));
        transport.peer.output.append_shared(piece);
        transport.peer.output.append(|out| out.push(FRAME_END));
        at = end;
    }
}

/// A content header beside its flags and properties (class, weight, size of the body), and the frame around
/// it.
const HEADER_BYTES: usize = FRAME_OVERHEAD_BYTES + 2 + 2 + 8;

/// Removes the headers from properties that do not fit one of this client's frames. They may have come in a
/// larger frame, or by MQTT, and a content header cannot be split.
fn without_headers(properties: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    if let Ok(decoded) = BasicProperties::decode(properties) {
        // The remaining properties came in the same encoding, so they fit it.
        let _fits = encode_properties(&mut out, &BasicProperties { headers: None, ..decoded });
    }
    if out.is_empty() {
        out.extend_from_slice(NO_PROPERTIES);
    }
    out
}

/// The property flags of a message without properties.
const NO_PROPERTIES: &[u8] = &[0, 0];

/// Adds the header `x-delivery-count` if the message was returned to its queue before.
#[inline]
fn with_delivery_count(properties: &[u8], returns: u16) -> Cow<'_, [u8]> {
    if returns == 0 { properties.into() } else { with_number(properties, "x-delivery-count", returns.into()) }
}

/// Sets one header to a number.
#[must_use]
pub fn with_number<'a>(properties: &'a [u8], name: &'static str, number: i64) -> Cow<'a, [u8]> {
    let mut headers = FieldTableBuilder::new();
    let _fits = headers.push(name, FieldValue::LongLongInt(number));
    with_headers(properties, headers)
}

/// Sets headers, in place of those with the same names.
#[must_use]
pub fn with_headers(properties: &[u8], added: FieldTableBuilder) -> Cow<'_, [u8]> {
    let Ok(decoded) = BasicProperties::decode(properties) else { return properties.into() };
    let names: BTreeSet<_> = added.table().iter().map(|(name, _)| name.as_bytes()).collect();
    let kept = decoded
        .headers
        .into_iter()
        .flat_map(FieldTable::iter)
        .filter(|(name, _)| !names.contains(name.as_bytes()));
    let mut headers = FieldTableBuilder::new();
    let mut out = Vec::new();
    for (name, value) in
        kept.chain(added.table().iter()).filter_map(|(name, value)| Some((name.as_str()?, value)))
    {
        let _fits = headers.push(name, value);
    }
    let encoded = encode_properties(&mut out, &BasicProperties { headers: Some(headers.table()), ..decoded });
    encoded.map_or_else(|_| properties.into(), |()| out.into())
}

/// The properties of a dead letter as its next consumer sees them: with the headers that tell where and why
/// it died, and without its expiration.
#[must_use]
pub fn dead_letter_headers(properties: &[u8], annotations: &Annotations) -> Option<Vec<u8>> {
    let decoded = BasicProperties::decode(properties).ok()?;
    let mut headers = FieldTableBuilder::new();
    let without = match annotations.also.is_empty() {
        // A dead-letter routing key has replaced the publisher's keys, so `CC` is removed too.
        true => &DEATH_HEADERS[..],
        false => &DEATH_HEADERS[..7],
    };
    copy_headers(&mut headers, decoded.headers, without);
    let mut deaths = FieldArrayBuilder::new();
    for death in &annotations.deaths {
        deaths.push(FieldValue::Table(death_table(death)?.table())).ok()?;
    }
    headers.push("x-death", FieldValue::Array(deaths.array())).ok()?;
    let first = annotations.deaths.iter().rev().min_by_key(|death| death.died_at)?;
    let last = annotations.deaths.first()?;
    for (names, death) in [(&DEATH_HEADERS[1..4], first), (&DEATH_HEADERS[4..7], last)] {
        let values = [&*death.exchange, &*death.queue, death.reason.name()];
        for (name, value) in names.iter().zip(values) {
            headers.push(name, FieldValue::LongString(value.as_bytes())).ok()?;
        }
    }
    let mut out = Vec::new();
    let properties = BasicProperties { headers: Some(headers.table()), expiration: None, ..decoded };
    encode_properties(&mut out, &properties).ok()?;
    Some(out)
}

/// The headers that tell of deaths, and the one with further keys.
const DEATH_HEADERS: [&str; 8] = [
    "x-death",
    "x-first-death-exchange",
    "x-first-death-queue",
    "x-first-death-reason",
    "x-last-death-exchange",
    "x-last-death-queue",
    "x-last-death-reason",
    "CC",
];

fn death_table(death: &Death) -> Option<FieldTableBuilder> {
    let mut keys = FieldArrayBuilder::new();
    for address in &death.addresses {
        keys.push(FieldValue::LongString(swap_separators(address).as_bytes())).ok()?;
    }
    let count = i64::try_from(death.count).unwrap_or(i64::MAX);
    let mut table = FieldTableBuilder::new();
    table.push("count", FieldValue::LongLongInt(count)).ok()?;
    table.push("reason", FieldValue::LongString(death.reason.name().as_bytes())).ok()?;
    table.push("queue", FieldValue::LongString(death.queue.as_bytes())).ok()?;
    table.push("time", FieldValue::Timestamp(death.died_at.0 / 1000)).ok()?;
    table.push("exchange", FieldValue::LongString(death.exchange.as_bytes())).ok()?;
    table.push("routing-keys", FieldValue::Array(keys.array())).ok()?;
    if let Some(ms) = death.time_to_live_ms {
        table.push("original-expiration", FieldValue::LongString(ms.to_string().as_bytes())).ok()?;
    }
    Some(table)
}

/// Copies headers but those `without`.
pub(super) fn copy_headers(into: &mut FieldTableBuilder, headers: Option<FieldTable<'_>>, without: &[&str]) {
    for (name, value) in headers.into_iter().flat_map(FieldTable::iter) {
        let Some(name) = name.as_str().filter(|name| !without.contains(name)) else { continue };
        let _fits = into.push(name, value);
    }
}
