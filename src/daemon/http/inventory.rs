//! Answers the routes that list sessions, subscriptions, topics, exchanges, bindings and users, and those that
//! remove a session or retained messages.

use tokio::sync::Semaphore;
use tokio::task::yield_now;

use super::access::{default_role, listed_roles};
use super::caller::Caller;
use super::error::ApiError;
use super::lists::refresh_rates;
use super::response::ok;
use super::state::HttpState;
use super::workers::{once_kept, unbind, until_kept};
use crate::core::Core;
use crate::log::recent;
use gatewayd_auth::Resource;
use gatewayd_base::sort::CollectTree;
use gatewayd_documents::SessionRemoved;
use gatewayd_gateway::{Listing, unstored_topics};
use gatewayd_http::Response;
use gatewayd_http::routes::{Call, InventoryOperation, PAGE_ROWS_MAX};

/// Lets two listings take steps at a time, so that many callers do not lengthen the core's rounds.
static LISTING_PERMITS: Semaphore = Semaphore::const_new(2);

pub(super) async fn answer(
    state: &HttpState,
    operation: InventoryOperation,
    call: &Call,
    caller: &Caller,
) -> Result<Response, ApiError> {
    let core = state.core();
    let selection = call.selection(Some(PAGE_ROWS_MAX.into()));
    let topic = call.parameter("topic");
    let client = call.parameter("client");
    Ok(match operation {
        InventoryOperation::Overview => {
            let now = refresh_rates(core);
            ok(&core.gateway().view().overview(now))
        }
        InventoryOperation::Sessions => {
            let connected = call.parameter("state").map(|state| state == "online");
            let order = call.parameter("order");
            Response::page(&core.gateway().view().sessions(core.now(), connected, order, &selection))
        }
        InventoryOperation::Session => {
            ok(&core.gateway().view().session_details(core.now(), call.name()).ok_or_else(no_session)?)
        }
        InventoryOperation::RemoveSession => {
            let removed = core.with_gateway(|gateway, now| gateway.remove_session(now, call.name()));
            let (discarded, ticket) = removed.ok_or_else(no_session)?;
            once_kept(core, ticket, SessionRemoved { discarded }).await?
        }
        InventoryOperation::Disconnects => {
            let span_ms = call.span_ms(core.now().wall).map_err(ApiError::BadRequest)?;
            Response::page(&core.gateway().view().disconnects(client, &selection.within(span_ms)))
        }
        InventoryOperation::ClientErrors => {
            super::devices::notice_changed_files(state).await;
            let span_ms = call.span_ms(core.now().wall).map_err(ApiError::BadRequest)?;
            Response::page(&core.gateway().view().client_errors(client, &selection.within(span_ms)))
        }
        InventoryOperation::Subscriptions => {
            let listing = Listing::subscriptions(&core.gateway(), core.now(), client, topic, selection);
            Response::page(&complete(core, listing.map_err(ApiError::BadRequest)?).await)
        }
        InventoryOperation::Topics => {
            let listing = Listing::topics(topic, selection, caller.inspector());
            Response::page(&complete(core, listing.map_err(ApiError::BadRequest)?).await)
        }
        InventoryOperation::TopicTree => {
            let listing = Listing::topic_tree(call.parameter("parent"), selection, caller.inspector());
            Response::page(&complete(core, listing).await)
        }
        InventoryOperation::UnstoredTopics => {
            let listing = unstored_topics(&state.reloader()?.loaded().1, caller.inspector());
            ok(&complete(core, listing).await)
        }
        InventoryOperation::Retained => {
            let listing = Listing::retained(topic, selection, caller.inspector());
            Response::page(&complete(core, listing.map_err(ApiError::BadRequest)?).await)
        }
        InventoryOperation::ClearRetained => {
            let listing = Listing::clear_retained(topic.unwrap_or_default(), caller.inspector());
            let (counts, ticket) = complete(core, listing.map_err(ApiError::BadRequest)?).await;
            until_kept(core, ticket).await?;
            if counts.cleared == 0 && counts.denied > 0 {
                return Err(ApiError::forbidden(
                    "nothing was deleted: that needs the right to publish to the topic, which the access rules do not give you",
                ));
            }
            ok(&counts)
        }
        InventoryOperation::Exchanges => Response::page(&core.gateway().view().exchanges(&selection)),
        InventoryOperation::Bindings => {
            let exchange = call.parameter("exchange");
            let listing = Listing::bindings(&core.gateway(), exchange, call.parameter("queue"), selection);
            Response::page(&complete(core, listing).await)
        }
        InventoryOperation::UnbindQueue => unbind(core, call, caller, Resource::Queue).await?,
        InventoryOperation::UnbindExchange => unbind(core, call, caller, Resource::Exchange).await?,
        InventoryOperation::Log => ok(&recent::lines()),
        InventoryOperation::Users => {
            let listing = {
                let auth = core.guard().auth();
                // Higher roles come first, and the last of a name is the one that stays.
                let roles = listed_roles(&auth).rev().map(|(name, role)| (name.to_owned(), role));
                Listing::users(&core.gateway(), roles.collect_tree(), default_role(&auth), selection)
            };
            Response::page(&complete(core, listing).await)
        }
    })
}

/// Takes the steps of a listing, and lets the core's other tasks run between them.
pub(super) async fn complete<T>(core: &Core, mut listing: Listing<T>) -> T {
    let _permit = LISTING_PERMITS.acquire().await;
    loop {
        if let Some(result) = core.with_gateway(|gateway, now| listing.step(gateway, now)) {
            return result;
        }
        yield_now().await;
    }
}

fn no_session() -> ApiError {
    ApiError::not_found("there is no session of this client identifier; `gatewayd session ls` lists them")
}
