//! The readings with the largest or smallest values of each window.
//!
//! Of equal values the earlier reading wins, so the result does not depend on the order in which series are read.

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_base::sort::CompactSort;

use crate::encoding::chunk::Moment;
use crate::query::batch::{Projection, Values};
use crate::query::condition::FieldRef;
use crate::query::merge::{Flow, Merge, Run};
use crate::query::order::Order;
use crate::query::plain::{PlainChunk, has_any_within};
use crate::query::snapshot::Member;
use crate::query::sweep::{Collector, Headroom, Sweep, Window, window_at};
use crate::query::walk::Context;
use crate::query::{Query, QueryError, Scan};
use crate::terms::time::ExactTime;
use crate::terms::value::Value;

/// The memory of all candidates.
const BYTES_MAX: usize = 40 << 20;
/// The memory of a candidate beside its values, and of a window beside its candidates, in half-full trees.
const CANDIDATE_BYTES: usize = 144;
const WINDOW_BYTES: usize = 1536;

/// Which readings of a window to pick.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ranking {
    pub is_top: bool,
    pub count: usize,
    /// So many fields after the ranked one are keys: of readings that agree in them, only the best takes part.
    pub keys: usize,
}

impl Ranking {
    /// Calls `each` with the time and the values of `fields` of the picked readings, in the order of time, as long as
    /// it returns true. `ranked` is a position in `fields`, and `span` takes the place of the query's own.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn run(
        self,
        scan: &mut Scan<'_>,
        members: &[&Member],
        (query, span): (&Query, Range<ExactTime>),
        (fields, ranked): (&[FieldRef], usize),
        each: &mut dyn FnMut(ExactTime, Vec<Value>) -> bool,
    ) -> Result<(), QueryError> {
        let merge = Merge::new(
            members,
            Projection { query, fields, views: &[], payloads: false },
            Order::Oldest,
            span,
        );
        let mut sweep = Sweep::new(merge, query);
        let mut ranker = Ranker {
            ranking: self,
            ranked,
            windows: BTreeMap::new(),
            bytes: 0,
            charge: Headroom(scan.charge()),
        };

        while let Some(time_ms) =
            ranker.windows.keys().next().copied().into_iter().chain(sweep.next_ms()).min()
        {
            let window = window_at(query, time_ms);
            sweep.complete(&mut scan.0, &window, &mut ranker)?;
            let Some(leaders) = ranker.windows.remove(&window.start.ms) else { continue };

            // The caller charges the rows that it keeps.
            ranker.bytes -= WINDOW_BYTES + leaders.bytes;
            ranker.charge.require(ranker.bytes)?;
            let mut rows: Vec<_> = leaders.rows.into_iter().collect();
            for same_time in sorted_by_time(&mut rows) {
                same_time
                    .compact_sort_by_cached_key(|(rank, values)| (rank.score, key_of(values, ranker.keys())));
            }
            if !rows.into_iter().all(|(rank, values)| each(rank.moment.0, values)) {
                break;
            }
        }
        Ok(())
    }

    /// An integer that is lower for a better value.
    fn score(self, number: f64) -> i64 {
        // Adding zero makes -0 equal to 0. The bits of negative numbers are in reverse order.
        let bits = ((if self.is_top { -number } else { number }) + 0.0).to_bits().cast_signed();
        if bits < 0 { bits ^ i64::MAX } else { bits }
    }
}

/// A reading's place in a ranking. Less is better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    score: i64,
    moment: Moment,
    /// Readings of different collections may have the same moment.
    series: usize,
}

type Candidate = (Rank, Vec<Value>);

/// Sorts candidates by time, and returns the groups of several that have the same.
fn sorted_by_time(rows: &mut [Candidate]) -> impl Iterator<Item = &mut [Candidate]> {
    rows.compact_sort_by_key(|(rank, _)| (rank.moment, rank.series));
    rows.chunk_by_mut(|one, other| one.0.moment.0 == other.0.moment.0).filter(|group| group.len() > 1)
}

fn key_of(values: &[Value], keys: Range<usize>) -> Vec<String> {
    values[keys].iter().map(Value::json).collect()
}

/// The best readings of one window so far.
#[derive(Default)]
struct Leaders {
    rows: BTreeMap<Rank, Vec<Value>>,
    /// Empty for a ranking without keys.
    by_key: BTreeMap<Vec<String>, Rank>,
    bytes: usize,
}

