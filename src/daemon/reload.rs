//! Changes the settings of a running gateway. They are read and checked as a whole on another thread, and
//! then swapped on the core thread. The files of certificates are also watched, because they are renewed
//! without a reload, and `recovery` watches the files that a part could not use. `trial` swaps in a `candidate` for a time.
//! `login` swaps in one user's login and no other edit, and `zone` the machine's new time zone.

mod candidate;
pub(crate) mod login;
mod recovery;
pub(crate) mod trial;
mod zone;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Mutex, Notify};
use tokio::task::yield_now;

use super::core::Core;
use super::file_stamp::{Stamp, stamp};
use super::guard::audit::{Actor, Event};
use super::health::{self, HostWatch};
use super::http::connections::HttpConnections;
use super::log;
use super::socket::active_listener::ActiveListener;
use super::socket::clients::ClientSockets;
use super::socket::listeners::{Listeners, Prepared};
use super::stores::collections::HealthPoll;
use super::stores::removals::proposed_bounds;
use super::systemd::notify;
use super::uplink::{Dialer, PreparedUplinks};
use crate::spawn::{spawn_blocking, spawn_local};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Now;
use gatewayd_base::units::HOUR;
use gatewayd_config::{Config, GatewayId, ListenerProtocol, SECTIONS};
use gatewayd_gateway::{ConnectionInfo, SeriesSettings, apply_settings, inbound_filters};
use gatewayd_host::ca::renewal::{Renewal, is_renewal_due, renew_if_permitted};
use gatewayd_host::settings::{
    LoadedSettings, LoginChange, SettingsSource, needs_restart, read_certificates, refuse_new_faults,
};

/// How often the files of certificates, and files with faults, are checked for changes.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// How often the watch wakes while there are no such files.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// The log warns once at each of these numbers of days before a certificate expires.
const EXPIRY_DAYS: [i64; 3] = [30, 7, 1];

/// The level of warning, below those of [`EXPIRY_DAYS`], of a certificate that has expired.
const EXPIRED: i64 = -1;

/// How many connections have their certificates checked again before other tasks may run.
const CHECKED_AT_ONCE: usize = 16;
/// How long a reload waits to hear what a new retention will remove. A later answer goes to the log.
const SERIES_TIMEOUT: Duration = Duration::from_secs(2);

/// The stamp of each file. `None` for a file that is missing.
type Stamps = BTreeMap<PathBuf, Option<Stamp>>;

/// What a reload did.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Reloaded {
    /// The sections that have changed.
    pub changed: Vec<String>,
    /// The keys that have changed and take effect at the next start.
    pub restart: Vec<&'static str>,
    pub warnings: Vec<String>,
    /// The settings that another file or a command overrides.
    pub overridden: Vec<String>,
    /// The uplinks and workers that do not take a newly stored topic.
    pub notes: Vec<String>,
    /// How many connections were ended because the new settings do not admit them.
    pub ended: usize,
}

/// The parts of a running gateway that take new settings, or whose connections are judged by them.
pub(super) struct ReloadedParts {
    pub listeners: Rc<Listeners>,
    pub sockets: Rc<ClientSockets>,
    pub http_connections: Rc<HttpConnections>,
    pub dialer: Rc<Dialer>,
}

/// Applies new settings on SIGHUP or on request, and new certificates when their files change.
pub(super) struct Reloader {
    source: SettingsSource,
    /// The settings of the last start, reload or confirmation.
    current: RefCell<LoadedSettings>,
    trial: RefCell<Option<Rc<trial::Trial>>>,
    core: Rc<Core>,
    parts: ReloadedParts,
    pub host: Rc<HostWatch>,
    /// Held during a reload or a change of certificates, so that only one runs at a time.
    change_lock: Mutex<()>,
    /// The certificate files as they were just before they were last read. `None` after a start or a reload, which
    /// learn the files' names only as they read them.
    watched: RefCell<Option<Stamps>>,
    /// Wakes the watch after a reload.
    reloaded: Notify,
    /// The hour by the wall clock in which a renewal was last tried.
    renewal_hour: Cell<Option<u64>>,
    /// For each certificate, the most urgent level of expiry that the log has warned of.
    warned: RefCell<BTreeMap<String, i64>>,
    /// The warnings about revocation lists that the log has given.
    doubts: RefCell<BTreeSet<String>>,
}

