//! Answers the routes about the plant that read: tiles, their alarms, and a query for a tile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyper::header::HeaderMap;

use super::caller::Caller;
use super::error::ApiError;
use super::history::{self, Summarised};
use super::record::{main_field, value_of};
use super::response::{HttpResponse, ok, whole};
use super::rules::span_of;
use super::state::HttpState;
use super::{captions, displays, points};
use crate::core::Core;
use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_base::text::excerpt;
use gatewayd_base::topic;
use gatewayd_documents::{Tile, TileAlarm, Tiles};
use gatewayd_http::Response;
use gatewayd_http::plant::{self, PlantOperation};
use gatewayd_http::routes::Call;
use gatewayd_points::tiles::{self, Alarmed, Entry, Index, Listing, TileFilter, TileState, Wanted, only};
use gatewayd_rules::{ArchiveRule, OpenAlarm};
use gatewayd_series::captions::{DEFAULT_FIELD, field_in_query, field_key};
use gatewayd_series::history::Reach;
use gatewayd_series::{
    Aggregate, Allowed, Argument, CsvCaptions, FieldRef, Format, Function, Origin, Path, Query, State,
};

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
        PlantOperation::Tiles => return list(state, call, caller.allowed.as_ref()).await,
        PlantOperation::Tile => ok(&one(state, call.name(), caller.allowed.as_ref()).await?),
        PlantOperation::TileAlarms => alarms(state, call, caller.allowed.as_ref()).await?,
        PlantOperation::Conditions => ok(&core.gateway().rules().conditions()),
        PlantOperation::Captions => captions::list(core, call, caller),
        PlantOperation::ExportCaptions => captions::export(core, caller),
        PlantOperation::SetCaption | PlantOperation::RemoveCaption | PlantOperation::ReplaceSensor => {
            points::edit(state, call, caller).await?
        }
        PlantOperation::Displays => displays::list(state, caller).await?,
        PlantOperation::AddDisplay => displays::add(state, call, caller).await?,
        PlantOperation::ChangeDisplay => displays::change(state, call, caller).await?,
        PlantOperation::RemoveDisplay => displays::remove(state, call, caller).await?,
        PlantOperation::Wall => return displays::wall(state, headers).await,
    }))
}

async fn list(state: &HttpState, call: &Call, allowed: Option<&Allowed>) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    let topics = call.parameter("topic");
    topics
        .map(topic::parse_typed)
        .transpose()
        .map_err(|why| ApiError::BadRequest(format!("topic: it {why}")))?;
    let wanted_state = call.parameter("state").map(|name| match name {
        "alarm" => TileState::Alarm,
        "unwatched" => TileState::Unwatched,
        _ => TileState::Stale,
    });
    let filter = TileFilter {
        collection: call.parameter("collection"),
        topics,
        tags: plant::tags(call).map_err(ApiError::BadRequest)?,
        group: call.parameter("group"),
        state: wanted_state,
        // A hidden tile can be a problem too, and its advice leads here.
        with_hidden: call.parameter("hidden") == Some("true") || wanted_state == Some(TileState::Unwatched),
        allowed,
    };
    let summaries_may_match = filter.with_hidden
        && filter.collection.is_none_or(|name| core.gateway().captions().summaries().contains(name));
    let index = state.tiles.smallest_index(core, &|_| !summaries_may_match).await?;
    let unwatched = tiles::unwatched_positions(core.gateway().rules(), &index);
    let Listing { page, counts } = Listing::of(
        &index,
        &alarmed(core, &index),
        &unwatched,
        &filter,
        &call.selection(Some(TILES_DEFAULT)),
    );
    let has_lines = call.parameter("lines") != Some("false");
    let wanted: Vec<Wanted> = page.into_iter().map(|entry| Wanted::new(entry, has_lines, allowed)).collect();
    let (now_ms, tiles) = documents(state, &wanted, allowed).await?;
    let line_start_ms = tiles::line_start_ms(now_ms);
    let answer = Tiles { now_ms, line_start_ms, line_step_ms: tiles::LINE_STEP_MS, tiles, ..counts };
    let mut response = whole(Response { total: Some(answer.total), ..ok(&answer) });
    if allowed.is_some() {
        // The filter is left out, since it would tell what the hidden ones are called.
        let hidden = index.entries.iter().filter(|entry| !entry.is_hidden && !entry.is_readable(allowed));
        response.headers_mut().insert("x-hidden-count", hidden.count().into());
    }
    Ok(response)
}

