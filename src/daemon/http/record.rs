//! Answers the route of the monthly record: gathers a point's daily values, alarms, sensors and offsets.

use std::ops::Range;
use std::sync::Arc;

use super::caller::Caller;
use super::error::ApiError;
use super::history;
use super::response::ok;
use super::state::HttpState;
use super::tile_cache::TileCache;
use crate::core::Core;
use crate::stores::running_query::JobOwner;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::excerpt;
use gatewayd_documents::{
    AlarmSpan, MonthlyRecord, RecordEvent, RecordGap, RuleConditions, Tile, TileAlarms, TileValue,
};
use gatewayd_http::Response;
use gatewayd_http::record::RecordRequest;
use gatewayd_http::routes::Call;
use gatewayd_http::usage::{DailyQuery, Usage, month_total, unused_words_note};
use gatewayd_points::tiles::{Entry, Index, Wanted, only};
use gatewayd_rules::DeclaredMeters;
use gatewayd_series::captions::{PointKind, field_in_query, field_key};
use gatewayd_series::history::{DailyFigures, History, time_in_service};
use gatewayd_series::{
    Alignment, Allowed, Condition, FieldRef, Format, MeteredSource, State, record_csv, record_time,
};

pub(super) async fn answer(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let allowed = caller.allowed.as_ref();
    let request = RecordRequest::parse(core.now(), call).map_err(ApiError::BadRequest)?;
    let _permit = state.request_limits.acquire_job(caller).await?;

    let index = state.tiles.index(core).await?;
    let asked = only(index.find(call.name(), allowed), call.name())?;
    let entry = match history::source_of(core, &index, &asked, allowed) {
        Some(source) => source,
        None if history::rule_of(core, &asked.collection).is_none() => Arc::clone(&asked),
        None => {
            return Err(ApiError::bad_request(
                "this tile shows summaries; ask for the tile of their readings",
            ));
        }
    };
    let reader = RecordReader { core, tiles: &state.tiles, index: &index, request: &request, allowed };
    let tile = reader.tile(asked, &entry).await?;
    let field = call.parameter("field").or_else(|| main_field(&entry, &tile));
    let field =
        field_key(field.ok_or_else(|| ApiError::bad_request("the tile has no main value; name a field"))?);
    let record = reader.read(&entry, &tile, &field).await?;

    // A misspelt field or a free text must not pass for a month without readings.
    let is_recordable = match value_of(&tile, &field) {
        Some(value) => is_recordable(value),
        None => call.parameter("field").is_none(),
    };
    if !is_recordable && !record.total.has_values() {
        return Err(no_numbers(&field, &tile));
    }

    Ok(match request.format {
        Format::Csv(dialect) => {
            Response::of(200, request.format.media_type(), record_csv(&record, &request.zone, dialect))
        }
        _ => ok(&record),
    })
}

pub(super) fn main_field<'t>(entry: &'t Entry, tile: &'t Tile) -> Option<&'t str> {
    // Summaries have no mean of a state that is a boolean or a text.
    let is_archived_state =
        |key: &&str| *tile.collection != *entry.collection && entry.caption.kind(key) == PointKind::State;
    let main = entry.main().or_else(|| tile.main.as_ref().map(|main| &*main.field));
    main.or_else(|| entry.caption.field_keys().find(is_archived_state))
}

/// The last value of the field with this key.
pub(super) fn value_of<'t>(tile: &'t Tile, field: &str) -> Option<&'t TileValue> {
    tile.fields.iter().find(|value| field_key(&value.field) == field)
}

pub(super) fn is_recordable(value: &TileValue) -> bool {
    value.value.is_number() || PointKind::of_name(&value.kind) != PointKind::Gauge
}

/// Reads the records of one request, as far as its caller may read them.
pub(super) struct RecordReader<'r> {
    pub core: &'r Core,
    pub tiles: &'r TileCache,
    pub index: &'r Index,
    pub request: &'r RecordRequest,
    pub allowed: Option<&'r Allowed>,
}

