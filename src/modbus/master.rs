//! The master of one bus: opens its link when there is a request, keeps one request in flight, and takes for its
//! answer only what cannot be another's.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_codec::modbus::{Answer, FRAME_BYTES_MAX, Fault, Request, tcp_frame};
use gatewayd_config::modbus::{Bus, BusUrl, Line};

use crate::failure::Failure;
use crate::{BusOutput, LinkEvent, LinkId, Outbox};

/// The least time for a name's look-up and the connection.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// After a link could not be opened, requests fail for so long without another attempt.
const RETRY_WAIT: Duration = Duration::from_millis(500);
/// A device with only one connection gets this time to notice that the master has closed it.
const RECONNECT_WAIT: Duration = Duration::from_millis(100);
/// A firewall or a device may have forgotten a connection that was idle so long, without closing it.
const STALE_AFTER: Duration = Duration::from_secs(30);
/// Room for an echo, noise and an answer.
const RTU_INPUT_BYTES_MAX: usize = 2 * FRAME_BYTES_MAX;

#[derive(Clone, Copy, Debug)]
enum Link {
    Closed,
    Opening { id: LinkId, deadline: Mono },
    Open { id: LinkId, has_answered: bool },
}

/// A request that waits for its turn or its answer.
#[derive(Debug)]
struct Exchange {
    request: Request,
    sent: Option<Sent>,
    /// It is asked again, because its first answer may have been a copy of the previous one.
    is_confirmation: bool,
}

#[derive(Debug)]
struct Sent {
    frame: Vec<u8>,
    at: Mono,
    deadline: Mono,
}

/// The last answer of an RTU bus.
#[derive(Debug)]
struct LastAnswer {
    request: Request,
    body: Vec<u8>,
    at: Mono,
}

/// How a request has ended.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// The values, which have the length that the request asked for.
    pub result: Result<Vec<u8>, Failure>,
    pub sent: Vec<u8>,
    pub received: Vec<u8>,
    pub took: Duration,
}

#[derive(Debug)]
pub(crate) struct Master {
    pub config: Bus,
    link: Link,
    exchange: Option<Exchange>,
    /// On RTU, what came since the request. On TCP, the beginning of a frame.
    input: Vec<u8>,
    transaction: u16,
    last_answer: Option<LastAnswer>,
    /// No request is sent before this.
    ready_at: Mono,
    /// No link is opened before this.
    open_at: Mono,
    idle_since: Mono,
    /// The connection to a converter may be dead, and is replaced when its late answers have been discarded.
    is_link_doubted: bool,
    /// Why the last attempt to open the link has failed.
    outage: Option<String>,
}

impl Master {
    /// On RTU it begins with a rest, since an answer to the master before it may be on its way.
    pub fn new(now: Mono, config: &Bus) -> Self {
        Self {
            config: config.clone(),
            link: Link::Closed,
            exchange: None,
            input: Vec::new(),
            transaction: 0,
            last_answer: None,
            ready_at: if config.url.is_rtu() { now + 2 * config.timeout } else { now },
            open_at: now,
            idle_since: now,
            is_link_doubted: false,
            outage: None,
        }
    }

    pub const fn link_id(&self) -> Option<LinkId> {
        match self.link {
            Link::Closed => None,
            Link::Opening { id, .. } | Link::Open { id, .. } => Some(id),
        }
    }

    pub fn outage(&self) -> Option<&str> {
        self.outage.as_deref()
    }

    pub const fn is_idle(&self) -> bool {
        self.exchange.is_none()
    }

    pub const fn ready_at(&self) -> Mono {
        self.ready_at
    }

    /// About the time for which a unit that does not answer occupies the bus.
    pub fn cost_of_silence(&self) -> Duration {
        let timeouts = if self.config.url.is_rtu() { 2 } else { 1 };
        self.config.timeout * timeouts + self.config.pause + RECONNECT_WAIT
    }

    /// Takes a request, which [`Master::advance`] sends.
    pub fn ask(&mut self, request: Request) {
        debug_assert!(self.is_idle(), "one request is in flight at a time");
        self.exchange = Some(Exchange { request, sent: None, is_confirmation: false });
    }

    /// When [`Master::advance`] has something to do.
    pub fn deadline(&self) -> Option<Mono> {
        match (self.link, &self.exchange) {
            (Link::Closed, exchange) => exchange.as_ref().map(|_| self.open_at),
            (Link::Opening { deadline, .. }, _) => Some(deadline),
            (Link::Open { .. }, Some(Exchange { sent: Some(sent), .. })) => Some(sent.deadline),
            (Link::Open { .. }, Some(_)) => Some(self.ready_at),
            (Link::Open { .. }, None) if self.is_link_doubted => Some(self.ready_at),
            (Link::Open { .. }, None) if self.config.idle_close.is_zero() => None,
            (Link::Open { .. }, None) => Some(self.ready_at.max(self.idle_since + self.config.idle_close)),
        }
    }

