//! Notifications to systemd: ready, reloading, stopping, a line of status, and the watchdog's keep-alive.
//! Without systemd nothing is sent.

use std::cell::RefCell;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{env, io};

use sd_notify::NotifyState;

/// The time that a start asks for, because reading damaged files takes long.
const START_TIMEOUT: Duration = Duration::from_secs(600);

thread_local! {
    /// The status line that was sent last. Only the core thread sends it.
    static STATUS: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Reports that the start has begun, and extends its time limit.
pub(crate) fn starting() {
    waiting("reading what is on flash");
}

/// Reports what the start is waiting for, and extends its time limit.
pub(crate) fn waiting(line: &str) {
    let micros = u32::try_from(START_TIMEOUT.as_micros()).unwrap_or(u32::MAX);
    tell(&[NotifyState::ExtendTimeoutUsec(micros), NotifyState::Status(line)]);
}

/// Reports that the listeners are open.
pub(crate) fn ready() {
    tell(&[NotifyState::Ready]);
}

/// Reports that a reload has begun. [`ready`] reports its end, whether it succeeded or not. With
/// `Type=notify-reload` systemd wants both, and the monotonic time.
pub(crate) fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => tell(&[NotifyState::Reloading, now]),
        Err(_) => tell(&[NotifyState::Reloading]),
    }
}

/// Reports that the stop has begun.
pub(crate) fn stopping() {
    tell(&[NotifyState::Stopping, NotifyState::Status("stopping")]);
}

/// Sets the line that `systemctl status` shows. An unchanged line is not sent again.
pub(crate) fn status(line: &str) {
    STATUS.with_borrow_mut(|told| {
        if told != line {
            line.clone_into(told);
            tell(&[NotifyState::Status(line)]);
        }
    });
}

/// Resets the timer of systemd's watchdog.
pub(crate) fn feed() {
    tell(&[NotifyState::Watchdog]);
}

/// The timeout of systemd's watchdog, if the unit has one.
pub(crate) fn watchdog_interval() -> Option<Duration> {
    sd_notify::watchdog_enabled()
}

fn tell(states: &[NotifyState<'_>]) {
    if let Err(error) = send(states) {
        tracing::debug!(%error, "systemd was not told");
    }
}

/// Sends as sd_notify(3) does. A socket name that begins with `@`, as container managers give it, is in the
/// abstract namespace.
fn send(states: &[NotifyState<'_>]) -> io::Result<()> {
    let Some(name) = env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(&name)?,
    };
    let message: String = states.iter().map(|state| format!("{state}\n")).collect();
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop)
}
