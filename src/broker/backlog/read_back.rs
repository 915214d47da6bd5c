//! Rows come back from the backlog when their queue needs them.
//!
//! Nothing waits here: a queue that runs low is put in line, one read at a time is asked for, and its
//! consumers go on when the rows are there.

use std::time::Duration;

use gatewayd_store::chunk::{ChunkRead, ChunkRows};

use super::BacklogContext;
use crate::context::chunks::{BacklogRequest, PendingRead, ReadPurpose};
use crate::context::usage::Usage;
use crate::queue::Queue;

/// Bytes of rows that one read brings: normally, and when memory is short.
const READ_BYTES: usize = 64 * 1024;
const READ_BYTES_SHORT: usize = 8 * 1024;
/// Bytes of rows that the reads of all interleaved chunks of a queue bring together. Each of those chunks is
/// read before the messages of the first can leave in order.
const INTERLEAVED_BYTES: usize = 512 * 1024;
/// The least for an absent session, which only drops its oldest messages. It may be one of
/// thousands that share the chunk, and each gets its own copies.
const READ_BYTES_ABSENT: usize = 1024;
/// Pause after a read that failed.
const READ_RETRY: Duration = Duration::from_secs(1);

impl BacklogContext<'_> {
    /// Asks the store for the rows of the next queue in line.
    pub fn request_rows(&mut self) {
        let now = self.context.now;
        if self.context.backlog.is_reading()
            || self.context.backlog.read_not_before > now.mono
            || !self.gauges().may_read()
        {
            return;
        }
        let is_paused = self.gauges().are_reads_paused();
        while let Some(at) = if is_paused { self.gauges().first_awaited_read() } else { Some(0) }
            && let Some((index, id)) = self.context.backlog.wanted.remove(at)
        {
            let Some(queue) = self.queues.get_mut(index).filter(|queue| queue.id == id) else { continue };
            let Some(read) = queue.begin_read(&mut self.context) else { continue };
            let bytes_max = read_bytes(queue, read, self.context.usage());
            let request = ChunkRead { number: read.unread.number, from: read.unread.key, bytes_max };
            self.context.backlog.reading = Some(read);
            self.context.backlog.requests.push_back(BacklogRequest::Read(request));
            return;
        }
        self.request_stream_rows();
    }

    /// Ends the read that is under way, and gives its rows to their queue. Returns it if that queue is to be resumed.
    pub fn end_read(&mut self, rows: Option<ChunkRows>) -> Option<PendingRead> {
        let read = self.context.backlog.reading.take()?;
        if rows.is_none() {
            self.context.backlog.read_not_before = self.context.now.mono + READ_RETRY;
        }
        if let ReadPurpose::Stream(offset) = read.purpose {
            self.take_stream_rows(read, offset, rows);
            return None;
        }

        let queue = self.queues.get_mut(read.index).filter(|queue| queue.id == read.id)?;
        // A client may have begun to wait for rows that were asked for with another purpose.
        let is_awaited =
            queue.waiting.awaited_for_delivery().next().is_some() && read.purpose != ReadPurpose::Search;
        let shares = self.shares.sources_of(queue);
        queue.end_read(&mut self.context, read, rows, |address| self.shares.bringing(&shares, address));
        Some(if is_awaited { PendingRead { purpose: ReadPurpose::Deliver, ..read } } else { read })
    }
}

/// How many bytes of rows a read is to bring.
fn read_bytes(queue: &Queue, read: PendingRead, usage: Usage<'_>) -> usize {
    match read.purpose {
        // What a search does not take leaves memory at once.
        ReadPurpose::Search => usize::MAX,
        ReadPurpose::Remove if queue.is_away() => {
            let excess = queue.excess();
            let bytes = excess.bytes.max(excess.messages * (queue.bytes / u64::from(queue.messages.max(1))));
            usize::try_from(bytes).unwrap_or(usize::MAX).clamp(READ_BYTES_ABSENT, READ_BYTES)
        }
        _ => {
            let bytes = if usage.is_memory_short() { READ_BYTES_SHORT } else { READ_BYTES };
            bytes.min(INTERLEAVED_BYTES / queue.waiting.interleaved_chunks(read.unread.level).max(1))
        }
    }
}
