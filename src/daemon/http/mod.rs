//! The HTTP server on listeners and on the control socket: serves a connection, admits each request, passes
//! it to `api`, and writes the audit log.

mod access;
mod administration;
mod admission;
mod api;
mod body;
mod caller;
mod captions;
mod collections;
mod compression;
pub(super) mod connections;
mod devices;
mod displays;
mod drivers;
mod error;
pub(super) mod followers;
mod gaps;
mod import;
mod influx;
mod influx_changes;
mod inventory;
mod limits;
mod lists;
mod login;
mod messages;
mod moves;
mod points;
mod polls;
mod record;
mod refused_writes;
mod report;
pub(super) mod reported_devices;
mod request_body;
mod response;
mod retention_policies;
mod rules;
mod scope;
mod setpoints;
mod sites;
pub(super) mod state;
pub(super) mod status_only;
mod tile_cache;
mod tiles;
mod trial;
mod uplinks;
mod workers;

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::{Body as _, Incoming};
use hyper::header::HeaderValue;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode, Version, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, OwnedSemaphorePermit};

use super::guard::audit::{Actor, Audit, Event};
use crate::core::Core;
use crate::spawn::spawn_local;
use access::Authorization;
use caller::Caller;
use connections::{ActiveRequest, ActiveRequestBody, HttpConnection};
use error::ApiError;
use gatewayd_auth::{Role, address_of};
use gatewayd_gateway::RefusedClient;
use gatewayd_http::routes::{self, Access, Answer, Operation, Route};
use refused_writes::Writer;
use response::{HttpResponse, whole};
use state::HttpState;

/// The time within which a request's head must arrive.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// The most bytes of a request's head.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Through which socket an HTTP connection came.
pub(super) enum ConnectionSource {
    /// The control socket. Its file mode decides who may connect, and every caller is an admin.
    Control {
        peer: String,
        _permit: OwnedSemaphorePermit,
    },
    Listener(Rc<HttpConnection>),
}

impl ConnectionSource {
    fn actor<'a>(&'a self, user: Option<&'a str>) -> Actor<'a> {
        match self {
            Self::Control { peer, .. } => Actor { way: "control", peer, ..Actor::default() },
            Self::Listener(connection) => connection.client.actor(user),
        }
    }
}

/// Serves one connection.
pub(super) fn serve<S>(state: &Rc<HttpState>, mut stream: S, source: ConnectionSource)
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let state = Rc::clone(state);
    spawn_local(async move {
        let hang_up = Arc::new(Notify::new());
        let has_refused_body = Cell::new(false);
        let service = service_fn(|request: Request<Incoming>| async {
            let has_body = !request.body().is_end_stream();
            let has_login_form = has_login_form(&request);
            let answered = Box::pin(answer(&state, &source, &hang_up, request)).await;
            let (mut response, active_request) =
                answered.unwrap_or_else(|error| (whole(error.into_response()), None));
            has_refused_body.set(has_body && !response.status().is_success());
            if has_login_form && response.status() == StatusCode::UNAUTHORIZED {
                let challenge = HeaderValue::from_static("Bearer realm=\"gatewayd\"");
                response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            }
            Ok::<_, Infallible>(
                response.map(|body| ActiveRequestBody { body, _active_request: active_request }),
            )
        });
        let serving = async {
            let served = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_TIMEOUT)
                .max_buf_size(HEAD_BYTES_MAX)
                .serve_connection(TokioIo::new(&mut stream), service)
                .await;
            if has_refused_body.get() {
                request_body::linger(&mut stream).await;
            }
            served
        };
        let serving = async {
            tokio::select! {
                served = serving => served,
                () = hang_up.notified() => Ok(()),
            }
        };
        let served = match &source {
            ConnectionSource::Control { .. } => Some(serving.await),
            ConnectionSource::Listener(connection) => connection.client.slot.run_until_evicted(serving).await,
        };
        if let Some(Err(error)) = served {
            tracing::debug!(%error, "http connection ended");
        }
    });
}

/// Whether the caller asks its user for the password by itself. A challenge to use Basic would make a browser
/// open its own dialog, and keep the password beyond any logout. The console says so in `X-Login-Form` while it
/// has no token, since a reload may begin to require logins while the console is open.
fn has_login_form(request: &Request<Incoming>) -> bool {
    access::bearer_token(request.headers()).is_some()
        || request.headers().contains_key("x-login-form")
        || request.uri().path() == Route::of(Operation::Login).path
}

