//! A chunk: readings of one series that follow each other, packed column by column.
//!
//! Every document is taken apart into a skeleton and its values (`document`); the values that stand in one
//! slot of one skeleton are a column (`column`). The payloads come back byte for byte.
//!
//! ```text
//! chunk: version (byte, 2), CRC-32 of what follows (4 bytes LE), `stamps` (not in version 1),
//!        flags (byte: 1 estimated, 2 identities; since format 3: 4 fractions, 8 revisions),
//!        count (LEB128), [start of the gateway (LEB128), if estimated], last time - start (LEB128), column of times - start,
//!        count of skeletons (LEB128), skeletons (bytes each), [column of their numbers, if more than one],
//!        for each skeleton, for each of its values: a column, [identities: texts],
//!        [fractions: `stamps`], [revisions: `stamps`]
//! ```
//!
//! Its start, the time of its first reading, is in its key. Times are milliseconds since 1970.

mod unstamped;

use std::ops::Range;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use crate::encoding::capacity::Capacity;
use crate::encoding::column::{Column, Texts};
use crate::encoding::integers;
use crate::encoding::slots::{Needed, Slots};
use crate::encoding::stamps::{self, Stamps};
use crate::terms::document::{NUMBER, Payload, STRING, WHOLE, WORD, join, split_for_chunk, unescape};
use crate::terms::path::{JsonSpan, Kind, Path};
use crate::terms::time::ExactTime;
use crate::terms::value::Field;
pub(crate) use unstamped::Unstamped;

/// Readings in one chunk.
pub(crate) const READINGS_MAX: usize = 4096;
/// Bytes of a chunk that fills a page of 4 KiB with its key. [`Capacity`] says which may have more.
pub(crate) const BYTES_MAX: usize = 4_040;
/// Skeletons of one chunk; documents beyond them are stored whole.
const SKELETONS_MAX: usize = 64;
/// Payload bytes that such a chunk is made of.
pub(super) const PAYLOAD_BYTES_MAX: usize = 256 << 10;

const VERSION: u8 = 2;
const _: () = assert!(
    matches!((gatewayd_store::FOLDER_FORMAT, VERSION), (4, 2)),
    "raise the journal's format with this one"
);
const VERSION_OLD: u8 = 1;
const HEAD: usize = 5;
const ESTIMATED: u8 = 1;
const IDENTITIES: u8 = 2;
const FRACTIONS: u8 = 4;
const REVISIONS: u8 = 8;

/// A reading's place in the order of time: its exact time, and the offset of its first version. Neither a revision
/// nor packing changes it.
pub(crate) type Moment = (ExactTime, u64);

/// A reading on its way into a chunk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Row {
    pub time: i64,
    /// Nanoseconds after the millisecond.
    pub fraction_ns: u32,
    pub offset: u64,
    /// The offset of the first version of the reading whose place this one takes; 0 for a first version.
    pub revises: u64,
    /// The time is from the payload.
    pub measured: bool,
    pub freshness: Freshness,
    pub payload: bytes::Bytes,
    /// The reading's own origin in its stored form, if the series is the shared one.
    pub identity: Option<bytes::Bytes>,
}

impl Row {
    /// The offset of the reading's first version, which all its revisions have in common.
    pub const fn first_offset(&self) -> u64 {
        stamps::first_offset(self.offset, self.revises)
    }

    pub const fn exact_time(&self) -> ExactTime {
        ExactTime { ms: self.time, fraction_ns: self.fraction_ns }
    }

    pub const fn moment(&self) -> Moment {
        (self.exact_time(), self.first_offset())
    }

    /// Gives each row its part of one buffer.
    pub fn share_payloads<'r>(rows: impl Iterator<Item = &'r mut Self>, payloads: Vec<u8>, ends: &[usize]) {
        let payloads = bytes::Bytes::from(payloads);
        let mut start = 0;
        for (row, end) in rows.zip(ends) {
            row.payload = payloads.slice(start..*end);
            start = *end;
        }
    }
}

/// The facts in a chunk's header, which are enough to skip the chunk without decoding its columns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Summary {
    pub readings: usize,
    /// Milliseconds from the first to the last reading.
    pub span: i64,
    /// The lowest and the highest offset.
    pub offsets: (u64, u64),
    /// Number of the start whose clock was not trusted, if the times are estimates.
    pub estimated: Option<u32>,
}

