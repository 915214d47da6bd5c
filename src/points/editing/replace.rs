//! Records the replacement of a sensor, or of a meter within its series.

use std::sync::Arc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::{excerpt, shell_command};
use gatewayd_base::time::calendar;
use gatewayd_documents::{Caption, MeterChange, ReplacedSensor};

use super::inheritance::{Sensors, successor};
use super::{Change, IndexKind, Known, Outcome, Stop, invalid, warnings};
use crate::Refused;
use crate::tiles::{Entry, only};

pub(super) fn replace(known: &Known<'_>, tile: &str, with: &str, at_ms: Option<i64>) -> Result<Change, Stop> {
    let old = old_sensor(known, tile)?;
    let new = new_sensor(known, &old, with)?;
    let both = [Arc::clone(&old), Arc::clone(&new)];
    for (key, _) in known.captions().of(&old.origin).limits() {
        known.search_field(&both, &key)?;
    }
    let sent = known.fields(&both)?;
    let sensors = Sensors { old: sent[0], new: sent[1] };

    let captions = known.captions();
    let (before, spare) = (captions.of(&old.origin), captions.of(&new.origin));
    if before.is_retired {
        return Err(Refused::Conflict(
            "this sensor has been replaced already: name its successor".to_owned(),
        )
        .into());
    }
    if !spare.is_retired
        && (spare.has_own_name() && spare.name != before.name || !spare.point_keys().is_empty())
    {
        let why = format!(
            "with: {} has a name of its own, and what it measures would be left without a sensor; \
             remove its points first, with gatewayd point rm --all",
            new.origin.topic
        );
        return Err(Refused::Conflict(why).into());
    }
    let at_ms = checked_time(known, at_ms, before.since_ms().max(spare.since_ms()))?;

    let mut caption = successor(captions, &before, &new.origin, &sensors, empty_caption(&new));
    caption.since_ms = Some(at_ms);
    // The old sensor may have further series under earlier tags, which only its name joins.
    if caption.namesakes.is_some() || new.namesakes().is_some() {
        let topics = caption.namesakes.get_or_insert_default();
        topics.retain(|topic| **topic != *old.origin.topic);
        topics.push(old.origin.topic.to_string());
    }
    caption.replaces.push(ReplacedSensor {
        topic: old.origin.topic.to_string(),
        tags: old.tags(),
        since_ms: before.since_ms(),
        until_ms: at_ms,
        by: known.user.map(str::to_owned),
    });
    let mut records = captions.exact().flat_map(|other| &other.replaces);
    if records.any(|was| was.topic == caption.topic && was.tags == caption.tags && was.until_ms > at_ms) {
        return invalid("at: the new sensor was still in another place at that time");
    }

    let warning = warnings::about_replacement(known, &old, &new, &caption, sensors.new);
    Ok(Change::new(caption, Outcome::of_replacement(warning)))
}

/// Records that the counters of a tile come from another meter from some time on, or removes such a record.
pub(super) fn change_meter(
    known: &Known<'_>,
    tile: &str,
    at_ms: Option<i64>,
    undo: bool,
) -> Result<Change, Stop> {
    let tile = old_sensor(known, tile)?;
    let has_time = at_ms.is_some();
    if !has_time && !undo {
        return Err(without_time(&tile).into());
    }
    let mut caption = known.stored_or(empty_caption(&tile));
    let mut at_ms = checked_time(known, at_ms, None)?;

    // The tile of a point stands for one counter, such as one input of a pulse logger.
    let changes = &mut caption.meter_changes;
    match changes.iter().rposition(|one| one.field == tile.point && (one.at_ms == at_ms || undo && !has_time))
    {
        Some(recorded) if undo => at_ms = changes.remove(recorded).at_ms,
        None if undo => {
            let why = "no such meter change was recorded: see gatewayd point settings, and the configuration";
            return Err(Refused::NotFound(why.to_owned()).into());
        }
        Some(_) => {}
        None => {
            changes.push(MeterChange { at_ms, field: tile.point.clone(), by: known.user.map(str::to_owned) })
        }
    }
    changes.compact_sort_by_key(|one| one.at_ms);

    Ok(Change { meter_change: Some((tile, at_ms)), ..Change::new(caption, Outcome::of_replacement(None)) })
}

/// If the new meter has reported already, the present would keep its jump and swallow a real step.
fn without_time(tile: &Entry) -> String {
    let replace = shell_command(&["gatewayd", "point", "replace", &tile.title, "--same-series", "--at"]);
    let query =
        shell_command(&["gatewayd", "query", &tile.collection, "--tile", &tile.title, "--agg", "increase"]);
    format!(
        "at: nothing has changed, because a meter change needs its time. If the new meter has not reported yet, run \
         `{replace} now`. Otherwise give the time of its first reading; after a jump, `{query}` prints that command"
    )
}

fn empty_caption(entry: &Entry) -> Caption {
    Caption { topic: entry.origin.topic.to_string(), tags: entry.tags(), ..Caption::default() }
}

fn old_sensor(known: &Known<'_>, tile: &str) -> Result<Arc<Entry>, Stop> {
    let index = known.index(IndexKind::Fresh)?;
    // The new sensor may have the name already, and the old one's id then leads to the new one's tile.
    let mut series = index.series().iter();
    match series.find(|one| one.id == tile && !one.caption.is_retired && one.is_readable(known.allowed)) {
        Some(with_id) => Ok(Arc::clone(with_id)),
        None => Ok(only(index.find(tile, known.allowed), tile)?),
    }
}

/// It must have reported, so that a mistyped topic cannot leave a freezer unwatched.
fn new_sensor(known: &Known<'_>, old: &Entry, with: &str) -> Result<Arc<Entry>, Stop> {
    let index = known.index(IndexKind::Fresh)?;
    let mut found: Vec<_> =
        index.of_topic(with).iter().filter(|one| one.is_readable(known.allowed)).collect();
    if found.is_empty() {
        found = index.find(with, known.allowed);
    }

    found.retain(|one| one.collection == old.collection && one.origin != old.origin);
    if found.is_empty() {
        let why = format!(
            "with: no other series of {} has the topic, name or id `{}`; let the new sensor send a reading first, \
             or use same_series for a new meter that reports as the old one did",
            old.collection,
            excerpt(with)
        );
        return Err(Refused::NotFound(why).into());
    }
    Ok(only(found, with)?)
}

/// The time of the replacement, which follows the last change of either sensor.
fn checked_time(known: &Known<'_>, at_ms: Option<i64>, last_ms: Option<i64>) -> Result<i64, Stop> {
    let now_ms = known.now.0.cast_signed();
    let earliest_ms = last_ms.map_or(0, |last_ms| last_ms + 1);
    match at_ms {
        // A clock that was set back must not reverse the order of the sensors.
        None => Ok(now_ms.max(earliest_ms)),
        Some(at_ms) if (earliest_ms..=now_ms).contains(&at_ms) => Ok(at_ms),
        Some(at_ms) if at_ms > now_ms => invalid("at: the time of the replacement is in the future"),
        Some(_) => Err(format!("at must be between {} and now", calendar::show(earliest_ms)).into()),
    }
}
