//! Answers the routes of Modbus polls.

use super::error::ApiError;
use super::response::ok;
use super::state::HttpState;
use gatewayd_base::text::excerpt;
use gatewayd_http::Response;
use gatewayd_http::polls::PollOperation;
use gatewayd_http::routes::Call;
use gatewayd_modbus::TestRefused;

pub(super) async fn answer(
    state: &HttpState,
    operation: PollOperation,
    call: &Call,
) -> Result<Response, ApiError> {
    let core = state.core();
    match operation {
        PollOperation::List => Ok(ok(&core.gateway().buses().status(core.now().mono))),
        PollOperation::Test => test(state, call).await,
    }
}

async fn test(state: &HttpState, call: &Call) -> Result<Response, ApiError> {
    let unit = call.integer("unit").and_then(|unit| u8::try_from(unit).ok());
    let field = call.parameter("field");
    let begun = state.rounds.bus_driver().test(state.core(), call.name(), unit, field);
    let result = begun.map_err(|refused| match refused {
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
