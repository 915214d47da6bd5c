//! What the rows that were found say of declared streams, for a check of the files.

use std::ops::RangeInclusive;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_base::time::Now;

use super::Recovered;
use crate::ledger::rows::RecordKey;
use crate::ledger::summary::Chunk;
use crate::named::records::QueueRecord;

impl Recovered {
    /// The names of the declared streams.
    pub fn streams(&self) -> impl Iterator<Item = Box<str>> {
        let queues = self.records.iter().filter(|(key, _)| matches!(key, RecordKey::Queue(_)));
        let records = queues.filter_map(|(_, (_, content))| QueueRecord::read(content));
        records.filter(|record| record.stream.is_some()).map(|record| record.name)
    }

    /// The stream to which a chunk with this summary belongs, and the chunk's offsets.
    #[must_use]
    pub fn stream_of_chunk(&self, summary: &[u8]) -> Option<(Box<str>, RangeInclusive<u64>)> {
        let chunk = Chunk::read(Now::default(), ChunkNumber::default(), 0, summary)?;
        let first = chunk.first_offset?;
        let last = first.checked_add(chunk.messages.checked_sub(1)?.into())?;
        let stream = chunk.takers.borrow().first()?.queue;
        let (_, record) = self.records.get(&RecordKey::Queue(stream))?;
        Some((QueueRecord::read(record)?.name, first..=last))
    }
}
