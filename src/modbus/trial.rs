//! `poll test`: one visit that is recorded and not published, then a look at the addresses that a manual may have
//! meant, and advice from both.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::polling::milliseconds;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Mono;
use gatewayd_codec::modbus::{Function, Request};
use gatewayd_config::modbus::{self as config, DataTable, Endpoint};
use gatewayd_documents::{PollTest, PollTestField, PollTestNeighbour, PollTestRequest};
use gatewayd_ingest::binary::{Field, FieldResult, Sentinel, Value};

use crate::failure::Failure;
use crate::master::{Master, Outcome};
use crate::plan::{Plan, Slot};
use crate::poll::Poll;
use crate::requests::Requests;
use crate::snapshot::failure_in;
use crate::visit::{Liveness, Visit};
use crate::{BusOutput, TestId, TestRefused, TestRequest};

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
    found: Vec<(usize, u16, Value)>,
}

impl Trial {
    /// Without `poll`, the request has a profile.
    pub fn new(
        now: Mono,
        id: TestId,
        poll: Option<&Poll>,
        unit: u8,
        request: TestRequest<'_>,
    ) -> Result<Self, TestRefused> {
        let own = poll.and_then(|poll| poll.units.iter().find(|own| own.address == unit));
        let of_profile = request.profile.map(config::Poll::of_profile);
        let table = of_profile.as_ref().or_else(|| Some(&*poll?.config)).ok_or(TestRefused::NoSuchPoll)?;
        let plan =
            request.field.map_or_else(|| Some(Plan::new(table)), |field| Plan::for_field(table, field));
        let plan = Rc::new(plan.filter(|plan| !plan.slots.is_empty()).ok_or(TestRefused::NoSuchField)?);
        Ok(Self {
            id,
            deadline: now + TIME_MAX,
            poll: request.name.to_owned(),
            topic: own.map(|own| own.topic.to_string()).unwrap_or_default(),
            visit: Visit::new(&plan, unit, &Requests::new(&plan), Liveness::default()),
            requests: Vec::new(),
            neighbours: VecDeque::new(),
            unanswered: 0,
            found: Vec::new(),
        })
    }

    fn plan(&self) -> &Plan {
        &self.visit.snapshot.plan
    }

    /// The next request; `None` at the end.
    pub fn request(&self) -> Option<Request> {
        self.visit.request().or_else(|| {
            let (slot, address) = self.neighbours.front().filter(|_| self.unanswered < UNANSWERED_MAX)?;
            Some(self.plan().slots[*slot].request_at(self.visit.unit, *address))
        })
    }

    /// Takes the outcome of [`Trial::request`].
    pub fn take(&mut self, outcome: &Outcome, bus: &Endpoint) {
        if let Some(request) = self.visit.request() {
            self.requests.push(request_row(request, outcome, bus));
            self.visit.take(&outcome.result, true);
            if self.visit.request().is_none() {
                self.choose_neighbours();
            }
        } else if let Some((index, address)) = self.neighbours.pop_front() {
            let slot = &self.plan().slots[index];
            match &outcome.result {
                Ok(data) => {
                    let value = if slot.table.has_bits() {
                        Value::Flag(data[0] & 1 == 1)
                    } else {
                        slot.field.decode(data)
                    };
                    self.found.push((index, address, value));
                }
                Err(failure) => self.unanswered += u8::from(!failure.is_answer()),
            }
        }
    }

    fn choose_neighbours(&mut self) {
        let slots = self.visit.snapshot.plan.slots.iter().enumerate();
        let mut slots: Vec<_> = slots.filter(|(_, slot)| slot.field.is_contiguous_number()).collect();
        slots.compact_sort_by_key(|(index, _)| !self.is_doubtful(*index));
        for (index, slot) in slots.into_iter().take(COMPARED_FIELDS_MAX) {
            let higher = slot.address.checked_add(slot.count).map(|_| slot.address + 1);
            let addresses = [address_of_reference(slot), slot.address.checked_sub(1), higher];
            self.neighbours.extend(addresses.into_iter().flatten().map(|address| (index, address)));
        }
    }

    /// Whether the address or the order of a slot may be wrong. A value of its `missing` shows that they are right.
    fn is_doubtful(&self, index: usize) -> bool {
        let slot = &self.plan().slots[index];
        let registers = self.visit.snapshot.part(index, 0);
        let is_declared = registers.is_ok_and(|registers| is_declared_missing(&slot.field, registers));
        !is_declared && !is_plausible(slot, registers.map(|registers| slot.field.decode(registers)))
    }

    /// Its unit, if that has answered any request.
    pub fn answering_unit(&self) -> Option<u8> {
        (self.visit.has_answer || !self.found.is_empty()).then_some(self.visit.unit)
    }

