//! Who makes an HTTP request, as the handlers see it once the request is admitted.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::Notify;

use crate::core::Core;
use crate::guard::tokens::TokenId;
use gatewayd_auth::{Identity, Role};
use gatewayd_gateway::Inspector;
use gatewayd_series::Allowed;

/// What a request has shown to log in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Credential {
    /// Nothing, or the certificate of its connection.
    #[default]
    None,
    Password,
    Token(TokenId),
}

/// The identity and the rights of an admitted request. The default is an anonymous caller without a role.
#[derive(Debug, Default)]
pub(super) struct Caller {
    /// Whether the request came through the control socket.
    pub from_control: bool,
    /// Its address and port, or the user and process at the control socket.
    pub peer: String,
    pub user: Option<String>,
    pub role: Option<Role>,
    pub credential: Credential,
    /// The name under which the request counts against the limits: the user, or without one the address.
    pub holder: Box<str>,
    /// The topics that the caller may read. `None` allows all.
    pub allowed: Option<Allowed>,
    /// Closes the caller's connection when it is notified.
    pub hang_up: Arc<Notify>,
    /// What the request has administered although its route is open to all users, for the audit log.
    pub audit_notes: Rc<RefCell<Vec<String>>>,
    /// Set by a handler whose work is in the audit log already, so that the request gets no second entry.
    pub has_own_audit_entry: Rc<Cell<bool>>,
}

impl Caller {
    pub fn inspector(&self) -> Inspector {
        Inspector { user: self.user.clone(), role: self.role }
    }

    pub fn identity(&self) -> Identity<'_> {
        Identity { username: self.user.as_deref(), client_identifier: "" }
    }

    /// Whether some topic must be kept from the caller. A backup would show an admin all of them anyway.
    pub fn is_restricted(&self, core: &Core) -> bool {
        self.inspector().is_restricted(&core.gateway())
    }

    /// Whether the caller may learn the names of all collections.
    pub fn may_list(&self, core: &Core) -> bool {
        self.role.is_some() || core.gateway().acl().is_none()
    }
}
