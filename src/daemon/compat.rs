//! The released ways to run a gateway, which take the settings of 0.4.0.

#![cfg_attr(clippy, expect(deprecated, reason = "they take an old shape"))]

use crate::lifecycle::{RunError, repair_state, run_daemon};
use gatewayd_config::SiteConfig;
use gatewayd_host::settings::SettingsSource;
use gatewayd_host::settings::compat::{Settings, with_later_keys};

/// Runs the gateway with these settings until SIGTERM or SIGINT; SIGHUP has them read again from `source`. Keys
/// that are newer than 0.4.0 are read from `source` at once.
///
/// # Errors
/// The gateway cannot start; [`RunError`] says why.
pub fn run(source: SettingsSource, settings: Settings) -> Result<(), RunError> {
    // Settings that a program has made itself need no file.
    let later = SiteConfig::load(source.path.as_deref(), &source.files).unwrap_or_default();
    run_daemon(source, with_later_keys(settings, later))
}

/// Recovers the state folder as a start does, setting damaged parts aside, and stops cleanly. No listener is
/// opened. Returns what was damaged, one text each.
///
/// # Errors
/// The gateway cannot start; [`RunError`] says why.
pub fn repair(settings: &Settings) -> Result<Vec<String>, RunError> {
    repair_state(&with_later_keys(settings.clone(), SiteConfig::default()))
}
