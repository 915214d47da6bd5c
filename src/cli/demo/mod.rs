//! The verb `demo`: a simulated plant, its gateway, a worker and a second gateway as the cloud, on loopback.
//!
//! ```text
//! sensors ── MQTT ──> site gateway ── uplink ── line ──> cloud gateway ── AMQP ──> worker
//! meter <── Modbus ────────┴── AMQP ──> worker
//! ```
//!
//! The gateways are child processes. Sensors, workers, the meter and the line are threads with blocking sockets.
//! The main thread follows the `scenario`, counts what the others tell it in the `tally`, and prints the
//! `report`.

#![expect(clippy::disallowed_methods, reason = "the demo drives processes and clients in real time")]

mod connection;
mod folder;
mod gateways;
mod interruption;
mod line;
mod meter;
mod plant;
mod report;
mod scenario;
mod sensors;
mod tally;
mod threads;
mod worker;

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use folder::Folder;
use gatewayd_host::terminal::{Exit, Io};
use interruption::Interruption;
use scenario::Scenario;

pub use gateways::end_with_demo;

/// Why the demo ends before its scenario does.
#[derive(Debug)]
enum Stop {
    /// A signal came, or nobody reads the output any more.
    Interrupted,
    Failed(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

/// Runs the demo until it is interrupted, or with failures for `duration`. The commands that it suggests
/// begin with `program`. Call it on the main thread: the gateways end with the thread that started them.
///
/// # Errors
/// Writing to the terminal failed.
pub fn run(program: &Path, duration: Option<Duration>, io: &mut Io<'_>) -> io::Result<Exit> {
    match play(program, duration, io.out) {
        Ok(exit) => Ok(exit),
        Err(Stop::Interrupted) if duration.is_none() => {
            // The terminal may be gone, which is one of the ways to end the demo.
            drop(writeln!(io.out, "\nStopped. The temporary folder is removed."));
            Ok(Exit::Ok)
        }
        Err(Stop::Interrupted) => {
            writeln!(io.err, "\ngatewayd demo: interrupted before the readings were counted")?;
            Ok(Exit::Failed)
        }
        Err(Stop::Failed(error)) => {
            writeln!(io.err, "gatewayd demo: {error}")?;
            Ok(Exit::Failed)
        }
    }
}

/// Everything that this starts or creates is gone when it returns.
fn play(program: &Path, duration: Option<Duration>, out: &mut dyn Write) -> Result<Exit, Stop> {
    // Signals are caught before there is anything to clean up.
    let interruption = Interruption::watch()?;
    let folder = Folder::create()?;
    let mut scenario = Scenario::start(folder.path(), interruption, out)?;
    scenario.introduce(program)?;
    match duration {
        Some(duration) => scenario.run_with_failures(duration),
        None => scenario.run_until_interrupted(),
    }
}
