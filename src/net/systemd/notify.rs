//! What systemd is told about the service: ready, reloading, stopping, a line of status, and that the watchdog need not
//! bite. Without systemd nobody is told.

use std::cell::RefCell;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{env, io};

use sd_notify::NotifyState;

/// A start that reads damaged files may take so long.
const START_TIMEOUT: Duration = Duration::from_secs(600);

thread_local! {
    /// The line that was told last: only the core's thread tells.
    static STATUS: RefCell<String> = const { RefCell::new(String::new()) };
}

/// The start began: it may take its time.
pub(crate) fn starting() {
    let micros = u32::try_from(START_TIMEOUT.as_micros()).unwrap_or(u32::MAX);
    tell(&[NotifyState::ExtendTimeoutUsec(micros), NotifyState::Status("reading what is on flash")]);
}

/// Listeners are open.
pub(crate) fn ready() {
    tell(&[NotifyState::Ready]);
}

/// The configuration is being read again; [`ready`] says that it is done, whether it was taken or not. systemd wants
/// both, with the monotonic time, where the unit says `Type=notify-reload`.
pub(crate) fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => tell(&[NotifyState::Reloading, now]),
        Err(_) => tell(&[NotifyState::Reloading]),
    }
}

/// The stop began.
pub(crate) fn stopping() {
    tell(&[NotifyState::Stopping, NotifyState::Status("stopping")]);
}

/// The line that `systemctl status` shows; nobody is told the same twice.
pub(crate) fn status(line: &str) {
    STATUS.with_borrow_mut(|told| {
        if told != line {
            line.clone_into(told);
            tell(&[NotifyState::Status(line)]);
        }
    });
}

/// The watchdog may wait again.
pub(crate) fn feed() {
    tell(&[NotifyState::Watchdog]);
}

/// How often systemd wants to be fed, if it does.
pub(crate) fn watchdog_interval() -> Option<Duration> {
    sd_notify::watchdog_enabled()
}

fn tell(states: &[NotifyState<'_>]) {
    if let Err(error) = send(states) {
        tracing::debug!(%error, "systemd was not told");
    }
}

/// As sd_notify(3). Container managers give a name that begins with `@`: it is in the abstract namespace.
fn send(states: &[NotifyState<'_>]) -> io::Result<()> {
    let Some(name) = env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(&name)?,
    };
    let message: String = states.iter().map(|state| format!("{state}\n")).collect();
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop)
}
