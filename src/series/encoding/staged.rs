//! The staged readings of one series: those that are on flash, and too few to be worth a chunk yet.
//!
//! They are a run of records in the order of their offsets. Memory and the staging log hold the same bytes,
//! so a flush appends to both and never rewrites either. A record holds a whole payload, which becomes the
//! *template*, or only the values of a payload that has the template's skeleton.
//!
//! ```text
//! record: flags (byte: 1 measured, 2 fraction, 4 revision, 8 estimated, 16 template, 32 delayed, 64 history),
//!         time - time before (zigzag LEB128), offset - offset before (LEB128), [nanoseconds],
//!         [offset - revised offset], [start of the gateway], payload or values (bytes)
//! value:  LEB128 whose low three bits are 0 to 5: that many decimals of the mantissa above them (zigzag);
//!         6: the template's value; 7: the length of a text that follows
//! ```

use bytes::Bytes;
use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use crate::encoding::blocks::{put_signed, read_signed, unzigzag, zigzag};
use crate::encoding::chunk::{Chunk, Moment, Row};
use crate::encoding::column::{Draft, Value, decimal};
use crate::encoding::needed::Needed;
use crate::encoding::stamps::first_offset;
use crate::encoding::table::Table;
use crate::terms::document::{NUMBER, Slot, WHOLE, join, split, split_as};
use crate::terms::time::ExactTime;

const MEASURED: u8 = 1;
const FRACTION: u8 = 2;
const REVISION: u8 = 4;
const ESTIMATED: u8 = 8;
const TEMPLATE: u8 = 16;
/// The flags above these hold the [`Freshness`], which 0.5.0 ignores.
const FRESHNESS_SHIFT: u32 = 5;

/// A run that has to grow makes room for at least so many bytes more.
const SPARE_BYTES_MIN: usize = 32;

const TAG_BITS: u32 = 3;
const TAG_SAME: u8 = 6;
const TAG_TEXT: u8 = 7;

/// A reading, and the number of the gateway's start that estimated its time.
pub(crate) type Dated = (Row, Option<u32>);

/// The staged readings of one series.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Staged {
    bytes: Vec<u8>,
    /// The time of the last record, and where its template begins and ends.
    last_time: i64,
    last_template: (u32, u32),
    newest: Newest,
    pub readings: u32,
    /// How many of the readings revise an earlier one.
    pub revisions: u32,
    pub has_estimates: bool,
    /// The earliest and the latest time.
    pub times: (i64, i64),
    /// The lowest and the highest offset.
    pub offsets: (u64, u64),
    /// About the bytes of the payloads.
    pub payload_bytes: usize,
}

/// The record that is last in the order of time. Every series has one, so it leaves out the time, which the run knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Newest {
    /// Of its [`Position`].
    at: u32,
    offset_before: u64,
    template: (u32, u32),
    /// Of its [`Moment`].
    fraction_ns: u32,
    first_offset: u64,
}

/// What a reader must know of the records before one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Position {
    at: u32,
    time: i64,
    offset: u64,
    /// Where the template begins and ends.
    template: (u32, u32),
}

/// A record whose values are not decoded.
#[derive(Clone, Copy)]
pub(crate) struct Record<'s> {
    pub time: i64,
    pub offset: u64,
    pub revises: u64,
    pub estimated: Option<u32>,
    fraction_ns: u32,
    flags: u8,
    template: &'s [u8],
    body: &'s [u8],
}

/// A payload that was taken apart. Its buffers serve one payload after the other.
#[derive(Default)]
struct Parts<'s> {
    skeleton: Vec<u8>,
    slots: Vec<Slot<'s>>,
}

/// Makes the records of many series, with the same buffers.
#[derive(Default)]
pub(crate) struct Encoder<'s> {
    template: Parts<'s>,
    /// For each slot of the template, what [`tagged_decimal`] makes of it.
    template_decimals: Vec<Option<u64>>,
    slots: Vec<Slot<'s>>,
    values: Vec<u8>,
}

