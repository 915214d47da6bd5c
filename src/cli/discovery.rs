//! Finds the gateway of this machine, also when its configuration has become invalid.

use std::io;
use std::path::{Path, PathBuf};

use crate::control::{self, SYSTEM_SOCKET};
use crate::target::Target;
use gatewayd_config::{Config, state_paths_despite_mistakes};
use gatewayd_host::client::Client;
use gatewayd_host::terminal::Io;
use gatewayd_host::transfer_hold;

/// What a subcommand does when the configuration does not load.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnInvalidConfig {
    /// Asks the gateway if it still runs on its earlier settings, and fails otherwise.
    AskIfRunning,
    /// Goes on with the defaults, whether a gateway runs or not.
    UseDefaults,
    Fail,
    /// Fails, and says that the gateway keeps its settings.
    FailUnchanged,
}

/// The gateway of the configuration file `named`, or of the usual one. `None` after that file's errors were printed.
pub(crate) fn local_target(
    named: Option<&Path>,
    on_invalid: OnInvalidConfig,
    io: &mut Io<'_>,
) -> io::Result<Option<Target>> {
    let mut loaded = Config::load(named, io.files);
    let hold = match &loaded {
        Ok(config) => transfer_hold::reason(named, &config.storage.path),
        Err(_) => transfer_hold::unfinished_unpack(named),
    };
    if let Some(why) = hold {
        writeln!(io.err, "warning: {why}")?;
    }

    match (&loaded, on_invalid) {
        (Err(_), OnInvalidConfig::AskIfRunning) => {
            let socket = control_socket(named, &usual_config(named, None, io), io)?;
            let target = Target::new(Client::local(socket), None);
            if target.runs_despite_mistakes(named) {
                return Ok(Some(target));
            }
        }
        (Err(_), OnInvalidConfig::UseDefaults) => {
            // A file that was named, and names a folder of its own, is not about the machine's usual gateway.
            let own = named.and_then(|_| state_paths_despite_mistakes(named, io.files).into_iter().next());
            loaded = Ok(usual_config(named, own, io));
        }
        _ => {}
    }

    let Some(config) = io.loaded(loaded)? else {
        if on_invalid == OnInvalidConfig::FailUnchanged {
            writeln!(io.err, "nothing has changed")?;
        }
        return Ok(None);
    };
    let socket = control_socket(named, &config, io)?;
    Ok(Some(Target::new(Client::local(socket), Some(config))))
}

/// The defaults, with the state folder that a wrong configuration seems to name.
/// If no gateway has used such a folder, it is `fallback`, or else the default.
fn usual_config(named: Option<&Path>, fallback: Option<PathBuf>, io: &Io<'_>) -> Config {
    let mut config = Config::default();
    let mut folders = state_paths_despite_mistakes(named, io.files).into_iter();
    let in_use = folders.find(|folder| folder.join("gateway.lock").exists());
    config.storage.path = in_use.or(fallback).unwrap_or_else(|| io.files.state_path());
    config
}

/// The gateway that a verb asks. One that systemd runs is found by users whose own state lies elsewhere, who
/// are told so; not by a configuration that was named.
fn control_socket(named: Option<&Path>, config: &Config, io: &mut Io<'_>) -> io::Result<PathBuf> {
    let own = config.control_socket();
    let (socket, is_fallback) = control::control_socket(named.is_some(), own, Path::new(SYSTEM_SOCKET));
    if is_fallback {
        writeln!(io.err, "asking the system's gateway, on {}", socket.display())?;
    }
    Ok(socket)
}
