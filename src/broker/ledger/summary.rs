//! The summary of a chunk of the backlog: all that memory holds of its rows.

use std::cell::RefCell;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::message::record::{Reader, put_integer, put_optional, read_optional};
use gatewayd_base::time::{Now, Wall};

use super::held::Taker;
use super::rows::{put_taker_set, read_taker_set};

/// A chunk as the broker knows it: all its rows have the same takers and the same priority.
#[derive(Debug)]
pub(crate) struct Chunk {
    pub number: ChunkNumber,
    /// Bytes that it takes of the backlog's quota.
    pub charge: u64,
    pub first: RowKey,
    pub last: RowKey,
    pub messages: u32,
    /// Bytes that its messages are charged in a queue.
    pub bytes: u64,
    pub priority: u8,
    pub first_received_at: Wall,
    pub last_received_at: Wall,
    /// The wall clock was trusted when the first message was received.
    pub trusted: bool,
    /// The shortest time to live among its messages.
    pub time_to_live_ms: Option<u64>,
    /// For a chunk of a declared stream, the offset of its first message. The others follow without a gap.
    pub first_offset: Option<u64>,
    /// When its rows moved, or the time of the start that found it.
    pub known_since: Now,
    /// Added to a row's wall time, the latest monotonic time at which it came. Known only to the run that
    /// moved it.
    pub arrival_offset_us: Option<i128>,
    /// The queues that still have messages in it.
    pub takers: RefCell<Vec<Taker>>,
}

// Summary: version (byte), priority (byte), trusted (byte); messages, bytes, first and last key, first and
// last time (integers); shortest time to live (optional integer); in version 2 the first offset (integer);
// then the takers as a taker set.

const SUMMARY_VERSION: u8 = 1;
const STREAM_SUMMARY_VERSION: u8 = 2;

impl Chunk {
    pub fn summary(&self) -> Vec<u8> {
        let version = if self.first_offset.is_some() { STREAM_SUMMARY_VERSION } else { SUMMARY_VERSION };
        let mut out = vec![version, self.priority, u8::from(self.trusted)];
        let (first, last) = (self.first_received_at.0, self.last_received_at.0);
        for value in [u64::from(self.messages), self.bytes, self.first.0, self.last.0, first, last] {
            put_integer(&mut out, value);
        }
        put_optional(&mut out, self.time_to_live_ms);
        if let Some(offset) = self.first_offset {
            put_integer(&mut out, offset);
        }
        put_taker_set(&mut out, &self.takers.borrow());
        out
    }

    pub fn read(now: Now, number: ChunkNumber, charge: u64, summary: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(summary);
        let version =
            reader.byte().filter(|version| [SUMMARY_VERSION, STREAM_SUMMARY_VERSION].contains(version))?;
        Some(Self {
            number,
            charge,
            priority: reader.byte()?,
            trusted: reader.byte()? == 1,
            messages: reader.integer32()?,
            bytes: reader.integer()?,
            first: RowKey(reader.integer()?),
            last: RowKey(reader.integer()?),
            first_received_at: Wall(reader.integer()?),
            last_received_at: Wall(reader.integer()?),
            time_to_live_ms: read_optional(&mut reader)?,
            first_offset: if version == STREAM_SUMMARY_VERSION { Some(reader.integer()?) } else { None },
            known_since: now,
            arrival_offset_us: None,
            takers: RefCell::new(read_taker_set(reader.remaining())?),
        })
    }
}
