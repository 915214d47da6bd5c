//! The routes of tiles, captions and wall displays, and what their parameters mean.

use std::collections::BTreeMap;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::text::excerpt;
use gatewayd_documents::{
    Caption, CaptionSet, CaptionsRemoved, Display, DisplayKey, Document, RuleConditions, Tile, TileAlarms,
    Tiles, Wall,
};
use gatewayd_series::captions::{DECIMALS_MAX, parse_field, parse_name, parse_unit};

use super::collections::tag_pairs;
use super::console::{LIMIT, OFFSET, SEARCH};
use super::routes::{
    Access, BAD_PARAMETER, Call, FLASH, Kind, NOT_FOUND, Operation, Parameter, Route, json, text,
};

/// The operation of a route about the plant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PlantOperation {
    Tiles,
    Tile,
    TileAlarms,
    Conditions,
    Captions,
    SetCaption,
    RemoveCaption,
    Displays,
    AddDisplay,
    ChangeDisplay,
    RemoveDisplay,
    Wall,
}

const TAGS: Parameter = text("tags", "Only series with these tags: site=north,room=2");
const TILE: Parameter = text("tile", "The series of this tile, by its name or id");
const PATTERN: Parameter =
    text("topic", "The series of this topic, or of a filter such as sensors/+room/temp");
const CHOICE: &[Parameter] = &[
    text("tiles", "Tiles by name or id, between commas; NAME:FIELD shows another field than the main one"),
    text("groups", "Groups of which all tiles are shown, between commas"),
];
const CAPTIONS: &str = "/api/v1/captions";
const DISPLAY: &str = "/api/v1/displays/{display}";
const UNREADABLE: (u16, &str) = (503, "The collections cannot be read now");
const AMBIGUOUS: (u16, &str) = (409, "Several tiles have this name");

const fn get<D: Document>(
    operation: PlantOperation,
    path: &'static str,
    name: &'static str,
    summary: &'static str,
) -> Route {
    json::<D>(Operation::Plant(operation), path, name, summary)
}

pub(super) static ROUTES: &[Route] = &[
    Route {
        access: Access::User,
        parameters: &[
            text("group", "Only those of this group"),
            text("state", "Only those with an open alarm, or only stale ones")
                .of(Kind::OneOf(&["alarm", "stale"])),
            text("collection", "Only those of this collection"),
            text("topic", "Topics, as an MQTT filter"),
            TAGS,
            text("hidden", "Also the hidden ones").of(Kind::Flag),
            text("order", "By group and name, alarms first, or by the newest reading [default: group]")
                .of(Kind::OneOf(&["group", "attention", "oldest", "newest"])),
            text("lines", "Whether each has its last day [default: true]").of(Kind::Flag),
            SEARCH,
            OFFSET,
            text("limit", "Tiles at most [default: 60]").of(Kind::Integer { min: 1, max: 200 }),
        ],
        errors: &[BAD_PARAMETER, UNREADABLE],
        ..get::<Tiles>(
            PlantOperation::Tiles,
            "/api/v1/tiles",
            "tiles",
            "List the series by name, each with its main value",
        )
    },
    Route {
        access: Access::User,
        errors: &[BAD_PARAMETER, NOT_FOUND, AMBIGUOUS, UNREADABLE],
        ..get::<Tile>(PlantOperation::Tile, "/api/v1/tiles/{tile}", "tile", "Show a tile, by its name or id")
    },
    Route {
        parameters: &[
            text("since", "From this moment on: 7d (ago), 2026-11-29T10:00:00Z, or Unix time [default: 1d]"),
            text("until", "Before this moment [default: now]"),
        ],
        errors: &[BAD_PARAMETER, NOT_FOUND, AMBIGUOUS, UNREADABLE],
        ..get::<TileAlarms>(
            PlantOperation::TileAlarms,
            "/api/v1/tiles/{tile}/alarms",
            "tileAlarms",
            "Show the limits of a series and its times in alarm",
        )
    },
    get::<Vec<RuleConditions>>(
        PlantOperation::Conditions,
        "/api/v1/conditions",
        "ruleConditions",
        "List what each rule looks for",
    ),
    Route {
        parameters: &[SEARCH, OFFSET, LIMIT],
        ..get::<Vec<Caption>>(
            PlantOperation::Captions,
            CAPTIONS,
            "captions",
            "List the names, groups and units of series",
        )
    },
    Route {
        method: "POST",
        access: Access::Operator,
        parameters: &[
            TILE,
            PATTERN,
            TAGS,
            text("name", "What people call the series; {room} stands for a named level or a tag"),
            text("group", "The group of their tiles"),
            text("main", "The field that their tiles show"),
            text("tile_hidden", "Whether their tiles are left out: yes or no"),
            text("field", "The field that the following are about [default: the main one]"),
            text("field_name", "What people call the field"),
            text("unit", "Its unit"),
            text("decimals", "Its digits after the decimal sign: 0 to 9"),
            text("counter", "Whether it is the total of a meter: yes or no"),
        ],
        errors: &[
            BAD_PARAMETER,
            NOT_FOUND,
            (409, "There are too many captions, or several tiles have this name"),
            FLASH,
        ],
        ..get::<CaptionSet>(
            PlantOperation::SetCaption,
            CAPTIONS,
            "setCaption",
            "Give series a name, a group or units; an empty value takes one back",
        )
    },
    Route {
        method: "DELETE",
        access: Access::Operator,
        parameters: &[TILE, PATTERN, TAGS],
        errors: &[BAD_PARAMETER, NOT_FOUND, AMBIGUOUS, FLASH],
        ..get::<CaptionsRemoved>(PlantOperation::RemoveCaption, CAPTIONS, "removeCaption", "Remove a caption")
    },
    Route {
        access: Access::Operator,
        ..get::<Vec<Display>>(
            PlantOperation::Displays,
            "/api/v1/displays",
            "displays",
            "List the wall displays",
        )
    },
    Route {
        method: "POST",
        access: Access::Operator,
        parameters: CHOICE,
        errors: &[
            BAD_PARAMETER,
            NOT_FOUND,
            (409, "The name is taken, or there are too many displays"),
            FLASH,
        ],
        ..get::<DisplayKey>(
            PlantOperation::AddDisplay,
            DISPLAY,
            "addDisplay",
            "Make a wall display, and show its address this once",
        )
    },
    Route {
        method: "PUT",
        access: Access::Operator,
        parameters: CHOICE,
        errors: &[BAD_PARAMETER, NOT_FOUND, AMBIGUOUS, FLASH],
        ..get::<Display>(
            PlantOperation::ChangeDisplay,
            DISPLAY,
            "changeDisplay",
            "Choose other tiles for a wall display, at the same address",
        )
    },
    Route {
        method: "DELETE",
        access: Access::Operator,
        errors: &[BAD_PARAMETER, NOT_FOUND, FLASH],
        ..get::<Display>(
            PlantOperation::RemoveDisplay,
            DISPLAY,
            "removeDisplay",
            "Remove a wall display, and revoke its key",
        )
    },
    Route {
        access: Access::Public,
        errors: &[BAD_PARAMETER, (401, "The key is missing, unknown or revoked"), UNREADABLE],
        ..get::<Wall>(
            PlantOperation::Wall,
            "/api/v1/wall",
            "wall",
            "Show the tiles of the wall display whose key is the bearer token",
        )
    },
];

