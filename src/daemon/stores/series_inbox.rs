//! The series thread's end of its channel, which also shows other threads how long it has been busy.
#![expect(clippy::disallowed_methods, reason = "the time of a request is taken from the monotonic clock")]

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

/// A receiver whose owner counts as busy whenever it does not wait here.
pub(super) struct Inbox<T> {
    receiver: mpsc::Receiver<T>,
    watch: BusyWatch,
}

/// Tells how long the owner of an [`Inbox`] has been at its present request.
#[derive(Clone, Debug)]
pub(super) struct BusyWatch {
    began: Instant,
    /// The milliseconds from `began` to the start of the request, or [`IDLE`].
    busy_since_ms: Arc<AtomicU64>,
}

/// A start that lies in the future, so that no time has passed since.
const IDLE: u64 = u64::MAX;

impl<T> Inbox<T> {
    pub fn new(receiver: mpsc::Receiver<T>) -> (Self, BusyWatch) {
        let watch = BusyWatch { began: Instant::now(), busy_since_ms: Arc::default() };
        (Self { receiver, watch: watch.clone() }, watch)
    }

    pub fn recv(&self) -> Result<T, mpsc::RecvError> {
        self.watch.idle_during(|| self.receiver.recv())
    }

    pub fn recv_timeout(&self, timeout: Duration) -> Result<T, mpsc::RecvTimeoutError> {
        self.watch.idle_during(|| self.receiver.recv_timeout(timeout))
    }
}

impl BusyWatch {
    pub fn busy_for(&self) -> Duration {
        Duration::from_millis(self.now_ms().saturating_sub(self.busy_since_ms.load(Ordering::Relaxed)))
    }

    fn idle_during<R>(&self, wait: impl FnOnce() -> R) -> R {
        self.busy_since_ms.store(IDLE, Ordering::Relaxed);
        let received = wait();
        self.busy_since_ms.store(self.now_ms(), Ordering::Relaxed);
        received
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(IDLE)
    }
}
