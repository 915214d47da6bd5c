//! The released methods of [`Target`], which take the released forms of a command and of a request.

#![cfg_attr(clippy, expect(deprecated, reason = "one old shape holds another"))]

use std::io;

use super::Target;
use crate::cli::{Exit, Invocation, Io, Request};

impl Target {
    /// Runs a verb.
    ///
    /// # Errors
    /// Writing to the terminal failed.
    pub fn run(&self, invocation: &Invocation, io: &mut Io<'_>) -> io::Result<Exit> {
        self.run_command(&invocation.to_command(), io)
    }

    /// Has the gateway run a verb on its own files, and prints what that printed.
    ///
    /// # Errors
    /// Writing to the terminal failed.
    pub fn report(&self, request: &Request, body: &[u8], io: &mut Io<'_>) -> io::Result<Exit> {
        self.run_on_files(&request.to_api_request(), body, io)
    }
}
