//! The catalogue's entry for one series, and how a new chunk widens it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gatewayd_base::sort::CollectTree;

use crate::storage::records::number_set::NumberSet;
use crate::storage::records::outline::{Content, Outline, Times, widened};
use crate::storage::records::path_table::{ANY, INITIALS, Page, PathTable, STEMS, keys_of};

/// The ends in an entry are put a day or more ahead. So a device that alternates between fields, or whose chunks keep
/// overlapping, changes its record about once a day, and not with every flush.
const DAY_MS: i64 = 24 * 3_600_000;
/// The end of a path that the series has had today.
const IN_USE: i64 = i64::MAX;

/// The paths that one entry has by name, and by their stems.
const NAMES_MAX: usize = 8192;
const STEMS_MAX: usize = 4096;
/// No entry has more numbers.
pub(crate) const NUMBERS_MAX: usize = NAMES_MAX + STEMS_MAX + (INITIALS.end - ANY) as usize;
const NARROW_PATHS_MAX: usize = 64;
/// The spans of one entry, and of one that changes while half of the room is taken.
const SPANS_MAX: usize = 32;
const CROWDED_SPANS_MAX: usize = 2;
const SPAN_BYTES: usize = size_of::<PathSpan>() + 16;
/// The memory of all names, and of all entries.
const TABLE_BYTES_MAX: usize = 2 << 20;
const ENTRY_BYTES_MAX: usize = 4 << 20;

/// How far chunks reach beyond the start of a later chunk of their series. Nearly always they do not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Overlap {
    pub length_ms: i64,
    /// No chunk that overlaps a later chunk ends after this time.
    pub until_ms: i64,
}

impl Overlap {
    pub const NONE: Self = Self { length_ms: 0, until_ms: i64::MIN };
    pub const UNKNOWN: Self = Self { length_ms: i64::MAX, until_ms: i64::MAX };

    /// The latest end of a chunk that comes before a chunk with this start.
    pub fn end_before(self, start_ms: i64) -> i64 {
        let end_ms =
            if self.length_ms == i64::MAX { i64::MAX } else { start_ms.saturating_add(self.length_ms) };
        end_ms.min(self.until_ms).max(start_ms)
    }

    /// Allows for a chunk that ends at `end_ms`, and comes before a chunk that begins at `start_ms`.
    pub fn include(&mut self, end_ms: i64, start_ms: i64) {
        if end_ms <= start_ms {
            return;
        }
        let length_ms = end_ms.saturating_sub(start_ms);
        if length_ms > self.length_ms {
            self.length_ms = length_ms.saturating_mul(2);
        }
        if end_ms > self.until_ms {
            self.until_ms = end_ms.saturating_add(DAY_MS);
        }
    }
}

/// Some paths by their numbers in the [`PathTable`], and a span that holds the times of all readings with one of them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PathSpan {
    pub numbers: NumberSet,
    pub first_ms: i64,
    pub last_ms: i64,
}

/// What the chunks of one series may hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Entry {
    pub overlap: Overlap,
    pub spans: Vec<PathSpan>,
    /// The paths that have an end, and have come again today. Only memory has them.
    pub seen: NumberSet,
    /// False while a rebuild has chunks of the series left to read. Such an entry is neither written nor believed.
    pub is_complete: bool,
    /// The file has a record of the entry, which transactions keep up to date. Otherwise only memory has the entry.
    pub is_stored: bool,
}

impl Entry {
    pub fn empty(is_complete: bool) -> Self {
        let seen = NumberSet::default();
        Self { overlap: Overlap::NONE, spans: Vec::new(), seen, is_complete, is_stored: false }
    }

    /// All that the file has of it.
    pub fn recorded(&self) -> (Overlap, &[PathSpan], bool) {
        (self.overlap, &self.spans, self.is_stored)
    }

    /// About the memory that it takes beyond the smallest entry.
    fn bytes(&self) -> usize {
        let set_bytes: usize = self.spans.iter().map(|span| span.numbers.bytes().len()).sum();
        set_bytes + self.seen.bytes().len() + self.spans.len().saturating_sub(1) * SPAN_BYTES
    }

    fn times_by_number(&self) -> BTreeMap<u32, Times> {
        let mut all = BTreeMap::new();
        for span in &self.spans {
            span.numbers.iter().for_each(|number| widen(&mut all, number, (span.first_ms, span.last_ms)));
        }
        all
    }

    /// Whether the entry allows for the readings of a chunk.
    pub fn covers(&self, chunk: &Outline, table: &PathTable) -> bool {
        let known = self.times_by_number();
        chunk.paths.iter().all(|((name, content), times)| {
            let has = |number| known.get(&number).is_some_and(|span| widened(*span, *times) == *span);
            has(ANY)
                || table.find(*content, name).is_some_and(has)
                || *content != Content::Anything && keys_of(name).all(|key| has(key.stem) || has(key.initial))
        })
    }

