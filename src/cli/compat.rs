//! The released forms of the command line's types and functions, and their conversions. The program itself
//! uses [`Command`], [`ApiRequest`] and `Layout`, which may grow.

#![cfg_attr(clippy, expect(deprecated, reason = "one old shape holds another"))]

pub mod target;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use crate::command::Command;
use crate::dispatch::job;
use crate::import::{MosquittoImport, RabbitMqImport};
use crate::job::Work;
use crate::parser::read_command;
use crate::printer::{Layout, Printer};
use crate::remote::Remote;
use crate::request::ApiRequest;
use crate::restore::Restore;
use crate::selection::{Get, print_notes};
use crate::setup::{CertificateCommand, Setup};
use crate::storage::StorageCommand;
use crate::{collection, rule, trace, uplink};
use gatewayd_base::time::Wall;
use gatewayd_documents::Shape;
use gatewayd_documents::compat::{Status, reshaped};
use gatewayd_host::admin::acl_test::AclTest;
use gatewayd_host::admin::ingest_test::IngestTest;
use gatewayd_host::admin::user::UserCommand;
use gatewayd_host::admin::{AdminRequest, AdminTask};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::compat::{Call, Operation, RuleOperation, current_call, current_operation, find};

/// What the command line asks for.
#[derive(Debug, PartialEq, Eq)]
pub enum Invocation {
    /// Run the gateway with this configuration file, else the usual one.
    Run {
        config: Option<PathBuf>,
    },
    CheckConfig {
        config: Option<PathBuf>,
        show_effective: bool,
    },
    /// Ask the running gateway.
    Status {
        config: Option<PathBuf>,
        json: bool,
        check: bool,
        ignore_losses: bool,
        watch: bool,
    },
    /// Have the running gateway read its configuration anew.
    Reload {
        config: Option<PathBuf>,
    },
    User {
        config: Option<PathBuf>,
        command: UserCommand,
    },
    /// Ask the running gateway for something.
    Ask {
        config: Option<PathBuf>,
        request: Request,
    },
    IngestTest(IngestTest),
    AclTest(AclTest),
    ImportMosquitto(MosquittoImport),
    ImportRabbitMq(RabbitMqImport),
    /// Mosquitto's persistence file into the state folder.
    ImportMosquittoDb {
        config: Option<PathBuf>,
        file: PathBuf,
    },
    /// Say what is wrong with all of it.
    Doctor {
        config: Option<PathBuf>,
    },
    /// The same, as JSON.
    DoctorJson {
        config: Option<PathBuf>,
    },
    /// A file for support; `-` is standard output.
    Support {
        config: Option<PathBuf>,
        file: String,
    },
    Setup(Setup),
    Certificate(CertificateCommand),
    /// A backup to this file; `-` is standard output.
    Backup {
        config: Option<PathBuf>,
        file: String,
    },
    Restore(Restore),
    /// Look after the files of the state folder.
    Storage {
        config: Option<PathBuf>,
        command: StorageCommand,
    },
    /// Manual pages into this folder.
    Manual {
        folder: PathBuf,
    },
    Completions {
        shell: String,
    },
    /// Help, the version or the API's description, to standard output.
    Help(String),
    /// What is wrong with the command line, to standard error.
    Usage(String),
    /// Run the demo: with failures for this long, else until it is interrupted.
    Demo {
        duration: Option<Duration>,
    },
}

/// What a verb asks of the running gateway.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    pub method: &'static str,
    /// Path and parameters.
    pub target: String,
    pub show: Show,
    /// `--watch`: the request is repeated.
    pub watch: bool,
    /// `--yes`: a deletion is not asked about.
    pub is_confirmed: bool,
}

/// How the answer is shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Show {
    /// The bytes as they arrive. A terminal gets control characters spelled out.
    Raw,
    /// The bytes as they arrive, with progress on standard error.
    Export,
    /// A table on a terminal, else the bytes as they arrive.
    TableOnTerminal,
    Table,
    Plot,
    Usage,
    /// A list of objects, as a table with these members as columns.
    Columns(&'static [&'static str]),
    /// An object of this shape, a line for each member.
    Document(&'static Shape),
    /// The answer of `trace`.
    Trace,
    /// The answers of `uplink` and `replay`.
    Uplinks,
    /// A list of alarms.
    Alarms,
    /// The answers of `rule test` and `rule replay`.
    RuleRun,
    /// One number: the member that holds it, and a sentence in which `#` stands for it.
    Count(&'static str, &'static str),
}

