//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

#![cfg_attr(clippy, expect(deprecated, reason = "these items take the old shapes"))]

use std::time::Duration;

use gatewayd_auth::{Acl, Shown};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::message::Message;
use gatewayd_base::time::{Now, Wall};
use gatewayd_broker::{Broker, QueueIndex};
use gatewayd_codec::mqtt::ControlPacket;
use gatewayd_series::compat::{Query, StreamPage, StreamReading};

use crate::batches::{Batch, Unpacked, Unpacker};
use crate::endpoint::Peer;
use crate::stream::{self, MessageFilter, ReaderId, ReadingPages, Selector, StreamStart, Streams};
use crate::{amqp, amqp10, amqp091, mqtt};

/// The functions that know how protocols encode a message's properties.
#[derive(Clone, Copy, Debug)]
pub struct MessageForms {
    /// A reading as a message. The flag says that readings before it are gone.
    pub of_reading: fn(StreamReading, bool) -> Message,
    /// A message of a declared stream with its offset, and with the same flag.
    pub with_offset: fn(&Message, u64, bool) -> Message,
    /// Whether a filter takes a message at this time.
    pub is_selected: fn(&MessageFilter, &Message, Wall) -> bool,
}

impl Default for MessageForms {
    /// Forms that know no protocol: they add no properties, and a filter takes nothing.
    fn default() -> Self {
        let stream::MessageForms { with_offset, is_selected, .. } = stream::MessageForms::default();
        let of_reading = |reading: StreamReading, follows_gap| {
            (stream::MessageForms::default().of_reading)(reading.into(), follows_gap)
        };
        Self { of_reading, with_offset, is_selected }
    }
}

/// A page that the driver is to fetch for [`Streams::fill`].
#[derive(Debug)]
pub struct PageRequest {
    pub query: Query,
    pub start: StreamStart,
    /// The answer is to wait until there is a reading.
    pub waits: bool,
    pub delay: Option<Duration>,
}

impl Streams {
    /// The new requests to the series store; `None` cancels one.
    pub fn requests(&mut self, _broker: &Broker) -> Vec<(ReaderId, Option<PageRequest>)> {
        let released = |stream::PageRequest { query, start, waits, delay }| PageRequest {
            query: query.into(),
            start,
            waits,
            delay,
        };
        self.take_requests().into_iter().map(|(reader, request)| (reader, request.map(released))).collect()
    }

    #[must_use]
    pub fn new(MessageForms { of_reading, with_offset, is_selected }: MessageForms) -> Self {
        let of_released_reading = Some(of_reading);
        Self::with_forms(stream::MessageForms {
            with_offset,
            is_selected,
            of_released_reading,
            ..Default::default()
        })
    }

    /// Takes the answer to a request, and does a [step](Streams::step). `page` is `None` when the store has
    /// failed. `message_of` becomes [`MessageForms::of_reading`].
    pub fn fill(
        &mut self,
        broker: &mut Broker,
        now: Now,
        id: ReaderId,
        page: Option<StreamPage>,
        message_of: fn(StreamReading, bool) -> Message,
    ) {
        self.forms.of_released_reading = Some(message_of);
        self.put_page(broker, now, id, page.map(Into::into));
    }

    /// A follower's next readings. `None` asks for more, which [`Streams::fill`] brings.
    pub fn next_page(&mut self, id: ReaderId) -> Option<StreamPage> {
        self.follower_page(id).map(Into::into)
    }

    /// Like [`Streams::open_reader`], with the error as text.
    #[doc(hidden)]
    pub fn open(
        &mut self,
        broker: &mut Broker,
        now: Now,
        owner: ConnectionId,
        collection: &str,
        start: StreamStart,
        selector: Selector,
    ) -> Result<QueueIndex, String> {
        self.open_reader(broker, now, owner, collection, start, selector)
            .map_err(|refused| refused.to_string())
    }
}

/// Whether a message may be delivered to this AMQP client.
pub fn may_receive(peer: &Peer, acl: Option<&Acl>, message: &Message) -> bool {
    acl.is_none_or(|acl| acl.may_see(peer.account(), Shown::Consumed(message)))
}

impl mqtt::connection::Connection {
    /// Handles one packet.
    pub fn handle(
        &mut self,
        context: &mut mqtt::connection::Context<'_>,
        packet: ControlPacket<'_>,
    ) -> mqtt::connection::Next {
        let next = self.handle_in_turns(context, packet);
        match unpack_at_once(&mut self.peer, context.policy.message_bytes_max as u64) {
            Some((batch, unpacked)) => self.publish_batch(context, &batch, unpacked),
            None => next,
        }
    }
}

impl amqp091::connection::Connection {
    /// Handles the frame at the front of `bytes`. Returns the bytes taken, the size of a frame that stays in
    /// the input, and the next step.
    pub fn handle(&mut self, context: &mut amqp::Context<'_>, bytes: &[u8]) -> (usize, usize, amqp::Next) {
        let (consumed, needed, next) = self.handle_in_turns(context, bytes);
        match unpack_at_once(self.peer_mut(), context.message_bytes_max) {
            Some((batch, unpacked)) => (consumed, needed, self.publish_batch(context, batch, unpacked)),
            None => (consumed, needed, next),
        }
    }
}

impl amqp10::Connection {
    /// Handles the frame at the front of `bytes`. Returns the bytes taken, the size of a frame that stays in
    /// the input, and the next step.
    pub fn handle(&mut self, context: &mut amqp::Context<'_>, bytes: &[u8]) -> (usize, usize, amqp::Next) {
        let (consumed, needed, next) = self.handle_in_turns(context, bytes);
        match unpack_at_once(self.peer_mut(), context.message_bytes_max) {
            Some((batch, unpacked)) => (consumed, needed, self.publish_batch(context, &batch, unpacked)),
            None => (consumed, needed, next),
        }
    }
}

/// Unpacks in one piece what an endpoint has left with `peer`, for a caller that has no turns.
fn unpack_at_once(peer: &mut Peer, message_bytes_max: u64) -> Option<(Batch, Unpacked)> {
    let batch = *peer.take_batch()?;
    let mut unpacker = Unpacker::new(&batch, usize::try_from(message_bytes_max).unwrap_or(usize::MAX));
    let mut work_left = u64::MAX;
    let unpacked = unpacker.advance(&batch, &mut work_left)?;
    Some((batch, unpacked))
}
