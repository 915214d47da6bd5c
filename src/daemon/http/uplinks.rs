//! Answers the routes of uplinks.

use std::time::Duration;

use super::caller::Caller;
use super::error::ApiError;
use super::gaps::with_gaps;
use super::lists::refresh_rates;
use super::response::{HttpResponse, ok, whole};
use super::scope;
use super::state::HttpState;
use crate::uplink::{SHORT_TEST, flush, replay};
use gatewayd_base::text::excerpt;
use gatewayd_base::time::Wall;
use gatewayd_base::topic::TopicFilter;
use gatewayd_config::uplink::{Body, Source};
use gatewayd_documents::{UplinkStatus, UplinkTest, UplinkTestStep};
use gatewayd_gateway::Ticket;
use gatewayd_http::Response;
use gatewayd_http::routes::Call;
use gatewayd_http::uplinks::UplinkOperation;
use gatewayd_uplink::replay::ReplayScope;
use gatewayd_uplink::{MoveRefused, Order, ParkRefused, Replay};

pub(super) async fn answer(
    state: &HttpState,
    operation: UplinkOperation,
    call: &Call,
    caller: &Caller,
) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    let is_set = |flag| call.parameter(flag) == Some("true");
    let status = match operation {
        UplinkOperation::List => {
            let all = core.gateway().view().uplink_status(core.now());
            let all: Vec<_> = all.into_iter().map(|status| scope::uplink(core, caller, status)).collect();
            return Ok(whole(ok(&all)));
        }
        UplinkOperation::History => {
            let (now, span) = (refresh_rates(core), call.parameter("span").unwrap_or("hour"));
            let history = core.gateway().view().uplink_history(now, call.name(), span);
            return Ok(whole(ok(&history.ok_or_else(|| no_uplink(state))?)));
        }
        UplinkOperation::TestProgress => return Ok(whole(ok(&state.dialer.test_progress(call.name())))),
        UplinkOperation::Pause => order(state, call.name(), Order::Pause).await,
        UplinkOperation::Resume => order(state, call.name(), Order::Resume).await,
        UplinkOperation::Flush => {
            let status = order(state, call.name(), Order::Flush { parked: is_set("parked") }).await?;
            Ok(flush::status_after_attempt(core, status, is_set("parked")).await)
        }
        UplinkOperation::Move => {
            move_spool(state, call.name(), call.parameter("to").unwrap_or_default()).await
        }
        UplinkOperation::Park => park(state, call.name()).await,
        UplinkOperation::Test => {
            let mut test = test(state, call).await?;
            if !is_set("send") && caller.is_restricted(core) {
                scope::redact_uplink_test(&mut test);
            }
            return Ok(whole(Response::json(if test.error.is_none() { 200 } else { 424 }, &test)));
        }
        UplinkOperation::Replay => {
            let uplink = call.parameter("uplink").unwrap_or_default();
            if !is_set("cancel") {
                let scope = ReplayScope { only_carried: !is_set("all"), by_arrival: is_set("arrived") };
                return start_replay(state, uplink, scope, call, caller).await;
            }
            order(state, uplink, Order::Replay(None)).await
        }
    };
    Ok(whole(ok(&scope::uplink(core, caller, status?))))
}

/// Tests an uplink as it runs or as it is saved, and adds a note if the two differ.
async fn test(state: &HttpState, call: &Call) -> Result<UplinkTest, ApiError> {
    let (name, dialer) = (call.name(), &state.dialer);
    let [sends, is_of_saved] = ["send", "saved"].map(|flag| call.parameter(flag) == Some("true"));
    let all_saved = state.reloader()?.saved_uplinks().await;
    let saved = all_saved.as_ref().and_then(|all| dialer.target(all, name));
    let running = dialer.target(&dialer.in_force(), name);

    // The mistakes themselves are for admins.
    let note = match (&all_saved, is_of_saved) {
        (None, true) => {
            let why = "the saved settings cannot be loaded; `gatewayd check-config` says why";
            return Err(ApiError::Conflict(why.to_owned()));
        }
        (None, false) => Some("the running settings were tested; the saved ones cannot be loaded"),
        _ if saved == running => None,
        (_, true) => Some("the saved settings were tested; the gateway runs with others"),
        (_, false) => Some("the saved settings differ and were NOT tested; add --saved to test them"),
    };
    let mut target = match if is_of_saved { (saved, running) } else { (running, saved) } {
        (Some(target), _) => target,
        (None, None) => return Err(no_uplink(state)),
        (None, Some(_)) if is_of_saved => {
            return Err(ApiError::not_found("the saved settings lack this uplink"));
        }
        (None, Some(_)) => {
            return Err(ApiError::not_found("this uplink is saved and not loaded; add --saved"));
        }
    };
    if sends && target.settings.body == Body::LineProtocol {
        let why = "send: a test alarm would stay in the remote server's database; leave it out to try an empty write";
        return Err(ApiError::bad_request(why));
    }
    if let Some(filter) = call.parameter("topic") {
        let uplink = &mut target.settings;
        uplink.sources.retain(|source| matches!(source, Source::Topic(own) if own.plain == filter));
        uplink.topics.retain(|topic| topic.local.filter == filter);
        if !uplink.filters().any(|own| own.contains(['+', '#'])) {
            return Err(ApiError::bad_request(
                "topic: name one of the uplink's own filters that has a wildcard",
            ));
        }
    }

    let time_limit = call.duration_ms("wait").map_or(SHORT_TEST, Duration::from_millis);
    let mut test = dialer.test(&target, sends, time_limit).await;
    test.steps.extend(note.map(|note| UplinkTestStep {
        step: "settings".to_owned(),
        ok: true,
        detail: note.to_owned(),
        ..UplinkTestStep::default()
    }));
    Ok(test)
}

