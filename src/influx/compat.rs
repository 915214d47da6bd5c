//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

#![cfg_attr(clippy, expect(deprecated, reason = "these calls take the old shapes"))]

use gatewayd_series::Out;
use gatewayd_series::compat::{CurrentSource, Query, Source};

use crate::{Form, Refusal, Request};

/// Changes collections for the client of a request. An error is the reason, as the client is to read it.
pub trait Changes {
    /// Checks that the client may delete readings.
    ///
    /// # Errors
    /// It may not. No statement of its request is then carried out.
    fn may_delete(&self) -> Result<(), String>;

    /// Makes a collection that does not exist.
    ///
    /// # Errors
    /// The client may not, or there are too many.
    fn create(&mut self, collection: &str) -> Result<(), String>;

    /// Deletes the readings of the query's origins within its span. The collection stays.
    ///
    /// # Errors
    /// The flash fails.
    fn delete(&mut self, query: Query) -> Result<(), String>;
}

struct CurrentChanges<'c>(&'c mut dyn Changes);

impl crate::Changes for CurrentChanges<'_> {
    fn may_delete(&self) -> Result<(), String> {
        self.0.may_delete()
    }

    fn create(&mut self, collection: &str) -> Result<(), String> {
        self.0.create(collection)
    }

    fn delete(&mut self, query: gatewayd_series::Query) -> Result<(), String> {
        self.0.delete(query.into())
    }
}

/// As [`answer_with_changes`], for a client that only reads.
///
/// # Errors
/// The text is no InfluxQL, or it deletes; nothing was written then.
pub fn answer(request: &Request, source: &mut dyn Source, out: &mut Out<'_>) -> Result<(), String> {
    crate::answer(request, &mut CurrentSource(source), out)
}

/// Answers all statements of a request. The error of a statement stands in its result.
///
/// # Errors
/// See [`Refusal`]; nothing was written then.
pub fn answer_with_changes(
    request: &Request,
    source: &mut dyn Source,
    changes: &mut dyn Changes,
    out: &mut Out<'_>,
) -> Result<(), Refusal> {
    crate::answer_as(Form::Json, request, &mut CurrentSource(source), &mut CurrentChanges(changes), out)
}
