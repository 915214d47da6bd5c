//! The released forms of operations, routes and calls, and their conversions. They know the routes of 0.4.0.
//! The gateway itself uses the types of [`routes`](mod@routes), which may grow.

#![cfg_attr(clippy, expect(deprecated, reason = "one old shape holds another"))]

use std::sync::LazyLock;

use gatewayd_base::time::Now;
use gatewayd_documents::Selection;
use gatewayd_series::compat::Query;
use gatewayd_series::{Allowed, Format};

use crate::routes::{self, Access, Answer, Parameter};
use crate::{Response, collections, influx, inventory, request, rules, uplinks};

/// The operation that a route stands for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Operation {
    Page,
    Health,
    Readiness,
    Metrics,
    Description,
    Status,
    Queues,
    PeekQueue,
    PurgeQueue,
    Clients,
    KickClient,
    QueueHistory,
    DeclareQueue,
    DeleteQueue,
    TakeFromQueue,
    TakeByTopic,
    Acknowledge,
    Reject,
    Release,
    ExtendLease,
    LatestReadings,
    Caller,
    Doctor,
    Configuration,
    CheckConfig,
    TestAcl,
    TestIngest,
    AddUser,
    ChangePassword,
    RemoveUser,
    AcknowledgeLosses,
    Losses,
    Denials,
    AclLines,
    Bans,
    AddBan,
    LiftBan,
    UnlockUser,
    ReleaseSession,
    Trace,
    Reload,
    Rule(RuleOperation),
    Uplink(UplinkOperation),
    Backup,
    Publish,
    Collections,
    Collection,
    QueryCollection,
    InfluxPing,
    InfluxQuery,
    InfluxForm,
    InfluxWrite,
    InfluxWrite2,
    InfluxHealth,
    TailCollection,
    TailTopic,
    DeleteReadings,
    PreviewRemovals,
    Inventory(InventoryOperation),
    Login,
    Logout,
}

/// The operation of a route of this table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum InventoryOperation {
    Overview,
    Sessions,
    Session,
    RemoveSession,
    Disconnects,
    Subscriptions,
    Topics,
    TopicTree,
    Retained,
    ClearRetained,
    Exchanges,
    Bindings,
    Users,
    Log,
}

/// The operation of a route under `/rules` or `/alarms`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RuleOperation {
    List,
    Test,
    Replay,
    Forget,
    Alarms,
    History,
}

/// The operation of a route under `/uplinks`, or of a replay.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum UplinkOperation {
    List,
    Pause,
    Resume,
    Flush,
    Test,
    Replay,
    Move,
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    pub operation: Operation,
    pub method: &'static str,
    /// Levels in braces are names, percent-encoded.
    pub path: &'static str,
    pub access: Access,
    /// The name in the OpenAPI description.
    pub name: &'static str,
    pub summary: &'static str,
    pub parameters: &'static [Parameter],
    /// A description of the request's body, if the route takes one.
    pub body: Option<&'static str>,
    pub answer: Answer,
    /// Its other statuses, each with its meaning.
    pub errors: &'static [(u16, &'static str)],
}

/// A request, matched and its parameters read.
#[derive(Debug)]
pub struct Call {
    pub route: &'static Route,
    /// The names in the path, in order, decoded.
    pub names: Vec<String>,
    /// Each parameter once.
    pub parameters: Vec<(String, String)>,
}

/// Makes `OPERATIONS`, which pairs each released operation with today's of the same name.
macro_rules! operations {
    ($($plain:ident),* $(; $group:ident $module:ident::$kind:ident: $($inner:ident),*)*) => {
        const OPERATIONS: &[(Operation, routes::Operation)] = &[
            $((Operation::$plain, routes::Operation::$plain),)*
            $($((Operation::$group($kind::$inner), routes::Operation::$group($module::$kind::$inner)),)*)*
        ];
    };
}

operations! {
    Page, Health, Readiness, Metrics, Description, Status, Queues, PeekQueue, PurgeQueue, Clients,
    KickClient, QueueHistory, DeclareQueue, DeleteQueue, TakeFromQueue, TakeByTopic, Acknowledge,
    Reject, Release, ExtendLease, LatestReadings, Caller, Doctor, Configuration, CheckConfig,
    TestAcl, TestIngest, AddUser, ChangePassword, RemoveUser, AcknowledgeLosses, Losses, Denials,
    AclLines, Bans, AddBan, LiftBan, UnlockUser, ReleaseSession, Trace, Reload, Backup, Publish,
    Collections, Collection, QueryCollection, InfluxPing, InfluxQuery, InfluxForm, InfluxWrite,
    InfluxWrite2, InfluxHealth, TailCollection, TailTopic, DeleteReadings, PreviewRemovals, Login,
    Logout;
    Inventory inventory::InventoryOperation:
    Overview, Sessions, Session, RemoveSession, Disconnects, Subscriptions, Topics, TopicTree, Retained,
    ClearRetained, Exchanges, Bindings, Users, Log;
    Rule rules::RuleOperation: List, Test, Replay, Forget, Alarms, History;
    Uplink uplinks::UplinkOperation: List, Pause, Resume, Flush, Test, Replay, Move
}

