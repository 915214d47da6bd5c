//! The program: reads the command line and the environment, and ends with the documented exit status.

use std::env;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use gatewayd::cli::remote::Remote;
use gatewayd::cli::{self, CertificateCommand, Command, Exit, Io, StorageCommand};
use gatewayd::net::client::Client;
use gatewayd::net::target::Target;
use gatewayd::net::{self, Clock, log};
use gatewayd::settings::SettingsSource;
use gatewayd_config::{Config, Files, SiteConfig, default_state_path, state_paths_despite_mistakes};

/// Between two screens of `status --watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The allocator of the static C library is slow, and never returns small blocks to the system (decision 59).
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A free page stays for a moment, so that the next round finds it again. `net::heap` purges what is left.
    #[cfg(target_env = "musl")]
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 20);
    let (command, remote) = cli::read_command(env::args_os());
    let is_root = rustix::process::geteuid().is_root();
    let files = Files { state_path: default_state_path(is_root, &|name| env::var_os(name)) };
    let mut ask = |prompt: &str| rpassword::prompt_password(prompt);
    let mut io = Io {
        out: &mut io::stdout().lock(),
        err: &mut io::stderr(),
        input: &mut io::stdin().lock(),
        ask: if io::stdin().is_terminal() { Some(&mut ask) } else { None },
        files: &files,
    };
    let exit = match (&command, &remote) {
        (Command::Run { config }, None) => return run(config.as_deref(), &files, &mut io),
        (_, None) => locally(&command, &files, &mut io),
        (_, Some(remote)) => remotely(&command, remote, &mut io),
    };
    // A reader that has gone away, as `head` does, needs no message.
    if let Err(error) = &exit
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        drop(writeln!(io.err, "gatewayd: {error}"));
    }
    exit.unwrap_or(Exit::Failed).into()
}

fn run(config: Option<&Path>, files: &Files, io: &mut Io<'_>) -> ExitCode {
    if let Err(error) = net::demo::end_with_demo() {
        drop(writeln!(io.err, "gatewayd: {error}"));
        return Exit::Failed.into();
    }
    let source = SettingsSource { path: config.map(Path::to_owned), files: files.clone() };
    let Ok(Some(settings)) = io.loaded(source.read()) else { return Exit::BadConfiguration.into() };
    let journal_stream = env::var_os("JOURNAL_STREAM").and_then(|stream| stream.into_string().ok());
    log::start(settings.config.log, journal_stream.as_deref());
    match net::run_daemon(source, settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            drop(writeln!(io.err, "gatewayd: {error}"));
            ExitCode::from(error.exit_status())
        }
    }
}

/// A verb for the gateway of this machine.
fn locally(command: &Command, files: &Files, io: &mut Io<'_>) -> io::Result<Exit> {
    let named = match command {
        Command::Demo { duration } => {
            let program = env::args_os().next().unwrap_or_else(|| "gatewayd".into());
            return net::demo::run(Path::new(&program), *duration, io);
        }
        Command::Reported(verb) => return io.report(|io| locally(verb, files, io)),
        Command::Setup(setup) => return cli::setup(setup, Clock::start().now().wall, io),
        Command::Certificate(asked) => return certificate(asked, io),
        Command::IngestTest(test) => {
            let Some(config) = io.loaded(SiteConfig::load(test.config.as_deref(), io.files))? else {
                return Ok(Exit::BadConfiguration);
            };
            let is_taken = test.run_on_site(&config, Some(Clock::start().now().wall), io.out)?;
            return Ok(if is_taken { Exit::Ok } else { Exit::Failed });
        }
        Command::CheckConfig { config, show_effective } => {
            return check_config(config.as_deref(), *show_effective, io);
        }
        Command::Support { config, .. } => return support(command, config.as_deref(), io),
        Command::ImportMosquittoDb { config, file } => {
            return net::import_mosquitto_db(config.as_deref(), file, io);
        }
        Command::Storage { config, command: StorageCommand::Repair } => {
            return repair(config.as_deref(), files, io);
        }
        Command::Status { config, .. }
        | Command::Doctor { config, .. }
        | Command::Reload { config, .. }
        | Command::Ask { config, .. }
        | Command::Backup { config, .. }
        | Command::ImportReadings { config, .. }
        | Command::Pack { config, .. }
        | Command::Storage { config, .. } => config.as_deref(),
        _ => return command.run_local(io).map(|exit| exit.unwrap_or(Exit::Usage)),
    };
    let needs_settings = matches!(command, Command::Reload { .. } | Command::Storage { .. });
    if !needs_settings && Config::load(named, io.files).is_err() {
        let target = Target {
            client: Client::local(control_socket(named, &usual_config(named, None, io), io)?),
            config: None,
            has_colour: has_colour(),
        };
        if target.runs_despite_mistakes(named) {
            return repeated(command, io, |io| target.run_command(command, io));
        }
    }
    let Some(config) = io.load_config(named)? else {
        if matches!(command, Command::Reload { .. }) {
            writeln!(io.err, "nothing has changed")?;
        }
        return Ok(Exit::BadConfiguration);
    };
    if matches!(command, Command::Storage { command: StorageCommand::Compact, .. }) {
        return cli::compact(&config, io);
    }
    let target = Target {
        client: Client::local(control_socket(named, &config, io)?),
        config: Some(config),
        has_colour: has_colour(),
    };
    repeated(command, io, |io| target.run_command(command, io))
}

