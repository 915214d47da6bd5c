//! Answers the route that records the replacement of a sensor, or of a meter within its series.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::caller::Caller;
use super::captions::{keep, values_of};
use super::error::ApiError;
use super::state::HttpState;
use super::tiles::only;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::calendar;
use gatewayd_documents::{Caption, FieldCaption, MeterChange, PointLimits, ReplacedSensor};
use gatewayd_http::Response;
use gatewayd_http::routes::Call;
use gatewayd_http::tiles::{Entry, Index};
use gatewayd_rules::DeclaredMeters;
use gatewayd_series::captions::{Captions, SeriesCaption, field_key};
use gatewayd_series::{Allowed, Origin};

pub(super) async fn replace(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let allowed = caller.allowed.as_ref();
    // The new sensor may have sent its first reading a moment ago.
    state.tiles.forget_index().await;
    let index = state.tiles.index(core).await?;
    // The new sensor may have the name already, and the old one's id then leads to the new one's tile.
    let with_id = index
        .series()
        .iter()
        .find(|one| one.id == call.name() && !one.caption.is_retired && one.is_readable(allowed));
    let old = with_id.cloned().map_or_else(|| only(index.find(call.name(), allowed), call.name()), Ok)?;
    let [same_series, undo] = ["same_series", "undo"].map(|flag| call.parameter(flag) == Some("true"));
    let with = match (call.parameter("with"), same_series, undo) {
        (Some(with), false, false) => with,
        (None, true, _) => return change_meter(state, call, caller, &old, undo).await,
        (_, false, true) => return Err(ApiError::bad_request("undo goes only with same_series")),
        _ => {
            return Err(ApiError::bad_request(
                "give either with, for a sensor with another topic, or same_series, for a new meter on the same one",
            ));
        }
    };
    let new = new_sensor(&index, &old, with, allowed)?;
    let tiles = values_of(state, std::slice::from_ref(&new)).await?;

    // Nothing is awaited from here until the change is made, so no other request comes between.
    let captions = Arc::clone(core.gateway().captions().in_force());
    let (before, spare) = (captions.of(&old.origin), captions.of(&new.origin));
    if before.is_retired {
        return Err(ApiError::Conflict(
            "this sensor has been replaced already: name its successor".to_owned(),
        ));
    }
    if !spare.is_retired
        && (spare.has_own_name() && spare.name != before.name || !spare.point_keys().is_empty())
    {
        return Err(ApiError::Conflict(format!(
            "with: {} has a name of its own, and what it measures would be left without a sensor; \
             remove its caption first",
            new.origin.topic
        )));
    }
    let at_ms = time_of(call, state, before.since_ms().max(spare.since_ms()))?;

    let empty = Caption { topic: new.origin.topic.to_string(), tags: new.tags(), ..Caption::default() };
    let mut caption = successor(&captions, &before, &new.origin, empty);
    caption.since_ms = Some(at_ms);
    caption.replaces.push(ReplacedSensor {
        topic: old.origin.topic.to_string(),
        tags: old.tags(),
        since_ms: before.since_ms(),
        until_ms: at_ms,
        by: caller.user.clone(),
    });
    if captions
        .exact()
        .flat_map(|other| &other.replaces)
        .any(|was| was.topic == caption.topic && was.tags == caption.tags && was.until_ms > at_ms)
    {
        return Err(ApiError::bad_request("at: the new sensor was still in another place at that time"));
    }

    let is_sent =
        |key: &str| tiles.iter().flat_map(|tile| &tile.fields).any(|one| field_key(&one.field) == key);
    let watched = before.limits().into_iter().map(|(key, _)| key);
    let missing: Vec<String> = watched.filter(|key| !is_sent(key)).collect();
    let warning = (!missing.is_empty()).then(|| {
        format!(
            "the new sensor has not sent {}: set the limits for the field that it sends",
            missing.join(", ")
        )
    });
    keep(core, caller, caption, 1, warning).await
}

