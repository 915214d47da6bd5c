//! Carries out what InfluxQL's statements change. They run on a query's thread, and ask the handler of their
//! request, which has the gateway at hand.

use tokio::sync::{mpsc, oneshot};

use super::caller::Caller;
use super::collections::delete_selected;
use super::error::ApiError;
use super::state::HttpState;
use crate::stores::running_query::Running;
use gatewayd_auth::Role;
use gatewayd_documents::SummaryChanges;
use gatewayd_influx::Changes;
use gatewayd_rules::OrphanPolicy;
use gatewayd_series::Query;

enum Change {
    Create(String),
    Delete(Box<Query>),
}

/// A change that a statement waits for.
pub(super) struct ChangeRequest {
    change: Change,
    reply: oneshot::Sender<Result<Option<SummaryChanges>, String>>,
}

/// The statements' end of the channel to their handler.
pub(super) struct ChangeSender {
    requests: mpsc::Sender<ChangeRequest>,
    /// Why the caller may not delete.
    refusal: Option<&'static str>,
}

impl ChangeSender {
    pub fn new(caller: &Caller, is_post: bool) -> (Self, mpsc::Receiver<ChangeRequest>) {
        let refusal = if caller.role < Some(Role::Admin) {
            Some("deleting needs the role admin: log in as a user of auth.admins")
        } else {
            // Any web page can make a browser send a GET without saying where it comes from.
            (!is_post).then_some("a statement that deletes must be sent with POST")
        };
        let (requests, incoming) = mpsc::channel(1);
        (Self { requests, refusal }, incoming)
    }

    pub const fn of_query<'q>(&'q self, running: &'q Running) -> QueryChanges<'q> {
        QueryChanges { sender: self, running }
    }

    fn ask(&self, change: Change) -> Result<Option<SummaryChanges>, String> {
        let (reply, answer) = oneshot::channel();
        // If the handler is gone, so is `reply`.
        drop(self.requests.blocking_send(ChangeRequest { change, reply }));
        let too_late = |_| "this statement follows a long answer; send it in a request of its own".to_owned();
        answer.blocking_recv().map_err(too_late)?
    }
}

/// The changes of one run of a request's statements.
pub(super) struct QueryChanges<'q> {
    sender: &'q ChangeSender,
    running: &'q Running,
}

impl Changes for QueryChanges<'_> {
    fn may_delete(&self) -> Result<(), String> {
        if let Some(why) = self.sender.refusal {
            return Err(why.to_owned());
        }
        // A deletion must not be repeated, so its request takes a turn before the first statement.
        self.running.take_turn().map_err(|error| error.to_string())
    }

    fn create(&mut self, collection: &str) -> Result<(), String> {
        self.sender.ask(Change::Create(collection.to_owned())).map(drop)
    }

    fn delete(&mut self, query: Query) -> Result<Option<SummaryChanges>, String> {
        self.may_delete()?;
        self.sender.ask(Change::Delete(Box::new(query)))
    }
}

impl ChangeRequest {
    pub async fn carry_out(self, state: &HttpState, caller: &Caller) {
        let done = match self.change {
            Change::Create(name) => create(state, caller, &name).await.map(|()| None),
            Change::Delete(query) => delete(state, caller, *query).await,
        };
        drop(self.reply.send(done.map_err(ApiError::into_text)));
    }
}

/// Whoever may write to a database may create it, since the first write does so too.
async fn create(state: &HttpState, caller: &Caller, name: &str) -> Result<(), ApiError> {
    let core = state.core();
    let allowed = core.gateway_mut().may_write_lines(core.now(), name, caller.user.as_deref());
    allowed.map_err(super::influx::refusal)?;
    admit(state, name).await
}

async fn delete(
    state: &HttpState,
    caller: &Caller,
    query: Query,
) -> Result<Option<SummaryChanges>, ApiError> {
    let name = query.collection.clone();
    let series = query.origins.as_ref().map_or(0, |origins| origins.len());
    caller.audit_notes.borrow_mut().push(format!("deletes from {series} series of {name}"));
    let deleted = delete_selected(state, query, Some(OrphanPolicy::EmptyAfterReading)).await?;
    // A collection goes with its last reading, but a database does not.
    admit(state, &name).await?;
    Ok(deleted.summaries)
}

async fn admit(state: &HttpState, name: &str) -> Result<(), ApiError> {
    let now_ms = i64::try_from(state.core().now().wall.0).unwrap_or(i64::MAX);
    state.core().series().admit(name, now_ms).await?;
    Ok(())
}
