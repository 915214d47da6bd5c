//! Answers the routes about messages: publish, peek, purge, trace, and following a topic.

use hyper::body::{Bytes, Incoming};
use hyper::{Request, header};

use super::caller::Caller;
use super::error::{ApiError, BODY_BROKE_OFF};
use super::inventory::complete;
use super::refuse_during_stop;
use super::request_body::{BodyError, BodyPermit, discard};
use super::response::{HttpResponse, ok, stream, whole};
use super::state::HttpState;
use crate::core::Core;
use gatewayd_auth::Role;
use gatewayd_base::limits;
use gatewayd_base::message::Assurance;
use gatewayd_documents::{NearMiss, Published, Purged};
use gatewayd_gateway::{
    self as gateway, DirectPublish, Listing, PendingPeek, PublishRefused, PublishRights, end_peek,
};
use gatewayd_http::Response;
use gatewayd_http::routes::Call;
use gatewayd_series::Format;

const PEEK_LIMIT_DEFAULT: u64 = 10;

/// Reads a request's body of at most the size of a message. The permit counts it among the bodies in memory.
/// A body that ends during a stop is refused.
pub(super) async fn read_body<'s>(
    state: &'s HttpState,
    caller: &Caller,
    request: Request<Incoming>,
) -> Result<(Bytes, Option<BodyPermit<'s>>), ApiError> {
    let bytes_max = state.core().gateway().message_bytes_max();
    let announced = request.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    if announced.and_then(|length| length.parse().ok()).is_some_and(|length: usize| length > bytes_max) {
        return Err(PublishRefused::TooLarge.into());
    }
    let received = state.bodies.receive(&caller.holder, request.into_body(), bytes_max).await;
    refuse_during_stop(state.core())?;
    received.map_err(|error| match error {
        BodyError::TooLarge => PublishRefused::TooLarge.into(),
        BodyError::BrokeOff => ApiError::bad_request(BODY_BROKE_OFF),
        BodyError::Late => ApiError::RequestTimeout("the body did not come in time".to_owned()),
    })
}

/// Publishes the request's body as a message. The answer waits for the flash as a PUBACK does.
pub(super) async fn publish(
    state: &HttpState,
    call: &Call,
    caller: &Caller,
    request: Request<Incoming>,
) -> Result<Response, ApiError> {
    let retain = call.parameter("retain") == Some("true");
    let delay_ms = call.duration_ms("delay").filter(|ms| *ms > 0);
    let topic = call.parameter("topic").unwrap_or_default();
    if delay_ms.is_some() && (retain || topic.len() > limits::SHARED_ADDRESS_BYTES_MAX) {
        return Err(ApiError::bad_request("delay: not with retain, nor with a topic of more than 255 bytes"));
    }
    let rights = if caller.from_control { PublishRights::All } else { PublishRights::OfUser };
    let check = || state.core().gateway().may_publish(state.core().now(), caller.user.as_deref(), topic);
    if rights == PublishRights::OfUser
        && let Err(refused) = check()
    {
        discard(request.into_body()).await;
        return Err(refused.into());
    }
    if rights == PublishRights::All && state.core().gateway().acl().is_some() {
        caller.audit_notes.borrow_mut().push("the ACL does not apply to the control socket".to_owned());
    }
    let (body, _permit) = read_body(state, caller, request).await?;
    let assurance = match call.integer("qos") {
        Some(0) => Assurance::AtMostOnce,
        Some(2) => Assurance::ExactlyOnce,
        _ => Assurance::AtLeastOnce,
    };
    let publish = DirectPublish {
        user_name: caller.user.as_deref(),
        topic,
        body: &body,
        assurance,
        retain,
        delay_ms,
        time_to_live_ms: call.duration_ms("ttl"),
    };
    let accepted = state.core().with_gateway(|gateway, now| gateway.publish(now, publish, rights))?;
    let is_kept = state.core().wait_kept(accepted.ticket).await;
    if !is_kept {
        return Err(ApiError::unavailable("not on flash yet: publish it again"));
    }
    Ok(ok(&Published { kept: true, received: accepted.is_received, retained: accepted.is_retained }))
}