/// A chunk that was packed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Packed {
    pub start: i64,
    pub summary: Summary,
    pub bytes: Vec<u8>,
}

/// A chunk that was read.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub times: Vec<i64>,
    pub stamps: Stamps,
    pub estimated: Option<u32>,
    shapes: Vec<Shape>,
    /// For each reading its shape and its position in that shape's columns; empty when there is one shape.
    positions: Vec<(u16, u32)>,
    identities: Option<Texts>,
}

/// Documents of one skeleton.
#[derive(Clone, Debug)]
struct Shape {
    skeleton: Vec<u8>,
    columns: Vec<Column>,
    readings: usize,
}

/// A [`Shape`] whose values are still being collected.
struct Draft<'a> {
    skeleton: Vec<u8>,
    /// The texts in each slot of the skeleton.
    columns: Vec<Vec<&'a [u8]>>,
    readings: u32,
}

/// Where a path leads in each shape of a chunk.
#[derive(Clone, Debug)]
pub(crate) struct Located(Vec<Site>);

impl Located {
    /// True when no reading of the chunk has the path, as far as its skeletons tell.
    pub fn is_nowhere(&self) -> bool {
        self.0.iter().all(|site| matches!(site, Site::Nowhere))
    }
}

#[derive(Clone, Debug)]
enum Site {
    Nowhere,
    Slot(JsonSpan),
    /// The documents are stored whole and looked into one by one.
    Within,
    /// The path depends on values: each document is put together and looked into.
    Selected,
}

impl Chunk {
    /// Takes rows apart.
    pub fn of(rows: &[Row], estimated: Option<u32>) -> Self {
        Self::of_slots(rows, estimated, &Slots::all)
    }

    /// As [`Chunk::of`], for a query that needs only some values.
    pub fn of_slots(rows: &[Row], estimated: Option<u32>, needed: Needed<'_>) -> Self {
        let mut shapes: Vec<Draft<'_>> = Vec::new();
        let mut positions = Vec::with_capacity(rows.len());
        let (mut skeleton, mut slots) = (Vec::new(), Vec::new());
        let mut stamps = Stamps::with_capacity(rows.len());
        for row in rows {
            stamps.push(row);
            split_for_chunk(&row.payload, &mut skeleton, &mut slots);
            let find = |skeleton: &[u8]| shapes.iter().position(|known| known.skeleton == skeleton);
            if shapes.len() >= SKELETONS_MAX && find(&skeleton).is_none() {
                skeleton.clear();
                skeleton.push(WHOLE);
                slots.clear();
                slots.push(crate::terms::document::Slot { kind: WHOLE, text: &row.payload });
            }
            let shape = find(&skeleton).unwrap_or_else(|| {
                // Mostly all rows have the first shape.
                let capacity = if shapes.is_empty() {
                    rows.len().min(PAYLOAD_BYTES_MAX / row.payload.len().max(1))
                } else {
                    0
                };
                shapes.push(Draft {
                    skeleton: skeleton.clone(),
                    columns: slots.iter().map(|_| Vec::with_capacity(capacity)).collect(),
                    readings: 0,
                });
                shapes.len() - 1
            });
            let Draft { columns, readings, .. } = &mut shapes[shape];
            for (column, slot) in columns.iter_mut().zip(&slots) {
                column.push(slot.text);
            }
            positions.push((u16::try_from(shape).expect("skeletons are few"), *readings));
            *readings += 1;
        }
        if shapes.len() == 1 {
            positions = Vec::new();
        }
        let shapes = shapes.into_iter().map(|Draft { skeleton, columns, readings }| {
            Shape::of(skeleton, &columns, readings as usize, needed)
        });
        let mut chunk = Self {
            times: rows.iter().map(|row| row.time).collect(),
            stamps,
            estimated,
            shapes: shapes.collect(),
            positions,
            identities: None,
        };
        if rows.iter().any(|row| row.identity.is_some()) {
            let identities: Vec<&[u8]> =
                rows.iter().map(|row| row.identity.as_deref().unwrap_or(&[])).collect();
            chunk.identities = Some(Texts::of(&identities));
        }
        chunk
    }

