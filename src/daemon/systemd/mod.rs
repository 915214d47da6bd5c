//! What the daemon tells systemd: readiness, status, and the watchdog.

pub(super) mod notify;
pub(super) mod watch;
