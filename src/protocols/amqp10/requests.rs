//! Keeps a reply behind the outcome of its request.
//!
//! A request reaches its responder at once, but its `accepted` waits for the flash. A client that expects a
//! reply only once the request is accepted, as RabbitMQ's Go client does, would drop a reply that came first.

use std::collections::BTreeSet;

/// The requests of one connection, which are its unsettled messages with a `reply-to`. They are numbered from 1.
#[derive(Debug, Default)]
pub(super) struct Requests {
    published: u64,
    /// Those whose outcome is not in the output yet.
    owed: BTreeSet<u64>,
    /// The outcomes of all requests up to this one are in the output.
    settled: u64,
    /// The outcomes of all requests up to this one have been written to the socket.
    answered: u64,
}

impl Requests {
    /// Numbers a request whose outcome must wait.
    pub fn publish(&mut self) -> u64 {
        self.published += 1;
        self.owed.insert(self.published);
        self.published
    }

    /// The request's outcome is in the output, or will never be sent.
    pub fn settle(&mut self, request: u64) {
        self.owed.remove(&request);
        self.settled = self.owed.first().map_or(self.published, |first| first - 1);
    }

    /// Output has left. A reply follows in a write of its own, which gives the client time for the outcome.
    pub const fn note_sent(&mut self) {
        self.answered = self.settled;
    }

    /// The request that a reply must wait for if it comes now.
    pub const fn newest_unanswered(&self) -> Option<u64> {
        if self.answered < self.published { Some(self.published) } else { None }
    }

    pub const fn is_answered(&self, request: u64) -> bool {
        request <= self.answered
    }
}
