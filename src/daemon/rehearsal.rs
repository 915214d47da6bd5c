//! The rehearsal of a migration: a trial run on a copy of the state, while the update that brings it may
//! still be rolled back.
//!
//! The previous version cannot read migrated state. So the gateway migrates a copy and answers nothing but
//! `status` and `uplink test`. The updater can judge it, and whether the update stays or not, no acknowledged
//! message exists only in the copy.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, io};

use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::http::status_only;
use super::systemd::notify;
use super::tasks::Tasks;
use super::uplink::PreparedUplinks;
use gatewayd_store::disk::PAGE_BYTES;
use gatewayd_store::{self as store, Disk, FileDisk};

/// The environment variable that names the file which an updater makes once the running version stays.
const VARIABLE: &str = "GATEWAYD_MIGRATE_AFTER";
/// The copy's folder, inside the state folder.
const COPY: &str = "rehearsal";
const MARK_INTERVAL: Duration = Duration::from_millis(500);

/// The file that the start has to wait for, if any.
pub(super) fn awaited_mark(state: &FileDisk) -> Option<PathBuf> {
    let mark = PathBuf::from(env::var_os(VARIABLE).filter(|name| !name.is_empty())?);
    (!mark.exists() && store::start_migrates(state)).then_some(mark)
}

/// Copies the store's files. Pages of zeros become holes.
pub(super) fn make_copy(state: &FileDisk) -> io::Result<FileDisk> {
    let copy = FileDisk::new(&state.path().join(COPY)).map_err(io::Error::other)?;
    for name in store::FILES {
        if let Some(from) = state.open(name, false)?
            && let Some(to) = copy.open(name, true)?
        {
            let len = from.len()?;
            let mut page = [0; PAGE_BYTES];
            to.set_len(len)?;
            for offset in (0..len).step_by(PAGE_BYTES) {
                let page = &mut page[..usize::try_from(len - offset).unwrap_or(PAGE_BYTES).min(PAGE_BYTES)];
                from.read(offset, page)?;
                if page != [0; PAGE_BYTES] {
                    to.write(offset, page)?;
                }
            }
        }
    }
    Ok(copy)
}

/// Removes the copy, also one that a power cut has left behind.
pub(super) fn remove_copy(state: &FileDisk) {
    match fs::remove_dir_all(state.path().join(COPY)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, "the folder {COPY} in the state folder was not removed");
        }
        _ => {}
    }
}

/// Answers requests until the file `mark` exists or a signal comes. Returns true in the first case.
pub(super) async fn serve(
    tasks: &Tasks,
    uplinks: &PreparedUplinks,
    control: &UnixListener,
    mark: &Path,
) -> io::Result<bool> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // SIGHUP is ignored, because the real start reads the configuration anyway.
    let _ignored = signal(SignalKind::hangup())?;
    let notice =
        format!("rehearsing a migration on a copy: no client is served until {} exists", mark.display());
    tracing::warn!("{notice}");
    notify::ready();
    while !mark.exists() {
        let stream = tokio::select! {
            _ = terminate.recv() => return Ok(false),
            _ = interrupt.recv() => return Ok(false),
            () = sleep(MARK_INTERVAL) => continue,
            accepted = control.accept() => accepted?.0,
        };
        status_only::serve(tasks, uplinks, stream, &notice).await;
    }
    Ok(true)
}
