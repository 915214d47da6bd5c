//! The routes of drivers.

use gatewayd_documents::{DriverStatus, DriverTest};

use super::routes::{Access, NOT_FOUND, Operation, Route, json};

/// The operation of a route under `/drivers`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DriverOperation {
    List,
    Test,
}

pub(super) static ROUTES: &[Route] = &[
    json::<Vec<DriverStatus>>(
        Operation::Driver(DriverOperation::List),
        "/api/v1/drivers",
        "drivers",
        "List drivers, with their states and failures",
    ),
    Route {
        method: "POST",
        access: Access::Operator,
        errors: &[
            NOT_FOUND,
            (409, "Another test of the driver is running"),
            (424, "The driver sent no reading, or a field failed; the answer shows what was read"),
        ],
        ..json::<DriverTest>(
            Operation::Driver(DriverOperation::Test),
            "/api/v1/drivers/{driver}/test",
            "testDriver",
            "Ask a driver for one reading, and show it",
        )
    },
];