/// `cert`. The running gateway may have been told that the clock is right, by a variable that this process lacks.
fn certificate(asked: &CertificateCommand, io: &mut Io<'_>) -> io::Result<Exit> {
    let mut now = Clock::start().now();
    if !now.wall_trusted
        && let Some(socket) = asked.socket_for_clock(io.files)
    {
        let target = Target { client: Client::local(socket), config: None, has_colour: false };
        now.wall_trusted = target.trusts_clock();
    }
    asked.run(now, io)
}

/// `check-config`, which also warns of limits that will remove stored readings.
fn check_config(named: Option<&Path>, show_effective: bool, io: &mut Io<'_>) -> io::Result<Exit> {
    let exit = cli::check_config(named, show_effective, io)?;
    let config = if exit == Exit::Ok { Config::load(named, io.files).ok() } else { None };
    for warning in config.iter().flat_map(net::foreseen_removals) {
        writeln!(io.err, "warning: {warning}")?;
    }
    Ok(exit)
}

/// `support` for the gateway of this machine. It is needed most when the configuration is wrong.
fn support(command: &Command, named: Option<&Path>, io: &mut Io<'_>) -> io::Result<Exit> {
    let config = Config::load(named, io.files).unwrap_or_else(|_| {
        // A file that was named, and names a folder of its own, is not about the machine's usual gateway.
        let own = named.and_then(|_| state_paths_despite_mistakes(named, io.files).into_iter().next());
        usual_config(named, own, io)
    });
    let client = Client::local(control_socket(named, &config, io)?);
    Target { client, config: Some(config), has_colour: false }.run_command(command, io)
}

/// The defaults, with the state folder that a wrong configuration seems to name.
/// If no gateway has used such a folder, it is `fallback`, or else the default.
fn usual_config(named: Option<&Path>, fallback: Option<PathBuf>, io: &Io<'_>) -> Config {
    let mut config = Config::default();
    let mut folders = state_paths_despite_mistakes(named, io.files).into_iter();
    let in_use = folders.find(|folder| folder.join("gateway.lock").exists());
    config.storage.path = in_use.or(fallback).unwrap_or_else(|| io.files.state_path());
    config
}

