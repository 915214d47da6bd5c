//! Tells the gateway of each request that was to publish or store something, and was refused wholly or in part.

use super::caller::Caller;
use super::error::{ApiError, BODY_BROKE_OFF};
use crate::core::Core;
use gatewayd_auth::WriteFault;
use gatewayd_gateway::{RefusedClient, RefusedRequest};
use gatewayd_http::influx::database;
use gatewayd_http::routes::{Call, Operation};

/// An admitted request to a route that writes.
pub(super) struct Writer {
    user: Option<String>,
    peer: String,
    /// See [`RefusedRequest::target`].
    target: Option<String>,
}

impl Writer {
    /// `None` if the request writes nothing. `call` is `None` if the request's parameters cannot be read.
    pub fn of(operation: Operation, call: Option<&Call>, caller: &Caller) -> Option<Self> {
        let parameter = |name| call.and_then(|call| call.parameter(name));
        // A request that names no destination may be a probe, and is no evidence of a writer.
        let target = match operation {
            Operation::InfluxWrite | Operation::InfluxWrite2 => {
                call.map(database).filter(|name| !name.is_empty())
            }
            Operation::ImportReadings if parameter("compare") != Some("true") => call.map(Call::name),
            Operation::Publish => parameter("topic").map(|_| ""),
            _ => return None,
        };
        let target = target.or_else(|| caller.user.is_some().then_some(""));
        // A command on the gateway itself prints its error to the administrator.
        let target = target.filter(|_| !caller.from_control).map(str::to_owned);
        Some(Self { user: caller.user.clone(), peer: caller.peer.clone(), target })
    }

    /// `reason` must quote no payload.
    pub fn note(&self, core: &Core, fault: WriteFault, reason: &str) {
        let client = RefusedClient {
            protocol: "http",
            peer: &self.peer,
            user: self.user.as_deref(),
            ..RefusedClient::default()
        };
        let request = RefusedRequest { client, fault, reason, target: self.target.as_deref() };
        core.gateway_mut().list_refused_request(core.now(), request);
    }

    pub fn note_error(&self, core: &Core, error: &ApiError) {
        let (fault, reason) = match error {
            // The check of the rights has noted it.
            ApiError::Forbidden(_) => return,
            ApiError::BadRequest(why) if why != BODY_BROKE_OFF => (WriteFault::Invalid, why.as_str()),
            ApiError::Routing(response) => (WriteFault::Invalid, &*response.body),
            ApiError::ContentTooLarge(why) => (WriteFault::TooLarge, why.as_str()),
            ApiError::TooManyCollections(why) => (WriteFault::TooManyCollections, why.as_str()),
            _ => (WriteFault::Unavailable, ""),
        };
        self.note(core, fault, reason);
    }
}