    /// The result, with what has been read so far.
    pub fn finish(self, master: &Master) -> BusOutput {
        let (snapshot, plan, bus) = (&self.visit.snapshot, self.plan(), &master.config);
        let (results, unexpected) = match snapshot.values() {
            Ok(results) => (results, None),
            Err(unexpected) => {
                (plan.fields().map(|_| FieldResult::Unread(Failure::Unexpected)).collect(), Some(unexpected))
            }
        };
        let mut fields: Vec<_> = plan
            .fields()
            .zip(&results)
            .map(|((name, field), result)| field_row(name, field, result, bus))
            .collect();
        for (index, row) in fields.iter_mut().enumerate().take(plan.slots.len()) {
            self.add_registers(index, row);
        }

        let payload = snapshot
            .payload()
            .ok()
            .flatten()
            .map(|payload| String::from_utf8_lossy(&payload.json).into_owned());
        let unexpected =
            unexpected.map(|unexpected| format!("{unexpected}; {}", Failure::Unexpected.cure(bus)));
        let error = unexpected.or_else(|| self.error(master, &fields));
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
        let (slot, failure) = self.visit.snapshot.failures().next()?;
        let field = &fields[slot];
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

    /// Completes the row of a slot with what its registers show.
    fn add_registers(&self, index: usize, row: &mut PollTestField) {
        let slot = &self.plan().slots[index];
        slot.table.name().clone_into(&mut row.table);
        row.address = slot.address;
        row.kind = if slot.table.has_bits() { "bit" } else { slot.field.kind.name() }.to_owned();

        let parts: Result<Vec<_>, _> =
            (0..slot.parts.len()).map(|part| self.visit.snapshot.part(index, part)).collect();
        let registers = parts.ok().filter(|_| !slot.table.has_bits()).map(|parts| parts.concat());
        let registers = registers.as_deref();
        row.registers = registers.map(|registers| hexadecimal(registers, 2));
        if !slot.field.is_contiguous_number() {
            return;
        }

        for (order, value) in registers.iter().flat_map(|registers| slot.field.in_every_order(registers)) {
            row.orders.insert(order.name().to_owned(), shown(value));
        }
        let neighbours = self.found_for(index);
        row.neighbours =
            neighbours.map(|(address, value)| PollTestNeighbour { address, value: shown(value) }).collect();
        row.advice = if self.is_doubtful(index) {
            self.advice(index, registers)
        } else {
            registers.and_then(|registers| suggest_missing(&slot.field, registers))
        };
    }

    fn found_for(&self, index: usize) -> impl Iterator<Item = (u16, Value)> {
        self.found
            .iter()
            .filter(move |(slot, ..)| *slot == index)
            .map(|(_, address, value)| (*address, *value))
    }

    /// The changes by which a doubtful field gets a plausible value. A value that is read one register off often
    /// looks like one in another order, so both are named.
    fn advice(&self, index: usize, registers: Option<&[u8]>) -> Option<String> {
        let slot = &self.plan().slots[index];
        let mut changes = Vec::new();
        // Without an answer, only a reference number is reason enough to doubt the address.
        let is_doubted = self.visit.snapshot.failure_of(index).is_none_or(Failure::may_be_about_addresses);
        let is_candidate = |address| is_doubted || Some(address) == address_of_reference(slot);
        let mut plausible = self
            .found_for(index)
            .filter(|(address, value)| is_candidate(*address) && is_plausible(slot, Ok(*value)));
        if let Some((address, value)) = plausible.next() {
            let owner =
                self.plan().slots.iter().find(|other| (other.table, other.address) == (slot.table, address));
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
            changes.push(format!("{} = {address} gives {} ({why})", slot.table.name(), shown(value)));
        }
        let orders = registers.iter().flat_map(|registers| slot.field.in_every_order(registers));
        for (order, value) in
            orders.filter(|(_, value)| slot.field.kind.is_float() && is_plausible(slot, Ok(*value)))
        {
            changes.push(format!("order = \"{}\" gives {value}", order.name()));
        }
        (!changes.is_empty()).then(|| changes.join(", or "))
    }
}

/// The row of a field, as far as a formula has one.
fn field_row(name: &str, field: &Field, result: &FieldResult<Failure>, bus: &Endpoint) -> PollTestField {
    let absence =
        || matches!(result, FieldResult::Absent).then(|| "left out, since its `when` is false".to_owned());
    PollTestField {
        name: name.to_owned(),
        table: String::new(),
        address: 0,
        kind: "formula".to_owned(),
        order: field.order.name().to_owned(),
        unit: field.unit.clone(),
        registers: None,
        value: result.has_value().then(|| result.to_string()),
        error: failure_in(result).map(|failure| failure.describe(bus)).or_else(absence),
        orders: BTreeMap::new(),
        neighbours: Vec::new(),
        advice: None,
    }
}

/// Whether the registers hold a value of the field's `missing`, and not just any float that is no number.
fn is_declared_missing(field: &Field, registers: &[u8]) -> bool {
    let undeclared = Field { missing: Vec::new(), ..field.clone() };
    field.missing.contains(&Sentinel::Pattern(field.order.pattern(registers)))
        || field.decode(registers) != undeclared.decode(registers)
}

/// The advice for an integer at the limit of its type, by which many devices say that they have no value.
fn suggest_missing(field: &Field, registers: &[u8]) -> Option<String> {
    let all_ones = u64::MAX >> (64 - field.kind.bits());
    let limits = if field.kind.is_signed() { [all_ones / 2, all_ones / 2 + 1] } else { [all_ones; 2] };
    let pattern = field.order.pattern(registers) & all_ones;
    let is_integer =
        !field.kind.is_float() && field.bits.is_none() && matches!(field.decode(registers), Value::Number(_));
    (is_integer && limits.contains(&pattern)).then(|| {
        format!("missing = [\"{pattern:x}\"] (the limit of a type often means that there is no value)")
    })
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

fn request_row(request: Request, outcome: &Outcome, bus: &Endpoint) -> PollTestRequest {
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

fn shown(value: Value) -> String {
    if value == Value::Missing { "no value".to_owned() } else { value.to_string() }
}

/// The bytes in groups of `group_bytes`.
fn hexadecimal(bytes: &[u8], group_bytes: usize) -> String {
    let group = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    bytes.chunks(group_bytes).map(group).collect::<Vec<_>>().join(" ")
}
