//! Which series have measured the same thing one after another, and so share a tile.

use std::collections::BTreeSet;
use std::sync::Arc;

use gatewayd_base::sort::CompactSort;
use gatewayd_series::captions::has_tags;

use super::index::{Entry, IndexTerms};

/// Moves each replaced series into its successor. `entries` are in the order of their places.
pub(super) fn join(entries: Vec<Arc<Entry>>, terms: &IndexTerms) -> Vec<Arc<Entry>> {
    let mut entries = join_namesakes(join_recorded(entries));
    // No open alarm loses its tile.
    entries.retain(|one| !one.is_replaced || terms.has_alarm(&one.collection, &one.origin));
    entries
}

fn join_recorded(mut entries: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
    for at in 0..entries.len() {
        let new = &entries[at];
        let mut positions = Vec::new();
        for old in new.caption.replaced() {
            let place = (&*new.collection, old.topic.as_str());
            let order = |one: &Entry| (&*one.collection, &*one.origin.topic).cmp(&place);
            let first = entries.partition_point(|one| order(one).is_lt());
            let of_topic = (first..entries.len()).take_while(|other| order(&entries[*other]).is_eq());
            positions.extend(of_topic.filter(|other| has_tags(&entries[*other].origin, &old.tags)));
        }

        // A sensor may have been there twice, or may be the present one again.
        let mut seen = BTreeSet::from([at]);
        for other in positions.into_iter().filter(|other| seen.insert(*other)) {
            // The last sensor with readings keeps the tile until its successor reports.
            let is_older = entries[other].caption.since_ms() < entries[at].caption.since_ms();
            let old = Arc::make_mut(&mut entries[other]);
            old.is_replaced |= old.caption.is_retired && is_older;
            let earlier = Entry { earlier: Vec::new(), ..old.clone() };
            Arc::make_mut(&mut entries[at]).earlier.push(earlier);
        }
    }
    entries
}

/// Without a record, a series that has stopped joins the one that was given its name. Two that report keep a tile each.
fn join_namesakes(entries: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
    let (mut named, mut joined): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|entry| entry.caption.name.is_some() && !entry.is_replaced);
    named.compact_sort_by(|one, other| {
        (full_name(one), recency(one)).cmp(&(full_name(other), recency(other)))
    });

    for namesakes in named.chunk_by_mut(|one, other| full_name(one) == full_name(other)) {
        let [others @ .., newest] = namesakes else { continue };
        for other in others {
            if newest.caption.has_own_name() && is_followed_by(other, newest) && may_join(other, newest) {
                let (other, newest) = (Arc::make_mut(other), Arc::make_mut(newest));
                other.is_replaced = true;
                newest.earlier.append(&mut other.earlier);
                newest.earlier.push(other.clone());
                newest.earlier.compact_sort_by_key(recency);
                newest.earlier.dedup_by(|one, other| one.id == other.id);
            }
        }
    }
    joined.append(&mut named);
    joined
}

fn full_name(entry: &Entry) -> (&str, &str, &str) {
    (&entry.collection, entry.group(), &entry.title)
}

const fn recency(entry: &Entry) -> (i64, i64) {
    (entry.extent.last, entry.extent.first)
}

/// Whether `old` has stopped, and `new` goes on. A spare may have sent its first reading long before.
const fn is_followed_by(old: &Entry, new: &Entry) -> bool {
    old.extent.last < new.extent.last && (old.is_stale || old.extent.last <= new.extent.first)
}

/// A name that an operator repeats joins nothing. One in the configuration, or from up to 0.12.0, does.
fn may_join(one: &Entry, other: &Entry) -> bool {
    let lists =
        |entry: &Entry, topic: &str| entry.namesakes().is_some_and(|all| all.iter().any(|one| one == topic));
    one.origin.topic == other.origin.topic
        || one.namesakes().is_none() && other.namesakes().is_none()
        || lists(one, &other.origin.topic)
        || lists(other, &one.origin.topic)
}
