//! The daemon's life: store, recovery, listeners, rounds, and a clean stop.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;
use tokio::task::LocalSet;

use super::accept;
use super::guard::ban_file::BanFile;
use super::guard::descriptors;
use super::health::HostWatch;
use super::http::state::HttpState;
use super::http::{self, ConnectionSource};
use super::identity::{self, UnsavedName};
use super::notices;
use super::process::random_seed;
use super::rehearsal;
use super::reload::{ReloadedParts, Reloader, trial};
use super::rounds::Rounds;
use super::socket::listeners::{BindError, Listeners, ReservedSockets};
use super::socket::socket_path::{SocketAccess, SocketPath, unix_peer};
use super::systemd::notify;
use super::systemd::watch;
use super::tasks::Tasks;
use super::uplink::PreparedUplinks;
use crate::spawn::spawn_local;
use gatewayd_config::OnCorrupt;
use gatewayd_gateway::{Acknowledgements, Host, SiteSettings, StartError, Started, StoreAnswer, UplinkMode};
use gatewayd_host::clock::{self, Clock};
use gatewayd_host::service::write_access_advice;
use gatewayd_host::settings::{LoadedSettings, SettingsSource, store_options};
use gatewayd_host::transfer_hold;
use gatewayd_series::SeriesStore;
use gatewayd_store::backend::{fadvise_refusal, lock_for_running};
use gatewayd_store::verify::{finish_repair, verify};
use gatewayd_store::{Disk, FILES, FileDisk, FolderError, OpenError, StoreError};

/// How long a clean stop waits for the flash.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The most connections over the control socket at once. Further ones wait to be accepted. Queries and
/// followers may take all but four.
const CONTROL_CONNECTIONS_MAX: usize = 28;
/// The pause after an accept has failed for lack of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);
/// The pause between two attempts to lock a state folder that a verb is using.
const LOCK_PAUSE: Duration = Duration::from_millis(250);

/// `EX_TEMPFAIL` of sysexits.h. systemd starts the gateway again.
const EXIT_TEMPORARY_FAILURE: u8 = 75;

/// `EX_CONFIG` of sysexits.h. systemd does not start the gateway again.
const EXIT_CONFIGURATION: u8 = 78;

const FREE_SPACE: &str =
    "free as much space as storage.gateway_bytes_max, or move the state folder to a larger disk";

/// Why the daemon did not run.
#[derive(Debug)]
pub enum RunError {
    /// The state is not for this process: a file has a format that this version does not read, or a transfer holds it.
    Format {
        what: String,
        /// The version of gatewayd that opened the folder last, and so can read it.
        writer: Option<String>,
    },
    /// The migration failed on a copy of the state.
    Rehearsal(String),
    /// The rehearsal is over. The next start migrates, with a start's time limit in place of the watchdog's.
    StartAgain,
    Folder {
        /// Where the configuration names the folder: `FILE:LINE:COLUMN: KEY`, or as much of that as is known.
        place: String,
        error: FolderError,
    },
    Open(OpenError),
    /// The disk is full, and the state folder has a backlog that could be deleted.
    FullWithBacklog(OpenError),
    Replay(StoreError),
    Series(StoreError),
    Bind(BindError),
    Control {
        path: PathBuf,
        error: io::Error,
    },
    System(io::Error),
}

