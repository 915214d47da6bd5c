//! The warnings about refusals that go on: a limit that keeps clients out, and a user whose readings are denied.
//!
//! They have their own state, since other clients can push a row out of the list of refusals.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_auth::{Denial, Identity, SharedLimit};
use gatewayd_base::message::is_reserved;
use gatewayd_base::time::{Mono, Now};
use gatewayd_base::topic::matches_text;
use gatewayd_config::SiteConfig;
use gatewayd_documents::Problem;
use gatewayd_ingest::DATABASE_TOPICS;

use super::View;
use crate::{Gateway, ProblemKind, Refusal};

/// Refusals are a warning once they span this time. It is also the shortest pause that ends the warning.
const LASTING: Duration = Duration::from_mins(30);
/// Refusals within this time are one burst, such as a client's retries.
const BURST: Duration = Duration::from_mins(10);
/// Two mishaps that are far apart do not yet show that refusals go on.
const BURSTS_MIN: u32 = 3;
/// A device that reports once a day still has a streak.
const PAUSE_MAX: Duration = Duration::from_hours(26);
/// Further users are followed when the streaks of others have ended.
const USERS_MAX: usize = 256;

/// Refusals with one cause.
#[derive(Clone, Copy, Debug)]
struct Streak {
    first: Mono,
    last: Mono,
    burst_began: Mono,
    bursts: u32,
    longest_pause: Duration,
    count: u64,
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

    fn is_lasting(&self) -> bool {
        self.bursts >= BURSTS_MIN && self.last.since(self.first) >= LASTING
    }

    /// The wait follows the client's own pace, so that the warning of an hourly sensor does not come and go.
    fn is_over(&self, now: Mono) -> bool {
        let wait =
            if self.is_lasting() { (2 * self.longest_pause).clamp(LASTING, PAUSE_MAX) } else { PAUSE_MAX };
        now.since(self.last) > wait
    }
}

/// The denied readings of one user, with the client and the topic of the last.
#[derive(Debug)]
struct DeniedReadings {
    streak: Streak,
    client: Box<str>,
    topic: Box<str>,
}

#[derive(Debug, Default)]
pub(crate) struct LastingRefusals {
    limits: BTreeMap<SharedLimit, Streak>,
    users: BTreeMap<Box<str>, DeniedReadings>,
    stored_filters: Vec<String>,
    sessions_max: u64,
    queues_max: u64,
}

impl LastingRefusals {
    pub fn configure(&mut self, config: &SiteConfig) {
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

    pub(super) fn is_stored(&self, topic: &str) -> bool {
        !is_reserved(topic) && self.stored_filters.iter().any(|filter| matches_text(filter, topic))
    }
}

impl View<'_> {
    pub(super) fn refusal_problems(&self, now: Now) -> Vec<Problem> {
        let LastingRefusals { limits, users, .. } = &self.insight.lasting_refusals;
        let mut problems = Vec::new();
        for (limit, streak) in limits {
            if streak.is_lasting() && self.still_refuses(now.mono, *limit, streak) {
                let (about, advice) = key_and_advice(*limit);
                let what = format!("{}: clients were refused {} times", limit_text(*limit), streak.count);
                let advice = format!("{advice}; gatewayd client errors lists the refused clients");
                problems.push(ProblemKind::ClientsRefused.about(about, what, &advice));
            }
        }

        for (user, denied @ DeniedReadings { streak, topic, .. }) in users {
            if streak.is_lasting() && self.still_denies(now.mono, user, denied) {
                let what = format!(
                    "the ACL has denied {} readings of user {user}, the last on {topic}",
                    streak.count
                );
                let advice = "they are not stored: allow the topic in auth.acl_file and reload, or correct the device's topic";
                problems.push(ProblemKind::ReadingsDenied.about(user, what, advice));
            }
        }
        problems
    }

    /// Room alone ends nothing, since a full gateway has some for a moment whenever a client leaves.
    fn still_refuses(&self, now: Mono, limit: SharedLimit, streak: &Streak) -> bool {
        let refusals = &self.insight.lasting_refusals;
        let is_full = || match limit {
            SharedLimit::Connections => self.connections.len() >= self.policy.connections_max,
            SharedLimit::Sessions => self.broker.status().sessions as u64 >= refusals.sessions_max,
            SharedLimit::Queues => self.broker.status().named_queues as u64 >= refusals.queues_max,
            // Only the driver knows this limit.
            SharedLimit::OpenFiles => false,
        };
        !streak.is_over(now) && (now.since(streak.last) <= BURST || is_full())
    }

    fn still_denies(&self, now: Mono, user: &str, denied: &DeniedReadings) -> bool {
        let client = Identity { username: Some(user), client_identifier: &denied.client };
        !denied.streak.is_over(now)
            && self.insight.lasting_refusals.is_stored(&denied.topic)
            && self.acl.is_some_and(|acl| !acl.may_publish(client, &denied.topic))
    }
}

impl Gateway {
    /// Forgets the streaks whose cause has ended, so that a later refusal begins a new one.
    pub(crate) fn forget_ended_refusals(&mut self, now: Mono) {
        let mut limits = std::mem::take(&mut self.insight.lasting_refusals.limits);
        limits.retain(|limit, streak| self.view().still_refuses(now, *limit, streak));
        self.insight.lasting_refusals.limits = limits;

        let mut users = std::mem::take(&mut self.insight.lasting_refusals.users);
        users.retain(|user, denied| self.view().still_denies(now, user, denied));
        self.insight.lasting_refusals.users = users;
    }
}

pub(super) const fn limit_text(limit: SharedLimit) -> &'static str {
    match limit {
        SharedLimit::Connections => Refusal::ConnectionsMax.text(),
        SharedLimit::OpenFiles => Refusal::Descriptors.text(),
        SharedLimit::Sessions => "limits.sessions_max is reached",
        SharedLimit::Queues => "limits.queues_max is reached",
    }
}

const fn key_and_advice(limit: SharedLimit) -> (&'static str, &'static str) {
    match limit {
        SharedLimit::Connections => (
            "limits.connections_max",
            "look for leaked connections with gatewayd client ls, or raise the limit",
        ),
        SharedLimit::OpenFiles => ("open_files", "raise LimitNOFILE of the service, and restart it"),
        SharedLimit::Sessions => (
            "limits.sessions_max",
            "remove leftover sessions (gatewayd session ls) and give each device a fixed client identifier, or raise the limit",
        ),
        SharedLimit::Queues => {
            ("limits.queues_max", "remove leftover queues (gatewayd queue ls), or raise the limit")
        }
    }
}
