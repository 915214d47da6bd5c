//! Answers the routes of drivers.

use super::caller::Caller;
use super::error::ApiError;
use super::response::ok;
use super::scope;
use super::state::HttpState;
use gatewayd_drivers::TestRefused;
use gatewayd_http::Response;
use gatewayd_http::drivers::DriverOperation;
use gatewayd_http::routes::Call;

pub(super) async fn answer(
    state: &HttpState,
    operation: DriverOperation,
    call: &Call,
    caller: &Caller,
) -> Result<Response, ApiError> {
    let core = state.core();
    if operation == DriverOperation::List {
        return Ok(ok(&scope::drivers(core, caller)));
    }

    // The driver chooses the topic of its answer, and its problem may be about any of its devices.
    if caller.is_restricted(core) {
        return Err(ApiError::forbidden(
            "this test could show values of a topic that the ACL does not allow reading; an admin can run it",
        ));
    }
    let result = state.rounds.driver_links().test(core, call.name()).map_err(|refused| match refused {
        TestRefused::NoSuchDriver => ApiError::not_found("no driver of this name; see `gatewayd driver ls`"),
        TestRefused::UnderWay => ApiError::Conflict("another test of this driver runs; try again".to_owned()),
    })?;
    let test = result.await.map_err(|_| ApiError::unavailable("the gateway is stopping"))?;
    Ok(Response::json(if test.error.is_none() { 200 } else { 424 }, &test))
}
