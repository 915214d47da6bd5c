//! Takes the gateway out of service for a transfer, and puts it back if the transfer fails.

use std::io::{self, Write};
use std::path::Path;

use super::systemd::Units;
use gatewayd_daemon::stop_signals::StopSignals;
use gatewayd_host::transfer_hold::Hold;
use gatewayd_store::backend::lock_for_reading;
use gatewayd_store::{FileDisk, FolderError};

/// What one command does to keep the gateway from running. The hold outlasts the value, unless it is released.
pub(super) struct Outage {
    pub units: Option<Units>,
    pub hold: Hold,
    pub signals: StopSignals,
    /// An earlier command has set the hold, so a failure of this one must leave it.
    was_held: bool,
}

impl Outage {
    /// Stops nothing yet. From here on a signal fails the transfer instead of ending the process.
    pub fn new(config: Option<&Path>, hold: Hold) -> io::Result<Self> {
        Ok(Self { units: Units::of(config), was_held: hold.is_set(), hold, signals: StopSignals::catch()? })
    }

    /// Stops the service, and locks those of the state folders that exist. The caller sets the hold while it has the
    /// locks, so that no start slips in between.
    pub fn stop(&mut self, states: &[&Path]) -> Result<Vec<FileDisk>, String> {
        self.units.as_mut().map_or(Ok(()), Units::stop)?;
        let mut states: Vec<_> = states.iter().filter(|state| state.exists()).collect();
        states.dedup_by_key(|state| state.canonicalize().ok());
        let locks = states.into_iter().map(|state| lock_for_reading(state));
        locks.collect::<Result<_, _>>().map_err(|error| match error {
            FolderError::InUse { .. } => format!("{error}; stop the gateway first"),
            FolderError::Io { .. } => error.to_string(),
        })
    }

    /// Puts everything back as this command has found it. It acts before it prints, since the terminal may be gone.
    pub fn undo(&self, err: &mut dyn Write) -> io::Result<()> {
        if self.was_held {
            return writeln!(err, "the gateway stays stopped, as an earlier transfer has left it");
        }
        match self.hold.release().and_then(|()| self.units.as_ref().map_or(Ok(false), Units::resume)) {
            Ok(false) => Ok(()),
            Ok(true) => writeln!(err, "the transfer is given up, and the service was started again"),
            Err(why) => writeln!(err, "the gateway stays stopped: {why}"),
        }
    }
}
