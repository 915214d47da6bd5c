//! A bounded number of sockets, shared fairly by address. There is one pool each for HTTP connections, TLS
//! handshakes, and clients that are being refused.
//!
//! While a slot is free nobody is disturbed. In a full pool a new socket evicts one that has not logged in,
//! first from the address that holds the most slots. Each phase has a grace period during which a socket is
//! not evicted.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use gatewayd_auth::address_of;

/// An address is over its share when it holds more than one slot in this many.
const FAIR_SHARE_DIVISOR: usize = 8;

/// How far a connection has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// The client has not sent a whole TLS hello yet.
    BeforeHello,
    /// The client has sent its hello. A small device now computes for seconds.
    Handshake,
    /// The client has shown no valid login.
    Unauthenticated,
    /// The client's password waits to be checked.
    Checking,
    /// The client was refused and has been sent the reason.
    Answered,
    /// The client is admitted, and between two requests.
    Idle,
    /// The client is admitted, and has a request under way.
    Busy,
}

impl Phase {
    /// How long a socket in this phase keeps its slot while others wait.
    const fn grace_period(self, is_over_share: bool) -> Duration {
        Duration::from_millis(match (self, is_over_share) {
            (Self::Answered, _) => 0,
            (Self::Unauthenticated, true) => 100,
            (Self::Checking, true) => 250,
            (Self::BeforeHello, true) | (Self::Unauthenticated, false) => 1000,
            (Self::Idle, _) | (Self::Checking, false) => 2000,
            (Self::Handshake, true) => 5000,
            (Self::BeforeHello | Self::Handshake, false) => 10_000,
            (Self::Busy, true) => 30_000,
            (Self::Busy, false) => 3_600_000,
        })
    }
}

/// A fixed number of slots for sockets, with fair eviction when all are taken.
#[derive(Debug)]
pub(crate) struct SocketPool {
    capacity: usize,
    slots: RefCell<Vec<Rc<Slot>>>,
    changed: Notify,
}

/// The pool's record of one socket.
#[derive(Debug)]
struct Slot {
    address: Box<str>,
    phase: Cell<Phase>,
    /// When the present grace period began.
    since: Cell<Instant>,
    ended: Notify,
}

/// The right to keep a socket open. It lasts until it is dropped or the pool evicts it.
#[derive(Debug)]
pub(crate) struct SlotPermit {
    pool: Rc<SocketPool>,
    slot: Rc<Slot>,
}

impl SocketPool {
    pub fn new(capacity: usize) -> Rc<Self> {
        Rc::new(Self { capacity, slots: RefCell::default(), changed: Notify::new() })
    }

    /// Takes a slot. In a full pool it waits until one is free or a socket's grace period is over.
    pub async fn acquire(self: &Rc<Self>, peer: &str, phase: Phase) -> SlotPermit {
        while let Some((slot, due)) = self.next_to_evict() {
            if due <= Instant::now() {
                self.end(&slot);
            } else {
                drop(timeout_at(due, self.changed.notified()).await);
            }
        }
        let slot = Rc::new(Slot {
            address: address_of(peer).into(),
            phase: Cell::new(phase),
            since: Cell::new(Instant::now()),
            ended: Notify::new(),
        });
        self.slots.borrow_mut().push(Rc::clone(&slot));
        SlotPermit { pool: Rc::clone(self), slot }
    }

    /// The slot that is evicted next, and when. `None` while a slot is free.
    fn next_to_evict(&self) -> Option<(Rc<Slot>, Instant)> {
        let slots = self.slots.borrow();
        if slots.len() < self.capacity {
            return None;
        }
        let mut held = BTreeMap::new();
        for slot in slots.iter() {
            *held.entry(&*slot.address).or_insert(0) += 1;
        }
        let ranked = slots.iter().map(|slot| {
            let count = held[&*slot.address];
            let phase = slot.phase.get();
            let is_over_share = count > self.capacity / FAIR_SHARE_DIVISOR;
            let excess = if is_over_share && !matches!(phase, Phase::Idle | Phase::Busy) { count } else { 0 };
            ((Reverse(excess), slot.since.get() + phase.grace_period(is_over_share)), slot)
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|((_, due), slot)| (Rc::clone(slot), due))
    }

    fn end(&self, slot: &Rc<Slot>) {
        self.slots.borrow_mut().retain(|other| !Rc::ptr_eq(other, slot));
        slot.ended.notify_one();
        self.changed.notify_one();
    }
}

impl SlotPermit {
    /// Runs `work`. Returns `None` if the slot is evicted or ended first.
    pub async fn run_until_evicted<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.slot.ended.notified() => None,
            done = work => Some(done),
        }
    }

    /// Moves the socket to another phase. Only an admitted socket gets a new grace period, so failed logins
    /// do not renew it.
    pub fn set_phase(&self, phase: Phase) {
        self.slot.phase.set(phase);
        if matches!(phase, Phase::Idle | Phase::Busy) {
            self.slot.since.set(Instant::now());
        }
        self.pool.changed.notify_one();
    }

    /// Restarts the grace periods of all sockets from this address. One of them got through, so the others
    /// are waiting for the gateway and not stalling. That way a fleet behind one NAT keeps its slots on a
    /// slow board.
    pub fn renew_grace_of_address(&self) {
        let now = Instant::now();
        for slot in self.pool.slots.borrow().iter().filter(|slot| slot.address == self.slot.address) {
            slot.since.set(now);
        }
    }

    /// Frees the slot, which cancels [`Self::run_until_evicted`].
    pub fn end(&self) {
        self.pool.end(&self.slot);
    }
}

impl Drop for SlotPermit {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_oldest_unauthenticated_socket_of_the_busiest_address_is_evicted() {
        let pool = SocketPool::new(8);
        let mut permits = Vec::new();
        let early = [("lone:1", Phase::Unauthenticated), ("crowd:1", Phase::Idle), ("crowd:2", Phase::Busy)];
        for (peer, phase) in early.into_iter().chain([("crowd:3", Phase::Unauthenticated); 7]) {
            permits.push(pool.acquire(peer, phase).await);
        }
        for (number, permit) in permits.iter().enumerate() {
            assert_eq!(
                permit.run_until_evicted(async {}).await.is_none(),
                matches!(number, 3 | 4),
                "{number}"
            );
        }
        drop(permits);
        assert!(pool.slots.borrow().is_empty());
    }
}
