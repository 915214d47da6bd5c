//! Verbs for gateways on other machines: the options that name them, and the conversion of a verb that works
//! on files into a request and, on the gateway, back into a verb.

use std::path::PathBuf;

use clap::ArgMatches;

use super::verbs::{Argument, Kind};
use super::{
    AclTest, Exit, IngestTest, Invocation, Io, Request, Show, StorageCommand, UserAction, UserCommand, user,
};
use gatewayd_http::routes::{Call, Operation};

/// The options for reaching another gateway. They stand before the verb, because some verbs have a `--user`
/// of their own.
pub(super) const OPTIONS: &[Argument] = &[
    Argument {
        name: "user",
        kind: Kind::Text,
        summary: "Log in there; the password is GATEWAYD_PASSWORD, or is asked for",
    },
    Argument {
        name: "password-from",
        kind: Kind::Path,
        summary: "Take the password from the first line of this file",
    },
    Argument { name: "ca", kind: Kind::Path, summary: "Trust these CA certificates [default: the system's]" },
    Argument { name: "cert", kind: Kind::Path, summary: "Log in with this client certificate" },
    Argument {
        name: "key",
        kind: Kind::Path,
        summary: "Its private key [default: in the certificate's file]",
    },
    Argument {
        name: "allow-plaintext",
        kind: Kind::Flag,
        summary: "Send passwords to another machine over http:// too",
    },
];

/// The gateways that a verb is for, and how to log in there.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Remote {
    pub urls: Vec<String>,
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
    pub ca: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub allow_plaintext: bool,
}

impl Remote {
    /// Reads the options. Returns `None` without `--url`.
    pub(super) fn of(matches: &ArgMatches) -> Option<Self> {
        let path = |name| matches.get_one::<PathBuf>(name).cloned();
        Some(Self {
            urls: matches.get_many::<String>("url")?.cloned().collect(),
            user: matches.get_one::<String>("user").cloned(),
            password_file: path("password-from"),
            ca: path("ca"),
            certificate: path("cert"),
            key: path("key"),
            allow_plaintext: matches.get_flag("allow-plaintext"),
        })
    }

    /// Checks that the verb can run against these gateways.
    ///
    /// # Errors
    /// The verb needs a local gateway, or a single one. The text says which.
    pub fn check(&self, invocation: &Invocation) -> Result<(), &'static str> {
        let is_endless =
            |request: &Request| request.target.split('?').next().is_some_and(|path| path.ends_with("/tail"));
        match invocation {
            Invocation::Run { .. } => Err("--url needs a verb, such as status"),
            Invocation::Restore(_)
            | Invocation::Storage { command: StorageCommand::Repair | StorageCommand::Compact, .. } => {
                Err("this verb needs a stopped gateway: run it on that machine, without --url")
            }
            Invocation::Backup { .. } if self.urls.len() > 1 => {
                Err("backup writes one file: name one gateway")
            }
            Invocation::Support { .. } if self.urls.len() > 1 => {
                Err("support writes one file: name one gateway")
            }
            Invocation::Ask { request, .. } if self.urls.len() > 1 && is_endless(request) => {
                Err("tail does not end: name one gateway")
            }
            _ => Ok(()),
        }
    }

    /// Returns user and password. The password comes from the file, else from the environment, else from the
    /// terminal.
    ///
    /// # Errors
    /// No password is given, or it cannot be read.
    pub fn login(
        &self,
        of_environment: Option<String>,
        io: &mut Io<'_>,
    ) -> Result<Option<(String, String)>, String> {
        let Some(user) = &self.user else { return Ok(None) };
        let password = match (&self.password_file, of_environment, &mut io.ask) {
            (Some(file), ..) => {
                let bytes = io.files.read(file).map_err(|error| format!("{}: {error}", file.display()))?;
                let text = String::from_utf8_lossy(&bytes);
                text.trim_start_matches('\u{feff}').lines().next().unwrap_or_default().to_owned()
            }
            (None, Some(password), _) => password,
            (None, None, Some(ask)) => {
                ask(&format!("Log in as {user}, password: ")).map_err(|error| error.to_string())?
            }
            (None, None, None) => {
                return Err("no password: set GATEWAYD_PASSWORD, or use --password-from FILE".to_owned());
            }
        };
        Ok(Some((user.clone(), password)))
    }
}