/// An index in which to find a tile. A name may also be that of hidden summaries, and summaries may be made of those.
async fn index_with(
    state: &HttpState,
    id_or_name: &str,
    allowed: Option<&Allowed>,
) -> Result<Arc<Index>, ApiError> {
    let core = state.core();
    let has_tile = |index: &Index| {
        index.with_id(id_or_name).is_some_and(|entry| {
            entry.is_readable(allowed) && history::rule_of(core, &entry.collection).is_none()
        })
    };
    state.tiles.smallest_index(core, &has_tile).await
}

/// The tile of an id or a name, without its line.
async fn one(state: &HttpState, id_or_name: &str, allowed: Option<&Allowed>) -> Result<Tile, ApiError> {
    let index = index_with(state, id_or_name, allowed).await?;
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
    let mut wanted = wanted.to_vec();
    let alarms = attach_alarms(core, &mut wanted);
    let mut recent = state.tiles.recent(core, &wanted).await?;

    // A red tile shows the value that is in alarm, with its line.
    let mut has_changed = false;
    for ((one, recent), alarm) in wanted.iter_mut().zip(&recent).zip(&alarms) {
        let Some((alarm, fields)) = alarm.as_ref().filter(|(alarm, _)| alarm.state == "raised") else {
            continue;
        };
        if let Some(field) = tiles::field_in_alarm(one, recent, fields, &alarm.limits) {
            one.field = Some(field);
            has_changed = true;
        }
    }
    if has_changed {
        recent = state.tiles.recent(core, &wanted).await?;
    }

    let now_ms = core.now().wall.0.cast_signed();
    let all = wanted.iter().zip(recent).zip(alarms.into_iter().map(|alarm| Some(alarm?.0)));
    let gateway = core.gateway();
    let documents = all.map(|((one, recent), alarm)| {
        let tile = tiles::tile(one, &recent, alarm, allowed, now_ms);
        tiles::with_watchers(tile, gateway.rules(), &one.entry, &recent)
    });
    Ok((now_ms, documents.collect()))
}

pub(super) fn alarmed(core: &Core, index: &Index) -> Alarmed {
    let mut alarmed = Alarmed::new();
    for alarm in core.gateway().rules().alarms_by_series() {
        let fields = alarm.fields();
        let positions = index.positions(alarm.collection, &alarm.origin).into_iter();
        for at in positions.filter(|at| index.entries[*at].is_concerned(&fields)) {
            *alarmed.entry(at).or_default() |= alarm.is_raised;
        }
    }
    alarmed
}

/// Returns the alarm of each series with its fields, and notes it in `wanted`. Values that are read afterwards are
/// then no older than the alarm's beginning or end.
pub(super) fn attach_alarms(core: &Core, wanted: &mut [Wanted]) -> Vec<Option<(TileAlarm, Vec<String>)>> {
    let alarms = gravest_with_fields(core, wanted);
    for (one, alarm) in wanted.iter_mut().zip(&alarms) {
        one.alarm_since_ms = alarm.as_ref().map(|(alarm, _)| alarm.since_ms);
    }
    alarms
}

/// The alarm of each series: a raised one before silence, and of those one that nobody has acknowledged.
fn gravest_with_fields(core: &Core, wanted: &[Wanted]) -> Vec<Option<(TileAlarm, Vec<String>)>> {
    let gateway = core.gateway();
    let all = gateway.rules().alarms_by_series();
    let mut open: BTreeMap<(&str, &Origin), Vec<&OpenAlarm<'_>>> =
        wanted.iter().flat_map(|one| one.entry.places()).map(|place| (place, Vec::new())).collect_tree();
    for alarm in &all {
        open.entry((alarm.collection, &*alarm.origin)).and_modify(|alarms| alarms.push(alarm));
    }
    let gravest = |one: &Wanted| {
        let of_series = one.entry.places().flat_map(|place| &open[&place]);
        let alarms: Vec<_> = of_series.filter(|alarm| one.entry.is_concerned(&alarm.fields())).collect();
        let documents = alarms.iter().map(|alarm| (alarm, alarm.document()));
        let (alarm, document) = documents
            .min_by_key(|(alarm, document)| (!alarm.is_raised, document.acknowledged_by.is_some()))?;
        Some((TileAlarm { open: alarms.len(), ..document }, alarm.fields()))
    };
    wanted.iter().map(gravest).collect()
}

