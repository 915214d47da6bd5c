//! Reads the pages of a replay from its collection, one at a time, as the spool's lane runs low.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::core::Core;
use crate::stores::running_query::JobOwner;
use gatewayd_gateway::is_replayed;
use gatewayd_series::{Allowed, Gaps, Origin, Query, QueryError, Source as _, StreamPage, StreamStart};
use gatewayd_uplink::Replay;
use gatewayd_uplink::replay::{PageRequest, ReplayScope, leaves_out_everything, series_of, spool_page};

const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Spools the next page.
pub(super) async fn feed(core: &Core, request: PageRequest) {
    let PageRequest { uplink, replay, .. } = &request;
    match core.series().read_stream(request.query(), request.start(), false).await {
        Ok(page) => {
            // By its last page the replay has met all damage in its span.
            if page.caught_up
                && let Ok(gaps) = known_gaps(core, replay, None).await
            {
                for gap in gaps.warnings() {
                    tracing::warn!(%uplink, ?gap, "the replay is incomplete");
                }
            }
            spool(core, request, page);
        }
        Err(QueryError::NoCollection(_)) => {
            let last_page = StreamPage { caught_up: true, skipped: true, ..StreamPage::default() };
            spool(core, request, last_page);
        }
        Err(error) => {
            tracing::warn!(%uplink, %error, "the replay cannot read its collection and will try again");
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Reads one reading, which shows whether the collection exists and can be read.
pub(crate) async fn check_collection(core: &Core, replay: &Replay) -> Result<(), QueryError> {
    let query = Query { limit: Some(1), ..series_of(replay) };
    core.series().read_stream(query, StreamStart::Time(replay.from_ms), false).await.map(drop)
}

/// The gaps that are known within a replay, in the series that `allowed` takes.
pub(crate) async fn known_gaps(
    core: &Core,
    replay: &Replay,
    allowed: Option<Allowed>,
) -> Result<Gaps, QueryError> {
    let query =
        Query { since: Some(replay.from_ms), until: Some(replay.to_ms), allowed, ..series_of(replay) };
    core.series()
        .compute(JobOwner::Client, move |source| {
            let gaps = Gaps::default();
            gaps.watch_ahead(source).snapshot(&query)?;
            Ok(gaps)
        })
        .await
}

/// Whether a replay asks for readings that `allowed` takes, and the uplink forwards none of them.
pub(crate) async fn would_send_nothing(
    core: &Core,
    uplink: &str,
    (replay, scope): (&Replay, ReplayScope),
    allowed: Option<Allowed>,
) -> Result<bool, QueryError> {
    // The readings are read on a query thread, but only the core knows the bindings of a source queue.
    let (ask, mut questions) = mpsc::channel::<(Origin, oneshot::Sender<bool>)>(1);
    let asked = replay.clone();
    let search = core.series().compute(JobOwner::Client, move |source| {
        leaves_out_everything(source, (&asked, scope), allowed, &mut |origin| {
            let (reply, answer) = oneshot::channel();
            drop(ask.blocking_send((origin.clone(), reply)));
            // No answer means that the request is gone. True ends the search.
            answer.blocking_recv().unwrap_or(true)
        })
    });
    let answers = async {
        while let Some((origin, reply)) = questions.recv().await {
            _ = reply.send(is_replayed(&mut core.gateway_mut(), uplink, &replay.collection, &origin));
        }
    };
    tokio::join!(search, answers).0
}

fn spool(core: &Core, request: PageRequest, page: StreamPage) {
    if page.skipped {
        tracing::warn!(uplink = %request.uplink, "damage or retention removed readings before the replay reached them");
    }
    let now = core.now();
    core.gateway_mut().with_uplinks(now, |uplinks, context| spool_page(uplinks, context, request, page));
}