/// A verb for the gateways of `--url`, one after the other. The exit status is the highest of theirs.
fn remotely(command: &Command, remote: &Remote, io: &mut Io<'_>) -> io::Result<Exit> {
    let verb = if let Command::Reported(verb) = command { &**verb } else { command };
    let prepared =
        targets(verb, remote, io).and_then(|targets| Ok((targets, cli::remote::request_on_files(verb, io)?)));
    let (targets, on_its_files) = match prepared {
        Ok(prepared) => prepared,
        Err(why) => return writeln!(io.err, "{why}").map(|()| Exit::Usage),
    };
    repeated(command, io, |io| {
        let mut worst = Exit::Ok;
        for target in &targets {
            if targets.len() > 1 {
                let out: &mut dyn Write = if command.prints_json() { io.err } else { io.out };
                writeln!(out, "== {}", target.client)?;
            }
            worst = worst.max(match &on_its_files {
                Some((request, body)) if command.prints_json() => {
                    io.report(|io| target.run_on_files(request, body, io))?
                }
                Some((request, body)) => target.run_on_files(request, body, io)?,
                None => target.run_command(command, io)?,
            });
        }
        Ok(worst)
    })
}

fn targets(command: &Command, remote: &Remote, io: &mut Io<'_>) -> Result<Vec<Target>, String> {
    remote.check_command(command)?;
    let login =
        remote.login(env::var_os("GATEWAYD_PASSWORD").and_then(|text| text.into_string().ok()), io)?;
    let sends_password = login.is_some() || matches!(command, Command::User { .. });
    let targets = remote.urls.iter().map(|url| {
        let client = Client::remote(url, remote, login.as_ref(), io.files)?;
        if sends_password && client.is_exposed() && !remote.allow_plaintext {
            return Err(format!(
                "{client} would get the password unencrypted: use https://, or --allow-plaintext"
            ));
        }
        Ok(Target { client, config: None, has_colour: has_colour() })
    });
    targets.collect()
}

fn repair(config: Option<&Path>, files: &Files, io: &mut Io<'_>) -> io::Result<Exit> {
    let source = SettingsSource { path: config.map(Path::to_owned), files: files.clone() };
    let Some(settings) = io.loaded(source.read())? else { return Ok(Exit::BadConfiguration) };
    if let Some(exit) = cli::refuse_repair(&settings.config, io)? {
        return Ok(exit);
    }
    let repaired = net::repair_state(&settings);
    cli::own_state(&settings.config)?;
    match repaired {
        Ok(damage) if damage.is_empty() => {
            writeln!(io.out, "nothing had to be set aside")?;
            Ok(Exit::Ok)
        }
        Ok(damage) => {
            for what in damage {
                writeln!(io.out, "{what}")?;
            }
            writeln!(
                io.out,
                "repaired: what is whole was kept, damaged files are in the state folder as *.damaged-N"
            )?;
            Ok(Exit::Ok)
        }
        Err(error) => {
            writeln!(io.err, "{error}")?;
            Ok(if error.exit_status() == 78 { Exit::BadConfiguration } else { Exit::Failed })
        }
    }
}

/// The gateway that a verb asks. One that systemd runs is found by users whose own state lies elsewhere, who
/// are told so; not by a configuration that was named.
fn control_socket(named: Option<&Path>, config: &Config, io: &mut Io<'_>) -> io::Result<PathBuf> {
    let own = config.control_socket();
    let (socket, is_fallback) = cli::control_socket(named.is_some(), own, Path::new(cli::SYSTEM_SOCKET));
    if is_fallback {
        writeln!(io.err, "asking the system's gateway, on {}", socket.display())?;
    }
    Ok(socket)
}

fn has_colour() -> bool {
    io::stdout().is_terminal() && env::var_os("NO_COLOR").is_none()
}

/// Shows something once, or with `--watch` until it is interrupted or nobody reads.
fn repeated(
    command: &Command,
    io: &mut Io<'_>,
    show: impl Fn(&mut Io<'_>) -> io::Result<Exit>,
) -> io::Result<Exit> {
    if !command.is_watched() {
        return show(io);
    }
    let json = command.prints_json();
    let clears = io::stdout().is_terminal() && !json;
    loop {
        if clears {
            io.out.write_all(b"\x1b[H\x1b[2J")?;
        }
        show(io)?;
        if !clears && !json {
            writeln!(io.out)?;
        }
        io.out.flush()?;
        net::client::pause(WATCH_INTERVAL);
    }
}
