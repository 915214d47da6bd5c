//! A feed: the readers of one stream, and the newest records, which they share.

use std::collections::{BTreeSet, VecDeque, vec_deque};
use std::ops::Range;

use gatewayd_broker::QueueIndex;
use gatewayd_series::StreamReading;

use super::ReaderId;
use super::page::{Page, Record};

/// The stream that a feed reads.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Source {
    Collection(Box<str>),
    Declared(QueueIndex),
}

#[derive(Debug)]
pub(super) struct Feed {
    pub source: Source,
    pub readers: usize,
    /// `None` until a reader has reached the end of the stream.
    pub tail: Option<Tail>,
    /// The readers that have had all of the tail.
    pub waiting: BTreeSet<ReaderId>,
    /// The tail is being extended, or waits for new records.
    pub is_extending: bool,
    /// The last page of the tail was provisional, so only followers may read from the tail.
    pub is_provisional: bool,
}

/// All records of a stream from one offset up to another.
#[derive(Debug)]
pub(super) struct Tail {
    from: u64,
    pub next: u64,
    /// The stream is known to have records behind `next`.
    pub has_more: bool,
    records: VecDeque<Record>,
    bytes: u64,
}

impl Feed {
    pub const fn new(source: Source) -> Self {
        Self {
            source,
            readers: 0,
            tail: None,
            waiting: BTreeSet::new(),
            is_extending: false,
            is_provisional: false,
        }
    }

    /// A reader has found the end of the stream. A tail that nobody follows moves there.
    pub fn reach(&mut self, end: u64) {
        let is_left_behind = |tail: &Tail| tail.next < end && !self.is_extending;
        if self.tail.as_ref().is_none_or(is_left_behind) {
            self.tail =
                Some(Tail { from: end, next: end, has_more: false, records: VecDeque::new(), bytes: 0 });
        }
    }

    /// Takes the page that was asked for at the end of the tail, and returns the readers that can go on. If
    /// the page does not join on, the tail ends, and each reader finds the gap by a page of its own.
    pub fn extend(&mut self, page: Option<Page>) -> BTreeSet<ReaderId> {
        self.is_extending = false;
        match (&mut self.tail, page) {
            (Some(tail), Some(page)) if !page.follows_gap && page.next >= tail.next => {
                tail.has_more = page.end.is_none();
                if page.next == tail.next {
                    return BTreeSet::new();
                }
                tail.next = page.next;
                tail.bytes += page.records.iter().map(Record::memory_bytes).sum::<u64>();
                tail.records.extend(page.records);
            }
            _ => self.tail = None,
        }
        std::mem::take(&mut self.waiting)
    }

    /// The tail's readings at these offsets. The only reader of a feed takes them out, and others get copies.
    pub fn readings(&mut self, offsets: Range<u64>) -> Vec<StreamReading> {
        let Some(tail) = &mut self.tail else { return Vec::new() };
        let position = |offset: u64| tail.records.partition_point(|record| record.offset < offset);
        let (first, end) = (position(offsets.start), position(offsets.end));
        let mut readings = Vec::with_capacity(end - first);
        if self.readers > 1 {
            readings.extend(tail.records.range(first..end).filter_map(|record| record.reading().cloned()));
            return readings;
        }
        tail.from = offsets.end;
        tail.bytes -= tail.records.range(..end).map(Record::memory_bytes).sum::<u64>();
        readings.extend(tail.records.drain(..end).skip(first).filter_map(Record::into_reading));
        readings
    }

    /// Forgets the records that no reader needs, and the oldest beyond `bytes_max`.
    pub fn trim(&mut self, bytes_max: u64) {
        let bytes_max = if self.waiting.len() == self.readers { 0 } else { bytes_max };
        let Some(tail) = &mut self.tail else { return };
        while tail.bytes > bytes_max
            && let Some(oldest) = tail.records.pop_front()
        {
            tail.bytes -= oldest.memory_bytes();
            tail.from = oldest.offset + 1;
        }
        tail.records.shrink_to(2 * tail.records.len());
    }
}

impl Tail {
    /// The records from an offset on; `None` when the tail begins later.
    pub fn records_from(&self, offset: u64) -> Option<vec_deque::Iter<'_, Record>> {
        let first = self.records.partition_point(|record| record.offset < offset);
        (offset >= self.from).then(|| self.records.range(first..))
    }
}