impl Reloader {
    pub fn new(
        core: Rc<Core>,
        parts: ReloadedParts,
        host: Rc<HostWatch>,
        source: SettingsSource,
        settings: LoadedSettings,
    ) -> Rc<Self> {
        Rc::new(Self {
            host,
            source,
            current: RefCell::new(settings),
            trial: RefCell::default(),
            core,
            parts,
            change_lock: Mutex::new(()),
            watched: RefCell::default(),
            reloaded: Notify::new(),
            renewal_hour: Cell::default(),
            warned: RefCell::new(BTreeMap::new()),
            doubts: RefCell::default(),
        })
    }

    /// Where the settings come from, and the configuration as it was last loaded.
    pub fn loaded(&self) -> (SettingsSource, Config) {
        (self.source.clone(), self.current.borrow().config.clone())
    }

    /// The uplinks that a start would put in force. `None` if it would fail.
    pub async fn saved_uplinks(&self) -> Option<PreparedUplinks> {
        let SettingsSource { path, files } = self.source.clone();
        let read = spawn_blocking(move || {
            // A pipe cannot be read a second time.
            if path.as_ref().is_some_and(|path| !path.is_file()) {
                return None;
            }
            let settings = LoadedSettings::load(path.as_deref(), &files).ok()?;
            Some(PreparedUplinks::read(&settings.config, &files))
        });
        read.await.ok()?
    }

    /// Starts the tasks that serve SIGHUP and watch the certificates and the problems.
    ///
    /// # Errors
    /// The system refuses the signal handler.
    pub fn start(self: &Rc<Self>) -> std::io::Result<()> {
        let hangup = signal(SignalKind::hangup())?;
        spawn_local(Rc::clone(self).take_signals(hangup));
        spawn_local(Rc::clone(self).watch());
        Ok(())
    }

    async fn take_signals(self: Rc<Self>, mut hangup: Signal) {
        while hangup.recv().await.is_some() {
            let detail = if self.reload(None).await.is_ok() { "reload" } else { "reload: failed" };
            self.core.guard().audit.record(
                Event::Administered,
                Actor { way: "signal", ..Actor::default() },
                &detail,
            );
        }
    }

    /// Reads the configuration and the files that it names, and applies them, or of them only `login`.
    ///
    /// # Errors
    /// Every error in the files, one line each. Nothing has changed then.
    pub async fn reload(&self, login: Option<LoginChange>) -> Result<Reloaded, Vec<String>> {
        let _change = self.change_lock.lock().await;
        notify::reloading();
        let result = match login {
            Some(login) => Box::pin(self.reload_login(login)).await,
            None => self.try_reload().await,
        };
        self.host.refresh().await;
        health::review(&self.core);
        notify::ready();
        match &result {
            Ok(reloaded) => {
                tracing::info!(changed = %reloaded.changed.join(" "), ended = reloaded.ended, "settings reloaded");
                reloaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
                reloaded.overridden.iter().chain(&reloaded.notes).for_each(|note| tracing::info!("{note}"));
                if !reloaded.restart.is_empty() {
                    tracing::warn!(keys = %reloaded.restart.join(" "), "changed, and counts from the next start on");
                }
            }
            Err(errors) => {
                tracing::error!("settings not reloaded: nothing has changed");
                for error in errors {
                    tracing::error!("{error}");
                }
            }
        }
        result
    }

    async fn try_reload(&self) -> Result<Reloaded, Vec<String>> {
        if self.trial.borrow().is_some() {
            return Err(vec![trial::UNDER_WAY.to_owned()]);
        }
        let (source, running) = (self.source.clone(), Box::new(self.current.borrow().clone()));
        let loaded = spawn_blocking(move || -> Result<_, Vec<String>> {
            let settings = source.read()?;
            refuse_new_faults(&settings.faults, &running.faults_in_force(&source.files))?;
            // The filters that a mended ID or label brings are not new.
            if !running.has_stand_ins() {
                settings.refuse_new_denied_filters(&inbound_filters(&running.config))?;
            }
            // Only a start derives an ID, so the uplinks would send under the one that stands in.
            if running.config.is_id_provisional() && settings.config.gateway.id == GatewayId::Auto {
                let place = settings.places.show("gateway.id");
                return Err(vec![format!(
                    "{place}: \"auto\" in place of an unreadable file needs a restart"
                )]);
            }
            crate::identity::remember_files(&settings.config);
            Ok((PreparedUplinks::read(&settings.config, &source.files), settings))
        });
        let (uplinks, settings) = loaded.await.map_err(|error| vec![error.to_string()])??;
        let listeners = self.parts.listeners.prepare(&settings).await;
        let listeners = listeners.map_err(|error| vec![error.to_string()])?;
        // The settings are large, and would be part of the future of every caller.
        Ok(Box::pin(self.adopt(settings, Some(listeners), Rc::new(uplinks))).await)
    }