static ROUTES: LazyLock<Vec<Route>> =
    LazyLock::new(|| routes::routes().filter_map(Route::released).collect());

/// Today's form of a released operation.
#[must_use]
pub fn current_operation(operation: Operation) -> routes::Operation {
    OPERATIONS.iter().find(|(released, _)| *released == operation).expect("every operation has a pair").1
}

/// Today's form of a released call.
#[must_use]
pub fn current_call(call: &Call) -> routes::Call {
    let route = routes::Route::of(current_operation(call.route.operation));
    routes::Call { route, names: call.names.clone(), parameters: call.parameters.clone() }
}

impl Route {
    /// The row of an operation.
    #[must_use]
    pub fn of(operation: Operation) -> &'static Self {
        routes().find(|route| route.operation == operation).expect("every operation has a row")
    }

    /// The request's path and parameters, with these names in the path.
    #[must_use]
    pub fn target(&self, names: &[&str], parameters: &[(&str, String)]) -> String {
        self.current().target(names, parameters)
    }

    /// `None` for a route that is newer than the released operations.
    fn released(route: &routes::Route) -> Option<Self> {
        let (operation, _) = *OPERATIONS.iter().find(|(_, current)| *current == route.operation)?;
        let routes::Route { method, path, access, name, summary, parameters, body, answer, errors, .. } =
            *route;
        Some(Self { operation, method, path, access, name, summary, parameters, body, answer, errors })
    }

    fn current(&self) -> routes::Route {
        let Self { operation, method, path, access, name, summary, parameters, body, answer, errors } = *self;
        let operation = current_operation(operation);
        routes::Route { operation, method, path, access, name, summary, parameters, body, answer, errors }
    }
}

impl Call {
    /// The value of a parameter.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The value of a parameter of kind integer.
    #[must_use]
    pub fn integer(&self, name: &str) -> Option<u64> {
        current_call(self).integer(name)
    }

    /// The value of a parameter of kind duration.
    #[must_use]
    pub fn duration_ms(&self, name: &str) -> Option<u64> {
        current_call(self).duration_ms(name)
    }

    /// The parameters `search`, `offset` and `limit`.
    #[must_use]
    pub fn selection(&self, limit_default: Option<usize>) -> Selection {
        current_call(self).selection(limit_default)
    }

    /// A name in the path.
    #[must_use]
    pub fn name(&self) -> &str {
        self.names.first().map_or("", String::as_str)
    }
}

/// All routes.
pub fn routes() -> impl Iterator<Item = &'static Route> {
    ROUTES.iter()
}

/// Finds the route of a request.
///
/// # Errors
/// The response when there is none: 404, or 405 with the methods that are allowed.
pub fn find(method: &str, path: &str) -> Result<(&'static Route, Vec<String>), Response> {
    let (route, names) = routes::find(method, path)?;
    let route = Route::released(route).ok_or_else(|| Response::error(404, "no such resource"))?;
    Ok((Route::of(route.operation), names))
}

/// Reads the parameters of a request.
///
/// # Errors
/// A response of status 400 that names the mistake.
pub fn call(route: &'static Route, names: Vec<String>, parameters: &str) -> Result<Call, Response> {
    Ok(Call { route, names, parameters: request::read_parameters(&route.current(), parameters)? })
}

/// The query of a request, and the format of its results.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn collection_query(now: Now, call: &Call) -> Result<(Query, Format), String> {
    collections::query(now, &current_call(call)).map(|(query, format)| (query.into(), format))
}

/// The request to `/query` of a URL and a form.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn influx_query(
    now: Now,
    call: &Call,
    form: &[u8],
    allowed: Option<Allowed>,
) -> Result<gatewayd_influx::Request, String> {
    influx::query(now, &current_call(call), form, allowed)
}

/// The collection of a write, and the nanoseconds of its precision.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn influx_write(call: &Call) -> Result<(&str, i64), String> {
    let current = current_call(call);
    let (name, unit_ns) = influx::write(&current)?;
    // The name is the beginning of a parameter, from which the result must borrow it.
    let name =
        call.parameters.iter().find_map(|(_, value)| value.get(..name.len()).filter(|start| *start == name));
    Ok((name.unwrap_or_default(), unit_ns))
}