    /// Does what is due. Returns the outcome of the request, if it has ended.
    pub fn advance(&mut self, now: Mono, outbox: &mut Outbox) -> Option<Outcome> {
        let is_due = self.deadline()? <= now;
        let is_sent = self.exchange.as_ref().is_some_and(|exchange| exchange.sent.is_some());
        match self.link {
            Link::Closed if is_due => self.open(now, outbox),
            Link::Closed if self.outage.is_some() => return self.finish(now, Err(Failure::BusDown)),
            _ if !is_due => {}
            Link::Closed => {}
            Link::Opening { .. } => {
                self.close(now, outbox);
                return self.fail_to_open(now, "the attempt to open it timed out");
            }
            Link::Open { has_answered: true, .. } if self.may_be_stale() => {
                self.close(now, outbox);
                self.outwait_answer(now);
                self.exchange.as_mut()?.sent = None;
            }
            Link::Open { .. } if is_sent => return self.give_up(now, self.failure_at_deadline(), outbox),
            Link::Open { .. } if self.is_idle() || self.is_link_doubted => self.close(now, outbox),
            Link::Open { id, .. } => self.send(now, id, outbox),
        }
        None
    }

    /// Takes an event of the present link. Returns the outcome of the request, if it has ended.
    pub fn handle(&mut self, now: Mono, event: LinkEvent<'_>, outbox: &mut Outbox) -> Option<Outcome> {
        match (event, self.link) {
            (LinkEvent::Opened, Link::Opening { id, .. }) => {
                self.link = Link::Open { id, has_answered: false };
                self.outage = None;
                self.input.clear();
                None
            }
            (LinkEvent::Ended(why), Link::Opening { .. }) => {
                self.close(now, outbox);
                self.fail_to_open(now, why)
            }
            (LinkEvent::Ended(_), Link::Open { has_answered, .. }) => {
                self.lose_link(now, has_answered, outbox)
            }
            (LinkEvent::Received(bytes), Link::Open { .. }) if self.config.url.is_rtu() => {
                self.receive_rtu(now, bytes, outbox)
            }
            (LinkEvent::Received(bytes), Link::Open { .. }) => self.receive_tcp(now, bytes, outbox),
            _ => None,
        }
    }

    pub fn close(&mut self, now: Mono, outbox: &mut Outbox) {
        outbox.outputs.extend(self.link_id().map(|link| BusOutput::Close { link }));
        self.link = Link::Closed;
        self.is_link_doubted = false;
        self.open_at = now + RECONNECT_WAIT;
    }

    fn open(&mut self, now: Mono, outbox: &mut Outbox) {
        let id = LinkId(outbox.next_number());
        self.link = Link::Opening { id, deadline: now + self.config.timeout.max(OPEN_TIMEOUT) };
        outbox.outputs.push_back(BusOutput::Open { link: id, bus: self.config.clone() });
    }

    fn fail_to_open(&mut self, now: Mono, why: &str) -> Option<Outcome> {
        self.outage = Some(why.to_owned());
        self.open_at = now + RETRY_WAIT;
        self.input.clear();
        self.finish(now, Err(Failure::BusDown))
    }

    fn send(&mut self, now: Mono, link: LinkId, outbox: &mut Outbox) {
        let Some(exchange) = &mut self.exchange else { return };
        let request = exchange.request;
        let frame = if self.config.url.is_rtu() {
            self.input.clear();
            request.encode_rtu()
        } else {
            self.transaction = self.transaction.wrapping_add(1);
            request.encode_tcp(self.transaction)
        };
        let line_time =
            self.config.line.map_or(Duration::ZERO, |line| line.time_of(request.rtu_exchange_bytes()));
        exchange.sent =
            Some(Sent { frame: frame.clone(), at: now, deadline: now + line_time + self.config.timeout });
        outbox.outputs.push_back(BusOutput::Send { link, frame });
    }

    /// The request that waits for its answer.
    fn in_flight(&self) -> Option<Request> {
        self.exchange.as_ref().filter(|exchange| exchange.sent.is_some()).map(|exchange| exchange.request)
    }

    /// Whether the request in flight is the first on its connection for a long time.
    fn may_be_stale(&self) -> bool {
        let sent = self.exchange.as_ref().and_then(|exchange| exchange.sent.as_ref());
        self.config.url.serial_port().is_none()
            && sent.is_some_and(|sent| sent.at.since(self.idle_since) >= STALE_AFTER)
    }

    /// A device may close an idle connection just as a request leaves, so a request on a link that has worked is
    /// repeated on a new one.
    fn lose_link(&mut self, now: Mono, has_answered: bool, outbox: &mut Outbox) -> Option<Outcome> {
        self.close(now, outbox);
        self.outwait_answer(now);
        if !has_answered {
            return self.finish(now, Err(Failure::Disconnected));
        }
        self.open_at = now;
        self.exchange.as_mut()?.sent = None;
        None
    }

