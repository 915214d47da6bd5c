//! Decides whether a request to a listener is admitted. It checks the web page that sent it, bans, its login
//! and its role, in that order.

use std::rc::Rc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper::header::{self, HeaderMap, HeaderValue};
use tokio::sync::oneshot;

use super::caller::Credential;
use super::error::ApiError;
use crate::core::Core;
use crate::guard::audit::{Actor, Event};
use crate::guard::passwords::{Passwords, Requester};
use crate::guard::socket_pool::{Phase, SlotPermit};
use crate::guard::tokens::TokenId;
use crate::socket::active_listener::ActiveListener;
use gatewayd_auth::{Challenge, Login, Role, is_local_peer};
use gatewayd_base::units::show_duration;
use gatewayd_codec::websocket::Site;
use gatewayd_config::{Auth, DefaultRole, Listener, LoopbackAdmin};
use gatewayd_gateway::{LoginCheck, Refusal, RefusalKind, RefusedClient};
use gatewayd_http::routes::{Operation, Route};

const WRONG_LOGIN: &str = "the user name or the password is wrong";

/// Every request logs in, so the log records a user's login only after a pause of this length.
const LOGIN_LOG_PAUSE: Duration = Duration::from_mins(10);

/// The other end of an HTTP connection, as far as access control needs to know it.
pub(super) struct HttpClient {
    /// The connection's listener as it was when the connection came.
    pub listener: Rc<ActiveListener>,
    pub peer: String,
    /// The user name that the client's certificate proves.
    pub certified_user: Option<String>,
    /// The connection's slot in the pool of HTTP sockets.
    pub slot: Rc<SlotPermit>,
}

impl HttpClient {
    pub fn actor<'a>(&'a self, user: Option<&'a str>) -> Actor<'a> {
        Actor::at(Some(&self.listener), &self.peer, user)
    }
}

/// What a request asks for and who asks. It is kept while the answer lasts, so that it can be checked again.
pub(super) struct Authorization {
    route: &'static Route,
    site: Site,
    pub user: Option<String>,
    pub credential: Credential,
    /// The entry of the password file that the request's password matched, or that of its token's login.
    password: Option<Challenge>,
}

impl Authorization {
    pub fn new(route: &'static Route, client: &HttpClient, headers: &HeaderMap) -> Self {
        let site = Site::of(|name| headers.get(name).map(HeaderValue::as_bytes));
        Self {
            route,
            site,
            user: client.certified_user.clone(),
            credential: Credential::None,
            password: None,
        }
    }

    /// Logs the request in, and returns its role.
    pub async fn log_in(
        &mut self,
        core: &Core,
        passwords: &Passwords,
        client: &HttpClient,
        headers: &HeaderMap,
    ) -> Result<Option<Role>, ApiError> {
        // The source is checked first, so that a foreign web page cannot try passwords either.
        self.check_source(core, client)?;
        if self.user.is_none() && core.gateway().users().is_some() {
            if let Some(token) = bearer_token(headers).map(TokenId::of) {
                let redeemed = core.guard().tokens.redeem(core.now().mono, token);
                let Some((user, password)) = redeemed else {
                    self.list_refused_write(core, client, "its bearer token is unknown or has expired");
                    return Err(ApiError::Unauthorized);
                };
                self.password = Some(password);
                self.credential = Credential::Token(token);
                self.user = Some(user);
            } else if let Some((user, password)) = credentials(headers) {
                self.password = password_entry(core, &user);
                check_password(core, passwords, client, &user, password.as_bytes()).await?;
                self.credential = Credential::Password;
                self.user = Some(user);
            } else if self.route.operation == Operation::Page {
                // The page holds no data, and must be there to show its login form.
                return Ok(None);
            } else {
                self.list_refused_write(core, client, "it has no user name and password");
                return Err(ApiError::Unauthorized);
            }
        }
        if let Some(user) = &self.user {
            log_login(core, client, user);
        }
        self.check_role(core, client)
    }

