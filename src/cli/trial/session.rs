//! The command's part of a trial: it stages the candidate, follows the gateway's trial, and installs the files.
//!
//! The command may run as root while the gateway does not, so nothing that the gateway says is ever written to a file.

use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::command::TrialApply;
use crate::printer::unreadable_answer;
use crate::target::Target;
use gatewayd_daemon::stop_signals::ignore_hangup;
use gatewayd_documents::{ReloadRefused, TrialResult, TrialStatus};
use gatewayd_gateway::trial::{Change, Manifest, Staging, State};
use gatewayd_host::client::{pause, refusal};
use gatewayd_host::display::printable;
use gatewayd_host::terminal::Exit;
use gatewayd_host::trial_files::{SystemFiles, lock, read_candidate, staging_of};
use gatewayd_http::routes::{Operation, Route};
use gatewayd_http::trial::TrialOperation;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why the command has failed, and its exit status.
pub(super) struct Failure(String, Exit);

impl Failure {
    fn new(why: impl Into<String>) -> Self {
        Self(why.into(), Exit::Failed)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::new(error.to_string())
    }
}

/// One run of the command.
pub(super) struct Session<'a> {
    target: &'a Target,
    config: Option<&'a Path>,
    staging: Staging,
    files: SystemFiles,
    progress: &'a mut dyn Write,
    /// What is known so far.
    result: TrialResult,
}

impl<'a> Session<'a> {
    pub fn new(target: &'a Target, config: Option<&'a Path>, progress: &'a mut dyn Write) -> Self {
        // The control socket has the gateway's group, however the gateway was started.
        let group = target.client.socket().and_then(|socket| socket.metadata().ok()).map(|found| found.gid());
        let files = SystemFiles { group };
        Self { target, config, staging: staging_of(config), files, progress, result: TrialResult::default() }
    }

    pub fn finish(mut self, done: Result<(), Failure>) -> (TrialResult, Exit) {
        let Err(Failure(why, exit)) = done else { return (self.result, Exit::Ok) };
        if ![State::Rejected, State::Reverted].iter().any(|state| state.name() == self.result.result) {
            let word = if exit == Exit::BadConfiguration { "invalid" } else { "failed" };
            word.clone_into(&mut self.result.result);
        }
        (TrialResult { error: Some(why), ..self.result }, exit)
    }

    pub fn apply(&mut self, apply: &TrialApply) -> Result<(), Failure> {
        ignore_hangup()?;
        let candidate = self.candidate(apply)?;
        let Some(id) = self.start_or_join(apply, &candidate)? else { return Ok(()) };

        let mut shown = Vec::new();
        loop {
            pause(POLL_INTERVAL);
            let _lock = lock(&self.staging)?;
            let trial = self.last_trial()?.filter(|trial| trial.id == id);
            let trial =
                trial.ok_or_else(|| Failure::new("the trial is gone; see `gatewayd trial status`"))?;
            self.result.result.clone_from(&trial.state);
            self.add_warnings(&trial.warnings);

            match State::of(&trial) {
                State::Probing | State::Running => {}
                State::Working if apply.confirms => return self.install(&id),
                State::Working | State::Confirmed => {
                    self.result.changed = true;
                    return Ok(());
                }
                State::Rejected | State::Reverted => {
                    self.clear();
                    return Err(Failure::new(trial.reason.unwrap_or_default()));
                }
            }
            // The terminal may be gone, which must not end the command.
            for fault in trial.waiting_for.iter().filter(|fault| !shown.contains(*fault)) {
                drop(writeln!(self.progress, "waiting: {}", printable(fault)));
            }
            shown = trial.waiting_for;
        }
    }

    pub fn confirm(&mut self, force: bool) -> Result<(), Failure> {
        ignore_hangup()?;
        let _lock = lock(&self.staging)?;
        self.finish_installation()?;
        let trial = self.last_trial()?;
        let trial =
            trial.ok_or_else(|| Failure::new("there is no trial; begin one with `gatewayd trial apply`"))?;
        self.result.result.clone_from(&trial.state);

        match State::of(&trial) {
            State::Working => self.install(&trial.id),
            State::Running if force => self.install(&trial.id),
            State::Confirmed => Ok(()),
            State::Probing => {
                Err(Failure::new("the candidate is still being probed; try again in a few seconds"))
            }
            State::Running => {
                let faults = trial.waiting_for.join("; ");
                let why = if faults.is_empty() { "the settling time is not over" } else { &faults };
                Err(Failure::new(format!("not confirmed: {why}; wait, or add --force")))
            }
            State::Rejected | State::Reverted => {
                self.clear();
                Err(Failure::new(trial.reason.unwrap_or_default()))
            }
        }
    }

    /// Any admin may revert. The staged files are removed too if the caller may do that.
    pub fn revert(&mut self) -> Result<(), Failure> {
        let lock = self.target.client.socket().and_then(|_| lock(&self.staging).ok());
        self.step(TrialOperation::Revert, &[])?;
        if lock.is_some() {
            self.finish_installation()?;
            self.clear();
        }
        if self.result.changed && self.result.result == State::Confirmed.name() {
            return Err(Failure::new("the candidate was installed already; apply the old files to go back"));
        }
        Ok(())
    }

    fn candidate(&self, apply: &TrialApply) -> Result<Vec<Change>, Failure> {
        let read = apply.path.as_deref().map(|path| read_candidate(path, self.config));
        let mut candidate = read.transpose()?.unwrap_or_default();
        for name in &apply.removed {
            if candidate.iter().any(|change| Path::new(&change.name) == Path::new(name)) {
                return Err(Failure(
                    format!("--remove: {name} is in the candidate too, or named twice"),
                    Exit::Usage,
                ));
            }
            candidate.push(Change { name: name.clone(), content: None });
        }
        if candidate.is_empty() {
            let why =
                "the candidate is empty; name a file, or a folder with gateway.toml or gateway.d/NAME.toml";
            return Err(Failure(why.to_owned(), Exit::Usage));
        }
        Ok(candidate)
    }

