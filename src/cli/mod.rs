//! The command line: what was asked, the verbs that need no running gateway, and how an answer is shown. Owns
//! the exit codes; running the gateway and reaching a running one is for `main`.
//!
//! Nothing prints by itself: text goes to the writers of [`Io`].

mod acl_test;
mod backup;
mod cell;
mod check_config;
mod collection;
#[cfg_attr(clippy, deprecated)]
mod compat;
mod control;
mod doctor;
mod document;
pub(crate) mod gateway_name;
pub(crate) mod import;
mod local_time;
mod manual;
mod named_files;
mod parser;
mod plant;
mod plot;
mod poll;
mod printer;
mod progress;
mod reload;
pub mod remote;
mod request;
mod restore;
mod rule;
pub mod selection;
mod service;
mod settings_page;
mod setup;
mod state_folder;
mod status;
mod storage;
pub(crate) mod support;
mod table;
mod trace;
mod transfer;
mod uplink;
mod user;
mod verbs;

use std::fmt::Display;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use gatewayd_config::{Config, ConfigSource, SiteConfig};
use gatewayd_documents::{Document, Report};
use jiff::tz::TimeZone;

pub use acl_test::{AclTest, acl_test};
pub use backup::{Online, backup};
pub use check_config::check_config;
pub use collection::{IngestTest, ingest_test};
#[cfg_attr(clippy, expect(deprecated, reason = "the library offers it"))]
pub use compat::{Invocation, Request, Show, parse, render_status, run_local};
pub use control::{SYSTEM_SOCKET, control_socket, no_answer};
pub(crate) use doctor::{
    Examples, disk_problem, file_problems, findings_with, show_findings_as_json, wrong_settings,
};
pub use doctor::{doctor, findings, show_findings};
#[doc(hidden)]
pub use import::readings::ReadingsImport;
pub use import::{MosquittoImport, RabbitMqImport, import_mosquitto, import_rabbitmq};
pub use parser::read_command;
use printer::Layout;
pub use printer::Printer;
#[doc(hidden)]
pub use printer::Printer as Shower;
pub(crate) use printer::unreadable_answer;
pub use reload::render_reload;
pub use request::ApiRequest;
pub use restore::{Restore, restore};
pub use setup::{CertificateCommand, Setup, certificate, setup};
pub(crate) use setup::{Renewal, is_renewal_due, renew_if_permitted};
pub(crate) use status::status_screen;
pub use storage::{StorageCommand, compact, own_state, refuse_repair, verify, verify_running};
pub(crate) use transfer::pack;
pub use user::{UserAction, UserCommand, user};

/// What the command line asks for.
#[doc(hidden)]
#[derive(Debug)]
pub enum Command {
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
        strict: bool,
        watch: bool,
        zone: Option<TimeZone>,
    },
    /// Have the running gateway read its configuration anew.
    Reload {
        config: Option<PathBuf>,
        json: bool,
    },
    User {
        config: Option<PathBuf>,
        command: UserCommand,
    },
    /// Ask the running gateway for something.
    Ask {
        config: Option<PathBuf>,
        request: ApiRequest,
    },
    IngestTest(IngestTest),
    AclTest(AclTest),
    ImportMosquitto(MosquittoImport),
    ImportRabbitMq(RabbitMqImport),
    /// A file of readings into a collection of the running gateway.
    ImportReadings {
        config: Option<PathBuf>,
        import: Box<ReadingsImport>,
    },
    /// Mosquitto's persistence file into the state folder.
    ImportMosquittoDb {
        config: Option<PathBuf>,
        file: PathBuf,
    },
    /// Say what is wrong with all of it.
    Doctor {
        config: Option<PathBuf>,
        json: bool,
        no_payloads: bool,
    },
    /// A verb that works on files, whose words and exit status are printed as the document of its route.
    Reported(Box<Self>),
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
    /// The whole gateway into this file; `-` is standard output.
    Pack {
        config: Option<PathBuf>,
        file: String,
        password_stdin: bool,
        stop: bool,
    },
    /// This machine becomes the gateway in that file.
    Unpack {
        config: Option<PathBuf>,
        file: String,
        password_stdin: bool,
        force: bool,
        check: bool,
    },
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

/// How the process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    Ok = 0,
    Failed = 1,
    Usage = 2,
    /// No gateway answers.
    Unreachable = 3,
    /// `EX_CONFIG`: systemd does not try again, see `RestartPreventExitStatus`.
    BadConfiguration = 78,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Asks for a password without echo, with the given prompt.
pub type Ask<'a> = dyn FnMut(&str) -> io::Result<String> + 'a;

/// Where a verb reads and writes.
pub struct Io<'a> {
    pub out: &'a mut dyn Write,
    pub err: &'a mut dyn Write,
    pub input: &'a mut dyn Read,
    /// `None` when there is nobody to ask.
    pub ask: Option<&'a mut Ask<'a>>,
    pub files: &'a dyn ConfigSource,
}

