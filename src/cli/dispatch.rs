//! The one place that says what each subcommand runs, and what `--url` means for it.

use std::env;
use std::io;
use std::path::Path;

use crate::backup::backup;
use crate::command::{CertificateCommand, ChangeCommand, Command};
use crate::discovery::OnInvalidConfig::{AskIfRunning, Fail, FailUnchanged, UseDefaults};
use crate::discovery::local_target;
use crate::export::export;
use crate::failure::Failure;
use crate::import::mosquitto_db::import_mosquitto_db;
use crate::import::{import_mosquitto, import_rabbitmq};
use crate::job::Job;
use crate::restore::restore;
use crate::storage::{self, StorageCommand};
use crate::target::{StatusCheck, Target};
use crate::transfer::{self, Pack, Unpack};
use crate::verb::{Given, Verb};
use crate::verbs::VERBS;
use crate::{add, collection, demo, manual, point, profile, setup};
use gatewayd_base::invariant::Sure;
use gatewayd_config::Config;
use gatewayd_host::admin::{AdminTask, acl_test, check_config, ingest_test};
use gatewayd_host::client::Client;
use gatewayd_host::clock::Clock;
use gatewayd_host::display::printable;
use gatewayd_host::doctor::Examples;
use gatewayd_host::terminal::{Exit, Io};

const NEEDS_STOP: &str = "this subcommand needs a stopped gateway: run it on that machine, without --url";
const NEEDS_FILES: &str = "this subcommand writes the gateway's files: run it on that machine, without --url";
const NEEDS_KEYS: &str =
    "this subcommand needs the gateway's private keys: run it on that machine, without --url";

