//! The memory of all running queries.
//!
//! Each query has a little of its own, and takes more from a pool. When the pool is used up, one query at a
//! time takes the reserve, which is as large as a query may be. Others wait until there is room again. The
//! query with the reserve never waits, so all of them finish.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use gatewayd_series::QueryError;

pub(super) const OWN_BYTES: usize = 1 << 20;
const POOL_BYTES: usize = 16 << 20;
const RESERVE_BYTES: usize = 48 << 20;
/// Memory that only makes a query faster leaves a quarter of the pool and of the reserve to what is needed.
const POOL_SPARE_BYTES: usize = POOL_BYTES / 4 * 3;
const RESERVE_SPARE_BYTES: usize = RESERVE_BYTES / 4 * 3;
/// A query of so many series that the reserve is too small for them may take this much for each.
const SERIES_BYTES: usize = 4 << 10;

/// The pool and the reserve.
#[derive(Debug)]
pub(super) struct QueryMemory {
    pooled_bytes: AtomicUsize,
    is_reserve_taken: AtomicBool,
    /// The queries that wait for room.
    waiting: AtomicUsize,
}

impl QueryMemory {
    pub const fn new() -> Self {
        Self {
            pooled_bytes: AtomicUsize::new(0),
            is_reserve_taken: AtomicBool::new(false),
            waiting: AtomicUsize::new(0),
        }
    }
}

/// What one query holds of the [`QueryMemory`].
pub(super) struct Holding<'m> {
    memory: &'m QueryMemory,
    bytes: Cell<usize>,
    bytes_max: Cell<usize>,
    /// The part of `bytes` that is from the pool. It is zero while the query has the reserve.
    pooled_bytes: Cell<usize>,
    has_reserve: Cell<bool>,
}

impl<'m> Holding<'m> {
    pub fn new(memory: &'m QueryMemory) -> Self {
        Self {
            memory,
            bytes: Cell::new(0),
            bytes_max: Cell::new(RESERVE_BYTES),
            pooled_bytes: Cell::new(0),
            has_reserve: Cell::new(false),
        }
    }

    /// Raises the limit of a query that reads very many series.
    pub fn allow_for_series(&self, count: usize) {
        self.bytes_max.set(self.bytes_max.get().max(count.saturating_mul(SERIES_BYTES)));
    }

    /// Takes bytes that the query needs. While there is no room it calls `pause`, which may end the query.
    pub fn take(&self, bytes: usize, pause: impl Fn() -> Result<(), QueryError>) -> Result<(), QueryError> {
        let total = self.bytes.get().saturating_add(bytes);
        if total > self.bytes_max.get() {
            return Err(QueryError::TooMuchMemory(self.bytes_max.get()));
        }
        while !(self.has_reserve.get() || self.pool_covers(total, POOL_BYTES) || self.takes_reserve()) {
            self.memory.waiting.fetch_add(1, Relaxed);
            let paused = pause();
            self.memory.waiting.fetch_sub(1, Relaxed);
            paused?;
        }
        self.bytes.set(total);
        Ok(())
    }

    /// Takes bytes that the query needs, if that is possible without the reserve.
    pub fn take_from_pool(&self, bytes: usize) -> bool {
        let total = self.bytes.get().saturating_add(bytes);
        let is_granted =
            !self.has_reserve.get() && total <= RESERVE_BYTES && self.pool_covers(total, POOL_BYTES);
        if is_granted {
            self.bytes.set(total);
        }
        is_granted
    }

    /// Takes bytes that the query can do without, if they are to spare.
    pub fn take_spare(&self, bytes: usize) -> bool {
        let total = self.bytes.get().saturating_add(bytes);
        let is_granted = if self.has_reserve.get() {
            total <= RESERVE_SPARE_BYTES
        } else {
            self.pool_covers(total, POOL_SPARE_BYTES)
        };
        if is_granted {
            self.bytes.set(total);
        }
        is_granted
    }

    pub fn give_back(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes);
        self.move_to_pool();
    }

    /// Gives up the reserve if the pool has room. Otherwise says whether other queries wait for it.
    pub fn holds_others_up(&self) -> bool {
        self.move_to_pool();
        self.has_reserve.get() && self.memory.waiting.load(Relaxed) > 0
    }

    fn move_to_pool(&self) {
        if self.pool_covers(self.bytes.get(), POOL_BYTES) && self.has_reserve.replace(false) {
            self.memory.is_reserve_taken.store(false, Relaxed);
        }
    }

    fn takes_reserve(&self) -> bool {
        let is_free = !self.memory.is_reserve_taken.swap(true, Relaxed);
        if is_free {
            self.has_reserve.set(true);
            self.pool_covers(0, POOL_BYTES);
        }
        is_free
    }

    /// Holds as much of the pool as `total` bytes need, unless that would fill it beyond `pool_bytes_max`.
    fn pool_covers(&self, total: usize, pool_bytes_max: usize) -> bool {
        let held = self.pooled_bytes.get();
        let needed = total.saturating_sub(OWN_BYTES);
        let change =
            |all: usize| Some(all - held + needed).filter(|all| needed < held || *all <= pool_bytes_max);
        let covers =
            needed == held || self.memory.pooled_bytes.fetch_update(Relaxed, Relaxed, change).is_ok();
        if covers {
            self.pooled_bytes.set(needed);
        }
        covers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::random::Random;

    fn takes_at_once(holding: &Holding<'_>, bytes: usize) -> bool {
        holding.take(bytes, || Err(QueryError::Abandoned)).is_ok()
    }

    #[test]
    fn queries_stay_within_the_whole_and_one_can_always_go_on() {
        let memory = QueryMemory::new();
        let holdings: Vec<_> = (0..14).map(|_| Holding::new(&memory)).collect();
        let mut random = Random::new(31);
        let mut below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap();
        for _ in 0..20_000 {
            let holding = &holdings[below(holdings.len())];
            let held = holding.bytes.get();
            let scale = 1 << below(26);
            let bytes = below(scale);
            match below(4) {
                0 => holding.give_back(below(held + 1)),
                1 => drop(holding.take_spare(bytes)),
                2 => drop(holding.take_from_pool(bytes)),
                _ if takes_at_once(holding, bytes) || held + bytes > RESERVE_BYTES => {}
                _ => {
                    assert!(held + bytes > OWN_BYTES, "a small query never waits");
                    assert!(
                        !holding.has_reserve.get() && holdings.iter().any(|other| other.has_reserve.get())
                    );
                }
            }
            let total: usize = holdings.iter().map(|holding| holding.bytes.get()).sum();
            assert!(total <= holdings.len() * OWN_BYTES + POOL_BYTES + RESERVE_BYTES);
        }
        holdings.iter().for_each(|holding| holding.give_back(holding.bytes.get()));
        assert_eq!((memory.pooled_bytes.load(Relaxed), memory.is_reserve_taken.load(Relaxed)), (0, false));
    }

    #[test]
    fn the_query_with_the_reserve_learns_that_another_waits() {
        let memory = QueryMemory::new();
        let [first, second] = [&memory; 2].map(Holding::new);
        assert!(
            takes_at_once(&first, RESERVE_BYTES) && !takes_at_once(&first, 1) && !first.holds_others_up()
        );
        let waited = second.take(RESERVE_BYTES, || {
            assert!(first.holds_others_up());
            first.give_back(RESERVE_BYTES);
            Ok(())
        });
        assert!(waited.is_ok() && second.has_reserve.get());
    }
}
