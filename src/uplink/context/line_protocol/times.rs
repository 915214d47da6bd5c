//! The nanoseconds of each point. InfluxDB keeps one point for each series and time, while a collection keeps
//! readings of one time apart. So these are numbered in their order, as in an export, and the number is added to their
//! nanoseconds. A reading thus has the same time when it is sent, sent again, replayed or exported.
//!
//! There is one exception: if many readings of a burst were parked, a replay may store them twice in InfluxDB.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use gatewayd_base::sort::CompactSort;
use gatewayd_ingest::{Point, Points};
use gatewayd_series::{ExactTime, MEASUREMENT_TAG, origin_as_written};
use serde::{Deserialize, Serialize};

const NS_PER_MS: u32 = 1_000_000;
/// The entries of each of the two generations that are remembered. A measured reading takes two.
const GENERATION_MAX: usize = 1 << 14;
/// The newest of those entries, which outlast a stop, and the bytes of each.
const SAVED_MAX: usize = 4096;
const SAVED_ENTRY_BYTES: usize = 12;
/// The carries that are kept, and the counts in all of them.
const CARRIES_MAX: usize = 32;
const CARRIED_COUNTS_MAX: usize = 2048;
/// Where it is not known how many readings came before, a message takes its numbers from the upper half of the
/// millisecond, at least so many apart from those of other messages. A replay then doubles them, but none is replaced.
const SPARE_NUMBERS_MIN: u32 = NS_PER_MS / 2;
const SPARE_NUMBERS_EACH: u32 = 100;

/// By the hash of a series and a time, how many readings they have.
type Counts = BTreeMap<u64, u32>;

/// What the numbers of a far end's next readings depend on.
#[derive(Debug, Default)]
pub(super) struct Times {
    /// The recent readings with a measured time: by the hash of a reading its number, and the [`Counts`].
    young: BTreeMap<u64, Recent>,
    old: BTreeMap<u64, Recent>,
    /// Counts the entries that were set. It wraps.
    clock: u32,
    pub carries: Carries,
    /// The memo of the carries is out of date.
    pub is_changed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Recent {
    value: u32,
    set_at: u32,
}

/// What batches have left for later ones.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Carries {
    /// The oldest first.
    kept: Vec<Carry>,
    lost: Option<Lost>,
}

/// The bounds of the carries that had no room although they may be needed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Lost {
    serial_max: u64,
    first_ms: i64,
    last_ms: i64,
}

/// The counts of the millisecond in which a batch has ended. The next batch may go on in it, also after a restart.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Carry {
    /// The batch's last message.
    serial: u64,
    time_ms: i64,
    counts: Counts,
    /// The next message is not confirmed. It may come back much later, as from the parking queue.
    is_needed: bool,
}

/// A message's place among those of its lane.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    /// Its serial number, or its offset if it is replayed.
    pub serial: u64,
    pub is_replayed: bool,
}

/// The readings that one batch has numbered so far.
#[derive(Debug, Default)]
pub(super) struct BatchCounts {
    counts: Counts,
    /// The millisecond of the last reading, and the keys of the counts in it.
    last_ms: i64,
    of_last_ms: BTreeSet<u64>,
    /// The last message, and the first of those that lead up to it without a gap.
    last: Option<Place>,
    run_serial: u64,
    /// The millisecond of the first reading since that gap.
    run_ms: Option<i64>,
}

impl BatchCounts {
    pub const fn last_ms(&self) -> i64 {
        self.last_ms
    }

    /// Is called for each message, before its readings are numbered.
    pub fn begin_message(&mut self, place: Place) {
        if self.last.replace(place).is_none_or(|last| last.serial + 1 != place.serial) {
            self.run_serial = place.serial;
            self.run_ms = None;
        }
    }

