//! The copies that wait for a subscriber whose output is full.
//!
//! They wait by reference, so a message that a hundred subscribers have not read yet is in memory once.

use std::collections::VecDeque;
use std::rc::Rc;

use gatewayd_broker::Held;

use super::shared::{Charge, Shared};

/// The memory of a message beside its bytes, roughly.
const MESSAGE_BYTES: usize = size_of::<(Held, Waiting, [usize; 12])>();
/// The memory of a copy, with the spare room of its queue.
const COPY_BYTES: usize = 2 * size_of::<WaitingCopy>();

/// A message of which some copies wait.
#[derive(Debug)]
pub(super) struct Waiting {
    pub held: Rc<Held>,
    _charge: Charge,
}

/// One copy, and the pattern that brought it.
#[derive(Debug)]
pub(super) struct WaitingCopy {
    pub message: Rc<Waiting>,
    pub pattern: Option<Rc<[u8]>>,
    _charge: Charge,
}

impl WaitingCopy {
    /// The bytes that it counts against its subscriber's bound.
    fn bytes(&self) -> u64 {
        (self.message.held.message.charge() + COPY_BYTES) as u64
    }
}

/// One subscriber's copies, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Lag {
    copies: VecDeque<WaitingCopy>,
    bytes: u64,
}

impl Lag {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn push(&mut self, shared: &mut Shared, held: &Rc<Held>, pattern: Option<&Rc<[u8]>>) {
        let known = shared.last_waiting.upgrade().filter(|last| Rc::ptr_eq(&last.held, held));
        let message = known.unwrap_or_else(|| {
            let charge = shared.lag.charge(held.message.charge() + MESSAGE_BYTES);
            Rc::new(Waiting { held: Rc::clone(held), _charge: charge })
        });
        shared.last_waiting = Rc::downgrade(&message);
        let copy = WaitingCopy { message, pattern: pattern.cloned(), _charge: shared.lag.charge(COPY_BYTES) };
        self.bytes += copy.bytes();
        self.copies.push_back(copy);
    }

    pub fn pop(&mut self) -> Option<WaitingCopy> {
        let copy = self.copies.pop_front()?;
        self.bytes -= copy.bytes();
        if self.copies.len() <= self.copies.capacity() / 4 {
            self.copies.shrink_to(2 * self.copies.len());
        }
        Some(copy)
    }
}