    /// A chunk whose readings all have one skeleton.
    pub fn of_columns(
        times: Vec<i64>,
        stamps: Stamps,
        estimated: Option<u32>,
        skeleton: Vec<u8>,
        columns: Vec<Column>,
    ) -> Self {
        let shapes = vec![Shape { skeleton, columns, readings: times.len() }];
        Self { times, stamps, estimated, shapes, positions: Vec::new(), identities: None }
    }

    /// The columns, if all readings have this skeleton and none has an identity.
    pub fn columns_of(&self, skeleton: &[u8]) -> Option<&[Column]> {
        let [only] = &self.shapes[..] else { return None };
        (only.skeleton == skeleton && self.identities.is_none()).then_some(&only.columns)
    }

    /// The stored form.
    fn pack(&self) -> Packed {
        let start = self.times.first().copied().unwrap_or(0);
        let span = self.times.last().map_or(0, |last| last.wrapping_sub(start).max(0));
        let mut out = vec![VERSION, 0, 0, 0, 0];
        self.stamps.put(&mut out, &self.times);
        let mut flags = 0;
        if self.estimated.is_some() {
            flags |= ESTIMATED;
        }
        if self.identities.is_some() {
            flags |= IDENTITIES;
        }
        if !self.stamps.fractions_ns.is_empty() {
            flags |= FRACTIONS;
        }
        if !self.stamps.revises.is_empty() {
            flags |= REVISIONS;
        }
        out.push(flags);
        put_integer(&mut out, self.times.len() as u64);
        if let Some(start) = self.estimated {
            put_integer(&mut out, u64::from(start));
        }
        put_integer(&mut out, span.cast_unsigned());
        let offsets: Vec<i64> = self.times.iter().map(|time| time.wrapping_sub(start)).collect();
        integers::put(&mut out, &offsets);
        put_integer(&mut out, self.shapes.len() as u64);
        for shape in &self.shapes {
            put_bytes(&mut out, &shape.skeleton);
        }
        if self.shapes.len() > 1 {
            let shapes: Vec<i64> = self.positions.iter().map(|(shape, _)| i64::from(*shape)).collect();
            integers::put(&mut out, &shapes);
        }
        for column in self.shapes.iter().flat_map(|shape| &shape.columns) {
            column.put(&mut out);
        }
        if let Some(identities) = &self.identities {
            identities.put(&mut out);
        }
        if flags & FRACTIONS != 0 {
            self.stamps.put_fractions(&mut out);
        }
        if flags & REVISIONS != 0 {
            self.stamps.put_revisions(&mut out);
        }
        let summary = Summary {
            readings: self.times.len(),
            span,
            offsets: self.stamps.range(),
            estimated: self.estimated,
        };
        Packed { start, summary, bytes: sealed(out) }
    }

    /// Reads a chunk. `None` when the bytes are no chunk, or damaged.
    pub fn read(start: i64, bytes: &[u8]) -> Option<Self> {
        Self::read_slots(start, bytes, &Slots::all)
    }

    /// As [`Chunk::read`], for a query that needs only some values.
    pub fn read_slots(start: i64, bytes: &[u8], needed: Needed<'_>) -> Option<Self> {
        Unstamped::read(start, bytes, needed)?.into_chunk()
    }

    /// Number of readings.
    pub const fn len(&self) -> usize {
        self.times.len()
    }

    pub fn moment(&self, at: usize) -> Moment {
        (
            ExactTime { ms: self.times[at], fraction_ns: self.stamps.fraction_ns(at) },
            self.stamps.first_offset(at),
        )
    }

    /// Appends the payload of reading `at`, as it came.
    pub fn payload(&self, at: usize, out: &mut Vec<u8>) {
        let (shape, position) = self.position(at);
        join(&shape.skeleton, out, |slot, out| shape.columns[slot].write(position, out));
    }

    /// The stored origin of reading `at`, if the series is the shared one.
    pub fn identity(&self, at: usize) -> Option<&[u8]> {
        Some(self.identities.as_ref()?.at(at))
    }

