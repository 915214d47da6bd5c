//! The routes of rules and alarms.

use gatewayd_documents::{
    Alarm, AlarmsAcknowledged, Document, Forgotten, Mute, RuleRun, RuleStatus, Unmuted,
};

use super::console::{OFFSET, SEARCH};
use super::inventory::LIMIT;
use super::readings::{SINCE, UNTIL};
use super::routes::{Access, BAD_PARAMETER, FLASH, Kind, NOT_FOUND, Operation, Parameter, Route, json, text};

/// The operation of a route under `/rules` or `/alarms`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RuleOperation {
    List,
    Test,
    Replay,
    Forget,
    Alarms,
    History,
    Acknowledge,
    Mute,
    Unmute,
    Mutes,
}

const RULE: Parameter = text("rule", "Only those of this rule");
const TOPICS: Parameter = text("topic", "Topics of the readings, as an MQTT filter [default: all]");
const TAGS: Parameter = text("tags", "Only series with these tags: site=north,room=2");
const EXACT: Parameter = text("exact", "Only series that have no other tags than these").of(Kind::Flag);
const POINT: Parameter = text("tile", "Instead of topic and tags: the point of this name or id");
const BY: Parameter = text("by", "The name of the person [default: the user]");
const NOTE: Parameter = text("note", "A note for the history, such as the cause or what was done");
const NO_ALARMS: (u16, &str) = (409, "The rule has no alarms");
const MUTE_MS_MAX: u64 = 366 * 86_400_000;
const STATE: &str = "Only those in this state, such as raised or silent (no data)";

/// A route by which an operator makes a rule do something.
const fn control<D: Document>(
    operation: RuleOperation,
    path: &'static str,
    name: &'static str,
    summary: &'static str,
) -> Route {
    Route {
        method: "POST",
        access: Access::Operator,
        ..json::<D>(Operation::Rule(operation), path, name, summary)
    }
}

pub(super) static ROUTES: &[Route] = &[
    json::<Vec<RuleStatus>>(
        Operation::Rule(RuleOperation::List),
        "/api/v1/rules",
        "rules",
        "List the rules with their readings, messages, lag and open alarms",
    ),
    Route {
        parameters: &[
            text("since", "Start time: 7d (ago), 2026-11-29T10:00:00Z, or Unix time [default: 1d]"),
            text("until", "End time, exclusive [default: now]"),
            text("limit", "Maximum number of messages to list [default: 50]")
                .of(Kind::Integer { min: 0, max: 10_000 }),
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, (409, "The configuration files have a mistake")],
        ..control::<RuleRun>(
            RuleOperation::Test,
            "/api/v1/rules/{rule}/test",
            "testRule",
            "Test a rule from the configuration files on stored readings, without publishing",
        )
    },
    Route {
        parameters: &[
            text("from", "Start time: 7d (ago), 2026-11-29T10:00:00Z, or Unix time").required(),
            text("to", "End time, exclusive [default: now]"),
            text(
                "summaries",
                "Keep or empty the archived summaries of windows without readings [default: keep]",
            )
            .of(Kind::OneOf(&["keep", "empty"])),
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, (409, "The rule is an alarm, or waits for the clock"), FLASH],
        ..control::<RuleRun>(
            RuleOperation::Replay,
            "/api/v1/rules/{rule}/replay",
            "replayRule",
            "Run a rule on stored readings and publish its output",
        )
    },
    Route {
        parameters: &[text("topic", "Topics of the readings, as an MQTT filter").required(), TAGS, EXACT],
        errors: &[BAD_PARAMETER, NOT_FOUND, FLASH],
        ..control::<Forgotten>(
            RuleOperation::Forget,
            "/api/v1/rules/{rule}/forget",
            "forgetSeries",
            "Make a rule forget devices, and delete their alarms",
        )
    },
    Route {
        parameters: &[
            POINT,
            TOPICS,
            TAGS,
            EXACT,
            text("time_ms", "Only an alarm that still has this time_ms, and not one that has begun since")
                .of(Kind::Integer { min: 0, max: i64::MAX.cast_unsigned() }),
            BY,
            NOTE,
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, NO_ALARMS, FLASH],
        ..control::<AlarmsAcknowledged>(
            RuleOperation::Acknowledge,
            "/api/v1/rules/{rule}/ack",
            "acknowledgeAlarms",
            "Acknowledge open alarms, which publishes who has seen them and ends their reminders",
        )
    },
    Route {
        parameters: &[
            text("for", "For how long, such as 2h")
                .of(Kind::Duration { min_ms: 1000, max_ms: MUTE_MS_MAX })
                .required(),
            POINT,
            TOPICS,
            TAGS,
            EXACT,
            BY,
            NOTE,
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, (409, "The rule has no alarms, or too many mutes"), FLASH],
        ..control::<Mute>(
            RuleOperation::Mute,
            "/api/v1/rules/{rule}/mute",
            "muteAlarms",
            "Mute the alarms of some devices for a time, as during maintenance",
        )
    },
    Route {
        parameters: &[
            POINT,
            TOPICS,
            TAGS,
            EXACT,
            text("alone", "Only the mute with this very topic and these tags, and none that they include")
                .of(Kind::Flag),
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, NO_ALARMS, FLASH],
        ..control::<Unmuted>(
            RuleOperation::Unmute,
            "/api/v1/rules/{rule}/unmute",
            "unmuteAlarms",
            "End mutes early, and publish the alarms that they have withheld",
        )
    },
    json::<Vec<Mute>>(
        Operation::Rule(RuleOperation::Mutes),
        "/api/v1/alarms/mutes",
        "alarmMutes",
        "List the mutes, the one that ends next first",
    ),
    Route {
        parameters: &[
            RULE,
            text("state", STATE).of(Kind::OneOf(&["raised", "silent"])),
            SEARCH,
            OFFSET,
            LIMIT,
        ],
        ..json::<Vec<Alarm>>(
            Operation::Rule(RuleOperation::Alarms),
            "/api/v1/alarms",
            "alarms",
            "List the open alarms, the newest first",
        )
    },
    Route {
        parameters: &[
            RULE,
            text("state", STATE).of(Kind::OneOf(&[
                "raised",
                "silent",
                "ok",
                "acknowledged",
                "forgotten",
                "past",
            ])),
            SINCE,
            UNTIL,
            SEARCH,
            OFFSET,
            LIMIT,
        ],
        ..json::<Vec<Alarm>>(
            Operation::Rule(RuleOperation::History),
            "/api/v1/alarms/history",
            "alarmHistory",
            "List the changes of alarms, the newest first",
        )
    },
];