async fn alarms(state: &HttpState, call: &Call, allowed: Option<&Allowed>) -> Result<Response, ApiError> {
    let core = state.core();
    let span = span_of(core, call, ["since", "until"])?;
    let index = index_with(state, call.name(), allowed).await?;
    let entry = only(index.find(call.name(), allowed), call.name())?;
    // Summaries show the limits and alarms of their readings, unless a rule watches the summaries themselves.
    let is_watched = |collection: &str| {
        core.gateway()
            .rules()
            .conditions()
            .iter()
            .any(|rule| rule.collection == collection && rule.kind == "alarm")
    };
    let entry = history::source_of(core, &index, &entry, allowed)
        .filter(|_| !is_watched(&entry.collection))
        .unwrap_or(entry);
    let sensors = entry.sensors(entry.main().unwrap_or_default(), allowed);
    let mut origins: Vec<&Origin> = Vec::new();
    for origin in sensors.iter().map(|sensor| &sensor.origin).chain(entry.awaited_data.as_deref()) {
        // A sensor may have served twice, and the present one must come last.
        origins.retain(|known| *known != origin);
        origins.push(origin);
    }
    let gateway = core.gateway();
    Ok(ok(&gateway.rules().alarms_of(gateway.broker(), &entry.collection, &origins, &span)))
}

/// Narrows a query to the series of its parameter `tile`, and returns what it reads beyond their stored values.
pub(super) async fn narrow_query(
    state: &HttpState,
    call: &Call,
    query: &mut Query,
) -> Result<Reach, ApiError> {
    let core = state.core();
    let rule = history::rule_of(core, &query.collection);
    let wants_means = call.parameter("means") == Some("true");
    if wants_means && !query.terms().any(|one| matches!(one.function, Function::Min | Function::Max)) {
        return Err(ApiError::bad_request("means has no effect without the aggregate min or max"));
    }
    if wants_means && rule.is_none() {
        return Err(ApiError::bad_request("means is for a collection in which a rule keeps its summaries"));
    }
    let stored = if !wants_means && rule.as_ref().is_some_and(ArchiveRule::has_default_fields) {
        Reach::Summaries
    } else {
        Reach::Stored
    };
    let Some(tile) = call.parameter("tile") else { return Ok(stored) };
    let index = index_with(state, tile, query.allowed.as_ref()).await?;
    let found = index.find(tile, query.allowed.as_ref());
    let within = |collection: &str| -> Vec<&Arc<Entry>> {
        found.iter().copied().filter(|entry| *entry.collection == *collection).collect()
    };

    // In a collection of summaries, a name also stands for the summaries of that tile.
    let by_source = rule.as_ref().filter(|_| within(&query.collection).is_empty());
    let entry = only(within(by_source.map_or(&query.collection, ArchiveRule::source_collection)), tile)?;
    let origins: BTreeSet<Origin> = match by_source {
        Some(rule) => history::summaries_of(rule, &entry).collect_tree(),
        None => entry
            .sensors(entry.main().unwrap_or_default(), None)
            .into_iter()
            .map(|sensor| sensor.origin)
            .collect_tree(),
    };
    query.origins = Some(origins);
    if let Some(path) = entry.point.as_ref().and_then(|key| Path::parse(&field_in_query(key))) {
        for aggregate in &mut query.aggregates {
            aggregate.change_terms(&mut |term| {
                term.field.get_or_insert_with(|| FieldRef::of_path(path.clone()));
            });
        }
    }
    let main = implied_field(state, &entry, query).await?;
    for aggregate in &mut query.aggregates {
        let is_calculation = aggregate.function == Function::Calculation;
        let mut outcome = Ok(());
        aggregate.change_terms(&mut |term| {
            // A plain aggregate gets a column for each field, but a calculation has only one.
            if is_calculation && term.field.is_none() && term.function != Function::Count {
                term.field.clone_from(&main);
            }
            if outcome.is_ok() {
                outcome = replace_word(term, &entry, main.as_ref());
            }
        });
        outcome?;
    }
    Ok(if rule.is_some() {
        stored
    } else {
        Reach::Point(history::of_tile(core, entry, query.allowed.clone()))
    })
}