impl Io<'_> {
    /// Runs a verb, and prints its words and its exit status as JSON.
    ///
    /// # Errors
    /// Writing failed.
    #[doc(hidden)]
    pub fn report(&mut self, verb: impl FnOnce(&mut Io<'_>) -> io::Result<Exit>) -> io::Result<Exit> {
        let mut out = Vec::new();
        let mut err = Vec::new();
        let ask = self.ask.as_deref_mut().map(|ask| -> &mut Ask<'_> { ask });
        let exit =
            verb(&mut Io { out: &mut out, err: &mut err, input: &mut *self.input, ask, files: self.files })?;
        let [output, error] = [out, err].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        writeln!(self.out, "{}", Report { exit: exit as u8, output, error }.to_json()).map(|()| exit)
    }

    /// What was loaded; `None` after its errors were printed.
    ///
    /// # Errors
    /// Writing failed.
    #[doc(hidden)]
    pub fn loaded<T>(&mut self, result: Result<T, Vec<impl Display>>) -> io::Result<Option<T>> {
        for error in result.as_ref().err().into_iter().flatten() {
            writeln!(self.err, "{error}")?;
        }
        Ok(result.ok())
    }

    /// The configuration; `None` after its errors were printed. The password file is not read: who may ask the
    /// gateway need not be able to read it.
    ///
    /// # Errors
    /// Writing failed.
    #[doc(hidden)]
    pub fn load_config(&mut self, named: Option<&Path>) -> io::Result<Option<Config>> {
        self.loaded(Config::load(named, self.files))
    }
}

impl Command {
    /// A command line that the parser lets through, and that makes no sense for this reason.
    fn misuse(why: &str) -> Self {
        Self::Usage(format!("error: {why}\n"))
    }

    /// Applies `--json` to the verbs whose routes answer with a [`Report`].
    fn with_report(self) -> Self {
        match self {
            Self::CheckConfig { .. } | Self::AclTest(_) | Self::IngestTest(_) | Self::User { .. } => {
                Self::Reported(Box::new(self))
            }
            _ => self,
        }
    }

    /// Whether the output is for programs.
    #[must_use]
    pub const fn prints_json(&self) -> bool {
        match self {
            Self::Status { json, .. } | Self::Doctor { json, .. } | Self::Reload { json, .. } => *json,
            Self::Reported(_) => true,
            Self::Ask { request, .. } => {
                matches!(request.layout, Layout::Raw | Layout::Export | Layout::TableOnTerminal)
            }
            _ => false,
        }
    }

    /// Whether `--watch` asks to repeat it.
    #[must_use]
    pub const fn is_watched(&self) -> bool {
        matches!(
            self,
            Self::Status { watch: true, .. } | Self::Ask { request: ApiRequest { watch: true, .. }, .. }
        )
    }

    /// Does what needs neither a running gateway nor a clock; `None` for the other verbs.
    ///
    /// # Errors
    /// Writing failed: whoever reads has gone away.
    pub fn run_local(&self, io: &mut Io<'_>) -> io::Result<Option<Exit>> {
        Ok(Some(match self {
            Self::Run { .. }
            | Self::Demo { .. }
            | Self::Status { .. }
            | Self::Reload { .. }
            | Self::Doctor { .. }
            | Self::Reported(_)
            | Self::Support { .. }
            | Self::Setup(_)
            | Self::Certificate(_)
            | Self::Backup { .. }
            | Self::Pack { .. }
            | Self::ImportMosquittoDb { .. }
            | Self::ImportReadings { .. }
            | Self::Storage { .. }
            | Self::Ask { .. } => {
                return Ok(None);
            }
            Self::Restore(command) => restore(command, io)?,
            Self::Unpack { .. } => transfer::unpack(self, io)?,
            Self::IngestTest(test) => match io.loaded(SiteConfig::load(test.config.as_deref(), io.files))? {
                Some(config) if test.run_on_site(&config, None, io.out)? => Exit::Ok,
                Some(_) => Exit::Failed,
                None => Exit::BadConfiguration,
            },
            Self::AclTest(test) => acl_test(test, io)?,
            Self::ImportMosquitto(command) => import_mosquitto(command, io)?,
            Self::ImportRabbitMq(command) => import_rabbitmq(command, io)?,
            Self::Manual { folder } => manual::write(folder, io)?,
            Self::CheckConfig { config, show_effective } => {
                check_config(config.as_deref(), *show_effective, io)?
            }
            Self::User { config, command } => user(config.as_deref(), command, io)?,
            Self::Completions { shell } => {
                io.out.write_all(&completions(shell))?;
                Exit::Ok
            }
            Self::Help(text) => {
                io.out.write_all(text.as_bytes())?;
                Exit::Ok
            }
            Self::Usage(text) => {
                io.err.write_all(text.as_bytes())?;
                Exit::Usage
            }
        }))
    }
}

fn completions(shell: &str) -> Vec<u8> {
    let shell = match shell {
        "zsh" => clap_complete::Shell::Zsh,
        "fish" => clap_complete::Shell::Fish,
        _ => clap_complete::Shell::Bash,
    };
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut parser::command(), "gatewayd", &mut text);
    text
}

