//! Answers the routes of Modbus polls.

use super::caller::Caller;
use super::error::ApiError;
use super::response::ok;
use super::state::HttpState;
use gatewayd_auth::Role;
use gatewayd_base::text::excerpt;
use gatewayd_config::profiles::PollProfile;
use gatewayd_http::Response;
use gatewayd_http::polls::PollOperation;
use gatewayd_http::routes::Call;
use gatewayd_modbus::{TestRefused, TestRequest};

pub(super) async fn answer(
    state: &HttpState,
    operation: PollOperation,
    call: &Call,
    caller: &Caller,
) -> Result<Response, ApiError> {
    let core = state.core();
    match operation {
        PollOperation::List => Ok(ok(&core.gateway().buses().status(core.now().mono))),
        PollOperation::Test => test(state, call, caller).await,
    }
}

async fn test(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let unit = call.integer("unit").and_then(|unit| u8::try_from(unit).ok());
    let field = call.parameter("field");
    let profile = profile(state, call)?;
    let request = TestRequest {
        name: call.name(),
        host: call.parameter("host"),
        unit,
        field,
        profile: profile.as_ref(),
    };
    check_acl(state, caller, request)?;

    let begun = state.rounds.bus_links().test(state.core(), request);
    let result = begun.map_err(|refused| match refused {
        TestRefused::NoSuchPoll if profile.is_some() => ApiError::not_found("no poll or bus of this name"),
        TestRefused::NoSuchHost => ApiError::bad_request(
            "host: is none of the bus's; write HOST, or HOST:PORT unless the port is 502",
        ),
        TestRefused::NoSuchPoll => ApiError::not_found("no poll of this name; see `gatewayd poll ls`"),
        TestRefused::NoSuchField => {
            ApiError::BadRequest(format!("field: the poll has no `{}`", excerpt(field.unwrap_or_default())))
        }
        TestRefused::Broadcast => {
            ApiError::bad_request("unit: on RTU, 0 addresses all devices, and none answers")
        }
        TestRefused::UnderWay => ApiError::Conflict("another test runs on this bus; try again".to_owned()),
    })?;
    let test = result.await.map_err(|_| ApiError::unavailable("the gateway is stopping"))?;
    Ok(Response::json(if test.error.is_none() { 200 } else { 424 }, &test))
}

/// An admin may test any device, as a backup would show its readings anyway.
fn check_acl(state: &HttpState, caller: &Caller, request: TestRequest<'_>) -> Result<(), ApiError> {
    let Some(allowed) = caller.allowed.as_ref().filter(|_| caller.role < Some(Role::Admin)) else {
        return Ok(());
    };
    let gateway = state.core().gateway();
    if gateway.buses().topics_exposed_by(request).into_iter().all(|topic| allowed.takes(topic)) {
        return Ok(());
    }
    Err(ApiError::forbidden(
        "this test could show values of a topic that the ACL does not allow reading; an admin can run it",
    ))
}

/// The profile that a test asks for.
fn profile(state: &HttpState, call: &Call) -> Result<Option<PollProfile>, ApiError> {
    let offset = call.integer("profile_offset").and_then(|offset| u16::try_from(offset).ok());
    let Some(name) = call.parameter("profile") else {
        return offset.map_or(Ok(None), |_| Err(ApiError::bad_request("profile_offset: needs a profile")));
    };
    let (_, config) = state.reloader()?.loaded();
    let profile = config.poll_profile(name, offset.unwrap_or(0));
    profile.map(Some).map_err(|why| ApiError::BadRequest(format!("profile: {why}")))
}