/// The job for a command line. Nothing runs yet.
pub(crate) fn job(command: &Command) -> Job<'_> {
    match command {
        Command::Run { config } => {
            Job::daemon(config.as_deref()).no_url("--url needs a subcommand, such as status")
        }

        Command::Ask { config, request } if request.is_export => {
            Job::gateway(config.as_deref(), AskIfRunning, |target, io| {
                export(target, config.as_deref(), request, io)
            })
        }

        // Requests to a running gateway.
        Command::Ask { config, request } => {
            let job =
                Job::gateway(config.as_deref(), AskIfRunning, |target, io| match &request.point_topic {
                    Some(topic) => point::ask_by_topic(target, request, topic, io),
                    None if point::is_removal(request) => point::remove(target, request, io),
                    None if point::sets_main_field(request) => point::set_main_field(target, request, io),
                    None if request.lacks_collection => collection::ask_the_only_one(target, request, io),
                    None if crate::uplink::is_test(request) => crate::uplink::test(target, request, io),
                    None => target.ask(request, io),
                });
            if request.is_endless() { job.one_url("tail does not end: name one gateway") } else { job }
        }
        &Command::Status { ref config, json, check, ignore_losses, strict, ref zone, .. } => {
            Job::gateway(config.as_deref(), AskIfRunning, move |target, io| {
                target.status(json, zone.as_ref(), StatusCheck { check, strict, ignore_losses }, io)
            })
        }
        Command::Reload { config, json } => {
            Job::gateway(config.as_deref(), FailUnchanged, |target, io| target.reload(*json, io))
        }
        Command::Trial(trial) => trial.job(),
        Command::Publish(publish) => publish.job(),
        Command::ShowQueue(show) => show.job(),
        Command::ImportReadings { config, import } => {
            Job::gateway(config.as_deref(), AskIfRunning, |target, io| target.import_readings(import, io))
        }

        // These ask a running gateway, and read the files of a stopped one.
        Command::Doctor { config, json, no_payloads } => {
            Job::gateway(config.as_deref(), AskIfRunning, |target, io| {
                let examples = if *no_payloads { Examples::Withheld } else { Examples::Shown };
                target.doctor(config.as_deref(), *json, examples, io)
            })
        }
        Command::Support { config, file } => {
            // It is needed most when the configuration is wrong.
            let config = config.as_deref();
            Job::gateway(config, UseDefaults, move |target, io| target.support(config, file, io))
                .one_url("support writes one file: name one gateway")
        }
        Command::Backup { config, file } => Job::gateway(config.as_deref(), AskIfRunning, |target, io| {
            backup(target.config.as_ref(), file, &mut |piece| target.stream_backup(piece), io)
        })
        .one_url("backup writes one file: name one gateway"),
        &Command::Pack { ref config, ref file, password_stdin, stop } => {
            let arguments = Pack { config: config.as_deref(), file, password_stdin, stop };
            Job::gateway(arguments.config, AskIfRunning, move |target, io| {
                transfer::pack(arguments, &mut |piece| target.stream_backup(piece), io)
            })
            .no_url(NEEDS_KEYS)
        }
        Command::Storage { config, command: StorageCommand::Verify } => {
            Job::gateway(config.as_deref(), Fail, Target::verify)
        }

        // Work on the settings' files, which a remote gateway can do on its own.
        &Command::CheckConfig { ref config, options } => {
            let task = AdminTask::CheckConfig { config: config.clone(), options };
            Job::admin(task, move |io| check_config_and_limits(config.as_deref(), options, io))
        }
        Command::AclTest(test) => {
            Job::admin(AdminTask::AclTest(test.clone()), |io| acl_test::acl_test(test, io))
        }
        Command::IngestTest(test) => Job::admin(AdminTask::IngestTest(test.clone()), |io| {
            ingest_test::run_in_shell(test, Clock::start().now().wall, io)
        }),
        Command::User { config, command } => {
            let task = AdminTask::User { config: config.clone(), command: command.clone() };
            Job::admin(task, |io| crate::login::change_user(config.as_deref(), command, io))
        }
        Command::AddUser { change, remote } => {
            let run = move |io: &mut Io<'_>| match local_target(change.config.as_deref(), FailUnchanged, io)?
            {
                Some(target) => change_files(change, &target, io),
                None => Ok(Exit::BadConfiguration),
            };
            match remote.clone() {
                Some(command) => Job::admin(AdminTask::User { config: None, command }, run),
                None => Job::local(run).no_url(NEEDS_FILES),
            }
        }
        Command::Reported(command) => job(command).reported(),

        // Changes to the settings' files, which only this machine can make.
        Command::Change(change) => Job::gateway(change.config.as_deref(), FailUnchanged, |target, io| {
            change_files(change, target, io)
        })
        .no_url(NEEDS_FILES),

        // Changes to the state of a stopped gateway.
        Command::Storage { config, command: StorageCommand::Repair } => {
            Job::local(|io| storage::repair(config.as_deref(), io)).no_url(NEEDS_STOP)
        }
        Command::Storage { config, command: StorageCommand::Compact } => {
            Job::local(|io| compact(config.as_deref(), io)).no_url(NEEDS_STOP)
        }
        Command::Restore(arguments) => Job::local(|io| restore(arguments, io)).no_url(NEEDS_STOP),
        &Command::Unpack { ref config, ref file, password_stdin, force, check } => {
            let arguments = Unpack { config: config.as_deref(), file, password_stdin, force, check };
            Job::local(move |io| transfer::unpack(arguments, io)).no_url(NEEDS_KEYS)
        }
        Command::CancelTransfer { config } => {
            Job::local(|io| transfer::cancel(config.as_deref(), io)).no_url(NEEDS_STOP)
        }
        Command::ImportMosquittoDb { config, file } => {
            Job::local(|io| import_mosquitto_db(config.as_deref(), file, io))
        }

        // The rest needs no gateway.
        Command::DryRun(arguments) => Job::local(|io| arguments.run(io)),
        Command::Setup(arguments) => Job::local(|io| setup::setup(arguments, Clock::start().now().wall, io)),
        Command::Certificate(arguments) => Job::local(|io| certificate(arguments, io)),
        Command::ImportMosquitto(arguments) => Job::local(|io| import_mosquitto(arguments, io)),
        Command::ImportRabbitMq(arguments) => Job::local(|io| import_rabbitmq(arguments, io)),
        Command::ListProfiles { config, json } => {
            Job::local(|io| profile::list(config.as_deref(), *json, io))
        }
        Command::ShowProfile { config, name } => Job::local(|io| profile::show(config.as_deref(), name, io)),
        Command::Demo { duration } => Job::local(|io| {
            let program = env::args_os().next().unwrap_or_else(|| "gatewayd".into());
            demo::run(Path::new(&program), *duration, io)
        }),
        Command::Manual { folder } => Job::local(|io| manual::write(folder, io)),
        Command::Completions { shell } => {
            Job::local(|io| io.out.write_all(&manual::completions(shell)).map(|()| Exit::Ok))
        }
        Command::Help(text) => Job::local(|io| io.out.write_all(text.as_bytes()).map(|()| Exit::Ok)),
        Command::Usage(text) => Job::local(|io| io.err.write_all(text.as_bytes()).map(|()| Exit::Usage)),
    }
}

