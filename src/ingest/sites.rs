//! Parts the readings of gateways that take turns in one series. The earliest of them keeps the series, and each later
//! one gets its own, with [`SITE_TAG`]. A gateway that only follows another is the same site under a new ID. A route
//! with `roaming` declares that its topics are never parted.
//!
//! The tagged series are the record of that decision, so it lasts as long as they do. Who writes to an untagged series
//! is in a note of the store, so that a restart gives the series to nobody else.
//!
//! What a site sent before it was parted stays in the untagged series. A repeat of that gets no tag, so that the store
//! knows it there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::hash_map::Map;
pub use gatewayd_series::SITE_TAG;
use gatewayd_series::{FlushTo, Note, NoteChange, Origin, Reading, SeriesStore, has_reading};

use super::collector::{Collector, Taken};
use super::route::Route;

/// The most forwarded series that are watched, and the most gateways that are remembered for each.
const WATCHED_MAX: usize = 1 << 16;
const GATEWAYS_MAX: usize = 256;
/// The name of a note is this and its [`series_key`]. It is no text, so it is not taken for a clock's note.
const NOTE_PREFIX: &[u8] = &[3, u8::MAX];
const DAY_MS: i64 = 86_400_000;
/// A gateway that was silent in a series for so long has left it. A weekly report still takes turns, although a note
/// may be a day old.
const REMEMBERED_MS: i64 = 9 * DAY_MS;
/// Two readings that are published directly to this gateway are of a sensor if they come within this time.
const LOCAL_GAP_MS_MAX: i64 = 2 * 3_600_000;

/// Who has lately written to a series.
#[derive(Debug, Default)]
struct Writers {
    /// The [`stable_hash`] and the last arrival of each gateway, in the order of their first readings.
    gateways: Vec<(u64, i64)>,
    /// The latest time among each gateway's readings in the series. A parted gateway stays here as long as the series
    /// lasts. An equal reading after that time is another site's, and no sign of a repeat.
    newest_ms: BTreeMap<u64, i64>,
    /// The last arrival of a reading that no gateway has forwarded.
    local_ms: Option<i64>,
}

/// The gateways that have a series of their own beside a shared one.
#[derive(Debug, Default)]
pub struct Parted(Map<(u64, u64), ()>);

impl Parted {
    /// Adds what [`take_parted`] has returned.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Gives a reading of this first gateway the tag that the store gives it.
    pub fn tag(&self, reading: &mut Reading, site: &str) {
        if let Some(at) = place_of_tag(&reading.origin)
            && self.0.contains_key(&(series_key(&reading.collection, &reading.origin), stable_hash([site])))
        {
            reading.origin.tags.insert(at, (SITE_TAG.into(), site.into()));
        }
    }
}

/// The gateways that the collector has parted since the last call. The first call also has those of earlier runs.
pub fn take_parted(collector: &mut Collector) -> Option<Parted> {
    let unreported = &mut collector.sites.unreported;
    (!unreported.0.is_empty()).then(|| std::mem::take(unreported))
}

/// Whether a route declares that a message is of one sensor at any site. That need not be the route that decodes it.
#[must_use]
pub fn is_roaming(routes: &[Route], message: &Taken) -> bool {
    routes
        .iter()
        .any(|route| route.roaming && *route.collection == *message.collection && route.takes(&message.topic))
}

#[derive(Debug, Default)]
pub(super) struct Sites {
    /// By [`series_key`].
    watched: Map<u64, Writers>,
    /// The series keys and gateways that are parted.
    parted: Map<(u64, u64), ()>,
    /// Those of them that [`take_parted`] has not returned yet.
    unreported: Parted,
    /// The series whose notes are outdated, each with the collection and the sequence of a message that has changed it.
    unsaved: BTreeMap<u64, Option<(Arc<str>, u64)>>,
    has_read_store: bool,
    /// [`is_roaming`] of the message that was last prepared.
    is_roaming: bool,
}

impl Sites {
    /// Goes on from the notes of an earlier start.
    pub fn restore(&mut self, notes: &[Note], store: &SeriesStore) {
        for (name, content) in notes {
            let Some(Ok(series)) = name.strip_prefix(NOTE_PREFIX).map(<[u8; 8]>::try_from) else { continue };
            let Some((count, pairs)) = content.split_first_chunk::<8>() else { continue };
            let pairs = pairs.as_chunks::<8>().0.as_chunks::<2>().0.iter();
            let mut pairs =
                pairs.map(|[gateway, ms]| (u64::from_le_bytes(*gateway), i64::from_le_bytes(*ms)));
            let count = usize::try_from(u64::from_le_bytes(*count)).unwrap_or(usize::MAX);
            let gateways = pairs.by_ref().take(count).collect();
            let writers = Writers { gateways, newest_ms: pairs.collect(), local_ms: None };
            self.watched.insert(u64::from_le_bytes(series), writers);
        }
        // An uplink may send the parted sites' messages from its spool before a new one arrives.
        if !self.watched.is_empty() {
            self.read_store(store);
        }
    }

