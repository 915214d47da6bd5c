//! Reads a chunk of a declared stream for one of its readers. Queues that wait for rows come first.

use gatewayd_store::chunk::{ChunkRead, ChunkRows};

use super::BacklogContext;
use crate::context::chunks::{BacklogRequest, PendingRead, ReadPurpose};
use crate::ledger::rows;
use crate::queue::stream::{Found, offset_of, without_offset};
use crate::terms::counters::LossReason;
use crate::terms::stream::{StreamNews, StreamRun};

impl BacklogContext<'_> {
    /// Asks the store for the chunk that a reader waits for. The store has no other read under way.
    pub(super) fn request_stream_rows(&mut self) {
        let Some((index, id, offset)) = self.context.backlog.stream_wanted.take() else { return };
        let stream = self.queues.get(index).filter(|queue| queue.id == id);
        let run = match stream.and_then(|stream| stream.find_from(offset)) {
            Some(Found::Chunk(part)) => {
                let number = part.chunk.number;
                let from = part.chunk.first;
                let purpose = ReadPurpose::Stream(offset);
                self.context.backlog.reading =
                    Some(PendingRead { index, id, unread: part.unread(0), purpose });
                let read = ChunkRead { number, from, bytes_max: usize::MAX };
                self.context.backlog.requests.push_back(BacklogRequest::Read(read));
                return;
            }
            Some(Found::Memory(run)) => Some(run),
            None => None,
        };
        self.context.agenda.stream_news.push_back(StreamNews::Fetched(run));
    }

    /// Takes the rows of a stream's chunk for the reader at `offset`; `None` when they cannot be read now.
    pub(super) fn take_stream_rows(&mut self, reading: PendingRead, offset: u64, read: Option<ChunkRows>) {
        let Some(read) = read else {
            self.context.agenda.stream_news.push_back(StreamNews::Fetched(None));
            return;
        };
        match self.run_of(reading, offset, read) {
            Some(run) => self.context.agenda.stream_news.push_back(StreamNews::Fetched(Some(run))),
            // The chunk is gone, so the reader goes on behind it.
            None => self.context.backlog.stream_wanted = Some((reading.index, reading.id, offset)),
        }
    }

    /// The messages of a chunk from an offset on. A chunk that lacks some is dropped, with a receipt.
    fn run_of(&mut self, reading: PendingRead, offset: u64, read: ChunkRows) -> Option<StreamRun> {
        let stream = self.queues.get_mut(reading.index).filter(|queue| queue.id == reading.id)?;
        let offsets =
            stream.chunk_from(offset).filter(|part| part.chunk.number == reading.unread.number)?.offsets();
        let first = offsets.start.max(offset);
        let wanted = (offsets.start..).zip(&read.rows).skip_while(|(offset, _)| *offset < first);
        let messages = wanted.map_while(|(offset, (_, _, body))| {
            let (_, message) = rows::read_message_row(body)?;
            (offset_of(&message) == Some(offset)).then(|| without_offset(message))
        });
        let messages: Vec<_> = messages.collect();
        if first + messages.len() as u64 == offsets.end {
            return Some(StreamRun { first, messages, end: stream.log()?.kept_end });
        }
        stream.lose_unread(&mut self.context, reading.unread, LossReason::Damage);
        stream.set_front_timer(&mut self.context);
        None
    }
}
