//! A bounded number of sockets, shared fairly by address: HTTP connections, TLS handshakes, clients being turned away.
//!
//! While there is room nobody is disturbed. In a full lobby a newcomer takes the place of a connection that has proved
//! nothing, first of the address that holds the most. Each phase has a time for which it is safe from that.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::auth::address_of;

/// An address crowds the lobby when it holds more than one place in so many.
const CROWD_DIVISOR: usize = 8;

/// How far a connection has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::net) enum Phase {
    Handshake,
    /// It has shown no valid login.
    Stranger,
    /// Its password waits to be checked.
    Checking,
    /// It was turned away and has its answer.
    Answered,
    /// Let in, between two requests.
    Idle,
    /// Let in, with a request under way.
    Busy,
}

impl Phase {
    /// How long it keeps its place while others wait.
    const fn patience(self, in_crowd: bool) -> Duration {
        Duration::from_millis(match (self, in_crowd) {
            (Self::Answered, _) => 0,
            (Self::Stranger, true) => 100,
            (Self::Checking, true) => 250,
            (Self::Handshake, true) | (Self::Stranger, false) => 1000,
            (Self::Idle, _) | (Self::Checking, false) => 2000,
            (Self::Handshake, false) => 10_000,
            (Self::Busy, true) => 30_000,
            (Self::Busy, false) => 3_600_000,
        })
    }
}

/// See the module's head.
#[derive(Debug)]
pub(in crate::net) struct Lobby {
    places: usize,
    seats: RefCell<Vec<Rc<Seat>>>,
    changed: Notify,
}

#[derive(Debug)]
struct Seat {
    address: Box<str>,
    phase: Cell<Phase>,
    since: Cell<Instant>,
    ended: Notify,
}

/// A place in a lobby, until it is dropped or ended.
#[derive(Debug)]
pub(in crate::net) struct Place {
    lobby: Rc<Lobby>,
    seat: Rc<Seat>,
}

impl Lobby {
    pub fn new(places: usize) -> Rc<Self> {
        Rc::new(Self { places, seats: RefCell::default(), changed: Notify::new() })
    }

    /// Waits for a free place, or for one that may be taken.
    pub async fn enter(self: &Rc<Self>, peer: &str, phase: Phase) -> Place {
        while let Some((seat, due)) = self.next_to_go() {
            if due <= Instant::now() {
                self.end(&seat);
            } else {
                drop(timeout_at(due, self.changed.notified()).await);
            }
        }
        let seat = Rc::new(Seat {
            address: address_of(peer).into(),
            phase: Cell::new(phase),
            since: Cell::new(Instant::now()),
            ended: Notify::new(),
        });
        self.seats.borrow_mut().push(Rc::clone(&seat));
        Place { lobby: Rc::clone(self), seat }
    }

    /// Who makes room, and when; `None` while there is room.
    fn next_to_go(&self) -> Option<(Rc<Seat>, Instant)> {
        let seats = self.seats.borrow();
        if seats.len() < self.places {
            return None;
        }
        let mut held = BTreeMap::new();
        for seat in seats.iter() {
            *held.entry(&*seat.address).or_insert(0) += 1;
        }
        let ranked = seats.iter().map(|seat| {
            let (count, phase) = (held[&*seat.address], seat.phase.get());
            let in_crowd = count > self.places / CROWD_DIVISOR;
            let blame = if in_crowd && !matches!(phase, Phase::Idle | Phase::Busy) { count } else { 0 };
            ((Reverse(blame), seat.since.get() + phase.patience(in_crowd)), seat)
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|((_, due), seat)| (Rc::clone(seat), due))
    }

    fn end(&self, seat: &Rc<Seat>) {
        self.seats.borrow_mut().retain(|other| !Rc::ptr_eq(other, seat));
        seat.ended.notify_one();
        self.changed.notify_one();
    }
}

impl Place {
    /// Runs `work` for as long as the place lasts.
    pub async fn hold<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.seat.ended.notified() => None,
            done = work => Some(done),
        }
    }

    /// A stranger's time runs from its arrival: further attempts do not renew it.
    pub fn set_phase(&self, phase: Phase) {
        self.seat.phase.set(phase);
        if matches!(phase, Phase::Idle | Phase::Busy) {
            self.seat.since.set(Instant::now());
        }
        self.lobby.changed.notify_one();
    }

    /// This connection got through, so the others of its address wait for the gateway and not the other way round: a
    /// fleet behind one NAT keeps its places on a slow board.
    pub fn vouch_for_address(&self) {
        let now = Instant::now();
        for seat in self.lobby.seats.borrow().iter().filter(|seat| seat.address == self.seat.address) {
            seat.since.set(now);
        }
    }

    /// Gives the place up, which cancels [`Self::hold`].
    pub fn end(&self) {
        self.lobby.end(&self.seat);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_oldest_stranger_of_the_largest_crowd_makes_room() {
        let lobby = Lobby::new(8);
        let mut places = Vec::new();
        let early = [("lone:1", Phase::Stranger), ("crowd:1", Phase::Idle), ("crowd:2", Phase::Busy)];
        for (peer, phase) in early.into_iter().chain([("crowd:3", Phase::Stranger); 7]) {
            places.push(lobby.enter(peer, phase).await);
        }
        for (number, place) in places.iter().enumerate() {
            assert_eq!(place.hold(async {}).await.is_none(), matches!(number, 3 | 4), "{number}");
        }
        drop(places);
        assert!(lobby.seats.borrow().is_empty());
    }
}