/// Records that the counters of a tile come from another meter from some time on, or removes such a record.
async fn change_meter(
    state: &HttpState,
    call: &Call,
    caller: &Caller,
    tile: &Entry,
    undo: bool,
) -> Result<Response, ApiError> {
    let core = state.core();
    let empty = Caption { topic: tile.origin.topic.to_string(), tags: tile.tags(), ..Caption::default() };
    let mut caption = core.gateway().captions().stored(&empty).cloned().unwrap_or(empty);
    let has_time = call.parameter("at").is_some();
    let mut at_ms = time_of(call, state, None)?;

    // The tile of a point stands for one counter, such as one input of a pulse logger.
    let changes = &mut caption.meter_changes;
    let known =
        changes.iter().rposition(|one| one.field == tile.point && (one.at_ms == at_ms || undo && !has_time));
    match known {
        Some(known) if undo => at_ms = changes.remove(known).at_ms,
        None if undo => {
            return Err(ApiError::NotFound(
                "no such meter change was recorded: see gatewayd caption ls, and the configuration"
                    .to_owned(),
            ));
        }
        Some(_) => {}
        None => changes.push(MeterChange { at_ms, field: tile.point.clone(), by: caller.user.clone() }),
    }
    changes.compact_sort_by_key(|one| one.at_ms);

    let warning = (!undo && !has_time).then(|| {
        "the next reading counts as the new meter's first; if that has reported already, undo this and give the time"
            .to_owned()
    });
    // The marks reach flash with the caption, and no job starts before that is in force. If the caption is refused,
    // the summaries are merely published again.
    core.with_services(|services, context| {
        DeclaredMeters::revise_summaries(
            &mut services.rules.rules,
            context.now,
            context.broker,
            tile.place(),
            at_ms,
        );
    });
    keep(core, caller, caption, 1, warning).await
}

/// It must have reported, so that a mistyped topic cannot leave a freezer unwatched.
fn new_sensor(
    index: &Index,
    old: &Entry,
    with: &str,
    allowed: Option<&Allowed>,
) -> Result<Arc<Entry>, ApiError> {
    let of_topic = index.of_topic(with);
    let mut found: Vec<_> = of_topic.iter().filter(|one| one.is_readable(allowed)).collect();
    if found.is_empty() {
        found = index.find(with, allowed);
    }
    found.retain(|one| one.collection == old.collection && one.origin != old.origin);
    if found.is_empty() {
        return Err(ApiError::NotFound(format!(
            "with: no other series of {} has the topic, name or id `{}`; let the new sensor send a reading first, \
             or use same_series for a new meter that reports as the old one did",
            old.collection,
            excerpt(with)
        )));
    }
    only(found, with)
}

/// The time of the replacement, which follows the last change of either sensor.
fn time_of(call: &Call, state: &HttpState, last_ms: Option<i64>) -> Result<i64, ApiError> {
    let now = state.core().now().wall;
    let earliest_ms = last_ms.map_or(0, |last_ms| last_ms + 1);
    match call.moment_ms("at", now).map_err(ApiError::BadRequest)? {
        // A clock that was set back must not reverse the order of the sensors.
        None => Ok(now.0.cast_signed().max(earliest_ms)),
        Some(at_ms) if (earliest_ms..=now.0.cast_signed()).contains(&at_ms) => Ok(at_ms),
        Some(at_ms) if at_ms > now.0.cast_signed() => {
            Err(ApiError::bad_request("at: the time of the replacement is in the future"))
        }
        Some(_) => {
            Err(ApiError::BadRequest(format!("at must be between {} and now", calendar::show(earliest_ms))))
        }
    }
}

/// The caption with which `new` takes the place of `old`. Calibrations and meter changes stay with each sensor.
fn successor(captions: &Captions, old: &SeriesCaption, new: &Origin, empty: Caption) -> Caption {
    let mut fields = BTreeMap::new();
    for key in old.field_keys() {
        let field = FieldCaption { offsets: Vec::new(), limits: own_limits(old, key), ..old.field(key) };
        fields.insert(key.to_owned(), field);
    }
    let spare = captions.of(new);
    for key in spare.own_layers().flat_map(|own| own.fields.keys()) {
        fields.entry(key.clone()).or_default().offsets = spare.offsets(key).to_vec();
    }
    let recorded = spare.own_layers().find(|own| !own.declared && own.tags == empty.tags);
    let mut caption = Caption {
        meter_changes: recorded.map(|own| own.meter_changes.clone()).unwrap_or_default(),
        name: old.name.clone(),
        group: old.group.clone(),
        main: old.main().map(str::to_owned),
        hidden: old.hidden(),
        fields,
        replaces: old.replaced().to_vec(),
        namesakes: old.own_layers().find_map(|own| own.namesakes.clone()),
        ..empty
    };

    // The limits of a group or a pattern are copied only if they do not reach the new topic by themselves.
    let mut trial = captions.clone();
    trial.insert(&Arc::new(caption.clone()));
    let reached = trial.of(new);
    for (key, limits) in old.limits() {
        if spare.has_own_limits(&key) || reached.field(&key).limits.as_ref() != Some(&limits) {
            caption.fields.entry(key).or_default().limits = Some(limits);
        }
    }
    caption
}

pub(super) fn own_limits(caption: &SeriesCaption, key: &str) -> Option<PointLimits> {
    caption.own_layers().find_map(|own| own.fields.get(key)?.limits.clone())
}
