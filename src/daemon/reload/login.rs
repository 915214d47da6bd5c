//! Puts one user's login in force, also during a trial, and retires what a name's former user has left.

use std::path::Path;
use std::rc::Rc;

use super::{Reloaded, Reloader, changed, fingerprints};
use crate::core::Core;
use crate::spawn::{spawn_blocking, spawn_local};
use crate::uplink::PreparedUplinks;
use gatewayd_base::text::{excerpt, shell_word};
use gatewayd_gateway::Retired;
use gatewayd_gateway::trial::StagedSource;
use gatewayd_host::named_files::normal;
use gatewayd_host::settings::{LoginChange, SavedLogin, noted_removals};

/// The most retired sessions that an answer names one by one.
const NAMED_SESSIONS_MAX: usize = 5;

/// A copy of `uplinks` whose configuration has the login. The gateway takes its configuration from there.
pub(super) fn with_login(uplinks: &PreparedUplinks, login: &SavedLogin) -> Rc<PreparedUplinks> {
    let mut uplinks = uplinks.clone();
    login.apply_to_config(&mut uplinks.config);
    Rc::new(uplinks)
}

/// At a start, retires the users who were removed while the gateway was stopped.
pub(crate) fn recover(core: &Rc<Core>, state_folder: &Path) {
    let (notes, users): (Vec<_>, Vec<_>) = noted_removals(state_folder).into_iter().unzip();
    if notes.is_empty() {
        return;
    }
    let (retired, mut ticket) = core.with_gateway(|gateway, now| gateway.retire_users(now, &users));
    for name in retired.displays {
        tracing::warn!(name, "a wall display is removed, because a removed user knows its key");
    }
    let core = Rc::clone(core);
    spawn_local(async move {
        while !core.wait_kept(ticket).await {
            ticket = core.with_gateway(|gateway, now| gateway.retire_users(now, &[])).1;
        }
        // A note that came back after a power cut would retire the sessions of the name's next user.
        let remove =
            |note: &Path| std::fs::remove_file(note).and_then(|()| gatewayd_host::files::sync_parent(note));
        let removed = spawn_blocking(move || notes.iter().try_for_each(|note| remove(note))).await;
        if let Ok(Err(error)) = removed {
            tracing::warn!(%error, "the note of a removed user stays in the state folder");
        }
    });
}

impl Reloader {
    pub(super) async fn reload_login(&self, change: LoginChange) -> Result<Reloaded, Vec<String>> {
        let (source, mut settings) = (self.source.clone(), Box::new(self.current.borrow().clone()));
        let trial = self.trial.borrow().clone();
        let mut candidate = trial.as_ref().map(|trial| (Box::new(trial.wanted()), trial.redirections()));
        let read = spawn_blocking(move || -> Result<_, Vec<String>> {
            let login = SavedLogin::read(&source, &settings, change)?;
            login.apply(&mut settings, &source.files);
            if let Some((wanted, redirections)) = &mut candidate {
                login.apply(
                    wanted,
                    &StagedSource { installed: &source.files, redirections, normalize: normal },
                );
            }
            Ok((login, settings, candidate.map(|(wanted, _)| wanted)))
        });
        let (login, settings, wanted) = read.await.map_err(|error| vec![error.to_string()])??;

        // A name's former sessions are retired while nobody can log in under it.
        let mut notes = Vec::new();
        if login.password.is_some() {
            notes = self.retire_user(&login.change).await;
        }
        let uplinks = with_login(&self.parts.dialer.in_force(), &login);
        let mut reloaded = if let Some((trial, wanted)) = trial.zip(wanted) {
            let sections = changed(&self.current.borrow(), &settings);
            trial.take_login(&login, *wanted);
            self.core.gateway_mut().set_configuration_hash(settings.public_hash(self.source.path.as_deref()));
            self.host.configure(&settings);
            let in_force = if self.is_probing() {
                settings.clone()
            } else {
                Box::new(trial.interim_settings(&settings))
            };
            self.current.replace(*settings);
            let listeners = self.listeners_at_any_rate(&in_force).await;
            let ended = self.put_in_force(&in_force, listeners, uplinks).await;
            self.core.request_round();
            Reloaded { changed: sections, ended, ..Reloaded::default() }
        } else {
            let has_new_certificates = fingerprints(&settings) != fingerprints(&self.current.borrow());
            let listeners =
                if has_new_certificates { self.listeners_at_any_rate(&settings).await } else { None };
            Box::pin(self.adopt(*settings, listeners, uplinks)).await
        };
        if login.password.is_none() {
            notes = self.retire_user(&login.change).await;
        }
        reloaded.notes.extend(notes);
        Ok(reloaded)
    }

    /// Returns what the operator should know about the sessions and the wall displays.
    async fn retire_user(&self, change: &LoginChange) -> Vec<String> {
        if !change.retires_sessions {
            return Vec::new();
        }
        let users = std::slice::from_ref(&change.name);
        let (Retired { sessions: mut retired, displays }, ticket) =
            self.core.with_gateway(|gateway, now| gateway.retire_users(now, users));
        let has_changed = !retired.is_empty() || !displays.is_empty();
        retired.retain(|(_, messages)| *messages > 0);
        let describe = |(client, messages): &(Box<str>, u64)| {
            let (user, client) = (excerpt(&change.name), shell_word(client));
            format!(
                "session {client} of the former user {user} keeps its {messages} messages, which no client gets; \
                 `gatewayd session rm {client}` deletes it, and `gatewayd client release {client}` hands it over"
            )
        };
        let mut notes: Vec<String> = retired.iter().take(NAMED_SESSIONS_MAX).map(describe).collect();
        if retired.len() > NAMED_SESSIONS_MAX {
            notes.push(format!("the same holds for {} more sessions", retired.len() - NAMED_SESSIONS_MAX));
        }
        notes.extend(displays.iter().map(|display| {
            format!(
                "the wall display {} is removed, because the former user {} knows its key; \
                 `gatewayd display add` creates it with a new key",
                shell_word(display),
                excerpt(&change.name)
            )
        }));
        if has_changed && !self.core.wait_kept(ticket).await {
            notes.push("the change of these sessions and displays is not on flash yet".to_owned());
        }
        notes
    }
}
