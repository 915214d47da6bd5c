//! What Modbus polls and drivers have in common: their links, readings, cycles and troubles.

use std::rc::Rc;
use std::time::Duration;

use crate::time::Mono;

/// After so many cycles in a row, a failure is no accident.
pub const CYCLES_UNTIL_PROBLEM: u8 = 3;

/// One connection, or one opening of a serial port. A number is never used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LinkId(pub u64);

/// Names a test until its result comes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TestId(pub u64);

/// What each call needs to know of the gateway.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    pub now: Mono,
    /// Too much waits for the flash, so no further device is read.
    pub is_held_back: bool,
}

/// What the shell reports of a link.
#[derive(Clone, Copy, Debug)]
pub enum LinkEvent<'a> {
    Opened,
    Received(&'a [u8]),
    /// It could not be opened, or is gone, for this reason.
    Ended(&'a str),
}

/// The values of one device, for the caller to publish.
#[derive(Debug)]
pub struct Reading {
    /// `poll.NAME` or `driver.NAME`.
    pub publisher: Rc<str>,
    pub topic: Rc<str>,
    pub body: Vec<u8>,
    /// For an extra poll after a write, when the last regular cycle began.
    pub reread_of: Option<Mono>,
}

/// Something that keeps values from being read.
#[derive(Clone, Debug)]
pub struct Trouble<Kind> {
    pub kind: Kind,
    /// The name of the bus, the poll or the driver.
    pub about: String,
    pub what: String,
    pub advice: String,
}

/// Counts failures, and forgets them after two minutes without one, or after three cycles if that is longer.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentCount {
    count: u64,
    forget_at: Mono,
}

impl RecentCount {
    pub fn add(&mut self, now: Mono, count: u64, every: Duration) {
        self.count = self.at(now) + count;
        self.forget_at = now + Duration::from_secs(120).max(3 * every);
    }

    #[must_use]
    pub fn at(&self, now: Mono) -> u64 {
        if now < self.forget_at { self.count } else { 0 }
    }
}

/// Moves the time of a cycle that is due to the first one after `now`. Returns how many were missed entirely.
pub fn skip_to_next_cycle(next: &mut Mono, now: Mono, every: Duration) -> u64 {
    let missed = u32::try_from(now.since(*next).as_micros() / every.as_micros()).unwrap_or(u32::MAX);
    *next = *next + every * missed + every;
    missed.into()
}

/// A duration as status documents have it.
#[must_use]
pub fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
