//! The warnings about refusals that go on: a limit that keeps clients out, a user whose readings are denied, and a
//! writer whose writes are refused.
//!
//! They have their own state, since other clients can push a row out of the list of refusals.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_auth::{Denial, SharedLimit, WriteFault};
use gatewayd_base::message::is_reserved;
use gatewayd_base::time::Mono;
use gatewayd_base::topic::matches_text;
use gatewayd_config::Config;
use gatewayd_ingest::DATABASE_TOPICS;

use crate::connections::refusal::Refusal;

/// Refusals are a warning once they span this time. It is also the shortest pause that ends the warning.
const LASTING: Duration = Duration::from_mins(30);
/// Refusals within this time are one burst, such as a client's retries.
pub(crate) const BURST: Duration = Duration::from_mins(10);
/// Two mishaps that are far apart do not yet show that refusals go on.
const BURSTS_MIN: u32 = 3;
/// A device that reports once a day still has a streak.
const PAUSE_MAX: Duration = Duration::from_hours(26);
/// Further users are followed when the streaks of others have ended.
const USERS_MAX: usize = 256;
/// The streaks of refused writes in all, and of one user, who must not leave the others none.
const WRITES_MAX: usize = 256;
const WRITES_PER_USER_MAX: usize = 32;

/// Refusals with one cause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Streak {
    first: Mono,
    pub(crate) last: Mono,
    burst_began: Mono,
    bursts: u32,
    longest_pause: Duration,
    pub(crate) count: u64,
}

impl Streak {
    const fn new(now: Mono) -> Self {
        Self { first: now, last: now, burst_began: now, bursts: 1, longest_pause: Duration::ZERO, count: 0 }
    }

    fn extend(&mut self, now: Mono, count: u64) {
        if self.is_over(now) {
            *self = Self::new(now);
        }
        if now.since(self.burst_began) >= BURST {
            self.burst_began = now;
            self.bursts = self.bursts.saturating_add(1);
        }
        self.longest_pause = self.longest_pause.max(now.since(self.last));
        self.last = now;
        self.count += count;
    }

    pub(crate) fn is_lasting(&self) -> bool {
        self.bursts >= BURSTS_MIN && self.last.since(self.first) >= LASTING
    }

    /// The wait follows the client's own pace, so that the warning of an hourly sensor does not come and go.
    pub(crate) fn is_over(&self, now: Mono) -> bool {
        let wait =
            if self.is_lasting() { (2 * self.longest_pause).clamp(LASTING, PAUSE_MAX) } else { PAUSE_MAX };
        now.since(self.last) > wait
    }
}

/// The denied readings of one user, with the client and the topic of the last.
#[derive(Debug)]
pub(crate) struct DeniedReadings {
    pub(crate) streak: Streak,
    pub(crate) client: Box<str>,
    pub(crate) topic: Box<str>,
}

/// What the refused writes of one streak have in common. Different mistakes do not add up.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct WriteCause {
    pub(crate) user: Option<Box<str>>,
    pub(crate) protocol: Box<str>,
    pub(crate) fault: WriteFault,
    /// The database or collection, if the write names one.
    pub(crate) target: Box<str>,
}

#[derive(Debug)]
pub(crate) struct RefusedWrites {
    pub(crate) streak: Streak,
    /// The last denial, if the ACL can tell whether its topic is still denied.
    pub(crate) denial: Option<Denial>,
}

#[derive(Debug, Default)]
pub(crate) struct LastingRefusals {
    pub(crate) limits: BTreeMap<SharedLimit, Streak>,
    pub(crate) users: BTreeMap<Box<str>, DeniedReadings>,
    pub(crate) writes: BTreeMap<WriteCause, RefusedWrites>,
    stored_filters: Vec<String>,
    /// There is a password file.
    has_users: bool,
    pub(crate) sessions_max: u64,
    pub(crate) queues_max: u64,
}

impl LastingRefusals {
    pub fn configure(&mut self, config: &Config, has_users: bool) {
        self.has_users = has_users;
        let of_routes =
            config.routes.iter().flat_map(|route| &route.filters).map(|filter| filter.plain.clone());
        self.stored_filters = of_routes.chain([format!("{DATABASE_TOPICS}+")]).collect();
        self.sessions_max = config.limits.sessions_max.into();
        self.queues_max = config.limits.queues_max.into();
    }

    pub(super) fn note_limit(&mut self, now: Mono, limit: SharedLimit) {
        self.limits.entry(limit).or_insert_with(|| Streak::new(now)).extend(now, 1);
    }

    /// Anonymous clients do not count, since anybody could then page the operator.
    pub(super) fn note_publish(&mut self, now: Mono, denial: &Denial, count: u64) {
        let Some(user) = denial.user_name.as_ref().filter(|_| self.is_stored(&denial.what)) else { return };
        let mut streak = match self.users.get(user) {
            Some(known) => known.streak,
            None if self.users.len() < USERS_MAX => Streak::new(now),
            None => return,
        };
        streak.extend(now, count);
        let denied =
            DeniedReadings { streak, client: denial.client_identifier.clone(), topic: denial.what.clone() };
        self.users.insert(user.clone(), denied);
    }

    /// Where there are logins, a writer without one does not count, since anybody could then page the operator. Nor does
    /// it ever count that the ACL keeps such a writer out.
    pub(super) fn note_write(&mut self, now: Mono, cause: WriteCause, count: u64, denial: Option<&Denial>) {
        let is_stranger = cause.user.is_none() && (self.has_users || cause.fault == WriteFault::Denied);
        if is_stranger || cause.fault == WriteFault::Unavailable {
            return;
        }
        if !self.writes.contains_key(&cause) {
            self.writes.retain(|_, writes| !writes.streak.is_over(now));
            self.make_room_for(&cause);
        }
        let new = || RefusedWrites { streak: Streak::new(now), denial: None };
        let writes = self.writes.entry(cause).or_insert_with(new);
        writes.streak.extend(now, count);
        writes.denial = denial.cloned();
    }

    /// At a bound, the streak with the fewest refusals gives way, so that single mistakes hide no writer that goes on.
    fn make_room_for(&mut self, new: &WriteCause) {
        let is_own_full =
            self.writes.keys().filter(|cause| cause.user == new.user).count() >= WRITES_PER_USER_MAX;
        if is_own_full || self.writes.len() >= WRITES_MAX {
            let candidates = self.writes.iter().filter(|(cause, _)| !is_own_full || cause.user == new.user);
            let least = candidates.min_by_key(|(_, RefusedWrites { streak, .. })| {
                (streak.is_lasting(), streak.count, streak.last)
            });
            if let Some(cause) = least.map(|(cause, _)| cause.clone()) {
                self.writes.remove(&cause);
            }
        }
    }

    pub(crate) fn is_stored(&self, topic: &str) -> bool {
        !is_reserved(topic) && self.stored_filters.iter().any(|filter| matches_text(filter, topic))
    }
}

pub(crate) const fn limit_text(limit: SharedLimit) -> &'static str {
    match limit {
        SharedLimit::Connections => Refusal::ConnectionsMax.text(),
        SharedLimit::OpenFiles => Refusal::Descriptors.text(),
        SharedLimit::Sessions => "limits.sessions_max is reached",
        SharedLimit::Queues => "limits.queues_max is reached",
    }
}
