//! What all Redis connections of a gateway share: who listens to what, and the accounts of their memory.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use super::lag::Waiting;
use super::subscriptions::Kind;

/// Each of the two accounts may take this part of `limits.memory_max`.
const MEMORY_SHARE: u64 = 4;

/// The state of Redis' protocol that belongs to no single connection.
#[derive(Debug, Default)]
pub struct Shared {
    /// The number of subscribers of each channel, and of each pattern. `PUBSUB CHANNELS` lists them in this
    /// sorted order, where Redis has the order of its hash table.
    channels: BTreeMap<Rc<[u8]>, u64>,
    patterns: BTreeMap<Rc<[u8]>, u64>,
    /// The memory of the messages and copies that wait for slow subscribers.
    pub(super) lag: Account,
    /// The message that began to wait last. Its next subscriber shares the charge.
    pub(super) last_waiting: Weak<Waiting>,
    /// The memory of the commands that wait for `EXEC`.
    pub(super) transactions: Account,
    /// Room for the patterns that match a message. It is empty between deliveries.
    pub(super) matching: Vec<Rc<[u8]>>,
}

impl Shared {
    pub(super) const fn subscribers(&self, kind: Kind) -> &BTreeMap<Rc<[u8]>, u64> {
        match kind {
            Kind::Channel => &self.channels,
            Kind::Pattern => &self.patterns,
        }
    }

    const fn subscribers_mut(&mut self, kind: Kind) -> &mut BTreeMap<Rc<[u8]>, u64> {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
        }
    }

    /// Counts a subscriber. Returns the one copy of the name that all its subscribers use.
    pub(super) fn add_subscriber(&mut self, kind: Kind, name: &[u8]) -> Rc<[u8]> {
        let entry = self.subscribers_mut(kind).entry(name.into());
        let name = Rc::clone(entry.key());
        *entry.or_default() += 1;
        name
    }

    pub(super) fn remove_subscriber(&mut self, kind: Kind, name: &[u8]) {
        let subscribers = self.subscribers_mut(kind);
        match subscribers.get_mut(name) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(subscribers.remove(name)),
        }
    }

    /// True when the slow subscribers together hold more memory than they may.
    #[must_use]
    pub fn lags_too_much(&self, memory_max: u64) -> bool {
        !self.lag.has_room(0, memory_max)
    }
}

/// The sum of some [`Charge`]s.
#[derive(Debug, Default)]
pub(super) struct Account(Rc<Cell<u64>>);

impl Account {
    pub fn charge(&self, bytes: usize) -> Charge {
        let mut charge = Charge { account: Rc::clone(&self.0), bytes: 0 };
        charge.add(bytes);
        charge
    }

    pub fn has_room(&self, bytes: usize, memory_max: u64) -> bool {
        self.0.get() + bytes as u64 <= memory_max / MEMORY_SHARE
    }
}

/// Bytes that count in an [`Account`] until this is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    account: Rc<Cell<u64>>,
    bytes: u64,
}

impl Charge {
    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.account.set(self.account.get() + bytes as u64);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.set(self.account.get() - self.bytes);
    }
}