/// The parameter `tags`. An empty one names none.
///
/// # Errors
/// A message about the parameter.
pub fn tags(call: &Call) -> Result<BTreeMap<String, String>, String> {
    let pairs = call.parameter("tags").filter(|text| !text.is_empty()).map(tag_pairs).transpose();
    Ok(pairs.map_err(|why| format!("tags: {why}"))?.into_iter().flatten().collect_tree())
}

/// The parts of a parameter that stand between commas. `\,` is a comma within one.
#[must_use]
pub fn list(call: &Call, name: &str) -> Vec<String> {
    let escaped = call.parameter(name).unwrap_or_default().replace("\\,", "\0");
    let parts = escaped.split(',').map(|part| part.trim().replace('\0', ","));
    parts.filter(|part| !part.is_empty()).collect()
}

/// Whether a request sets something of a field.
#[must_use]
pub fn is_about_field(call: &Call) -> bool {
    ["field_name", "unit", "decimals", "counter"].iter().any(|name| call.parameter(name).is_some())
}

/// Lays the parameters of a request over a caption. `field` is the key of the field that they are about.
///
/// # Errors
/// A message about the parameter that is wrong.
pub fn change_caption(caption: &mut Caption, call: &Call, field: &str) -> Result<(), String> {
    let is_about_series =
        ["name", "group", "main", "tile_hidden"].iter().any(|name| call.parameter(name).is_some());
    if !is_about_series && !is_about_field(call) {
        return Err("there is nothing to set: give a name, a group or a unit, for example".to_owned());
    }
    change(&mut caption.name, call, "name", parse_name)?;
    change(&mut caption.group, call, "group", parse_name)?;
    change(&mut caption.main, call, "main", parse_field)?;
    change(&mut caption.hidden, call, "tile_hidden", parse_answer)?;
    let field = caption.fields.entry(field.to_owned()).or_default();
    change(&mut field.name, call, "field_name", parse_name)?;
    change(&mut field.unit, call, "unit", parse_unit)?;
    change(&mut field.decimals, call, "decimals", parse_decimals)?;
    change(&mut field.counter, call, "counter", parse_answer)
}

fn change<T>(
    value: &mut Option<T>,
    call: &Call,
    name: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Result<(), String> {
    match call.parameter(name).map(str::trim) {
        None => {}
        Some("") => *value = None,
        Some(text) => *value = Some(parse(text).map_err(|why| format!("{name}: `{}` {why}", excerpt(text)))?),
    }
    Ok(())
}

fn parse_answer(text: &str) -> Result<bool, String> {
    match text {
        "yes" | "true" => Ok(true),
        "no" | "false" => Ok(false),
        _ => Err("is neither yes nor no".to_owned()),
    }
}

fn parse_decimals(text: &str) -> Result<u8, String> {
    let decimals = text.parse().ok().filter(|decimals| *decimals <= DECIMALS_MAX);
    decimals.ok_or_else(|| format!("is no number from 0 to {DECIMALS_MAX}"))
}
