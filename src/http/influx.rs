//! The routes of InfluxDB 1.x. Its clients send parameters that mean nothing here, so unknown ones are
//! ignored.

use std::collections::BTreeMap;

use gatewayd_base::time::{Now, zone};
use gatewayd_documents::Shape;
use gatewayd_influx::{self as influx, DATABASE_OF_ALL, DEFAULT_POLICY, VERSION};
use gatewayd_series::{Allowed, check_collection_name};
use serde_json::{Value, json};

use super::Response;
use super::query_string::pairs;
use super::routes::{Access, Answer, Call, Operation, PLAIN, Parameter, Route, text};

const PRECISION: Parameter = text("precision", "Unit of the lines' times: ns, u, ms, s, m, h [default: ns]");

/// The answer to any query in Flux.
pub const NO_FLUX: &str = "Flux is not supported: gatewayd speaks only InfluxQL, at /query. In Grafana, choose \
                           the query language InfluxQL for the data source";

const QUERY: Route = Route {
    operation: Operation::InfluxQuery,
    path: "/query",
    access: Access::User,
    name: "influxQuery",
    summary: "InfluxDB 1.x: run InfluxQL statements",
    parameters: &[
        text("q", "The statements"),
        text("db", "A collection [default: gateway, which is all of them]"),
        text("epoch", "Unit of the answer's times: ns, u, ms, s, m, h [default: RFC 3339]"),
        text("params", "A JSON object with the values of $name"),
        text("pretty", "true: a line for each row"),
    ],
    answer: Answer::Json(&Shape::Any),
    errors: &[
        (400, "The query is not valid InfluxQL"),
        (403, "Only an admin deletes, and only with POST"),
        (413, "The form is too large"),
        (503, "Too many queries at once"),
    ],
    ..PLAIN
};

const WRITE: Route = Route {
    operation: Operation::InfluxWrite,
    method: "POST",
    path: "/write",
    name: "influxWrite",
    summary: "InfluxDB 1.x: store lines as readings",
    parameters: &[
        text("db", "A collection; the first write makes it"),
        text("rp", "A retention policy; each measurement takes only one [default: autogen]"),
        PRECISION,
    ],
    body: Some("Line protocol, plain or gzip"),
    errors: &[
        (204, "All lines are on flash"),
        (400, "Some lines are wrong; the others are on flash"),
        (413, "The body is too large"),
        (503, "Not stored; send it again"),
    ],
    ..QUERY
};

pub(super) static ROUTES: &[Route] = &[
    Route {
        operation: Operation::InfluxPing,
        path: "/ping",
        access: Access::Public,
        name: "influxPing",
        summary: "InfluxDB 1.x: check that the gateway is running",
        parameters: &[text("verbose", "true: answer 200 with the version")],
        errors: &[(204, "It runs"), (400, "A parameter cannot be read")],
        ..QUERY
    },
    Route {
        operation: Operation::InfluxHealth,
        path: "/health",
        access: Access::Public,
        name: "influxHealth",
        summary: "InfluxDB 1.8: check that queries and writes work",
        parameters: &[],
        errors: &[
            (400, "A parameter cannot be read"),
            (503, "The flash fails, or the collections are stalled"),
        ],
        ..QUERY
    },
    QUERY,
    Route {
        operation: Operation::InfluxForm,
        method: "POST",
        name: "influxForm",
        body: Some("Parameters as a form"),
        ..QUERY
    },
    WRITE,
    Route {
        operation: Operation::InfluxWrite2,
        path: "/api/v2/write",
        name: "influxWrite2",
        summary: "InfluxDB 2.x: store lines as readings",
        parameters: &[text("bucket", "A collection; the first write makes it"), PRECISION],
        ..WRITE
    },
    Route {
        operation: Operation::InfluxFlux,
        method: "POST",
        path: "/api/v2/query",
        name: "influxFlux",
        summary: "InfluxDB 2.x: answer that Flux is not supported",
        parameters: &[],
        errors: &[(400, "Only InfluxQL is supported, at /query")],
        ..QUERY
    },
];

/// True for the paths of this module.
#[must_use]
pub fn is_influx(path: &str) -> bool {
    ROUTES.iter().any(|route| route.path == path)
}

/// The request to `/query` of a URL and a form, without the retention policies.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn query(
    now: Now,
    call: &Call,
    form: &[u8],
    allowed: Option<Allowed>,
) -> Result<influx::Request, String> {
    let form: Vec<_> = pairs(&String::from_utf8_lossy(form)).collect::<Result<_, _>>()?;
    let value = |name: &str| {
        let mut all = form.iter().chain(&call.parameters);
        all.find(|(key, value)| key == name && !value.is_empty()).map(|(_, value)| value.clone())
    };
    Ok(influx::Request {
        text: value("q").ok_or("missing required parameter \"q\"")?,
        parameters: value("params"),
        database: value("db"),
        epoch_ns: unit_ns("epoch", value("epoch").as_deref())?,
        pretty: value("pretty").is_some_and(|pretty| pretty == "true"),
        now_ms: i64::try_from(now.wall.0).unwrap_or(i64::MAX),
        allowed,
        policies: BTreeMap::new(),
        zone: |name| zone::named(name).ok(),
    })
}

/// The database that a write names, which may be no valid name. It is empty if there is none.
#[must_use]
pub fn database(call: &Call) -> &str {
    call.parameter("db").or_else(|| call.parameter("bucket")?.split('/').next()).unwrap_or_default()
}

/// The collection of a write, and the nanoseconds of its precision.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn write(call: &Call) -> Result<(&str, i64), String> {
    let name = database(call);
    match name {
        "" => Err("database is required".to_owned()),
        DATABASE_OF_ALL => Err(format!("{name} stands for all collections; write to another database")),
        _ => {
            check_collection_name(name).map_err(|why| format!("the database's name {why}"))?;
            Ok((name, unit_ns("precision", call.parameter("precision"))?.unwrap_or(1)))
        }
    }
}

/// The retention policy of a write.
#[must_use]
pub fn retention_policy(call: &Call) -> &str {
    let named = call.parameter("rp").or_else(|| Some(call.parameter("bucket")?.split_once('/')?.1));
    named.filter(|name| !name.is_empty()).unwrap_or(DEFAULT_POLICY)
}

/// The answer of `/health`.
#[must_use]
pub fn health(is_ready: bool) -> Response {
    let (code, status, message) = if is_ready {
        (200, "pass", "ready for queries and writes")
    } else {
        (503, "fail", "see gatewayd status")
    };
    let body =
        json!({ "checks": [], "message": message, "name": "influxdb", "status": status, "version": VERSION });
    Response::of(code, "application/json", body.to_string())
}

/// An error with the `code` and `message` that clients of InfluxDB 2 log.
#[must_use]
pub fn error_of_2(error: Response) -> Response {
    let code = match error.status {
        400 => "invalid",
        403 => "forbidden",
        413 => "request too large",
        _ => "unavailable",
    };
    let why = &serde_json::from_str::<Value>(&error.body).unwrap_or_default()["error"];
    Response { body: json!({ "code": code, "error": why, "message": why }).to_string().into(), ..error }
}

fn unit_ns(name: &str, unit: Option<&str>) -> Result<Option<i64>, String> {
    let read =
        |unit| influx::unit_ns(unit).ok_or_else(|| format!("{name}: `{unit}` is none of ns, u, ms, s, m, h"));
    unit.filter(|unit| !matches!(*unit, "" | "rfc3339")).map(read).transpose()
}
