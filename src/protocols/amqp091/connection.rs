//! The endpoint of one AMQP connection: frames in, calls of the broker and frames out.
//!
//! ```text
//! AwaitHeader ─> AwaitStartOk ─> Verifying ─> AwaitTuneOk ─> AwaitOpen ─> Open ─> Closing ─> Ended
//!                     └──────── no password to check ──────^                └───── a close from the client ───^
//! ```
//!
//! Owns the connection's state, its channels, heartbeats and the order of its replies. What happens on a
//! channel is in `channel`. Leaves waiting for the flash to `gateway`, which calls again when a gate opens.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::greeting::Greeting;
use gatewayd_base::invariant::Sure;
use gatewayd_base::limits;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::mutation::{Mutation, is_injected};
use gatewayd_broker::{Broker, Delivery, HoldsGates};

use super::channel::Channel;
use super::codec::method::{basic, channel, connection, queue, tx};
use super::codec::{
    self, Arguments as _, Decoded, FRAME_OVERHEAD_BYTES, Frame, FrameType, Method, MethodId, PROTOCOL_HEADER,
    ProtocolHeader, ReplyCode, encode_heartbeat,
};
use super::fault::Fault;
use super::transport::{CONNECTION_CHANNEL, Transport};
use crate::amqp::rights::may_go_on_consuming;
use crate::amqp::{Context, End, Next, Reserve, ReservePool};
use crate::batches::{Batch, Unpacked};
use crate::client_error::{ClientError, ClientErrors, ErrorKind};
use crate::endpoint::{Cause, Peer};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    AwaitHeader,
    AwaitStartOk,
    Verifying,
    AwaitTuneOk,
    AwaitOpen,
    Open,
    /// Open, and a new password is being checked.
    Renewing,
    /// connection.close was sent; only its answer counts.
    Closing,
    /// The last frame has been sent, and input is discarded until the peer closes its socket. Closing a
    /// socket with unread input would make the kernel drop that last frame.
    Discarding,
    Ended,
}

/// The server's side of one AMQP 0-9-1 connection.
#[derive(Debug)]
pub struct Connection {
    pub(super) state: State,
    pub(super) transport: Transport,
    /// The user that the client's certificate proves it to be, for SASL EXTERNAL.
    pub(super) certified_user: Option<Box<str>>,
    /// The client has the capability `authentication_failure_close`.
    pub(super) failure_close: bool,
    /// The client has the capability `connection.blocked`.
    pub(super) blocked_notify: bool,
    /// The client was told that its publishes are not taken.
    told_blocked: bool,
    pub(super) mechanism: Box<str>,
    pub(super) channel_max: u16,
    pub(super) heartbeat_s: u16,
    channels: BTreeMap<u16, Box<Channel>>,
    last_sent: Mono,
    /// At most so many bytes of the output are deliveries.
    delivery_bytes: usize,
    /// The socket failed during a commit; the connection ends with that.
    is_peer_gone: bool,
    end: Option<End>,
}

/// Time for a password to be checked, and to answer when the connection is closed.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The connection is not read while more confirms than this wait for the flash.
const OWED_MAX: usize = 20_000;

/// Octets of a frame before the client has logged in.
const FRAME_BYTES_BEFORE_LOGIN: usize = 16 * 1024;

impl ClientErrors for Connection {
    fn client_errors(&mut self) -> &mut Vec<ClientError> {
        &mut self.transport.errors
    }
}

impl HoldsGates for Connection {
    fn free_settled_messages(&mut self) {
        self.transport.free_settled_messages();
    }
}

impl Connection {
    /// A connection whose protocol header is not handled yet.
    #[must_use]
    pub fn new(mut peer: Peer) -> Self {
        let now = peer.last_received;
        let certified_user = peer.take_certified_user();
        Self {
            state: State::AwaitHeader,
            transport: Transport::new(peer),
            certified_user,
            failure_close: false,
            blocked_notify: false,
            told_blocked: false,
            mechanism: Box::default(),
            channel_max: super::handshake::CHANNEL_MAX,
            heartbeat_s: 0,
            channels: BTreeMap::new(),
            last_sent: now,
            delivery_bytes: 0,
            is_peer_gone: false,
            end: None,
        }
    }

