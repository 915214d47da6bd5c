//! A client of AMQP 1.0 with one session and one link.

use std::collections::VecDeque;

use gatewayd_codec::amqp10::{
    Begin, Decoded, DeliveryState, Disposition, Field, Flow, Header, Modified, Open, PLAIN_HEADER,
    Performative, Properties, Role, Sections, Transfer, Value, decode, descriptor,
};
use gatewayd_test_support::frames10::{attach, credit, frame, section, transfer};

use super::{Delivery, Inbox, Protocol, Request, text};
use crate::books::Sent;

const EMPTY_FRAME: [u8; 8] = [0, 0, 0, 8, 2, 0, 0, 0];

/// Every message fits into one frame, so transfer-ids, delivery-ids and the delivery-count are the same.
#[derive(Default)]
pub struct Session {
    /// The numbers of the published messages, by their delivery-ids.
    numbers: Vec<usize>,
    /// Messages that wait for credit.
    unsent: VecDeque<Vec<u8>>,
    next_id: u32,
    /// The first ids that the link's credit and the session's window do not allow.
    credit_end: u32,
    window_end: u32,
    last_delivery_id: Option<u32>,
}

impl Session {
    pub fn open(out: &mut Vec<u8>) -> Self {
        out.extend(PLAIN_HEADER);
        out.extend(frame(&Open::default()));
        out.extend(frame(&Begin::default()));
        Self::default()
    }

    fn publish(&mut self, number: usize, sent: &Sent, out: &mut Vec<u8>) {
        if self.numbers.is_empty() {
            out.extend(attach("devices", 0, Role::Sender, ""));
        }

        let mut message = Vec::new();
        let ttl_ms = sent.expiry_s.map(|seconds| seconds * 1000);
        Header { durable: Some(true), priority: Some(sent.priority), ttl_ms, ..Header::default() }
            .write(&mut message);
        let to = format!("/exchanges/amq.topic/{}", sent.topic().replace('/', "."));
        Properties { to: Value::string(&to), ..Properties::default() }.write(&mut message);
        message.extend(section(descriptor::DATA, Value::Binary(sent.payload(number).as_bytes())));

        self.numbers.push(number);
        self.unsent.push_back(message);
        self.use_credit(out);
    }

    fn use_credit(&mut self, out: &mut Vec<u8>) {
        while self.next_id < self.credit_end.min(self.window_end)
            && let Some(message) = self.unsent.pop_front()
        {
            out.extend(transfer(
                &Transfer { delivery_id: Some(self.next_id), ..Transfer::default() },
                &message,
            ));
            self.next_id += 1;
        }
    }

    fn handle(&mut self, body: &[u8], inbox: &mut Inbox, out: &mut Vec<u8>) {
        let (performative, message) = Performative::decode(body).unwrap();
        match performative {
            Performative::Open(_) | Performative::Begin(_) => {}
            Performative::Attach(attach) => inbox.is_consuming = attach.role == Role::Sender,
            Performative::Flow(flow) => {
                self.window_end = flow.next_incoming_id.unwrap_or(0).saturating_add(flow.incoming_window);
                if let Some(credit) = flow.link_credit {
                    self.credit_end = flow.delivery_count.unwrap_or(0) + credit;
                } else {
                    inbox.is_consuming = false;
                }
                self.use_credit(out);
            }
            Performative::Disposition(Disposition { first, last, state, .. }) => {
                // `released` says that no queue wants the message, and the books check that.
                let is_accepted = matches!(state, Some(DeliveryState::Accepted | DeliveryState::Released));
                let numbers = &self.numbers[first as usize..=last.unwrap_or(first) as usize];
                inbox.answers.extend(numbers.iter().map(|number| (*number, is_accepted)));
            }
            Performative::Transfer(transfer) => {
                self.last_delivery_id = transfer.delivery_id;
                let sections = Sections::decode(message).unwrap();
                inbox.deliveries.push(Delivery {
                    topic: sections
                        .message_annotations
                        .get("x-routing-key")
                        .as_str()
                        .unwrap()
                        .replace('.', "/"),
                    payload: text(sections.payload),
                    is_redelivered: !sections.header.first_acquirer,
                });
            }
            other => panic!("a client of AMQP 1.0 gets {other:?}"),
        }
    }
}

impl Protocol for Session {
    fn request(&mut self, request: Request<'_>, out: &mut Vec<u8>) {
        match request {
            Request::Publish { number, sent } => self.publish(number, sent, out),
            Request::Take(count) => {
                out.extend(attach("worker", 0, Role::Receiver, "/queues/work"));
                out.extend(credit(0, count.into()));
            }
            Request::Settle { requeues } => {
                // Unused credit would bring a requeued message back at once.
                out.extend(credit(0, 0));

                let failed =
                    DeliveryState::Modified(Modified { delivery_failed: true, ..Modified::default() });
                let state = Some(if requeues { failed } else { DeliveryState::Accepted });
                let last = self.last_delivery_id;
                out.extend(frame(&Disposition {
                    role: Role::Receiver,
                    first: 0,
                    last,
                    settled: true,
                    state,
                }));

                // The echo shows that the gateway has read the disposition.
                out.extend(frame(&Flow { echo: true, ..Flow::default() }));
            }
            Request::Heartbeat => out.extend(EMPTY_FRAME),
            Request::Subscribe => panic!("AMQP 1.0 is not used for {request:?}"),
        }
    }

    fn receive(&mut self, input: &[u8], inbox: &mut Inbox, out: &mut Vec<u8>) -> Option<usize> {
        if input.starts_with(&PLAIN_HEADER) {
            return Some(PLAIN_HEADER.len());
        }
        let Decoded::Frame { frame, consumed } = decode(input, usize::MAX).unwrap() else { return None };
        if !frame.body.is_empty() {
            self.handle(frame.body, inbox, out);
        }
        Some(consumed)
    }
}