/// Converts between [`Invocation`] and [`Command`], given the variants that are the same in both.
macro_rules! conversions {
    ($($named:ident { $($field:ident),* }),* ; $($wrapping:ident),*) => {
        impl Invocation {
            pub(crate) fn to_command(&self) -> Command {
                match self {
                    $(Self::$named { $($field),* } => Command::$named { $($field: Clone::clone($field)),* },)*
                    $(Self::$wrapping(inner) => Command::$wrapping(inner.clone()),)*
                    &Self::Status { ref config, json, check, ignore_losses, watch } => {
                        Command::Status { config: config.clone(), json, check, ignore_losses, strict: false, watch, zone: None }
                    }
                    Self::Reload { config } => Command::Reload { config: config.clone(), json: false },
                    Self::Doctor { config } | Self::DoctorJson { config } => {
                        let json = matches!(self, Self::DoctorJson { .. });
                        Command::Doctor { config: config.clone(), json, no_payloads: false }
                    }
                    Self::Ask { config, request } => {
                        Command::Ask { config: config.clone(), request: request.to_api_request() }
                    }
                }
            }

            fn of(command: Command) -> Self {
                match command {
                    Command::Ask { config, request } if request.zone.is_none() => {
                        Self::Ask { config, request: Request::of(request) }
                    }
                    Command::Reload { config, json: false } => Self::Reload { config },
                    Command::Doctor { config, json: false, no_payloads: false } => Self::Doctor { config },
                    Command::Doctor { config, json: true, no_payloads: false } => Self::DoctorJson { config },
                    Command::Status { config, json, check, ignore_losses, strict: false, watch, zone: None } => {
                        Self::Status { config, json, check, ignore_losses, watch }
                    }
                    $(Command::$named { $($field),* } => Self::$named { $($field),* },)*
                    $(Command::$wrapping(inner) => Self::$wrapping(inner),)*
                    _ => Self::Usage("error: only the program gatewayd has this subcommand\n".to_owned()),
                }
            }
        }
    };
}

conversions! {
    Run { config },
    CheckConfig { config, show_effective },
    User { config, command },
    ImportMosquittoDb { config, file },
    Support { config, file },
    Backup { config, file },
    Storage { config, command },
    Manual { folder },
    Completions { shell },
    Demo { duration };
    IngestTest, AclTest, ImportMosquitto, ImportRabbitMq, Setup, Certificate, Restore, Help, Usage
}

impl Request {
    /// Builds the request of an operation from the table of routes.
    #[must_use]
    pub fn new(operation: Operation, names: &[&str], parameters: &[(&str, String)], show: Show) -> Self {
        Self {
            show,
            ..Self::of(ApiRequest::new(current_operation(operation), names, parameters, Layout::Raw))
        }
    }

    fn of(request: ApiRequest) -> Self {
        let show = Show::of(&request);
        let ApiRequest { method, target, watch, is_confirmed, .. } = request;
        Self { method, target, show, watch, is_confirmed }
    }

    pub(crate) fn to_api_request(&self) -> ApiRequest {
        let Self { method, target, show, watch, is_confirmed } = self.clone();
        ApiRequest {
            is_export: false,
            point_topic: None,
            lacks_collection: false,
            method,
            target,
            layout: show.layout(),
            watch,
            is_confirmed,
            zone: None,
        }
    }
}

impl Show {
    /// A printing function is known by its route. One that has no variant here gives way to the bytes.
    fn of(request: &ApiRequest) -> Self {
        match request.layout {
            Layout::Raw => Self::Raw,
            Layout::Export => Self::Export,
            Layout::TableOnTerminal => Self::TableOnTerminal,
            Layout::Table => Self::Table,
            Layout::Plot => Self::Plot,
            Layout::Columns(names, _) => Self::Columns(names),
            Layout::Document(shape) => Self::Document(shape),
            Layout::Count(member, words) => Self::Count(member, words),
            Layout::Text(_)
            | Layout::WiderOnTerminal { .. }
            | Layout::TextInZone(_)
            | Layout::MoreOnTerminal { .. } => {
                let path = request.target.split('?').next().unwrap_or_default();
                match find(request.method, path).map(|(route, _)| route.operation) {
                    Ok(Operation::Collections | Operation::Collection) => Self::Usage,
                    Ok(Operation::Losses) => Self::Columns(crate::losses::LOSS_COLUMNS),
                    Ok(Operation::Queues) => Self::Columns(crate::queue::QUEUE_COLUMNS),
                    Ok(Operation::Trace) => Self::Trace,
                    Ok(Operation::PeekQueue) => Self::Columns(crate::peek::MESSAGE_COLUMNS),
                    Ok(Operation::Uplink(_)) => Self::Uplinks,
                    Ok(Operation::Rule(RuleOperation::Alarms | RuleOperation::History)) => Self::Alarms,
                    Ok(Operation::Rule(RuleOperation::Test | RuleOperation::Replay)) => Self::RuleRun,
                    _ => Self::Raw,
                }
            }
        }
    }

    const fn layout(self) -> Layout {
        match self {
            Self::Raw => Layout::Raw,
            Self::Export => Layout::Export,
            Self::TableOnTerminal => Layout::TableOnTerminal,
            Self::Table => Layout::Table,
            Self::Plot => Layout::Plot,
            Self::Columns(names) => Layout::Columns(names, crate::fit::keep(&[], &[])),
            Self::Document(shape) => Layout::Document(shape),
            Self::Count(member, words) => Layout::Count(member, words),
            Self::Usage => Layout::TextInZone(collection::usage_text),
            Self::Trace => Layout::TextInZone(trace::trace_text),
            Self::Uplinks => uplink::UPLINKS,
            Self::Alarms => Layout::TextInZone(rule::alarms_text),
            Self::RuleRun => Layout::TextInZone(rule::run_text),
        }
    }
}

