//! Answers the routes about the plant that read: tiles, their alarms, and a query for a tile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyper::header::HeaderMap;

use super::caller::Caller;
use super::error::ApiError;
use super::response::{HttpResponse, ok, whole};
use super::rules::span_of;
use super::state::HttpState;
use super::{captions, displays};
use crate::core::Core;
use gatewayd_base::sort::CollectTree;
use gatewayd_base::text::excerpt;
use gatewayd_base::topic;
use gatewayd_documents::{Tile, TileAlarm, Tiles};
use gatewayd_http::Response;
use gatewayd_http::plant::{self, PlantOperation};
use gatewayd_http::routes::Call;
use gatewayd_http::tiles::{self, Alarmed, Entry, Index, Listing, TileFilter, TileState, Wanted};
use gatewayd_rules::OpenAlarm;
use gatewayd_series::{Allowed, CsvCaptions, Format, Origin, Query};

const TILES_DEFAULT: usize = 60;
/// A CSV of up to so many series has the units that their devices have sent.
const SENT_UNITS_SERIES_MAX: usize = 200;

pub(super) async fn answer(
    state: &HttpState,
    operation: PlantOperation,
    call: &Call,
    caller: &Caller,
    headers: &HeaderMap,
) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    Ok(whole(match operation {
        PlantOperation::Tiles => list(state, call, caller.allowed.as_ref()).await?,
        PlantOperation::Tile => ok(&one(state, call.name(), caller.allowed.as_ref()).await?),
        PlantOperation::TileAlarms => alarms(state, call, caller.allowed.as_ref()).await?,
        PlantOperation::Conditions => ok(&core.gateway().rules().conditions()),
        PlantOperation::Captions => captions::list(core, call, caller),
        PlantOperation::SetCaption => captions::set(state, call, caller).await?,
        PlantOperation::RemoveCaption => captions::remove(state, call, caller).await?,
        PlantOperation::Displays => displays::list(state, caller).await?,
        PlantOperation::AddDisplay => displays::add(state, call, caller).await?,
        PlantOperation::ChangeDisplay => displays::change(state, call, caller).await?,
        PlantOperation::RemoveDisplay => displays::remove(state, call, caller).await?,
        PlantOperation::Wall => return displays::wall(state, headers).await,
    }))
}

async fn list(state: &HttpState, call: &Call, allowed: Option<&Allowed>) -> Result<Response, ApiError> {
    let core = state.core();
    let topics = call.parameter("topic");
    topics
        .map(topic::parse_typed)
        .transpose()
        .map_err(|why| ApiError::BadRequest(format!("topic: it {why}")))?;
    let filter = TileFilter {
        collection: call.parameter("collection"),
        topics,
        tags: plant::tags(call).map_err(ApiError::BadRequest)?,
        group: call.parameter("group"),
        state: call
            .parameter("state")
            .map(|name| if name == "alarm" { TileState::Alarm } else { TileState::Stale }),
        with_hidden: call.parameter("hidden") == Some("true"),
        allowed,
    };
    let index = state.tiles.index(core).await?;
    let Listing { page, counts } =
        Listing::of(&index, &alarmed(core, &index), &filter, &call.selection(Some(TILES_DEFAULT)));
    let has_lines = call.parameter("lines") != Some("false");
    let wanted: Vec<Wanted> = page.into_iter().map(|entry| Wanted::new(entry, has_lines, allowed)).collect();
    let (now_ms, tiles) = documents(state, &wanted, allowed).await?;
    let line_start_ms = tiles::line_start_ms(now_ms);
    let answer = Tiles { now_ms, line_start_ms, line_step_ms: tiles::LINE_STEP_MS, tiles, ..counts };
    Ok(Response { total: Some(answer.total), ..ok(&answer) })
}

/// The tile of an id or a name, without its line.
async fn one(state: &HttpState, id_or_name: &str, allowed: Option<&Allowed>) -> Result<Tile, ApiError> {
    let index = state.tiles.index(state.core()).await?;
    let wanted = Wanted::new(only(index.find(id_or_name, allowed), id_or_name)?, false, allowed);
    let (_, mut tiles) = documents(state, &[wanted], allowed).await?;
    Ok(tiles.pop().expect("each wanted series has a tile"))
}

/// The present time, and the tiles at that time.
pub(super) async fn documents(
    state: &HttpState,
    wanted: &[Wanted],
    allowed: Option<&Allowed>,
) -> Result<(i64, Vec<Tile>), ApiError> {
    let core = state.core();
    let recent = state.tiles.recent(core, wanted).await?;
    let now_ms = core.now().wall.0.cast_signed();
    let all = wanted.iter().zip(recent).zip(gravest_alarms(core, wanted));
    Ok((
        now_ms,
        all.map(|((one, recent), alarm)| tiles::tile(one, &recent, alarm, allowed, now_ms)).collect(),
    ))
}

