//! What worked just before a trial, and so has to work during it.
//!
//! Viewers and other sites see the texts that are made here, so these name no topic and quote no payload.

use std::collections::BTreeSet;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Now;
use gatewayd_documents::{Problem, UplinkStatus};

use super::Inputs;
use crate::{ProblemKind, View};

/// The problems that interim settings can cause, beside those that the states of uplinks, polls and drivers show.
const WATCHED_PROBLEMS: &[ProblemKind] = &[
    ProblemKind::UplinkUnrouted,
    ProblemKind::DownlinkRejecting,
    ProblemKind::ReportRefused,
    ProblemKind::ListenerClosed,
    ProblemKind::CertificateEnded,
    ProblemKind::RuleFault,
    ProblemKind::RuleStalled,
];

#[derive(Debug)]
pub(super) struct Baseline {
    uplinks: Vec<WatchedUplink>,
    inputs: Inputs,
    problems: Vec<Problem>,
    /// The connected users, each with whether the password file has it. Once the settings are applied, only those
    /// whom that has disconnected and who have not come back.
    users: Vec<(String, bool)>,
}

#[derive(Debug)]
struct WatchedUplink {
    before: UplinkStatus,
    /// Its counts when the trial closed its connection, if it did.
    at_reconnect: Option<UplinkStatus>,
    /// Its failed connections at the last look.
    failures: u64,
}

impl Baseline {
    pub fn take(view: View<'_>, now: Now) -> Self {
        let watched = |before| WatchedUplink { failures: failures(&before), before, at_reconnect: None };
        let user = |name: &str| (name.to_owned(), has_password(view, name));
        Self {
            uplinks: view.uplink_status(now).into_iter().map(watched).collect(),
            inputs: inputs(view, now),
            problems: view.problems(now),
            users: connected_users(view).into_iter().map(user).collect(),
        }
    }

    /// True for an uplink whose far end was out of reach already. A new one has no such excuse.
    pub fn was_down(&self, name: &str) -> bool {
        self.uplinks.iter().any(|uplink| uplink.before.name == name && uplink.before.state == "down")
    }

    pub fn note_applied(&mut self, view: View<'_>, now: Now, reconnected: &[String]) {
        for status in view.uplink_status(now).iter().filter(|status| reconnected.contains(&status.name)) {
            if let Some(uplink) = self.uplinks.iter_mut().find(|uplink| uplink.before.name == status.name) {
                uplink.at_reconnect = Some(status.clone());
            }
        }
        // A user whom the candidate removes is meant to stay away.
        self.users.retain(|(name, had_password)| !had_password || has_password(view, name));
        self.forget_connected_users(view);
    }

    /// What worked before and does not work now, a sentence each.
    pub fn faults(&mut self, view: View<'_>, now: Now) -> Vec<String> {
        let mut faults = Vec::new();
        for status in view.uplink_status(now) {
            let watched = self.uplinks.iter_mut().find(|uplink| uplink.before.name == status.name);
            let fault = watched.and_then(|uplink| uplink.fault(&status));
            faults.extend(fault.map(|fault| format!("uplink {} {fault}", status.name)));
        }

        faults.extend(self.inputs.faults_of_candidate(&inputs(view, now)));

        for Problem { name, about, .. } in view.problems(now) {
            let is_watched = WATCHED_PROBLEMS.iter().any(|kind| kind.name() == name);
            if is_watched && !self.problems.iter().any(|old| old.name == name && old.about == about) {
                faults.push(format!("{about} has the new problem {name}"));
            }
        }

        self.forget_connected_users(view);
        faults.extend(self.users.iter().map(|(name, _)| format!("user {name} has not logged in again")));
        faults
    }

    fn forget_connected_users(&mut self, view: View<'_>) {
        if !self.users.is_empty() {
            let connected = connected_users(view);
            self.users.retain(|(name, _)| !connected.contains(name.as_str()));
        }
    }
}

impl WatchedUplink {
    fn fault(&mut self, status: &UplinkStatus) -> Option<String> {
        let has_failed = std::mem::replace(&mut self.failures, failures(status)) < self.failures;
        let before = &self.before;
        // One that was in the middle of connecting has not failed, so it counts as working.
        if !is_up(before) && before.state != "connecting" {
            return None;
        }

        let is_newly_refused = (before.returned == 0 && status.returned > 0)
            || (before.parked_waiting == 0 && status.parked_waiting > 0);
        let is_unmoved =
            |count: fn(&UplinkStatus) -> u64| self.at_reconnect.as_ref().map(count) == Some(count(status));
        let fault = match status.reason.as_deref() {
            Some(reason) if status.state == "down" => return Some(format!("is down: {reason}")),
            _ if !is_up(status) => return Some(format!("is {}", status.state)),
            _ if is_unmoved(|one| one.connections) => "has not connected again",
            _ if is_unmoved(|one| one.confirmed) && status.in_flight > 0 => {
                "has had no message confirmed yet"
            }
            _ if has_failed => "has lost its connection",
            _ if status.troubled && !before.troubled => "has new trouble with its remote server",
            _ if is_newly_refused => "has messages that its remote server does not accept",
            _ => return None,
        };
        Some(fault.to_owned())
    }
}

fn is_up(uplink: &UplinkStatus) -> bool {
    matches!(uplink.state.as_str(), "running" | "idle" | "throttled")
}

fn failures(uplink: &UplinkStatus) -> u64 {
    uplink.connect_failures.values().sum()
}

/// Leaves out the listeners, which a candidate may remove. One that cannot open is among the watched problems.
fn inputs(view: View<'_>, now: Now) -> Inputs {
    let (polls, drivers) = (view.services.buses.status(now.mono), view.services.drivers.status(now.mono));
    Inputs { listeners: Vec::new(), polls, drivers }
}

fn has_password(view: View<'_>, name: &str) -> bool {
    view.users.is_some_and(|users| users.entry(name).is_some())
}

fn connected_users(view: View<'_>) -> BTreeSet<&str> {
    let open = view.connections.joined().filter(|(_, endpoint)| !endpoint.ended);
    open.filter_map(|(_, endpoint)| endpoint.protocol.identity().username).collect_tree()
}