    /// Allows for a chunk's paths. No other chunk of the series ends after `series_last_ms`.
    pub fn include(&mut self, chunk: &Outline, series_last_ms: i64, paths: &mut Paths) {
        let bytes_before = self.bytes();
        let before = self.times_by_number();
        let used = paths.numbers_of(chunk, &before);
        let day = |time_ms: i64| time_ms.div_euclid(DAY_MS);
        let days_after = |time_ms: i64, days: i64| (day(time_ms) + days).saturating_mul(DAY_MS);
        let is_last_chunk = chunk.last_ms >= series_last_ms;

        let mut known = before.clone();
        for (number, (first_ms, last_ms)) in &used {
            let is_within = known.get(number).is_some_and(|span| *last_ms <= span.1);
            let end_ms = match is_last_chunk {
                _ if is_within => *last_ms,
                true => IN_USE,
                false => days_after(*last_ms, 2),
            };
            widen(&mut known, *number, (*first_ms, end_ms));
        }

        if is_last_chunk {
            let mut seen: BTreeSet<u32> = self.seen.iter().collect_tree();
            seen.extend(used.keys().filter(|number| known[*number].1 != IN_USE));
            // Ends move once a day and all together, so paths that come and go seldom change the record.
            if day(chunk.last_ms) > day(series_last_ms) {
                for (number, (_, last_ms)) in &mut known {
                    if used.contains_key(number) {
                        *last_ms = IN_USE;
                    } else if *last_ms == IN_USE || seen.contains(number) {
                        *last_ms = days_after(series_last_ms, 3);
                    }
                }
                seen.clear();
            }
            self.seen = NumberSet::of(&Vec::from_iter(seen));
        }

        if known != before {
            let is_crowded = paths.entry_bytes > ENTRY_BYTES_MAX / 2;
            self.spans = spans_of(&known, if is_crowded { CROWDED_SPANS_MAX } else { SPANS_MAX });
        }
        paths.entry_bytes = (paths.entry_bytes + self.bytes()).saturating_sub(bytes_before);
    }

    /// Drops what has ended before the series' first chunk.
    pub fn forget_before(&mut self, first_ms: i64) {
        self.spans.retain(|known| known.last_ms >= first_ms);
        if self.overlap.until_ms < first_ms {
            self.overlap = Overlap::NONE;
        }
    }
}

fn widen(all: &mut BTreeMap<u32, Times>, number: u32, times: Times) {
    all.entry(number).and_modify(|known| *known = widened(*known, times)).or_insert(times);
}

/// Joins the paths whose times are alike. Ends keep more of their precision, because the search for a last value
/// begins there.
fn spans_of(known: &BTreeMap<u32, Times>, spans_max: usize) -> Vec<PathSpan> {
    let distinct: BTreeSet<Times> = known.values().copied().collect_tree();
    let coarse = |times: Times, bits: u32| (times.0 >> bits.min(63), times.1 >> bits.saturating_sub(6));
    let fits = |bits: &u32| {
        let joined: BTreeSet<Times> = distinct.iter().map(|times| coarse(*times, *bits)).collect_tree();
        joined.len() <= spans_max
    };
    let bits = std::iter::once(0).chain((16..68).step_by(2)).find(fits).unwrap_or(68);

    let mut groups = BTreeMap::<Times, (Times, Vec<u32>)>::new();
    for (number, times) in known {
        let (span, numbers) = groups.entry(coarse(*times, bits)).or_insert((*times, Vec::new()));
        *span = widened(*span, *times);
        numbers.push(*number);
    }
    let mut spans = Vec::with_capacity(groups.len());
    for ((first_ms, last_ms), numbers) in groups.into_values() {
        spans.push(PathSpan { numbers: NumberSet::of(&numbers), first_ms, last_ms });
    }
    spans
}

/// What all entries share, and how much of their room is taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paths {
    pub table: Arc<PathTable>,
    /// The pages that the file has. `None` while it has records that cannot be believed.
    pub stored: Option<Arc<[Page]>>,
    entry_bytes: usize,
}

impl Paths {
    /// Frees the names that none of the entries has.
    pub fn keep_for<'e>(&mut self, entries: impl Iterator<Item = &'e Entry>) {
        let mut is_used = vec![false; self.table.numbers().len()];
        self.entry_bytes = 0;
        for entry in entries {
            self.entry_bytes += entry.bytes();
            for run in entry.spans.iter().flat_map(|span| span.numbers.runs()) {
                let end = is_used.len().min(run.end as usize);
                is_used[end.min(run.start as usize)..end].fill(true);
            }
        }
        if let Some(table) = self.table.only_used(&is_used) {
            self.table = Arc::new(table);
        }
    }

    /// The numbers that stand for a chunk's paths in an entry that has the `known` ones. Each is as exact as the room allows.
    fn numbers_of(&mut self, chunk: &Outline, known: &BTreeMap<u32, Times>) -> BTreeMap<u32, Times> {
        let mut used = BTreeMap::new();
        let (mut names, mut stems) = (known.range(..ANY).count(), known.range(STEMS).count());
        for ((name, content), times) in &chunk.paths {
            // Wide devices leave room for the narrow ones.
            let is_narrow = names + stems < NARROW_PATHS_MAX;
            let has_room = is_narrow || self.entry_bytes < ENTRY_BYTES_MAX;
            let mut number = self.table.find(*content, name);
            if number.is_none_or(|number| !known.contains_key(&number)) {
                let may_name = content.is_named() && has_room && names < NAMES_MAX;
                let bytes_max = if is_narrow { TABLE_BYTES_MAX } else { TABLE_BYTES_MAX / 4 * 3 };
                if number.is_none() && may_name && self.table.bytes() < bytes_max {
                    number = Arc::make_mut(&mut self.table).add(*content, name);
                }
                number = number.filter(|_| may_name);
                names += usize::from(number.is_some());
            }
            if let Some(number) = number.or_else(|| (*content == Content::Anything).then_some(ANY)) {
                widen(&mut used, number, *times);
                continue;
            }

            // A name without a key still shows that there are unlisted fields.
            let mut keys = keys_of(name).peekable();
            if keys.peek().is_none() {
                widen(&mut used, INITIALS.start, *times);
            }
            for key in keys {
                let number = if known.contains_key(&key.stem) || used.contains_key(&key.stem) {
                    key.stem
                } else if has_room && stems < STEMS_MAX {
                    stems += 1;
                    key.stem
                } else if has_room || known.contains_key(&key.initial) {
                    key.initial
                } else {
                    ANY
                };
                widen(&mut used, number, *times);
            }
        }
        used
    }
}
