//! The HTTP server of a rehearsal, which answers `status` and `uplink test`, and refuses every other route.

use std::convert::Infallible;
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio::time::timeout;

use super::api;
use super::error::ApiError;
use super::response::whole;
use crate::tasks::Tasks;
use crate::uplink::PreparedUplinks;
use gatewayd_http::Response;
use gatewayd_http::routes::{self, Call, Operation};
use gatewayd_http::uplinks::UplinkOperation;

/// A board's trial waits 30 seconds for a command.
const TEST_TIMEOUT: Duration = Duration::from_secs(25);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Answers one request on the control socket. `notice` is the reason that a refused request gets.
pub(crate) async fn serve(tasks: &Tasks, uplinks: &PreparedUplinks, stream: UnixStream, notice: &str) {
    let service = service_fn(|request| async {
        let response = Box::pin(answer(tasks, uplinks, request, notice)).await;
        Ok::<_, Infallible>(whole(response.unwrap_or_else(ApiError::into_response)))
    });
    let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    // Errors are ignored, because they affect only this request.
    drop(timeout(REQUEST_TIMEOUT, serving).await);
}

async fn answer(
    tasks: &Tasks,
    uplinks: &PreparedUplinks,
    request: Request<Incoming>,
    notice: &str,
) -> Result<Response, ApiError> {
    let (route, names) =
        routes::find(request.method().as_str(), request.uri().path()).map_err(ApiError::Routing)?;
    let call = routes::call(route, names, request.uri().query().unwrap_or_default());
    match (route.operation, call.map_err(ApiError::Routing)?) {
        (Operation::Status, _) => Ok(api::status(&tasks.core, None).await),
        (Operation::Uplink(UplinkOperation::Test), call) if call.parameter("send") != Some("true") => {
            test_uplink(tasks, uplinks, &call).await
        }
        _ => Err(ApiError::unavailable(notice)),
    }
}

/// Tests whether the uplink would work after the migration, for which one of its URLs is enough. One that is not
/// enabled passes without a step.
async fn test_uplink(tasks: &Tasks, uplinks: &PreparedUplinks, call: &Call) -> Result<Response, ApiError> {
    let target = tasks.dialer.target(uplinks, call.name());
    let settings = target.ok_or_else(|| ApiError::not_found("the settings lack this uplink"))?.settings;
    let url_count = settings.urls.len();
    let enabled = Some(settings).filter(|settings| settings.enabled);
    let mut tests = tasks.dialer.probe_all(enabled.as_slice(), uplinks, TEST_TIMEOUT).await;
    let mut test = tests.pop().unwrap_or_default();
    // The steps of a URL end with its first failure.
    if test.steps.iter().filter(|step| !step.ok).count() < url_count {
        test.error = None;
    }
    Ok(Response::json(if test.error.is_none() { 200 } else { 424 }, &test))
}
