//! The state machine of a trial configuration, which reverts unless it is confirmed.
//!
//! ```text
//! probing ──> running <──> working ──> confirmed
//!    └> rejected  └───────────┴──────> reverted
//! ```
//!
//! `plan` decides which changes run during the trial, `baseline` judges whether they work, and `staging` installs the
//! files. The driver probes and applies the settings, and reports each step here. A start reads only the installed
//! files, so a restart reverts without any help; the memo of this module only tells the operator so.

mod baseline;
mod inputs;
mod plan;
mod staging;

use std::time::Duration;

use gatewayd_base::text::shortened;
use gatewayd_base::time::{Mono, Now};
use gatewayd_base::units::show_duration;
use gatewayd_broker::MemoGroup;
use gatewayd_documents::{ConfigurationStatus, Document, TrialStatus, UplinkTest};
use gatewayd_uplink::UplinkControl;

use crate::services::{Service, Setup};
use crate::{Gateway, Ticket};
use baseline::Baseline;
pub use inputs::Inputs;
pub use plan::Plan;
pub use staging::{Change, ChangeKind, FileSystem, Manifest, StagedSource, Staging};

const MEMO: u64 = MemoGroup::Trial.memo(0);

/// These bound the memo, and what a site's report has to carry.
const TEXT_CHARS_MAX: usize = 500;
const LIST_LENGTH_MAX: usize = 20;

/// Where a trial stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// The changed uplinks are being tested on connections of their own. Nothing is applied yet.
    Probing,
    Running,
    /// All that worked before has worked again for the settling time.
    Working,
    Confirmed,
    /// It ended before anything was applied.
    Rejected,
    Reverted,
}

impl State {
    const NAMES: [(Self, &str); 6] = [
        (Self::Probing, "probing"),
        (Self::Running, "running"),
        (Self::Working, "working"),
        (Self::Confirmed, "confirmed"),
        (Self::Rejected, "rejected"),
        (Self::Reverted, "reverted"),
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    /// A state that only another version knows counts as reverted.
    #[must_use]
    pub fn of(trial: &TrialStatus) -> Self {
        Self::NAMES.iter().find(|(_, name)| *name == trial.state).map_or(Self::Reverted, |(state, _)| *state)
    }

    #[must_use]
    pub const fn is_under_way(self) -> bool {
        matches!(self, Self::Probing | Self::Running | Self::Working)
    }
}

/// What the operator has asked for.
#[derive(Clone, Debug)]
pub struct Request {
    /// The identifier in the [`Manifest`].
    pub id: String,
    /// The time to confirm.
    pub timeout: Duration,
    /// For how long everything must work without a break.
    pub settle: Duration,
}

/// The hash of the confirmed configuration, and the present or last trial.
#[derive(Debug, Default)]
pub struct Trials {
    hash: String,
    last: Option<TrialStatus>,
    active: Option<Active>,
}

#[derive(Debug)]
struct Active {
    request: Request,
    deadline: Mono,
    /// `None` while probing.
    baseline: Option<Baseline>,
    works_since: Option<Mono>,
    /// The last complaint. A link that keeps failing may happen to be up at the deadline.
    last_fault: Option<String>,
}

impl Service for Trials {
    fn new(setup: &mut Setup<'_>) -> Self {
        let last = setup.broker.memos(MEMO..=MEMO).find_map(|(_, json)| serde_json::from_slice(json).ok());
        Self { last, ..Self::default() }
    }
}

impl Trials {
    #[must_use]
    pub fn status(&self, now: Now) -> ConfigurationStatus {
        let reverts_in_s = self.active.as_ref().map(|active| active.deadline.since(now.mono).as_secs());
        let trial = self.last.clone().map(|last| TrialStatus { reverts_in_s, ..last });
        ConfigurationStatus { hash: self.hash.clone(), trial }
    }
}

/// The steps of a trial. It is a trait so that the library, which offers [`Gateway`], does not gain these calls.
pub trait TrialControl {
    fn configuration_status(&self, now: Now) -> ConfigurationStatus;

