//! Keys of the one table of `series.redb`. One table, so that a commit touches one tree.
//!
//! | key | value |
//! |---|---|
//! | `0` | marker: format version (byte), number of the last flush (LEB128) |
//! | `0`, `12` | the census of the staging log: `staging` |
//! | `0`, `14` | in a restored file, the ranges of keys that its backup had to skip: `audit` |
//! | `0`, or `10` and series 0; then another key | the second copy of that entry: `mirrors` |
//! | `1`, collection (UTF-8) | highest row key of the log that is stored here (8 bytes LE) |
//! | `2`, series (4 bytes BE) | its name: `registry` |
//! | `3`, series | its extent: `registry` |
//! | `4`, series, start (8 bytes BE, sign flipped), number (2 bytes BE) | chunk: `chunk` |
//! | `5`, start (4 bytes BE), key of a chunk | nothing: the chunk's times are estimates of that start |
//! | `6`, key of a chunk or a piece | one that did not verify, as it was found |
//! | `6`, `0` or `1` | in a repaired file, padding: `audit` |
//! | `6`, `4`, series 2^32 - 1, key of kept values | their second copy: `mirrors` |
//! | `6`, `12` | padding, which keeps those copies out of the leaves of their originals |
//! | `7`, start of the gateway (4 bytes BE) | how its estimates were made: `clock` |
//! | `8`, series, lowest offset of a chunk (8 bytes BE) | start and number as in its key, bits of highest - lowest offset (byte) |
//! | `9`, collection | its offsets: `offsets` |
//! | `10` | the moment that retention has reached (8 bytes LE): `retention` |
//! | `10`, series 0 | while retention is behind, the wall clock at its last step (8 bytes LE): `retention` |
//! | `10`, series | the newest time of its readings that went for lack of room (8 bytes LE): `bounds` |
//! | `10`, series, `255` | its gaps: `gaps` |
//! | `10`, series 2^32 - 1, name | a note of the store's owner: `notes` |
//! | `10`, series 2^32 - 1, `1`, `255`, name of a series | the values that outlive its readings: `kept` |
//! | `10`, series 2^32 - 1, `2`, `255`, `0` and a number or `1` and a series (4 bytes BE) | a page of names or an entry: `catalogue` |
//! | `11` | while chunks of format 1 are left, the offset for the next (8 bytes LE): `migration` |
//! | `12`, number of a transaction (8 bytes BE), number of the piece (4 bytes BE) | a piece of the staging log: `staging` |
//! | `13`, collection, or nothing for the file | the limits that are in force: `limits` |

use std::ops::Range;

use crate::storage::records::registry::SeriesId;

pub(crate) const MARKER: &[u8] = &[0];
pub(crate) const CENSUS: &[u8] = &[0, 12];
pub(crate) const UNAUDITED: &[u8] = &[0, 14];
pub(crate) const WATERMARK: u8 = 1;
pub(crate) const SERIES: u8 = 2;
pub(crate) const EXTENT: u8 = 3;
pub(crate) const CHUNK: u8 = 4;
pub(crate) const ESTIMATED: u8 = 5;
pub(crate) const DAMAGED: u8 = 6;
pub(crate) const PADDING: [[u8; 2]; 2] = [[DAMAGED, 0], [DAMAGED, 1]];
pub(crate) const START: u8 = 7;
pub(crate) const INDEX: u8 = 8;
pub(crate) const OFFSETS: u8 = 9;
pub(crate) const RETENTION: &[u8] = &[10];
/// Shares its kind with [`RETENTION`], since 0.4.0 takes a further kind for damage.
pub(crate) const EVICTED: u8 = 10;
/// Earlier versions pass over it, since no series has the number 0.
pub(crate) const RETENTION_STEP: &[u8] = &[EVICTED, 0, 0, 0, 0];
/// Earlier versions ignore these too, since no series gets this number.
pub(crate) const NOTES: &[u8] = &[EVICTED, u8::MAX, u8::MAX, u8::MAX, u8::MAX];
/// Version 0.7.0 takes these for notes, so its backups and repairs keep them. It skips them, since the name is no text.
pub(crate) const KEPT: &[u8] = &[EVICTED, u8::MAX, u8::MAX, u8::MAX, u8::MAX, 1, u8::MAX];
/// The same holds for these, up to version 0.10.0.
pub(crate) const CATALOGUE: &[u8] = &[EVICTED, u8::MAX, u8::MAX, u8::MAX, u8::MAX, 2, u8::MAX];
pub(crate) const CATALOGUE_END: &[u8] = &[EVICTED, u8::MAX, u8::MAX, u8::MAX, u8::MAX, 3];
pub(crate) const CATALOGUE_NAMES: u8 = 0;
pub(crate) const CATALOGUE_ENTRY: u8 = 1;
/// Earlier versions take these two for entries that were set aside, and never read them.
pub(crate) const KEPT_MIRRORS: &[u8] = &[DAMAGED, CHUNK, u8::MAX, u8::MAX, u8::MAX, u8::MAX];
pub(crate) const KEPT_SPACER: &[u8] = &[DAMAGED, PIECE];
pub(crate) const MIGRATION: &[u8] = &[11];
pub(crate) const PIECE: u8 = 12;
pub(crate) const LIMITS: u8 = 13;
pub(crate) const KIND_MAX: u8 = LIMITS;

