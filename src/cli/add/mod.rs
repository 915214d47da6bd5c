//! Subcommands that write configuration files: `device`, `worker` and `uplink` with `add` and `rm`, and `user add --role`.
//!
//! Each opens a [`Change`], plans its files in it, and applies it. `change` checks, reloads and undoes. `files` holds
//! the planned files, `marks` recognises the text that a command has written, `pending` judges other edits that wait
//! for a reload, and `login` plans passwords and access rules.

mod change;
pub(crate) mod device;
mod endpoint;
mod files;
mod login;
mod marks;
mod pending;
pub(crate) mod uplink;
pub(crate) mod user;
pub(crate) mod worker;

use std::path::PathBuf;
use std::{fmt, io};

use clap::ArgMatches;

pub(crate) use change::Change;

use crate::argument::{Argument, Kind, option};
use crate::command::AnyCommand;
use crate::discovery::OnInvalidConfig;
use crate::job::Job;
use crate::target::Target;
use crate::verb::{Given, Verb};
use gatewayd_host::display::printable;
use gatewayd_host::terminal::{Exit, Io};

pub(crate) const DRY_RUN: Argument =
    option("dry-run", Kind::Flag, "Show the changes to the files, and make none");
pub(crate) const DROP_MESSAGES: Argument =
    option("drop-messages", Kind::Flag, "Also delete the messages that still wait");

/// Why a subcommand has failed, and its exit status.
#[derive(Debug)]
pub(crate) struct Failure(pub Exit, pub String);

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self(Exit::Failed, why)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        error.to_string().into()
    }
}

type Run = fn(Given<'_>, &Target, &mut Io<'_>) -> Result<(), Failure>;

/// A parsed subcommand that writes configuration files.
pub(crate) struct ChangeCommand {
    config: Option<PathBuf>,
    verb: &'static Verb,
    matches: ArgMatches,
    run: Run,
}

impl fmt::Debug for ChangeCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.verb.name, self.matches)
    }
}

/// The command that calls `run` with the given arguments and this machine's gateway.
pub(crate) fn command(given: Given<'_>, run: Run) -> AnyCommand {
    AnyCommand::Change(ChangeCommand {
        config: given.config(),
        verb: given.verb,
        matches: given.matches.clone(),
        run,
    })
}

impl ChangeCommand {
    pub fn job(&self) -> Job<'_> {
        let job = Job::gateway(self.config.as_deref(), OnInvalidConfig::FailUnchanged, |target, io| {
            let given = Given { verb: self.verb, matches: &self.matches, default_name: None };
            let Err(Failure(exit, why)) = (self.run)(given, target, io) else { return Ok(Exit::Ok) };
            why.lines().try_for_each(|line| writeln!(io.err, "{}", printable(line))).map(|()| exit)
        });
        job.no_url("this subcommand writes the gateway's files: run it on that machine, without --url")
    }
}

/// Prints lines that may contain names from files or from clients.
pub(crate) fn print_lines(lines: &[String], io: &mut Io<'_>) -> Result<(), Failure> {
    Ok(lines.iter().try_for_each(|line| writeln!(io.out, "{}", printable(line)))?)
}