    /// Has a new connection share its bounds of memory with others.
    #[must_use]
    pub fn in_pool(mut self, pool: &Rc<ReservePool>) -> Self {
        self.transport.assembling = Reserve::in_pool(pool);
        self
    }

    /// The bytes by which deliveries, which have a bound of their own, may raise the output above its high mark.
    #[must_use]
    pub const fn delivery_bytes(&self) -> usize {
        self.delivery_bytes
    }

    /// Handles the frame at the front of `bytes`. Returns the bytes taken, the size of a frame that stays in
    /// the input, and the next step. A batch is left for [`Peer::take_batch`].
    pub fn handle(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> (usize, usize, Next) {
        if self.state == State::AwaitHeader {
            return self.handle_header(context, bytes);
        }
        if self.state == State::Discarding {
            return (bytes.len(), 0, Next::Continue);
        }
        let frame_bytes_max = match self.state {
            State::AwaitStartOk => FRAME_BYTES_BEFORE_LOGIN,
            // Some clients apply the limit to the payload alone, which RabbitMQ tolerates.
            _ => self.transport.frame_bytes_max + FRAME_OVERHEAD_BYTES,
        };
        match codec::decode(bytes, frame_bytes_max) {
            Ok(Decoded::Incomplete { needed }) => (0, needed, Next::Continue),
            Ok(Decoded::Frame { frame, consumed }) => {
                // The deadlines of opening and closing are not put off by frames that are passed over.
                if self.state == State::Open
                    || self.state != State::Closing && frame.frame_type != FrameType::Heartbeat
                {
                    self.transport.peer.last_received = context.now.mono;
                }
                match self.handle_frame(context, frame) {
                    // The frame stays in the input.
                    next @ (Next::Congested | Next::AwaitRows | Next::Unfinished) => (0, consumed, next),
                    next => (consumed, 0, next),
                }
            }
            Err(error) => {
                // The rest of the input cannot be split into frames, so the answer to a close could not be
                // found in it.
                let fault = Fault::from(error);
                let next = if self.state == State::Closing {
                    self.state = State::Discarding;
                    Next::Continue
                } else {
                    self.close_connection(context, &fault)
                };
                (bytes.len(), 0, next)
            }
        }
    }

    /// Sends the replies that are due. To be called after a run of frames and when a gate may have opened.
    pub fn release_replies(&mut self, broker: &Broker) {
        let acknowledged = broker.acknowledged_batch();
        let channels = &self.channels;
        self.transport.send_confirms(acknowledged, |number, serial| {
            channels.get(&number).is_some_and(|channel| channel.serial == serial && channel.is_open())
        });
        self.transport.send_held_reply(acknowledged);
    }

    /// A delivery leaves for the output, with the properties in this protocol's form. False when its consumer
    /// is gone.
    pub fn deliver(&mut self, delivery: &Delivery, properties: &[u8]) -> bool {
        let Some(channel) = self.channels.get_mut(&channel_of(delivery.consumer)) else { return false };
        let bytes_before = self.transport.peer.output.len();
        let is_sent = channel.deliver(&mut self.transport, delivery, properties);
        self.delivery_bytes += self.transport.peer.output.len() - bytes_before;
        is_sent
    }

    /// Returns the credit for a delivery to this consumer that was settled without being sent.
    pub fn give_back_credit(&self, now: Now, broker: &mut Broker, consumer: u64) {
        if let Some(channel) = self.channels.get(&channel_of(consumer)) {
            channel.give_back_credit(now, broker);
        }
    }

    /// The queue of a consumer is gone.
    pub fn consumer_ended(&mut self, consumer: u64) {
        if let Some(channel) = self.channels.get_mut(&channel_of(consumer)) {
            channel.consumer_ended(&mut self.transport, consumer);
        }
    }

    /// Closes the channels with a consumer whose right to its queue is gone.
    pub fn review_rights(&mut self, context: &mut Context<'_>) {
        let peer = &self.transport.peer;
        let refusals = self.channels.iter().filter_map(|(number, channel)| {
            let mut consumers = channel.consumers.values();
            Some((
                *number,
                consumers.find_map(|consumer| may_go_on_consuming(peer, context, consumer.queue).err())?,
            ))
        });
        for (number, refused) in refusals.collect::<Vec<_>>() {
            if !self.is_committing() {
                self.close_channel(context, number, &refused.into());
            } else if let Some(channel) = self.channels.get_mut(&number) {
                // A commit under way needs its channel to the end.
                channel.cancel_all(&mut self.transport, context);
            }
        }
    }

    /// The driver has sent some of the output: deliveries that waited for room may go on.
    pub fn sent(&mut self, now: Now, broker: &mut Broker) {
        self.last_sent = now.mono;
        let waiting = self.transport.peer.output.len();
        self.delivery_bytes = self.delivery_bytes.min(waiting);
        let outlet = &self.transport.outlet;
        outlet.room.set(limits::OUTPUT_BYTES_HIGH as i64 - i64::try_from(waiting).unwrap_or(i64::MAX));
        if waiting <= limits::OUTPUT_BYTES_LOW && outlet.starved.get() {
            outlet.starved.set(false);
            for channel in self.channels.values_mut() {
                channel.resume_all(now, broker);
            }
        }
    }

    /// Tells the client that one of its publishes waits for the flash.
    pub fn tell_blocked(&mut self) {
        if self.state == State::Open && self.blocked_notify && !self.told_blocked {
            self.told_blocked = true;
            self.transport
                .send(CONNECTION_CHANNEL, &connection::Blocked { reason: "the flash must catch up" });
        }
    }

    /// Publishes are not taken for now, or are taken again: clients that publish are told.
    pub fn set_blocked(&mut self, blocked: bool) {
        let publishes = self.channels.values().any(|channel| channel.has_published);
        if self.state != State::Open || !self.blocked_notify || self.told_blocked == blocked {
            return;
        }
        if blocked && publishes {
            self.told_blocked = true;
            self.transport
                .send(0, &connection::Blocked { reason: "the flash does not take what it is given" });
        } else if !blocked {
            self.told_blocked = false;
            self.transport.send(CONNECTION_CHANNEL, &connection::Unblocked {});
        }
    }

    /// True between the first and the last slice of a commit.
    #[must_use]
    pub const fn is_committing(&self) -> bool {
        self.transport.committing.is_some()
    }

    /// The peer is gone. True when the connection will end by itself, once its commit is carried out.
    pub const fn outlives_peer(&mut self) -> bool {
        self.is_peer_gone = true;
        self.is_committing()
    }

    /// Ends the connection: tells the client if the gateway forced it, and releases everything that it holds
    /// in the broker.
    pub fn end(&mut self, context: &mut Context<'_>, end: &End) {
        // A commit that has begun is carried out whole.
        while let Some(number) = self.transport.committing.take()
            && let Some(channel) = self.channels.get_mut(&number).sure("a commit has its channel")
        {
            let _closes_anyway = channel.handle_commit(&mut self.transport, context);
        }
        let forced = match end {
            End::Common(Cause::Shutdown) => Some("broker forced connection closure with reason 'shutdown'"),
            End::Common(Cause::Kicked) => Some("closed by the operator"),
            _ => None,
        };
        if let Some(text) = forced
            && self.state == State::Open
        {
            self.send_close(&Fault::new(ReplyCode::ConnectionForced, text));
        }
        self.state = State::Ended;
        self.transport.forget_replies();
        self.leave(context);
    }

    /// Cancels the connection's consumers, requeues their unsettled deliveries, and deletes its exclusive
    /// queues.
    fn leave(&mut self, context: &mut Context<'_>) {
        // What one channel gives back must not go to the consumer of another, which may settle it unseen.
        self.transport.outlet.room.set(0);
        for channel in std::mem::take(&mut self.channels).into_values() {
            channel.close(&self.transport, context);
        }
        context.broker.end_connection(context.now, self.transport.peer.id);
    }

    /// When the connection must be looked at if nothing comes.
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        match self.state {
            State::Open if self.heartbeat_s > 0 => {
                let interval = Duration::from_secs(u64::from(self.heartbeat_s));
                Some((self.transport.peer.last_received + interval * 2).min(self.heartbeat_at()))
            }
            State::Open | State::Ended => None,
            State::Verifying | State::Renewing | State::Closing | State::Discarding => {
                Some(self.transport.peer.last_received + ANSWER_TIMEOUT)
            }
            _ => Some(self.transport.peer.last_received + self.transport.peer.connect_timeout()),
        }
    }

