//! Limits how many queries, jobs and followers there are at once, and each caller's share of them.
//!
//! A query or a job first takes a place in the line, and is refused only if there is none. Followers stay as long as
//! they like, so they have a limit of their own and do not wait. The control socket has all limits once more.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::caller::Caller;
use super::error::ApiError;
use crate::stores::query_line::{QueryLine, QueryTicket, TIME_LIMIT, acquire, waited_too_long};

/// Counts a request against its limits until it is dropped.
pub(super) type Permits = Vec<OwnedSemaphorePermit>;

/// The limits of long-running HTTP requests, by how they came.
#[derive(Debug)]
pub(super) struct RequestLimits {
    line: QueryLine,
    listeners: Limits,
    control: Limits,
    /// Its holders are rules.
    replays: WaitingLimit,
}

#[derive(Debug)]
struct Limits {
    /// Queries and jobs, running or waiting. They leave some of the connections to other requests.
    places: Limit,
    /// Large queries that have a turn, are next in line, or still send their answer.
    large_queries: WaitingLimit,
    jobs: WaitingLimit,
    followers: Limit,
}

/// A number of permits that requests wait for, of which one holder may have a share.
#[derive(Debug)]
struct WaitingLimit {
    share: usize,
    all: Arc<Semaphore>,
    holders: RefCell<BTreeMap<Box<str>, Arc<Semaphore>>>,
}

/// A number of permits that is shared fairly among their holders, which are users or addresses.
#[derive(Debug)]
struct Limit {
    /// The most permits that one holder may have.
    share: usize,
    /// Permits that any holder may take.
    common: usize,
    /// Further permits, for holders that have none yet.
    reserved: usize,
    holders: RefCell<BTreeMap<Box<str>, Arc<Semaphore>>>,
}

impl RequestLimits {
    pub fn new() -> Self {
        Self {
            line: QueryLine::new(),
            replays: WaitingLimit::new(1, Semaphore::MAX_PERMITS),
            listeners: Limits {
                places: Limit { share: 100, common: 100, reserved: 12, holders: RefCell::default() },
                large_queries: WaitingLimit::new(8, 10),
                jobs: WaitingLimit::new(8, 10),
                followers: Limit { share: 8, common: 24, reserved: 8, holders: RefCell::default() },
            },
            control: Limits {
                places: Limit { share: 16, common: 16, reserved: 0, holders: RefCell::default() },
                large_queries: WaitingLimit::new(4, 4),
                jobs: WaitingLimit::new(4, 4),
                followers: Limit { share: 8, common: 8, reserved: 0, holders: RefCell::default() },
            },
        }
    }

    /// Takes a place in the line, for a query or an export.
    pub fn acquire_place(&self, caller: &Caller) -> Result<Permits, ApiError> {
        Ok(vec![self.of(caller).places.acquire(&caller.holder).ok_or_else(too_many)?])
    }

    /// The ticket of a query that has its place.
    pub fn query_ticket(&self, caller: &Caller) -> QueryTicket {
        QueryTicket {
            line: self.line.clone(),
            threads: self.of(caller).large_queries.semaphores(&caller.holder),
            hang_up: Arc::clone(&caller.hang_up),
        }
    }

    /// Takes a place, and waits for other jobs: records, reports, tests and replays of rules, peeks, moves and backups.
    pub async fn acquire_job(&self, caller: &Caller) -> Result<Permits, ApiError> {
        let mut permits = self.acquire_place(caller)?;
        let waiting = async {
            for semaphore in self.of(caller).jobs.semaphores(&caller.holder) {
                permits.push(acquire(&semaphore).await);
            }
        };
        timeout(TIME_LIMIT, waiting).await.map_err(|_| waited_too_long(TIME_LIMIT))?;
        Ok(permits)
    }

    /// Waits for the earlier replays of a rule. Those have older declarations and snapshots, and must not write last.
    pub async fn acquire_replay(&self, rule: &str) -> OwnedSemaphorePermit {
        let [of_rule, _] = self.replays.semaphores(rule);
        acquire(&of_rule).await
    }

    /// Takes a permit for a request that waits for messages or readings, however long that takes.
    pub fn acquire_follower(&self, caller: &Caller) -> Result<OwnedSemaphorePermit, ApiError> {
        self.of(caller).followers.acquire(&caller.holder).ok_or_else(too_many)
    }

    const fn of(&self, caller: &Caller) -> &Limits {
        if caller.from_control { &self.control } else { &self.listeners }
    }
}

impl WaitingLimit {
    fn new(share: usize, all: usize) -> Self {
        Self { share, all: Arc::new(Semaphore::new(all)), holders: RefCell::default() }
    }

    /// The holder's share and the whole, in the order in which they are acquired.
    fn semaphores(&self, holder: &str) -> [Arc<Semaphore>; 2] {
        let mut holders = self.holders.borrow_mut();
        holders.retain(|_, share| Arc::strong_count(share) > 1);
        let share = holders.entry(holder.into()).or_insert_with(|| Arc::new(Semaphore::new(self.share)));
        [Arc::clone(share), Arc::clone(&self.all)]
    }
}

fn too_many() -> ApiError {
    ApiError::unavailable("too many queries at once")
}

impl Limit {
    fn acquire(&self, holder: &str) -> Option<OwnedSemaphorePermit> {
        let mut holders = self.holders.borrow_mut();
        holders.retain(|_, share| share.available_permits() < self.share);
        let taken: usize = holders.values().map(|share| self.share - share.available_permits()).sum();
        let permits_max =
            if holders.contains_key(holder) { self.common } else { self.common + self.reserved };
        if taken >= permits_max {
            return None;
        }
        let share = holders.entry(holder.into()).or_insert_with(|| Arc::new(Semaphore::new(self.share)));
        Arc::clone(share).try_acquire_owned().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_at_their_share_leave_permits_for_new_holders() {
        let limit = Limit { share: 3, common: 5, reserved: 2, holders: RefCell::default() };
        let take_all = |holder| std::iter::from_fn(|| limit.acquire(holder)).collect::<Vec<_>>();
        let held = ["a", "b", "c", "d", "e"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [3, 2, 1, 1, 0]);
        drop(held);
        assert_eq!(take_all("e").len(), 3);
        assert_eq!(limit.holders.borrow().len(), 1);
    }
}
