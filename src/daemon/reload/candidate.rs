//! Loads the candidate of a trial from its staging folder. The daemon does that with its own rights and in its own
//! sandbox, so a candidate that loads here also loads at the next start.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::trial::Refusal;
use crate::spawn::spawn_blocking;
use crate::uplink::PreparedUplinks;
use gatewayd_gateway::inbound_filters;
use gatewayd_gateway::trial::{Plan, StagedSource};
use gatewayd_host::named_files::{named_by, normal};
use gatewayd_host::settings::{LoadedSettings, SettingsSource, needs_restart, refuse_new_faults};
use gatewayd_host::trial_files::{SystemFiles, staging_of};

/// The settings as they will be once the staged files are installed.
pub(super) struct Candidate {
    pub settings: LoadedSettings,
    pub uplinks: Rc<PreparedUplinks>,
    /// Each file that changes, with its staged copy unless it is removed.
    pub redirections: Vec<(PathBuf, Option<PathBuf>)>,
    /// The settings of the installed files, if they load.
    pub saved: Option<LoadedSettings>,
}

impl Candidate {
    pub async fn load(
        source: SettingsSource,
        id: String,
        running: Box<LoadedSettings>,
    ) -> Result<Self, Refusal> {
        let loaded = spawn_blocking(move || {
            let staging = staging_of(source.path.as_deref());
            let manifest = staging.manifest(&SystemFiles::default()).map_err(Refusal::conflict)?;
            let manifest = manifest.filter(|manifest| manifest.id == id).ok_or_else(|| {
                Refusal::Conflict(format!(
                    "this candidate is not staged in {}; run `gatewayd trial apply` with the gateway's own --config",
                    staging.folder().display()
                ))
            })?;

            let redirections = staging.redirections(&manifest);
            let staged =
                StagedSource { installed: &source.files, redirections: &redirections, normalize: normal };
            let settings = LoadedSettings::load(source.path.as_deref(), &staged).map_err(Refusal::Invalid)?;
            refuse_new_faults(&settings.faults, &running.faults_in_force(&source.files))
                .map_err(Refusal::Invalid)?;
            settings
                .refuse_new_denied_filters(&inbound_filters(&running.config))
                .map_err(Refusal::Invalid)?;
            let uplinks = PreparedUplinks::read(&settings.config, &staged);
            Ok((settings, uplinks, redirections, source.read().ok()))
        });
        let (settings, uplinks, redirections, saved) = loaded.await.map_err(Refusal::conflict)??;
        Ok(Self { settings, uplinks: Rc::new(uplinks), redirections, saved })
    }

    pub const fn changes_files(&self) -> bool {
        !self.redirections.is_empty()
    }

    /// The staged copy of a file that the candidate adds or replaces.
    pub fn staged_copy(&self, path: &Path) -> Option<PathBuf> {
        let path = normal(path);
        self.redirections.iter().find(|(target, _)| *target == path)?.1.clone()
    }

    /// Why settings that are valid still cannot be tried in place of `running`.
    pub fn objections(&self, running: &LoadedSettings) -> Vec<String> {
        let mut errors = Vec::new();
        for key in needs_restart(&running.config, &self.settings.config) {
            let place = self.settings.places.show(key);
            errors.push(format!(
                "{place}: a change needs a restart, so it cannot be tried; edit the file and restart"
            ));
        }

        // The configuration's folder is usually /etc, and a trial has no business with the other files there.
        let used = files_of(&self.settings);
        let used_before: Vec<_> = [running].into_iter().chain(&self.saved).flat_map(files_of).collect();
        for (target, copy) in &self.redirections {
            let why = match copy {
                Some(_) if !used.contains(target) => {
                    "no setting names this file, and it is not a drop-in; leave it out of the candidate"
                }
                None if !used_before.contains(target) => {
                    "the gateway does not use this file; remove it yourself"
                }
                _ if fs::metadata(target).is_err_and(|error| error.kind() != ErrorKind::NotFound) => {
                    "the gateway's user may not enter this file's folder"
                }
                _ => continue,
            };
            errors.push(format!("{}: {why}", target.display()));
        }
        errors
    }

    /// What a trial that works does not prove, although it may cut devices off or delete data.
    pub fn risks(&self, running: &LoadedSettings, plan: &Plan) -> Vec<String> {
        let (running, wanted) = (&running.config, &self.settings.config);
        let mut risks = Vec::new();
        for old in running.all_uplinks().filter(|old| old.enabled) {
            if !wanted.all_uplinks().any(|new| new.enabled && new.name == old.name) {
                risks.push(format!("the candidate removes or disables uplink {}", old.name));
            }
        }

        // Open connections outlast their listener, and anonymous clients have no name to wait for.
        for old in running.enabled_listeners() {
            let change = match wanted.enabled_listeners().find(|new| new.bind == old.bind) {
                None => "closes or moves",
                Some(new) if old.allow_anonymous && !new.allow_anonymous => "refuses anonymous clients on",
                Some(new) if old.tls.is_some() != new.tls.is_some() => "switches TLS on or off for",
                Some(_) => continue,
            };
            risks.push(format!(
                "the candidate {change} listener {} ({}); check that its clients can still connect",
                old.name, old.bind
            ));
        }

        if !plan.deferred.is_empty() {
            let sections = plan.deferred.join(", ");
            risks.push(format!(
                "changes in {sections} are checked but not tried, and take effect at the confirmation"
            ));
        }
        risks
    }
}

fn files_of(settings: &LoadedSettings) -> Vec<PathBuf> {
    settings.files.iter().map(|file| normal(file)).chain(named_by(&settings.config).0).collect()
}
