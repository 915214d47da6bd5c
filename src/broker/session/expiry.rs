//! Sessions whose client stays away too long end, and their messages get a loss receipt.

use std::time::Duration;

use gatewayd_base::limits;
use gatewayd_base::time::Mono;
use gatewayd_base::time::timeline::Timeline;

use super::SessionContext;
use crate::ledger::Urgency;
use crate::queue::{Ending, Queue};
use crate::terms::policy::Policy;
use crate::terms::queue::QueueIndex;
use crate::terms::subscription::EXPIRY_NEVER;

/// After a start, no session expires before this time or its own expiry has passed, whichever is shorter. The
/// note that a client is connected is written lazily, so a power cut may have lost it.
const EXPIRY_GRACE: Duration = Duration::from_mins(10);

/// Sessions are looked over for expiry at most this often.
const EXPIRY_PRECISION: Duration = Duration::from_secs(1);

/// How long a session waits for its client: what it asked for, or less where the operator says so.
fn expiry_of(policy: &Policy, queue: &Queue) -> Option<Duration> {
    let asked = match queue.session()?.expiry_s {
        EXPIRY_NEVER => None,
        seconds => Some(Duration::from_secs(u64::from(seconds))),
    };
    asked.into_iter().chain(policy.session_expiry_max).min()
}

/// How much longer a session waits for its client; `None` while it is connected, or for ever.
pub(crate) fn time_left(now: Mono, timeline: &Timeline, policy: &Policy, queue: &Queue) -> Option<Duration> {
    let detached = queue.session().filter(|_| !queue.has_ended())?.detached?;
    let expiry = expiry_of(policy, queue)?;
    // The power cut may have come before the note that the client had come back.
    let grace = if timeline.is_present(detached) { Duration::ZERO } else { expiry.min(EXPIRY_GRACE) };
    let left = expiry.saturating_sub(timeline.elapsed(detached, now));
    Some(left.max(grace.saturating_sub(now.since(timeline.began()))))
}

impl SessionContext<'_> {
    pub fn expiry_of(&self, index: QueueIndex) -> Option<Duration> {
        expiry_of(self.context.policy, self.queues.live(index)?)
    }

    /// Notes that a session may expire after this time.
    pub fn expire_in(&mut self, left: Duration) {
        let at = self.context.now.mono + left + EXPIRY_PRECISION;
        self.sessions.expiry_at = Some(self.sessions.expiry_at.map_or(at, |old| old.min(at)));
    }

    /// Ends the sessions that were away too long, and finds when to look again.
    pub fn expire_sessions(&mut self) {
        self.sessions.expiry_at = None;
        let end = self.context.counters.work() + limits::STEP_WORK;
        for index in self.queues.durable.values().copied().collect::<Vec<_>>() {
            if self.context.counters.work() > end {
                self.sessions.expiry_at = Some(Mono::ZERO);
                return;
            }
            match self.time_left(index) {
                Some(Duration::ZERO) => self.expire(index),
                Some(left) => self.expire_in(left),
                None => {}
            }
        }
    }

    /// The timer is coarse, so a session is looked at when its client asks for it. [MQTT-3.1.2-23]
    pub fn expire_if_due(&mut self, name: &str) {
        if let Some(index) = self.queues.sessions.get(name).copied()
            && self.time_left(index) == Some(Duration::ZERO)
        {
            self.expire(index);
        }
    }

    fn time_left(&self, index: QueueIndex) -> Option<Duration> {
        let context = &self.context;
        time_left(context.now.mono, &context.ages.timeline, context.policy, self.queues.live(index)?)
    }

    /// Ends the sessions that the start found and that do not outlive a connection.
    pub fn end_unkept_sessions(&mut self) {
        let unkept = |index: &QueueIndex| {
            self.queues
                .get(*index)
                .filter(|queue| !queue.has_ended())
                .and_then(Queue::session)
                .is_some_and(|session| session.expiry_s == 0)
        };
        for index in self.queues.durable.values().copied().filter(unkept).collect::<Vec<_>>() {
            self.end(index, Ending::Discarded, Urgency::Lazy(Duration::from_secs(1)));
        }
    }

    fn expire(&mut self, index: QueueIndex) {
        self.end(index, Ending::Expired, Urgency::Lazy(Duration::from_secs(1)));
    }
}
