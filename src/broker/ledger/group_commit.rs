//! Group commit: a batch waits for further publishers when recent traffic says that they will come.
//!
//! A sync costs a page of flash, however little it holds. A sensor that reports now and then loses nothing if its
//! acknowledgement takes a moment, but a publisher that sends back to back would be slowed to one message for each
//! wait. So only the first kind waits, and only on a busy gateway. docs/decisions/0084-group-commit.md has the reasons.

use std::time::Duration;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::time::Mono;

/// A publisher sends back to back if its next message comes within this time after an acknowledgement.
const BACK_TO_BACK: Duration = Duration::from_millis(100);
/// A sensor may send this many topics at once and still wait. A publisher that sends more is probably filling its
/// in-flight window, which usually has 10 or 20 messages, and can then send nothing until the sync.
const BURST_MESSAGES_MAX: u8 = 8;
/// A stalled flash says nothing about how long the next sync takes.
const SYNC_TIME_MAX: Duration = Duration::from_secs(1);
/// The gateway is busy if this many occasional messages have come within [`BUSY_WINDOWS`] windows. From that rate on,
/// most waits gain a message.
const BUSY_MESSAGES: usize = 8;
const BUSY_WINDOWS: u32 = 10;
/// After waits in a row that nobody joined, waiting pauses for 4, 8, and at most 2 to this power of windows.
const PAUSE_DOUBLINGS_MAX: u32 = 7;
/// Publishers that have gone quiet are forgotten when the table has doubled, and has at least this size.
const PRUNE_AT_MIN: usize = 64;

/// The fingerprint of a publisher, or of the host from which it connects. Two that collide only share fewer syncs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct PublisherKey(pub u64);

/// The wait of the open batch.
#[derive(Clone, Copy, Debug)]
struct Wait {
    until: Mono,
    /// The occasional messages that share it. A burst counts as one.
    messages: u64,
}

/// Decides for each message whose acknowledgement needs a sync whether that sync may wait.
#[derive(Clone, Debug)]
pub(crate) struct GroupCommit {
    /// The longest wait. Zero turns waiting off.
    pub window: Duration,
    wait: Option<Wait>,
    /// How many messages each publisher has in that wait.
    bursts: Map<PublisherKey, u8>,

    /// For each recent publisher, the time until which its next message counts as back to back.
    active_until: Map<PublisherKey, Mono>,
    prune_at: usize,
    closed_at: Mono,
    /// How long the last batch took to reach flash.
    sync_time: Duration,

    /// When the last occasional messages came, the oldest first.
    arrivals: [Option<Mono>; BUSY_MESSAGES],
    /// Waits in a row that nobody joined.
    futile_waits: u32,
    paused_until: Mono,
}

impl GroupCommit {
    pub fn new(seed: u64) -> Self {
        Self {
            window: Duration::ZERO,
            wait: None,
            bursts: hash_map::map(seed),
            active_until: hash_map::map(seed),
            prune_at: PRUNE_AT_MIN,
            closed_at: Mono::ZERO,
            sync_time: Duration::ZERO,
            arrivals: [None; BUSY_MESSAGES],
            futile_waits: 0,
            paused_until: Mono::ZERO,
        }
    }

    /// When the open batch has waited long enough, if it waits.
    pub fn deadline(&self) -> Option<Mono> {
        self.wait.map(|wait| wait.until)
    }

    /// Notes a login. A script that connects anew for each message has a new name each time, so it is known by its host.
    pub fn note_login(&mut self, now: Mono, host: PublisherKey, publisher: PublisherKey) {
        if self.is_active(now, host) {
            self.mark_active(now, publisher, now);
        }
        self.mark_active(now, host, now + self.window);
    }

    /// Adds a message to the wait of the open batch, or returns false if the batch must close at once. A message of the
    /// gateway itself has no `publisher` that could be slowed down.
    pub fn try_wait(&mut self, now: Mono, publisher: Option<PublisherKey>) -> bool {
        if self.window.is_zero() {
            return false;
        }

        if let Some(messages) = publisher.and_then(|publisher| self.bursts.get_mut(&publisher)) {
            *messages = messages.saturating_add(1);
            return *messages <= BURST_MESSAGES_MAX;
        }

        let is_back_to_back = publisher.is_some_and(|publisher| self.is_active(now, publisher));
        let deadline = if is_back_to_back { None } else { self.add_occasional(now) };
        if let Some(publisher) = publisher {
            self.mark_active(now, publisher, deadline.unwrap_or(now));
            if deadline.is_some() {
                self.bursts.insert(publisher, 1);
            }
        }
        deadline.is_some()
    }

    /// As [`Self::try_wait`], for a message that does not count as traffic.
    pub fn try_follow(&mut self, now: Mono) -> bool {
        let is_busy = self.arrivals[0].is_some_and(|oldest| now.since(oldest) < self.window * BUSY_WINDOWS);
        if is_busy && now >= self.paused_until {
            self.wait.get_or_insert(Wait { until: now + self.window, messages: 0 });
        }
        self.wait.is_some()
    }

    /// Notes that the open batch closes, and learns whether its wait has paid.
    ///
    /// One program may send through many connections in turn, and wait for each acknowledgement. That looks like a busy
    /// site, except that nobody ever joins a wait.
    pub fn note_close(&mut self, now: Mono) {
        self.closed_at = now;
        match self.wait {
            Some(Wait { messages: 2.., .. }) => self.futile_waits = 0,
            Some(Wait { until, messages: 1 }) if until <= now => {
                self.futile_waits = (self.futile_waits + 1).min(PAUSE_DOUBLINGS_MAX);
                if self.futile_waits > 1 {
                    self.paused_until = now + self.window * (1 << self.futile_waits);
                }
            }
            _ => {}
        }
    }

    /// Returns whether the closing batch had a wait, and so has replies that depend on it.
    pub fn end_wait(&mut self) -> bool {
        self.bursts.clear();
        self.wait.take().is_some()
    }

    pub fn note_persisted(&mut self, now: Mono) {
        self.sync_time = now.since(self.closed_at).min(SYNC_TIME_MAX);
    }

    /// Joins the wait, or begins one if others are likely to come. Returns its end.
    fn add_occasional(&mut self, now: Mono) -> Option<Mono> {
        self.try_follow(now);
        if let Some(wait) = &mut self.wait {
            wait.messages += 1;
        }
        self.arrivals.copy_within(1.., 0);
        self.arrivals[BUSY_MESSAGES - 1] = Some(now);
        self.deadline()
    }

    fn is_active(&self, now: Mono, key: PublisherKey) -> bool {
        self.active_until.get(&key).is_some_and(|until| now < *until)
    }

    fn mark_active(&mut self, now: Mono, key: PublisherKey, sync_at: Mono) {
        if self.active_until.len() >= self.prune_at {
            self.active_until.retain(|_, until| now < *until);
            self.prune_at = PRUNE_AT_MIN.max(2 * self.active_until.len());
            self.active_until.shrink_to(self.prune_at);
        }
        self.active_until.insert(key, sync_at.max(now) + self.sync_time + BACK_TO_BACK);
    }
}
