//! A query on its own thread. It yields the processor to the broker, and ends when its caller is gone, when its
//! time is over, or when its caller has stopped reading.
#![expect(clippy::disallowed_methods, reason = "the time limit goes by the monotonic clock")]

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};
use std::{mem, thread};

use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot};

use super::errors::PieceError;
use super::query_line::{LargePermits, QueryTicket};
use super::query_memory::{Holding, QueryMemory};
use super::series_thread::{PIECES_MAX, Piece};
use crate::heap;
use gatewayd_series::{Account, QueryError};
use gatewayd_store::StoreError;

/// However short a query's limit is, its caller has this long to take a piece.
const READ_TIME_MIN: Duration = Duration::from_secs(1);
/// How long in all a query may wait for its caller while other queries wait for its memory.
const HOLD_UP_MAX: Duration = Duration::from_secs(5);
/// How often a query looks at the clock while it waits for its caller, and for room while it waits for memory.
const CALLER_PAUSE: Duration = Duration::from_millis(250);
const MEMORY_PAUSE: Duration = Duration::from_millis(5);
const NICENESS: i32 = 10;

/// The work of an attempt. A scan checks about once for each chunk, so the same queries are small on any machine.
const ATTEMPT_CHECKS_MAX: u32 = 1024;
const ATTEMPT_OUTPUT_BYTES_MAX: usize = 256 << 10;
/// How long a query keeps its turn once its answer has begun. An export has no time limit while it flows, so the
/// line cannot wait for its end.
const TURN_WITH_OUTPUT_MAX: Duration = Duration::from_secs(1);

static CLIENT_MEMORY: QueryMemory = QueryMemory::new();
/// Tiles and rules have a pool and a reserve of their own, so that no client makes them wait.
static GATEWAY_MEMORY: QueryMemory = QueryMemory::new();

/// The work of a query. It is called again if its attempt is discarded.
pub(super) type Job = Box<dyn FnMut(&Rc<Running>) -> Result<(), PieceError> + Send>;

/// Where an answer goes, and how long it may take.
#[derive(Clone)]
pub(super) struct Client {
    pub pieces: mpsc::Sender<Piece>,
    pub hang_up: Arc<Notify>,
    pub limit: Duration,
}

impl Client {
    pub fn read_time_max(&self) -> Duration {
        self.limit.max(READ_TIME_MIN)
    }

    pub fn disconnect(&self) {
        tracing::warn!("a query was ended, because its client did not read the answer in time");
        self.hang_up.notify_one();
    }
}

/// Whose memory a job outside the line uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum JobOwner {
    /// The gateway needs it for its tiles or its running rules.
    Gateway,
    Client,
}

/// Where a query stands in the [line](super::query_line).
pub(super) enum Stage {
    Attempt(Attempt),
    Large(LargePermits),
    /// It needs no turn. Its caller limits how many such jobs run.
    Exempt(JobOwner),
}

/// A query that has been small so far.
pub(super) struct Attempt {
    ticket: QueryTicket,
    permit: OwnedSemaphorePermit,
    report: oneshot::Sender<Outcome>,
    checks: u32,
    /// The answer is held back, so that the query can begin again.
    output: Vec<u8>,
    /// It has turned out large, and found no free turn.
    is_deferred: bool,
}

impl Attempt {
    pub const fn new(
        ticket: QueryTicket,
        permit: OwnedSemaphorePermit,
        report: oneshot::Sender<Outcome>,
    ) -> Self {
        Self { ticket, permit, report, checks: 0, output: Vec::new(), is_deferred: false }
    }
}

/// How a query has ended without a turn.
pub(super) enum Outcome {
    Answered(Piece),
    Deferred(Job),
}

/// Runs a job on a thread of its own.
///
/// # Errors
/// When the system makes no thread.
pub(super) fn spawn(client: Client, stage: Stage, mut job: Job) -> Result<(), QueryError> {
    let spawned = thread::Builder::new().name("query".into()).spawn(move || {
        // On Linux this concerns the calling thread alone. Where it is refused the query runs all the same.
        rustix::process::nice(NICENESS).ok();
        let running = Rc::new(Running::new(client, stage));
        let done = job(&running);
        running.finish(job, done);
    });
    spawned.map_err(StoreError::from)?;
    Ok(())
}

/// The caller, the time and the memory of a running query.
pub(crate) struct Running {
    client: Client,
    stage: RefCell<Stage>,
    /// When the last piece was taken.
    since: Cell<Instant>,
    first_piece_at: Cell<Option<Instant>>,
    pub(super) memory: Holding<'static>,
    /// How long it has waited for its caller while other queries waited for its memory.
    held_up: Cell<Duration>,
    is_stalled: Cell<bool>,
}

impl Running {
    fn new(client: Client, stage: Stage) -> Self {
        let is_own = matches!(stage, Stage::Exempt(JobOwner::Gateway));
        Self {
            since: Cell::new(Instant::now()),
            client,
            stage: RefCell::new(stage),
            first_piece_at: Cell::default(),
            memory: Holding::new(if is_own { &GATEWAY_MEMORY } else { &CLIENT_MEMORY }),
            held_up: Cell::default(),
            is_stalled: Cell::default(),
        }
    }

