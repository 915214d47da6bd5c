//! Answers the routes that decide who stays connected: bans, lockouts, disconnecting a client and releasing
//! its session.

use std::time::Duration;

use super::error::ApiError;
use super::response::ok;
use super::state::HttpState;
use crate::core::Core;
use crate::guard::ban_file::{self, DURATION_MAX};
use gatewayd_auth::{BANS_MAX, Banned};
use gatewayd_base::units::parse_duration;
use gatewayd_documents::Kicked;
use gatewayd_http::Response;
use gatewayd_http::admission::{BanAdded, Lifted};
use gatewayd_http::routes::Call;

pub(super) fn bans(core: &Core) -> Response {
    ok(&ban_file::list(core))
}

pub(super) async fn add_ban(state: &HttpState, call: &Call) -> Result<Response, ApiError> {
    let banned = banned(call)?;
    let duration = duration(call).map_err(ApiError::BadRequest)?;
    let core = state.core();
    let Some(ended) = core.with_gateway(|gateway, now| gateway.ban(now, banned, duration)) else {
        return Err(ApiError::Conflict(format!(
            "there are {BANS_MAX} bans: lift some, or ban a whole network"
        )));
    };
    let ended_http = state.connections.review(core);
    save_bans(state).await?;
    Ok(ok(&BanAdded { ended: ended + ended_http }))
}

pub(super) async fn lift_ban(state: &HttpState, call: &Call) -> Result<Response, ApiError> {
    let banned = banned(call)?;
    let core = state.core();
    let was_banned = core.gateway_mut().lift_ban(core.now(), &banned);
    if !was_banned {
        return Err(ApiError::not_found("there is no such ban; `gatewayd ban ls` lists them"));
    }
    save_bans(state).await?;
    Ok(ok(&Lifted { lifted: 1 }))
}

pub(super) fn unlock(core: &Core, call: &Call) -> Result<Response, ApiError> {
    let mut gateway = core.gateway_mut();
    if gateway.users().and_then(|users| users.entry(call.name())).is_none() {
        return Err(ApiError::not_found("the password file has no user of this name"));
    }
    let lifted = gateway.unlock(core.now(), call.name());
    Ok(ok(&Lifted { lifted }))
}

pub(super) fn disconnect_client(core: &Core, call: &Call) -> Result<Response, ApiError> {
    let (named, numbered) = core.gateway().connections_called(call.name());
    let ids = match (call.parameter("by"), numbered) {
        (Some("connection"), _) => Vec::from_iter(numbered),
        (None, Some(id)) if !named.contains(&id) => named.into_iter().chain([id]).collect(),
        _ => named,
    };
    if ids.is_empty() {
        return Err(ApiError::not_found("no client of this identifier is connected"));
    }
    core.with_gateway(|gateway, now| ids.iter().for_each(|id| gateway.revoke(now, *id)));
    Ok(ok(&Kicked { ended: ids.len() }))
}

pub(super) async fn release(core: &Core, call: &Call) -> Result<Response, ApiError> {
    let released = core.with_gateway(|gateway, now| gateway.release_session(now, call.name()));
    let ticket =
        released.ok_or_else(|| ApiError::not_found("there is no session of this client identifier"))?;
    let is_kept = core.wait_kept(ticket).await;
    if !is_kept {
        return Err(ApiError::unavailable("the session is released, but that is not on flash yet"));
    }
    Ok(ok(&Lifted { lifted: 1 }))
}

fn banned(call: &Call) -> Result<Banned, ApiError> {
    Banned::parse(call.parameter("address"), call.parameter("name")).map_err(ApiError::BadRequest)
}

fn duration(call: &Call) -> Result<Duration, String> {
    let text = call.parameter("for").unwrap_or("1h");
    let duration = parse_duration(text).map_err(|why| format!("for: `{text}` {why}"))?;
    let is_within = (Duration::from_secs(1)..=DURATION_MAX).contains(&duration);
    is_within.then_some(duration).ok_or_else(|| format!("for: `{text}` is not between 1s and 365d"))
}

async fn save_bans(state: &HttpState) -> Result<(), ApiError> {
    state.ban_file.save().await.map_err(|error| {
        ApiError::Unavailable(format!("the change applies until the next start, but was not saved: {error}"))
    })
}
