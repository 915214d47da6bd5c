//! A client of Redis that pipelines its commands.

use std::collections::VecDeque;

use gatewayd_codec::redis::put_command;
use gatewayd_test_support::frames::take_redis_value;

use super::{Delivery, Inbox, Protocol, Request, text};

/// Matches `sensors/`, `secret/` and `cmd/`. Unlike `secret/*`, it stays allowed while secrets are denied.
const PATTERN: &[u8] = b"[sc][em]*";

#[derive(Default)]
pub struct Pipeline {
    /// The numbers of the messages that wait for their replies.
    unanswered: VecDeque<usize>,
}

impl Protocol for Pipeline {
    fn request(&mut self, request: Request<'_>, out: &mut Vec<u8>) {
        match request {
            Request::Publish { number, sent } => {
                put_command(out, &[b"PUBLISH", sent.topic().as_bytes(), sent.payload(number).as_bytes()]);
                self.unanswered.push_back(number);
            }
            Request::Subscribe => put_command(out, &[b"PSUBSCRIBE", PATTERN]),
            Request::Take(_) | Request::Settle { .. } | Request::Heartbeat => {
                panic!("Redis has no {request:?}")
            }
        }
    }

    fn receive(&mut self, input: &[u8], inbox: &mut Inbox, _: &mut Vec<u8>) -> Option<usize> {
        let (mut rest, mut leaves) = (input, Vec::new());
        take_redis_value(&mut rest, &mut leaves)?;

        match &leaves[..] {
            [kind, _, _] if kind == b"psubscribe" => inbox.is_consuming = true,
            [kind, _, topic, payload] if kind == b"pmessage" => {
                inbox.deliveries.push(Delivery {
                    topic: text(topic),
                    payload: text(payload),
                    is_redelivered: false,
                });
            }
            [reply] if !self.unanswered.is_empty() => {
                inbox.answers.push((self.unanswered.pop_front().unwrap(), reply.starts_with(b":")));
            }
            other => panic!("a client of Redis gets {}", text(&other.join(&b' '))),
        }
        Some(input.len() - rest.len())
    }
}
