//! The OPC UA driver of gatewayd, and its command line.
//!
//! `driver` and `browse` do their work with `poll`, `write`, `units` and `tree`. Those `locate` their nodes in a
//! `session`, which runs on a `channel` and its `transport`.

mod address;
mod browse;
mod channel;
mod chunks;
mod driver;
mod endpoint;
mod failure;
mod fingerprint;
mod identity;
mod link;
mod listing;
mod locate;
mod path;
mod poll;
mod protection;
mod reading;
mod session;
mod settings;
mod stdio;
mod transport;
mod tree;
mod units;
mod value;
mod write;
#[path = "../../../src/year_2038.rs"]
mod year_2038;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};

use crate::settings::{MODES, POLICIES};

fn main() -> ExitCode {
    // Somebody who types the bare name wants help, and not a program that waits for JSON.
    let matches = command().arg_required_else_help(io::stdin().is_terminal()).get_matches();
    match run(&matches) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            stdio::log(&why);
            ExitCode::FAILURE
        }
    }
}

fn run(matches: &ArgMatches) -> Result<(), String> {
    // Name lookups cannot be cancelled, so their threads are limited, and are not waited for at the end.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(2).build();
    let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;

    let outcome = match matches.subcommand() {
        Some(("identity", options)) => identity::run(
            options.get_one::<PathBuf>("file").expect("it has a default"),
            *options.get_one("days").expect("it has a default"),
        ),
        Some(("browse", options)) => runtime.block_on(browse::run(options)),
        _ => runtime.block_on(driver::run()),
    };
    runtime.shutdown_background();
    outcome
}

fn command() -> Command {
    let identity = Command::new("identity")
        .about("Make the gateway's key and certificate, or show them if they exist")
        .args([
            Arg::new("file")
                .value_name("FILE")
                .value_parser(value_parser!(PathBuf))
                .default_value(IDENTITY)
                .help("Where to keep them"),
            option("days", "DAYS", "How long a new certificate is valid")
                .value_parser(value_parser!(u32).range(1..=36_500))
                .default_value("7305"),
        ]);

    let browse =
        Command::new("browse").about("Print a server's fingerprint and variables as configuration").args([
            Arg::new("url")
                .value_name("URL")
                .required(true)
                .help("The server, such as opc.tcp://192.0.2.20:4840"),
            Arg::new("node")
                .value_name("NODE")
                .help("Where to start, such as 'nsu=urn:plant;s=Press' [default: the folder Objects]"),
            option("name", "NAME", "The driver's name in the configuration")
                .value_parser(driver_name)
                .default_value("plc"),
            option("depth", "LEVELS", "How far to descend")
                .value_parser(value_parser!(u8).range(1..=32))
                .default_value("10"),
            option("identity", "FILE", "The gateway's key and certificate").default_value(IDENTITY),
            option("server", "FINGERPRINT", "Accept only this certificate; needed with --user"),
            option("user", "USER", "Log in, and ask for the password"),
            option("password-file", "FILE", "Read the password from a file").requires("user"),
            option("security", "MODE", "How messages are protected [default: encrypt]")
                .value_parser(MODES.map(|(name, _)| name)),
            option("policy", "POLICY", "Accept only this security policy")
                .value_parser(POLICIES.map(|(name, _)| name)),
            option("timeout", "DURATION", "How long to wait for each answer [default: 5s]"),
        ]);

    let run = Command::new("run").about("Serve the gateway on standard input and output (the default)");
    Command::new("gatewayd-opcua")
        .version(env!("CARGO_PKG_VERSION"))
        .about(env!("CARGO_PKG_DESCRIPTION"))
        .subcommands([identity, browse, run])
        .after_help("To begin:\n  sudo gatewayd-opcua identity\n  sudo gatewayd-opcua browse opc.tcp://192.0.2.20:4840")
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

fn driver_name(name: &str) -> Result<String, &'static str> {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    is_plain.then(|| name.to_owned()).ok_or("use letters, digits, `-` and `_`")
}

const IDENTITY: &str = "/etc/gateway/opcua.pem";