    fn note(&mut self, moment: u64, time_ms: i64, number: u32) {
        if std::mem::replace(&mut self.last_ms, time_ms) != time_ms {
            self.of_last_ms.clear();
        }
        self.of_last_ms.insert(moment);
        self.counts.insert(moment, number.saturating_add(1));
    }
}

impl Times {
    /// The time of each point of a message.
    pub fn assign(&mut self, batch: &mut BatchCounts, message: &Points, place: Place) -> Vec<i128> {
        let mut within_message = Counts::new();
        let time = |Point { reading, .. }: &Point| {
            let ExactTime { ms: time_ms, fraction_ns } = reading.time();
            let is_measured = reading.item().measured;
            let moment = hash((
                &reading.collection,
                origin_as_written(&reading.collection, &reading.origin),
                time_ms,
                fraction_ns,
                is_measured,
                place.is_replayed,
            ));
            let number = if is_measured && message.merges {
                0
            } else if is_measured && !place.is_replayed {
                // The collection takes an equal reading of another message for a repeat.
                let twins = hash((moment, &reading.origin, &reading.payload));
                let count = within_message.entry(twins).or_default();
                *count += 1;
                self.number(moment, hash((twins, *count)), 0)
            } else {
                let next = self.carries.next_number(batch, (moment, time_ms), place);
                let number = if place.is_replayed {
                    self.number(moment, hash((moment, place.serial)), next)
                } else if message.merges && reading.origin.tag(MEASUREMENT_TAG).is_some() {
                    // The lines of a write that have no time are one point.
                    *within_message.entry(moment).or_insert(next)
                } else {
                    next
                };
                batch.note(moment, time_ms, number);
                number
            };
            i128::from(time_ms) * i128::from(NS_PER_MS)
                + i128::from(fraction_ns.saturating_add(number) % NS_PER_MS)
        };
        message.points.iter().map(time).collect()
    }

    /// Ends a batch that begins with the message `first`. `may_go_on` is false if no message can follow in its last
    /// millisecond, which spares the flash a memo.
    pub fn end_batch(&mut self, batch: &BatchCounts, first: u64, may_go_on: bool) {
        let Some(last) = batch.last.filter(|_| !batch.counts.is_empty()) else { return };
        let before = self.carries.clone();
        let kept = &mut self.carries.kept;
        let mut counts = Counts::new();
        for carry in kept.iter_mut().filter(|carry| carry.serial < first) {
            if carry.time_ms == batch.last_ms {
                for (moment, count) in &carry.counts {
                    counts.entry(*moment).and_modify(|known| *known = *count.max(known)).or_insert(*count);
                }
            } else if carry.serial + 1 == first {
                // Only this batch can still need them, when it is sent again.
                carry.counts.retain(|moment, _| batch.counts.contains_key(moment));
            }
        }
        let replaced = kept.extract_if(.., |carry| may_go_on && carry.serial == last.serial).last();
        kept.retain(|carry| !carry.counts.is_empty());
        if may_go_on {
            counts.extend(batch.of_last_ms.iter().map(|moment| (*moment, batch.counts[moment])));
            let is_needed = replaced.map_or(!last.is_replayed, |carry| carry.is_needed);
            kept.push(Carry { serial: last.serial, time_ms: batch.last_ms, counts, is_needed });
        }
        self.carries.keep_bounds();
        self.is_changed |= self.carries != before;
    }

    /// Notes the messages that the far end has confirmed.
    pub fn note_confirmed(&mut self, serials: impl Iterator<Item = u64>) {
        for serial in serials {
            for carry in self.carries.kept.iter_mut().filter(|carry| carry.serial + 1 == serial) {
                self.is_changed |= std::mem::take(&mut carry.is_needed);
            }
        }
    }

    /// The number of a reading among those of its series and time, which are at least `count_min`. A repeat has the
    /// number that it had.
    fn number(&mut self, moment: u64, reading: u64, count_min: u32) -> u32 {
        let known = |key| self.young.get(&key).or_else(|| self.old.get(&key)).map(|recent| recent.value);
        let count = known(moment).unwrap_or(0).max(count_min);
        let number = known(reading).unwrap_or(count);
        if self.young.len() >= GENERATION_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.set(reading, number);
        self.set(moment, count.max(number.saturating_add(1)));
        number
    }