    /// Heartbeats leave each half interval, as RabbitMQ's do.
    fn heartbeat_at(&self) -> Mono {
        (self.last_sent + Duration::from_secs(u64::from(self.heartbeat_s)) / 2).floor_to_half_second()
    }

    /// Sends a heartbeat or ends the connection, because its deadline has passed. `waits` means that the
    /// gateway is not reading it, so that its silence does not count.
    pub fn handle_timeout(&mut self, now: Mono, waits: bool) -> Option<End> {
        if self.state != State::Open {
            return Some(match self.end.take() {
                Some(end) => end,
                None => End::HandshakeTimeout,
            });
        }
        let interval = Duration::from_secs(u64::from(self.heartbeat_s));
        if waits {
            self.transport.peer.last_received = now;
        }
        if self.transport.peer.last_received + interval * 2 <= now {
            return Some(End::HeartbeatTimeout);
        }
        if self.heartbeat_at() <= now {
            self.last_sent = now;
            if self.transport.peer.output.is_empty() {
                self.transport.peer.output.append(encode_heartbeat);
            }
        }
        None
    }

    /// True while frames may be handled.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        !matches!(self.state, State::Verifying | State::Renewing | State::Ended)
            && !self.transport.waits()
            && !self.owes_too_much()
    }

    /// True while it owes so many confirms that it is not read.
    #[must_use]
    pub fn owes_too_much(&self) -> bool {
        self.transport.owed() > OWED_MAX
    }

    /// True once the connection is open.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.state == State::Open
    }

    #[must_use]
    pub const fn peer(&self) -> &Peer {
        &self.transport.peer
    }

    pub const fn peer_mut(&mut self) -> &mut Peer {
        &mut self.transport.peer
    }

    fn handle_header(&mut self, context: &Context<'_>, bytes: &[u8]) -> (usize, usize, Next) {
        match ProtocolHeader::decode(bytes) {
            None => (0, PROTOCOL_HEADER.len(), Next::Continue),
            Some(ProtocolHeader::Amqp091) => {
                self.transport.peer.last_received = context.now.mono;
                self.state = State::AwaitStartOk;
                self.send_start();
                (PROTOCOL_HEADER.len(), 0, Next::Continue)
            }
            Some(ProtocolHeader::Amqp10 { .. } | ProtocolHeader::Foreign) => {
                // The answer is the header of the protocol that the gateway speaks. Section 4.2.2.
                self.transport.peer.output.append(|out| out.extend_from_slice(&PROTOCOL_HEADER));
                self.transport.peer.explain_greeting(bytes, Greeting::Amqp);
                self.state = State::Ended;
                (bytes.len(), 0, Next::End(End::Foreign))
            }
        }
    }

    /// The reason why a method cannot be handled yet, if any: it waits for the flash, or for rows of the
    /// backlog.
    fn reason_to_wait(&self, context: &mut Context<'_>, number: u16, method: &Method<'_>) -> Option<Next> {
        match method {
            Method::Queue(
                queue::Method::Purge(queue::Purge { queue: name, .. })
                | queue::Method::Delete(queue::Delete { queue: name, .. }),
            ) if !context.broker.is_congested() => {
                let index = self.channels.get(&number)?.queue_for_use(&self.transport, context, name).ok()?;
                context.broker.purge_awaits_rows(context.now, index).then_some(Next::AwaitRows)
            }
            Method::Basic(basic::Method::Publish(_))
            | Method::Exchange(_)
            | Method::Queue(_)
            | Method::Tx(tx::Method::Commit(_)) => context.broker.is_congested().then_some(Next::Congested),
            Method::Basic(basic::Method::Get(get)) if !is_injected(Mutation::EmptyWithRows) => {
                let queue =
                    self.channels.get(&number)?.queue_for_use(&self.transport, context, get.queue).ok()?;
                let user = self.transport.peer.account().username;
                context.broker.poll_awaits_rows(context.now, queue, user).then_some(Next::AwaitRows)
            }
            _ => None,
        }
    }

    fn handle_frame(&mut self, context: &mut Context<'_>, frame: Frame<'_>) -> Next {
        let handled = match (self.state, frame.channel, frame.frame_type) {
            (_, _, FrameType::Heartbeat) => Ok(Next::Continue),
            (State::Closing, CONNECTION_CHANNEL, FrameType::Method) => {
                return match frame.method() {
                    Ok(Method::Connection(connection::Method::CloseOk(_))) => self.ended(),
                    Ok(Method::Connection(connection::Method::Close(_))) => {
                        self.transport.send(CONNECTION_CHANNEL, &connection::CloseOk {});
                        self.ended()
                    }
                    _ => Next::Continue,
                };
            }
            (State::Closing, ..) => return Next::Continue,
            (_, CONNECTION_CHANNEL, _) => self.handle_connection_method(context, frame),
            (State::Open, number, _) => return self.handle_channel_frame(context, number, frame),
            _ => Err(Fault::new(ReplyCode::ChannelError, "frame on a channel before the connection is open")),
        };
        match handled {
            Ok(next) => next,
            Err(fault) => self.close_connection(context, &fault),
        }
    }

    fn handle_connection_method(
        &mut self,
        context: &mut Context<'_>,
        frame: Frame<'_>,
    ) -> Result<Next, Fault> {
        let method = frame.method()?;
        let id = method.id();
        let with_method = |fault: Fault| Fault { method: id, ..fault };
        let Method::Connection(method) = method else {
            return Err(with_method(out_of_place(self.state)));
        };
        match (self.state, method) {
            (_, connection::Method::Close(_)) => {
                self.release_replies(context.broker);
                self.leave(context);
                self.transport.send(CONNECTION_CHANNEL, &connection::CloseOk {});
                self.state = State::Discarding;
                self.end = Some(End::Closed);
                Ok(Next::Continue)
            }
            (State::AwaitStartOk, connection::Method::StartOk(start_ok)) => {
                self.handle_start_ok(context, &start_ok).map_err(with_method)
            }
            (State::AwaitTuneOk, connection::Method::TuneOk(tune_ok)) => {
                self.handle_tune_ok(tune_ok).map_err(with_method)?;
                Ok(Next::Continue)
            }
            (State::AwaitOpen, connection::Method::Open(open)) => {
                self.handle_open(context, &open).map_err(with_method)
            }
            (State::Open, connection::Method::UpdateSecret(update)) => {
                self.handle_update_secret(context, update.new_secret.0).map_err(with_method)
            }
            (state, _) => Err(with_method(out_of_place(state))),
        }
    }

    fn handle_channel_frame(&mut self, context: &mut Context<'_>, number: u16, frame: Frame<'_>) -> Next {
        let method = if frame.frame_type == FrameType::Method {
            match frame.method() {
                Ok(method) => Some(method),
                Err(error) => return self.close_connection(context, &error.into()),
            }
        } else if frame.frame_type == FrameType::Body && context.broker.is_making_room() {
            return Next::Congested;
        } else {
            None
        };
        if let Some(next) = method.as_ref().and_then(|method| self.reason_to_wait(context, number, method)) {
            return next;
        }
        let id = method.map_or(MethodId::NONE, |method| method.id());
        if let Some(Method::Channel(channel::Method::Open(_))) = method {
            return match self.open_channel(number) {
                Ok(()) => Next::Continue,
                Err(fault) => self.close_connection(context, &Fault { method: id, ..fault }),
            };
        }
        let Some(channel) = self.channels.get_mut(&number) else {
            if let Some(Method::Channel(channel::Method::CloseOk(_))) = method {
                return Next::Continue;
            }
            let fault = Fault::new(ReplyCode::ChannelError, "expected 'channel.open'");
            return self.close_connection(context, &Fault { method: id, ..fault });
        };
        if !channel.is_open() {
            // Frames that the client sent before it saw the channel's close are dropped.
            match method {
                Some(Method::Channel(channel::Method::CloseOk(_))) => {
                    self.channels.remove(&number);
                }
                Some(Method::Channel(channel::Method::Close(_))) => {
                    self.transport.send(number, &channel::CloseOk {});
                }
                _ => {}
            }
            return Next::Continue;
        }
        if let Some(Method::Channel(channel::Method::Close(_))) = method {
            self.release_replies(context.broker);
            if let Some(channel) = self.channels.remove(&number) {
                channel.close(&self.transport, context);
            }
            self.transport.send(number, &channel::CloseOk {});
            return Next::Continue;
        }
        match channel.handle(&mut self.transport, context, frame, method) {
            Ok(()) if self.is_committing() => Next::Unfinished,
            _ if self.is_peer_gone => Next::End(End::Common(Cause::PeerClosed)),
            Ok(()) => Next::Continue,
            Err(fault) => {
                let method = if fault.method == MethodId::NONE { id } else { fault.method };
                self.fail_on_channel(context, number, &Fault { method, ..fault })
            }
        }
    }

    /// Publishes and answers the batch that the connection has received, unless its channel was closed meanwhile.
    pub fn publish_batch(&mut self, context: &mut Context<'_>, batch: Batch, unpacked: Unpacked) -> Next {
        let number = batch.reply.channel;
        let Some(channel) = self.channels.get_mut(&number).filter(|channel| channel.is_open()) else {
            return Next::Continue;
        };
        match channel.publish_batch(&mut self.transport, context, batch, unpacked) {
            Ok(()) => Next::Continue,
            Err(fault) => {
                self.fail_on_channel(context, number, &Fault { method: basic::Publish::ID, ..fault })
            }
        }
    }

    fn fail_on_channel(&mut self, context: &mut Context<'_>, number: u16, fault: &Fault) -> Next {
        if fault.method == basic::Publish::ID {
            context.denials.note_refused_write(fault.of_write(), None);
        }
        if fault.code.is_hard() {
            return self.close_connection(context, fault);
        }
        self.close_channel(context, number, fault);
        Next::Continue
    }

    fn open_channel(&mut self, number: u16) -> Result<(), Fault> {
        if number > self.channel_max {
            let text = format!(
                "number of channels opened ({number}) has reached the negotiated channel_max ({})",
                self.channel_max
            );
            return Err(Fault::new(ReplyCode::NotAllowed, text));
        }
        if self.channels.contains_key(&number) {
            return Err(Fault::new(ReplyCode::ChannelError, "second 'channel.open' seen"));
        }
        let serial = self.transport.take_serial();
        self.channels.insert(number, Box::new(Channel::new(number, serial, &self.transport)));
        self.transport.send(number, &channel::OpenOk {});
        Ok(())
    }

    /// Closes a channel from this side and requeues its deliveries. Its number stays taken until the client
    /// answers.
    fn close_channel(&mut self, context: &mut Context<'_>, number: u16, fault: &Fault) {
        // Confirms of what was published before the mistake go first, as far as they are due.
        self.release_replies(context.broker);
        if let Some(channel) = self.channels.remove(&number) {
            channel.close(&self.transport, context);
        }
        self.channels.insert(number, Box::new(Channel::closing(number, &self.transport)));
        let reply_text = fault.text();
        let close = channel::Close {
            reply_code: fault.code.number(),
            reply_text: &reply_text,
            class_id: fault.method.class_id,
            method_id: fault.method.method_id,
        };
        self.transport.send(number, &close);
        self.transport.errors.push(fault.report(ErrorKind::ChannelClosed));
    }

    pub(super) fn close_connection(&mut self, context: &mut Context<'_>, fault: &Fault) -> Next {
        self.release_replies(context.broker);
        self.leave(context);
        self.send_close(fault);
        self.state = if fault.code == ReplyCode::FrameError { State::Discarding } else { State::Closing };
        self.end = Some(End::Fault(fault.text()));
        self.transport.errors.push(fault.report(ErrorKind::ConnectionClosed));
        Next::Faulted
    }

    fn send_close(&mut self, fault: &Fault) {
        let reply_text = fault.text();
        let close = connection::Close {
            reply_code: fault.code.number(),
            reply_text: &reply_text,
            class_id: fault.method.class_id,
            method_id: fault.method.method_id,
        };
        self.transport.send(CONNECTION_CHANNEL, &close);
    }

    fn ended(&mut self) -> Next {
        self.state = State::Ended;
        Next::End(self.end.take().unwrap_or(End::Closed))
    }
}

/// The channel in a consumer's handle.
const fn channel_of(consumer: u64) -> u16 {
    (consumer >> 48) as u16
}

fn out_of_place(state: State) -> Fault {
    let state = if state == State::Open { "running" } else { "opening" };
    let text = format!("unexpected method in connection state {state}");
    Fault::new(ReplyCode::ChannelError, text)
}
