//! Whether a tile is watched: by its limits, by a rule, or not although limits are meant for it.

use std::collections::BTreeSet;

use gatewayd_base::sort::CollectTree;
use gatewayd_documents::{Tile, TileUnwatched, TileWatcher};
use gatewayd_rules::{Rules, Watcher, unwatched_tiles, watchers, withheld};
use gatewayd_series::captions::{Unwatched, UnwatchedCause, can_compare, has_range, is_same_field};

use super::index::{Entry, Index};
use super::recent::Recent;

/// The positions in the index of the tiles that their limits do not watch.
#[must_use]
pub fn unwatched_positions(rules: &Rules, index: &Index) -> BTreeSet<usize> {
    let positions = unwatched_tiles(rules).flat_map(|tile| {
        let mut own = index.positions(tile.collection, tile.sensor);
        own.retain(|at| index.entries[*at].point == tile.why.point);
        // A topic without readings has no tile, so the tile that has the readings is listed instead.
        match tile.why.below.as_ref().filter(|_| own.is_empty()) {
            Some(below) => index.positions(tile.collection, &below.origin),
            None => own,
        }
    });
    positions.collect_tree()
}

fn watchers_of<'r>(rules: &'r Rules, entry: &Entry) -> Vec<Watcher<'r>> {
    entry.places().flat_map(|(collection, origin)| watchers(rules, collection, origin)).collect()
}

/// Why the limits of a tile do not watch it, if that is so.
fn why_unwatched<'r>(rules: &'r Rules, entry: &Entry) -> Option<&'r Unwatched> {
    watchers_of(rules, entry).into_iter().find_map(|watcher| match watcher {
        Watcher::Limits { unwatched, .. } => unwatched.iter().find(|why| why.point == entry.point),
        Watcher::Rule { .. } => None,
    })
}

/// Adds to the document of a tile what watches it.
#[must_use]
pub fn with_watchers(tile: Tile, rules: &Rules, entry: &Entry, recent: &Recent) -> Tile {
    // A limit or a rule for a field that the device does not send watches nothing.
    let own_fields = |is_watched: &dyn Fn(&String) -> bool| -> Vec<String> {
        let listed = recent.order.iter().filter(|key| is_watched(key));
        listed.filter(|key| entry.is_concerned(std::slice::from_ref(key))).cloned().collect()
    };
    let why = why_unwatched(rules, entry);
    let has_moved = |key: &String| why.is_some_and(|why| why.below.is_some() && why.limited.contains(key));
    let has_limits = |key: &String| {
        let limits =
            entry.caption.active_limits(key).filter(|_| !recent.fields.is_left_over(key) && !has_moved(key));
        limits
            .zip(recent.fields.values.get(key))
            .is_some_and(|(limits, (value, _))| can_compare(&limits, value))
    };

    // A no-data time or a valid range alone watches only the sensor's silence.
    let has_low_or_high =
        |key: &String| has_limits(key) && entry.caption.active_limits(key).is_some_and(|own| has_range(&own));

    let mut watched_by: Vec<TileWatcher> = Vec::new();
    for watcher in watchers_of(rules, entry) {
        let (rule, fields, watches_silence) = match watcher {
            Watcher::Limits { .. } => {
                (None, own_fields(&has_low_or_high), !own_fields(&has_limits).is_empty())
            }
            Watcher::Rule { rule, fields } => (
                Some(rule.to_owned()),
                own_fields(&|key| fields.iter().any(|field| is_same_field(field, key))),
                fields.is_empty(),
            ),
        };
        if (watches_silence || !fields.is_empty()) && watched_by.iter().all(|known| known.rule != rule) {
            watched_by.push(TileWatcher { rule, fields });
        }
    }

    let unwatched = why.map(|why| TileUnwatched {
        fields: if why.cause == UnwatchedCause::NeverEvaluated || why.below.is_some() {
            Vec::new()
        } else {
            why.limited.clone()
        },
        candidate: why.candidate.clone(),
        text: why.reason(),
    });

    let limited = own_fields(&has_limits);
    let names: Vec<_> = watched_by.iter().filter_map(|watcher| watcher.rule.as_deref()).collect();
    let reasons = entry.places().filter_map(|place| withheld(rules, place, &limited, &names));
    let withheld = reasons.max().map(|reason| reason.name().to_owned());
    Tile { watched_by, withheld, unwatched, exempt: entry.caption.is_exempt(entry.point.as_deref()), ..tile }
}