    /// Makes the query a large one, which does not begin again.
    ///
    /// # Errors
    /// No turn is free. The job must end, and is called again when it has one.
    pub fn take_turn(&self) -> Result<(), QueryError> {
        let mut stage = self.stage.borrow_mut();
        let Stage::Attempt(attempt) = &mut *stage else { return Ok(()) };
        // A job that has seen one error has a wrong answer, even if a turn is free by now.
        let permits = if attempt.is_deferred { None } else { attempt.ticket.free_turn() };
        let Some(permits) = permits else {
            attempt.is_deferred = true;
            return Err(QueryError::Abandoned);
        };
        let output = mem::take(&mut attempt.output);
        *stage = Stage::Large(permits);
        drop(stage);

        if !output.is_empty() {
            self.pass_on(Ok(output));
        }
        Ok(())
    }

    /// False when the job must end.
    pub fn send(&self, piece: Vec<u8>) -> bool {
        if let Stage::Attempt(attempt) = &mut *self.stage.borrow_mut()
            && attempt.output.len() + piece.len() <= ATTEMPT_OUTPUT_BYTES_MAX
        {
            attempt.output.reserve_exact(piece.len());
            attempt.output.extend(piece);
            self.since.set(Instant::now());
            return !attempt.is_deferred;
        }
        self.take_turn().is_ok() && self.pass_on(Ok(piece))
    }

    pub(super) fn check(&self) -> Result<(), QueryError> {
        if self.client.pieces.is_closed() || self.is_stalled.get() {
            return Err(QueryError::Abandoned);
        }
        let now = Instant::now();
        if now - self.since.get() > self.client.limit {
            return Err(QueryError::TimeLimit(self.client.limit));
        }
        self.end_overlong_turn(now);

        let mut needs_turn = false;
        if let Stage::Attempt(attempt) = &mut *self.stage.borrow_mut() {
            attempt.checks = attempt.checks.saturating_add(1);
            needs_turn = attempt.is_deferred || attempt.checks > ATTEMPT_CHECKS_MAX;
        }
        if needs_turn { self.take_turn() } else { Ok(()) }
    }

    fn end_overlong_turn(&self, now: Instant) {
        if self.first_piece_at.get().is_some_and(|at| now - at > TURN_WITH_OUTPUT_MAX) {
            self.end_turn();
        }
    }

    fn end_turn(&self) {
        if let Stage::Large(permits) = &mut *self.stage.borrow_mut() {
            permits.turn = None;
        }
    }

    fn finish(&self, job: Job, done: Result<(), PieceError>) {
        match self.stage.replace(Stage::Exempt(JobOwner::Client)) {
            Stage::Attempt(Attempt { permit, report, output, is_deferred, .. }) => {
                let outcome = if is_deferred {
                    Outcome::Deferred(job)
                } else {
                    Outcome::Answered(done.map(|()| output))
                };
                drop(permit);
                drop(report.send(outcome));
            }
            Stage::Large(mut permits) => {
                // The next query gets the turn when this one's memory is back with the system.
                drop(job);
                heap::purge();
                permits.turn = None;
                self.send_end(done);
            }
            Stage::Exempt(_) => {}
        }
    }

    fn send_end(&self, done: Result<(), PieceError>) {
        // Once this last piece is taken, the connection holds nothing but the rest of its buffer.
        self.pass_on(done.map(|()| Vec::new()));
        self.room(PIECES_MAX);
        if self.is_stalled.get() {
            self.client.disconnect();
            // Until the connection is closed, the answer must not look whole.
            drop(self.client.pieces.blocking_send(Err(QueryError::Abandoned.into())));
        }
    }

    /// False when the caller is gone or has stopped reading.
    fn pass_on(&self, piece: Piece) -> bool {
        let Some(permit) = self.room(1).and_then(|mut permits| permits.next()) else { return false };
        permit.send(piece);
        let now = Instant::now();
        self.since.set(now);
        self.first_piece_at.set(self.first_piece_at.get().or(Some(now)));
        self.end_overlong_turn(now);
        true
    }

    /// Waits until the caller has left room for so many pieces.
    fn room(&self, count: usize) -> Option<mpsc::PermitIterator<'_, Piece>> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut room = pin!(self.client.pieces.reserve_many(count));
        let began = Instant::now();
        while !self.is_stalled.get() {
            if let Poll::Ready(permits) = room.as_mut().poll(&mut Context::from_waker(&waker)) {
                return permits.ok();
            }
            let is_over = began.elapsed() > self.client.read_time_max() || self.held_up.get() > HOLD_UP_MAX;
            self.is_stalled.set(is_over);
            if !is_over {
                self.wait_for_caller();
            }
        }
        None
    }

    fn wait_for_caller(&self) {
        // From here on the client sets the pace, and the line must not wait for a client.
        self.end_turn();

        let began = Instant::now();
        thread::park_timeout(CALLER_PAUSE);
        if self.memory.holds_others_up() {
            self.held_up.set(self.held_up.get() + began.elapsed());
        }
    }
}

impl Account for Running {
    fn take(&self, bytes: usize) -> Result<(), QueryError> {
        if self.memory.take_from_pool(bytes) {
            return Ok(());
        }
        // An attempt that waited for memory would hold up the small queries behind it.
        self.take_turn()?;
        self.memory.take(bytes, || {
            thread::sleep(MEMORY_PAUSE);
            self.check()
        })
    }

    fn take_spare(&self, bytes: usize) -> bool {
        self.memory.take_spare(bytes)
    }

    fn give_back(&self, bytes: usize) {
        self.memory.give_back(bytes);
    }
}

struct Unpark(thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