    fn set(&mut self, key: u64, value: u32) {
        self.clock = self.clock.wrapping_add(1);
        self.young.insert(key, Recent { value, set_at: self.clock });
    }

    /// The newest entries as they are stored, the oldest of them first: hash and value, in little-endian order.
    pub fn save_recent(&self) -> Vec<u8> {
        let old = self.old.iter().filter(|(key, _)| !self.young.contains_key(key));
        let mut entries: Vec<_> = old.chain(&self.young).collect();
        entries.compact_sort_by_key(|(_, recent)| self.clock.wrapping_sub(recent.set_at));

        let mut bytes = Vec::new();
        for (key, recent) in entries.into_iter().take(SAVED_MAX).rev() {
            bytes.extend(key.to_le_bytes());
            bytes.extend(recent.value.to_le_bytes());
        }
        bytes
    }

    pub fn restore_recent(&mut self, bytes: &[u8]) {
        for entry in bytes.chunks_exact(SAVED_ENTRY_BYTES) {
            if let Some((key, value)) = entry.first_chunk().zip(entry.last_chunk()) {
                self.set(u64::from_le_bytes(*key), u32::from_le_bytes(*value));
            }
        }
    }
}

impl Carries {
    /// The number of a message's next reading of a series and time.
    fn next_number(&self, batch: &mut BatchCounts, (moment, time_ms): (u64, i64), place: Place) -> u32 {
        let earlier =
            || self.kept.iter().filter(|carry| carry.time_ms == time_ms && carry.serial < place.serial);
        let carried = earlier().filter_map(|carry| carry.counts.get(&moment));
        let next = carried.chain(batch.counts.get(&moment)).copied().max().unwrap_or(0);
        let begins_run = *batch.run_ms.get_or_insert(time_ms) == time_ms && !place.is_replayed;
        let may_be_lost = self.lost.is_some_and(|lost| {
            batch.run_serial <= lost.serial_max + 1 && (lost.first_ms..=lost.last_ms).contains(&time_ms)
        });
        let is_before =
            |carry: &Carry| carry.serial + 1 == batch.run_serial && carry.counts.contains_key(&moment);
        if !begins_run || !may_be_lost || earlier().any(is_before) {
            return next;
        }
        let spares = u64::from((NS_PER_MS - SPARE_NUMBERS_MIN) / SPARE_NUMBERS_EACH);
        let spare = u32::try_from(place.serial % spares).expect("it is below a million");
        next.max(SPARE_NUMBERS_MIN + spare * SPARE_NUMBERS_EACH)
    }

    /// Drops the oldest carries, and first those that are not needed.
    fn keep_bounds(&mut self) {
        while self.kept.len() > CARRIES_MAX
            || self.kept.iter().map(|carry| carry.counts.len()).sum::<usize>() > CARRIED_COUNTS_MAX
        {
            let older = &self.kept[..self.kept.len() - 1];
            let at = older.iter().position(|carry| !carry.is_needed).unwrap_or(0);
            let Carry { serial, time_ms, is_needed, .. } = self.kept.remove(at);
            if is_needed {
                let lost =
                    self.lost.get_or_insert(Lost { serial_max: serial, first_ms: time_ms, last_ms: time_ms });
                lost.serial_max = lost.serial_max.max(serial);
                lost.first_ms = lost.first_ms.min(time_ms);
                lost.last_ms = lost.last_ms.max(time_ms);
            }
        }
    }
}

/// FNV-1a. The hashes are on flash, so they must not change with the compiler.
struct Fnv(u64);

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        self.0 =
            bytes.iter().fold(self.0, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    value.hash(&mut hasher);
    hasher.finish()
}
