//! The HTTP API of InfluxDB 1.x on collections, without I/O: a subset of InfluxQL, and batches of line
//! protocol.
//!
//! A database is a collection, or `gateway` for all of them. A measurement is the tag `_measurement`, else
//! the collection's name. `parser` reads statements, `show`, `select` and `change` answer them, `answer`
//! writes JSON or CSV.

mod answer;
mod budget;
mod catalogue;
mod change;
mod conditional;
mod csv;
mod filter;
mod groups;
mod integral;
mod json;
mod keys;
mod math;
mod narrowing;
mod parser;
mod plan;
mod scanner;
mod select;
mod shared;
mod show;
mod subquery;
mod syntax;
mod transform;
mod type_check;
mod wildcard;
mod windows;
pub mod write;

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;

use answer::Answer;
pub use answer::Form;
pub use change::Changes;
use gatewayd_series::{Allowed, Condition, Gaps, Out, Query, QueryError, Snapshot, Source};
pub use show::stored_measurements;
use syntax::Statement;

/// The database of all collections.
pub const DATABASE_OF_ALL: &str = "gateway";
/// The retention policy of a write that names none.
pub const DEFAULT_POLICY: &str = "autogen";
/// The version that `/ping` reports. Clients choose their dialect by it.
pub const VERSION: &str = "1.8-gatewayd";

/// A request to `/query`.
#[derive(Clone, Debug)]
pub struct Request {
    pub text: String,
    /// JSON with the values of `$name`.
    pub parameters: Option<String>,
    pub database: Option<String>,
    /// Times are numbers of this many nanoseconds; `None`: RFC 3339.
    pub epoch_ns: Option<i64>,
    pub pretty: bool,
    pub now_ms: i64,
    pub allowed: Option<Allowed>,
    /// The retention policies that writes have named, by database.
    pub policies: BTreeMap<String, BTreeSet<String>>,
    /// Finds the zone of `tz()`.
    pub zone: fn(&str) -> Option<TimeZone>,
}

/// The reason why a statement has no result. It becomes the member `error` of the answer.
#[derive(Debug)]
struct Error(String);

impl From<QueryError> for Error {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Doubt(doubt) => conditional::refusal(&doubt),
            _ => Self(error.to_string()),
        }
    }
}

fn refuse<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error(why.into()))
}

/// Why none of a request's statements was carried out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The text is no InfluxQL.
    Syntax(String),
    /// A statement deletes, and the client may not.
    Forbidden(String),
}

/// As [`answer_as`] in JSON, for a client that only reads.
///
/// # Errors
/// The text is no InfluxQL, or it deletes; nothing was written then.
pub fn answer(request: &Request, source: &mut dyn Source, out: &mut Out<'_>) -> Result<(), String> {
    answer_as(Form::Json, request, source, &mut change::ReadOnly, out)
        .map_err(|(Refusal::Syntax(why) | Refusal::Forbidden(why))| why)
}

/// Answers all statements of a request. The error of a statement stands in its result.
///
/// # Errors
/// See [`Refusal`]; nothing was written then.
pub fn answer_as(
    form: Form,
    request: &Request,
    source: &mut dyn Source,
    changes: &mut dyn Changes,
    out: &mut Out<'_>,
) -> Result<(), Refusal> {
    let mut patterns_charge = source.charge();
    let statements = parser::parse(request, &mut patterns_charge)
        .map_err(|Error(why)| Refusal::Syntax(format!("error parsing query: {why}")))?;
    if statements.iter().any(|statement| matches!(statement, Statement::Delete(_))) {
        changes.may_delete().map_err(Refusal::Forbidden)?;
    }
    let mut answer = Answer::new(request, form, out);
    for (number, statement) in statements.iter().enumerate() {
        answer.begin_result(number);
        let gaps = Gaps::default();
        let source = &mut gaps.watch(source);
        let done = match statement {
            Statement::Select(select) => {
                select::run(request, select, &Query::default(), source, &mut answer).map(drop)
            }
            Statement::Show(show) => show::run(request, show, source, &mut answer),
            Statement::CreateDatabase(name) => change::create(name, source, changes),
            Statement::Delete(deletion) => change::delete(request, deletion, source, changes),
        };
        answer.end_result(&gaps.warnings(), &gaps.notes(), done.err());
    }
    answer.finish();
    Ok(())
}

impl Request {
    /// The database that a statement names, else that of the request: the query for all of it, and its
    /// snapshot.
    fn open(&self, named: Option<&str>, source: &mut dyn Source) -> Result<(Query, Snapshot), Error> {
        self.open_part(named, None, source)
    }

    /// As [`Request::open`], with a snapshot of only those series that may meet a condition.
    fn open_part(
        &self,
        named: Option<&str>,
        condition: Option<Condition>,
        source: &mut dyn Source,
    ) -> Result<(Query, Snapshot), Error> {
        let name = [named, self.database.as_deref()].into_iter().flatten().find(|name| !name.is_empty());
        let name = name.unwrap_or(DATABASE_OF_ALL);
        let all_collections = name == DATABASE_OF_ALL;
        let query = Query {
            collection: name.into(),
            all_collections,
            allowed: self.allowed.clone(),
            ..Query::default()
        };
        match source.snapshot(&Query { condition, ..query.clone() })? {
            Some(snapshot) => Ok((query, snapshot)),
            None => refuse(format!("database not found: {name}")),
        }
    }
}

/// Nanoseconds of a unit of `epoch`, `precision` or a duration.
#[must_use]
pub fn unit_ns(unit: &str) -> Option<i64> {
    const SECOND: i64 = 1_000_000_000;
    Some(match unit {
        "n" | "ns" => 1,
        "u" | "us" | "µ" | "µs" => 1000,
        "ms" => 1_000_000,
        "s" => SECOND,
        "m" => 60 * SECOND,
        "h" => 3600 * SECOND,
        "d" => 86_400 * SECOND,
        "w" => 7 * 86_400 * SECOND,
        _ => return None,
    })
}