    /// Returns the id of the candidate's trial; `None` if it needs none.
    fn start_or_join(&mut self, apply: &TrialApply, candidate: &[Change]) -> Result<Option<String>, Failure> {
        let _lock = lock(&self.staging)?;
        self.finish_installation()?;

        if let Some(trial) = self.last_trial()?.filter(|trial| State::of(trial).is_under_way()) {
            let manifest = self.manifest_of(&trial.id)?;
            let is_same = self.staging.staged(&self.files, &manifest)?
                == self.staging.differing(&self.files, candidate)?;
            if !is_same || apply.only_checks {
                return Err(Failure::new(
                    "another trial is under way; wait for its end, or run `gatewayd trial revert`",
                ));
            }
            self.result.files = manifest.names();
            return Ok(Some(trial.id));
        }

        let id = format!("{:016x}", getrandom::u64().map_err(|error| Failure::new(error.to_string()))?);
        let started =
            self.staging.stage(&self.files, &id, candidate).map_err(Failure::from).and_then(|manifest| {
                self.result.files = manifest.names();
                self.step(TrialOperation::Start, &[&apply.parameters[..], &[("id", id.clone())]].concat())
            });
        let has_begun = self.result.result == State::Probing.name();
        // Without an answer, the trial may have begun all the same.
        if !has_begun && !matches!(started, Err(Failure(_, Exit::Unreachable))) {
            self.clear();
        }
        started.map(|()| has_begun.then_some(id))
    }

    fn install(&mut self, id: &str) -> Result<(), Failure> {
        let manifest = self.manifest_of(id)?;
        self.result.files = manifest.names();
        if let Err(error) = self.staging.commit(&self.files, &manifest) {
            self.revert_failed_installation()?;
            return Err(error.into());
        }
        self.result.changed = true;
        self.report_installation(id)
    }

    fn revert_failed_installation(&mut self) -> Result<(), Failure> {
        self.step(TrialOperation::Revert, &[])?;
        self.result.changed = self.result.result == State::Confirmed.name();
        self.clear();
        Ok(())
    }

    /// Completes the work of a command that was cut off after it had switched the files.
    fn finish_installation(&mut self) -> Result<(), Failure> {
        let Some(id) = self.staging.committed_id(&self.files) else { return Ok(()) };
        // A gateway whose state was replaced knows nothing of that trial, and has read the files at its start.
        if self.last_trial()?.is_some_and(|trial| trial.id == id) {
            self.report_installation(&id)?;
        }
        Ok(())
    }

    fn report_installation(&mut self, id: &str) -> Result<(), Failure> {
        self.step(TrialOperation::Confirm, &[("id", id.to_owned())]).map_err(|Failure(why, exit)| {
            let advice =
                "the files are installed, and count from the next start or `gatewayd trial confirm` on";
            Failure(format!("{why}\n{advice}"), if exit == Exit::Unreachable { exit } else { Exit::Failed })
        })?;
        self.clear();
        Ok(())
    }

    /// A staging folder that stays does no harm, and the next trial removes it.
    fn clear(&mut self) {
        if let Err(error) = self.staging.clear(&self.files) {
            self.add_warnings(&[format!("the staging folder stays: {error}")]);
        }
    }

    fn manifest_of(&self, id: &str) -> Result<Manifest, Failure> {
        self.staging.manifest(&self.files)?.filter(|manifest| manifest.id == id).ok_or_else(|| {
            let folder = self.staging.folder().display();
            Failure::new(format!(
                "the files of the running trial are not in {folder}; run `gatewayd trial revert`"
            ))
        })
    }

    fn last_trial(&mut self) -> Result<Option<TrialStatus>, Failure> {
        self.result.configuration = self.ask(TrialOperation::Status, &[])?;
        Ok(self.result.configuration.trial.clone())
    }

    fn step(&mut self, operation: TrialOperation, parameters: &[(&str, String)]) -> Result<(), Failure> {
        let answer: TrialResult = self.ask(operation, parameters)?;
        self.add_warnings(&answer.warnings);
        self.result.changed |= answer.changed;
        self.result.result = answer.result;
        self.result.configuration = answer.configuration;
        Ok(())
    }

    fn add_warnings(&mut self, warnings: &[String]) {
        for warning in warnings {
            if !self.result.warnings.contains(warning) {
                self.result.warnings.push(warning.clone());
            }
        }
    }

    fn ask<D: DeserializeOwned>(
        &self,
        operation: TrialOperation,
        parameters: &[(&str, String)],
    ) -> Result<D, Failure> {
        let route = Route::of(Operation::Trial(operation));
        let unreadable = |error| Failure::new(unreadable_answer(&error));
        match self.target.send(route.method, &route.target(&[], parameters), &[]) {
            Ok((200, body)) => serde_json::from_str(&body).map_err(unreadable),
            Ok((400, body)) => Err(Failure(refusal(400, &body), Exit::Usage)),
            Ok((422, body)) => {
                let refused: ReloadRefused = serde_json::from_str(&body).map_err(unreadable)?;
                Err(Failure(refused.errors.join("\n"), Exit::BadConfiguration))
            }
            answer => {
                let (why, exit) = self.target.failure(answer);
                Err(Failure(why, exit))
            }
        }
    }
}