    /// Takes the hash of the settings of a start, a reload or a confirmation.
    fn set_configuration_hash(&mut self, hash: String);

    /// At a start, closes the trial that the last run has left. `installed` is [`Staging::committed_id`].
    fn recover_trial(&mut self, now: Now, installed: Option<&str>);

    /// Begins a trial of the candidate with this hash. The driver then probes [`Plan::probed`].
    fn begin_trial(&mut self, now: Now, request: Request, plan: &Plan, hash: String, changed: Vec<String>);

    /// Takes the results of the probes, in the plan's order. The driver then applies [`Plan::interim`].
    ///
    /// # Errors
    /// Why the driver has to end the trial instead.
    fn trial_probed(&mut self, now: Now, plan: &Plan, tests: &[UplinkTest]) -> Result<(), String>;

    /// The interim settings are in force.
    fn trial_applied(&mut self, now: Now, plan: &Plan);

    /// Looks at what works. The driver calls it at least once a second until the trial ends.
    ///
    /// # Errors
    /// The time is over, and the driver has to restore the old settings and end the trial for this reason.
    fn review_trial(&mut self, now: Now) -> Result<(), String>;

    /// The old settings are in force again, or still.
    fn abort_trial(&mut self, now: Now, plan: &Plan, reason: &str) -> Ticket;

    /// The candidate is installed, and all of it is in force. That counts even if the time ran out a moment before.
    fn confirm_trial(&mut self, now: Now) -> Ticket;
}

impl TrialControl for Gateway {
    fn configuration_status(&self, now: Now) -> ConfigurationStatus {
        self.services.trial.status(now)
    }

    fn set_configuration_hash(&mut self, hash: String) {
        self.services.trial.hash = hash;
    }

    fn recover_trial(&mut self, now: Now, installed: Option<&str>) {
        let Some(last) = &self.services.trial.last else { return };
        if installed == Some(&last.id) && State::of(last) != State::Confirmed {
            self.confirm_trial(now);
        } else if State::of(last).is_under_way() {
            self.end_trial(
                now,
                State::Reverted,
                Some("the gateway restarted before the trial was confirmed"),
            );
        }
    }

    fn begin_trial(&mut self, now: Now, request: Request, plan: &Plan, hash: String, changed: Vec<String>) {
        self.services.setpoints.polls_on_trial.clone_from(&plan.changed_polls);
        self.services.setpoints.drivers_on_trial.clone_from(&plan.changed_drivers);
        let trials = &mut self.services.trial;
        debug_assert!(trials.active.is_none(), "the driver runs one trial at a time");
        trials.last = Some(TrialStatus {
            id: request.id.clone(),
            state: State::Probing.name().to_owned(),
            hash,
            started_ms: now.wall.0,
            changed: bounded(changed),
            deferred: bounded(plan.deferred.clone()),
            ..TrialStatus::default()
        });
        let deadline = now.mono + request.timeout;
        trials.active =
            Some(Active { request, deadline, baseline: None, works_since: None, last_fault: None });
        self.save_trial(now);
    }

    fn trial_probed(&mut self, now: Now, plan: &Plan, tests: &[UplinkTest]) -> Result<(), String> {
        let baseline = Baseline::take(self.view(), now);
        let mut warnings = Vec::new();
        for (uplink, test) in plan.probed.iter().zip(tests) {
            let Some(error) = &test.error else { continue };
            // The steps of a URL end with its first failure, and one URL is enough to get through.
            let has_good_url = test.steps.iter().filter(|step| !step.ok).count() < uplink.urls.len();
            if has_good_url {
                warnings.push(format!("uplink {} fails at one of its URLs: {error}", uplink.name));
            } else if baseline.was_down(&uplink.name) && plan.unchanged_links.contains(&uplink.name) {
                // An outage excuses no new address or login: a wrong one would outlast it.
                warnings.push(format!("uplink {} did not work before and still fails: {error}", uplink.name));
            } else {
                return Err(format!("uplink {}: {error}", uplink.name));
            }
        }
        if let Trials { last: Some(last), active: Some(active), .. } = &mut self.services.trial {
            last.warnings = bounded(warnings);
            active.baseline = Some(baseline);
        }
        Ok(())
    }

