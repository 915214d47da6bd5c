//! Turns SIGINT, SIGTERM and SIGHUP into I/O errors, for a subcommand that has to undo its work before it ends.

use std::cell::{Cell, RefCell};
use std::fs;
use std::io::{self, Read, Write};
use std::task::{Context, Waker};
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The signals that ask the process to end.
pub struct StopSignals {
    signals: RefCell<Vec<Signal>>,
    has_arrived: Cell<bool>,
    runtime: Runtime,
}

impl StopSignals {
    /// From here on the signals no longer end the process. Those that it ignores, as under `nohup`, stay ignored.
    pub fn catch() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let ignored = ignored_mask().unwrap_or(0);
        let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
        let wanted = kinds.into_iter().filter(|kind| ignored & (1 << (kind.as_raw_value() - 1)) == 0);

        let context = runtime.enter();
        let signals = wanted.map(signal).collect::<io::Result<_>>()?;
        drop(context);
        Ok(Self { signals: RefCell::new(signals), has_arrived: Cell::new(false), runtime })
    }

    /// Runs the blocking `work` on a thread. If a signal arrives first, this fails at once and leaves the
    /// thread running.
    pub fn interruptible<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let running = thread::Builder::new().spawn(work)?;
        while !running.is_finished() {
            self.check()?;
            gatewayd_host::client::pause(CHECK_INTERVAL);
        }
        running.join().map_err(|_| io::Error::other("a thread has panicked"))
    }

    /// Fails once one of the signals has arrived.
    pub fn check(&self) -> io::Result<()> {
        // The runtime looks for signals only while it has nothing to run.
        self.runtime.block_on(tokio::task::yield_now());
        let mut context = Context::from_waker(Waker::noop());
        if self.signals.borrow_mut().iter_mut().any(|signal| signal.poll_recv(&mut context).is_ready()) {
            self.has_arrived.set(true);
        }
        // Not `ErrorKind::Interrupted`, which callers answer by trying again.
        if self.has_arrived.get() { Err(io::Error::other("interrupted by a signal")) } else { Ok(()) }
    }
}

/// Lets a subcommand outlive its SSH session. The handler stays when its runtime is gone.
pub fn ignore_hangup() -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let _context = runtime.enter();
    signal(SignalKind::hangup()).map(drop)
}

fn ignored_mask() -> Option<u128> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u128::from_str_radix(mask.trim(), 16).ok()
}

/// A reader or writer that fails once one of the signals has arrived.
pub struct Interruptible<'s, T> {
    pub inner: T,
    pub signals: Option<&'s StopSignals>,
}

impl<T: Read> Read for Interruptible<'_, T> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.signals.map_or(Ok(()), StopSignals::check)?;
        self.inner.read(out)
    }
}

impl<T: Write> Write for Interruptible<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.signals.map_or(Ok(()), StopSignals::check)?;
        self.inner.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
