//! Answers the login, which exchanges a password for a token, and the logout, which ends the token.

use super::access::password_entry;
use super::caller::{Caller, Credential};
use super::error::ApiError;
use super::response::ok;
use super::state::HttpState;
use crate::core::Core;
use gatewayd_documents::{Login, Logout};
use gatewayd_http::Response;

pub(super) fn log_in(core: &Core, caller: Caller) -> Result<Response, ApiError> {
    let token = match (caller.credential, &caller.user) {
        // A token that bought another would never end.
        (Credential::Token(_), _) => {
            return Err(ApiError::forbidden("a login needs the password, not a token"));
        }
        (Credential::Password, Some(user)) => {
            let password = password_entry(core, user).ok_or(ApiError::Unauthorized)?;
            let issued = core.guard().tokens.issue(core.now().mono, user, password);
            Some(issued.map_err(|error| ApiError::Unavailable(format!("no random numbers: {error}")))?)
        }
        _ => None,
    };
    Ok(ok(&Login { token, user: caller.user, role: caller.role.map(|role| role.name().to_owned()) }))
}

/// Ends the request's token, and the streams that were opened with it.
pub(super) fn log_out(state: &HttpState, caller: &Caller) -> Response {
    let Credential::Token(token) = caller.credential else { return ok(&Logout { ended: false }) };
    state.core().guard().tokens.revoke(token);
    state.connections.review(state.core());
    ok(&Logout { ended: true })
}