    /// Puts settings in force for good.
    async fn adopt(
        &self,
        settings: LoadedSettings,
        listeners: Option<Prepared>,
        uplinks: Rc<PreparedUplinks>,
    ) -> Reloaded {
        let core = &self.core;
        // The series worker gets the new routes before any reading that they bring. A trial changes neither.
        let applied = self.put_in_force(&settings, listeners, uplinks);
        let removals = core.series().reconfigure(SeriesSettings::of_site(&settings.config));
        core.gateway_mut().set_configuration_hash(settings.public_hash(self.source.path.as_deref()));
        let mut undeclared: Vec<_> = core.gateway().undeclared().iter().map(ToString::to_string).collect();
        undeclared.extend(core.gateway().view().unapplied_edits());
        undeclared.extend(core.gateway().view().overdue_warnings(core.now()));
        undeclared.extend(
            core.gateway().view().backlog_warning_under(core.now(), proposed_bounds(&settings.config)),
        );
        let ended = applied.await;
        self.host.configure(&settings);
        let old = self.current.replace(settings);
        self.restart_watch();

        let removals = tokio::time::timeout(SERIES_TIMEOUT, removals).await;
        let removals = removals.ok().and_then(Result::ok).unwrap_or_default();
        let settings = self.current.borrow();
        core.request_round();
        let overridden = {
            let gateway = core.gateway();
            let captions: Vec<_> = gateway.captions().written().map(|caption| &**caption).collect();
            gatewayd_gateway::overridden_settings(&settings.config, &settings.places, &captions)
        };
        let mut notes = core.gateway().view().changed_bindings();
        notes.extend(core.gateway().view().receivers().notes_since(&old.config));
        let faults = settings.faults.iter().map(ToString::to_string).collect();
        Reloaded {
            notes,
            changed: changed(&old, &settings),
            warnings: [
                faults,
                settings.warnings.clone(),
                undeclared,
                removals,
                self.parts.dialer.removal_warnings(),
            ]
            .concat(),
            overridden,
            restart: needs_restart(&old.config, &settings.config),
            ended,
        }
    }

