//! One connection to a driver: its open request, its schedule, and the pauses in reading it.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::polling::{Context, LinkId, skip_to_next_cycle};
use gatewayd_base::time::{Mono, earliest};
use gatewayd_base::units::SECOND;
use gatewayd_documents::json::Object;

use crate::line::LineBuffer;
use crate::{DriverOutput, Outbox};

/// A driver that sends more is not read for the rest of the second.
pub(crate) const LINES_PER_SECOND_MAX: usize = 2000;
pub(crate) const BYTES_PER_SECOND_MAX: usize = 4 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Request {
    /// The read of a cycle.
    Read,
    /// A read after a write. A cycle waits for it, and is not skipped.
    Reread,
    /// A read whose answer is not published.
    TestRead,
    Write,
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub link: LinkId,
    /// `None` while the shell connects.
    pub opened_at: Option<Mono>,
    pub buffer: LineBuffer,
    /// See [`LineBuffer::is_unfinished`].
    pub was_line_unfinished: bool,
    /// Without a line until then, the connection is closed.
    pub silent_at: Mono,

    /// The request that awaits its answer, and when it was sent.
    pub request: Option<(Request, Mono)>,
    pub request_number: u64,
    /// When the last request was answered.
    pub answered_at: Option<Mono>,
    /// The line of the last request, which a terminal echoes.
    pub request_line: Vec<u8>,
    pub next_cycle: Option<Mono>,
    /// A cycle has begun, and its read has not been sent yet.
    pub is_read_due: bool,
    /// When to read outside the schedule, to show a value that was written.
    pub reread_at: Option<Mono>,
    /// When the read of the last cycle was sent.
    cycle_began: Mono,
    /// If the last read was an extra one, the topics that have answered it.
    reread_topics: Option<BTreeSet<Rc<str>>>,
    /// The driver's last `_test_warning`.
    pub warning: Option<String>,

    /// Since when the slow flash keeps the driver from being asked or heard.
    pub held_since: Option<Mono>,
    /// The driver has sent readings unasked while the flash was slow.
    pub waits_for_flash: bool,
    second: Second,
}

/// The input of the present second.
#[derive(Debug, Default)]
struct Second {
    ends_at: Mono,
    lines: usize,
    bytes: usize,
}

impl Connection {
    pub fn new(link: LinkId, silent_at: Mono) -> Self {
        Self {
            link,
            opened_at: None,
            buffer: LineBuffer::default(),
            was_line_unfinished: false,
            silent_at,
            request: None,
            request_number: 0,
            request_line: Vec::new(),
            next_cycle: None,
            is_read_due: false,
            reread_at: None,
            answered_at: None,
            cycle_began: Mono::ZERO,
            reread_topics: None,
            warning: None,
            held_since: None,
            waits_for_flash: false,
            second: Second::default(),
        }
    }

    pub fn count_input(&mut self, now: Mono, bytes: &[u8]) {
        if self.second.ends_at <= now {
            self.second = Second { ends_at: now + SECOND, lines: 0, bytes: 0 };
        }
        self.second.lines += bytes.iter().filter(|byte| **byte == b'\n').count();
        self.second.bytes += bytes.len();
    }

    /// Ends the pauses whose cause has passed.
    pub fn resume(&mut self, Context { now, is_held_back }: Context, outbox: &mut Outbox) {
        let was_paused = !self.takes_input();
        if self.second.ends_at <= now {
            self.second = Second::default();
        }
        if !is_held_back && let Some(since) = self.held_since.take() {
            // That silence was not the driver's fault.
            self.silent_at = self.silent_at + now.since(since);
            self.waits_for_flash = false;
        }
        if was_paused && self.takes_input() {
            outbox.outputs.push_back(DriverOutput::Resume { link: self.link });
        }
    }

    /// Begins the cycle that is due. Returns the number of skipped cycles, since cycles never queue.
    pub fn begin_cycle(&mut self, now: Mono, every: Duration) -> u64 {
        let Some(next) = self.next_cycle.as_mut().filter(|next| **next <= now) else { return 0 };
        let missed = skip_to_next_cycle(next, now, every);
        let is_busy = self.is_read_due || matches!(self.request, Some((Request::Read, _)));
        self.is_read_due |= !is_busy;
        missed + u64::from(is_busy)
    }

    /// Opens a request, and returns the beginning of its line.
    pub fn begin_request(&mut self, now: Mono, request: Request) -> Object {
        self.request = Some((request, now));
        self.request_number += 1;
        let mut line = Object::default();
        line.integer(if request == Request::Write { "write" } else { "read" }, self.request_number);
        line
    }

    pub fn send_read(&mut self, now: Mono, request: Request, outbox: &mut Outbox) {
        if request != Request::TestRead {
            self.is_read_due = false;
            self.reread_at = None;
            self.reread_topics = (request == Request::Reread).then(BTreeSet::new);
        }
        if request == Request::Read {
            self.cycle_began = now;
        }
        let line = self.begin_request(now, request);
        self.send_request(line, None, outbox);
    }

    /// Returns the `reread_of` of a reading. One read may bring a reading for each topic; a further one is unasked.
    pub fn note_reading(&mut self, topic: &Rc<str>) -> Option<Mono> {
        self.reread_topics.as_mut()?.insert(Rc::clone(topic)).then_some(self.cycle_began)
    }

    pub fn send_request(&mut self, line: Object, expires_at: Option<Mono>, outbox: &mut Outbox) {
        self.request_line = line.end();
        self.send(self.request_line.clone(), expires_at, outbox);
    }

    pub fn send(&self, mut line: Vec<u8>, expires_at: Option<Mono>, outbox: &mut Outbox) {
        line.push(b'\n');
        outbox.outputs.push_back(DriverOutput::Send { link: self.link, line, expires_at });
    }

    pub const fn is_throttled(&self) -> bool {
        self.second.lines > LINES_PER_SECOND_MAX || self.second.bytes > BYTES_PER_SECOND_MAX
    }

    pub const fn takes_input(&self) -> bool {
        !self.waits_for_flash && !self.is_throttled()
    }

    /// Whether a request may be sent.
    pub const fn is_idle(&self) -> bool {
        self.opened_at.is_some() && self.request.is_none() && self.takes_input()
    }

    pub fn has_lasted(&self, now: Mono, time: Duration) -> bool {
        self.opened_at.is_some_and(|at| at + time <= now)
    }

    pub fn deadline(&self, is_held_back: &dyn Fn() -> bool) -> Option<Mono> {
        let is_held = self.held_since.is_some();
        if is_held && !is_held_back() {
            return Some(Mono::ZERO);
        }
        earliest(&[
            self.next_cycle,
            self.reread_at.filter(|_| self.is_idle() && !is_held),
            (!is_held).then_some(self.silent_at),
            self.is_throttled().then_some(self.second.ends_at),
        ])
    }
}
