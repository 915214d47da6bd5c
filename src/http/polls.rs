//! The routes of Modbus polls.

use gatewayd_documents::{PollStatus, PollTest};

use super::routes::{Access, BAD_PARAMETER, Kind, NOT_FOUND, Operation, Route, json, text};

/// The operation of a route under `/polls`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PollOperation {
    List,
    Test,
}

pub(super) static ROUTES: &[Route] = &[
    json::<Vec<PollStatus>>(
        Operation::Poll(PollOperation::List),
        "/api/v1/polls",
        "polls",
        "List Modbus polls, with their units and failures",
    ),
    Route {
        method: "POST",
        access: Access::Operator,
        parameters: &[
            text("unit", "The address of the device [default: the poll's first]")
                .of(Kind::Integer { min: 0, max: 255 }),
            text("field", "Only this field"),
            text("host", "The host of the device, on a bus with several [default: the first]"),
            text(
                "profile",
                "Read this profile instead of the poll's fields; you can then name a bus instead of a poll",
            ),
            text("profile_offset", "Offset to add to the profile's addresses")
                .of(Kind::Integer { min: 0, max: 65_535 }),
        ],
        errors: &[
            BAD_PARAMETER,
            NOT_FOUND,
            (409, "Another test runs on the bus"),
            (424, "The unit did not answer, or a field failed; the answer shows the requests too"),
        ],
        ..json::<PollTest>(
            Operation::Poll(PollOperation::Test),
            "/api/v1/polls/{poll}/test",
            "testPoll",
            "Read one Modbus device, and show its registers in every byte order",
        )
    },
];