/// The tile's main field, if a calculation or a state names no field and the tile has no `value`.
async fn implied_field(
    state: &HttpState,
    entry: &Arc<Entry>,
    query: &Query,
) -> Result<Option<FieldRef>, ApiError> {
    let needs_field = |aggregate: &Aggregate| {
        (aggregate.function == Function::Calculation || aggregate.state().is_some())
            && aggregate.terms().iter().any(|term| term.field.is_none())
    };
    if !query.aggregates.iter().any(needs_field) {
        return Ok(None);
    }

    let (core, allowed) = (state.core(), query.allowed.as_ref());
    let wanted = [Wanted::new(Arc::clone(entry), false, allowed)];
    let recent = state.tiles.recent(core, &wanted).await?;
    let tile = tiles::tile(&wanted[0], &recent[0], None, allowed, core.now().wall.0.cast_signed());
    let main = main_field(entry, &tile).map(field_key);
    let main = main.filter(|key| key != DEFAULT_FIELD && value_of(&tile, DEFAULT_FIELD).is_none());
    Ok(main.and_then(|key| Path::parse(&field_in_query(&key))).map(FieldRef::of_path))
}

/// Makes `time_in` or `starts` ask for the value that its argument is the declared word of.
fn replace_word(term: &mut Aggregate, entry: &Entry, main: Option<&FieldRef>) -> Result<(), ApiError> {
    let Some(asked) = term.state().cloned() else { return Ok(()) };
    let field = term.field.as_ref().or(main).cloned();
    let words = entry
        .caption
        .field(&field.as_ref().map_or_else(|| DEFAULT_FIELD.to_owned(), FieldRef::to_string))
        .states;
    if words.keys().any(|value| State::of_text(value) == asked) {
        return Ok(());
    }

    let mut values = words.iter().filter(|(_, word)| State::of_text(word) == asked);
    match (values.next(), values.next()) {
        (Some((value, _)), None) => {
            term.argument = Argument::State(State::of_text(value));
            term.field = field;
            Ok(())
        }
        (Some((one, word)), Some((other, _))) => Err(ApiError::BadRequest(format!(
            "agg: `{}` is the word of several values, such as {one} and {other}; ask for each value",
            excerpt(word)
        ))),
        (None, _) => Ok(()),
    }
}

/// The names and units of a query's series, if its CSV is to have them.
pub(super) async fn csv_captions(
    state: &HttpState,
    call: &Call,
    query: &Query,
    format: Format,
) -> Result<Option<CsvCaptions>, ApiError> {
    if call.parameter("captions") != Some("true") {
        return Ok(None);
    }
    if !matches!(format, Format::Csv(_)) {
        return Err(ApiError::bad_request("captions wants format=csv"));
    }
    let index = state.tiles.index(state.core()).await?;
    let summarised = Summarised::new(state.core(), &index, &query.collection);
    let is_selected = |entry: &&Arc<Entry>| {
        // A row has all fields of its series, and so bears the name of a point only if that was asked for.
        (entry.point.is_none()
            || call.parameter("tile").is_some_and(|tile| tile == entry.id || tile == entry.title))
            && *entry.collection == *query.collection
            && entry.succession(None).any(|one| query.takes(&one.origin))
    };
    let mut selected: Vec<_> = index.entries.iter().filter(is_selected).collect();
    selected.compact_sort_by_key(|entry| entry.point.is_some());
    let wanted: Vec<Wanted> =
        selected.into_iter().map(|entry| Wanted::new(Arc::clone(entry), false, None)).collect();
    let recent = state.tiles.recent(state.core(), &wanted[..wanted.len().min(SENT_UNITS_SERIES_MAX)]).await?;
    let mut series = BTreeMap::new();
    for (at, Wanted { entry, .. }) in wanted.iter().enumerate() {
        for one in entry.succession(None).filter(|one| query.takes(&one.origin)) {
            let recent = recent.get(at).filter(|_| entry.is_readable(query.allowed.as_ref()));
            let caption = recent
                .map_or_else(|| (*one.caption).clone(), |recent| tiles::caption_with_sent_units(one, recent));
            let source =
                summarised.as_ref().and_then(|all| all.source(state.core(), one, query.allowed.as_ref()));
            let named = match source.filter(|_| !one.caption.has_own_name()) {
                Some(source) if source.caption.name.is_some() => {
                    (source.title.clone(), (*source.caption).clone())
                }
                _ => (one.title.clone(), caption),
            };
            series.insert(one.origin.clone(), named);
        }
    }
    Ok(Some(CsvCaptions::new(query, series, summarised.is_some())))
}