impl Staged {
    /// Adds records that an [`Encoder`] made for this run. Returns the number of their readings, which stops
    /// short at bytes that are no record.
    pub fn append(&mut self, records: &[u8]) -> u32 {
        let before = self.readings;
        let mut end = Position {
            at: narrow(self.bytes.len()),
            time: self.last_time,
            offset: self.offsets.1,
            template: self.last_template,
        };
        if self.bytes.capacity() - self.bytes.len() < records.len() {
            // Thousands of runs grow side by side, so doubling would waste megabytes.
            self.bytes.reserve_exact(records.len() + (self.bytes.len() / 4).max(SPARE_BYTES_MIN));
        }
        self.bytes.extend_from_slice(records);
        let mut next = end;
        while let Some(record) = next.read(&self.bytes) {
            if self.readings == 0 {
                self.times = (record.time, record.time);
                self.offsets.0 = record.offset;
            }
            if self.readings == 0 || record.moment() >= self.newest_moment() {
                self.newest = Newest {
                    at: end.at,
                    offset_before: end.offset,
                    template: end.template,
                    fraction_ns: record.fraction_ns,
                    first_offset: record.moment().1,
                };
            }
            self.times = (self.times.0.min(record.time), self.times.1.max(record.time));
            self.offsets.1 = record.offset;
            self.readings += 1;
            self.revisions += u32::from(record.revises != 0);
            self.has_estimates |= record.estimated.is_some();
            self.payload_bytes += record.template.len().max(record.body.len());
            end = next;
        }

        self.bytes.truncate(end.at as usize);
        self.last_time = end.time;
        self.last_template = end.template;
        self.readings - before
    }

    const fn newest_moment(&self) -> Moment {
        (ExactTime { ms: self.times.1, fraction_ns: self.newest.fraction_ns }, self.newest.first_offset)
    }

    /// The offset of the first of the records that begin a run.
    pub fn first_offset(records: &[u8]) -> Option<u64> {
        Position::default().read(records).map(|record| record.offset)
    }

    pub const fn is_empty(&self) -> bool {
        self.readings == 0
    }

    /// Bytes of the records.
    pub const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// True when some readings may have a time from `first` to `last`.
    pub const fn overlaps(&self, first: i64, last: i64) -> bool {
        !self.is_empty() && self.times.0 <= last && first <= self.times.1
    }