#[cfg(test)]
#[cfg_attr(clippy, expect(deprecated, reason = "the tests also show that released calls work"))]
mod tests {
    use std::ffi::OsString;

    use super::*;

    fn parsed(line: &str) -> Invocation {
        parse(line.split(' ').map(OsString::from)).0
    }

    #[test]
    fn verbs_and_options_are_understood() {
        let config = Some(PathBuf::from("f"));
        assert_eq!(parsed("gatewayd"), Invocation::Run { config: None });
        assert_eq!(parsed("gatewayd run"), Invocation::Run { config: None });
        assert_eq!(parsed("gatewayd --config f"), Invocation::Run { config: config.clone() });
        assert_eq!(parsed("gatewayd run --config f"), Invocation::Run { config: config.clone() });
        assert_eq!(
            parsed("gatewayd check-config --show-effective --config=f"),
            Invocation::CheckConfig { config, show_effective: true }
        );
        assert_eq!(
            parsed("gatewayd status --json --check"),
            Invocation::Status { config: None, json: true, check: true, ignore_losses: false, watch: false }
        );
        let command = UserCommand {
            action: UserAction::Add,
            name: "ada".to_owned(),
            password_file: Some(PathBuf::from("p")),
            password_stdin: true,
            iterations: Some(20),
        };
        assert_eq!(
            parsed("gatewayd user add ada --password-file p --password-stdin --iterations 20"),
            Invocation::User { config: None, command }
        );
        let command = UserCommand {
            action: UserAction::Remove,
            name: "ada".to_owned(),
            password_file: None,
            password_stdin: false,
            iterations: None,
        };
        let request = Request {
            is_confirmed: false,
            method: "GET",
            target: "/api/v1/queues/a%2Fb/messages?kind=session&limit=3".to_owned(),
            show: Show::Raw,
            watch: false,
        };
        assert_eq!(
            parsed("gatewayd queue peek a/b --kind session --limit 3 --json"),
            Invocation::Ask { config: None, request }
        );
        let request = Request {
            is_confirmed: false,
            method: "DELETE",
            target: "/api/v1/clients/plc%207".to_owned(),
            show: Show::Count("ended", "ended # connections"),
            watch: false,
        };
        let arguments = ["gatewayd", "client", "kick", "plc 7"].map(OsString::from);
        assert_eq!(parse(arguments).0, Invocation::Ask { config: None, request });
        assert_eq!(parsed("gatewayd user rm ada"), Invocation::User { config: None, command });
        assert_eq!(parsed("gatewayd completions fish"), Invocation::Completions { shell: "fish".to_owned() });
    }

    #[test]
    fn what_is_not_understood_is_a_usage_error() {
        for line in [
            "gatewayd fly",
            "gatewayd run now",
            "gatewayd --confg f",
            "gatewayd user",
            "gatewayd user add",
            "gatewayd user rm ada --password-stdin",
            "gatewayd user add ada --iterations 0",
            "gatewayd completions tcsh",
            "gatewayd status --config",
            "gatewayd queue",
            "gatewayd queue peek",
            "gatewayd queue peek q --limit 0",
            "gatewayd queue purge q --kind collection",
            "gatewayd client kick",
            "gatewayd acl test",
            "gatewayd import",
            "gatewayd manual",
        ] {
            let Invocation::Usage(text) = parsed(line) else { panic!("{line} was understood") };
            let is_helpful = text.starts_with("error: ") || text.contains("Usage: gatewayd");
            assert!(is_helpful && text.contains("help"), "{line}: {text}");
        }
        let Invocation::Usage(text) = parsed("gatewayd check-confg") else { panic!() };
        assert!(text.contains("check-config"), "{text}");
    }

    #[test]
    fn help_and_version_are_no_errors() {
        assert_eq!(
            parsed("gatewayd --version"),
            Invocation::Help(format!("gatewayd {}\n", env!("CARGO_PKG_VERSION")))
        );
        let Invocation::Help(text) = parsed("gatewayd --help") else { panic!() };
        for verb in verbs::VERBS {
            assert!(text.contains(verb.name) && text.contains(verb.about()), "{text}");
        }
        assert!(text.ends_with("78 bad configuration\n"));
        assert!(matches!(parsed("gatewayd user add --help"), Invocation::Help(_)));
    }

    #[test]
    fn completions_know_every_verb() {
        for shell in verbs::SHELLS {
            let text = String::from_utf8(completions(shell)).unwrap();
            for verb in verbs::VERBS {
                assert!(text.contains(verb.name), "{shell} {}", verb.name);
            }
        }
    }
}
