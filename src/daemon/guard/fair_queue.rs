//! The order in which waiting logins have their passwords checked.
//!
//! The next check goes to the address that has cost least since the queue was last empty, and there to the
//! user name that has cost least. A wrong password costs as much as many checks, so guessers wait behind
//! everybody else.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_auth::{Login, address_of};

/// What a wrong password costs, in checks.
pub(super) const FAILURE_COST: u64 = 64;

/// The most accounts that are kept beyond those of waiting logins.
const SPARE_ACCOUNTS_MAX: usize = 4096;

/// A running total of cost, in checks.
type Account = Rc<Cell<u64>>;

/// The accounts of a login: that of its address, and that of its user name at this address. Logins are
/// ordered by them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Accounts([Account; 2]);

impl Accounts {
    pub fn charge(&self, cost: u64) {
        for account in &self.0 {
            account.set(account.get() + cost);
        }
    }
}

/// A queue of logins that hands out the one with the cheapest [`Accounts`] first.
pub(super) struct FairQueue<T> {
    waiting: Vec<(Accounts, T)>,
    /// The accounts, by address alone and by address with the checksum of a user name.
    accounts: BTreeMap<(Box<str>, Option<u32>), Account>,
    /// The length at which the queue is next searched for logins that nobody waits for.
    prune_at: usize,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { waiting: Vec::new(), accounts: BTreeMap::new(), prune_at: 0 }
    }
}

impl<T> FairQueue<T> {
    pub fn push(&mut self, login: Login<'_>, item: T) {
        if self.accounts.len() > SPARE_ACCOUNTS_MAX + 2 * self.waiting.len() {
            self.accounts.retain(|_, account| Rc::strong_count(account) > 1);
        }
        let names = [None, Some(crc32fast::hash(login.user.as_bytes()))];
        let accounts = names
            .map(|name| Rc::clone(self.accounts.entry((address_of(login.peer).into(), name)).or_default()));
        self.waiting.push((Accounts(accounts), item));
    }

    pub fn pop(&mut self) -> Option<(Accounts, T)> {
        let Some((at, _)) = self.waiting.iter().enumerate().min_by_key(|(_, (accounts, _))| accounts) else {
            *self = Self::default();
            return None;
        };
        let (accounts, item) = self.waiting.remove(at);
        accounts.charge(1);
        Some((accounts, item))
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Removes logins that nobody waits for, often enough to keep the queue within twice the number that are
    /// awaited.
    pub fn prune(&mut self, is_awaited: impl Fn(&T) -> bool) {
        if self.waiting.len() >= self.prune_at {
            self.waiting.retain(|(_, item)| is_awaited(item));
            self.prune_at = 2 * self.waiting.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The order in which the users are checked. The passwords of `x` are wrong.
    fn order(logins: &[(&'static str, &'static str)]) -> String {
        let mut queue = FairQueue::default();
        for (peer, user) in logins {
            queue.push(Login { user, peer, client: "" }, *user);
        }
        let served = std::iter::from_fn(|| queue.pop());
        served
            .inspect(|(accounts, user)| accounts.charge(u64::from(*user == "x") * FAILURE_COST))
            .map(|(_, user)| user)
            .collect()
    }

    #[test]
    fn addresses_take_turns_and_guessers_go_last() {
        assert_eq!(order(&[("p:1", "a"), ("p:2", "b"), ("p:3", "c"), ("q:1", "d"), ("q:2", "e")]), "adbec");
        assert_eq!(order(&[("p:1", "x"), ("p:2", "x"), ("q:1", "a"), ("q:2", "b"), ("q:3", "c")]), "xabcx");
        assert_eq!(order(&[("p:1", "x"), ("p:2", "x"), ("p:3", "x"), ("p:4", "a"), ("p:5", "b")]), "xabxx");
    }
}
