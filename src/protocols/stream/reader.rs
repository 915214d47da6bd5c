//! One reader: its position in the stream, and how records reach its queue.

use gatewayd_base::limits::SHARED_ADDRESS_BYTES_MAX;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, QueueIndex, may_receive};
use gatewayd_series::{StreamPage, StreamStart};

use super::ReaderId;
use super::page::{MessageForms, Record, Wanted};

/// A filter counts as one more unit of work for so many bytes that it may look at.
const FILTERED_BYTES_PER_WORK: u64 = 256;

#[derive(Debug)]
pub(super) struct Reader {
    pub feed: ReaderId,
    /// The queue that its client consumes; `None` for a follower.
    pub queue: Option<QueueIndex>,
    pub wanted: Wanted,
    /// Where it goes on. After its first page that is an offset.
    pub start: StreamStart,
    /// It passes over records until it finds one of this time or later.
    pub since_ms: Option<i64>,
    /// One of its own pages has reached the end of the stream, so it may use the shared tail.
    pub has_caught_up: bool,
    /// Records before its next one are gone.
    pub follows_gap: bool,
    /// The user of its client.
    pub user: Option<Box<str>>,
    /// The charge of the message for which its queue had no room.
    pub refused_bytes: Option<u64>,
    pub state: State,
}

/// What a reader waits for.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum State {
    /// Its turn in a step or, for a follower, the next call.
    Turn,
    /// Its client, to take messages or to settle some; or the time to try again.
    Client,
    /// A page of its own.
    Page,
    /// New records at the end of the stream.
    Records,
    /// The call that takes this page, for a follower.
    Call(Box<StreamPage>),
}

/// What a reader borrows to fill its queue.
pub(super) struct Filling<'a> {
    pub broker: &'a mut Broker,
    pub now: Now,
    pub forms: &'a MessageForms,
    /// Counts the records that are looked at.
    pub work: &'a mut u64,
}

impl Reader {
    pub const fn new(feed: ReaderId, queue: Option<QueueIndex>, wanted: Wanted, start: StreamStart) -> Self {
        Self {
            feed,
            queue,
            wanted,
            start,
            since_ms: None,
            has_caught_up: false,
            follows_gap: false,
            user: None,
            refused_bytes: None,
            state: State::Turn,
        }
    }

    pub const fn offset(&self) -> Option<u64> {
        if let StreamStart::Offset(offset) = self.start { Some(offset) } else { None }
    }

    /// Puts a record into the queue unless the reader does not want it, and moves on. With `is_filtered` the
    /// store has applied the filter. False when the queue has no room, so that the reader stays before it.
    pub fn take(&mut self, filling: &mut Filling<'_>, record: &Record, is_filtered: bool) -> bool {
        let Filling { broker, now, forms, work } = filling;
        let must_filter = !is_filtered && self.wanted.has_filter();
        **work += 1 + if must_filter { record.filtered_bytes() / FILTERED_BYTES_PER_WORK } else { 0 };
        self.since_ms.take_if(|since_ms| record.time_ms() >= *since_ms);
        let is_wanted =
            self.since_ms.is_none() && (!must_filter || record.is_wanted(&self.wanted, forms, now.wall));
        if is_wanted && let Some(queue) = self.queue {
            let held = record.message(broker, forms, self.follows_gap);
            if broker.enqueue_held(*now, queue, &held) {
                // The mark of a gap must not vanish with a message that the access rules withhold.
                self.follows_gap =
                    self.follows_gap && !may_receive(broker, self.user.as_deref(), &held.message);
            } else if held.message.address.len() <= SHARED_ADDRESS_BYTES_MAX {
                // A longer topic is no routing key: the broker counts such a message, and it is passed over.
                self.start = StreamStart::Offset(record.offset);
                self.refused_bytes = Some(held.message.charge() as u64);
                return false;
            }
        }
        self.start = StreamStart::Offset(record.offset + 1);
        true
    }
}