    /// The changes of notes that belong to a flush.
    pub fn notes(&self, parts: &[FlushTo]) -> impl Iterator<Item = NoteChange> {
        let due = self.unsaved.iter().filter(|(_, cause)| is_flushed(cause.as_ref(), parts));
        due.map(|(series, _)| {
            let content = self.watched.get(series).map(|writers| {
                let newest = writers.newest_ms.iter().map(|(gateway, ms)| (*gateway, *ms));
                let pairs = writers.gateways.iter().copied().chain(newest);
                let words = pairs.flat_map(|(gateway, ms)| [gateway.to_le_bytes(), ms.to_le_bytes()]);
                std::iter::once((writers.gateways.len() as u64).to_le_bytes())
                    .chain(words)
                    .flatten()
                    .collect()
            });
            ([NOTE_PREFIX, &series.to_le_bytes()].concat(), content)
        })
    }

    /// The flush with these [`Self::notes`] is on flash.
    pub fn flushed(&mut self, parts: &[FlushTo]) {
        self.unsaved.retain(|_, cause| !is_flushed(cause.as_ref(), parts));
    }

    /// Is called before each message.
    #[inline]
    pub fn prepare(&mut self, message: &Taken, routes: &[Route], store: &SeriesStore) {
        self.is_roaming =
            (message.gateway.is_some() || !self.watched.is_empty()) && is_roaming(routes, message);
        if message.gateway.is_some() && !self.has_read_store {
            self.read_store(store);
        }
    }

    /// Finds the series that earlier runs have parted.
    fn read_store(&mut self, store: &SeriesStore) {
        self.has_read_store = true;
        let mut unused: BTreeSet<u64> = self
            .watched
            .iter()
            .filter(|(_, writers)| writers.gateways.is_empty())
            .map(|(key, _)| *key)
            .collect();
        for (_, series) in store.series() {
            let Some(origin) = series.origin.as_ref() else { continue };
            if let Some(site) = origin.tag(SITE_TAG) {
                let mut shared = Origin::clone(origin);
                shared.tags.retain(|(name, _)| **name != *SITE_TAG);
                self.add_parted(series_key(&series.collection, &shared), stable_hash([site]));
            } else if !unused.is_empty() {
                unused.remove(&series_key(&series.collection, origin));
            }
        }
        for series in unused {
            self.watched.remove(&series);
            self.unsaved.entry(series).or_default();
        }
    }

    /// Whether [`Self::part`] needs the store for a message.
    pub fn may_look_up(&self, message: &Taken) -> bool {
        message.gateway.is_some() && !self.parted.is_empty()
    }

    /// Gives a reading the tag of its site if it needs one. A gateway to which nothing is forwarded has nothing to do.
    #[inline]
    pub fn part(&mut self, reading: &mut Reading, message: &Taken, store: Option<&mut SeriesStore>) {
        if self.is_roaming {
            return;
        }
        // A gateway may replay what it has got from others, which says nothing about where the sensor is.
        let is_evidence = message.freshness != Freshness::History;
        let Some(site) = message.gateway.as_deref() else {
            if is_evidence && !self.watched.is_empty() {
                self.note_local(reading);
            }
            return;
        };
        let Some(at) = place_of_tag(&reading.origin) else { return };
        let (series, gateway) = (series_key(&reading.collection, &reading.origin), stable_hash([site]));
        if !self.parted.contains_key(&(series, gateway)) {
            if is_evidence {
                self.note_turn(series, gateway, reading);
            }
            self.note_time(series, gateway, reading.time().ms);
            return;
        }

        let newest_ms = self.watched.get(&series).and_then(|writers| writers.newest_ms.get(&gateway));
        let may_be_known = newest_ms.is_some_and(|newest_ms| reading.time().ms <= *newest_ms);
        if !store.is_some_and(|store| may_be_known && is_stored(store, reading, message)) {
            reading.origin.tags.insert(at, (SITE_TAG.into(), site.into()));
        }
    }

