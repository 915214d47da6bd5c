//! The error of a subcommand that writes files.

use std::io;

use gatewayd_host::terminal::Exit;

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
