//! The calls by which the store learns what to do with the backlog, and hands in its answers.

use gatewayd_base::time::Now;
use gatewayd_store::chunk::{BacklogChanged, ChunkRows};
use gatewayd_store::room::{ReadingsRoom, SeriesSpace};

use crate::Broker;
use crate::backlog::peek::{Peek, Peeked};
use crate::context::chunks::{BacklogRequest, PendingRead, ReadPurpose};
use crate::queue::waiting::Lookup;
use crate::terms::queue::QueueIndex;

impl Broker {
    /// The next request to the store that is no batch.
    pub fn next_backlog_request(&mut self, now: Now) -> Option<BacklogRequest> {
        if self.backlog.quota == 0 {
            return None;
        }
        self.review_blockage();
        if let Some(read) = self.peeks.next_read(&mut self.backlog) {
            return Some(BacklogRequest::Read(read));
        }
        if self.backlog.has_reads_due() {
            self.backlog_context(now).request_rows();
        }
        let request = self.backlog.requests.pop_front();
        // The queues whose turn it was may not have needed a read after all.
        request.or_else(|| self.peeks.next_read(&mut self.backlog).map(BacklogRequest::Read))
    }

    /// Takes the store's answer to a change of the backlog; `None` when it failed as a whole.
    pub fn backlog_changed(&mut self, now: Now, changed: Option<BacklogChanged>) {
        self.in_backlog(now, |backlog| backlog.backlog_changed(changed));
        self.backlog_context(now).use_room();
    }

    /// Takes the series store's measurement of its file and of the disk.
    pub fn note_series_space(&mut self, now: Now, space: SeriesSpace) {
        self.in_backlog(now, |backlog| backlog.note_series_space(space));
    }

    /// How far the next flush may grow `series.redb`.
    pub fn room_for_readings(&mut self, now: Now) -> ReadingsRoom {
        self.backlog_context(now).room_for_readings()
    }

    /// Takes the rows that the store has read; `None` when they cannot be read now.
    pub fn backlog_read(&mut self, now: Now, read: Option<ChunkRows>) {
        if let Some(number) = self.backlog.peeking.take() {
            return self.peeks.take_rows(number, read);
        }
        let Some(PendingRead { index, purpose, .. }) = self.backlog_context(now).end_read(read) else {
            return;
        };
        if purpose == ReadPurpose::Search {
            self.resume_queue(now, index);
        } else {
            self.resume_fronts(now, index, purpose == ReadPurpose::Deliver);
        }

        // What the rules have not taken leaves memory again, but for the message that a polling client is about to get.
        let mut sessions = self.session_context(now);
        if purpose == ReadPurpose::Search {
            sessions.unload_searched(index);
        }
        let usage = sessions.context.usage();
        if usage.is_memory_nearly_full()
            && let Some(queue) = sessions.queues.get_mut(index)
            && (purpose != ReadPurpose::Deliver || queue.session().is_some())
        {
            queue.unload(usage);
        }
    }

    /// True when the queue's next message is on flash only. Its rows are requested, and the caller asks again
    /// later.
    pub fn awaits_rows(&mut self, index: QueueIndex) -> bool {
        let Some(queue) = self.queues.get_mut(index) else { return false };
        // With read rules the head may be a stub that nobody needs.
        let next = if self.read_rules.is_some() { queue.waiting.head() } else { queue.waiting.next() };
        if let Lookup::Unread(unread) = next {
            queue.read(&mut self.backlog, unread, ReadPurpose::Deliver);
        }
        queue.waiting.awaited_for_delivery().next().is_some()
    }

    /// Begins to gather the first `limit` messages of a queue, under a number that the caller chooses.
    /// [`Broker::poll_peeked`] names it when that is done.
    pub fn start_peek(&mut self, number: u64, index: QueueIndex, limit: usize) {
        if let Some(queue) = self.queues.get(index) {
            self.peeks.start(number, Peek::new(queue, limit));
        }
    }

    /// The number of a peek that waits for the store no more.
    pub fn poll_peeked(&mut self) -> Option<u64> {
        self.peeks.finished.pop()
    }

    /// Ends a peek. Answers its messages in the order in which they leave, unless some have not been read.
    pub fn end_peek(&mut self, number: u64) -> Option<Vec<Peeked>> {
        self.peeks.end(number).filter(Peek::is_complete).map(Peek::into_messages)
    }

    /// The first `limit` messages of a queue, or fewer if the next is on flash only.
    #[must_use]
    pub fn first_in_memory(&self, index: QueueIndex, limit: usize) -> Vec<Peeked> {
        self.queue(index).map(|queue| Peek::new(queue, limit).into_messages()).unwrap_or_default()
    }

    /// Counts bytes against the flash budget that neither a batch nor the backlog wrote.
    pub fn spend_flash(&mut self, now: Now, bytes: u64) {
        self.ledger.spend(now.mono, bytes);
    }

    /// One sentence for each resource that is short, for `status`.
    pub fn shortages(&self) -> impl Iterator<Item = &'static str> {
        self.gauges().shortages()
    }
}