    /// Puts a request that was not admitted on the list of refusals, if it carries messages or readings. Others are
    /// left out, since the console sends them before each login, and a person sees the answer.
    pub fn list_refused_write(&self, core: &Core, client: &HttpClient, why: &str) {
        let Route { method, path, access, operation, .. } = self.route;
        if *method == "GET"
            || access.role().is_some()
            || matches!(operation, Operation::Login | Operation::Logout)
        {
            return;
        }
        let client = RefusedClient {
            protocol: "http",
            peer: &client.peer,
            user: self.user.as_deref(),
            ..RefusedClient::default()
        };
        core.gateway_mut().list_refusal(
            core.now(),
            RefusalKind::LOGIN,
            client,
            &format!("{method} {path}: {why}"),
        );
    }

    /// Whether the request would still be admitted. A reload and a logout get their answer even when they take
    /// away their caller's rights.
    pub fn still_holds(&self, core: &Core, client: &HttpClient) -> bool {
        let has_logged_out =
            matches!(self.credential, Credential::Token(id) if !core.guard().tokens.contains(id));
        matches!(self.route.operation, Operation::Reload | Operation::Logout)
            || !has_logged_out && self.check_role(core, client).is_ok()
    }

    /// Returns the role of a logged-in request under the present settings, if that role suffices for its
    /// route.
    fn check_role(&self, core: &Core, client: &HttpClient) -> Result<Option<Role>, ApiError> {
        let active = self.check_source(core, client)?;
        let auth = core.guard().auth();
        let role = match &self.user {
            Some(user) if self.password.is_some() && self.password != password_entry(core, user) => {
                return Err(ApiError::Unauthorized);
            }
            Some(user) => role_of(&auth, user),
            None if core.gateway().users().is_some() => return Err(ApiError::Unauthorized),
            None => self.anonymous_role(&auth, &active.config, &client.peer)?,
        };
        let Some(needed) = self.route.access.role().filter(|needed| role < Some(*needed)) else {
            return Ok(role);
        };
        let needed = needed.name();
        let login = match self.user {
            Some(_) => "log in as",
            None => "run `gatewayd setup` and log in as",
        };
        Err(ApiError::forbidden(format!(
            "this needs the role {needed}: {login} a user of auth.{needed}s, or use the control socket on the gateway itself"
        )))
    }

    /// Checks the request's Origin and the bans. Returns the client's listener under the present settings.
    fn check_source(&self, core: &Core, client: &HttpClient) -> Result<Rc<ActiveListener>, ApiError> {
        let gateway = core.gateway();
        let active = core
            .guard()
            .listener(client.listener.index)
            .ok_or_else(|| ApiError::forbidden("the listener is gone"))?;
        let is_trusted = self.site.is_same_origin()
            || self.site.is_listed(&active.config.origins)
            // A link from elsewhere may lead to the page; it sends no Origin.
            || self.route.operation == Operation::Page && self.site.is_same_host();
        if !is_trusted {
            return Err(ApiError::forbidden(
                "the request comes from a foreign web page: add its Origin to the listener's origins",
            ));
        }
        if gateway.bans().keep_out(core.now().mono, &client.peer, self.user.as_deref()) {
            return Err(ApiError::forbidden(Refusal::Banned.text()));
        }
        Ok(active)
    }

    /// The role of a caller without a name while there is no password file.
    fn anonymous_role(&self, auth: &Auth, listener: &Listener, peer: &str) -> Result<Option<Role>, ApiError> {
        let site = &self.site;
        if is_local_peer(peer) && site.has_loopback_host() && !site.is_forwarded {
            let is_own_page = site.is_same_origin() || site.is_loopback_page();
            return Ok(Some(match auth.loopback_admin {
                LoopbackAdmin::Allow if is_own_page => Role::Admin,
                LoopbackAdmin::Operator if is_own_page => Role::Operator,
                _ => Role::Viewer,
            }));
        }
        if listener.allow_anonymous && (!listener.bind.is_local() || site.may_use_loopback(&listener.origins))
        {
            return Ok(if auth.default_role.is_written { default_role(auth) } else { Some(Role::Viewer) });
        }
        Err(ApiError::forbidden(
            "without users, only requests from this machine to a loopback Host are served: set auth.password_file, \
             allow_anonymous = true on a listener beyond loopback, or a proxy's public address in the listener's origins",
        ))
    }
}