impl RecordReader<'_> {
    /// Without its alarm, a tile has its usual main value and not the one in alarm.
    ///
    /// If `shown` has the summaries of `entry`, the tile has the fields that the readings had.
    pub async fn tile(&self, shown: Arc<Entry>, entry: &Entry) -> Result<Tile, ApiError> {
        let wanted = [Wanted::new(Arc::clone(&shown), false, self.allowed)];
        let recent = self.tiles.recent(self.core, &wanted).await?;
        let now_ms = self.core.now().wall.0.cast_signed();
        let tile_of =
            |wanted: &Wanted| gatewayd_points::tiles::tile(wanted, &recent[0], None, self.allowed, now_ms);
        let own = tile_of(&wanted[0]);
        let Some(rule) = history::rule_of(self.core, &shown.collection) else { return Ok(own) };

        // The captions of the readings decide what is a counter.
        let mut captioned = Entry::clone(&shown);
        captioned.caption.clone_from(&entry.caption);
        let mut tile = tile_of(&Wanted::new(Arc::new(captioned), false, self.allowed));
        tile.fields.retain_mut(|value| {
            let name = field_key(&value.field);
            let Some(key) = rule.averaged_field(&name, &|other| value_of(&own, other).is_some()) else {
                return false;
            };
            value.field = field_in_query(&key);
            value.unit = value.unit.take().or_else(|| value_of(&own, &name)?.unit.clone());
            true
        });
        let points = entry.caption.point_keys();
        tile.main =
            tile.fields.iter().min_by_key(|value| points.contains(&*field_key(&value.field))).cloned();
        Ok(tile)
    }

    /// The record of the field with this key. `tile` is that of `entry`, or of its summaries.
    pub async fn read(
        &self,
        entry: &Arc<Entry>,
        tile: &Tile,
        field: &str,
    ) -> Result<MonthlyRecord, ApiError> {
        let RecordRequest { month, span, zone, zone_name, pause_max_ms, .. } = self.request.clone();
        let path =
            gatewayd_series::Path::parse(&field_in_query(field)).ok_or_else(|| no_numbers(field, tile))?;
        let field_ref = FieldRef::of_path(path);
        let history_of = history::of_tile(self.core, Arc::clone(entry), self.allowed.cloned());
        let history = history_of(&field_ref);

        let events = events(entry, &history, &span);
        let other_fields = self.other_fields(entry, &history, field).await?;
        let TileAlarms { limits, spans: alarms, known_since_ms } =
            alarms(self.core, &history, field, &other_fields, &span);

        // A tile of summaries has no declarations of its own, so those of the readings come first.
        let (mut caption, value) = (entry.caption.field(field), value_of(tile, field));
        caption.unit = caption.unit.or_else(|| value?.unit.clone());
        let kind = match PointKind::declared(&caption) {
            Some(declared @ (PointKind::Counter | PointKind::State)) => declared,
            _ => value.map(|value| PointKind::of_name(&value.kind)).unwrap_or_default(),
        };
        // A state that is a number has a minimum, a mean and a maximum too.
        let is_number = value.map_or_else(
            || caption.states.keys().any(|value| matches!(State::of_text(value), State::Number(_))),
            |value| value.value.is_number(),
        );
        let read_as = if kind == PointKind::State && !is_number { kind } else { PointKind::Gauge };
        let last_truth = value.and_then(|value| value.value.as_bool()).map(State::Truth);
        let words = caption.states;

        let meters = DeclaredMeters::new(self.core.gateway().rules());
        let read = self.core.series().compute(JobOwner::Client, move |source| {
            let mut figures = DailyFigures::read(&history, read_as, &span, &zone, pause_max_ms, source)?;
            figures.states.extend(last_truth);
            let Some(usage) = Usage::of(kind, &words, &figures.states) else {
                return Ok((figures, Vec::new()));
            };
            let calendar = Alignment { offset_ms: 0, zone: Some(zone) };
            let daily = DailyQuery { history_of, field: field_ref, span, calendar };
            let notices = usage.add_to(&mut figures.days, daily, &mut MeteredSource::new(source, meters))?;
            Ok((figures, notices))
        });
        let (DailyFigures { days, mut gaps, .. }, notices) = read.await?;
        for gap in &mut gaps {
            mention_other_field(gap, &other_fields);
        }

        let show_time = |time_ms| record_time(time_ms, &self.request.zone).unwrap_or_default();
        let total = month_total(&month, &days);
        let mut notes: Vec<String> = notices.iter().map(|notice| notice.describe(&show_time)).collect();
        // A state that the archive lacks has no time either, and its own note.
        if notes.is_empty() {
            notes.extend(unused_words_note(&total, &entry.caption.field(field).states));
        }
        Ok(MonthlyRecord {
            name: name_of(self.index, entry, field),
            group: entry.caption.point_group(field).map(str::to_owned),
            field: field.to_owned(),
            kind: kind.name().to_owned(),
            unit: caption.unit,
            decimals: caption.decimals,
            zone: zone_name,
            created_ms: self.core.now().wall.0.cast_signed(),
            total,
            notes,
            alarms_known_since_ms: known_since_ms,
            month,
            limits,
            days,
            pause_max_ms,
            gaps,
            alarms,
            events,
        })
    }

    async fn other_fields(
        &self,
        entry: &Entry,
        history: &History,
        field: &str,
    ) -> Result<Vec<OtherField>, ApiError> {
        let mut others = Vec::new();
        for (sensor, _) in history.sensors.iter().filter(|(sensor, _)| sensor.until_ms.is_some()) {
            let Some(earlier) = entry.earlier.iter().find(|one| one.origin == sensor.origin) else {
                continue;
            };
            let wanted = Wanted::new(Arc::new(earlier.clone()), false, None);
            let sent = self.tiles.recent(self.core, &[wanted]).await?[0].sent_fields();
            let main = sent.first().filter(|_| sent.iter().all(|one| one.key != field));
            let aliases = entry.aliases(field, &sensor.origin);
            let is_continued = sent.iter().any(|one| aliases.contains(&one.key));
            others.extend(main.map(|main| OtherField {
                key: main.key.clone(),
                is_continued,
                in_service: time_in_service(sensor),
            }));
        }
        Ok(others)
    }
}

