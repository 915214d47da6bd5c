//! The routes of a central gateway's list of sites.

use gatewayd_documents::{Site, SiteDetails, SiteList};

use super::console::{MARK, NEWER_LOSS, OFFSET, SEARCH};
use super::routes::{Access, BAD_PARAMETER, FLASH, Kind, NOT_FOUND, Operation, Route, json, text};

/// The operation of a route under `/sites`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SiteOperation {
    List,
    Show,
    Acknowledge,
    Forget,
}

pub(super) static ROUTES: &[Route] = &[
    Route {
        parameters: &[
            text("state", "Only the sites in this state").of(Kind::OneOf(&Site::STATES)),
            text("order", "Those that need attention first, or by id [default: worst]")
                .of(Kind::OneOf(&["worst", "name"])),
            SEARCH,
            OFFSET,
            text("limit", "Maximum number of rows [default: all]").of(Kind::Integer { min: 1, max: 10_000 }),
        ],
        ..json::<SiteList>(
            Operation::Site(SiteOperation::List),
            "/api/v1/sites",
            "sites",
            "List the sites that report to this gateway",
        )
    },
    Route {
        errors: &[BAD_PARAMETER, NOT_FOUND],
        ..json::<SiteDetails>(
            Operation::Site(SiteOperation::Show),
            "/api/v1/sites/{site}",
            "site",
            "Show a site's last report, with its problems and open alarms",
        )
    },
    Route {
        method: "POST",
        access: Access::Operator,
        parameters: &[text("mark", "Only if the site's lost_messages is still this").of(MARK)],
        errors: &[BAD_PARAMETER, NOT_FOUND, NEWER_LOSS, FLASH],
        ..json::<Site>(
            Operation::Site(SiteOperation::Acknowledge),
            "/api/v1/sites/{site}/ack",
            "acknowledgeSite",
            "Acknowledge the losses that a site has reported",
        )
    },
    Route {
        method: "DELETE",
        access: Access::Operator,
        errors: &[BAD_PARAMETER, NOT_FOUND, FLASH],
        ..json::<Site>(
            Operation::Site(SiteOperation::Forget),
            "/api/v1/sites/{site}",
            "forgetSite",
            "Remove a site from the list, until it reports again",
        )
    },
];