impl fmt::Display for RunError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Format { what, writer } => {
                write!(f, "failed to open the store: {what}")?;
                writer.iter().try_for_each(|writer| write!(f, "; gatewayd {writer} opened this folder last"))
            }
            Self::Rehearsal(what) => {
                write!(f, "the migration failed on a copy, the state is unchanged: {what}")
            }
            Self::StartAgain => f.write_str("the update stays: the next start migrates the state"),
            Self::Open(error @ OpenError::Full(_)) => {
                write!(f, "failed to open the store: {error}; {FREE_SPACE}")
            }
            Self::FullWithBacklog(error) => write!(
                f,
                "failed to open the store: {error}; {FREE_SPACE}; as a last resort, delete its backlog.redb, which \
                 loses the older queued messages"
            ),
            Self::Open(error) => write!(f, "failed to open the store: {error}"),
            Self::Folder { place, error: error @ FolderError::Io { path, error: cause } }
                if cause.kind() == io::ErrorKind::ReadOnlyFilesystem =>
            {
                let owner = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
                let advice = write_access_advice(path, owner);
                write!(
                    f,
                    "{place}: {error}; if the disk is writable, systemd protects it from the service: {advice}"
                )
            }
            Self::Folder { place, error } => write!(f, "{place}: {error}"),
            Self::Replay(error) => write!(f, "failed to read the store: {error}"),
            Self::Series(error) => write!(f, "failed to open the collections: {error}"),
            Self::Bind(error) => error.fmt(f),
            Self::Control { path, error } => write!(f, "failed to make {}: {error}", path.display()),
            Self::System(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for RunError {}

impl RunError {
    /// The process's exit status.
    #[must_use]
    pub const fn exit_status(&self) -> u8 {
        match self {
            Self::Format { .. } | Self::Rehearsal(_) | Self::Series(StoreError::TooNew { .. }) => {
                EXIT_CONFIGURATION
            }
            Self::StartAgain => EXIT_TEMPORARY_FAILURE,
            Self::Folder { .. }
            | Self::Open(_)
            | Self::FullWithBacklog(_)
            | Self::Replay(_)
            | Self::Series(_)
            | Self::Bind(_)
            | Self::Control { .. }
            | Self::System(_) => 1,
        }
    }
}

/// Runs the gateway with these settings until SIGTERM or SIGINT; SIGHUP has them read again from `source`.
///
/// # Errors
/// The gateway cannot start; [`RunError`] says why.
pub fn run_daemon(source: SettingsSource, settings: LoadedSettings) -> Result<(), RunError> {
    descriptors::raise_limit();
    let disk = wait_for_state_folder(&source, &settings)?;
    let clock = Clock::start();
    notify::starting();
    // Ports come first: a start that fails here is repeated again and again, and must not wear the flash.
    let reserved = ReservedSockets::reserve(&settings).map_err(RunError::Bind)?;
    rehearsal::remove_copy(&disk);
    if let Some(mark) = rehearsal::awaited_mark(&disk) {
        let stays = rehearse(&source, &settings, clock, &disk, &mark);
        rehearsal::remove_copy(&disk);
        let stays = stays.map_err(|error| RunError::Rehearsal(error.to_string()))?;
        return if stays { Err(RunError::StartAgain) } else { Ok(()) };
    }
    identity::remember_files(&settings.config);
    let uplinks = Rc::new(PreparedUplinks::read(&settings.config, &source.files));
    let disk: Arc<dyn Disk> = Arc::new(disk);
    let watched_disk = Arc::downgrade(&disk);
    let (started, unsaved_name) = recover(uplinks.site(&settings), clock, Arc::clone(&disk))
        .map_err(|error| blame_denied_file(error, &*disk, &settings))
        .map_err(|error| mention_backlog(error, &*disk))?;
    drop(disk);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(2)
        .build()
        .map_err(RunError::System)?;
    let local = LocalSet::new();
    // The future of `block_on` is polled at every wake-up of the thread, but a task only when it has work.
    let life = local.spawn_local(async move {
        if let Some(name) = unsaved_name {
            spawn_local(name.save_when_possible());
        }
        let tasks = Tasks::start(clock, started).map_err(RunError::System)?;
        tasks.dialer.configure(uplinks);
        trial::recover(&tasks.core, &source, &settings);
        crate::reload::login::recover(&tasks.core, &settings.config.storage.path);
        let http = http_state(&tasks, &settings.config.storage.path);
        let on_accept =
            accept::handler(Rc::clone(&tasks.rounds), Rc::clone(&tasks.sockets), Rc::clone(&http));
        let listeners = Listeners::new(Rc::clone(&tasks.core), reserved, on_accept);
        let served = serve(&tasks, &http, &listeners, watched_disk, source, settings).await;
        tasks.core.request_round();
        notify::stopping();
        listeners.close();
        let core = Rc::clone(&tasks.core);
        let stopped = tokio::time::timeout(STOP_TIMEOUT, tasks.stop()).await;
        if stopped.is_err() {
            log_unfinished_stop(Acknowledgements::of(&core.gateway().view()));
        }
        if let Ok(Some(control)) = &served {
            control.remove();
        }
        served.map(drop)
    });
    let ran =
        local.block_on(&runtime, life).unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
    runtime.shutdown_background();
    crate::log::report_broken_invariant();
    ran
}

/// The state of the HTTP server, which keeps its list of bans in `folder`.
pub(super) fn http_state(tasks: &Tasks, folder: &Path) -> Rc<HttpState> {
    let ban_file = BanFile::load(&tasks.core, folder);
    HttpState::new(
        Rc::clone(&tasks.rounds),
        Rc::clone(&tasks.passwords),
        Rc::clone(&tasks.dialer),
        Rc::clone(&tasks.followers),
        ban_file,
    )
}

/// Runs the gateway on a copy of the state, without listeners and uplinks. Returns true when the file `mark`
/// has appeared, and false when a signal has ended the run.
fn rehearse(
    source: &SettingsSource,
    settings: &LoadedSettings,
    clock: Clock,
    state: &FileDisk,
    mark: &Path,
) -> Result<bool, RunError> {
    let copy = rehearsal::make_copy(state).map_err(RunError::System)?;
    let started = recover_offline(settings, clock, copy)?;
    let damage = started.findings.all_damage();
    // The damage may be a misreading by this version. If it is real, the previous version repairs it.
    if !damage.is_empty() {
        return Err(RunError::Replay(StoreError::Corrupted(damage.join("; "))));
    }
    if started.series.store().is_some_and(SeriesStore::is_migrating) {
        return Err(RunError::Series(StoreError::Full("series.redb could not be migrated".into())));
    }
    let uplinks = PreparedUplinks::read(&settings.config, &source.files);
    let mut stays = false;
    let ran = without_listeners(clock, started, async |tasks| {
        let control = bind_control(&settings.config.control_socket()).map_err(io::Error::other)?;
        spawn_local(watch::feed_watchdog(Rc::clone(&tasks.core)));
        let served = rehearsal::serve(tasks, &uplinks, &control.listener, mark).await;
        control.remove();
        stays = served?;
        Ok(())
    });
    // Once the update is confirmed, it does not matter how the copy was closed.
    if stays { Ok(true) } else { ran.map(|_| false) }
}

/// Opens the state folder and takes its lock. It waits for a verb that has the folder, such as a backup, but
/// not for another gateway.
#[expect(clippy::disallowed_methods, reason = "nothing else runs before the folder is locked")]
fn wait_for_state_folder(source: &SettingsSource, settings: &LoadedSettings) -> Result<FileDisk, RunError> {
    let path = &settings.config.storage.path;
    let mut is_logged = false;
    loop {
        // A verb may end or begin during the attempt, so its mark is looked for before and after.
        let was_in_maintenance = FileDisk::is_in_maintenance(path);
        let locked = lock_for_running(path);

        // A transfer sets its hold while it has the lock, so the hold is looked for after the attempt. There is no
        // waiting for it: the settings that this process has read may be replaced meanwhile.
        if let Some(what) = transfer_hold::reason(source.path.as_deref(), path) {
            return Err(RunError::Format { what, writer: None });
        }

        match locked {
            Err(error @ FolderError::InUse { .. })
                if was_in_maintenance || FileDisk::is_in_maintenance(path) =>
            {
                let line = format!("waiting for a backup, restore or check to finish: {error}");
                if !is_logged {
                    tracing::warn!("{line}");
                    is_logged = true;
                }
                notify::waiting(&line);
                thread::sleep(LOCK_PAUSE);
            }
            locked => {
                return locked.inspect(warn_without_fadvise).map_err(|error| folder_error(settings, error));
            }
        }
    }
}

fn warn_without_fadvise(disk: &FileDisk) {
    if let Some(error) = fadvise_refusal(disk) {
        tracing::warn!(%error, "fadvise is unavailable, so checks of stored data may read the cache instead of the flash");
    }
}

fn folder_error(settings: &LoadedSettings, error: FolderError) -> RunError {
    RunError::Folder { place: settings.places.show("storage.path"), error }
}

fn mention_backlog(error: RunError, disk: &dyn Disk) -> RunError {
    match error {
        RunError::Open(error @ OpenError::Full(_))
            if matches!(disk.open("backlog.redb", false), Ok(Some(_))) =>
        {
            RunError::FullWithBacklog(error)
        }
        other => other,
    }
}

/// A file that this user may not open is no failure of the disk, as which the store reports it.
fn blame_denied_file(error: RunError, disk: &dyn Disk, settings: &LoadedSettings) -> RunError {
    if !matches!(error, RunError::Open(_)) {
        return error;
    }
    let mut refusals = FILES.iter().filter_map(|name| disk.open(name, false).err());
    let denial = refusals.find(|refusal| refusal.kind() == io::ErrorKind::PermissionDenied);
    let path = settings.config.storage.path.clone();
    denial.map_or(error, |error| folder_error(settings, FolderError::Io { path, error }))
}

/// Recovers the state folder as a start does, setting damaged parts aside, and stops cleanly. No listener is
/// opened. Returns what was damaged, one text each.
///
/// # Errors
/// The gateway cannot start; [`RunError`] says why.
pub fn repair_state(settings: &LoadedSettings) -> Result<Vec<String>, RunError> {
    let mut settings = settings.clone();
    // A repair sets damaged files aside even where the configuration says to stop.
    settings.config.storage.on_corrupt = OnCorrupt::Quarantine;

    // A start reads only a part of the files, so the rest is verified before the gateway runs.
    let clock = Clock::start();
    let mut started = recover_offline(&settings, clock, lock_for_maintenance(&settings)?)?;
    let repaired = started.store.with_store(|store| Ok((verify(store)?, finish_repair(store)?)));
    let (verified, last_step) = repaired.map_err(RunError::Replay)?;
    let needs_second_start = last_step.is_none();
    if let Some(step) = last_step {
        StoreAnswer::Repaired(step).deliver(&mut started.gateway, clock.now());
    }

    let mut damage = without_listeners(clock, started, async |_| Ok(()))?;
    damage.extend(verified.findings);
    if needs_second_start {
        damage.extend(offline(&settings, async |_| Ok(()))?);
    }
    Ok(damage)
}

fn lock_for_maintenance(settings: &LoadedSettings) -> Result<FileDisk, RunError> {
    FileDisk::for_maintenance(&settings.config.storage.path).map_err(|error| folder_error(settings, error))
}

/// Starts the gateway without listeners, does `work`, and stops cleanly. Returns what was damaged.
pub(super) fn offline(
    settings: &LoadedSettings,
    work: impl AsyncFnOnce(&Rounds) -> io::Result<()>,
) -> Result<Vec<String>, RunError> {
    let clock = Clock::start();
    let started = recover_offline(settings, clock, lock_for_maintenance(settings)?)?;
    without_listeners(clock, started, async |tasks| work(&tasks.rounds).await)
}

fn without_listeners(
    clock: Clock,
    mut started: Started,
    work: impl AsyncFnOnce(&Tasks) -> io::Result<()>,
) -> Result<Vec<String>, RunError> {
    // Without clients to serve, there is no reason to go on without the collections.
    started.series = started.series.require_store().map_err(RunError::Series)?;
    let damage = started.findings.all_damage();
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(RunError::System)?;
    LocalSet::new().block_on(&runtime, async {
        let tasks = Tasks::start(clock, started).map_err(RunError::System)?;
        tasks.core.request_round();
        work(&tasks).await.map_err(RunError::System)?;
        let stopped = tokio::time::timeout(STOP_TIMEOUT, tasks.stop()).await;
        stopped.map_err(|_| RunError::System(io::Error::other("the flash did not take all of it in time")))
    })?;
    Ok(damage)
}

/// As [`recover`], for a gateway whose uplinks do not connect.
fn recover_offline(settings: &LoadedSettings, clock: Clock, disk: FileDisk) -> Result<Started, RunError> {
    let LoadedSettings { config, users, acl, .. } = settings;
    let site =
        SiteSettings { config, users: users.as_ref(), acl: acl.as_ref(), uplinks: UplinkMode::SpoolOnly };
    let (mut started, _) = recover(site, clock, Arc::new(disk))?;
    // Work from memory is of use only to clients.
    match started.findings.write_error.take() {
        Some(error) => Err(RunError::Open(error)),
        None => Ok(started),
    }
}

/// Starts the core on this system, and logs what it has found.
fn recover(
    site: SiteSettings<'_>,
    clock: Clock,
    disk: Arc<dyn Disk>,
) -> Result<(Started, Option<UnsavedName>), RunError> {
    let random = random_seed().map_err(RunError::System)?;
    let mut unsaved_name = None;
    let started = recover_on(site, clock, disk, &mut || {
        let (name, unsaved) = identity::gateway_id(site.config, random);
        unsaved_name = unsaved;
        name
    })?;
    Ok((started, unsaved_name))
}

/// As [`recover`], under the given name.
pub(super) fn recover_on(
    site: SiteSettings<'_>,
    clock: Clock,
    disk: Arc<dyn Disk>,
    name: &mut dyn FnMut() -> String,
) -> Result<Started, RunError> {
    let host = Host {
        disk,
        store_options: store_options(site.config),
        quota_bytes_max: u64::MAX,
        clock: &|| clock.now(),
        system_boot: clock::system_boot(),
        began_ms: clock.began_system_ms(),
        last_write_ms: last_write_ms(&site.config.storage.path),
        name,
        seed: random_seed().map_err(RunError::System)?,
    };
    let mut lines = Vec::new();
    let mut started = gatewayd_gateway::start(host, site, &mut lines);
    notices::log(lines);
    if let Ok(Started { gateway, .. }) = &mut started {
        #[expect(
            clippy::disallowed_methods,
            reason = "the board image passes its date in the unit's environment"
        )]
        let date = std::env::var("GATEWAYD_SYSTEM_DATE");
        gateway.set_system_date(date.ok().filter(|date| !date.is_empty()));
    }
    started.map_err(|error| match error {
        StartError::Format { what, writer } => RunError::Format { what, writer },
        StartError::Open(error) => RunError::Open(error),
        StartError::Replay(error) => RunError::Replay(error),
        StartError::Series(error) => RunError::Series(error),
    })
}