/// `field` may be another probe of the device than the one whose tile was asked for.
fn name_of(index: &Index, entry: &Entry, field: &str) -> String {
    let device = index.of_topic(&entry.origin.topic).iter().find(|one| one.place() == entry.place());
    entry.caption.field(field).point.unwrap_or_else(|| device.map_or(&entry.title, |one| &one.title).clone())
}

/// The main field of an earlier sensor that lacks the record's field, as one of another make may.
struct OtherField {
    key: String,
    /// The record has the values of that sensor, since its field stands for one of them.
    is_continued: bool,
    in_service: Range<i64>,
}

fn mention_other_field(gap: &mut RecordGap, others: &[OtherField]) {
    let overlaps =
        |one: &&OtherField| one.in_service.start < gap.until_ms && gap.since_ms < one.in_service.end;
    if let Some(OtherField { key, .. }) = others.iter().filter(|one| !one.is_continued).find(overlaps) {
        gap.text = format!("{}; an earlier sensor sent the field {key}, which has its own record", gap.text);
    }
}

/// Whether an alarm may be about a field. Silence is about all, and so is a rule that is gone.
fn concerns(alarm: &AlarmSpan, field: &str, rules: &[RuleConditions]) -> bool {
    if let Some(own) = &alarm.field {
        return field_key(own) == field;
    }
    let rule = rules.iter().find(|rule| rule.rule == alarm.rule && alarm.state == "raised");
    let raise = rule.and_then(|rule| Condition::parse(rule.raise.as_ref()?).ok());
    raise.is_none_or(|raise| raise.field_refs().iter().any(|named| field_key(&named.to_string()) == field))
}

fn no_numbers(field: &str, tile: &Tile) -> ApiError {
    let number = tile.fields.iter().find(|value| value.value.is_number());
    let example = number.map(|value| format!(", such as {}", value.field)).unwrap_or_default();
    ApiError::BadRequest(format!(
        "`{}` has no numbers; a record needs a numeric field{example}, or a state whose values have words (caption set --states)",
        excerpt(field)
    ))
}

/// The alarms that each sensor had while it measured the point, and the limits of the present one.
fn alarms(
    core: &Core,
    history: &History,
    field: &str,
    others: &[OtherField],
    month: &Range<i64>,
) -> TileAlarms {
    let gateway = core.gateway();
    let rules = gateway.rules().conditions();
    let hidden_until_ms =
        history.hidden.iter().filter(|times| times.start < month.end).map(|times| times.end).max();
    let mut all = TileAlarms { limits: Vec::new(), spans: Vec::new(), known_since_ms: hidden_until_ms };
    for (sensor, _) in &history.sensors {
        let in_service = time_in_service(sensor);
        let span = month.start.max(in_service.start)..month.end.min(in_service.end);
        let own = gateway.rules().alarms_of(gateway.broker(), &history.collection, &[&sensor.origin], &span);
        all.limits = own.limits;
        if !span.is_empty() {
            // A sensor of another make had its alarms under another field name.
            let is_other = others.iter().any(|other| other.in_service == in_service);
            all.spans
                .extend(own.spans.into_iter().filter(|alarm| is_other || concerns(alarm, field, &rules)));
            all.known_since_ms = all.known_since_ms.max(own.known_since_ms);
        }
    }

    all.limits.retain(|limit| field_key(&limit.field) == field);
    all.spans.compact_sort_by_key(|alarm| alarm.since_ms);
    all.known_since_ms.take_if(|since_ms| *since_ms <= month.start);
    all
}

/// The sensors and offsets that were in effect at some time of the month.
fn events(entry: &Entry, history: &History, month: &Range<i64>) -> Vec<RecordEvent> {
    let mut events = Vec::new();
    for (sensor, _) in &history.sensors {
        let in_service = time_in_service(sensor);
        let span = month.start.max(in_service.start)..month.end.min(in_service.end);
        if span.is_empty() {
            continue;
        }
        let replaced = entry.caption.replaced().iter().find(|old| Some(old.until_ms) == sensor.since_ms);
        let mut text = format!("Sensor {}", sensor.origin.topic);
        text.extend(sensor.origin.tags.iter().map(|(name, value)| format!(", {name}={value}")));
        let by = replaced.and_then(|old| old.by.clone());
        events.push(RecordEvent { time_ms: sensor.since_ms, kind: "sensor".to_owned(), text, by });

        let first = sensor.offsets.partition_point(|one| one.since_ms <= span.start).saturating_sub(1);
        events.extend(sensor.offsets[first..].iter().filter(|one| one.since_ms < span.end).map(|one| {
            RecordEvent {
                time_ms: Some(one.since_ms),
                kind: "calibration".to_owned(),
                text: format!("Calibration offset {:+}", one.offset),
                by: None,
            }
        }));
    }
    events
}
