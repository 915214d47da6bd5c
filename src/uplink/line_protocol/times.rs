//! The nanoseconds of each point. InfluxDB keeps one point for each series and time, while a collection keeps
//! readings of one time apart. So these are numbered in their order, as in an export, and the number is added to their
//! nanoseconds. A reading thus has the same time when it is sent, sent again, replayed or exported.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use gatewayd_ingest::{Point, Points};
use gatewayd_series::MEASUREMENT_TAG;
use serde::{Deserialize, Serialize};

const NS_PER_MS: u32 = 1_000_000;
/// The entries of each of the two generations that are remembered. A measured reading takes two.
const GENERATION_MAX: usize = 1 << 14;
/// The carries that are kept, and the counts in all of them.
const CARRIES_MAX: usize = 32;
const CARRIED_COUNTS_MAX: usize = 2048;

/// By the hash of a series and a time, how many readings they have.
type Counts = BTreeMap<u64, u32>;

/// What the numbers of a far end's next readings depend on.
#[derive(Debug, Default)]
pub(super) struct Times {
    /// The recent readings with a measured time: by the hash of a reading its number, and the [`Counts`].
    young: BTreeMap<u64, u32>,
    old: BTreeMap<u64, u32>,
    /// The oldest first.
    pub carries: Vec<Carry>,
    /// The memo of the carries is out of date.
    pub is_changed: bool,
}

/// The counts of the millisecond in which a batch has ended. The next batch may go on in it, also after a restart.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Carry {
    /// The batch's last message.
    serial: u64,
    time_ms: i64,
    counts: Counts,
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
}

impl BatchCounts {
    pub const fn last_ms(&self) -> i64 {
        self.last_ms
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
        let time = |Point { reading, fraction_ns, .. }: &Point| {
            let time_ms = reading.item().time;
            let is_measured = reading.measured_at.is_some();
            let moment = hash((
                &reading.collection,
                &reading.origin,
                time_ms,
                fraction_ns,
                is_measured,
                place.is_replayed,
            ));
            let number = if is_measured && message.merges {
                0
            } else if is_measured && !place.is_replayed {
                // The collection takes an equal reading of another message for a repeat.
                let twins = hash((moment, &reading.payload));
                let count = within_message.entry(twins).or_default();
                *count += 1;
                self.number(moment, hash((twins, *count)), 0)
            } else {
                let next = batch.counts.get(&moment).copied().unwrap_or_else(|| self.carried(moment, place));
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

    /// Ends the batch from message `first` to `last`. `may_go_on` is false if no message can follow in its last
    /// millisecond, which spares the flash a memo.
    pub fn end_batch(&mut self, batch: &BatchCounts, (first, last): (u64, u64), may_go_on: bool) {
        if batch.counts.is_empty() {
            return;
        }
        let before = self.carries.clone();
        let mut counts = Counts::new();
        for carry in self.carries.iter_mut().filter(|carry| carry.serial < first) {
            if carry.time_ms == batch.last_ms {
                counts.extend(&carry.counts);
            } else if carry.serial + 1 == first {
                // Only this batch can still need them, when it is sent again.
                carry.counts.retain(|moment, _| batch.counts.contains_key(moment));
            }
        }
        self.carries.retain(|carry| !carry.counts.is_empty() && carry.serial != last);
        if may_go_on {
            counts.extend(batch.of_last_ms.iter().map(|moment| (*moment, batch.counts[moment])));
            let counts = counts.into_iter().take(CARRIED_COUNTS_MAX).collect();
            self.carries.push(Carry { serial: last, time_ms: batch.last_ms, counts });
        }
        while self.carries.len() > CARRIES_MAX
            || self.carries.iter().map(|carry| carry.counts.len()).sum::<usize>() > CARRIED_COUNTS_MAX
        {
            self.carries.remove(0);
        }
        self.is_changed |= self.carries != before;
    }

    /// The readings of a series and time in the batches before a message.
    fn carried(&self, moment: u64, place: Place) -> u32 {
        let earlier = self.carries.iter().filter(|carry| carry.serial < place.serial);
        earlier.filter_map(|carry| carry.counts.get(&moment).copied()).max().unwrap_or(0)
    }

    /// The number of a reading among those of its series and time, which are at least `count_min`. A repeat has the
    /// number that it had.
    fn number(&mut self, moment: u64, reading: u64, count_min: u32) -> u32 {
        let known = |key| self.young.get(&key).or_else(|| self.old.get(&key)).copied();
        let count = known(moment).unwrap_or(0).max(count_min);
        let number = known(reading).unwrap_or(count);
        if self.young.len() >= GENERATION_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(reading, number);
        self.young.insert(moment, count.max(number.saturating_add(1)));
        number
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
