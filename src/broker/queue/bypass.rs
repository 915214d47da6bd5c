//! The way past a spool, for the topics that a bridge forwards only while it is connected.
//!
//! These messages are in memory only, so no restart can bring one back. Like a message for a client without a session,
//! one that is not sent gets no loss receipt. It is only counted.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::topic::matches_text;

use crate::ledger::held::Held;

/// The waiting messages of one bridge take at most this part of `memory_max`.
const MEMORY_SHARE: u64 = 16;

#[derive(Debug, Default)]
pub(crate) struct Bypass {
    pub filters: Vec<Box<str>>,
    pub is_open: bool,
    /// The message that is being routed takes this way whatever its topic.
    pub is_forced: bool,
    /// All messages that have matched a filter since the start.
    pub offered: u64,
    /// Those that wait for the link, each with the time at which it came.
    waiting: VecDeque<(Mono, Rc<Held>)>,
    bytes: u64,
}

impl Bypass {
    pub fn covers(&self, topic: &str) -> bool {
        self.is_forced || self.filters.iter().any(|filter| matches_text(filter, topic))
    }

    pub fn waiting(&self) -> u64 {
        self.waiting.len() as u64
    }

    pub fn close(&mut self) {
        self.is_open = false;
        self.waiting = VecDeque::new();
        self.bytes = 0;
    }

    /// Adds a message, and drops the oldest ones if it needs their room.
    pub fn push(&mut self, now: Mono, held: Rc<Held>, memory_max: u64) {
        self.bytes += held.charge() as u64;
        while self.bytes > memory_max / MEMORY_SHARE && self.pop_oldest().is_some() {}
        self.waiting.push_back((now, held));
    }

    /// Takes the oldest message that has waited less than `age_max`, and drops those before it.
    pub fn take(&mut self, now: Mono, age_max: Duration) -> Option<Rc<Held>> {
        loop {
            let (since, held) = self.pop_oldest()?;
            let life =
                held.message.time_to_live_ms.map_or(age_max, |ms| Duration::from_millis(ms).min(age_max));
            if now.since(since) <= life {
                return Some(held);
            }
        }
    }

    fn pop_oldest(&mut self) -> Option<(Mono, Rc<Held>)> {
        let Some((since, held)) = self.waiting.pop_front() else {
            // Frees the room that a burst has left.
            self.waiting.shrink_to(16);
            return None;
        };
        self.bytes -= held.charge() as u64;
        Some((since, held))
    }
}
