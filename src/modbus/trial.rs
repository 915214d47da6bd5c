//! `poll test`: one visit that is recorded and not published, then a look at the addresses that a manual may have
//! meant, and advice from both.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Mono;
use gatewayd_codec::modbus::{Function, Request};
use gatewayd_config::modbus::{Bus, DataTable};
use gatewayd_documents::{PollTest, PollTestField, PollTestNeighbour, PollTestRequest};
use gatewayd_ingest::binary::Value;

use crate::failure::Failure;
use crate::master::{Master, Outcome};
use crate::plan::{Plan, Raw, Slot};
use crate::poll::Poll;
use crate::status::milliseconds;
use crate::visit::Visit;
use crate::{BusOutput, TestId};

const TIME_MAX: Duration = Duration::from_secs(20);
/// So many fields are read at other addresses too, the doubtful ones first.
const COMPARED_FIELDS_MAX: usize = 20;
/// The look at other addresses ends after so many requests without an answer.
const UNANSWERED_MAX: u8 = 2;
/// The size of a float that a device is likely to have measured, unless it is 0.
const PLAUSIBLE: std::ops::Range<f64> = 1e-6..1e12;

#[derive(Debug)]
pub(crate) struct Trial {
    id: TestId,
    pub deadline: Mono,
    poll: String,
    topic: String,
    visit: Visit,
    requests: Vec<PollTestRequest>,
    /// The slots and other addresses that are still to be read.
    neighbours: VecDeque<(usize, u16)>,
    unanswered: u8,
    /// The slots and other addresses that could be read, in that order, with their values.
    found: Vec<(usize, u16, Result<Value, Failure>)>,
}

impl Trial {
    pub fn new(now: Mono, id: TestId, poll: &Poll, unit: Option<u8>, field: Option<&str>) -> Self {
        let own = poll.units.iter().find(|own| unit.is_none_or(|unit| unit == own.address));
        let unit = own.map(|own| own.address).or(unit).unwrap_or_default();
        let plan = Rc::new(Plan::new(&poll.config, field));
        Self {
            id,
            deadline: now + TIME_MAX,
            poll: poll.name.clone(),
            topic: own.map(|own| own.topic.to_string()).unwrap_or_default(),
            visit: Visit::thorough(&plan, unit),
            requests: Vec::new(),
            neighbours: VecDeque::new(),
            unanswered: 0,
            found: Vec::new(),
        }
    }

    /// The next request; `None` at the end.
    pub fn request(&self) -> Option<Request> {
        self.visit.request().or_else(|| {
            let (slot, address) = self.neighbours.front().filter(|_| self.unanswered < UNANSWERED_MAX)?;
            Some(self.visit.plan.slots[*slot].request_at(self.visit.unit, *address))
        })
    }

    /// Takes the outcome of [`Trial::request`].
    pub fn take(&mut self, outcome: &Outcome, bus: &Bus) {
        if let Some(request) = self.visit.request() {
            self.requests.push(request_row(request, outcome, bus));
            self.visit.take(&outcome.result);
            if self.visit.request().is_none() {
                self.choose_neighbours();
            }
        } else if let Some((index, address)) = self.neighbours.pop_front() {
            let slot = &self.visit.plan.slots[index];
            match &outcome.result {
                Ok(data) => self.found.push((index, address, slot.value(&slot.cut(data, 0)))),
                Err(failure) => self.unanswered += u8::from(!failure.is_answer()),
            }
        }
    }

    fn choose_neighbours(&mut self) {
        let mut fields: Vec<_> = self.visit.values().enumerate().collect();
        fields.compact_sort_by_key(|(_, (slot, value))| is_plausible(slot, *value));
        for (index, (slot, _)) in fields.into_iter().take(COMPARED_FIELDS_MAX) {
            let higher = slot.address.checked_add(slot.count()).map(|_| slot.address + 1);
            let addresses = [address_of_reference(slot), slot.address.checked_sub(1), higher];
            self.neighbours.extend(addresses.into_iter().flatten().map(|address| (index, address)));
        }
    }

    /// Its unit, if that has answered any request.
    pub fn answering_unit(&self) -> Option<u8> {
        (self.visit.has_answer || !self.found.is_empty()).then_some(self.visit.unit)
    }

    /// The result, with what has been read so far.
    pub fn finish(self, master: &Master) -> BusOutput {
        let fields: Vec<_> =
            (0..self.visit.raws.len()).map(|index| self.field_row(index, &master.config)).collect();
        let payload =
            self.visit.has_registers().then(|| String::from_utf8_lossy(&self.visit.payload().0).into_owned());
        let error = self.error(master, &fields);
        let Self { poll, topic, requests, .. } = self;
        let result = PollTest { error, poll, unit: self.visit.unit, topic, payload, requests, fields };
        BusOutput::Tested { test: self.id, result: Box::new(result) }
    }

    fn error(&self, master: &Master, fields: &[PollTestField]) -> Option<String> {
        let bus = &master.config;
        if self.visit.request().is_some() {
            return Some(
                "the test took too long, or its bus was changed; try one field at a time".to_owned(),
            );
        }
        let (field, failure) =
            fields.iter().zip(&self.visit.raws).find_map(|(field, raw)| Some((field, raw.err()?)))?;
        let (what, cure) = match (master.outage(), self.answering_unit()) {
            (Some(why), _) if failure == Failure::BusDown => {
                (format!("the bus is down: {why}"), failure.cure(bus))
            }
            (_, Some(_)) => {
                (format!("{}: {}", field.name, failure.describe(bus)), failure.cure_of_field(bus))
            }
            (_, None) => (format!("unit {}: {}", self.visit.unit, failure.describe(bus)), failure.cure(bus)),
        };
        Some(format!("{what}; {}", field.advice.as_deref().unwrap_or(cure)))
    }

