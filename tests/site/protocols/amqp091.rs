//! A client of AMQP 0-9-1 with one channel and publisher confirms.

use std::collections::BTreeMap;

use gatewayd_codec::amqp091::method::{Method, basic, channel, confirm};
use gatewayd_codec::amqp091::{
    BasicProperties, Decoded, FieldTable, FrameType, decode, encode_content, encode_method, encode_properties,
};
use gatewayd_test_support::frames::opening;

use super::{Delivery, Inbox, Protocol, Request, text};
use crate::books::Sent;

const CONSUMER_TAG: &str = "worker";
const ACCESS_REFUSED: u16 = 403;

#[derive(Default)]
pub struct Channel {
    last_publish_tag: u64,
    /// The numbers of the messages, by their tags.
    unconfirmed: BTreeMap<u64, usize>,
    last_delivery_tag: u64,
    /// The delivery whose body comes next. Every body fits into one frame.
    incoming: Option<Delivery>,
}

impl Channel {
    pub fn open(out: &mut Vec<u8>) -> Self {
        out.extend(opening());
        encode_method(out, 1, &confirm::Select { no_wait: true }).unwrap();
        Self::default()
    }

    fn publish(&mut self, number: usize, sent: &Sent, out: &mut Vec<u8>) {
        let key = sent.topic().replace('/', ".");
        let publish = basic::Publish {
            exchange: "amq.topic".try_into().unwrap(),
            routing_key: key.as_str().try_into().unwrap(),
            mandatory: false,
            immediate: false,
        };
        encode_method(out, 1, &publish).unwrap();

        let expiration = sent.expiry_s.map(|seconds| (seconds * 1000).to_string());
        let properties = BasicProperties {
            delivery_mode: Some(2),
            priority: Some(sent.priority),
            expiration: expiration.as_deref().map(|text| text.try_into().unwrap()),
            ..BasicProperties::default()
        };
        let mut encoded = Vec::new();
        encode_properties(&mut encoded, &properties).unwrap();
        encode_content(out, 1, &encoded, sent.payload(number).as_bytes(), 65_536).unwrap();

        self.last_publish_tag += 1;
        self.unconfirmed.insert(self.last_publish_tag, number);
    }

    fn handle(&mut self, method: &Method<'_>, inbox: &mut Inbox) {
        let mut answer = |tag: u64, multiple: bool, is_accepted: bool| {
            let first = if multiple { 0 } else { tag };
            let answered = self.unconfirmed.extract_if(first..=tag, |_, _| true);
            inbox.answers.extend(answered.map(|(_, number)| (number, is_accepted)));
        };

        match method {
            Method::Basic(basic::Method::Ack(ack)) => answer(ack.delivery_tag, ack.multiple, true),
            Method::Basic(basic::Method::Nack(nack)) => answer(nack.delivery_tag, nack.multiple, false),
            Method::Channel(channel::Method::Close(close)) => {
                assert_eq!(close.reply_code, ACCESS_REFUSED, "{close:?}");
                answer(u64::MAX, true, false);
            }
            Method::Basic(basic::Method::ConsumeOk(_)) => inbox.is_consuming = true,
            Method::Basic(basic::Method::CancelOk(_)) => inbox.is_consuming = false,
            Method::Basic(basic::Method::Deliver(deliver)) => {
                self.last_delivery_tag = deliver.delivery_tag;
                self.incoming = Some(Delivery {
                    topic: deliver.routing_key.as_str().unwrap().replace('.', "/"),
                    payload: String::new(),
                    is_redelivered: deliver.redelivered,
                });
            }
            _ => {}
        }
    }
}

impl Protocol for Channel {
    fn request(&mut self, request: Request<'_>, out: &mut Vec<u8>) {
        match request {
            Request::Publish { number, sent } => self.publish(number, sent, out),
            Request::Take(prefetch_count) => {
                let consume = basic::Consume {
                    queue: "work",
                    consumer_tag: CONSUMER_TAG,
                    no_local: false,
                    no_ack: false,
                    exclusive: false,
                    no_wait: false,
                    arguments: FieldTable::EMPTY,
                };
                encode_method(out, 1, &basic::Qos { prefetch_size: 0, prefetch_count, global: false })
                    .unwrap();
                encode_method(out, 1, &consume).unwrap();
            }
            Request::Settle { requeues } => {
                // The cancel comes first, or settling would bring further deliveries.
                encode_method(out, 1, &basic::Cancel { consumer_tag: CONSUMER_TAG, no_wait: false }).unwrap();
                let delivery_tag = self.last_delivery_tag;
                if requeues {
                    encode_method(out, 1, &basic::Nack { delivery_tag, multiple: true, requeue: true })
                        .unwrap();
                } else {
                    encode_method(out, 1, &basic::Ack { delivery_tag, multiple: true }).unwrap();
                }
            }
            Request::Subscribe | Request::Heartbeat => panic!("AMQP 0-9-1 is not used for {request:?}"),
        }
    }

    fn receive(&mut self, input: &[u8], inbox: &mut Inbox, _: &mut Vec<u8>) -> Option<usize> {
        let Decoded::Frame { frame, consumed } = decode(input, 65_536).unwrap() else { return None };
        match frame.frame_type {
            FrameType::Method => self.handle(&frame.method().unwrap(), inbox),
            FrameType::Body => {
                inbox
                    .deliveries
                    .push(Delivery { payload: text(frame.payload), ..self.incoming.take().unwrap() });
            }
            FrameType::Header | FrameType::Heartbeat => {}
        }
        Some(consumed)
    }
}