    /// Swaps the settings at once. The future checks the clients' certificates, and gives the number of all
    /// connections that were ended.
    fn put_in_force<'a>(
        &'a self,
        settings: &LoadedSettings,
        listeners: Option<Prepared>,
        uplinks: Rc<PreparedUplinks>,
    ) -> impl Future<Output = usize> + use<'a> {
        let before = self.parts.listeners.active();
        if let Some(listeners) = listeners {
            self.parts.listeners.commit(listeners);
        }
        let anonymous = self.parts.listeners.anonymous();
        let ended = self
            .core
            .with_gateway(|gateway, now| apply_settings(gateway, now, uplinks.site(settings), &anonymous));
        self.core.guard().configure(settings);
        self.parts.dialer.configure(uplinks);
        log::set_level(settings.config.log.level);
        async move { ended + self.check_clients(&before).await }
    }

    /// Has the watch read the certificates now, and judge them by their contents.
    fn restart_watch(&self) {
        self.watched.take();
        self.reloaded.notify_one();
    }

    /// Ends the connections that their listener would no longer admit. Returns how many.
    async fn check_clients(&self, before: &[Rc<ActiveListener>]) -> usize {
        let core = &self.core;
        let mut ended = self.parts.http_connections.review(core);
        ended += before.iter().map(|old| end_unchecked_web_sockets(core, old)).sum::<usize>();
        for old in before {
            let current = core.guard().listener(old.index);
            if current.as_ref().is_none_or(|current| !old.trusts_like(current)) {
                ended += check_certificates(&self.parts.sockets, old, current.as_deref()).await;
            }
        }
        ended
    }

    async fn watch(self: Rc<Self>) {
        let mut collections = HealthPoll::default();
        loop {
            let began = tokio::time::Instant::now();
            self.follow_zone().await;
            self.renew_certificates().await;
            let current = stamps(&self.current.borrow().config);
            let has_faults = !self.current.borrow().faults.is_empty();
            let interval = if current.is_empty() && !has_faults { IDLE_INTERVAL } else { WATCH_INTERVAL };
            let has_changed = self.watched.borrow().as_ref().map(|watched| *watched != current);
            let may_have_changed = has_changed.unwrap_or(!current.is_empty());
            self.watched.replace(Some(current));
            if may_have_changed {
                self.take_certificates(has_changed.is_some()).await;
            }
            if has_faults {
                self.recover_identity().await;
                self.recover_parts().await;
            }
            let now = self.core.now();
            if now.wall_trusted {
                self.warn_of_expiry(now);
                self.warn_of_revocation_lists(now);
            }
            self.host.refresh().await;
            collections.refresh(&self.core).await;
            health::review(&self.core);
            tokio::select! {
                () = tokio::time::sleep_until(began + interval) => {}
                () = self.reloaded.notified() => {}
            }
        }
    }

    /// Renews the listeners' certificates that are due, where this process may use the site's CA. It tries once an
    /// hour.
    async fn renew_certificates(&self) {
        let now = self.core.now();
        let due: Vec<PathBuf> = {
            let LoadedSettings { config, certificates, .. } = &*self.current.borrow();
            let due = certificates.iter().filter(|(_, one)| is_renewal_due(one.validity, now));
            due.filter_map(|(name, _)| Some(config.tls.get(name)?.cert.clone())).collect()
        };
        let hour = Some(now.wall.0 / 1000 / HOUR.as_secs());
        if due.is_empty() || self.renewal_hour.replace(hour) == hour {
            return;
        }
        for file in due {
            match spawn_blocking(move || renew_if_permitted(&file, now)).await {
                Ok(Ok(renewal @ Renewal::Renewed { .. })) => tracing::info!("{renewal}"),
                Ok(Ok(Renewal::NotOurs | Renewal::NotDue { .. })) => {}
                Ok(Err(why)) => tracing::warn!("the certificate was not renewed: {why}"),
                Err(error) => tracing::error!(%error, "the certificate was not renewed"),
            }
        }
    }

    /// Applies certificates whose files have changed. Files that do not fit together are not used: their
    /// replacement may be half done, and they are read again at their next change. Unless the change `is_known`,
    /// the contents decide whether there was one.
    async fn take_certificates(&self, is_known: bool) {
        let _change = self.change_lock.lock().await;
        // The listeners have the candidate's certificates then, and the end of the trial restarts the watch.
        if self.trial.borrow().is_some() {
            return;
        }
        let source = self.source.clone();
        let mut settings = self.current.borrow().clone();
        let loaded = spawn_blocking(move || {
            read_certificates(&source, &settings).map(|certificates| {
                settings.certificates = certificates;
                settings
            })
        });
        let settings = match loaded.await {
            Ok(Ok(settings)) => settings,
            Ok(Err(errors)) => {
                for error in errors {
                    tracing::warn!("certificates have changed and are not used: {error}");
                }
                return;
            }
            Err(error) => {
                tracing::error!(%error, "certificates were not read");
                return;
            }
        };
        if !is_known && fingerprints(&settings) == fingerprints(&self.current.borrow()) {
            return;
        }
        let before = self.parts.listeners.active();
        match self.parts.listeners.prepare(&settings).await {
            Ok(prepared) => {
                self.parts.listeners.commit(prepared);
                self.current.replace(settings);
                let ended = self.check_clients(&before).await;
                tracing::info!(ended, "certificates have changed and are used");
                self.core.request_round();
            }
            Err(error) => tracing::error!("{error}"),
        }
    }

    fn warn_of_revocation_lists(&self, now: Now) {
        let settings = self.current.borrow();
        let doubts: BTreeSet<_> =
            settings.certificates.values().flat_map(|one| one.revocation_doubts(now.wall)).collect_tree();
        for doubt in doubts.difference(&self.doubts.borrow()) {
            tracing::warn!("{doubt}");
        }
        self.doubts.replace(doubts);
    }

    /// Warns of certificates that expire soon or have expired.
    fn warn_of_expiry(&self, now: Now) {
        let mut warned = self.warned.borrow_mut();
        for (name, certificates) in &self.current.borrow().certificates {
            let validity = certificates.validity;
            let left = days(validity.not_after.0) - days(now.wall.0);
            let ended = now.wall >= validity.not_after;
            let is_ending =
                gatewayd_gateway::is_certificate_ending(validity.not_before, validity.not_after, now.wall);
            let level = if ended { Some(EXPIRED) } else { expiry_level(left).filter(|_| is_ending) };
            let known = warned.get(name).copied();
            match level {
                Some(level) if known.is_none_or(|known| level < known) => {
                    if ended {
                        tracing::error!(certificate = %name, "the certificate has ended: clients refuse it");
                    } else {
                        tracing::warn!(certificate = %name, days = left, "the certificate ends soon");
                    }
                    warned.insert(name.clone(), level);
                }
                Some(_) => {}
                None => {
                    warned.remove(name);
                }
            }
        }
    }
}

