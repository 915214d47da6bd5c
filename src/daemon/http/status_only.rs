//! The HTTP server of a rehearsal, which answers `status` and refuses every other route.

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
use crate::core::Core;
use gatewayd_http::Response;
use gatewayd_http::routes::{self, Operation};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers one request on the control socket. `notice` is the reason that a refused request gets.
pub(crate) async fn serve(core: &Core, stream: UnixStream, notice: &str) {
    let service = service_fn(|request| async {
        let response = Box::pin(answer(core, request, notice)).await;
        Ok::<_, Infallible>(whole(response.unwrap_or_else(ApiError::into_response)))
    });
    let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    // Errors are ignored, because they affect only this request.
    drop(timeout(REQUEST_TIMEOUT, serving).await);
}

async fn answer(core: &Core, request: Request<Incoming>, notice: &str) -> Result<Response, ApiError> {
    let (route, names) =
        routes::find(request.method().as_str(), request.uri().path()).map_err(ApiError::Routing)?;
    if route.operation != Operation::Status {
        return Err(ApiError::unavailable(notice));
    }
    routes::call(route, names, request.uri().query().unwrap_or_default()).map_err(ApiError::Routing)?;
    Ok(api::status(core, None).await)
}
