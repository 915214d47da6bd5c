//! `export` of a stopped gateway. This process runs the gateway on a view of the state and asks that, so the answer is
//! the one that the next start would give, with the readings that still wait in the row log.
//!
//! An export lasts as long as its reader likes, so it must not hold a start up. It keeps no lock, and ends when a file
//! changes.

use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::request::ApiRequest;
use crate::state_folder::state_in;
use crate::state_view::{StateView, in_temporary_folder, noted_series_transaction, repair_series};
use crate::target::Target;
use gatewayd_config::{Config, OnCorrupt};
use gatewayd_daemon::private_gateway::PrivateGateway;
use gatewayd_host::client::Client;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_host::zones;
use gatewayd_store::backend::{lock_for_reading, unlocked};
use gatewayd_store::{FILES, FileDisk};

/// Exports from the running gateway, or else from its state folder.
///
/// # Errors
/// The state cannot be opened, or writing to the terminal failed.
pub(crate) fn export(
    target: &Target,
    named: Option<&Path>,
    request: &ApiRequest,
    io: &mut Io<'_>,
) -> io::Result<Exit> {
    let Some(folder) = stopped_state(target) else { return target.ask(request, io) };
    let Some(mut config) = io.loaded(Config::load(named, io.files))? else {
        return Ok(Exit::BadConfiguration);
    };
    config.storage.on_corrupt = OnCorrupt::Quarantine;
    writeln!(io.err, "no gateway runs: reading {}", folder.path().display())?;
    let names_zone = request.asked_zone().is_some_and(|zone| !zone.is_unknown());
    if config.zone().is_local() && !names_zone && zones::differs_from_machine() {
        // The variable `TZ` of a stopped gateway is unknown.
        let name = &config.zone().actual_name;
        writeln!(
            io.err,
            "note: local times are in {name}, which this shell's TZ names; --zone sets another zone"
        )?;
    }

    let mut out =
        WhileUnchanged { out: &mut *io.out, folder: folder.path().to_owned(), stamps: stamps(folder.path()) };
    let view = StateView::new(Arc::new(unlocked(folder)), None)?;
    // The answer itself tells of the gaps that this leaves.
    repair_series(&view.disk, noted_series_transaction(&view.disk, &config)).map_err(io::Error::other)?;

    let socket_folder = in_temporary_folder(None, PrivateFolder::create)?;
    let socket = socket_folder.0.join("control.sock");
    let collection = request.call().map(|call| call.name().to_owned()).unwrap_or_default();
    let gateway = PrivateGateway::start(config, view.disk, socket.clone(), collection)?;

    let mut guarded =
        Io { out: &mut out, err: &mut *io.err, input: &mut io::empty(), ask: None, files: io.files };
    let mut exit = Target::new(Client::local(socket), None).ask(request, &mut guarded)?;
    out.check()?;

    for doubt in view.lost_files.iter().chain(&gateway.doubts) {
        writeln!(io.err, "warning: readings may be missing: {doubt}")?;
        exit = exit.max(Exit::Failed);
    }
    Ok(exit)
}

/// The locked state folder, if the target is a gateway of this machine that does not run.
fn stopped_state(target: &Target) -> Option<FileDisk> {
    let path = &target.config.as_ref()?.storage.path;
    let has_state = !state_in(path).ok()??.is_empty();
    if has_state && target.client.get("/healthz").is_err() { lock_for_reading(path).ok() } else { None }
}

/// The inode and the time of the last write, for each file of the state.
type Stamps = [Option<(u64, i64, i64)>; FILES.len()];

fn stamps(folder: &Path) -> Stamps {
    FILES.map(|name| {
        fs::metadata(folder.join(name)).ok().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
    })
}

/// A writer that passes on only what was read before the state changed.
struct WhileUnchanged<'o> {
    out: &'o mut dyn Write,
    folder: PathBuf,
    stamps: Stamps,
}

impl WhileUnchanged<'_> {
    fn check(&self) -> io::Result<()> {
        if stamps(&self.folder) == self.stamps {
            return Ok(());
        }
        Err(io::Error::other(
            "the state has changed during the export, as when the gateway starts: export again",
        ))
    }
}

impl Write for WhileUnchanged<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.check()?;
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A temporary folder that only this user can enter.
struct PrivateFolder(PathBuf);

impl PrivateFolder {
    fn create(parent: &Path) -> io::Result<Self> {
        // The path of a socket has at most 107 bytes.
        if parent.as_os_str().len() > 70 {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let random = getrandom::u32().map_err(|error| io::Error::other(error.to_string()))?;
        let path = parent.join(format!("gatewayd-{random:08x}"));
        DirBuilder::new().mode(0o700).create(&path).map(|()| Self(path))
    }
}

impl Drop for PrivateFolder {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}
