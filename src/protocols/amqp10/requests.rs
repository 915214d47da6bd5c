//! Keeps a reply behind the outcome of its request.
//!
//! A request reaches its responder at once, but its `accepted` waits for the flash. A client that expects a
//! reply only once the request is accepted, as RabbitMQ's Go client does, would drop a reply that came first.
//! For RabbitMQ's libraries the attach of a consumer is a request too, and its deliveries are the replies.

use std::collections::{BTreeSet, VecDeque};

use gatewayd_base::time::Mono;

/// The requests of one connection, which are its unsettled messages with a `reply-to`. They are numbered from 1.
#[derive(Debug, Default)]
pub(super) struct Requests {
    published: u64,
    /// The newest of them that is an attach.
    last_attach: u64,
    /// Those whose outcome is not in the output yet.
    owed: BTreeSet<u64>,
    /// The outcomes of all requests up to this one are in the output.
    settled: u64,
    /// For each recent write of outcomes: when the pause after it ends, and `settled` at the time of the write.
    pauses: VecDeque<(Mono, u64)>,
    /// The outcomes of all requests up to this one have been written to the socket, and their pause is over.
    answered: u64,
}

impl Requests {
    /// Numbers a request whose outcome must wait.
    pub fn publish(&mut self) -> u64 {
        self.published += 1;
        self.owed.insert(self.published);
        self.published
    }

    /// Numbers an attach, whose answer is in the output already.
    pub fn attach(&mut self) -> u64 {
        self.last_attach = self.publish();
        self.settle(self.last_attach);
        self.last_attach
    }

    /// True when the pause after an attach is still to begin.
    pub fn has_unsent_attach(&self) -> bool {
        self.written() < self.last_attach
    }

    /// The outcomes of all requests up to this one have been written to the socket.
    fn written(&self) -> u64 {
        self.pauses.back().map_or(self.answered, |(_, request)| *request)
    }

    /// The request's outcome is in the output, or will never be sent.
    pub fn settle(&mut self, request: u64) {
        self.owed.remove(&request);
        self.settled = self.owed.first().map_or(self.published, |first| first - 1);
    }

    /// Output has left. Replies to the requests that it settles may follow from `pause_end` on.
    pub fn note_sent(&mut self, pause_end: Mono) {
        if self.written() < self.settled {
            self.pauses.push_back((pause_end, self.settled));
        }
    }

    pub fn end_pauses(&mut self, now: Mono) {
        while let Some((_, request)) = self.pauses.pop_front_if(|(end, _)| *end <= now) {
            self.answered = request;
        }
    }

    pub fn next_pause_end(&self) -> Option<Mono> {
        self.pauses.front().map(|(end, _)| *end)
    }

    /// The request that a reply must wait for if it comes now.
    pub const fn newest_unanswered(&self) -> Option<u64> {
        if self.answered < self.published { Some(self.published) } else { None }
    }

    pub const fn is_answered(&self, request: u64) -> bool {
        request <= self.answered
    }
}
