//! The fields of a poll in the order of their addresses, and the requests that cover them.

use std::ops::Range;

use gatewayd_base::sort::CompactSort;
use gatewayd_codec::modbus::{Function, Request};
use gatewayd_config::modbus::{DataTable, Poll};
use gatewayd_ingest::binary::{Field, Value};

use crate::failure::Failure;

const BITS_PER_REGISTER: u32 = 16;

/// The bytes of a field as they came, from the first on. A coil is 0 or 1.
pub(crate) type Raw = [u8; 8];

/// The slots that one request reads. It is never empty.
pub(crate) type Span = Range<usize>;

/// A field at its address.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub name: String,
    pub table: DataTable,
    pub address: u16,
    pub field: Field,
}

impl Slot {
    /// Its registers, or its one bit.
    pub const fn count(&self) -> u16 {
        if self.table.has_bits() { 1 } else { self.field.kind.registers() }
    }

    /// The address after its last.
    fn end(&self) -> u32 {
        u32::from(self.address) + u32::from(self.count())
    }

    /// The request for this field alone, as if it were at `address`.
    pub const fn request_at(&self, unit: u8, address: u16) -> Request {
        let function = match self.table {
            DataTable::Coil => Function::ReadCoils,
            DataTable::Discrete => Function::ReadDiscreteInputs,
            DataTable::Holding => Function::ReadHoldingRegisters,
            DataTable::Input => Function::ReadInputRegisters,
        };
        Request { unit, function, address, count: self.count() }
    }

    /// Its part of an answer, in which it is `offset` registers or bits from the beginning.
    pub fn cut(&self, data: &[u8], offset: u16) -> Raw {
        let offset = usize::from(offset);
        let mut raw = Raw::default();
        if self.table.has_bits() {
            raw[0] = (data[offset / 8] >> (offset % 8)) & 1;
        } else {
            let length = 2 * usize::from(self.count());
            raw[..length].copy_from_slice(&data[2 * offset..][..length]);
        }
        raw
    }

    /// The bytes of its registers.
    pub fn bytes<'r>(&self, raw: &'r Raw) -> &'r [u8] {
        &raw[..2 * usize::from(self.count())]
    }

    pub fn value(&self, raw: &Raw) -> Result<Value, Failure> {
        if self.table.has_bits() {
            return Ok(Value::Flag(raw[0] != 0));
        }
        Some(self.field.decode(self.bytes(raw)))
            .filter(|value| *value != Value::Missing)
            .ok_or(Failure::NoValue)
    }
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub slots: Vec<Slot>,
    /// The requests of a unit that has all these addresses.
    pub spans: Vec<Span>,
}

impl Plan {
    /// The plan for all fields of `poll`, or for `only` one. Only fields that touch or overlap share a request, since
    /// a device may refuse the registers between others.
    pub fn new(poll: &Poll, only: Option<&str>) -> Self {
        let mut slots = Vec::new();
        for (name, placed) in poll.fields.iter().filter(|(name, _)| only.is_none_or(|only| only == *name)) {
            let slot =
                |(table, address)| Slot { name: name.clone(), table, address, field: placed.field.clone() };
            slots.extend(placed.place.addresses().map(slot));
        }
        slots.compact_sort_by_key(|slot| (slot.table, slot.address, slot.count()));
        let mut spans: Vec<Span> = Vec::new();
        let mut end = 0;
        for (index, slot) in slots.iter().enumerate() {
            let count_max =
                u32::from(poll.registers_max) * if slot.table.has_bits() { BITS_PER_REGISTER } else { 1 };
            let takes_slot = |span: &&mut Span| {
                let first = &slots[span.start];
                let touches = first.table == slot.table && u32::from(slot.address) <= end;
                touches && slot.end() - u32::from(first.address) <= count_max
            };
            if let Some(span) = spans.last_mut().filter(takes_slot) {
                span.end = index + 1;
                end = end.max(slot.end());
            } else {
                spans.push(index..index + 1);
                end = slot.end();
            }
        }
        Self { slots, spans }
    }

    pub fn request(&self, unit: u8, span: &Span) -> Request {
        let first = &self.slots[span.start];
        let counts = self.slots[span.clone()].iter().map(|slot| slot.address - first.address + slot.count());
        Request { count: counts.fold(0, u16::max), ..first.request_at(unit, first.address) }
    }

    /// Merges the neighbours among `spans` that are parts of one planned request and were both read. Returns the slots
    /// at which they met. The spans that were not read come last, in their order.
    pub fn merge(&self, spans: &mut Vec<Span>, was_read: impl Fn(&Span) -> bool) -> Vec<usize> {
        let (mut read, unread): (Vec<_>, Vec<_>) = spans.drain(..).partition(was_read);
        read.compact_sort_by_key(|span| span.start);
        let mut borders = Vec::new();
        for span in read {
            let is_planned = self.spans.binary_search_by_key(&span.start, |planned| planned.start).is_ok();
            match spans.last_mut().filter(|last| last.end == span.start && !is_planned) {
                Some(last) => {
                    borders.push(span.start);
                    last.end = span.end;
                }
                None => spans.push(span),
            }
        }
        spans.extend(unread);
        borders
    }

    /// Two spans for one that was refused; `None` if all its fields have the same registers.
    pub fn halves(&self, span: &Span) -> Option<[Span; 2]> {
        let extent = |index: usize| (self.slots[index].address, self.slots[index].count());
        let borders = (span.start + 1..span.end).filter(|index| extent(*index) != extent(index - 1));
        let middle = borders.min_by_key(|index| index.abs_diff(span.start.midpoint(span.end)))?;
        Some([span.start..middle, middle..span.end])
    }
}