    fn field_row(&self, index: usize, bus: &Bus) -> PollTestField {
        let slot = &self.visit.plan.slots[index];
        let raw = self.visit.raws[index];
        let value = raw.and_then(|raw| slot.value(&raw));
        let registers = raw.ok().filter(|_| !slot.table.has_bits());
        let mut orders = BTreeMap::new();
        for (order, value) in registers.iter().flat_map(|raw| slot.field.in_every_order(slot.bytes(raw))) {
            orders.insert(order.name().to_owned(), shown(Some(value)));
        }
        let neighbour = |(address, value): (u16, Result<Value, Failure>)| PollTestNeighbour {
            address,
            value: shown(value.ok()),
        };
        PollTestField {
            name: slot.name.clone(),
            table: slot.table.name().to_owned(),
            address: slot.address,
            kind: if slot.table.has_bits() { "bit" } else { slot.field.kind.name() }.to_owned(),
            order: slot.field.order.name().to_owned(),
            unit: slot.field.unit.clone(),
            registers: registers.map(|raw| hexadecimal(slot.bytes(&raw), 2)),
            value: value.ok().map(|value| value.to_string()),
            error: value.err().map(|failure| failure.describe(bus)),
            orders,
            neighbours: self.found_for(index).map(neighbour).collect(),
            advice: if is_plausible(slot, value) { None } else { self.advice(index, registers) },
        }
    }

    fn found_for(&self, index: usize) -> impl Iterator<Item = (u16, Result<Value, Failure>)> {
        self.found
            .iter()
            .filter(move |(slot, ..)| *slot == index)
            .map(|(_, address, value)| (*address, *value))
    }

    /// The changes by which a doubtful field gets a plausible value. A value that is read one register off often
    /// looks like one in another order, so both are named.
    fn advice(&self, index: usize, registers: Option<Raw>) -> Option<String> {
        let slot = &self.visit.plan.slots[index];
        let mut changes = Vec::new();
        // Without an answer, only a reference number is reason enough to doubt the address.
        let is_doubted = self.visit.raws[index].err().is_none_or(Failure::may_be_about_addresses);
        let is_candidate = |address| is_doubted || Some(address) == address_of_reference(slot);
        let mut plausible = self
            .found_for(index)
            .filter(|(address, value)| is_candidate(*address) && is_plausible(slot, *value));
        if let Some((address, value)) = plausible.next() {
            let owner = self
                .visit
                .plan
                .slots
                .iter()
                .find(|other| (other.table, other.address) == (slot.table, address));
            let why = match owner {
                _ if Some(address) == address_of_reference(slot) => {
                    format!("manuals write {} for the address {address}", slot.address)
                }
                Some(owner) => format!("that is {} now, so only if all addresses are off by one", owner.name),
                None if address < slot.address => {
                    "many manuals count from 1, and addresses from 0".to_owned()
                }
                None => "the address may be off by one".to_owned(),
            };
            changes.push(format!("{} = {address} gives {} ({why})", slot.table.name(), shown(value.ok())));
        }
        let orders = registers.iter().flat_map(|raw| slot.field.in_every_order(slot.bytes(raw)));
        for (order, value) in
            orders.filter(|(_, value)| slot.field.kind.is_float() && is_plausible(slot, Ok(*value)))
        {
            changes.push(format!("order = \"{}\" gives {value}", order.name()));
        }
        (!changes.is_empty()).then(|| changes.join(", or "))
    }
}

/// Whether a value could be meant. Of an integer nothing is known.
fn is_plausible(slot: &Slot, value: Result<Value, Failure>) -> bool {
    match value {
        Ok(Value::Number(number)) if slot.field.kind.is_float() => {
            let size = number.to_f64().abs();
            size == 0.0 || PLAUSIBLE.contains(&size)
        }
        Ok(value) => value != Value::Missing,
        Err(_) => false,
    }
}

/// The address that is meant if the field's is a reference number of a manual, such as 40001 for holding register 0.
fn address_of_reference(slot: &Slot) -> Option<u16> {
    let first = match slot.table {
        DataTable::Coil => return None,
        DataTable::Discrete => 10_001,
        DataTable::Input => 30_001,
        DataTable::Holding => 40_001,
    };
    slot.address.checked_sub(first).filter(|address| *address < 9999)
}

fn request_row(request: Request, outcome: &Outcome, bus: &Bus) -> PollTestRequest {
    let table = match request.function {
        Function::ReadCoils => DataTable::Coil,
        Function::ReadDiscreteInputs => DataTable::Discrete,
        Function::ReadHoldingRegisters => DataTable::Holding,
        Function::ReadInputRegisters => DataTable::Input,
    };
    PollTestRequest {
        table: table.name().to_owned(),
        address: request.address,
        count: request.count,
        sent: hexadecimal(&outcome.sent, 1),
        received: hexadecimal(&outcome.received, 1),
        took_ms: milliseconds(outcome.took),
        error: outcome.result.as_ref().err().map(|failure| failure.describe(bus)),
    }
}

fn shown(value: Option<Value>) -> String {
    value
        .filter(|value| *value != Value::Missing)
        .map_or_else(|| "no value".to_owned(), |value| value.to_string())
}

/// The bytes in groups of `group_bytes`.
fn hexadecimal(bytes: &[u8], group_bytes: usize) -> String {
    let group = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    bytes.chunks(group_bytes).map(group).collect::<Vec<_>>().join(" ")
}