/// The one tile among those that were found. A hidden one counts only if there is no other.
pub(super) fn only(mut found: Vec<&Arc<Entry>>, id_or_name: &str) -> Result<Arc<Entry>, ApiError> {
    if found.iter().any(|entry| !entry.is_hidden) {
        found.retain(|entry| !entry.is_hidden);
    }
    let name = excerpt(id_or_name);
    match found[..] {
        [one] => Ok(Arc::clone(one)),
        [] => Err(ApiError::NotFound(format!(
            "no tile has the name or id `{name}`; gatewayd tile ls lists them"
        ))),
        [first, second, ..] => Err(ApiError::Conflict(format!(
            "several tiles have the name `{name}`: give an id, such as {} or {}",
            first.id, second.id
        ))),
    }
}

pub(super) fn alarmed(core: &Core, index: &Index) -> Alarmed {
    let mut alarmed = Alarmed::new();
    for alarm in core.gateway().rules().alarms_by_series() {
        if let Some(at) = index.position(alarm.collection, alarm.origin) {
            *alarmed.entry(at).or_default() |= alarm.is_raised;
        }
    }
    alarmed
}

/// The alarm of each series: a raised one before silence, and of those one that nobody has acknowledged.
pub(super) fn gravest_alarms(core: &Core, wanted: &[Wanted]) -> Vec<Option<TileAlarm>> {
    let gateway = core.gateway();
    let mut open: BTreeMap<(&str, &Origin), Vec<OpenAlarm<'_>>> =
        wanted.iter().flat_map(|one| one.entry.places()).map(|place| (place, Vec::new())).collect_tree();
    for alarm in gateway.rules().alarms_by_series() {
        open.entry((alarm.collection, alarm.origin)).and_modify(|alarms| alarms.push(alarm));
    }
    let gravest = |one: &Wanted| {
        let alarms: Vec<OpenAlarm<'_>> = one.entry.places().flat_map(|place| open[&place].clone()).collect();
        let documents = alarms.iter().map(|alarm| (alarm.is_raised, alarm.document()));
        let (_, alarm) =
            documents.min_by_key(|(is_raised, alarm)| (!is_raised, alarm.acknowledged_by.is_some()))?;
        Some(TileAlarm { open: alarms.len(), ..alarm })
    };
    wanted.iter().map(gravest).collect()
}

async fn alarms(state: &HttpState, call: &Call, allowed: Option<&Allowed>) -> Result<Response, ApiError> {
    let core = state.core();
    let span = span_of(core, call, ["since", "until"])?;
    let entry = only(state.tiles.index(core).await?.find(call.name(), allowed), call.name())?;
    let origins: Vec<&Origin> =
        entry.succession(allowed).flat_map(Entry::places).map(|(_, origin)| origin).collect();
    let gateway = core.gateway();
    Ok(ok(&gateway.rules().alarms_of(gateway.broker(), &entry.collection, &origins, &span)))
}

/// Narrows a query to the series of its parameter `tile`, and returns the captions if its CSV is to have them.
pub(super) async fn complete_query(
    state: &HttpState,
    call: &Call,
    query: &mut Query,
    format: Format,
) -> Result<Option<CsvCaptions>, ApiError> {
    let has_captions = call.parameter("captions") == Some("true");
    if has_captions && !matches!(format, Format::Csv(_)) {
        return Err(ApiError::bad_request("captions wants format=csv"));
    }
    if !has_captions && call.parameter("tile").is_none() {
        return Ok(None);
    }
    let index = state.tiles.index(state.core()).await?;
    if let Some(tile) = call.parameter("tile") {
        let mut found = index.find(tile, query.allowed.as_ref());
        found.retain(|entry| entry.collection == query.collection);
        let origins: BTreeSet<Origin> =
            only(found, tile)?.succession(None).map(|one| one.origin.clone()).collect_tree();
        query.origins = Some(origins);
    }
    if !has_captions {
        return Ok(None);
    }
    let is_selected = |entry: &&Arc<Entry>| {
        entry.collection == query.collection && entry.succession(None).any(|one| query.takes(&one.origin))
    };
    let selected = index.entries.iter().filter(is_selected);
    let wanted: Vec<Wanted> = selected.map(|entry| Wanted::new(Arc::clone(entry), false, None)).collect();
    let recent = state.tiles.recent(state.core(), &wanted[..wanted.len().min(SENT_UNITS_SERIES_MAX)]).await?;
    let mut series = BTreeMap::new();
    for (at, Wanted { entry, .. }) in wanted.iter().enumerate() {
        for one in entry.succession(None).filter(|one| query.takes(&one.origin)) {
            let recent = recent.get(at).filter(|_| entry.is_readable(query.allowed.as_ref()));
            let caption = recent
                .map_or_else(|| one.caption.clone(), |recent| tiles::caption_with_sent_units(one, recent));
            series.insert(one.origin.clone(), (one.title.clone(), caption));
        }
    }
    Ok(Some(CsvCaptions::new(query, series)))
}
