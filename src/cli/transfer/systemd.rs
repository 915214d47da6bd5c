//! Stops and starts the installed service around a transfer.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use gatewayd_config::DEFAULT_PATH;
use gatewayd_host::files::is_root;

const SERVICE: &str = "gatewayd.service";

/// The units of the gateway that systemd runs.
pub(super) struct Units {
    /// Those that [`Units::stop`] found active.
    stopped: Vec<String>,
}

impl Units {
    /// `None` unless systemd runs this machine, and `config` is the configuration of its installed service.
    pub fn of(config: Option<&Path>) -> Option<Self> {
        let is_usual = config.is_none_or(|config| config == Path::new(DEFAULT_PATH));
        let is_installed =
            || Path::new("/run/systemd/system").is_dir() && systemctl(&["cat", SERVICE]).is_ok();
        (is_usual && is_installed()).then_some(Self { stopped: Vec::new() })
    }

    /// Stops the service, and before it every unit that would start it again.
    pub fn stop(&mut self) -> Result<(), String> {
        let is_active = |unit: &String| systemctl(&["is-active", unit]).is_ok();
        let mut triggers = triggers()?;
        triggers.retain(is_active);
        self.stopped = triggers.iter().cloned().chain(Some(SERVICE.to_owned()).filter(is_active)).collect();
        for_units("stop", &triggers)?;
        // A service that fails again and again is not active, and must not start meanwhile either.
        systemctl(&["stop", SERVICE]).map(drop)
    }

    /// Starts again what was stopped. Returns whether there was anything.
    pub fn resume(&self) -> Result<bool, String> {
        for_units("start", &self.stopped).map(|()| !self.stopped.is_empty())
    }

    /// Starts the service with the units that were stopped, and with those that a boot would start: an earlier
    /// command may have stopped them.
    pub fn start(&self) -> Result<(), String> {
        let is_enabled =
            |unit: &str| systemctl(&["is-enabled", unit]).is_ok_and(|state| state.starts_with("enabled"));
        let mut units = triggers()?;
        units.retain(|unit| !self.stopped.contains(unit) && is_enabled(unit));
        units.extend(self.stopped.iter().filter(|unit| *unit != SERVICE).cloned());
        units.push(SERVICE.to_owned());
        for_units("start", &units)
    }
}

/// The socket, timer and path units that start the service, whatever they are called.
fn triggers() -> Result<Vec<String>, String> {
    let names = systemctl(&["show", "--property=TriggeredBy", "--value", SERVICE])?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// One call takes all units, because systemd refuses to start a socket once a connection to another has started the
/// service.
fn for_units(action: &str, units: &[String]) -> Result<(), String> {
    if units.is_empty() {
        return Ok(());
    }
    let arguments: Vec<_> = [action].into_iter().chain(units.iter().map(String::as_str)).collect();
    systemctl(&arguments).map(drop)
}

/// Returns what the command has printed.
fn systemctl(arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new("systemctl");
    // Ctrl-C must not cut a stop or a start short. Other users need the terminal, to be asked for a password.
    if is_root() {
        command.process_group(0);
    }
    let why = match command.args(arguments).output() {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("`systemctl {}` failed: {why}", arguments.join(" ")))
}