/// The newest modification time among the files of a state folder.
fn last_write_ms(folder: &Path) -> Option<i64> {
    let times = FILES.iter().filter_map(|name| fs::metadata(folder.join(name)).ok()?.modified().ok());
    times.max()?.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
}

/// Opens the listeners and the control socket, and serves until a signal comes. Returns the control socket,
/// which stays open during the stop.
async fn serve(
    tasks: &Tasks,
    http: &Rc<HttpState>,
    listeners: &Rc<Listeners>,
    disk: Weak<dyn Disk>,
    source: SettingsSource,
    settings: LoadedSettings,
) -> Result<Option<Rc<SocketPath>>, RunError> {
    let core = &tasks.core;
    let mut terminate = signal(SignalKind::terminate()).map_err(RunError::System)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(RunError::System)?;
    // The control socket comes before the listeners. After a kill its old file refuses connections, and a
    // script that has reached a listener must not meet that.
    let control = match bind_control(&settings.config.control_socket()) {
        // Outside the default state folder the socket is on the card, and alarms matter more than it does.
        Err(error) if core.gateway().broker().has_outage() => {
            tracing::error!("{error}; until a restart, subcommands reach this gateway only with --url");
            None
        }
        bound => Some(Rc::new(bound?)),
    };
    let prepared = listeners.prepare_start(&settings).await.map_err(RunError::Bind)?;
    spawn_local(watch::run_periodic_tasks(Rc::clone(core)));
    spawn_local(watch::feed_watchdog(Rc::clone(core)));
    listeners.commit(prepared);
    listeners.warn_of_unused();
    core.guard().configure(&settings);
    settings.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let parts = ReloadedParts {
        listeners: Rc::clone(listeners),
        sockets: Rc::clone(&tasks.sockets),
        http_connections: Rc::clone(&http.connections),
        dialer: Rc::clone(&tasks.dialer),
    };
    let host = HostWatch::new(core, disk, source.clone(), &settings);
    let reloader = Reloader::new(Rc::clone(core), parts, host, source, settings);
    core.begin_serving();
    reloader.start().map_err(RunError::System)?;
    http.set_reloader(&reloader);
    spawn_local(http::reported_devices::keep_current(Rc::clone(http)));
    if let Some(control) = &control {
        spawn_local(accept_control(Rc::clone(http), Rc::clone(control)));
    }
    core.request_round();
    notify::ready();
    tokio::select! {
        _ = terminate.recv() => tracing::info!("stopping: SIGTERM"),
        _ = interrupt.recv() => tracing::info!("stopping: SIGINT"),
    }
    Ok(control)
}