    /// Where `path` leads in this chunk.
    pub fn locate(&self, path: &Path) -> Located {
        let site = |shape: &Shape| {
            if shape.skeleton.first() == Some(&WHOLE) {
                return Site::Within;
            }
            if path.selects() {
                return Site::Selected;
            }
            path.find_in(&shape.skeleton).map_or(Site::Nowhere, Site::Slot)
        };
        Located(self.shapes.iter().map(site).collect())
    }

    /// The field of reading `at`.
    pub fn field(&self, at: usize, located: &Located, path: &Path) -> Option<Field<'_>> {
        let (shape, position) = self.position(at);
        match located.0.get(usize::from(self.shape(at)))? {
            Site::Nowhere => None,
            Site::Slot(found) => Some(match found.kind {
                Kind::Object | Kind::Array => Field::Whole,
                Kind::Number => {
                    Field::Number(shape.columns.get(found.slot)?.number(position).unwrap_or(f64::NAN))
                }
                Kind::String => string_field(shape.columns.get(found.slot)?.texts()?.at(position)),
                Kind::Word => word(shape.columns.get(found.slot)?.texts()?.at(position)),
            }),
            Site::Within => within(shape.columns.first()?.texts()?.at(position), path),
            Site::Selected => {
                let mut payload = Vec::new();
                self.payload(at, &mut payload);
                within(&payload, path).map(Field::into_owned)
            }
        }
    }

    /// All values of the field as numbers, when every reading has it as one: the quick way for sums.
    pub fn numbers(&self, located: &Located) -> Option<&[f64]> {
        let ([shape], [Site::Slot(found)]) = (self.shapes.as_slice(), located.0.as_slice()) else {
            return None;
        };
        match shape.columns.get(found.slot)? {
            // The slot of an array or an object is that of the next value within it, or after it.
            Column::Numbers(numbers) if found.kind == Kind::Number => numbers.all(),
            Column::Numbers(_) | Column::Texts(_) | Column::Skipped => None,
        }
    }

    /// A field of a JSON reading as it was written.
    pub fn text(&self, at: usize, path: &Path) -> Option<Box<str>> {
        let mut payload = Vec::new();
        self.payload(at, &mut payload);
        path.text_in(std::str::from_utf8(&payload).ok()?).map(Box::from)
    }

    /// Readings with the same number here have the same fields, unless they are stored whole.
    pub fn shape(&self, at: usize) -> u16 {
        self.positions.get(at).map_or(0, |(shape, _)| *shape)
    }

    pub fn skeleton(&self, at: usize) -> &[u8] {
        &self.position(at).0.skeleton
    }

    /// About the memory that it takes.
    pub fn bytes(&self) -> usize {
        let column = |column: &Column| size_of::<Column>() + column.texts().map_or(0, Texts::bytes);
        let values_bytes = |column: &Column, count: usize| match column {
            Column::Skipped => 0,
            Column::Texts(_) => 8 * count,
            Column::Numbers(_) => 16 * count,
        };
        let shape = |shape: &Shape| {
            shape.skeleton.len()
                + shape.columns.iter().map(|of| column(of) + values_bytes(of, shape.readings)).sum::<usize>()
        };
        32 * self.len() + self.shapes.iter().map(shape).sum::<usize>()
    }

    /// The bytes of the payloads, without their numbers and quotes.
    pub fn payload_bytes_min(&self) -> usize {
        let mut bytes = 0;
        for shape in &self.shapes {
            bytes += shape.readings * shape.skeleton.len();
            for texts in shape.columns.iter().filter_map(Column::texts) {
                bytes += (0..shape.readings).map(|at| texts.at(at).len()).sum::<usize>();
            }
        }
        bytes
    }

    /// The chunk's readings again as rows.
    pub fn rows(&self) -> Vec<Row> {
        self.rows_in(0..self.len())
    }

    /// Some of the chunk's readings as rows. Their payloads share one buffer.
    pub fn rows_in(&self, range: Range<usize>) -> Vec<Row> {
        let mut payloads = Vec::new();
        let mut ends = Vec::with_capacity(range.len());
        let row = |at: usize| {
            self.payload(at, &mut payloads);
            ends.push(payloads.len());
            Row {
                time: self.times[at],
                fraction_ns: self.stamps.fraction_ns(at),
                offset: self.stamps.offsets[at],
                revises: self.stamps.revises(at),
                measured: self.stamps.measured[at],
                freshness: self.stamps.freshness(at),
                payload: bytes::Bytes::new(),
                identity: self.identity(at).map(bytes::Bytes::copy_from_slice),
            }
        };
        let mut rows: Vec<Row> = range.map(row).collect();
        Row::share_payloads(rows.iter_mut(), payloads, &ends);
        rows
    }

    fn position(&self, at: usize) -> (&Shape, usize) {
        let position = self.positions.get(at).map_or(at, |(_, position)| *position as usize);
        (&self.shapes[usize::from(self.shape(at))], position)
    }
}