/// A WebSocket listener that demands a password admits foreign web pages. When it opens to anonymous clients,
/// this ends the connections that have not logged in yet, so that their Origin is checked anew. Returns how
/// many.
fn end_unchecked_web_sockets(core: &Core, old: &ActiveListener) -> usize {
    let is_open = core.guard().listener(old.index).is_some_and(|current| current.config.allow_anonymous);
    if old.config.protocol != ListenerProtocol::Ws || old.config.allow_anonymous || !is_open {
        return 0;
    }
    let mut gateway = core.gateway_mut();
    let waits = |(id, info): (_, ConnectionInfo<'_>)| {
        (info.listener == old.index && info.user.is_none()).then_some(id)
    };
    let ids: Vec<_> = gateway.connection_infos().filter_map(waits).collect();
    for id in &ids {
        gateway.revoke(core.now(), *id);
    }
    ids.len()
}

/// Ends those MQTT and AMQP connections of a listener whose certificates are no longer accepted. Returns how
/// many.
async fn check_certificates(
    sockets: &ClientSockets,
    old: &ActiveListener,
    current: Option<&ActiveListener>,
) -> usize {
    let core = sockets.core();
    let entered = |(id, info): (_, ConnectionInfo<'_>)| (info.listener == old.index).then_some(id);
    let ids: Vec<_> = core.gateway().connection_infos().filter_map(entered).collect();
    let mut ended = 0;
    for some in ids.chunks(CHECKED_AT_ONCE) {
        for id in some {
            let Some(socket) = sockets.get(*id) else { continue };
            if !old.would_keep_client(current, &socket.client_chain()) {
                core.gateway_mut().revoke(core.now(), *id);
                ended += 1;
            }
        }
        yield_now().await;
    }
    ended
}

/// The smallest of [`EXPIRY_DAYS`] that a certificate has reached. `None` while its expiry is further off.
fn expiry_level(days_left: i64) -> Option<i64> {
    EXPIRY_DAYS.into_iter().rev().find(|days| days_left <= *days)
}

fn days(milliseconds: u64) -> i64 {
    i64::try_from(milliseconds / 86_400_000).unwrap_or(i64::MAX)
}

/// The present stamps of all files that the `[tls.*]` tables name.
fn stamps(config: &Config) -> Stamps {
    let files = config.tls.values().flat_map(|files| {
        [Some(&files.cert), Some(&files.key), files.client_ca.as_ref(), files.crl.as_ref()]
            .into_iter()
            .flatten()
    });
    files.map(|file| (file.clone(), stamp(file))).collect_tree()
}

fn fingerprints(settings: &LoadedSettings) -> Vec<[u8; 32]> {
    settings.certificates.values().map(|one| one.fingerprint).collect()
}

/// The sections whose settings or files have changed, in the order of the reference, and then the uplinks whose
/// secret files have.
fn changed(old: &LoadedSettings, new: &LoadedSettings) -> Vec<String> {
    let mut names = old.config.differing_sections(&new.config);
    names.extend((fingerprints(old) != fingerprints(new)).then_some("tls"));
    names.extend((old.lists != new.lists).then_some("auth"));
    let mut ordered: Vec<_> = SECTIONS.iter().map(|section| section.name).collect();
    ordered.dedup();
    let sections = ordered.into_iter().filter(|name| names.contains(name)).map(str::to_owned);
    sections.chain(old.secrets.changed_in(&new.secrets)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_told_at_30_7_and_1_days() {
        let told: Vec<Option<i64>> = [31, 30, 8, 7, 2, 1, 0].map(expiry_level).to_vec();
        assert_eq!(told, [None, Some(30), Some(30), Some(7), Some(7), Some(1), Some(1)]);
    }
}
