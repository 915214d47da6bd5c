//! Serves the long lists a page at a time, a queue's history, and the acknowledgement of losses.

use super::api::{Caller, no_collection, ok};
use super::workers::once_kept;
use crate::documents::Acknowledged;
use crate::http::Response;
use crate::http::routes::Call;
use crate::ingest::last_values::Latest;
use crate::net::core::Core;
use crate::time::Now;

const LATEST_ROWS_DEFAULT: usize = 100;

pub(super) fn queues(core: &Core, call: &Call) -> Response {
    let (now, kind, order) = (refreshed(core), call.parameter("kind"), call.parameter("order"));
    Response::page(&core.gateway.borrow().queues(now, kind, order, &call.selection(None)))
}

pub(super) fn clients(core: &Core, call: &Call) -> Response {
    let now = refreshed(core);
    Response::page(&core.gateway.borrow().clients(now, call.parameter("order"), &call.selection(None)))
}

pub(super) fn history(core: &Core, call: &Call) -> Response {
    let now = refreshed(core);
    match core.gateway.borrow().queue_history(now, call.name(), call.parameter("kind")) {
        Some(minutes) => ok(&minutes),
        None => Response::error(404, "no queue or session of this name"),
    }
}

pub(super) async fn latest(core: &Core, call: &Call, caller: Caller) -> Response {
    let latest = Latest {
        collection: call.name().to_owned(),
        topic: call.parameter("topic").map(str::to_owned),
        selection: call.selection(Some(LATEST_ROWS_DEFAULT)),
        allowed: caller.allowed,
    };
    match core.series.latest(latest).await {
        Some(page) => Response::page(&page),
        None => no_collection(core, call).await,
    }
}

pub(super) async fn acknowledge_losses(core: &Core, call: &Call) -> Result<Response, Response> {
    let queue = call.parameter("queue");
    if let Some(name) = queue
        && core.gateway.borrow().broker().loss_receipts().all(|receipt| *receipt.queue != *name)
    {
        return Err(Response::error(404, &format!("{name} has no loss receipt; see gatewayd losses ls")));
    }
    let (acknowledged, ticket) = core.gateway.borrow_mut().acknowledge_losses(core.clock.get().now(), queue);
    once_kept(core, ticket, Acknowledged { acknowledged }).await
}

/// The time, with the rates brought up to it.
pub(super) fn refreshed(core: &Core) -> Now {
    let now = core.clock.get().now();
    core.gateway.borrow_mut().refresh_rates(now);
    now
}
