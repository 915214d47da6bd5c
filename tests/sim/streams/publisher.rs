//! A publisher of AMQP 0-9-1 that declares its queue or stream and asks for confirms.

use std::collections::BTreeSet;

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_codec::amqp091::method::{Method, basic, confirm, queue};
use gatewayd_codec::amqp091::{
    self as v091, BasicProperties, FieldTable, FieldTableBuilder, FieldValue, FrameType, ShortString,
    encode_content, encode_method, encode_properties,
};
use gatewayd_gateway::Gateway;
use gatewayd_test_support::frames::{opening, take_output};

use super::reader::accept;
use crate::payload;

/// The filter values of the messages, by their number.
pub const VALUES: [&str; 3] = ["red", "green", "blue"];

#[derive(Debug, Default)]
pub struct Publisher {
    queue: &'static str,
    arguments: FieldTableBuilder,
    /// A pattern by which the queue is bound to amq.topic.
    pub binding: Option<&'static str>,
    pub link: Option<ConnectionId>,
    /// The numbers of the messages that this connection has sent, and how many of them are answered.
    sent: Vec<u32>,
    answered: usize,
    pub confirmed: BTreeSet<u32>,
}

impl Publisher {
    pub fn new(queue: &'static str, arguments: &[(&str, FieldValue<'_>)]) -> Self {
        let mut publisher = Self { queue, ..Self::default() };
        arguments.iter().for_each(|(name, value)| publisher.arguments.push(name, *value).unwrap());
        publisher
    }

    /// Sends a message. Its number decides its properties: every other one is transient, and some would expire
    /// or overtake in a queue.
    pub fn publish(&mut self, gateway: &mut Gateway, now: Now, number: u32, bytes: usize) {
        let id = self.connect(gateway, now);
        let mut headers = FieldTableBuilder::new();
        headers.push("x-stream-filter-value", FieldValue::LongString(value_of(number).as_bytes())).unwrap();
        let properties = BasicProperties {
            headers: Some(headers.table()),
            delivery_mode: Some(if number.is_multiple_of(2) { 2 } else { 1 }),
            priority: (number % 5 == 4).then_some(7),
            expiration: (number % 7 == 6).then(|| ShortString::try_from("1").unwrap()),
            ..BasicProperties::default()
        };
        let mut encoded = Vec::new();
        encode_properties(&mut encoded, &properties).unwrap();
        let routing_key = ShortString::try_from(self.queue).unwrap();
        let publish = basic::Publish {
            exchange: ShortString::default(),
            routing_key,
            mandatory: false,
            immediate: false,
        };
        let mut out = Vec::new();
        encode_method(&mut out, 1, &publish).unwrap();
        encode_content(&mut out, 1, &encoded, &payload::encode(number, bytes), 65_536).unwrap();
        self.sent.push(number);
        gateway.receive(now, id, &out);
    }

    /// Connects and declares, unless it is connected.
    pub fn connect(&mut self, gateway: &mut Gateway, now: Now) -> ConnectionId {
        if let Some(id) = self.link {
            return id;
        }
        let declare = queue::Declare {
            queue: self.queue,
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: true,
            arguments: self.arguments.table(),
        };
        let mut out = opening();
        encode_method(&mut out, 1, &declare).unwrap();
        if let Some(routing_key) = self.binding {
            let arguments = FieldTable::EMPTY;
            let bind = queue::Bind {
                queue: self.queue,
                exchange: "amq.topic",
                routing_key,
                no_wait: true,
                arguments,
            };
            encode_method(&mut out, 1, &bind).unwrap();
        }
        encode_method(&mut out, 1, &confirm::Select { no_wait: true }).unwrap();
        let id = accept(gateway, now);
        gateway.receive(now, id, &out);
        self.link = Some(id);
        self.sent.clear();
        self.answered = 0;
        id
    }

    /// Takes the confirms that have come. They come in order.
    pub fn read(&mut self, gateway: &mut Gateway, now: Now) {
        let Some(id) = self.link else { return };
        let input = take_output(gateway, now, id);
        let mut rest = &input[..];
        while let v091::Decoded::Frame { frame, consumed } = v091::decode(rest, 1 << 20).unwrap() {
            rest = &rest[consumed..];
            let (tag, is_confirmed) =
                match (frame.frame_type == FrameType::Method).then(|| frame.method().unwrap()) {
                    Some(Method::Basic(basic::Method::Ack(ack))) => (ack.delivery_tag, true),
                    Some(Method::Basic(basic::Method::Nack(nack))) => (nack.delivery_tag, false),
                    _ => continue,
                };
            let end = usize::try_from(tag).unwrap();
            if is_confirmed {
                self.confirmed.extend(&self.sent[self.answered..end]);
            }
            self.answered = end;
        }
    }
}

pub const fn value_of(number: u32) -> &'static str {
    VALUES[number as usize % VALUES.len()]
}