    pub fn records(&self) -> impl Iterator<Item = Record<'_>> {
        let mut position = Position::default();
        std::iter::from_fn(move || position.read(&self.bytes))
    }

    /// The template of the last record.
    pub fn template(&self) -> Option<&[u8]> {
        let (start, end) = self.last_template;
        (!self.is_empty()).then(|| &self.bytes[start as usize..end as usize])
    }

    /// Payloads that together have all paths of the readings, each with the first and the last time that it stands for.
    /// Those are the templates, and the payloads that are kept whole.
    pub fn examples(&self) -> Vec<(&[u8], (i64, i64))> {
        let is_whole = |template: &[u8]| {
            let mut parts = Parts::default();
            parts.split(template);
            parts.skeleton == [WHOLE]
        };
        let first = self.records().next().map(|first| first.template);
        if let Some(only) =
            self.template().filter(|last| first.is_some_and(|first| std::ptr::eq(first, *last)))
            && !is_whole(only)
        {
            return vec![(only, self.times)];
        }

        let mut all = Vec::new();
        let mut are_whole = None;
        for record in self.records() {
            let time = record.time;
            if record.flags & TEMPLATE != 0 {
                are_whole = None;
                all.push((record.template, (time, time)));
            } else if *are_whole.get_or_insert_with(|| is_whole(record.template))
                && let Value::Text(payload) =
                    read_value(&mut record.values(), &Slot { kind: WHOLE, text: record.template })
            {
                all.push((payload, (time, time)));
            } else if let Some((_, times)) = all.last_mut() {
                *times = (times.0.min(time), times.1.max(time));
            }
        }
        all
    }

    /// The reading with the latest time.
    pub fn newest(&self) -> Option<Row> {
        self.newest_dated().map(|(row, _)| row)
    }

    /// As [`Staged::newest`], with its mark of an estimate.
    pub fn newest_dated(&self) -> Option<Dated> {
        let Newest { at, offset_before, template, .. } = self.newest;
        let record = Position { at, time: 0, offset: offset_before, template }.read(&self.bytes)?;
        rows(std::iter::once(Record { time: self.times.1, ..record })).pop()
    }

    /// The readings as chunks for a query, in the order of their offsets.
    pub fn chunks(&self, needed: Needed<'_>) -> Vec<Chunk> {
        if let Some(chunk) = self.uniform_chunk(needed) {
            return vec![chunk];
        }
        let all = rows(self.records());
        let alike = all.chunk_by(|one, other| one.1 == other.1);
        let chunk = |dated: &[Dated]| {
            let rows: Vec<Row> = dated.iter().map(|(row, _)| row.clone()).collect();
            Chunk::of_needed(&rows, dated[0].1, needed)
        };
        alike.map(chunk).collect()
    }

    /// The usual run has one skeleton. Its values become columns without ever being text.
    fn uniform_chunk(&self, needed: Needed<'_>) -> Option<Chunk> {
        let estimated = self.records().next()?.estimated;
        let mut template = Parts::default();
        template.split(self.template()?);
        let mut table = Table::new(&template.skeleton, &template.slots, needed, self.readings as usize);
        self.add_to(&mut table, &template.slots, estimated)?;
        Some(table.into_chunk(estimated))
    }

    /// Adds the readings to a table for [`Staged::template`], which has these slots. `None` if one has another template,
    /// or another mark of an estimate.
    pub(super) fn add_to(&self, table: &mut Table, slots: &[Slot<'_>], estimated: Option<u32>) -> Option<()> {
        let template = self.template().unwrap_or_default();
        let last_used = table.columns.iter().rposition(|draft| !matches!(draft, Draft::Skipped));
        let slots = &slots[..last_used.map_or(0, |last| last + 1)];
        for record in self.records() {
            if !std::ptr::eq(record.template, template) || record.estimated != estimated {
                return None;
            }
            table.times.push(record.time);
            table.stamps.push_parts(
                record.offset,
                record.is_measured(),
                record.freshness(),
                record.fraction_ns,
                record.revises,
            );
            let mut values = record.values();
            for (draft, slot) in table.columns.iter_mut().zip(slots) {
                draft.push(read_value(&mut values, slot));
            }
        }
        Some(())
    }
}

/// The readings of these records. Their payloads share one buffer.
pub(crate) fn rows<'s>(records: impl Iterator<Item = Record<'s>>) -> Vec<Dated> {
    let mut all = Vec::new();
    let mut ends = Vec::new();
    let mut payloads = Vec::new();
    let mut template = Parts::default();
    let mut known = None;
    for record in records {
        if record.flags & TEMPLATE != 0 {
            payloads.extend_from_slice(record.body);
        } else {
            if known.replace(record.template.as_ptr()) != Some(record.template.as_ptr()) {
                template.split(record.template);
            }
            let mut values = record.values();
            join(&template.skeleton, &mut payloads, |slot, out| {
                read_value(&mut values, &template.slots[slot]).write(out);
            });
        }
        ends.push(payloads.len());
        all.push((record.row(), record.estimated));
    }
    Row::share_payloads(all.iter_mut().map(|(row, _)| row), payloads, &ends);
    all
}

/// A position in a run.
#[expect(clippy::cast_possible_truncation, reason = "a run is no longer than the staging log")]
const fn narrow(at: usize) -> u32 {
    at as u32
}

impl Position {
    /// Reads the record at this position of a run, and moves behind it.
    #[inline]
    fn read<'s>(&mut self, run: &'s [u8]) -> Option<Record<'s>> {
        let mut reader = Reader::new(run.get(self.at as usize..)?);
        let flags = reader.byte()?;
        let time = self.time.wrapping_add(read_signed(&mut reader)?);
        let offset = self.offset.checked_add(reader.integer()?).filter(|offset| *offset < 1 << 62)?;
        let fraction_ns = if flags & FRACTION != 0 { reader.integer32()? } else { 0 };
        let revises = if flags & REVISION != 0 { offset.checked_sub(reader.integer()?)? } else { 0 };
        let estimated = if flags & ESTIMATED != 0 { Some(reader.integer32()?) } else { None };
        let body = reader.bytes()?;
        let at = run.len() - reader.remaining().len();
        let template =
            if flags & TEMPLATE != 0 { (narrow(at - body.len()), narrow(at)) } else { self.template };
        *self = Self { at: narrow(at), time, offset, template };
        let template = &run[template.0 as usize..template.1 as usize];
        Some(Record { time, offset, revises, estimated, fraction_ns, flags, template, body })
    }
}