/// Shows the first messages of a queue. An admin sees all payloads, as a backup would show them anyway.
/// Others see the messages that the ACL lets them read, and the header `X-Hidden-Count` counts the rest of the first ones.
pub(super) async fn peek(state: &HttpState, call: &Call, caller: &Caller) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    let _permit = state.request_limits.acquire_job(caller).await?;
    let identity = caller.identity();
    let reader = (caller.role < Some(Role::Admin)).then_some(identity);
    let limit = usize::try_from(call.integer("limit").unwrap_or(PEEK_LIMIT_DEFAULT)).unwrap_or(usize::MAX);
    let started = core.gateway_mut().start_peek(call.name(), call.parameter("kind"), limit);
    let open = OpenPeek { core, peek: started.ok_or_else(no_queue)? };
    core.wait_kept(open.peek.ticket).await;
    let peeked = end_peek(&mut core.gateway_mut(), &open.peek, reader);
    let (messages, hidden) =
        peeked.ok_or_else(|| ApiError::unavailable("the backlog cannot be read now; try again"))?;
    let mut response = whole(ok(&messages));
    response.headers_mut().insert("x-hidden-count", hidden.into());
    Ok(response)
}

/// Ends a peek whose caller hangs up while it waits.
struct OpenPeek<'a> {
    core: &'a Core,
    peek: PendingPeek,
}

impl Drop for OpenPeek<'_> {
    fn drop(&mut self) {
        end_peek(&mut self.core.gateway_mut(), &self.peek, None);
    }
}

/// The pause before a purge that waits for the backlog asks again.
const PURGE_PAUSE: std::time::Duration = std::time::Duration::from_millis(20);

/// Waits while messages that are due to leave a queue as dead letters are still in it.
pub(super) async fn wait_for_dead_letters(core: &Core, name: &str, kind: Option<&str>) {
    while core.with_gateway(|gateway, now| gateway::purge_awaits_rows(gateway, now, name, kind)) {
        tokio::time::sleep(PURGE_PAUSE).await;
    }
}

pub(super) async fn purge(core: &Core, call: &Call) -> Result<Response, ApiError> {
    let (name, kind) = (call.name(), call.parameter("kind"));
    wait_for_dead_letters(core, name, kind).await;
    let purged = core.with_gateway(|gateway, now| gateway.purge(now, name, kind));
    let (purged, ticket) = purged.ok_or_else(no_queue)?;
    let is_kept = core.wait_kept(ticket).await;
    if !is_kept {
        return Err(ApiError::unavailable(
            "the flash cannot be written now; the purge completes once it can",
        ));
    }
    Ok(ok(&Purged { purged }))
}

pub(super) fn no_queue() -> ApiError {
    ApiError::not_found("no queue or session of this name")
}

pub(super) async fn trace(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let topic = call.parameter("topic").unwrap_or_default();
    let allowed = if caller.role < Some(Role::Admin) { caller.allowed.as_ref() } else { None };
    let may_read = |topic: &str| allowed.is_none_or(|allowed| allowed.takes(topic));
    let identity = caller.identity();
    let may_trace = if topic.contains(['+', '#']) {
        allowed.is_none() || core.gateway().acl().is_none_or(|acl| acl.may_subscribe(identity, topic))
    } else {
        may_read(topic)
    };
    if !may_trace {
        return Err(ApiError::forbidden(
            "a trace shows payloads, and the ACL does not allow reading this topic",
        ));
    }
    let reader = (caller.role < Some(Role::Admin)).then_some(identity);
    let mut trace = gatewayd_gateway::trace_topic(&mut core.gateway_mut(), core.now(), topic, reader)
        .map_err(ApiError::BadRequest)?;
    let takers = trace.takers.iter().filter(|taker| taker.kind == "collection");
    for name in takers.map(|taker| taker.name.clone()).collect::<Vec<_>>() {
        if let Some(collection) = core.series().overview(name).await {
            gateway::add_series(&mut trace, collection);
        }
    }
    // A filter may reach further than the caller's rights.
    trace.series.retain(|series| may_read(&series.topic));
    trace.malformed.retain(|malformed| may_read(&malformed.topic));
    trace.near_misses = complete(core, Listing::near_misses(topic, caller.inspector())).await;
    if let Some(NearMiss { topic, difference, .. }) = trace.near_misses.first() {
        trace
            .advice
            .insert(0, format!("a client publishes to \"{topic}\", which is another topic: {difference}"));
    }
    super::devices::add_to_trace(state, caller, &mut trace).await;
    Ok(ok(&trace))
}

/// Streams the messages of a topic filter as they are published.
pub(super) fn tail(state: &HttpState, call: &Call, caller: Caller) -> Result<HttpResponse, ApiError> {
    let permit = state.request_limits.acquire_follower(&caller)?;
    let filter = call.parameter("topic").unwrap_or_default();
    let pieces =
        state.followers.follow(state.core(), filter, caller.allowed).map_err(ApiError::BadRequest)?;
    Ok(stream(pieces, Format::JsonLines.media_type(), permit))
}
