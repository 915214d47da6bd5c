//! The deliveries of one session: those that wait for its window, and those that wait for the client's
//! outcome.
//!
//! The broker counts every delivery as unsettled until it has left, so none is lost while the window is
//! closed.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use gatewayd_base::limits::{OUTPUT_BYTES_HIGH, OUTPUT_BYTES_LOW};
use gatewayd_base::output::SHARED_BYTES_MIN;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, Held, Outlet, QueueIndex, Settlement};

use super::codec::{Transfer, put_transfer_head};
use super::transport::Transport;
use super::window::Window;

/// Room for unsettled deliveries that an idle session keeps.
const UNSETTLED_KEPT: usize = 64;

/// A delivery as the broker names it.
pub(super) type DeliveryKey = (QueueIndex, u64);

/// A message on its way to the client: `head`, the body of `source`, `tail`.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    pub handle: u32,
    pub is_settled: bool,
    pub head: Vec<u8>,
    /// `None` for a response of the management node.
    pub source: Option<(Rc<Held>, DeliveryKey)>,
    /// `head` holds the body too, in the several sections that its publisher made of it.
    pub is_body_in_head: bool,
    pub tail: Vec<u8>,
    /// The request of this connection whose answer must leave first.
    pub behind_request: Option<u64>,
    pub sent_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Unsettled {
    /// Its low 32 bits are the delivery-id.
    number: u64,
    pub handle: u32,
    pub key: DeliveryKey,
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// How much more the broker may hand to the session's consumers.
    pub outlet: Rc<Outlet>,
    waiting: VecDeque<Outgoing>,
    /// Deliveries that wait for the client's outcome, in ascending order of their numbers.
    unsettled: VecDeque<Unsettled>,
    /// Settled deliveries that have left, of which the broker is not told yet.
    done: Vec<DeliveryKey>,
    next_number: u64,
}

