//! Decodes a chunk in steps, because most aggregates need none of its stamps, and a search mostly not even its times.

use std::cell::OnceCell;

use gatewayd_base::message::record::Reader;

use super::{Chunk, FRACTIONS, Head, IDENTITIES, REVISIONS, head, verified};
use crate::encoding::column::{TEXT_BYTES_MAX, Texts};
use crate::encoding::fragments::Fragments;
use crate::encoding::integers;
use crate::encoding::needed::Needed;
use crate::encoding::stamps::{Stamps, Stored};

/// A chunk whose stamps are not decoded yet.
pub(crate) struct Unstamped<'b> {
    chunk: Chunk,
    start: i64,
    count: usize,
    stored_times: Reader<'b>,
    times: OnceCell<Option<Vec<i64>>>,
    stamps: Stored<'b>,
    flags: u8,
    /// It stands behind the columns and identities.
    reader: Reader<'b>,
}

impl<'b> Unstamped<'b> {
    /// `None` when the bytes are no chunk, or damaged.
    pub fn read(start: i64, bytes: &'b [u8], needed: Needed<'_>) -> Option<Self> {
        let Head { summary, stamps, flags, mut reader } = head(verified(bytes)?)?;
        let count = summary.readings;
        let stored_times = reader;
        integers::skip(&mut reader, count)?;
        // One reading may be larger than the bound, but its text then stands in the chunk.
        let mut text_bytes_left = TEXT_BYTES_MAX.max(bytes.len());
        let is_last = flags & (IDENTITIES | FRACTIONS | REVISIONS) == 0;
        let payloads = Fragments::read(&mut reader, count, needed, is_last, &mut text_bytes_left)?;
        let identities = if flags & IDENTITIES != 0 {
            let kind = reader.byte()?;
            Some(Texts::read(&mut reader, kind, count, &mut text_bytes_left)?)
        } else {
            None
        };
        let estimated = summary.estimated;
        let chunk = Chunk { times: Vec::new(), stamps: Stamps::default(), estimated, payloads, identities };
        Some(Self { chunk, start, count, stored_times, times: OnceCell::new(), stamps, flags, reader })
    }

    pub const fn len(&self) -> usize {
        self.count
    }

    /// The chunk with empty times and stamps. `None` if it has fractions or revisions, because its order then depends
    /// on them.
    pub fn plain(&self) -> Option<&Chunk> {
        (self.flags & (FRACTIONS | REVISIONS) == 0).then_some(&self.chunk)
    }

    /// Decodes the times, once.
    pub fn times(&self) -> Option<&[i64]> {
        let decode = || {
            let mut times = integers::read(&mut { self.stored_times }, self.count)?;
            times.iter_mut().for_each(|time| *time = time.wrapping_add(self.start));
            Some(times)
        };
        self.times.get_or_init(decode).as_deref()
    }

    /// Decodes the rest.
    pub fn into_chunk(self) -> Option<Chunk> {
        self.times()?;
        let Self { mut chunk, times, stamps, flags, mut reader, .. } = self;
        chunk.times = times.into_inner()??;
        chunk.stamps = stamps.decode(&chunk.times)?;
        if flags & FRACTIONS != 0 {
            chunk.stamps.read_fractions(&mut reader)?;
        }
        if flags & REVISIONS != 0 {
            chunk.stamps.read_revisions(&mut reader)?;
        }
        reader.is_empty().then_some(chunk)
    }
}
