//! The unused capacity of a queue's lists. `memory_max` counts entries, so the room that a burst has left must go.
//!
//! No list shrinks when a message leaves it: one that fills and drains in every round would then allocate in every
//! round. All are trimmed together from time to time, and a busy one grows again once.

use std::collections::VecDeque;

use super::{Queue, Role};

/// The capacity of a list's first allocation. It stays, so that a trickle of messages allocates nothing.
const KEPT: usize = 4;

/// Frees the room of a list that is less than a quarter full, and leaves it enough to double.
pub(super) fn trim<T>(list: &mut VecDeque<T>) {
    if list.capacity() > KEPT.max(4 * list.len()) {
        list.shrink_to(2 * list.len());
    }
}

impl Queue {
    /// Trims each list that grows with the queue's messages.
    pub fn trim_lists(&mut self) {
        trim(&mut self.in_flight);
        self.dying.if_used().into_iter().for_each(trim);
        self.waiting.trim_lists();
        match &mut self.role {
            Role::Session(session) => {
                session.replay.if_used().into_iter().for_each(trim);
                session.releasing.if_used().into_iter().for_each(trim);
            }
            Role::Named(named) => trim(&mut named.dead),
            Role::Collection(_) => {}
        }
    }
}