impl Shape {
    fn of(skeleton: Vec<u8>, columns: &[Vec<&[u8]>], readings: usize, needed: Needed<'_>) -> Self {
        let needed = needed(&skeleton);
        let kinds = skeleton.iter().filter(|byte| matches!(**byte, NUMBER | STRING | WORD | WHOLE));
        let column = |(slot, (texts, kind)): (usize, (&Vec<&[u8]>, &u8))| match *kind {
            NUMBER if needed.contains(slot) => Column::of_numbers(texts),
            NUMBER => Column::Skipped,
            _ => Column::of_texts(texts),
        };
        let columns = columns.iter().zip(kinds).enumerate().map(column).collect();
        Self { skeleton, columns, readings }
    }
}

/// Packs rows, which are in order of time, into as many chunks as it takes.
pub(crate) fn pack(rows: &[Row], estimated: Option<u32>) -> Vec<Packed> {
    let payload_bytes: Vec<usize> = rows.iter().map(|row| row.payload.len()).collect();
    let capacity_at = |first: usize| {
        let mut skeleton = Vec::new();
        split_for_chunk(&rows[first].payload, &mut skeleton, &mut Vec::new());
        Capacity::of(&skeleton)
    };
    pack_parts(&payload_bytes, &capacity_at, &|part| Chunk::of(&rows[part], estimated))
}

/// As [`pack`], for readings in any form. `payload_bytes` has an entry for each, and `chunk_of` takes some apart.
/// `capacity_at` gives the limits of a chunk that begins with a reading.
pub(super) fn pack_parts(
    payload_bytes: &[usize],
    capacity_at: &dyn Fn(usize) -> Capacity,
    chunk_of: &dyn Fn(Range<usize>) -> Chunk,
) -> Vec<Packed> {
    let mut packed = Vec::new();
    let mut first = 0;
    let mut count = READINGS_MAX;
    let mut spared = 1;
    while first < payload_bytes.len() {
        let capacity = if count > 1 { capacity_at(first) } else { Capacity::PAGE };
        let mut bytes = 0;
        let fits = payload_bytes[first..].iter().take(count).take_while(|more| {
            bytes += **more;
            bytes <= capacity.payload_bytes_max()
        });
        count = count.min(fits.count().max(1));
        let chunk = chunk_of(first..first + count).pack();
        if chunk.bytes.len() > capacity.bytes_max() && count > 1 {
            // Try again with as many rows as should fit, less a margin of some 64ths that grows with each
            // try.
            let fitting = capacity.readings_that_fit(count, chunk.bytes.len());
            count = (fitting * (64 - spared) / 64).clamp(1, count - 1);
            spared = (spared * 2).min(8);
            continue;
        }
        packed.push(chunk);
        spared = 1;
        first += count;
        // The next chunk is likely to be alike: starting at `READINGS_MAX` again would take the same rows
        // apart many times.
        count = (count * 2).min(READINGS_MAX);
    }
    packed
}

/// The summary in a chunk's header, without checking the CRC.
pub(crate) fn peek(bytes: &[u8]) -> Option<Summary> {
    head(bytes).map(|head| head.summary)
}

/// The summary in a chunk's header; `None` when the bytes are no chunk, or damaged.
pub(crate) fn summary(bytes: &[u8]) -> Option<Summary> {
    peek(verified(bytes)?)
}