impl<'o> Printer<'o> {
    /// The first of `terminals` says whether `out` is a terminal, which gets tables. The second says whether
    /// `err` shows how far an export is.
    pub fn new(show: Show, out: &'o mut dyn Write, err: &'o mut dyn Write, terminals: (bool, bool)) -> Self {
        Self::of(show.layout(), out, err, terminals)
    }

    /// Prints what is left at the end of the answer.
    ///
    /// # Errors
    /// Writing failed.
    pub fn finish(self) -> io::Result<()> {
        self.end().map(drop)
    }
}

impl Remote {
    /// Checks that the verb can run against these gateways.
    ///
    /// # Errors
    /// The verb needs a local gateway, or a single one. The text says which.
    pub fn check(&self, invocation: &Invocation) -> Result<(), &'static str> {
        self.check_command(&invocation.to_command())
    }

    #[doc(hidden)]
    pub fn check_command(&self, command: &Command) -> Result<(), &'static str> {
        job(command).check_urls(self.urls.len())
    }
}

impl Command {
    /// As [`run_local`].
    ///
    /// # Errors
    /// Writing failed.
    pub fn run_local(&self, io: &mut Io<'_>) -> io::Result<Option<Exit>> {
        // Programs that call this run these subcommands themselves when they get `None`.
        let is_left_to_caller = matches!(
            self,
            Self::Demo { .. }
                | Self::Reported(_)
                | Self::Setup(_)
                | Self::Certificate(_)
                | Self::ImportMosquittoDb { .. }
                | Self::Storage { .. }
        );
        match job(self).work {
            Work::Local { remote: Some(task), .. } if !is_left_to_caller => task.run(io).map(Some),
            Work::Local { run, .. } if !is_left_to_caller => run(io).map(Some),
            _ => Ok(None),
        }
    }
}

/// As [`request`].
#[doc(hidden)]
pub fn request_on_files(command: &Command, io: &mut Io<'_>) -> Result<Option<(ApiRequest, Vec<u8>)>, String> {
    let job = job(command);
    let Some(task) = job.admin_task().filter(|_| !matches!(command, Command::Reported(_))) else {
        return Ok(None);
    };
    let AdminRequest { method, target, body } = task.to_request(io)?;
    let request = Request { method, target, show: Show::Raw, watch: false, is_confirmed: false };
    Ok(Some((request.to_api_request(), body)))
}

/// What `args`, the program's name first, ask for, and of which gateways if not of this machine's.
pub fn parse(args: impl IntoIterator<Item = OsString>) -> (Invocation, Option<Remote>) {
    let (command, remote) = read_command(args);
    (Invocation::of(command), remote)
}

/// Does what needs neither a running gateway nor a clock; `None` for the other verbs.
///
/// # Errors
/// Writing failed: whoever reads has gone away.
pub fn run_local(invocation: &Invocation, io: &mut Io<'_>) -> io::Result<Option<Exit>> {
    invocation.to_command().run_local(io)
}

/// The request and its body for a verb that the gateway runs on its own files; `None` for other verbs.
///
/// # Errors
/// The verb names a local file, or its new password is not acceptable.
pub fn request(invocation: &Invocation, io: &mut Io<'_>) -> Result<Option<(Request, Vec<u8>)>, String> {
    let request = request_on_files(&invocation.to_command(), io)?;
    Ok(request.map(|(request, body)| (Request::of(request), body)))
}

/// The inverse of [`request`], on the gateway whose configuration file is `config`. A password is read as
/// standard input.
#[must_use]
pub fn invocation(call: &Call, config: Option<PathBuf>, body: &[u8]) -> Invocation {
    match AdminTask::from_request(&current_call(call), config, body) {
        AdminTask::CheckConfig { config, show_effective } => {
            Invocation::CheckConfig { config, show_effective }
        }
        AdminTask::AclTest(test) => Invocation::AclTest(test),
        AdminTask::IngestTest(test) => Invocation::IngestTest(test),
        AdminTask::User { config, command } => Invocation::User { config, command },
    }
}

/// Prints the notes on standard error, and asks before a deletion. Returns false when the user declines it.
///
/// # Errors
/// The terminal failed.
pub fn announce(request: &Request, now: Wall, get: &Get<'_>, io: &mut Io<'_>) -> io::Result<bool> {
    print_notes(&request.to_api_request(), now, &jiff::tz::TimeZone::UTC, get, io)
}

/// The screen for `status`.
#[must_use]
pub fn render_status(status: &Status) -> String {
    crate::status::status_screen(&reshaped(status), gatewayd_host::doctor::Grouping::Problems, None)
}
