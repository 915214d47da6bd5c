//! Passes the answers of the series thread to the gateway, has readings flushed, and notices when
//! the thread is stalled.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use super::errors::RequestError;
use crate::core::Core;
use crate::rounds::Rounds;
use gatewayd_base::time::Mono;
use gatewayd_gateway::{FlushGoal, ProblemKind, SeriesAnswer};
use gatewayd_http::metrics::SeriesFigures;

/// The pause before a stop repeats a flush that has failed.
const FLUSH_PAUSE: Duration = Duration::from_millis(500);

/// How long a deletion waits for the rows of readings to be written, and how often it looks.
const ROWS_TIMEOUT: Duration = Duration::from_secs(10);
const ROWS_PAUSE: Duration = Duration::from_millis(5);

/// The series thread counts as stalled when it takes longer than this for one request, or to answer one.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The least time between two polls of the collections' health.
const POLL_INTERVAL: Duration = Duration::from_secs(55);

/// Whether the series thread has been at one request for too long.
pub(crate) fn is_stalled(core: &Core) -> bool {
    core.series().busy_for() >= STALL_TIMEOUT
}

/// The figures of the collections, for `status` and the metrics. If a stalled thread does not give them, the
/// gateway is told, and shows that as a problem until the next call.
pub(crate) async fn figures_unless_stalled(core: &Core) -> Option<SeriesFigures> {
    let answer =
        if is_stalled(core) { None } else { timeout(STALL_TIMEOUT, core.series().figures()).await.ok() };
    let stalled_for = answer.is_none().then(|| core.series().busy_for().max(STALL_TIMEOUT));
    core.gateway_mut().set_series_stalled(stalled_for);
    let (figures, health) = answer.flatten()?;
    core.gateway_mut().set_collection_health(health);
    Some(figures)
}

/// Asks for the health of the collections when nobody else does, and only if it may have changed.
#[derive(Debug, Default)]
pub(crate) struct HealthPoll {
    due: Mono,
    /// The gateway's count of messages at the last poll.
    published: Option<u64>,
}

impl HealthPoll {
    pub async fn refresh(&mut self, core: &Core) {
        let now = core.now();
        if now.mono < self.due {
            return;
        }
        self.due = now.mono + POLL_INTERVAL;
        let published = core.gateway().broker().counters().published;
        let has_traffic = self.published.replace(published) != Some(published);
        // These can end without a message, as time passes.
        let is_of_collections = |name: &str| {
            ProblemKind::named(name).is_some_and(|kind| {
                kind == ProblemKind::ReadingsNotStored || matches!(kind.subject(), "collection" | "route")
            })
        };
        if has_traffic
            || core.gateway().view().problems(now).iter().any(|problem| is_of_collections(&problem.name))
        {
            figures_unless_stalled(core).await;
        }
    }
}

/// Passes the answers of the series thread to the gateway, until the thread has closed its file.
pub(crate) async fn take_answers(core: Rc<Core>, mut answers: mpsc::Receiver<SeriesAnswer>) {
    while let Some(answer) = answers.recv().await {
        core.with_gateway(|gateway, now| answer.deliver(gateway, now));
    }
}

/// Has all readings stored that may be stored, and waits until that has succeeded or failed.
pub(crate) async fn flush(rounds: &Rounds) -> Result<(), RequestError> {
    let core = rounds.core();
    core.gateway_mut().want_series_flush();
    rounds.run_one();
    while core.gateway().is_series_flushing() {
        tokio::time::sleep(Duration::from_millis(2)).await;
        rounds.run_one();
    }
    match core.gateway().series_failure() {
        Some(why) => Err(RequestError::FlushFailed(why.to_owned())),
        None => Ok(()),
    }
}

/// Ends the pauses after a failure, and waits for the result of one more attempt to store the readings.
pub(crate) async fn retry(core: &Core) {
    core.series().retry().await;
    core.with_gateway(|gateway, _| gateway.want_series_flush());
    while core.gateway().is_series_flushing() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Flushes until all readings that a collection has received so far are stored.
pub(crate) async fn flush_received(rounds: &Rounds, collection: &str) -> Result<(), RequestError> {
    let core = rounds.core();
    let began = core.now().mono;
    let goal = core.with_gateway(|gateway, now| FlushGoal::of_received(gateway, now, collection));
    loop {
        flush(rounds).await?;
        if goal.is_reached(&core.gateway()) {
            return Ok(());
        }
        if core.now().mono.since(began) > ROWS_TIMEOUT {
            return Err(RequestError::FlushFailed("the message store has not written them yet".to_owned()));
        }
        tokio::time::sleep(ROWS_PAUSE).await;
    }
}

/// Flushes again and again, until all readings that may be stored are stored.
pub(crate) async fn flush_all(rounds: &Rounds) {
    while flush(rounds).await.is_err() {
        tokio::time::sleep(FLUSH_PAUSE).await;
    }
}