/// The request and its body for a verb that the gateway runs on its own files; `None` for other verbs.
///
/// # Errors
/// The verb names a local file, or its new password is not acceptable.
pub fn request(invocation: &Invocation, io: &mut Io<'_>) -> Result<Option<(Request, Vec<u8>)>, String> {
    let mut name = "";
    let mut parameters = Vec::new();
    let mut body = Vec::new();
    let operation = match invocation {
        Invocation::AclTest(AclTest { acl_file: Some(_), .. })
        | Invocation::User { command: UserCommand { password_file: Some(_), .. }, .. } => {
            return Err(
                "with --url the gateway uses the files of its own configuration: name none".to_owned()
            );
        }
        Invocation::CheckConfig { show_effective, .. } => {
            parameters.push(("show_effective", show_effective.to_string()));
            Operation::CheckConfig
        }
        Invocation::AclTest(test) => {
            parameters.extend([("topic", test.topic.clone()), ("client", test.client.clone())]);
            parameters.extend(test.user.clone().map(|user| ("user", user)));
            Operation::TestAcl
        }
        Invocation::IngestTest(test) => {
            parameters.push(("topic", test.topic.clone()));
            body = test.read_payload()?;
            Operation::TestIngest
        }
        Invocation::User { command, .. } => {
            name = &command.name;
            parameters.extend(command.iterations.map(|count| ("iterations", count.to_string())));
            if command.action != UserAction::Remove {
                body = user::password(command, io)?.into_bytes();
            }
            match command.action {
                UserAction::Add => Operation::AddUser,
                UserAction::ChangePassword => Operation::ChangePassword,
                UserAction::Remove => Operation::RemoveUser,
            }
        }
        _ => return Ok(None),
    };
    Ok(Some((Request::new(operation, &[name], &parameters, Show::Raw), body)))
}

/// The inverse of [`request`], on the gateway whose configuration file is `config`. A password is read as
/// standard input.
#[must_use]
pub fn invocation(call: &Call, config: Option<PathBuf>, body: &[u8]) -> Invocation {
    let text = |name| call.parameter(name).unwrap_or_default().to_owned();
    let command = |action| UserCommand {
        action,
        name: call.name().to_owned(),
        password_file: None,
        password_stdin: true,
        iterations: call.integer("iterations").and_then(|count| count.try_into().ok()),
    };
    match call.route.operation {
        Operation::AddUser => Invocation::User { config, command: command(UserAction::Add) },
        Operation::ChangePassword => {
            Invocation::User { config, command: command(UserAction::ChangePassword) }
        }
        Operation::RemoveUser => Invocation::User { config, command: command(UserAction::Remove) },
        Operation::TestAcl => {
            let user = call.parameter("user").map(str::to_owned);
            Invocation::AclTest(AclTest {
                config,
                acl_file: None,
                user,
                client: text("client"),
                topic: text("topic"),
            })
        }
        Operation::TestIngest => {
            let payload = body.to_vec();
            Invocation::IngestTest(IngestTest { config, topic: text("topic"), payload, from_file: false })
        }
        operation => {
            debug_assert_eq!(operation, Operation::CheckConfig);
            Invocation::CheckConfig { config, show_effective: text("show_effective") == "true" }
        }
    }
}

/// The exit status of a verb that ran on another gateway.
#[must_use]
pub fn exit_of(code: u8) -> Exit {
    [Exit::Ok, Exit::Usage, Exit::BadConfiguration]
        .into_iter()
        .find(|exit| *exit as u8 == code)
        .unwrap_or(Exit::Failed)
}