/// Bytes of a chunk's key.
pub(crate) const CHUNK_KEY_BYTES: usize = 15;
/// Bytes of kind and series at the beginning of a key.
const SERIES_KEY_BYTES: usize = 5;

pub(crate) type ChunkKey = [u8; CHUNK_KEY_BYTES];

pub(crate) fn watermark(collection: &str) -> Vec<u8> {
    [&[WATERMARK], collection.as_bytes()].concat()
}

pub(crate) fn of_series(kind: u8, id: SeriesId) -> Vec<u8> {
    [&[kind][..], &id.0.to_be_bytes()].concat()
}

pub(crate) fn chunk(id: SeriesId, start: i64, number: u16) -> ChunkKey {
    let mut key = [0; CHUNK_KEY_BYTES];
    let flipped = start.cast_unsigned() ^ (1 << 63);
    let parts = [CHUNK].into_iter().chain(id.0.to_be_bytes()).chain(flipped.to_be_bytes());
    for (to, from) in key.iter_mut().zip(parts.chain(number.to_be_bytes())) {
        *to = from;
    }
    key
}

/// Series, start and number of a chunk's key.
pub(crate) fn read_chunk(key: &[u8]) -> Option<(SeriesId, i64, u16)> {
    let rest = key.strip_prefix(&[CHUNK])?;
    let (id, rest) = rest.split_first_chunk::<4>()?;
    let (start, rest) = rest.split_first_chunk::<8>()?;
    let number = rest.try_into().ok()?;
    let start = (u64::from_be_bytes(*start) ^ (1 << 63)).cast_signed();
    Some((SeriesId(u32::from_be_bytes(*id)), start, u16::from_be_bytes(number)))
}

/// The series of a key that begins with its kind and that.
pub(crate) fn series_of(key: &[u8]) -> Option<SeriesId> {
    key.get(1..)?.first_chunk().map(|id| SeriesId(u32::from_be_bytes(*id)))
}

/// The start in a key of a branch, which may be cut short, if that lies among the chunks of this series.
pub(crate) fn start_near(id: SeriesId, bound: &[u8]) -> Option<i64> {
    let mut key = [0; CHUNK_KEY_BYTES];
    key.iter_mut().zip(bound).for_each(|(to, from)| *to = *from);
    read_chunk(&key).filter(|(of, ..)| *of == id).map(|(_, start, _)| start)
}

pub(crate) fn gaps(id: SeriesId) -> Vec<u8> {
    [&of_series(EVICTED, id)[..], &[u8::MAX]].concat()
}

pub(crate) fn read_gaps(key: &[u8]) -> Option<SeriesId> {
    series_of(key).filter(|_| matches!(key, [EVICTED, _, _, _, _, u8::MAX]))
}