/// The first skeleton of a stored chunk and the number of its skeletons, without decoding its columns.
pub(crate) fn first_skeleton(bytes: &[u8]) -> Option<(&[u8], u64)> {
    let Head { summary, mut reader, .. } = head(bytes)?;
    integers::skip(&mut reader, summary.readings)?;
    let skeletons = reader.integer()?;
    Some((reader.bytes()?, skeletons))
}

/// As [`Stamps::may_be_out_of_order`], from a chunk's header.
pub(crate) fn may_be_out_of_order(bytes: &[u8]) -> bool {
    head(bytes).is_some_and(|head| head.flags & (FRACTIONS | REVISIONS) != 0)
}

/// True for a chunk of format 1, which has no stamps.
pub(crate) fn is_old(bytes: &[u8]) -> bool {
    bytes.first() == Some(&VERSION_OLD)
}

/// A chunk of format 1 in today's form, with offsets from `lowest` on. `None` for any other, and for a
/// damaged one.
pub(crate) fn upgraded(bytes: &[u8], lowest: u64) -> Option<Vec<u8>> {
    let readings = is_old(bytes).then(|| summary(bytes))??.readings;
    let mut out = vec![VERSION, 0, 0, 0, 0];
    stamps::Stored::consecutive(lowest, readings).put(&mut out);
    out.extend_from_slice(&bytes[HEAD..]);
    Some(sealed(out))
}

fn sealed(mut bytes: Vec<u8>) -> Vec<u8> {
    let crc = crc32fast::hash(&bytes[HEAD..]);
    bytes[1..HEAD].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn verified(bytes: &[u8]) -> Option<&[u8]> {
    (bytes.get(1..HEAD)? == crc32fast::hash(&bytes[HEAD..]).to_le_bytes()).then_some(bytes)
}

/// A chunk's header, and a reader that stands at its first column.
struct Head<'a> {
    summary: Summary,
    stamps: stamps::Stored<'a>,
    flags: u8,
    reader: Reader<'a>,
}

fn head(bytes: &[u8]) -> Option<Head<'_>> {
    let mut reader = Reader::new(bytes.get(HEAD..)?);
    let stamps = match bytes[0] {
        VERSION => stamps::Stored::read(&mut reader)?,
        VERSION_OLD => stamps::Stored::consecutive(0, 0),
        _ => return None,
    };
    let flags = reader.byte()?;
    let readings = usize::try_from(reader.integer()?).ok().filter(|readings| *readings <= READINGS_MAX)?;
    let estimated = if flags & ESTIMATED != 0 { Some(reader.integer32()?) } else { None };
    let span = i64::try_from(reader.integer()?).ok()?;
    let summary = Summary { readings, span, offsets: (stamps.lowest, stamps.highest), estimated };
    Some(Head { summary, stamps, flags, reader })
}

/// A field of a payload that is not taken apart.
pub(crate) fn within<'a>(payload: &'a [u8], path: &Path) -> Option<Field<'a>> {
    match Payload::of(payload) {
        Payload::Object(text) | Payload::Json(text) => {
            let found = path.find_in(text.as_bytes())?;
            let value = text.get(found.start..found.end)?;
            Some(match found.kind {
                Kind::Object | Kind::Array => Field::Whole,
                Kind::Number => Field::Number(value.parse().unwrap_or(f64::NAN)),
                Kind::String => string_field(
                    payload.get(found.start + 1..found.end.saturating_sub(1)).unwrap_or_default(),
                ),
                Kind::Word => word(value.as_bytes()),
            })
        }
        Payload::Text(text, _) => (path.single() == Some("payload")).then(|| Field::Text(text.into())),
        Payload::Binary(_) => (path.single() == Some("payload")).then_some(Field::Whole),
    }
}

/// A string by what stands between its quotes.
fn string_field(inside: &[u8]) -> Field<'_> {
    if inside.contains(&b'\\') {
        return Field::Text(unescape(inside).into());
    }
    Field::Text(String::from_utf8_lossy(inside))
}

fn word<'a>(text: &[u8]) -> Field<'a> {
    match text {
        b"true" => Field::Truth(true),
        b"false" => Field::Truth(false),
        _ => Field::Null,
    }
}

#[cfg(test)]
mod tests;
