//! Why the core refuses a request about tiles or points.

/// Each variant is a status of HTTP, and its text is for the caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refused {
    BadRequest(String),
    Forbidden(String),
    NotFound(String),
    Conflict(String),
}
