//! `import mosquitto-db`: has the daemon's code import Mosquitto's saved state, and prints the result.

use std::io;
use std::path::Path;

use gatewayd_daemon::import::{KINDS, Tally, import};
use gatewayd_host::settings::LoadedSettings;
use gatewayd_host::terminal::{Exit, Io};

/// Imports `file` and prints how much was imported. The exit status is a failure when something did not fit.
///
/// # Errors
/// Writing to the terminal failed.
pub fn import_mosquitto_db(config: Option<&Path>, file: &Path, io: &mut Io<'_>) -> io::Result<Exit> {
    let settings = match LoadedSettings::load(config, io.files) {
        Ok(settings) => settings,
        Err(errors) => return writeln!(io.err, "{}", errors.join("\n")).map(|()| Exit::BadConfiguration),
    };
    match import(&settings, file) {
        Ok(tally) => report(&tally, io),
        Err(why) => writeln!(io.err, "{why}").map(|()| Exit::Failed),
    }
}

fn report(tally: &Tally, io: &mut Io<'_>) -> io::Result<Exit> {
    let taken: Vec<String> =
        KINDS.iter().zip(tally.taken).map(|((what, _), count)| format!("{count} {what}")).collect();
    writeln!(io.out, "imported {}", taken.join(", "))?;
    if tally.present > 0 {
        writeln!(
            io.out,
            "left out {} entries of sessions and retained topics that the gateway has already",
            tally.present
        )?;
    }
    for ((what, keys), count) in KINDS.iter().zip(tally.refused).filter(|(_, count)| *count > 0) {
        writeln!(
            io.err,
            "{count} {what} did not fit: raise {keys}, and import again into an empty state folder"
        )?;
    }
    Ok(if tally.refused == [0; KINDS.len()] { Exit::Ok } else { Exit::Failed })
}
