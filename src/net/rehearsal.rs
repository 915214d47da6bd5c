//! The rehearsal of a migration, while the update that brings it may still be taken back.
//!
//! The version before cannot read migrated state. So the gateway migrates a copy, and answers nothing but `status`: it
//! can be judged, and whatever the verdict is, no acknowledged message lies in the copy alone.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{env, fs, io};

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::core::Core;
use super::http::api::{self, Caller};
use super::http::body::AnswerBody;
use super::systemd::notify;
use crate::auth::Role;
use crate::http::Response;
use crate::http::routes::{self, Operation};
use crate::store::disk::PAGE_BYTES;
use crate::store::{self, Disk, FileDisk};

/// Names the file that an updater makes once the running version stays.
const VARIABLE: &str = "GATEWAYD_MIGRATE_AFTER";
/// The copy's folder, inside the state folder.
const COPY: &str = "rehearsal";
const MARK_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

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
            let (len, mut page) = (from.len()?, [0; PAGE_BYTES]);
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

/// Removes the copy, which a power cut may have left too.
pub(super) fn remove_copy(state: &FileDisk) {
    match fs::remove_dir_all(state.path().join(COPY)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, "the folder {COPY} in the state folder was not removed");
        }
        _ => {}
    }
}

/// Answers `status` until the mark is there, which is true, or a signal ends the gateway.
pub(super) async fn serve(core: &Rc<Core>, control: &UnixListener, mark: &Path) -> io::Result<bool> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // The real start reads the configuration anyway.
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
        let service = service_fn(|request| async {
            Ok::<_, Infallible>(Box::pin(answer(core, request, &notice)).await.unwrap_or_else(api::whole))
        });
        let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        // Who hangs up or stalls has only lost its own answer.
        drop(timeout(REQUEST_TIMEOUT, serving).await);
    }
    Ok(true)
}

async fn answer(
    core: &Rc<Core>,
    request: hyper::Request<Incoming>,
    notice: &str,
) -> Result<hyper::Response<AnswerBody>, Response> {
    let (route, names) = routes::find(request.method().as_str(), request.uri().path())?;
    if !matches!(route.operation, Operation::Status) {
        return Err(Response::error(503, notice));
    }
    let call = routes::call(route, names, request.uri().query().unwrap_or_default())?;
    let role = Some(Role::Viewer);
    let caller = Caller { from_control: true, user: None, role, holder: Box::default(), allowed: None };
    Ok(api::answer(core, &call, caller, request).await)
}
