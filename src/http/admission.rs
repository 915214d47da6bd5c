//! Routes that change who is let in: bans, lockouts, and the user of a session.

use super::routes::{Access, BAD_PARAMETER, FLASH, NOT_FOUND, Operation, Parameter, Route, json, text};
pub use gatewayd_documents::{Ban, BanAdded, Lifted};

const BANS: &str = "/api/v1/bans";
const ADDRESS: Parameter =
    text("address", "An address, or a network such as 192.0.2.0/24; either this or a user name");
const USER: Parameter = text("name", "A user name; either this or an address");
const NOT_SAVED: (u16, &str) = (503, "The change applies until the next start, but could not be saved");

pub(super) static ROUTES: &[Route] = &[
    Route { access: Access::Operator, ..json::<Vec<Ban>>(Operation::Bans, BANS, "bans", "List bans") },
    Route {
        method: "POST",
        access: Access::Admin,
        parameters: &[ADDRESS, USER, text("for", "How long, from 1s to 365d [default: 1h]")],
        errors: &[BAD_PARAMETER, (409, "There are too many bans"), NOT_SAVED],
        ..json::<BanAdded>(Operation::AddBan, BANS, "addBan", "Disconnect and ban a user or address")
    },
    Route {
        method: "DELETE",
        access: Access::Admin,
        parameters: &[ADDRESS, USER],
        errors: &[BAD_PARAMETER, NOT_FOUND, NOT_SAVED],
        ..json::<Lifted>(Operation::LiftBan, BANS, "liftBan", "Lift a ban")
    },
    Route {
        method: "DELETE",
        access: Access::Operator,
        errors: &[BAD_PARAMETER, NOT_FOUND],
        ..json::<Lifted>(
            Operation::UnlockUser,
            "/api/v1/users/{user}/lockouts",
            "unlockUser",
            "Lift a user's lockouts",
        )
    },
    Route {
        method: "DELETE",
        access: Access::Operator,
        errors: &[BAD_PARAMETER, NOT_FOUND, FLASH],
        ..json::<Lifted>(
            Operation::ReleaseSession,
            "/api/v1/clients/{client}/user",
            "releaseSession",
            "Disconnect a client and free its session for another user",
        )
    },
];
