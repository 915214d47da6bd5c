//! The problems about refusals that go on.

use std::collections::BTreeMap;

use gatewayd_auth::{Identity, SharedLimit, WriteFault};
use gatewayd_base::time::{Mono, Now};
use gatewayd_documents::Problem;

use crate::insight::denied_inbound::DeniedInbound;
use crate::insight::lasting_refusals::{
    BURST, DeniedReadings, LastingRefusals, RefusedWrites, Streak, WriteCause, limit_text,
};
use crate::terms::ProblemKind;
use crate::view::View;

/// What a problem is about if its writer has no user name.
const ANONYMOUS: &str = "anonymous";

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
        problems.extend(self.write_problems(now.mono));
        problems.extend(self.policy_problems(now.mono));
        problems.extend(self.inbound_problems());
        problems
    }

    /// A problem for each user whose writes keep being refused.
    fn write_problems(&self, now: Mono) -> impl Iterator<Item = Problem> {
        let mut users: BTreeMap<&str, BTreeMap<(WriteFault, &str), u64>> = BTreeMap::new();
        for (cause, writes) in &self.insight.lasting_refusals.writes {
            if cause.fault != WriteFault::RetentionPolicy && self.keeps_refusing(now, writes) {
                let counts = users.entry(cause.user.as_deref().unwrap_or(ANONYMOUS)).or_default();
                *counts.entry((cause.fault, &cause.protocol)).or_default() += writes.streak.count;
            }
        }

        users.into_iter().map(|(user, counts)| {
            let (mut parts, mut steps) = (Vec::new(), Vec::new());
            for ((fault, protocol), count) in counts {
                let (reason, step) = reason_and_advice(fault);
                parts.push(format!("{count} over {protocol} {reason}"));
                steps.push(step);
            }
            steps.dedup();
            let what = format!("writes of user {user} keep being refused: {}", parts.join(", "));
            let advice =
                format!("gatewayd client errors names the client and the reason; {}", steps.join("; "));
            ProblemKind::WritesRefused.about(user, what, &advice)
        })
    }

    fn keeps_refusing(&self, now: Mono, RefusedWrites { streak, denial }: &RefusedWrites) -> bool {
        let is_still_denied = denial.as_ref().is_none_or(|denial| {
            let client = Identity {
                username: denial.user_name.as_deref(),
                client_identifier: &denial.client_identifier,
            };
            self.acl.is_some_and(|acl| {
                !acl.may_publish(client, &denial.what) && !acl.has_deny_for(client, &denial.what)
            })
        });
        streak.is_lasting() && !streak.is_over(now) && is_still_denied
    }

    /// A problem for each database that refuses points for their retention policy. It shows from the first refusal
    /// on, since the points were sound and Telegraf drops them. A single refusal has ended before the alarm is due.
    fn policy_problems(&self, now: Mono) -> impl Iterator<Item = Problem> {
        let mut databases: BTreeMap<&str, u64> = BTreeMap::new();
        for (WriteCause { fault, target, .. }, writes) in &self.insight.lasting_refusals.writes {
            let is_shown = now.since(writes.streak.last) <= BURST || self.keeps_refusing(now, writes);
            if *fault == WriteFault::RetentionPolicy && is_shown {
                *databases.entry(target).or_default() += writes.streak.count;
            }
        }

        databases.into_iter().map(|(database, count)| {
            let what = format!(
                "database {database} has refused points of {count} writes, because their measurement has another retention policy"
            );
            ProblemKind::PolicyConflict.about(database, what, reason_and_advice(WriteFault::RetentionPolicy).1)
        })
    }

    /// A problem for each bridge or uplink with inbound filters that the ACL denies.
    fn inbound_problems(&self) -> impl Iterator<Item = Problem> {
        self.insight.denied_inbound.chunk_by(|one, other| one.user == other.user).map(|filters| {
            let user = &filters[0].user;
            let what = format!(
                "{user} has an inbound filter whose messages are all discarded, because the ACL denies them"
            );
            let steps: Vec<_> = filters.iter().map(DeniedInbound::advice).collect();
            ProblemKind::InboundDenied.about(
                user,
                what,
                &format!("{}; then run gatewayd reload", steps.join("; ")),
            )
        })
    }

    /// Room alone ends nothing, since a full gateway has some for a moment whenever a client leaves.
    pub(crate) fn still_refuses(&self, now: Mono, limit: SharedLimit, streak: &Streak) -> bool {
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

    pub(crate) fn still_denies(&self, now: Mono, user: &str, denied: &DeniedReadings) -> bool {
        let client = Identity { username: Some(user), client_identifier: &denied.client };
        !denied.streak.is_over(now)
            && self.insight.lasting_refusals.is_stored(&denied.topic)
            && self.acl.is_some_and(|acl| !acl.may_publish(client, &denied.topic))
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

/// The reason as it follows a number of writes, and the remedy.
const fn reason_and_advice(fault: WriteFault) -> (&'static str, &'static str) {
    match fault {
        WriteFault::Denied => {
            ("were denied", "allow them in auth.acl_file and reload, or correct the writer")
        }
        WriteFault::TooLarge => ("were too large", "send less at once, or raise limits.message_bytes_max"),
        WriteFault::Invalid => {
            ("were invalid", "correct the writer, or declare the queue or exchange that it names")
        }
        WriteFault::TooOld => (
            "had points older than the retention",
            "correct the writer's clock or precision, or raise the collection's retention",
        ),
        WriteFault::RetentionPolicy => (
            "named a second retention policy",
            "give all writers of a measurement the same policy (rp=, or retention_policy in Telegraf), or give one of them \
             another database; gatewayd client errors names the writer, the measurement and its policy",
        ),
        WriteFault::TooManyCollections => (
            "would have made too many collections",
            "add a table [collection.NAME] for the database, and reload",
        ),
        WriteFault::QueueTooSmall => ("were larger than their queue", "raise that queue's limit in bytes"),
        WriteFault::Command => (
            "were commands that a set-point does not take",
            "correct the command, or the set-point's users and limits; each result has the exact reason",
        ),
        WriteFault::Unavailable => ("came when there was no room", "send them again"),
    }
}
