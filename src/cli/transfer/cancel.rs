//! `transfer cancel`: takes back a state that `transfer pack --stop` has handed over.

use std::io;
use std::path::Path;

use super::systemd::Units;
use gatewayd_host::files::refusal;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_host::transfer_hold::{Hold, unfinished_unpack};
use gatewayd_store::backend::lock_for_reading;

/// Releases the state, and starts the service.
///
/// # Errors
/// Writing to the terminal failed.
pub(crate) fn cancel(named: Option<&Path>, io: &mut Io<'_>) -> io::Result<Exit> {
    if let Some(why) = unfinished_unpack(named) {
        writeln!(io.err, "{why}; it cannot be cancelled, because the settings may be half replaced")?;
        return Ok(Exit::Failed);
    }
    let Some(config) = io.load_config(named)? else { return Ok(Exit::BadConfiguration) };

    let started =
        release(&config.storage.path).and_then(|()| Units::of(named).map(|units| units.start()).transpose());
    let then = match started {
        Ok(Some(())) => "the gateway runs",
        Ok(None) => "start the gateway now",
        Err(why) => return writeln!(io.err, "{why}").map(|()| Exit::Failed),
    };
    writeln!(
        io.out,
        "the state belongs to this machine again; the packed file lacks what it takes from now on"
    )?;
    writeln!(io.out, "{then}").map(|()| Exit::Ok)
}

fn release(state: &Path) -> Result<(), String> {
    let hold = Hold::of_state(state);
    state.read_dir().map_err(|error| refusal(state, "read", &error))?;
    if !hold.is_set() {
        return Err(format!("{} was not handed over; nothing has changed", state.display()));
    }
    // A packing that is still under way has the lock.
    let _lock = lock_for_reading(state).map_err(|error| error.to_string())?;
    hold.release()
}
