//! The routes of a trial configuration. None carries or names a file: `gatewayd trial` stages and installs those.

use gatewayd_documents::{ConfigurationStatus, TrialResult};

use super::routes::{Access, BAD_PARAMETER, Kind, Operation, Parameter, Route, json, text};

/// The operation of a route under `/trial`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TrialOperation {
    Status,
    Start,
    Confirm,
    Revert,
}

pub const TIMEOUT_DEFAULT_MS: u64 = 600_000;
pub const SETTLE_DEFAULT_MS: u64 = 10_000;

const ID: Parameter = text("id", "The id in the staging folder's manifest").required();

const fn step(
    operation: TrialOperation,
    path: &'static str,
    name: &'static str,
    summary: &'static str,
) -> Route {
    Route {
        method: "POST",
        access: Access::Admin,
        ..json::<TrialResult>(Operation::Trial(operation), path, name, summary)
    }
}

pub(super) static ROUTES: &[Route] = &[
    json::<ConfigurationStatus>(
        Operation::Trial(TrialOperation::Status),
        "/api/v1/trial",
        "trial",
        "Show the configuration's hash and the last trial",
    ),
    Route {
        parameters: &[
            ID,
            text("timeout", "Revert unless confirmed within this time [default: 10m]")
                .of(Kind::Duration { min_ms: 1000, max_ms: 86_400_000 }),
            text("settle", "How long everything must work without a break [default: 10s]")
                .of(Kind::Duration { min_ms: 0, max_ms: 86_400_000 }),
            text("check", "Only check the new configuration, and say whether it differs").of(Kind::Flag),
        ],
        errors: &[
            BAD_PARAMETER,
            (409, "Another trial is under way, or no candidate with this id is staged"),
            (422, "The candidate has mistakes; nothing has changed"),
        ],
        ..step(
            TrialOperation::Start,
            "/api/v1/trial/start",
            "startTrial",
            "Try a configuration that reverts unless confirmed",
        )
    },
    Route {
        parameters: &[ID],
        errors: &[BAD_PARAMETER, (409, "The files of this trial are not installed")],
        ..step(
            TrialOperation::Confirm,
            "/api/v1/trial/confirm",
            "confirmTrial",
            "Keep the configuration that is on trial",
        )
    },
    step(
        TrialOperation::Revert,
        "/api/v1/trial/revert",
        "revertTrial",
        "End the trial, and restore the old settings",
    ),
];