impl Leaders {
    /// The rank to beat, once all places are taken.
    fn last_place(&self, count: usize) -> Option<Rank> {
        self.rows.keys().next_back().copied().filter(|_| self.rows.len() >= count)
    }

    /// True if all places are taken, and none of these numbers is as good as the last place.
    fn are_safe_from(&self, numbers: &[f64], ranking: Ranking, ranked: usize) -> bool {
        let last = self.last_place(ranking.count).and_then(|rank| self.rows[&rank][ranked].number());
        last.is_some_and(|last| {
            !has_any_within(
                numbers,
                &if ranking.is_top { last..=f64::INFINITY } else { f64::NEG_INFINITY..=last },
            )
        })
    }

    /// Takes a reading that beats the last place.
    fn enter(&mut self, (rank, values): Candidate, keys: &Range<usize>, count: usize) {
        let key = key_of(&values, keys.clone());
        let rival = self.by_key.get(&key).copied().or_else(|| self.last_place(count));
        if rival.is_some_and(|rival| rival < rank) {
            return;
        }

        let bytes = |values: &[Value]| {
            CANDIDATE_BYTES + values.iter().chain(&values[keys.clone()]).map(Value::bytes).sum::<usize>()
        };
        if let Some(beaten) = rival.and_then(|rival| self.rows.remove(&rival)) {
            self.by_key.remove(&key_of(&beaten, keys.clone()));
            self.bytes -= bytes(&beaten);
        }
        if !key.is_empty() {
            self.by_key.insert(key, rank);
        }
        self.bytes += bytes(&values);
        self.rows.insert(rank, values);
    }
}

struct Ranker {
    ranking: Ranking,
    ranked: usize,
    /// By the start of the window.
    windows: BTreeMap<i64, Leaders>,
    bytes: usize,
    charge: Headroom,
}

impl Ranker {
    const fn keys(&self) -> Range<usize> {
        self.ranked + 1..self.ranked + 1 + self.ranking.keys
    }
}

impl Collector for Ranker {
    fn add(&mut self, _: &mut Context<'_>, window: &Window, run: Run<'_, '_>) -> Result<(), QueryError> {
        let Run { batch, rows, series, .. } = run;
        let (keys, count) = (self.keys(), self.ranking.count);
        let leaders = self.windows.entry(window.start.ms).or_insert_with(|| {
            self.bytes += WINDOW_BYTES;
            Leaders::default()
        });

        // Few readings have a chance, and only those become rows.
        let score_max = leaders.last_place(count).map_or(i64::MAX, |rank| rank.score);
        let column = &batch.fields[self.ranked];
        if let Values::Numbers(numbers) = column
            && leaders.are_safe_from(&numbers[rows.clone()], self.ranking, self.ranked)
        {
            return Ok(());
        }
        let scores = rows.filter_map(|row| Some((self.ranking.score(column.number(row)?), row)));
        let contenders = scores.filter(|(score, _)| *score <= score_max);
        let has_one_key = !keys.is_empty()
            && batch.fields[keys.clone()].iter().all(|key| matches!(key, Values::Constant(_)));
        let mut contenders =
            if has_one_key { Vec::from_iter(contenders.min()) } else { contenders.collect() };

        // The best go first, or every reading of a rising counter would take the lead.
        contenders.compact_sort();
        for (score, row) in contenders {
            let rank = Rank { score, moment: batch.moment(row), series };
            if leaders.last_place(count).is_some_and(|last| last < rank) {
                break;
            }
            if self.bytes > BYTES_MAX {
                return Err(QueryError::TooMuchMemory(BYTES_MAX));
            }
            self.charge.require(self.bytes)?;
            self.bytes -= leaders.bytes;
            leaders.enter((rank, batch.values(row)), &keys, count);
            self.bytes += leaders.bytes;
        }
        Ok(())
    }

    /// Only a chunk without a contender can do without its stamps, which break ties.
    fn add_plain(&mut self, window: &Window, plain: &PlainChunk<'_>) -> Flow {
        let both = self.windows.get(&window.start.ms).zip(plain.numbers(self.ranked));
        Ok(both.is_some_and(|(leaders, numbers)| leaders.are_safe_from(&numbers, self.ranking, self.ranked)))
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn try_reserve(&mut self) -> bool {
        self.charge.try_reserve(self.bytes)
    }
}
