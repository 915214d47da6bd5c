//! Rows come back from the backlog when their queue needs them.
//!
//! Nothing waits here: a queue that runs low is put in line, one read at a time is asked for, and its
//! consumers go on when the rows are there.

use std::time::Duration;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_store::chunk::{ChunkRead, ChunkRows};

use super::BacklogContext;
use crate::context::chunks::{BacklogRequest, PendingRead, ReadPurpose};
use crate::ledger::held::{Held, TAKER_SHARED};
use crate::ledger::rows;
use crate::ledger::rows::RowKind;
use crate::queue::Queue;
use crate::queue::cold::{Behind, Region};
use crate::queue::cold_returns::{entry_of, identifier_of};
use crate::queue::entry::Entry;
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueIndex;

/// Bytes of rows that one read brings: normally, and when memory is short.
const READ_BYTES: usize = 64 * 1024;
const READ_BYTES_SHORT: usize = 8 * 1024;
/// Bytes of rows that the reads of all interleaved chunks of a queue bring together. Each of those chunks is
/// read before the messages of the first can leave in order.
const INTERLEAVED_BYTES: usize = 512 * 1024;
/// The same as `READ_BYTES` for an absent session, which only drops its oldest messages. It may be one of
/// thousands that share the chunk, and each gets its own copies.
const READ_BYTES_ABSENT: usize = 1024;
/// Pause after a read that failed.
pub(super) const READ_RETRY: Duration = Duration::from_secs(1);

impl BacklogContext<'_> {
    /// Asks the store for the rows of the next queue in line.
    pub fn request_rows(&mut self) {
        let now = self.context.now;
        if self.context.backlog.is_reading() || self.context.backlog.read_not_before > now.mono {
            return;
        }
        while let Some((index, id)) = self.context.backlog.wanted.pop_front() {
            let Some(queue) = self.queues.get_mut(index).filter(|queue| queue.id == id) else { continue };
            let low = queue.level_running_low();
            let is_taker_waiting = queue.has_taker() && queue.awaits_rows();
            let due = queue.due_level(now.mono).filter(|_| !is_taker_waiting);
            let expired = queue.expired_part(now.mono);
            let lent = queue.lendable_part();
            let Some(cold) = &mut queue.cold else { continue };
            cold.queued = false;
            let was_to_sift = cold.expiring || cold.lending;
            let sifted = if cold.lending { expired.or(lent) } else { expired };
            cold.expiring = expired.is_some();
            cold.lending &= lent.is_some();
            let sifts = sifted.is_some();
            if was_to_sift && !sifts {
                // The chunk that was to be sifted is gone. The queue may still want rows for another reason.
                self.queues.act(index, &mut self.context, Queue::ask_for_rows);
                continue;
            }
            // A read that is only for an expiry leaves the higher levels on flash.
            let due = due.filter(|_| !cold.needed);
            let level = if sifts { Some(0) } else { due.or(low) };
            let Some(level) = level else { continue };
            let region = cold.regions.get(&level);
            let interleaved = region.map_or(0, Region::interleaved_chunks);
            let front = region.and_then(Region::front).map(|front| (front.chunk.number, front.next()));
            let Some((number, from)) = sifted.or(front) else { continue };
            let bytes_max = if sifts {
                // A chunk that is sifted is read as a whole, and leaves nothing in memory.
                usize::MAX
            } else if queue.session().is_some() && !queue.has_taker() {
                READ_BYTES_ABSENT
            } else {
                let bytes = if self.context.is_memory_short() { READ_BYTES_SHORT } else { READ_BYTES };
                bytes.min(INTERLEAVED_BYTES / interleaved.max(1))
            };
            let purpose = if sifts { ReadPurpose::Sift } else { ReadPurpose::Deliver };
            self.context.backlog.reading = Some(PendingRead { index, id, level, number, from, purpose });
            self.context.backlog.requests.push_back(BacklogRequest::Read(ChunkRead {
                number,
                from,
                bytes_max,
            }));
            return;
        }
        self.request_stream_rows();
    }

    /// Ends the read that is under way. Answers its rows if their queue still wants them.
    pub fn end_read(&mut self, read: Option<ChunkRows>) -> Option<(PendingRead, ChunkRows)> {
        let reading = self.context.backlog.reading.take()?;
        if let ReadPurpose::Stream(offset) = reading.purpose {
            self.take_stream_rows(reading, offset, read);
            return None;
        }
        let queue = self.queues.get_mut(reading.index).filter(|queue| queue.id == reading.id)?;
        let region = queue.cold.as_ref()?.regions.get(&reading.level)?;
        // Rows that were unloaded meanwhile may stand before those that were read.
        let wanted =
            region.chunks().any(|part| part.chunk.number == reading.number && part.next() >= reading.from);
        match read {
            Some(rows) if wanted => return Some((reading, rows)),
            Some(_) => {}
            None => self.context.backlog.read_not_before = self.context.now.mono + READ_RETRY,
        }
        queue.ask_for_rows(&mut self.context);
        None
    }

    /// Puts rows that were read back into their queue, and resumes its deliveries.
    pub fn take_rows(&mut self, index: QueueIndex, level: u8, number: ChunkNumber, rows: ChunkRows) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        let identifier = identifier_of(queue);
        let shares = self.shares.of(queue);
        let part = queue.cold.as_mut().and_then(|cold| cold.take_chunk(level, number));
        let Some(mut part) = part.sure("the caller found the part") else { return };
        let mut entries = Vec::with_capacity(rows.rows.len());
        for (span, kind, body) in rows.rows {
            if RowKind::from_code(kind) != Some(RowKind::Message) || !part.wants(span.key) {
                continue;
            }
            if let Some((_, message)) = rows::read_message_row(&body) {
                let held = Held::cold(message, self.context.memory, span, &part.chunk);
                let mut entry = Entry { identifier, ..entry_of(queue, &part, held) };
                if part.flags & TAKER_SHARED != 0 {
                    entry.share = self.shares.bringing(&shares, &entry.held.message.address);
                }
                if let Some(named) = queue.role.named_mut() {
                    entry.set_returns(named.returned.remove(&span.key).unwrap_or_default());
                }
                entries.push((span.key, entry));
            }
        }
        let up_to = rows.next.unwrap_or(RowKey(u64::MAX));
        part.from = part.from.max(up_to);
        part.survivors.retain(|key| *key >= up_to);
        let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        let bytes: u64 = entries.iter().map(|(_, entry)| entry.charge()).sum();
        part.messages = part.messages.saturating_sub(count);
        part.bytes = part.bytes.saturating_sub(bytes);
        let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
        self.context.backlog.has_read_since_unload = true;
        cold.needed = false;
        cold.is_front_due = false;
        cold.enter_open(&part.chunk, entries.iter().map(|(_, entry)| entry));
        if let Some(region) = cold.regions.get_mut(&level) {
            entries.into_iter().for_each(|(key, entry)| region.insert_kept((key, Behind::No), entry));
        }
        let lost = rows.next.is_none() && part.messages > 0;
        if part.messages > 0 && !lost {
            cold.insert_chunk(level, part);
        } else if lost {
            queue.lose_part(&mut self.context, &part, LossReason::Damage);
        }
        queue.go_on_after_read(&mut self.context, level);
    }
}
