//! Why an HTTP request is refused or fails, and the one place that turns the reason into a status and a body.

use std::fmt::Display;

use crate::stores::errors::{PieceError, RequestError};
use gatewayd_gateway::{NotKept, PublishRefused, WorkRefused};
use gatewayd_http::Response;
use gatewayd_points::Refused;
use gatewayd_series::{Doubt, QueryError};

/// The reason for a request whose connection ended within its body.
pub(super) const BODY_BROKE_OFF: &str = "the body broke off";

/// The error of every HTTP handler. Each text is the member `error` of the answer's body.
#[derive(Debug)]
pub(super) enum ApiError {
    BadRequest(String),
    /// The request has no valid login. The answer does not say what is wrong with it.
    Unauthorized,
    /// Its password is wrong, or its user is unknown or locked out. The text is the same for all three.
    WrongLogin(String),
    Forbidden(String),
    NotFound(String),
    RequestTimeout(String),
    Conflict(String),
    ContentTooLarge(String),
    /// A query has two meanings. Its route words that with a command for each.
    Doubt(Box<Doubt>),
    /// The same request may succeed later.
    Unavailable(String),
    /// The request would make a collection, and succeeds once the configuration names that.
    TooManyCollections(String),
    /// The table of routes has refused the method, the path or a parameter, with this answer.
    Routing(Response),
}

impl ApiError {
    pub fn bad_request(why: impl Display) -> Self {
        Self::BadRequest(why.to_string())
    }

    pub fn forbidden(why: impl Display) -> Self {
        Self::Forbidden(why.to_string())
    }

    pub fn not_found(why: impl Display) -> Self {
        Self::NotFound(why.to_string())
    }

    pub fn unavailable(why: impl Display) -> Self {
        Self::Unavailable(why.to_string())
    }

    pub const fn status(&self) -> u16 {
        match self {
            Self::BadRequest(_) | Self::Doubt(_) => 400,
            Self::Unauthorized | Self::WrongLogin(_) => 401,
            Self::Forbidden(_) => 403,
            Self::NotFound(_) => 404,
            Self::RequestTimeout(_) => 408,
            Self::Conflict(_) => 409,
            Self::ContentTooLarge(_) => 413,
            Self::Unavailable(_) | Self::TooManyCollections(_) => 503,
            Self::Routing(response) => response.status,
        }
    }

    pub fn into_response(self) -> Response {
        match self {
            Self::Routing(response) => response,
            other => Response::error(other.status(), &other.into_text()),
        }
    }

    /// The reason, for an answer that has no status of its own.
    pub fn into_text(self) -> String {
        match self {
            Self::Routing(response) => response.body.into_owned(),
            Self::Doubt(doubt) => doubt.to_string(),
            Self::Unauthorized => "a user name and password are needed".to_owned(),
            Self::BadRequest(why)
            | Self::WrongLogin(why)
            | Self::Forbidden(why)
            | Self::NotFound(why)
            | Self::RequestTimeout(why)
            | Self::Conflict(why)
            | Self::ContentTooLarge(why)
            | Self::TooManyCollections(why)
            | Self::Unavailable(why) => why,
        }
    }
}

impl From<PublishRefused> for ApiError {
    fn from(refused: PublishRefused) -> Self {
        let why = refused.to_string();
        match refused {
            PublishRefused::Topic(_) => Self::BadRequest(why),
            PublishRefused::NotAllowed | PublishRefused::Reserved => Self::Forbidden(why),
            PublishRefused::TooLarge => Self::ContentTooLarge(why),
            PublishRefused::QueueFull | PublishRefused::Congested => Self::Unavailable(why),
        }
    }
}

impl From<WorkRefused> for ApiError {
    fn from(refused: WorkRefused) -> Self {
        match refused {
            WorkRefused::Invalid(why) => Self::bad_request(why),
            WorkRefused::NotAllowed(why) => Self::forbidden(why),
            WorkRefused::Missing(why) => Self::not_found(why),
            WorkRefused::Conflict(why) => Self::Conflict(why),
        }
    }
}

impl From<Refused> for ApiError {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::BadRequest(why) => Self::BadRequest(why),
            Refused::Forbidden(why) => Self::Forbidden(why),
            Refused::NotFound(why) => Self::NotFound(why),
            Refused::Conflict(why) => Self::Conflict(why),
        }
    }
}

impl From<NotKept> for ApiError {
    fn from(why: NotKept) -> Self {
        Self::Conflict(why.to_string())
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NoCollection(_) => Self::not_found(error),
            QueryError::Doubt(doubt) => Self::Doubt(doubt),
            _ => Self::unavailable(error),
        }
    }
}

impl From<PieceError> for ApiError {
    fn from(error: PieceError) -> Self {
        match error {
            PieceError::Query(error) => error.into(),
            PieceError::Statement(why) => Self::BadRequest(why),
            PieceError::Forbidden(why) => Self::Forbidden(why),
            PieceError::Unavailable(why) => Self::Unavailable(why),
            PieceError::Backup(error) => Self::unavailable(error),
        }
    }
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::TooManyCollections(_) => Self::TooManyCollections(error.to_string()),
            _ => Self::unavailable(error),
        }
    }
}
