//! Waiting that is cut short by SIGINT, SIGTERM, SIGHUP or a closed standard output.

use std::future::poll_fn;
use std::io::{self, Stdout};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Stop;

/// The sources of an interruption. The runtime is there only because it catches signals.
pub(super) struct Interruption {
    signals: [Signal; 3],
    /// `None` when the output is a file, which nobody can close.
    output: Option<AsyncFd<Stdout>>,
    runtime: Runtime,
}

impl Interruption {
    /// From here on the signals no longer end the process.
    pub fn watch() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let context = runtime.enter();
        let signals = [
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ];
        #[expect(deprecated, reason = "the descriptor must stay open, which standard output does")]
        let output = AsyncFd::with_interest(io::stdout(), Interest::WRITABLE).ok();
        drop(context);
        Ok(Self { signals, output, runtime })
    }

    /// Lets `time` pass, unless an interruption comes or has come since the last call.
    pub fn sleep(&mut self, time: Duration) -> Result<(), Stop> {
        let interrupted = poll_fn(|context| {
            let is_signalled = self.signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
            let is_unread = self.output.as_ref().is_some_and(|output| is_closed(output, context));
            if is_signalled || is_unread { Poll::Ready(()) } else { Poll::Pending }
        });
        match self.runtime.block_on(async { tokio::time::timeout(time, interrupted).await }) {
            Ok(()) => Err(Stop::Interrupted),
            Err(_elapsed) => Ok(()),
        }
    }
}

fn is_closed(output: &AsyncFd<Stdout>, context: &mut Context<'_>) -> bool {
    while let Poll::Ready(Ok(mut readiness)) = output.poll_write_ready(context) {
        if readiness.ready().is_write_closed() {
            return true;
        }
        readiness.clear_ready();
    }
    false
}