    fn note_time(&mut self, series: u64, gateway: u64, time_ms: i64) {
        let Some(Writers { gateways, newest_ms, .. }) = self.watched.get_mut(&series) else { return };
        let Some(own) = gateways.iter().position(|(known, _)| *known == gateway) else { return };
        let is_newer = newest_ms.get(&gateway).map_or(newest_ms.len() < 2 * GATEWAYS_MAX, |ms| *ms < time_ms);
        if is_newer {
            newest_ms.insert(gateway, time_ms);
            // Only a later gateway can be parted after a restart without a further reading of its own.
            if own > 0 {
                self.unsaved.entry(series).or_default();
            }
        }
    }

    fn note_turn(&mut self, series: u64, gateway: u64, reading: &Reading) {
        let Reading { collection, received_at, sequence, .. } = reading;
        if self.watched.len() >= WATCHED_MAX && !self.watched.contains_key(&series) {
            return;
        }

        let gateways = &mut self.watched.entry(series).or_default().gateways;
        if let Some(own) = gateways.iter().position(|(known, _)| *known == gateway) {
            let last_ms = std::mem::replace(&mut gateways[own].1, *received_at);
            if own + 1 == gateways.len() && last_ms / DAY_MS == *received_at / DAY_MS {
                return;
            }
            for (later, _) in gateways.split_off(own + 1) {
                self.add_parted(series, later);
            }
        } else if gateways.len() < GATEWAYS_MAX {
            gateways.reserve_exact(1);
            gateways.push((gateway, *received_at));
        } else {
            return;
        }
        self.unsaved.insert(series, Some((Arc::clone(collection), *sequence)));
    }

    /// A local sensor has no ID for a tag, so it keeps the series. A single message may be somebody's test.
    fn note_local(&mut self, reading: &Reading) {
        let (series, time_ms) = (series_key(&reading.collection, &reading.origin), reading.received_at);
        let Some(Writers { gateways, local_ms, .. }) = self.watched.get_mut(&series) else { return };
        let previous_ms =
            local_ms.replace(time_ms).filter(|ms| time_ms.saturating_sub(*ms) <= LOCAL_GAP_MS_MAX);
        let Some(previous_ms) = previous_ms else { return };

        let between: Vec<_> = gateways.extract_if(.., |(_, last_ms)| *last_ms > previous_ms).collect();
        for (gateway, _) in between {
            self.add_parted(series, gateway);
            self.unsaved.insert(series, Some((Arc::clone(&reading.collection), reading.sequence)));
        }
    }

    fn add_parted(&mut self, series: u64, gateway: u64) {
        if self.parted.len() < 4 * WATCHED_MAX {
            self.parted.insert((series, gateway), ());
            self.unreported.0.insert((series, gateway), ());
        }
    }

    pub fn forget_quiet(&mut self, now_ms: i64) {
        self.watched.retain(|series, Writers { gateways, newest_ms, .. }| {
            let is_quiet = |(_, last_ms): &mut (u64, i64)| now_ms.saturating_sub(*last_ms) >= REMEMBERED_MS;
            for (gateway, _) in gateways.extract_if(.., is_quiet) {
                if !self.parted.contains_key(&(*series, gateway)) {
                    newest_ms.remove(&gateway);
                }
                self.unsaved.entry(*series).or_default();
            }
            !gateways.is_empty() || !newest_ms.is_empty()
        });
    }
}

/// Where [`SITE_TAG`] belongs among the sorted tags. `None` if it is there already.
fn place_of_tag(origin: &Origin) -> Option<usize> {
    origin.tags.binary_search_by(|(name, _)| (**name).cmp(SITE_TAG)).err()
}

/// Whether the series of a reading has it, also under the time that takes the place of a wrong clock's.
fn is_stored(store: &mut SeriesStore, reading: &Reading, message: &Taken) -> bool {
    let timestamp = message.arrival_timestamp();
    has_reading(store, reading)
        || timestamp != reading.timestamp && has_reading(store, &Reading { timestamp, ..reading.clone() })
}

/// A note waits for the message that has changed it. Otherwise the messages that a start takes again after a power cut
/// would seem to take turns with later ones.
fn is_flushed(cause: Option<&(Arc<str>, u64)>, parts: &[FlushTo]) -> bool {
    cause.is_none_or(|(collection, sequence)| {
        parts.iter().any(|part| part.collection == *collection && part.through >= *sequence)
    })
}

fn series_key(collection: &str, origin: &Origin) -> u64 {
    let tags = origin.tags.iter().flat_map(|(name, value)| [&**name, &**value]);
    stable_hash([collection, &*origin.topic].into_iter().chain(tags))
}

/// FNV-1a of texts that each end with the byte 255. It is the same in every release.
fn stable_hash<'t>(texts: impl IntoIterator<Item = &'t str>) -> u64 {
    let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([u8::MAX]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
