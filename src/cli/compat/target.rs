//! The released client and target, whose methods take the types of the command line.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use serde_json::Value;

use super::{Invocation, Request};
use crate::command::Command;
use crate::dispatch::job;
use crate::remote::Remote;
use crate::request::ApiRequest;
use crate::target;
use gatewayd_config::{Config, ConfigSource};
use gatewayd_host::admin::AdminRequest;
use gatewayd_host::client::{self, Body};
use gatewayd_host::terminal::{Exit, Io};

/// A client of one gateway's HTTP API. Each request has a connection of its own.
pub struct Client(client::Client);

impl Client {
    /// A client of the gateway on this machine, through its control socket.
    #[must_use]
    pub const fn local(socket: PathBuf) -> Self {
        Self(client::Client::local(socket))
    }

    /// A client of the gateway at `url`.
    ///
    /// # Errors
    /// The URL or a certificate file is wrong.
    pub fn remote(
        url: &str,
        remote: &Remote,
        login: Option<&(String, String)>,
        files: &dyn ConfigSource,
    ) -> Result<Self, String> {
        remote.client(url, login, files).map(Self)
    }

    /// The path of the control socket, for a client that uses it.
    #[must_use]
    pub fn socket(&self) -> Option<&Path> {
        self.0.socket()
    }

    /// True when requests leave this machine unencrypted.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        self.0.is_exposed()
    }

    /// Status and body of the answer to `GET target`, which must come promptly.
    ///
    /// # Errors
    /// No gateway answers.
    pub fn get(&self, target: &str) -> io::Result<(u16, String)> {
        self.0.get(target)
    }

    /// The JSON at `target`.
    ///
    /// # Errors
    /// The gateway does not answer, refuses, or sends no JSON. The text is a sentence about the gateway.
    pub fn document(&self, target: &str) -> Result<Value, String> {
        self.0.document(target)
    }

    /// Sends a request. Once the gateway has accepted the connection, it may take its time.
    ///
    /// # Errors
    /// No gateway answers.
    pub fn send(&self, method: &str, target: &str, body: &[u8]) -> io::Result<(u16, Body)> {
        self.0.send(method, target, body)
    }

    /// Passes the body to `piece` as it arrives. Returns the status, and the whole body when the status is
    /// not 200.
    ///
    /// # Errors
    /// No gateway answers, the answer breaks off, or `piece` fails.
    pub fn stream(
        &self,
        method: &str,
        target: &str,
        piece: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<(u16, String)> {
        self.0.stream(method, target, piece)
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The gateway that a verb is for.
pub struct Target {
    pub client: Client,
    /// The gateway's configuration, if it is on this machine. Some verbs then also work while it is stopped.
    pub config: Option<Config>,
    /// Whether answers may be shown in colour.
    pub has_colour: bool,
}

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

    #[doc(hidden)]
    pub fn run_command(&self, command: &Command, io: &mut Io<'_>) -> io::Result<Exit> {
        job(command).run_on(&self.current(), io)
    }

    #[doc(hidden)]
    pub fn run_on_files(&self, request: &ApiRequest, body: &[u8], io: &mut Io<'_>) -> io::Result<Exit> {
        let request =
            AdminRequest { method: request.method, target: request.target.clone(), body: body.to_vec() };
        self.current().run_on_files(&request, io)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn runs_despite_mistakes(&self, named: Option<&Path>) -> bool {
        self.current().runs_despite_mistakes(named)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn trusts_clock(&self) -> bool {
        self.current().trusts_clock()
    }

    fn current(&self) -> target::Target {
        target::Target {
            client: self.client.0.clone(),
            config: self.config.clone(),
            has_colour: self.has_colour,
        }
    }
}