/// `add` or `rm` of a device, a worker or an uplink, `device passwd`, `topic store`, or `user add`.
fn change_files(command: &ChangeCommand, target: &Target, io: &mut Io<'_>) -> io::Result<Exit> {
    let run = match command.words {
        ["device", "add"] => add::device::add,
        ["device", "passwd"] => add::password::replace,
        ["device", _] => add::device::remove,
        ["worker", "add"] => add::worker::add,
        ["worker", _] => add::worker::remove,
        ["uplink", "add"] => add::uplink::add,
        ["uplink", _] => add::uplink::remove,
        ["notify", "add"] => add::notify::add,
        ["notify", _] => add::notify::remove,
        ["topic", _] => add::topic::store,
        _ => add::user::add,
    };
    let [subject, step] = command.words;
    let mut steps = VERBS.iter().filter(|verb| verb.name == subject).flat_map(Verb::verbs);
    let Some(verb) = steps.find(|verb| verb.name == step).sure("the words come from this table") else {
        return Ok(Exit::Usage);
    };
    let given = Given { verb, matches: &command.matches, default_name: None };
    let Err(Failure(exit, why)) = run(given, target, io) else { return Ok(Exit::Ok) };
    why.lines().try_for_each(|line| writeln!(io.err, "{}", printable(line))).map(|()| exit)
}

fn compact(named: Option<&Path>, io: &mut Io<'_>) -> io::Result<Exit> {
    let Some(config) = io.load_config(named)? else { return Ok(Exit::BadConfiguration) };
    storage::compact(&config, io)
}

/// `cert`. The running gateway may have been told that the clock is right, by a variable that this process lacks.
fn certificate(asked: &CertificateCommand, io: &mut Io<'_>) -> io::Result<Exit> {
    let mut now = Clock::start().now();
    if !now.wall_trusted
        && let Some(socket) = asked.socket_for_clock(io.files)
    {
        let target = Target::new(Client::local(socket), None);
        now.wall_trusted = target.trusts_clock();
    }
    asked.run(now, io)
}

/// `check-config`, which also warns of limits that will remove stored readings or messages.
fn check_config_and_limits(
    named: Option<&Path>,
    options: check_config::CheckOptions,
    io: &mut Io<'_>,
) -> io::Result<Exit> {
    let exit = check_config::check_config(named, options, io)?;
    let config =
        if exit == Exit::Ok && !options.is_portable { Config::load(named, io.files).ok() } else { None };
    for warning in config.iter().flat_map(gatewayd_daemon::foreseen_removals) {
        writeln!(io.err, "warning: {warning}")?;
    }
    Ok(exit)
}
