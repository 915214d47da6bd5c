//! Replaces a damaged `backlog.redb` by a new file that holds the chunks which `salvage` finds in it.

use gatewayd_base::ids::{ChunkNumber, RowKey};
use redb::Database;

use super::chunk::{self, PartView};
use super::salvage::Salvage;
use super::{
    BACKLOG, Backlog, CHUNKS, MARKER_KEY, Marker, Opened, SUMMARIES, envelope, open_error, part_key,
};
use crate::disk::{self, File};
use crate::error::OpenError;
use crate::folder::{replacement_of, set_aside};
use crate::log::{guarded, redb_error};

/// Bytes of chunks that share one commit, and so its syncs.
const STEP_BYTES: u64 = 2 << 20;

/// A chunk of which at least the first part is whole.
struct SalvagedChunk {
    number: ChunkNumber,
    parts: Vec<(u16, Vec<u8>)>,
    envelope: Vec<u8>,
    charge: u64,
    highest_key: RowKey,
    is_whole: bool,
}

impl SalvagedChunk {
    fn read(salvage: &Salvage, damaged: &dyn File, number: ChunkNumber) -> Option<Self> {
        let parts = salvage.parts(damaged, number);
        let first = PartView::read(&parts.first()?.1)?;
        let charge = parts.iter().map(|(_, part)| chunk::charge(part.len())).sum();
        let envelope = envelope(first.parts, charge, first.summary()?);
        let last_pieces = parts.iter().filter_map(|(_, part)| PartView::read(part)?.pieces().last());
        let highest_key = last_pieces.map(|piece| piece.key).max().unwrap_or_default();
        let is_whole = parts.len() >= usize::from(first.parts);
        Some(Self { number, parts, envelope, charge, highest_key, is_whole })
    }
}

impl Backlog {
    /// Sets the damaged file aside and keeps the chunks that are found in it: how many, and how many of them
    /// lack a part.
    pub(super) fn rebuild(&self) -> Result<(u64, u64), OpenError> {
        let fresh = replacement_of(BACKLOG);
        let damaged = disk::create(&*self.disk, BACKLOG)?;
        let salvage = Salvage::scan(&*damaged)?;
        self.disk.remove(&fresh)?;
        let marker = Marker { chunks: 0, highest: salvage.highest(), highest_key: RowKey(0) };
        self.create_as(&fresh, marker).map_err(open_error)?;
        let Opened::Good(database, mut marker, _) = self.try_open(&fresh)? else {
            return Err(OpenError::Io(format!("{BACKLOG} is damaged as it is made")));
        };
        let read = |number| SalvagedChunk::read(&salvage, &*damaged, number);
        let mut incomplete = 0;
        let found = salvage.chunks().into_iter().filter_map(read);
        let mut found = found.inspect(|chunk| incomplete += u64::from(!chunk.is_whole)).peekable();
        while found.peek().is_some() {
            guarded(|| write_step(&database, &mut found, &mut marker).map_err(redb_error))
                .map_err(open_error)?;
        }
        drop(found);
        guarded(|| database.close().map_err(redb_error)).map_err(open_error)?;
        set_aside(&*self.disk, BACKLOG)?;
        self.disk.rename(&fresh, BACKLOG)?;
        self.disk.sync_folder()?;
        Ok((marker.chunks, incomplete))
    }
}

/// Commits the next chunks, and counts them in the marker.
fn write_step(
    database: &Database,
    found: &mut impl Iterator<Item = SalvagedChunk>,
    marker: &mut Marker,
) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_quick_repair(true);
    let mut chunks = transaction.open_table(CHUNKS)?;
    let mut summaries = transaction.open_table(SUMMARIES)?;
    let mut step_bytes = 0;
    while step_bytes < STEP_BYTES
        && let Some(chunk) = found.next()
    {
        for (index, part) in &chunk.parts {
            chunks.insert(part_key(chunk.number, *index), part.as_slice())?;
        }
        summaries.insert(chunk.number.0, chunk.envelope.as_slice())?;
        marker.chunks += 1;
        marker.highest_key = marker.highest_key.max(chunk.highest_key);
        step_bytes += chunk.charge;
    }
    summaries.insert(MARKER_KEY, marker.to_bytes().as_slice())?;
    drop((chunks, summaries));
    Ok(transaction.commit()?)
}
