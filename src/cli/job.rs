//! A subcommand that is ready to run: its function, and where that can run.

use std::io;
use std::path::Path;

use crate::discovery::OnInvalidConfig;
use crate::target::Target;
use gatewayd_host::admin::AdminTask;
use gatewayd_host::terminal::{Exit, Io};

type RunLocal<'c> = dyn Fn(&mut Io<'_>) -> io::Result<Exit> + 'c;
type RunOnGateway<'c> = dyn Fn(&Target, &mut Io<'_>) -> io::Result<Exit> + 'c;

/// It borrows its arguments from the parsed command line.
pub(crate) struct Job<'c> {
    pub work: Work<'c>,
    /// The most gateways that `--url` may name, and the message for more.
    urls_max: Option<(usize, &'static str)>,
}

pub(crate) enum Work<'c> {
    /// The process becomes the daemon.
    Daemon { config: Option<&'c Path> },
    /// It runs in this process. With `--url`, the gateway runs `remote` instead.
    Local { run: Box<RunLocal<'c>>, remote: Option<AdminTask> },
    /// It asks a gateway: those of `--url`, or else the one that `config` describes.
    Gateway { run: Box<RunOnGateway<'c>>, config: Option<&'c Path>, on_invalid: OnInvalidConfig },
}

impl<'c> Job<'c> {
    pub const fn daemon(config: Option<&'c Path>) -> Self {
        Self { work: Work::Daemon { config }, urls_max: None }
    }

    pub fn local(run: impl Fn(&mut Io<'_>) -> io::Result<Exit> + 'c) -> Self {
        Self { work: Work::Local { run: Box::new(run), remote: None }, urls_max: None }
    }

    pub fn admin(remote: AdminTask, run: impl Fn(&mut Io<'_>) -> io::Result<Exit> + 'c) -> Self {
        Self { work: Work::Local { run: Box::new(run), remote: Some(remote) }, urls_max: None }
    }

    pub fn gateway(
        config: Option<&'c Path>,
        on_invalid: OnInvalidConfig,
        run: impl Fn(&Target, &mut Io<'_>) -> io::Result<Exit> + 'c,
    ) -> Self {
        Self { work: Work::Gateway { run: Box::new(run), config, on_invalid }, urls_max: None }
    }

    /// Refuses `--url` with this message.
    pub fn no_url(self, message: &'static str) -> Self {
        Self { urls_max: Some((0, message)), ..self }
    }

    /// Refuses a second `--url` with this message.
    pub fn one_url(self, message: &'static str) -> Self {
        Self { urls_max: Some((1, message)), ..self }
    }

    /// Checks that it can run against so many remote gateways.
    pub const fn check_urls(&self, count: usize) -> Result<(), &'static str> {
        match self.urls_max {
            Some((max, message)) if max == 0 || count > max => Err(message),
            _ => Ok(()),
        }
    }

    /// What a remote gateway runs on its own files for this job.
    pub const fn admin_task(&self) -> Option<&AdminTask> {
        if let Work::Local { remote, .. } = &self.work { remote.as_ref() } else { None }
    }

    pub fn run_on(&self, target: &Target, io: &mut Io<'_>) -> io::Result<Exit> {
        match &self.work {
            Work::Gateway { run, .. } => run(target, io),
            _ => writeln!(io.err, "this subcommand does not contact a gateway: leave --url out")
                .map(|()| Exit::Usage),
        }
    }

    /// Prints the output and exit status of local work as the JSON that its route would answer.
    pub fn reported(self) -> Self {
        let Work::Local { run, remote } = self.work else { return self };
        Self { work: Work::Local { run: Box::new(move |io| io.report(&run)), remote }, ..self }
    }
}