    fn trial_applied(&mut self, now: Now, plan: &Plan) {
        self.reconnect_tried_uplinks(now, plan);
        self.with_baseline(|baseline, gateway| baseline.note_applied(gateway.view(), now, &plan.reconnected));
        if let Some(last) = &mut self.services.trial.last {
            State::Running.name().clone_into(&mut last.state);
        }
    }

    fn review_trial(&mut self, now: Now) -> Result<(), String> {
        let faults = self.with_baseline(|baseline, gateway| baseline.faults(gateway.view(), now));
        let (Some(faults), Trials { last: Some(last), active: Some(active), .. }) =
            (faults, &mut self.services.trial)
        else {
            return Ok(());
        };

        if faults.is_empty() {
            active.works_since.get_or_insert(now.mono);
        } else {
            active.works_since = None;
            active.last_fault = Some(faults.join("; "));
        }
        let has_settled = active.works_since.is_some_and(|since| since + active.request.settle <= now.mono);
        let state = if has_settled { State::Working } else { State::Running };
        state.name().clone_into(&mut last.state);
        last.waiting_for = bounded(faults);

        if now.mono < active.deadline {
            return Ok(());
        }
        let late = format!("not confirmed within {}", show_duration(active.request.timeout));
        Err(match &active.last_fault {
            Some(fault) if !has_settled => format!("{late}: {fault}"),
            _ => late,
        })
    }

    fn abort_trial(&mut self, now: Now, plan: &Plan, reason: &str) -> Ticket {
        if self.services.trial.last.as_ref().map(State::of) == Some(State::Probing) {
            return self.end_trial(now, State::Rejected, Some(reason));
        }
        self.reconnect_tried_uplinks(now, plan);
        self.end_trial(now, State::Reverted, Some(reason))
    }

    fn confirm_trial(&mut self, now: Now) -> Ticket {
        self.end_trial(now, State::Confirmed, None)
    }
}

impl Gateway {
    /// An open connection proves nothing about new credentials, and new settings alone keep it if only a
    /// certificate's file has changed.
    fn reconnect_tried_uplinks(&mut self, now: Now, plan: &Plan) {
        self.with_uplinks(now, |uplinks, context| {
            plan.reconnected.iter().for_each(|name| uplinks.reconnect(context, name));
        });
    }

    /// Lends the baseline beside the gateway that holds it.
    fn with_baseline<T>(&mut self, call: impl FnOnce(&mut Baseline, &Self) -> T) -> Option<T> {
        let mut baseline = self.services.trial.active.as_mut()?.baseline.take()?;
        let result = call(&mut baseline, self);
        self.services.trial.active.as_mut()?.baseline = Some(baseline);
        Some(result)
    }

    fn end_trial(&mut self, now: Now, state: State, reason: Option<&str>) -> Ticket {
        self.services.trial.active = None;
        self.services.setpoints.polls_on_trial.clear();
        self.services.setpoints.drivers_on_trial.clear();
        if let Some(last) = &mut self.services.trial.last {
            state.name().clone_into(&mut last.state);
            last.reason = reason.map(|reason| shortened(reason, TEXT_CHARS_MAX).to_owned());
            last.waiting_for.clear();
        }
        self.save_trial(now)
    }

    fn save_trial(&mut self, now: Now) -> Ticket {
        self.with_services(now, |services, context| {
            let json = services.trial.last.as_ref().map(Document::to_json);
            context.broker.put_memo(now, MEMO, json.as_deref().map(str::as_bytes));
            context.commit()
        })
    }
}

fn bounded(mut texts: Vec<String>) -> Vec<String> {
    if texts.len() > LIST_LENGTH_MAX {
        let rest = texts.split_off(LIST_LENGTH_MAX);
        texts.push(format!("and {} more", rest.len()));
    }
    texts.iter().map(|text| shortened(text, TEXT_CHARS_MAX).to_owned()).collect()
}