async fn answer(
    state: &HttpState,
    source: &ConnectionSource,
    hang_up: &Arc<Notify>,
    request: Request<Incoming>,
) -> Result<(HttpResponse, Option<ActiveRequest>), ApiError> {
    let core = state.core();
    // RFC 9112 section 3.2.
    let hosts = request.headers().get_all(header::HOST).iter().count();
    if hosts > 1 || hosts == 0 && request.version() == Version::HTTP_11 {
        return Err(ApiError::bad_request("an HTTP/1.1 request needs exactly one Host header"));
    }
    let request = influx::with_basic_login(request);
    let (route, names) =
        routes::find(request.method().as_str(), request.uri().path()).map_err(ApiError::Routing)?;
    let mut entry = AuditEntry {
        audit: &core.guard().audit,
        source,
        route,
        uri: influx::loggable(request.uri()),
        user: None,
        is_admitted: false,
        status: None,
        notes: Rc::default(),
        is_superseded: Rc::default(),
    };
    let admitted = admit(state, source, &request, &mut entry).await;
    let (caller, active_request) = admitted.inspect_err(|error| entry.status = Some(error.status()))?;
    let caller = Caller { peer: source.actor(None).peer.to_owned(), ..caller };
    let call =
        routes::call(route, names, request.uri().query().unwrap_or_default()).map_err(ApiError::Routing);
    let writer = Writer::of(route.operation, call.as_ref().ok(), &caller);
    let note_refusal = |error: &ApiError| writer.iter().for_each(|writer| writer.note_error(core, error));
    let mut call = call.inspect_err(note_refusal)?;
    call.gateway_zone.clone_from(core.gateway().zone());
    let has_role = caller.role >= route.access.role() || route.operation == Operation::Page;
    assert!(has_role, "only a caller with the route's role is admitted");
    if route.method != "GET" {
        refuse_during_stop(core)?;
    }
    entry.is_admitted = true;
    let caller = Caller {
        hang_up: Arc::clone(hang_up),
        audit_notes: Rc::clone(&entry.notes),
        has_own_audit_entry: Rc::clone(&entry.is_superseded),
        ..caller
    };
    let wants_gzip = compression::wants_gzip(request.headers());
    let answered = Box::pin(api::answer(state, &call, caller, request)).await.inspect_err(note_refusal);
    let mut response = answered.unwrap_or_else(|error| whole(error.into_response()));
    entry.status = Some(response.status().as_u16());
    state.compressors.apply(route, wants_gzip, &mut response).await;
    if response.status() == StatusCode::FORBIDDEN {
        // The audit entry reports this denial with the client's address, so the gateway's own report is
        // discarded.
        core.gateway().denied_rights().take_reports();
        let client = RefusedClient {
            protocol: "http",
            peer: source.actor(None).peer,
            user: entry.user.as_deref(),
            ..RefusedClient::default()
        };
        core.gateway_mut().list_denials(core.now(), Some(client));
    }
    Ok((response, active_request))
}

/// A stop stores only what the gateway has taken before it began. So a handler that has waited, as for its body,
/// checks again, with no `await` between this and its change.
fn refuse_during_stop(core: &Core) -> Result<(), ApiError> {
    if core.is_stopping() { Err(ApiError::unavailable("the gateway is stopping")) } else { Ok(()) }
}

async fn admit(
    state: &HttpState,
    source: &ConnectionSource,
    request: &Request<Incoming>,
    entry: &mut AuditEntry<'_>,
) -> Result<(Caller, Option<ActiveRequest>), ApiError> {
    let core = state.core();
    let connection = match source {
        ConnectionSource::Control { .. } => {
            return Ok((Caller { from_control: true, role: Some(Role::Admin), ..Caller::default() }, None));
        }
        ConnectionSource::Listener(_) if entry.route.access == Access::Public => {
            return Ok((Caller::default(), None));
        }
        ConnectionSource::Listener(connection) => connection,
    };
    let mut authorization = Authorization::new(entry.route, &connection.client, request.headers());
    let logged_in = authorization.log_in(core, &state.passwords, &connection.client, request.headers()).await;
    entry.user.clone_from(&authorization.user);
    if let Err(ApiError::Forbidden(why)) = &logged_in {
        authorization.list_refused_write(core, &connection.client, why);
    }
    let role = logged_in?;
    let user = authorization.user.clone();
    if user.is_none() && core.gateway().users().is_some() {
        // The page is served before the login, and its connection still counts as a stranger's.
        return Ok((Caller::default(), None));
    }
    let holder = user.as_deref().unwrap_or_else(|| address_of(&connection.client.peer)).into();
    // A stream may outlast the reload that brings the first ACL file.
    let needs_acl = core.gateway().acl().is_some() || entry.route.answer == Answer::Readings;
    let allowed = needs_acl.then(|| core.guard().allowed(user.clone()));
    let credential = authorization.credential;
    Ok((
        Caller { user, role, credential, holder, allowed, ..Caller::default() },
        Some(connection.admit(authorization)),
    ))
}

/// A request's line in the audit log. It is written on drop, so that a caller who hangs up early is on record
/// too.
struct AuditEntry<'a> {
    audit: &'a Audit,
    source: &'a ConnectionSource,
    route: &'static Route,
    uri: hyper::Uri,
    user: Option<String>,
    is_admitted: bool,
    status: Option<u16>,
    notes: Rc<RefCell<Vec<String>>>,
    is_superseded: Rc<Cell<bool>>,
}

impl Drop for AuditEntry<'_> {
    fn drop(&mut self) {
        let Route { method, access, operation, .. } = self.route;
        let changes = *method != "GET" && access.role() > Some(Role::Viewer);
        let discloses = matches!(operation, Operation::Backup | Operation::PeekQueue);
        let notes: String = self.notes.borrow().iter().map(|note| format!("; {note}")).collect();
        let event = match self.status {
            _ if self.is_superseded.get() => return,
            Some(403) => Event::Denied,
            _ if self.is_admitted && (changes || discloses || !notes.is_empty()) => Event::Administered,
            _ => return,
        };
        let outcome = self.status.map_or_else(|| "unanswered".to_owned(), |status| status.to_string());
        let detail = format_args!("{outcome} {method} {}{notes}", self.uri);
        self.audit.record(event, self.source.actor(self.user.as_deref()), &detail);
    }
}