impl<'s> Record<'s> {
    const fn moment(&self) -> Moment {
        (ExactTime { ms: self.time, fraction_ns: self.fraction_ns }, first_offset(self.offset, self.revises))
    }

    pub const fn is_measured(&self) -> bool {
        self.flags & MEASURED != 0
    }

    pub const fn freshness(&self) -> Freshness {
        Freshness::from_code((self.flags >> FRESHNESS_SHIFT) as i64)
    }

    /// The reading without its payload.
    const fn row(&self) -> Row {
        Row {
            time: self.time,
            fraction_ns: self.fraction_ns,
            offset: self.offset,
            revises: self.revises,
            measured: self.is_measured(),
            freshness: self.freshness(),
            payload: Bytes::new(),
            identity: None,
        }
    }

    /// A template has no values of its own, so all that are read are the template's.
    const fn values(&self) -> Reader<'s> {
        Reader::new(if self.flags & TEMPLATE == 0 { self.body } else { &[] })
    }
}

/// Reads the value for a slot of the template. It is the slot's own if there is no other.
#[inline]
fn read_value<'s>(reader: &mut Reader<'s>, slot: &Slot<'s>) -> Value<'s> {
    let Some(head) = reader.integer() else { return Value::Text(slot.text) };
    let rest = head >> TAG_BITS;
    match head.to_le_bytes()[0] % (1 << TAG_BITS) {
        TAG_SAME => Value::Text(slot.text),
        TAG_TEXT => {
            Value::Text(usize::try_from(rest).ok().and_then(|len| reader.take(len)).unwrap_or(slot.text))
        }
        places => Value::Decimal(unzigzag(rest), places),
    }
}

/// The stored form of a plain number with few decimals. No two texts have the same.
#[inline]
fn tagged_decimal(slot: &Slot<'_>) -> Option<u64> {
    if slot.kind != NUMBER {
        return None;
    }
    let (mantissa, places) = decimal(slot.text).filter(|(_, places)| *places < TAG_SAME)?;
    // A mantissa has at most 18 digits, which leaves room for the tag.
    Some(zigzag(mantissa) << TAG_BITS | u64::from(places))
}

impl<'s> Parts<'s> {
    fn split(&mut self, payload: &'s [u8]) {
        split(payload, &mut self.skeleton, &mut self.slots);
    }
}