    fn receive_tcp(&mut self, now: Mono, bytes: &[u8], outbox: &mut Outbox) -> Option<Outcome> {
        self.input.extend_from_slice(bytes);
        let request = self.in_flight();
        let mut start = 0;
        loop {
            let frame = match tcp_frame(&self.input[start..]) {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(fault) if request.is_some() => return self.give_up(now, fault.into(), outbox),
                Err(_) => {
                    self.close(now, outbox);
                    return None;
                }
            };
            start += frame.bytes.len();
            let is_its = |request: &Request| {
                frame.transaction == self.transaction && !request.is_echoed_by(frame.body)
            };
            let Some(request) = request.filter(is_its) else { continue };
            let result = match result_of(request, frame.body) {
                Ok(result) => result,
                Err(fault) => return self.give_up(now, fault.into(), outbox),
            };
            let rest = self.input.split_off(start);
            let outcome = self.accept(now, result);
            self.input = rest;
            return outcome;
        }
        self.input.drain(..start);
        None
    }

    fn receive_rtu(&mut self, now: Mono, bytes: &[u8], outbox: &mut Outbox) -> Option<Outcome> {
        let request = self.in_flight()?;
        self.input.extend(bytes.iter().take(RTU_INPUT_BYTES_MAX - self.input.len()));
        let body = match request.rtu_body(&self.input) {
            Ok(Some(body)) => body.to_vec(),
            Ok(None) => return None,
            Err(fault) => return self.give_up(now, fault.into(), outbox),
        };
        let result = match result_of(request, &body) {
            Ok(result) => result,
            Err(fault) => return self.give_up(now, fault.into(), outbox),
        };
        let is_recent = |last: &&LastAnswer| now < last.at + 2 * self.config.timeout;
        let last = self.last_answer.as_ref();
        let is_as_before = last.is_some_and(|last| last.body == body);
        let may_be_copy = is_as_before && last.filter(is_recent).is_some_and(|last| last.request != request);
        let exchange = self.exchange.as_mut()?;
        if exchange.is_confirmation && !is_as_before {
            // The first answer was a copy, so the unit may still answer the second request.
            self.outwait_answer(now);
        } else if may_be_copy && !exchange.is_confirmation {
            *exchange = Exchange { request, sent: None, is_confirmation: true };
            self.ready_at = now + self.rest();
            return None;
        }
        self.last_answer = Some(LastAnswer { request, body, at: now });
        self.accept(now, result)
    }

    fn failure_at_deadline(&self) -> Failure {
        let begun = match self.in_flight() {
            Some(request) if self.config.url.is_rtu() => request.after_echo(&self.input),
            _ => &self.input,
        };
        if begun.is_empty() { Failure::Timeout } else { Failure::Damaged }
    }

    /// Ends a request whose answer may still come, so that it cannot pass for that of the next.
    fn give_up(&mut self, now: Mono, failure: Failure, outbox: &mut Outbox) -> Option<Outcome> {
        self.outwait_answer(now);
        match self.config.url {
            BusUrl::Tcp { .. } => self.close(now, outbox),
            BusUrl::RtuOverTcp { .. } => self.is_link_doubted = true,
            BusUrl::Rtu(_) => {}
        }
        self.finish(now, Err(failure))
    }

    /// On RTU, discards all input until one more timeout has passed after the deadline of the request in flight.
    /// If the gateway has stood still beyond that deadline, the request may have left only now.
    fn outwait_answer(&mut self, now: Mono) {
        if let Some(Exchange { sent: Some(sent), .. }) = &self.exchange
            && self.config.url.is_rtu()
        {
            self.ready_at = sent.deadline.max(now) + self.config.timeout;
        }
    }

    fn accept(&mut self, now: Mono, result: Result<Vec<u8>, Failure>) -> Option<Outcome> {
        if let Link::Open { has_answered, .. } = &mut self.link {
            *has_answered = true;
        }
        self.finish(now, result)
    }

    fn finish(&mut self, now: Mono, result: Result<Vec<u8>, Failure>) -> Option<Outcome> {
        let exchange = self.exchange.take()?;
        self.idle_since = now;
        let mut received = std::mem::take(&mut self.input);
        received.truncate(RTU_INPUT_BYTES_MAX);
        let Some(Sent { frame, at, .. }) = exchange.sent else {
            return Some(Outcome { result, sent: Vec::new(), received: Vec::new(), took: Duration::ZERO });
        };
        self.ready_at = self.ready_at.max(now + self.rest());
        Some(Outcome { result, sent: frame, received, took: now.since(at) })
    }

    fn rest(&self) -> Duration {
        rest_between_requests(&self.config)
    }
}

/// The silence between an answer and the next request. A Modbus TCP gateway keeps the gaps of its line itself.
pub(crate) fn rest_between_requests(bus: &Bus) -> Duration {
    bus.line.filter(|_| bus.url.is_rtu()).map_or(Duration::ZERO, Line::gap).max(bus.pause)
}

/// What the unit says in the body of a frame.
fn result_of(request: Request, body: &[u8]) -> Result<Result<Vec<u8>, Failure>, Fault> {
    Ok(match request.answer(body)? {
        Answer::Data(data) => Ok(data.to_vec()),
        Answer::Exception(code) => Err(Failure::Exception(code)),
    })
}
