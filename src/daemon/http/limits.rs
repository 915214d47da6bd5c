//! Limits how many queries and followers run at once, and each caller's share of them.
//!
//! Followers stay as long as they like, so they have a limit apart from that of queries. The control socket
//! has limits of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::caller::Caller;
use super::error::ApiError;

/// The limits of long-running HTTP requests, by kind of request and by how it came.
#[derive(Debug)]
pub(super) struct RequestLimits {
    queries: Limit,
    followers: Limit,
    control_queries: Limit,
    control_followers: Limit,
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
            queries: Limit { share: 8, common: 8, reserved: 2, holders: RefCell::default() },
            followers: Limit { share: 8, common: 24, reserved: 8, holders: RefCell::default() },
            control_queries: Limit { share: 4, common: 4, reserved: 0, holders: RefCell::default() },
            control_followers: Limit { share: 8, common: 8, reserved: 0, holders: RefCell::default() },
        }
    }

    /// Takes a permit for a query, an export or a backup.
    pub fn acquire_query(&self, caller: &Caller) -> Result<OwnedSemaphorePermit, ApiError> {
        let limit = if caller.from_control { &self.control_queries } else { &self.queries };
        limit.acquire(&caller.holder).ok_or_else(too_many)
    }

    /// Takes a permit for a request that waits for messages or readings, however long that takes.
    pub fn acquire_follower(&self, caller: &Caller) -> Result<OwnedSemaphorePermit, ApiError> {
        let limit = if caller.from_control { &self.control_followers } else { &self.followers };
        limit.acquire(&caller.holder).ok_or_else(too_many)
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