/// The users whom the configuration gives a role, those of the highest role first.
pub(super) fn listed_roles(auth: &Auth) -> impl DoubleEndedIterator<Item = (&str, Role)> {
    let lists =
        [(Role::Admin, &auth.admins), (Role::Operator, &auth.operators), (Role::Viewer, &auth.viewers)];
    lists.into_iter().flat_map(|(role, users)| users.iter().map(move |name| (name.as_str(), role)))
}

fn role_of(auth: &Auth, user: &str) -> Option<Role> {
    let listed = listed_roles(auth).find(|(name, _)| *name == user);
    listed.map(|(_, role)| role).or_else(|| default_role(auth))
}

/// Whether a user could log in now, and would have a role. Nobody can list the users whom certificates name.
pub(super) fn may_view(core: &Core, user: &str) -> bool {
    let has_password = core.gateway().users().is_some_and(|users| users.entry(user).is_some());
    (has_password || core.guard().has_http_logins_by_certificate())
        && role_of(&core.guard().auth(), user).is_some()
        && !core.gateway().bans().keep_out(core.now().mono, "", Some(user))
}

pub(super) fn default_role(auth: &Auth) -> Option<Role> {
    (auth.default_role.value == DefaultRole::Viewer).then_some(Role::Viewer)
}

pub(super) fn password_entry(core: &Core, user: &str) -> Option<Challenge> {
    core.gateway().users()?.challenge(user)
}

async fn check_password(
    core: &Core,
    passwords: &Passwords,
    client: &HttpClient,
    user: &str,
    password: &[u8],
) -> Result<(), ApiError> {
    let login = Login { user, peer: &client.peer, client: "" };
    let check = core.gateway().password_challenge(core.now(), login, password);
    let reason = match check {
        LoginCheck::Known => return Ok(()),
        LoginCheck::Refused(reason) => reason,
        LoginCheck::Verify(_) => {
            let (verdict, genuine) = oneshot::channel();
            client.slot.set_phase(Phase::Checking);
            let requester = Requester::HttpRequest {
                listener: Rc::clone(&client.listener),
                _slot: Rc::clone(&client.slot),
                verdict,
            };
            passwords.check(requester, login, password.into());
            let is_genuine = genuine.await.unwrap_or(false);
            if is_genuine {
                return Ok(());
            }
            WRONG_LOGIN
        }
    };
    client.slot.set_phase(Phase::Unauthenticated);
    core.guard().audit.record(Event::LoginRefused, client.actor(Some(user)), &reason);
    core.gateway_mut().login_refused(core.now(), login);
    let delay = core.gateway().failed_delay();
    tokio::time::sleep(delay).await;
    Err(wrong_login(&core.guard().auth()))
}

fn wrong_login(auth: &Auth) -> ApiError {
    ApiError::WrongLogin(match auth.lockout_failures {
        0 => WRONG_LOGIN.to_owned(),
        failures => format!(
            "{WRONG_LOGIN}, or the user is locked out: after {failures} wrong passwords, even the right one can be refused for {}",
            show_duration(auth.lockout_for)
        ),
    })
}

fn log_login(core: &Core, client: &HttpClient, user: &str) {
    let now = core.now();
    let last = core.gateway_mut().request_entered(now, user, &client.peer);
    if last.is_none_or(|last| now.mono.since(last) > LOGIN_LOG_PAUSE) {
        core.guard().record_traffic(Event::Connected, client.actor(Some(user)), &"");
    }
}

fn credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = value.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = decoded.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

/// The token of a request that has the scheme `Bearer`. It may be empty.
pub(super) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ').unwrap_or((value, ""));
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}