impl<'s> Encoder<'s> {
    /// Writes the records that continue `staged` with these readings, which have rising offsets.
    pub fn put(
        &mut self,
        out: &mut Vec<u8>,
        staged: &'s Staged,
        readings: impl Iterator<Item = (&'s Row, Option<u32>)>,
    ) {
        let (mut time, mut offset) = (staged.last_time, staged.offsets.1);
        let mut has_template = !staged.is_empty();
        if let Some(template) = staged.template() {
            self.set_template(template);
        }
        for (row, estimated) in readings {
            let is_template =
                !has_template || !split_as(&row.payload, &self.template.skeleton, &mut self.slots);
            let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
            out.push(
                flag(MEASURED, row.measured)
                    | flag(FRACTION, row.fraction_ns != 0)
                    | flag(REVISION, row.revises != 0)
                    | flag(ESTIMATED, estimated.is_some())
                    | flag(TEMPLATE, is_template)
                    | (row.freshness as u8) << FRESHNESS_SHIFT,
            );
            put_signed(out, row.time.wrapping_sub(time));
            put_integer(out, row.offset - offset);
            time = row.time;
            offset = row.offset;
            let fraction_ns = (row.fraction_ns != 0).then_some(row.fraction_ns.into());
            let revised = (row.revises != 0).then(|| row.offset - row.revises);
            for number in [fraction_ns, revised, estimated.map(u64::from)].into_iter().flatten() {
                put_integer(out, number);
            }
            if is_template {
                put_bytes(out, &row.payload);
                self.set_template(&row.payload);
                has_template = true;
            } else {
                self.make_values();
                put_bytes(out, &self.values);
            }
        }
    }

    fn set_template(&mut self, payload: &'s [u8]) {
        self.template.split(payload);
        self.template_decimals.clear();
        self.template_decimals.extend(self.template.slots.iter().map(tagged_decimal));
    }

    fn make_values(&mut self) {
        let out = &mut self.values;
        out.clear();
        let template = self.template.slots.iter().zip(&self.template_decimals);
        for (slot, (known, known_decimal)) in self.slots.iter().zip(template) {
            match tagged_decimal(slot) {
                Some(number) if Some(number) == *known_decimal => out.push(TAG_SAME),
                Some(number) => put_integer(out, number),
                None if slot.text == known.text => out.push(TAG_SAME),
                None => {
                    put_integer(out, (slot.text.len() as u64) << TAG_BITS | u64::from(TAG_TEXT));
                    out.extend_from_slice(slot.text);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::random::Random;

    use super::*;

    fn staged(all: &[Dated], step: usize) -> Staged {
        let mut staged = Staged::default();
        for some in all.chunks(step) {
            let mut records = Vec::new();
            Encoder::default().put(&mut records, &staged, some.iter().map(|(row, start)| (row, *start)));
            assert_eq!(staged.append(&records) as usize, some.len());
        }
        staged
    }

    fn readings(random: &mut Random, is_uniform: bool) -> Vec<Dated> {
        let values = ["1", "-2.50", "0.000001", "-0", "1e5", "-999999999999999999", "\"a\"", "true", "[1]"];
        let reading = |offset: u64| {
            let mut value = || values[usize::try_from(random.below(if is_uniform { 6 } else { 9 })).unwrap()];
            let mut payload = format!(r#"{{"a": {}, "unit": "C", "b":{}}}"#, value(), value());
            payload.truncate(if !is_uniform && random.below(5) == 0 { 3 } else { usize::MAX });
            let row = Row {
                time: random.next().cast_signed() >> random.below(64),
                fraction_ns: u32::try_from(random.below(3) * 499_999).unwrap(),
                offset: offset * 1000,
                revises: random.below(2) * offset,
                measured: random.below(2) == 0,
                freshness: Freshness::from_code(random.below(3).cast_signed()),
                payload: payload.into(),
                identity: None,
            };
            (row, (!is_uniform && random.below(4) == 0).then_some(7))
        };
        (1..40).map(reading).collect()
    }

    #[test]
    fn readings_come_back_as_rows_and_as_chunks() {
        let mut random = Random::new(1);
        for round in 0..200 {
            let all = readings(&mut random, round % 2 == 0);
            let staged = staged(&all, 1 + round % 7);
            assert_eq!(rows(staged.records()), all);
            let dated = |chunk: &Chunk| -> Vec<Dated> {
                chunk.rows().into_iter().map(|row| (row, chunk.estimated)).collect()
            };
            assert_eq!(staged.chunks(Needed::All).iter().flat_map(dated).collect::<Vec<_>>(), all);
            assert_eq!(staged.newest().as_ref(), all.iter().map(|(row, _)| row).max_by_key(|row| row.time));
        }
    }

    #[test]
    fn hostile_bytes_never_panic() {
        let mut random = Random::new(2);
        for round in 0..2000 {
            let mut bytes = staged(&readings(&mut random, round % 2 == 0)[..4], 4).bytes;
            let at = usize::try_from(random.below(bytes.len() as u64)).unwrap();
            bytes[at] = random.next().to_le_bytes()[0];
            let mut staged = Staged::default();
            let readings = staged.append(&bytes) as usize;
            assert_eq!(
                staged.chunks(Needed::All).iter().map(|chunk| chunk.rows().len()).sum::<usize>(),
                readings
            );
        }
    }
}
