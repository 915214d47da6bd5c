//! Answers the routes that edit points. The core decides; this reads what it asks for, and stores the result.

use super::caller::Caller;
use super::error::ApiError;
use super::state::HttpState;
use super::workers::until_kept;
use gatewayd_http::Response;
use gatewayd_http::points::parse_edit;
use gatewayd_http::routes::Call;
use gatewayd_points::editing::{self, Fetched, IndexKind, Known, Need, Stop};
use gatewayd_points::tiles::Lookup;

/// Last values are read in batches, which bounds the time for which viewers of tiles wait.
const BATCH_SIZE: usize = 200;

pub(super) async fn edit(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let (user, allowed) = (caller.user.as_deref(), caller.allowed.as_ref());
    let edit = parse_edit(call, core.now().wall)?;

    let mut fetched = Fetched::default();
    let mut change = loop {
        let apply = |lookup: Option<&Lookup>| {
            let now = core.now().wall;
            editing::apply(
                &Known { gateway: &core.gateway(), fetched: &fetched, lookup, user, allowed, now },
                &edit,
            )
        };
        let uses_lookup = edit.uses_lookup() && fetched.index.is_some();
        match if uses_lookup { state.tiles.look_up(core, apply).await } else { apply(None) } {
            Ok(change) => break change,
            Err(Stop::Needs(need)) => fetch(state, need, &mut fetched).await?,
            Err(Stop::Refused(refused)) => return Err(refused.into()),
        }
    };

    // Nothing is awaited between the decision and this, so no other request comes between.
    let audit_notes = std::mem::take(&mut change.audit_notes);
    let (answer, ticket) = core.with_services(|services, context| {
        change.store(services, context, allowed).map(|answer| (answer, context.commit()))
    })?;
    caller.audit_notes.borrow_mut().extend(audit_notes);
    until_kept(core, ticket).await.map(|()| Response::of(200, "application/json", answer + "\n"))
}

async fn fetch(state: &HttpState, need: Need, fetched: &mut Fetched) -> Result<(), ApiError> {
    let (core, tiles) = (state.core(), &state.tiles);
    match need {
        Need::Index(kind) => {
            if kind == IndexKind::Fresh {
                tiles.forget_index().await;
            }
            let index = if kind == IndexKind::OfSeries {
                tiles.index_of_series(core).await
            } else {
                tiles.index(core).await
            };
            fetched.index = Some((index?, kind));
        }
        Need::Fields(wanted) => {
            for batch in wanted.chunks(BATCH_SIZE) {
                for (one, recent) in batch.iter().zip(tiles.recent(core, batch).await?) {
                    fetched.add_fields(one, &recent);
                }
            }
        }
    }
    Ok(())
}