/// The name in the key of a note. A shorter key would be that of a series' own record.
pub(crate) fn read_note(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(NOTES)
        .filter(|name| name.len() >= 2 && !key.starts_with(KEPT) && !key.starts_with(CATALOGUE))
}

pub(crate) fn catalogue(kind: u8, number: u32) -> Vec<u8> {
    [CATALOGUE, &[kind], &number.to_be_bytes()].concat()
}

/// The kind and the number in the key of a record of the catalogue.
pub(crate) fn read_catalogue(key: &[u8]) -> Option<(u8, u32)> {
    let (kind, number) = key.strip_prefix(CATALOGUE)?.split_first()?;
    Some((*kind, u32::from_be_bytes(number.try_into().ok()?)))
}

/// The first key after this one.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

pub(crate) fn offsets(collection: &str) -> Vec<u8> {
    [&[OFFSETS], collection.as_bytes()].concat()
}

pub(crate) fn index(id: SeriesId, lowest: u64) -> Vec<u8> {
    [&[INDEX][..], &id.0.to_be_bytes(), &lowest.to_be_bytes()].concat()
}

/// The value of a chunk's entry in the index. The span of its offsets is rounded up, so that the entry seldom
/// changes as it grows.
pub(crate) fn index_value(chunk: &[u8], (lowest, highest): (u64, u64)) -> Vec<u8> {
    let bits = u64::BITS - (highest - lowest).leading_zeros();
    [&chunk[SERIES_KEY_BYTES..], &[u8::try_from(bits).expect("at most 64")]].concat()
}

/// The offsets that a chunk may have, and its key.
pub(crate) fn read_index(key: &[u8], value: &[u8]) -> Option<(Range<u64>, ChunkKey)> {
    let (id, lowest) = key.strip_prefix(&[INDEX])?.split_first_chunk::<4>()?;
    let lowest = u64::from_be_bytes(lowest.try_into().ok()?);
    let (bits, start_and_number) = value.split_last()?;
    let end = lowest.saturating_add(1u64.checked_shl(u32::from(*bits))?);
    Some((lowest..end, [&[CHUNK][..], id, start_and_number].concat().try_into().ok()?))
}

pub(crate) fn estimated(start: u32, chunk: &[u8]) -> Vec<u8> {
    [&[ESTIMATED][..], &start.to_be_bytes(), chunk].concat()
}

pub(crate) fn start(number: u32) -> Vec<u8> {
    [&[START][..], &number.to_be_bytes()].concat()
}

pub(crate) fn damaged(key: &[u8]) -> Vec<u8> {
    [&[DAMAGED], key].concat()
}

pub(crate) fn piece(block: u64, number: u32) -> Vec<u8> {
    [&[PIECE][..], &block.to_be_bytes(), &number.to_be_bytes()].concat()
}

/// The block and the number of a piece's key.
pub(crate) fn read_piece(key: &[u8]) -> Option<(u64, u32)> {
    let (block, number) = key.strip_prefix(&[PIECE])?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*block), u32::from_be_bytes(number.try_into().ok()?)))
}

pub(crate) fn limits(collection: &str) -> Vec<u8> {
    [&[LIMITS], collection.as_bytes()].concat()
}

/// The first key after all that begin with `kind`.
pub(crate) fn after(kind: u8) -> [u8; 1] {
    [kind + 1]
}

pub(crate) fn start_of(key: &[u8]) -> i64 {
    read_chunk(key).map_or(0, |(_, start, _)| start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunk_keys_sort_by_series_and_time() {
        let mut last = Vec::new();
        for id in [0, 1, u32::MAX] {
            for start in [i64::MIN, -1, 0, 1, 1_764_000_000_000, i64::MAX] {
                for number in [0, 1, u16::MAX] {
                    let key = chunk(SeriesId(id), start, number);
                    assert_eq!(read_chunk(&key), Some((SeriesId(id), start, number)));
                    assert!(key.to_vec() > last);
                    last = key.to_vec();
                }
            }
        }
    }
}