impl Outbox {
    pub fn push(&mut self, transport: &mut Transport, window: &mut Window, mut outgoing: Outgoing) {
        let is_sent =
            if self.waiting.is_empty() { self.transmit(transport, window, &mut outgoing) } else { false };
        if !is_sent {
            self.waiting.push_back(outgoing);
            self.outlet.room.set(0);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether a transfer of this link waits, which its flows must not overtake.
    pub fn holds(&self, handle: u32) -> bool {
        self.waiting.iter().any(|outgoing| outgoing.handle == handle)
    }

    /// Sends what window and output allow. True when consumers that were held back may go on.
    pub fn advance(
        &mut self,
        transport: &mut Transport,
        window: &mut Window,
        broker: &mut Broker,
        now: Now,
    ) -> bool {
        while let Some(mut outgoing) = self.waiting.pop_front() {
            let is_sent = self.transmit(transport, window, &mut outgoing);
            if !is_sent {
                self.waiting.push_front(outgoing);
                break;
            }
        }
        let output_bytes = transport.peer.output.len();
        let has_room = self.waiting.is_empty() && window.may_send() && output_bytes <= OUTPUT_BYTES_LOW;
        if has_room {
            self.waiting.shrink_to_fit();
            self.outlet.room.set((OUTPUT_BYTES_HIGH - output_bytes) as i64);
        }
        self.settle_done(broker, now);
        if has_room { self.outlet.starved.take() } else { false }
    }

    fn settle_done(&mut self, broker: &mut Broker, now: Now) {
        if !self.done.is_empty() {
            broker.settle_deliveries(now, std::mem::take(&mut self.done).into_iter(), Settlement::Accept);
        }
    }

    /// Sends as many frames of a delivery as window and output allow. Returns true when its last frame is in
    /// the output.
    fn transmit(&mut self, transport: &mut Transport, window: &mut Window, outgoing: &mut Outgoing) -> bool {
        if outgoing.behind_request.is_some_and(|request| !transport.requests.is_answered(request)) {
            return false;
        }
        while window.may_send() && transport.peer.output.len() <= OUTPUT_BYTES_HIGH {
            let handle = outgoing.handle;
            let key = outgoing.key();
            if outgoing.sent_bytes == 0 {
                if !outgoing.is_settled
                    && let Some(key) = key
                {
                    self.unsettled.push_back(Unsettled { number: self.next_number, handle, key });
                }
                self.next_number += 1;
            }
            window.count_outgoing();
            let is_last = outgoing.put_frame(transport, window.channel, delivery_id(self.next_number - 1));
            if is_last {
                if outgoing.is_settled {
                    self.done.extend(key);
                }
                return true;
            }
        }
        false
    }

    /// Takes the unsettled deliveries from `first` to `last`. The work does not depend on the width of the
    /// range.
    pub fn take_range(&mut self, first: u32, last: u32) -> Vec<Unsettled> {
        let ahead = first.wrapping_sub(delivery_id(self.next_number)).cast_signed();
        let first_number = self.next_number.cast_signed() + i64::from(ahead);
        let last_number = first_number + i64::from(last.wrapping_sub(first).cast_signed());
        let start = self.unsettled.partition_point(|one| one.number.cast_signed() < first_number);
        let end = self.unsettled.partition_point(|one| one.number.cast_signed() <= last_number);
        let taken = self.unsettled.drain(start..end.max(start)).collect();
        if self.unsettled.is_empty() {
            self.unsettled.shrink_to(UNSETTLED_KEPT);
        }
        taken
    }

    /// Returns the deliveries of a link that ends to their queue, marked as redelivered if the client may
    /// have seen them.
    pub fn give_back(&mut self, broker: &mut Broker, now: Now, handle: u32) {
        self.settle_done(broker, now);
        let seen = self.unsettled.iter().filter(|one| one.handle == handle).map(|one| one.key);
        broker.settle_deliveries(now, seen, Settlement::Requeue);
        let unseen =
            self.waiting.iter().filter(|one| one.handle == handle && (one.is_settled || one.sent_bytes == 0));
        broker.settle_deliveries(now, unseen.filter_map(Outgoing::key), Settlement::Release);
        self.unsettled.retain(|one| one.handle != handle);
        self.waiting.retain(|one| one.handle != handle);
    }
}

const fn delivery_id(number: u64) -> u32 {
    (number & 0xffff_ffff) as u32
}

impl Outgoing {
    fn key(&self) -> Option<DeliveryKey> {
        self.source.as_ref().map(|(_, key)| *key)
    }

    /// Appends the next frame; true when it is the last. A large body is shared, not copied.
    fn put_frame(&mut self, transport: &mut Transport, channel: u16, id: u32) -> bool {
        let transfer = Transfer {
            handle: self.handle,
            delivery_id: Some(id),
            delivery_tag: Some(&id.to_be_bytes()),
            message_format: Some(0),
            settled: self.is_settled,
            ..Transfer::default()
        };
        let shared = if self.is_body_in_head {
            None
        } else {
            self.source.as_ref().map(|(held, _)| &held.message.body)
        };
        let body = shared.map_or(&[][..], |body| body);
        let body_start = self.head.len();
        let tail_start = self.head.len() + body.len();
        let start = self.sent_bytes;
        let total = tail_start + self.tail.len();
        let output = &mut transport.peer.output;
        let (frame, piece) = output.append(|out| {
            let frame = start
                ..start
                    + put_transfer_head(out, channel, &transfer, total - start, transport.frame_bytes_max);
            out.extend_from_slice(within(&frame, 0, &self.head));
            let piece = within(&frame, body_start, body);
            if piece.len() < SHARED_BYTES_MIN {
                out.extend_from_slice(piece);
            }
            (frame, piece)
        });
        if piece.len() >= SHARED_BYTES_MIN
            && let Some(shared) = shared
        {
            output.append_shared(shared.slice_ref(piece));
        }
        if frame.end > tail_start {
            output.append(|out| out.extend_from_slice(within(&frame, tail_start, &self.tail)));
        }
        self.sent_bytes = frame.end;
        frame.end == total
    }
}

/// The bytes of `part` that fall within `frame`, where `part` begins at `offset` of the message.
fn within<'a>(frame: &Range<usize>, offset: usize, part: &'a [u8]) -> &'a [u8] {
    let index = |at: usize| at.saturating_sub(offset).min(part.len());
    &part[index(frame.start)..index(frame.end)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_deliveries_may_span_the_wrap_of_their_identifiers() {
        let numbers = (1 << 32) - 3..(1 << 32) + 3;
        let mut outbox = Outbox { next_number: numbers.end, ..Outbox::default() };
        outbox.unsettled.extend(numbers.map(|number| Unsettled {
            number,
            handle: 0,
            key: (QueueIndex(0), number),
        }));
        let mut take = |first, last| {
            Vec::from_iter(outbox.take_range(first, last).iter().map(|one| delivery_id(one.number)))
        };
        assert!(take(1, u32::MAX).is_empty());
        assert_eq!(take(u32::MAX, 1), [u32::MAX, 0, 1]);
        assert_eq!(take(u32::MAX - 999, 1 << 30), [u32::MAX - 2, u32::MAX - 1, 2]);
    }
}
