//! Runs the queries of rules, each on a query's own thread.

use std::rc::Rc;

use super::running_query::JobOwner;
use crate::core::Core;
use crate::spawn::spawn_local;
use gatewayd_base::time::Now;
use gatewayd_rules::{Job, run_job};
use gatewayd_series::{QueryError, Source};

/// Gives the rules their turn, and starts the job that they ask for.
#[inline]
pub(crate) fn run_rules(core: &Rc<Core>, now: Now) {
    let job = core.gateway_mut().run_rules(now);
    if let Some(job) = job {
        spawn_local(run(Rc::clone(core), job));
    }
}

async fn run(core: Rc<Core>, job: Job) {
    let ticket = job.ticket;
    let result = on_query_thread(&core, move |source| run_job(&job, source)).await;
    core.with_gateway(|gateway, now| {
        gateway.summarised(now, ticket, result.map_err(|error| error.to_string()))
    });
}

/// The result of a `job` that the gateway needs for its rules or tiles. The job is told to end when this future is dropped.
pub(crate) async fn on_query_thread<T: Send + 'static>(
    core: &Core,
    job: impl FnOnce(&mut dyn Source) -> Result<T, QueryError> + Send + 'static,
) -> Result<T, QueryError> {
    core.series().compute(JobOwner::Gateway, job).await
}
