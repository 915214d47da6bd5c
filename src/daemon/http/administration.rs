//! Runs the verbs that work on the gateway's own files for a remote administrator: `doctor`, `check-config`,
//! `acl test`, `ingest test` and `user`. They run off the core thread, and no request names a file.

use std::rc::Rc;

use hyper::Request;
use hyper::body::Incoming;
use tokio::sync::Semaphore;

use super::caller::Caller;
use super::error::ApiError;
use super::inventory::complete;
use super::messages::read_body;
use super::response::ok;
use super::state::HttpState;
use crate::spawn::{spawn_blocking, spawn_local};
use gatewayd_documents::{Configuration, Report};
use gatewayd_gateway::{inbound_filters, unstored_topics};
use gatewayd_host::admin::AdminTask;
use gatewayd_host::admin::user::NOT_IN_FORCE;
use gatewayd_host::client::Client;
use gatewayd_host::doctor::{Examples, FAULTY_DEVICES, Grouping, findings};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::Response;
use gatewayd_http::routes::{Call, InventoryOperation, Operation, Route};

/// Lets one verb run at a time. Two must not rewrite the password file at once, nor take all blocking
/// threads.
static VERB_PERMIT: Semaphore = Semaphore::const_new(1);

pub(super) fn configuration(state: &HttpState) -> Result<Response, ApiError> {
    let (_, config) = state.reloader()?.loaded();
    Ok(ok(&Configuration { toml: config.show_effective(), inbound_filters: inbound_filters(&config) }))
}

pub(super) async fn doctor(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    // The checks ask through the control socket, which may read every topic.
    let shows_payloads = caller.allowed.is_none() && call.parameter("no_payloads") != Some("true");
    let examples = if shows_payloads { Examples::Shown } else { Examples::Withheld };
    let grouping =
        if call.parameter("incidents") == Some("true") { Grouping::Incidents } else { Grouping::Problems };
    let reloader = state.reloader()?;
    let (source, mut config) = reloader.loaded();
    reloader.host.state_path().clone_into(&mut config.storage.path);

    // So the answers that name topics are made here, as this caller would get them.
    let core = state.core();
    reloader.host.refresh().await;
    let status = super::api::status(core, Some(caller)).await;
    let unstored = ok(&complete(core, unstored_topics(&config, caller.inspector())).await);
    let faulty = super::devices::faulty(state, caller).await;
    let prepared = [
        (Route::of(Operation::Status).path, status),
        (Route::of(Operation::Inventory(InventoryOperation::UnstoredTopics)).path, unstored),
        (FAULTY_DEVICES, ok(&faulty)),
    ];

    let now = core.now();
    run_exclusively(move || {
        let client = Client::local(config.control_socket());
        let ask = |path: &str| match prepared.iter().find(|(prepared, _)| *prepared == path) {
            Some((_, answer)) => serde_json::from_str(&answer.body).map_err(|error| error.to_string()),
            None => client.document(path),
        };
        ok(&findings(examples, grouping, &config, source.path.as_deref(), now, &ask, &source.files))
    })
    .await
}

pub(super) async fn verb(
    state: &HttpState,
    call: &Call,
    caller: &Caller,
    request: Request<Incoming>,
) -> Result<Response, ApiError> {
    let reloader = state.reloader()?;
    let (source, _) = reloader.loaded();
    let (body, _permit) = read_body(state, caller, request).await?;
    let task = AdminTask::from_request(call, source.path.clone(), &body);
    let (connections, peer) = (Rc::clone(&state.connections), caller.peer.clone());
    // A task of its own applies a changed login even if the caller hangs up.
    let done = spawn_local(async move {
        let (mut report, login) = run_exclusively(move || {
            let mut out = Vec::new();
            let mut err = Vec::new();
            let mut io =
                Io { out: &mut out, err: &mut err, input: &mut &body[..], ask: None, files: &source.files };
            let exit = task.run(&mut io).unwrap_or(Exit::Failed);
            let login = match &task {
                AdminTask::User { config, command } if exit == Exit::Ok => {
                    command.login_change(config.as_deref(), &source.files)
                }
                _ => None,
            };
            let [output, error] = [out, err].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            (Report { exit: exit as u8, output, error }, login)
        })
        .await?;
        if login.is_some() {
            connections.spare(&peer);
            match reloader.reload(login).await {
                Ok(done) => {
                    report.error.extend(done.notes.iter().flat_map(|note| ["note: ", note.as_str(), "\n"]))
                }
                Err(errors) => {
                    report.exit = Exit::Failed as u8;
                    report.error += &format!("{}\n{NOT_IN_FORCE}\n", errors.join("\n"));
                }
            }
        }
        Ok(Response::json(if report.exit == Exit::Ok as u8 { 200 } else { 422 }, &report))
    });
    done.await.map_err(|_| ApiError::unavailable("the gateway is stopping"))?
}

async fn run_exclusively<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let permit = VERB_PERMIT.acquire().await;
    let done = spawn_blocking(move || {
        // The work holds the permit, because it goes on when its request is cancelled.
        let _permit = permit;
        work()
    });
    done.await.map_err(|_| ApiError::unavailable("the gateway is stopping"))
}
