//! Decides when the query of a client runs (decision 99).
//!
//! Every query begins with an *attempt*, which is bounded in work, memory and output. A small query ends within it. A large one
//! needs a turn to go on. If none is free, its attempt is discarded, and it waits in order without a thread or a snapshot.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::errors::PieceError;
use super::running_query::{Attempt, Client, Job, Outcome, Stage, spawn};
use super::series_thread::{PIECES_MAX, Piece};
use crate::spawn::spawn_local;

/// How long a query may wait for its turn, work on one piece of its answer, or wait for its caller to take
/// one, unless it names a limit. An export that keeps flowing has no limit.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(60);
const ATTEMPTS_MAX: usize = 4;
const TURNS_MAX: usize = 2;

/// The attempts and turns that all clients share. tokio's semaphores serve their waiters in order.
#[derive(Clone, Debug)]
pub(crate) struct QueryLine {
    attempts: Arc<Semaphore>,
    turns: Arc<Semaphore>,
}

impl QueryLine {
    pub fn new() -> Self {
        Self { attempts: Arc::new(Semaphore::new(ATTEMPTS_MAX)), turns: Arc::new(Semaphore::new(TURNS_MAX)) }
    }
}

/// What one client's query needs to go through the line.
#[derive(Clone, Debug)]
pub(crate) struct QueryTicket {
    pub line: QueryLine,
    /// The caller's share of the threads for large queries, and all of those.
    pub threads: [Arc<Semaphore>; 2],
    /// Closes the caller's connection when it is notified.
    pub hang_up: Arc<Notify>,
}

/// The permits of a large query.
pub(super) struct LargePermits {
    /// A long answer gives it up before its end.
    pub turn: Option<OwnedSemaphorePermit>,
    _thread: [OwnedSemaphorePermit; 2],
}

impl QueryTicket {
    /// Runs `job` once or twice, and returns its pieces. If the caller stops taking them, the job is ended and
    /// `hang_up` is notified; the receiver must then be dropped. Dropping the future leaves the line.
    pub(super) async fn run(
        self,
        limit: Option<Duration>,
        job: Job,
    ) -> Result<mpsc::Receiver<Piece>, PieceError> {
        let limit = limit.unwrap_or(TIME_LIMIT);
        let deadline = Instant::now() + limit;
        let (pieces, outgoing) = mpsc::channel(PIECES_MAX);
        let client = Client { pieces, hang_up: Arc::clone(&self.hang_up), limit };

        let permit = timeout_at(deadline, acquire(&self.line.attempts)).await;
        let permit = permit.map_err(|_| waited_too_long(limit))?;
        let (report, outcome) = oneshot::channel();
        spawn(client.clone(), Stage::Attempt(Attempt::new(self.clone(), permit, report)), job)?;

        match outcome.await {
            Ok(Outcome::Answered(answer)) => send_whole(client, answer?),
            Ok(Outcome::Deferred(job)) => {
                let permits = timeout_at(deadline, self.wait_for_turn()).await;
                spawn(client, Stage::Large(permits.map_err(|_| waited_too_long(limit))?), job)?;
            }
            // The query has found a free turn, and goes on.
            Err(_) => {}
        }
        Ok(outgoing)
    }

    /// The caller's share comes first, so that one caller's many queries do not all stand before another's.
    async fn wait_for_turn(&self) -> LargePermits {
        let [share, all] = &self.threads;
        let thread = [acquire(share).await, acquire(all).await];
        LargePermits { turn: Some(acquire(&self.line.turns).await), _thread: thread }
    }

    /// A turn, if one is free and no query waits for it.
    pub(super) fn free_turn(&self) -> Option<LargePermits> {
        let take = |semaphore: &Arc<Semaphore>| Arc::clone(semaphore).try_acquire_owned().ok();
        let [share, all] = &self.threads;
        let thread = [take(share)?, take(all)?];
        Some(LargePermits { turn: Some(take(&self.line.turns)?), _thread: thread })
    }
}

pub(crate) async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("it is never closed")
}

pub(crate) fn waited_too_long(limit: Duration) -> PieceError {
    PieceError::Unavailable(format!(
        "the query reached its time limit of {limit:?} while it waited for other queries; try again"
    ))
}

/// Sends the answer of a small query. A slow client then costs no thread.
fn send_whole(client: Client, answer: Vec<u8>) {
    // Once the empty piece is taken, the connection holds nothing but the rest of its buffer.
    for piece in [answer, Vec::new()] {
        drop(client.pieces.try_send(Ok(piece)));
    }
    spawn_local(async move {
        if timeout(client.read_time_max(), client.pieces.reserve_many(PIECES_MAX)).await.is_err() {
            client.disconnect();
        }
    });
}

#[cfg(test)]
mod tests;