/// Binds the control socket, for the daemon's own user and group.
pub(super) fn bind_control(path: &Path) -> Result<SocketPath, RunError> {
    let failed = |error| RunError::Control { path: path.to_owned(), error };
    if let Some(folder) = path.parent() {
        fs::DirBuilder::new().recursive(true).mode(0o755).create(folder).map_err(failed)?;
    }
    // The state folder's lock proves that no other daemon uses the path, so an existing socket is a leftover.
    let socket = SocketPath::bind_own(path).map_err(failed)?;
    socket.set_access(SocketAccess::CONTROL).map_err(failed)?;
    Ok(socket)
}

pub(super) async fn accept_control(state: Rc<HttpState>, socket: Rc<SocketPath>) {
    // The control socket has a limit of its own, so that clients of the listeners cannot keep the operator
    // out.
    let permits = Arc::new(Semaphore::new(CONTROL_CONNECTIONS_MAX));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        match socket.listener.accept().await {
            Ok((stream, _)) => {
                let peer = unix_peer(&stream);
                http::serve(&state, stream, ConnectionSource::Control { peer, _permit: permit });
            }
            Err(error) => {
                tracing::warn!(%error, "control connection not accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Says what a stop has cost whose last batch was not written.
fn log_unfinished_stop(acknowledgements: Acknowledgements) {
    match acknowledgements {
        Acknowledgements::Wait => {
            tracing::error!("the flash did not take the last batch in time; what was acknowledged is on it");
        }
        Acknowledgements::SomeFromMemory { copies } | Acknowledgements::FromMemory { copies } => {
            tracing::error!(
                messages = copies,
                "the flash still fails; what was acknowledged from memory and not delivered is lost"
            );
        }
    }
}