/// Gives an uplink an order, and answers when the order is on flash.
async fn order(state: &HttpState, name: &str, order: Order) -> Result<UplinkStatus, ApiError> {
    let ordered = state.core().with_services(|services, context| {
        let status = services.uplinks.apply_order(&mut context.for_uplinks(), name, order)?;
        Some((status, context.commit()))
    });
    let (status, ticket) = ordered.ok_or_else(|| no_uplink(state))?;
    when_kept(state, status, ticket).await
}

async fn park(state: &HttpState, name: &str) -> Result<UplinkStatus, ApiError> {
    let parked = state.core().with_services(|services, context| {
        let status = services.uplinks.park_next(&mut context.for_uplinks(), name)?;
        Ok((status, context.commit()))
    });
    let (status, ticket) = parked.map_err(|refused| match refused {
        ParkRefused::NoSuchUplink => no_uplink(state),
        ParkRefused::NothingWaits => ApiError::Conflict(format!("no message waits for {name}")),
        ParkRefused::NotInMemory => ApiError::unavailable("the message is being read from flash; try again"),
        ParkRefused::NoRoom => {
            ApiError::Conflict(format!("the queue {name}.unroutable is full; purge it first"))
        }
    })?;
    when_kept(state, status, ticket).await
}

async fn when_kept(
    state: &HttpState,
    status: UplinkStatus,
    ticket: Ticket,
) -> Result<UplinkStatus, ApiError> {
    let is_kept = state.core().wait_kept(ticket).await;
    if !is_kept {
        return Err(ApiError::unavailable("done, but not on flash yet: a restart would forget it"));
    }
    Ok(status)
}

async fn move_spool(state: &HttpState, from: &str, to: &str) -> Result<UplinkStatus, ApiError> {
    let allowed = state.core().gateway().uplinks().may_move(from, to);
    match allowed {
        Ok(()) => order(state, from, Order::Move(to.to_owned())).await,
        Err(MoveRefused::NoSuchSpool) => Err(ApiError::NotFound(
            "no spool of this name holds messages; see `gatewayd uplink ls`".to_owned(),
        )),
        Err(MoveRefused::StillConfigured) => Err(ApiError::Conflict(format!(
            "{from} is still configured; rename or remove its table and reload first"
        ))),
        Err(MoveRefused::NoSuchTarget) => {
            Err(ApiError::BadRequest(format!("to: `{}` is no enabled uplink or bridge", excerpt(to))))
        }
    }
}

async fn start_replay(
    state: &HttpState,
    uplink: &str,
    scope: ReplayScope,
    call: &Call,
    caller: &Caller,
) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    let now = core.now();
    let replay = replay_of(call, now.wall).map_err(ApiError::BadRequest)?;
    replay::check_collection(core, &replay).await?;
    let gaps = replay::known_gaps(core, &replay, caller.allowed.clone()).await?;
    let sends_nothing =
        replay::would_send_nothing(core, uplink, (&replay, scope), caller.allowed.clone()).await?;

    // Nothing is awaited between these checks and the order, so two requests cannot both pass them.
    let status = core.gateway().view().uplink_status(now).into_iter().find(|status| status.name == uplink);
    if let Some(collection) = status.ok_or_else(|| no_uplink(state))?.replaying {
        return Err(ApiError::Conflict(format!(
            "{uplink} still replays {collection}; wait, or end that with --cancel"
        )));
    }
    if !core.gateway().uplinks().config(uplink).is_some_and(|config| config.enabled) {
        return Err(ApiError::Conflict(format!("{uplink} is not enabled")));
    }
    if sends_nothing {
        return Err(ApiError::Conflict(format!(
            "{uplink} forwards no topic of the readings that were asked for; --all sends them all the same"
        )));
    }
    let start = gatewayd_gateway::prepare_replay(&mut core.gateway_mut(), uplink, replay, scope);
    let status = order(state, uplink, start.map_err(ApiError::Conflict)?).await?;
    Ok(with_gaps(whole(ok(&scope::uplink(core, caller, status))), &gaps))
}

fn replay_of(call: &Call, now: Wall) -> Result<Replay, String> {
    let from_ms = call.moment_ms("from", now)?.unwrap_or(0);
    let to_ms = call.moment_ms("to", now)?.unwrap_or_else(|| now.0.cast_signed() + 1);
    if from_ms >= to_ms {
        return Err("from must be before to".to_owned());
    }
    let topic = call.parameter("topic");
    topic.map(TopicFilter::parse).transpose().map_err(|error| format!("topic: {error}"))?;
    let collection = call.name().to_owned();
    let topic = topic.map(str::to_owned);
    Ok(Replay { collection, topic, from_ms, to_ms, offset: None, readings: 0 })
}

fn no_uplink(state: &HttpState) -> ApiError {
    let names = state.dialer.uplink_names();
    let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    ApiError::NotFound(format!("no uplink or bridge of this name; configured: {known}"))
}
